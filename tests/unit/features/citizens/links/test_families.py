"""A parent's account can be listed for several children, and a list's statuses fail closed."""

from collections.abc import AsyncIterator
from datetime import date
from itertools import permutations
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Refused
from medmost.features.citizens.links.bulk_import_service import import_links
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.consent_wording import count_statuses
from medmost.features.citizens.links.row_dates import listed_consent
from medmost.features.citizens.links.schemas import ImportLinks, Linked
from medmost.sync.engine.recovery import withdraw_durably
from support.memory.app import ManualClock, memory_env
from support.memory.citizen import citizen_pages, session_of
from support.memory.clinic import ANNA, Clinic

MOTHER, SON, TWIN, TEEN, ADULT = (f"77990000000000{n}" for n in ("17", "25", "33", "41", "58"))
CHILD = ANNA | {"snils": None, "birth_date": "2020-03-01"}
PEOPLE = {
    MOTHER: ANNA,
    SON: CHILD | {"first_name": "Мария"},
    TWIN: CHILD | {"first_name": "Дарья"},
    TEEN: CHILD | {"first_name": "Ольга", "birth_date": "2010-06-01"},
    ADULT: CHILD | {"first_name": "Ирина", "birth_date": "2001-06-01"},
}
TODAY = date(2026, 11, 18)


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        for number, person in PEOPLE.items():
            await clinic.register(number, person)
        yield clinic


def row(number: str, oid: str = "1", text: str = "да") -> dict:
    return {"oid": oid, "policy_number": number, "consent": {"text": text}}


async def run_import(clinic: Clinic, *rows: dict) -> Linked:
    """Import rows, and check that a dry run predicts the result."""
    clinic.clock.at += 1
    forecast, result = [
        await import_links(clinic.app, ImportLinks(list(rows), again=True, dry_run=dry_run), lambda *_: None)
        for dry_run in (True, False)
    ]
    assert (forecast.would_link, forecast.refused) == (len(result.linked), result.refused)
    return result


def family_session(clinic: Clinic, *children: str):
    session = session_of(clinic.env, MOTHER, "1")
    holders = (session_of(clinic.env, number, number[-2:]).account.holders[0] for number in children)
    family = (*session.account.holders, *(replace(holder, child=True) for holder in holders))
    session.account = replace(session.account, holders=family)
    return session


async def agree(clinic: Clinic, session) -> None:
    pages = citizen_pages(clinic.env)
    await pages.accept_consent(session, 0, pages.document("ru").sha256, "ru")


@pytest.mark.parametrize("order", list(permutations((MOTHER, SON, TWIN)))[::2])
async def test_parent_and_children_share_an_account(clinic: Clinic, order: tuple[str, ...]) -> None:
    result = await run_import(clinic, *map(row, order), row(ADULT))
    assert (len(set(result.linked)), [(item.row, item.code) for item in result.refused]) == (
        3,
        [(4, "MM-LINK-TAKEN")],
    )
    assert [await clinic.sends(number, number) for number in (*order, ADULT)] == [True] * 3 + [False]
    pages = citizen_pages(clinic.env)
    session = family_session(clinic, SON, TWIN)
    assert [choice.link.policy_number for choice in await pages.choices(session)] == [MOTHER, SON, TWIN]
    assert (await run_import(clinic, *map(row, order))).present == 3
    await pages.withdraw(session, 1)
    assert len(await pages.receipts(session)) == 1
    result = await run_import(clinic, row(MOTHER), row(SON), row(TWIN), row(TEEN))
    assert (result.present, len(result.linked), [item.row for item in result.refused]) == (2, 1, [2])


async def test_parent_links_online_after_a_childs_paper(clinic: Clinic) -> None:
    await run_import(clinic, row(SON))
    await agree(clinic, family_session(clinic))
    assert [await clinic.sends(number, number) for number in (MOTHER, SON)] == [True, True]


async def test_parents_paper_follows_the_age_rules(clinic: Clinic) -> None:
    await run_import(clinic, row(MOTHER), row(TEEN))
    teenager = session_of(clinic.env, TEEN, "7")
    await agree(clinic, teenager)
    await citizen_pages(clinic.env).withdraw(teenager, 0)
    clinic.clock.at += 3 * 86400
    result = await run_import(clinic, row(TEEN, text="№ 2 от 20.11.2026"))
    assert [item.code for item in result.refused] == ["MM-LINK-AGE"]


async def test_own_paper_replaces_the_parents_at_eighteen(clinic: Clinic) -> None:
    await run_import(clinic, row(MOTHER), row(TEEN))
    clinic.clock.at += 2 * 365 * 86400
    assert not await clinic.sends(TEEN, "at eighteen")
    assert len((await run_import(clinic, row(TEEN, text="№ 2"))).refused) == 1
    assert len((await run_import(clinic, row(TEEN, "7", "№ 3"))).linked) == 1
    assert await clinic.sends(TEEN, "own consent")


async def test_withdrawal_of_one_family_member_leaves_the_others(clinic: Clinic, tmp_path: Path) -> None:
    (link,) = (await run_import(clinic, row(MOTHER))).linked
    await withdraw_durably(clinic.env.context, clinic.env.database, link, "citizen")
    lines = [(SON, "да"), (TEEN, "отозвано"), (ADULT, "да"), (MOTHER, "отозвано")]
    file = tmp_path / "list.csv"
    file.write_text("oid,policy_number,consent\n" + "".join(f"1,{n},{text}\n" for n, text in lines), "utf-8")
    consents = read_consents(file)
    result = await run_import(clinic, *map(consents.withdrawals.apply, consents.rows))
    assert (len(result.linked), [item.row for item in result.refused]) == (2, [2, 4])


@pytest.mark.parametrize(
    ("statuses", "is_accepted"),
    [
        (
            "|Деи\u0306ствует|АКТИВНО|подписано 01.02.2026|действующее|1|+|да|не отозвано|в силе|Active|TRUE",
            True,
        ),
        ("закрыто|архив|0|2|01.02.2026|новое|действует частично|не действует|активно до 01.02.2026|-", False),
    ],
)
def test_only_known_affirmative_statuses_are_accepted(statuses: str, is_accepted: bool) -> None:
    for status in statuses.split("|"):
        assert count_statuses([status], TODAY) == [{"text": status, "count": 1, "accepted": is_accepted}]
        try:
            listed_consent(row(MOTHER) | {"status": status}, TODAY)
        except Refused as error:
            assert (error.field, is_accepted) == ("status", False)  # noqa: PT017  # both outcomes are checked
        else:
            assert is_accepted


@pytest.mark.parametrize("empty", ["01.01.0001 0:00:00", "0001-01-01T00:00:00", "30.12.1899", "00.01.1900"])
@pytest.mark.parametrize(
    ("term", "last_day"),
    [
        ("5 лет", "2029-02-28"),
        ("на 36 месяцев", "2027-02-28"),
        ("Четыре года с даты подписания", "2028-02-29"),
    ],
)
def test_empty_dates_and_terms_are_read(empty: str, term: str, last_day: str) -> None:
    cells = row(MOTHER) | {"withdrawn_on": empty, "expires_on": term}
    assert listed_consent(cells | {"signed_on": "29.02.2024"}, TODAY).consent["last_day"] == last_day
    for signed_on in ("29.02.2020", empty):
        with pytest.raises(Refused):
            listed_consent(cells | {"signed_on": signed_on}, TODAY)
