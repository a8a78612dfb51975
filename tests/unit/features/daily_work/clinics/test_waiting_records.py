"""Disconnected clinics and their records are always on display, and an approver can reject a proposal."""

from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.features.common import disconnected_clinics
from medmost.features.common.connection_texts import describe_waiting
from medmost.features.daily_work.clinics.cli import print_clinics, print_proposal
from medmost.features.daily_work.clinics.schemas import (
    ListClinicActivity,
    ListConnectionProposals,
    RejectConnection,
)
from medmost.features.daily_work.status.cli import print_shift
from medmost.features.daily_work.status.presenters import View
from medmost.features.daily_work.status.schemas import ShowShift, ShowStatus
from medmost.features.daily_work.status.views import overview
from medmost.features.records.pairs.cli import print_review_list
from medmost.features.records.pairs.schemas import ListPairs, ShowCard
from medmost.operations.results import WaitingRecords
from medmost.server.run import console_ports
from medmost.store.controls import clinic_connections
from medmost.store.records.estimates import ClinicSample
from support.memory.clinic import FIRST
from support.memory.connections import LATER, PILOT, City, open_city
from support.memory.patients import result


@pytest.fixture
async def city(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[City]:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    async with open_city(tmp_path) as city:
        yield city


async def view_of(city: City) -> View:
    await city.sync()
    return await overview(console_ports(city.app), "en", None)


async def test_overview_and_shift_report_count_a_disconnection_without_a_fault(city: City, capsys) -> None:
    city.enter("before", PILOT)
    assert (await view_of(city)).is_in_sync
    await city.disconnect(PILOT, LATER, kind="result")
    assert not (await view_of(city)).is_in_sync
    city.enter("after", PILOT)
    city.env.emias.put(
        "result", result(FIRST, "secret", organization_oid=PILOT) | {"confidentialityCode": "R"}
    )
    view = await view_of(city)
    assert view.disconnected == "Clinics not connected: 2. Records waiting: 2."
    assert (view.health, view.health_label) == ("healthy", "Running, not all clinics are connected")
    assert view.mission[0].note == "1 of 2 records"
    assert [(cause.code, cause.count) for cause in view.invisible] == [("not_connected", 1)]
    assert ShowStatus().exit_code(await run(city.app, ShowStatus())) == 0
    print_shift(await run(city.app, ShowShift()))
    assert view.disconnected in capsys.readouterr().out
    await city.connect(PILOT, LATER)
    view = await view_of(city)
    assert (view.is_in_sync, view.disconnected) == (True, "")
    await city.disconnect("others")
    assert (await view_of(city)).disconnected.startswith("New clinics and records without a clinic")


async def test_recalled_result_does_not_lower_the_visible_share(city: City) -> None:
    city.enter("before", PILOT)
    await city.sync()
    await city.disconnect(PILOT)
    city.enter("wrong", PILOT)
    assert (await view_of(city)).mission[0].note == "1 of 2 records"
    city.enter("wrong", PILOT, status="cancelled")
    assert (await view_of(city)).mission[0].note == "1 of 1 records"


async def test_proposal_counts_the_records_that_its_approval_publishes(city: City, capsys) -> None:
    await city.disconnect("others")
    disconnected_at = city.clock.at
    for number, oid in enumerate((PILOT, f"{PILOT}.0.5", f"{PILOT}.0.6", LATER, None)):
        city.enter(str(number), oid)
    await city.sync()
    city.clock.at += 600
    await city.disconnect(f"{PILOT}.0.6", "others")
    (row,) = [row for row in await run(city.app, ListClinicActivity()) if row.oid == PILOT]
    assert (row.waiting.count, row.disconnected_by, row.disconnected_at) == (2, "olga", disconnected_at)
    print_clinics([row])
    output = capsys.readouterr().out
    assert ("ГП 1" in output, PILOT in output, "sending" in output) == (True, True, False)
    for wave, published in ((PILOT, 2), ("others", 4)):
        await city.propose(wave)
        (proposal,) = await run(city.app, ListConnectionProposals())
        assert proposal.waiting["result"] == WaitingRecords(2)
        await city.connect(wave)
        assert len(city.published) == published
    (row,) = [row for row in await run(city.app, ListClinicActivity()) if row.oid == PILOT]
    assert (row.waiting.count, row.disconnected_by) == (0, None)


async def test_proposal_names_its_departments_and_their_rows_add_up(city: City, capsys) -> None:
    await city.disconnect("others")
    for number, oid in enumerate((PILOT, f"{PILOT}.0.5", f"{PILOT}.0.5", f"{PILOT}.0.6", LATER)):
        city.enter(str(number), oid)
    city.enter("named", f"{PILOT}.0.7")
    await city.sync()
    await city.disconnect(f"{PILOT}.0.7")  # it no longer follows its clinic
    await city.propose(PILOT)
    (proposal,) = await run(city.app, ListConnectionProposals())
    print_proposal(proposal)
    rows = [row for row in await run(city.app, ListClinicActivity()) if row.awaits_approval]
    assert {row.oid: row.own_waiting.count for row in rows} == {
        PILOT: 1,
        f"{PILOT}.0.5": 2,
        f"{PILOT}.0.6": 1,
    }
    print_clinics(rows)
    output = " ".join(capsys.readouterr().out.split())
    assert "Departments that are connected too: 2" in output
    assert (output.count("awaits approval"), output.count("departments:")) == (3, 1)


async def test_list_tells_a_disconnected_clinic_from_a_restriction(city: City, capsys) -> None:
    await city.disconnect(PILOT)
    city.enter("waiting", PILOT)
    secret = result(FIRST, "secret", organization_oid=PILOT) | {"confidentialityCode": "R"}
    city.env.emias.put("result", secret)
    await city.sync()
    rows = await run(city.app, ListPairs(state="withheld"))
    for row, label in zip(rows, ("clinic not connected", "withheld from the patient"), strict=True):
        print_review_list([row])
        assert label in capsys.readouterr().out
        assert (await run(city.app, ShowCard(row.pair))).withheld_for == row.withheld_for


@pytest.mark.parametrize("kinds", [[None], ["result", "vaccination", "visit"]])
async def test_rejection_restores_the_state_before_the_proposal(city: City, kinds: list[str | None]) -> None:
    await city.disconnect("others")
    before = await city.env.database.read(clinic_connections.load)
    await city.propose(PILOT)
    for kind in kinds:
        await run(city.app, RejectConnection([PILOT], kind, actor="petr"))
    assert await city.env.database.read(clinic_connections.load) == before
    assert ("petr", "clinics.reject") in {
        (row.actor, row.act) for row in (await run(city.app, ShowShift())).acts
    }


async def test_rejection_fails_if_a_colleague_has_already_approved(city: City) -> None:
    await city.disconnect("others")
    await city.propose(PILOT, LATER)
    await city.propose(PILOT, actor="petr")
    with pytest.raises(Fatal) as error:
        await run(city.app, RejectConnection([PILOT, LATER], actor="anna"))
    assert error.value.code == "MM-CLINIC-NONE"


async def test_large_count_is_reused_until_it_expires_or_a_connection_changes(
    city: City, monkeypatch
) -> None:
    async def waiting_after(name: str) -> int:
        city.enter(name, PILOT)
        await city.env.synchronize()
        return (await run(city.app, ShowShift())).disconnected.waiting.count

    monkeypatch.setattr(disconnected_clinics, "RECORDS_PER_SECOND", 1)
    await city.disconnect(PILOT)
    assert (await waiting_after("first"), await waiting_after("second")) == (1, 1)
    city.clock.at += 2
    assert await waiting_after("third") == 3
    await city.disconnect(LATER)
    assert await waiting_after("fourth") == 4


def test_estimate_is_marked_and_is_never_zero() -> None:
    table = clinic_connections.KindConnections({"others": False})
    backlog = disconnected_clinics.KindBacklog(table, ClinicSample(1_000_000, Counter({LATER: 1000})))
    counts = (backlog.total, backlog.of_clinic(PILOT), backlog.released_by([PILOT]))
    texts = [describe_waiting(WaitingRecords(*count), "en") for count in counts]
    assert texts == ["about 1,000,000", "fewer than 3,001", "fewer than 3,001"]
