"""The fast path for new records produces the same result as the general path."""

from pathlib import Path
from random import Random
from typing import Any

import pytest

from medmost.crypto.cipher import Cipher
from medmost.domain.record import BOTH, Observation, Side
from medmost.mapping import load_mappings
from medmost.store.controls import stages, trials
from medmost.store.controls.trials import Trial
from medmost.store.records.consents import links
from medmost.sync.inbound import ingest
from medmost.sync.pairs.context import Context
from support.clocks import ManualClock
from support.stepped.users import CREATED_AT, KINDS, PATIENTS, UNLINKED_PATIENT, Lineage, Users
from support.stepped.world import BlockingDatabase, database_template

pytestmark = pytest.mark.slow

MAPPINGS = load_mappings()
SLOTS = 12
SIZE = 40
PAGES = 4


@pytest.mark.parametrize(
    "seeds", [range(1), pytest.param(range(1, 8), marks=[pytest.mark.slow, pytest.mark.release])]
)
def test_fast_path_stores_same_rows_as_general_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seeds: range
) -> None:
    fast_path = ingest.ingest_new_record
    fast_results = []
    monkeypatch.setattr(ingest, "ingest_new_record", lambda *args: fast_results.append(fast_path(*args)))
    for seed in seeds:
        pages = [page(Random(f"{seed} {number}"), number) for number in range(PAGES)]
        fast_rows = stored_rows(tmp_path / f"{seed}-quick", pages)
        with monkeypatch.context() as patch:
            patch.setattr(ingest, "is_new_record", lambda *_: False)
            assert stored_rows(tmp_path / f"{seed}-careful", pages) == fast_rows
    assert len(fast_results) > 38 * len(seeds)


def page(chance: Random, number: int) -> list[Observation]:
    """Return a page in which some records share an ID or a natural key, or are deleted or canceled."""
    users = Users({name: MAPPINGS[name] for name in KINDS}, Lineage(count=1000 * number))
    users.slot_count = 100 * number
    records: list[Observation] = []
    for index in range(SIZE):
        kind = chance.choice(KINDS)
        ref = f"{number}-{index}"
        fields = users.new_fields(
            kind, chance.choice((*PATIENTS, f"77564108341{chance.randrange(10**5):05d}"))
        )
        if kind == "visit" and chance.random() < 0.2:
            fields["status"] = "cancelled"
        sides = chance.sample(BOTH, chance.choice((1, 2))) if len(CREATED_AT[kind]) == 2 else CREATED_AT[kind]
        for side in sides:
            gone = chance.random() < 0.05
            doc = None if gone else users.document(kind, side, fields)
            records.append(Observation(side=side, kind=kind, ref=ref, version=chance.randrange(5), doc=doc))
    records += [duplicate(chance.choice(records), chance) for _ in range(5)]
    return [*records, *(slot(side, chance) for side in BOTH for _ in range(SLOTS))]


def duplicate(observation: Observation, chance: Random) -> Observation:
    """Return the same record with another ID or another version."""
    ref, version = (
        (observation.ref, observation.version + 1)
        if chance.random() < 0.5
        else (f"{observation.ref}x", observation.version)
    )
    return Observation(
        side=observation.side, kind=observation.kind, ref=ref, version=version, doc=observation.doc
    )


def slot(side: Side, chance: Random) -> Observation:
    hour = chance.randrange(10**4)
    at = f"2027-01-{1 + hour % 28:02d}T{8 + hour % 9:02d}"
    fields = {
        "schedule_id": str(hour % 7),
        "starts_at": f"{at}:00:00+03:00",
        "ends_at": f"{at}:15:00+03:00",
        "status": "free",
    }
    return Observation(
        side=side, kind="slot", ref=f"{hour}", version=1, doc=MAPPINGS["slot"].write(side, fields, None)
    )


def stored_rows(directory: Path, pages: list[list[Observation]]) -> dict[str, list[Any]]:
    """Ingest the pages, one side at a time as in polling, and return all database rows."""
    directory.mkdir()
    (directory / "state").write_bytes(database_template())
    cipher = Cipher(bytes(32), bytes)
    database = BlockingDatabase(directory / "state")
    context = Context(MAPPINGS, cipher, ManualClock(), Random(1))

    def prepare(tx: Any) -> None:
        for kind, stage in (("visit", "double-entry"), ("result", "shadow"), ("slot", "full")):
            stages.set_stage(tx, kind, stage)
        trial = Trial(
            kind="visit",
            round=1,
            began_at=1.0,
            began_by="",
            mapping="",
            profile="{}",
            digest="",
            stage_at=1.0,
        )
        trials.save(tx, trial)
        for patient in set(PATIENTS) - {UNLINKED_PATIENT}:
            links.add(
                tx,
                cipher,
                account=f"oid {patient}",
                policy_number=patient,
                consent={},
                consent_hash="",
                at=1.0,
            )

    database.write_sync(prepare)
    for observations in pages:
        for side in BOTH:
            part = [observation for observation in observations if observation.side is side]
            database.write_sync(
                lambda tx, part=part: ingest.ingest_list_page(tx, context, part, action="poll")
            )
    tables = "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite_%'"
    stored = database.read_sync(
        lambda tx: {
            name: sorted(map(repr, tx.execute(f"SELECT * FROM {name}")))  # noqa: S608  # trusted table names
            for (name,) in tx.execute(tables).fetchall()
        }
    )
    database.close_sync()
    return stored
