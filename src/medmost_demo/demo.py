"""`make demo`: the stand, the sync and the console with people at both ends; `--once`: a summary."""

from __future__ import annotations

import argparse
import asyncio
import fcntl
import os
import re
import shutil
import signal
import socket
import sys
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import orjson
import structlog

from medmost.app import App
from medmost.bootstrap import open_app
from medmost.config import load_config
from medmost.dispatch import run
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.links.schemas import ImportLinks
from medmost.features.runs.migration.cli import print_audit as show_audit
from medmost.features.runs.schemas import AuditNow, Migrate, Migrated
from medmost.features.status.schemas import Status
from medmost.features.users.schemas import AddUser
from medmost.files.access import to_file_error
from medmost.logging import configure
from medmost.server.run import serve_app
from medmost.store.backends.sqlite_lock import StateLock
from medmost.store.records import links
from medmost.terminal.formatting import format_counts
from medmost.terminal.output import lang, localized, out, print_error, print_localized
from medmost.terminal.progress import show_progress
from medmost_demo import channels
from medmost_demo.fhir_clinic import fhir_server, fill
from medmost_demo.fhir_data import FhirData

log = structlog.get_logger()
START_SECONDS = 60.0
LIFE_RATE = 1.0
# of a large world only the first people see in their cabinet whether EMIAS is connected
SHOWN_ACCOUNTS = 1000
DEMO_USERS = ("operator", "senior", "viewer", "clerk", "link-officer", "admin", "security", "auditor")
DEMO_PASSWORD = "Demo-pult-1"  # noqa: S105  # of the demonstration, printed by it
MARK = ".made-by-demo"
"""This file says that a demonstration made its folder, so that the next one may empty it."""
LEFT_BY_0_1_0 = frozenset(
    ("medmost", "systems", "secrets", "state", "dictionaries", "audit-notes", "backups")
)
"""Names, without endings, in the folder of a demonstration of release 0.1.0, which left no mark."""


def main(args: Sequence[str] | None = None) -> None:
    """The entry point. Exit codes: 0 level and agreed, 1 not, 2 wrong use."""
    parser = argparse.ArgumentParser(prog="make demo", description=__doc__)
    parser.add_argument("--once", action="store_true", help="bring one world level, audit it, exit")
    parser.add_argument("--channels", action="store_true", help="enable РЭМД, КУ ФЭР, ФЕРЗЛ and СМЭВ 3")
    parser.add_argument(
        "--people", type=int, default=200, help=f"default: 200, or {channels.DEFAULT_PEOPLE} with --channels"
    )
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--life", type=float, default=LIFE_RATE, help="acts of people a second at each system"
    )
    parser.add_argument("--folder", type=Path, default=Path(".demo"))
    parser.add_argument(
        "--emias", choices=("fhir-r4",), help="a FHIR server that others wrote, in place of EMIAS"
    )
    parser.add_argument(
        "--emias-url", help="where that server answers; without it HAPI FHIR starts for this run"
    )
    parser.add_argument(
        "--fhir-data",
        type=Path,
        metavar="DIR",
        help="synchronize the FHIR bundles and NDJSON files in DIR; implies --once and --emias fhir-r4",
    )
    if parser.parse_args(args).channels:
        parser.set_defaults(people=channels.DEFAULT_PEOPLE)
    options = parser.parse_args(args)
    if options.fhir_data is not None:
        options.emias, options.people = "fhir-r4", 10  # the smallest world of the simulator
    if options.channels and options.emias is not None:
        parser.error("--channels needs the simulated EMIAS, so it cannot be used with a FHIR server")
    configure(json=False)
    try:
        code = asyncio.run(demo(options))
    except MedmostError as error:
        print_error(error)
        code = 2
    except OSError as error:
        if (known := to_file_error(error)) is None:
            raise
        print_error(known)
        code = 2
    sys.exit(code)


def ports() -> tuple[int, int, int]:
    """Console, Gosuslugi, EMIAS. Raises Fatal for anything but three different ports."""
    text = os.environ.get("DEMO_PORTS") or "8800,8801,8802"
    numbers = [int(part) for part in re.split(r"[\s,;]+", text.strip()) if part.isdecimal()]
    if len(set(numbers)) != 3 or re.search(r"[^\d\s,;]", text) or not all(0 < one < 65536 for one in numbers):
        raise Fatal(
            "MM-CLI-PORTS",
            "DEMO_PORTS — три разных порта от 1 до 65535 через запятую (пульт, Госуслуги, ЕМИАС), "
            f"а не «{text}»",
            "DEMO_PORTS takes three different ports from 1 to 65535 (console, Gosuslugi, EMIAS), "
            f"not {text!r}",
        )
    console, gosuslugi, emias = numbers
    return console, gosuslugi, emias


async def demo(options: argparse.Namespace) -> int:
    stop = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    folder: Path = options.folder.resolve()
    began = time.monotonic()
    console, gosuslugi, emias = ports()
    check_free(console, gosuslugi, emias)
    with empty_folder(folder):
        return await play(folder, options, stop, began, (console, gosuslugi, emias))


async def play(
    folder: Path, options: argparse.Namespace, stop: asyncio.Event, began: float, at: tuple[int, int, int]
) -> int:
    """Runs the stand and medmost in the folder. Gives the exit code."""
    console, gosuslugi, emias = at
    data = FhirData(options.fhir_data) if options.fhir_data is not None else None
    async with stand(folder, options, console, gosuslugi, emias), foreign_emias(folder, options, data):
        environ = {**os.environ, "MEDMOST_CONSOLE__PORT": str(console)}
        signer = None
        if options.channels and not options.once:
            async with aiohttp.ClientSession(f"http://127.0.0.1:{gosuslugi}") as session:
                citizens = await read_people(session)
            linked = [person for person in citizens if person is not newcomer_of(citizens)]
            signer = await channels.reserve_doctor(folder, f"http://127.0.0.1:{emias}", linked)
        config = load_config(folder, environ)
        async with open_app(config) as app, aiohttp.ClientSession(f"http://127.0.0.1:{gosuslugi}") as session:
            if data is not None:
                return await data.synchronize(app)
            people = await read_people(session)
            if options.once and options.channels:
                return await channels.run_once(app, consents(people), stop)
            if options.once:
                return await once(app, people, began)
            return await live(app, people, stop, (console, gosuslugi, emias), options, signer)


@contextmanager
def empty_folder(folder: Path) -> Iterator[None]:
    """Empties the folder and keeps it for this demonstration as long as the block runs.

    Raises Fatal before anything is deleted: MM-STATE-BUSY where another demonstration runs there,
    MM-DEMO-FOLDER where the folder holds what no demonstration has made.
    """
    folder.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        _claim(descriptor, folder)
        _check_made_by_demo(folder)
        state = StateLock(folder / "state.db")  # `medmost run` may work there, too
        state.take()
        state.release()
        for entry in folder.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            else:
                entry.unlink()
        (folder / MARK).touch()
        yield
    finally:
        os.close(descriptor)


def _check_made_by_demo(folder: Path) -> None:
    """Raises Fatal where emptying the folder would delete somebody's own files."""
    left = {entry.name.partition(".")[0] for entry in folder.iterdir()}
    if not left or folder.name.startswith(".demo") or (folder / MARK).exists():
        return
    settings = folder / "medmost.toml"
    if left <= LEFT_BY_0_1_0 and settings.is_file() and b'profile = "demo"' in settings.read_bytes():
        return
    raise Fatal(
        "MM-DEMO-FOLDER",
        f"В папке {folder} лежат файлы, которых демонстрация не создавала, а она начинает с пустой папки. "
        "Выберите новую: --folder .demo-2",
        f"{folder} holds files that no demonstration has made, and a demonstration empties its folder. "
        "Choose a new one: --folder .demo-2",
    )


def _claim(descriptor: int, folder: Path) -> None:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        example = 'DEMO_PORTS=8810,8811,8812 make demo ARGS="--folder .demo-2"'
        raise Fatal(
            "MM-STATE-BUSY",
            f"В папке {folder} уже идёт демонстрация. Для второй нужны своя папка и свои порты: {example}",
            f"a demonstration runs in {folder} already. A second one needs its own folder and "
            f"ports: {example}",
        ) from None


def check_free(*numbers: int) -> None:
    """Raises Fatal MM-DEMO-STAND for a taken port: another demonstration must not answer in our place."""
    for number in numbers:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", number))
            except PermissionError as error:
                raise Fatal(
                    "MM-DEMO-STAND",
                    f"Порт {number} может занять только root; другие порты: DEMO_PORTS=8810,8811,8812",
                    f"only root may take port {number}; others: DEMO_PORTS=8810,8811,8812",
                ) from error
            except OSError as error:
                raise Fatal(
                    "MM-DEMO-STAND",
                    f"Порт {number} занят, возможно, другой демонстрацией; другие порты: "
                    "DEMO_PORTS=8810,8811,8812",
                    f"port {number} is taken, perhaps by another demonstration; others: "
                    "DEMO_PORTS=8810,8811,8812",
                ) from error


@asynccontextmanager
async def foreign_emias(
    folder: Path, options: argparse.Namespace, data: FhirData | None
) -> AsyncIterator[None]:
    """Runs a FHIR server with the clinic's side of the world, where one is asked for, in place of EMIAS."""
    if options.emias is None:
        yield
        return
    async with fhir_server(folder, options.emias_url) as url:
        await (fill(url, options.people, options.seed) if data is None else data.load(url))
        systems = folder / "systems.toml"
        before, table, emias = systems.read_text(encoding="utf-8").partition("[emias]\n")
        emias = re.sub("base_url = .*", f'system = "{options.emias}"\nbase_url = "{url}"', emias, count=1)
        systems.write_text(before + table + emias, encoding="utf-8")
        yield


@asynccontextmanager
async def stand(
    folder: Path, options: argparse.Namespace, console: int, gosuslugi: int, emias: int
) -> AsyncIterator[None]:
    """The stand in a process of its own; ended with the block."""
    command = [
        sys.executable, "-m", "medmost_stand.main",
        "--gosuslugi-port", str(gosuslugi), "--emias-port", str(emias),
        "--people", str(options.people), "--seed", str(options.seed),
        "--write-config", str(folder), "--console-url", f"http://127.0.0.1:{console}",
        *(channels.SIMULATOR_FLAGS if options.channels else ()),
    ]  # fmt: skip
    process = await asyncio.create_subprocess_exec(
        *command, stdout=asyncio.subprocess.DEVNULL, start_new_session=True
    )
    try:
        for port in (gosuslugi, emias):
            await _healthy(f"http://127.0.0.1:{port}/health", process)
        yield
    finally:
        if process.returncode is None:
            process.terminate()
        await process.wait()


async def _healthy(url: str, process: asyncio.subprocess.Process) -> None:
    deadline = time.monotonic() + START_SECONDS
    async with aiohttp.ClientSession() as session:
        while time.monotonic() < deadline and process.returncode is None:
            try:
                async with session.get(url) as answer:
                    if answer.status == 200:
                        return
            except aiohttp.ClientError:
                await asyncio.sleep(0.05)
    if process.returncode is not None:
        raise Fatal(
            "MM-DEMO-STAND",
            "Стенд не запустился; причину он назвал строкой выше",
            "the stand did not start; the line above says why",
        )
    raise Fatal(
        "MM-DEMO-STAND", "Стенд не запустился: свободны ли порты?", "the stand did not start: are ports free?"
    )


async def read_people(session: aiohttp.ClientSession) -> list[dict[str, Any]]:
    async with session.get("/stand/people") as answer:
        return [orjson.loads(line) for line in (await answer.read()).splitlines() if line]


def consents(people: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Everyone whose account is trusted gives the consent; nobody else can."""
    return [
        {
            "oid": str(one["oid"]),
            "policy_number": one["policy_number"],
            "consent": {"text": "демонстрационное согласие"},
        }
        for one in people
        if one["trusted"]
    ]


def _is_adult_user(person: dict[str, Any]) -> bool:
    return bool(person["trusted"]) and person["age"] >= 18


def newcomer_of(people: list[dict[str, Any]]) -> dict[str, Any] | None:
    """Gives the citizen who is left for a visitor to connect EMIAS; None where nobody can be connected."""
    return next((one for one in people if _is_adult_user(one) and not one["planted"]), None)


async def tell_connected(app: App, people: list[dict[str, Any]], portal: str) -> None:
    """Tells the stand's portal, until cancelled, for whom EMIAS is connected: the cabinet shows it."""
    accounts = [str(one["oid"]) for one in people[:SHOWN_ACCOUNTS]]
    before: list[str] | None = None
    async with aiohttp.ClientSession(portal) as session:
        while True:
            found = await app.database.read(lambda tx: links.of_accounts(tx, app.context.cipher, accounts))
            policies = sorted(link.policy_number for link in found)
            if policies != before:
                async with session.put("/stand/connected", json={"policies": policies}):
                    before = policies
            await asyncio.sleep(1)


async def once(app: App, people: list[dict[str, Any]], began: float) -> int:
    """Links, migrates, delivers, audits, tells."""
    rows = consents(people)
    with show_progress() as progress:
        linked = await run(app, ImportLinks(rows), progress)
        moved = await run(app, Migrate(compare=False), progress)
        audited = await run(app, AuditNow(lang=lang()), progress)
    assert isinstance(moved, Migrated)
    status = moved.status
    waiting = {
        state: _sum(status, state) for state in ("conflict", "invalid", "foreign", "no_consent", "refused")
    }
    seconds = time.monotonic() - began
    share = len(linked.linked) * 100 // max(len(people), 1)
    print_localized(f"Людей {len(people)}, подключено {share} %", f"{len(people)} people, {share} % linked")
    if out.is_terminal:
        rest = format_counts(waiting, "state_") or localized("ничего", "nothing")
        print_localized(
            f"Записей {_sum(status, 'pairs')}, совпадают {_sum(status, 'level')}; остальное: {rest}",
            f"{_sum(status, 'pairs')} records, {_sum(status, 'level')} in sync; the others: {rest}",
        )
    else:  # programs read this line, as the others below
        print_localized(
            f"Пар {_sum(status, 'pairs')}, сходятся {_sum(status, 'level')}, ждут человека: {waiting}",
            f"{_sum(status, 'pairs')} pairs, {_sum(status, 'level')} level, for a person: {waiting}",
        )
    print_localized(
        f"Сверка: {'сходится' if audited.healthy else 'НЕ сходится'}",
        f"Audit: {'agreed' if audited.healthy else 'NOT agreed'}",
    )
    if out.is_terminal:
        show_audit(msgspec.to_builtins(audited))
    else:  # programs read these lines
        for finding in audited.findings[:20]:
            out.print(msgspec.to_builtins(finding))
    print_localized(f"Готово за {seconds:.1f} с", f"Done in {seconds:.1f} s")
    stuck = (
        any(msgspec.structs.astuple(status.deliveries)) or _sum(status, "behind") or _sum(status, "refused")
    )
    return 0 if audited.healthy and not stuck and not moved.errors else 1


def _sum(status: Status, state: str) -> int:
    return sum(getattr(kind, state) for kind in status.kinds.values())


async def add_users(app: App) -> None:
    """Adds the logins that `make demo` prints, one for each role and named like it."""
    for name in DEMO_USERS:
        await run(app, AddUser(name, name, DEMO_PASSWORD, actor="make demo"))


async def live(
    app: App,
    people: list[dict[str, Any]],
    stop: asyncio.Event,
    at: tuple[int, int, int],
    options: argparse.Namespace,
    signer: channels.Signer | None,
) -> int:
    """Everything runs until Ctrl-C; people act in both systems by themselves."""
    console, gosuslugi, emias = at
    running = asyncio.create_task(serve_app(app, stop))
    newcomer = newcomer_of(people)
    connected = [one for one in people if one is not newcomer]
    with show_progress() as progress:
        await run(app, ImportLinks(consents(connected)), progress)
    telling = asyncio.create_task(tell_connected(app, people, f"http://127.0.0.1:{gosuslugi}"))
    for port in (gosuslugi, emias) if options.emias is None else (gosuslugi,):
        async with (
            aiohttp.ClientSession() as session,
            session.put(f"http://127.0.0.1:{port}/stand/life", json={"rate": options.life}),
        ):
            continue
    await add_users(app)
    trusted = [one for one in connected if _is_adult_user(one)][:3]
    out.print(f"{localized('Пульт', 'Console')}:    http://127.0.0.1:{console}/")
    out.print(f"{localized('Госуслуги', 'Gosuslugi')}: http://127.0.0.1:{gosuslugi}/cabinet")
    if options.emias is None:
        out.print(f"{localized('ЕМИАС', 'EMIAS')}:     http://127.0.0.1:{emias}/registry")
    else:
        out.print(f"FHIR:      {app.config.systems.emias.base_url}")
    logins = ", ".join(f"{one['login']} / {one['password']}" for one in trusted)
    out.print(localized("Вход в кабинет: ", "Cabinet logins: ") + logins)
    if newcomer is not None:
        login = f"{newcomer['login']} / {newcomer['password']}"
        print_localized(f"ЕМИАС ещё не подключён: {login}", f"EMIAS not yet connected: {login}")
    print_localized("Вход в регистратуру: registrar / Demo-1", "Registry login: registrar / Demo-1")
    names = ", ".join(f"{name} / {DEMO_PASSWORD}" for name in DEMO_USERS)
    print_localized(f"Вход в пульт: {names}", f"Console logins: {names}")
    if options.channels:
        await channels.invite_visitor(app, signer, DEMO_PASSWORD)
    print_localized("Остановить: Ctrl-C", "Stop: Ctrl-C")
    try:
        await running
    finally:
        telling.cancel()
    return 0


if __name__ == "__main__":
    main()
