"""Says whom ФЕРЗЛ is asked about, and when: each linked person once in a while, sooner where something has
changed, and nobody twice a day.
"""

from __future__ import annotations

from typing import Final
from uuid import uuid4

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.identity import ATTRIBUTES
from medmost.domain.stages import Stage
from medmost.domain.states import Presence
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import DAY, PolicyCheck
from medmost.store.controls import stages
from medmost.store.history import journal
from medmost.store.records import links, pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

POLICY: Final = "policy"
FETCHED_EVERY: Final = 60.0
"""Seconds between two looks for an answer that is not ready."""
PLANNED_AT_ONCE: Final = 1000
_COMPARED: Final = ("policy_number", "status", "clinic_oid")
_NUMBER: Final = 16
"""Digits of a number that the register knows: a temporary certificate has fewer."""


class Question(msgspec.Struct, frozen=True, kw_only=True):
    """A question about the owner of a policy.

    `token`: the question was asked before, and its answer is kept under this.
    """

    request: str
    number: str
    token: str | None = None


class News(msgspec.Struct, frozen=True):
    """What has changed since questions were planned last.

    `linked`: links with when each was made; `changed`: links whose policy EMIAS shows in another version.
    """

    linked: list[tuple[int, float]]
    changed: list[int]


def look_for_news(tx: Transaction) -> News:
    """Looks at all linked people. It only reads, so that nobody who writes has to wait."""
    return News(policy_checks.unplanned(tx, PLANNED_AT_ONCE), policy_checks.changed(tx, PLANNED_AT_ONCE))


def plan_questions(tx: Transaction, context: Context, every: float, news: News) -> None:
    """Plans questions about people who have been linked, and sooner ones where a policy has changed.

    `every`: seconds in which everybody has a turn; who was linked long ago has it at any time within them.
    """
    now = context.clock.now()
    policy_checks.plan(
        tx,
        [(link, now if now - made < DAY else now + every * context.jitter()) for link, made in news.linked],
    )
    checks = policy_checks.of_links(tx, news.changed)
    rows = context.stored(tx, [one.pair for one in checks if one.pair is not None])
    other = []
    for check in checks:
        row = rows.get(check.pair or 0)
        if row is None:
            continue
        check.version = row.pair.emias.version
        if _shown(context, row) != check.shown:
            other.append(check.link)
    policy_checks.save(tx, checks)
    policy_checks.hurry(tx, other)
    policy_checks.hurry_doubted(tx, ATTRIBUTES)


def next_question(tx: Transaction, context: Context) -> Question | None:
    """Returns the question whose time has come, and notes it before it leaves. None where there is none."""
    now = context.clock.now()
    if stages.stages(tx)[POLICY].stage == Stage.STOPPED:
        return None
    while (check := policy_checks.due(tx, now)) is not None:
        if check.request and check.token and now < (check.asked_at or 0.0) + DAY:
            check.next_at = now + FETCHED_EVERY
            policy_checks.save(tx, [check])
            return Question(request=check.request, number="", token=check.token)
        row = present_policy(tx, context, check.link)
        number = str((row.pair.emias.now or {}).get("policy_number")) if row is not None else ""
        check.request = check.token = None
        check.next_at = now + DAY
        if row is None or not (len(number) == _NUMBER and number.isascii() and number.isdigit()):
            policy_checks.save(tx, [check])
            continue
        return _asked(tx, context, check, row, number)
    return None


def _asked(tx: Transaction, context: Context, check: PolicyCheck, row: PairRow, number: str) -> Question:
    now = context.clock.now()
    check.request, check.asked_at = str(uuid4()), now
    note_policy(context, check, row)
    policy_checks.save(tx, [check])
    journal.append(tx, context.writer, now, {"act": "policy.ask", "link": check.link}, [row.pair.id])
    return Question(request=check.request, number=number)


def present_policy(tx: Transaction, context: Context, link: int) -> PairRow | None:
    """Returns the policy of a linked person that EMIAS shows: one in force where there is any."""
    known = links.by_id(tx, context.cipher, link)
    if known is None:
        return None
    numbers = patients.group(tx, links.patient_index(context.cipher, known.policy_number))
    ids = [id_ for number in sorted(numbers) for id_ in pairs.ids_of_patient(tx, number, [POLICY])]
    shown = [
        row
        for row in context.stored(tx, ids).values()
        if row.pair.emias.presence == Presence.HERE and row.pair.emias.now is not None and not row.pair.hold
    ]
    return max(shown, key=lambda row: (row.pair.emias.now["status"] != "closed", row.pair.id), default=None)  # type: ignore[index]  # none are left out


def note_policy(context: Context, check: PolicyCheck, row: PairRow) -> None:
    """Notes which policy a check is about, and what EMIAS shows of it."""
    check.pair, check.version, check.shown = row.pair.id, row.pair.emias.version, _shown(context, row)


def _shown(context: Context, row: PairRow) -> str:
    policy = row.pair.emias.now or {}
    return digest_of(context.cipher, "|".join(str(policy.get(name)) for name in _COMPARED))


def digest_of(cipher: Cipher, text: str) -> str:
    """Returns a keyed digest that stays the same when the keys of the state change."""
    return cipher.steady(cipher.blind("policy check", text)).hex()
