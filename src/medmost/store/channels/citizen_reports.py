"""Storage for citizens' reports about their records. The texts are encrypted with the patient's key."""

from enum import StrEnum
from typing import Any, Final

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.store import settings
from medmost.store.rows import insert_returning_id
from medmost.store.transaction import Transaction, is_shared

TABLE: Final = "citizen_report"
LAST_NUMBER: Final = "reports.last_number"


class Topic(StrEnum):
    NOT_MINE = "not_mine"
    ERROR = "error"


class ReportState(StrEnum):
    OPEN = "open"
    CONFIRMED = "confirmed"
    REJECTED = "rejected"


class ReportContents(msgspec.Struct, frozen=True):
    """The encrypted part of a report. `holder` is the ЕСИА account of the patient, who may be a child."""

    holder: str
    text: str
    reply: str = ""
    filed_by: str = ""  # the operator who entered a caller's report
    record_date: str = ""  # the date under which the citizen saw the record


class Report(msgspec.Struct, frozen=True):
    id: int
    pair: int
    kind: str
    topic: Topic
    state: ReportState
    created_at: float
    decided_at: float | None
    decided_by: str | None
    patient: bytes
    contents: ReportContents
    is_by_parent: bool = False

    @property
    def blocks_record(self) -> bool:
        """Whether the record must be neither sent nor shown because of this report."""
        return self.topic is Topic.NOT_MINE and self.state is not ReportState.REJECTED


def add(
    tx: Transaction,
    cipher: Cipher,
    contents: ReportContents,
    *,
    pair: int,
    link: int,
    kind: str,
    topic: Topic,
    patient: bytes,
    author: str,
    at: float,
) -> int:
    """Store a new report from the ЕСИА account `author`, and return its ID."""
    id_ = insert_returning_id(
        tx,
        TABLE,
        **({} if is_shared(tx) else {"id": _next_number(tx)}),
        pair=pair,
        link=link,
        kind=kind,
        topic=topic.value,
        state=ReportState.OPEN.value,
        created_at=at,
        patient_index=patient,
        account_index=cipher.blind("account", author),
        body=b"",
    )
    body = cipher.encrypt(TABLE, id_, patient, msgspec.json.encode(contents))
    tx.execute(
        "UPDATE citizen_report SET body = ?, source_version = (SELECT e_version FROM pair WHERE id = ?) "
        "WHERE id = ?",
        (body, pair, id_),
    )
    return id_


def _next_number(tx: Transaction) -> int:
    """Return a new report's ID. Unlike a sequence, SQLite would reuse the ID of the last deleted row."""
    (highest,) = tx.execute("SELECT COALESCE(MAX(id), 0) FROM citizen_report").fetchone()
    number = max(int(highest), int(settings.setting(tx, LAST_NUMBER) or 0)) + 1
    settings.set_setting(tx, LAST_NUMBER, str(number))
    return number


def decide(
    tx: Transaction, cipher: Cipher, report: Report, *, state: ReportState, reply: str, by: str, at: float
) -> None:
    contents = msgspec.structs.replace(report.contents, reply=reply)
    body = cipher.encrypt(TABLE, report.id, report.patient, msgspec.json.encode(contents))
    tx.execute(
        "UPDATE citizen_report SET state = ?, decided_at = ?, decided_by = ?, body = ? WHERE id = ?",
        (state.value, at, by, body, report.id),
    )


def by_id(tx: Transaction, cipher: Cipher, id_: int) -> Report | None:
    return next(iter(_read(tx, cipher, "WHERE id = ?", id_)), None)


def of_pair(tx: Transaction, cipher: Cipher, pair: int) -> list[Report]:
    return _read(tx, cipher, "WHERE pair = ? ORDER BY id", pair)


def has_open(tx: Transaction, pair: int) -> bool:
    rows = tx.execute("SELECT state FROM citizen_report WHERE pair = ?", (pair,)).fetchall()
    return any(state == ReportState.OPEN for (state,) in rows)


def of_author(tx: Transaction, cipher: Cipher, account: str) -> list[Report]:
    """Return the reports that an account has sent, newest first."""
    return _read(tx, cipher, "WHERE account_index = ? ORDER BY id DESC", cipher.blind("account", account))


def page(tx: Transaction, cipher: Cipher, state: str, after: int, limit: int) -> list[Report]:
    """Return up to `limit` reports in a state with IDs above `after`, oldest first."""
    return _read(tx, cipher, "WHERE state = ? AND id > ? ORDER BY id LIMIT ?", state, after, limit)


def _read(tx: Transaction, cipher: Cipher, clause: str, *values: object) -> list[Report]:
    columns = (
        "id, pair, kind, topic, state, created_at, decided_at, decided_by, patient_index, body, account_index"
    )
    rows = tx.execute(f"SELECT {columns} FROM citizen_report {clause}", values)
    return [_decrypt_row(row, cipher) for row in rows.fetchall()]


def _decrypt_row(row: tuple[Any, ...], cipher: Cipher) -> Report:
    id_, pair, kind, topic, state, created_at, decided_at, decided_by, patient, body, author = row
    contents = msgspec.json.decode(cipher.decrypt(TABLE, id_, patient, body), type=ReportContents)
    return Report(
        id_,
        pair,
        kind,
        Topic(topic),
        ReportState(state),
        created_at,
        decided_at,
        decided_by,
        patient,
        contents,
        is_by_parent=bool(contents.holder) and author != cipher.blind("account", contents.holder),
    )
