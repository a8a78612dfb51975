"""Test that records a session with personal data masked, and replays it without the systems."""

import contextlib
import shutil
from pathlib import Path

import pytest

from medmost_stand.traffic import tape
from medmost_stand.traffic.masking import Mask
from medmost_stand.traffic.recorder import Recorder
from medmost_stand.traffic.replay import Replay
from support.e2e.processes import SYSTEMS, CommandResult, command, simulator_process
from support.simulator.served import served

pytestmark = pytest.mark.slow


async def run_migration(directory: Path, addresses: dict[str, str]) -> CommandResult:
    environ = {f"MEDMOST_SYSTEMS__{name.upper()}__BASE_URL": url for name, url in addresses.items()}
    # With concurrent writes, changes would be batched differently in each run.
    sequential = {"MEDMOST_DELIVER__IN_FLIGHT": "1"}
    return await command(directory, "migrate", "--json", **environ, **sequential)


def state_counts(result: CommandResult) -> dict[str, dict[str, int]]:
    """Return the number of pairs in each state, by kind."""
    names = (
        "pairs",
        "level",
        "behind",
        "conflict",
        "invalid",
        "ambiguous",
        "refused",
        "no_consent",
        "foreign",
    )
    kinds = result.json()["status"]["kinds"]
    return {kind: {name: numbers[name] for name in names} for kind, numbers in kinds.items()}


async def test_recorded_session_is_replayed_without_systems(tmp_path: Path) -> None:
    mask = Mask(b"one key for both systems")
    tapes = {name: tmp_path / f"{name}.tape" for name in SYSTEMS}
    async with (
        simulator_process(tmp_path, people=14, seed=3) as systems,
        contextlib.AsyncExitStack() as recording,
    ):
        citizens = await systems.citizens()
        replay_dir = tmp_path / "replayed"
        shutil.copytree(systems.folder, replay_dir)
        addresses = {
            name: await recording.enter_async_context(
                served(Recorder(systems.urls[name], tapes[name], mask).app())
            )
            for name in SYSTEMS
        }
        recorded = await run_migration(systems.folder, addresses)
        assert recorded.code == 0, str(recorded)
    for file in tapes.values():
        text = file.read_text(encoding="utf-8")
        assert not [person for person in citizens if person["policy_number"] in text]
    replays = {name: Replay(tape.read(file)) for name, file in tapes.items()}
    async with contextlib.AsyncExitStack() as replaying:
        addresses = {
            name: await replaying.enter_async_context(served(replay.app()))
            for name, replay in replays.items()
        }
        replayed = await run_migration(replay_dir, addresses)
    assert {name: replay.missed for name, replay in replays.items()} == {name: [] for name in SYSTEMS}
    assert replayed.code == 0, str(replayed)
    assert state_counts(replayed) == state_counts(recorded)
