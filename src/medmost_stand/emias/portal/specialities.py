"""Specialty codes of the booking API, which differ from those in the Ministry of Health dictionaries."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Any

from medmost_stand.data.schema import Body
from medmost_stand.emias.portal.catalog import Catalog

# The district doctor is 200 in the list of specialties, but 602 in schedules and appointments.
LISTED_AS = {602: "200"}
GROUPS = {"Хирургия": {3, 2, 603, 6}}  # invented, because the real grouping is not published
_ONLY_WOMEN = ("Акушер", "Гинеколог")
_ONLY_MEN = ("Андролог",)


def code_of(speciality_id: int) -> str:
    """Convert a specialty ID in a schedule to its code in the list of specialties."""
    return LISTED_AS.get(speciality_id, str(speciality_id))


def id_of(code: Any) -> int | None:
    """Convert a code in the list of specialties to the ID that schedules use.

    An ID is also accepted. Return None if the value is not a number.
    """
    text = str(code[0] if isinstance(code, list) and code else code)
    ids_by_code = {listed: speciality_id for speciality_id, listed in LISTED_AS.items()}
    if text in ids_by_code:
        return ids_by_code[text]
    return int(text) if text.isdigit() else None


def speciality_of(schedule: Body) -> int | None:
    """Return the specialty ID of a schedule, even if the schedule contains the list code instead."""
    value = schedule.get("arSpecialityId")
    return id_of(value) if isinstance(value, int) else None


def needs_referral(schedules: list[Body]) -> bool:
    """Return whether none of a specialty's schedules allows self-booking.

    In the simulator's model, such a specialty requires a referral.
    """
    return not any(schedule.get("selfBooking") for schedule in schedules)


def offered_specialities(catalog: Catalog) -> dict[int, tuple[str, list[Body]]]:
    """Return the name and schedules of every specialty that has a schedule, by ID.

    If schedules use different names for one specialty, the most common name is chosen, because clients use
    the code as a unique key.
    """
    schedules: dict[int, list[Body]] = defaultdict(list)
    for schedule in catalog.live("schedules"):
        if (speciality := speciality_of(schedule)) is not None:
            schedules[speciality].append(schedule)
    return {
        speciality: (_most_common(str(schedule.get("arSpecialityName", "")) for schedule in group), group)
        for speciality, group in sorted(schedules.items())
    }


def _most_common(names: Iterable[str]) -> str:
    return min(Counter(names).items(), key=lambda name_and_count: (-name_and_count[1], name_and_count[0]))[0]


def specialities(catalog: Catalog) -> list[dict[str, Any]]:
    """Return every specialty that has a schedule, in the JSON-RPC format."""
    return [
        _speciality(speciality, name, schedules)
        for speciality, (name, schedules) in offered_specialities(catalog).items()
    ]


def _speciality(speciality_id: int, name: str, schedules: list[Body]) -> dict[str, Any]:
    body: dict[str, Any] = {
        "code": code_of(speciality_id),
        "name": name,
        "male": not name.startswith(_ONLY_WOMEN),
        "female": not name.startswith(_ONLY_MEN),
        "areaType": [],
        "therapeutic": speciality_id == 602,
        "isMultipleLpuSpeciality": len({schedule["lpuOid"] for schedule in schedules}) > 1,
        "isComplaintSpeciality": False,
    }
    if needs_referral(schedules):
        body["onlyByRefferal"] = True  # the real portal has this misspelling
    return body


def grouped(entries: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Convert the result of `specialities()` to the groups of the REST API (v7)."""
    groups: dict[str, list[dict[str, Any]]] = defaultdict(list)
    for entry in entries:
        speciality_id = id_of(entry["code"])
        groups[next((title for title, ids in GROUPS.items() if speciality_id in ids), "Терапия")].append(
            entry
        )
    return [
        {
            "code": str(position),
            "title": title,
            "parentCode": None,
            "parentTitle": None,
            "specialities": [
                {
                    "specialityCode": member["code"],
                    "specialityName": member["name"],
                    "isMultipleLpuSpeciality": member["isMultipleLpuSpeciality"],
                }
                for member in members
            ],
        }
        for position, (title, members) in enumerate(sorted(groups.items()), 1)
    ]
