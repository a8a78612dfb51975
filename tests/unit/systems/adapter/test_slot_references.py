"""A reference can be identified by several values and through other references, but never by a guess."""

from urllib.parse import urlsplit

import orjson
import pytest

from contract.system_harness import connected
from medmost.domain.errors import Fatal, Refused
from medmost.systems.contract import Write
from medmost.systems.http.transport import HttpResponse

FILE = """
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: none}
records: /{collection}
collections: {visit: visits}
record: {id: {at: id, as: number}, version: {at: rev}, changed: {at: saved}}
list: {ask: {since: "{since}"}, items: ., pages: {by: whole}}
change: {guard: read}
constants: {region: "77"}
ids:
  slot: {id: slot_id, of: slots, shows: {start: starts_at, room: room}, match: [start]}
  doctor: {through: slot, id: doctor_id, of: doctors, shows: snils}
  clinic: {through: doctor, id: clinic_id, of: clinics, shows: oid}
"""
NINE = "2027-01-11T09:00:00+03:00"
TEN = "2027-01-11T10:00:00+03:00"


class SlotReferenceApi:
    def __init__(self):
        self.tables = {
            "clinics": {1: {"oid": "1.2.3"}},
            "doctors": {1: {"snils": "111", "clinic_id": 1}, 2: {"snils": "222", "clinic_id": 1}},
            "slots": {
                1: {"starts_at": "2027-01-11T06:00:00Z", "doctor_id": 1, "room": "1"},
                2: {"starts_at": "2027-01-11T06:00:00Z", "doctor_id": 2, "room": "2"},
                3: {"starts_at": "2027-01-11T07:00:00Z", "doctor_id": 1, "room": "3"},
            },
            "visits": {},
        }

    async def close(self): ...

    async def __call__(self, request):
        table, _, id_ = urlsplit(request.url).path.strip("/").partition("/")
        rows = self.tables[table]
        if request.method == "DELETE":
            del rows[int(id_)]
            return HttpResponse(204, {}, b"")
        if id_ and int(id_) not in rows:
            return HttpResponse(404, {"Date": "Thu, 24 Dec 2026 10:00:00 GMT"}, b"{}")
        if request.method != "GET":
            id_ = id_ or "1"
            rows[int(id_)] = orjson.loads(request.body)
        listed = {key: row | {"id": key, "rev": 1, "saved": NINE} for key, row in rows.items()}
        body = listed[int(id_)] if id_ else [*listed.values()]
        return HttpResponse(200, {"Date": "Thu, 24 Dec 2026 10:00:00 GMT"}, orjson.dumps(body))


def booking(**values):
    return Write(
        kind="visit", ref=None, doc={"medmost": values}, base=None, expected=-1, key="k", origin=None
    )


async def test_a_booking_and_its_move_get_the_slot_of_the_chosen_doctor(tmp_path):
    system = connected(tmp_path, FILE, clinic := SlotReferenceApi())
    visit = await system.write(booking(slot={"start": NINE}, doctor="222", clinic="1.2.3", region="77"))
    assert clinic.tables["visits"][1] == {"slot_id": 2}
    slot = {"start": "2027-01-11T06:00:00Z", "room": "2"}
    assert visit.doc["medmost"] == {"slot": slot, "doctor": "222", "clinic": "1.2.3", "region": "77"}
    base = visit.doc | {"slot": {"starts_at": NINE}}
    moved = base | {"medmost": base["medmost"] | {"slot": slot | {"start": TEN}, "doctor": "111"}}
    await system.write(Write(kind="visit", ref="1", doc=moved, base=base, expected=1, key="m", origin=None))
    assert clinic.tables["visits"][1] == {"slot_id": 3}


@pytest.mark.parametrize(
    ("values", "code", "meaning"),
    [
        ({"slot": {"start": NINE}}, "ambiguous_reference", None),
        ({"slot": {"start": TEN}, "doctor": "222"}, "unknown_record", "slot_taken"),
        ({"slot": {"start": TEN}, "clinic": "9.9"}, "unknown_record", "slot_taken"),
        ({"slot": {"start": TEN}, "region": "50"}, "not_writable", None),
    ],
)
async def test_nothing_is_written_without_exactly_one_match(tmp_path, values, code, meaning):
    system = connected(tmp_path, FILE, clinic := SlotReferenceApi())
    with pytest.raises(Refused) as caught:
        await system.write(booking(**values))
    assert (caught.value.said, caught.value.means, clinic.tables["visits"]) == (code, meaning, {})


async def test_a_single_value_is_ambiguous_even_if_only_one_match_is_cached(tmp_path):
    file = FILE.partition("ids:")[0] + "ids: {slot: {id: slot_id, of: slots, shows: starts_at}}"
    system = connected(tmp_path, file, clinic := SlotReferenceApi())
    clinic.tables["visits"][5] = {"slot_id": 1}
    await system.read("visit", "5")
    with pytest.raises(Refused, match="ambiguous_reference"):
        await system.write(booking(slot=NINE))


@pytest.mark.parametrize(
    ("original", "mistake"),
    [
        ("through: slot", "through: clinic"),
        ("through: slot", "through: other"),
        ("match: [start]", "match: [end]"),
        ("room: room", "room.name: room"),
        ("constants:", "depends: [{on: slots}]\nconstants:"),
    ],
)
def test_an_inconsistent_definition_is_rejected(tmp_path, original, mistake):
    with pytest.raises(Fatal, match="MM-SYSTEM-RULE"):
        connected(tmp_path, FILE.replace(original, mistake), SlotReferenceApi())


async def test_a_request_that_only_cancels_is_not_sent_for_another_change(tmp_path):
    change = "change: {method: DELETE, guard: read, when: {status: cancelled}}\nread: {gone: [404]}"
    system = connected(tmp_path, FILE.replace("change: {guard: read}", change), clinic := SlotReferenceApi())
    clinic.tables["visits"][5] = {"slot_id": 1, "status": "booked"}
    base = (await system.read("visit", "5")).doc

    def update(**members):
        return Write(kind="visit", ref="5", doc=base | members, base=base, expected=1, key="k", origin=None)

    with pytest.raises(Refused, match="not_supported"):
        await system.write(update(comment="Повторный приём"))
    assert list(clinic.tables["visits"]) == [5]
    canceled = await system.write(update(status="cancelled"))
    assert (canceled.doc["status"], clinic.tables["visits"]) == ("cancelled", {})
