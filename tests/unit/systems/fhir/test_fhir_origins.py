"""A result inherits the restrictions of its orders and of the Observations that it is derived from."""

from datetime import timedelta
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.setup.checks.connectivity import check
from medmost.mapping.load import with_in_person_services
from medmost.systems.fhir.terminology import SERVICES
from support.memory.fhir import BASE, Resource
from support.memory.fhir_clinic import (
    FILE,
    MAPPINGS,
    STANDALONE_FILE,
    FhirClinic,
    coded,
    observation,
    patient,
    ref,
    report,
)

pytestmark = pytest.mark.slow

HIV = "A26.06.049"
NOPAT = {"meta": {"security": [{"code": "NOPAT"}]}}
LISTED = {"code": coded(HIV, f"urn:oid:{SERVICES}")}
RESULT = with_in_person_services(MAPPINGS, [HIV], listed=[HIV])["result"]
ORDERED = {"basedOn": [ref("ServiceRequest/s")]}
DERIVED = {"derivedFrom": [ref("Observation/source")]}
NUMBER = {"system": "urn:orders", "value": "7"}


def order(id_: str = "s", **members) -> Resource:
    usual = {"status": "completed", "code": coded("A09.05.023"), "identifier": [NUMBER]}
    return {"resourceType": "ServiceRequest", "id": id_} | usual | members


def value(id_: str = "o", **members) -> Resource:
    return (
        observation(id_, valueInteger=5, category=[coded("laboratory")], subject=ref("Patient/p")) | members
    )


def answer(**members) -> Resource:
    return report(conclusion="Обнаружены", **ORDERED | members)


async def is_restricted(clinic: FhirClinic) -> bool:
    reading = RESULT.read(Side.EMIAS, (await clinic.record("result", "r")).doc or {})
    assert reading.problems == ()
    return reading.restricted


def respond(clinic: FhirClinic, path: str, status: int) -> None:
    clinic.server.before = lambda request: clinic.server.reject(status, "no") if path in request.url else None


ROUTES = {
    "order": lambda mark: [order(**mark), answer()],
    "absolute": lambda mark: [order(**mark), answer(basedOn=[ref(f"{BASE}/ServiceRequest/s/_history/1")])],
    "logical": lambda mark: [order(**mark), answer(basedOn=[{"identifier": NUMBER}])],
    "contained": lambda mark: [answer(basedOn=[ref("#s")], contained=[order(**mark)])],
    "parent order": lambda mark: [order("top", **mark), order(basedOn=[ref("ServiceRequest/top")]), answer()],
    "order of a value": lambda mark: [order(**mark), value(**ORDERED), report("Observation/o")],
    "order of a contained value": lambda mark: [order(**mark), report("#o", contained=[value(**ORDERED)])],
    "order of another owner": lambda mark: [
        order(**mark),
        value(),
        report("Observation/o"),
        report("Observation/o", id="other", **ORDERED),
    ],
    "source": lambda mark: [value("source", **mark), value(**DERIVED), report("Observation/o")],
    "report of a source": lambda mark: [
        value("source"),
        report("Observation/source", id="other") | {"code": coded("X") | {"text": "Анализ"}} | mark,
        value(**DERIVED),
        report("Observation/o"),
    ],
    "cycle": lambda mark: [
        order(**ORDERED | mark),
        value("far", derivedFrom=[ref("Observation/o"), ref("Observation/source")], **ORDERED),
        value("source", derivedFrom=[ref("Observation/far")]),
        value(**DERIVED),
        report("Observation/o"),
    ],
}


@pytest.mark.parametrize("route", ROUTES)
async def test_label_and_code_reach_the_result(tmp_path: Path, route: str) -> None:
    clinic = FhirClinic(patient(), *ROUTES[route]({}))
    async with clinic.synchronized(tmp_path):
        version = 0
        for mark in ({}, NOPAT, {}, LISTED):
            clinic.put(*ROUTES[route](mark))
            assert await is_restricted(clinic) == bool(mark)
            assert version < (version := (await clinic.record("result", "r")).version)


async def test_change_to_the_order_alone_is_a_new_version_of_the_result(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), order(), answer())
    async with clinic.synchronized(tmp_path):
        versions = [(await clinic.record("result", "r")).version]
        clinic.put(order(**NOPAT))
        versions.append((await clinic.record("result", "r")).version)
        clinic.server.remove("ServiceRequest", "s")
        versions.append((await clinic.record("result", "r")).version)
        assert versions == sorted(set(versions))
        assert await is_restricted(clinic)


async def test_standalone_value_follows_its_source(tmp_path: Path) -> None:
    clinic = FhirClinic(
        patient(), value("source", **NOPAT), value(**DERIVED), value("other"), file=STANDALONE_FILE
    )
    clinic.server.now += timedelta(days=1)
    async with clinic.synchronized(tmp_path) as app:
        assert await app.states("result") == {"withheld": 2, "level": 1}


@pytest.mark.parametrize(
    "based_on",
    [
        [{"identifier": NUMBER | {"value": "missing"}}],
        [ref("CarePlan/s")],
        [ref("https://elsewhere.invalid/ServiceRequest/s")],
        [{"type": "CarePlan", "identifier": NUMBER}],
        [{"display": "Направление"}],
        [ref("#missing")],
        [ref("ServiceRequest/ordinary")],
        "ServiceRequest/s",
    ],
)
async def test_other_links_change_nothing(based_on) -> None:
    ordinary = order("ordinary", meta={"security": [{"code": "N"}]}, reasonCode=[LISTED["code"]])
    clinic = FhirClinic(patient(), order(**NOPAT), ordinary, answer(basedOn=None))
    expected = await clinic.fields("result", "r")
    clinic.put(answer(basedOn=based_on))
    first = await clinic.record("result", "r")
    assert not await is_restricted(clinic)
    assert await clinic.fields("result", "r") == expected
    assert (await clinic.record("result", "r")).version == first.version


@pytest.mark.parametrize("status", [200, 400, 401, 403, 404, 405, 501])
async def test_refused_orders_hold_their_results_and_check_warns(tmp_path: Path, status: int) -> None:
    clinic = FhirClinic(patient(), order(), answer(), answer(id="unordered", basedOn=None))
    if status != 200:
        respond(clinic, "/ServiceRequest", status)
    async with clinic.synchronized(tmp_path) as app:
        assert await app.states("result") == ({"level": 2} if status == 200 else {"level": 1, "withheld": 1})
        findings = (await check(MAPPINGS, {Side.EMIAS: clinic.system})).findings
    assert [f.severity for f in findings if f.code == "MM-CHECK-ORDERS"] == ["warning"] * (status != 200)


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("/ServiceRequest", 503),
        ("/ServiceRequest/_search", 500),
        ("/_search", 401),
        ("/_search", 404),
    ],
)
async def test_failure_is_not_taken_for_an_unrestricted_order(path: str, status: int) -> None:
    clinic = FhirClinic(patient(), order(**NOPAT), answer())
    respond(clinic, path, status)
    with pytest.raises(MedmostError):
        await clinic.record("result", "r")
    clinic.server.before = lambda _: None
    assert await is_restricted(clinic)


async def test_lost_permission_does_not_lift_a_restriction() -> None:
    clinic = FhirClinic(patient(), order(**NOPAT), answer())
    assert await is_restricted(clinic)
    respond(clinic, "/ServiceRequest", 403)
    assert await clinic.held_for("result", "r") == ["ServiceRequest"]


@pytest.mark.parametrize("status", [403, 404, 410])
async def test_order_that_alone_is_denied_holds_its_result(status: int) -> None:
    clinic = FhirClinic(patient(), answer())
    respond(clinic, "/ServiceRequest/s", status)
    assert await clinic.held_for("result", "r") == ([] if status == 410 else ["unreadable"])


async def test_orders_are_read_in_batches() -> None:
    clinic = FhirClinic(patient(), page_size=200)
    clinic.server.page_size = 200
    for number in range(100):
        clinic.put(order(f"s{number}"), answer(id=f"r{number}", basedOn=[ref(f"ServiceRequest/s{number}")]))
    assert len([r async for page in clinic.system.everything("result") for r in page.observations]) == 100
    assert sum("ServiceRequest" in url for url in clinic.server.requested_urls) == 2


def restarted(clinic: FhirClinic, *unavailable: str) -> FhirClinic:
    """Return a new connection to the same resources and the same database."""
    other = FhirClinic(file=replace(FILE, fhir=replace(FILE.fhir, unavailable=unavailable)))
    other.server.records = clinic.server.records
    other.system.use_state(clinic.system._reader.state)
    return other


@pytest.mark.parametrize(("status", "held_for"), [(403, ["unreadable"]), (500, ["basedOn"]), (400, [])])
async def test_failed_search_for_an_identifier(status: int, held_for: list[str]) -> None:
    clinic = FhirClinic(patient(), order(), answer(basedOn=[{"identifier": NUMBER}]))
    rejection = clinic.server.reject(status, "no")
    clinic.server.before = lambda request: rejection if b"identifier=" in (request.body or b"") else None
    assert await clinic.held_for("result", "r") == held_for


async def test_status_401_that_does_not_repeat_hides_no_orders() -> None:
    clinic = FhirClinic(patient(), order(**NOPAT), answer())
    rejections = iter([clinic.server.reject(401, "expired")])
    clinic.server.before = lambda request: (
        next(rejections, None) if "/ServiceRequest" in request.url else None
    )
    assert await is_restricted(clinic)


@pytest.mark.parametrize("status", [401, 403, 404])
async def test_restart_does_not_forget_that_the_server_has_orders(tmp_path: Path, status: int) -> None:
    clinic = FhirClinic(patient(), order(**NOPAT), answer())
    async with clinic.synchronized(tmp_path):
        later = restarted(clinic)
        respond(later, "/ServiceRequest", status)
        later.server.ignores.add("type history")  # its capabilities list only the stored types
        later.server.records = {
            name: r for name, r in clinic.server.records.items() if name != "ServiceRequest"
        }
        assert (await later.reading("result", "r")).restricted
        assert not await is_restricted(restarted(clinic, "ServiceRequest"))


@pytest.mark.parametrize("route", ["order", "logical", "parent order"])
async def test_result_stays_withheld_until_its_order_is_read_again(tmp_path: Path, route: str) -> None:
    restricted, *others = ROUTES[route](NOPAT)
    clinic = FhirClinic(patient(), restricted, *others)
    async with clinic.synchronized(tmp_path) as app:
        del clinic.server.records["ServiceRequest"][restricted["id"]]
        del clinic.server.versions["ServiceRequest", restricted["id"]]
        for _ in range(2):
            clinic.put(*others)
            await app.synchronize()
            assert await app.states("result") == {"withheld": 1}
        clinic.put(*ROUTES[route]({}))
        await app.synchronize()
        assert await app.states("result") == {"level": 1}


async def test_result_that_an_earlier_release_withheld_stays_withheld(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), order(**NOPAT), answer())
    async with clinic.synchronized(tmp_path) as app:
        await app.database.write(lambda tx: tx.execute("DELETE FROM membership"))
        later = restarted(clinic)
        respond(later, "/ServiceRequest", 401)
        assert (await later.reading("result", "r")).restricted


async def test_order_that_never_existed_does_not_prolong_a_restriction(tmp_path: Path) -> None:
    clinic = FhirClinic(patient(), answer(**NOPAT))
    async with clinic.synchronized(tmp_path) as app:
        assert await is_restricted(clinic)
        clinic.put(answer())
        await app.synchronize()
        assert not await is_restricted(clinic)
        assert await clinic.held_for("result", "r") == ["unreadable"]


@pytest.mark.parametrize(
    ("route", "mark"), [("order", NOPAT), ("order", LISTED), ("logical", NOPAT), ("parent order", NOPAT)]
)
async def test_deleted_order_keeps_its_result_withheld(tmp_path: Path, route: str, mark: Resource) -> None:
    clinic = FhirClinic(patient())
    async with clinic.synchronized(tmp_path) as app:
        app.context.mappings["result"] = RESULT
        clinic.put(*ROUTES[route](mark))
        await app.synchronize()
        clinic.server.remove("ServiceRequest", "s")
        for own_label in (NOPAT, {}):
            clinic.put(ROUTES[route](mark)[-1] | own_label)
            await app.synchronize()
            assert await app.states("result") == {"withheld": 1}
        assert not await is_restricted(restarted(clinic, "ServiceRequest"))
        clinic.put(*ROUTES[route]({}))
        await app.synchronize()
        assert await app.states("result") == {"level": 1}


@pytest.mark.parametrize("link", [ref("ServiceRequest/s"), {"identifier": NUMBER}])
@pytest.mark.parametrize("cause", ["own label", "other order"])
async def test_deleted_ordinary_order_prolongs_no_restriction(
    tmp_path: Path, link: Resource, cause: str
) -> None:
    result = answer(basedOn=[link, ref("ServiceRequest/other")])
    other = order("other", identifier=[])
    labeled = result if cause == "own label" else other
    clinic = FhirClinic(patient(), order(**NOPAT), other, result)
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(order(), result, labeled | NOPAT)
        await app.synchronize()
        clinic.server.remove("ServiceRequest", "s")
        assert await is_restricted(clinic)
        for conclusion in ("Норма", "Исправлено"):
            clinic.put(other, result | {"conclusion": conclusion})
            await app.synchronize()
            assert await app.states("result") == {"level": 1}
            assert conclusion in str(clinic.sent[-1])


@pytest.mark.parametrize("by_order", [True, False])
async def test_order_that_is_deleted_during_an_upgrade(tmp_path: Path, by_order: bool) -> None:
    resources = [order(**NOPAT), answer()] if by_order else [order(), answer(**NOPAT)]
    clinic = FhirClinic(patient(), *resources)
    async with clinic.synchronized(tmp_path) as app:
        await app.database.write(lambda tx: tx.execute("DELETE FROM membership"))
        clinic.server.remove("ServiceRequest", "s")
        assert await is_restricted(clinic)
        clinic.put(answer())
        assert await is_restricted(clinic) == by_order
