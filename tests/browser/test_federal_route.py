"""A clinic follows *Installation* and *Going live* with third-party servers, and a citizen uses the result.

Medplum is the clinic's system, oidc-provider is the gateway, and the database is PostgreSQL. Only REMD, FER,
the portal and the certificate authority are simulated.
"""

import asyncio
import os
import re
import shutil
import tomllib
import uuid
import zipfile
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from shlex import join
from urllib.parse import urlsplit

import aiohttp
import pytest
import tomlkit
from playwright.async_api import Page, expect
from tools.ports import free_port

from browser.chromium import MARKS, MonitoredBrowser
from medmost_stand.doctor import sign
from services.brokers import broker, own_server
from support.browser_screens import enter_esia
from support.databases import recreate
from support.documented_commands import calls, logical_lines, shell_blocks
from support.e2e import small_fhir_clinic as clinic
from support.e2e.empty_simulator import wait_for_rehearsal_files
from support.e2e.gateways import SECRET
from support.e2e.guides import NUMBERED_STEP, read_guide, run_shell
from support.e2e.processes import (
    Body,
    Process,
    Systems,
    medmost,
    run_operation,
    try_operation,
    until,
    wait_until_ready,
)

pytestmark = [*MARKS, pytest.mark.timeout(900)]
MAX_COMMANDS = 20
PASSWORD = "Stand-pult-1"
START = "systemctl enable --now medmost"
UNFINISHED = ("medmost access", "medmost dictionaries list", "medmost migrate")
"""The commands whose first run exits with 1, because credentials, dictionaries or a signature are missing."""
SYSTEM_TITLE = "МИС пробной поликлиники"
FIRST_ANSWERS = ("organization", "console")
PAPER_PATIENT = {
    "oid": "1000999001",
    "policy_number": "7756410834123459",
    "snils": "20030040149",
    "last_name": "Пробина",
    "first_name": "Вера",
    "patronymic": "Ильинична",
    "birth_date": "1980-04-05",
    "sex": "F",
}


def printed_commands(lang: str) -> Iterator[str]:
    """Yield the `medmost` commands and `START` of the guides, without the rehearsal and the variants."""
    for guide in ("installation", "going-live"):
        for step in NUMBERED_STEP.findall(read_guide(guide, lang)):
            main_text = "" if step.startswith("## 0.") else step.partition("\n### ")[0]
            for line in (line for block in shell_blocks(main_text) for line in logical_lines(block)):
                if line == START:
                    yield line
                yield from (join(call) for call in calls(line) if call[0] == "medmost" and call[1:])


@dataclass
class Site:
    """An empty directory for the installation, and the servers of the other organizations."""

    systems: Systems
    fhir: str
    gateway: str
    files: Path  # what the simulator provides: addresses, dictionaries and a citizen
    citizen: Body

    @property
    def portal(self) -> str:
        return self.systems.urls["gosuslugi"]

    async def send(self, method: str, url: str, body: Body | None = None, **headers: str) -> Body:
        async with self.systems.session.request(method, url, json=body, headers=headers) as response:
            assert response.ok, await response.text()
            return await response.json(content_type=None) or {}

    async def statuses(self, resource: str) -> list[str]:
        bundle = await self.send("GET", f"{self.fhir}/{resource}")
        return sorted(entry["resource"]["status"] for entry in bundle.get("entry", ()))


@asynccontextmanager
async def other_organizations(folder: Path) -> AsyncIterator[Site]:
    portal, console = (f"http://127.0.0.1:{free_port()}" for __ in range(2))
    arguments = [
        *(
            "medmost_stand.main",
            "--route",
            "federal",
            "--only",
            "gosuslugi",
            "--few-faults",
            "--people",
            "12",
        ),
        *("--gosuslugi-port", str(urlsplit(portal).port), "--console-url", console),
        *("--folder", str(folder / "stand")),
    ]
    simulator = Process("stand", arguments, folder / "stand.log", os.environ | {"PYTHONUNBUFFERED": "1"})
    async with AsyncExitStack() as stack:
        await simulator.start()
        stack.push_async_callback(simulator.stop)
        fhir = stack.enter_context(own_server("medplum", folder / "medplum"))
        connector = aiohttp.TCPConnector(force_close=True)
        session = await stack.enter_async_context(aiohttp.ClientSession(connector=connector))
        await wait_until_ready(f"{portal}/health", simulator)
        await wait_for_rehearsal_files(simulator)
        (folder / "medmost").mkdir()
        systems = Systems(folder / "medmost", {"gosuslugi": portal}, console, {}, session)
        citizen = tomllib.loads((folder / "stand/citizen.toml").read_text())
        site = Site(systems, fhir, broker("oidc_provider"), folder / "stand", citizen)
        for resource in clinic.resources(citizen, PAPER_PATIENT):
            await site.send("PUT", f"{fhir}/{resource['resourceType']}/{resource['id']}", resource)
        yield site


async def issue_certificate(site: Site, organization: Body) -> str:
    """Send the request that `access` has written to the certificate authority."""
    api = f"{site.portal}/api/partners/v1"
    login = {"Authorization": aiohttp.encode_basic_auth(site.citizen["login"], site.citizen["password"])}
    await site.send("PUT", f"{api}/organization", organization, **login)
    request = (site.systems.folder / "access/gosuslugi.request.pem").read_text()
    return str((await site.send("POST", f"{api}/certificates", {"request": request}, **login))["certificate"])


async def write_answers(site: Site, database: str) -> Path:
    """Write the values that are known so far: the organization's own, and after the forms all others."""
    answers = tomllib.loads((site.files / "answers.toml").read_text())
    if not (site.systems.folder / "access").exists():
        answers = {key: answers[key] for key in FIRST_ANSWERS}
    else:
        (site.files / "certificate.pem").write_text(await issue_certificate(site, answers["organization"]))
        answers["gosuslugi"]["certificate"] = "file:certificate.pem"
        answers["emias"] = {"base_url": site.fhir, "title": SYSTEM_TITLE, "authentication": "none"}
        answers["citizen_openid"] |= {
            "issuer": site.gateway,
            "client_id": "medmost",
            "client_secret": SECRET,
            "parameters": "provider=esia_oauth",
        }
        url = urlsplit(database)
        address = url._replace(netloc=url.netloc.replace(f":{url.password}@", "@")).geturl()
        answers["state"] = {"url": address, "password": url.password or "none"}
    file = site.files / "typed.toml"
    file.write_text(tomlkit.dumps(answers))
    return file


def copy_input_files(site: Site) -> None:
    """Provide the downloaded dictionaries, and the list with one patient's consent on paper."""
    shutil.copytree(site.files / "dictionaries", site.systems.folder / "nsi")
    row = f"{PAPER_PATIENT['oid']},{PAPER_PATIENT['policy_number']},согласие на бумаге"
    (site.systems.folder / "consents.csv").write_text(f"oid,policy_number,consent\n{row}\n")


async def run_printed(site: Site, printed: str, database: str) -> tuple[int, str]:
    """Run a printed command with this site's values, and return its exit code and output."""
    folder = site.systems.folder
    line = printed.replace("/etc/medmost", str(folder))
    if line == "medmost access":
        line += f" --answers {await write_answers(site, database)}"
    elif line.startswith("medmost user add"):
        line = f"echo {PASSWORD} | {line}"
    elif line.startswith("medmost runs sign"):
        run, *__ = await run_operation(site.systems, "runs.list", what="migration")
        line = re.sub(r"migration \d+", f"migration {run['id']}", line)
    elif line.startswith("medmost backup"):
        line = f"pg_dump --format custom --file before-writes.dump {database}"  # as that step says
    user = "boris" if line.startswith("medmost stage approve") else "anna"
    environ = os.environ | {"MEDMOST_CONFIG": str(folder), "USER": user, "SUDO_USER": ""}
    return await run_shell(line, folder, environ, 240)


async def link_policy(site: Site, page: Page) -> None:
    citizen, login = site.citizen, uuid.uuid4().hex
    info = {
        "uid": citizen["oid"],
        "trusted": True,
        "lastName": citizen["last_name"],
        "firstName": citizen["first_name"],
        "middleName": citizen["patronymic"] or None,
        "birthDate": f"{date.fromisoformat(citizen['birth_date']):%d.%m.%Y}",
        "gender": citizen["sex"],
        "snils": citizen["snils"],
    }
    await site.send("PUT", f"{site.gateway}/accounts/{login}", info)
    await page.goto(f"{site.systems.console}/link")
    await page.get_by_role("link", name="Войти через Госуслуги").click()
    await page.locator("[name=username]").fill(login)
    await page.locator("[name=password]").fill(SECRET)
    await page.get_by_role("button", name="Sign In").click()
    await page.get_by_role("link", name="Подключить", exact=True).click()
    await expect(page.locator(".document")).to_contain_text(SYSTEM_TITLE)
    await page.get_by_label("Номер вашего полиса ОМС").fill(citizen["policy_number"])
    await page.get_by_label("Я прочитал(а) согласие").check()
    await page.get_by_role("button", name="Согласиться и подключить").click()
    await expect(page.get_by_role("status")).to_contain_text("полис подключён")


async def reload_until(page: Page, selector: str, count: int) -> None:
    async def is_shown() -> bool:
        await page.reload()
        return await page.locator(selector).count() == count

    await until(is_shown, f"{count} of {selector}", 180)


async def sign_documents(site: Site, page: Page, doctor: str, count: int) -> None:
    await page.goto(f"{site.systems.console}/sign-in")
    await page.get_by_label("Имя").fill(doctor)
    await page.get_by_label("Пароль").fill(PASSWORD)
    await page.get_by_role("button", name="Войти").click()
    await page.wait_for_url("**/signing*")
    await reload_until(page, "[data-document]", count)
    async with page.expect_download() as download:
        await page.get_by_role("button", name="Скачать архив").click()
    with zipfile.ZipFile(await (await download.value).path()) as archive:
        signatures = {name: sign(archive.read(name), clinic.LABORATORY_DOCTOR) for name in archive.namelist()}
    await page.get_by_label("Файлы подписей").set_input_files(
        [
            {"name": f"{name}.sig", "mimeType": "application/octet-stream", "buffer": signature}
            for name, signature in signatures.items()
        ]
    )
    await page.get_by_role("button", name="Загрузить подписи").click()
    await expect(page.locator("[data-result=accepted]")).to_have_count(count)


async def book(page: Page) -> None:
    await page.get_by_role("link", name="Записаться к врачу").click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.list a").first.click()
    await page.locator("ul.choice button").last.click()
    await expect(page.get_by_role("status")).to_contain_text("Вы записаны")


async def book_and_cancel(site: Site, page: Page) -> None:
    await book(page)
    assert await site.statuses("Appointment") == ["booked"]
    await page.get_by_text("Отменить запись").click()
    await page.get_by_role("button", name="Отменить приём").click()
    await expect(page.get_by_role("status")).to_contain_text("Запись отменена")

    async def is_canceled() -> bool:
        return (await site.statuses("Appointment"), await site.statuses("Slot")) == (
            ["cancelled"],
            ["free"] * 2,
        )

    await until(is_canceled, "the cancellation on the FHIR server")


async def causes(site: Site) -> list[str]:
    await try_operation(site.systems, "sync")
    _, tasks = await try_operation(site.systems, "tasks.list")
    return [cause for task in tasks for cause in task["causes"]]


async def book_and_move(site: Site, page: Page) -> None:
    await book(page)
    (visit,), (slot,) = [
        [entry["resource"] for entry in (await site.send("GET", f"{site.fhir}/{search}"))["entry"]]
        for search in ("Appointment?status=booked", "Slot?status=free")
    ]
    await site.send("PUT", f"{site.fhir}/Slot/{slot['id']}", slot | {"status": "busy"})
    time = {"start": slot["start"], "end": slot["end"], "slot": [{"reference": f"Slot/{slot['id']}"}]}
    await site.send("PUT", f"{site.fhir}/Appointment/{visit['id']}", visit | time)

    async def needs_call() -> bool:
        return "moved_booking" in await causes(site)

    await until(needs_call, "the task for a call")
    await reload_until(page, "[data-visit]:has-text('Отменена')", 2)


async def erase_link_and_retract(site: Site, browser: MonitoredBrowser, portal: Page, doctor: str) -> None:
    """The citizen has one document throughout, although its second version follows an erasure."""
    listed = await portal.locator("[data-document]").get_attribute("data-document")
    await run_operation(site.systems, "person.erase", policy=site.citizen["policy_number"])
    await link_policy(site, await browser.page())
    await sign_documents(site, await browser.page(), doctor, count=1)
    await reload_until(portal, f"[data-document]:not([data-document='{listed}'])", 1)
    await expect(portal.locator("[data-document]")).to_have_text([re.compile("Гемоглобин.*141", re.DOTALL)])

    url = f"{site.fhir}/DiagnosticReport/r0"
    await site.send("PUT", url, await site.send("GET", url) | {"status": "entered-in-error"})
    await causes(site)
    await sign_documents(site, await browser.page(), doctor, count=1)
    await reload_until(portal, "[data-document]:has-text('Исследование отменено')", 1)
    await expect(portal.locator("[data-document]")).not_to_contain_text("141 г/л")
    assert "not_withdrawn" not in await causes(site)


async def test_guides_lead_from_an_empty_directory_to_a_result_and_a_booking(
    tmp_path: Path, browser: MonitoredBrowser, fresh_postgresql
) -> None:
    database = await asyncio.to_thread(recreate, fresh_postgresql())
    *commands, audit = printed_commands("ru")
    assert audit.startswith("medmost audit")
    assert len([line for line in (*commands, audit) if line != START]) <= MAX_COMMANDS
    doctor = next(line.split()[3] for line in commands if "--role doctor" in line)
    async with other_organizations(tmp_path) as site, AsyncExitStack() as stack:
        copy_input_files(site)
        unfinished = set(UNFINISHED)
        for line in commands:
            if line == START:
                await stack.enter_async_context(medmost(site.systems))
                stack.push_async_callback(browser.aclose)
                continue
            code, output = await run_printed(site, line, database)
            assert code == (line in unfinished), f"{line}\n{output}"
            unfinished.discard(line)
            if line == "medmost check":
                warnings = set(re.findall(r"(?m)^! (\S+)", output))
                # The guide adds an operator in the console, which this walk omits.
                assert len(warnings - {"MM-CHECK-REVIEWER"}) <= 3, output

        citizen = await browser.page()
        await link_policy(site, citizen)
        await sign_documents(site, await browser.page(), doctor, count=2)
        await enter_esia(citizen, f"{site.portal}/cabinet/health", site.citizen)
        await expect(citizen.get_by_role("link", name="Записаться к врачу")).to_be_visible()
        await reload_until(citizen, "[data-document]", 1)  # the other document is the paper patient's
        await expect(citizen.locator("[data-document]")).to_contain_text(re.compile("Гемоглобин.*141"))
        await book_and_cancel(site, citizen)
        await book_and_move(site, citizen)
        await erase_link_and_retract(site, browser, citizen, doctor)

        code, output = await run_printed(site, audit, database)
        assert code == 0, output
        paths = {call["path"] for call in (await site.send("GET", f"{site.portal}/stand/calls"))["calls"]}
        assert not [path for path in paths if path.startswith(("/api/exchange", "/esia-rs"))]
