"""A short medmost workload on a disk with injected faults.

Run this script with the shim from faulty_disk.c preloaded, and the path of an empty database as the
argument. It reads JSON lines with the keys `folder`, `mode`, `at` and `seed`, forks one process for each, and
responds with a JSON line that contains:

    exit      the exit status of the workload
    count     the number of disk operations
    fired     the number of operations that failed
    unheard   the number of failures that the workload ignored and continued after
    problems  the problems that a new process found afterward on a healthy disk
"""

import asyncio
import ctypes
import gc
import hashlib
import json
import os
import pickle
import shutil
import sqlite3
import sys
import tempfile
import traceback
from collections import Counter
from collections.abc import Callable
from contextlib import asynccontextmanager, closing, redirect_stdout
from pathlib import Path
from typing import Any

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.mapping import load_mappings
from medmost.store.backends.sqlite import SqliteDatabase
from medmost.store.history import journal
from support.memory.app import MemoryEnv, memory_env
from support.memory.records import TickingClock
from support.memory.systems import MemorySystem

MODES = {"none": 0, "full": 1, "ioerr": 2, "lost": 3, "torn": 4}
STOPPED = 3
CRASHED = 4
IGNORED_TABLES = {"alembic_version"}
POLICY = {"policy": load_mappings()["policy"]}


class PersistentSystem(MemorySystem):
    """An external system that survives a medmost crash by saving each effect to a file before it responds."""

    folder: Path

    def _log(self, *args: Any, **kwargs: Any) -> None:
        super()._log(*args, **kwargs)
        path = self.folder / f"{self.side}.kept"
        path.with_suffix(".new").write_bytes(
            pickle.dumps((self._records, self.effects, self._current_responses(), self._seq))
        )
        path.with_suffix(".new").replace(path)

    def _current_responses(self) -> dict[str, Any]:
        return self._responses

    def restore(self) -> None:
        path = self.folder / f"{self.side}.kept"
        if path.exists():
            self._records, self.effects, self._responses, self._seq = pickle.loads(path.read_bytes())  # noqa: S301  # written by this class
            self._ids = 1000 + self._seq  # do not reuse references from before the restart


class AcknowledgedDatabase(SqliteDatabase):
    """A database that logs a digest of its contents before each commit, and an "ack" after it."""

    log_path: Path

    def _transaction(self, work: Any) -> Any:
        def logged_work(tx: sqlite3.Connection) -> Any:
            result = work(tx)
            self._append_to_log(f"try {content_digest(tx)}")
            return result

        result = super()._transaction(logged_work)
        self._append_to_log("ack")
        return result

    def _append_to_log(self, line: str) -> None:
        with self.log_path.open("a", encoding="ascii") as log:
            log.write(line + "\n")


def content_digest(tx: sqlite3.Connection) -> str:
    """Return a digest of all rows of all tables."""
    digest = hashlib.blake2b(digest_size=16)
    # A statement for each of the many empty tables would overflow the connection's statement cache.
    tables_with_rows = " UNION ALL ".join(
        f"SELECT '{name}' WHERE EXISTS (SELECT 1 FROM {name})"  # noqa: S608  # a table name from the schema
        for (name,) in tx.execute("SELECT name FROM sqlite_master WHERE type = 'table'")
        if not name.startswith("sqlite_") and name not in IGNORED_TABLES
    )
    for (name,) in sorted(tx.execute(tables_with_rows)):
        rows = sorted(map(repr, tx.execute(f"SELECT * FROM {name}")))  # noqa: S608  # as above
        digest.update("\n".join([name, *rows, ""]).encode())
    return digest.hexdigest()


# ---------------------------------------------------------------- the workload
async def run_workload(folder: Path, mark: Callable[[], None]) -> None:
    """Create, edit and delete records in the two systems, and synchronize the changes."""
    async with open_test_app(folder, AcknowledgedDatabase) as app:
        mark()
        for number in range(3):
            app.emias.put("policy", emias_policy(number))
        app.gosuslugi.put("policy", gosuslugi_policy(7))
        await app.synchronize()
        refs = app.emias.refs("policy")
        app.emias.edit("policy", refs[0], status="CLOSED")
        app.gosuslugi.edit("policy", app.gosuslugi.refs("policy")[1], Телефон="+7(910)2206499")
        await app.synchronize()
        app.emias.remove("policy", refs[1])
        await app.synchronize()
        mark()


def emias_policy(number: int) -> dict[str, Any]:
    return {
        "policyNumber": f"770000000000000{number}",
        "policyType": "3",
        "lastName": "Воробьёва",
        "firstName": "Алёна",
        "birthDate": f"1985-03-1{number}",
        "sex": "F",
        "phone": "+79102206415",
        "status": "ACTIVE",
    }


def gosuslugi_policy(number: int) -> dict[str, Any]:
    return {
        "Номер полиса": f"770000000000000{number}",
        "Вид полиса": "Полис ОМС единого образца",
        "Фамилия": "Синицын",
        "Имя": "Пётр",
        "Дата рождения": f"1{number}.04.1979",
        "Пол": "Мужской",
        "Статус": "Действует",
    }


@asynccontextmanager
async def open_test_app(folder: Path, database_class: type[SqliteDatabase] = SqliteDatabase) -> Any:
    """Open the application with persistent systems."""
    from support.memory import app as app_module

    PersistentSystem.folder = folder
    AcknowledgedDatabase.log_path = folder / "acknowledged"
    app_module.MemorySystem, app_module.SqliteDatabase = PersistentSystem, database_class  # type: ignore[misc]
    app_module.load_mappings = lambda: POLICY  # type: ignore[assignment]
    async with memory_env(folder) as app:
        for side in BOTH:
            system = app.systems[side]
            system.now = TickingClock()
            system.restore()  # type: ignore[attr-defined]
        yield app


# ---------------------------------------------------------------- checks after the fault
async def inspect(folder: Path) -> list[str]:
    """Return the problems found on a healthy disk.

    The database must be intact and contain every acknowledged commit, and medmost must be able to synchronize
    both systems.
    """
    with closing(sqlite3.connect(folder / "state.db")) as connection:
        problems = [
            f"quick_check: {row[0]}" for row in connection.execute("PRAGMA quick_check") if row[0] != "ok"
        ]
        problems += check_acknowledged(folder, content_digest(connection))
    if problems:
        return problems
    async with open_test_app(folder) as app:
        await app.synchronize(8)
        problems += await app.database.read(lambda tx: journal.verify(tx, app.context.cipher))
        problems += check_in_sync(app)
    return problems


def check_acknowledged(folder: Path, digest: str) -> list[str]:
    """Check that the database matches the last acknowledged commit, or a later unacknowledged one."""
    log_path = folder / "acknowledged"
    lines = log_path.read_text(encoding="ascii").split() if log_path.exists() else []
    # Each digest is followed by "ack" if its commit was acknowledged.
    steps = [line for line in lines if line != "try"]
    if "ack" not in steps:
        return []
    last = len(steps) - 1 - steps[::-1].index("ack")
    return (
        []
        if digest in {steps[last - 1], *steps[last + 1 :]}
        else ["the database does not match the last acknowledged commit"]
    )


def check_in_sync(app: MemoryEnv) -> list[str]:
    """Check that both systems contain the same policies and that no write was applied twice."""
    policies: dict[Side, dict[str, Any]] = {}
    mapping = app.context.mappings["policy"]
    for side, system in app.systems.items():
        docs = [system.doc("policy", ref) for ref in system.refs("policy")]
        records = [mapping.read(side, doc).fields for doc in docs]
        policies[side] = {str(record["policy_number"]): record for record in records}
        if len(policies[side]) < len(records):
            return [f"{side}: a policy was created twice"]
    problems = [] if policies[Side.GOSUSLUGI] == policies[Side.EMIAS] else ["the two systems are not in sync"]
    for side, system in app.systems.items():
        repeated = [
            key
            for key, times in Counter(effect.key for effect in system.written() if effect.key).items()
            if times > 1
        ]
        problems += (
            [f"{side}: {len(repeated)} idempotency keys were applied more than once"] if repeated else []
        )
    return problems


# ---------------------------------------------------------------- processes
def run_in_fork(action: Any) -> tuple[int, Any]:
    """Run `action` in a forked process. Return its exit status and its result."""
    read, write = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(read)
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # reserve stdout for the responses
        status = CRASHED
        try:
            result = action()
            status = result.pop("exit", 0)
            os.write(write, json.dumps(result).encode())
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(status)
    os.close(write)
    with os.fdopen(read, "rb") as pipe:
        result = pipe.read()
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), json.loads(result) if result else {}


def run_with_fault(folder: Path, mode: str, at: int, seed: int, shim: ctypes.CDLL) -> dict[str, Any]:
    shim.disk_arm(str(folder / "state.db").encode(), MODES[mode], ctypes.c_long(at), seed)
    status = 0
    marks: list[int] = []  # failure counts after opening and before closing the database
    try:
        asyncio.run(run_workload(folder, lambda: marks.append(shim.disk_fired())))
    except (Fatal, sqlite3.Error) as error:
        status = STOPPED
        if not isinstance(error, Fatal):
            traceback.print_exc()
            status = CRASHED
    return {
        "exit": status,
        "count": shim.disk_count(),
        "fired": shim.disk_fired(),
        "unheard": marks[-1] - marks[0] if marks else 0,
    }


def warm_up(template: Path) -> None:
    """Run the workload once in this process, so that forks inherit its imports and caches."""
    with tempfile.TemporaryDirectory() as folder, redirect_stdout(sys.stderr):
        shutil.copyfile(template, Path(folder) / "state.db")
        asyncio.run(run_workload(Path(folder), lambda: None))
    gc.freeze()
    gc.disable()  # the forks are short-lived


def main() -> None:
    template = Path(sys.argv[1])
    warm_up(template)
    shim = ctypes.CDLL(os.environ["LD_PRELOAD"])
    shim.disk_count.restype = shim.disk_fired.restype = ctypes.c_long
    for line in sys.stdin:
        request = json.loads(line)
        folder = Path(request["folder"])
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        shutil.copyfile(template, folder / "state.db")
        status, result = run_in_fork(
            lambda: run_with_fault(folder, request["mode"], request["at"], request["seed"], shim)  # noqa: B023  # called immediately
        )
        _, inspection = run_in_fork(lambda: {"problems": asyncio.run(inspect(folder))})  # noqa: B023  # called immediately
        response = {
            "exit": status,
            "problems": inspection.get("problems", ["the inspection crashed"]),
            **result,
        }
        sys.stdout.write(json.dumps(response) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
