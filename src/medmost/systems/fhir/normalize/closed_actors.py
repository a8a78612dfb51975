"""Decide whether a Schedule's doctor, room or service still takes bookings.

Only an explicit flag closes anything. The functions read raw resources, which `resolve` provides.
"""

from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from datetime import date, timedelta

from medmost.domain.appointments.bookable import Period, local_time
from medmost.domain.record import Doc
from medmost.systems.fhir.bundles import member
from medmost.systems.fhir.datatypes import UnreadableError, descendants, instant, period_days
from medmost.systems.fhir.normalize.owners import objects

Resolve = Callable[[Doc], Doc]
"""Returns the target of a reference, or only its `resourceType` if it cannot be read."""
RolesOf = Callable[[Doc], list[Doc]]
"""Returns the PractitionerRoles of a Practitioner."""


def closed_periods(schedule: Doc, resolve: Resolve, roles_of: RolesOf) -> tuple[Period, ...]:
    """Return the periods in which a Schedule is inactive, or lacks a doctor, room, building or service."""
    if schedule.get("active") is False:
        return (Period(),)
    return _periods(schedule, resolve, roles_of, ("doctor", "room", "building", "service"))


def absences(schedule: Doc, resolve: Resolve, roles_of: RolesOf) -> tuple[Period, ...]:
    """Return the periods in which a Schedule lacks a doctor."""
    return _periods(schedule, resolve, roles_of, ("doctor",))


def _periods(
    schedule: Doc, resolve: Resolve, roles_of: RolesOf, groups: tuple[str, ...]
) -> tuple[Period, ...]:
    actors = [resolve(reference) for reference in objects(schedule.get("actor"))]
    roles = (role for actor in actors for role in _roles(actor, actors, roles_of))
    limits = {limit for role in roles for period in (_term(role), *_leaves(role)) for limit in period}
    ordered = sorted(limits - {""})
    periods: list[Period] = []
    for since, until in zip(["", *ordered], [*ordered, ""], strict=True):
        if not _closed_groups(actors, resolve, roles_of, since).isdisjoint(groups):
            continues = periods and periods[-1].until == since
            periods.append(Period(periods.pop().since if continues else since, until))
    return tuple(periods)


def _closed_groups(actors: list[Doc], resolve: Resolve, roles_of: RolesOf, moment: str) -> set[str]:
    """Return the groups of a Schedule's actors, such as its doctors, of which none works."""
    if not any(actor.get("resourceType") == "Location" for actor in actors):
        working = [actor for actor in actors if not is_closed(actor, resolve, moment)]
        implied = (objects(actor.get("location")) for actor in working)
        places = [resolve(places[0]) for places in implied if len(places) == 1]
    else:
        places = []
    everyone = actors + places
    groups = defaultdict[str, list[bool]](list)
    for actor in everyone:
        held = [role for role in _roles(actor, actors, roles_of) if not is_closed(role, resolve, moment)]
        is_on_leave = bool(held) and all(any(leave.holds(moment) for leave in _leaves(role)) for role in held)
        groups[_group_of(actor, everyone, resolve)].append(is_on_leave or is_closed(actor, resolve, moment))
    return {group for group, flags in groups.items() if all(flags)}


def _roles(actor: Doc, actors: list[Doc], roles_of: RolesOf) -> list[Doc]:
    """Return the roles that state an actor's leave. A person's roles at the Schedule's clinic come first."""
    if actor.get("resourceType") != "Practitioner":
        return [actor] if actor.get("resourceType") == "PractitionerRole" else []
    clinics = [member(other, "managingOrganization", "reference") for other in actors]
    roles = roles_of(actor)
    return [
        role for role in roles if member(role, "organization", "reference") in filter(None, clinics)
    ] or roles


def _leaves(role: Doc) -> list[Period]:
    """Return a role's leaves, except those without dates or with an unreadable one."""
    stated = (
        during for leave in objects(role.get("notAvailable")) for during in objects(leave.get("during"))
    )
    return [
        period
        for during in stated
        if any(period := _period_of(during))
        if all(_day_of(during, name) for name in ("start", "end") if name in during)
    ]


def _term(role: Doc) -> Period:
    return _period_of(next(iter(objects(role.get("period"))), {}))


def is_closed(actor: Doc, resolve: Resolve, moment: str) -> bool:
    match actor.get("resourceType"):
        case "Location":
            return actor.get("status") in ("inactive", "suspended")
        case "PractitionerRole":
            person = _practitioner_of(actor, resolve)
            is_inactive = actor.get("active") is False or person.get("active") is False
            return is_inactive or not _term(actor).holds(moment)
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


def _period_of(period: Doc) -> Period:
    """Convert a FHIR Period. An end without a time includes its day."""
    last_day = last_day_of(period)
    has_end = last_day not in ("", date.max.isoformat())
    until = (date.fromisoformat(last_day) + timedelta(days=1)).isoformat() if has_end else ""
    return Period(_time_of(period, "start") or _day_of(period, "start"), _time_of(period, "end") or until)


def _time_of(period: Doc, name: str) -> str:
    """Return a limit that has a time, as `Period` needs it, or else an empty string."""
    with suppress(ValueError, OverflowError):
        if moment := instant(period.get(name)):
            text = local_time(moment.timestamp()).isoformat(timespec="seconds")
            return "" if name == "end" and text.endswith("T23:59:59") else text.removesuffix("T00:00:00")
    return ""


def _day_of(period: object, name: str) -> str:
    with suppress(UnreadableError, ValueError):
        for day in filter(None, (period_days(entry).get(name) for entry in objects(period))):
            return date.fromisoformat(day).isoformat()
    return ""
