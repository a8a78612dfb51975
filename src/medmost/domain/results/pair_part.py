"""What a pair remembers about a test result, besides its two records."""

from datetime import datetime
from enum import Enum
from typing import NamedTuple

import msgspec

from medmost.domain.results.doubts import Review


class Findings(msgspec.Struct, frozen=True, array_like=True):
    """The digests of a result's findings (`domain.results.findings`)."""

    rows: tuple[bytes, ...]  # sorted
    lines: tuple[bytes, ...]  # of the clinic's own text, in its order


class SharedNotes(msgspec.Struct, frozen=True, array_like=True):
    """The digests of the notes on a result's specimens that other results can share."""

    shown: tuple[bytes, ...] = ()  # they only state a defect (`domain.results.specimen_defects`)
    hidden: tuple[bytes, ...] = ()


class Change(Enum):
    """The sort of a correction. The value is stored, and is the word that the citizen reads."""

    CORRECTED = "исправлен"
    EXTENDED = "дополнен"


class Correction(msgspec.Struct, frozen=True, array_like=True):
    """The line of the conclusion that marks a result as corrected."""

    line: str
    position: int
    findings: bytes | None = None  # the digest of the findings that it was made for, if they are known


class Shown(msgspec.Struct, frozen=True, array_like=True):
    """The last final version of a result that the citizen was shown (`domain.results.corrections`)."""

    findings: Findings | None = None
    correction: Correction | None = None
    at: datetime | None = None  # its modification time
    difference: Change | None = None  # how `findings` already differ from the copy
    facts: tuple[bytes, ...] | None = None  # see `Statement.facts`
    conditions: tuple[bytes, ...] | None = None  # see `Statement.conditions`
    notes: tuple[bytes, ...] | None = None  # see `Statement.notes`
    shared_notes: SharedNotes | None = None  # see `Statement.shared_notes`

    @property
    def is_known(self) -> bool:
        return self.findings is not None or self.difference is not None


class RegistryEntry(NamedTuple):
    """The two numbers of a document in РЭМД."""

    number: str
    uid: str


class SetContent(Enum):
    """What Gosuslugi showed of a document when its patient was erased. The value is stored."""

    RECORD = "record"
    CANCELLATION = "cancellation"
    WRONG = "wrong"
    NOTHING = "nothing"  # it was withdrawn, or its first registration was unconfirmed


class ErasedSet(msgspec.Struct, frozen=True):
    """The identity of a document whose files an erasure has destroyed. It has no value and no name."""

    version: int  # the last one that was submitted
    content: SetContent
    source: str | None  # the record's ID at the clinic, or None if it was moved to another patient
    made_from: int = -1  # the version of that record, if the document stated it
    documents: tuple[RegistryEntry, ...] = ()
    clinic: str = ""


class CardCheck(Enum):
    """The comparison of a document with its patient's card. The value is stored."""

    DUE = "due"
    HELD = "held"  # an upgrade has found another SNILS, and an operator checks the card first


class ResultPart(msgspec.Struct):
    """What the citizen was shown of a result, and how the result has changed since."""

    correction: Correction | None = None  # the mark in `emias.current`
    shown: Shown | None = None  # it survives a withdrawal of the copy or of consent
    has_unseen_note: bool = False  # a hidden note has changed since publication (`specimen_notes`)
    has_unserved_file: bool = False  # the registered document has a note about a withheld test
    # These also apply to a vaccination. `sync.pairs.results.reviews` derives the others from `review`.
    review: Review | None = None
    is_released: bool = False  # a decision covers every doubt
    is_listed: bool = False  # it has an entry in `store.records.indexes.reviews`
    keeps_copy: bool = False  # the record awaits a review, and its copy is still true
    kept_for: bytes = b""  # the digest of the clinic's content when that was found
    # When the record got another doctor, until that doctor's document is registered.
    doctor_changed_at: float = 0.0
    corrected_at: datetime | None = None  # the clinic's time of the last version with other findings
    card_check: CardCheck | None = None
    erased_set: ErasedSet | None = None  # the pair continues it
