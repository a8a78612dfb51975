"""Safety stops: what they hold, and how people let all of it or some of it go on.

Deletions that somebody at the console lets go wait for a second person, as a proposal among the acts on many
records (`operations.bulk`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Any, Final

from msgspec import UNSET, structs

from medmost.app import App
from medmost.domain import brakes as guard
from medmost.domain.errors import Fatal
from medmost.domain.merge import PlannedWrite, merge
from medmost.domain.record import Side
from medmost.features.brakes.schemas import (
    Brake,
    BrakeReleased,
    HeldChange,
    HeldChanges,
    HeldField,
    ListBrakes,
    ReleaseBrakes,
    ShowBrake,
)
from medmost.features.common.service import code_words, deliver, field_title, known_kinds, masked_key, note
from medmost.features.status.collect import brakes_status
from medmost.logging import mask
from medmost.store.controls import brakes, bulk_proposals, held_changes
from medmost.store.controls.brakes import Brake as Stored
from medmost.store.controls.bulk_proposals import Bulk
from medmost.store.controls.held_changes import HeldDelivery
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.engine import mapping_versions
from medmost.sync.guards import brakes as brake_checks

ACT: Final = "brakes.release"
"""How proposals name the release of a stop."""
MOST_NAMED: Final = 20_000
"""Deletions that a proposal names one by one."""
REASON_LENGTH: Final = 500
LONGEST_PAGE: Final = 500


async def list_brakes(app: App, _: ListBrakes) -> list[Brake]:
    """Returns the active brakes."""
    return await app.database.read(brakes_status)


async def show_brake(app: App, request: ShowBrake) -> HeldChanges:
    """Returns a stop with a page of what it holds, by record.

    Raises:
        Fatal: MM-CLI-BRAKE: there is no such stop. MM-CLI-KIND: there is no such kind.
    """
    chosen = known_kinds(app, request.kind or None)

    def look(tx: Transaction) -> HeldChanges:
        (brake,) = _standing(tx, [request.id])
        kinds = held_changes.kinds_of(brake, app.context.mappings)
        wanted = [kind for kind in chosen if kind in kinds]
        size = max(1, min(request.limit, LONGEST_PAGE))
        held = held_changes.page(tx, wanted, request.only, request.after or 0, size + 1)
        numbers = list(dict.fromkeys(one.pair for one in held))
        rows = pairs.by_ids(tx, app.context.cipher, numbers[:size])
        (shown,) = [one for one in brakes_status(tx) if one.id == brake.id]
        return HeldChanges(
            **structs.asdict(shown),
            count=held_changes.count(tx, kinds),
            deletes=sum(held_changes.count(tx, kinds, "deletes").values()),
            open_kinds=brake.open_kinds.split(),
            rows=[
                _change(app, brake, one, rows[one.pair], values=request.values)
                for one in held
                if one.pair in rows
            ],
            more=numbers[size - 1] if len(numbers) > size else None,
        )

    return await app.database.read(look)


def _change(app: App, brake: Stored, held: HeldDelivery, row: PairRow, *, values: bool) -> HeldChange:
    """Says what would be sent to a system for a record as things are now."""
    pair, side = row.pair, Side(held.side)
    planned = merge(pair, app.context.kind(pair.kind)).writes.get(side)
    return HeldChange(
        id=f"{pair.id}.{held.side}", pair=pair.id, side=held.side, kind=pair.kind, key=masked_key(app, row),
        since=held.first_at, does=planned.op if planned else None,
        let_through=str(brake.id) in held.let_through.split(),
        fields=_fields(app, row, side, planned) if values else UNSET,
    )  # fmt: skip


def _fields(app: App, row: PairRow, side: Side, planned: PlannedWrite | None) -> list[HeldField]:
    if planned is None or planned.op != "put":
        return []
    kind, present = row.pair.kind, row.pair.side(side).now or {}
    words = code_words(app, kind)
    return [
        HeldField(name=name, title=field_title(app, kind, name), codes=words.get(name, {}),
                  present=present.get(name), next=value)
        for name, value in planned.fields.items()
    ]  # fmt: skip


async def release_brakes(app: App, request: ReleaseBrakes) -> BrakeReleased:
    """Lets go what stops hold, or only what the request names, and delivers it.

    Raises:
        Fatal: MM-CLI-BRAKE: nothing is held under an id, or it does not hold what is named.
            MM-CLI-KIND: there is no such kind.
    """
    known_kinds(app, request.kind or None)
    released = await app.database.write(lambda tx: _ask(tx, app, request))
    if released.proposal is None:
        await deliver(app)
    return released


def _ask(tx: Transaction, app: App, request: ReleaseBrakes) -> BrakeReleased:
    """Lets go what may go by one person's word; proposes the rest to a second one."""
    held = _standing(tx, request.ids)
    if request.only or request.kind:
        if len(held) != 1:
            raise _nothing_held(request.ids)
        _check_held(tx, app, held[0], request)
    if not request.alone and (deletions := _deletions(tx, app, held, request)):
        return BrakeReleased([], proposal=_propose(tx, app, request, deletions))
    return _let_go(tx, app, held, request, deletes=request.alone)


def _standing(tx: Transaction, ids: Collection[int]) -> list[Stored]:
    """Returns these stops. Raises Fatal MM-CLI-BRAKE where one is not on."""
    held = brakes.by_ids(tx, ids)
    for id_ in ids:
        if id_ not in {brake.id for brake in held}:
            raise Fatal("MM-CLI-BRAKE", f"Защитной остановки {id_} нет: см. medmost brakes list",
                        f"there is no brake {id_}: see medmost brakes list")  # fmt: skip
    return held


def _nothing_held(ids: Collection[object]) -> Fatal:
    names = ", ".join(map(str, ids))
    return Fatal(
        "MM-CLI-BRAKE",
        f"Этого защитная остановка не держит: {names}; см. medmost brakes show",
        f"the safety stop does not hold this: {names}; see medmost brakes show",
    )


def _check_held(tx: Transaction, app: App, brake: Stored, request: ReleaseBrakes) -> None:
    if request.kind and not brake.holds(request.kind):
        raise _nothing_held([request.kind])
    kinds = held_changes.kinds_of(brake, app.context.mappings)
    waiting = held_changes.among(tx, kinds, _named(request.only))
    if missing := [id_ for id_ in request.only if id_ not in waiting]:
        raise _nothing_held(missing[:5])


def _named(ids: Collection[str]) -> list[int]:
    """Returns the records of changes, whose ids are `pair.side`."""
    numbers = [str(id_).partition(".")[0] for id_ in ids]
    return sorted({int(number) for number in numbers if number.isascii() and number.isdigit()})


def _deletions(tx: Transaction, app: App, held: Collection[Stored], request: ReleaseBrakes) -> dict[str, str]:
    """Returns the deletions, id -> kind, that the request would let go."""
    if request.only:
        kinds = list(app.context.mappings)
        found = held_changes.among(tx, kinds, _named(request.only), "deletes")
        return {id_: kind for id_, kind in found.items() if id_ in request.only}
    kinds = [request.kind] if request.kind else _kinds_held(app, held)
    return held_changes.all_ids(tx, kinds, "deletes", MOST_NAMED)


def _kinds_held(app: App, held: Collection[Stored]) -> list[str]:
    return [kind for kind in app.context.mappings if any(brake.holds(kind) for brake in held)]


def _let_go(
    tx: Transaction, app: App, held: list[Stored], request: ReleaseBrakes, *, deletes: bool
) -> BrakeReleased:
    reason = mask(request.reason.strip()[:REASON_LENGTH])
    if not request.only and (not request.kind or held[0].kind == request.kind):
        changed = [brake.kind for brake in held if brake.code == mapping_versions.CODE]
        mapping_versions.approve(tx, app.context, changed, request.actor)
        brake_checks.release(tx, app.context, held, request.actor, reason)
        return BrakeReleased([brake.id for brake in held])
    (brake,) = held
    entry: dict[str, Any] = {"act": "brakes.let", "code": brake.code, "system": brake.system}
    entry |= {"actor": request.actor} | ({"reason": reason} if reason else {})
    if request.kind and not request.only:
        brakes.open_kind(tx, brake, request.kind)
        note(tx, app, entry | {"kind": request.kind})
        return BrakeReleased([], open_kind=request.kind)
    passed = held_changes.let_through(tx, brake, request.only, deletes=deletes)
    journal.append(
        tx, app.context.writer, app.context.clock.now(), entry | {"kind": brake.kind, "count": passed},
        _named(request.only),
    )  # fmt: skip
    return BrakeReleased([], let_through=passed)


# ---------------------------------------------------------------- by a second person
def _propose(tx: Transaction, app: App, request: ReleaseBrakes, deletions: dict[str, str]) -> int:
    """Proposes the release to a second person, who sees the deletions. Returns the proposal's number."""
    how: dict[str, Any] = {"ids": request.ids, "reason": mask(request.reason.strip()[:REASON_LENGTH])}
    how |= {"only": request.only} if request.only else {}
    how |= {"kind": request.kind} if request.kind else {}
    bulk = Bulk(
        act=ACT, number=len(deletions), proposed_by=request.actor, proposed_at=app.context.clock.now(),
        items=list(deletions), how=how, sums=dict(Counter(deletions.values())),
    )  # fmt: skip
    bulk.id = bulk_proposals.propose(tx, app.context.cipher, bulk)
    note(
        tx, app,
        {"act": "bulk.propose", "actor": request.actor, "bulk": bulk.id, "does": ACT, "number": bulk.number},
    )  # fmt: skip
    return bulk.id


def _proposed(bulk: Bulk, actor: str) -> ReleaseBrakes:
    how = bulk.how
    return ReleaseBrakes(
        ids=how["ids"], actor=actor, reason=how.get("reason", ""), only=how.get("only", []),
        kind=how.get("kind"),
    )  # fmt: skip


def check_proposal(tx: Transaction, app: App, bulk: Bulk) -> None:
    """Raises Fatal MM-BULK-STALE where more has been deleted since than a pass lets through without people.

    Whoever approves has not seen it.
    """
    request = _proposed(bulk, "")
    deletions = _deletions(tx, app, brakes.by_ids(tx, request.ids), request)
    more = Counter(kind for id_, kind in deletions.items() if id_ not in set(bulk.items))
    for kind, number in more.items():
        if guard.deletes(number, brake_checks.count_pairs(tx, kind), app.context.limits.deletes).stops:
            raise Fatal(
                "MM-BULK-STALE",
                "С тех пор удалено намного больше: отзовите предложение и предложите заново",
                "far more has been deleted since: withdraw the proposal and make it anew",
            )


def release_proposed(tx: Transaction, app: App, bulk: Bulk, actor: str) -> None:
    """Lets go what a first person has proposed. Raises Fatal as `release_brakes`."""
    request = _proposed(bulk, actor)
    _let_go(tx, app, _standing(tx, request.ids), request, deletes=True)
