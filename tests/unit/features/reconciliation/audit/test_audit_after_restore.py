"""The audit of a restored clinic: replaced versions, and the records of the lost period."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.reconciliation.audit import compare, lost_period
from medmost.features.reconciliation.audit.lost_period import parse_restore_time
from support.console.server import app_of
from support.memory.app import memory_env
from support.memory.faults import rejection
from support.memory.patients import (
    ANNA,
    BORIS,
    VERA,
    document,
    records,
    register_patients,
    result,
    results,
    visit,
    visits,
)
from support.memory.systems import both_systems

pytestmark = pytest.mark.slow

EMIAS = Side.EMIAS
PORTAL = Side.GOSUSLUGI


@pytest.fixture
async def site(tmp_path, monkeypatch):
    monkeypatch.setitem(compare.audit.__kwdefaults__, "pauses", (0.0, 0.0))
    async with memory_env(tmp_path, systems=both_systems()) as env:
        await register_patients(env)
        app = app_of(env, tmp_path)

        async def run(name, **arguments):
            return await operate(app, name, arguments)

        async def pause(paused):
            for side in Side:
                await run("pause", kind=side.value, paused=paused)
            await env.synchronize()

        yield SimpleNamespace(env=env, clinic=env.emias, portal=env.gosuslugi, run=run, pause=pause)


def back_up(site):
    """Return a function that restores the clinic, and the audit's argument for this backup."""
    ref = site.clinic.put("organization", document("organization", EMIAS, parent_oid=None))
    at = site.clinic.observation("organization", ref).stamp
    return site.clinic.back_up(), {"emias_restored_to": at.isoformat()}


def enter(site, kind, doc):
    """Enter a record whose version exceeds that of the lost record with its ID, as a timestamp would."""
    ref = site.clinic.put(kind, doc)
    site.clinic.put(kind, doc, ref)
    return ref


def plans(report):
    return sorted(item["plan"] for item in (*report["findings"], *report["foreign"]) if item["plan"])


def assert_both_have(site, *expected):
    assert visits(site.env, EMIAS) == visits(site.env, PORTAL) == list(expected)


async def repair(site, **statement):
    await site.run("audit", repair=True, **statement)
    await site.pause(False)


# ---------------------------------------------------------------- replaced versions
CHANGES = {
    "correction": lambda clinic, ref: clinic.put("result", result(ANNA, "one", conclusion="новое"), ref),
    "restriction": lambda clinic, ref: clinic.edit("result", ref, confidentialityCode="R"),
    "patient": lambda clinic, ref: clinic.put("result", result(BORIS, "one"), ref),
    "deletion": lambda clinic, ref: clinic.remove("result", ref),
}


@pytest.mark.parametrize("loss", CHANGES)
async def test_a_repair_lists_a_replaced_result_and_leaves_it_alone(site, loss):
    ref = site.clinic.put("result", result(ANNA, "one"))
    await site.env.synchronize()
    restore, statement = back_up(site)
    CHANGES[loss](site.clinic, ref)
    await site.env.synchronize()
    shown = records(site.env, PORTAL, "result")
    restore()
    code, report = await site.run("audit", kind="result")
    (finding,) = report["findings"]
    assert (code, finding["plan"], finding["key"][-4:]) == (1, f"person lost_{loss}", ANNA[-4:])
    assert [task["causes"] for task in (await site.run("tasks.list"))[1]] == [["finding"]]
    await repair(site, kind="result")
    assert records(site.env, PORTAL, "result") == shown
    (task,) = (await site.run("tasks.list"))[1]
    assert (task["severity"], task["causes"], task["detail"]) == ("critical", ["went_back"], loss)
    assert [item["lost"] for item in (await site.run("tasks.show", task=task["id"]))[1]["items"]] == [loss]
    code, report = await site.run("audit", kind="result", **statement)
    assert (code, plans(report)) == (1, [f"person lost_{loss}"])

    CHANGES[loss](site.clinic, ref)
    await site.env.synchronize()
    assert results(site.env, PORTAL) == [(fields["document_id"], fields["policy_number"]) for fields in shown]
    assert (await site.run("tasks.list"))[1] == []


@pytest.mark.parametrize("loss", ["restriction", "deletion"])
async def test_a_loss_is_listed_although_its_copy_could_not_be_withdrawn(site, loss):
    def reject():
        site.portal.before_call("delete", reject)
        raise rejection("forbidden", "Удаление запрещено")

    async def causes():
        return [task["causes"] for task in (await site.run("tasks.list"))[1]]

    ref = site.clinic.put("result", result(ANNA, "one"))
    await site.env.synchronize()
    restore = site.clinic.back_up()
    site.portal.before_call("delete", reject)
    CHANGES[loss](site.clinic, ref)
    await site.env.synchronize()
    assert await causes() == [["not_withdrawn"]]
    restore()
    await repair(site, kind="result")
    assert await causes() == [["went_back"]]
    CHANGES[loss](site.clinic, ref)
    await site.env.synchronize()
    assert await causes() == [["not_withdrawn"]]


async def test_a_tasks_title_names_the_lost_restriction_first(site):
    refs = [site.clinic.put("result", result(ANNA, number)) for number in ("one", "two", "three")]
    await site.env.synchronize()
    restore = site.clinic.back_up()
    for ref in refs[:2]:
        site.clinic.edit("result", ref, conclusion="новое")
    CHANGES["restriction"](site.clinic, refs[2])
    await site.env.synchronize()
    restore()
    await repair(site, kind="result")
    (task,) = (await site.run("tasks.list"))[1]
    assert "lost a restriction and 1 more" in task["title"]["en"]


async def test_a_lost_doubt_is_listed_like_a_lost_restriction(site):
    ref = site.clinic.put("result", result(ANNA, "one"))
    await site.env.synchronize()
    restore = site.clinic.back_up()
    site.clinic.edit("result", ref, conclusion="Антитела к ВИЧ обнаружены.")
    await site.env.synchronize()
    restore()
    assert plans((await site.run("audit", kind="result"))[1]) == ["person lost_restriction"]
    await repair(site, kind="result")
    assert [
        task["detail"] for task in (await site.run("tasks.list"))[1] if "went_back" in task["causes"]
    ] == ["restriction"]


async def test_a_restricted_result_that_is_restricted_in_the_backup_is_no_finding(site):
    ref = site.clinic.put("result", result(ANNA, "one") | {"confidentialityCode": "R"})
    await site.env.synchronize()
    restore = site.clinic.back_up()
    site.clinic.edit("result", ref, conclusion="новое")
    await site.env.synchronize()
    restore()
    assert (await site.run("audit", kind="result"))[1]["findings"] == []


# ---------------------------------------------------------------- the lost period
async def test_exchanged_ids_are_listed_and_then_matched(site, monkeypatch):
    monkeypatch.setattr(lost_period, "PAGE", 1)
    restore, statement = back_up(site)
    bookings = [(ANNA, 9, "booked"), (BORIS, 10, "booked"), (VERA, 11, "booked")]
    for patient, hour, _ in bookings:
        site.portal.put("visit", visit(PORTAL, patient, hour))
        await site.env.synchronize()
    copies = site.portal.refs("visit")
    await site.pause(True)
    restore()
    enter(site, "visit", visit(EMIAS, BORIS, 10))
    enter(site, "visit", visit(EMIAS, ANNA, 9))
    await site.env.synchronize()
    code, report = await site.run("audit", kind="visit", **statement)
    assert (code, report["kinds"]["visit"]["lost_at_restore"]) == (1, 3)
    assert plans(report) == ["emias create", "emias match", "emias match"]
    assert (await site.env.states("visit"))["quarantined"] == 2
    await repair(site, kind="visit", **statement)
    assert_both_have(site, *bookings)
    assert (site.portal.refs("visit"), (await site.run("tasks.list"))[1]) == (copies, [])


async def test_the_preview_does_not_call_a_citizens_own_lost_booking_misplaced(site):
    restore, statement = back_up(site)
    site.portal.put("visit", visit(PORTAL, ANNA, 9))
    await site.env.synchronize()
    await site.pause(True)
    restore()
    enter(site, "visit", visit(EMIAS, BORIS, 10))
    await site.env.synchronize()
    code, report = await site.run("audit", kind="visit", **statement)
    (own,) = (item for item in report["findings"] if item["refs"].get("gosuslugi"))
    assert (code, own["what"], own["plan"]) == (1, "lost_at_restore", "emias create")
    counts = report["kinds"]["visit"]
    assert (counts["misplaced_copy"], counts["lost_at_restore"]) == (0, 1)
    assert report["totals"][0]["other_findings"] == 1


async def test_a_visit_from_before_the_backup_is_not_lost(site):
    ref = site.clinic.put("visit", visit(EMIAS, ANNA, 9))
    await site.env.synchronize()
    _, statement = back_up(site)
    site.clinic.put("visit", visit(EMIAS, ANNA, 9, room="7"), ref)
    await site.env.synchronize()
    await site.pause(True)
    site.clinic.put("visit", visit(EMIAS, BORIS, 10), ref)
    assert (await site.run("audit", kind="visit", **statement))[1]["kinds"]["visit"]["lost_at_restore"] == 0


async def test_a_visit_that_staff_only_reassigned_is_not_created_again(site):
    _, statement = back_up(site)
    ref = site.clinic.put("visit", visit(EMIAS, ANNA, 9))
    await site.env.synchronize()
    await site.pause(True)
    site.clinic.put("visit", visit(EMIAS, BORIS, 9), ref)
    await repair(site, kind="visit", **statement)
    assert_both_have(site, (BORIS, 9, "booked"))


async def test_a_visit_that_the_clinic_has_announced_as_deleted_is_not_created_again(site):
    _, statement = back_up(site)
    ref = site.clinic.put("visit", visit(EMIAS, ANNA, 9))
    await site.env.synchronize()
    site.clinic.remove("visit", ref)
    await repair(site, kind="visit", **statement)
    assert (visits(site.env, EMIAS), visits(site.env, PORTAL)) == ([], [(ANNA, 9, "cancelled")])


async def test_a_lost_result_keeps_its_copy_when_another_patient_gets_its_id(site):
    restore, statement = back_up(site)
    site.clinic.put("result", result(ANNA, "lost"))
    await site.env.synchronize()
    await site.pause(True)
    restore()
    enter(site, "result", result(BORIS, "new", conclusion="другое"))
    await site.env.synchronize()
    await repair(site, kind="result", **statement)
    assert results(site.env, PORTAL) == [("lost", ANNA), ("new", BORIS)]
    assert [task["causes"] for task in (await site.run("tasks.list"))[1]] == [["orphaned"]]


@pytest.mark.parametrize("has_older_result", [False, True])
async def test_a_card_is_lost_only_if_it_has_no_record_from_before_the_backup(site, has_older_result):
    if has_older_result:
        site.clinic.put("result", result(ANNA, "old"))
    _, statement = back_up(site)
    card = site.clinic.refs("policy")[0]
    site.clinic.edit("policy", card, email="anna@example.ru")
    await site.env.synchronize()
    stranger = {"last_name": "Чужая", "first_name": "Зоя", "snils": "11223344595", "birth_date": "1950-05-05"}
    site.clinic.put("policy", document("policy", EMIAS, policy_number="5090499780000023", **stranger), card)
    await site.env.synchronize()
    assert (await site.env.states("policy"))["quarantined"] == 1
    report = (await site.run("audit", kind="policy", **statement))[1]
    assert report["kinds"]["policy"]["lost_at_restore"] == (not has_older_result)


FIRST_TWIN, SECOND_TWIN, MISTYPED = "5090499780000026", "5090499780000034", "5090499780000035"


def twin(number, first_name="Девочка"):
    person = {"last_name": "Двойнина", "first_name": first_name, "snils": None, "birth_date": "2001-02-03"}
    return document("policy", EMIAS, policy_number=number, **person)


async def register_twin(site, number, first_name="Девочка"):
    """Link a new patient who has one result, and return the ID of the card."""
    card = site.clinic.put("policy", twin(number, first_name))
    site.clinic.put("result", result(number, "first"))
    await site.env.synchronize()
    await site.env.link(number)
    await site.env.synchronize()
    return card


def twins_cards(site, side):
    cards = records(site.env, side, "policy")
    return sorted(card["policy_number"] for card in cards if card["last_name"] == "Двойнина")


@pytest.mark.parametrize("first_name", ["Девочка", "Зоя"], ids=["same name", "other name"])
async def test_a_link_does_not_follow_a_lost_cards_id_to_a_similar_patient(site, first_name):
    restore, statement = back_up(site)
    card = await register_twin(site, FIRST_TWIN)
    await site.pause(True)
    restore()
    assert enter(site, "policy", twin(SECOND_TWIN, first_name)) == card
    site.clinic.put("policy", twin(FIRST_TWIN))
    site.clinic.put("result", result(FIRST_TWIN, "first"))
    site.clinic.put("result", result(SECOND_TWIN, "second"))
    await site.env.synchronize()
    await repair(site, **statement)
    site.clinic.put("result", result(FIRST_TWIN, "next"))
    await site.env.synchronize()
    assert results(site.env, PORTAL) == [("first", FIRST_TWIN), ("next", FIRST_TWIN)]
    assert twins_cards(site, PORTAL) == twins_cards(site, EMIAS) == [FIRST_TWIN, SECOND_TWIN]
    reviews = ["new_policy"] if first_name == "Девочка" else []  # as for any namesake without a SNILS
    assert [task["cause"] for task in (await site.run("tasks.list"))[1]] == reviews


@pytest.mark.parametrize(
    ("first_name", "changes"),
    [("Девочка", {}), ("Зоя", {"lastName": "Чужая"}), ("Зоя", {"firstName": "Ада"})],
    ids=["unnamed twin", "other last name", "named twin"],
)
async def test_a_link_does_not_follow_a_reused_id_without_a_pause(site, first_name, changes):
    restore, statement = back_up(site)
    card = await register_twin(site, FIRST_TWIN, first_name)
    restore()
    assert enter(site, "policy", twin(SECOND_TWIN, first_name) | changes) == card
    site.clinic.put("result", result(SECOND_TWIN, "second"))
    await site.env.synchronize()
    assert results(site.env, PORTAL) == [("first", FIRST_TWIN)]
    assert twins_cards(site, PORTAL) == [FIRST_TWIN]
    await repair(site, kind="policy", **statement)
    assert FIRST_TWIN in twins_cards(site, EMIAS)


async def test_an_unlinked_newborn_gets_a_name_and_a_number_without_a_task(site):
    card = site.clinic.put("policy", twin(FIRST_TWIN))
    await site.env.synchronize()
    site.clinic.put("policy", twin(SECOND_TWIN, "Зоя"), card)
    await site.env.synchronize()
    assert (twins_cards(site, PORTAL), (await site.run("tasks.list"))[1]) == ([SECOND_TWIN], [])


async def test_the_same_first_name_does_not_make_a_reused_card_a_correction(site):
    restore, statement = back_up(site)
    card = site.clinic.put("policy", twin(FIRST_TWIN))
    await site.env.synchronize()
    restore()
    stranger = twin(SECOND_TWIN) | {"lastName": "Чужая", "birthDate": "1950-05-05"}
    assert enter(site, "policy", stranger) == card
    await site.env.synchronize()
    assert twins_cards(site, PORTAL) == [FIRST_TWIN]
    await repair(site, kind="policy", **statement)
    assert twins_cards(site, PORTAL) == twins_cards(site, EMIAS) == [FIRST_TWIN]


@pytest.mark.parametrize(("number", "is_paused"), [(MISTYPED, True), (FIRST_TWIN, False)])
async def test_a_corrected_number_is_still_applied(site, number, is_paused):
    card = await register_twin(site, number, "Зоя")
    await site.pause(is_paused)
    site.clinic.put("policy", twin(SECOND_TWIN, "Зоя"), card)
    await site.env.synchronize()
    await site.pause(False)
    assert (twins_cards(site, PORTAL), (await site.run("tasks.list"))[1]) == ([SECOND_TWIN], [])


@pytest.mark.parametrize("way", ["repair", "statement", "reused"])
async def test_a_lost_move_is_sent_again(site, way):
    original = site.clinic.put("visit", visit(EMIAS, ANNA, 9))
    await site.env.synchronize()
    restore, statement = back_up(site)
    successor = site.clinic.put("visit", visit(EMIAS, ANNA, 10) | {"movedFrom": original})
    site.clinic.edit("visit", original, status="CANCELLED", movedTo=successor)
    await site.env.synchronize()
    await site.pause(True)
    restore()
    others = [(BORIS, 11, "booked")] if way == "reused" else []
    for patient, hour, _ in others:
        assert site.clinic.put("visit", visit(EMIAS, patient, hour)) == successor
    await site.env.synchronize()
    await repair(site, kind="visit", **(statement if way == "statement" else {}))
    for side in Side:
        assert [item for item in visits(site.env, side) if item[2] == "booked"] == [
            (ANNA, 10, "booked"),
            *others,
        ]


@pytest.mark.parametrize("is_repeated", [False, True])
async def test_a_lost_move_whose_copy_was_rejected_before_the_pause_leaves_no_finding(site, is_repeated):
    def move():
        successor = site.clinic.put("visit", visit(EMIAS, ANNA, 10) | {"movedFrom": original})
        site.clinic.edit("visit", original, status="CANCELLED", movedTo=successor)
        return successor

    original = site.clinic.put("visit", visit(EMIAS, ANNA, 9))
    await site.env.synchronize()
    restore, statement = back_up(site)
    other = site.clinic.put("result", result(VERA, "lost"))
    successor = move()
    await site.env.synchronize()
    restore()
    assert site.clinic.put("result", result(BORIS, "new")) == other  # this reveals the restore
    for _ in range(2):
        await site.env.synchronize()
    assert site.clinic.put("visit", visit(EMIAS, BORIS, 13)) == successor
    await site.env.synchronize()
    assert (ANNA, 10, "rejected") in visits(site.env, PORTAL)
    await site.pause(True)
    if is_repeated:
        move()
    await site.env.synchronize()
    await repair(site, kind="visit", **statement)
    for side in Side:
        booked = [
            hour for patient, hour, status in visits(site.env, side) if (patient, status) == (ANNA, "booked")
        ]
        assert booked == [10 if is_repeated else 9]
    assert (await site.run("audit", kind="visit"))[1]["findings"] == []


async def test_a_deleted_bookings_id_is_free_for_another_patient_during_a_pause(site):
    restore = site.clinic.back_up()
    site.portal.put("visit", visit(PORTAL, ANNA, 9))
    await site.env.synchronize()
    (ref,) = site.clinic.refs("visit")
    site.clinic.remove("visit", ref)
    await site.env.synchronize()
    await site.pause(True)
    restore()
    assert enter(site, "visit", visit(EMIAS, BORIS, 10)) == ref
    site.clinic.edit("visit", ref, roomNumber="7")
    await site.env.synchronize()
    await site.pause(False)
    assert visits(site.env, PORTAL) == [(ANNA, 9, "cancelled"), (BORIS, 10, "booked")]
    assert (await site.run("tasks.list"))[1] == []


@pytest.mark.parametrize("text", ["2027-03-15T02:00", "2027-03-15 02:00:00", "2027-03-14T23:00Z"])
def test_a_time_without_an_offset_is_moscow_time(text):
    at = datetime(2027, 3, 14, 23, tzinfo=UTC).timestamp()
    assert parse_restore_time(text, now=at) == at * 1000


@pytest.mark.parametrize("text", ["", "yesterday", "15.03.2027", "2027-03-15T02:01"])
def test_an_invalid_or_future_time_is_rejected(text):
    with pytest.raises(Fatal) as error:
        parse_restore_time(text, now=datetime(2027, 3, 14, 23, tzinfo=UTC).timestamp())
    assert error.value.code == "MM-AUDIT-TIME"
