"""Run the rehearsal in *Going live* and the backup and upgrade guide as written, against the simulator.

Only ports and directories are substituted. A shell function replaces systemd. The blocks that install a
release or use Docker would change this host, so only `make test-deploy` runs them.

The rehearsal also verifies the output that the manual shows. Its steps print their own page's examples.
The examples of every other page then run as written in the same installation, so a new page needs no test.
"""

from __future__ import annotations

import os
import re
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import orjson
import psycopg
import pytest
from tools.ports import free_port

from support.documented_commands import shell_blocks
from support.documented_output import examples, stale_examples
from support.e2e.guides import (
    NUMBERED_STEP,
    guide_names,
    read_guide,
    record_commands,
    recorded_output,
    run_shell,
)
from support.e2e.processes import simulator_process
from support.paths import ROOT

pytestmark = pytest.mark.slow
SYSTEMD = """
sudo() { "$@"; }
systemctl() {
  if [ $1 != start ]; then kill $service; wait $service; fi
  if [ $1 != stop ]; then
    medmost run >> ../service.log 2>&1 &
    service=$!
    until curl -sf $CONSOLE/health/ready; do kill -0 $service; sleep 0.2; done
  fi
}
"""
CHECKED_ELSEWHERE = ("index", "backup")
"""Pages whose examples run in `test_demo.py`, `test_first_hour.py` and `test_lost_decisions.py`."""
PREPARATIONS = {
    # A colleague approves the last proposal of these two pages, which restores the installation.
    "clinics": "trap 'USER=second medmost clinics connect others' EXIT",
    "trials": "trap 'USER=second medmost stage approve visit' EXIT",
    "installation": "medmost init unregistered; export MEDMOST_CONFIG=$PWD/unregistered",
    "change-mapping": "mkdir kinds-new; cat > kinds-new/policy.yaml <<END\n"
    + re.findall(r"```yaml\n(.*?)```", read_guide("change-mapping"), re.DOTALL)[0]
    + "END",
}
"""Shell code that creates the state that a page's examples assume. Each page has its own subshell."""


def reader_environment() -> dict[str, str]:
    environ = {name: value for name, value in os.environ.items() if not name.startswith("MEDMOST_")}
    return environ | {"USER": "anna", "SUDO_USER": "", "PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin"}


@pytest.mark.parametrize("name", ["index", "going-live", "installation", "backup"])
def test_both_languages_have_the_same_commands(name: str) -> None:
    assert shell_blocks(read_guide(name, "ru")) == shell_blocks(read_guide(name, "en")) != []


def medmost_commands(text: str) -> list[str]:
    """Return the lowercase words that start each `medmost` command in the shell blocks."""
    return re.findall(r"\bmedmost((?: [a-z]+(?=\s))+)", "".join(shell_blocks(text)))


def rehearsal_blocks(steps: str) -> list[str]:
    """Return the shell blocks of the numbered steps, with the changes that their text asks for."""
    (colleague,) = re.findall(r"`(USER=[^`]+)` before the command", steps)
    changes = {
        "medmost sync --kind policy": "medmost sync --kind policy || [ $? = 1 ]",
        "medmost stage approve": f"{colleague} medmost stage approve",
        "sign migration 2": "sign migration $(medmost runs list migration --json | field id)",
    }
    for printed, typed in changes.items():
        steps, count = re.subn(rf"(?m)^((?:\$ )?(?:medmost runs )?){printed}", rf"\1{typed}", steps)
        assert count == 1, printed
    return shell_blocks(steps)


def rehearsed_text(name: str, lang: str = "en") -> str:
    """Return a page without the steps that `systems/test_adapt_guide.py` runs against another API."""
    text = read_guide(name, lang)
    return NUMBERED_STEP.sub("", text) if name == "systems" else text


def examples_script(name: str, transcript: Path) -> str:
    """Return shell code that records a page's examples. Exit code 1 means that there are findings."""
    commands = [f"{{ {example.command}\n}} || [ $? = 1 ]" for example in examples(rehearsed_text(name))]
    return "\n".join(["(", PREPARATIONS.get(name, ""), record_commands(transcript), *commands, ")\n"])


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("lang", "with_trial"), [("en", False), ("ru", True)])
async def test_rehearsal_reaches_full_operation(tmp_path: Path, lang: str, *, with_trial: bool) -> None:
    standard, optional = read_guide("going-live").split("\n## Finish the rehearsal")
    commands = [command.split()[0] for command in medmost_commands(standard)]
    assert len(commands) <= 15
    assert commands[0] == "init"
    assert commands.index("run") < commands.index("backup") < commands.index("stage")

    *steps, audit = rehearsal_blocks(standard)
    booking = Path(__file__).with_name("book_last_slot.sh").read_text("utf-8")
    trial = (ROOT / re.findall(r"docs/examples/\S+\.sh", optional)[0]).read_text("utf-8")
    (stop,) = shell_blocks(optional)
    transcripts = {
        name: tmp_path / f"{name}.jsonl"
        for name in guide_names()
        if name not in CHECKED_ELSEWHERE and examples(rehearsed_text(name))
    }
    save_outcome = """
        medmost stage show --json > stages.json
        curl -sf http://127.0.0.1:8801/stand/export/results | grep rehearsal > result.json
        curl -sf http://127.0.0.1:8802/stand/export/visits | grep rehearsal > visit.json
    """
    save_stages = "medmost stage show --json > stages-after-trial.json\n"
    script = "".join([record_commands(transcripts["going-live"]), *steps, booking, audit, save_outcome])
    script += "".join(
        examples_script(name, file) for name, file in transcripts.items() if name != "going-live"
    )
    script += "unset -f medmost\n"
    if with_trial:
        script += trial + save_stages
    script += stop + "wait\n"
    ports = {port: str(free_port()) for port in ("8800", "8801", "8802")}
    script = re.sub(r"\b880[012]\b", lambda port: ports[port[0]], script)
    code, output = await run_shell(script, tmp_path, reader_environment() | {"MEDMOST_LANG": lang}, 840)
    assert code == 0, output
    stale = [
        f"docs/{lang}/{name}.md: {problem}"
        for name, file in transcripts.items()
        for problem in stale_examples(rehearsed_text(name, lang), recorded_output(file))
    ]
    assert not stale, "\n".join(stale)

    def saved(name: str) -> dict:
        return orjson.loads((tmp_path / f"{name}.json").read_bytes())

    for name in ("stages", "stages-after-trial") if with_trial else ("stages",):
        assert [kind["stage"] for kind in saved(name).values()] == ["full"] * 8
    linked_policy = (tmp_path / "consents.csv").read_text().splitlines()[1].split(",")[1]
    assert saved("result")["Номер полиса"] == linked_policy
    assert (saved("visit")["policyNumber"], saved("visit")["status"]) == (linked_policy, "BOOKED")
    assert (tmp_path / "protocol/protocol.en.html").is_file()


@pytest.fixture(params=["sqlite", "postgresql"])
def database_urls(request: pytest.FixtureRequest) -> Iterator[list[str]]:
    """Yield the URLs of two empty PostgreSQL databases, or none for SQLite."""
    if request.param == "sqlite":
        yield []
        return
    server = request.getfixturevalue("postgresql_url")
    names = [f"guide_{os.getpid()}_{purpose}" for purpose in ("original", "restored")]
    with psycopg.connect(server, autocommit=True) as connection:
        for name in names:
            connection.execute(f"CREATE DATABASE {name}")
        yield [urlsplit(server)._replace(path=f"/{name}").geturl() for name in names]
        for name in names:
            connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.mark.timeout(600)
async def test_backup_restore_and_upgrade(tmp_path: Path, database_urls: list[str]) -> None:
    other_database = r"medmost (backup|restore) " if database_urls else r"pg_(dump|restore) "
    script = SYSTEMD
    if database_urls:
        script += f"export DATABASE_URL={database_urls[0]} MEDMOST_STATE__URL={database_urls[0]}\n"
        script += "medmost key people\n"
    script += (
        "medmost pause slot --reason before-backup\nmedmost resume slot\nmedmost sync\nsystemctl start\n"
    )
    for block in shell_blocks(read_guide("backup")):
        changes_host = "/opt/medmost" in block or "docker " in block
        if changes_host or re.match(other_database, block):
            script += "systemctl restart\n" if "systemctl restart" in block else ""
            continue
        if "systemctl stop" in block:
            script += "medmost pause slot --reason after-backup\n"
        if block.startswith("medmost sync"):  # the rollback's checks precede the start
            script += "systemctl stop\n"
        if "pg_restore" in block:
            script += f"export DATABASE_URL={database_urls[1]} MEDMOST_STATE__URL={database_urls[1]}\n"
        script += block.replace("/srv/", f"{tmp_path}/")
    script += "medmost journal export > ../restored.txt\nsystemctl stop\n"
    for name in ("backup", "keys"):
        (tmp_path / name).mkdir()
    async with simulator_process(tmp_path, people=10) as systems:
        environ = reader_environment() | {"CONSOLE": systems.console}
        code, output = await run_shell(script, systems.folder, environ, 540)
        assert code == 0, output
    journal = (tmp_path / "restored.txt").read_text()
    assert ("before-backup" in journal, "after-backup" in journal) == (True, False)
    assert "after-backup" in (tmp_path / "backup/journal.txt").read_text()
    assert {path.name for path in (tmp_path / "keys").iterdir()} == {"medmost.key", "medmost.people"}
    with tarfile.open(tmp_path / "backup/config.tar.gz") as archive:
        names = set(archive.getnames())
    assert {"medmost.toml", "systems.toml", "secrets"} <= names
    assert not {"medmost.key", "medmost.people", "state.db"} & names
