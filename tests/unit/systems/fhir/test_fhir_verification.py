"""What a verification pass and a polling cycle load from a FHIR server, and what they still find."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from functools import partial
from urllib.parse import parse_qs

import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import Side
from medmost.sync.rereads.pass_costs import CostEstimate
from medmost.sync.rereads.promises import stated_times
from medmost.sync.rereads.verification import Verification
from support.memory.fhir import FhirServer
from support.memory.fhir_clinic import (
    FILE,
    OTHER_POLICY,
    POLICY,
    FhirClinic,
    coded,
    immunization,
    observation,
    patient,
    policy,
    ref,
    report,
)
from support.memory.results import withdraw_consent

pytestmark = pytest.mark.slow

AUDIT = AuditSettings()


def result(name, subject="p", values=2):
    parts = [
        observation(f"{name}-{n}", valueInteger=n, category=[coded("laboratory")]) for n in range(values)
    ]
    references = (f"Observation/{part['id']}" for part in parts)
    return [*parts, report(*references, id=name, subject=ref(f"Patient/{subject}"))]


def two_patients(values=2):
    other = patient("q", identifier=[policy(OTHER_POLICY)], birthDate="1950-01-02")
    clinic = FhirClinic()
    clinic.server.now = datetime.now(UTC) - timedelta(hours=1)  # the results are recent
    clinic.put(patient(), other, *result("own", "p", values), *result("other", "q", values))
    return clinic


def searched_ids(request):
    is_search = request.url.endswith("/Observation/_search")
    return (
        [id_ for ids in parse_qs(request.body.decode()).get("_id", []) for id_ in ids.split(",")]
        if is_search
        else []
    )


def count_loads(clinic):
    loads = Counter()
    clinic.server.before = lambda request: loads.update(searched_ids(request))
    return loads


@asynccontextmanager
async def verified(clinic, folder):
    """Yield a synchronized medmost, and its verification."""
    async with clinic.synchronized(folder, stated_times=stated_times(FILE.collections, FILE, AUDIT)) as app:
        yield app, Verification(app.engine.pollers[Side.EMIAS], FILE, clinic.system._settings, AUDIT)


def promise_of(verification, group):
    return next(promise for promise in verification.promises["result"] if promise.group == group)


async def run_pass(verification, group="recent"):
    assert await verification._run_pass(promise_of(verification, group)) is None


@pytest.mark.parametrize("group", ["recent", "all"])
async def test_a_pass_loads_only_linked_parts_and_finds_a_silent_label(tmp_path, group):
    clinic = two_patients()
    clinic.put(*result("own"))  # second versions
    async with verified(clinic, tmp_path) as (app, verification):
        assert len(app.gosuslugi.refs("result")) == 1
        clinic.server.records["Observation"]["own-1"]["meta"]["security"] = [{"code": "V"}]
        loads = count_loads(clinic)
        await run_pass(verification, group)
        assert loads == {"own-0": 1, "own-1": 1}
        await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert app.gosuslugi.refs("result") == []


async def test_a_restore_that_loses_the_label_of_a_part_publishes_nothing(tmp_path):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        stored = clinic.server.records["Observation"]
        backup = deepcopy(stored["own-1"])
        clinic.put(backup | {"meta": {"security": [{"code": "V"}]}})
        await app.synchronize()
        assert app.gosuslugi.refs("result") == []
        stored["own-1"] = backup
        await run_pass(verification)
        for _ in range(4):
            app.context.clock.skipped_seconds += MAX_WAIT_SECONDS
            await verification.confirm_due()
            await app.synchronize()
        assert app.gosuslugi.refs("result") == []
        assert (await app.states("result"))["ambiguous"] == 1


async def test_a_later_link_gets_the_current_values_and_is_verified(tmp_path):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        stored = clinic.server.records["Observation"]
        stored["other-0"]["valueInteger"] = 987654
        await run_pass(verification)
        await app.link(OTHER_POLICY)
        await app.synchronize()
        assert await app.states("result") == {"level": 2}
        assert "987654" in str(clinic.sent)
        stored["other-1"]["valueInteger"] = 876543
        await run_pass(verification)
        await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert "876543" in str(clinic.sent)


async def test_a_pass_loads_an_unlinked_report_that_names_another_patient(tmp_path):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (_, verification):
        clinic.server.records["DiagnosticReport"]["other"]["subject"] = ref("Patient/p")
        loads = count_loads(clinic)
        await run_pass(verification)
        assert loads["other-0"] == 1


@pytest.fixture
def settle(monkeypatch):
    """Return a function that verifies a kind, confirms its suspicions and returns the owner of each copy."""
    monkeypatch.setattr("medmost.sync.rereads.verification.COMMAND_WAIT_SECONDS", 0)

    async def run(app, verification, kind="result"):
        assert await verification._run_pass(verification.promises[kind][-1]) is None
        assert await verification.confirm_for_command([kind]) == {}
        await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        copies = [await app.gosuslugi.read(kind, id_) for id_ in app.gosuslugi.refs(kind)]
        return sorted(app.context.map_observation(copy).reading.fields["policy_number"] for copy in copies)

    return run


@pytest.mark.parametrize(
    ("before", "after", "owners"),
    [
        (ref("Patient/p"), ref("Patient/q"), [OTHER_POLICY]),
        ({"identifier": policy()}, {"identifier": policy(OTHER_POLICY)}, [OTHER_POLICY]),
        (ref("Patient/p"), ref("Patient/unknown"), []),
        (ref("Patient/p"), {"identifier": policy()}, [POLICY]),
    ],
    ids=["card", "number", "unknown card", "same patient"],
)
@pytest.mark.parametrize("kind", ["result", "vaccination"])
async def test_a_copy_follows_a_silently_moved_record(tmp_path, settle, *, kind, before, after, owners):
    clinic = two_patients()
    clinic.server.remove("DiagnosticReport", "other")
    for id_ in ("other-0", "other-1"):
        clinic.server.remove("Observation", id_)
    clinic.put(result("own")[-1] | {"subject": before}, immunization(patient=before))
    async with verified(clinic, tmp_path) as (app, verification):
        await app.link(OTHER_POLICY)
        await app.synchronize()
        assert await settle(app, verification, kind) == [POLICY]
        clinic.server.records["DiagnosticReport"]["own"]["subject"] = after
        clinic.server.records["Immunization"]["i"]["patient"] = after
        assert await settle(app, verification, kind) == owners


@pytest.mark.parametrize("is_linked_later", [False, True])
async def test_an_unlinked_report_that_silently_moves_reaches_its_patient(tmp_path, settle, is_linked_later):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        clinic.server.records["DiagnosticReport"]["other"]["subject"] = ref("Patient/p")
        if is_linked_later:
            await app.link(OTHER_POLICY)
            await app.synchronize()
        assert await settle(app, verification) == [POLICY, POLICY]


async def test_a_silent_move_withdraws_a_copy_without_consent(tmp_path, settle):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        await withdraw_consent(app)
        clinic.server.records["DiagnosticReport"]["own"]["subject"] = ref("Patient/q")
        assert await settle(app, verification) == []


@pytest.mark.parametrize("is_polled", [False, True])
@pytest.mark.parametrize(("card", "number"), [("p", OTHER_POLICY), ("q", POLICY)])
async def test_a_strangers_number_on_a_card_moves_no_report(tmp_path, settle, card, number, is_polled):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        clinic.put(clinic.server.records["Patient"][card] | {"identifier": [policy(number)]})
        if is_polled:
            await app.engine.pollers[Side.EMIAS].poll_once("policy")
        assert await settle(app, verification) == [POLICY]


async def test_a_silent_merge_that_is_verified_before_its_cards_withdraws_nothing(tmp_path, settle):
    clinic = two_patients()
    snils = {"system": "urn:oid:1.2.643.100.3", "value": "11223344595"}
    clinic.put(patient(identifier=[policy(), snils]))
    async with verified(clinic, tmp_path) as (app, verification):
        copies = app.gosuslugi.refs("result")
        clinic.put(patient("new", identifier=[policy("7752410895000045"), snils]))
        link = {"type": "replaced-by", "other": ref("Patient/new")}
        clinic.put(clinic.server.records["Patient"]["p"] | {"active": False, "link": [link]})
        clinic.server.records["DiagnosticReport"]["own"]["subject"] = ref("Patient/new")
        assert await verification._run_pass(verification.promises["result"][-1]) is None
        await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        await app.engine.pollers[Side.EMIAS].poll_once("policy")
        assert len(await settle(app, verification)) == 1
        assert app.gosuslugi.refs("result") == copies


def card_number(card):
    return {"system": "urn:clinic:cards", "value": card}


def identified_by_card_number():
    """Return a clinic whose report "own" names its patient only by the clinic's own identifier."""
    clinic = two_patients()
    for id_, card in clinic.server.records["Patient"].items():
        card["identifier"].append(card_number(id_))
    clinic.put(result("own")[-1] | {"subject": {"identifier": card_number("p")}})
    return clinic


@pytest.mark.parametrize("has_consent", [True, False])
@pytest.mark.parametrize("number", ["7752410895000045", OTHER_POLICY], ids=["renewed", "mistyped"])
async def test_a_new_number_moves_no_report_with_a_logical_reference(tmp_path, settle, number, has_consent):
    clinic = identified_by_card_number()
    async with verified(clinic, tmp_path) as (app, verification):
        if not has_consent:
            await withdraw_consent(app)
        await app.link(OTHER_POLICY)
        clinic.put(patient(identifier=[policy(number), card_number("p")]))
        assert await settle(app, verification) == [POLICY, OTHER_POLICY]


async def test_a_silently_changed_logical_reference_withdraws_the_copy(tmp_path, settle):
    clinic = identified_by_card_number()
    async with verified(clinic, tmp_path) as (app, verification):
        assert await settle(app, verification) == [POLICY]
        clinic.server.records["DiagnosticReport"]["own"]["subject"] = {"identifier": card_number("q")}
        assert await settle(app, verification) == []


@pytest.mark.parametrize("name", ["own", "other"])
async def test_a_pass_finds_a_report_that_was_silently_entered_in_error(tmp_path, settle, name):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        clinic.server.records["DiagnosticReport"][name]["status"] = "entered-in-error"
        assert await settle(app, verification) == ([] if name == "own" else [POLICY])
        await app.link(OTHER_POLICY)
        await app.synchronize()
        assert await app.states("result") == {"level": 1}


@pytest.mark.usefixtures("settle")
async def test_a_new_link_finds_a_report_that_was_silently_entered_in_error(tmp_path):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        clinic.server.records["DiagnosticReport"]["other"]["status"] = "entered-in-error"
        await app.link(OTHER_POLICY)
        await app.synchronize()
        await verification.confirm_for_command(["result"])
        assert await app.states("result") == {"level": 1}


@pytest.mark.parametrize("holder", [-1, 0], ids=["report", "value"])
async def test_an_order_that_is_restricted_and_deleted_before_the_link_still_withholds(tmp_path, holder):
    clinic = two_patients()
    order = {"resourceType": "ServiceRequest", "id": "order"}
    async with verified(clinic, tmp_path) as (app, verification):
        clinic.put(order, result("other", "q")[holder] | {"basedOn": [ref("ServiceRequest/order")]})
        await app.synchronize()
        await app.synchronize()
        clinic.put(order | {"meta": {"security": [{"code": "V"}]}})
        await run_pass(verification)
        clinic.server.remove("ServiceRequest", "order")
        await app.link(OTHER_POLICY)
        await app.synchronize()
        assert await app.states("result") == {"level": 1, "withheld": 1}


async def test_an_order_that_a_report_shares_with_its_values_needs_no_parts(tmp_path):
    clinic = two_patients()
    ordered = (entry | {"basedOn": [ref("ServiceRequest/order")]} for entry in result("other", "q"))
    clinic.put({"resourceType": "ServiceRequest", "id": "order"}, *ordered)
    async with verified(clinic, tmp_path) as (_, verification):
        loads = count_loads(clinic)
        await run_pass(verification)
        assert set(loads) == {"own-0", "own-1"}


async def test_a_pass_loads_an_unlinked_report_that_has_silently_lost_a_value(tmp_path):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (_, verification):
        clinic.server.records["DiagnosticReport"]["other"]["result"].pop()
        loads = count_loads(clinic)
        await run_pass(verification)
        assert loads["other-0"] == 1


async def test_a_pass_loads_the_parts_of_a_copy_whose_consent_was_withdrawn(tmp_path):
    clinic = two_patients()
    async with verified(clinic, tmp_path) as (app, verification):
        await withdraw_consent(app)
        await app.synchronize()
        assert len(app.gosuslugi.refs("result")) == 1
        clinic.server.records["Observation"]["own-1"]["meta"]["security"] = [{"code": "V"}]
        await run_pass(verification)
        await app.engine.deliverers[Side.GOSUSLUGI].run_until_idle(1.0)
        assert app.gosuslugi.refs("result") == []


async def test_polling_loads_corrected_parts_once(tmp_path):
    clinic = two_patients()
    async with clinic.synchronized(tmp_path) as app:
        clinic.put(*result("own"))
        loads = count_loads(clinic)
        await app.engine.pollers[Side.EMIAS].poll_once("result")
        assert loads == {"own-0": 1, "own-1": 1}


@pytest.fixture
def running(monkeypatch):
    """Let requests overlap, and count them."""
    counts = Counter()
    respond = FhirServer.__call__

    async def overlapping(server, request):
        counts["now"] += 1
        counts["most"] = max(counts["most"], counts["now"])
        await asyncio.sleep(0)
        counts["now"] -= 1
        return await respond(server, request)

    monkeypatch.setattr(FhirServer, "__call__", overlapping)
    return counts


@pytest.mark.parametrize(("settings", "most"), [({}, 8), ({"in_flight": 6}, 3), ({"per_minute": 100}, 1)])
async def test_parts_load_concurrently_within_the_limits(running, settings, most):
    clinic = FhirClinic(patient(), *result("own", values=450), **settings)
    assert len((await clinic.record("result", "own")).doc["contained"]) == 450
    assert running["most"] == most


@pytest.mark.usefixtures("running")
@pytest.mark.parametrize("status", [403, 500])
async def test_a_failing_part_in_every_concurrent_search_affects_only_its_report(status):
    names = [f"r{number:02}" for number in range(16)]
    clinic = FhirClinic(patient(), *(resource for name in names for resource in result(name, values=25)))
    failing = {f"{name}-3" for name in names[::2]}

    def reject(request):
        ids = {*searched_ids(request), request.url.rpartition("/")[2]}
        return clinic.server.reject(status, "no") if ids & failing else None

    clinic.server.before = reject
    records = await clinic.system.read_many("result", names)
    assert [record.ref for record in records if len(record.doc.get("contained", ())) == 25] == names[1::2]


async def test_the_estimate_counts_the_parts_of_linked_patients(tmp_path):
    async with verified(two_patients(values=95), tmp_path) as (app, verification):
        estimate = CostEstimate(app.context, verification.definitions, {}, 50)
        cost = await app.database.read(partial(estimate.of, promise=promise_of(verification, "all")))
        assert (cost.requests, round(cost.searches)) == (1, 2)  # no Observations are listed
