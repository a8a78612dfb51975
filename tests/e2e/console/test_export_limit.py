"""An export that ends at its limit says so: to people in the file, to programs by the file's name."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from medmost.features.exports import service as exporting
from medmost.features.links.create import LinkRequest, open_link
from support.console.server import office


async def test_an_export_that_is_cut_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with office(tmp_path) as here, here.browser("link-officer") as client:

        def add(tx: Any) -> None:
            for number in range(3):
                consent = {"text": "на бумаге"}
                wish = LinkRequest(
                    account=f"{5000 + number}",
                    policy_number=f"77{number:014}",
                    consent=consent,
                    consent_hash="",
                )
                open_link(tx, here.app.context, wish)

        await here.app.database.write(add)
        for limit, name, rows in ((3, "medmost-links.csv", 4), (2, "medmost-links-first-2.csv", 4)):
            monkeypatch.setattr(exporting, "MOST", limit)
            form = {"format": "csv", "_csrf": client.mark}
            async with client.session.post(
                "/exports/links", data=form, headers={"X-CSRF-Token": client.mark}
            ) as answer:
                lines = (await answer.read()).decode("utf-8-sig").splitlines()
                assert f'"{name}"' in answer.headers["content-disposition"]
            assert len(lines) == rows
            assert ("не весь список" in lines[-1]) == (limit == 2)
        _, file = await client.ask("POST", "/api/v1/exports/links", {})
        assert len(file.decode().splitlines()) == 3  # programs get rows only
