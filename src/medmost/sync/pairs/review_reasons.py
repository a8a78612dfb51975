"""The reasons why a pair needs an operator, with the urgency, label and actions of each."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from medmost.domain.record import Pair
from medmost.i18n.labels import Choices, Label

Action = Literal["check", "accept", "follow", "confirm_withdrawal"]
"""`check` only reads again. `accept` and `follow` decide whose record or policy it is."""


class ReviewReason(NamedTuple):
    """`urgent` means that a citizen may see wrong or outdated data until the reason ends."""

    label: Label
    actions: tuple[Action, ...] = ("check",)
    urgent: bool = False


REVIEW_REASONS: Final = {
    "not_withdrawn": ReviewReason(
        Label("a wrong or outdated copy is still on display, and medmost cannot withdraw it"),
        ("check", "confirm_withdrawal"),
        urgent=True,
    ),
    "quarantined": ReviewReason(Label("another patient's data returned"), ("check", "accept"), urgent=True),
    "misplaced": ReviewReason(
        Label("Gosuslugi shows the record to a person who may not be its owner"),
        ("check", "accept"),
        urgent=True,
    ),
    "identity": ReviewReason(Label("it is not clear whose policy this is"), ("check", "accept")),
    "surplus": ReviewReason(Label("a system returns one record twice")),
    "duplicate": ReviewReason(Label("two records with the same key")),
    "orphaned": ReviewReason(
        Label("the source of this copy is missing: delete the copy if it is redundant"), urgent=True
    ),
    "reassigned": ReviewReason(Label("the record belonged to another patient and is being removed")),
    "disowned": ReviewReason(
        Label("confirmed as another person's record: the clinic must move or delete it")
    ),
    "correction_held": ReviewReason(
        Label("a correction is held, so the outdated copy is withdrawn"), urgent=True
    ),
    "disputed": ReviewReason(
        Label("the citizen reported that this is not their record: decide under “Citizen reports”")
    ),
    "new_policy": ReviewReason(
        Label("this may be a linked patient's new policy: confirm whose it is"), ("check", "follow")
    ),
    "link_suspended": ReviewReason(Label("the patient's link is suspended and awaits a review"), ()),
}
"""By code, the most urgent first. Lists display the first reason that applies."""
HOLD_LABELS: Final = Choices({code: reason.label for code, reason in REVIEW_REASONS.items()})


def review_reasons(pair: Pair) -> list[str]:
    """Return the codes of all reasons that apply to the pair itself, the most urgent first."""
    derived = {
        "not_withdrawn": pair.retraction == "failed",
        "misplaced": pair.misplaced and pair.retraction != "confirmed",
        "disowned": pair.disowned,
        "correction_held": pair.superseded,
        "identity": pair.owner_unclear,
        "disputed": pair.disputed and not pair.disowned,
        "new_policy": pair.may_follow is not None,
    }
    return [code for code in REVIEW_REASONS if code in pair.holds or derived.get(code)]


def review_reason(pair: Pair) -> str | None:
    return next(iter(review_reasons(pair)), None)
