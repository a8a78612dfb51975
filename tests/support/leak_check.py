"""Finds people of a test's world in whatever medmost leaves on a disk or sends to a server.

It is quick enough for every flow: numbers and addresses as they are usually written. `e2e.canary` looks for
one person, name and all, in every writing there is.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

NUMBER = re.compile(rb"\d(?:[ ()-]{0,2}\d){9,}")
LENGTHS = (10, 11, 16)
"""Of a phone without its country, a СНИЛС, a policy."""
ADDRESS = re.compile(rb"[\w.+-]+@[\w.-]+")
SIGN = re.compile(rb"@[a-z][\w-]*\.")
"""What an address is found by: looking for it whole would take ten times as long."""
HEAD = 64
"""Bytes that a piece of a stream keeps of the one before: a number may be cut in two."""


class KnownPeople:
    """`people`: as the stand tells of them, or anything with the same members."""

    def __init__(self, people: Iterable[Mapping[str, Any]]) -> None:
        self.words: set[bytes] = set()
        for one in people:
            numbers = [
                re.sub(r"\D", "", str(one.get(name) or "")) for name in ("policy_number", "snils", "phone")
            ]
            numbers[2] = numbers[2][-10:]
            self.words |= {number.encode() for number in numbers if len(number) in LENGTHS}
            self.words |= {str(one["email"]).encode()} if one.get("email") else set()

    def found_in(self, text: bytes) -> set[str]:
        runs = {re.sub(rb"\D", b"", one) for one in NUMBER.findall(text)}
        numbers = {
            run[at : at + length] for run in runs for length in LENGTHS for at in range(len(run) - length + 1)
        }
        around = (text[max(0, sign.start() - HEAD) : sign.end() + HEAD] for sign in SIGN.finditer(text))
        addresses = {address for part in around for address in ADDRESS.findall(part)}
        return {word.decode() for word in (numbers | addresses) & self.words}

    def found_under(self, *places: Path) -> dict[str, set[str]]:
        """Returns the files that show somebody, with whom."""
        files = [
            file for place in places for file in ([place] if place.is_file() else sorted(place.rglob("*")))
        ]
        found = {}
        for file in files:
            try:
                people = (
                    self.found_in(file.read_bytes()) if file.is_file() and not file.is_symlink() else set()
                )
            except FileNotFoundError:  # something temporary of a process that still works
                continue
            if people:
                found[file.name] = people
        return found


class Stream:
    """What went over a wire, searched piece by piece."""

    def __init__(self, people: KnownPeople) -> None:
        self.people, self.found = people, set[str]()
        self._tail = b""

    def hear(self, piece: bytes) -> None:
        whole = self._tail + piece
        self.found |= self.people.found_in(whole)
        self._tail = whole[-HEAD:]
