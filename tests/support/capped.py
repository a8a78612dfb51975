"""Read files in a separate process whose memory and CPU time are capped.

Usage: python -m support.capped READER=FILE...

For each argument, one line of JSON contains the result or the error message. A reader that exceeds a cap
crashes the process. The caps count only this process, so the load of the machine does not matter.
"""

import json
import resource
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from medmost.config.errors import ConfigErrors, Source
from medmost.domain.errors import MedmostError
from medmost.features.citizens.links.consent_file import read_consents
from medmost.features.federal.documents.dictionaries.readers import read_dictionaries
from medmost.files.yaml_source import YamlSource
from medmost.systems.http.record_filter import CHUNK_BYTES, StreamingRecordFilter
from medmost.systems.soap.envelope import InvalidEnvelope, read_message
from support.paths import ROOT

MAX_MEMORY_BYTES = 250 << 20
MAX_CPU_SECONDS = 40


def _toml(file: Path) -> None:
    errors = ConfigErrors()
    Source(file, (), errors)
    errors.raise_if_any()


def _page(file: Path) -> str:
    records = StreamingRecordFilter(record_depth=1)
    with file.open("rb") as stream:
        while chunk := stream.read(CHUNK_BYTES):
            records.feed(chunk.replace(b"\0", b"x"))  # the holes of a sparse file
    return records.result().decode()


READERS: dict[str, Callable[[Path], object]] = {
    "consents": lambda file: f"{len(read_consents(file).rows)} rows",
    "dictionary": lambda file: read_dictionaries([file]),
    "page": _page,
    "soap": lambda file: read_message(file.read_bytes()),
    "toml": _toml,
    "yaml": YamlSource,
}


def read_capped(files: list[tuple[str, Path]]) -> list[str]:
    """Return the result of each reader for its file. The list is shorter if the process crashed."""
    command = [sys.executable, "-m", "support.capped", *(f"{reader}={file}" for reader, file in files)]
    process = subprocess.run(command, cwd=ROOT / "tests", stdout=subprocess.PIPE, check=False, timeout=600)
    return [json.loads(line) for line in process.stdout.splitlines()]


def main() -> None:
    limits = {resource.RLIMIT_DATA: MAX_MEMORY_BYTES, resource.RLIMIT_CPU: MAX_CPU_SECONDS}
    for name, limit in (limits | {resource.RLIMIT_CORE: 0}).items():
        resource.setrlimit(name, (limit, limit))
    for reader, _, file in (argument.partition("=") for argument in sys.argv[1:]):
        try:
            result = READERS[reader](Path(file))
        except (MedmostError, InvalidEnvelope) as error:
            result = error
        sys.stdout.write(json.dumps(str(result)[:1000]) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
