"""The effect of a decision on a conflict. It needs only the data of a list entry."""

from collections.abc import Iterable, Mapping
from typing import Final

from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.operations.effects import Damage, Effect, Loss
from medmost.translation import gettext as _

_CONSEQUENCES: Final = {
    "suspends_link": _(
        "Suspends the citizen's link, because the policy may then describe another person. No medical "
        "records are sent until the link is reviewed."
    ),
    "holds_policy": _(
        "Holds the policy until the patient's identity is reviewed. Its other conflicts are closed "
        "meanwhile, although their values still differ."
    ),
}


def deletion_by(take: str | None, kind: str, field: str, presence: Mapping[str, str]) -> Damage | None:
    """Return the record that is deleted if the system `take` wins, because that system no longer has it."""
    if field != WHOLE_RECORD or not take or presence.get(take, Presence.HERE) == Presence.HERE:
        return None
    return Damage("delete", Side(take).other.value, kind)


def losses_of(consequences: Iterable[str]) -> tuple[Loss, ...]:
    return tuple(Loss(name, _CONSEQUENCES[name]) for name in consequences)


def effect_of_decision(
    id_: int, how: str, deletion: Damage | None, consequences: Iterable[str] = ()
) -> Effect:
    """Return the effect of one decision. The ID identifies both values, because a change voids a conflict.

    A replaced value needs no warning, because the user sees it and can restore it.
    """
    return Effect((f"conflict {id_}: {how}",), (deletion,) if deletion else (), losses_of(consequences))


def effect_of_stopping(bulk: int) -> Effect:
    """Return the effect of undoing the decisions of a bulk action before they are sent."""
    return Effect(targets=(f"proposal {bulk}: stop",))
