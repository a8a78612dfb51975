"""A search for the test patients' personal data in files and network traffic.

It is fast enough for every end-to-end test, because it finds only numbers and email addresses in their usual
formats. `support.e2e.canary` searches for all data of one patient in every encoding.
"""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

NUMBER = re.compile(rb"\d(?:[ ()-]{0,2}\d){9,}")
LENGTHS = (10, 11, 16)
"""The lengths of a phone number without the country code, a СНИЛС and a policy number."""
ADDRESS = re.compile(rb"[\w.+-]+@[\w.-]+")
AT_SIGN = re.compile(rb"@[a-z][\w-]*\.")
"""The anchor for email addresses. Searching with `ADDRESS` directly would be ten times slower."""
OVERLAP_BYTES = 64
"""The overlap between consecutive chunks of a stream, because a value may span two chunks."""


class PersonalData:
    """The values to search for, from dictionaries in the format of the simulator's `/stand/people`."""

    def __init__(self, persons: Iterable[Mapping[str, Any]]) -> None:
        self.values: set[bytes] = set()
        for person in persons:
            numbers = [
                re.sub(r"\D", "", str(person.get(name) or "")) for name in ("policy_number", "snils", "phone")
            ]
            numbers[2] = numbers[2][-10:]
            self.values |= {number.encode() for number in numbers if len(number) in LENGTHS}
            self.values |= {str(person["email"]).encode()} if person.get("email") else set()

    def found_in(self, text: bytes) -> set[str]:
        runs = {re.sub(rb"\D", b"", match) for match in NUMBER.findall(text)}
        numbers = {
            run[at : at + length] for run in runs for length in LENGTHS for at in range(len(run) - length + 1)
        }
        contexts = (
            text[max(0, sign.start() - OVERLAP_BYTES) : sign.end() + OVERLAP_BYTES]
            for sign in AT_SIGN.finditer(text)
        )
        addresses = {address for part in contexts for address in ADDRESS.findall(part)}
        return {value.decode() for value in (numbers | addresses) & self.values}

    def found_under(self, *paths: Path) -> dict[str, set[str]]:
        """Return the personal data found in the files under `paths`, by file name."""
        files = [file for path in paths for file in ([path] if path.is_file() else sorted(path.rglob("*")))]
        leaks = {}
        for file in files:
            try:
                values = (
                    self.found_in(file.read_bytes()) if file.is_file() and not file.is_symlink() else set()
                )
            except FileNotFoundError:  # a running process has deleted its temporary file
                continue
            if values:
                leaks[file.name] = values
        return leaks


class Stream:
    """An incremental search in network traffic."""

    def __init__(self, personal_data: PersonalData) -> None:
        self.personal_data = personal_data
        self.found = set[str]()
        self._tail = b""

    def feed(self, chunk: bytes) -> None:
        data = self._tail + chunk
        self.found |= self.personal_data.found_in(data)
        self._tail = data[-OVERLAP_BYTES:]
