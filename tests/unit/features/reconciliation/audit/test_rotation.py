"""The rotation of the nightly audit verifies every range in time, while its list grows and shrinks."""

import asyncio
import sqlite3

import pytest

from medmost.domain.record import Side
from medmost.features.reconciliation.audit import coverage
from medmost.features.reconciliation.audit.rotation import Rotation
from medmost.store.records.pair_counts import count_between

pytestmark = pytest.mark.slow

DAY = 86400
DAY_MS = DAY * 1000
LIST = ("result", Side.EMIAS)


class Records:
    """A list with 20 records a day, of which a full audit has just verified `history_days`."""

    def __init__(self, tx, history_days):
        self.tx = tx
        self.day = 1000
        for _ in range(history_days):
            self.work()
        coverage.mark_verified(tx, *LIST, since_ms=0, until_ms=self.day * DAY_MS, at=self.day * DAY)

    async def read(self, work):
        return work(self.tx)

    def work(self, horizon_days=9999):
        self.tx.executemany(
            "INSERT INTO pair VALUES ('result', ?)", [(self.day * DAY_MS + 9 * n,) for n in range(20)]
        )
        self.day += 1
        self.tx.execute("DELETE FROM pair WHERE e_modified < ?", [(self.day - horizon_days) * DAY_MS])

    def audit(self, days=30):
        """Return the size of the rotating share."""
        now = self.day * DAY
        rotation = Rotation(
            kind="result", side=Side.EMIAS, days=days, now=now, since_ms=0, until_ms=now * 1000
        )
        share, recent = asyncio.run(rotation.ranges(self))
        coverage.set_rotation_start(self.tx, *LIST, share[1] if share[1] < recent[0] else 0)
        for since_ms, until_ms in (share, recent):
            coverage.mark_verified(self.tx, *LIST, since_ms=since_ms, until_ms=until_ms, at=now)
        return asyncio.run(count_between(self, *LIST, *share))

    def age_days(self):
        return self.day - min(at for _, _, at in coverage.ranges(self.tx, *LIST)) / DAY


@pytest.fixture
def tx(monkeypatch):
    stored = {}
    monkeypatch.setattr("medmost.store.settings.setting", lambda _, name: stored.get(name))
    monkeypatch.setattr(
        "medmost.store.settings.set_setting", lambda _, name, value: stored.update({name: value})
    )
    monkeypatch.setattr("medmost.store.history.journal.first_entry_at", lambda _: 1.0)
    connection = sqlite3.connect(":memory:")
    connection.executescript(
        "CREATE TABLE pair (kind, e_modified); CREATE INDEX modified ON pair (kind, e_modified);"
        "CREATE TABLE audit_coverage (kind, side, since_ms, until_ms, verified_at)"
    )
    yield connection
    connection.close()


@pytest.mark.parametrize(("history_days", "horizon_days"), [(14, 14), (5, 9999), (90, 90), (300, 9999)])
@pytest.mark.parametrize(("days", "missed_a_week"), [(2, 0), (7, 0), (30, 0), (30, 2), (90, 0)])
@pytest.mark.ci_variants(every=3)
def test_no_range_gets_older_than_the_rotation(tx, history_days, horizon_days, days, missed_a_week):
    records = Records(tx, history_days)
    for night in range(4 * days):
        records.work(horizon_days)
        assert records.age_days() <= days, night
        if night % 7 >= missed_a_week:
            records.audit(days)


def test_shares_of_a_long_list_are_even(tx):
    records = Records(tx, 900)
    shares = [records.work() or records.audit() for _ in range(60)]
    assert max(shares) < 1.3 * 900 * 20 / 30


def test_overdue_rotation_catches_up_over_several_nights(tx):
    records = Records(tx, 300)
    records.day += 60
    shares = [records.work() or records.audit() for _ in range(10)]
    assert max(shares) < 300 * 20 / 7
    assert records.age_days() <= 10


def test_shorter_rotation_applies_within_its_own_length(tx):
    records = Records(tx, 300)
    for night in range(40):
        records.work()
        assert night < 22 or records.age_days() <= 7
        records.audit(30 if night < 15 else 7)
