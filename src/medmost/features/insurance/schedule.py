"""Schedule ФЕРЗЛ queries.

Every linked patient is checked periodically, and sooner after a change, but at most once a day.
"""

from __future__ import annotations

from typing import Final
from uuid import uuid4

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.consent import Suspension
from medmost.domain.identity import ATTRIBUTES
from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import Presence
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import DAY, PolicyCheck
from medmost.store.controls import stages
from medmost.store.history import journal
from medmost.store.records import links, pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

FETCH_INTERVAL_SECONDS: Final = 60.0
"""Seconds between polls for a deferred response."""
SCHEDULE_BATCH_SIZE: Final = 1000
_MIN_RETRY_SECONDS: Final = 5.0
_COMPARED_FIELDS: Final = ("policy_number", "status", "clinic_oid")
_POLICY_NUMBER_LENGTH: Final = 16
"""The length of a policy number that the registry accepts. Temporary certificate numbers are shorter."""


class PolicyQuery(msgspec.Struct, frozen=True, kw_only=True):
    """A query about a policy holder.

    `token` is set if the query was already sent and its deferred response must be fetched.
    """

    request: str
    number: str
    token: str | None = None


class LinkChanges(msgspec.Struct, frozen=True):
    """The changes since checks were last scheduled.

    Attributes:
        linked: The links without a scheduled check, each with its creation time.
        changed: The links whose policy has a different version in EMIAS.
    """

    linked: list[tuple[int, float]]
    changed: list[int]


def find_link_changes(tx: Transaction) -> LinkChanges:
    """Scan all linked patients for changes. This is read-only, so it does not block writers."""
    return LinkChanges(
        policy_checks.unscheduled_links(tx, SCHEDULE_BATCH_SIZE),
        policy_checks.changed(tx, SCHEDULE_BATCH_SIZE),
    )


def schedule_checks(tx: Transaction, context: Context, every: float, news: LinkChanges) -> None:
    """Schedule checks for newly linked patients, and move checks forward for changed policies.

    `every` is the interval in seconds within which every patient is checked. A link that is more than a day
    old gets a random time within that interval.
    """
    now = context.clock.now()
    policy_checks.schedule_first_checks(
        tx,
        [
            (link, now if now - created_at < DAY else now + every * context.jitter())
            for link, created_at in news.linked
        ],
    )
    checks = policy_checks.of_links(tx, news.changed)
    rows = context.load_pairs(tx, [check.pair for check in checks if check.pair is not None])
    changed_links = []
    for check in checks:
        row = rows.get(check.pair or 0)
        if row is None:
            continue
        check.version = row.pair.emias.version
        if _policy_digest(context, row) != check.shown:
            changed_links.append(check.link)
    policy_checks.save(tx, checks)
    policy_checks.expedite(tx, changed_links)
    policy_checks.expedite_conflicted(tx, ATTRIBUTES)


def next_query(tx: Transaction, context: Context) -> PolicyQuery | None:
    """Return the next due query, or None. The query is recorded before it is sent."""
    now = context.clock.now()
    if stages.stages(tx)[POLICY].stage == Stage.STOPPED:
        return None
    while (check := policy_checks.due(tx, now)) is not None:
        if check.request and check.token and now < (check.asked_at or 0.0) + DAY:
            check.next_at = now + FETCH_INTERVAL_SECONDS
            policy_checks.save(tx, [check])
            return PolicyQuery(request=check.request, number="", token=check.token)
        row = current_policy(tx, context, check.link)
        number = str((row.pair.emias.current or {}).get("policy_number")) if row is not None else ""
        check.request = check.token = None
        check.next_at = now + (DAY if row is not None else _retry_delay(tx, context, check.link))
        if row is None or not (
            len(number) == _POLICY_NUMBER_LENGTH and number.isascii() and number.isdigit()
        ):
            policy_checks.save(tx, [check])
            continue
        return _record_query(tx, context, check, row, number)
    return None


def _retry_delay(tx: Transaction, context: Context, link: int) -> float:
    """Return the seconds to wait for a missing policy. A new link's policy may simply not be read yet."""
    link_row = links.by_id(tx, context.cipher, link)
    if link_row is None:
        return DAY
    return min(DAY, max(_MIN_RETRY_SECONDS, context.clock.now() - link_row.created_at))


def _record_query(
    tx: Transaction, context: Context, check: PolicyCheck, row: PairRow, number: str
) -> PolicyQuery:
    now = context.clock.now()
    check.request = str(uuid4())
    check.asked_at = now
    snapshot_policy(context, check, row)
    policy_checks.save(tx, [check])
    journal.append(tx, context.writer, now, {"act": "policy.ask", "link": check.link}, [row.pair.id])
    return PolicyQuery(request=check.request, number=number)


def current_policy(tx: Transaction, context: Context, link: int) -> PairRow | None:
    """Return a linked patient's policy in EMIAS, preferring one that is not closed."""
    link_row = links.by_id(tx, context.cipher, link)
    if link_row is None or link_row.suspension not in (
        None,
        Suspension.DECEASED,
        Suspension.IDENTITY_CHANGED,
    ):
        return None
    numbers = patients.group(tx, links.patient_index(context.cipher, link_row.policy_number))
    ids = [id_ for number in sorted(numbers) for id_ in pairs.ids_of_patient(tx, number, [POLICY])]
    candidates = [
        row
        for row in context.load_pairs(tx, ids).values()
        if row.pair.emias.presence == Presence.HERE
        and row.pair.emias.current is not None
        and not is_held(row.pair)
    ]
    return max(
        candidates,
        key=lambda row: (row.pair.emias.current["status"] != "closed", row.pair.id),  # type: ignore[index]  # rows without fields were filtered out
        default=None,
    )


def snapshot_policy(context: Context, check: PolicyCheck, row: PairRow) -> None:
    """Record which policy a check refers to, with its EMIAS version and a digest of its fields."""
    check.pair = row.pair.id
    check.version = row.pair.emias.version
    check.shown = _policy_digest(context, row)


def _policy_digest(context: Context, row: PairRow) -> str:
    policy = row.pair.emias.current or {}
    return digest_of(context.cipher, "|".join(str(policy.get(name)) for name in _COMPARED_FIELDS))


def digest_of(cipher: Cipher, text: str) -> str:
    """Return a keyed digest that stays the same after a key rotation."""
    return cipher.stable_index(cipher.blind("policy check", text)).hex()
