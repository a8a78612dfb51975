"""A citizen's view of the records synchronized for a policy, and the reasons why some may be missing."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from medmost.domain.record import Fields, Side
from medmost.domain.stages import Stage
from medmost.domain.states import Hold, PairState
from medmost.domain.values.moscow_time import moscow_time
from medmost.features.citizen.policies import Choice
from medmost.features.links.matching import person_of_holder
from medmost.store.records import links, pairs
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.inbound.patient_links import personal_kinds
from medmost.sync.pairs.authorization import Access, authorize
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.working_set import WorkingSet

SHOWN: Final = 100  # records on the page, newest first; the export includes all
_WHEN: Final = {"visit": "starts_at", "result": "issued_at", "vaccination": "date", "request": "submitted_at"}
_WHAT: Final = {
    "visit": ("speciality_name", "doctor_name"),
    "result": ("title",),
    "vaccination": ("infection", "vaccine"),
    "request": ("service_name",),
}
_HELD: Final = (
    PairState.CONFLICT,
    PairState.INVALID,
    PairState.AMBIGUOUS,
    PairState.QUARANTINED,
    PairState.REFUSED,
)


class Flowed(msgspec.Struct, frozen=True, kw_only=True):
    """A summary of one record.

    `state` is `both` (in sync), `coming` (pending), `checked` (under manual review) or `waiting` (held by the
    rollout stage).
    """

    kind: str
    when: str  # a canonical date or Moscow time
    what: str
    state: str


class Why(msgspec.Struct, frozen=True):
    """The reason why records of a kind may be missing: a message key and an optional count or time."""

    kind: str
    code: str
    detail: str = ""


class PolicyHistory(msgspec.Struct, frozen=True):
    flowed: list[Flowed]
    more: int  # the number of records that are not listed
    why: list[Why]


def policy_history(
    tx: Transaction, context: Context, choice: Choice, standing: dict[str, Any], lang: str
) -> PolicyHistory:
    """Return a policy's history. `standing` is the result of `sync.engine.status.status`."""
    rows, withheld = _rows(tx, context, choice)
    flowed = sorted(
        (_summary(row) for row in rows if row.state not in (PairState.CLOSED, PairState.NO_CONSENT)),
        key=_newest,
    )
    now = context.clock.now()
    why = [_missing_reason(kind, rows + withheld, standing, now, lang) for kind in personal_kinds(context)]
    return PolicyHistory(flowed[:SHOWN], max(0, len(flowed) - SHOWN), why)


def export(tx: Transaction, context: Context, choices: Iterable[Choice]) -> dict[str, Any]:
    """Return the stored data of these policies as canonical fields."""
    policies = []
    for choice in choices:
        link = choice.link
        if link is None or choice.obstacle:
            continue
        policy: dict[str, Any] = {
            "policy_number": link.policy_number,
            "account": link.account,
            "consent": link.consent,
        }
        policy |= {
            "linked_at": _iso(link.created_at),
            "records": [_exported_record(row) for row in _rows(tx, context, choice)[0]],
        }
        policies.append(policy)
    return {"medmost": 1, "made_at": _iso(context.clock.now()), "policies": policies}


def _rows(tx: Transaction, context: Context, choice: Choice) -> tuple[list[PairRow], list[PairRow]]:
    """Return the records that the citizen may see, and those that are under review and only counted."""
    work, viewer = WorkingSet(tx, context), person_of_holder(choice.holder, choice.number)
    index = links.patient_index(context.cipher, choice.number)
    status = work.link_status(index)
    if status is None or choice.link is None or status.id != choice.link.id:
        return [], []  # the link has changed since the page was requested
    kinds = personal_kinds(context)
    ids = [id_ for number in sorted(work.group(index)) for id_ in pairs.ids_of_patient(tx, number, kinds)]
    by_access: dict[Access, list[PairRow]] = {access: [] for access in Access}
    for row in context.stored(tx, ids).values():
        access = authorize(work, index, row.pair, viewer=viewer)
        # The remaining copy of a reassigned record is another patient's.
        if row.pair.hold != Hold.REASSIGNED:
            by_access[access].append(row)
    return by_access[Access.ALLOWED], by_access[Access.HELD]


def _fields(row: PairRow) -> Fields:
    """Return the EMIAS fields, or the Gosuslugi fields if EMIAS does not have the record."""
    return row.pair.emias.now or row.pair.gosuslugi.now or {}


def _summary(row: PairRow) -> Flowed:
    kind, fields = row.pair.kind, _fields(row)
    summary = " · ".join(str(fields[name]) for name in _WHAT.get(kind, ()) if fields.get(name))
    state = "both" if row.state == PairState.LEVEL else "checked" if row.state in _HELD else "coming"
    return Flowed(kind=kind, when=str(fields.get(_WHEN.get(kind, ""), "") or ""), what=summary, state=state)


def _newest(record: Flowed) -> tuple[int, ...]:
    """Return a sort key for newest first. Canonical times can be compared as strings."""
    return tuple(-ord(char) for char in record.when)


def _missing_reason(kind: str, rows: list[PairRow], status: dict[str, Any], now: float, lang: str) -> Why:
    """Return the most severe reason that applies."""
    stats = status["kinds"].get(kind, {})
    kind_rows = [row for row in rows if row.pair.kind == kind]
    if any(brake["kind"] in ("", kind) for brake in status["brakes"]) or stats.get("paused"):
        return Why(kind, "held")
    if not Stage(stats.get("stage", Stage.OBSERVE)).share:
        return Why(kind, "stage")
    unreachable = [side for side in Side if not status["systems"][side.value]["reachable"]]
    if unreachable:
        return Why(kind, f"silent_{unreachable[0].value}")
    held = sum(row.state in _HELD for row in kind_rows)
    if held:
        return Why(kind, "checked", str(held))
    pending = sum(row.state not in (PairState.LEVEL, PairState.CLOSED, *_HELD) for row in kind_rows)
    if pending:
        return Why(kind, "coming", str(pending))
    age = stats.get("freshness_seconds")
    return Why(kind, "all", "" if age is None else moscow_time(now - age, lang))


def _exported_record(row: PairRow) -> dict[str, Any]:
    sides = {side.value: row.pair.side(side).now for side in Side if row.pair.side(side).now is not None}
    return {"kind": row.pair.kind, "state": row.state, **sides}


def _iso(at: float) -> str:
    return datetime.fromtimestamp(at, UTC).isoformat()
