"""Tests that long lists are paginated, so that page size does not grow with the amount of data."""

import os
from pathlib import Path

import pytest

from medmost.auth.roles import RIGHTS, Role
from medmost.crypto import cipher
from medmost.store.transaction import Transaction
from support.console.populated import populate_all_pages
from support.console.routes import address_of, user_routes
from support.console.server import console_env

pytestmark = pytest.mark.slow

ROWS = 200_000 if os.environ.get("MEDMOST_FULL") == "1" else 3000
MAX_PAGE_BYTES = 200_000
"""The maximum size of a page."""
ID_STEP = 1_000_000
"""The difference between the IDs of a row and its next copy."""
UNIQUE_COLUMNS = {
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
    "journal": {"seq": f"seq + n * {ID_STEP}"},
    "journal_pair": {"seq": f"seq + n * {ID_STEP}"},
    "link": {"policy_index": "randomblob(16)", "account_index": "randomblob(16)"},
    "account": {"name": "name || '-' || n", "subject": "NULL"},
}
"""Tables that can grow large, with an SQL expression for each unique column other than the IDs."""
VIEWS = (
    "/tasks?cause=invalid",
    "/tasks?cause=refused",
    "/tasks?cause=resolved",
    "/tasks?cause=conflict&kind=policy",
)


def copy_rows(tx: Transaction, table: str, overrides: dict[str, str]) -> None:
    """Copy the rows of `table` until it has at least `ROWS` rows.

    The n-th copy of a row refers to the n-th copy of its pair.
    """
    (row_count,) = tx.execute(f"SELECT COUNT(*) FROM {table}").fetchone()  # noqa: S608  # names are constants
    assert row_count, f"{table} has no row to copy"
    columns = [row[1] for row in tx.execute(f"PRAGMA table_info({table})")]
    shifted_ids = {column: f"{column} + n * {ID_STEP}" for column in ("id", "pair") if column in columns}
    values = ", ".join((shifted_ids | overrides).get(column, column) for column in columns)
    tx.execute(
        f"WITH RECURSIVE round (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM round WHERE n < ?) "  # noqa: S608
        f"INSERT INTO {table} ({', '.join(columns)}) SELECT {values} FROM {table}, round",
        (-(-ROWS // row_count),),
    )


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")  # imported by Apprise
async def test_page_size_is_bounded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    associated_data = cipher._associated_data
    monkeypatch.setattr(  # allow copied rows to be decrypted
        cipher,
        "_associated_data",
        lambda keys, kid, table, _row, _patient: associated_data(keys, kid, table, "", None),
    )
    async with console_env(tmp_path) as env:
        paths = await populate_all_pages(env)
        for table, overrides in UNIQUE_COLUMNS.items():
            await env.backend.database.write(
                lambda tx, table=table, overrides=overrides: copy_rows(tx, table, overrides)
            )
        pages, _ = user_routes(env.console)
        remaining = dict(pages)
        oversized = {}
        for role in (Role.SENIOR, Role.ADMIN, Role.LINK_OFFICER, Role.AUDITOR, Role.DOCTOR):
            async with env.browser(role.value) as client:
                routes = [route for route, permission in remaining.items() if permission in RIGHTS[role]]
                views = VIEWS if role is Role.SENIOR else ()
                for path in [*(address_of(route, paths) for route in routes), *views]:
                    status, body = await client.request("GET", path)
                    assert status == 200, path
                    print(f"{path:34} {len(body) / 1000:7.1f} kB")  # noqa: T201  # report the measurement
                    if len(body) > MAX_PAGE_BYTES:
                        oversized[path] = len(body)
                for route in routes:
                    del remaining[route]
        assert (remaining, oversized) == ({}, {})
