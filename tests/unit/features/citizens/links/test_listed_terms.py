"""An import applies the terms that a list states, and takes the patient's age at the signing."""

from collections.abc import AsyncIterator
from contextlib import nullcontext
from datetime import UTC, datetime
from pathlib import Path

import pytest

from medmost.domain.consents.consent import Suspension
from medmost.domain.errors import Fatal
from medmost.features.citizens.links.bulk_import_service import import_links, link_waiting
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.row_validation import listed_request
from medmost.features.citizens.links.schemas import ImportLinks, Linked
from medmost.features.daily_work.notifications.state import Event
from medmost.features.daily_work.notifications.texts import render_notification
from medmost.features.setup.checks.consents import check_expiring_consents
from medmost.store.records.consents import links
from medmost.sync.commit import review_links
from medmost.sync.engine.recovery import withdraw_durably
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, ZOYA, Clinic

pytestmark = pytest.mark.slow

MOTHER, CHILD, GROWN, OLD = (f"77990000000000{n}" for n in ("17", "25", "33", "41"))
RELATIVE = ANNA | {"snils": None}
PEOPLE = {
    MOTHER: ANNA,
    CHILD: RELATIVE | {"first_name": "Мария", "birth_date": "2012-12-01"},
    GROWN: RELATIVE | {"first_name": "Ольга", "birth_date": "2008-10-01"},
    OLD: RELATIVE | {"first_name": "Ирина", "birth_date": "1925-06-01"},
}
DAY = 86400


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    """A clinic on November 18, 2026."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        for number, person in PEOPLE.items():
            await clinic.register(number, person)
        yield clinic


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "list.csv"


async def run_import(clinic: Clinic, file: Path, headers: str, *lines: str) -> Linked:
    """Import rows of one account, and check that a dry run predicts their errors."""
    file.write_text("\n".join([f"ЕСИА;Полис;Согласие;{headers}", *(f"1;{line}" for line in lines)]), "utf-8")
    rows = list(read_consents(file).rows)
    clinic.clock.at += 1
    forecast, result = [
        await import_links(clinic.app, ImportLinks(rows, again=True, dry_run=dry_run), lambda *_: None)
        for dry_run in (True, False)
    ]
    assert (forecast.would_link, forecast.refused) == (len(result.linked), result.refused)
    assert forecast.present == result.present == len(lines) - len(result.linked) - len(result.refused)
    return result


async def link_without_checks(clinic: Clinic, number: str, text: str, **dates: str | int) -> None:
    """Store a link as release 0.5.0 did, which ignored the term and took the age at the import."""
    request = listed_request({"oid": "1", "policy_number": number, "consent": {"text": text}})
    cipher = clinic.env.context.cipher

    def store(tx) -> None:
        id_ = links.add(
            tx,
            cipher,
            account="1",
            policy_number=number,
            consent={"text": "да"},
            consent_hash=request.consent_hash,
            at=clinic.clock.at,
        )
        review_links(tx, clinic.env.context, [id_])
        link = links.by_id(tx, cipher, id_)
        link.consent = request.consent | dates
        links.save(tx, cipher, [link])

    await clinic.env.database.write(store)


@pytest.mark.parametrize(
    ("headers", "cells"),
    [
        ("Примечание", "№ 3 от {} сроком на 5 лет;"),
        ("Срок", "№ 3 от {};5 лет"),
        ("Срок действия, лет", "№ 3 от {};5"),
        ("Срок действия (мес.)", "№ 3 от {};60"),
        ("Действителен до", "№ 3 от {};5 лет"),
        ("Срок действия;Срок", "№ 3 от {};10 лет;5 лет"),
        ("Дата подписания", "да, на пять лет;{}"),
    ],
)
async def test_term_applies_wherever_it_is(clinic: Clinic, file: Path, headers: str, cells: str) -> None:
    (rejected,) = (await run_import(clinic, file, headers, f"{MOTHER};{cells.format('24.12.2020')}")).refused
    assert "has expired" in rejected.en
    await run_import(clinic, file, headers, f"{MOTHER};{cells.format('24.12.2021')}")
    assert (await clinic.stored()).consent["last_day"] == "2026-12-24"


@pytest.mark.parametrize(
    ("cells", "advice"),
    [
        ("да, на время лечения;", "«5 лет»"),
        ("да;пока лечится", "«5 лет»"),
        ("да, на 5 лет;", "date of signing"),
    ],
)
async def test_unreadable_term_is_rejected(clinic: Clinic, file: Path, cells: str, advice: str) -> None:
    (rejected,) = (await run_import(clinic, file, "Срок", f"{MOTHER};{cells}")).refused
    assert advice in rejected.en


async def test_date_that_may_be_the_policys_ends_the_link(clinic: Clinic, file: Path) -> None:
    assert (await run_import(clinic, file, "Действителен до", f"{MOTHER};№ 1;01.01.2026")).refused
    assert read_consents(file).ambiguous == ["Действителен до"]
    assert (await run_import(clinic, file, "Действителен до", f"{MOTHER};№ 1;01.01.2027")).linked
    assert (await clinic.stored()).consent["last_day"] == "2027-01-01"
    clinic.clock.at += 45 * DAY
    assert not await clinic.sends(MOTHER, "late")


@pytest.mark.parametrize(
    "headers",
    [
        "Срок действия полиса;Срок хранения",
        "Действителен до;Срок согласия",
        "Действует до (полис);Действует с",
    ],
)
async def test_other_terms_are_ignored(clinic: Clinic, file: Path, headers: str) -> None:
    assert (await run_import(clinic, file, headers, f"{MOTHER};№ 1;01.01.2026;")).linked


async def test_last_day_in_a_status_applies(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, "Статус", f"{MOTHER};да;действует до 01.01.2027")
    assert (await clinic.stored()).consent["last_day"] == "2027-01-01"


async def test_consent_until_an_age_ends_on_that_birthday(clinic: Clinic, file: Path) -> None:
    result = await run_import(clinic, file, "Срок", f"{GROWN};да;до совершеннолетия", f"{CHILD};да;до 14 лет")
    assert [row.row for row in result.refused] == [1]
    clinic.clock.at += 12 * DAY
    assert await clinic.sends(CHILD, "at thirteen")
    clinic.clock.at += DAY
    assert not await clinic.sends(CHILD, "at fourteen")


async def test_two_digit_birth_year_is_compared_with_the_policy(clinic: Clinic, file: Path) -> None:
    lines = (f"{CHILD};да;01.12.13", f"{CHILD};да;01.12.12", f"{OLD};да;01.06.25")
    result = await run_import(clinic, file, "Дата рождения", *lines)
    assert [(row.row, row.code) for row in result.refused] == [(1, "MM-LINK-PERSON")]


@pytest.mark.parametrize("cells", ["№ 2;30.09.2026", "№ 2 от 30.09.2026;"])
async def test_parents_paper_does_not_link_a_grown_child(clinic: Clinic, file: Path, cells: str) -> None:
    result = await run_import(clinic, file, "Дата подписания", f"{GROWN};{cells}", f"{MOTHER};{cells}")
    assert [(row.row, row.code) for row in result.refused] == [(1, "MM-LINK-AGE")]
    assert [await clinic.sends(number, number) for number in (GROWN, MOTHER)] == [False, True]


async def test_grown_childs_row_does_not_name_the_parents_link(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, "Срок", f"{MOTHER};да;")
    lines = (f"{GROWN};от 30.09.2026;", f"{GROWN};от 30.09.2020;5 лет", f"{GROWN};да;до совершеннолетия")
    result = await run_import(clinic, file, "Срок", *lines)
    assert ["Link 1" in row.en for row in result.refused] == [False] * 3


async def test_renewal_in_the_same_list_prevents_a_suspension(clinic: Clinic, file: Path) -> None:
    await link_without_checks(clinic, MOTHER, "да", signing_day="2020-11-01")
    lines = (f"{MOTHER};да;01.11.2020;5 лет", f"{MOTHER};да;01.11.2026;5 лет")
    assert not (await run_import(clinic, file, "Дата подписания;Срок", *lines)).refused
    assert (await clinic.stored()).consent["last_day"] == "2031-11-01"


async def test_paper_signed_on_the_eighteenth_birthday_is_the_patients(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, "Дата подписания", f"{GROWN};№ 2;01.10.2026")
    assert await clinic.sends(GROWN, "own consent")


@pytest.mark.parametrize("is_revoked", [False, True])
async def test_repeated_import_frees_the_parents_account(
    clinic: Clinic, file: Path, is_revoked: bool
) -> None:
    await link_without_checks(clinic, GROWN, "да", signing_day="2026-09-30")
    if is_revoked:
        await withdraw_durably(clinic.env.context, clinic.env.database, 1, "officer")
    await run_import(clinic, file, "Дата подписания", f"{GROWN};да;30.09.2026", f"{MOTHER};да;30.09.2026")
    assert [await clinic.sends(number, number) for number in (GROWN, MOTHER)] == [False, True]


async def test_repeated_import_suspends_a_link_whose_term_was_ignored(clinic: Clinic, file: Path) -> None:
    text = "№ 3 от 24.12.2020 сроком на 5 лет"
    await link_without_checks(clinic, MOTHER, text)
    (rejected,) = (await run_import(clinic, file, "Срок", f"{MOTHER};{text};")).refused
    assert "Link 1 was created from this row" in rejected.en
    assert (await clinic.stored()).suspension is Suspension.EXPIRED


@pytest.mark.parametrize(
    ("newer", "older"),
    [
        ("да;01.11.2026;", "да;01.11.2020;5 лет"),
        ("да;01.11.2026;", "да;;01.01.2027"),
        ("да;;", "да;01.11.2020;5 лет"),
        ("да;;бессрочно", "да;;01.01.2026"),
        ("№ 1;01.11.2026;", "№ 1;;01.01.2026"),
        ("№ 1;01.11.2026;5 лет", "№ 1;;01.01.2027"),
        ("№ 1;;01.01.2030", "№ 1;;01.01.2026"),
        ("№ 2;;", "№ 1;01.11.2020;5 лет"),
    ],
)
async def test_older_row_never_shortens_a_link(clinic: Clinic, file: Path, newer: str, older: str) -> None:
    await run_import(clinic, file, "Дата подписания;Срок", f"{MOTHER};{newer}")
    consent = (await clinic.stored()).consent
    await run_import(clinic, file, "Дата подписания;Срок", f"{MOTHER};{older}")
    assert (await clinic.stored()).consent == consent
    assert await clinic.sends(MOTHER, "still linked")


DATED = "Дата подписания;Срок"
FIRST = f"{MOTHER};№ 17;28.11.2025;1 год"
SECOND = f"{MOTHER};№ 940;15.11.2026;1 год"


@pytest.mark.parametrize(
    "limit",
    [
        "до прекращения обработки",
        "до тех пор, пока не будет отозвано",
        "с 01.11.2026 до отзыва, но не более 5 лет",
        "бессрочно и может быть отозвано путём удаления профиля",
        "до достижения целей, если иное не указано в законе",
        "до достижения целей обработки моих данных или его отзыва",
        "до достижения целей либо утраты необходимости в них",
    ],
)
async def test_open_limit_is_not_a_withdrawal(clinic: Clinic, file: Path, limit: str) -> None:
    assert (await run_import(clinic, file, "Срок", f"{MOTHER};действует {limit}, отозвано;")).refused
    assert (await run_import(clinic, file, "Срок", f"{MOTHER};действует {limit};")).linked


@pytest.mark.parametrize("lists", [[[FIRST], [SECOND], [SECOND, FIRST]], [[FIRST, SECOND, SECOND]]])
async def test_later_paper_renews_a_link(clinic: Clinic, file: Path, lists: list[list[str]]) -> None:
    for lines in lists:
        assert not (await run_import(clinic, file, DATED, *lines)).refused
    clinic.clock.at += 30 * DAY
    await run_import(clinic, file, DATED, FIRST)
    assert await clinic.sends(MOTHER, "in the second year")
    clinic.clock.at += 365 * DAY
    assert not await clinic.sends(MOTHER, "in the third year")


@pytest.mark.parametrize(
    "line",
    [
        f"{MOTHER};№ 9;01.11.2025;",
        f"{MOTHER};№ 9;;",
        f"{MOTHER};№ 9 от 01.01.2030;;",
        f"{OLD};№ 9;15.11.2026;",
    ],
)
async def test_other_paper_renews_nothing(clinic: Clinic, file: Path, line: str) -> None:
    await run_import(clinic, file, DATED, FIRST)
    code = "MM-LINK-CONSENT" if "2030" in line else "MM-LINK-TAKEN"  # it cannot have been signed yet
    assert [row.code for row in (await run_import(clinic, file, DATED, line)).refused] == [code]


async def test_no_paper_of_a_renewed_link_undoes_a_withdrawal(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST, SECOND)
    await withdraw_durably(clinic.env.context, clinic.env.database, 1, "officer")
    result = await run_import(clinic, file, DATED, FIRST, SECOND, f"{MOTHER};№ 17;;", f"{MOTHER};№ 940;;")
    assert [row.code for row in result.refused] == ["MM-LINK-WITHDRAWN"] * 4


@pytest.mark.parametrize(
    ("term", "last_day"),
    [
        ("до отзыва (срок хранения 5 лет)", None),
        ("10 лет, хранить 5 лет", "2030-11-01"),
        ("до отзыва (срок хранения 3 года)", "2025-11-01"),
        ("5 лет, хранить 5 лет", "2025-11-01"),
        ("бессрочно", "2025-11-01"),
        ("", "2025-11-01"),
    ],
)
async def test_repeated_import_corrects_only_a_misread_term(
    clinic: Clinic, file: Path, term: str, last_day: str | None
) -> None:
    await link_without_checks(clinic, MOTHER, "№ 1", signing_day="2020-11-01", last_day="2025-11-01")
    await clinic.env.database.write(lambda tx: review_links(tx, clinic.env.context, [1]))
    assert (await clinic.stored()).suspension is Suspension.EXPIRED
    await run_import(clinic, file, DATED, f"{MOTHER};№ 1;01.11.2020;{term}")
    assert (await clinic.stored()).consent.get("last_day") == last_day
    assert await clinic.sends(MOTHER, "result") == (last_day != "2025-11-01")


async def test_only_a_later_paper_replaces_an_expired_link(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    clinic.clock.at += 30 * DAY
    assert (await run_import(clinic, file, DATED, f"{MOTHER};№ 9;01.11.2020;")).refused
    assert (await run_import(clinic, file, DATED, SECOND)).linked


@pytest.mark.parametrize("line", [f"{MOTHER};№ 1;01.11.2020;до отзыва, хранить 5 лет", SECOND])
async def test_no_paper_dismisses_a_reported_death(clinic: Clinic, file: Path, line: str) -> None:
    await link_without_checks(clinic, MOTHER, "№ 1", signing_day="2020-11-01", last_day="2025-11-01")
    link = await clinic.stored()
    link.suspension = Suspension.DECEASED
    await clinic.env.database.write(lambda tx: links.save(tx, clinic.env.context.cipher, [link]))
    await run_import(clinic, file, DATED, line)
    assert not await clinic.sends(MOTHER, "result")


async def test_api_request_renews_a_link(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    row = {"oid": "1", "policy_number": MOTHER, "consent": {"paper": "№ 940"}, "signed_on": "2026-11-15"}
    assert (await import_links(clinic.app, ImportLinks([row]), lambda *_: None)).linked == [1]
    assert "last_day" not in (await clinic.stored()).consent


async def test_waiting_row_renews_a_link(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    paper = {"consent": {"text": "№ 940", "signing_day": "2026-11-15"}, "consent_hash": "940"}
    row = paper | {"account": "1", "policy_number": MOTHER, "birth_date": None, "at": clinic.clock.at}
    await clinic.env.database.write(lambda tx: links.add_waiting(tx, clinic.env.context.cipher, **row))
    await link_waiting(clinic.app)
    clinic.clock.at += 30 * DAY
    assert await clinic.sends(MOTHER, "in the second year")


async def test_paper_of_another_policy_holder_renews_nothing(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    await clinic.edit(next(iter(clinic.cards)), **ZOYA)
    assert (await run_import(clinic, file, f"{DATED};Дата рождения", f"{SECOND};01.01.1944")).refused
    assert (await clinic.stored()).consent["text"] == "№ 17"


@pytest.mark.parametrize(("years", "last_day"), [(5, "2025-11-01"), (25, "2045-11-01")])
async def test_repeated_import_ends_a_link_with_its_storage_period(
    clinic: Clinic, file: Path, years: int, last_day: str
) -> None:
    await link_without_checks(clinic, MOTHER, "да", signing_day="2020-11-01")
    for _ in range(2):
        await run_import(clinic, file, DATED, f"{MOTHER};да;01.11.2020;на срок хранения карты ({years} лет)")
        assert (await clinic.stored()).consent["last_day"] == last_day
    assert await clinic.sends(MOTHER, "result") == (years == 25)


async def test_endless_link_is_named_if_its_term_has_no_start(clinic: Clinic, file: Path) -> None:
    await link_without_checks(clinic, MOTHER, "да")
    (rejected,) = (await run_import(clinic, file, DATED, f"{MOTHER};да;;на срок хранения (5 лет)")).refused
    assert "Link 1 of this account is still active" in rejected.en


async def test_repeated_import_corrects_a_term_that_was_read_as_an_age(clinic: Clinic, file: Path) -> None:
    await link_without_checks(clinic, MOTHER, "да", signing_day="2026-11-01", until_age=5)
    await clinic.env.database.write(lambda tx: review_links(tx, clinic.env.context, [1]))
    await run_import(clinic, file, DATED, f"{MOTHER};да;01.11.2026;до достижения целей либо 5 лет")
    assert (await clinic.stored()).consent["last_day"] == "2031-11-01"
    assert await clinic.sends(MOTHER, "result")


THIS_YEAR = "да;25.12.2025;по 31.12.2026"
NEXT_YEAR = "15.11.2026;с 01.01.2027 по 31.12.2027"


@pytest.mark.parametrize("text", ["да", "№ 2"])
@pytest.mark.parametrize("is_linked", [False, True])
async def test_renewal_is_entered_in_advance(clinic: Clinic, file: Path, text: str, is_linked: bool) -> None:
    lines = (f"{MOTHER};{text};{NEXT_YEAR}", f"{MOTHER};{THIS_YEAR}")
    if is_linked:
        await run_import(clinic, file, DATED, lines[1])
    for days in (1, 50, 1):
        assert not (await run_import(clinic, file, DATED, *lines)).refused
        clinic.clock.at += days * DAY
        assert await clinic.sends(MOTHER, str(clinic.clock.at))
    clinic.clock.at += 365 * DAY
    assert len((await run_import(clinic, file, DATED, *lines)).refused) == 2
    assert not await clinic.sends(MOTHER, "after both terms")


@pytest.mark.parametrize(
    ("current", "cells"),
    [
        (f"{OLD};нет;;", f"да;{NEXT_YEAR}"),
        (f"{MOTHER};да;25.12.2025;по 30.12.2026", f"№ 2;{NEXT_YEAR}"),
        (f"{MOTHER};да;25.12.2025;по 30.12.2026", f"да;{NEXT_YEAR}"),
        (f"{MOTHER};{THIS_YEAR}", "№ 2, с 01.01.2027;;"),
    ],
)
async def test_other_early_paper_names_its_day(clinic: Clinic, file: Path, current: str, cells: str) -> None:
    rejected = (await run_import(clinic, file, DATED, current, f"{MOTHER};{cells}")).refused[-1]
    assert "import it on 01.01.2027" in rejected.en
    assert "revoke" not in rejected.en
    clinic.clock.at += 44 * DAY
    assert not await clinic.sends(MOTHER, "before the import")
    for _ in range(2):
        assert not (await run_import(clinic, file, DATED, f"{MOTHER};{cells}")).refused
    assert await clinic.sends(MOTHER, "after the import")


@pytest.mark.parametrize("cells", [f"да;{NEXT_YEAR}", "№ 2, с 01.01.2027;;", "№ 2;;с 01.01.2027"])
async def test_early_paper_does_not_undo_a_withdrawal(clinic: Clinic, file: Path, cells: str) -> None:
    await run_import(clinic, file, DATED, f"{MOTHER};{THIS_YEAR}", f"{MOTHER};{cells}")
    await withdraw_durably(clinic.env.context, clinic.env.database, 1, "officer")
    for days in (1, 50):
        clinic.clock.at += days * DAY
        (rejected,) = (await run_import(clinic, file, DATED, f"{MOTHER};{cells}")).refused
        assert rejected.code == "MM-LINK-WITHDRAWN"


async def test_earlier_withdrawal_does_not_outdate_an_early_paper(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    await withdraw_durably(clinic.env.context, clinic.env.database, 1, "officer")
    early = f"{MOTHER};№ 3, с 01.01.2027;;"
    await run_import(clinic, file, DATED, f"{MOTHER};№ 2;;по 31.12.2026", early)
    clinic.clock.at += 50 * DAY
    assert (await run_import(clinic, file, DATED, early)).linked


async def test_paper_that_a_new_link_replaced_is_not_an_error(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    clinic.clock.at += 30 * DAY
    assert not (await run_import(clinic, file, DATED, FIRST, SECOND)).refused
    assert not (await run_import(clinic, file, DATED, FIRST)).refused
    assert (await run_import(clinic, file, DATED, f"{MOTHER};№ 941;16.11.2026;1 день")).refused


PARENTS = f"{CHILD};да;01.11.2026;"
ADULTS = f"{CHILD};да;01.12.2030;"
UNTIL_ADULT = 1480 * DAY


async def test_parents_early_renewal_ends_with_the_representation(clinic: Clinic, file: Path) -> None:
    lines = (f"{CHILD};{THIS_YEAR}", f"{CHILD};да;15.11.2026;10 лет с 01.01.2027")
    assert not (await run_import(clinic, file, DATED, *lines)).refused
    clinic.clock.at += UNTIL_ADULT
    assert not await clinic.sends(CHILD, "at eighteen")


@pytest.mark.parametrize("stored_day", ["2026-11-01", "2030-12-01"])
async def test_adults_own_paper_may_have_the_parents_text(
    clinic: Clinic, file: Path, stored_day: str
) -> None:
    await link_without_checks(clinic, CHILD, "да", signing_day=stored_day)
    clinic.clock.at += UNTIL_ADULT
    for linked in ([2], []):
        result = await run_import(clinic, file, DATED, PARENTS, ADULTS)
        assert (result.linked, result.refused) == (linked, [])
    assert await clinic.sends(CHILD, "own consent")


@pytest.mark.parametrize("cells", ["01.11.2026;", "30.11.2030;", ";", ";с 02.12.2030"])
async def test_parents_paper_is_reported_as_suspended(clinic: Clinic, file: Path, cells: str) -> None:
    await run_import(clinic, file, DATED, PARENTS)
    clinic.clock.at += UNTIL_ADULT
    (rejected,) = (await run_import(clinic, file, DATED, f"{CHILD};да;{cells}")).refused
    assert rejected.code == "MM-LINK-SUSPENDED"
    assert "own consent is required" in rejected.en
    assert not await clinic.sends(CHILD, "at eighteen")


async def test_adults_paper_does_not_undo_a_withdrawal(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, PARENTS)
    clinic.clock.at += UNTIL_ADULT
    await withdraw_durably(clinic.env.context, clinic.env.database, 1, "officer")
    assert [row.code for row in (await run_import(clinic, file, DATED, ADULTS)).refused] == [
        "MM-LINK-WITHDRAWN"
    ]


async def test_adults_paper_with_the_mothers_account_changes_nothing(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, f"{MOTHER};да;;", PARENTS)
    clinic.clock.at += UNTIL_ADULT
    assert [row.code for row in (await run_import(clinic, file, DATED, ADULTS)).refused] == ["MM-LINK-TAKEN"]
    assert (await clinic.stored(2)).state == "active"


async def test_suspended_link_is_never_a_success(clinic: Clinic, file: Path) -> None:
    await run_import(clinic, file, DATED, FIRST)
    await clinic.delete(next(iter(clinic.cards)))
    await clinic.wait_minutes(10)
    assert [row.code for row in (await run_import(clinic, file, DATED, FIRST)).refused] == [
        "MM-LINK-SUSPENDED"
    ]


async def test_new_link_that_is_suspended_is_not_counted_as_linked(clinic: Clinic) -> None:
    await clinic.register(MOTHER, ZOYA)
    row = {"oid": "1", "policy_number": MOTHER, "consent": {"text": "да"}}
    result = await import_links(clinic.app, ImportLinks([row], again=True), lambda *_: None)
    assert (result.linked, result.present, result.refused[0].code) == ([], 0, "MM-LINK-SUSPENDED")


async def test_early_paper_does_not_wait_for_emias(clinic: Clinic) -> None:
    clinic.env.emias.down = True
    row = {"oid": "1", "policy_number": "7756410834123459", "consent": {"text": "с 01.01.2027"}}
    result = await import_links(clinic.app, ImportLinks([row], wait=True), lambda *_: None)
    assert "could not be verified" in result.refused[0].en
    assert result.unchecked == []


@pytest.mark.parametrize("text", ["да", "№ 2"])
@pytest.mark.parametrize(("listed", "stored"), [("30.06.2027", "2027-06-30"), ("31.12.2028", "2027-12-31")])
async def test_corrected_early_renewal_can_only_shorten_the_term(
    clinic: Clinic, file: Path, text: str, listed: str, stored: str
) -> None:
    current = f"{MOTHER};{THIS_YEAR}"
    renewal = f"{MOTHER};{text};{NEXT_YEAR}"
    await run_import(clinic, file, DATED, current, renewal)
    result = await run_import(clinic, file, DATED, current, renewal.replace("31.12.2027", listed))
    assert bool(result.refused) == (listed == "31.12.2028")
    assert (await clinic.stored()).consent["last_day"] == stored


async def test_expiring_consents_are_announced_and_then_counted(clinic: Clinic, file: Path) -> None:
    async def warnings() -> list[str]:
        findings = await clinic.env.database.read(lambda tx: check_expiring_consents(tx, clinic.env.context))
        return [finding.en for finding in findings]

    await run_import(
        clinic, file, DATED, *(f"{number};№ 1;01.01.2026;31.12.2026" for number in (MOTHER, CHILD))
    )
    assert await warnings() == []
    clinic.clock.at += 20 * DAY
    assert await warnings() == ["consents that expire within 30 days: 2"]
    clinic.clock.at += 30 * DAY
    await clinic.env.database.write(lambda tx: review_links(tx, clinic.env.context, [1, 2]))
    assert (await warnings(), await clinic.events()) == ([], ["MM-LINK-EXPIRED"] * 2)
    event = Event(kind="link", at=datetime.now(UTC), system="", code="MM-LINK-EXPIRED")
    assert "have expired" in render_notification("link", "refused", event, at=event.at, lang="en").body


@pytest.mark.parametrize(
    ("cells", "is_rejected"),
    [(";4/25/2027", True), ("4/25/1980;", True), (";25/4/2027", False), ("4/5/1980;", False)],
)
def test_list_whose_dates_start_with_the_month_is_not_read_day_first(file, cells, is_rejected) -> None:
    lines = [
        "oid;policy_number;consent;birth_date;expires_on",
        f"1;{MOTHER};да;;1/12/2027",
        f"2;{OLD};да;{cells}",
    ]
    file.write_text("\n".join(lines), "utf-8")
    with pytest.raises(Fatal, match="line 3: a date starts with the month") if is_rejected else nullcontext():
        assert len(read_consents(file).rows) == 2
