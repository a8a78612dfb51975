"""A withdrawal in a list suspends the link that the withdrawn paper has created."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from xlsxwriter import Workbook

from medmost.domain.consents.consent import Suspension
from medmost.features.citizens.citizen import presenters
from medmost.features.citizens.links.bulk_import_service import import_links
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.schemas import ImportLinks, Linked
from medmost.store.records.consents import links
from support.memory.app import ManualClock, memory_env
from support.memory.citizen import default_terms
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic

pytestmark = pytest.mark.slow

HEADER = ["ЕСИА", "Полис", "Согласие", "Дата подписания", "Дата отзыва", "Статус"]


class Register:
    """A clinic's list for one patient. A line has the cells from «Согласие» on, separated by semicolons."""

    def __init__(self, clinic: Clinic, folder: Path) -> None:
        self.clinic = clinic
        self.file = folder / "list.xlsx"

    async def load(
        self,
        *lines: str,
        hidden: bool = False,
        sheets: dict[str, list[list[str]]] | None = None,
        dry_run: bool = False,
    ) -> Linked:
        rows = [HEADER, *(["1", FIRST, *line.split(";")] for line in lines)]
        with Workbook(self.file, {"in_memory": True}) as book:
            for name, cells in ({"Согласия": rows} | (sheets or {})).items():
                sheet = book.add_worksheet(name)
                sheet.set_row(1, options={"hidden": hidden})
                for number, row in enumerate(cells):
                    sheet.write_row(number, 0, row)
        consents = read_consents(self.file)
        request = ImportLinks(
            list(consents.withdrawals.import_rows(consents.rows)), again=True, dry_run=dry_run
        )
        self.clinic.clock.at += 1
        return await import_links(self.clinic.app, request, lambda *_: None)

    async def suspension(self, link: int = 1) -> Suspension | None:
        return (await self.clinic.stored(link)).suspension


@pytest.fixture
async def register(tmp_path: Path) -> AsyncIterator[Register]:
    """A clinic on November 18, 2026."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, ANNA)
        yield Register(clinic, tmp_path)


async def test_withdrawal_stops_sending_and_an_old_list_does_not_undo_it(register: Register) -> None:
    clinic = register.clinic
    await register.load("№ 17;01.03.2026")
    (forecast,) = (await register.load("№ 17;01.03.2026;10.11.2026", dry_run=True)).refused
    assert await clinic.sends(FIRST, "before")
    (rejected,) = (await register.load("№ 17;01.03.2026;10.11.2026")).refused
    assert rejected == forecast
    assert rejected.en.endswith("the import suspends link 1")
    (view,) = presenters.choices_of([await clinic.choice(ANNA, FIRST)], "ru", default_terms())
    assert (view.state, view.since) == ("withdrawn", "")  # the link's date is not that of the withdrawal
    for old in ("№ 17;01.03.2026", "№ 17;09.11.2026", "№ 18;09.11.2026", "бланк 17"):
        assert (await register.load(old)).refused, old
    assert not await clinic.sends(FIRST, "after")
    await clinic.link(FIRST, consent={"by": "esia"}, proven=True)
    await register.load("№ 17;01.03.2026;10.11.2026")
    assert await clinic.sends(FIRST, "online")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("да", ["да;;+"]),
        ("да", ["да;;01.11.2026"]),
        ("да", ["да;;01.12.2026"]),
        ("№ 17", ["№ 17;;;отозвано"]),
        ("№ 17", ["№ 17 отозвано 01.11.2026"]),
        ("№ 17", ["отозвано"]),
        ("№ 17", ["отозвано, заявление № 5 от 18.11.2026"]),
        ("№ 17;01.03.2026", ["отозвано заявлением № 5 от 01.11.2026;01.03.2026"]),
        ("№ 17", ["№ 17", "отказ"]),
        ("№ 17 от 01.03.2026", ["отозвано 01.11.2026"]),
        ("№ 17;01.03.2026", ["№ 18;01.04.2026;;отозвано"]),
    ],
)
async def test_withdrawal_in_any_cell_suspends_the_link(
    register: Register, before: str, after: list[str]
) -> None:
    await register.load(before)
    await register.load(*after)
    assert await register.suspension() is Suspension.WITHDRAWN


@pytest.mark.parametrize("placeholder", ["#Н/Д", "#REF!", "31.12.9999"])
async def test_placeholder_for_the_date_withdraws_nothing(register: Register, placeholder: str) -> None:
    await register.load("№ 17")
    assert (await register.load(f"№ 17;;{placeholder}")).refused
    assert await register.suspension() is None
    await register.load(f"№ 17;;{placeholder};отозвано")
    assert await register.suspension() is Suspension.WITHDRAWN


async def test_hidden_withdrawal_counts(register: Register) -> None:
    await register.load("№ 17")
    await register.load("№ 17;;01.11.2026", hidden=True)
    assert await register.suspension() is Suspension.WITHDRAWN


@pytest.mark.parametrize(
    ("name", "cells", "expected"),
    [
        ("Отозванные", [HEADER[:3], ["1", FIRST, "№ 17"]], Suspension.WITHDRAWN),
        ("Отзывы", [["Полис"], [FIRST]], Suspension.WITHDRAWN),
        ("Лист2", [["ЕСИА", "Дата отзыва"], ["1", "18.11.2026"]], Suspension.WITHDRAWN),
        ("Отозванные", [HEADER[:3], ["2", FIRST, "№ 17"]], None),
        ("Приёмы", [["Полис", "Статус"], [FIRST, "отменено"]], None),
    ],
)
async def test_withdrawal_on_another_sheet(
    register: Register, name: str, cells: list[list[str]], expected: Suspension | None
) -> None:
    await register.load("№ 17")
    await register.load("№ 17", sheets={name: cells})
    assert await register.suspension() is expected


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("№ 18;05.11.2026", ["№ 17;;01.11.2026"]),
        ("да;05.11.2026", ["да;01.03.2026;10.11.2026"]),
        ("№ 18", ["№ 17;;;отозвано"]),
        ("№ 18", ["отозвано 01.11.2026"]),
        ("№ 18;05.11.2026", ["отозвано по заявлению № 18 от 01.11.2026"]),
        ("№ 18", ["отозвано", "№ 18"]),
        ("№ 18", ["№ 18;;нет;не отозвано"]),
    ],
)
async def test_newer_consent_stays(register: Register, before: str, after: list[str]) -> None:
    await register.load(before)
    await register.load(*after)
    assert await register.suspension() is None


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("отказ", None),
        ("да;01.03.2025;;отозвано", None),
        ("№ 25;;;отозвано", Suspension.WITHDRAWN),
        ("отозвано 18.11.2026", Suspension.WITHDRAWN),
    ],
)
async def test_paper_from_the_console_ends_only_by_its_number_or_a_date(
    register: Register, line: str, expected: Suspension | None
) -> None:
    row = {"oid": "1", "policy_number": FIRST, "consent": {"paper": "№ 25"}, "explicit": True}
    await import_links(register.clinic.app, ImportLinks([row]), lambda *_: None)
    (rejected,) = (await register.load(line)).refused
    assert await register.suspension() is expected
    assert ("is still active" in rejected.en) == (expected is None)
    await register.load(sheets={"Отзывы": [["Полис"], [FIRST]]})
    assert await register.suspension() is Suspension.WITHDRAWN


async def test_online_consent_stays(register: Register) -> None:
    await register.clinic.link(FIRST, consent={"by": "esia"}, proven=True)
    (rejected,) = (await register.load("отозвано")).refused
    assert "Link 1 of this account is still active" in rejected.en


@pytest.mark.parametrize(
    ("old", "withdrawn", "new"),
    [
        ("№ 17", "отозвано", "№ 18"),
        ("да;01.03.2026", "да;01.03.2026;01.11.2026", "да;05.11.2026"),
        ("№ 17;01.03.2026", "№ 17;01.03.2026;;отозвано", "№ 18;05.11.2026"),
    ],
)
async def test_new_paper_resumes_sending_although_the_list_keeps_the_withdrawal(
    register: Register, old: str, withdrawn: str, new: str
) -> None:
    await register.load(old)
    await register.load(withdrawn)
    assert len((await register.load(withdrawn, new)).refused) == 1
    await register.load(withdrawn)
    assert await register.clinic.sends(FIRST, "again")


async def test_withdrawal_cancels_a_link_that_awaits_verification(register: Register) -> None:
    clinic = register.clinic
    paper: Any = {"account": "1", "policy_number": FIRST, "consent": {"text": "№ 5"}, "consent_hash": "5"}
    await clinic.env.database.write(
        lambda tx: links.add_waiting(
            tx, clinic.env.context.cipher, birth_date=None, at=clinic.clock.at, **paper
        )
    )
    await register.load("№ 5;;;отозвано")
    assert (await clinic.stored()).state == "revoked"


async def test_withdrawal_of_an_account_leaves_the_childs_link(register: Register) -> None:
    clinic = register.clinic
    await clinic.register(SECOND, ZOYA | {"birth_date": "2020-01-01"})
    await clinic.link(SECOND, consent={"text": "да"})
    await register.load(sheets={"Отзывы": [["ЕСИА"], ["1"]]})
    assert await register.suspension() is None
