"""The tamper-evident journal, with one entry per transaction and one hash chain per writer.

An entry records which actor performed which action on which pairs. It contains pair IDs and codes, but never
field values. The hash of each entry covers the hash of the previous entry. Signed checkpoints of all chain
heads make it possible to detect that a chain was truncated.
"""

import json
import re
from collections.abc import Collection, Iterable, Sequence
from contextvars import ContextVar
from typing import Any, NamedTuple

import orjson
import rfc8785

from medmost.crypto.cipher import Cipher
from medmost.store.history.journal_chain import (
    START,
    ChainCheck,
    ChainPage,
    ChainRange,
    ConfirmedHead,
    chain,
    format_utc_time,
)
from medmost.store.rows import put
from medmost.store.transaction import Deferred, Rows, Transaction
from medmost.translation import Message
from medmost.translation import gettext as _

CHAIN_START_PREFIX = "journal.cut."
LATEST = 1e18  # later than any entry
MAX_SEQ = 2**63 - 1
PAGE = 10_000
SYSTEM_ACTOR = "medmost"
"""The actor of the actions that medmost performs automatically."""
ENTRIES = 50
"""The number of entries fetched per query. It is small because each entry may list a full page of pairs."""

Head = Deferred[tuple[int, bytes] | None]
"""The deferred sequence number and hash of a writer's last entry."""


def defer_head(tx: Transaction, writer: str) -> Head:
    rows = tx.execute("SELECT seq, hash FROM journal WHERE writer = ? ORDER BY seq DESC LIMIT 1", (writer,))
    return rows.fetchone


def age_seconds(tx: Transaction, now: float) -> float:
    """Return the age of the first process's oldest entry, or the time since 1970 if it has none."""
    row = tx.execute("SELECT at FROM journal WHERE writer = 'main' ORDER BY seq LIMIT 1").fetchone()
    return max(0.0, now - float(row[0] if row else 0))


def last_at(tx: Transaction, writer: str) -> float | None:
    """Return the Unix time stored in a writer's last entry, or None if the writer has no entries."""
    row = tx.execute(
        "SELECT at FROM journal WHERE writer = ? ORDER BY seq DESC LIMIT 1", (writer,)
    ).fetchone()
    return None if row is None else float(row[0])


def latest_time(tx: Transaction) -> float:
    """Return the highest Unix time in any entry. It is in the future if the clock has been set back."""
    return float(tx.execute("SELECT MAX(at) FROM journal").fetchone()[0] or 0.0)


CLI_UID: ContextVar[int | None] = ContextVar("cli_uid", default=None)
"""The operating system user ID behind the current command. It is None outside the command line."""


def append(
    tx: Transaction,
    writer: str,
    at: float,
    entry: dict[str, Any],
    pairs: list[int],
    *,
    after: Head | None = None,
) -> None:
    """Append an entry to the writer's chain and index it by `pairs`.

    `after` is the chain head, if it was queried earlier and nothing has been appended since.
    """
    head = (after or defer_head(tx, writer))()
    seq, previous = (head[0] + 1, head[1]) if head else (1, START)
    if "actor" in entry and (uid := CLI_UID.get()) is not None:
        entry = entry | {"cli_uid": uid}
    text = _canonical({"seq": seq, "at": round(at, 3), "writer": writer, **entry})
    tx.execute(
        "INSERT INTO journal (writer, seq, at, entry, hash, act, actor) VALUES (?,?,?,?,?,?,?)",
        (writer, seq, at, text.decode(), chain(previous, text), entry.get("act", ""), entry.get("actor")),
    )
    tx.executemany(
        "INSERT INTO journal_way (way, writer, seq) VALUES (?,?,?) ON CONFLICT DO NOTHING",
        [(key, writer, seq) for key in search_keys(entry)],
    )
    tx.executemany(
        "INSERT INTO journal_pair (pair, writer, seq) VALUES (?,?,?) ON CONFLICT DO NOTHING",
        [(pair, writer, seq) for pair in pairs],
    )


def search_keys(entry: dict[str, Any]) -> list[str]:
    """Return an entry's keys in `journal_way`: its correlation IDs, and the pairs that a user viewed."""
    views = map(_view_key, (*entry["viewed"], *entry.get("patients", ()))) if "viewed" in entry else ()
    return sorted({entry.get("correlation", ""), *entry.get("ways", {}).values(), *views} - {""})


def _view_key(pair: int) -> str:
    return f"view {pair}"


class JournalPosition(NamedTuple):
    """A position in the journal, in chronological order.

    `done` is the number of pairs of the next entry that have already been processed.
    """

    at: float
    writer: str = ""
    seq: int = 0
    done: int = 0


def pairs_after(
    tx: Transaction, position: JournalPosition, until: float, limit: int, skipped_action: str | None = None
) -> tuple[set[int], JournalPosition | None]:
    """Return the pairs that were changed by the entries after `position`, up to the time `until`.

    Entries of `skipped_action` are ignored.

    Returns:
        At most `limit` pair IDs, and the position to resume from, or None if there are no more entries.
    """
    query = (
        "SELECT at, writer, seq, entry FROM journal WHERE at >= ? AND at <= ? AND (at > ? OR writer > ? "
        "OR (writer = ? AND seq > ?)) ORDER BY at, writer, seq LIMIT ?"
    )
    pair_ids: set[int] = set()
    while True:
        params = (position.at, until, position.at, position.writer, position.writer, position.seq, ENTRIES)
        entries = tx.execute(query, params).fetchall()
        for at, writer, seq, entry in entries:
            decoded = orjson.loads(entry)
            changed = () if decoded.get("act") == skipped_action else decoded.get("pairs", ())
            entry_pairs = sorted(map(int, changed))[position.done :]
            remaining = limit - len(pair_ids)
            pair_ids.update(entry_pairs[:remaining])
            if len(entry_pairs) > remaining:
                return pair_ids, position._replace(done=position.done + remaining)
            position = JournalPosition(at, writer, seq)
        if len(entries) < ENTRIES:
            return pair_ids, None


def _canonical(entry: dict[str, Any]) -> bytes:
    """Encode an entry as canonical JSON (RFC 8785).

    The faster orjson encoder is used if it produces identical output, which is true for nearly all entries.
    """
    return (
        orjson.dumps(entry, option=orjson.OPT_SORT_KEYS)
        if _encodes_identically(entry)
        else rfc8785.dumps(entry)
    )


def _encodes_identically(value: Any) -> bool:
    value_type = type(value)
    if value_type is str or value_type is bool or value is None:
        return True
    if value_type is dict:
        return all(name.isascii() and _encodes_identically(item) for name, item in value.items())
    if value_type is list:
        return all(map(_encodes_identically, value))
    if value_type is float:  # RFC 8785 omits the ".0" and formats the exponent of small numbers differently
        return bool(value % 1) and abs(value) > 1e-3
    return value_type is int and abs(value) < 2**53


_WRITERS = """WITH RECURSIVE known(writer) AS (
    SELECT MIN(writer) FROM journal
    UNION ALL SELECT (SELECT MIN(writer) FROM journal WHERE writer > known.writer)
        FROM known WHERE writer IS NOT NULL
) SELECT writer
        FROM known WHERE writer IS NOT NULL"""
"""Lists the writers with a loose index scan, which avoids reading years of entries to find a few names."""


def heads(tx: Transaction) -> dict[str, tuple[int, bytes]]:
    query = "SELECT seq, hash FROM journal WHERE writer = ? ORDER BY seq DESC LIMIT 1"
    return {row[0]: tuple(tx.execute(query, row).fetchone()) for row in tx.execute(_WRITERS).fetchall()}


def set_chain_start(tx: Transaction, cipher: Cipher, writer: str, seq: int, digest: bytes) -> None:
    """Record that a writer's chain now starts after entry `seq`.

    The record is signed, so that the chain cannot be pruned without the key.
    """
    payload = rfc8785.dumps([writer, seq, digest.hex()])
    value = json.dumps({"cut": payload.decode(), "signature": cipher.sign(payload).hex()})
    put(tx, "setting", "name", name=f"{CHAIN_START_PREFIX}{writer}", value=value)


def chain_starts(tx: Transaction, cipher: Cipher) -> dict[str, tuple[int, bytes]]:
    """Return the sequence number and hash of each writer's last deleted entry.

    The sequence number is 0 if nothing was deleted or the signature is invalid.
    """
    starts = dict.fromkeys((row[0] for row in tx.execute(_WRITERS).fetchall()), (0, START))
    query = "SELECT value FROM setting WHERE substr(name, 1, ?) = ?"
    for (text,) in tx.execute(query, (len(CHAIN_START_PREFIX), CHAIN_START_PREFIX)).fetchall():
        stored = json.loads(text)
        if cipher.sign(stored["cut"].encode()).hex() == stored["signature"]:
            writer, seq, digest = json.loads(stored["cut"])
            starts[writer] = (seq, bytes.fromhex(digest))
    return starts


def checkpoint(tx: Transaction, cipher: Cipher, at: float) -> None:
    """Store a signed checkpoint of all chain heads. This runs every minute and at a clean shutdown."""
    payload = rfc8785.dumps({writer: [seq, digest.hex()] for writer, (seq, digest) in heads(tx).items()})
    put(tx, "checkpoint", "at", at=at, heads=payload.decode(), signature=cipher.sign(payload))


def verify(tx: Transaction, cipher: Cipher, outside: Iterable[ConfirmedHead] = ()) -> list[Message]:
    """Verify a small journal in one transaction, and return the faults. The list is empty if it is intact."""
    check, ranges = start_verification(tx, cipher, outside)
    while ranges:
        page = read_page(tx, cipher, ranges.pop(0))
        check.add_page(page)
        if page.rest:
            ranges.append(page.rest)
    return check.finish()


def start_verification(
    tx: Transaction, cipher: Cipher, outside: Iterable[ConfirmedHead]
) -> tuple[ChainCheck, list[ChainRange]]:
    """Verify the checkpoints. Return the check, and the ranges whose pages must be added to it.

    The ranges end at the current heads, so later transactions can read them while entries are appended.
    `outside` contains the chain heads from checkpoints that were stored externally.
    """
    faults: list[Message] = []
    confirmed = [*outside]
    for at, body, signature in tx.execute("SELECT at, heads, signature FROM checkpoint ORDER BY at"):
        if cipher.signed(body.encode(), signature, at):
            signed_heads = json.loads(body).items()
            confirmed += [
                ConfirmedHead(at, writer, seq, bytes.fromhex(digest))
                for writer, (seq, digest) in signed_heads
            ]
        else:
            when = format_utc_time(at)
            faults.append(_(t"the checkpoint of {when} was changed or was signed with another key"))
    check = ChainCheck(chain_starts(tx, cipher), confirmed)
    check.faults[:0] = faults
    return check, [ChainRange(writer, -MAX_SEQ, seq) for writer, (seq, __) in heads(tx).items()]


def last_before(tx: Transaction, cipher: Cipher, at: float) -> dict[str, tuple[int, bytes]]:
    """Return the sequence number and hash that precede each writer's first entry at or after `at`.

    The result cuts each chain in exactly one place, even if the clock was set back. Writers that had no
    entry yet are omitted.
    """
    first_query = "SELECT MIN(seq) FROM journal WHERE writer = ? AND at >= ?"
    last_query = "SELECT seq, hash FROM journal WHERE writer = ? AND seq < ? ORDER BY seq DESC LIMIT 1"
    cuts = {}
    for writer, start in chain_starts(tx, cipher).items():
        first_seq = tx.execute(first_query, (writer, at)).fetchone()[0] or MAX_SEQ
        seq, digest = tx.execute(last_query, (writer, first_seq)).fetchone() or start
        if seq:
            cuts[writer] = seq, digest
    return cuts


def read_page(tx: Transaction, cipher: Cipher, remaining: ChainRange) -> ChainPage:
    """Return the first page of a range, with the signed start of its chain in the same snapshot."""
    writer = remaining.writer
    select = "SELECT seq, entry, hash FROM journal WHERE writer = ?"
    query = f"{select} AND seq > ? AND seq <= ? ORDER BY seq LIMIT ?"
    rows = tx.execute(query, (*remaining, PAGE)).fetchall()
    rest = None
    if len(rows) == PAGE:
        # A forged entry in another partition can repeat the last number, and the next page would skip it.
        last_seq = rows[-1][0]
        rows = [row for row in rows if row[0] < last_seq]
        rows += tx.execute(f"{select} AND seq = ?", (writer, last_seq)).fetchall()
        rest = remaining._replace(after=last_seq)
    return ChainPage(writer, chain_starts(tx, cipher).get(writer, (0, START)), rows, rest)


INCIDENTS = "incidents"
"""Selects the entries of any action that record a patient mix-up."""
_IS_INCIDENT = """(entry LIKE '%"incident"%' OR entry LIKE '%"report.not_mine"%')"""
"""The condition of the index `journal_incident`, which a query can use only without parameters."""


def newest(
    tx: Transaction,
    *,
    act: str | None = None,
    actor: str | None = None,
    correlation_id: str | None = None,
    viewed: Collection[int] | None = None,
    before: float | None = None,
    since: float = 0.0,
    by_people: bool = False,
    with_reviews: bool = False,
    limit: int = 50,
) -> list[str]:
    """Return the entries of all writers that match the filters, newest first.

    Args:
        correlation_id: The ID that traces a change from its detection to the resulting write.
        viewed: Return only the views of these pairs.
        before: Return only entries that are older than this time.
        by_people: Return only actions that users performed.
        with_reviews: Include the decisions about doubted records, whose times identify those records.
    """
    filters = [
        _Filter(f"{column} = ?", (value,), "entry LIKE ? ESCAPE '!'", (_pattern(f'"{column}":', value),))
        for column, value in (("act", None if act == INCIDENTS else act), ("actor", actor))
        if value
    ]
    if act == INCIDENTS:
        filters.append(_Filter(_IS_INCIDENT, (), _IS_INCIDENT, ()))
    if correlation_id:
        listed = "(writer, seq) IN (SELECT writer, seq FROM journal_way WHERE way = ?)"
        filters.append(
            _Filter(listed, (correlation_id,), "entry LIKE ? ESCAPE '!'", (_pattern("", correlation_id),))
        )
    if viewed is not None:
        keys = tuple(map(_view_key, sorted(viewed))) or ("",)
        placeholders = ",".join("?" * len(keys))
        named = f"(writer, seq) IN (SELECT writer, seq FROM journal_way WHERE way IN ({placeholders}))"
        filters.append(_Filter(named, keys, "1 = 0", ()))
    if by_people:
        automatic = _pattern('"actor":', SYSTEM_ACTOR)
        filters += [_HAS_ACTOR, _Filter("actor != ?", (SYSTEM_ACTOR,), "entry NOT LIKE ?", (automatic,))]
    before = before if before is not None else LATEST
    return _matching(tx, filters, since, before, limit, with_reviews=with_reviews)


def stored_time(tx: Transaction, writer: str, seq: int) -> float:
    """Return the time by which an entry is ordered. The time inside the entry is rounded."""
    return float(
        tx.execute("SELECT at FROM journal WHERE writer = ? AND seq = ?", (writer, seq)).fetchone()[0]
    )


def with_actor(tx: Transaction, since: float, limit: int, before: float = LATEST) -> list[str]:
    """Return the entries of a period that have an actor, newest first, without the reviews."""
    return _matching(tx, [_HAS_ACTOR], since, before, limit, with_reviews=False)


class _Filter(NamedTuple):
    """A condition on the indexed columns, and the same condition on the text of an entry."""

    indexed: str
    indexed_values: tuple[str, ...]
    textual: str
    textual_values: tuple[str, ...]


_HAS_ACTOR = _Filter("actor IS NOT NULL", (), "entry LIKE ?", ('%"actor":%',))


def _pattern(member: str, value: str) -> str:
    """Return a LIKE pattern for a JSON member. Canonical JSON has only one encoding of each member."""
    return "%" + re.sub(r"([!%_])", r"!\1", member + json.dumps(value, ensure_ascii=False)) + "%"


def _matching(
    tx: Transaction,
    filters: Sequence[_Filter],
    since: float,
    before: float,
    limit: int,
    *,
    with_reviews: bool,
) -> list[str]:
    """Return the newest entries that match all filters.

    The entries of earlier releases have no indexed columns and cannot be rewritten, so their text is
    searched. Their number does not grow.
    """

    def select(conditions: Sequence[str], values: Sequence[str]) -> Rows:
        where = " AND ".join(["at >= ?", "at < ?", *conditions])
        query = f"SELECT at, entry FROM journal WHERE {where} ORDER BY at DESC LIMIT ?"
        return tx.execute(query, (since, before, *values, limit))

    rows = select(
        [filter_.indexed for filter_ in filters]
        + ([] if with_reviews else ["substr(act, 1, 7) != 'review.'"]),
        [value for filter_ in filters for value in filter_.indexed_values],
    ).fetchall()
    if filters:
        if rows and len(rows) == limit:
            since = rows[-1][0]
        rows += select(
            ["act = ''", *(filter_.textual for filter_ in filters)],
            [value for filter_ in filters for value in filter_.textual_values],
        ).fetchall()
    return [entry for __, entry in sorted(dict.fromkeys(rows), key=lambda row: -row[0])[:limit]]


def pair_version(tx: Transaction, pair: int) -> str:
    """Return an opaque version string that changes with each entry about the pair."""
    query = "SELECT COUNT(*), COALESCE(MAX(seq), 0) FROM journal_pair WHERE pair = ?"
    return ".".join(str(number) for number in tx.execute(query, (pair,)).fetchone())


def pair_history(tx: Transaction, pair: int, limit: int = 200, *, latest: bool = False) -> list[str]:
    """Return the first or the `latest` entries about a pair, oldest first."""
    order = "at DESC, seq DESC" if latest else "at"
    query = (
        "SELECT entry FROM journal JOIN journal_pair AS named USING (writer, seq) "
        f"WHERE named.pair = ? ORDER BY {order} LIMIT ?"
    )
    entries = [row[0] for row in tx.execute(query, (pair, limit))]
    return entries[::-1] if latest else entries


def first_entry_at(tx: Transaction) -> float | None:
    at: float | None = tx.execute("SELECT MIN(at) FROM journal").fetchone()[0]
    return at
