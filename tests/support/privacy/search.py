"""Search every column of the database, and every page and export of the console, for marked values."""

import io
import itertools
import re
import zipfile
import zlib
from collections.abc import Iterator
from typing import Any

from medmost.auth.roles import Role
from medmost.crypto.cipher import Cipher
from medmost.features.administration.exports.print_views import SHEETS
from medmost.features.administration.exports.views import RIGHTS as EXPORTS
from medmost.features.daily_work.tasks.evidence import RECORD_LISTS
from medmost.store import erasure, reencrypt
from medmost.store.records import compression
from medmost.store.records.consents import links
from medmost.store.transaction import Transaction, is_shared
from support.console.server import ConsoleEnv
from support.memory.app import MemoryEnv
from support.privacy.marked_patients import NUMBERS

_MARK = re.compile(r"mark-[a-z]+-[a-z]+")
_ENDLESS = ("/events", "/events/{of:str}")
_TABLE_BY_PATH = {
    "entries": "comparison",
    "conflicts": "conflict",
    "documents": "document",
    "brakes": "brake",
}


async def stored_marks(env: MemoryEnv) -> set[str]:
    return set().union(*(await marks_by_table(env)).values())


async def marks_by_table(env: MemoryEnv) -> dict[str, set[str]]:
    found: dict[str, set[str]] = {}
    for table, text in await stored_texts(env):
        if marks := _MARK.findall(text):
            found.setdefault(table, set()).update(marks)
    return found


async def stored_texts(env: MemoryEnv) -> list[tuple[str, str]]:
    """Return each table's name with the text of each of its rows and decrypted bodies."""
    return await env.database.read(lambda tx: list(_columns(tx, env.context.cipher)))


def plain_rows(tx: Transaction) -> dict[str, list[Any]]:
    """Return the rows of every table, as anyone who has only the database can read them."""
    catalog = "SELECT name FROM sqlite_master WHERE type = 'table'"
    if is_shared(tx):
        catalog = "SELECT CAST(tablename AS TEXT) FROM pg_tables WHERE schemaname = current_schema()"
    return {table: _select(tx, "*", table) for (table,) in tx.execute(catalog).fetchall()}


def _columns(tx: Transaction, cipher: Cipher) -> Iterator[tuple[str, str]]:
    """Yield the rows of all tables, and the plaintext of every column that a key rotation encrypts."""
    for table, rows in plain_rows(tx).items():
        yield from ((table, str(row)) for row in rows)
    for spec in reencrypt.TABLES:
        for column, label in spec.bodies.items():
            for body, patient, *names in _select(
                tx, ", ".join((column, spec.patient, *spec.named_by)), spec.table
            ):
                if body is not None:
                    plain = cipher.decrypt(label, spec.row(cipher, names), patient, body)
                    if spec.table == "pair":
                        plain = compression.expand(tx, cipher, plain)
                    plain = zlib.decompress(plain) if spec.table == "document" else plain
                    yield spec.table, plain.decode(errors="replace")


def _select(tx: Transaction, columns: str, source: str) -> list[Any]:
    return tx.execute(f"SELECT {columns} FROM {source}").fetchall()  # noqa: S608  # names from the schema


async def displayed_marks(server: ConsoleEnv) -> dict[Role, dict[str, str]]:
    """Return the marks that each role can see, each with an address that shows it."""
    requests = await _requests(server)
    found: dict[Role, dict[str, str]] = {role: {} for role in Role}
    for role in Role:
        async with server.browser(role.value) as client:
            for of_route in requests:
                for method, path, options in of_route:
                    status, body = await client.request(method, path, allow_redirects=False, **options)
                    assert status != 500, (role, path)
                    found[role] |= dict.fromkeys(_MARK.findall(_text(body)), path)
                    if status == 403:
                        break
    return found


def _text(body: Any) -> str:
    if isinstance(body, bytes) and body.startswith(b"PK"):
        with zipfile.ZipFile(io.BytesIO(body)) as archive:
            body = b"".join(map(archive.read, archive.namelist()))
    return re.sub(r"</?mark\b[^>]*>", "", str(body))  # pages highlight the characters that differ


async def _requests(server: ConsoleEnv) -> list[list[tuple[str, str, dict[str, Any]]]]:
    """Return the requests for each route. A route with a new parameter raises `KeyError`."""

    async def ids(source: str) -> list[int]:
        return [id_ for (id_,) in await server.backend.database.read(lambda tx: _select(tx, "id", source))]

    (run,) = (await server.operate("runs.list", what="audit"))[1]
    report = (await server.operate("runs.show", what="audit", id=run["id"]))[1]["report"]
    # The other patients' pairs store no medical values. Their patient pages and findings are still opened.
    current = links.patient_index(server.backend.context.cipher, NUMBERS["current"])
    records = await server.backend.database.read(lambda tx: erasure.pairs_of(tx, [current]))
    policies = await ids("pair WHERE kind = 'policy'")
    values = {
        "pair": sorted({*records, *policies}),
        "task": [task["id"] for task in (await server.operate("tasks.list"))[1]],
        "recipient": ["emias", "gosuslugi"],
        "kind": ["result", "visit"],
        "sheet": list(SHEETS),
        "what": ["audit"],
        "id_": [run["id"]],
        "number": range(len(report["findings"])),
        **{name: ["none"] for name in ("name", "code", "of", "path", "file_path")},
    }
    by_path = {name: {"id_": await ids(table)} for name, table in _TABLE_BY_PATH.items()}
    by_path["patients"] = {"pair": policies}
    requests = [[("GET", f"/tasks?cause={cause}", {}) for cause in RECORD_LISTS]]
    for route in server.console.routes:
        if "GET" in route.methods and route.path not in _ENDLESS:
            choices = values | by_path.get(route.path.removeprefix("/api/v1").split("/")[1], {})
            template = re.sub(r"\{[^}]+\}", "{}", route.path)
            arguments = itertools.product(*(choices[name] for name in re.findall(r"\{(\w+):", route.path)))
            requests.append([("GET", template.format(*each), {}) for each in arguments])
    for name in EXPORTS:
        requests.append([("POST", f"/api/v1/exports/{name}", {"body": {}})])
        requests.append([("POST", f"/exports/{name}", {"data": {"format": "xlsx"}})])
    formats = ({"data": {"format": name}} for name in ("html", "xlsx"))
    requests.append([("POST", f"/runs/audit/{run['id']}/report", options) for options in formats])
    requests.append([("POST", "/api/v1/search", {"body": {"policy_number": n}}) for n in NUMBERS.values()])
    return requests
