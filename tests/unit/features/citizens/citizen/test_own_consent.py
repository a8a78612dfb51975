"""A teenager's own consent replaces a parent's."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.consents.consent import AgeLimits
from medmost.domain.errors import Refused
from medmost.features.citizens.citizen.reports_service import list_reports
from medmost.features.citizens.citizen.schemas import ListReports
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.store.channels.citizen_reports import Topic
from support.memory.app import ManualClock, MemoryEnv, memory_env
from support.memory.citizen import citizen_pages, operator_app, session_of
from support.memory.clinic import ANNA, FIRST, Clinic

YEAR = 365 * 86400
FOURTEEN = ANNA | {"birth_date": "2012-06-01"}
SIXTEEN = ANNA | {"birth_date": "2010-06-01"}


def parent_session(env: MemoryEnv) -> CitizenSession:
    session = session_of(env, FIRST, "1")
    assert session.account is not None
    session.account = replace(
        session.account, oid="2", holders=(replace(session.account.holders[0], child=True),)
    )
    return session


async def agree(env: MemoryEnv, session: CitizenSession) -> None:
    pages = citizen_pages(env)
    await pages.accept_consent(session, 0, pages.document("ru").sha256, "ru")


@pytest.mark.parametrize("on_paper", [False, True])
async def test_sending_continues_after_the_representation_ends(tmp_path: Path, on_paper: bool) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, FOURTEEN)
        await (clinic.link(FIRST) if on_paper else agree(env, parent_session(env)))
        clock.at += 2 * YEAR
        assert (await clinic.choice(FOURTEEN, FIRST, child=True)).link is not None
        await agree(env, session_of(env, FIRST, "1"))
        assert await clinic.sends(FIRST, "at sixteen")
        clock.at += 2 * YEAR
        assert await clinic.sends(FIRST, "at eighteen")


async def test_parent_cannot_read_withdraw_or_restore_an_own_consent(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        pages = citizen_pages(env)
        await clinic.register(FIRST, SIXTEEN)
        teenager = session_of(env, FIRST, "1")
        parent = parent_session(env)
        await agree(env, teenager)
        assert await clinic.sends(FIRST, "private")
        assert "private" in str(await pages.export(teenager))
        assert "private" not in str(await pages.export(parent))
        with pytest.raises(Refused, match="MM-LINK-NONE"):
            await pages.withdraw(parent, 0)
        await pages.withdraw(teenager, 0)
        assert await pages.receipts(parent) == []
        with pytest.raises(Refused, match="MM-LINK-AGE"):
            await agree(env, parent)


async def test_setting_lets_a_parent_read_but_not_replace_an_own_consent(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock, ages=AgeLimits(representative_access=True)) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, SIXTEEN)
        await agree(env, session_of(env, FIRST, "1"))
        assert await clinic.sends(FIRST, "shared")
        assert "shared" in str(await citizen_pages(env).export(parent_session(env)))
        await agree(env, parent_session(env))
        assert "representative" not in (await clinic.stored()).consent


async def test_operator_learns_that_a_parent_no_longer_sees_the_reply(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        clinic = Clinic(env, clock)
        await clinic.register(FIRST, SIXTEEN)
        pages, parent = citizen_pages(env), parent_session(env)
        await agree(env, parent)
        await clinic.sends(FIRST, "wrong")
        (record,) = (await pages.policy_history(parent, 0, "ru")).flowed
        await pages.report(parent, 0, record.id, Topic.ERROR, "Ошибка")

        async def is_excluded() -> bool:
            (report,) = await list_reports(operator_app(env, tmp_path), ListReports())
            return report.is_author_excluded

        assert not await is_excluded()
        await agree(env, session_of(env, FIRST, "1"))
        assert (await is_excluded(), await pages.reports(parent)) == (True, [])
