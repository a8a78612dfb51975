"""The first hour as it is written: every command of docs/*/first-hour.md, in its order, by a shell.

What a reader has of his own is put in place of the page's examples:
free ports, a folder, the systems' addresses and secrets, a person to link.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from support.e2e.processes import command, stand, until
from support.paths import ROOT
from support.ports import free_port

pytestmark = pytest.mark.slow
FINDS = """
medmost() {
  command medmost "$@" || { [ $? = 1 ] && [[ $1 =~ ^(migrate|status|conflicts|audit)$ ]]; }
}
"""
"""These commands end with 1 where they find something to do, and before anything was written they do."""


def page(lang: str) -> str:
    return (ROOT / "docs" / lang / "first-hour.md").read_text(encoding="utf-8")


def blocks(text: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", text, re.DOTALL)


def bare(block: str) -> str:
    """Without remarks and names of files, which each language has its own of."""
    return re.sub(r"\s+# .*|[^\s=]+\.(?:pdf|csv)", "", block)


async def shell(script: str, folder: Path, environ: dict[str, str], within: float = 120.0) -> tuple[int, str]:
    process = await asyncio.create_subprocess_exec(
        "bash", "-euc", script, cwd=folder, env=environ, stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT, start_new_session=True,
    )  # fmt: skip
    try:
        printed, _ = await asyncio.wait_for(process.communicate(), within)
    except TimeoutError:
        os.killpg(process.pid, signal.SIGKILL)
        raise
    return process.returncode or 0, printed.decode()


def test_both_languages_tell_the_same_commands() -> None:
    assert [bare(block) for block in blocks(page("ru"))] == [bare(block) for block in blocks(page("en"))]


async def test_demonstration_prints_what_the_page_shows(tmp_path: Path) -> None:
    start, act, *_ = blocks(page("ru"))
    console, gosuslugi, emias = (free_port() for _ in range(3))
    environ = os.environ | {
        "DEMO_PORTS": f"{console},{gosuslugi},{emias}",
        "ARGS": f"--folder {tmp_path / 'demo'} --people 60 --life 0",
        "PYTHONUNBUFFERED": "1",
    }
    log = tmp_path / "demo.log"
    with log.open("wb") as out:
        demo = await asyncio.create_subprocess_exec(
            "bash", "-euc", start, cwd=ROOT, env=environ, stdout=out, stderr=out, start_new_session=True
        )
    try:

        async def printed() -> str | None:
            assert demo.returncode is None, log.read_text()
            text = log.read_text()
            return text if "Ctrl-C" in text else None

        lines = await until(printed, "the addresses", 120)
        shown = re.findall(r"```text\n(.*?)```", page("ru"), re.DOTALL)[0]
        assert [line.partition(":")[0] for line in shown.splitlines()] == [
            line.partition(":")[0] for line in lines.splitlines() if ":" in line
        ][-len(shown.splitlines()) :]
        code, said = await shell(
            act.replace("8802", str(emias)) + "\necho; echo $id", tmp_path, dict(os.environ)
        )
        assert code == 0, said
        look = f"curl -s http://127.0.0.1:{emias}/stand/export/visits"
        _, visits = await shell(look, tmp_path, dict(os.environ))
        (visit,) = [line for line in visits.splitlines() if f'"id":"{said.split()[-1]}"' in line]
        assert '"status":"CANCELLED"' in visit
    finally:
        with suppress(ProcessLookupError):
            os.killpg(demo.pid, signal.SIGINT)
        await asyncio.wait_for(demo.wait(), 30)


@pytest.mark.timeout(600)
async def test_own_systems_are_set_up_as_written(tmp_path: Path) -> None:
    path, *steps = blocks(page("en").partition("## Set up your own systems")[2])
    folder = tmp_path / "own"
    async with stand(tmp_path, people=30) as systems:
        person, *others = [one for one in await systems.people() if one["trusted"]]
        environ = os.environ | {
            "USER": "anna",
            "SUDO_USER": "",
            "MEDMOST_GATE__PEOPLE": "2",
            "PATH": "/usr/bin:/bin",
        }
        environ.pop("MEDMOST_CONFIG", None)
        before = path.replace("$PWD/.venv/bin", str(Path(sys.executable).parent))
        for step in steps:
            if "medmost run" in step:
                break
            if "chmod" in step:  # by now the reader has filled the folder
                shutil.copytree(systems.folder, folder, dirs_exist_ok=True)
                settings = folder / "medmost.toml"
                # a new installation only reads
                settings.write_text(settings.read_text().partition("[stages]")[0])
                (folder / "consent-17.pdf").write_bytes(b"signed")
                rows = [f"{one['oid']},{one['policy_number']},signed" for one in others]
                (folder / "links.csv").write_text("\n".join(["oid,policy_number,consent", *rows]))
            script = step.replace("/srv/medmost", str(folder))
            script = script.replace("1000300005", str(person["oid"])).replace(
                "7700000000000017", person["policy_number"]
            )
            script = re.sub(r"^(medmost stage approve)", r"USER=boris \1", script, flags=re.MULTILINE)
            code, printed = await shell(
                before + FINDS + script, folder if folder.exists() else tmp_path, environ, 200
            )
            assert code == 0, f"{script}\n{printed}"
        assert (await command(folder, "audit", "--kind", "policy")).code == 0
