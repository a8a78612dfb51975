"""An auditor downloads an audit report and searches the help."""

from contextlib import aclosing
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from playwright.async_api import expect

from browser.chromium import MARKS, MonitoredBrowser, axe_violations
from support.console.server import console_env, policy
from support.console.users import PASSWORD

pytestmark = MARKS


async def test_auditor_downloads_reports_and_searches_the_help(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with console_env(tmp_path) as server, aclosing(browser):
        server.backend.emias.put("policy", policy(1))
        await server.backend.synchronize()
        await server.operate("audit", kind="policy")
        _, (run,) = await server.operate("runs.list", what="audit")
        page = await browser.page(viewport={"width": 1280, "height": 900})
        token = await server.console.state.auth.sign_in("auditor", PASSWORD)
        await page.context.add_cookies([{"name": "medmost", "value": token, "url": server.url}])
        await page.goto(f"{server.url}/runs/audit/{run['id']}")
        downloads = {}
        for kind in ("HTML", "XLSX"):
            async with page.expect_download() as download:
                await page.get_by_role("button", name=kind).click()
            file = await download.value
            assert file.suggested_filename == f"medmost-audit-{run['id']}.{kind.lower()}"
            downloads[kind] = Path(await file.path()).read_bytes()
        assert "Полис" in downloads["HTML"].decode()
        assert "xl/worksheets/sheet1.xml" in ZipFile(BytesIO(downloads["XLSX"])).namelist()
        _, exports = await server.operate("journal.page", act="export")
        assert [entry["actor"] for entry in exports["rows"]] == ["auditor"] * 2

        await page.locator("#menu").get_by_role("link", name="Справка").click()
        await page.get_by_label("Искать в справке").fill("проверить целостность журнала")
        await page.keyboard.press("Enter")
        await expect(page.locator("h1")).to_contain_text("Найдено в справке")
        assert await axe_violations(page) == []
        await page.locator("main section a").first.click()
        await expect(page.locator("main")).to_contain_text("журнал")
        assert browser.errors == []
