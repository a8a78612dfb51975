"""`check` says whether a citizen can book and whether a result can be sent, in few warnings."""

from types import SimpleNamespace

import pytest
from msgspec import to_builtins
from msgspec.structs import replace

from medmost.auth import store as accounts
from medmost.config.settings import AuditSettings
from medmost.config.system_files import with_channels
from medmost.domain.record import Side
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.documents import wrong_units
from medmost.features.setup.checks.bookable import check_booking
from medmost.features.setup.checks.cli import print_findings
from medmost.features.setup.checks.connectivity import check
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.features.setup.checks.merging import merge_warnings
from medmost.features.setup.checks.report import write_check_report
from medmost.features.setup.checks.schemas import CheckedSystems
from medmost.features.setup.checks.sendable import check_sending
from medmost.features.setup.checks.unnoticed_service import check_unnoticed
from medmost.operations.rights import Right
from medmost.operations.viewer import Viewer, viewed_by
from medmost.store import settings
from medmost.store.controls import stages
from medmost.systems.settings import FerSettings, RemdSettings
from support.documents import clinic as documents
from support.fakes.fer_hub import CHANNELS, CLINIC, booking_env, record
from support.fakes.remd import Register
from support.memory import fhir_clinic as fhir
from support.memory import unannounced_clinic

pytestmark = pytest.mark.slow


def app_of(env, folder, channels=CHANNELS, forward=""):
    gosuslugi = SimpleNamespace(remd=RemdSettings(), fer=FerSettings(forward=forward), channels=channels)
    config = SimpleNamespace(folder=folder, systems=SimpleNamespace(gosuslugi=gosuslugi))
    drafts = documents.DRAFTS.get(env.engine)
    return SimpleNamespace(context=env.context, database=env.database, config=config, drafts=drafts)


async def test_printed_lines_make_the_other_schedules_bookable(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("MEDMOST_LANG", "en")
    async with booking_env(tmp_path) as (env, _):
        (healthy,) = await check_booking(app_of(env, tmp_path))
        assert (healthy.severity, healthy.en) == ("ok", "schedules that FER is offered: 1 of 1")
        usual = {"organization_oid": CLINIC, "from_date": None, "to_date": None}
        for number, fields in enumerate(
            (
                {"speciality_code": 7001, "speciality_name": "Флеболог, хирург"},
                {"self_booking": False},
                {"speciality_code": None, "speciality_name": None},
            )
        ):
            env.emias.put("schedule", record("schedule", schedule_id=f"s{number}", **usual | fields))
        await env.synchronize()
        (finding,) = await check_booking(app_of(env, tmp_path))
        assert finding.severity == "warning"
        for part in ("1 of 4", "list the specialty: 1", "no specialty is stated: 1", "or held: 1"):
            assert part in finding.en
        print_findings(CheckedSystems(True, [finding]))
        assert '\n,,7001,"Флеболог, хирург",,,\n' in capsys.readouterr().out

        table = tmp_path / "kinds" / "crosswalks" / "post.csv"
        table.parent.mkdir(parents=True)
        table.write_text("\n".join(finding.lines).replace(",,7001", "122,122,7001"), encoding="utf-8")
        posts = load_posts(tmp_path / "kinds")
        assert (posts.id_of("602"), posts.id_of("7001"), posts.offers_official) == ("110", "122", True)
        (finding,) = await check_booking(app_of(env, tmp_path))
        assert ("2 of 4" in finding.en, finding.lines) == (True, [])

        table.write_text("emias,code,gosuslugi\n602,110,110\n", encoding="utf-8")
        assert (await check_booking(app_of(env, tmp_path)))[0].lines == ["7001,,"]


async def test_schedules_without_a_free_slot_are_a_warning(tmp_path):
    async with booking_env(tmp_path, hours=0) as (env, _):
        (finding,) = await check_booking(app_of(env, tmp_path))
    assert (finding.severity, finding.en.startswith("no citizen can book")) == ("warning", True)


@pytest.mark.parametrize(
    ("stage", "forward", "severities"),
    [
        ("double-entry", "", ["warning"]),
        ("stopped", "", ["warning"]),
        ("observe", "", ["ok"]),
        ("double-entry", "http://127.0.0.1/fer", []),
    ],
)
async def test_stage_that_stops_booking_is_reported(tmp_path, stage, forward, severities):
    async with booking_env(tmp_path) as (env, _):
        await env.database.write(lambda tx: stages.set_stage(tx, "visit", stage))
        findings = await check_booking(app_of(env, tmp_path, forward=forward))
    assert [finding.severity for finding in findings[1:]] == severities


async def test_incomplete_documents_and_doctors_without_an_account_are_counted(tmp_path):
    async with documents.clinic(tmp_path, remd=Register().at(tmp_path)) as env:
        env.emias.put("result", documents.record("result", document_id="LAB-1"))
        env.emias.put("result", documents.record("result", document_id="LAB-2", doctor_snils=None))
        await documents.deliver(env)
        app = app_of(env, tmp_path, documents.CHANNELS)
        await env.database.write(lambda tx: settings.delete(tx, wrong_units.SETTING))  # as after an upgrade
        results, vaccinations, doctors = await check_sending(app)
        assert await env.database.read(lambda tx: settings.setting(tx, wrong_units.SETTING)) is None
        assert [results.severity, vaccinations.severity, doctors.severity] == ["warning"] * 3
        assert vaccinations.en.endswith("the documents are not checked")
        assert "1 of the latest 2" in results.en
        assert "SNILS" in results.en
        assert doctors.en.endswith(": 1")

        snils = env.context.cipher.encrypt("account", "vera", None, documents.DOCTOR.encode())
        account = accounts.UserAccount(
            name="vera", role="doctor", password="", created_at=0.0, created_by="", snils=snils
        )
        snils = env.context.cipher.encrypt("account", "former", None, documents.DOCTOR.encode())
        disabled = replace(account, name="former", disabled_at=1.0, snils=snils)
        await env.database.write(lambda tx: accounts.add(tx, disabled))
        assert (await check_sending(app))[-1].severity == "warning"
        await env.database.write(lambda tx: accounts.add(tx, account))
        assert (await check_sending(app))[-1].severity == "ok"


async def test_doctor_without_an_account_is_counted_before_going_live(tmp_path):
    async with documents.clinic(tmp_path, remd=Register().at(tmp_path)) as env:
        app = app_of(env, tmp_path, documents.CHANNELS)
        await env.database.write(lambda tx: stages.set_stage(tx, "result", "observe"))
        env.emias.put("result", documents.record("result", document_id="LAB-0", status="preliminary"))
        await documents.deliver(env)
        assert (await check_sending(app))[-1].severity == "ok"
        env.emias.put("result", documents.record("result", document_id="LAB-1"))
        await documents.deliver(env)
        assert await documents.waiting(env) == []
        doctors = (await check_sending(app))[-1]
        assert doctors.en.endswith(": 1")
        assert doctors.todo_en.startswith("run medmost user add")  # `documents list` is still empty

        await env.database.write(lambda tx: stages.set_stage(tx, "result", "full"))
        await documents.restart(env, tmp_path, remd=Register().at(tmp_path))
        assert (await check_sending(app))[-1].en.endswith(": 1")


async def test_only_a_checked_document_passes_and_own_codes_get_their_lines(tmp_path):
    async with documents.clinic(tmp_path, remd=Register().at(tmp_path)) as env:
        app = app_of(env, tmp_path, documents.CHANNELS)
        assert (await check_sending(app))[0].severity == "warning"
        env.emias.put("result", documents.record("result", document_id="LAB-1"))
        await documents.deliver(env)
        assert (await check_sending(app))[0].severity == "ok"
        rows = [{"code": "HGB", "name": "Гемоглобин", "value": "131"}]
        env.emias.put("result", documents.record("result", document_id="LAB-2", observations=rows))
        await documents.deliver(env)
        with viewed_by(Viewer("anna", frozenset({Right.STATE}))):
            assert (await check_sending(app))[0].lines == []
        with viewed_by(Viewer("operator")):
            results = (await check_sending(app))[0]
    assert (results.severity, results.lines[1:]) == ("warning", ['"HGB" = ""  # Гемоглобин'])
    assert "medmost documents check" in str(to_builtins(results))
    write_check_report({"findings": [to_builtins(results)]}, {}, tmp_path / "report.json", "en")
    assert "HGB" not in (tmp_path / "report.json").read_text("utf-8")


async def test_final_result_without_a_category_is_counted_as_incomplete(tmp_path):
    async with documents.clinic(tmp_path, remd=Register().at(tmp_path)) as env:
        for status in ("final", "preliminary"):
            env.emias.put(
                "result", documents.record("result", document_id=status, status=status, category=None)
            )
        await documents.deliver(env)
        results = (await check_sending(app_of(env, tmp_path, documents.CHANNELS)))[0]
    assert results.severity == "warning"
    assert "0 of the latest 1; missing data: 1; Category: the value is missing" in results.en


@pytest.mark.parametrize(("channel", "severity"), [("none", "ok"), ("remd", "problem")])
async def test_invalid_records_that_are_never_sent_are_no_warning(channel, severity):
    clinic = fhir.FhirClinic(
        fhir.patient(identifier=[]), *fhir.directory(), fhir.immunization(occurrenceDateTime="2999-01-01")
    )
    mappings = with_channels(fhir.MAPPINGS, {"policy": "none", "vaccination": channel})
    findings = (await check(mappings, {Side.EMIAS: clinic.system})).findings
    samples = {finding.kind: finding.severity for finding in findings if finding.code == "MM-CHECK-SAMPLE"}
    assert (samples["vaccination"], samples["policy"]) == (severity, "problem")


@pytest.mark.parametrize(
    ("channels", "pending", "severity"), [(CHANNELS, 1, "ok"), (CHANNELS, 2, "problem"), ({}, 1, "warning")]
)
async def test_few_invalid_visits_are_no_warning_with_fer(channels, pending, severity):
    visits = [fhir.appointment(id=f"a{n}", status="pending" if n < pending else "booked") for n in range(3)]
    clinic = fhir.FhirClinic(fhir.patient(), *fhir.directory(), fhir.slot(), *visits)
    findings = (await check(with_channels(fhir.MAPPINGS, channels), {Side.EMIAS: clinic.system})).findings
    samples = {finding.kind: finding.severity for finding in findings if finding.code == "MM-CHECK-SAMPLE"}
    assert samples["visit"] == severity


async def test_one_invalid_policy_is_a_warning_without_a_channel():
    clinic = fhir.FhirClinic(fhir.patient(), fhir.patient("invalid", identifier=[]))
    findings = (
        await check(with_channels(fhir.MAPPINGS, {"policy": "none"}), {Side.EMIAS: clinic.system})
    ).findings
    samples = {finding.kind: finding.severity for finding in findings if finding.code == "MM-CHECK-SAMPLE"}
    assert samples["policy"] == "warning"


async def test_unused_fhir_fields_are_no_warning_and_one_cause_is_one(monkeypatch):
    card = fhir.patient()  # without a SNILS
    clinic = fhir.FhirClinic(card, *fhir.directory(), fhir.slot(), fhir.report(), fhir.immunization())

    async def hides_deletes(_kind):
        return False

    monkeypatch.setattr(clinic.system, "detects_deletes", hides_deletes)
    findings = merge_warnings((await check(fhir.MAPPINGS, {Side.EMIAS: clinic.system})).findings)
    warnings = {finding.code: finding for finding in findings if finding.severity == "warning"}
    assert sum(finding.severity == "warning" for finding in findings) == len(warnings)
    assert "MM-CHECK-LABELS" not in warnings
    assert warnings["MM-CHECK-COVERAGE"].kind == "policy"
    assert warnings["MM-CHECK-DELETES"].en.endswith("vaccination: polling cannot detect deleted records")
    assert warnings["MM-CHECK-DELETES"].en.count("polling") == 1


@pytest.mark.parametrize(("read", "count"), [("read: {gone: [404]}", 0), ("", 1)])
async def test_unnoticed_deletions_are_one_warning(tmp_path, read, count):
    file = unannounced_clinic.WITH_VISITS.replace("read: {gone: [404]}", read)
    async with unannounced_clinic.synchronized(tmp_path, 1, file) as world:
        env = world.env
        systems = SimpleNamespace(emias=env.systems[Side.EMIAS]._settings)
        app = SimpleNamespace(
            context=env.context,
            database=env.database,
            systems=env.systems,
            verification=world.verification,
            config=SimpleNamespace(audit=AuditSettings(), systems=systems),
        )
        findings = FindingsBuilder(Side.EMIAS)
        await check_unnoticed(findings, app)
    warnings = [finding.en for finding in findings.findings if finding.severity == "warning"]
    assert len(warnings) == count
    assert all(word in text.lower() for text in warnings for word in ("result", "visit", "never noticed"))
