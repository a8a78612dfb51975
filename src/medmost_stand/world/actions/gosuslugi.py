"""Simulated user actions on Gosuslugi, such as booking a visit or updating contact details.

Each function returns an action, or None if it finds no suitable record. The actions skip planted records,
which are identified as follows. Conflicting and invalid policies have no phone number. A visit that EMIAS
will reject was not booked by its patient. Foreign slots are closed.
"""

from medmost_stand.world import people, wire
from medmost_stand.world.actions.base import (
    CANCEL_REASONS,
    NEW_COMMENTS,
    ActionContext,
    UserAction,
    parse_russian_time,
)
from medmost_stand.world.formatting import russian_phone
from medmost_stand.world.model import Body
from medmost_stand.world.orders import COMMENTS, SERVICES


def book(context: ActionContext) -> UserAction | None:
    """Book a slot that is free on the portal, for a citizen who already has records there."""
    slot = context.sample("slots", Состояние="Свободно")
    number = _patient(context)
    if slot is None or number is None or parse_russian_time(slot[1]["Начало"]) <= context.now:
        return None
    schedule = context.find_one("schedules", Расписание=slot[1]["Расписание"])
    if schedule is None or schedule.get("Самозапись") != "Да" or _is_booked(context, slot[1]):
        return None
    names = (schedule["Имя врача"], schedule.get("Отчество врача") or "")
    visit: Body = {
        "Номер полиса": number,
        "OID организации": schedule["OID организации"],
        "СНИЛС врача": schedule["СНИЛС врача"],
        "Начало приёма": slot[1]["Начало"],
        "Окончание приёма": slot[1]["Окончание"],
        "Расписание": schedule["Расписание"],
        "Кабинет": schedule["Кабинет"],
        "Врач": f"{schedule['Фамилия врача']} " + " ".join(f"{name[0]}." for name in names if name),
        "Специальность": schedule["Специальность"],
        "Статус записи": "Записан",
        "Кем записан": "Пациент",
    }
    if context.rng.random() < 0.3:
        visit["Комментарий"] = context.rng.choice(NEW_COMMENTS)
    return UserAction("POST", "visits", None, visit)


def cancel(context: ActionContext) -> UserAction | None:
    """Cancel an upcoming visit that the citizen booked."""
    if (match := _own_booking(context)) is None:
        return None
    change = {"Статус записи": "Отменена", "Причина отмены": context.rng.choice(CANCEL_REASONS)}
    return UserAction("PUT", "visits", match[0], match[1] | change)


def comment(context: ActionContext) -> UserAction | None:
    """Update the comment for the doctor on an upcoming visit."""
    if (match := _own_booking(context)) is None:
        return None
    comments = [text for text in NEW_COMMENTS if text != match[1].get("Комментарий")]
    return UserAction("PUT", "visits", match[0], match[1] | {"Комментарий": context.rng.choice(comments)})


def change_contacts(context: ActionContext) -> UserAction | None:
    """Update the phone number or email address on an active policy."""
    match = context.sample("policies", Статус="Действует")
    if match is None or not match[1].get("Телефон"):
        return None
    if context.rng.random() < 0.6:
        change = {"Телефон": russian_phone(f"+79{context.rng.randrange(10**9):09d}")}
    else:
        change = {"Электронная почта": f"moskvich{context.rng.randrange(10**6)}@post.example"}
    return UserAction("PUT", "policies", match[0], match[1] | change)


def submit(context: ActionContext) -> UserAction | None:
    """Submit an order for a health service."""
    if (number := _patient(context)) is None:
        return None
    code, name = context.rng.choice(SERVICES)
    order: Body = {"serviceCode": code, "serviceName": name, "policyNumber": number}
    if context.rng.random() < 0.5:
        order["comment"] = context.rng.choice(COMMENTS)
    return UserAction("POST", "requests", None, order)


def register(context: ActionContext) -> UserAction | None:
    """Register a new policy. Its holder does not get an ESIA account."""
    sample = context.sample("policies", Статус="Действует")
    if sample is None or not sample[1].get("Поликлиника прикрепления"):
        return None
    record = people.registration(context.rng, sample[1]["Поликлиника прикрепления"], context.now.date())
    return UserAction("POST", "policies", None, wire.policies_gosuslugi(record))


def _patient(context: ActionContext) -> str | None:
    """Return the policy number of a citizen who has records on the portal. Only verified citizens do."""
    match = context.interface.sample(context.rng.choice(("visits", "results", "vaccinations")))
    return None if match is None else match[1]["Номер полиса"]


def _is_booked(context: ActionContext, slot: Body) -> bool:
    """Return whether the portal has a visit in this slot. Its copy of the EMIAS slots can be out of date."""
    filters = {"Расписание": slot["Расписание"], "Начало приёма": slot["Начало"], "Статус записи": "Записан"}
    return bool(context.interface.find("visits", **filters))


def _own_booking(context: ActionContext) -> tuple[str, Body] | None:
    filters = {"Статус записи": "Записан", "Кем записан": "Пациент"}
    match = context.sample("visits", 40, **filters)
    return match if match and parse_russian_time(match[1]["Начало приёма"]) > context.now else None


ACTIONS = ((book, 40), (cancel, 15), (comment, 12), (change_contacts, 18), (submit, 14), (register, 1))
"""The actions of citizens, with their relative weights."""
