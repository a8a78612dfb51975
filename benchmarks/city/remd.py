"""A clinic whose results become documents, its signing programs, and a REMD that responds at once."""

import asyncio
import re
import subprocess
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

import aiohttp
from aiohttp import web

from benchmarks.city.population import Population, _time
from medmost.domain.record import Fields
from medmost_stand.world.identifiers import snils
from medmost_stand.world.laboratory import PANELS

CLINICS: Final = 10
DOCTORS: Final = 20
_DOCTOR_STEP: Final = 100_000
_SERVICES: Final = "http://egisz.rosminzdrav.ru/iehr/emdr"
_ROWS: Final = [
    {"value": test.high, "flag": "normal"}
    | {name: getattr(test, name) for name in ("code", "name", "unit", "low", "high")}
    for panel in PANELS[:2]
    for test in panel.tests
]
_SIGN: Final = """#!/bin/sh
cd "${0%/*}"
cms="openssl cms -engine gost -sign -binary -md md_gost12_256 -outform DER"
[ "$1" = doctor ] && exec $cms -signer "$2.crt" -inkey "$2.key"
echo >> calls
[ -e serial ] && exec 9> lock && flock 9
[ -e slow ] && sleep 0.2
key=../secrets/gosuslugi.key.pem
[ "$1" = raw ] && exec openssl dgst -engine gost -md_gost12_256 -sign $key
exec $cms -cades -signer ../secrets/gosuslugi.cert.pem -inkey $key
"""


def doctor_snils(doctor: int) -> str:
    return re.sub(r"\D", "", snils(200_000_000 + doctor))


def result_number(doctor: int, position: int) -> int:
    """Return the number of a result that this doctor must sign."""
    return doctor * _DOCTOR_STEP + position


class Laboratories(Population):
    """Linked patients and their clinics. Results are added later, each with 12 values."""

    def count(self, kind: str) -> int:
        return {"organization": CLINICS, "policy": self.people}.get(kind, 0)

    def is_linked(self, person: int) -> bool:  # noqa: ARG002  # everyone has consented
        return True

    def modified_at(self, kind: str, number: int) -> float:
        return time.time() if kind == "result" else super().modified_at(kind, number)

    def fields(self, kind: str, number: int) -> Fields:
        own: dict[str, Any] = {}
        if kind == "result":
            at = time.time() // 60 * 60
            own = {"taken_at": _time(at - 3600), "issued_at": _time(at), "observations": _ROWS}
            own["doctor_snils"] = doctor_snils(number // _DOCTOR_STEP)
        return super().fields(kind, number) | own


class Signers:
    """The signing programs, which run OpenSSL's GOST engine. A file named `slow` or `serial` changes them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.program = folder / "sign"
        folder.mkdir()
        (folder / "calls").touch()
        self.program.write_text(_SIGN)
        self.program.chmod(0o700)
        for name in map(doctor_snils, range(DOCTORS)):
            command = "openssl req -engine gost -x509 -newkey gost2012_256 -pkeyopt paramset:A -nodes "
            command += f"-days 30 -keyout {name}.key -out {name}.crt -subj /CN=Doctor/SNILS={name}"
            subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)

    def behave(self, *modes: str) -> None:
        for mode in ("slow", "serial"):
            (self.folder / mode).unlink(missing_ok=True)
        for mode in modes:
            (self.folder / mode).touch()

    def organization_calls(self) -> int:
        return (self.folder / "calls").stat().st_size


class Registry:
    """A REMD that fetches each file and reports its registration 0.2 seconds after the request."""

    def __init__(self, session: aiohttp.ClientSession, console_url: Callable[[], str]) -> None:
        self.latency_seconds = 0.0
        self.registered: dict[str, float] = {}  # localUid -> Unix time
        self.counts = Counter[str]()
        self._session = session
        self._console_url = console_url
        self._tasks: set[asyncio.Task[None]] = set()

    def check(self) -> None:
        """Raise the error of a callback that has failed."""
        for task in [task for task in self._tasks if task.done()]:
            self._tasks.remove(task)
            task.result()

    async def handle(self, request: web.Request) -> web.Response:
        body = (await request.read()).decode()
        name = "searchRegistryItem" if "searchRegistryItemRequest" in body else "registerDocument"
        await asyncio.sleep(self.latency_seconds)
        if name == "registerDocument":
            uid, message = (re.findall(f"{tag}[^>]*>([^<]+)<", body)[0] for tag in ("localUid", "MessageID"))
            self._tasks.add(asyncio.create_task(self._register(uid, message)))
        response = f'<{name}Response xmlns="{_SERVICES}/service/"><status>success</status></{name}Response>'
        return web.Response(body=_envelope(response), content_type="application/soap+xml")

    async def _register(self, uid: str, message: str) -> None:
        await asyncio.sleep(0.2)
        if b"data>" not in await self._call("getDocumentFileRequest", f"<localUid>{uid}</localUid>"):
            raise RuntimeError("medmost did not return the file of a submitted document")
        item = f"<registryItem><emdrId>186.77.27.01.{len(self.registered):09}</emdrId></registryItem>"
        result = f"<relatesToMessage>{message}</relatesToMessage><status>success</status>{item}"
        await self._call("registerDocumentResult", result)
        self.registered[uid] = time.time()

    async def _call(self, name: str, content: str) -> bytes:
        body = _envelope(f'<{name} xmlns="{_SERVICES}/callback/">{content}</{name}>')
        headers = {"Content-Type": "application/soap+xml"}
        async with self._session.post(f"{self._console_url()}/remd", data=body, headers=headers) as response:
            response.raise_for_status()
            envelope = await response.read()
        self.counts.update(responses=1, unsigned=b"SignatureValue" not in envelope)
        return envelope


def _envelope(body: str) -> bytes:
    header = f'<MessageID xmlns="http://www.w3.org/2005/08/addressing">urn:uuid:{uuid4()}</MessageID>'
    return (
        '<s:Envelope xmlns:s="http://www.w3.org/2003/05/soap-envelope">'
        f"<s:Header>{header}</s:Header><s:Body>{body}</s:Body></s:Envelope>"
    ).encode()
