"""Reasons to suspend a link, and the age limits of a consent. All functions are pure."""

from datetime import date, datetime
from typing import Any

import msgspec

from medmost.domain.states import DescribedEnum
from medmost.domain.values.moscow_time import MOSCOW
from medmost.translation import gettext as _

SIGNING_DAY = "signing_day"
LAST_DAY = "last_day"
WITHDRAWAL_DAY = "withdrawal_day"
"""The keys under which a paper consent stores its dates, as YYYY-MM-DD."""
UNTIL_AGE = "until_age"
"""The key under which a paper consent stores the patient's age at which it ends."""


class Suspension(DescribedEnum):
    """The reason why nothing is sent or shown under a link that has not been revoked."""

    POLICY_HELD = (
        "policy_held",
        _("the policy is quarantined or awaits an identity check"),
    )
    IDENTITY_CHANGED = (
        "identity_changed",
        _("the policy no longer matches the person who consented"),
    )
    OTHER_PERSON = (
        "other_person",
        _("the policy number has identified another person"),
    )
    POLICY_DELETED = ("policy_deleted", _("the policy was deleted"))
    DECEASED = ("deceased", _("the patient's death was reported"))
    REPRESENTATION_ENDED = (
        "representation_ended",
        _("the representative's consent has ended, so the patient's own consent is required"),
    )
    UNDERAGE = (
        "underage",
        _("a child gave the consent, so a legal representative's consent is required"),
    )
    EXPIRED = ("expired", _("the consent has expired, so a new consent is required"))
    WITHDRAWN = ("withdrawn", _("an imported list shows that the consent was withdrawn"))
    UNVERIFIED = (
        "unverified",
        _("the policy number identified several people before the upgrade, and any may have consented"),
    )
    UNCHECKED = (
        "unchecked",
        _("the link awaits its automatic check after the upgrade"),
    )


AGE_SUSPENSIONS = frozenset(
    {Suspension.REPRESENTATION_ENDED, Suspension.UNDERAGE, Suspension.EXPIRED, Suspension.WITHDRAWN}
)
"""Suspensions in which there is no valid consent. A new consent or a confirmed birth date ends them."""
ENDING_SUSPENSIONS = AGE_SUSPENSIONS - {Suspension.UNDERAGE}
"""Suspensions that end a consent, and so delete the same data as a withdrawal."""


class AgeLimits(msgspec.Struct, frozen=True):
    """The minimum age of a patient's own consent, and the age at which a representative's consent ends."""

    own_consent: int = 15
    representation_ends: int = 18
    representative_access: bool = False
    """A representative can still see and withdraw a link after the minor has given their own consent."""


def moscow_date(at: float) -> date:
    """Return the date in Moscow at a Unix timestamp."""
    return datetime.fromtimestamp(at, MOSCOW).date()


def has_term(consent: dict[str, Any]) -> bool:
    return LAST_DAY in consent or UNTIL_AGE in consent or WITHDRAWAL_DAY in consent


def is_outgrown(consent: dict[str, Any], age_now: int) -> bool:
    """Return whether the patient has reached the age until which a consent was given."""
    limit = consent.get(UNTIL_AGE)
    return isinstance(limit, int) and age_now >= limit


def has_expired(consent: dict[str, Any], now: float) -> bool:
    """Return whether the last day of a consent has passed."""
    return LAST_DAY in consent and str(consent[LAST_DAY]) < moscow_date(now).isoformat()


def age(birth_date: str, at: float) -> int:
    """Return the completed years at a Unix timestamp, by the date in Moscow."""
    born = date.fromisoformat(birth_date)
    day = moscow_date(at)
    return day.year - born.year - ((day.month, day.day) < (born.month, born.day))


def age_suspension(
    consent: dict[str, Any], age_at_consent: int, age_now: int, limits: AgeLimits
) -> Suspension | None:
    """Return why the patient's age invalidates a consent, or None.

    A paper consent does not record who signed it. For a minor, it is treated as the representative's.
    """
    if consent.get("by") != "esia":
        represented = 0 <= age_at_consent < limits.representation_ends
    else:
        represented = bool(consent.get("representative"))
        if not represented and age_at_consent < limits.own_consent:
            return Suspension.UNDERAGE
    if represented and age_now >= limits.representation_ends:
        return Suspension.REPRESENTATION_ENDED
    return Suspension.EXPIRED if is_outgrown(consent, age_now) else None
