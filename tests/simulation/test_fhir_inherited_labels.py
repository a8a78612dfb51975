"""Labels on Encounters and Patients, missing scopes and standalone values, with the default settings."""

import asyncio

import pytest

from medmost.store.controls import drift, safety_stops
from simulation.lasting_installation import PATIENTS, installation
from support.memory.fhir_clinic import coded, immunization, observation, patient, policy, ref, report

COUNT = 30
"""More records than a safety stop or a field hold tolerates."""
NOTICED_SECONDS = 4500
ORDER = {"resourceType": "ServiceRequest", "id": "s"}
STRANGER = "7752410895000045"


def label(code):
    return {"meta": {"security": [{"code": code}]}}


def encounter(id_="e", **members):
    return {"resourceType": "Encounter", "id": id_} | members


def result(name, **members):
    usual = {"subject": ref(f"Patient/{PATIENTS[0]}"), "code": {"text": name}, "conclusion": "Норма"}
    links = {"encounter": ref("Encounter/e"), "basedOn": [ref("ServiceRequest/s")]}
    return report(id=name, **usual | links | members)


def vaccination(name="i"):
    return immunization(id=name, patient=ref(f"Patient/{PATIENTS[0]}"), encounter=ref("Encounter/e"))


def put(site, *resources):
    site.loop.jump(2)
    site.clinic._put(*resources)


def fill(site):
    put(site, encounter(), vaccination(), *(result(f"r{n}") for n in range(COUNT)))
    put(site, ORDER)
    site.command("sync")
    assert shown(site) == (COUNT, 1)


def shown(site):
    return site.copies().total(), len(site.portal.live_refs("vaccinations"))


async def tasks(site):
    return (await site.operate("tasks.list"))[1]


async def assert_nothing_is_stopped(site):
    assert await site.app.database.read(safety_stops.active) == []
    assert not site.app.context.schema_watch.held, await site.app.database.read(drift.active)


def refuse(site, type_):
    server = site.clinic.server
    server.before = lambda request: server.reject(403, "no") if f"/{type_}" in request.url else None


@pytest.mark.parametrize("type_", ["Encounter", "Patient"])
@pytest.mark.ci_variants(first=1)
def test_label_that_is_added_or_removed_later_reaches_the_records(tmp_path, type_):
    with installation(tmp_path, "fhir") as site:
        fill(site)
        plain = site.clinic.server.records[type_]["e" if type_ == "Encounter" else PATIENTS[0]]

        async def scenario():
            for resource, expected in ((plain | label("NOPAT"), (0, 0)), (plain, (COUNT, 1))):
                put(site, resource)
                await site.until(lambda expected=expected: shown(site) == expected, NOTICED_SECONDS)
                await assert_nothing_is_stopped(site)
            assert await tasks(site) == []

        site.run(scenario, as_service=True)


def test_doctors_can_release_two_encounters_at_once(tmp_path):
    names = ("a", "b")
    with installation(tmp_path, "fhir") as site:
        put(site, ORDER)
        for name in names:
            put(site, encounter(name, **label("V")), result(name, encounter=ref(f"Encounter/{name}")))
        site.command("sync")
        assert shown(site) == (0, 0)
        for name in names:
            put(site, encounter(name))
        site.run(lambda: site.until_copied(names, NOTICED_SECONDS), as_service=True)


def test_encounters_that_lose_their_labels_in_one_transaction_hold_only_their_records(tmp_path):
    names = [f"e{n}" for n in range(6)]
    with installation(tmp_path, "fhir") as site:
        put(site, ORDER)
        for name in names:
            put(site, encounter(name, **label("V")), result(name, encounter=ref(f"Encounter/{name}")))
        put(site, encounter(), result("plain"))
        site.command("sync")
        put(site, *map(encounter, names))

        async def scenario():
            await site.until(lambda: site.app.context.schema_watch.held, NOTICED_SECONDS)
            put(site, result("new"), result("plain", **label("V")))
            await site.until(lambda: set(site.copies()) == {"new"}, 900)
            (hold,) = await site.app.database.read(drift.active)
            assert (await site.operate("mapping.drift.end", ids=[hold.id]))[0] == 0
            await site.until_copied(names, 300)

        site.run(scenario, as_service=True)


@pytest.mark.parametrize("type_", ["Encounter", "ServiceRequest"])
@pytest.mark.parametrize("remedy", ["scope", "unavailable"])
@pytest.mark.ci_variants(every=3)
def test_refusal_withdraws_only_wrong_copies_and_ends_without_an_operator(tmp_path, type_, remedy):
    with installation(tmp_path, "fhir") as site:
        fill(site)
        refuse(site, type_)
        kept = {f"r{n}" for n in range(5, COUNT)} | {"plain"}

        async def during():
            await asyncio.sleep(NOTICED_SECONDS)
            put(site, result("new"), result("plain", encounter=None, basedOn=None))
            await site.until_copied(["plain"], 300)
            assert shown(site) == (COUNT + 1, 1)
            (task,) = await tasks(site)
            assert f"system/{type_}.rs" in str(task)
            put(
                site,
                result("r0", conclusion="Исправлено"),
                result("r1", status="entered-in-error"),
                result("r2", subject=ref(f"Patient/{PATIENTS[1]}")),
                result("r3", **label("V")),
                result("r5", status="cancelled"),
            )
            site.clinic.server.remove("DiagnosticReport", "r4")
            await site.until(lambda: set(site.copies()) | {"r5"} == kept, 900)
            copies = [site.portal.doc("results", id_) for id_ in site.portal.live_refs("results")]
            assert all("Отмен" in str(copy) for copy in copies if copy["Наименование"] == "r5")
            await assert_nothing_is_stopped(site)

        async def afterward():
            await site.until_copied(["new", "r0", "r2"], 300)
            await asyncio.sleep(NOTICED_SECONDS)
            assert set(site.copies()) | {"r5"} == kept | {"new", "r0", "r2"}
            assert await tasks(site) == []
            await assert_nothing_is_stopped(site)

        async def until_granted():
            await during()
            site.clinic.server.before = lambda _: None
            await afterward()

        site.run(until_granted if remedy == "scope" else during, as_service=True)
        if remedy == "unavailable":
            site.configure_fhir(f"unavailable: [{type_}]")
            site.run(afterward, as_service=True)


def test_standalone_copies_stay_current_after_the_option_is_turned_off(tmp_path):
    def value(name, number=PATIENTS[0], **members):
        usual = {"category": [coded("laboratory")], "subject": ref(f"Patient/{number}"), "valueInteger": 1}
        return observation(name, code={"text": name}, **usual | members)

    with installation(tmp_path, "fhir") as site:
        site.configure_fhir("standalone_observations: true, standalone_wait_seconds: 0")
        put(site, patient(STRANGER, identifier=[policy(STRANGER)], birthDate="1940-01-01"))
        put(
            site, *map(value, ("kept", "edited", "labeled", "deleted", "silent")), value("unlinked", STRANGER)
        )
        site.loop.jump(60)
        site.command("sync")
        assert site.copies().total() == 5
        site.configure_fhir("")
        put(site, value("edited", valueInteger=987654), value("labeled", **label("V")), value("new"))
        site.clinic.server.remove("Observation", "deleted")
        site.loop.jump(40 * 86400)
        site.clinic.server.records["Observation"]["silent"]["meta"] |= label("V")["meta"]
        site.run(lambda: site.link_patients([STRANGER]))
        site.run(lambda: asyncio.sleep(900), as_service=True)
        assert set(site.copies()) == {"kept", "edited"}
        assert (
            sum("987654" in str(site.portal.doc("results", id_)) for id_ in site.portal.live_refs("results"))
            == 1
        )
        held, unreported = sorted(
            map(str, site.run(lambda: tasks(site))), key=lambda task: "unreported" in task
        )
        assert "waits for its report" in held
        assert "no report for over a day" in unreported
        site.command("audit", repair=True)
        assert set(site.copies()) == {"kept", "edited"}
        site.configure_fhir("standalone_observations: true")
        site.loop.jump(86400)
        site.run(lambda: site.until_copied(["new", "unlinked"], NOTICED_SECONDS), as_service=True)
