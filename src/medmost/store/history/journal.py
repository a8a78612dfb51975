"""The tamper-evident journal: one entry per transaction, chained per writer.

An entry says who did what to which pairs; it holds pair ids and codes, never values. The hash of each entry
covers the previous one; a signed checkpoint of all heads stops whole tails from being cut unseen.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import orjson
import rfc8785

from medmost.crypto.cipher import Cipher
from medmost.store.history.journal_chain import START, ChainCheck, ConfirmedHead, Fault, chain, day_and_hour
from medmost.store.rows import put
from medmost.store.transaction import Asked, Transaction

CUT = "journal.cut."
LATEST = 1e18  # later than any entry
PAGE = 10_000
PROGRAM = "medmost"
"""Who acts where medmost does something by itself."""
ENTRIES = 50
"""Entries looked at together: each may name a page of pairs."""


Head = Asked[tuple[int, bytes] | None]
"""The number and hash of a writer's last entry."""


def ask_head(tx: Transaction, writer: str) -> Head:
    found = tx.execute("SELECT seq, hash FROM journal WHERE writer = ? ORDER BY seq DESC LIMIT 1", (writer,))
    return found.fetchone


def last_at(tx: Transaction, writer: str) -> float | None:
    """When a writer wrote its last entry, UTC seconds by the clock of then."""
    found = tx.execute(
        "SELECT at FROM journal WHERE writer = ? ORDER BY seq DESC LIMIT 1", (writer,)
    ).fetchone()
    return None if found is None else float(found[0])


def append(
    tx: Transaction,
    writer: str,
    at: float,
    entry: dict[str, Any],
    pairs: list[int],
    after: Head | None = None,
) -> None:
    """`after`: the head, where it was asked for before and nothing has been appended since."""
    head = (after or ask_head(tx, writer))()
    seq, previous = (head[0] + 1, head[1]) if head else (1, START)
    text = _canonical({"seq": seq, "at": round(at, 3), "writer": writer, **entry})
    tx.execute(
        "INSERT INTO journal (writer, seq, at, entry, hash) VALUES (?,?,?,?,?)",
        (writer, seq, at, text.decode(), chain(previous, text)),
    )
    tx.executemany(
        "INSERT INTO journal_pair (pair, writer, seq) VALUES (?,?,?) ON CONFLICT DO NOTHING",
        [(pair, writer, seq) for pair in pairs],
    )


class Place(NamedTuple):
    """An entry's place in the order of time. `done`: pairs that were taken already of the one behind it."""

    at: float
    writer: str = ""
    seq: int = 0
    done: int = 0


def pairs_after(tx: Transaction, place: Place, until: float, most: int) -> tuple[set[int], Place | None]:
    """Finds pairs changed by the entries behind a place, up to a moment.

    Returns up to `most` of them, and the place to go on from, which is None at the end.
    """
    query = (
        "SELECT at, writer, seq, entry FROM journal WHERE at >= ? AND at <= ? AND (at > ? OR writer > ? "
        "OR (writer = ? AND seq > ?)) ORDER BY at, writer, seq LIMIT ?"
    )
    found: set[int] = set()
    while True:
        given = (place.at, until, place.at, place.writer, place.writer, place.seq, ENTRIES)
        entries = tx.execute(query, given).fetchall()
        for at, writer, seq, entry in entries:
            named = sorted(map(int, orjson.loads(entry).get("pairs", ())))[place.done :]
            room = most - len(found)
            found.update(named[:room])
            if len(named) > room:
                return found, place._replace(done=place.done + room)
            place = Place(at, writer, seq)
        if len(entries) < ENTRIES:
            return found, None


def _canonical(entry: dict[str, Any]) -> bytes:
    """Canonical JSON (RFC 8785).

    What both spell alike is written by the quicker encoder: nearly every entry.
    """
    return orjson.dumps(entry, option=orjson.OPT_SORT_KEYS) if _spelt_alike(entry) else rfc8785.dumps(entry)


def _spelt_alike(value: Any) -> bool:
    kind = type(value)
    if kind is str or kind is bool or value is None:
        return True
    if kind is dict:
        return all(name.isascii() and _spelt_alike(one) for name, one in value.items())
    if kind is list:
        return all(map(_spelt_alike, value))
    if kind is float:  # one without a fraction has no ".0" there, and a very small one another exponent
        return bool(value % 1) and abs(value) > 1e-3
    return kind is int and abs(value) < 2**53


_WRITERS = """WITH RECURSIVE known(writer) AS (
    SELECT MIN(writer) FROM journal
    UNION ALL SELECT (SELECT MIN(writer) FROM journal WHERE writer > known.writer)
        FROM known WHERE writer IS NOT NULL
) SELECT writer
        FROM known WHERE writer IS NOT NULL"""
"""From one to the next by the index: a journal of years is not read for a few names."""


def heads(tx: Transaction) -> dict[str, tuple[int, bytes]]:
    query = "SELECT seq, hash FROM journal WHERE writer = ? ORDER BY seq DESC LIMIT 1"
    return {row[0]: tuple(tx.execute(query, row).fetchone()) for row in tx.execute(_WRITERS).fetchall()}


def begin_at(tx: Transaction, cipher: Cipher, writer: str, seq: int, digest: bytes) -> None:
    """A writer's chain is kept from the entry after this one on; signed, so that nobody else can cut it."""
    told = rfc8785.dumps([writer, seq, digest.hex()])
    value = json.dumps({"cut": told.decode(), "signature": cipher.sign(told).hex()})
    put(tx, "setting", "name", name=f"{CUT}{writer}", value=value)


def beginnings(tx: Transaction, cipher: Cipher) -> dict[str, tuple[int, bytes]]:
    """Returns each writer's last deleted entry; 0 if nothing was deleted or the signature is invalid."""
    found = dict.fromkeys((row[0] for row in tx.execute(_WRITERS).fetchall()), (0, START))
    query = "SELECT value FROM setting WHERE substr(name, 1, ?) = ?"
    for (text,) in tx.execute(query, (len(CUT), CUT)).fetchall():
        told = json.loads(text)
        if cipher.sign(told["cut"].encode()).hex() == told["signature"]:
            writer, seq, digest = json.loads(told["cut"])
            found[writer] = (seq, bytes.fromhex(digest))
    return found


def checkpoint(tx: Transaction, cipher: Cipher, at: float) -> None:
    """Signs all heads; written each minute and at a clean stop."""
    told = rfc8785.dumps({writer: [seq, digest.hex()] for writer, (seq, digest) in heads(tx).items()})
    put(tx, "checkpoint", "at", at=at, heads=told.decode(), signature=cipher.sign(told))


def verify(tx: Transaction, cipher: Cipher, outside: Iterable[ConfirmedHead] = ()) -> list[Fault]:
    """Returns what does not fit in the chains and their checkpoints; nothing where all is untouched.

    `outside`: what checkpoints say that were kept elsewhere.
    """
    faults: list[Fault] = []
    heads = [*outside]
    for at, body, signature in tx.execute("SELECT at, heads, signature FROM checkpoint ORDER BY at"):
        if cipher.signed(body.encode(), signature, at):
            named = json.loads(body).items()
            heads += [
                ConfirmedHead(at, writer, seq, bytes.fromhex(digest)) for writer, (seq, digest) in named
            ]
        else:
            when = day_and_hour(at)
            faults.append(
                Fault(
                    f"контрольная точка {when} изменена или подписана другим ключом",
                    f"the checkpoint of {when} was changed, or its signature is of another key",
                )
            )
    check = ChainCheck(beginnings(tx, cipher), heads)
    for writer, seq, entry, digest in entries(tx):
        check.take(writer, seq, entry.encode(), digest)
    return faults + check.finish()


def entries(tx: Transaction) -> Iterator[tuple[str, int, str, bytes]]:
    """Yields writer, number, text and hash of every entry, each writer's in their order.

    A page at a time: a server's driver would hold the whole answer in memory.
    """
    query = "SELECT seq, entry, hash FROM journal WHERE writer = ? AND seq >= ? ORDER BY seq LIMIT ?"
    for (writer,) in tx.execute(_WRITERS).fetchall():
        following = tx.execute("SELECT MIN(seq) FROM journal WHERE writer = ?", (writer,)).fetchone()[0]
        while rows := tx.execute(query, (writer, following, PAGE)).fetchall():
            for seq, entry, digest in rows:
                yield writer, seq, entry, digest
            following = rows[-1][0] + 1


def newest(
    tx: Transaction,
    *,
    act: str | None = None,
    actor: str | None = None,
    way: str | None = None,
    before: float | None = None,
    since: float = 0.0,
    by_people: bool = False,
    limit: int = 50,
) -> list[str]:
    """Entries of all writers, the newest first; `before`: only older ones.

    `way`: a correlation id, from the notice of a change to its write. `by_people`: only what somebody did.
    """
    wanted: list[str] = ["at < ?", "at >= ?"]
    told: list[float | str] = [before if before is not None else LATEST, since]
    if by_people:
        wanted.append("entry LIKE ? AND entry NOT LIKE ?")
        told += ['%"actor":%', f'%"actor":"{PROGRAM}"%']
    for name, value in (('"act":', act), ('"actor":', actor), ("", way)):
        if value:
            wanted.append("entry LIKE ? ESCAPE '!'")  # entries are canonical JSON: a member has one spelling
            told.append("%" + re.sub(r"([!%_])", r"!\1", name + json.dumps(value, ensure_ascii=False)) + "%")
    query = f"SELECT entry FROM journal WHERE {' AND '.join(wanted)} ORDER BY at DESC LIMIT ?"  # noqa: S608  # constants
    return [row[0] for row in tx.execute(query, (*told, limit))]


def by_people(tx: Transaction, since: float, limit: int) -> list[str]:
    """Returns the entries that name a person who acted, from a moment on, the newest first."""
    query = "SELECT entry FROM journal WHERE at >= ? AND entry LIKE ? ORDER BY at DESC LIMIT ?"
    return [row[0] for row in tx.execute(query, (since, '%"actor":%', limit))]


def last_of(tx: Transaction, pair: int) -> str:
    """Another word after each entry that names a pair."""
    query = "SELECT COUNT(*), COALESCE(MAX(seq), 0) FROM journal_pair WHERE pair = ?"
    return ".".join(str(number) for number in tx.execute(query, (pair,)).fetchone())


def story(tx: Transaction, pair: int, limit: int = 200) -> list[str]:
    """The entries that name a pair, oldest first."""
    query = (
        "SELECT entry FROM journal JOIN journal_pair AS named USING (writer, seq) "
        "WHERE named.pair = ? ORDER BY at LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (pair, limit))]
