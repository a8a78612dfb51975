"""Run the commands of docs/*/first-hour.md in a shell, in the documented order.

The example values that a reader would replace are substituted: ports, the directory, the URLs and secrets of
the systems, and the patient to link.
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
ALLOW_FINDINGS = """
medmost() {
  command medmost "$@" || { [ $? = 1 ] && [[ $1 =~ ^(migrate|status|conflicts|audit)$ ]]; }
}
"""
"""A shell wrapper that accepts exit code 1 from commands that report findings.

Findings are expected until the first synchronization has run.
"""


def read_guide(lang: str) -> str:
    return (ROOT / "docs" / lang / "first-hour.md").read_text(encoding="utf-8")


def shell_blocks(text: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", text, re.DOTALL)


def normalize(block: str) -> str:
    """Remove comments and file names, which differ between the languages."""
    return re.sub(r"\s+# .*|[^\s=]+\.(?:pdf|csv)", "", block)


async def run_shell(
    script: str, folder: Path, environ: dict[str, str], timeout_seconds: float = 120.0
) -> tuple[int, str]:
    process = await asyncio.create_subprocess_exec(
        "bash",
        "-euc",
        script,
        cwd=folder,
        env=environ,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        start_new_session=True,
    )
    try:
        output, _ = await asyncio.wait_for(process.communicate(), timeout_seconds)
    except TimeoutError:
        os.killpg(process.pid, signal.SIGKILL)
        raise
    return process.returncode or 0, output.decode()


def test_both_languages_have_same_commands() -> None:
    assert [normalize(block) for block in shell_blocks(read_guide("ru"))] == [
        normalize(block) for block in shell_blocks(read_guide("en"))
    ]


async def test_demo_output_matches_guide(tmp_path: Path) -> None:
    start, cancel_script, *_ = shell_blocks(read_guide("ru"))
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

        async def read_banner() -> str | None:
            assert demo.returncode is None, log.read_text()
            text = log.read_text()
            return text if "Ctrl-C" in text else None

        lines = await until(read_banner, "the addresses", 120)
        documented = re.findall(r"```text\n(.*?)```", read_guide("ru"), re.DOTALL)[0]
        assert [line.partition(":")[0] for line in documented.splitlines()] == [
            line.partition(":")[0] for line in lines.splitlines() if ":" in line
        ][-len(documented.splitlines()) :]
        code, output = await run_shell(
            cancel_script.replace("8802", str(emias)) + "\necho; echo $id", tmp_path, dict(os.environ)
        )
        assert code == 0, output
        export_script = f"curl -s http://127.0.0.1:{emias}/stand/export/visits"
        _, visits = await run_shell(export_script, tmp_path, dict(os.environ))
        (visit,) = [line for line in visits.splitlines() if f'"id":"{output.split()[-1]}"' in line]
        assert '"status":"CANCELLED"' in visit
    finally:
        with suppress(ProcessLookupError):
            os.killpg(demo.pid, signal.SIGINT)
        await asyncio.wait_for(demo.wait(), 30)


@pytest.mark.timeout(600)
async def test_setup_steps_work_as_documented(tmp_path: Path) -> None:
    path, *steps = shell_blocks(read_guide("en").partition("## Set up your own systems")[2])
    folder = tmp_path / "own"
    async with stand(tmp_path, people=30) as systems:
        person, *others = [citizen for citizen in await systems.people() if citizen["trusted"]]
        environ = os.environ | {
            "USER": "anna",
            "SUDO_USER": "",
            "MEDMOST_GATE__PEOPLE": "2",
            "PATH": "/usr/bin:/bin",
        }
        environ.pop("MEDMOST_CONFIG", None)
        preamble = path.replace("$PWD/.venv/bin", str(Path(sys.executable).parent))
        for step in steps:
            if "medmost run" in step:
                break
            if "chmod" in step:  # at this step, the reader has filled in the configuration
                shutil.copytree(systems.folder, folder, dirs_exist_ok=True)
                settings = folder / "medmost.toml"
                # Remove the stages, because a new installation only reads.
                settings.write_text(settings.read_text().partition("[stages]")[0])
                (folder / "consent-17.pdf").write_bytes(b"signed")
                rows = [f"{citizen['oid']},{citizen['policy_number']},signed" for citizen in others]
                (folder / "links.csv").write_text("\n".join(["oid,policy_number,consent", *rows]))
            script = step.replace("/srv/medmost", str(folder))
            script = script.replace("1000300005", str(person["oid"])).replace(
                "7700000000000017", person["policy_number"]
            )
            script = re.sub(r"^(medmost stage approve)", r"USER=boris \1", script, flags=re.MULTILINE)
            code, output = await run_shell(
                preamble + ALLOW_FINDINGS + script, folder if folder.exists() else tmp_path, environ, 200
            )
            assert code == 0, f"{script}\n{output}"
        assert (await command(folder, "audit", "--kind", "policy")).code == 0
