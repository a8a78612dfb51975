"""Descriptions of safety stops, which block writes until an operator reviews them, and of drift.

The conditions that trigger a safety stop are implemented elsewhere. These texts must not contain record data,
because safety stops are reported in notifications and metrics.
"""

from typing import Final

import msgspec

from medmost.translation import Message
from medmost.translation import gettext as _


class SafetyStopExplanation(msgspec.Struct, frozen=True):
    """The cause of a safety stop and the recommended action."""

    cause: Message
    action: Message

    def text(self, lang: str = "ru") -> str:
        return self.cause.text(lang)

    def advice(self, lang: str = "ru") -> str:
        return self.action.text(lang)


_CONFIRM_ADVICE: Final = _(
    "Check with that system's operators that this is intended, then run medmost safety-stops release"
)

REASONS: Final[dict[str, SafetyStopExplanation]] = {  # by code
    "MM-BRAKE-DELETES": SafetyStopExplanation(
        _("too many records deleted"),
        _CONFIRM_ADVICE,
    ),
    "MM-BRAKE-CHANGES": SafetyStopExplanation(
        _("too many records changed"),
        _CONFIRM_ADVICE,
    ),
    "MM-BRAKE-EMPTY": SafetyStopExplanation(
        _("the system returns an empty list instead of its records"),
        _CONFIRM_ADVICE,
    ),
    "MM-BRAKE-VERSIONS": SafetyStopExplanation(
        _("version numbers decreased: the system was restored from a backup"),
        _(
            "Find out the age of the backup, compare with medmost audit, "
            "then run medmost safety-stops release"
        ),
    ),
    "MM-BRAKE-IDS": SafetyStopExplanation(
        _("the system no longer knows the IDs of its records: it was probably loaded again"),
        _(
            "Have the previous IDs restored, or run medmost safety-stops release to replace "
            "the copies of the old records"
        ),
    ),
    "MM-BRAKE-ROLLBACK": SafetyStopExplanation(
        _("medmost's database may have lost its latest changes: a failover or a restored copy"),
        _(
            "Check the latest consent withdrawals and erasures (medmost link list); run medmost audit; "
            "then medmost safety-stops release"
        ),
    ),
    "MM-BRAKE-CANARY": SafetyStopExplanation(
        _("the canary record is missing or has changed"),
        _(
            "Check that this is the correct system; restore the canary record "
            "or run medmost safety-stops release"
        ),
    ),
    "MM-BRAKE-ENVIRONMENT": SafetyStopExplanation(
        _("the system reports a different environment than the configured one"),
        _("Correct base_url or environment, then run medmost safety-stops release"),
    ),
    "MM-BRAKE-RULES": SafetyStopExplanation(
        _("the configured address, account or file of a system has changed"),
        _(
            "Verify that it is the same system (medmost check, medmost audit), then run "
            "medmost safety-stops release"
        ),
    ),
    "MM-BRAKE-MAPPING": SafetyStopExplanation(
        _("the data type's mapping has changed"),
        _("Review the effect on records with medmost mapping diff, then run medmost mapping apply"),
    ),
    "MM-GATE-BACK": SafetyStopExplanation(
        _("the data type was returned to double entry or shadow because medmost made errors"),
        _(
            "Review the errors with medmost entries list and fix the mapping; "
            "medmost gate show reports when you can continue"
        ),
    ),
}

DRIFTS: Final[dict[str, Message]] = {
    "MM-DRIFT-RENAMED": _("a field was renamed"),
    "MM-DRIFT-LOST": _("a field is no longer returned"),
    "MM-DRIFT-RETYPED": _("a field's values have a different type"),
    "MM-DRIFT-FORMAT": _("a field's values have a different format"),
    "MM-DRIFT-CODE": _("a field has new codes"),
}
"""Descriptions of schema drift, by code. Drift puts the affected field on hold (rule: held-field)."""
