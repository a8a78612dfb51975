"""A doctor reviews, downloads and signs a batch of documents, and never reaches another doctor's."""

import re
import zipfile
from contextlib import aclosing
from datetime import datetime
from functools import partial
from pathlib import Path

from playwright.async_api import expect

from browser.chromium import MARKS, MonitoredBrowser
from medmost.features.federal.documents.cda.parse import read_header
from medmost_stand.doctor import sign
from support.e2e.processes import (
    link_all_citizens,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)

pytestmark = MARKS
PASSWORD = "Stand-pult-1"
DOCTOR = "11223344595"


async def test_doctor_signs_twenty_documents_on_a_desktop_and_two_on_a_phone(
    tmp_path: Path, browser: MonitoredBrowser
) -> None:
    async with simulator_process(
        tmp_path, people=10, arguments=["--documents"], kinds=["organization", "policy", "result"]
    ) as systems:
        settings = systems.folder / "systems.toml"
        settings.write_text(re.sub(r"(?m)^doctor_command.*$", "", settings.read_text()))
        linked = {person["policy_number"] for person in await link_all_citizens(systems)}
        results = (await systems.export("emias", "results")).values()
        sample = next(
            result
            for result in results
            if (result.get("status"), result.get("type")) == ("FINAL", "LAB")
            and result["policyNumber"] in linked
        )
        sample = {name: value for name, value in sample.items() if name not in ("id", "version", "updatedAt")}
        taken_at = datetime.fromisoformat(sample["collectedAt"])
        assert sample["collectedAt"] != sample["issuedAt"]

        async def unsigned(doctor: str | None) -> list[dict]:
            return (await try_operation(systems, "documents.list", doctor=doctor))[1]["rows"]

        async def batch_is_ready(size: int) -> bool:
            return len(await unsigned(DOCTOR)) == size

        async with medmost(systems, poll=(3, 3)) as service, aclosing(browser):
            await run_operation(
                systems, "user.add", name="zverev", role="doctor", snils=DOCTOR, password=PASSWORD
            )
            for width, size in ((1280, 20), (390, 2)):
                for number in range(size):
                    fields = {
                        "documentId": f"{width}-{number}",
                        "doctor": sample["doctor"] | {"snils": DOCTOR},
                        "observations": [sample["observations"][0] | {"interpretation": "H"}],
                    }
                    await systems.as_user("emias", "POST", "results", sample | fields)
                await until(partial(batch_is_ready, size), "the doctor's documents", 90)
                page = await browser.page(viewport={"width": width, "height": 800})
                await page.goto(f"{service.url}/sign-in")
                await page.get_by_label("Имя").fill("zverev")
                await page.get_by_label("Пароль").fill(PASSWORD)
                await page.get_by_role("button", name="Войти").click()
                await expect(page.locator("[data-document]")).to_have_count(size)
                await expect(page.locator("[data-document]").first).to_contain_text(
                    sample["observations"][0]["name"]
                )
                first = page.locator("[data-document]").first
                await expect(first.locator("[data-study]")).to_contain_text(
                    f"{sample['title']} · {taken_at:%d.%m.%Y %H:%M}"
                )
                await expect(first.locator("mark")).to_contain_text("выше нормы")
                await expect(page.locator("[data-count='/signing']")).to_have_text(str(size))
                await expect(page.locator("#menu > ul a")).to_have_count(2)
                edges = await page.eval_on_selector_all(
                    "main :is(button, input, a)", "all => all.map(item => item.getBoundingClientRect().right)"
                )
                assert max(edges) <= width

                async with page.expect_download() as download:
                    await page.get_by_role("button", name="Скачать архив").click()
                with zipfile.ZipFile(await (await download.value).path()) as archive:
                    files = {name: archive.read(name) for name in archive.namelist()}
                assert [read_header(file).doctor for file in files.values()] == [DOCTOR] * size

                foreign = next(row["id"] for row in await unsigned(None) if f"{row['id']}.xml" not in files)
                denied = await page.request.get(f"{service.url}/signing/archive?id={foreign}")
                assert "MM-DOC-GONE" in await denied.text()
                foreign_file = (await run_operation(systems, "documents.show", id=foreign))["file"].encode()
                signatures = {f"{name}.sig": sign(file, DOCTOR) for name, file in files.items()}
                signatures[f"{foreign}.xml.sig"] = sign(foreign_file, read_header(foreign_file).doctor)
                signatures["notes.sig"] = b"not a signature"
                uploads = [
                    {"name": name, "mimeType": "application/octet-stream", "buffer": content}
                    for name, content in signatures.items()
                ]
                await page.get_by_label("Файлы подписей").set_input_files(uploads)
                await page.get_by_role("button", name="Загрузить подписи").click()
                await expect(page.locator("[data-result=accepted]")).to_have_count(size)
                await expect(page.locator("[data-result=rejected]")).to_have_count(2)
                assert await unsigned(DOCTOR) == []
