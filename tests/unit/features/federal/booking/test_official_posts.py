"""The position under which the hub is offered the Schedule of a FHIR server."""

from contextlib import asynccontextmanager

import pytest

from medmost.domain.appointments.specialties import specialty_key
from medmost.domain.record import Side
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.documents.dictionaries.loader import DictionaryCache
from medmost.sync.inbound.fhir_state import FhirState
from medmost.systems.fhir.normalize import directory as normalizers
from medmost.systems.fhir.terminology import POSTS, SPECIALTIES
from medmost.systems.template_directory import BUILTIN_TEMPLATES_DIR
from support.fakes.fer_hub import booking_env
from support.memory.fhir_clinic import (
    CLINIC,
    MAPPINGS,
    POLICY,
    FhirClinic,
    coded,
    directory,
    patient,
    ref,
    slot,
)
from support.memory.fhir_upgrade import verify
from support.memory.patients import stops
from support.memory.systems import MemorySystem
from support.memory.upgrades import run_step

OFFICIAL = f"urn:oid:{SPECIALTIES}"
LOCAL = "https://clinic.example/specialties"
BUILT_IN = (BUILTIN_TEMPLATES_DIR / "post.csv").read_text(encoding="utf-8")
OLD_COPY = BUILT_IN.replace("*,*,*,,,,\n", "")
HEADER = "code,gosuslugi,emias\n"


def clinic_with(specialty, *posts, **members) -> FhirClinic:
    *others, schedule = directory()
    role = {"resourceType": "PractitionerRole", "practitioner": ref("Practitioner/doctor")}
    roles = [role | {"id": f"r{post}", "code": [coded(post, f"urn:oid:{POSTS}")]} for post in posts]
    return FhirClinic(*others, *roles, schedule | {"specialty": [specialty]} | members, slot(), patient())


async def post_of(clinic: FhirClinic, folder, table: str = ""):
    if table:
        (folder / "crosswalks").mkdir()
        (folder / "crosswalks" / "post.csv").write_text(table, encoding="utf-8")
    return load_posts(folder).get(specialty_key(await clinic.fields("schedule", "grid")))


@pytest.mark.parametrize(
    ("specialty", "roles", "table", "expected"),
    [
        (coded("8", OFFICIAL), [], "", "13"),
        (coded("8"), ["13"], "", "125"),  # EMIAS' endocrinologist
        (coded("7001"), ["13"], "", None),
        (coded("8", LOCAL), [], "", None),
        (coded("8", LOCAL), ["13"], "", "13"),
        (coded("8", LOCAL), ["13", "116"], "", None),
        ({"text": "Гинеколог"}, ["13"], "", "13"),
        ({"coding": coded("3", LOCAL)["coding"] + coded("14", OFFICIAL)["coding"]}, [], "", "45"),
        (coded("110", f"urn:oid:{POSTS}"), ["34"], "", "110"),
        (coded("27", OFFICIAL), [], "", "109"),
        (coded("27", OFFICIAL), ["34", "110"], "", "110"),
        (coded("118", OFFICIAL), ["110"], "", "34"),
        (coded("1", OFFICIAL), ["110"], "", "110"),
        (coded("33", OFFICIAL), ["13"], "", None),  # ultrasound needs a referral
        (coded("8", OFFICIAL), [], BUILT_IN, "13"),
        (coded("8", OFFICIAL), [], OLD_COPY, "13"),
        (coded("8", LOCAL), ["13"], OLD_COPY, "125"),
        (coded("8", OFFICIAL), ["13"], f"{HEADER}14,14,8\n", "14"),
        (coded("27", OFFICIAL), ["109"], f"{HEADER}110,110,27\n", "110"),
        (coded("27", OFFICIAL), ["110"], OLD_COPY, None),
        (coded("27", OFFICIAL), ["110"], f"{HEADER}*,*,*\n", "110"),
        (coded("lor", LOCAL) | {"text": "ЛОР"}, [], f"{HEADER}53,53,ЛОР\n", "53"),
    ],
)
async def test_code_counts_only_in_its_own_system(tmp_path, specialty, roles, table, expected):
    post = await post_of(clinic_with(specialty, *roles), tmp_path, table)
    assert (post and post.id) == expected


async def test_role_among_the_actors_decides(tmp_path):
    actors = [ref("Practitioner/doctor"), ref("PractitionerRole/r34"), ref("Location/room")]
    assert (await post_of(clinic_with({"text": "Приём"}, "110", "34", actor=actors), tmp_path)).id == "34"


@pytest.mark.parametrize(
    ("table", "max_age"), [("", 17), ("code,gosuslugi,emias,max_age\n58,58,1,14\n*,*,*,\n", 14)]
)
async def test_official_position_has_limits(tmp_path, table, max_age):
    assert (await post_of(clinic_with(coded("22", OFFICIAL)), tmp_path, table)).max_age == max_age


@asynccontextmanager
async def booking(clinic: FhirClinic, folder):
    systems = {Side.GOSUSLUGI: MemorySystem(Side.GOSUSLUGI), Side.EMIAS: clinic.system}
    async with booking_env(folder, systems=systems, compiled=MAPPINGS) as (app, hub):
        clinic.system.use_state(FhirState(app.database, app.context, DictionaryCache(), samples=True))
        await app.synchronize()
        await hub.identify(POLICY, Last_Name="Пробина", First_Name="Вера", Birth_Date="1980-04-05")
        yield app, hub


async def offered(hub) -> list[str]:
    return (await hub.call("GetServicePostSpecsInfo", f"<MO_OID>{CLINIC}</MO_OID>")).all("Post_Id")


@pytest.mark.parametrize(("system", "before_read"), [(OFFICIAL, ["13"]), (LOCAL, [])])
async def test_upgrade_corrects_the_position_without_a_stop(tmp_path, system, before_read):
    clinic = clinic_with(coded("8", system), "13")
    with pytest.MonkeyPatch.context() as earlier_release:
        earlier_release.setattr(normalizers, "set_codings", lambda *_: None)
        async with booking(clinic, tmp_path) as (app, hub):
            earlier_release.undo()
            assert await offered(hub) == ["125"]
            await run_step(app, "upgrade.specialty_systems")
            assert await offered(hub) == before_read
            await verify(clinic, app, "schedule")
            assert (await offered(hub), await stops(app)) == (["13"], [])


async def test_new_codings_cause_no_write_through_the_exchange_api(tmp_path):
    clinic = clinic_with(coded("8", OFFICIAL), "13")
    with pytest.MonkeyPatch.context() as earlier_release:
        earlier_release.setattr(normalizers, "set_codings", lambda *_: None)
        async with clinic.synchronized(tmp_path) as app:
            earlier_release.undo()
            clinic.sent.clear()
            await run_step(app, "upgrade.specialty_systems")
            await verify(clinic, app, "schedule")
            assert (clinic.sent, await stops(app), await app.states("schedule")) == ([], [], {"level": 1})
