"""A database accident at the clinic changes no copy, and its guards end with it (rule: guards-end)."""

from contextlib import asynccontextmanager
from copy import deepcopy
from datetime import UTC, datetime, timedelta

import pytest

from medmost.config.settings import AuditSettings
from medmost.domain.record import Side
from medmost.sync.drift.labels import missing_labels
from medmost.sync.rereads.promises import stated_times
from medmost.sync.rereads.verification import Verification
from support.memory import fhir_clinic as fhir
from support.memory.accidents import LABEL, FileSite, Site
from support.memory.app import mappings
from support.memory.drift import ended, held_fields
from support.memory.patients import records
from support.memory.unannounced_clinic import DAY, WITH_VISITS, sample, stops, synchronized

pytestmark = pytest.mark.slow

AUDIT = AuditSettings()


class FhirSite(Site):
    def add(self, name, label, **members):
        value = fhir.observation(f"{name}-0", valueInteger=1)
        labels = {"meta": {"security": [{"code": label}]}} if label else {}
        report = fhir.report(f"Observation/{name}-0", id=name, conclusion="Норма", **labels | members)
        self.clinic.put(value, report)

    @property
    def rows(self):
        return self.clinic.server.records["DiagnosticReport"]

    def lose(self, field, form="absent", names=None):
        member = {"label": "security", "values": "result", "note": "conclusion"}[field]
        for name in names or self.rows:
            holder = self.rows[name]["meta"] if field == "label" else self.rows[name]
            holder[member] = type(holder.get(member, []))()
            if form == "absent":
                del holder[member]


@asynccontextmanager
async def site_with(folder, labels, system="file"):
    """Yield a site with one result for each label. The results are named N0, V1 and so on."""
    named = {f"{label}{index}": label.strip("-") or None for index, label in enumerate(labels)}
    if system == "file":
        async with synchronized(folder, 0, WITH_VISITS) as world:
            site = FileSite(world.env, world.verification, world.clinic)
            for name, label in named.items():
                site.add(name, label, days=2)
            await site.verify()
            yield site
        return
    clinic = fhir.FhirClinic(per_minute=6_000_000)
    clinic.server.now = datetime.now(UTC) - timedelta(hours=1)
    clinic.put(fhir.patient())
    times = stated_times(fhir.FILE.collections, fhir.FILE, AUDIT)
    async with clinic.synchronized(folder, stated_times=times) as env:
        verification = Verification(env.engine.pollers[Side.EMIAS], fhir.FILE, clinic.system._settings, AUDIT)
        site = FhirSite(env, verification, clinic)
        for name, label in named.items():
            site.add(name, label)
        await env.synchronize()
        yield site


@pytest.mark.parametrize("field", ["label", "values", "note"])
@pytest.mark.parametrize(
    ("system", "form"),
    [("file", "absent"), ("file", "null"), ("file", "empty"), ("fhir", "absent"), ("fhir", "empty")],
)
@pytest.mark.ci_variants(every=4)
async def test_field_that_all_records_lose_and_regain_changes_nothing(tmp_path, system, form, field):
    async with site_with(tmp_path, "NNNNNVVV", system) as site:
        before = site.shown()
        assert len(before) == 5
        for _ in range(2):
            rows = deepcopy(site.rows)
            site.lose(field, form)
            await site.verify()
            assert (site.shown(), len(await held_fields(site.env))) == (before, 1)
            site.rows.update(rows)
            await site.verify()
            assert site.shown() == before
            await site.assert_quiet()


@pytest.mark.parametrize("system", ["file", "fhir"])
@pytest.mark.parametrize(
    ("labels", "lost", "published"),
    [("V", 1, 1), ("VV", 2, 0), ("VVV", 1, 1), ("VVVV", 3, 3), ("VVVVVVVV", 6, 0), ("VVVVVNNN", 5, 0)],
)
@pytest.mark.ci_variants(every=3)
async def test_few_labels_are_removed_and_no_new_record_waits(tmp_path, system, labels, lost, published):
    async with site_with(tmp_path, labels, system) as site:
        site.lose("label", names=list(site.rows)[:lost])
        await site.verify()
        site.add("new", None)
        await site.verify()
        assert "new" in site.names()
        assert sum(name.startswith("V") for name in site.names()) == published
        assert await site.tasks() == ([] if published else [("drift", "critical")])


async def test_results_that_inherit_one_orders_label_are_one_loss(tmp_path):
    async with site_with(tmp_path, "", "fhir") as site:
        order = {"resourceType": "ServiceRequest", "id": "order", "meta": {"security": [{"code": "V"}]}}
        site.clinic.put(order)
        for name in "abcdef":
            site.add(name, None, basedOn=[fhir.ref("ServiceRequest/order")])
        await site.verify()
        assert site.names() == set()
        del site.clinic.server.records["ServiceRequest"]["order"]["meta"]["security"]
        await site.verify()
        assert site.names() == set("abcdef")
        await site.assert_quiet()


@pytest.mark.parametrize("is_renamed", [False, True], ids=["vanished", "renamed"])
async def test_new_records_wait_and_are_read_again_when_labels_return(tmp_path, is_renamed):
    async with site_with(tmp_path, "NNNV") as site:
        rows = deepcopy(site.rows)
        for row in site.rows.values():
            label = row.pop(LABEL)
            row.update({"confidentiality": label} if is_renamed else {})
        await site.verify()
        site.add("secret", None, days=1)
        site.add("plain", None, days=1)
        site.add("labeled", "N")
        await site.verify()
        assert site.names() == {"N0", "N1", "N2", "labeled"}
        assert ("labels", "critical") in await site.tasks()
        site.rows.update(rows)
        site.rows["secret"][LABEL] = "V"
        site.clinic.unlisted.add("/results/secret")
        await site.verify()
        assert site.names() == {"N0", "N1", "N2", "labeled", "plain"}
        await site.assert_quiet()


@pytest.mark.parametrize("system", ["file", "fhir"])
@pytest.mark.parametrize(("labels", "waits"), [("NNN", True), ("NNNVV", True), ("NNVV", False)])
async def test_three_unrestricted_labels_make_new_results_wait(tmp_path, system, labels, waits):
    async with site_with(tmp_path, labels, system) as site:
        rows = deepcopy(site.rows)
        site.lose("label")
        await site.verify()
        site.add("new", None)
        await site.verify()
        assert ("new" not in site.names()) is waits
        site.rows.update(rows)
        await site.verify()
        assert "new" in site.names()
        await site.assert_quiet()


@pytest.mark.parametrize("is_announced", [False, True])
async def test_earlier_releases_excuse_no_accident(tmp_path, is_announced):
    async with site_with(tmp_path, "V" * 17) as site:
        names = list(site.rows)
        for start in (0, 3, 6):
            site.lose("label", names=names[start : start + 3])
            for name in names[start : start + 3] if is_announced else ():
                site.add(name, None)
            await site.verify()
        site.lose("label", names=names[9:15])
        await site.verify()
        assert site.names() == set(names[:9])


@pytest.mark.parametrize("field", ["label", "values"])
@pytest.mark.parametrize("first", ["recent", "all"])
async def test_many_new_results_do_not_vouch_for_a_lost_field(tmp_path, field, first):
    async with site_with(tmp_path, "") as site:
        for index in range(6):
            site.add(f"old{index}", "V" if field == "label" else None, days=60 if index else 2)
        await site.verify()
        before = site.shown()
        site.lose(field)
        site.env.context.clock.skipped_seconds += DAY
        for index in range(9):
            site.add(f"new{index}", "V")
        await site.env.engine.poll_once()
        await site.verification.run_due(first)
        site.add("notified", "V")
        await site.env.engine.pollers[Side.EMIAS].read_records([("result", "notified")])
        await site.env.synchronize()
        await site.verify()
        assert (site.shown(), len(await held_fields(site.env))) == (before, 1)


@pytest.mark.parametrize("field", ["label", "values"])
async def test_hold_lasts_while_only_recent_records_are_restored(tmp_path, field):
    async with site_with(tmp_path, "NNNV") as site:
        recent = deepcopy(site.rows)
        for index, label in enumerate("NNVV"):
            site.add(f"old{index}", label, days=60)
        await site.verify()
        before = site.shown()
        site.lose(field)
        await site.verify()
        site.rows.update(recent)
        site.env.context.clock.skipped_seconds += 3600
        await site.verification.run_due("recent")
        await site.verify()
        assert (site.shown(), len(await held_fields(site.env))) == (before, 1)


@pytest.mark.parametrize(("field", "edited", "holds"), [("label", 3, 0), ("label", 4, 1), ("note", 4, 0)])
async def test_values_that_staff_clear_during_a_hold_do_not_prolong_it(tmp_path, field, edited, holds):
    async with site_with(tmp_path, ("V" if field == "label" else "N") * 8) as site:
        rows = list(deepcopy(site.rows).items())
        site.lose(field)
        await site.verify()
        for name, _ in rows[:edited]:
            site.rows[name]["saved"] = datetime.fromtimestamp(site.env.context.clock.now(), UTC).isoformat()
        site.rows.update(rows[edited:])
        await site.verify()
        assert len(await held_fields(site.env)) == holds


@pytest.mark.parametrize("change", ["renamed", "dropped"])
async def test_hold_lasts_while_every_saved_record_loses_the_field(tmp_path, change):
    async with site_with(tmp_path, "N" * 12) as site:
        before = site.shown()
        for name in list(site.rows)[:8]:
            row = site.rows[name]
            label = row.pop(LABEL)
            row.update({"confidentiality": label} if change == "renamed" else {})
            site.env.context.clock.skipped_seconds += 60
            row["saved"] = datetime.fromtimestamp(site.env.context.clock.now(), UTC).isoformat()
            await site.env.synchronize()
        await site.verify()
        assert (site.shown().keys(), len(await held_fields(site.env))) == (before.keys(), 1)


async def test_notes_that_only_the_oldest_records_lose_are_cleared(tmp_path):
    async with site_with(tmp_path, "-" * 8) as site:
        site.env.context.clock.skipped_seconds += DAY
        site.lose("note", names=list(site.rows)[:4])
        await site.verify()
        assert sum("исправлен" in doc["Заключение"] for doc in site.shown().values()) == 4
        await site.assert_quiet()


async def test_unrestricted_labels_that_only_some_records_lose_make_nothing_wait(tmp_path):
    async with site_with(tmp_path, "NNNNNNNN") as site:
        site.lose("label", names=list(site.rows)[:5])
        await site.verify()
        site.add("new", None)
        await site.env.synchronize()
        assert "new" in site.names()


async def test_accepted_loss_of_labels_is_not_held_again(tmp_path):
    async with site_with(tmp_path, "N" * 26 + "V" * 5) as site:
        site.lose("label")
        await site.verify()
        site.add("new", None)
        await site.env.synchronize()
        assert len(site.names()) == 26
        await ended(site.env)
        await site.verify()
        assert len(site.names()) == 32
        await site.assert_quiet()


async def test_accepted_releases_do_not_cover_a_later_loss_of_labels(tmp_path):
    async with site_with(tmp_path, "V" * 8) as site:
        released = list(site.rows)[:4]
        site.lose("label", names=released)
        await site.verify()
        await ended(site.env)
        site.lose("label")
        await site.verify()
        assert site.names() == set(released)


async def test_booking_needs_no_label_but_a_new_visit_of_the_clinic_waits(tmp_path):
    def times(day):
        return {"start": f"2030-03-1{day}T10:00:00+03:00", "end": f"2030-03-1{day}T10:15:00+03:00"}

    def visit(day, **members):
        return fhir.appointment(id=f"a{day}", slot=[fhir.ref(f"Slot/s{day}")], **times(day), **members)

    async with site_with(tmp_path, "", "fhir") as site:
        site.clinic.put(*fhir.directory(), *(fhir.slot(id=f"s{day}", **times(day)) for day in range(5)))
        site.clinic.put(*(visit(day, meta={"security": [{"code": "N"}]}) for day in range(3)))
        await site.verify()
        visits = site.clinic.server.records["Appointment"]
        for row in visits.values():
            del row["meta"]["security"]
        await site.verify()
        site.clinic.put(visit(3))
        booking = records(site.env, Side.GOSUSLUGI, "visit")[0]
        booking |= {"starts_at": times(4)["start"], "ends_at": times(4)["end"], "access_label": None}
        site.env.gosuslugi.put("visit", mappings()["visit"].write(Side.GOSUSLUGI, booking, None))
        await site.verify()
        assert (len(visits), len(site.shown("visit"))) == (5, 4)

        def count_awaiting_labels(tx):
            ids = [id_ for (id_,) in tx.execute("SELECT id FROM pair WHERE kind = 'visit'")]
            rows = site.env.context.load_pairs(tx, ids).values()
            return sum(bool(missing_labels(site.env.context, row.pair)) for row in rows)

        assert await site.env.database.read(count_awaiting_labels) == 1


async def test_restriction_without_a_link_survives_the_loss_and_a_new_link(tmp_path):
    number = "7756410834123467"
    async with site_with(tmp_path, "VVVV") as site:
        other = {"policyNumber": number, "snils": None, "lastName": "Другая", "birthDate": "1950-01-02"}
        site.clinic.add("patients", "2", sample("policy") | other, days=0)
        site.add("secret", "V", policyNumber=number)
        site.add("plain", None, policyNumber=number)
        await site.verify()
        site.lose("label")
        await site.verify()
        await site.env.link(number)
        await site.verify()
        assert site.names() == {"plain"}


@pytest.mark.parametrize("field", ["values", "note"])
async def test_result_from_after_the_accident_is_no_evidence_and_gets_no_mark(tmp_path, field):
    async with site_with(tmp_path, "------") as site:
        before = site.shown()
        rows = deepcopy(site.rows)
        site.lose(field, "empty")
        site.add("early", None)
        await site.env.synchronize()
        await site.verify()
        assert before.items() <= site.shown().items()
        site.add("late", None)
        await site.verify()
        site.rows.update(rows)
        await site.verify()
        contents = {(str(doc["Показатели"]), doc["Заключение"]) for doc in site.shown().values()}
        assert (len(site.shown()), len(contents)) == (8, 1)
        await site.assert_quiet()


async def test_hold_lasts_while_half_of_the_values_are_back(tmp_path):
    async with site_with(tmp_path, "-" * 8) as site:
        before = site.shown()
        rows = deepcopy(site.rows)
        site.lose("values", "empty")
        await site.verify()
        site.rows.update(list(rows.items())[:4])
        await site.verify()
        await site.verify()
        assert (site.shown(), len(await held_fields(site.env))) == (before, 1)


@pytest.mark.parametrize(("returned", "is_over"), [(8, True), (7, True), (4, False), (0, False)])
async def test_stop_ends_when_its_records_have_returned(tmp_path, returned, is_over):
    async with site_with(tmp_path, "-" * 8) as site:
        rows = list(site.rows.items())
        site.rows.clear()
        await site.verify()
        assert (len(site.shown()), await stops(site)) == (8, ["MM-BRAKE-DELETES"])
        site.rows.update(rows[:returned])
        await site.verify()
        assert (len(site.shown()), bool(await stops(site))) == (returned if is_over else 8, not is_over)


async def test_stop_stays_if_a_few_returns_only_bring_it_below_its_limit(tmp_path):
    async with site_with(tmp_path, "-" * 24) as site:
        rows = [site.rows.popitem() for _ in range(22)]
        await site.verify()
        site.rows.update(rows[:3])
        await site.verify()
        assert (len(site.shown()), await stops(site)) == (24, ["MM-BRAKE-DELETES"])
