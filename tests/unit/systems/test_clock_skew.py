"""Tests that modification times are corrected for clock skew.

The correction determines which change wins for the owner `latest`, and which trial an entry belongs to.
"""

from datetime import UTC, datetime, timedelta

import pytest

from medmost.crypto.cipher import Cipher
from medmost.domain.record import Observation, Side
from medmost.mapping import load_mappings
from medmost.sync.pairs.context import Context

STAMP = datetime(2026, 11, 23, 12, tzinfo=UTC)


def _observed_timestamp(context: Context, kind: str) -> datetime | None:
    observation = Observation(side=Side.EMIAS, kind=kind, ref="1", version=1, doc={}, stamp=STAMP)
    return context.map_observation(observation).observation.stamp


@pytest.mark.parametrize("kind", ["visit", "policy"])
def test_timestamps_are_adjusted_to_local_clock(kind: str) -> None:
    context = Context(mappings=load_mappings(), cipher=Cipher(bytes(32)), skews={Side.EMIAS: 90.0})
    assert _observed_timestamp(context, kind) == STAMP - timedelta(seconds=90)


def test_subsecond_skew_is_ignored() -> None:
    context = Context(mappings=load_mappings(), cipher=Cipher(bytes(32)), skews={Side.EMIAS: 0.6})
    assert _observed_timestamp(context, "visit") == STAMP
