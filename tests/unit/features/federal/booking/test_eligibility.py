"""Who can book through КУ ФЭР, and with which doctors."""

import pytest

from medmost.config.system_files import with_channels
from medmost.domain.consents.consent import age
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.federal.booking.posts import load_posts, read_posts
from medmost.store.channels import bookings
from medmost.systems.settings import FerSettings
from support.fakes.fer_hub import ANNA, CLINIC, V1, FakeHubClient, booking_env, connect_hub, record, visits
from support.memory.app import mappings

pytestmark = pytest.mark.slow

NUMBER = "7756410834200001"
SNILS = "112-233-445 95"
HEAD = "1.2.643.5.1.13.13.12.2.77.1"


def write_posts(folder, limits, columns="min_age,max_age,sex"):
    (folder / "crosswalks").mkdir()
    text = f"code,gosuslugi,emias,{columns}\n110,110,602|200|2017,{limits}\n"
    (folder / "crosswalks" / "post.csv").write_text(text, encoding="utf-8")
    return folder


@pytest.mark.parametrize(
    ("details", "is_found"),
    [
        ({"Last_Name": "Замужняя"}, True),
        ({"Middle_Name": "Другая"}, True),
        ({"OMS_Number": ""}, True),
        ({"Last_Name": "Замужняя", "SNILS": ""}, False),
        ({"Last_Name": "Замужняя", "OMS_Number": ""}, False),
        ({"First_Name": "Мария"}, False),
        ({"First_Name": "Алённа", "Sex": "F"}, True),
        ({"First_Name": "Алёна Игоревна"}, True),
        ({"First_Name": "Алёна Мария"}, False),
        ({"First_Name": "Мария Игоревна"}, False),
        ({"First_Name": "Ален", "Sex": "M"}, False),
        ({"First_Name": "Алённа", "SNILS": ""}, False),
        ({"First_Name": "Алённа", "OMS_Number": ""}, False),
        ({"First_Name": "Алённа", "Birth_Date": ""}, False),
        ({"Birth_Date": "1985-03-16"}, False),
        ({"Birth_Date": ""}, False),
        ({"SNILS": "12345678964"}, False),
    ],
)
async def test_names_may_differ_if_both_numbers_match(tmp_path, details, is_found):
    async with booking_env(tmp_path) as (env, hub):
        env.emias.put("policy", record("policy", policy_number=NUMBER, snils="11223344595", sex="female"))
        await env.synchronize()
        response = await hub.identify(NUMBER, **{"SNILS": SNILS} | details)
        assert bool(response.first("Patient_Id")) == is_found


def test_built_in_table_limits_therapists_pediatricians_and_gynecologists(tmp_path):
    limits = {
        code: (post.min_age, post.max_age, post.sex) for code, post in load_posts(tmp_path).listed.items()
    }
    assert {code: limit for code, limit in limits.items() if any(limit)} == {
        "201": (None, 17, None),
        "46": (None, None, "female"),
        **dict.fromkeys(("602", "200", "2017"), (18, None, None)),
    }


@pytest.mark.parametrize("title", ["Врач-терапевт", "Врач-терапевт участковый"])
def test_therapists_start_at_18(title):
    post = load_posts().get(title)
    assert (post.serves(17, None), post.serves(18, None)) == (False, True)


def test_own_row_without_limits_serves_children(tmp_path):
    assert load_posts(write_posts(tmp_path, ",,")).get("602").serves(5, None)


async def test_failed_identifications_are_counted_and_the_lockout_is_named(tmp_path):
    async with booking_env(tmp_path) as (env, hub):
        await hub.identify(ANNA)
        for _ in range(6):
            response = await hub.identify(ANNA, Last_Name="Другая")
        assert "неудачных попыток" in response.first("Error_Message")
        counts = await env.database.read(lambda tx: bookings.counts(tx, 0, float("inf")))
        assert [row[:3] for row in counts] == [
            ("identify", "too_many_attempts", 1),
            ("identify", "unknown_patient", 5),
        ]


@pytest.mark.parametrize(
    ("limits", "is_offered"),
    [
        (",,", True),
        ("{age},{age},Ж", True),
        ("{older},,", False),
        (",{younger},", False),
        (",0,", False),
        (",,male", False),
    ],
)
async def test_limits_apply_to_every_step_but_not_to_an_existing_booking(tmp_path, limits, is_offered):
    async with booking_env(tmp_path) as (env, unlimited):
        env.emias.put("policy", record("policy", policy_number=NUMBER, sex="female"))
        await env.synchronize()
        await unlimited.identify(NUMBER)
        first, second, *_ = await unlimited.free_times()
        booking = (await unlimited.book(first)).booking
        years = age("1985-03-15", env.context.clock.now())
        kinds = write_posts(tmp_path, limits.format(age=years, older=years + 1, younger=years - 1))
        hub = connect_hub(env, FakeHubClient(), kinds=kinds)
        clinic = f"<MO_OID>{CLINIC}</MO_OID>"
        schedule = "<Resource_Id>sch-20417</Resource_Id>"
        steps = [
            (await hub.call("GetMOInfoExtended")).all("MO_OID"),
            (await hub.call("GetServicePostSpecsInfo", clinic)).all("Post_Id"),
            (await hub.call("GetMOResourceInfo", clinic)).all("SNILS"),
            (await hub.call("GetScheduleInfo", schedule, namespace=V1)).all("Slot_Id"),
            await hub.free_times(),
            (await hub.book(second)).booking,
        ]
        assert set(map(bool, steps)) == {is_offered}
        assert len(visits(env)) == 1 + is_offered
        assert (await hub.book(first)).booking == booking
        assert (await hub.cancel(booking)).code == "SUCCESS"
        await hub.close()


@pytest.mark.parametrize(
    ("attached_only", "attached", "is_limited"),
    [
        (True, HEAD, True),
        (True, "1.2.3.2", True),
        (True, f"{HEAD}.0.9", True),
        (True, None, False),
        (True, "1.2.3.9", False),
        (False, HEAD, False),
    ],
)
async def test_attachment_excludes_only_other_district_clinics(tmp_path, attached_only, attached, is_limited):
    own = [(HEAD, None, 602), ("1.2.3.1", HEAD, 602), ("1.2.3.2", "1.2.3.1", 602), (f"{HEAD}.0.1", None, 602)]
    specialized = ("1.2.3.3", None, 2028)
    other_branch = ("1.2.3.4", CLINIC, 3)
    hospital_with_districts = ("1.2.3.5", None, 602)
    polyclinic = ("1.2.3.6", None, 3)
    hospital_districts = ("1.2.3.7.1", "1.2.3.7", 602)
    womens_clinic = ("1.2.3.7.2", "1.2.3.7", 46)
    always_offered = (*own, specialized, womens_clinic)
    district = (other_branch, hospital_with_districts, polyclinic, hospital_districts)
    types = {specialized[0]: "Стоматологическая поликлиника", polyclinic[0]: "Городская поликлиника"}
    async with booking_env(tmp_path) as (env, unlimited):
        for oid, parent, speciality in (*always_offered, *district):
            env.emias.put(
                "organization", record("organization", oid=oid, parent_oid=parent, type=types.get(oid))
            )
            schedule = {"organization_oid": oid, "schedule_id": oid, "speciality_code": speciality}
            env.emias.put("schedule", record("schedule", from_date=None, to_date=None, **schedule))
        env.emias.put("policy", record("policy", policy_number=NUMBER, clinic_oid=attached, sex="female"))
        await env.synchronize()
        hub = connect_hub(env, FakeHubClient(), settings=FerSettings(attached_only=attached_only))
        await hub.identify(NUMBER)
        others = set() if is_limited else {CLINIC, *(oid for oid, _, _ in district)}
        offered = (await hub.call("GetMOInfoExtended")).all("MO_OID")
        assert set(offered) == {oid for oid, _, _ in always_offered} | others
        assert bool((await hub.book((await unlimited.free_times())[0])).booking) != is_limited
        await hub.close()


def test_columns_with_an_installations_own_notes_limit_nothing(tmp_path):
    post = load_posts(write_posts(tmp_path, "любой,1 год,17", "Пол,Возраст от,Возраст до")).listed["602"]
    assert post.serves(40, "male")
    ignored, reason = read_posts(tmp_path)[1]
    assert "«Пол», «Возраст от», «Возраст до»" in ignored.en
    assert "1 год" in reason.en


@pytest.mark.parametrize("columns", ["Возраст от,Возраст до (лет),Пол", "age_min,age_max,gender"])
def test_limits_can_have_other_headers(tmp_path, columns):
    posts, warnings = read_posts(write_posts(tmp_path, "15,17,ж", columns))
    post = posts.listed["602"]
    assert (post.min_age, post.max_age, post.sex, warnings) == (15, 17, "female", [])


def test_notes_do_not_override_a_limit(tmp_path):
    assert load_posts(write_posts(tmp_path, "м,ж", "Пол,sex")).listed["602"].sex == "female"


@pytest.mark.parametrize(
    ("specialities", "state", "is_limited"),
    [
        ((201, 602), "open", True),
        ((3,), "open", True),
        ((201, 3), "open", False),
        ((602,), "closed", False),
        ((602,), "deleted", False),
    ],
)
async def test_patient_whom_the_clinic_cannot_serve_is_unattached(tmp_path, specialities, state, is_limited):
    kinds = write_posts(tmp_path, "18,,\n59,59,201,,17,\n122,122,3,,,")
    async with booking_env(tmp_path) as (env, _):
        ref = env.emias.put("organization", record("organization", oid=HEAD, parent_oid=None))
        for code in specialities:
            schedule = {"organization_oid": HEAD, "schedule_id": str(code), "speciality_code": code}
            env.emias.put("schedule", record("schedule", from_date=None, to_date=None, **schedule))
        env.emias.put("policy", record("policy", policy_number=NUMBER, clinic_oid=HEAD))
        await env.synchronize()
        if state == "closed":
            env.emias.edit("organization", ref, deleteDate="2026-01-01")
        elif state == "deleted":
            env.emias.remove("organization", ref)
        await env.synchronize()
        hub = connect_hub(env, FakeHubClient(), settings=FerSettings(attached_only=True), kinds=kinds)
        await hub.identify(NUMBER)
        assert (CLINIC in (await hub.call("GetMOInfoExtended")).all("MO_OID")) != is_limited
        await hub.close()


def test_unknown_age_or_sex_excludes_nothing(tmp_path):
    assert load_posts(write_posts(tmp_path, "15,17,female")).listed["602"].serves(None, None)


def test_limits_can_be_written_in_russian_by_a_spreadsheet(tmp_path):
    post = load_posts(write_posts(tmp_path, "жен.,17.0, 15", "Sex,Max age (лет),min_age")).listed["602"]
    assert (post.min_age, post.max_age, post.sex) == (15, 17, "female")


@pytest.mark.parametrize(
    ("columns", "limits", "message"),
    [
        ("min_age", "1.5", "line 2.*1.5"),
        ("sex", "x", "line 2.*female"),
        ("min_age,max_age", "18,17", "line 2.*greater"),
        ("max_ag", "17", "line 1.*max_age"),
    ],
)
def test_invalid_limit_is_rejected_with_its_line(tmp_path, columns, limits, message):
    with pytest.raises(Fatal, match=message):
        load_posts(write_posts(tmp_path, limits, columns))


@pytest.mark.parametrize(("channels", "is_held"), [({}, True), ({"policy": "none"}, False)])
@pytest.mark.parametrize("policy_type", [None, "9"])
def test_only_the_exchange_needs_a_policy_type(channels, is_held, policy_type):
    mapping = with_channels(mappings(), channels)["policy"]
    assert bool(mapping.read(Side.EMIAS, record("policy") | {"policyType": policy_type}).problems) == is_held


async def test_patient_with_two_identical_cards_books(tmp_path):
    async with booking_env(tmp_path) as (env, hub):
        env.emias.put("policy", record("policy", policy_number=ANNA, snils=None))
        await env.synchronize()
        await hub.identify(ANNA)
        assert (await hub.book((await hub.free_times())[0])).code == "SUCCESS"


async def test_patient_is_not_found_while_a_corrected_snils_awaits_confirmation(tmp_path):
    async with booking_env(tmp_path) as (env, hub):
        card = env.emias.put("policy", record("policy", policy_number=NUMBER, snils="11223344595"))
        await env.synchronize()
        await env.link(NUMBER)
        env.emias.edit("policy", card, snils="08765430300")
        await env.synchronize()
        assert (await hub.identify(NUMBER)).code == "PATIENT_NOT_FOUND"
