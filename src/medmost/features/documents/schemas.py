"""Signed documents that РЭМД registers in place of records."""

from __future__ import annotations

from msgspec import Struct

from medmost.operations.base import Act, Request, Words, operation
from medmost.operations.rights import Right


class DocumentLine(Struct, kw_only=True):
    """A document, and who has to sign it. `key` is masked; `emdr_id`: its number in РЭМД, once it has one."""

    id: int
    kind: str
    kind_title: Words
    key: str
    pair: int
    edition: str
    edition_name: Words
    version: int
    state: str
    made_at: float
    changed_at: float
    doctor: str
    emdr_id: str = ""


class StoppedOrganization(Struct, kw_only=True):
    """An organisation (OID) that РЭМД takes no documents of, its code, and since when (UTC seconds)."""

    organization: str
    code: str
    since: float


class Doctor(Struct):
    """Who signs documents. `key` stands for the person where a list is narrowed."""

    key: str
    name: str


class DocumentList(Struct, kw_only=True):
    """`counts`: how many documents there are in each state. `doctors`: who signs those of this state.

    `withheld`: registered ones whose patients have withdrawn their consent. Nobody gets their files.
    """

    rows: list[DocumentLine]
    counts: dict[str, int]
    withheld: int = 0
    stopped: list[StoppedOrganization] = []
    doctors: list[Doctor] = []


@operation("documents.list", Right.RECORDS)
class ListDocuments(Request[DocumentList]):
    """Documents of a state, oldest first

    `patient`: the number of a record; only documents of the same person. `doctor`: a key from `doctors`, a
    SNILS or part of a name. `since`, `before`: when they were made, seconds since 1970.
    """

    state: str = "unsigned"
    limit: int = 200
    after: int | None = None
    kind: str | None = None
    clinic: str | None = None
    patient: int | None = None
    doctor: str | None = None
    since: float | None = None
    before: float | None = None

    def exit_code(self, answer: DocumentList) -> int:
        return int(self.state == "unsigned" and bool(answer.rows))


class FieldLack(Struct, kw_only=True):
    """What keeps a record from becoming a document."""

    field: str
    why: Words


class DocumentFile(Struct, kw_only=True):
    """The file, or what the record lacks for it. `id`: None for one that was made to be looked at only."""

    id: int | None
    edition: str
    version: int
    state: str | None
    file: str
    lacks: list[FieldLack]


@operation("documents.show", Right.VALUES)
class ShowDocument(Request[DocumentFile]):
    """The file of a document, or the one that a record would become"""

    id: int | None = None
    kind: str | None = None
    key: str = ""

    def exit_code(self, answer: DocumentFile) -> int:
        return int(bool(answer.lacks))


class LackCount(Struct, kw_only=True):
    """How many records lack the same thing."""

    kind: str
    why: Words
    records: int


class DocumentCheck(Struct, kw_only=True):
    """`whole`: records whose documents can be signed; `lacks`: the most frequent first."""

    whole: int
    lacking: int
    lacks: list[LackCount]


@operation("documents.check", Right.RECORDS)
class CheckDocuments(Request[DocumentCheck]):
    """What records lack for their documents"""

    kind: str | None = None
    limit: int = 1000

    def exit_code(self, answer: DocumentCheck) -> int:
        return int(bool(answer.lacking))


class Signed(Struct):
    signed: int


@operation("documents.sign", Right.WORK)
class SignDocument(Act[Signed]):
    """Bring the doctor's signature of a document"""

    id: int
    signature: bytes
