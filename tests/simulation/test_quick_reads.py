"""Quick reads (`poll.quick`) with the production connectors, in virtual time."""

import asyncio
import re
import time
from collections import Counter
from contextlib import contextmanager
from itertools import groupby

import pytest

from medmost.domain.record import Side
from medmost.domain.values.maintenance_windows import parse
from medmost.store import settings
from medmost.store.controls import stages
from medmost.store.records.reads import cursors
from medmost.systems.http.limits import is_quick_read
from simulation import documents
from simulation.lasting_gateway import Condition
from simulation.lasting_installation import PATIENTS, installation
from simulation.system_model import EPOCH
from support.memory import fhir_clinic

SUBJECT = fhir_clinic.ref(f"Patient/{PATIENTS[0]}")


class Traffic:
    """The requests that reach the clinic. `reject` can return a status for a request."""

    def __init__(self, site):
        self._loop = site.loop
        self.quick = []  # the time and URL of each request of a quick read
        self.reject = lambda _: None
        site.gateways["emias"].rule = self._record

    def _record(self, request):
        if is_quick_read():
            self.quick.append((self._loop.now, request.url))
        return self.reject(request)

    async def during(self, seconds):
        """Return the URLs that quick reads request in the next seconds."""
        self.quick.clear()
        await asyncio.sleep(seconds)
        return [url for _, url in self.quick]


@contextmanager
def quick_site(directory, clinic="fhir"):
    with installation(directory, clinic) as site:
        site.loop.jump(7200)
        site.use_quick_reads()
        site.traffic = Traffic(site)
        yield site


def serve(site, scenario):
    """Run a scenario after the first polling cycles. The next ones start about 280 seconds later."""

    async def after_startup():
        await asyncio.sleep(20)
        return await scenario()

    return site.run(after_startup, as_service=True)


def outcomes(site, kind):
    text = site.app.metrics.render().decode()
    found = re.findall(rf'medmost_quick_reads_total{{kind="{kind}",outcome="(\w+)"}} (\d+)', text)
    return Counter({outcome: int(count) for outcome, count in found})


def of_results(urls):
    return [url for url in urls if "/results?" in url or "/DiagnosticReport?" in url]


def test_new_corrected_and_deleted_reports_arrive_within_seconds(tmp_path):
    with quick_site(tmp_path) as site:
        server = site.clinic.server

        async def scenario():
            idle = await site.traffic.during(60)
            assert 120 <= len(idle) <= 144
            types = [type_ for type_, _ in groupby(re.search(r"/([A-Z]\w+)", url)[1] for url in idle)]
            assert types[types.index("Coverage") :][:3] == ["Coverage", "Patient", "Appointment"]
            name = site.add_result()
            await site.until_copied([name], 7)
            site.clinic._put(server.records["DiagnosticReport"][name] | {"code": {"text": "corrected"}})
            await site.until_copied(["corrected"], 7)
            server.remove("DiagnosticReport", name)
            await site.until(lambda: not site.copies(), 7)
            assert set(outcomes(site, "result")) <= {"done", "skipped"}

        serve(site, scenario)
        assert not site.notifications


def test_there_are_no_quick_reads_by_default(tmp_path):
    with quick_site(tmp_path, "file") as site:
        del site.environ["MEDMOST_POLL__QUICK"]
        assert not serve(site, lambda: site.traffic.during(30))


def test_quick_read_leaves_the_cycle_state_and_the_cycle_finds_a_late_commit(tmp_path):
    with quick_site(tmp_path, "file") as site:
        query = "SELECT position, started_at, finished_at, listed_until FROM cursor"

        async def scenario():
            before = await site.app.database.read(lambda tx: tx.execute(query).fetchall())
            late = site.add_result()
            site.clinic.system.age("results", site.clinic.system.live_refs("results")[0], 60)
            await site.until_copied([site.add_result()], 7)
            assert await site.app.database.read(lambda tx: tx.execute(query).fetchall()) == before
            assert late not in site.copies()
            await site.until_copied([late], 330)

        serve(site, scenario)


def test_reports_that_precede_their_observations_notify_nobody(tmp_path):
    with quick_site(tmp_path) as site:
        names = [f"early{number}" for number in range(12)]

        def put_report(name, *values):
            references = [f"Observation/{value}" for value in values]
            site.clinic._put(fhir_clinic.report(*references, id=name, subject=SUBJECT, code={"text": name}))

        async def scenario():
            delivered = site.add_result()
            await site.until_copied([delivered], 7)
            put_report(delivered, f"{delivered}-0", "added")
            for name in names:
                put_report(name, name)
            await asyncio.sleep(70)
            assert site.copies() == Counter([delivered])
            assert (await site.operate("status"))[1]["kinds"]["result"]["invalid"] == 0
            for name in (*names, "added"):
                site.clinic._put(fhir_clinic.observation(name, subject=SUBJECT, valueString="4,1"))
            await site.until_copied(names, 7)
            put_report("broken", "never")
            await asyncio.sleep(330)
            assert (await site.operate("status"))[1]["kinds"]["result"]["invalid"] == 1

        serve(site, scenario)
        assert not site.notifications


def test_burst_of_values_delays_no_report_and_the_cycle_finds_an_omitted_value(tmp_path):
    with quick_site(tmp_path) as site:
        site.clinic.server.lists_updates = True

        def shows(value):
            return any(
                value in str(site.portal.doc("results", ref)) for ref in site.portal.live_refs("results")
            )

        async def scenario():
            earlier = site.add_result()
            await site.until_copied([earlier], 7)
            site.clinic._put(fhir_clinic.observation(f"{earlier}-0", subject=SUBJECT, valueString="5,25"))
            await site.until(lambda: shows("5,25"), 7)
            names = [site.add_result() for _ in range(150)]
            site.clinic._put(fhir_clinic.observation(f"{earlier}-0", subject=SUBJECT, valueString="6,75"))
            urls = await site.traffic.during(30)
            assert site.copies().keys() >= set(names)
            assert sum("/Observation?_lastUpdated" in url for url in urls) <= 24
            await site.until(lambda: shows("6,75"), 330)

        serve(site, scenario)
        assert not site.notifications


@pytest.mark.parametrize("earlier_reports", [0, 25])
def test_value_of_a_restricted_panel_is_never_shown(tmp_path, earlier_reports):
    with quick_site(tmp_path) as site:
        label = fhir_clinic.coded("R", "http://terminology.hl7.org/CodeSystem/v3-Confidentiality")["coding"]
        panel = {"id": "panel", "hasMember": [fhir_clinic.ref("Observation/o")], "meta": {"security": label}}
        written = []
        site.portal.on_effect = lambda _, effect, __: written.append(str(effect.after))

        async def scenario():
            for number in range(earlier_reports):
                site.clinic.add_result(f"earlier{number}", PATIENTS[1])
            site.loop.jump(1)
            site.clinic._put(
                fhir_clinic.observation(subject=SUBJECT, valueString="9,75"),
                fhir_clinic.observation(subject=SUBJECT) | panel,
                fhir_clinic.report("Observation/o", subject=SUBJECT),
            )
            await site.until_copied([site.add_result()], 30)
            await asyncio.sleep(10)

        serve(site, scenario)
        assert written
        assert not any("9,75" in doc for doc in written)


@pytest.mark.parametrize("history_has_versions", [True, False])
def test_burst_hides_no_restricted_panel_whose_members_are_identifiers(tmp_path, history_has_versions):
    with quick_site(tmp_path) as site:
        site.clinic.server.lists_updates = history_has_versions
        label = fhir_clinic.coded("R", "http://terminology.hl7.org/CodeSystem/v3-Confidentiality")["coding"]
        identifier = {"system": "urn:example:values", "value": "17"}
        panel = {"id": "panel", "hasMember": [{"identifier": identifier}], "meta": {"security": label}}

        def store_values(prefix):
            for number in range(200):
                site.clinic._put(fhir_clinic.observation(f"{prefix}{number}", subject=SUBJECT))
            site.loop.jump(1)

        async def scenario():
            store_values("earlier")
            site.clinic._put(
                fhir_clinic.observation(subject=SUBJECT, valueString="9,75", identifier=[identifier]),
                fhir_clinic.observation(subject=SUBJECT) | panel,
                fhir_clinic.report("Observation/o", subject=SUBJECT),
            )
            site.loop.jump(1)
            store_values("later")
            await site.until_copied([site.add_result()], 30)
            await asyncio.sleep(60)
            shown = [site.portal.doc("results", ref) for ref in site.portal.live_refs("results")]
            assert "9,75" not in str(shown)

        serve(site, scenario)


def test_gradual_mass_deletion_is_stopped(tmp_path):
    with quick_site(tmp_path) as site:
        names = [site.add_result() for _ in range(60)]

        async def scenario():
            await site.until_copied(names, 60)
            for name in names:
                site.clinic.server.remove("DiagnosticReport", name)
                await asyncio.sleep(1)
            await asyncio.sleep(20)

        serve(site, scenario)
        assert site.copies().total() >= 36
        assert [note.code for note in site.notifications] == ["MM-NTF-BRAKE"]


def test_error_pauses_one_list_for_a_minute_and_failed_policies_pause_all(tmp_path):
    with quick_site(tmp_path, "file") as site:
        traffic = site.traffic

        async def scenario():
            traffic.reject = lambda request: 500 if of_results([request.url]) else None
            name = site.add_result()
            urls = await traffic.during(55)
            assert (len(of_results(urls)), outcomes(site, "result")["failed"]) == (1, 1)
            assert len(urls) >= 20
            traffic.reject = lambda _: None
            await site.until_copied([name], 20)
            traffic.reject = lambda request: 500 if is_quick_read() and "/policies" in request.url else None
            await asyncio.sleep(6)
            assert not await traffic.during(50)

        serve(site, scenario)
        assert not site.notifications


def test_list_that_is_far_behind_waits_for_its_cycle(tmp_path):
    with quick_site(tmp_path, "file") as site:
        site.environ |= {"MEDMOST_POLL__MIN": "900"}
        traffic = site.traffic

        async def scenario():
            traffic.reject = lambda request: 500 if of_results([request.url]) else None
            await asyncio.sleep(400)
            traffic.reject = lambda _: None
            assert not of_results(await traffic.during(120))
            await site.operate("sync")
            assert of_results(await traffic.during(10))

        serve(site, scenario)


def test_cycle_cancels_a_quick_read_and_a_failed_cycle_suspends_them(tmp_path):
    with quick_site(tmp_path, "file") as site:
        traffic = site.traffic
        gateway = site.gateways["emias"]

        async def scenario():
            gateway.apply(Condition(list_seconds=15))
            traffic.quick.clear()
            await site.until(lambda: of_results(url for _, url in traffic.quick), 60)
            gateway.apply(Condition())
            started_at = site.loop.now
            await site.app.engine.poll_once(["result"])
            assert site.loop.now - started_at < 1
            traffic.reject = lambda request: 500 if of_results([request.url]) else None
            await site.app.engine.poll_once(["result"])
            traffic.reject = lambda _: None
            urls = await traffic.during(70)
            assert urls
            assert not of_results(urls)

        serve(site, scenario)


@pytest.mark.parametrize("obstacle", ["pause", "maintenance", "outage", "stopped", "rewind", "lease"])
@pytest.mark.ci_variants(every=2)
def test_no_quick_read_of_results_during(tmp_path, obstacle):
    with quick_site(tmp_path, "file") as site:

        async def scenario():
            app = site.app
            assert of_results(await site.traffic.during(6))
            if obstacle == "pause":
                await app.database.write(lambda tx: settings.pause_system(tx, "gosuslugi", True))
            elif obstacle == "maintenance":
                app.context.limits.windows = {Side.EMIAS: (parse("daily 00:00-23:59"),)}
            elif obstacle == "outage":
                site.traffic.reject = lambda _: 502
                await site.until(lambda: not app.engine.reachable[Side.EMIAS], 30)
            elif obstacle == "stopped":
                await app.database.write(lambda tx: stages.set_stage(tx, "result", "stopped"))
            elif obstacle == "rewind":
                await app.database.write(lambda tx: cursors.rewind_kind(tx, "result"))
            else:
                take = "UPDATE lease SET holder = 'other', until = ?, token = 99 WHERE name = ?"
                await app.database.write(
                    lambda tx: tx.execute(take, (time.time() + 200, "poll.emias.result"))
                )
            await asyncio.sleep(6)
            urls = await site.traffic.during(80)
            assert not of_results(urls)
            assert bool(urls) == (obstacle in ("stopped", "rewind", "lease"))

        serve(site, scenario)


def test_clock_that_is_set_back_delays_no_quick_read(tmp_path):
    with quick_site(tmp_path, "file") as site:

        async def scenario():
            now = site.app.context.clock.now
            site.app.context.clock.now = lambda: now() - 3600
            await asyncio.sleep(20)
            await site.until_copied([site.add_result()], 7)

        serve(site, scenario)


def test_changed_cards_are_listed_with_the_full_overlap_before_a_card_names_a_patient(tmp_path):
    with quick_site(tmp_path, "file") as site:
        file = tmp_path / "systems/silent.yaml"
        reference = "  result:\n    ids:\n      patient: {id: cardId, of: policies, shows: id}\n"
        file.write_text(file.read_text().replace("kinds:\n", "kinds:\n" + reference))
        clinic = site.clinic.system

        async def scenario():
            values = {"title": "t", "conclusion": "норма"}
            result = documents.new_document("emias", "results", PATIENTS[0], "t", values)
            clinic.user_create("results", result | {"cardId": clinic.live_refs("policies")[0]})
            await asyncio.sleep(20)
            clinic.user_create("results", result | {"cardId": clinic.live_refs("policies")[0]})
            clinic.list_requests.clear()
            await asyncio.sleep(6)
            return [request for request in clinic.list_requests if request.collection == "policies"]

        requests = serve(site, scenario)
        ages = sorted(EPOCH + request.at - request.since for request in requests)
        assert ages[0] < 20
        assert ages[-1] > 1800


def test_list_that_is_filtered_by_day_is_left_to_polling_and_reported(tmp_path):
    with quick_site(tmp_path, "file") as site:
        clinic = site.clinic.system
        rows = clinic._rows
        site.add_result()
        site.loop.jump(3600)
        clinic._rows = lambda collection, since, after: rows(
            collection, since and since - 86_400 * (collection == "results"), after
        )

        async def scenario():
            urls = await site.traffic.during(60)
            assert urls
            assert not of_results(urls)
            assert outcomes(site, "result")["coarse_filter"]

        serve(site, scenario)
        used, unused = quick_findings(site)
        assert "about 24 requests per minute" in used["en"]
        assert "no quick reads, because the list returns records from before" in unused["en"]


def quick_findings(site):
    findings = site.command("check")[1]["findings"]
    return [finding for finding in findings if finding["code"] == "MM-CHECK-QUICK"]


@pytest.mark.parametrize(
    ("clinic", "per_minute", "severity", "text"),
    [
        ("fhir", 600, "ok", "every 5 s take about 144 requests per minute"),
        ("fhir", 100, "warning", "leaves them 30, so they are less frequent"),
        ("emias", 600, "warning", "no quick reads, because the system sends webhooks"),
    ],
)
def test_check_states_the_cost_or_the_reason(tmp_path, clinic, per_minute, severity, text):
    with quick_site(tmp_path, clinic) as site:
        site.configure_clinic(f"per_minute = {per_minute}")
        (finding,) = quick_findings(site)
        assert finding["severity"] == severity
        assert text in finding["en"]


def test_reads_that_find_changes_may_exceed_their_own_share(tmp_path):
    with quick_site(tmp_path) as site:
        site.configure_clinic("per_minute = 400")

        async def scenario():
            site.traffic.quick.clear()
            for _ in range(15):
                site.add_result()
                await asyncio.sleep(3)
            assert 160 < len(site.traffic.quick) <= 220

        serve(site, scenario)


def test_low_rate_limit_makes_quick_reads_rarer_and_delays_no_booking(tmp_path):
    with quick_site(tmp_path) as site:
        site.configure_clinic("per_minute = 100")
        site.gateways["emias"].apply(Condition(per_minute=100))

        async def scenario():
            await asyncio.sleep(100)
            assert 40 <= len(await site.traffic.during(120)) <= 2 * (30 + 11)
            assert outcomes(site, "result")["no_capacity"]
            booking = site.add_booking()
            site.app.engine.poll_now(Side.GOSUSLUGI)
            await site.until_copied([booking], 4)

        serve(site, scenario)
        assert 429 not in site.gateways["emias"].statuses


@pytest.mark.parametrize("condition", [Condition(per_minute=60), Condition(per_second=5, burst=5)])
def test_quick_reads_adapt_to_a_limit_that_is_not_configured(tmp_path, condition):
    with quick_site(tmp_path) as site:
        gateway = site.gateways["emias"]

        async def scenario():
            gateway.apply(condition)
            await site.until(lambda: gateway.statuses[429], 120)
            await asyncio.sleep(1)
            assert not await site.traffic.during(55)
            await asyncio.sleep(5)
            gateway.statuses.clear()
            await site.until_copied([site.add_result()], 120)
            assert await site.traffic.during(70)
            assert not gateway.statuses[429]

        serve(site, scenario)
