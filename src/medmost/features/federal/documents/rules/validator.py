"""Run the packages in child processes, one for each edition."""

import asyncio
import hashlib
import os
import sys
import time
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections import OrderedDict
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, NamedTuple

import orjson
import structlog

from medmost.domain.wait_reasons import WaitReason
from medmost.features.federal.documents.cda.editions import Edition
from medmost.features.federal.documents.cda.parse import without_creation_time
from medmost.features.federal.documents.rules.package import Violation, files_of
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

TIMEOUT_SECONDS: Final = 120.0
"""The time allowed for compiling a package, and for validating one document."""
RESTART_SECONDS: Final = 600.0
"""Seconds before an unchanged package that has failed is tried again."""
MAX_RESPONSE_BYTES: Final = 2**24
MAX_REMEMBERED_FILES: Final = 50_000
"""The number of results to keep for each package. It covers the documents of a trial."""
_PROGRAM: Final = "medmost.features.federal.documents.rules.package"
log = structlog.get_logger()


class Verdict(NamedTuple):
    """The result of a validation. `package` is the package's digest, or empty if none could be used.

    `is_required` means that the edition is not verified, so that a file must pass every rule.
    """

    package: str = ""
    violations: tuple[Violation, ...] = ()
    is_required: bool = False

    @property
    def lacks_package(self) -> bool:
        return self.is_required and not self.package

    @property
    def obstacles(self) -> list[Message]:
        """The reasons why the file may not be signed. A verified edition passes an unevaluated rule."""
        if self.lacks_package:
            return [Message.of(WaitReason.RULES)]
        return [Message.of(item) for item in self.violations if item.is_certain or self.is_required]


class Validator:
    """The packages under a directory. Each is read when it is needed or has changed. Close it after use.

    Attributes:
        missing: The editions that have no package.
        errors: The reason why an edition's package cannot be used.
    """

    def __init__(self, folder: Path | None = None, *, logs_errors: bool = False) -> None:
        self._folder = folder
        self._logs_errors = logs_errors
        self._runners: dict[str, _Runner] = {}
        self._locks: dict[str, asyncio.Lock] = {}
        self._tasks: set[asyncio.Task[Verdict]] = set()
        self.missing: set[str] = set()

    @property
    def errors(self) -> dict[str, Message]:
        return {number: runner.error for number, runner in self._runners.items() if runner.error}

    async def digest(self, number: str) -> str:
        """Return a hash of the rules that an edition has now, or an empty string if it has no package."""
        folder = self._package_folder(number)
        return "" if folder is None else await asyncio.to_thread(_package_digest, folder)

    def _package_folder(self, number: str) -> Path | None:
        return self._folder / number if self._folder and os.path.lexists(self._folder / number) else None

    async def load(self, edition: Edition) -> bool:
        """Return whether an edition has a usable package."""
        return bool((await self.validate(edition, b"")).package)

    async def validate(self, edition: Edition, file: bytes) -> Verdict:
        """Validate a file, unless this package has seen one that differs at most in its date."""
        if self._package_folder(edition.number) is None:
            self.missing.add(edition.number)
            return Verdict(is_required=not edition.is_verified)
        # A caller that is canceled must not leave its response for the next caller to read.
        task = asyncio.create_task(self._validate(edition, file))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return (await asyncio.shield(task))._replace(is_required=not edition.is_verified)

    async def _validate(self, edition: Edition, file: bytes) -> Verdict:
        number = edition.number
        async with self._locks.setdefault(number, asyncio.Lock()):
            digest = await self.digest(number)
            runner = self._runners.get(number)
            if runner is not None and (runner.digest != digest or time.monotonic() >= runner.restart_at):
                await self._runners.pop(number).close()
                runner = None
            if self._folder is None or not digest:
                return Verdict()
            if runner is None:
                runner = self._runners[number] = _Runner(self._folder / number, digest, self._logs_errors)
                await runner.start(edition.template_id)
            violations = await runner.violations(file) if file and not runner.error else ()
            if runner.error:
                await runner.close()
            return Verdict() if runner.error else Verdict(digest, violations)

    async def aclose(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for runner in self._runners.values():
            await runner.close()


class _Runner:
    """The child process for one version of a package, and its results. It serves one request at a time."""

    def __init__(self, folder: Path, digest: str, logs_errors: bool) -> None:
        self.digest = digest
        self.error: Message | None = None
        self.restart_at = float("inf")
        self._folder = folder
        self._logs_errors = logs_errors
        self._process: Process | None = None
        self._results: OrderedDict[bytes, tuple[Violation, ...]] = OrderedDict()
        self._known_violations: dict[Violation, Violation] = {}  # many files share one copy of a text

    async def start(self, template_id: str) -> None:
        try:
            self._process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-P", "-m", _PROGRAM, self._folder, template_id),
                stdin=PIPE,
                stdout=PIPE,
                stderr=DEVNULL,  # Saxon's warnings can quote a document
                limit=MAX_RESPONSE_BYTES,
            )
        except OSError as error:
            self._fail(verbatim(str(error)))
            return
        if reason := await self._exchange(b""):
            self._fail(Message.from_dict(reason))

    async def violations(self, file: bytes) -> tuple[Violation, ...]:
        key = hashlib.sha256(without_creation_time(file)).digest()
        if key not in self._results:
            found = [
                Violation(*item) for item in await self._exchange(orjson.dumps(file.decode()) + b"\n") or ()
            ]
            self._results[key] = tuple(self._known_violations.setdefault(item, item) for item in found)
        self._results.move_to_end(key)
        if len(self._results) > MAX_REMEMBERED_FILES:
            self._results.popitem(last=False)
        return self._results[key]

    async def _exchange(self, request: bytes) -> Any:
        """Send a line to the process and return its response, or None if the process fails."""
        process = self._process
        assert process is not None
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                if request:
                    process.stdin.write(request)
                    await process.stdin.drain()
                return orjson.loads(await process.stdout.readline())
        except TimeoutError:
            reason = _(t"the validator did not respond in {round(TIMEOUT_SECONDS)} s")
        except OSError, ValueError:
            reason = _("the validator stopped unexpectedly; check that the server has enough free memory")
        self._fail(reason)
        return None

    def _fail(self, reason: Message) -> None:
        message = _("The ministry's package in {folder} cannot be used: {reason}")
        self.error = message.format(folder=self._folder, reason=reason)
        self.restart_at = time.monotonic() + RESTART_SECONDS
        if self._logs_errors:
            log.warning(
                "documents are not validated, and those of an unverified edition wait", why=self.error.en
            )

    async def close(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with suppress(ProcessLookupError):
                process.kill()
            await process.communicate(b"")
        if self.error is None:
            self.restart_at = 0.0


def _package_digest(folder: Path) -> str:
    """Hash a package's contents, so that all hosts agree on it. Only changed files are read again."""
    try:
        rules = [file for file in files_of(folder) if file.suffix.lower() in (".xsd", ".sch")]
        stats = {file: file.stat() for file in rules}
        parts = [_file_digest(file, stat.st_ctime_ns, stat.st_size) for file, stat in stats.items()]
    except OSError:  # the child process reports the reason
        parts = []
    return hashlib.sha256(b"".join(parts)).hexdigest()[:32]


@lru_cache(1024)
def _file_digest(file: Path, _changed_at: int, _size: int) -> bytes:
    return hashlib.sha256(file.read_bytes()).digest()
