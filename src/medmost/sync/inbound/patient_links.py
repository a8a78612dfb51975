"""Reads a patient's records once the policy is linked, and forgets them afterwards (rule: linked-only)."""

from __future__ import annotations

from typing import Final

from medmost.domain.record import Side
from medmost.domain.states import PairState, Presence
from medmost.store.controls import comparisons
from medmost.store.database import Database
from medmost.store.records import links, pairs, wakeups
from medmost.store.transaction import Transaction
from medmost.sync.guards import held_releases, missing_fields
from medmost.sync.inbound import quarantine
from medmost.sync.inbound.policy_changes import compare_linked, search_on
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

SEARCHED_AT_ONCE: Final = 50
"""Parts of the policies that are searched after an update before anything else has its turn."""


def personal_kinds(context: Context) -> list[str]:
    return [name for name, mapping in context.mappings.items() if mapping.kind.personal]


def close_link(tx: Transaction, context: Context, link_id: int, actor: str) -> bool:
    """Ends a link. The same transaction drops the patient's deliveries and erases the bodies."""
    patient = links.revoke(tx, link_id, context.clock.now())
    if patient is None:
        return False
    work = UnitOfWork(tx, context, "link.revoke")
    for number in work.group(patient):
        work.load(pairs.ids_of_patient(tx, number, personal_kinds(context)))
    for row in list(work.rows.values()):
        replan(work, row)
    comparisons.forget_values(tx, work.group(patient))
    work.commit(link=link_id, actor=actor)
    compare_linked(tx, context, patient)
    return True


def waiting_refs(
    tx: Transaction, context: Context, patients: list[bytes]
) -> dict[Side, list[tuple[str, str]]]:
    """Returns the records of newly linked patients whose bodies may be read now: side -> (kind, ref)."""
    return _unread(
        tx,
        context,
        [id_ for patient in patients for id_ in pairs.ids_of_patient(tx, patient, personal_kinds(context))],
    )


def _unread(tx: Transaction, context: Context, ids: list[int]) -> dict[Side, list[tuple[str, str]]]:
    found: dict[Side, list[tuple[str, str]]] = {side: [] for side in Side}
    for row in pairs.by_ids(tx, context.cipher, ids).values():
        for side in Side:
            state = row.pair.side(side)
            if state.presence == Presence.HERE and not state.has_doc and state.ref:
                found[side].append((row.pair.kind, state.ref))
    return found


async def read_backlog(
    context: Context, database: Database, pollers: dict[Side, Poller], patients: list[bytes]
) -> int:
    """Reads what had gathered before the link. It is then delivered like any other change."""
    refs = await database.read(lambda tx: waiting_refs(tx, context, patients))
    return sum([await pollers[side].backlog(refs[side]) for side in Side])


async def read_left_over(
    context: Context,
    database: Database,
    pollers: dict[Side, Poller],
    asked: set[tuple[str, str]] | None = None,
) -> int:
    """Reads some of the bodies that may be kept and are missing. Returns how many; 0 when none is left.

    Records that are asked for a field come first (`read_witnesses`). Bodies are missing where the reading
    after a link was cut off, or where a record has to be looked at again (`sync.guards.missing_fields`,
    `sync.guards.held_fields`). `asked` has the kinds and refs that were read already; it grows.
    """
    while await database.write(lambda tx: held_releases.go_on(tx, context) or wakeups.go_on(tx)):
        continue
    searching = True
    for _ in range(SEARCHED_AT_ONCE):
        searching = searching and await database.write(lambda tx: search_on(tx, context))
    witnesses = sum([await read_witnesses(context, database, poller) for poller in pollers.values()])
    refs = await database.read(lambda tx: _unread(tx, context, pairs.ids_unread(tx)))
    asked = set() if asked is None else asked
    wanted = {side: [ref for ref in refs[side] if ref not in asked] for side in pollers}
    asked.update(*wanted.values())
    read = sum([await poller.backlog(wanted[side]) for side, poller in pollers.items()])
    former = sum([await quarantine.read_former(context, database, one) for one in pollers.values()])
    return witnesses + read + former + int(searching)


# ---------------------------------------------------------------- records that tell what became of a field
WITNESSES = 3
"""Some may have changed or gone since."""
PORTION, LOOKED_THROUGH = 200, 10_000
"""Pairs opened at once, and at most, to find records that have a field."""

Question = tuple[Side, str, str]


async def read_witnesses(context: Context, database: Database, poller: Poller) -> int:
    """Reads records that tell whether a system still shows a field. Returns how many.

    A record without a field that it had may have been emptied by somebody, or the system may no longer show
    the field. Another record that had it decides: what it shows is judged like any page
    (`sync.guards.schema_drift`).
    """
    side, watch = poller.side, context.watch
    questions = {name: refs for name, refs in watch.questions.items() if name[0] is side}
    if not questions:
        return 0
    found = {
        name: refs or await database.read(lambda tx, name=name: having(tx, context, name))  # type: ignore[misc]  # lambda defaults are untyped
        for name, refs in questions.items()
    }
    read = sorted({(name[1], ref) for name, refs in found.items() for ref in refs})
    await poller.backlog(read)
    for name, refs in found.items():
        watch.questions.pop(name, None)
        if not refs:  # nobody else has it, so that nothing speaks against an emptying
            await database.write(lambda tx, name=name: _believe(tx, context, name))  # type: ignore[misc]  # as above
    return len(read)


def having(tx: Transaction, context: Context, question: Question) -> frozenset[str]:
    """Returns some records that showed the field when they were last read and are not in doubt themselves."""
    side, kind, field = question
    doubted, found, after = context.watch.doubts.get(question, set()), set[str](), 0
    for _ in range(LOOKED_THROUGH // PORTION):
        ids = pairs.ids_in_states(tx, [kind], [PairState.LEVEL], PORTION, after)
        for row in pairs.by_ids(tx, context.cipher, ids).values():
            state = row.pair.side(side)
            if state.ref and state.ref not in doubted and (state.now or {}).get(field) is not None:
                found.add(state.ref)
        if len(found) >= WITNESSES or len(ids) < PORTION:
            break
        after = ids[-1]
    return frozenset(sorted(found)[:WITNESSES])


def _believe(tx: Transaction, context: Context, question: Question) -> None:
    side, kind, field = question
    work = UnitOfWork(tx, context, "drift.believed")
    context.watch.lacking.pop(question, None)
    missing_fields.accept_missing(work, (side, kind), field)
    work.commit()
