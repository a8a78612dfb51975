"""Every download that the staff console offers returns a file."""

import io
import re
import zipfile
from collections.abc import Iterator
from datetime import datetime
from html import unescape
from pathlib import Path

import pytest

from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.reconciliation.audit.report_text import LABELS
from support.console.populated import populate_all_pages
from support.console.routes import address_of, user_routes
from support.console.server import Client, console_env, policy
from support.memory.silent_edits import edit_without_version

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")
FORM = re.compile(r'<form method="post" action="(/exports/\w+|[^"]+/report)"(.*?)</form>', re.DOTALL)
LINK = re.compile(r'<a [^>]*href="([^"]+)" download>')


def downloads(page: str) -> Iterator[tuple[str, dict[str, str] | None]]:
    """Yield the address of each download on a page, with the form that its button submits."""
    for action, form in FORM.findall(page):
        hidden = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form)
        for format_ in re.findall(r'name="format" value="(\w+)"', form):
            yield action, {name: unescape(value) for name, value in hidden} | {"format": format_}
    yield from ((address, None) for address in LINK.findall(page))


async def download(client: Client, address: str, form: dict[str, str] | None) -> str:
    """Return the text of a downloaded file."""
    async with client.session.request("POST" if form else "GET", address, data=form) as response:
        assert response.status == 200, (address, form)
        assert "attachment" in response.headers["content-disposition"], address
        content = await response.read()
    if form and form["format"] == "xlsx":
        with zipfile.ZipFile(io.BytesIO(content)) as book:
            content = b"".join(book.read(name) for name in book.namelist())
    return content.decode()


@pytest.mark.slow
async def test_every_download_returns_a_file(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        paths = await populate_all_pages(env)
        _, plan = await env.operate("migrate", dry_run=True)
        _, migration = await env.operate("migrate", kind="organization")
        _, unaudited = await env.operate("migrate", kind="organization", compare=False)
        pages = {address_of(route, paths) for route in user_routes(env.console)[0] if "/events" not in route}
        pages |= {f"/runs/plan/{plan['run']}"}
        pages |= {f"/runs/migration/{result['run']}" for result in (migration, unaudited)}
        requested = set()
        for role in ("admin", "senior", "security", "link-officer"):
            async with env.browser(role) as client:
                _, tasks = await client.request("GET", "/tasks")
                task_pages = set(re.findall(r'href="(/tasks/[^"/?]+)"', str(tasks)))
                for address in sorted(page for page in pages | task_pages if not page.startswith("/api")):
                    status, page = await client.request("GET", address)
                    is_page = status == 200 and isinstance(page, bytes)
                    for target, form in downloads(page.decode(errors="replace") if is_page else ""):
                        assert await download(client, target, form)
                        requested.add(re.sub(r"\d+", "N", target))
    lists = ("conflicts", "waiting", "dead", "corrections", "journal", "links", "users")
    assert requested >= {f"/exports/{name}" for name in lists}
    assert requested >= {f"/runs/{what}/N/report" for what in ("audit", "plan", "migration")}


async def test_migration_report_has_the_signed_counts_and_findings(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env:
        refs = [env.backend.emias.put("policy", policy(number)) for number in range(7)]
        await env.backend.synchronize()
        copy = env.backend.gosuslugi.refs("policy")[0]
        edit_without_version(env.backend, "policy", copy, "gosuslugi", Имя="Ульяна")
        _, result = await env.operate("migrate", kind="policy")
        await env.operate("runs.sign", what="migration", id=result["run"], actor="manager")
        async with env.browser("senior") as client:
            address = f"/runs/migration/{result['run']}/report"
            page, book = [
                await download(client, address, {"format": format_, "_csrf": client.csrf_token})
                for format_ in ("html", "xlsx")
            ]
    text = " ".join(re.sub(r"<[^>]+>", " ", page).split())
    assert f" {len(refs)} {len(refs) - 1} 1 1 " in text
    for content in (text, book):
        assert "manager" in content
        assert LABELS["unhealthy"].ru in content
        assert LABELS["healthy"].ru not in content
        assert copy in content
        assert "Ульяна" not in content


@pytest.mark.slow
async def test_signed_audit_names_its_approver(tmp_path: Path) -> None:
    async with console_env(tmp_path) as env, env.browser("senior") as client:
        _, audit = await env.operate("audit", kind="organization")
        await env.operate("runs.sign", what="audit", id=audit["run"], by="Иванова")
        _, run = await env.operate("runs.show", what="audit", id=audit["run"])
        for format_ in ("html", "xlsx"):
            form = {"format": format_, "_csrf": client.csrf_token}
            content = await download(client, f"/runs/audit/{audit['run']}/report", form)
            assert "Иванова" in content
            signed_at = datetime.fromisoformat(run["signed_at"]).astimezone(MOSCOW)
            assert f"{signed_at:%d.%m.%Y %H:%M} (МСК)" in content
