"""Tests for verifying the journal with only an exported file and the public key."""

import asyncio
import json
import re
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from medmost.config.settings import JournalSettings
from medmost.features.administration.journal import anchoring
from medmost.features.daily_work.notifications.state import Event
from medmost.server.job_runner import Job, run_job
from support.console.server import console_env
from support.e2e.processes import CommandResult, command, link_all_citizens, medmost, simulator_process, until
from support.e2e.smtp_server import MailHandler, mail_server, mailbox
from support.e2e.time_stamps import TimeStamps, openssl, time_stamps

pytestmark = pytest.mark.slow


def journal_environ(directory: Path, service: TimeStamps | None = None) -> dict[str, str]:
    """Create a signing key and an external checkpoint file. Return environment variables that use them."""
    key = directory / "journal.pem"
    openssl("genpkey", "-algorithm", "ed25519", "-out", key)
    key.chmod(0o600)
    (directory / "outside.txt").touch()
    environ = {"MEDMOST_JOURNAL__KEY": f"file:{key}", "MEDMOST_JOURNAL__FILE": str(directory / "outside.txt")}
    return environ | ({} if service is None else {"MEDMOST_JOURNAL__STAMPS": service.url})


def journal_finding(result: CommandResult) -> dict[str, Any]:
    return next(finding for finding in result.json()["findings"] if finding["code"] == "MM-CHECK-JOURNAL")


async def test_third_party_can_verify_exported_journal(tmp_path: Path) -> None:
    auditor_dir = tmp_path / "elsewhere"  # simulates a machine without configuration or database
    auditor_dir.mkdir()
    file = auditor_dir / "journal.txt"
    key = auditor_dir / "key.pem"
    checkpoint_file = tmp_path / "outside.txt"
    with time_stamps(tmp_path / "stamps") as service:
        environ = journal_environ(tmp_path, service)
        async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
            checked = await command(systems, "check", "--json", **environ)
            assert journal_finding(checked)["severity"] == "ok", str(checked)
            policy_number = (await link_all_citizens(systems))[0]["policy_number"]
            async with medmost(systems, **environ):
                assert (await command(systems, "pause", "policy")).code == 0
                erased = await command(
                    systems, "erase", policy_number, str(tmp_path / "act.html"), "--reason", "asked"
                )
                assert erased.code == 0, str(erased)
                exported = await command(systems, "journal", "export", "--to", str(file))
                assert exported.code == 0, str(exported)
                key.write_text((await command(systems, "journal", "key")).out)
            assert (await command(systems, "journal", "verify", **environ)).code == 0

            async def verify(*files: Path) -> CommandResult:
                names = [str(path) for path in files]
                options = ("--key", str(key), "--authority", str(service.certificate), "--json")
                return await command(auditor_dir, "journal", "verify", *names, *options)

            intact = await verify(file, checkpoint_file)
            assert (intact.code, intact.json()["broken"]) == (0, []), str(intact)
            assert intact.json()["stamps"] > 0
            content = file.read_bytes()
            file.write_bytes(content.replace(b'"act":"pause"', b'"act":"resume"'))
            tampered = await verify(file)
            assert tampered.code == 1
            assert "was changed" in tampered.json()["broken"][0]
            assert "изменена" in tampered.json()["broken_ru"][0]
            checked = await command(systems, "check", "--json", **environ)  # also writes a checkpoint
            assert journal_finding(checked)["severity"] == "ok", str(checked)
            with closing(sqlite3.connect(systems.folder / "state.db")) as state, state:
                state.execute("DELETE FROM journal WHERE seq > (SELECT MAX(seq) - 3 FROM journal)")
                state.execute("DELETE FROM checkpoint")
                state.execute("DELETE FROM signed_checkpoint")
            truncated = await command(systems, "journal", "verify", "--json", **environ)
            assert (truncated.code, "the log was truncated" in truncated.out) == (1, True), str(truncated)

            service.failing = True
            checkpoint_file.unlink()
            unavailable = await command(systems, "journal", "verify", "--json", **environ)
            assert (unavailable.code, "journal.file" in unavailable.out) == (1, True), str(unavailable)
            for cause in ("journal.file", "503"):
                failed = journal_finding(await command(systems, "check", "--json", **environ))
                assert (failed["severity"], cause in failed["en"]) == ("problem", True), failed
                checkpoint_file.touch()


async def test_checkpoint_failure_and_digest_are_emailed(tmp_path: Path) -> None:
    inbox = MailHandler()
    environ = journal_environ(tmp_path)
    file = tmp_path / "journal.txt"
    (tmp_path / "outside.txt").unlink()
    with mail_server(inbox) as port:
        contacts = [
            {"name": "duty", "urls": [mailbox(port)]},
            {"name": "auditor", "urls": [mailbox(port)], "events": ["checkpoint"]},
        ]
        environ |= {"MEDMOST_CONTACTS__PEOPLE": json.dumps(contacts), "MEDMOST_NOTICES__LANG": "en"}
        async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
            async with medmost(systems, MEDMOST_NOTICES__QUIET="0", **environ):

                async def received_both() -> dict[str, str]:
                    bodies = {str(message["subject"]): message.get_content() for message in inbox.messages}
                    return bodies if len(bodies) == 2 else {}

                texts = await until(received_both, "letters about the checkpoint", 30)
            assert "MM-JOURNAL-FILE" in texts["medmost: the journal checkpoint is not stored externally"]
            match = re.search(r"[0-9a-f:]{79}", texts["medmost: journal digest"])
            assert match is not None
            assert len(inbox.messages) == 2  # digests are sent only to subscribers
            await command(systems, "journal", "export", "--to", str(file), **environ)
            key = tmp_path / "key.pem"
            key.write_text((await command(systems, "journal", "key", **environ)).out)
            for digest, code in ((match[0], 0), (match[0][::-1], 1)):
                result = await command(
                    tmp_path, "journal", "verify", str(file), "--key", str(key), "--digest", digest
                )
                assert result.code == code, str(result)


async def test_incident_stays_open_until_checkpoint_is_fully_published(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    private_key = Ed25519PrivateKey.generate().private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()
    )
    checkpoint_file = tmp_path / "outside.txt"
    events = list[str]()
    with time_stamps(tmp_path / "stamps") as service:
        settings = JournalSettings(
            key=private_key.decode(), file=str(checkpoint_file), stamps=service.url, every=1.0
        )
        async with console_env(tmp_path, journal=settings, references={"journal.key": "env:KEY"}) as env:

            async def record_event(event: Event) -> None:
                events.append(f"{event.kind} {event.code}")

            env.app.notifier.event = record_event  # type: ignore[method-assign]
            service.failing = True
            stop = asyncio.Event()
            task = asyncio.create_task(
                run_job(env.app, Job(anchoring.CheckpointService(env.app).step, every=0.05), stop)
            )

            async def wait_for_event(expected: str) -> None:
                async def received() -> bool:
                    return events[-1:] == [expected]

                await until(received, expected)

            await wait_for_event("anchor MM-JOURNAL-FILE")
            checkpoint_file.touch()
            await wait_for_event("anchor MM-JOURNAL-STAMP")
            assert "anchor-ok None" not in events
            service.failing = False
            await wait_for_event("anchor-ok None")
            stop.set()
            await task
    assert checkpoint_file.read_bytes().count(b"\n") >= 2
