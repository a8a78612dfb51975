"""Three linked patients with visits and results, for scenarios with restores and swaps."""

from datetime import UTC, datetime
from typing import Any

from medmost.domain.record import Side
from medmost.store.controls import safety_stops
from medmost.sync.stops.safety_stops import release
from support.memory.app import MemoryEnv, mappings

ANNA, BORIS, VERA = PATIENTS = "7756410834123459", "7752410895000045", "7754240826000015"
VISIT_YEAR = datetime.now(UTC).year + 3  # most tests run on the real clock, and need an upcoming visit
_PEOPLE = {
    ANNA: {"last_name": "Журавушкина", "snils": "11223344595", "birth_date": "1980-03-04"},
    BORIS: {"last_name": "Чайкин", "snils": "08765430300", "birth_date": "1970-08-09"},
    VERA: {"last_name": "Лесина", "snils": "20000000119", "birth_date": "1991-11-21"},
}


def document(kind: str, side: Side, **fields: Any) -> dict[str, Any]:
    """Return the mapping's example of a record in a system's format, with `fields` replaced."""
    example = {rule.name: rule.example for rule in mappings()[kind].rule.fields}
    return mappings()[kind].write(side, example | fields, None)


def visit(side: Side, patient: str, hour: int, status: str = "booked", **fields: Any) -> dict[str, Any]:
    times = {
        "starts_at": f"{VISIT_YEAR}-03-15T{hour:02}:00:00+03:00",
        "ends_at": f"{VISIT_YEAR}-03-15T{hour:02}:15:00+03:00",
    }
    usual = {"policy_number": patient, "status": status, "cancel_reason": None}
    return document("visit", side, **(usual | times | fields))


def result(patient: str, number: str, **fields: Any) -> dict[str, Any]:
    return document("result", Side.EMIAS, policy_number=patient, document_id=number, **fields)


async def register_patients(env: MemoryEnv) -> None:
    for number, person in _PEOPLE.items():
        env.emias.put("policy", document("policy", Side.EMIAS, policy_number=number, **person))
    await env.synchronize()
    await env.link(*PATIENTS)


def records(env: MemoryEnv, side: Side, kind: str) -> list[dict[str, Any]]:
    system = env.systems[side]
    return [mappings()[kind].read(side, system.doc(kind, ref)).fields for ref in system.refs(kind)]


def visits(env: MemoryEnv, side: Side) -> list[tuple[str, int, str]]:
    """Return the patient, hour and status of every visit in a system, ordered by hour."""
    entries = [
        (fields["policy_number"], int(fields["starts_at"][11:13]), fields["status"])
        for fields in records(env, side, "visit")
    ]
    return sorted(entries, key=lambda entry: (entry[1], entry))


def results(env: MemoryEnv, side: Side) -> list[tuple[str, str]]:
    return sorted((fields["document_id"], fields["policy_number"]) for fields in records(env, side, "result"))


async def stops(env: MemoryEnv) -> list[tuple[str, str]]:
    return [(stop.code, stop.detail) for stop in await env.database.read(safety_stops.active)]


async def release_stops(env: MemoryEnv) -> None:
    await env.database.write(lambda tx: release(tx, env.context, safety_stops.active(tx), "operator"))
