"""What a clerk sees during double entry: the bookings to enter, and whose records differ."""

import io
import json
import re
import zipfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from medmost.domain.record import Side
from medmost.features.rollout.double_entry.cli import _print_entry
from medmost.features.rollout.double_entry.schemas import Entry
from medmost.features.rollout.double_entry.store import unsent_appointments
from medmost.store.controls import stages
from medmost.store.history import monthly_counts
from medmost.store.history.monthly_counts import Figure, Key, month_of
from medmost.store.records import pairs
from medmost.store.records.consents.links import patient_index
from medmost.store.transaction import Transaction
from support.console.front_desk import CLINIC, DAY, OTHER_CLINIC, FrontDesk, front_desk, slot
from support.memory.visits import ANNA

pytestmark = pytest.mark.slow

PORTAL = Side.GOSUSLUGI
EMIAS = Side.EMIAS


@pytest.fixture
async def desk(tmp_path: Path) -> AsyncIterator[FrontDesk]:
    async with front_desk(tmp_path) as opened:
        yield opened


async def pending(desk: FrontDesk, **query: Any) -> list[dict[str, Any]]:
    return list((await desk.server.operate("entries.pending", **query))[1]["rows"])


async def actions(desk: FrontDesk) -> list[str]:
    return [row["action"] for row in await pending(desk)]


async def page(desk: FrontDesk, role: str, path: str = "/entries") -> str:
    async with desk.server.browser(role) as client:
        status, body = await client.request("GET", path)
    assert status == 200
    return body.decode() if isinstance(body, bytes) else str(body)


async def test_booking_move_and_cancellation_are_listed_until_entered(desk: FrontDesk) -> None:
    booking = await desk.book(PORTAL)
    (row,) = await pending(desk)
    values = {value["title"]["ru"]: value["value"] for value in row["values"]}
    assert values.items() <= desk.env.gosuslugi.doc("visit", booking).items()
    assert (row["action"], values["Начало приёма"]) == ("book", f"{DAY:%d.%m.%Y} 10:00")
    assert not desk.env.emias.refs("visit")
    visit = await desk.book(EMIAS)
    assert await actions(desk) == []

    await desk.edit(PORTAL, booking, **slot(11))
    (row,) = await pending(desk)
    assert (row["action"], row["moved_from"][-1]) == ("move", slot(10)["starts_at"])
    await desk.edit(EMIAS, visit, **slot(11))
    assert await actions(desk) == []

    await desk.edit(PORTAL, booking, status="cancelled")
    assert await actions(desk) == ["cancel"]
    await desk.edit(EMIAS, visit, status="cancelled")
    assert await actions(desk) == []
    assert len(await desk.comparisons("equal")) == 3


async def counted(desk: FrontDesk) -> tuple[int, int]:
    month = month_of(desk.env.context.clock.now())
    totals = await desk.env.database.read(lambda tx: monthly_counts.totals(tx, month))
    return totals.get(Key(Figure.BOOKINGS), 0), totals.get(Key(Figure.CANCELLATIONS), 0)


async def test_monthly_report_counts_the_requests_that_staff_have_entered(desk: FrontDesk) -> None:
    await desk.book(EMIAS, 12)  # the front desk's own booking
    await desk.book(PORTAL, 12)
    booking = await desk.book(PORTAL)
    assert await counted(desk) == (0, 0)
    visit = await desk.book(EMIAS)
    for side, ref in ((PORTAL, booking), (EMIAS, visit)):
        await desk.edit(side, ref, **slot(11))
    assert await counted(desk) == (1, 0)
    for side, ref in ((PORTAL, booking), (EMIAS, visit)):
        await desk.edit(side, ref, status="cancelled")
    assert await counted(desk) == (1, 1)


@pytest.mark.parametrize("is_rebooked", [False, True])
async def test_booking_that_was_entered_at_a_wrong_time_must_be_moved(
    desk: FrontDesk, is_rebooked: bool
) -> None:
    await desk.book(PORTAL)
    visit = await desk.book(EMIAS, 11)
    await desk.expire_grace_period()
    (comparison,) = await desk.comparisons("undecided")
    await desk.server.operate("entries.judge", ids=[comparison.id], verdict="emias")
    (row,) = await pending(desk)
    assert (row["action"], row["moved_from"][-1]) == ("move", slot(11)["starts_at"])
    if is_rebooked:
        await desk.edit(EMIAS, visit, status="cancelled")
        assert await actions(desk) == ["book"]
        await desk.book(EMIAS)
    else:
        await desk.edit(EMIAS, visit, **slot(10))
    assert (await actions(desk), await counted(desk)) == ([], (1, 0))


@pytest.mark.parametrize("is_overdue", [False, True])
async def test_mistyped_booking_is_to_be_moved_before_any_verdict_and_counts_once(
    desk: FrontDesk, is_overdue: bool
) -> None:
    await desk.book(PORTAL)
    visit = await desk.book(EMIAS, 11)
    if is_overdue:
        await desk.expire_grace_period()
    assert await actions(desk) == ["move"]
    await desk.edit(EMIAS, visit, **slot(10))
    await desk.expire_grace_period()
    assert (await actions(desk), await counted(desk)) == ([], (1, 0))


async def test_visit_under_a_mistyped_policy_number_is_not_to_be_moved(desk: FrontDesk) -> None:
    """That visit is another patient's."""
    await desk.book(PORTAL)
    await desk.book(EMIAS, 11)
    await desk.expire_grace_period()
    assert await actions(desk) == ["move"]
    (row,) = await pending(desk)
    other = patient_index(desk.env.context.cipher, "7756410834123459")

    def move_visit(tx: Transaction) -> None:
        found = tx.execute("SELECT id FROM pair WHERE kind = 'visit' AND id != ?", (row["pair"],))
        rows = pairs.by_ids(tx, desk.env.context.cipher, [id_ for (id_,) in found]).values()
        for entry in rows:
            entry.patient_index = other
        pairs.save(tx, desk.env.context.cipher, list(rows))

    await desk.env.database.write(move_visit)
    assert await actions(desk) == ["book"]


async def test_monthly_report_counts_no_policy_as_a_booking_or_a_cancellation(desk: FrontDesk) -> None:
    await desk.stage("policy", "double-entry")
    refs = {}
    for side in (PORTAL, EMIAS):
        refs[side] = desk.enter(side, "policy", policy_number="7756410834123459", snils=None)
        await desk.read()
    assert len(await desk.comparisons("equal")) == 1
    for side, ref in refs.items():
        desk.env.systems[side].remove("policy", ref)
        await desk.read()
    assert await counted(desk) == (0, 0)


async def test_cancellation_precedes_a_booking_of_the_same_time(desk: FrontDesk) -> None:
    booking = await desk.book(PORTAL)
    await desk.book(EMIAS)
    await desk.edit(PORTAL, booking, status="cancelled")
    await desk.book(PORTAL, organization_oid=OTHER_CLINIC)
    assert await actions(desk) == ["cancel", "book"]


async def test_undone_requests_and_other_edits_are_not_listed(desk: FrontDesk) -> None:
    await desk.edit(PORTAL, await desk.book(PORTAL, 15), status="cancelled")
    booking = await desk.book(PORTAL)
    visit = await desk.book(EMIAS, room="1", comment="другой")
    await desk.edit(PORTAL, booking, **slot(11))
    assert await actions(desk) == ["move"]
    await desk.edit(PORTAL, booking, **slot(10), comment="опоздаю")
    assert await actions(desk) == []
    await desk.edit(EMIAS, visit, **slot(12))
    assert await actions(desk) == []


@pytest.mark.parametrize("differences", [{}, {"room": "1", "comment": None, "booked_by": "registry"}])
async def test_deleted_booking_names_the_slot_that_emias_has(desk: FrontDesk, differences: Any) -> None:
    booking = await desk.book(PORTAL)
    await desk.book(EMIAS, **differences)
    await desk.edit(PORTAL, booking, **slot(11))
    desk.env.gosuslugi.remove("visit", booking)
    await desk.env.synchronize()
    (row,) = await pending(desk)
    assert (row["action"], row["about"][-1]) == ("cancel", slot(10)["starts_at"])
    assert [value["value"] for value in row["values"]] == [ANNA]


async def test_second_move_after_the_first_was_entered_is_listed(desk: FrontDesk) -> None:
    booking = await desk.book(PORTAL)
    visit = await desk.book(EMIAS)
    await desk.edit(PORTAL, booking, **slot(11))
    moved = desk.doc(EMIAS, "visit", policy_number=ANNA, cancel_reason=None, **slot(11))
    successor = desk.env.emias.put("visit", moved | {"movedFrom": visit})
    desk.env.emias.edit("visit", visit, status="CANCELLED", movedTo=successor)
    await desk.env.synchronize()
    assert await actions(desk) == []
    await desk.edit(PORTAL, booking, **slot(10))
    assert await actions(desk) == ["move"]


async def test_bookings_are_listed_soonest_first_until_they_are_past(desk: FrontDesk) -> None:
    for hour in (12, 10, 11):
        await desk.book(PORTAL, hour)
    await desk.book(PORTAL, 13, policy_number="7756410834100002")  # not linked
    await desk.expire_grace_period()
    _, first = await desk.server.operate("entries.pending", limit=2)
    rows = first["rows"] + await pending(desk, after=first["more"])
    assert [row["about"][-1] for row in rows] == [slot(hour)["starts_at"] for hour in (10, 11, 12)]
    desk.skip(12 * 86400)
    assert await actions(desk) == []


@pytest.mark.parametrize(
    ("stage", "bucket", "expected"),
    [("roll-out:25", 2500, ["book"]), ("roll-out:25", 2499, []), ("observe", 0, [])],
)
async def test_only_bookings_on_trial_are_listed(
    desk: FrontDesk, stage: str, bucket: int, expected: list[str]
) -> None:
    await desk.book(PORTAL)
    await desk.env.database.write(lambda tx: stages.set_stage(tx, "visit", stage))
    await desk.env.database.write(lambda tx: tx.execute("UPDATE pair SET bucket = ?", (bucket,)))
    assert await actions(desk) == expected


async def test_restricted_visit_is_neither_listed_nor_named(desk: FrontDesk) -> None:
    booking = await desk.book(PORTAL)
    visit = await desk.book(EMIAS, room="1")
    await desk.expire_grace_period()
    assert desk.last_name in await page(desk, "clerk")
    desk.env.emias.edit("visit", visit, confidentialityCode="R")
    desk.change(PORTAL, "visit", booking, status="cancelled")
    await desk.read()
    assert await actions(desk) == []
    assert desk.last_name not in await page(desk, "clerk")


async def test_booking_is_hidden_after_its_consent_is_withdrawn(desk: FrontDesk) -> None:
    await desk.book(PORTAL)
    await desk.expire_grace_period()
    await desk.server.operate("link.revoke", id=1)
    assert await actions(desk) == []
    assert desk.last_name not in await page(desk, "clerk")


async def test_patient_is_named_only_to_reviewers_of_the_clinic(desk: FrontDesk) -> None:
    await desk.book(PORTAL)
    await desk.expire_grace_period()
    (comparison,) = await desk.comparisons()
    await desk.record_verdict(comparison, "emias")
    paths = ("/entries", "/entries?verdict=emias", "/entries/corrections", "/print/corrections")

    async def named(role: str) -> set[bool]:
        async with desk.server.browser(role) as client:
            bodies = [(await client.request("GET", path))[1].decode() for path in paths]
            bodies.append(await client.request("GET", f"/api/v1/entries/pending?organization={CLINIC}"))
            bodies.append(await client.request("POST", "/api/v1/entries/names", {"pairs": [comparison.pair]}))
            _, sheet = await client.request("POST", "/exports/corrections", data={"format": "xlsx"})
            status, table = await client.request("POST", "/exports/corrections", data={"format": "csv"})
        assert (status, desk.last_name in table.decode()) == (200, False)  # programs rely on its columns
        with zipfile.ZipFile(io.BytesIO(sheet)) as archive:
            bodies.append(b"".join(map(archive.read, archive.namelist())).decode())
        return {desk.last_name in str(body) for body in bodies}

    assert await named("clerk") == {True}
    assert await named("viewer") == {False}
    assert desk.last_name not in await page(desk, "clerk", f"/pairs/{comparison.pair}")
    await desk.limit("clerk", OTHER_CLINIC)
    assert await named("clerk") == {False}
    _, journal = await desk.server.operate("journal.page", act="double-entry.view")
    assert [(row["actor"], row["viewed"]) for row in journal["rows"]] == [("clerk", [comparison.pair])]


async def test_record_without_a_clinic_is_named_only_without_a_limit(desk: FrontDesk) -> None:
    await desk.stage("request", "double-entry")
    request = desk.doc(PORTAL, "request")
    number = desk.env.context.mappings["request"].read(PORTAL, request).fields["policy_number"]
    desk.env.gosuslugi.put("request", json.loads(json.dumps(request).replace(number, ANNA)))
    await desk.read()
    await desk.expire_grace_period()
    assert desk.last_name not in await page(desk, "clerk")
    await desk.limit("clerk", "")
    assert desk.last_name in await page(desk, "clerk")


async def test_shadow_sample_has_values_but_no_name(
    desk: FrontDesk, capsys: pytest.CaptureFixture[str]
) -> None:
    await desk.stage("result", "shadow")
    desk.enter(EMIAS, "result", policy_number=ANNA, title="Калий")
    await desk.read()
    desk.skip(86400)
    await desk.trials.check()
    (sample,) = await desk.comparisons()
    _, entry = await desk.server.operate("entries.show", id=sample.id, values=True)
    _print_entry(msgspec.convert(entry, Entry))
    assert "Калий" in capsys.readouterr().out
    await desk.record_verdict(sample, "emias")
    assert await desk.server.operate("entries.name", pairs=[sample.pair]) == (0, [])


async def test_slot_sample_is_titled_with_a_readable_time(
    desk: FrontDesk, capsys: pytest.CaptureFixture[str]
) -> None:
    desk.enter(EMIAS, "schedule", schedule_id="1400007", organization_oid=CLINIC)
    await desk.env.synchronize()
    await desk.stage("slot", "shadow")
    await desk.limit("clerk", "")
    desk.enter(EMIAS, "slot", schedule_id="1400007", **slot(10))
    await desk.read()
    desk.skip(86400)
    await desk.trials.check()
    (sample,) = await desk.comparisons()
    for role in ("clerk", "operator"):
        for path in ("/entries", f"/pairs/{sample.pair}"):
            text = await page(desk, role, f"{path}?lang=ru")
            assert f"1400007 {DAY:%d.%m.%Y} 10:00" in text
            assert f"1400007 {DAY}T" not in text
    _, entry = await desk.server.operate("entries.show", id=sample.id)
    assert entry["key"] == f"1400007 {DAY}T10:00:00+03:00"
    _print_entry(msgspec.convert(entry, Entry))
    assert re.search(r"1400007\s[\d.-]{10}\s10:00\s", capsys.readouterr().out)


async def test_move_between_clinics_hides_the_other_clinics_doctor(desk: FrontDesk) -> None:
    booking = await desk.book(PORTAL)
    await desk.book(EMIAS, room="1")
    await desk.expire_grace_period()
    await desk.edit(PORTAL, booking, organization_oid=OTHER_CLINIC, speciality_name="Нарколог", **slot(12))
    (row,) = await pending(desk, organization=OTHER_CLINIC)
    assert row["moved_from"] == [slot(10)["starts_at"]]
    assert "Офтальмолог" in (await pending(desk))[0]["moved_from"]
    _, (name,) = await desk.server.operate("entries.name", pairs=[row["pair"]], organization=CLINIC)
    assert (name["person"], name["about"]) == (row["person"], [])
    _, (name,) = await desk.server.operate("entries.name", pairs=[row["pair"]])
    assert "Нарколог" in name["about"]


@pytest.mark.parametrize("path", ["/entries", "/api/v1/entries/pending"])
async def test_bookings_count_toward_the_view_limit(tmp_path: Path, path: str) -> None:
    async with front_desk(tmp_path, max_cards=1) as desk, desk.server.browser("clerk") as client:
        await desk.book(PORTAL, 10)
        await desk.book(PORTAL, 11)
        assert ANNA not in str(await client.request("GET", path))
        await client.request("POST", "/api/v1/session/reason", {"reason": "двойной ввод за день"})
        assert ANNA in str(await client.request("GET", path))


async def test_page_names_the_users_clinic(desk: FrontDesk) -> None:
    text = await page(desk, "clerk", "/entries?lang=en")
    assert "Поликлиника № 2" in text
    assert "All mismatches" not in text


async def test_other_clinics_bookings_are_not_loaded(desk: FrontDesk) -> None:
    await desk.book(PORTAL)
    await desk.book(PORTAL, 11, organization_oid=OTHER_CLINIC)
    assert len(await desk.env.database.read(lambda tx: unsent_appointments(tx, "visit", CLINIC))) == 1
    assert len(await desk.env.database.read(lambda tx: unsent_appointments(tx, "visit", ""))) == 2


async def test_known_clinics_are_offered_and_an_unknown_one_causes_a_warning(desk: FrontDesk) -> None:
    await desk.book(EMIAS)
    assert f'<option value="{CLINIC}">Поликлиника № 2' in await page(desk, "admin", "/users")
    for clinic, unknown in ((CLINIC, None), ("all", None), (CLINIC[:-1], CLINIC[:-1])):
        _, result = await desk.server.operate("user.role", name="clerk", role="clerk", organization=clinic)
        assert result.get("unknown_organization") == unknown
    account = {"name": "nina", "role": "clerk", "password": "seven green kettles", "organization": "ГП 2"}
    assert (await desk.server.operate("user.add", **account))[1]["unknown_organization"] == "ГП 2"
    assert "OID неизвестна" in await page(desk, "admin", "/users?clinic=unknown")
