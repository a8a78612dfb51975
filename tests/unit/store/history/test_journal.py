"""Journal verification detects changed, deleted, inserted, reordered and truncated entries."""

import json
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
import rfc8785
from hypothesis import example, given
from hypothesis import strategies as st

from medmost.crypto.cipher import Cipher
from medmost.crypto.data_keys import rotated_keys
from medmost.store import retention
from medmost.store.history import journal
from medmost.store.history.journal_chain import START, chain
from medmost.store.schema import upgrade
from support.older_states import older_state

pytestmark = pytest.mark.slow

CIPHER = Cipher(bytes(range(32)))
WRITERS = ("main", "worker")


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("journal") / "state.db"
    upgrade.upgrade(path)
    return path


@pytest.fixture
def tx(empty: Path) -> Iterator[sqlite3.Connection]:
    """Yield a journal with two chains of six entries, signed in the middle and at the end."""
    with closing(sqlite3.connect(empty)) as file, closing(sqlite3.connect(":memory:")) as memory:
        file.backup(memory)
        for number in range(6):
            for writer in WRITERS:
                journal.append(memory, writer, 1000.0 + number, {"act": "test", "number": number}, [number])
            if number in (2, 5):
                journal.checkpoint(memory, CIPHER, 1000.0 + number)
        yield memory


def append_as_earlier_release(tx: sqlite3.Connection, at: float, entry: dict[str, str]) -> None:
    """Append an entry without the indexed columns."""
    seq, previous = journal.defer_head(tx, "main")() or (0, START)
    text = rfc8785.dumps({"seq": seq + 1, "at": at, "writer": "main", **entry})
    query = "INSERT INTO journal (writer, seq, at, entry, hash) VALUES ('main',?,?,?,?)"
    tx.execute(query, (seq + 1, at, text.decode(), chain(previous, text)))


def test_filters_find_entries_of_both_releases_in_order(tx: sqlite3.Connection) -> None:
    criteria = {"act": "link.add", "actor": "operator", "correlation": "0a"}
    for at in (2001.0, 2004.0):
        append_as_earlier_release(tx, at, criteria)
        append_as_earlier_release(tx, at + 0.5, {"act": "other", "actor": "medmost", "correlation": "0b"})
        journal.append(tx, "main", at + 1, criteria, [])
        journal.append(tx, "main", at + 1.5, {"act": "other", "actor": "medmost", "correlation": "0b"}, [])
    for filters in (
        {"act": "link.add"},
        {"actor": "operator"},
        {"correlation_id": "0a"},
        {"by_people": True},
    ):
        for limit in (2, 3, 9):
            timestamps = [json.loads(entry)["at"] for entry in journal.newest(tx, limit=limit, **filters)]
            assert timestamps == [2005, 2004, 2002, 2001][:limit], filters
    journal.append(tx, "main", 2010.0, {"act": "claim", "ways": {"1": "0c", "2": "0d"}}, [1, 2])
    assert len(journal.newest(tx, correlation_id="0d")) == 1
    journal.append(tx, "main", 2011.0, {"act": "last"}, [])
    retention.purge_journal(tx, CIPHER, 3000.0)
    assert tx.execute("SELECT COUNT(*) FROM journal_way").fetchone() == (0,)


def test_journal_of_earlier_release_verifies_after_key_rotation(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    older_state(path)
    with closing(sqlite3.connect(path)) as before, before:
        for number in range(3):
            append_as_earlier_release(before, 1000.0 + number, {"act": "test"})
        journal.checkpoint(before, CIPHER, 1003.0)
    upgrade.upgrade(path)
    with closing(sqlite3.connect(path)) as after:
        rotated = CIPHER.with_keys(rotated_keys(CIPHER.keys, (), 3, 2000.0))
        assert journal.verify(after, rotated) == []
        after.execute("DELETE FROM journal WHERE seq = 3")
        assert journal.verify(after, rotated)


VALUES = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**53) + 1, 2**53 - 1)
    | st.text()
    | st.floats(-1e9, 1e9).map(lambda x: round(x, 3)),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
)


@given(st.dictionaries(st.text(), VALUES, max_size=4))
@example({"at": 1_795_000_000.0, "seq": 3})
@example({"я": 1, "\uffff": 1, "\U00010000": 2, "small": 1e-7})
def test_entries_are_serialized_according_to_rfc_8785(entry: dict[str, object]) -> None:
    assert journal._canonical(entry) == rfc8785.dumps(entry)


def test_unmodified_journal_verifies(tx: sqlite3.Connection) -> None:
    assert journal.verify(tx, CIPHER) == []


def _rechain(tx: sqlite3.Connection, writer: str) -> None:
    """Recompute every hash of a chain, which is possible without the key."""
    before = START
    for seq, entry in tx.execute(
        "SELECT seq, entry FROM journal WHERE writer = ? ORDER BY seq", (writer,)
    ).fetchall():
        before = chain(before, entry.encode())
        tx.execute("UPDATE journal SET hash = ? WHERE writer = ? AND seq = ?", (before, writer, seq))


@pytest.mark.parametrize("seq", range(1, 7))
@pytest.mark.parametrize("forged", [False, True], ids=["plainly", "with hashes that fit"])
def test_changed_entry_is_detected(tx: sqlite3.Connection, seq: int, forged: bool) -> None:
    stored = json.loads(
        tx.execute("SELECT entry FROM journal WHERE writer = 'main' AND seq = ?", (seq,)).fetchone()[0]
    )
    changed = json.dumps(stored | {"act": "other"}, sort_keys=True)
    tx.execute("UPDATE journal SET entry = ? WHERE writer = 'main' AND seq = ?", (changed, seq))
    if forged:
        _rechain(tx, "main")
    assert journal.verify(tx, CIPHER)


@pytest.mark.parametrize("seq", range(1, 7))
@pytest.mark.parametrize("forged", [False, True], ids=["plainly", "with the rest moved up"])
def test_deleted_entry_is_detected(tx: sqlite3.Connection, seq: int, forged: bool) -> None:
    tx.execute("DELETE FROM journal WHERE writer = 'main' AND seq = ?", (seq,))
    if forged:
        for later in range(seq + 1, 7):
            tx.execute("UPDATE journal SET seq = ? WHERE writer = 'main' AND seq = ?", (later - 1, later))
        _rechain(tx, "main")
    assert journal.verify(tx, CIPHER)


def test_inserted_entry_is_detected(tx: sqlite3.Connection) -> None:
    for later in range(6, 2, -1):
        tx.execute("UPDATE journal SET seq = ? WHERE writer = 'main' AND seq = ?", (later + 1, later))
    tx.execute(
        "INSERT INTO journal (writer, seq, at, entry, hash) "
        "VALUES ('main', 3, 1002.5, '{\"act\":\"never\"}', X'00')"
    )
    _rechain(tx, "main")
    assert journal.verify(tx, CIPHER)


@pytest.mark.parametrize("seq", range(1, 6))
def test_swapped_entries_are_detected(tx: sqlite3.Connection, seq: int) -> None:
    for before, after in ((seq, 100), (seq + 1, seq), (100, seq + 1)):
        tx.execute("UPDATE journal SET seq = ? WHERE writer = 'main' AND seq = ?", (after, before))
    _rechain(tx, "main")
    assert journal.verify(tx, CIPHER)


@pytest.mark.parametrize("remaining", range(6))
def test_truncation_is_detected(tx: sqlite3.Connection, remaining: int) -> None:
    tx.execute("DELETE FROM journal WHERE writer = 'main' AND seq > ?", (remaining,))
    assert journal.verify(tx, CIPHER)


def test_deleted_chain_is_detected(tx: sqlite3.Connection) -> None:
    tx.execute("DELETE FROM journal WHERE writer = 'worker'")
    assert journal.verify(tx, CIPHER)


@pytest.mark.parametrize(
    "forge",
    [
        lambda tx: tx.execute("UPDATE checkpoint SET signature = X'00' WHERE at = 1002.0"),
        lambda tx: tx.execute("UPDATE checkpoint SET heads = replace(heads, '[3,', '[2,') WHERE at = 1002.0"),
    ],
    ids=["its signature", "its heads"],
)
def test_forged_checkpoint_is_detected(
    tx: sqlite3.Connection, forge: Callable[[sqlite3.Connection], object]
) -> None:
    forge(tx)
    assert any("signed with another key" in item.en for item in journal.verify(tx, CIPHER))


def test_verification_fails_with_another_key(tx: sqlite3.Connection) -> None:
    assert len(journal.verify(tx, Cipher(bytes(32)))) == 2


def test_pair_history_is_returned_in_order(tx: sqlite3.Connection) -> None:
    assert [json.loads(item)["number"] for item in journal.pair_history(tx, 4)] == [4, 4]
    assert journal.pair_history(tx, 99) == []


# ---------------------------------------------------------------- retention
def test_purged_journal_verifies_and_accepts_new_entries(tx: sqlite3.Connection) -> None:
    assert retention.purge_journal(tx, CIPHER, 1004.0) == 8
    assert retention.purge_checkpoints(tx, 1005.0, 1002.0) == 0
    assert journal.verify(tx, CIPHER) == []
    journal.append(tx, "main", 1006.0, {"act": "test"}, [])
    assert journal.verify(tx, CIPHER) == []
    # The last entry of each chain is retained because the next entry links to it.
    assert retention.purge_journal(tx, CIPHER, 9999.0) == 3
    journal.append(tx, "worker", 1007.0, {"act": "test"}, [])
    assert journal.verify(tx, CIPHER) == []
    assert journal.heads(tx).keys() == {"main", "worker"}


def test_unauthorized_purge_is_detected(tx: sqlite3.Connection) -> None:
    retention.purge_journal(tx, CIPHER, 1001.0)
    tx.execute("DELETE FROM journal WHERE seq = 2")
    assert journal.verify(tx, CIPHER)
    other = Cipher(bytes(32))
    journal.set_chain_start(tx, other, "main", 2, bytes(32))
    assert journal.verify(tx, CIPHER)


def test_old_checkpoints_are_thinned_to_one_per_hour(tx: sqlite3.Connection) -> None:
    month = 30 * 86400.0
    for minute in range(180):
        journal.checkpoint(tx, CIPHER, month + 60.0 * minute)
    retention.purge_checkpoints(tx, 2 * month, month - 1)
    assert [at for (at,) in tx.execute("SELECT at FROM checkpoint ORDER BY at")] == [
        month,
        month + 3600,
        month + 7200,
    ]
    retention.purge_checkpoints(tx, month + 7200, month - 1)
    assert journal.verify(tx, CIPHER) == []
