"""Run the rehearsal in *Going live* and the backup and upgrade guide as written, against the simulator.

Only ports and directories are substituted. A shell function replaces systemd. The blocks that install a
release or use Docker would change this host, so only `make test-deploy` runs them.

The rehearsal also verifies the output that the manual shows. On the federal route, its steps print their own
page's examples. With the exchange API, the examples of every other page then run as written in the same
installation, so a new page needs no test.
"""

import os
import re
import sys
import tarfile
import tomllib
from collections.abc import Iterator
from itertools import starmap
from pathlib import Path
from urllib.parse import urlsplit

import orjson
import psycopg
import pytest
import yaml
from tools.ports import free_port

from stand.harness import running_simulator
from support.documented_commands import shell_blocks
from support.documented_output import examples, stale_examples
from support.e2e.guides import (
    NUMBERED_STEP,
    guide_names,
    read_guide,
    record_commands,
    recorded_output,
    run_shell,
    walk_commands,
    walk_steps,
)
from support.e2e.processes import simulator_process
from support.fakes.mixed_api import RESOURCES, TOKEN, MixedApi
from support.fakes.plain_clinic import OwnCodesClinic, PlainClinic
from support.fakes.unusual_clinics import serving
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
CHECKED_ELSEWHERE = ("index", "backup", "going-live")
"""Pages whose examples run in `test_demo.py`, `test_lost_decisions.py` and the federal rehearsal."""
BOOK_AND_CANCEL = """
citizen() { sed -n "s/^$1 = //p" stand/citizen.toml; }
bookings=http://127.0.0.1:8801/stand/fer/bookings
curl -sf $bookings -d "{\\"policy_number\\": $(citizen policy_number)}" > booking.json
curl -sf -X DELETE $bookings/$(cut -d '"' -f 4 booking.json) > cancellation.json
until medmost documents list --state registered --json > documents.json; grep -q edition documents.json; do
  sleep 1
done
curl -sf http://127.0.0.1:8802/stand/export/visits > visits.jsonl
"""
"""The citizen's part of step 8, which the reader does in a browser."""
ADD_OWN_CODES = """
medmost check > checked.txt
grep -A 1 '^.gosuslugi.remd.codes' checked.txt | sed 's/= ""/= "1017128"/' >> live/systems.toml
kill '%medmost run'; wait '%medmost run'
"""
"""The reader adds the lines that `check` prints, and stops the service for its restart."""
REPLACE_KEYS = """
import pathlib, sys, yaml
file = pathlib.Path(sys.argv[1])
file.write_text(yaml.safe_dump(yaml.safe_load(file.read_text()) | yaml.safe_load(sys.stdin), sort_keys=False))
"""
"""A program that plays the reader who edits a YAML file."""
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


@pytest.mark.parametrize("rest", [False, True])
@pytest.mark.parametrize("lang", ["en", "ru"])
def test_going_live_takes_at_most_20_commands_and_two_edits(lang: str, *, rest: bool) -> None:
    commands, text = walk_commands(lang, rest=rest), "".join(walk_steps(lang, rest=rest))
    names = [command.split()[1] for command in commands]
    assert len(commands) <= 20
    assert names[:2] == (["system", "init"] if rest else ["init", "access"])
    assert "--route" not in commands[names.index("init")]
    assert names.index("access") < names.index("backup") < names.index("stage") < names.index("audit")
    assert names.index("link") < names.index("check")  # only a linked patient's documents are checked
    assert text.index("systemctl enable --now medmost") < text.index("medmost backup")
    assert re.findall(r"`medmost [a-z][^`]*`", text) == []  # these would escape the count
    assert len(re.findall(r"```(?:toml|yaml|csv)", text)) <= 2


def rehearsal_steps() -> list[list[str]]:
    """Return the shell blocks of each numbered step, with the changes that their text asks for."""
    steps = "\0".join(NUMBERED_STEP.findall(read_guide("going-live")))
    (colleague,) = re.findall(r"`(USER=[^`]+)` before the command", steps)
    run_id = "$(medmost runs list migration --json | grep -m 1 '\"id\"' | tr -cd 0-9)"
    changes = {
        "medmost stage approve": f"{colleague} medmost stage approve",
        "sign migration 2": f"sign migration {run_id}",
    }
    for printed, typed in changes.items():
        steps, count = re.subn(rf"(?m)^((?:\$ )?(?:medmost runs )?){printed}", rf"\1{typed}", steps)
        assert count == 1, printed
    return [shell_blocks(step) for step in steps.split("\0")]


async def rehearse(script: str, folder: Path, lang: str) -> None:
    """Run a script on free ports, and then stop the rehearsal as the guide does."""
    (stop,) = shell_blocks(read_guide("going-live").partition("\n## Finish the rehearsal")[2])
    options = "--gosuslugi-port 8801 --emias-port 8802 --console-url http://127.0.0.1:8800"
    script = script.replace("medmost-stand --route", f"medmost-stand {options} --route") + stop + "wait\n"
    ports = {port: str(free_port()) for port in ("8800", "8801", "8802")}
    script = re.sub(r"\b880[012]\b", lambda port: ports[port[0]], script)
    code, output = await run_shell(script, folder, reader_environment() | {"MEDMOST_LANG": lang}, 840)
    assert code == 0, output


def saved(folder: Path, name: str) -> dict:
    return orjson.loads((folder / f"{name}.json").read_bytes())


@pytest.mark.timeout(900)
@pytest.mark.parametrize("lang", ["en", "ru"])
async def test_federal_rehearsal_ends_with_a_document_and_a_canceled_visit(tmp_path: Path, lang: str) -> None:
    *steps, audit = ("".join(blocks) for blocks in rehearsal_steps())
    script = "".join([record_commands(tmp_path / "output.jsonl"), *steps, BOOK_AND_CANCEL, audit])
    assert script.count("medmost migrate\n") == 1
    assert script.index("medmost run ") < script.index("medmost backup") < script.index("medmost stage")
    script += "medmost stage show --json > stages.json\n"
    script = script.replace("medmost migrate\n", "medmost migrate && exit 9 || [ $? = 1 ]\n")
    await rehearse(script + "unset -f medmost\n", tmp_path, lang)

    stale = stale_examples(read_guide("going-live", lang), recorded_output(tmp_path / "output.jsonl"))
    assert not stale, "\n".join(stale)
    assert [kind["stage"] for kind in saved(tmp_path, "stages").values()] == ["full"] * 8
    assert len(saved(tmp_path, "documents")["rows"]) == 1
    booking = saved(tmp_path, "booking")
    day, month, year, time = re.split("[. ]", booking["Начало приёма"])
    visits = [orjson.loads(line) for line in (tmp_path / "visits.jsonl").read_bytes().splitlines()]
    assert [
        visit["status"]
        for visit in visits
        if visit["policyNumber"] == booking["Номер полиса"]
        if visit["startTime"].startswith(f"{year}-{month}-{day}T{time}")
    ] == ["CANCELLED"]


async def test_rehearsal_connects_a_rest_api_that_lacks_data_types(tmp_path: Path) -> None:
    async with running_simulator(None, "emias", people=10) as simulator:
        exports = {
            each.source: (await simulator["emias"].call("GET", f"/stand/export/{each.source}")).lines
            for each in RESOURCES.values()
        }
    api = MixedApi({name: {row["id"]: row for row in rows} for name, rows in exports.items()})
    (tmp_path / "openapi.yaml").write_text(yaml.safe_dump(api.specification()))
    (start, configure, _), *_ = rehearsal_steps()
    subsections = "".join(step.partition("\n### ")[2] for step in walk_steps(rest=True))
    draft, init, *fields = shell_blocks(subsections)
    async with serving(api) as url:
        access = f"{configure.splitlines()[1]} || [ $? = 1 ]\n"
        access += f"medmost access --set emias.base_url={url} --set emias.client_secret={TOKEN}\n"
        script = start.replace(" --few-faults", " --only gosuslugi --few-faults") + draft
        script += "".join([init.replace("/etc/medmost", "live"), access, "cd live\n", *fields])
        await rehearse(script, tmp_path, "en")
    channels = tomllib.loads((tmp_path / "live/systems.toml").read_text("utf-8"))["gosuslugi"]["channels"]
    assert {kind: channel for kind, channel in channels.items() if channel != "none"} == {"result": "remd"}


async def walk_rest_clinic(tmp_path: Path, clinic: PlainClinic, *, has_own_codes: bool) -> None:
    """The guide's example edits the system file, and `system try` or `check` prints the other edit."""
    (start, configure, serve), *steps = rehearsal_steps()
    draft, init, try_, confirm = shell_blocks(
        "".join(step.partition("\n### ")[2] for step in walk_steps(rest=True))
    )
    (example,) = re.findall(r"```yaml\n(.*?)```", "".join(walk_steps(rest=True)), re.DOTALL)
    (tmp_path / "example.yaml").write_text(example)
    edit_fields = f"""
        {try_.strip()} > ../tried.txt && exit 9
        grep ^clinical_parts ../tried.txt | replace_keys systems/clinic/kinds/result.yaml
    """
    async with serving(clinic) as url:
        script = f"""
        # The clinic's only patient already has a visit to its only doctor.
        export MEDMOST_SYSTEMS__GOSUSLUGI__FER__ONE_VISIT_PER_POSITION=false
        {start.replace(" --few-faults", " --only gosuslugi --few-faults")}
        for name in {" ".join(clinic.tables)}; do
          curl -sf -H 'Authorization: Bearer {TOKEN}' {url}/$name > $name.json
        done
        {draft.replace("openapi.yaml", "*.json")}
        replace_keys() {{ python3 -c '{REPLACE_KEYS}' $1; }}
        replace_keys live/systems/clinic.yaml < example.yaml
        {init.replace("/etc/medmost", "live")}
        {configure.splitlines()[1]} --set emias.base_url={url} --set emias.client_secret={TOKEN}
        cd live
        {"" if has_own_codes else edit_fields}
        {try_}{confirm}
        cd ..
        """
        *going_live, audit = ("".join(blocks) for blocks in steps)
        if has_own_codes:
            going_live[2] = ADD_OWN_CODES + serve[serve.index("medmost run") :] + going_live[2]
        script += "".join(
            [serve, *going_live, BOOK_AND_CANCEL.partition("curl -sf http://127.0.0.1:8802")[0], audit]
        )
        await rehearse(script.replace("medmost migrate\n", "medmost migrate || [ $? = 1 ]\n"), tmp_path, "ru")
    assert "референсный интервал 120–150" in (tmp_path / "1.xml").read_text("utf-8")
    assert len(saved(tmp_path, "documents")["rows"]) == 1
    assert [visit["status"] for visit in clinic.tables["appointments"].values()] == ["active", "canceled"]


@pytest.mark.timeout(900)
async def test_rest_clinic_goes_live_from_saved_lists_with_two_edits(tmp_path: Path) -> None:
    await walk_rest_clinic(tmp_path, PlainClinic(tmp_path / "stand/citizen.toml"), has_own_codes=False)
    assert "tests[].barcode" in (tmp_path / "tried.txt").read_text("utf-8")


@pytest.mark.timeout(900)
async def test_rest_clinic_with_its_own_codes_goes_live_with_two_edits(tmp_path: Path) -> None:
    await walk_rest_clinic(tmp_path, OwnCodesClinic(tmp_path / "stand/citizen.toml"), has_own_codes=True)
    assert "Врач-терапевт" in saved(tmp_path, "booking").values()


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
async def test_exchange_rehearsal_reaches_full_operation(
    tmp_path: Path, lang: str, *, with_trial: bool
) -> None:
    section = read_guide("exchange").partition("\n## Going live")[2]
    start, trial = (
        (ROOT / "docs/examples" / name).read_text("utf-8") for name in re.findall(r"[\w-]+\.sh", section)
    )
    (sync,) = re.findall(r"`(medmost sync[^`]*)`", section)
    steps = ["".join(blocks) for blocks in rehearsal_steps()]
    steps[0] = start
    steps[2] = f"{sync} || [ $? = 1 ]\n{steps[2]}"
    steps[8] = "enter_result\n" + Path(__file__).with_name("book_last_slot.sh").read_text("utf-8")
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
    script = "".join([*steps, save_outcome, *starmap(examples_script, transcripts.items())])
    if with_trial:
        script += trial + "medmost stage show --json > stages-after-trial.json\n"
    await rehearse(script, tmp_path, lang)
    stale = [
        f"docs/{lang}/{name}.md: {problem}"
        for name, file in transcripts.items()
        for problem in stale_examples(rehearsed_text(name, lang), recorded_output(file))
    ]
    assert not stale, "\n".join(stale)

    for name in ("stages", "stages-after-trial") if with_trial else ("stages",):
        assert [kind["stage"] for kind in saved(tmp_path, name).values()] == ["full"] * 8
    linked_policy = (tmp_path / "consents.csv").read_text().splitlines()[1].split(",")[1]
    assert saved(tmp_path, "result")["Номер полиса"] == linked_policy
    assert (saved(tmp_path, "visit")["policyNumber"], saved(tmp_path, "visit")["status"]) == (
        linked_policy,
        "BOOKED",
    )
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
