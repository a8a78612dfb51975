"""Run the commands of the guide to adapting EMIAS against an API with writes and a per-patient list."""

import asyncio
import re
import shlex
import sqlite3
from contextlib import closing, suppress
from pathlib import Path

import pytest
import yaml

from medmost.domain.record import Side
from medmost.mapping import load_mappings
from support.documented_commands import shell_blocks
from support.documented_output import examples, stale_examples
from support.e2e.guides import NUMBERED_STEP, read_guide
from support.e2e.processes import Systems, command, simulator_process
from support.fakes.mixed_api import RESOURCES, TOKEN, MixedApi
from support.fakes.unusual_clinics import serving

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

PREVIEW = ["medmost sync", "medmost link import consents.csv", "medmost check", "medmost migrate --dry-run"]
"""The commands of *Going live* that show what the adapted files would write."""


def numbered_steps(lang: str = "en") -> str:
    return "".join(NUMBERED_STEP.findall(read_guide("systems", lang)))


def guide_commands(lang: str) -> list[str]:
    return "".join(shell_blocks(numbered_steps(lang))).splitlines() + PREVIEW


async def run(systems: Systems, line: str, *codes: int, lang: str = "en") -> str:
    program, *arguments = shlex.split(line)
    if program != "medmost":
        assert await (await asyncio.create_subprocess_exec("sh", "-c", line)).wait() == 0
        return ""
    result = await command(systems, *arguments, within=120, MEDMOST_LANG=lang)
    assert result.code in (codes or (0,)), f"{line}\n{result.out}\n{result.err}\n{outbox(systems.folder)}"
    return result.out + result.err


def outbox(folder: Path) -> list[tuple[str, ...]]:
    """Return the pending deliveries with their reasons, which `sync` does not print."""
    with closing(sqlite3.connect(folder / "state.db")) as database, suppress(sqlite3.OperationalError):
        return database.execute("SELECT kind, side, state, reason FROM delivery").fetchall()
    return []  # no command has created the tables yet


def set_stages(folder: Path, stage: str) -> None:
    """Set every stage without the trial and the approval that the command requires."""
    with closing(sqlite3.connect(folder / "state.db")) as database, database:
        database.execute("UPDATE stage SET stage = ?", (stage,))


def treat_missing_results_as_deleted(file: Path) -> None:
    system = yaml.safe_load(file.read_text())
    system["kinds"]["result"]["read"] = system["read"] | {"gone": [404]}
    file.write_text(yaml.safe_dump(system))


async def prepare(systems: Systems, api: MixedApi, url: str) -> set[str]:
    """Write the inputs that the guide assumes, and return the IDs of the patients who consent."""
    folder = systems.folder
    (folder / "openapi.yaml").write_text(yaml.safe_dump(api.specification()))
    (folder / "secrets" / "clinic").write_text(TOKEN)
    (folder / "secrets" / "clinic").chmod(0o600)
    shared, __, emias = (folder / "systems.toml").read_text().partition("[emias]\n")
    emias = re.sub(r"(?m)^client_secret = .*", 'client_secret = "file:secrets/clinic"', emias)
    (folder / "systems.toml").write_text(f"{shared}[emias]\n{emias.replace(systems.urls['emias'], url)}")
    citizens = [
        row for row in await systems.citizens() if row["trusted"] and row["policy_number"] in api.cards
    ][2:]
    lines = [f"{row['oid']},{row['policy_number']},согласие на бумаге" for row in citizens]
    (folder / "consents.csv").write_text("\n".join(["oid,policy_number,consent", *lines]))
    return {api.cards[row["policy_number"]] for row in citizens}


async def test_guide_leads_from_a_specification_to_synchronization(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    lines = guide_commands("en")
    assert lines == guide_commands("ru")
    shown = {example.command for example in examples(numbered_steps())}
    async with simulator_process(tmp_path, people=10, seed=3) as systems:
        api = MixedApi(
            {each.source: await systems.export("emias", each.source) for each in RESOURCES.values()}
        )
        monkeypatch.chdir(systems.folder)

        async def published() -> dict[str, str]:
            rows = (await systems.export("gosuslugi", "results")).values()
            return {row["Номер документа"]: row["Номер полиса"] for row in rows if "Номер документа" in row}

        async with serving(api) as url:
            linked = await prepare(systems, api, url)
            output = {}
            russian_output = {}
            initial = await published()
            for line in lines:
                if line.startswith("sed"):  # the simulator's configuration has every kind in the stage `full`
                    assert "MM-SYSTEM-GUESS" in await run(systems, "medmost system try emias --write", 1)
                    await run(systems, "medmost sync", 1)
                    assert (api.writes, await systems.effects("gosuslugi", client="medmost")) == ([], [])
                    set_stages(systems.folder, "observe")
                    overlay = systems.folder / "systems" / "emias" / "kinds" / "result.yaml"
                    assert "{at: doctorFio}" in overlay.read_text()
                    text = overlay.read_text().replace("{at: doctorFio}", "{at: author, or: [doctorFio]}")
                    # The built-in path of a field that the API does not have causes a warning.
                    overlay.write_text(re.sub(r".*name: access_label, emias: null.*\n", "", text))
                if line == "medmost sync":
                    api.listed_patients.clear()
                # Before the rollout, the systems are not in sync and the promotion criteria are not met.
                codes = (0, 1) if line in ("medmost sync", *lines[-2:]) else (0,)
                output[line] = await run(systems, line, *codes)
                if line in shown:
                    russian_output[line] = await run(systems, line, *codes, lang="ru")
            (systems.folder / "consents.csv").unlink()  # the directory is searched for personal data

            assert stale_examples(numbered_steps(), output) == []
            assert stale_examples(numbered_steps("ru"), russian_output) == []
            tried = output["medmost system try emias"]
            patient = api.tables["patients"][min(linked)]
            assert "GET /v2/patients/{patient_id}/results [kinds.result.list] → 200" in tried
            assert not [value for value in (patient["enp"], patient["surname"]) if value in tried]
            assert "access_label (confidentialityCode)" in output["medmost migrate --dry-run"]
            assert TOKEN not in "".join(output.values())
            checks = await run(systems, "medmost check --all")
            assert f"for {len(linked)} linked patients" in " ".join(checks.split())
            assert {"POST patients", "PUT patients", "DELETE patients"} <= set(api.writes)
            assert api.listed_patients == linked
            assert await published() == initial

            set_stages(systems.folder, "full")
            await run(systems, "medmost sync")
            # The simulator damages a few records on purpose.
            read = load_mappings()["result"].reader(Side.EMIAS)
            source = await systems.export("emias", "results")
            results = {
                ref: row
                for ref, row in api.tables["results"].items()
                if api.owners[ref] in linked and not read(source[ref]).problems
            }
            expected = {
                row["documentId"]: api.tables["patients"][api.owners[ref] or ""]["enp"]
                for ref, row in results.items()
            }
            assert expected.keys() - initial.keys()
            assert await published() == initial | expected
            await run(systems, "medmost audit")
            assert "POST appointments" in api.writes or "PUT appointments" in api.writes

            # The clinic moves one result to a patient whose list is not polled, and one to a linked patient.
            treat_missing_results_as_deleted(systems.folder / "systems" / "emias.yaml")
            first, second = sorted(results)[:2]
            receiver = min(linked - {api.owners[second]})
            api.owners |= {first: min(api.tables["patients"].keys() - linked), second: receiver}
            await run(systems, "medmost sync")
            after = await published()
            assert results[first]["documentId"] not in after
            assert after[results[second]["documentId"]] == api.tables["patients"][receiver]["enp"]
