"""Pairs: listed, looked at, found by their patient, and let go where they wait for a person.

A pair waits for two records in one place, another patient, a refusal or an unreadable record. Whoever lets it
go says that the cause is mended; what still is wrong holds it again.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

import orjson
from msgspec import UNSET, structs

from medmost.app import App
from medmost.domain import history
from medmost.domain.errors import Fatal
from medmost.domain.insurance import DIFFERENCES
from medmost.domain.kinds import Kind, Style
from medmost.domain.merge import merge
from medmost.domain.record import BOTH, Pair, Side, SideState
from medmost.domain.states import Hold, PairState, Presence
from medmost.domain.wait_reasons import explain
from medmost.features.assignments import store as assignments
from medmost.features.assignments.service import check_free
from medmost.features.common.service import (
    code_words,
    deliver,
    field_title,
    kind_title,
    known_kinds,
    masked_key,
    narrowing,
    typed_key,  # fmt: skip
)
from medmost.features.pairs.invalid_records import wire_value
from medmost.features.pairs.schemas import (
    FOR_A_PERSON,
    INSURANCE,
    Card,
    CardSide,
    End,
    FindPairs,
    InsuranceCheck,
    Line,
    ListPairs,
    PairCard,
    PairDelivery,
    Released,
    ReleasedPair,
    ReleasePair,
    SentRow,
    ShowCard,
    ShowPairs,
    UnfitField,  # fmt: skip
)
from medmost.features.pairs.search import ids_named
from medmost.store.channels import policy_checks
from medmost.store.history import journal
from medmost.store.records import deliveries, pairs
from medmost.store.records.conflicts import get_open
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.ingest import ingest_record
from medmost.sync.inbound.policy_changes import POLICY, match_changed_policies, review_reason
from medmost.sync.pairs.context import MappedObservation
from medmost.sync.pairs.replan import replan
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.systems.channels import EXCHANGE
from medmost.systems.http.limits import calling_for

MOST_LISTED = 200


async def release_pair(app: App, request: ReleasePair) -> Released:
    """Lets go every waiting pair of one key, or one pair by its number: read again, tried again.

    What is still wrong holds it again.

    Raises:
        Fatal: nothing with this key is held, or a system still shows two records for it.
    """
    kind, ids = await _named_pairs(app, request)
    fresh = await _read_held(app, kind.name, ids)

    def release(tx: Transaction) -> list[ReleasedPair]:
        work = UnitOfWork(tx, app.context, "pair.release", app.context.new_correlation_id())
        work.load(ids)
        rows = [work.rows[id_] for id_ in sorted(work.rows)]
        held = [row for row in rows if _waits(row)]
        if not held:
            raise Fatal(
                "MM-CLI-NOTHELD", "Среди пар с этим ключом нет задержанных", "no pair with this key is held"
            )
        for row in held:
            check_free(tx, app, row.pair.id, request)
        _refuse_twins(rows)
        work.preload(kind.name, fresh)
        for row in held:
            row.pair.hold = row.pair.refused = None
        for observation in fresh:
            ingest_record(work, observation)
        for row in held:
            replan(work, row)
        assignments.end(tx, [row.pair.id for row in held])
        work.commit(actor=request.actor)
        match_changed_policies(work)
        now = pairs.by_ids(tx, app.context.cipher, [row.pair.id for row in held])
        return [ReleasedPair(row.pair.id, row.state) for row in now.values()]

    released = await app.database.write(release)
    await deliver(app)
    return Released(released)


async def list_pairs(app: App, request: ListPairs) -> list[Line]:
    """Returns the pairs in a state, by default those that wait for a person."""
    kinds = known_kinds(app, request.kind or None)
    states = [request.state] if request.state else list(FOR_A_PERSON)
    chosen = narrowing(app, request.clinic, request.assigned_to)

    def look(tx: Transaction) -> list[Line]:
        limit, after = request.limit or MOST_LISTED, request.after or 0
        if request.state == INSURANCE:
            ids = policy_checks.differing(tx, after, limit) if POLICY in kinds else []
        else:
            ids = pairs.ids_in_states(tx, kinds, states, limit, after, chosen)
        return [
            pair_line(app, row, request.values) for row in pairs.by_ids(tx, app.context.cipher, ids).values()
        ]

    return await app.database.read(look)


def pair_line(app: App, row: PairRow, values: bool = False) -> Line:
    """Returns a pair as lists show it. `values`: with what could not be read."""
    kind, pair = row.pair.kind, row.pair
    mapping = app.context.mappings[kind]
    problems = [
        UnfitField(
            side=side.value,
            title=field_title(app, kind, problem.field),
            **structs.asdict(problem),
            value=wire_value(mapping, side, problem.field, pair.side(side).doc) if values else UNSET,
        )
        for side in BOTH
        for problem in pair.side(side).problems
    ]
    gosuslugi, emias = (End(pair.side(side).ref, pair.side(side).presence) for side in BOTH)
    return Line(
        pair=pair.id, kind=kind, key=masked_key(app, row), state=row.state, hold=review_reason(pair),
        refused=pair.refused,
        problems=problems, gosuslugi=gosuslugi, emias=emias, kind_title=kind_title(app, kind),
    )  # fmt: skip


async def find_pairs(app: App, request: FindPairs) -> list[Line]:
    """Returns every record of a person, or the one that is named. Raises Fatal as `ids_named`."""

    def look(tx: Transaction) -> list[Line]:
        ids = ids_named(tx, app, request.policy_number)
        return [pair_line(app, row) for row in pairs.by_ids(tx, app.context.cipher, ids).values()]

    return await app.database.read(look)


async def show_pairs(app: App, request: ShowPairs) -> list[PairCard]:
    """Returns every pair with this key or name. Raises Fatal MM-CLI-NOPAIR where there is none."""
    if request.key:
        _, ids = await _named_pairs(app, request)
    else:
        ids = await app.database.read(lambda tx: ids_named(tx, app, request.kind))

    def look(tx: Transaction) -> list[PairCard]:
        rows = pairs.by_ids(tx, app.context.cipher, ids).values()
        if request.titles:
            return [_card(tx, app, row, request.values) for row in rows]
        return [PairCard(**_card_members(tx, app, row, request.values)) for row in rows]

    cards = await app.database.read(look)
    if not cards:
        raise Fatal("MM-CLI-NOPAIR", "Такой записи нет среди пар", "there is no pair with this key")
    return cards


async def show_card(app: App, request: ShowCard) -> Card:
    """Returns a pair by its number, as its page shows it. Raises Fatal MM-CLI-NOPAIR."""
    return await app.database.read(
        lambda tx: _card(tx, app, _by_number(tx, app, request.pair), request.values)
    )


def _card(tx: Transaction, app: App, row: PairRow, values: bool) -> Card:
    name, members = row.pair.kind, _card_members(tx, app, row, values)
    fields = [field.name for field in app.context.kind(name).fields]
    conflicts = [get_open(tx, app.context.cipher, row.pair.id, field) for field in members["conflicts"]]
    return Card(
        **members, kind_title=kind_title(app, name), key=masked_key(app, row), fields=fields,
        unfit=pair_line(app, row, values).problems,
        titles={field: field_title(app, name, field) for field in fields},
        codes=code_words(app, name), open={found.field: found.id for found in conflicts if found is not None},
        insurance=_insurance(tx, row),
    )  # fmt: skip


def _insurance(tx: Transaction, row: PairRow) -> InsuranceCheck | None:
    if row.pair.kind != POLICY:
        return None
    check = policy_checks.of_pairs(tx, [row.pair.id]).get(row.pair.id)
    if check is None or check.answered_at is None:
        return None
    since = check.since or check.answered_at
    return InsuranceCheck(check.finding, check.answered_at, since, check.finding in DIFFERENCES)


def _card_members(tx: Transaction, app: App, row: PairRow, values: bool) -> dict[str, Any]:
    """Returns the members of a PairCard: both sides now and settled, what would be done, the story."""
    merged = merge(row.pair, app.context.kind(row.pair.kind))
    return {
        "pair": row.pair.id,
        "kind": row.pair.kind,
        "state": row.state,
        "hold": review_reason(row.pair),
        "refused": row.pair.refused,
        "sides": {side.value: _card_side(row.pair.side(side), values) for side in BOTH},
        "would_do": {side.value: (plan.op, sorted(plan.fields)) for side, plan in merged.writes.items()},
        "conflicts": sorted(merged.conflicts),
        "deliveries": [_delivery(delivery) for delivery in deliveries.of_pairs(tx, [row.pair.id]).values()],
        "story": [orjson.loads(entry) for entry in journal.story(tx, row.pair.id)],
        "history": _history(row.pair, app.context.kind(row.pair.kind)) if values else [],
    }


def _history(pair: Pair, kind: Kind) -> list[SentRow]:
    """Returns the statuses that either system shows, oldest first, each with the channel that it left by."""
    rows = []
    for name in (field.name for field in kind.fields if field.style is Style.GROW):
        there, here = ((pair.side(side).now or {}).get(name) or [] for side in BOTH)
        for row in history.merge_rows(there, here):
            # a row that names another one as its origin was written by the exchange
            known = EXCHANGE if row in there and row.get("origin") else ""
            channel = pair.row_channels.get(history.row_identifier(row), known)
            rows.append(SentRow(str(row.get("title") or row["status_id"]), str(row["at"]), channel))
    return rows


def _card_side(state: SideState, values: bool) -> CardSide:
    problems = [
        f"{problem.field}: {problem.reason} ({problem.value_class}"
        f"{f'; allowed: {problem.allowed}' if problem.allowed else ''})"
        for problem in state.problems
    ]
    unanswered = state.sent.op if state.sent else None
    shown = {"now": state.now, "settled": state.settled} if values else {}
    return CardSide(state.ref, state.version, state.presence, unanswered, problems, **shown)


def _delivery(row: deliveries.Delivery) -> PairDelivery:
    ru, en = explain(row.reason)
    return PairDelivery(
        side=row.side, state=row.state, attempts=row.attempts, since=row.first_at, next=row.not_before,
        reason=row.reason, why={"ru": ru, "en": en}, correlation=row.correlation,
    )  # fmt: skip


def _by_number(tx: Transaction, app: App, id_: int) -> PairRow:
    row = pairs.by_ids(tx, app.context.cipher, [id_]).get(id_)
    if row is None:
        raise Fatal("MM-CLI-NOPAIR", f"Пары {id_} нет", f"there is no pair {id_}")
    return row


async def _named_pairs(app: App, request: ReleasePair | ShowPairs) -> tuple[Kind, list[int]]:
    """Returns the kind and the pairs that a person names, by number or by kind and key."""
    if isinstance(request, ReleasePair) and request.pair is not None:
        id_ = request.pair
        row = await app.database.read(lambda tx: _by_number(tx, app, id_))
        return app.context.kind(row.pair.kind), [id_]
    kind = app.context.kind(known_kinds(app, request.kind or "")[0])
    key = typed_key(kind, request.key or "")

    def look(tx: Transaction) -> list[int]:
        index = app.context.cipher.blind(f"key {kind.name}", key)
        return pairs.ids_by_keys(tx, kind.name, [index]).get(index, [])

    return kind, await app.database.read(look)


async def _read_held(app: App, kind: str, ids: list[int]) -> list[MappedObservation]:
    """What both systems show now of records whose body was not kept:
    quarantined, refused and unreadable ones.

    A person who lets a quarantined record go vouches for what is new in it: a corrected patient, too.
    """

    def refs(tx: Transaction) -> list[tuple[Side, str, bool]]:
        rows = [row for row in pairs.by_ids(tx, app.context.cipher, ids).values() if _waits(row)]
        fit = [row.pair for row in rows if row.pair.hold in (None, Hold.QUARANTINED)]
        sides = [(side, pair.side(side), pair.hold == Hold.QUARANTINED) for pair in fit for side in BOTH]
        return [
            (side, state.ref, vouched)
            for side, state, vouched in sides
            if state.ref and state.presence != Presence.GONE
        ]

    found = []
    for side, ref, vouched in await app.database.read(refs):
        with calling_for("interactive"):  # a person waits
            shown = await app.systems[side].read(kind, ref)
        if shown is not None and shown.ref == ref:
            found.append(structs.replace(app.context.map_observation(shown), vouched=vouched))
    return found


def _waits(row: PairRow) -> bool:
    return bool(
        review_reason(row.pair) not in (None, Hold.REASSIGNED)
        or row.pair.refused
        or row.state == PairState.INVALID
    )


def _refuse_twins(rows: list[PairRow]) -> None:
    """Which of two records is the right one, nobody here can know: one of them has to go first."""
    here = Counter(side for row in rows for side in BOTH if row.pair.side(side).presence == Presence.HERE)
    twice = [side.value for side, number in here.items() if number > 1]
    if twice:
        where = ", ".join(twice)
        raise Fatal(
            "MM-CLI-TWINS",
            f"Записей на это место по-прежнему несколько ({where}): сначала уберите лишнюю в самой системе",
            f"there still are several records for this place ({where}): "
            "remove the surplus one in the system first",
        )
