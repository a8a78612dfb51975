"""Pairs: loaded whole and opened, saved whole and sealed, in sets."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence, Set
from functools import cache
from itertools import chain
from types import MappingProxyType
from typing import Any, NamedTuple

import msgspec

from medmost.crypto.cipher import Cipher
from medmost.domain.brakes import FieldFlip
from medmost.domain.record import BOTH, Pair, SideState, Wanted
from medmost.domain.states import Hold, PairState, Presence
from medmost.store import settings
from medmost.store.filters import EVERYTHING, Narrowing
from medmost.store.records import counts, patients
from medmost.store.transaction import Asked, Shared, Transaction, alone, ask_of

TABLE = "pair"
AT_ONCE = 250
"""Rows that are read in one go."""
ID_FLOOR = "pair_id_floor"
OPEN = tuple(state for state in PairState if state != PairState.CLOSED)


class Decisions(msgspec.Struct):
    """The part of a pair that belongs to neither side."""

    unsure: list[str] = []
    wanted: dict[str, Wanted] = {}
    hold: Hold | None = None
    refused: str | None = None
    turns: dict[str, list[FieldFlip]] = {}
    may_follow: int | None = None
    asked: bool = False
    row_channels: dict[str, str] = {}
    undo_until: float = 0.0
    read_by: str = ""


_NO_DECISIONS = Decisions()


class Stored(NamedTuple):
    """What lies in the database: both bodies, opened, and the patient for whom they are sealed.

    A side that nothing is known of has no body.
    """

    patient: bytes | None
    gosuslugi: bytes
    emias: bytes
    indexed: tuple[object, ...]  # the columns of `_INDEXED`


class PairRow(msgspec.Struct):
    """A pair with what the database needs to find and count it."""

    pair: Pair
    key_index: bytes | None = None
    key_live: bool = False
    patient_index: bytes | None = None
    bucket: int = 0
    state: PairState = PairState.LEVEL
    behind: str = ""
    expires_at: float | None = None
    row_version: int = 0
    seen: dict[str, float] = {}
    snils: frozenset[str] = frozenset()  # what its policy has shown, as far as it is known here
    stored: Stored | None = None  # None: nothing yet
    # the version of the mapping that has read it before its turn (`sync.engine.rereading`)
    read_by: str = ""


_COLUMNS = (
    "id, kind, key_index, key_live, patient_index, bucket, state, behind, expires_at, row_version, "
    "g_body, e_body, decisions, g_seen_at, e_seen_at"
)
_pack, _side, _decisions = (
    msgspec.msgpack.Encoder().encode,
    msgspec.msgpack.Decoder(SideState).decode,
    msgspec.msgpack.Decoder(Decisions).decode,
)
_GOSUSLUGI, _EMIAS = (side.value for side in BOTH)
_TEXT: dict[str, str] = {word: word.value for word in (*PairState, *Presence)}
"""SQLite's driver takes an enum, too, but looks first for several ways to adapt it."""
_BLANK = SideState()
_NEVER_SEEN = _pack(_BLANK)
_SAVED = (
    "id, kind, key_index, key_live, patient_index, bucket, state, behind, expires_at, row_version, "
    "g_ref, g_version, g_presence, g_seen_at, g_body, e_ref, e_version, e_presence, e_seen_at, "
    "e_body, decisions"
).split(", ")
_INDEXED = ("key_index", "key_live", "patient_index", "state", "expires_at")
_STATE = _INDEXED.index("state")
_BODIES = ("g_body", "e_body")
"""They are nearly all of a row, and mostly one of them changes: one that is given as null stays as it is."""
_SET = [f"{name} = excluded.{name}" for name in _SAVED[1:] if name not in _BODIES]
_SET += [f"{name} = COALESCE(excluded.{name}, pair.{name})" for name in _BODIES]
_INSERT = f"INSERT INTO pair ({', '.join(_SAVED)}) VALUES ({', '.join('?' * len(_SAVED))})"  # noqa: S608  # constants
_SAVE = f"{_INSERT} ON CONFLICT (id) DO UPDATE SET {', '.join(_SET)}"
_THESE = "id IN (?…) /*+ ORDER BY id FOR UPDATE */"


def _open_row(row: tuple[Any, ...], cipher: Cipher) -> PairRow:
    id_, kind, key, live, patient, bucket, state, behind, expires, version, g, e, rest, g_seen, e_seen = row
    owner = patient if isinstance(patient, bytes) else None

    def body(column: str, blob: bytes) -> bytes:
        return cipher.open(f"{TABLE}.{column}", id_, owner, blob)

    stored = Stored(
        owner,
        _known(body("g", g)) if g else b"",
        _known(body("e", e)) if e else b"",
        (key, live, patient, state, expires),
    )
    decisions = _decisions(body("decisions", rest)) if rest else Decisions()
    pair = Pair(
        id=id_,
        kind=kind,
        gosuslugi=_unpack_side(stored.gosuslugi),
        emias=_unpack_side(stored.emias),
        unsure=decisions.unsure,
        wanted=decisions.wanted,
        hold=decisions.hold,
        refused=decisions.refused,
        turns=decisions.turns,
        may_follow=decisions.may_follow,
        asked=decisions.asked,
        row_channels=decisions.row_channels,
        undo_until=decisions.undo_until,
        closed=state == PairState.CLOSED,
    )
    seen = {str(side): at for side, at in (("gosuslugi", g_seen), ("emias", e_seen)) if isinstance(at, float)}
    snils = patients.shown_snils(pair)
    standing = PairState(state)
    return PairRow(
        pair,
        key,
        bool(live),
        owner,
        bucket,
        standing,
        behind,
        expires,
        version,
        seen,
        snils,
        stored,
        decisions.read_by,
    )


def by_ids(tx: Transaction, cipher: Cipher, ids: Iterable[int]) -> dict[int, PairRow]:
    return ask(tx, cipher, ids)()


def ask(
    tx: Transaction, cipher: Cipher, ids: Iterable[int], kept: Mapping[int, PairRow] = MappingProxyType({})
) -> Asked[dict[int, PairRow]]:
    """As `by_ids`; an engine with row locks holds them from here on, in id order, so that it cannot deadlock.

    `kept`: pairs as they were saved last, as far as the caller knows. One that is so yet is not read and
    opened again, which is nearly all that a look at a pair costs.
    """
    wanted = sorted(set(ids))
    known = [id_ for id_ in wanted if id_ in kept]
    versions = ask_of(tx, f"SELECT id, row_version FROM pair WHERE {_THESE}", (), known)  # noqa: S608  # constants
    others = _ask_whole(tx, cipher, [id_ for id_ in wanted if id_ not in kept])

    def read() -> dict[int, PairRow]:
        same = {id_: kept[id_] for id_, version in versions if kept[id_].row_version == version}
        changed = _ask_whole(tx, cipher, [id_ for id_ in known if id_ not in same])
        return same | others() | changed()

    return read


def _ask_whole(tx: Transaction, cipher: Cipher, ids: Sequence[int]) -> Asked[dict[int, PairRow]]:
    """A server reads the next rows while these are being opened."""
    query = f"SELECT {_COLUMNS} FROM pair WHERE {_THESE}"  # noqa: S608  # constants
    first, *later = [ids[start : start + AT_ONCE] for start in range(0, len(ids), AT_ONCE)] or [()]
    asked = ask_of(tx, query, (), first)

    def read() -> dict[int, PairRow]:
        made, coming = {}, asked
        for part in (*later, ()):
            rows, coming = list(coming), ask_of(tx, query, (), part)
            made.update({row[0]: _open_row(row, cipher) for row in rows})
        return made

    return read


def ask_keys(tx: Transaction, kind: str, keys: Iterable[bytes]) -> Asked[dict[bytes, list[int]]]:
    """Open pairs of any standing that show one of these natural keys."""
    query = "SELECT key_index, id FROM pair WHERE kind = ? AND state != 'closed' AND key_index IN (?…)"
    wanted = sorted(set(keys))
    # Each of the two has an index of its own.
    live, others = (ask_of(tx, f"{query} AND key_live = {live}", (kind,), wanted) for live in (1, 0))

    def read() -> dict[bytes, list[int]]:
        found: dict[bytes, list[int]] = {}
        for key, id_ in (*live, *others):
            found.setdefault(key, []).append(id_)
        return found

    return read


def ids_by_keys(tx: Transaction, kind: str, keys: Iterable[bytes]) -> dict[bytes, list[int]]:
    return ask_keys(tx, kind, keys)()


def ids_of_patient(tx: Transaction, patient: bytes, kinds: Sequence[str]) -> list[int]:
    marks = ",".join("?" * len(kinds))
    query = f"SELECT id FROM pair WHERE patient_index = ? AND kind IN ({marks}) ORDER BY id"  # noqa: S608  # only marks
    return [row[0] for row in tx.execute(query, (patient, *kinds))]


def ids_in_states(
    tx: Transaction,
    kinds: Sequence[str],
    states: Sequence[str],
    limit: int,
    after: int = 0,
    narrowing: Narrowing = EVERYTHING,
    also: str = "",
) -> list[int]:
    """Returns pairs of these kinds that stand so, oldest first; those behind pair `after` only.

    `also`: a further condition, without values. Each kind and state is asked about by itself: the index has
    them in order, while SQLite would sort all that belong to several of them for every page.
    """
    where, values = narrowing.where("id")
    one = f"SELECT id FROM pair WHERE kind = ? AND state = ? AND id > ? {where} {also} ORDER BY id LIMIT ?"  # noqa: S608  # constants
    parts = [(kind, state, after, *values, limit) for kind in kinds for state in states]
    if not parts:
        return []
    query = " UNION ALL ".join(f"SELECT * FROM ({one}) AS part{number}" for number in range(len(parts)))  # noqa: S608  # constants
    return sorted(row[0] for row in tx.execute(query, list(chain.from_iterable(parts))))[:limit]


def open_ids(tx: Transaction, kind: str, after: int, limit: int, also: str = "") -> list[int]:
    """Returns the next pairs of a kind behind pair `after` that have not ended.

    `also`: as in `ids_in_states`.
    """
    return ids_in_states(tx, [kind], OPEN, limit, after, also=also)


def ids_at_side(tx: Transaction, kind: str, side: str, after: int, limit: int) -> list[int]:
    """The next open pairs of a kind behind pair `after` that know a record at this side, deleted ones too."""
    return open_ids(tx, kind, after, limit, f"AND {side[0]}_presence != 'never'")


def latest_ids(tx: Transaction, kind: str, limit: int) -> list[int]:
    """The newest open pairs of a kind that EMIAS shows."""
    query = (
        "SELECT id FROM pair WHERE kind = ? AND state != 'closed' AND e_presence = 'here' ORDER "
        "BY id DESC LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (kind, limit))]


def ids_of_policies(tx: Transaction, after: int, limit: int, *, linked: bool) -> list[int]:
    """The next live policies behind pair `after`; `linked`: only those with a link in force."""
    link = (
        "EXISTS (SELECT 1 FROM link WHERE link.policy_index = pair.patient_index AND link.state = 'active')"
    )
    if linked:
        return ids_in_states(tx, ["policy"], list(PairState), limit, after, also=f"AND {link}")
    return open_ids(tx, "policy", after, limit)


def ids_unread(tx: Transaction, limit: int = 500) -> list[int]:
    """Pairs with a body that may be kept and is not here.

    The sums of pairs name the kinds, because the index finds pairs by kind and state together.
    """
    of_kinds = "FROM tally CROSS JOIN pair WHERE tally.what = 'pair' AND pair.kind = tally.kind"
    query = (
        f"SELECT pair.id {of_kinds} AND tally.state = 'behind' AND pair.state = 'behind' "  # noqa: S608  # constants
        f"AND pair.behind = '' UNION SELECT pair.id {of_kinds} AND tally.state = 'no_consent' AND "
        "pair.state = 'no_consent' AND EXISTS (SELECT 1 FROM link WHERE link.state = 'active' AND "
        "link.policy_index = pair.patient_index) ORDER BY 1 LIMIT ?"
    )
    return [row[0] for row in tx.execute(query, (limit,))]


def still_open(tx: Transaction, id_: int) -> int | None:
    """This very id, if there is such a pair and it has not ended."""
    row = tx.execute("SELECT id FROM pair WHERE id = ? AND state != 'closed'", (id_,)).fetchone()
    return None if row is None else int(row[0])


def next_id(tx: Transaction) -> int:
    """An id that no pair of this state ever had: our marks in records name their pair."""
    alone(tx)
    highest = tx.execute("SELECT COALESCE(MAX(id), 0) FROM pair").fetchone()[0]
    return max(int(highest), int(settings.setting(tx, ID_FLOOR) or 0)) + 1


def leave_ids(tx: Transaction, upto: int) -> None:
    """Ids up to `upto` are not given again: their pairs were forgotten, or are newer than the backup."""
    alone(tx)
    settings.set_setting(tx, ID_FLOOR, str(max(upto, int(settings.setting(tx, ID_FLOOR) or 0))))


def begin_epoch(tx: Transaction, now: float) -> None:
    """Ids from here on were given by no state before, not even a lost one: a million a second since 1970."""
    leave_ids(tx, max(next_id(tx), int(now) << 20))


def save(
    tx: Transaction, cipher: Cipher, rows: Iterable[PairRow], given_up: Iterable[int] | None = None
) -> None:
    """Seals and writes whole rows; neighbouring ids first, so that pages are shared.

    A row that was not read from here is a new pair.

    Keys change hands within a set: all are given up before any is taken. `given_up`: pairs that held another
    key, or hold theirs no more; None where nobody knows.
    """
    ordered = sorted(rows, key=lambda row: row.pair.id)
    changing = sorted(given_up) if given_up is not None else [row.pair.id for row in ordered]
    if changing and len(ordered) > 1:
        tx.executemany("UPDATE pair SET key_live = 0 WHERE id = ?", [(id_,) for id_ in changing])
    if isinstance(tx, Shared):
        tx.executemany(_SAVE, (_sealed(row, cipher, whole=True) for row in ordered))
    else:
        _save_in_file(tx, cipher, ordered, set(changing))
    fresh = [(row, more) for row in ordered if (more := patients.shown_snils(row.pair) - row.snils)]
    patients.know_snils(tx, cipher, {row.pair.id: more for row, more in fresh})
    for row, more in fresh:
        row.snils |= more


def _save_in_file(tx: Transaction, cipher: Cipher, rows: Sequence[PairRow], rekeyed: Set[int]) -> None:
    """Writes rows to a file, where an upsert renews the entries of all indexes, whatever has changed.

    `rekeyed`: pairs whose keys were given up just now.
    """
    states: Counter[tuple[str, object]] = Counter()
    by_statement: dict[str, list[tuple[object, ...]]] = {}
    for row in rows:
        before, values = row.stored, _sealed(row, cipher)
        states[row.pair.kind, row.state] += 1
        if before is not None:
            states[row.pair.kind, before.indexed[_STATE]] -= 1
        if before is None:
            statement = _INSERT
        elif row.pair.id in rekeyed:
            statement = _update(_INDEXED)
        else:
            assert row.stored is not None  # `_sealed` has noted it
            statement = _update(_changed(before.indexed, row.stored.indexed))
        by_statement.setdefault(statement, []).append(values)
    for statement, many in by_statement.items():
        tx.executemany(statement, many)
    counts.change_pairs(tx, states)


def _changed(before: tuple[object, ...], now: tuple[object, ...]) -> tuple[str, ...]:
    """Returns the indexed columns that have changed."""
    if before == now:
        return ()
    return tuple(name for name, was, value in zip(_INDEXED, before, now, strict=True) if was != value)


@cache
def _update(changed: tuple[str, ...]) -> str:
    """Returns the statement that writes a known row, and of its indexed columns only these.

    It takes the values of `_SAVED`.
    """
    places = {name: f"?{place}" for place, name in enumerate(_SAVED, 1)}
    sets = [
        f"{name} = COALESCE({place}, {name})" if name in _BODIES else f"{name} = {place}"
        for name, place in places.items()
        if name not in ("id", "kind", *_INDEXED) or name in changed
    ]
    return f"UPDATE pair SET {', '.join(sets)} WHERE id = {places['id']}"  # noqa: S608  # constants


def _sealed(row: PairRow, cipher: Cipher, *, whole: bool = False) -> tuple[object, ...]:
    """A row as it is written; None in place of a body that lies there already.

    `whole`: nothing is left out of the bodies, so that processes of 0.1.0 beside this one can read them.
    """
    pair, patient, g, e = row.pair, row.patient_index, row.pair.gosuslugi, row.pair.emias
    new = row.stored is None
    former = row.stored if row.stored is not None and row.stored.patient == patient else None
    state = _TEXT[row.state]
    indexed = row.key_index, int(row.key_live), patient, state, row.expires_at
    now = row.stored = Stored(patient, _pack_side(g, whole=whole), _pack_side(e, whole=whole), indexed)

    def seal(column: str, body: bytes, was: bytes | None = None) -> bytes | None:
        if body == was or (new and not body):
            return None
        return cipher.seal(f"{TABLE}.{column}", pair.id, patient, body or _NEVER_SEEN)

    decisions = Decisions(
        pair.unsure,
        pair.wanted,
        pair.hold,
        pair.refused,
        pair.turns,
        pair.may_follow,
        pair.asked,
        pair.row_channels,
        pair.undo_until,
        row.read_by,
    )
    plain = decisions == _NO_DECISIONS
    return (
        pair.id,
        pair.kind,
        row.key_index,
        int(row.key_live),
        patient,
        row.bucket,
        state,
        row.behind,
        row.expires_at,
        row.row_version,
        g.ref,
        g.version,
        _TEXT[g.presence],
        row.seen.get(_GOSUSLUGI),
        seal("g", now.gosuslugi, former and former.gosuslugi),
        e.ref,
        e.version,
        _TEXT[e.presence],
        row.seen.get(_EMIAS),
        seal("e", now.emias, former and former.emias),
        None if plain else seal("decisions", _pack(decisions)),
    )


def _pack_side(state: SideState, *, whole: bool) -> bytes:
    """Packs the state of a side; nothing for one that was never seen.

    Without `whole`, `settled` is left out where it is the same as `now`.
    """
    if state == _BLANK:
        return b""
    settled = state.settled
    if whole or not settled or settled != state.now:
        return _pack(state)
    state.settled, state.settled_as_now = None, True  # as in nearly every pair that is level
    body = _pack(state)
    state.settled, state.settled_as_now = settled, False
    return body


def _unpack_side(body: bytes) -> SideState:
    """Reverses `_pack_side`."""
    if not body:
        return SideState()
    state = _side(body)
    if state.settled_as_now:
        state.settled, state.settled_as_now = dict(state.now or {}), False
    return state


def _known(body: bytes) -> bytes:
    """Returns the packed state of a side as `Stored` has it: nothing for a side that was never seen."""
    return b"" if body == _NEVER_SEEN else body


def delete(tx: Transaction, ids: Iterable[int]) -> None:
    """Forgets pairs for good: only for records that expire by themselves (slots)."""
    many = [(id_,) for id_ in ids]
    if many:
        leave_ids(tx, max(many)[0])
    tx.executemany("DELETE FROM alias WHERE pair = ?", many)
    tx.executemany("DELETE FROM delivery WHERE pair = ?", many)
    tx.executemany("DELETE FROM offer WHERE pair = ?", many)
    tx.executemany("DELETE FROM assignment WHERE pair = ?", many)
    tx.executemany("DELETE FROM record_clinic WHERE pair = ?", many)
    tx.executemany("DELETE FROM pair WHERE id = ?", many)


def expired(tx: Transaction, now: float, limit: int = 1000) -> list[int]:
    query = "SELECT id FROM pair WHERE expires_at IS NOT NULL AND expires_at < ? ORDER BY id LIMIT ?"
    return [row[0] for row in tx.execute(query, (now, limit))]
