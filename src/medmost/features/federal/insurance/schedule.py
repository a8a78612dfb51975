"""Schedule ФЕРЗЛ queries.

Every linked patient is checked periodically, and sooner after a change, but at most once a day. The engine
reacts to changed policies (`sync.pairs.patients.policy_changes`). A daily sweep finds the changes that were
stored by a process without ФЕРЗЛ.
"""

from typing import Final, Literal
from uuid import uuid4

import msgspec

from medmost.domain.consents.consent import Suspension
from medmost.domain.patients.identity import ATTRIBUTES
from medmost.domain.reasons import is_held
from medmost.domain.record import POLICY
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import Presence
from medmost.store import settings
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import DAY, PolicyCheck
from medmost.store.controls import stages
from medmost.store.history import journal
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.patients.policy_changes import expedite_checks, policy_digest

FETCH_INTERVAL_SECONDS: Final = 60.0
"""Seconds between polls for a deferred response."""
SCHEDULE_BATCH_SIZE: Final = 1000
_MIN_RETRY_SECONDS: Final = 5.0
MAX_POSTPONED_CHECKS: Final = 100
"""The number of links without a usable policy that one transaction passes over."""
_SWEPT_UNTIL: Final = "ferzl.swept_until"
_POLICY_NUMBER_LENGTH: Final = 16
"""The length of a policy number that the registry accepts. Temporary certificate numbers are shorter."""


class PolicyQuery(msgspec.Struct, frozen=True, kw_only=True):
    """A query about a policy holder.

    `token` is set if the query was already sent and its deferred response must be fetched.
    """

    request: str
    number: str
    token: str | None = None


def schedule_new_links(tx: Transaction, context: Context, every: float) -> None:
    """Schedule checks for newly linked patients. Every patient is checked within `every` seconds."""
    _schedule_first_checks(tx, context, every, policy_checks.new_links(tx, SCHEDULE_BATCH_SIZE))


def sweep_next_page(tx: Transaction, context: Context, every: float) -> bool:
    """Correct the schedule of the next page of links. Return False at the end of the sweep."""
    page = policy_checks.links_after(tx, int(settings.setting(tx, _SWEPT_UNTIL) or 0), SCHEDULE_BATCH_SIZE)
    if not page:
        settings.delete(tx, _SWEPT_UNTIL)
        return False
    first = page[0][0]
    last = page[-1][0]
    checks = policy_checks.of_link_range(tx, first, last)
    scheduled = {check.link for check in checks}
    _schedule_first_checks(tx, context, every, [(link, at) for link, at in page if link not in scheduled])
    changed = context.load_pairs(tx, policy_checks.changed_policies(tx, first, last))
    expedite_checks(tx, context.cipher, [row.pair for row in changed.values()])
    policy_checks.expedite_conflicted(tx, [check.pair for check in checks if check.pair], ATTRIBUTES)
    settings.set_setting(tx, _SWEPT_UNTIL, str(last))
    return True


def _schedule_first_checks(
    tx: Transaction, context: Context, every: float, new: list[tuple[int, float]]
) -> None:
    """Make new links due now. A link that is more than a day old gets a random time within `every`."""
    now = context.clock.now()
    times = [
        (link, now if now - created_at < DAY else now + every * context.jitter()) for link, created_at in new
    ]
    policy_checks.schedule_first_checks(tx, times)


def next_query(tx: Transaction, context: Context) -> PolicyQuery | Literal["again"] | None:
    """Return the next due query, or None. The query is recorded before it is sent.

    Return "again" if the search must continue in another transaction.
    """
    now = context.clock.now()
    if stages.stages(tx)[POLICY].stage == Stage.STOPPED:
        return None
    for _ in range(MAX_POSTPONED_CHECKS):
        if (check := policy_checks.due(tx, now)) is None:
            return None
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
    return "again"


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
    check.shown = policy_digest(context.cipher, row.pair)
