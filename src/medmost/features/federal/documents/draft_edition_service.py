"""Validate the draft of the vaccination certificate by the ministry's rules. Nothing is stored or sent."""

from collections import Counter
from contextlib import aclosing
from datetime import datetime
from functools import partial
from itertools import batched
from typing import Final
from urllib.parse import unquote

from lxml import etree
from msgspec.structs import replace

from medmost.app import App
from medmost.domain.record import Fields, Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.documents.cda.editions import Edition
from medmost.features.federal.documents.cda.render import RenderedDocument, codes_used, render
from medmost.features.federal.documents.cda.template_data import (
    DocumentNumber,
    PolicyHolder,
    document_data,
    document_titles,
)
from medmost.features.federal.documents.cda.template_files import PLACE, TEMPLATE
from medmost.features.federal.documents.drafts import Draft
from medmost.features.federal.documents.rules.install import draft_edition, editable_path
from medmost.features.federal.documents.rules.validator import Validator
from medmost.features.federal.documents.schemas import CheckDraftEdition, DraftCheck, PlacedViolation
from medmost.features.federal.documents.service import BATCH_SIZE
from medmost.mapping import load_mappings
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_RECORDS: Final = 200
_EXAMPLES: Final[tuple[Fields, ...]] = (
    {},
    {"dose": "RV1"},
    {"dose": None, "series": None, "reaction": None, "doctor_patronymic": None},
)
"""The changes to the mapping's sample that reach each optional part of the template."""


async def check_draft_edition(app: App, request: CheckDraftEdition) -> DraftCheck:  # noqa: ARG001  # the request has no parameters
    """Validate the clinic's latest vaccinations, or else the examples, with the template that is on disk."""
    folder = app.config.folder
    edition = draft_edition(folder)
    located = replace(edition, files=edition.files.with_places())
    drafts = app.drafts.limited_to(located)
    ids = await app.database.read(partial(pairs.latest_ids, kind=edition.kind, limit=MAX_RECORDS))
    own: list[Draft] = []
    for batch in batched(ids, BATCH_SIZE, strict=False):
        own += (await app.database.read(partial(drafts.previews, ids=batch))).values()
    files = [draft.body for draft in own if draft.body]
    response = DraftCheck(incomplete=len(own) - len(files), has_examples=not files)
    if not files:
        examples = await app.database.read(partial(_examples, app=app, edition=located))
        files = [example.body for example in examples if example.body]
        problems = sorted({problem for example in examples for problem in example.problems})
        response.lacks = [Message.of(problem).as_dict() for problem in problems]
    found = Counter[tuple[str, Message]]()
    async with aclosing(Validator(folder / "rules")) as validator:
        for file, places in map(_without_places, files) if await validator.load(edition) else ():
            verdict = await validator.validate(edition, file)
            response.passing += not verdict.obstacles
            found.update((places[item.element], Message.of(item)) for item in verdict.violations)
    response.package_errors = [error.as_dict() for error in validator.errors.values()]
    if validator.missing:
        response.lacks.append(_("the package is not installed: name its archive in this command").as_dict())
    for (place, rule), count in found.items():
        name, __, line = place.rpartition(":")
        path = editable_path(edition, unquote(name), folder)
        response.violations.append(PlacedViolation(str(path), int(line), rule.as_dict(), count))
    response.violations.sort(key=lambda row: (row.file, row.line))
    in_use = await app.database.read(partial(app.drafts.in_use, kind=edition.kind))
    response.settings = [
        *[f'gosuslugi.channels.{edition.kind} = "remd"'] * (edition.kind not in app.context.document_kinds),
        *[f'gosuslugi.remd.editions.{edition.kind} = ["{edition.number}"]']
        * all(other.number != edition.number for other in in_use),
    ]
    return response


def _examples(tx: Transaction, app: App, edition: Edition) -> list[RenderedDocument]:
    mappings = load_mappings()
    record, policy, organization = (
        mappings[kind].read(Side.EMIAS, sample.wire_value(Side.EMIAS)).fields
        for kind in (edition.kind, "policy", "organization")
        if (sample := mappings[kind].rule.sample)
    )
    data = partial(
        document_data,
        holder=PolicyHolder("1", policy),
        organization=organization,
        number=DocumentNumber("1"),
        systems={},
        created=datetime.fromtimestamp(app.context.clock.now(), MOSCOW),
        facts={},
    )
    dictionaries = app.drafts.dictionary_cache.get_many(tx, codes_used(edition))
    titles = document_titles({name: mapping.kind for name, mapping in mappings.items()}, edition.kind)
    return [render(edition, data(edition, record | changes), dictionaries, titles) for changes in _EXAMPLES]


def _without_places(file: bytes) -> tuple[bytes, list[str]]:
    """Return the file as it would be sent, and the template's line for each element in document order."""
    root = etree.fromstring(file, etree.XMLParser(resolve_entities=False, no_network=True))
    places = [f"{TEMPLATE}:1"]
    for element in root.iter(etree.Element):  # one with a computed name gets the preceding place
        places.append(element.attrib.pop(PLACE, places[-1]))
    return etree.tostring(root, encoding="UTF-8", xml_declaration=True), places[1:]
