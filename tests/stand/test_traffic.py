"""Tests that recorded traffic contains no personal data, and that a replay reproduces the responses."""

import re
from collections.abc import AsyncIterator
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any

import aiohttp
import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost_stand.clock import MOSCOW
from medmost_stand.traffic import tape
from medmost_stand.traffic.masking import HIDDEN, Mask, luhn_check, snils_check
from medmost_stand.traffic.recorder import Recorder
from medmost_stand.traffic.replay import Replay
from stand.harness import Client, running_simulator
from support.simulator.served import served

MASK = Mask(b"a key of this test")
KEY = b"k" * 32
CYRILLIC = st.text(st.sampled_from("абвгдежзийклмнопрстуфхцчшщъыьэюяё"), min_size=4, max_size=70)


# ---------------------------------------------------------------- masking
@given(word=CYRILLIC, other=CYRILLIC)
def test_masked_word_preserves_only_length_case_and_script(word: str, other: str) -> None:
    masked = MASK.text(word.title(), "lastName")
    assert len(masked) == len(word)
    assert (masked.istitle(), masked.isascii()) == (True, False)
    assert masked == MASK.text(word.title(), "anything")
    assert masked != word.title()
    assert Mask(b"another key").text(word.title()) != masked
    assert (
        other.title() in MASK.text(f"{word} {other}").title()
        or other not in MASK.text(f"{word} {other}").split()
    )


@given(serial=st.integers(1_002_000, 999_999_999))
def test_masked_snils_is_valid_in_every_format(serial: int) -> None:
    digits = f"{serial:09d}" + snils_check(f"{serial:09d}")
    masked = MASK.text(digits, "snils")
    assert re.fullmatch(r"\d{11}", masked)
    assert masked[9:] == snils_check(masked[:9])
    assert masked != digits
    dashed = f"{digits[:3]}-{digits[3:6]}-{digits[6:9]} {digits[9:]}"
    assert MASK.text(dashed, "СНИЛС") == f"{masked[:3]}-{masked[3:6]}-{masked[6:9]} {masked[9:]}"


@given(body=st.integers(10**14, 10**15 - 1))
def test_masked_policy_number_is_valid(body: int) -> None:
    number = f"{body}{luhn_check(str(body))}"
    masked = MASK.text(number, "policyNumber")
    assert masked[15] == luhn_check(masked[:15])
    assert (len(masked), masked != number) == (16, True)
    assert MASK.text(number, "Номер полиса") == masked


@given(number=st.integers(10**9, 10**10 - 1))
def test_phone_is_masked_consistently_in_every_format(number: int) -> None:
    digits = str(number)
    plain = MASK.text(f"+7{digits}", "phone")
    assert re.fullmatch(r"\+7\d{10}", plain)
    assert MASK.text(f"+7({digits[:3]}){digits[3:]}", "Телефон") == f"+7({plain[2:5]}){plain[5:]}"
    assert plain != f"+7{digits}"


@given(day=st.dates(date(1901, 1, 1), date(2090, 1, 1)))
def test_birth_date_is_masked_consistently_in_both_formats(day: date) -> None:
    masked = date.fromisoformat(MASK.text(day.isoformat(), "birthDate"))
    assert masked != day
    assert MASK.text(f"{day:%d.%m.%Y}", "Дата рождения") == f"{masked:%d.%m.%Y}"


def test_masked_date_stays_in_the_past_or_in_the_future() -> None:
    mask = Mask(b"a key of this test")
    today = datetime.now(MOSCOW).date()
    for offset in range(-310, 310):
        day = today + timedelta(days=offset)
        masked = date.fromisoformat(mask.text(day.isoformat(), "deleteDate"))
        assert masked != day
        assert (masked > today) == (day > today)


def test_structure_and_codes_are_not_masked() -> None:
    document: dict[str, Any] = {
        "id": "6b1f1b0a-1b7e-4d6e-9c33-0d6f2a1f9f5e",
        "version": 7,
        "updatedAt": "2026-11-23T10:00:00.000001+03:00",
        "изменено": "23.11.2026 10:00:00",
        "status": "ACTIVE",
        "lpuOid": "1.2.643.5.1.13.13.12.2.77.1001",
        "insurer": {"code": "77011"},
        "value": 131.5,
        "selfBooking": True,
        "Вид полиса": "Временное свидетельство",
        "error": {"code": "SIM_DUPLICATE", "field": None},
        "nextPageToken": "AbC-1",
        "empty": "",
    }
    assert MASK.document(document) == document


def test_unknown_field_is_masked() -> None:
    document = {
        "Девичья фамилия": "Сидорова",
        "notes": ["звонить Анне 8 (910) 220-64-15"],
        "userId": 1000300009,
        "at": "IVANOV",
    }
    masked = MASK.document(document)
    text = orjson.dumps(masked).decode()
    for value in ("Сидорова", "Анне", "220-64", "1000300009", "IVANOV"):
        assert value not in text
    assert Mask(b"k", frozenset({"Девичья фамилия"})).document(document)["Девичья фамилия"] == "Сидорова"


def test_json_inside_a_string_is_masked() -> None:
    order = {"id": 2301000001, "orderAttributes": [{"name": "policyNumber", "value": "7754420892578207"}]}
    masked = orjson.loads(MASK.document({"order": orjson.dumps(order).decode()})["order"])
    assert masked["id"] == order["id"]
    assert masked["orderAttributes"][0]["value"] == MASK.text("7754420892578207")
    assert masked["orderAttributes"][0]["name"] == "policyNumber"


def test_secrets_are_never_recorded() -> None:
    document = {"client_secret": "s3cret-value", "password": "pa55", "refresh_token": "ref-value"}
    assert set(MASK.document(document).values()) == {HIDDEN}
    assert tape.public_path("/esia-rs/api/public/v1/orgs/ext-app/0f0e-api/tkn", MASK).endswith(
        "/ext-app/***/tkn"
    )
    assert tape.public_query("signature=MIIB&code=abc&page=2", MASK) == [
        ("signature", HIDDEN),
        ("code", HIDDEN),
        ("page", "2"),
    ]


# ---------------------------------------------------------------- recording and replay


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(world=None, only=request.param, people=30, seed=5) as simulator:
        yield simulator[request.param]


class RedirectedClient(Client):
    """A client that sends its requests to a different URL."""

    at = ""

    @property
    def address(self) -> str:
        return self.at


def redirect(client: Client, address: str) -> RedirectedClient:
    redirected = RedirectedClient(client.name, client.simulator, client.session, client.headers)
    redirected.at = address
    return redirected


async def run_scenario(client: Client) -> list[Any]:
    """List, read, search for and update a record, then request a missing one. Return the responses."""
    names = client.names
    page = await client.list("policies", **{names.size: 20})
    first = next(row for row in page.json[names.rows] if row.get(names.number))
    read = await client.get("policies", first["id"])
    search = f"{names.base}/policies{names.search}"
    search_response = await client.call("POST", search, {names.number: first[names.number]})
    changed = await client.put("policies", first["id"], read.json | {"новое": 1}, read.json[names.version])
    reread = await client.get("policies", first["id"])
    missing = await client.get("policies", "nobody")
    responses = (page, read, search_response, changed, reread, missing)
    return [
        (response.status, response.json if response.raw else None, response.headers.get("ETag"))
        for response in responses
    ]


async def test_recording_contains_no_personal_data(client: Client, tmp_path: Path) -> None:
    file = tmp_path / "calls.tape"
    async with served(Recorder(client.address, file, Mask(KEY)).app()) as address:
        for collection in ("policies", "visits", "results"):
            assert (await redirect(client, address).list(collection)).status == 200
    text = file.read_text(encoding="utf-8")
    assert file.stat().st_mode & 0o077 == 0
    assert len(tape.read(file)) == 3
    for person in client.simulator.servers[client.name].state.population.citizens:
        values = {
            person["policy_number"],
            person["last_name"],
            person["patronymic"],
            person["email"],
            person["snils"],
        }
        values |= {person["phone"] and person["phone"][-7:]}
        if snils := person["snils"]:
            values.add(f"{snils[:3]}-{snils[3:6]}-{snils[6:9]}")
        assert not any(value in text for value in values if value)
    assert client.headers["Authorization"].split()[1] not in text


async def test_replay_reproduces_the_responses(client: Client, tmp_path: Path) -> None:
    file = tmp_path / "calls.tape"
    async with served(Recorder(client.address, file, Mask(KEY)).app()) as address:
        original = await run_scenario(redirect(client, address))
    replay = Replay(tape.read(file))
    async with served(replay.app()) as address:
        replayed = await run_scenario(redirect(client, address))
    assert (replay.served, replay.missed) == (6, [])
    assert [(status, tag) for status, _, tag in replayed] == [(status, tag) for status, _, tag in original]
    mask = Mask(KEY)
    assert replayed[0][1] == mask.document(original[0][1])
    assert replayed[2][1] == mask.document(original[2][1])
    assert replayed[4][1] == mask.document(original[4][1])


async def test_unrecorded_request_is_reported(tmp_path: Path) -> None:
    replay = Replay([])
    async with served(replay.app()) as address, aiohttp.ClientSession() as session:
        async with session.get(f"{address}/api/v1/policies?page=1") as response:
            assert (response.status, (await response.json())["code"]) == (501, "not_recorded")
        async with session.get(f"{address}/stand/replay") as response:
            assert await response.json() == {"answered": 0, "missed": ["GET /api/v1/policies"]}


def exchange(**changed: Any) -> tape.Exchange:
    defaults: dict[str, Any] = {
        "method": "POST",
        "path": "/p",
        "query": [],
        "headers": {},
        "body": None,
        "status": 200,
        "answer_headers": {},
        "answer": None,
    }
    return tape.Exchange(**defaults | changed)


async def post_all(replay: Replay, *bodies: Any) -> list[Any]:
    async with served(replay.app()) as address, aiohttp.ClientSession() as session:
        responses = []
        for body in bodies:
            async with session.post(f"{address}/p", data=orjson.dumps(body)) as response:
                responses.append(orjson.loads(await response.read()))
        return responses


async def test_closest_request_is_matched_and_its_origin_id_is_echoed() -> None:
    recorded = [
        exchange(
            body={"name": name, "originId": f"old-{name}"}, answer={"id": name, "originId": f"old-{name}"}
        )
        for name in ("a", "b")
    ]
    responses = await post_all(
        Replay(recorded), {"name": "b", "originId": "new"}, {"name": "a", "originId": "newer"}
    )
    assert responses == [{"id": "b", "originId": "new"}, {"id": "a", "originId": "newer"}]


async def test_responses_to_one_request_are_replayed_in_order() -> None:
    recorded = [exchange(answer={"n": number}) for number in range(3)]
    assert [body["n"] for body in await post_all(Replay(recorded), None, None, None, None)] == [0, 1, 2, 2]


async def test_replayed_token_has_its_full_lifetime() -> None:
    async with running_simulator(only="emias") as simulator:
        lifetime = tape._lifetime(simulator["emias"].headers["Authorization"].split()[1])
    assert lifetime == 3600
    (body,) = await post_all(Replay([exchange(answer={"access_token": {"$token": lifetime}})]), None)
    assert tape._lifetime(body["access_token"]) == 3600


@pytest.mark.parametrize(
    ("lines", "location"),
    [(b"", ":1"), (b"{}\n", ":1"), (b'{"tape":1}\n[]\n', ":2"), (b'{"tape":1}\n{"method":1}\n', ":2")],
)
def test_corrupted_recording_error_names_the_line(tmp_path: Path, lines: bytes, location: str) -> None:
    file = tmp_path / "broken.tape"
    file.write_bytes(lines)
    with pytest.raises(tape.TapeError, match=f"broken.tape{location}"):
        tape.read(file)


async def test_record_that_was_only_listed_can_be_fetched_by_id() -> None:
    listed = {"items": [{"id": "v1", "status": "BOOKED"}, {"id": "v2", "status": "FREE"}]}
    replay = Replay([exchange(method="GET", path="/api/v1/slots", answer=listed)])
    async with served(replay.app()) as url, aiohttp.ClientSession() as session:
        async with session.get(f"{url}/api/v1/slots/v2") as response:
            assert await response.json() == {"id": "v2", "status": "FREE"}
        async with session.get(f"{url}/api/v1/slots/v3") as response:
            assert response.status == 501
    assert replay.missed == ["GET /api/v1/slots/v3"]


def test_future_date_never_moves_back() -> None:
    """A schedule that ended earlier would close the slots of a recording, whose times are not masked."""
    days = [str(datetime.now(MOSCOW).date() + timedelta(days=count)) for count in range(2, 400)]
    assert all(Mask(b"key").text(day) > day for day in days)
