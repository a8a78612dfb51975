"""The checks that a console action does what its page says. The cases are in `action_cases`."""

import re
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from lxml import html

from medmost.store.transaction import Transaction
from support.console.server import Client, ConsoleEnv, console_env

_WARNING = re.compile(r"(Deletes records|Overwrites data) in (\w+) \([^:]+: (\d+)\)")
_BOOKKEEPING = ("session", "journal", "record_view")
"""The prefixes of the tables that also change if a page is only displayed."""
_ENGLISH = {"Accept": "text/html"}
UNSEEN = "Невиданова"
"""A value that no page has displayed."""


@dataclass
class Click:
    """A submit button on a page. `label` is a regular expression, and `fields` is the user's input."""

    page: str
    label: str
    fields: Mapping[str, str | list[str]] = field(default_factory=dict)


@dataclass(kw_only=True)
class Case:
    """One action of a route. A route can have several cases.

    Attributes:
        prepare: Creates the situation, and returns the button.
        interfere: Changes the situation while the page is open. It is None if nothing can outdate the page.
        spared: Returns what `interfere` has added, if the old form may still change the targets that it
            showed. Without it, the old form must change nothing.
        sends: The number of creates and updates by system that are not overwrites.
        edit: Gives a target the value `UNSEEN` while the page is open. An action that writes needs it.
        needs_digest: False if the form has a digest only for its other buttons.
        asks: Whether the action must ask although it deletes and overwrites no record.
        ignored_tables: The tables that even a refused action changes.
        browser: Signs in, if a console role cannot.
    """

    route: str
    name: str = ""
    prepare: Callable[[ConsoleEnv], Awaitable[Click]]
    interfere: Callable[[ConsoleEnv], Awaitable[object]] | None
    spared: Callable[[ConsoleEnv], Awaitable[object]] | None = None
    sends: Mapping[str, int] = field(default_factory=dict)
    edit: Callable[[ConsoleEnv], Awaitable[object]] | None = None
    needs_digest: bool = True
    asks: bool = False
    role: str = "senior"
    ignored_tables: tuple[str, ...] = ()
    environment: Callable[[Path], AbstractAsyncContextManager[ConsoleEnv]] = console_env
    browser: Callable[[ConsoleEnv], AbstractAsyncContextManager[Client]] | None = None

    def __str__(self) -> str:
        return f"{self.route} {self.name}".strip()

    def sign_in(self, env: ConsoleEnv) -> AbstractAsyncContextManager[Client]:
        return self.browser(env) if self.browser else env.browser(self.role)


@dataclass
class Form:
    """A form as a page rendered it. `question` is the text of its dialog, or None if it has none."""

    action: str
    fields: list[tuple[str, str]]
    question: str | None

    async def submit(self, client: Client) -> tuple[Any, str]:
        """Return the response's page, and the address to which it redirects."""
        async with client.session.post(
            self.action, data=self.fields, headers=_ENGLISH, allow_redirects=False
        ) as response:
            assert response.status < 500, f"{self.action} failed"
            return html.fromstring(await response.text() or "<p></p>"), response.headers.get("location", "")


async def open_page(client: Client, address: str) -> Any:
    """Return a page in English. The language is then kept in a cookie."""
    async with client.session.get(address, params={"lang": "en"}, headers=_ENGLISH) as response:
        return html.fromstring(await response.text())


def find_form(page: Any, click: Click, route: str) -> Form:
    """Return the first form that posts to `route` and has the button, filled in as a browser would."""
    pattern = re.sub(r"\{[^}]+\}", "[^/]+", route)
    for form in page.xpath("//form[@method='post']"):
        action = form.get("action") or click.page
        controls = form.xpath(".//input | .//select | .//textarea | .//button")
        controls += page.xpath("//*[@form=$id]", id=form.get("id", ""))
        for button in controls:
            labels = (" ".join(button.text_content().split()), button.get("aria-label", ""))
            is_submit = button.tag == "button" and button.get("type") != "button"
            target = button.get("formaction", action)
            if (
                is_submit
                and re.fullmatch(pattern, target.partition("?")[0])
                and any(re.search(click.label, label) for label in labels)
            ):
                dialogs = button.xpath("ancestor::*[@popover]")
                question = dialogs[0].text_content() if dialogs else None
                return Form(target, _fields(controls, button, click.fields), question)
    raise AssertionError(f"{click.page} has no button «{click.label}» for {route}")


def _fields(
    controls: list[Any], button: Any, entered: Mapping[str, str | list[str]]
) -> list[tuple[str, str]]:
    fields = [
        (name, value)
        for name, values in entered.items()
        for value in ([values] if isinstance(values, str) else values)
    ]
    for control in controls:
        name = control.get("name")
        is_unchecked = control.get("type") in ("checkbox", "radio") and not control.checked
        if control is button and name:
            fields.append((name, control.get("value", "")))
        elif name and name not in entered and control.tag != "button" and not is_unchecked:
            fields.append((name, control.value or ""))
    return fields


async def _press(
    client: Client, form: Form, route: str, before_confirming: Callable[[Any], Awaitable[None]] | None = None
) -> tuple[Any, str, str | None]:
    """Submit a form and confirm it. Return the last page, its redirect, and the question that was asked."""
    page, location = await form.submit(client)
    if page.xpath("//h1[.='Confirm the action']") and not page.xpath("//main//*[@role='alert'][a/code]"):
        question = page.xpath("//main")[0].text_content()
        if before_confirming:
            await before_confirming(page)
        return *await find_form(page, Click(form.action, "^Confirm$"), route).submit(client), question
    return page, location, form.question


async def _state(env: ConsoleEnv, case: Case) -> dict[str, object]:
    """Return the database's contents, and the number of writes that each system has received."""

    def read(tx: Transaction) -> dict[str, object]:
        tables = [name for (name,) in tx.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        return {
            table: sorted(map(repr, tx.execute(f'SELECT * FROM "{table}"')))  # noqa: S608  # the schema's own names
            for table in tables
            if not table.startswith((*_BOOKKEEPING, *case.ignored_tables))
        }

    return await env.backend.database.read(read) | {"writes": _writes(env)}


def _writes(env: ConsoleEnv) -> Counter[tuple[str, str]]:
    return Counter(
        ("delete" if write.op == "delete" else "write", side.value)
        for side, system in env.backend.systems.items()
        for write in system.effects
        if write.by == "medmost"
    )


async def _assert_changes_nothing(env: ConsoleEnv, case: Case, client: Client, form: Form, what: str) -> None:
    before = await _state(env, case)
    page, location = await form.submit(client)
    after = await _state(env, case)
    changed = [name for name in after if after[name] != before[name]]
    assert not changed, f"{what} changed {changed}"
    page = await open_page(client, location) if location else page
    claims = [element.text_content() for element in page.xpath("//p[@class='flash'][@role='status']")]
    assert not claims, f"{what} changed nothing, but the page says {claims}"


async def check_outdated_form(case: Case, folder: Path) -> None:
    """Check that an outdated form is refused, or changes only the targets that it showed."""
    assert case.interfere is not None
    async with case.environment(folder) as env:
        click = await case.prepare(env)
        async with case.sign_in(env) as client:
            form = find_form(await open_page(client, click.page), click, case.route)
            await case.interfere(env)
            await env.backend.synchronize()
            if case.spared is None:
                await _assert_changes_nothing(env, case, client, form, "the outdated form")
                return
            unseen = await case.spared(env)
            await _press(client, form, case.route)
            await env.backend.synchronize()
            assert await case.spared(env) == unseen, "the outdated form changed what it did not show"


def _unseen_values(env: ConsoleEnv) -> Counter[str]:
    """Count the records with the value `UNSEEN` in each system."""
    return Counter(
        side.value
        for side, system in env.backend.systems.items()
        for kind in env.backend.context.mappings
        for ref in system.refs(kind)
        if UNSEEN in str(system.doc(kind, ref))
    )


async def check_changed_value(case: Case, folder: Path) -> None:
    """Check that an action does not write a value that a target has received after the page was loaded."""
    assert case.edit is not None
    async with case.environment(folder) as env:
        click = await case.prepare(env)
        async with case.sign_in(env) as client:
            form = find_form(await open_page(client, click.page), click, case.route)
            await case.edit(env)
            assert _unseen_values(env), "the case has changed no value"
            await env.backend.synchronize()
            before = _unseen_values(env)
            await _press(client, form, case.route)
            await env.backend.synchronize()
            assert not _unseen_values(env) - before, "the action wrote a value that it did not show"


async def check_effect_and_repeat(case: Case, folder: Path) -> None:
    """Check that the systems change as the page has said, and that a second submission changes nothing.

    Before that, the form is submitted without its digest.
    """
    async with case.environment(folder) as env:
        click = await case.prepare(env)
        async with case.sign_in(env) as client:
            form = find_form(await open_page(client, click.page), click, case.route)
            bare = Form(form.action, [item for item in form.fields if item[0] != "seen"], None)
            if case.needs_digest and bare != replace(form, question=None):
                await _assert_changes_nothing(env, case, client, bare, "the form without a digest")
            before = await _state(env, case)
            earlier_writes = _writes(env)

            async def go_back(confirmation: Any) -> None:
                back = find_form(confirmation, Click(form.action, "^Back$"), case.route)
                await _assert_changes_nothing(env, case, client, back, "going back")

            page, _, question = await _press(client, form, case.route, before_confirming=go_back)
            alerts = [element.text_content() for element in page.xpath("//main//*[@role='alert']")]
            assert await _state(env, case) != before, f"the action changed nothing: {alerts}"
            await env.backend.synchronize()

            assert question is not None or not case.asks, "the action did not ask"
            stated = Counter({("write", system): count for system, count in case.sends.items()})
            for does, system, count in _WARNING.findall(question or ""):
                stated["delete" if does.startswith("Deletes") else "write", system.lower()] += int(count)
            written = _writes(env) - earlier_writes
            assert written == stated, f"the page stated {dict(stated)}, but the action did {dict(written)}"
            assert not written or case.edit, "the action writes, so it needs `edit`"

            await _assert_changes_nothing(env, case, client, form, "the second submission")


async def review_page(client: Client, path: str) -> str:
    """Return the address to which "Review and repair" leads from a page."""
    return str((await open_page(client, path)).xpath("//a[.='Review and repair']/@href")[0])
