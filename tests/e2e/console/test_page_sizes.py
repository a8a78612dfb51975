"""No page grows with what lies behind it: long lists come in parts."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from medmost.auth.roles import RIGHTS, Role
from medmost.crypto import cipher
from medmost.store.transaction import Transaction
from support.console.populated import something_everywhere
from support.console.routes import address_of, people_routes
from support.console.server import office

ROWS = 200_000 if os.environ.get("MEDMOST_FULL") == "1" else 3000
LARGEST = 200_000
"""Bytes of a page."""
APART = 1_000_000
"""Between the numbers of a row and of its next copy."""
FRESH = {
    "pair": {"key_index": "randomblob(16)", "g_ref": "g_ref || '-' || n", "e_ref": "e_ref || '-' || n"},
    "conflict": {},
    "delivery": {},
    "comparison": {},
    "document": {"uid": "uid || '-' || n"},
    "drift": {"at": "at || '-' || n"},
    "unknown_code": {"code": "code || '-' || n"},
    "bulk": {},
    "run": {},
    "event": {},
    "trouble": {},
    "journal": {"seq": f"seq + n * {APART}"},
    "journal_pair": {"seq": f"seq + n * {APART}"},
    "link": {"policy_index": "randomblob(16)", "account_index": "randomblob(16)"},
    "account": {"name": "name || '-' || n", "subject": "NULL"},
}
"""Tables that have many rows somewhere, and what two of their rows may not share besides numbers."""
VIEWS = (
    "/waiting?state=invalid", "/waiting?state=refused", "/conflicts?state=resolved", "/conflicts?kind=policy",
)  # fmt: skip


def copy_rows(tx: Transaction, table: str, fresh: dict[str, str]) -> None:
    """Adds copies of a table's rows until there are `ROWS`; each points at the copies of the same round."""
    (number,) = tx.execute(f"SELECT COUNT(*) FROM {table}").fetchone()  # noqa: S608  # constants
    assert number, f"{table} has no row to copy"
    names = [row[1] for row in tx.execute(f"PRAGMA table_info({table})")]
    moved = {name: f"{name} + n * {APART}" for name in ("id", "pair") if name in names}
    values = ", ".join((moved | fresh).get(name, name) for name in names)
    tx.execute(
        f"WITH RECURSIVE round (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM round WHERE n < ?) "  # noqa: S608
        f"INSERT INTO {table} ({', '.join(names)}) SELECT {values} FROM {table}, round",
        (-(-ROWS // number),),
    )


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")  # Apprise imports it
async def test_no_page_grows_with_its_rows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tied = cipher._associated_data
    monkeypatch.setattr(  # else a body opens in its own row only
        cipher, "_associated_data", lambda keys, kid, table, _row, _patient: tied(keys, kid, table, "", None)
    )
    async with office(tmp_path) as here:
        places = await something_everywhere(here)
        for table, fresh in FRESH.items():
            await here.town.database.write(lambda tx, table=table, fresh=fresh: copy_rows(tx, table, fresh))
        pages, _ = people_routes(here.console)
        left, large = dict(pages), {}
        for role in (Role.SENIOR, Role.ADMIN, Role.LINK_OFFICER, Role.AUDITOR):
            async with here.browser(role.value) as client:
                routes = [route for route, right in left.items() if right in RIGHTS[role]]
                views = VIEWS if role is Role.SENIOR else ()
                for path in [*(address_of(route, places) for route in routes), *views]:
                    status, body = await client.ask("GET", path)
                    assert status == 200, path
                    print(f"{path:34} {len(body) / 1000:7.1f} kB")  # noqa: T201  # the number is what this is for
                    if len(body) > LARGEST:
                        large[path] = len(body)
                for route in routes:
                    del left[route]
        assert (left, large) == ({}, {})
