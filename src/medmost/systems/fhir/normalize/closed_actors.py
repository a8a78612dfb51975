"""Decide whether a Schedule's doctor, room or service still takes bookings.

Only an explicit flag closes anything. The functions read raw resources, which `resolve` provides.
"""

from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from datetime import date, timedelta

from medmost.domain.appointments.bookable import Period
from medmost.domain.record import Doc
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.datatypes import UnreadableError, descendants, period_days
from medmost.systems.fhir.normalize.owners import objects

Resolve = Callable[[Doc], Doc]
"""Returns the target of a reference, or only its `resourceType` if it cannot be read."""


def closed_periods(schedule: Doc, resolve: Resolve) -> tuple[Period, ...]:
    """Return the days on which a Schedule is inactive, or lacks a doctor, room, building or service."""
    if schedule.get("active") is False:
        return (Period(),)
    actors = (resolve(reference) for reference in objects(schedule.get("actor")))
    roles = (actor for actor in actors if actor.get("resourceType") == "PractitionerRole")
    limits = sorted({day for role in roles for day in _days_of(role.get("period")) if day})
    periods: list[Period] = []
    for since, until in zip(["", *limits], [*limits, ""], strict=True):
        if _has_closed_actor(schedule, resolve, since):
            continues = periods and periods[-1].until == since
            periods.append(Period(periods.pop().since if continues else since, until))
    return tuple(periods)


def _has_closed_actor(schedule: Doc, resolve: Resolve, day: str) -> bool:
    """Return whether all doctors of a Schedule are closed, or all of its rooms, buildings or services."""
    actors = [resolve(reference) for reference in objects(schedule.get("actor"))]
    if not any(actor.get("resourceType") == "Location" for actor in actors):
        working = [actor for actor in actors if not is_closed(actor, resolve, day)]
        implied = (objects(actor.get("location")) for actor in working)
        actors += [resolve(places[0]) for places in implied if len(places) == 1]
    groups = defaultdict[str, list[bool]](list)
    for actor in actors:
        groups[_group_of(actor, actors, resolve)].append(is_closed(actor, resolve, day))
    return any(all(flags) for group, flags in groups.items() if group)


def is_closed(actor: Doc, resolve: Resolve, day: str) -> bool:
    match actor.get("resourceType"):
        case "Location":
            return actor.get("status") in ("inactive", "suspended")
        case "PractitionerRole":
            person = _practitioner_of(actor, resolve)
            is_inactive = actor.get("active") is False or person.get("active") is False
            return is_inactive or not _days_of(actor.get("period")).holds(day)
        case "Practitioner" | "HealthcareService":
            return actor.get("active") is False
    return False


def _group_of(actor: Doc, actors: list[Doc], resolve: Resolve) -> str:
    """Return the name of the actors that can replace each other, or "" if this one decides nothing."""
    type_ = actor.get("resourceType")
    if type_ == "Location":
        return "building" if _is_building(actor, actors) else "room"
    if type_ == "Practitioner":  # a Schedule that also names the doctor's position ends with that position
        return "" if any(_practitioner_of(role, resolve) == actor for role in actors) else "doctor"
    if type_ == "PractitionerRole":
        is_vacant = "id" in actor and not actor.get("practitioner")
        return "" if is_vacant else "doctor"
    return "service" if type_ == "HealthcareService" else ""


def _is_building(location: Doc, actors: list[Doc]) -> bool:
    """Return whether a Location is stated to be something larger than a room."""
    types = {str(entry["code"]) for _, entry in descendants(location.get("physicalType")) if "code" in entry}
    parents = (str(member(actor, "partOf", "reference")) for actor in actors)
    return bool(types and "ro" not in types) or any(
        parent.endswith(f"Location/{location.get('id')}") for parent in parents
    )


def _practitioner_of(role: Doc, resolve: Resolve) -> Doc:
    return next((resolve(reference) for reference in objects(role.get("practitioner"))), {})


def last_day_of(period: object) -> str:
    """Return the last day of a FHIR Period, or an empty string if it has no valid one."""
    return _day_of(period, "end")


def _days_of(period: object) -> Period:
    last_day = last_day_of(period)
    has_end = last_day not in ("", date.max.isoformat())
    until = (date.fromisoformat(last_day) + timedelta(days=1)).isoformat() if has_end else ""
    return Period(_day_of(period, "start"), until)


def _day_of(period: object, name: str) -> str:
    with suppress(UnreadableError, ValueError):
        for day in filter(None, (period_days(entry).get(name) for entry in objects(period))):
            return date.fromisoformat(day).isoformat()
    return ""
