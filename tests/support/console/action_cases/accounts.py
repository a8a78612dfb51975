"""Users, their own credentials, and notifications."""

from base64 import b32decode
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from medmost.auth import second_factor
from medmost.auth import store as accounts
from medmost.auth.passkeys import Passkeys
from medmost.auth.second_factor import SecondFactor
from medmost.config.settings import NotificationSettings
from medmost.features.daily_work.notifications.state import Event
from support.console.actions import Case, Click
from support.console.server import Client, ConsoleEnv, console_env
from support.fakes.security_key import CONSOLE, SoftwareKey

PASSWORD = "семь слонов варят кашу"
Step = Callable[[ConsoleEnv], Awaitable[Any]]


def _operation(operation: str, /, **args: object) -> Step:
    return lambda env: env.operate(operation, **args)


def _click(page: str, label: str, *steps: Step, **fields: str) -> Callable[[ConsoleEnv], Awaitable[Click]]:
    async def prepare(env: ConsoleEnv) -> Click:
        for step in steps:
            await step(env)
        return Click(page, label, fields)

    return prepare


# ---------------------------------------------------------------- accounts
def _store_factor(name: str, change: Callable[[SecondFactor], SecondFactor]) -> Step:
    """Return a step that changes a second factor without ending the user's sessions."""

    def step(env: ConsoleEnv) -> Awaitable[None]:
        auth = env.console.state.auth

        def write(tx: Any) -> None:
            factor = change(auth._decrypt_factor(accounts.by_name(tx, name)) or SecondFactor())
            accounts.set_second_factor(tx, name, auth._encrypt_factor(name, factor))

        return env.backend.database.write(write)

    return step


def _new_key(name: str) -> Step:
    return _store_factor(name, lambda _: SecondFactor(secret=b32decode(second_factor.new_secret())))


def totp(env: ConsoleEnv, secret: str) -> str:
    key = b32decode(secret.replace(" ", ""))
    return second_factor._totp(key).generate(int(env.backend.context.clock.now())).decode()


async def _authenticator(env: ConsoleEnv) -> Click:
    secret = second_factor.new_secret()
    return Click("/own", "^(Require|Replace)", {"secret": secret, "code": totp(env, secret)})


@asynccontextmanager
async def _with_key(env: ConsoleEnv) -> AsyncIterator[Client]:
    async with env.browser("senior") as client:
        await _new_key("senior")(env)
        yield client


@asynccontextmanager
async def with_passkeys(env: ConsoleEnv) -> AsyncIterator[Client]:
    """Sign in, and add the passkeys "first", "second" and "third"."""
    state = env.console.state
    state.has_passkeys = True
    state.auth.passkeys = Passkeys(env.backend.context.cipher, env.backend.context.clock.now, CONSOLE)
    async with env.browser("senior") as client:
        for name in ("first", "second", "third"):
            answer = SoftwareKey(name.encode()).register((await client.request("GET", "/own/passkey"))[1])
            assert (await client.request("POST", "/own/passkey", data={"name": name, "answer": answer}))[
                0
            ] == 200
        yield client


# ---------------------------------------------------------------- notifications
def with_mail(folder: Path) -> AbstractAsyncContextManager[ConsoleEnv]:
    """Start a console in which recipients can be added. It sends nothing, because no notifier runs."""
    settings = NotificationSettings(
        mail="mailto://127.0.0.1?from=bot@example.org&to={to}", hosts=("127.0.0.1",)
    )
    return console_env(folder, notices=settings)


def _incident(system: str) -> Step:
    return lambda env: env.app.notifier.event(Event(kind="token", at=datetime.now(UTC), system=system))


async def _second_incident(env: ConsoleEnv) -> object:
    return [row for row in await env.app.notifier.open_incidents() if row["system"] == "gosuslugi"]


def _contact(mail: str) -> Step:
    return _operation("notices.contact", name="Anna", mail=mail)


async def _namesake(env: ConsoleEnv) -> None:
    await env.operate("notices.contact.remove", name="Anna")
    await _contact("anna@example.org")(env)


def _mute(system: str) -> Step:
    return _operation("notices.silence", minutes=60, system=system)


CASES = [
    Case(
        route="/users",
        name="role",
        role="admin",
        prepare=_click("/users", "^Change the role: viewer", role="operator"),
        interfere=_operation("user.role", name="viewer", role="auditor"),
    ),
    Case(
        route="/users",
        name="password",
        role="admin",
        prepare=_click("/users", "^Change the password: viewer", password=PASSWORD),
        interfere=_operation("user.passwd", name="viewer", password=PASSWORD[::-1]),
        asks=True,
    ),
    Case(
        route="/users",
        name="second factor",
        role="admin",
        prepare=_click("/users", "^Reset second factor: viewer", _new_key("viewer")),
        interfere=_new_key("viewer"),
        asks=True,
    ),
    Case(
        route="/users",
        name="disable",
        role="admin",
        prepare=_click("/users", "^Disable: viewer"),
        interfere=_operation("user.disable", name="viewer"),
    ),
    Case(
        route="/users",
        name="add",
        role="admin",
        prepare=_click("/users", "^Add$", name="olga", password=PASSWORD),
        interfere=_operation("user.add", name="olga", role="senior", password=PASSWORD),
        needs_digest=False,
    ),
    Case(route="/own/code", name="first", prepare=_authenticator, interfere=_new_key("senior")),
    Case(
        route="/own/code",
        name="replacement",
        prepare=_authenticator,
        interfere=_new_key("senior"),
        browser=_with_key,
        asks=True,
    ),
    Case(
        route="/own/passkey/remove",
        prepare=_click("/own", "^Remove: first"),
        interfere=_store_factor("senior", lambda factor: SecondFactor(passkeys=factor.passkeys[1:])),
        browser=with_passkeys,
        asks=True,
    ),
    Case(
        route="/notices/acknowledge",
        prepare=_click("/notices", "^Acknowledge", _incident("emias")),
        interfere=_incident("gosuslugi"),
        spared=_second_incident,
    ),
    Case(
        route="/notices/contacts",
        name="add",
        prepare=_click("/notices", "^Add$", name="Anna", mail="anna@example.org"),
        interfere=_contact("another.anna@example.org"),
        environment=with_mail,
    ),
    Case(
        route="/notices/contacts",
        name="edit",
        prepare=_click(
            "/notices", "^Apply the changes", _contact("ana@example.org"), mail="anna@example.org"
        ),
        interfere=_contact("duty@example.org"),
        environment=with_mail,
    ),
    Case(
        route="/notices/contacts",
        name="remove",
        prepare=_click("/notices", "^Remove: Anna", _contact("anna@example.org")),
        interfere=_namesake,
        environment=with_mail,
        asks=True,
    ),
    Case(route="/notices/silence", name="mute", prepare=_click("/notices", "^Mute"), interfere=None),
    Case(
        route="/notices/silence",
        name="unmute",
        prepare=_click("/notices", "^Unmute", _mute("emias"), _mute("gosuslugi")),
        interfere=_operation("notices.silence.end", place=0),
    ),
]
EXEMPT = {
    "/notices/test": "only sends a test message",
    "/own/passkey": "adds only the credential that the browser has just created, and only once",
    "/own/password": "needs the current password, which a repeat no longer has",
    "/own/reading": "only writes a reason to the journal",
    "/own/sessions": "has no target but the user's other sessions",
}
