"""`--untidy`: EMIAS contains and accepts the incomplete and informal data that real clinics store."""

from dataclasses import replace
from random import Random
from typing import Any

from medmost_stand.data import formats
from medmost_stand.data.schema import Body, Dialect, WireField
from medmost_stand.world import World
from medmost_stand.world.actions.base import ActionContext, UserAction

SHARE = 0.5
"""The share of the eligible records that get a flaw."""
_CULTURE = [
    {"name": "Ампициллин", "value": ">32", "interpretation": "R"},
    {"name": "Цефтриаксон", "value": "<1", "interpretation": "S"},
]
_CRITICAL = [{"name": "Калий", "value": 6.9, "unit": "ммоль/л", "interpretation": "HH"}]
FLAWS: dict[str, tuple[Body, ...]] = {
    "policies": (
        {"snils": "99999999999"},
        {"phone": "8 495 612-00-00 доб. 12"},
        {"phone": "+79100000000 (дочь)"},
        {"phone": "нет"},
        {"email": "pochta@"},
    ),
    "organizations": ({"inn": "77-01"}, {"phone": "регистратура"}),
    "visits": ({"doctor": None, "doctorFio": None},),
    "results": (
        {"type": None},
        {"lpuOid": "1.2.643.5.1.13.13.12.2.50.99999"},  # a laboratory that is not in the directory
        {"type": "LAB", "title": "Посев", "conclusion": None, "observations": _CULTURE},
        {"type": "LAB", "title": "Электролиты", "conclusion": None, "observations": _CRITICAL},
    ),
    "vaccinations": (
        {"doseNumber": None},
        {"doseNumber": None, "infectionName": None},
        {"dateVaccination": "2019"},
    ),
}
"""Changes to a record in the EMIAS format. None removes a field."""
CORRECTIONS = {"NOSHOW": ("ARRIVED",), "ARRIVED": ("BOOKED", "CANCELLED")}
"""A late arrival, an undone check-in and a cancellation after arrival."""
_FREE_TEXT: dict[str, Any] = {"format": formats.TEXT}
_OPTIONAL: dict[str, Any] = {"required": False}
_RELAXED: dict[str, dict[str, dict[str, Any]]] = {
    "policies": dict.fromkeys(("snils", "phone", "email"), _FREE_TEXT),
    "organizations": dict.fromkeys(("inn", "phone"), _FREE_TEXT),
    "visits": {"doctor.snils": _OPTIONAL},
    "results": {"type": _OPTIONAL},
    "vaccinations": {
        "doseNumber": _OPTIONAL,
        "infectionName": _OPTIONAL,
        "dateVaccination": {"format": formats.or_pattern(formats.ISO_DATE, r"\d{4}(-\d\d)?", "год, месяц")},
    },
}


def lenient(emias: Dialect) -> Dialect:
    """Return the EMIAS dialect without the validation that rejects untidy data."""

    def relaxed(collection: str, field: WireField) -> WireField:
        return replace(field, **_RELAXED.get(collection, {}).get(field.path, {}))

    forms = {
        name: replace(form, fields=tuple(relaxed(name, field) for field in form.fields))
        for name, form in emias.forms.items()
    }
    transitions = {old: new.union(CORRECTIONS.get(old, ())) for old, new in emias.visit.transitions.items()}
    return replace(emias, forms=forms, visit=replace(emias.visit, transitions=transitions), untidy=True)


def flawed(body: Body, flaw: Body) -> Body:
    return {name: value for name, value in (body | flaw).items() if value is not None}


def add_flaws(world: World, seed: int) -> None:
    """Spoil some EMIAS records, except the planted cases. The expected write counts no longer apply."""
    rng = Random(f"{seed}/untidy")
    for collection, flaws in FLAWS.items():
        cases = world.planted["emias"].get(collection, {}).values()
        planted = {id_ for ids in cases if isinstance(ids, list) for id_ in ids}
        # These flaws change the natural key, so the portal must not have a copy with the original key.
        changes_key = collection in ("visits", "vaccinations")
        copied = {record.body.get("Номер полиса") for record in world.gosuslugi[collection] if changes_key}
        records = world.emias[collection]
        for index, record in enumerate(records):
            is_eligible = record.id not in planted and record.body.get("policyNumber") not in copied
            if is_eligible and rng.random() < SHARE:
                records[index] = replace(record, body=flawed(record.body, rng.choice(flaws)))


def spoil(context: ActionContext) -> UserAction | None:
    """Save a record with a flaw."""
    collection = context.rng.choice(list(FLAWS))
    if (match := context.interface.sample(collection)) is None:
        return None
    return UserAction("PUT", collection, match[0], flawed(match[1], context.rng.choice(FLAWS[collection])))


def correct_attendance(context: ActionContext) -> UserAction | None:
    """Move a visit's status against its usual order."""
    status = context.rng.choice(list(CORRECTIONS))
    if (match := context.sample("visits", status=status)) is None:
        return None
    return UserAction(
        "PUT", "visits", match[0], match[1] | {"status": context.rng.choice(CORRECTIONS[status])}
    )


ACTIONS = ((spoil, 16), (correct_attendance, 8))
"""The additional actions of clinic staff, with their relative weights."""
