"""The effect of a decision on a conflict. It needs only the data of a list entry."""

from collections.abc import Mapping

from medmost.domain.merge import WHOLE_RECORD
from medmost.domain.record import Side
from medmost.domain.states import Presence
from medmost.operations.effects import Damage, Effect


def deletion_by(take: str | None, kind: str, field: str, presence: Mapping[str, str]) -> Damage | None:
    """Return the record that is deleted if the system `take` wins, because that system no longer has it."""
    if field != WHOLE_RECORD or not take or presence.get(take, Presence.HERE) == Presence.HERE:
        return None
    return Damage("delete", Side(take).other.value, kind)


def effect_of_decision(id_: int, how: str, deletion: Damage | None) -> Effect:
    """Return the effect of one decision. The ID identifies both values, because a change voids a conflict.

    The choice of a field's value has no warning, because the user sees the other value and can restore it.
    """
    return Effect(targets=(f"conflict {id_}: {how}",), damage=(deletion,) if deletion else ())


def effect_of_stopping(bulk: int) -> Effect:
    """Return the effect of undoing the decisions of a bulk action before they are sent."""
    return Effect(targets=(f"proposal {bulk}: stop",))
