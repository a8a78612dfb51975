"""Paper consents, uploaded lists and the citizen's own forms."""

from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any

from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.store.records.consents import links
from support.console.actions import Case, Click
from support.console.server import Client, ConsoleEnv, console_env
from support.memory.citizen import session_of
from support.memory.clinic import ANNA
from support.memory.patients import document, result

MOTHER = "7799000000000017"
CHILD = "7799000000000025"
_PEOPLE = {
    MOTHER: ANNA,
    CHILD: ANNA | {"first_name": "Мария", "birth_date": "2020-03-01", "snils": None},
}
_WITH_CITIZENS = partial(console_env, citizens=True)


async def _register(env: ConsoleEnv) -> None:
    for number, person in _PEOPLE.items():
        env.backend.emias.put("policy", document("policy", Side.EMIAS, policy_number=number, **person))
    await env.backend.synchronize()


async def _linked(env: ConsoleEnv, number: str) -> bool:
    patient = links.patient_index(env.app.context.cipher, number)
    return bool(await env.app.database.read(lambda tx: links.active(tx, [patient])))


async def _paper(env: ConsoleEnv) -> Click:
    await _register(env)
    fields = {"oid": "1", "policy_number": MOTHER, "birth_date": "10.12.1991", "paper": "№ 3 от 01.02.2026"}
    return Click("/links", "^Link$", fields)


async def _link_another_account(env: ConsoleEnv) -> None:
    await env.operate("link.import", rows=[{"oid": "2", "policy_number": MOTHER, "consent": {"text": "да"}}])


async def _upload(env: ConsoleEnv, number: str) -> None:
    content = f"oid,policy_number,consent\n1,{number},да\n".encode()
    await env.operate("link.upload", name="list.csv", content=content, actor="link-officer")
    await env.app.uploads["link-officer"].task


async def _preview(env: ConsoleEnv) -> Click:
    await _register(env)
    await _upload(env, MOTHER)
    return Click("/links/upload", "^Import")


def _mother(env: ConsoleEnv) -> AbstractAsyncContextManager[Client]:
    session = session_of(env.backend, MOTHER, "1")
    assert session.account is not None
    child = replace(session_of(env.backend, CHILD, "2").account.holders[0], child=True)  # type: ignore[union-attr]  # signed in
    session.account = replace(session.account, holders=(*session.account.holders, child))
    env.console.state.family = session
    return env.citizen(session)


async def _reorder_family(env: ConsoleEnv) -> None:
    """Put the child's policy at the position that the mother's had on the open page."""
    session: CitizenSession = env.console.state.family
    assert session.account is not None
    session.account = replace(session.account, holders=session.account.holders[::-1])


async def _consent(env: ConsoleEnv) -> Click:
    await _register(env)
    return Click("/link/consent?at=0", "^Agree", {"agreed": "yes"})


async def _withdrawal(env: ConsoleEnv) -> Click:
    await _register(env)
    rows = [
        {"oid": oid, "policy_number": number, "consent": {"text": "да"}}
        for oid, number in (("1", MOTHER), ("2", CHILD))
    ]
    await env.operate("link.import", rows=rows)
    return Click("/link", "^Withdraw")


async def _report(env: ConsoleEnv) -> Click:
    await _withdrawal(env)
    env.backend.emias.put("result", result(MOTHER, "d-1"))
    await env.backend.synchronize()
    query = "SELECT id FROM pair WHERE kind = 'result'"
    (pair,) = await env.app.database.read(lambda tx: tx.execute(query).fetchall()[0])
    return Click(f"/link/report?at=0&record={pair}&topic=not_mine", "^Hide")


_CITIZEN: dict[str, Any] = {
    "interfere": _reorder_family,
    "spared": partial(_linked, number=CHILD),
    "environment": _WITH_CITIZENS,
    "browser": _mother,
}
CASES = [
    Case(
        route="/links",
        role="link-officer",
        prepare=_paper,
        interfere=_link_another_account,
        ignored_tables=("consent_mark",),  # a rejected paper is recorded, so that it never counts as new
    ),
    Case(
        route="/links/upload/decide",
        role="link-officer",
        prepare=_preview,
        interfere=partial(_upload, number=CHILD),
    ),
    Case(route="/link/consent", prepare=_consent, **_CITIZEN),
    Case(route="/link/withdraw", prepare=_withdrawal, **_CITIZEN),
    Case(route="/link/report", prepare=_report, **_CITIZEN),
]
EXEMPT = {"/links/upload": "only checks a file, and can be repeated"}
