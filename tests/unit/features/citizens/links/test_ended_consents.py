"""Only a newer consent undoes a withdrawal or an erasure (rule: withdrawal-stays)."""

from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.consents.consent import Suspension
from medmost.domain.errors import Fatal
from medmost.features.administration.erasure.schemas import ErasePerson
from medmost.features.administration.erasure.service import erase_person
from medmost.features.citizens.links.bulk_import_service import import_links, link_waiting
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.citizens.links.schemas import ImportLinks, Linked
from medmost.features.setup.checks.consents import check_recreated_links
from medmost.store.records.consents import links
from medmost.store.recovery_files import RecoveryFiles
from medmost.sync.engine.recovery import recover, withdraw_durably
from support.memory.app import ManualClock, memory_env
from support.memory.clinic import ANNA, FIRST, SECOND, ZOYA, Clinic

DAY = 86400
WITHDRAWN = "MM-LINK-WITHDRAWN"
NOT_IN_EFFECT = "MM-LINK-CONSENT"


@pytest.fixture
async def clinic(tmp_path: Path) -> AsyncIterator[Clinic]:
    """A clinic with one patient, on November 18, 2026."""
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock, patient_keys=True) as env:
        clinic = Clinic(env, clock)
        clinic.app.config = SimpleNamespace(
            environment=SimpleNamespace(name="test"), legal=SimpleNamespace(operator=""), folder=tmp_path
        )
        await clinic.register(FIRST, ANNA)
        yield clinic


def row(text: str, **cells: str | bool) -> dict[str, Any]:
    return {"oid": "1", "policy_number": FIRST, "consent": {"text": text}} | cells


async def run_import(clinic: Clinic, *rows: dict[str, Any], **options: bool) -> Linked:
    clinic.clock.at += 1
    return await import_links(clinic.app, ImportLinks(list(rows), again=True, **options), lambda *_: None)


async def errors(clinic: Clinic, *rows: dict[str, Any], **options: bool) -> list[str]:
    return [rejected.code for rejected in (await run_import(clinic, *rows, **options)).refused]


async def end(clinic: Clinic, how: str = "withdrawal", link: int = 1) -> None:
    clinic.clock.at += 1
    if how == "erasure":
        await erase_person(clinic.app, ErasePerson(FIRST, actor="officer"))
    else:
        assert await withdraw_durably(clinic.env.context, clinic.env.database, link, "citizen")
    clinic.clock.at += 1


@pytest.mark.parametrize("how", ["withdrawal", "erasure"])
async def test_only_a_newer_consent_links_again(clinic: Clinic, how: str) -> None:
    await run_import(clinic, row("бланк № 17"))
    await end(clinic, how)
    clinic.clock.at += 2 * DAY
    for old in (
        row("бланк № 17"),
        row("Согласие №017 "),
        row("да"),
        row("№ 17", oid="2"),
        row("№ 17", signed_on="18.11.2026"),
        row("№ 18", signed_on="17.11.2026"),
        row("№ 18 от 1 ноября 2026 г."),
    ):
        assert await errors(clinic, old, dry_run=True) == await errors(clinic, old) == [WITHDRAWN], old
    assert not await clinic.sends(FIRST, "new")
    for newer in (row("№ 18"), row("№ 18 от 18.11.2026"), row("бланк № 17", signed_on="19.11.26")):
        assert (await run_import(clinic, newer, dry_run=True)).would_link == 1, newer
    assert await errors(clinic, row("бланк № 17", explicit=True)) == []
    assert await clinic.sends(FIRST, "newer")


async def test_paper_that_was_listed_during_an_online_consent_is_not_new(clinic: Clinic) -> None:
    await clinic.link(FIRST, consent={"by": "esia"}, proven=True)
    await run_import(clinic, row("№ 17"))
    await end(clinic)
    assert await errors(clinic, row("№ 17")) == [WITHDRAWN]


async def test_withdrawal_follows_the_person_and_not_the_number(clinic: Clinic) -> None:
    await run_import(clinic, row("да"))
    await end(clinic)
    await clinic.edit(next(iter(clinic.cards)), policy_number=SECOND)
    await clinic.register(FIRST, ZOYA)
    assert await errors(clinic, row("да", policy_number=SECOND)) == [WITHDRAWN]
    assert await errors(clinic, row("да", oid="2")) == []


async def test_withdrawal_cancels_a_row_that_waits_for_emias(clinic: Clinic) -> None:
    await clinic.link(FIRST)
    waiting: Any = {"account": "1", "policy_number": FIRST, "consent": {"text": "№ 5"}, "consent_hash": "5"}
    await clinic.env.database.write(
        lambda tx: links.add_waiting(
            tx, clinic.env.context.cipher, birth_date=None, at=clinic.clock.at, **waiting
        )
    )
    await end(clinic)
    assert await link_waiting(clinic.app) == 0
    assert ((await clinic.stored(2)).rejection or {})["code"] == WITHDRAWN


async def test_withdrawal_survives_a_rollback_that_loses_the_link(clinic: Clinic, tmp_path: Path) -> None:
    database = clinic.env.database
    files = database.recovery_files = RecoveryFiles(tmp_path / "state.db")
    await run_import(clinic, row("№ 17"))
    await end(clinic)
    await database.write(lambda tx: tx.execute("DELETE FROM link"))
    await database.write(lambda tx: recover(tx, clinic.env.context, files))
    assert await errors(clinic, row("№ 17")) == [WITHDRAWN]


async def test_erasure_by_an_earlier_release_requires_a_dated_consent(clinic: Clinic) -> None:
    await run_import(clinic, row("№ 17"))
    await end(clinic, "erasure")
    await clinic.env.database.write(lambda tx: tx.execute("DELETE FROM consent_mark"))
    assert await errors(clinic, row("№ 17"), row("№ 17 от 17.11.2026")) == [WITHDRAWN] * 2
    assert await errors(clinic, row("№ 18 от 18.11.2026")) == []


@pytest.mark.parametrize("how", ["withdrawal", "erasure"])
async def test_check_reports_a_link_that_an_earlier_release_recreated(clinic: Clinic, how: str) -> None:
    async def findings() -> list[str]:
        found = await clinic.env.database.read(
            lambda tx: check_recreated_links(tx, clinic.env.context.cipher)
        )
        return [finding.en.partition(": ")[2] for finding in found]

    await run_import(clinic, row("№ 17"))
    await end(clinic, how)
    await clinic.env.database.write(lambda tx: tx.execute("DELETE FROM consent_mark"))
    link = await clinic.link(FIRST, consent={"text": "№ 17"})
    assert await findings() == [f"1 (IDs: {link})"]
    for valid in (row("№ 17", explicit=True), row("№ 18 от 18.11.2026")):
        await end(clinic, link=link)
        (link,) = (await run_import(clinic, valid)).linked
        assert await findings() == []


async def test_link_stops_after_its_last_day_until_it_is_signed_again(clinic: Clinic) -> None:
    await run_import(clinic, row("да"))
    assert (await run_import(clinic, row("да", signed_on="01.11.2026", expires_on="18.11.2026"))).present == 1
    assert await clinic.sends(FIRST, "last day")
    clinic.clock.at += DAY
    assert not await clinic.sends(FIRST, "next day")
    assert (await clinic.stored()).suspension is Suspension.EXPIRED
    assert (await clinic.choice(ANNA, FIRST)).obstacle == "expired"
    assert await errors(clinic, row("да", expires_on="18.11.2027")) == [NOT_IN_EFFECT]
    assert await errors(clinic, row("да", signed_on="19.11.2026", expires_on="18.11.2027")) == []
    assert await clinic.sends(FIRST, "renewed")


async def test_list_that_shows_a_consent_as_ended_does_not_link(clinic: Clinic, tmp_path: Path) -> None:
    async def links_with(*lines: str) -> bool:
        header = "ЕСИА;Полис;Согласие;Дата подписания;Действует до;Дата отзыва;Статус"
        (tmp_path / "list.csv").write_text("\n".join([header, *(f"1;{FIRST};{line}" for line in lines)]))
        consents = read_consents(tmp_path / "list.csv")
        assert len(consents.rows) == len(lines)
        rows = map(consents.withdrawals.apply, consents.rows)
        return bool((await run_import(clinic, *rows, dry_run=True)).would_link)

    for ended in (
        ["да;;;01.11.2026;"],
        ["да;;;+;"],
        ["да;;;;отозвано"],
        ["да;;17.11.2026;;"],
        ["да;;46000;;"],
        ["да;;04/25/2027;;"],
        ["№ 3 от 31.02.2026;;;;"],
        ["да;;31.02.2027;;"],
        ["да;19.11.2026;;;"],
        ["до 01.11.26;;;;"],
        ["до 1 ноября 2026 г.;;;;"],
        ["01.01.2025 – 31.12.2025;;;;"],
        ["№ 5, 01.01.2025-31.12.2025;;;;"],
        ["№ 17;;;;", "отозвано;;;;"],
        ["№ 17 отозвано;;;;", "№ 17;;;;"],
        ["№ 17;;;01.11.2026;", "№ 18;30.10.2026;;;"],
    ):
        assert not await links_with(*ended), ended
    for valid in (
        ["да;01.11.2026 14:30;бессрочно;—;действует"],
        ["да;;01.01.2026 – 31.12.2026;нет;не отозвано"],
        ["до 01.12.27;;;;"],
        ["да;;25/04/2027;;"],
        ["да;04/03/2026;03/04/2027;;"],
        ["№ 17;;;;", "ожидается;;;;"],
        ["№ 17 отозвано;;;;", "№ 18;;;;"],
        ["№ 18;02.11.2026;;;", "№ 17;;;01.11.2026;"],
    ):
        assert await links_with(*valid), valid


def test_unknown_column_about_withdrawals_is_not_ignored(tmp_path: Path) -> None:
    (tmp_path / "list.csv").write_text(f"ЕСИА;Полис;Согласие;Когда отозвал\n1;{FIRST};да;вчера")
    with pytest.raises(Fatal, match="looks like withdrawn_on"):
        read_consents(tmp_path / "list.csv")
