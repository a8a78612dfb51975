"""A unit of work on an empty database, and pairs to plan in it."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Fields, Sent, Side, SideState, packed
from medmost.domain.states import Presence
from medmost.store.records.consents import links
from medmost.store.records.pairs import PairRow
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import (
    replan,
)
from medmost.sync.pairs.unit_of_work import UnitOfWork
from support.memory.app import MASTER_KEY, ManualClock, mappings
from support.memory.database import empty_database
from support.pair_fields import set_field

ANNA = "7756410834123459"
BORIS = "7752410895000045"


@pytest.fixture(scope="module")
def state(tmp_path_factory: pytest.TempPathFactory) -> Iterator[sqlite3.Connection]:
    """Yield a database shared by all tests. Each test's changes are rolled back."""
    path: Path = tmp_path_factory.mktemp("replanning") / "state.db"
    path.write_bytes(empty_database())
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        yield connection


@pytest.fixture
def work(state: sqlite3.Connection) -> Iterator[UnitOfWork]:
    """Yield a unit of work in which Anna's policy is linked and Boris's is not."""
    state.execute("BEGIN")
    context = Context(dict(mappings()), Cipher(MASTER_KEY), ManualClock())
    links.add(state, context.cipher, at=0.0, account="anna", policy_number=ANNA, consent={}, consent_hash="")
    yield UnitOfWork(state, context, "test")
    state.execute("ROLLBACK")


def example(kind: str, **changes: Any) -> Fields:
    number = {"policy_number": ANNA} if kind != "organization" else {}
    return {rule.name: rule.example for rule in mappings()[kind].rule.fields} | number | changes


def here(ref: str, fields: Fields | None, **more: Any) -> SideState:
    """Return a side with a record whose baseline is `fields`, unless `settled` overrides it."""
    defaults = {
        "ref": ref,
        "version": 1,
        "presence": Presence.HERE,
        "current": fields,
        "packed_doc": packed({}),
    }
    return SideState(**defaults | {"baseline": fields} | more)


def sent(op: Any = "create", **source: Any) -> Sent:
    return Sent(op=op, fields=source, source=source, doc={}, expected=0, ref=None, key="", origin=None)


def pair(work: UnitOfWork, kind: str, *, plan: bool = True, **sides: Any) -> PairRow:
    """Create a pair with the given attributes and, by default, plan it."""
    row = work.new_pair(kind)
    for name, value in sides.items():
        set_field(row.pair, name, value)
    if plan:
        replan(work, row)
    return row


def synced_pair(work: UnitOfWork, kind: str = "policy", **changes: Any) -> PairRow:
    fields = example(kind, **changes)
    return pair(work, kind, gosuslugi=here("g", fields), emias=here("e", fields))


def half(work: UnitOfWork, side: Side, kind: str = "policy", *, plan: bool = True, **changes: Any) -> PairRow:
    return pair(
        work, kind, plan=plan, **{side.value: here(f"{side}-half", example(kind, **changes), baseline=None)}
    )
