"""A record that the clinic permanently fails to return affects no other record."""

import re
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from urllib.parse import urlsplit

import orjson
import pytest
from structlog.testing import capture_logs

from medmost.config.settings import AuditSettings
from medmost.dispatch import operate
from medmost.domain.errors import MedmostError
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import Side
from medmost.features.reconciliation.audit import confirmation
from medmost.features.reconciliation.audit.compare import Classifier
from medmost.store.controls import stages
from medmost.sync.inbound.linked_patients import LinkedPatients
from medmost.sync.matching.link_checks import report_death
from medmost.sync.rereads import promises
from medmost.sync.rereads.held_records import HeldRereads
from medmost.sync.rereads.verification import Verification
from medmost.systems.http.transport import HttpResponse
from support.console.server import app_of
from support.memory import fhir_clinic as fhir
from support.memory import unannounced_clinic as rest
from support.memory.fhir import BASE
from support.memory.unannounced_clinic import DAY

pytestmark = pytest.mark.slow

INVALID = 200
FAULTS = [403, 404, 500, INVALID]
NUMBERS = (fhir.OTHER_POLICY, fhir.POLICY)
"""The patient of result 0, and the patient of all the others."""


@pytest.fixture(autouse=True)
def _no_waits(monkeypatch):
    monkeypatch.setattr("medmost.systems.retries.MAX_DELAY_SECONDS", 0.0)
    monkeypatch.setattr("medmost.systems.http.repeats.FIRST_DELAY_SECONDS", 0.0)


class World:
    """A synchronized clinic with the results 0, 1 and 2."""

    def __init__(self, env, verification):
        self.env = env
        self.verification = verification
        self.poller = env.engine.pollers[Side.EMIAS]

    async def polls(self):
        error = (await self.poller.poll_once("result")).error
        await self.env.synchronize()
        return error is None

    async def verifies(self):
        """Run the next day's pass and its confirmations, and return whether the pass completed."""
        clock = self.env.context.clock
        clock.skipped_seconds += DAY
        started_at = clock.now()
        await self.verification.run_due("all")
        for _ in range(2):
            clock.skipped_seconds += MAX_WAIT_SECONDS
            await self.verification.confirm_due()
        await self.env.synchronize()
        (promise,) = (entry for entry in self.verification.of_group("all") if entry.kind == "result")
        verified_at = partial(promises.verified_at, promise=promise, now=clock.now())
        return await self.env.database.read(verified_at) >= started_at

    async def confirms(self):
        """Let a few minutes pass, without a verification pass."""
        self.env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
        await self.verification.confirm_due()
        await self.env.synchronize()

    def shown(self):
        portal = self.env.gosuslugi
        docs = [portal.doc("result", ref) for ref in portal.refs("result")]
        return {int(doc["Номер документа"][-1]): doc["Показатели"][0]["Значение"] for doc in docs}

    def account_of(self, n):
        """Return the policy number under which a result is shown, if it is."""
        portal = self.env.gosuslugi
        docs = [portal.doc("result", ref) for ref in portal.refs("result")]
        copies = str([doc for doc in docs if doc["Номер документа"].endswith(str(n))])
        return "".join(number for number in NUMBERS if number in copies) or None

    async def in_sync(self):
        return (await self.env.states("result")).get("level", 0)

    async def in_tasks(self):
        query = (
            "SELECT COUNT(*) FROM (SELECT pair FROM pair_cause WHERE kind = 'result' "
            "UNION SELECT pair FROM record_review WHERE state IN ('open', 'shown'))"
        )
        return await self.env.database.read(lambda tx: tx.execute(query).fetchone()[0])


class RestWorld(World):
    def __init__(self, world, target):
        super().__init__(world.env, world.verification)
        self.clinic = world.clinic
        self.target = target

    def save(self, n, value):
        row = rest.sample("result") | {"documentId": f"doc-{n}"}
        if self.target == "card":
            row["card"] = str(min(n, 1))
        self.clinic.add("results", str(n), row, days=0)
        self.clinic.set_value(str(n), value)

    def move(self, n, card):
        self.clinic.add(
            "results", str(n), self.clinic.tables["results"][str(n)] | {"card": str(card)}, days=0
        )

    def fail(self, status, numbers):
        table = "patients" if self.target == "card" else "results"
        self.clinic.failures = {f"/{table}/{n}": status for n in numbers}
        self.clinic.unlisted = set() if self.target == "short row" else set(self.clinic.failures)
        for client in getattr(self.poller.system, "clients", {}).values():
            for cache in client._named._known.values():  # as after a restart
                cache.targets.clear()


class FhirWorld(World):
    def __init__(self, env, clinic, target):
        poller = env.engine.pollers[Side.EMIAS]
        super().__init__(env, Verification(poller, fhir.FILE, clinic.system._settings, AuditSettings()))
        self.server = clinic.server
        self.target = target

    def save(self, n, value):
        self.server.put({"resourceType": "ServiceRequest", "id": f"n{n}"})
        self.server.put(fhir.observation(f"n{n}", valueInteger=value))
        links = {"subject": fhir.ref(f"Patient/n{min(n, 1)}"), "basedOn": [fhir.ref(f"ServiceRequest/n{n}")]}
        self.server.put(fhir.report(f"Observation/n{n}", id=f"n{n}", **links))
        self.server.now += timedelta(minutes=1)

    def move(self, n, card, form="Patient/n{}"):
        self.server.put(
            self.server.records["DiagnosticReport"][f"n{n}"] | {"subject": fhir.ref(form.format(card))}
        )
        self.server.now += timedelta(minutes=1)

    def fail(self, status, numbers):
        """Omit resources from lists. Fail their reads and, except with 404, the searches that find them."""
        server = self.server
        ids = {f"n{n}" for n in numbers}

        def respond(request):
            match = re.fullmatch(rf"/fhir/{self.target}/?(.*)", urlsplit(request.url).path)
            failure = HttpResponse(200, {}, b"{") if status == INVALID else server.reject(status, "no")
            if match is None or match[1] not in ("", "_search"):
                return failure if match and match[1] in ids else None
            entries = orjson.loads(server._handle(request).body).get("entry", [])
            others = [entry for entry in entries if entry["resource"].get("id") not in ids]
            is_failed = others != entries and match[1] and status != 404
            return failure if is_failed else server.respond(200, {"entry": others})

        server.before = respond


REST_FILES = {
    "record": rest.FILE.replace("gone:", "missing:"),
    "declared": rest.FILE.replace("gone:", "missing:") + "errors: {means: {this_record: [403]}}\n",
    "short row": rest.FILE.replace("gone:", "missing:").replace("order: any", "rows: short, order: any"),
    "card": rest.FILE.replace("gone:", "missing:"),
}
FHIR_TYPES = ["DiagnosticReport", "Observation", "Patient", "Coverage", "ServiceRequest"]
UNNOTICED = [("ServiceRequest", 404), ("Coverage", 404)]
"""A result is complete without these resources."""
QUICK = [("record", 403), ("Observation", 403)]
CASES = [
    pytest.param(target, status, marks=() if (target, status) in QUICK else pytest.mark.slow)
    for target in (*REST_FILES, *FHIR_TYPES)
    for status in ([403] if target == "declared" else FAULTS)
    if (target, status) not in UNNOTICED
]


@asynccontextmanager
async def _empty_world(folder, target):
    if target in REST_FILES:
        async with rest.synchronized(folder, 0, REST_FILES[target], by_card=target == "card") as world:
            other = {"policyNumber": NUMBERS[0], "snils": None}
            world.clinic.add("patients", "0", rest.sample("policy") | other, days=0)
            yield RestWorld(world, target)
        return
    clinic = fhir.FhirClinic(file=fhir.STANDALONE_FILE, per_minute=6_000_000)
    for n, number in enumerate(NUMBERS):
        identifier = [fhir.policy(number)]
        clinic.put(fhir.patient(f"n{n}", identifier=identifier))
        clinic.put(fhir.coverage(f"n{n}", identifier=identifier, beneficiary=fhir.ref(f"Patient/n{n}")))
    times = promises.stated_times(fhir.FILE.collections, fhir.FILE, AuditSettings())
    async with clinic.synchronized(folder, stated_times=times) as env:
        yield FhirWorld(env, clinic, target)


@asynccontextmanager
async def synchronized(folder, target):
    async with _empty_world(folder, target) as world:
        await world.env.link(NUMBERS[0])
        for n in range(3):
            world.save(n, 1)
        await world.env.synchronize()
        assert world.shown() == {0: "1", 1: "1", 2: "1"}
        yield world


@pytest.mark.parametrize(("target", "status"), CASES)
@pytest.mark.ci_variants(every=3)
async def test_one_failing_record_delays_no_other(tmp_path, target, status):
    async with synchronized(tmp_path, target) as world:
        world.fail(status, [0])
        for n in (0, 1, 3):
            world.save(n, 2)
        assert await world.polls()
        shown = world.shown()
        assert shown.pop(0, None) in ("1", None)  # a copy that is known to be out of date is withdrawn
        assert shown == {1: "2", 2: "1", 3: "2"}
        assert await world.verifies()
        assert (await world.in_sync(), await world.in_tasks()) == (3, 1)
        assert await rest.stops(world) == []

        world.fail(status, [])
        assert await world.verifies()
        assert world.shown() == {0: "2", 1: "2", 2: "1", 3: "2"}
        assert (await world.in_sync(), await world.in_tasks()) == (4, 0)


@pytest.mark.parametrize(("target", "status"), CASES)
@pytest.mark.ci_variants(every=3)
async def test_failure_of_all_records_deletes_nothing(tmp_path, target, status):
    async with synchronized(tmp_path, target) as world:
        world.fail(status, range(3))
        is_complete = await world.verifies()
        assert world.shown() == {0: "1", 1: "1", 2: "1"}
        if status in (500, INVALID) and (target, status) != ("card", INVALID):
            assert not is_complete
        is_refused_order = (target, status) == ("ServiceRequest", 403)  # rule: doubts-keep-copies
        assert await world.in_tasks() == (3 if is_complete and not is_refused_order else 0)


@pytest.mark.slow
@pytest.mark.parametrize("target", ["record", "short row", "card", *FHIR_TYPES])
async def test_unchanged_record_that_fails_keeps_its_copy_and_is_listed(tmp_path, target):
    async with synchronized(tmp_path, target) as world:
        for numbers in ([0], [0], []):
            world.fail(500, numbers)
            assert await world.verifies()
            assert world.shown() == {0: "1", 1: "1", 2: "1"}
            assert (await world.in_sync(), await world.in_tasks()) == (3 - len(numbers), len(numbers))


@pytest.mark.parametrize("target", ["short row", "card", "Observation", "ServiceRequest"])
async def test_held_record_recovers_without_a_pass(tmp_path, target):
    async with synchronized(tmp_path, target) as world:
        world.fail(500, [0])
        world.save(0, 2)
        assert await world.polls()
        assert await world.env.states("result") == {"level": 2, "invalid": 1}
        world.fail(500, [])
        await HeldRereads(world.poller, world.poller.system).read_batch("result")
        assert "invalid" not in await world.env.states("result")


async def test_many_closed_records_do_not_fail_a_pass(tmp_path):
    async with rest.synchronized(tmp_path, 26) as started:
        world = RestWorld(started, "record")
        world.fail(403, range(25))
        assert await world.verifies()
        assert (await world.in_sync(), await world.in_tasks()) == (1, 25)


async def assert_only_result_0_is_skipped(world):
    with capture_logs() as lines:
        assert await world.polls()
    assert "skipped unreadable records in a list" in [line["event"] for line in lines]
    for n in (1, 3):
        world.save(n, 2)
    assert await world.polls()
    assert world.shown() == {0: "1", 1: "2", 2: "1", 3: "2"}
    assert await world.verifies()
    assert world.shown() == {0: "1", 1: "2", 2: "1", 3: "2"}
    assert (await world.in_sync(), await world.in_tasks()) == (3, 1)


@pytest.mark.parametrize("status", [403, 500])
async def test_page_rejected_for_one_record_delays_no_other(tmp_path, status):
    async with synchronized(tmp_path, "DiagnosticReport") as world:
        world.save(0, 2)
        world.server.reject_pages_with("DiagnosticReport", {"n0"}, status)
        await assert_only_result_0_is_skipped(world)
        world.save(4, 1)
        world.server.reject_pages_with("DiagnosticReport", {"n0", "n4"}, status)
        world.server.remove("DiagnosticReport", "n2")
        await poll_past_the_overlap(world)
        assert world.shown() == {0: "1", 1: "2", 3: "2"}
        world.fail(status, [])
        assert await world.verifies()
        assert (world.shown(), await world.in_tasks()) == ({0: "2", 1: "2", 3: "2", 4: "1"}, 0)


def strip_member(world, name, numbers):
    """Remove a member of these results from every response."""
    ids = [f"{prefix}{n}" for n in numbers for prefix in ("", "n")]
    http = world.poller.system._http
    transport = http._transport

    async def send(request):
        response = await transport(request)
        body = orjson.loads(response.body or b"{}")
        for row in (body, *body.get("rows", []), *(e.get("resource", {}) for e in body.get("entry", []))):
            if row.get("id") in ids and (
                "documentId" in row or row.get("resourceType") == "DiagnosticReport"
            ):
                del row[name]
        return HttpResponse(response.status, response.headers, orjson.dumps(body))

    send.close = transport.close
    http._transport = send


MISSING_MEMBERS = [
    ("record", "id"),
    ("record", "saved"),
    ("short row", "id"),
    ("DiagnosticReport", "id"),
    ("DiagnosticReport", "meta"),
]


@pytest.mark.parametrize(("target", "name"), MISSING_MEMBERS)
async def test_row_without_id_or_version_delays_no_other(tmp_path, target, name):
    async with synchronized(tmp_path, target) as world:
        world.save(0, 2)
        if name == "meta":  # otherwise, its Observation and its order give the report a version
            world.server.put(fhir.report(id="n0", subject=fhir.ref("Patient/n0"), conclusion="Норма"))
        strip_member(world, name, [0])
        await assert_only_result_0_is_skipped(world)


@pytest.mark.parametrize(("target", "name"), MISSING_MEMBERS)
async def test_list_without_any_id_or_version_is_an_outage(tmp_path, target, name):
    async with synchronized(tmp_path, target) as world:
        strip_member(world, name, range(3))
        assert not await world.verifies()
        assert (len(world.shown()), await world.in_tasks()) == (3, 0)


@pytest.mark.parametrize("link", [fhir.ref("Observation/v7"), {"identifier": {"system": "s", "value": "7"}}])
async def test_value_of_a_skipped_report_is_no_standalone_result(tmp_path, link):
    async with synchronized(tmp_path, "DiagnosticReport") as world:
        server = world.server
        for n, card in ((7, "Patient/n0"), (8, "Patient/n1")):
            members = {"category": [fhir.coded("LAB")], "identifier": [{"system": "s", "value": str(n)}]}
            server.put(fhir.observation(f"v{n}", valueInteger=n, subject=fhir.ref(card), **members))
        server.put(fhir.report(id="n4", subject=fhir.ref("Patient/n0"), result=[link]))
        for denied in ({"n4"}, set()):
            server.reject_pages_with("DiagnosticReport", denied, 403)
            for _ in range(2):
                server.now += timedelta(hours=2)
                assert await world.polls()
            assert world.shown().keys() - {4} == {0, 1, 2, 8}


def fail_requests_for(server, type_, id_):
    """Fail the requests that name a resource. Lists still return it."""

    def respond(request):
        is_named = id_ in request.url or id_.encode() in (request.body or b"")
        return server.reject(500, "no") if f"/{type_}" in request.url and is_named else None

    server.before = respond


async def poll_past_the_overlap(world):
    for _ in range(2):
        world.server.now += timedelta(minutes=5)
        assert await world.polls()


@pytest.mark.parametrize("target", ["Observation", "DiagnosticReport"])
async def test_value_corrected_during_a_failure_arrives_without_a_pass(tmp_path, target):
    async with synchronized(tmp_path, target) as world:
        await poll_past_the_overlap(world)
        world.server.put(fhir.observation("n0", valueInteger=9))
        fail_requests_for(world.server, target, "n0")
        await poll_past_the_overlap(world)
        assert await world.in_sync() == 2
        world.fail(500, [])
        await world.confirms()
        assert (world.shown()[0], await world.in_sync()) == ("9", 3)


async def test_card_that_fails_after_its_coverage_has_changed_is_not_in_sync(tmp_path):
    async with synchronized(tmp_path, "Patient") as world:
        await poll_past_the_overlap(world)
        in_sync = (await world.env.states("policy"))["level"]
        world.server.put(world.server.records["Coverage"]["n1"] | {"status": "cancelled"})
        fail_requests_for(world.server, "Patient", "n1")
        await poll_past_the_overlap(world)
        assert (await world.env.states("policy")).get("level", 0) == in_sync - 1


async def test_search_does_not_take_a_failing_card_for_missing():
    clinic = fhir.FhirClinic(
        fhir.patient("other", identifier=[]),
        fhir.patient("n0", identifier=[]),
        fhir.coverage("c", identifier=[fhir.policy(fhir.POLICY)], beneficiary=fhir.ref("Patient/n0")),
    )
    natural = fhir.MAPPINGS["policy"].write(Side.EMIAS, {"policy_number": fhir.POLICY}, None)
    assert [card.ref for card in await clinic.system.find("policy", natural=natural)] == ["n0"]
    fail_requests_for(clinic.server, "Patient", "n0")
    with pytest.raises(MedmostError):
        await clinic.system.find("policy", natural=natural)


async def test_child_row_changed_during_a_failure_arrives_without_a_pass(tmp_path):
    file = rest.FILE + "kinds: {result: {depends: [{on: values, parent: result}]}}"
    async with rest.synchronized(tmp_path, file=file) as started:
        world = RestWorld(started, "record")
        world.fail(500, [1])
        for n in range(2):
            world.clinic.set_value(str(n), 9)
            world.clinic.add("values", str(n), {"result": n}, days=0)
        assert await world.polls()
        assert (len(world.shown()), await world.in_sync()) == (2, 1)
        world.fail(500, [])
        await world.confirms()
        assert (world.shown(), await world.in_sync()) == ({0: "9", 1: "9"}, 2)


async def test_closed_record_does_not_fail_its_patients_list(tmp_path):
    file = (
        rest.FILE + 'kinds: {result: {list: {ask: {policy: "{policy_number}"}, personal_data_in_url: true}}}'
    )
    async with rest.synchronized(tmp_path, 0, file) as started:
        world = RestWorld(started, "record")
        world.poller.system.patients = LinkedPatients(world.env.context, world.env.database)
        for n in range(2):
            world.save(n, 1)
        for numbers in ([], [0], []):
            world.clinic.failures = {f"/results/{n}": 403 for n in numbers}
            world.clinic.unlisted = set(world.clinic.failures)
            assert await world.polls()
            await world.confirms()
            assert world.shown() == {0: "1", 1: "1"}
            assert (await world.in_sync(), await world.in_tasks()) == (2 - len(numbers), len(numbers))


@pytest.fixture
def repair(monkeypatch, tmp_path):
    initialize = confirmation.Confirmer.__init__
    monkeypatch.setattr(
        confirmation.Confirmer, "__init__", lambda *args, **_: initialize(*args[:5], (0.0, 0.0))
    )
    monkeypatch.setattr(Classifier.confirm_copies, "__defaults__", ((0.0,),))
    request = {"kind": "result", "repair": True, "lang": "en"}
    return lambda world: operate(app_of(world.env, tmp_path), "audit", request, lambda *_: None)


@pytest.mark.parametrize("target", ["declared", "DiagnosticReport"])
async def test_audit_repairs_the_other_records(tmp_path, repair, target):
    async with synchronized(tmp_path, target) as world:
        world.fail(403, [0])
        world.save(1, 2)
        code, _ = await repair(world)
        assert (code, world.shown()) == (1, {0: "1", 1: "2", 2: "1"})
        await world.confirms()
        assert (await world.in_sync(), await world.in_tasks()) == (2, 1)


async def test_audit_fails_if_no_record_can_be_read(tmp_path, repair):
    async with synchronized(tmp_path, "declared") as world:
        world.fail(403, range(3))
        with pytest.raises(MedmostError):
            await repair(world)
        assert (len(world.shown()), await world.in_tasks()) == (3, 0)


async def test_new_label_withdraws_an_unreadable_record(tmp_path):
    async with synchronized(tmp_path, "Patient") as world:
        world.server.records["ServiceRequest"]["n0"]["meta"]["security"] = [{"code": "NOPAT"}]
        world.fail(500, [0])
        assert await world.verifies()
        assert world.shown() == {1: "1", 2: "1"}


async def test_unannounced_correction_withdraws_the_copy_although_its_card_fails(tmp_path):
    async with synchronized(tmp_path, "card") as world:
        world.clinic.set_value("0", 9)
        world.fail(500, [0])
        assert await world.verifies()
        assert world.shown() == {1: "1", 2: "1"}


async def test_brief_failure_holds_nothing(tmp_path):
    async with synchronized(tmp_path, "short row") as world:
        clinic = world.clinic
        clinic.calls.clear()
        clinic.on_call = lambda: world.fail(500, [0] if clinic.calls.count("/results/0") <= 2 else [])
        world.save(0, 2)
        assert (await world.poller.poll_once("result")).error is None
        assert await world.in_tasks() == 0
        await world.env.synchronize()
        assert world.shown()[0] == "2"


async def test_record_with_an_invalid_value_is_not_read_again(tmp_path):
    async with synchronized(tmp_path, "record") as world:
        world.clinic.add("results", "3", rest.sample("result") | {"documentId": None}, days=0)
        assert await world.polls()
        assert await world.env.states("result") == {"level": 3, "invalid": 1}
        world.clinic.calls.clear()
        await HeldRereads(world.poller, world.poller.system).read_batch("result")
        assert world.clinic.calls == []


CARD_FAULTS = [
    pytest.param(target, status, marks=() if status == 500 else pytest.mark.slow)
    for target in ("card", "Patient")
    for status in (403, 404, 500)
]


@pytest.mark.parametrize(("target", "status"), CARD_FAULTS)
async def test_result_moved_to_an_unreadable_card_is_withdrawn(tmp_path, target, status):
    async with synchronized(tmp_path, target) as world:
        world.fail(status, [0])
        for _ in range(2):
            world.move(2, card=0)
            assert await world.polls()
            assert world.shown() == {0: "1", 1: "1"}
        assert await world.in_tasks() >= 1
        world.fail(status, [])
        assert await world.verifies()
        assert (world.account_of(2), await world.in_sync(), await world.in_tasks()) == (NUMBERS[0], 3, 0)


@pytest.mark.parametrize(("target", "status"), CARD_FAULTS)
async def test_result_saved_on_the_same_unreadable_card_stays(tmp_path, target, status):
    async with synchronized(tmp_path, target) as world:
        world.fail(status, [0])
        world.move(0, card=0)
        assert await world.polls()
        if target == "Patient":
            world.move(0, card=0, form=BASE + "/Patient/n{}/_history/1")
        assert await world.verifies()
        assert world.account_of(0) == NUMBERS[0]


@pytest.mark.parametrize(("target", "status"), CARD_FAULTS)
async def test_copy_returns_if_the_new_card_is_the_same_patients(tmp_path, target, status):
    async with synchronized(tmp_path, target) as world:
        if target == "card":
            cards = world.clinic.tables["patients"]
            world.clinic.add("patients", "5", cards["1"] | {"id": "5"}, days=0)
        else:
            link = {"type": "replaced-by", "other": fhir.ref("Patient/n1")}
            world.server.put(fhir.patient("n5", identifier=[], link=[link]))
        world.fail(status, [5])
        world.move(2, card=5)
        assert await world.polls()
        assert world.account_of(2) is None
        world.fail(status, [])
        assert await world.verifies()
        assert (world.account_of(2), await world.in_sync()) == (NUMBERS[1], 3)


@pytest.mark.parametrize("status", [404, 500])
async def test_unannounced_move_to_an_unreadable_card_withdraws_the_copy(tmp_path, status):
    async with synchronized(tmp_path, "card") as world:
        world.clinic.tables["results"]["2"]["card"] = "0"
        world.fail(status, [0])
        assert await world.verifies()
        assert world.shown() == {0: "1", 1: "1"}
        world.fail(status, [])
        assert await world.verifies()
        assert world.account_of(2) == NUMBERS[0]


@pytest.mark.slow
@pytest.mark.parametrize(("target", "status"), CARD_FAULTS)
@pytest.mark.parametrize("recovery", ["card", "move"])
async def test_moved_result_recovers_without_a_pass(tmp_path, target, status, recovery):
    async with synchronized(tmp_path, target) as world:
        world.fail(status, [0])
        world.move(2, card=0)
        assert await world.polls()
        if recovery == "move":
            world.move(2, card=1)
        else:
            world.fail(status, [])
            await HeldRereads(world.poller, world.poller.system).read_batch("result")
        assert await world.polls()
        await world.confirms()
        assert world.account_of(2) == NUMBERS[recovery == "move"]


@pytest.mark.parametrize("stage", ["shadow", "roll-out:1"])
async def test_trial_withdraws_a_canceled_or_unchanged_result_on_an_unreadable_card(tmp_path, stage):
    async with synchronized(tmp_path, "Patient") as world:
        await world.env.database.write(lambda tx: stages.set_stage(tx, "result", stage))
        world.fail(403, [0])
        world.server.put(world.server.records["DiagnosticReport"]["n2"] | {"status": "cancelled"})
        for n in range(3):
            world.move(n, card=0)
        assert await world.polls()
        assert world.shown() == {0: "1"}


@pytest.mark.parametrize("target", ["card", "Patient"])
async def test_move_to_an_unreadable_card_withdraws_the_copy_of_a_suspended_link(tmp_path, target):
    async with synchronized(tmp_path, target) as world:
        await world.env.database.write(lambda tx: report_death(tx, world.env.context, 1))
        await world.env.synchronize()
        assert await world.in_sync() == 1
        world.fail(403, [0])
        world.move(2, card=0)
        assert await world.polls()
        assert world.shown() == {0: "1", 1: "1"}


async def test_canceled_result_on_an_unreadable_card_is_withdrawn(tmp_path):
    async with synchronized(tmp_path, "Patient") as world:
        world.fail(403, [0])
        world.server.put(world.server.records["DiagnosticReport"]["n2"] | {"status": "cancelled"})
        world.move(2, card=0)
        assert await world.polls()
        assert world.account_of(2) is None


async def test_vaccination_moved_to_an_unreadable_card_is_withdrawn(tmp_path):
    clinic = fhir.FhirClinic(fhir.patient(), fhir.immunization())
    async with clinic.synchronized(tmp_path) as env:
        assert env.gosuslugi.refs("vaccination")
        clinic.put(fhir.immunization(patient=fhir.ref("Patient/hidden")))
        await env.synchronize()
        assert not env.gosuslugi.refs("vaccination")


async def test_appointment_moved_to_an_unreadable_card_stays_booked_but_not_in_sync(tmp_path):
    clinic = fhir.FhirClinic(fhir.patient(), *fhir.directory())
    start = datetime.now(UTC).replace(second=0, microsecond=0) + timedelta(days=10)
    times = {"start": start.isoformat(), "end": (start + timedelta(minutes=15)).isoformat()}
    async with clinic.synchronized(tmp_path) as env:
        clinic.put(fhir.slot(status="busy", **times))
        for card, state in (("p", "level"), ("hidden", "invalid")):
            participant = {"actor": fhir.ref(f"Patient/{card}"), "status": "accepted"}
            clinic.put(fhir.appointment(participant=[participant], **times))
            await env.synchronize()
            (ref,) = env.gosuslugi.refs("visit")
            assert env.gosuslugi.doc("visit", ref)["Статус записи"] == "Записан"
            assert await env.states("visit") == {state: 1}


async def poll_for_minutes(world, minutes, step=5):
    for _ in range(minutes // step):
        world.server.now += timedelta(minutes=step)
        world.env.context.clock.skipped_seconds += 60 * step
        assert await world.polls()


@pytest.mark.parametrize(("target", "status"), [("DiagnosticReport", 500), ("Observation", 403)])
async def test_briefly_skipped_change_arrives_without_a_pass(tmp_path, target, status):
    async with synchronized(tmp_path, target) as world:
        await poll_for_minutes(world, 10)
        world.server.put(fhir.observation("n0", valueInteger=9))
        world.save(3, 1)
        world.server.reject_pages_with(target, {"n0" if target == "Observation" else "n3"}, status)
        await poll_for_minutes(world, 15)
        world.server.before = lambda _: None
        await poll_for_minutes(world, 5)
        assert world.shown() == {0: "9", 1: "1", 2: "1", 3: "1"}


async def test_retries_of_a_skipped_record_end_and_its_alert_stays(tmp_path):
    async def has_alert():
        await world.verification.run_due("recent")
        await world.verification.check_ages()
        query = "SELECT 1 FROM trouble WHERE code = 'MM-UNVERIFIED' AND kind = 'result' AND until IS NULL"
        return bool(await world.env.database.read(lambda tx: tx.execute(query).fetchall()))

    async with synchronized(tmp_path, "DiagnosticReport") as world:
        assert not await has_alert()
        world.save(3, 1)
        world.server.reject_pages_with("DiagnosticReport", {"n3"}, 403)
        world.server.lists_updates = False
        assert await world.polls()
        assert await has_alert()
        await poll_for_minutes(world, 180, step=30)
        world.server.requested_urls.clear()
        await poll_for_minutes(world, 5)
        assert not any("_offset" in url for url in world.server.requested_urls)
        assert await world.verifies()
        assert await has_alert()
        world.fail(403, [])
        assert await world.verifies()
        assert not await has_alert()


@pytest.mark.parametrize("name", ["id", "saved"])
async def test_skipped_row_hides_no_later_page(tmp_path, name):
    async with rest.synchronized(tmp_path, 0, rest.SORTED) as base:
        world = RestWorld(base, "record")
        world.clinic.page_rows = 2
        for n in range(7):
            row = rest.sample("result") | {"documentId": f"doc-{n}"}
            world.clinic.add("results", str(n), row, days=10 / DAY)
        strip_member(world, name, [1, 2, 3])
        assert await world.polls()
        assert world.shown().keys() == {0, 4, 5, 6}
        assert await world.polls()
        world.poller.system._http._transport = world.clinic
        world.env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
        assert await world.polls()
        assert world.shown().keys() == set(range(7))
