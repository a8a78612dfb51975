"""Searches ignore case, and a doctor's menu has only a doctor's pages."""

import pytest

from medmost.auth.roles import Role, SignedInUser
from medmost.dispatch import run
from medmost.features.records.pairs.schemas import FindPairs
from medmost.web.menu import menu, split_menu
from support.console.server import app_of, console_env
from support.documents.clinic import clinic, deliver, record, waiting

pytestmark = pytest.mark.slow


async def test_document_is_found_by_its_number_in_any_case(tmp_path):
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result", document_id="lab-7f3a"))
        await deliver(env)
        (document,) = await waiting(env)
        for text in ("lab-7f3a", "LAB-7F3A", document.uid.upper()):
            assert [row.pair for row in await run(app_of(env, tmp_path), FindPairs(text))] == [document.pair]


async def test_journal_finds_a_user_in_any_case(tmp_path):
    async with console_env(tmp_path) as env:
        async with env.browser("operator"):
            pass
        exact, typed = [
            (await env.operate("journal.page", actor=name))[1]["rows"] for name in ("operator", "Operator")
        ]
        assert typed == exact != []


@pytest.mark.parametrize(("role", "has_more"), [(Role.DOCTOR, False), (Role.OPERATOR, True)])
def test_only_a_doctor_has_no_collapsed_pages(role, has_more):
    user = SignedInUser(name="anna", role=role, csrf="", digest=b"")
    own, others = split_menu(user, menu(user, "/help", "en"))
    assert (bool(own), bool(others)) == (True, has_more)
