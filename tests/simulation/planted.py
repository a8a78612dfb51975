"""Mistakes planted in the engine, each a rule switched off: the simulation must notice every one.

A mistake is a function that is given `patch(owner, name,
value)` and puts the wrong thing in the right one's place.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import msgspec

from medmost.domain import merge as merging
from medmost.domain import pairing
from medmost.domain.kinds import Owner
from medmost.domain.merge import MergeResult
from medmost.domain.record import BOTH, Observation, Pair, Reading, Side
from medmost.domain.states import DeliveryState
from medmost.store.records import cursors
from medmost.sync.inbound import find_pair, ingest, poll
from medmost.sync.outbound import claim, results, send
from medmost.sync.outbound.deliver import Deliverer
from medmost.sync.pairs import authorization, replan, unit_of_work
from medmost.sync.pairs.context import MappedObservation
from simulation.portals import Stop

Patch = Callable[[Any, str, Any], None]


def no_look_before_a_second_create(patch: Patch) -> None:
    async def blind(*_: Any) -> None:
        return None

    patch(send, "_find_existing", blind)


def any_record_with_the_key_is_adopted(patch: Patch) -> None:
    async def ours(*_: Any) -> str:
        return "ours"

    patch(Deliverer, "_classify_match", ours)


def whole_records_settle(patch: Patch) -> None:
    right = pairing.apply_write_response

    def whole(pair: Pair, kind: Any, target: Side, answer: Observation, reading: Reading) -> None:
        right(pair, kind, target, answer, reading)
        for side in BOTH:
            state = pair.side(side)
            state.settled = dict(state.now or {})

    patch(pairing, "apply_write_response", whole)


def nothing_settles_before_both_look_equal(patch: Patch) -> None:
    right = pairing.apply_write_response

    def wait(pair: Pair, kind: Any, target: Side, answer: Observation, reading: Reading) -> None:
        kept = {side: dict(pair.side(side).settled or {}) for side in BOTH}
        right(pair, kind, target, answer, reading)
        for side in BOTH:
            pair.side(side).settled = kept[side]

    patch(pairing, "apply_write_response", wait)


def an_older_version_replaces_a_newer_one(patch: Patch) -> None:
    right = find_pair.find_or_create_pair

    def forget_order(at: unit_of_work.UnitOfWork, seen: MappedObservation) -> Any:
        row, o = right(at, seen), seen.observation
        if row is not None and row.pair.side(o.side).ref == o.ref:
            row.pair.side(o.side).version = min(row.pair.side(o.side).version, o.version - 1)
        return row

    patch(ingest, "find_or_create_pair", forget_order)


def a_lost_lease_still_settles(patch: Patch) -> None:
    right = results._apply_result

    def unfenced(at: unit_of_work.UnitOfWork, outcome: Any, *rest: Any) -> None:
        row = at.delivery(outcome.flight.pair, outcome.flight.side)
        if row is not None:
            row.token, row.state = outcome.flight.token, DeliveryState.IN_FLIGHT
        right(at, outcome, *rest)

    patch(results, "_apply_result", unfenced)


def the_cursor_moves_before_its_page(patch: Patch) -> None:
    async def early(
        self: poll.Poller, kind: str, pages: Any, passed: Any, act: str, told: str, *, keep: bool
    ) -> None:
        async for page in pages:
            await self.database.write(
                lambda tx, at=dict(page.cursor): cursors.move_cursor(tx, self.side.value, kind, at)
            )
            await Stop("page", before=False)
            await self.database.write(
                lambda tx, page=page: ingest.ingest_list_page(tx, self.context, page.observations, act=act)
            )

    patch(poll.Poller, "_ingest_pages", early)


def our_own_write_counts_as_a_change(patch: Patch) -> None:
    right = pairing.apply_write_response

    def unrecognised(pair: Pair, kind: Any, target: Side, answer: Observation, reading: Reading) -> None:
        names = list(pair.side(target).sent.fields)  # type: ignore[union-attr]  # an answer to what was sent
        right(pair, kind, target, answer, reading)
        for name in names:
            pair.side(target).settled.pop(name, None)  # type: ignore[union-attr]  # just settled

    patch(pairing, "apply_write_response", unrecognised)


def absence_is_a_delete(patch: Patch) -> None:
    right = ingest.ingest_list_page

    def vanish(tx: Any, context: Any, page: list[Observation], **rest: Any) -> int:
        learned = right(tx, context, page, **rest)
        if rest.get("cursor"):
            system, kind, _ = rest["cursor"]
            here = {one.ref for one in page}
            column = system[0]
            known = tx.execute(
                f"SELECT {column}_ref, {column}_version FROM pair "  # noqa: S608  # a letter
                f"WHERE kind = ? AND {column}_presence = 'here'",
                (kind,),
            ).fetchall()
            gone = [
                Observation(side=Side(system), kind=kind, ref=ref, version=version + 1, doc=None)
                for ref, version in known
                if ref not in here
            ]
            right(tx, context, gone, act="absence")
        return learned

    patch(poll, "ingest_list_page", vanish)


def deletes_are_blind(patch: Patch) -> None:
    right = merging._merge_delete

    def always(pair: Pair, kind: Any, target: Side, out: MergeResult) -> None:
        right(pair, kind, target, out)
        if out.conflicts.pop(merging.WHOLE_RECORD, None):
            out.writes[target] = merging.PlannedWrite("delete", {})

    patch(merging, "_merge_delete", always)


def our_own_delete_is_a_persons(patch: Patch) -> None:
    right = pairing.recreate_side

    def stillborn(pair: Pair, target: Side) -> None:
        if pair.side(target).presence != "gone":
            right(pair, target)

    patch(pairing, "recreate_side", stillborn)


def writes_are_unconditional(patch: Patch) -> None:
    right = send._write

    async def blind(one: Any, system: Any) -> Any:
        if one.ref is not None:
            one = msgspec.structs.replace(one, expected=system.seen(one.kind, one.ref).version)
        return await right(one, system)

    patch(send, "_write", blind)


def what_is_sent_is_forgotten(patch: Patch) -> None:
    right = claim._build_request

    def forgetful(
        at: unit_of_work.UnitOfWork, row: Any, claimed: Any, side: Side, sent: Any, **rest: Any
    ) -> Any:
        made = right(at, row, claimed, side, sent, **rest)
        row.pair.side(side).sent = None
        return made

    patch(claim, "_build_request", forgetful)


def the_incarnation_never_grows(patch: Patch) -> None:
    right = pairing.recreate_side

    def same_again(pair: Pair, target: Side) -> None:
        before = pair.side(target).incarnation
        right(pair, target)
        pair.side(target).incarnation = before

    answered = pairing.apply_write_response

    def unchanged(pair: Pair, kind: Any, target: Side, *rest: Any) -> None:
        before = pair.side(target).incarnation
        answered(pair, kind, target, *rest)
        pair.side(target).incarnation = before

    patch(pairing, "recreate_side", same_again)
    patch(replan, "recreate_side", same_again)
    patch(pairing, "apply_write_response", unchanged)


def a_persons_field_is_overwritten(patch: Patch) -> None:
    right = merging._merge_both

    def bold(pair: Pair, field: Any, x: Any, y: Any, out: MergeResult) -> None:
        if field.owner is Owner.PERSON:
            out.add_write(Side.EMIAS, field.name, x)
        else:
            right(pair, field, x, y, out)

    patch(merging, "_merge_both", bold)


def decided_conflicts_are_not_recorded(patch: Patch) -> None:
    patch(claim, "_record_decisions", lambda *_: None)


def consent_is_not_asked(patch: Patch) -> None:
    patch(authorization, "_access_by_link", lambda *_: authorization.Access.ALLOWED)


def silence_is_success(patch: Patch) -> None:
    right = results._handle_transient_error

    def trusting(at: unit_of_work.UnitOfWork, row: Any, one: Any, *rest: Any) -> None:
        state, other = row.pair.side(one.side), row.pair.side(one.side.other)
        if one.op == "put":
            state.settled = {**(state.settled or {}), **state.sent.fields}
            other.settled = {**(other.settled or {}), **state.sent.source}
            state.sent = None
        right(at, row, one, *rest)

    patch(results, "_handle_transient_error", trusting)


def a_history_is_a_plain_field(patch: Patch) -> None:
    right = merging._merge_change

    def plain(pair: Pair, kind: Any, field: Any, out: MergeResult) -> None:
        right(pair, kind, msgspec.structs.replace(field, style="replace"), out)

    patch(merging, "_merge_change", plain)


def a_state_may_go_back(patch: Patch) -> None:
    def latest(field: Any, x: Any, y: Any, out: MergeResult) -> None:
        out.add_write(Side.GOSUSLUGI, field.name, y)

    patch(merging, "_merge_state", latest)


def keys_that_meet_are_not_noticed(patch: Patch) -> None:
    patch(find_pair, "match", lambda at, seen, ours: ours or at.new_pair(seen.observation.kind))
    patch(replan, "_handle_key_collision", lambda *_: False)


def the_books_forget_what_was_unchanged(patch: Patch) -> None:
    right = unit_of_work.UnitOfWork.count

    def careless(
        self: unit_of_work.UnitOfWork, system: str, kind: str, account: str, number: int = 1
    ) -> None:
        if account != "unchanged":
            right(self, system, kind, account, number)

    patch(unit_of_work.UnitOfWork, "count", careless)


def level_fields_are_written_again(patch: Patch) -> None:
    right = merging.merge

    def eager(pair: Pair, kind: Any) -> MergeResult:
        out = right(pair, kind)
        for name in out.level:
            out.add_write(Side.EMIAS, name, (pair.emias.now or {}).get(name))
        return out

    patch(claim, "merge", eager)
    patch(replan, "merge", eager)


# Two more that only longer searches notice (`make simulate ARGS=--planted`); their rules have tests of their
# own in tests/unit/sync/test_exchange_rules.py.
RARE: tuple[Callable[[Patch], None], ...] = (a_lost_lease_still_settles, our_own_delete_is_a_persons)
MISTAKES: tuple[Callable[[Patch], None], ...] = (
    no_look_before_a_second_create, any_record_with_the_key_is_adopted, whole_records_settle,
    nothing_settles_before_both_look_equal, an_older_version_replaces_a_newer_one,
    the_cursor_moves_before_its_page, our_own_write_counts_as_a_change, absence_is_a_delete,
     deletes_are_blind,
     writes_are_unconditional, what_is_sent_is_forgotten, the_incarnation_never_grows,
    a_persons_field_is_overwritten, decided_conflicts_are_not_recorded, consent_is_not_asked,
    silence_is_success,
    a_history_is_a_plain_field, a_state_may_go_back, keys_that_meet_are_not_noticed,
    the_books_forget_what_was_unchanged, level_fields_are_written_again,
)  # fmt: skip


@contextmanager
def planted(mistake: Callable[[Patch], None]) -> Iterator[None]:
    """The engine with one mistake in it, until the end of the block."""
    undo: list[tuple[Any, str, Any]] = []

    def patch(owner: Any, name: str, value: Any) -> None:
        undo.append((owner, name, getattr(owner, name)))
        setattr(owner, name, value)

    try:
        mistake(patch)
        yield
    finally:
        for owner, name, value in reversed(undo):
            setattr(owner, name, value)
