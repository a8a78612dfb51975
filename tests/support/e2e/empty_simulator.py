"""A simulator without registered clients, and a new configuration directory."""

import os
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
from tools.ports import free_port

from support.e2e.processes import SYSTEMS, Process, Systems, command, until, wait_until_ready

ORGANIZATION = {"name": "ГБУЗ «Городская поликлиника № 5 ДЗМ»", "ogrn": "1027700132195", "inn": "7707083893"}
OPERATOR = "ГБУЗ «Городская поликлиника № 5 ДЗМ», Москва, ул. Примерная, д. 1"


@asynccontextmanager
async def empty_simulator(
    folder: Path, *, people: int = 40, seed: int = 1, arguments: Iterable[str] = (), route: str = "exchange"
) -> AsyncIterator[Systems]:
    """Start the simulator without registered clients, and run `medmost init` for `folder`/medmost."""
    config = folder / "medmost"
    ports = {name: free_port() for name in SYSTEMS}
    console = free_port()
    process = Process(
        "stand",
        [
            *("medmost_stand.main", "--empty", "--people", str(people), "--seed", str(seed)),
            *("--gosuslugi-port", str(ports["gosuslugi"]), "--emias-port", str(ports["emias"])),
            *("--console-url", f"http://127.0.0.1:{console}"),
            *arguments,
        ],
        folder / "stand.log",
        {**os.environ, "PYTHONUNBUFFERED": "1"},
    )
    urls = {name: f"http://127.0.0.1:{port}" for name, port in ports.items()}
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=30)) as session:
        systems = Systems(
            config, urls, f"http://127.0.0.1:{console}", dict.fromkeys(SYSTEMS, process), session
        )
        try:
            await process.start()
            for name in SYSTEMS:
                await wait_until_ready(f"{urls[name]}/health", process)
            if route == "federal":
                await wait_for_rehearsal_files(process)
            result = await command(systems, "init", str(config), "--route", route)
            assert result.code == 0, str(result)
            yield systems
        finally:
            await process.stop()


async def wait_for_rehearsal_files(simulator: Process) -> None:
    """Wait until `medmost-stand --route federal` has named its files, which it writes after it listens."""

    async def are_named() -> bool:
        return "answers.toml" in simulator.log.read_text(errors="replace")

    await until(are_named, "the rehearsal's files")


async def representative(systems: Systems) -> dict[str, str]:
    """Return the credentials of a verified adult citizen, who may represent an organization."""
    return next(
        {"login": citizen["login"], "password": citizen["password"]}
        for citizen in await systems.citizens()
        if citizen["trusted"] and citizen["age"] >= 18
    )


async def answers_file(systems: Systems, **more: str) -> Path:
    """Write the file that lets `medmost access` register without prompts, and return its path."""
    account = await representative(systems)
    lines = [f'{key} = "{value}"' for key, value in {"environment": "stand", **more}.items()]
    lines += ["[organization]", *(f'{key} = "{value}"' for key, value in ORGANIZATION.items())]
    lines += ["[legal]", f'operator = "{OPERATOR}"']
    lines += ["[console]", f"port = {systems.console.rpartition(':')[2]}"]
    lines += ["[gosuslugi]", f'base_url = "{systems.urls["gosuslugi"]}"', 'client = "OUR_MIS"']
    lines += [f'login = "{account["login"]}"', f'password = "{account["password"]}"']
    lines += ["[emias]", f'base_url = "{systems.urls["emias"]}"', 'client_id = "our-mis"']
    lines += ['login = "integrator"', 'password = "Demo-1"']
    file = systems.folder.parent / "answers.toml"
    file.write_text("\n".join(lines) + "\n", encoding="utf-8")
    return file
