"""What an audit says: counts per kind, and each difference that nobody knew of."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, Literal, get_args

import msgspec

from medmost.domain.record import Side

What = Literal[
    "missing_at_gosuslugi",
    "missing_at_emias",
    "differing",
    "neither_changed",
    "duplicate",
    "invalid",
    "orphan",
    "document_lost",
    "document_unknown",
]
"""`neither_changed`: they differ though neither has changed since they were level.

`orphan`: it names an object that its own system does not have.
`document_lost`, `document_unknown`: РЭМД lacks a document that it has registered for us, or has one in our
name that is not ours. The second is listed as foreign.
"""
BESIDE_RECORDS: Final = frozenset(("orphan", "document_lost", "document_unknown"))
"""Of objects that are counted by what their records are, too."""
MISSING_AT: dict[Side, What] = {Side.GOSUSLUGI: "missing_at_gosuslugi", Side.EMIAS: "missing_at_emias"}
MOST_LISTED = 10_000
"""Findings listed one by one per report; all of them are counted."""


class Finding(msgspec.Struct, kw_only=True):
    """A difference in an object named by its references and a masked key; never a value."""

    kind: str
    what: What
    refs: dict[str, str | None]
    key: str = ""
    fields: list[str] = []
    others: list[str] = []  # duplicate: further references at the same side
    plan: str = ""  # what a repair would do: see `audit.repair`


class KindCounts(msgspec.Struct, kw_only=True):
    """Objects of one kind, each in one account. `gosuslugi`, `emias`, `no_consent`, `expired`, `recalled`,
    `from_list`: records.

    `said`, `listed` and `held` say for each system how many records it says it has, how many it showed,
    tombstones included, and how many live ones medmost's state knows there.
    """

    gosuslugi: int = 0
    emias: int = 0
    level: int = 0
    # refused by the other system and level where they are, such as a visit for a taken hour
    rejected: int = 0
    missing_at_gosuslugi: int = 0
    missing_at_emias: int = 0
    differing: int = 0
    neither_changed: int = 0
    duplicate: int = 0
    invalid: int = 0
    orphan: int = 0
    document_lost: int = 0
    document_unknown: int = 0
    foreign: int = 0
    former: int = 0  # records whose place another one took
    moving: int = 0  # changed at every look: life went on, nothing can be said
    no_consent: int = 0
    expired: int = 0
    recalled: int = 0  # read as at the last audit, word for word: not mapped again
    from_list: int = 0  # details not asked for: the system's list showed the version that the state holds
    unlisted: int = 0  # records that a system says it has and did not show
    by_field: dict[str, int] = {}  # field -> objects that differ in it, known ones too
    said: dict[str, int | None] = {}
    listed: dict[str, int] = {}
    held: dict[str, int] = {}
    # of missing, differing, duplicate and invalid: those a person has on the list already
    known: dict[str, int] = {}
    findings: int = 0

    @property
    def objects(self) -> int:
        """All that were judged."""
        return (
            self.level
            + self.rejected
            + self.moving
            + self.foreign
            + sum(int(getattr(self, what)) for what in get_args(What) if what not in BESIDE_RECORDS)
        )

    def enter(self, account: str, number: int = 1) -> None:
        setattr(self, account, getattr(self, account) + number)

    def differ_in(self, fields: Iterable[str]) -> None:
        for name in fields:
            self.by_field[name] = self.by_field.get(name, 0) + 1

    def enter_known(self, account: str, state: str) -> None:
        self.enter(account)
        self.known = {**self.known, state: self.known.get(state, 0) + 1}


class AuditReport(msgspec.Struct, kw_only=True):
    """Both systems read afresh and compared. Times are UTC, ISO."""

    started: str
    finished: str = ""
    mapping: str = ""  # hash of the mappings it was read by
    kinds: dict[str, KindCounts] = {}
    findings: list[Finding] = []
    foreign: list[Finding] = []  # listed for people, no findings: objects only where they do not belong

    @property
    def healthy(self) -> bool:
        return not any(counts.findings or counts.unlisted for counts in self.kinds.values())

    def find(self, finding: Finding) -> None:
        """One more difference that nobody knew of."""
        counts = self.kinds[finding.kind]
        counts.enter(finding.what)
        counts.findings += 1
        if len(self.findings) < MOST_LISTED:
            self.findings.append(finding)

    def list_foreign(self, finding: Finding) -> None:
        self.kinds[finding.kind].foreign += 1
        if len(self.foreign) < MOST_LISTED:
            self.foreign.append(finding)

    def summary(self) -> dict[str, Any]:
        """Numbers alone: what a trend is drawn from."""
        kinds = {
            kind: {
                "objects": counts.objects,
                "level": counts.level + counts.rejected,
                "findings": counts.findings,
            }
            | {what: number for what in get_args(What) if (number := getattr(counts, what))}
            for kind, counts in self.kinds.items()
        }
        found = {name: sum(one[name] for one in kinds.values()) for name in ("objects", "level", "findings")}
        return {"healthy": self.healthy, **found, "kinds": kinds}

    def as_json(self) -> dict[str, Any]:
        """Plain values: what ``medmost audit --json`` prints and a JSON report holds."""
        members: dict[str, Any] = msgspec.to_builtins(self)
        return {"healthy": self.healthy, **members}
