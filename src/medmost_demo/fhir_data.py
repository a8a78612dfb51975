"""`--fhir-data`: load the user's FHIR files into the server, synchronize them and report each outcome."""

import re
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp
import orjson
from rich.table import Table

from medmost.app import App
from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.reasons import rejection_of, review_reason
from medmost.domain.record import Doc
from medmost.domain.states import PairState
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.reconciliation.migration.schemas import Migrate, MigrationResult
from medmost.features.records.pairs import suspended
from medmost.i18n.choices import HOLD_LABELS
from medmost.i18n.field_errors import invalid_reason
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.fhir.normalize.owners import REF_PREFIX
from medmost.terminal.output import lang, localized, out
from medmost.terminal.progress import show_progress
from medmost.translation import Message
from medmost.translation import gettext as _
from medmost_demo.fhir_clinic import put_all
from medmost_demo.fhir_files import (
    Dataset,
    add_fictional_identifiers,
    batches,
    read_directory,
    standalone_observations,
)

FIRST_ACCOUNT = 1_900_000_000
_INDEX = re.compile(r"\[\d+\]")


@dataclass
class Tally:
    delivered: int = 0
    with_gap: int = 0
    withheld: int = 0
    not_loaded: int = 0
    gaps: Counter[str] = field(default_factory=Counter)
    not_applicable: int = 0
    held: Counter[str] = field(default_factory=Counter)


class FhirData:
    """The resources of one directory, on their way through the demo."""

    def __init__(self, directory: Path) -> None:
        """Read the directory and name the rejected files. Raise `Fatal` if it contains no usable resource."""
        dataset = read_directory(directory) if directory.is_dir() else Dataset()
        for name, message in dataset.rejected.items():
            out.print(_(t"Rejected {name}: {message}"))
        if not dataset.resources:
            raise Fatal(
                "MM-DEMO-FOLDER",
                _(t"{directory} has no FHIR data: --fhir-data takes a directory of Bundle or NDJSON files"),
            )
        self._resources = dataset.resources
        self._policies = add_fictional_identifiers(dataset.resources)
        self._not_loaded: set[str] = set()

    async def load(self, url: str) -> None:
        """Upload the resources. If the server rejects a batch, upload its resources one by one."""
        count = 0
        async with aiohttp.ClientSession(headers={"Accept": "application/fhir+json"}) as session:
            for batch in batches(self._resources):
                count += len(batch)
                try:
                    await put_all(session, url, batch)
                except Fatal, aiohttp.ClientError, orjson.JSONDecodeError:
                    for resource in batch:
                        await self._put(session, url, resource)
        count -= len(self._not_loaded)
        out.print(_(t"Loaded {count} FHIR resources"))

    async def _put(self, session: aiohttp.ClientSession, url: str, resource: Doc) -> None:
        key = f"{resource['resourceType']}/{resource['id']}"
        headers = {"Content-Type": "application/fhir+json"}
        try:
            async with session.put(f"{url}/{key}", json=resource, headers=headers) as response:
                if not response.ok:
                    self._not_loaded.add(key)
                    reason = " ".join((await response.text()).split())[:300]
                    out.print(_(t"The server rejected {key}: {reason}"))
        except aiohttp.ClientError as error:
            raise Fatal("MM-DEMO-STAND", _(t"the FHIR server is unreachable: {error}")) from None

    async def synchronize(self, app: App) -> int:
        """Link every patient, synchronize, and print the outcome. Return the exit code."""
        consents = [
            {"oid": str(account), "policy_number": policy, "consent": {"text": "демонстрационное согласие"}}
            for account, policy in enumerate(self._policies, FIRST_ACCOUNT)
        ]
        with show_progress() as progress:
            if consents:
                await run(app, ImportLinks(consents), progress)
            migrated = await run(app, Migrate(compare=False), progress)
        assert isinstance(migrated, MigrationResult)
        _print(app, await app.database.read(lambda tx: self._tallies(tx, app)))
        for error in migrated.errors:
            out.print(str(error))
        return 1 if migrated.errors else 0

    def _tallies(self, tx: Transaction, app: App) -> dict[str, Tally]:
        tallies = {}
        for kind, type_ in (shipped("fhir-r4").collections or {}).items():
            ids = pairs.ids_in_states(tx, [kind], pairs.OPEN, 2**31 - 1, after=0)
            rows = {
                _resource_key(type_, str(row.pair.emias.ref)): row
                for start in range(0, len(ids), pairs.READ_BATCH_SIZE)
                for row in pairs.by_ids(
                    tx, app.context.cipher, ids[start : start + pairs.READ_BATCH_SIZE]
                ).values()
            }
            tally = Tally()
            withheld = suspended.withheld_ids(tx, app, [kind])
            tallies[kind] = tally
            keys = {key for key in self._resources if key.startswith(f"{type_}/")}
            keys.update(standalone_observations(self._resources) if kind == "result" else ())
            for key in sorted(keys | (rows.keys() & self._resources.keys())):
                if key in self._not_loaded:
                    tally.not_loaded += 1
                elif key not in rows:  # withdrawn, not done, merged or expired
                    tally.not_applicable += 1
                elif rows[key].state == PairState.IN_SYNC:
                    gaps = [gap.field for gap in rows[key].pair.emias.gaps]
                    tally.gaps.update(gaps)
                    tally.with_gap += bool(gaps)
                    tally.delivered += not gaps
                elif rows[key].state == PairState.WITHHELD:
                    tally.withheld += 1
                elif rows[key].pair.id in withheld:
                    tally.held[HOLD_LABELS[lang()][suspended.REASON]] += 1
                else:
                    tally.held[_reason(rows[key])] += 1
        return tallies


def _resource_key(type_: str, ref: str) -> str:
    return f"Observation/{ref.removeprefix(REF_PREFIX)}" if ref.startswith(REF_PREFIX) else f"{type_}/{ref}"


def _reason(row: PairRow) -> str:
    pair = row.pair
    if pair.emias.problems:
        reasons = (
            f"{_INDEX.sub('', problem.field)}: {invalid_reason(problem.reason, problem.allowed, lang())}"
            for problem in pair.emias.problems
        )
        return "; ".join(dict.fromkeys(reasons))
    if rejection := rejection_of(pair):
        return localized(_("rejected by Gosuslugi: ")) + rejection.detail
    if row.state == PairState.NO_CONSENT:
        return localized(_("no patient with a linked policy"))
    if row.state == PairState.BEHIND:
        return localized(_("waiting for its patient, clinic or schedule"))
    return str(review_reason(pair) or row.state)


def _print(app: App, tallies: dict[str, Tally]) -> None:
    headings = localized(_("Data type|Delivered|With a gap|Held|Withheld|Not applicable|Not loaded"))
    table = Table(*headings.split("|"), box=None)
    for kind, tally in tallies.items():
        counts = tally.delivered, tally.with_gap, tally.held.total(), tally.withheld
        table.add_row(kind, *map(str, (*counts, tally.not_applicable, tally.not_loaded)))
    out.print(table)
    for kind, tally in tallies.items():
        if tally.gaps:
            fields = ", ".join(f"{field} ({count})" for field, count in tally.gaps.most_common())
            out.print(_(t"Gaps, {kind}: {fields}"))
        if tally.held:
            name = Message(f"{kind} ({app.context.kind(kind).title_ru})", kind)  # the name is an English word
            out.print(_(t"Held, {name}:"))
        for reason, count in tally.held.most_common():
            out.print(f"{count:6}  {reason}", markup=False, soft_wrap=True)
