"""The journal proves itself to somebody who has nothing but a file and the public key."""

from __future__ import annotations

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

from medmost.config.settings import Journal
from medmost.features.journal import anchoring
from medmost.features.notifications.state import Event
from support.console.server import office
from support.e2e.processes import Ran, command, link_everyone, medmost, stand, until
from support.e2e.smtp_server import Letters, mail_server, mailbox
from support.e2e.time_stamps import TimeStamps, openssl, time_stamps

pytestmark = pytest.mark.slow


def settings(folder: Path, service: TimeStamps | None = None) -> dict[str, str]:
    """Makes a key and the file outside. Returns what names them."""
    key = folder / "journal.pem"
    openssl("genpkey", "-algorithm", "ed25519", "-out", key)
    key.chmod(0o600)
    (folder / "outside.txt").touch()
    named = {"MEDMOST_JOURNAL__KEY": f"file:{key}", "MEDMOST_JOURNAL__FILE": str(folder / "outside.txt")}
    return named | ({} if service is None else {"MEDMOST_JOURNAL__STAMPS": service.url})


def finding(ran: Ran) -> dict[str, Any]:
    return next(one for one in ran.json()["findings"] if one["code"] == "MM-CHECK-JOURNAL")


async def test_an_outsider_checks_the_journal(tmp_path: Path) -> None:
    there = tmp_path / "elsewhere"  # the outsider's machine: no configuration, no state
    there.mkdir()
    file, key, outside = there / "journal.txt", there / "key.pem", tmp_path / "outside.txt"
    with time_stamps(tmp_path / "stamps") as service:
        environ = settings(tmp_path, service)
        async with stand(tmp_path, people=10) as systems:
            checked = await command(systems, "check", "--json", **environ)
            assert finding(checked)["severity"] == "ok", str(checked)
            person = (await link_everyone(systems))[0]["policy_number"]
            async with medmost(systems, **environ):
                assert (await command(systems, "pause", "policy")).code == 0
                erased = await command(
                    systems, "erase", person, str(tmp_path / "act.html"), "--reason", "asked"
                )
                assert erased.code == 0, str(erased)
                exported = await command(systems, "journal", "export", "--to", str(file))
                assert exported.code == 0, str(exported)
                key.write_text((await command(systems, "journal", "key")).out)
            assert (await command(systems, "journal", "verify", **environ)).code == 0

            async def verify(*files: Path) -> Ran:
                names = [str(one) for one in files]
                proof = ("--key", str(key), "--authority", str(service.certificate), "--json")
                return await command(there, "journal", "verify", *names, *proof)

            good = await verify(file, outside)
            assert (good.code, good.json()["broken"]) == (0, []), str(good)
            assert good.json()["stamps"] > 0
            whole = file.read_bytes()
            file.write_bytes(whole.replace(b'"act":"pause"', b'"act":"resume"'))
            bad = await verify(file)
            assert bad.code == 1
            assert "was changed" in bad.json()["broken"][0]
            assert "изменена" in bad.json()["broken_ru"][0]
            checked = await command(systems, "check", "--json", **environ)  # puts the journal's end outside
            assert finding(checked)["severity"] == "ok", str(checked)
            with closing(sqlite3.connect(systems.folder / "state.db")) as state, state:
                state.execute("DELETE FROM journal WHERE seq > (SELECT MAX(seq) - 3 FROM journal)")
                state.execute("DELETE FROM checkpoint")
                state.execute("DELETE FROM signed_checkpoint")
            cut = await command(systems, "journal", "verify", "--json", **environ)
            assert (cut.code, "the end was cut off" in cut.out) == (1, True), str(cut)

            service.refuses = True
            outside.unlink()
            away = await command(systems, "journal", "verify", "--json", **environ)
            assert (away.code, "journal.file" in away.out) == (1, True), str(away)
            for lost in ("journal.file", "503"):
                failed = finding(await command(systems, "check", "--json", **environ))
                assert (failed["severity"], lost in failed["en"]) == ("problem", True), failed
                outside.touch()


async def test_people_hear_when_checkpoints_stay_here(tmp_path: Path) -> None:
    letters, environ, file = Letters(), settings(tmp_path), tmp_path / "journal.txt"
    (tmp_path / "outside.txt").unlink()
    with mail_server(letters) as port:
        people = [
            {"name": "duty", "urls": [mailbox(port)]},
            {"name": "auditor", "urls": [mailbox(port)], "events": ["checkpoint"]},
        ]
        environ |= {"MEDMOST_CONTACTS__PEOPLE": json.dumps(people), "MEDMOST_NOTICES__LANG": "en"}
        async with stand(tmp_path, people=10) as systems:
            async with medmost(systems, MEDMOST_NOTICES__QUIET="0", **environ):

                async def told() -> dict[str, str]:
                    found = {str(one["subject"]): one.get_content() for one in letters.taken}
                    return found if len(found) == 2 else {}

                texts = await until(told, "letters about the checkpoint", 30)
            assert "MM-JOURNAL-FILE" in texts["medmost: the journal has no proof outside"]
            found = re.search(r"[0-9a-f:]{79}", texts["medmost: digest of the journal"])
            assert found is not None
            assert len(letters.taken) == 2  # only who asks for digests gets them
            await command(systems, "journal", "export", "--to", str(file), **environ)
            key = tmp_path / "key.pem"
            key.write_text((await command(systems, "journal", "key", **environ)).out)
            for digest, code in ((found[0], 0), (found[0][::-1], 1)):
                ran = await command(
                    tmp_path, "journal", "verify", str(file), "--key", str(key), "--digest", digest
                )
                assert ran.code == code, str(ran)


async def test_a_trouble_lasts_until_a_checkpoint_is_wholly_outside(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(anchoring, "LOOKS_SECONDS", 0.05)
    own = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    outside, events = tmp_path / "outside.txt", list[str]()
    with time_stamps(tmp_path / "stamps") as service:
        settings = Journal(key=own.decode(), file=str(outside), stamps=service.url, every=1.0)
        async with office(tmp_path, journal=settings, references={"journal.key": "env:KEY"}) as here:

            async def take(event: Event) -> None:
                events.append(f"{event.kind} {event.code}")

            here.app.notifier.event = take  # type: ignore[method-assign]
            service.refuses, stop = True, asyncio.Event()
            work = asyncio.create_task(anchoring.Anchoring(here.app).keep(stop))

            async def last(wanted: str) -> None:
                async def heard() -> bool:
                    return events[-1:] == [wanted]

                await until(heard, wanted, 20)

            await last("anchor MM-JOURNAL-FILE")
            outside.touch()
            await last("anchor MM-JOURNAL-STAMP")
            assert "anchor-ok None" not in events
            service.refuses = False
            await last("anchor-ok None")
            stop.set()
            await work
    assert outside.read_bytes().count(b"\n") >= 2
