"""Tests for the simulator's persistent state, generated configuration and exit codes."""

import asyncio
import signal
import stat
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.auth.openssl import has_gost
from medmost_stand.main import main
from medmost_stand.simulator import SystemName
from stand.harness import Client, running_simulator
from stand.tiny import ANNA, emias_policy, gosuslugi_policy

POLICY = {"emias": emias_policy, "gosuslugi": gosuslugi_policy}
SYSTEMS: list[SystemName] = ["emias", "gosuslugi"]
NEW = "7700000000000077"
PROGRAM = str(Path(sys.executable).with_name("medmost-stand"))


def stderr_lines(errors: str) -> list[str]:
    """Return the lines of stderr, without the warning about a missing GOST engine."""
    lines = errors.splitlines()
    if not has_gost():
        assert lines.pop(0).startswith("ВНИМАНИЕ: движок GOST")
    return lines


async def snapshot(client: Client) -> dict[str, Any]:
    paths = ["effects", "people", "planted"] + [
        f"export/{name}" for name in ("policies", "visits", "requests", "slots")
    ]
    return {path: (await client.call("GET", f"/stand/{path}")).raw for path in paths}


@pytest.mark.parametrize("name", SYSTEMS)
async def test_state_is_fully_restored_after_a_restart(tmp_path: Path, name: SystemName) -> None:
    state = tmp_path / "stand.db"
    async with running_simulator(only=name, state=state) as simulator:
        client = simulator[name]
        created = await client.create("policies", POLICY[name](NEW) | {client.names.origin: "o-1"}, "key-1")
        await client.as_user("DELETE", f"policies/{name[0]}-policies-1")
        page = await client.list("policies", **({"pageSize": 1} if name == "emias" else {}))
        before = await snapshot(client)
        headers = client.headers
        credentials = simulator.simulator.credentials
    assert [path.name for path in tmp_path.glob("*.db")] == [f"stand.{name}.db"]
    async with running_simulator(only=name, state=state) as simulator:
        client = simulator[name]
        assert simulator.simulator.credentials == credentials
        assert await snapshot(client) == before
        client.headers = headers  # the token from the first run
        repeated = await client.create("policies", POLICY[name](NEW) | {client.names.origin: "o-1"}, "key-1")
        assert repeated.raw == created.raw
        assert len((await client.list("policies", origin="o-1")).json[client.names.rows]) == 1
        assert (await client.create("policies", POLICY[name](ANNA))).status == 409
        if name == "emias":
            token = page.json["nextPageToken"]
            assert (await client.list("policies", pageToken=token)).status == 200
        await client.as_user("PUT", f"policies/{name[0]}-policies-0", POLICY[name](ANNA))
        assert (await client.effects())[-1]["n"] == 3


async def test_temporary_state_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    async with running_simulator():
        assert list(tmp_path.iterdir())
    assert list(tmp_path.iterdir()) == []


async def test_configuration_is_complete_and_private(tmp_path: Path) -> None:
    directory = tmp_path / "config"
    async with running_simulator(config=directory, console_url="http://127.0.0.1:9912") as simulator:
        systems = tomllib.loads((directory / "systems.toml").read_text())
        settings = tomllib.loads((directory / "medmost.toml").read_text())
        assert systems["gosuslugi"]["base_url"] == simulator["gosuslugi"].address
        assert systems["emias"]["base_url"] == simulator["emias"].address
        assert systems["gosuslugi"]["client"] == simulator.simulator.servers["gosuslugi"].state.client
        assert (settings["console"]["host"], settings["console"]["port"]) == ("127.0.0.1", 9912)
        assert set(settings["stages"].values()) == {"full"}
        assert len(settings["stages"]) == 8
        secret_files = [
            value.removeprefix("file:")
            for table in (*systems.values(), settings["state"])
            for value in table.values()
            if str(value).startswith("file:")
        ]
        assert len(secret_files) == 8
        for name in secret_files:
            assert stat.S_IMODE((directory / name).stat().st_mode) == 0o600
            assert (directory / name).read_text()
        secret = (directory / "secrets/emias.client-secret").read_text()
        assert secret == simulator.simulator.credentials.emias_client_secret


async def test_configuration_survives_a_restart(tmp_path: Path) -> None:
    def contents() -> dict[str, bytes]:
        names = ["medmost.key", *(f"secrets/{path.name}" for path in (tmp_path / "secrets").glob("*[!k]"))]
        return {name: (tmp_path / name).read_bytes() for name in names}

    async with running_simulator(config=tmp_path):
        before = contents()
        (tmp_path / "medmost.toml").write_text("# mine\n")
    async with running_simulator(config=tmp_path) as simulator:
        assert contents() == before
        assert (tmp_path / "medmost.toml").read_text() == "# mine\n"
        assert simulator.simulator.credentials.emias_api_key == before["secrets/emias.api-key"].decode()


async def test_separately_started_systems_share_one_configuration(tmp_path: Path) -> None:
    async def start_system(name: SystemName) -> Any:
        async with running_simulator(only=name, config=tmp_path) as simulator:
            return simulator.simulator.credentials

    first, second = await asyncio.gather(start_system("emias"), start_system("gosuslugi"))
    assert (first.emias_api_key, first.gosuslugi_key) == (second.emias_api_key, second.gosuslugi_key)


@pytest.mark.parametrize(
    "arguments",
    [
        ["--people", "3"],
        ["--people", "many"],
        ["--only", "mars"],
        ["--life", "-1"],
        ["--collections", "x"],
        ["extra"],
    ],
)
def test_usage_error_exits_with_code_two(
    arguments: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", [PROGRAM, *arguments])
    with pytest.raises(SystemExit) as caught:
        main()
    assert caught.value.code == 2
    assert len(capsys.readouterr().err.strip().splitlines()) == 1


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
async def test_signal_stops_the_program_cleanly(tmp_path: Path, number: signal.Signals) -> None:
    arguments = ["--gosuslugi-port", "0", "--emias-port", "0", "--people", "12", "--life", "20"]
    process = await asyncio.create_subprocess_exec(
        PROGRAM, *arguments, "--state", str(tmp_path), stdout=subprocess.PIPE, stderr=subprocess.PIPE
    )
    assert process.stdout is not None
    lines = [await asyncio.wait_for(process.stdout.readline(), 60) for _ in range(2)]
    assert [line.decode().split()[0] for line in lines] == ["Госуслуги", "ЕМИАС"]
    process.send_signal(number)
    _, errors = await asyncio.wait_for(process.communicate(), 30)
    assert (process.returncode, stderr_lines(errors.decode())) == (0, [])
    assert sorted(path.name for path in tmp_path.glob("*.db")) == ["emias.db", "gosuslugi.db"]


@pytest.mark.slow
async def test_killed_simulator_retains_acknowledged_writes(tmp_path: Path) -> None:
    arguments = ["--only", "emias", "--emias-port", "0", "--people", "12", "--state", str(tmp_path / "s.db")]
    process = await asyncio.create_subprocess_exec(PROGRAM, *arguments, stdout=subprocess.PIPE)
    assert process.stdout is not None
    address = (await asyncio.wait_for(process.stdout.readline(), 60)).decode().split()[1]
    async with running_simulator(only="gosuslugi") as other:
        session = other["gosuslugi"].session
        url = address + "/stand/act/policies"
        for index in range(20):
            async with session.post(url, json=emias_policy(f"77000000000001{index:02d}")) as response:
                assert response.status == 201
        process.kill()
        await process.communicate()
    async with running_simulator(only="emias", state=tmp_path / "s.db") as simulator:
        effects = await simulator["emias"].effects()
        assert [effect["n"] for effect in effects] == list(range(1, 21))
        exported = (await simulator["emias"].call("GET", "/stand/export/policies")).lines
        assert {effect["id"] for effect in effects} <= {row["id"] for row in exported}


@pytest.mark.slow
async def test_port_in_use_is_reported_in_one_line(tmp_path: Path) -> None:
    async with running_simulator(only="emias") as simulator:
        port = simulator["emias"].address.rpartition(":")[2]
        result = await asyncio.to_thread(
            subprocess.run,
            [PROGRAM, "--only", "emias", "--emias-port", port, "--people", "12"],
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
    assert result.returncode == 1
    assert len(stderr_lines(result.stderr)) == 1


async def test_second_simulator_cannot_open_a_state_in_use(tmp_path: Path) -> None:
    state = tmp_path / "stand.db"
    async with running_simulator(state=state):
        with pytest.raises(OSError, match="уже занято другим стендом"):
            async with running_simulator(state=state):
                pass
    async with running_simulator(state=state):
        pass


async def test_configuration_of_real_systems_is_never_overwritten(tmp_path: Path) -> None:
    systems = tmp_path / "systems.toml"
    systems.write_text('[emias]\nbase_url = "https://emias.example.org"\nenvironment = "production"\n')
    with pytest.raises(OSError, match=r"emias\.example\.org"):
        async with running_simulator(config=tmp_path):
            pass
    assert "emias.example.org" in systems.read_text()
    systems.write_text('[emias]\nbase_url = "https://emias.example.invalid"\nenvironment = "test"\n')
    async with running_simulator(config=tmp_path):
        assert "127.0.0.1" in systems.read_text()  # placeholders from `medmost init` are replaced
