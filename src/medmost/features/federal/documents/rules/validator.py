"""Run the packages in child processes, one for each edition."""

from __future__ import annotations

import asyncio
import sys
from asyncio.subprocess import DEVNULL, PIPE, Process
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import orjson

from medmost.features.federal.documents.cda.editions import Edition
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

TIMEOUT_SECONDS: Final = 120.0
"""The time allowed for compiling a package, and for validating one document."""
MAX_RESPONSE_BYTES: Final = 2**24
_PROGRAM: Final = "medmost.features.federal.documents.rules.package"


class Validator:
    """The packages under a directory. Each is read once, when it is first needed. Close it after use.

    Attributes:
        missing: The editions that have no package.
        errors: The reason why an edition's package cannot be used.
        passing: The number of documents that were validated and violate no rule.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._processes: dict[str, Process] = {}
        self.missing: set[str] = set()
        self.errors: dict[str, Message] = {}
        self.passing = 0

    async def load(self, edition: Edition) -> bool:
        """Return whether an edition has a usable package."""
        number = edition.number
        folder = self._folder / number
        if number not in {*self._processes, *self.missing, *self.errors}:
            try:
                if not (folder.exists() or folder.is_symlink()):
                    self.missing.add(number)
                    return False
                self._processes[number] = await asyncio.create_subprocess_exec(
                    *(sys.executable, "-P", "-m", _PROGRAM, folder, edition.template_id),
                    stdin=PIPE,
                    stdout=PIPE,
                    stderr=DEVNULL,  # Saxon's warnings can quote a document
                    limit=MAX_RESPONSE_BYTES,
                )
            except OSError as error:
                self._reject(number, verbatim(str(error)))
                return False
            if reason := await self._exchange(number, b""):
                self._reject(number, Message.from_dict(reason))
        return number in self._processes and number not in self.errors

    async def violations(self, edition: Edition, document: bytes) -> list[Message]:
        """Return the rules that a document violates, or none if its edition has no usable package."""
        if not await self.load(edition):
            return []
        found = await self._exchange(edition.number, orjson.dumps(document.decode()) + b"\n")
        self.passing += found == []
        return [Message.from_dict(violation) for violation in found or ()]

    async def _exchange(self, number: str, request: bytes) -> Any:
        """Send a line to an edition's process and return its response, or None if the process fails."""
        process = self._processes[number]
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                if request:
                    process.stdin.write(request)
                    await process.stdin.drain()
                return orjson.loads(await process.stdout.readline())
        except TimeoutError:
            reason = _("the validator did not respond in {seconds} s").format(seconds=round(TIMEOUT_SECONDS))
        except (OSError, ValueError):
            reason = _("the validator stopped unexpectedly; check that the server has enough free memory")
        self._reject(number, reason)
        return None

    def _reject(self, number: str, reason: Message) -> None:
        message = _("The ministry's package in {folder} cannot be used: {reason}")
        self.errors[number] = message.format(folder=self._folder / number, reason=reason)

    async def aclose(self) -> None:
        for process in self._processes.values():
            with suppress(ProcessLookupError):
                process.kill()
        for process in self._processes.values():
            await process.communicate(b"")
