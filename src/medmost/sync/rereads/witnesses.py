"""Find evidence that medmost can still read the clinic's records (rule: rereads-need-evidence).

An account that has lost its permissions, like a wrong route, gets the same response as for a deleted record.
"""

from collections.abc import Collection
from functools import partial
from typing import Final

from medmost.domain.errors import MedmostError, Unusable
from medmost.domain.placeholders import is_unreadable
from medmost.domain.safety_stops import Limit
from medmost.store.database import Database
from medmost.store.records import pair_queries
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System
from medmost.systems.error_mapping import invalid_response_error
from medmost.translation import gettext as _

MAX_CANDIDATES: Final = 3
"""The number of IDs to try from each source, because the others may have been deleted too."""
LIMIT_WITHOUT_WITNESS: Final = Limit(percent=0, least=3)
"""The limit for deletions of a kind of which no record is readable."""


async def require_witness(
    context: Context, database: Database, system: System, kind: str, missing: Collection[str]
) -> Limit | None:
    """Read a record that is not among `missing`. Return a lower limit for deletions if it has another kind.

    Raises:
        Transient: No record can be read, so the system is unavailable.
    """

    async def reads_known(name: str) -> bool:
        limit = MAX_CANDIDATES + (len(missing) if name == kind else 0)
        refs = await database.read(partial(pair_queries.witness_refs, kind=name, limit=limit))
        candidates = [ref for ref in refs if name != kind or ref not in missing]
        return await _reads_any(system, name, candidates[:MAX_CANDIDATES])

    if await reads_known(kind) or await _reads_listed(system, kind, missing):
        return None
    for other in context.mappings:
        if other != kind and await reads_known(other):
            return LIMIT_WITHOUT_WITNESS
    raise invalid_response_error(system.side, _("no record can be read, so none is taken for deleted"))


async def _reads_any(system: System, kind: str, refs: list[str]) -> bool:
    for ref in refs:
        try:
            record = await system.read(kind, ref)
        except Unusable:
            raise
        except MedmostError:
            continue
        if record is not None and record.ref == ref and not (record.gone or is_unreadable(record.doc)):
            return True
    return False


async def _reads_listed(system: System, kind: str, missing: Collection[str]) -> bool:
    """Return whether a listed record can be read, or False if the list is empty."""
    async for page in system.everything(kind):
        if listed := [record.ref for record in page.observations if not record.gone]:
            listed.sort(key=lambda ref: ref in missing)
            if await _reads_any(system, kind, listed[:MAX_CANDIDATES]):
                return True
            raise invalid_response_error(system.side, _("a listed record does not exist"))
    return False
