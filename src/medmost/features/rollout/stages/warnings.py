"""The warnings about a stage and its promotion criteria. They never block a change."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final

from medmost.domain.rollout.criteria import Condition, Profile, TrialStatistics, is_gate_open, rare_fields
from medmost.domain.rollout.stages import Stage
from medmost.translation import Message
from medmost.translation import gettext as _

if TYPE_CHECKING:
    from medmost.config import Config

_BOOKINGS_NOT_SENT: Final = _(
    "Citizens' bookings no longer reach EMIAS. Staff must enter them from the Double entry page."
)
_SOME_BOOKINGS_NOT_SENT: Final = _(
    "Only some citizens' bookings reach EMIAS. Staff must enter the others from the Double entry page."
)
_BOOKINGS_WAIT: Final = _(
    "Citizens can still book the published slots, but their bookings, moves and cancellations do not reach "
    "EMIAS until you raise the stage of visits. Tell the clinics."
)
_NOBODY_BOOKS: Final = _(
    "Citizens cannot book or cancel at this stage of visits, because gosuslugi.fer.forward names no "
    "existing booking service."
)
_NO_BOOKINGS_TO_COMPARE: Final = _(
    "The trial of visits has nothing to compare. Without an existing booking service, set the stage full."
)
_NO_CHANNEL: Final = _("The trial of {kind} has nothing to compare, because its channel is none.")
MAX_FORECAST_DAYS: Final = 90
_TOO_SLOW: Final = _(
    "At the current rate, the trial needs more than {days} days. You can link more patients, or set "
    'gate.profile = "clinic" or lower gate.thresholds and start the trial again. '
    "Before the rollout, you can also cancel a trial without errors: medmost stage cancel."
)
_SMALL_SAMPLE: Final = _("To review more writes each day, raise gate.sample.")
_RARE_FIELDS: Final = _(
    "These fields had no errors, but few comparisons: {fields}. "
    "To require a full sample of a field, add it to gate.critical."
)


def stage_warnings(
    config: Config, kind: str, current: str, proposed: Iterable[str] = (), *, may_have_slots: bool = True
) -> list[Message]:
    """Return the warnings about a kind's current stage and its proposed stages.

    `may_have_slots` is False if medmost publishes no slots, as in a new installation.
    """
    stage = Stage(current)
    will_write = any(Stage(name).share for name in (current, *proposed))
    channel = config.systems.gosuslugi.channels.get(kind)
    if channel == "none":
        is_trial = any(Stage(name).compares for name in (current, *proposed))
        return [_NO_CHANNEL.format(kind=kind)] if is_trial else []
    if kind == "visit" and channel == "fer":
        is_opening = will_write and not stage.share
        return [] if is_opening else booking_warnings(config, stage)
    if kind == "visit" and stage.compares:
        return [_SOME_BOOKINGS_NOT_SENT if stage.share else _BOOKINGS_NOT_SENT]
    if kind == "visit" and may_have_slots and not will_write:
        return [_BOOKINGS_WAIT]
    return []


def booking_warnings(config: Config, stage: Stage) -> list[Message]:
    """Return the warnings about a stage of visits that needs an existing booking service behind КУ ФЭР."""
    if config.systems.gosuslugi.fer.forward:
        return []
    warnings = [] if stage.share else [_NOBODY_BOOKS]
    return [*warnings, _NO_BOOKINGS_TO_COMPARE] if stage.compares else warnings


def gate_warnings(
    statistics: TrialStatistics, profile: Profile, conditions: Sequence[Condition]
) -> list[Message]:
    """Return the alternatives to a slow trial, or the fields for which an open gate has little evidence."""
    if is_gate_open(conditions):
        fields = rare_fields(statistics, profile)
        return [_RARE_FIELDS.format(fields=", ".join(fields))] if fields else []
    if all((condition.days or 0) <= MAX_FORECAST_DAYS for condition in conditions):
        return []
    alternatives = _TOO_SLOW.format(days=MAX_FORECAST_DAYS)
    return [alternatives, _SMALL_SAMPLE] if statistics.is_shadow else [alternatives]
