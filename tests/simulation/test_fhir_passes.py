"""What a pass over recent FHIR results requests and finds, in virtual time."""

import asyncio
import re
import runpy
from collections import Counter
from contextvars import Context
from functools import partial
from pathlib import Path

import pytest

from medmost.sync.rereads.pass_costs import CostEstimate
from medmost.systems.fhir import reader
from medmost.systems.http.limits import request_purpose
from simulation.lasting_installation import PATIENTS, installation
from support.memory.fhir_clinic import coded, observation, patient, policy, ref, report

SIZING = Path(__file__).parents[2] / "deploy/sizing.py"
STRANGER = "7752410895000045"
RESTRICTED = [{"code": "V"}]


def add_report(site, name, number=PATIENTS[0], values=2):
    site.loop.jump(1)
    subject = {"subject": ref(f"Patient/{number}")}
    parts = [observation(f"{name}-{n}", valueInteger=n, **subject) for n in range(values)]
    others = [{"resourceType": type_, "id": name} for type_ in ("ServiceRequest", "Specimen")]
    members = {"basedOn": [ref(f"ServiceRequest/{name}")], "specimen": [ref(f"Specimen/{name}")]}
    members |= {"performer": [ref("Practitioner/doctor"), ref("Organization/clinic")], "code": {"text": name}}
    site.clinic._put(
        *parts,
        *others,
        report(*(f"Observation/{part['id']}" for part in parts), id=name, **subject, **members),
    )


def add_standalone(site, name, number=PATIENTS[0]):
    site.loop.jump(1)
    members = {"category": [coded("laboratory")], "subject": ref(f"Patient/{number}"), "code": {"text": name}}
    site.clinic._put(observation(name, valueInteger=1, **members))


def first_sync(site):
    site.configure_fhir("standalone_observations: true")
    site.clinic._put(patient(STRANGER, identifier=[policy(STRANGER)], birthDate="1940-01-01"))
    site.clinic.server.page_size = 50
    for _ in range(2):
        site.loop.jump(4000)
        site.command("sync")


def promise_of(site, group):
    return next(promise for promise in site.app.verification.promises["result"] if promise.group == group)


async def run_pass(site, group="recent"):
    """Return the requests of one pass."""
    site.gateways["emias"].requests.clear()
    with request_purpose("audit"):  # as in `medmost sync`
        assert await site.app.verification._run_pass(promise_of(site, group)) is None
    return list(site.gateways["emias"].requests)


def test_pass_lists_only_reports_and_matches_both_estimates(tmp_path, monkeypatch):
    with installation(tmp_path, "fhir") as site:
        for index in range(200):
            add_report(site, f"r{index}", PATIENTS[index % 10] if index % 5 < 3 else STRANGER, values=15)
        first_sync(site)
        normalized = Counter()
        normalize = reader.normalize

        def count_and_normalize(resource, *arguments, **options):
            normalized[resource.get("id")] += 1
            return normalize(resource, *arguments, **options)

        async def scenario():
            counts = {"all": len(await run_pass(site, "all"))}
            monkeypatch.setattr(reader, "normalize", count_and_normalize)
            requests = await run_pass(site)
            assert not any(
                "/Observation?" in request.url or "_history" in request.url for request in requests
            )
            counts["recent"] = len(requests)
            sizing = runpy.run_path(str(SIZING))
            estimate = CostEstimate(site.app.context, site.app.verification.definitions, {}, 50)
            for group, count in counts.items():
                assumptions = {"page_size": 50, "fhir_parts_a_result": 15}
                planned = sizing["read_cost"](200, 200, 120, assumptions, is_full=group == "all")
                checked = await site.app.database.read(partial(estimate.of, promise=promise_of(site, group)))
                estimates = [cost.requests + cost.searches for cost in (planned, checked)]
                assert estimates == pytest.approx([count, count], rel=0.25)

        site.run(scenario)
    del normalized[None]  # the outlines of unlinked patients' reports
    assert len(normalized) == 120
    assert normalized.total() <= 124  # the first report of a group also loads the dictionaries


@pytest.mark.parametrize("add", [partial(add_report, values=1), add_standalone])
@pytest.mark.ci_variants(first=1)
def test_estimate_fits_small_results(tmp_path, add):
    with installation(tmp_path, "fhir") as site:
        for index in range(98):
            add(site, f"r{index}", PATIENTS[index % 10] if index % 5 < 3 else STRANGER)
        first_sync(site)

        async def scenario():
            await run_pass(site)  # the first pass also probes the server
            estimate = CostEstimate(site.app.context, site.app.verification.definitions, {}, 50)
            cost = await site.app.database.read(partial(estimate.of, promise=promise_of(site, "recent")))
            assert cost.requests + cost.searches == pytest.approx(len(await run_pass(site)), rel=0.25)

        site.run(scenario)


def test_pass_finds_every_silent_change(tmp_path):
    changes = ("labeled", "edited", "moved", "deleted")
    with installation(tmp_path, "fhir") as site:
        server = site.clinic.server
        for name in (
            "kept",
            "order",
            *(f"{part}-{change}" for part in ("report", "value") for change in changes),
        ):
            add_report(site, name)
        for change in changes:
            add_standalone(site, f"alone-{change}")
        add_standalone(site, "arriving", STRANGER)
        first_sync(site)
        assert site.copies().total() == 14
        server.page_size = 3
        server.records["ServiceRequest"]["order"]["meta"]["security"] = RESTRICTED
        server.records["Observation"]["arriving"]["subject"] = ref(f"Patient/{PATIENTS[0]}")
        for type_, pattern in (
            ("DiagnosticReport", "report-{}"),
            ("Observation", "value-{}-0"),
            ("Observation", "alone-{}"),
        ):
            labeled, edited, moved, deleted = (
                server.records[type_][pattern.format(name)] for name in changes
            )
            labeled["meta"]["security"] = RESTRICTED
            edited |= {"valueInteger": 987654} if type_ == "Observation" else {"conclusion": "987654"}
            moved["subject"] = ref(f"Patient/{STRANGER}")
            server.remove(type_, deleted["id"])

        async def scenario():
            await run_pass(site)
            await site.app.verification.confirm_for_command(["result"])
            await site.app.engine.run_until_idle()

        site.run(scenario)
        assert set(site.copies()) == {"kept", "arriving", "report-edited", "value-edited", "alone-edited"}
        copies = [site.portal.doc("results", id_) for id_ in site.portal.live_refs("results")]
        assert sum("987654" in str(copy) for copy in copies) == 3


def test_report_that_changes_after_it_was_listed_keeps_its_new_state(tmp_path):
    with installation(tmp_path, "fhir") as site:
        for name in ("first", "second", "third", "retracted", "replaced"):
            add_report(site, name, values=1)
        first_sync(site)
        server = site.clinic.server
        server.page_size = 3
        reports = server.records["DiagnosticReport"]
        values = server.records["Observation"]

        async def change_and_poll():
            await asyncio.sleep(5)
            site.clinic._put(
                values["replaced-0"] | {"id": "new"},
                reports["replaced"] | {"result": [ref("Observation/new")]},
                reports["retracted"] | {"status": "entered-in-error"},
            )
            await asyncio.sleep(1)
            site.clinic._put(values["retracted-0"] | {"valueInteger": 7})
            server.remove("Observation", "replaced-0")
            await site.app.engine.poll_once()
            await site.app.engine.run_until_idle()
            await asyncio.sleep(5)

        async def respond(request):
            if b"first-0" in (request.body or b"") and "new" not in values:
                await asyncio.create_task(change_and_poll(), context=Context())
            return await site.clinic.transport(request)

        async def scenario():
            await run_pass(site)
            await site.app.engine.run_until_idle()

        site.gateways["emias"]._upstream = respond
        site.run(scenario)
        assert set(site.copies()) == {"first", "second", "third", "replaced"}


def test_check_names_the_number_of_days_that_fits(tmp_path):
    with installation(tmp_path, "fhir") as site:
        for day in range(20):
            add_report(site, f"r{day}", values=25)
            site.loop.jump(86_400)
        first_sync(site)
        site.environ["MEDMOST_AUDIT__VERIFY_SHARE"] = "0.005"
        site.configure_clinic("per_minute = 60")

        def report_for(days):
            site.environ["MEDMOST_AUDIT__RECENT_DAYS"] = str(days)
            return str(site.command("check")[1])

        days = int(re.search(r"audit.recent_days = (\d+)", report_for(30))[1])
        assert "audit.recent_days" in report_for(days + 1)
        assert "audit.recent_days" not in report_for(days)
