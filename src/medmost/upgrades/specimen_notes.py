"""Remove the notes that release 0.10.0 has copied from specimens, if a new read cannot do that."""

import re
from typing import Final

from medmost.domain.record import Doc, Side
from medmost.domain.results.corrections import keeps_wording
from medmost.domain.results.findings import STATED
from medmost.domain.results.marks import CONCLUSION
from medmost.domain.results.specimen_defects import with_defects_only
from medmost.mapping.clinical_parts import ADDED
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.results.disclosures import ANY_SPECIMEN
from medmost.sync.pairs.results.result_marks import accept_wording
from medmost.sync.pairs.unit_of_work import UnitOfWork

_STORED_SPECIMEN: Final = re.compile(r"(?:.*/)?Specimen/([^/]+)(?:/_history/.*)?")
_AROUND_ID: Final = re.compile(r"^#|^(?:.*/)?Observation/|/_history/.*")


def remove_notes(work: UnitOfWork, row: PairRow) -> None:
    """Reword a stored result without its notes on specimens, except for defects. This is no correction."""
    pair = row.pair
    source = pair.emias
    context = work.context
    context.marks(pair.kind).remember_shown(pair)
    doc = with_defects_only(source.doc or {}, context.defects)
    stated = doc[ADDED][STATED]
    stated["hidden_notes"] = stated.pop("notes")  # the remaining notes are unknown, as before release 0.10.0
    doc[ADDED]["specimens"] = sorted(_specimens_of(doc))
    source.doc = doc
    source.current = with_defects_only(source.current or {}, context.defects)
    if keeps_wording(context.kind_for(pair), pair) and work.delivery(pair.id, Side.GOSUSLUGI) is None:
        accept_wording(pair, [CONCLUSION])  # `replan` replaces the document if it is no longer served
    replan(work, row)


def _specimens_of(doc: Doc) -> set[str]:
    """Return the IDs of the Specimens that a report can share. It has no trace of a panel's Specimen."""
    if _may_have_panels(doc):
        return {ANY_SPECIMEN}
    references = [*doc.get("specimen", ()), *(row.get("specimen", {}) for row in doc.get("contained", ()))]
    literals = [str(entry.get("reference")) for entry in references if entry.keys() - {"display"}]
    matches = [_STORED_SPECIMEN.fullmatch(literal) for literal in literals if not literal.startswith("#")]
    return {match[1] if match else ANY_SPECIMEN for match in matches} if literals else {ANY_SPECIMEN}


def _may_have_panels(doc: Doc) -> bool:
    """Return whether a report's stored rows differ from the Observations that it lists."""
    listed = {_AROUND_ID.sub("", str(entry.get("reference"))) for entry in doc.get("result", ())}
    return listed != {row.get("id") for row in doc.get("contained", ())}
