"""On the federal route, a paper consent needs no ESIA account, and a mistyped one harms nobody."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.citizens.links.bulk_import_service import import_links
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.schemas import ImportLinks, Linked
from medmost.features.daily_work.tasks import grouping
from medmost.store.records.consents import links
from support.memory.app import ManualClock, memory_env
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import ANNA, FIRST, SECOND, THIRD, ZOYA, Clinic
from support.memory.patients import document

CHILD = ANNA | {"first_name": "Мария", "snils": "20000000119", "birth_date": "2020-03-01"}
PEOPLE = {FIRST: ANNA, SECOND: ZOYA, THIRD: CHILD}
FEDERAL = {"visit": "fer", "result": "none", "vaccination": "none", "request": "none"}


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock, channels=FEDERAL) as env:
        clinic = Clinic(env, clock)
        for number, person in PEOPLE.items():
            await clinic.register(number, person)
        yield clinic


def row(number: str, oid: str = "", text: str = "№ 1", **cells: str) -> dict:
    born = PEOPLE[number]["birth_date"]
    return {"oid": oid, "policy_number": number, "birth_date": born, "consent": {"text": text}} | cells


async def run_import(clinic: Clinic, *rows: dict) -> Linked:
    """Import rows, and check that a dry run predicts the result."""
    clinic.clock.at += 1
    forecast, result = [
        await import_links(clinic.app, ImportLinks(list(rows), again=True, dry_run=dry_run), lambda *_: None)
        for dry_run in (True, False)
    ]
    assert (forecast.would_link, forecast.refused) == (len(result.linked), result.refused)
    return result


async def linked(clinic: Clinic, session) -> list[str]:
    """Return the linked policies that a sign-in shows."""
    return [choice.number for choice in await citizen_pages(clinic.env).choices(session) if choice.link]


async def active(clinic: Clinic) -> list[str]:
    stored = await clinic.env.database.read(
        lambda tx: links.active_after(tx, clinic.env.context.cipher, 0, 9)
    )
    return [link.policy_number for link in stored if not link.suspension]


def changed(session, **changes):
    session.account = replace(session.account, holders=(replace(session.account.holders[0], **changes),))
    return session


async def test_birth_date_or_account_suffices_and_an_import_can_be_repeated(clinic):
    rows = (row(FIRST), row(SECOND, "2", birth_date=""), row(THIRD))
    assert len((await run_import(clinic, *rows)).linked) == 3
    assert (await run_import(clinic, *rows)).present == 3
    assert (await run_import(clinic, row(FIRST, text="№ 2", signed_on="18.11.2026"))).present == 1


@pytest.mark.parametrize(("born", "code"), [("", "MM-LINK-BORN"), ("01.01.1990", "MM-LINK-PERSON")])
async def test_row_without_an_account_needs_the_right_birth_date(clinic, born, code):
    assert [item.code for item in (await run_import(clinic, row(FIRST, birth_date=born))).refused] == [code]


def test_list_needs_a_birth_date_or_an_account():
    assert len(read_consents(Path("a.csv"), b"policy_number,birth_date,consent\n1,2,3\n").rows) == 1
    with pytest.raises(Fatal, match="birth_date or oid"):
        read_consents(Path("a.csv"), b"policy_number,consent\n1,3\n")


@pytest.mark.parametrize("changes", [{}, {"policies": (), "through_gateway": True}])
async def test_patient_finds_and_withdraws_the_link_for_good(clinic, changes):
    await run_import(clinic, row(FIRST), row(SECOND))
    session = changed(session_of(clinic.env, FIRST, "1"), **changes)
    assert await linked(clinic, session) == [FIRST]
    assert (await run_import(clinic, row(FIRST))).present == 1
    await citizen_pages(clinic.env).withdraw(session, 0)
    result = await run_import(clinic, row(FIRST), row(SECOND), row(THIRD))
    assert [(item.row, item.code) for item in result.refused] == [(1, "MM-LINK-WITHDRAWN")]
    assert await active(clinic) == [SECOND, THIRD]


@pytest.mark.parametrize(
    ("number", "verified", "changes", "is_found"),
    [
        (FIRST, False, {"snils": None}, False),
        (FIRST, False, {"first_name": "Вера"}, False),
        (FIRST, True, {"snils": None, "last_name": "Другая"}, False),
        (FIRST, True, {"child": True}, False),  # an adult's own consent
        (THIRD, False, {"child": True}, False),
        (THIRD, True, {"child": True}, True),
    ],
)
async def test_link_is_found_only_with_the_evidence_for_linking_online(
    clinic, number, verified, changes, is_found
):
    await run_import(clinic, row(number))
    session = changed(session_of(clinic.env, number, "1", verified=verified), **changes)
    assert await linked(clinic, session) == [number] * is_found


async def test_mistyped_account_neither_blocks_its_owner_nor_shows_a_stranger(clinic):
    await run_import(clinic, row(SECOND, "1"))
    anna, pages = session_of(clinic.env, FIRST, "1"), citizen_pages(clinic.env)
    assert [(choice.number, choice.link) for choice in await pages.choices(anna)] == [(FIRST, None)]
    await pages.accept_consent(anna, 0, pages.document("ru").sha256, "ru")
    assert await active(clinic) == [SECOND, FIRST]
    assert await linked(clinic, session_of(clinic.env, SECOND, "2")) == [SECOND]
    await run_import(clinic, row(SECOND, "1", withdrawn_on="18.11.2026"))
    assert await active(clinic) == [FIRST]


@pytest.mark.parametrize("is_one_list", [False, True])
async def test_strangers_withdrawal_does_not_block_the_owner_of_a_mistyped_account(clinic, is_one_list):
    await run_import(clinic, row(SECOND, "1"))
    rows = [row(SECOND, "1", withdrawn_on="17.11.2026"), row(FIRST, "1", "№ 2", signed_on="01.11.2026")]
    for part in [rows] if is_one_list else [rows[:1], rows[1:]]:
        await run_import(clinic, *part)
    assert await active(clinic) == [FIRST]


@pytest.mark.parametrize("oid", ["", "1"])
async def test_withdrawal_outlasts_a_corrected_birth_date(clinic, oid):
    await run_import(clinic, row(FIRST, oid))
    await citizen_pages(clinic.env).withdraw(session_of(clinic.env, FIRST, "1"), 0)
    corrected = document("policy", Side.EMIAS, policy_number=FIRST, **ANNA | {"birth_date": "1981-02-03"})
    clinic.env.emias.edit("policy", clinic.env.emias.refs("policy")[0], **corrected)
    await clinic.env.synchronize()
    result = await run_import(clinic, row(FIRST, oid, birth_date="03.02.1981"))
    assert [item.code for item in result.refused] == ["MM-LINK-WITHDRAWN"]


async def test_owner_of_a_mistyped_account_gets_no_receipt_of_a_strangers_withdrawal(clinic):
    await run_import(clinic, row(SECOND, "1"))
    pages = citizen_pages(clinic.env)
    patient = session_of(clinic.env, SECOND, "1")  # stores a receipt under the mistyped account
    await pages.withdraw(patient, 0)
    assert len(await pages.receipts(patient)) == 1
    assert await pages.receipts(session_of(clinic.env, FIRST, "1")) == []


async def test_two_rows_with_one_account_are_both_linked(clinic):
    assert len((await run_import(clinic, row(SECOND, "1"), row(FIRST, "1"))).linked) == 2
    assert await linked(clinic, session_of(clinic.env, FIRST, "1")) == [FIRST]
    assert await active(clinic) == [SECOND, FIRST]


async def test_paper_without_an_account_does_not_undo_a_teenagers_withdrawal(clinic):
    await clinic.register("7799000000000041", CHILD | {"snils": None, "birth_date": "2010-06-01"})
    teenager, pages = session_of(clinic.env, "7799000000000041", "4"), citizen_pages(clinic.env)
    await pages.accept_consent(teenager, 0, pages.document("ru").sha256, "ru")
    await pages.withdraw(teenager, 0)
    paper = row(THIRD, policy_number="7799000000000041", birth_date="2010-06-01")
    assert [item.code for item in (await run_import(clinic, paper)).refused] == ["MM-LINK-AGE"]


async def test_second_card_counts_only_if_it_is_another_persons(clinic):
    for number, person in ((FIRST, ANNA), (SECOND, ANNA | {"snils": None})):
        clinic.env.emias.put("policy", document("policy", Side.EMIAS, policy_number=number, **person))
    result = await run_import(clinic, row(FIRST), row(SECOND))
    assert [(item.row, "second card" in item.en) for item in result.refused] == [(2, True)]


async def test_records_wait_under_one_task_once_a_channel_needs_the_account(tmp_path):
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock, channels=FEDERAL) as env:
        clinic = Clinic(env, clock)
        for number in (FIRST, SECOND):
            await clinic.register(number, PEOPLE[number])
        await run_import(clinic, row(FIRST), row(SECOND))

    async with memory_env(tmp_path, clock=clock, systems=env.systems) as env:
        clinic = Clinic(env, clock)

        async def waiting() -> list[tuple[str, int]]:
            await env.synchronize()
            tasks = await env.database.read(lambda tx: grouping.current(tx, None, clock.now()))
            return [(task.key.cause, grouping.summarize(task).count) for task in tasks]

        for number in (FIRST, SECOND):
            await clinic.sends(number, number)
        assert (await waiting(), env.gosuslugi.refs("result")) == ([("account", 2)], [])
        assert [item.code for item in (await run_import(clinic, row(FIRST))).refused] == ["MM-LINK-ACCOUNT"]
        assert (await run_import(clinic, row(FIRST, "1"))).present == 1
        assert await waiting() == [("account", 1)]
        await linked(clinic, session_of(env, SECOND, "2"))
        assert (await waiting(), len(env.gosuslugi.refs("result"))) == ([], 2)
