"""Wrappers for the `openssl` program, which provides the GOST algorithms missing from Python libraries."""

import asyncio
import subprocess
import tempfile
from functools import cache
from pathlib import Path

ENGINE = ("-engine", "gost")
_TIMEOUT_SECONDS = 20


async def openssl(*command: str, **files: bytes) -> bytes | None:
    """Run `openssl` and return its standard output, or None if it fails.

    Each item of `files` is written to the working directory under its name. After a timeout of 20 seconds,
    the process is killed and the call counts as failed.
    """
    with tempfile.TemporaryDirectory(prefix="medmost-stand-") as directory:
        _write_files(directory, files)
        process = await asyncio.create_subprocess_exec(
            *("openssl", *command),
            cwd=directory,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
        try:
            output, _ = await asyncio.wait_for(process.communicate(), _TIMEOUT_SECONDS)
        except TimeoutError:
            process.kill()
            await process.wait()
            return None
        return output if process.returncode == 0 else None


def openssl_now(*command: str, **files: bytes) -> bytes | None:
    """Run `openssl` like `openssl()`, but block the event loop.

    This takes 6–10 ms and is meant for rare operations, such as signing a token or verifying it for the first
    time.
    """
    with tempfile.TemporaryDirectory(prefix="medmost-stand-") as directory:
        _write_files(directory, files)
        try:
            result = subprocess.run(
                ("openssl", *command),
                cwd=directory,
                capture_output=True,
                check=False,
                timeout=_TIMEOUT_SECONDS,
            )
        except OSError, subprocess.TimeoutExpired:
            return None
        return result.stdout if result.returncode == 0 else None


@cache
def has_gost() -> bool:
    """Return whether the installed `openssl` has the GOST engine."""
    return openssl_now("dgst", *ENGINE, "-md_gost12_256", "content", content=b"") is not None


def _write_files(directory: str, files: dict[str, bytes]) -> None:
    for name, data in files.items():
        (Path(directory) / name).write_bytes(data)
