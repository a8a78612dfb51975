"""A pair in sync, and the effect of a restored record on it."""

from typing import Any

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import merge
from medmost.domain.pair import Pair
from medmost.domain.record import BOTH, SideState
from medmost.domain.states import Presence

KIND = Kind(
    name="visit",
    collection="visits",
    title_ru="",
    title_en="",
    key=("room",),
    fields=(
        Field(name="room", owner=Owner.EMIAS),
        Field(name="phone", owner=Owner.GOSUSLUGI),
        Field(name="status", owner=Owner.EMIAS, style=Style.FORWARD, order={"booked": ("cancelled",)}),
    ),
)
STORED = {"room": "1", "phone": "1", "status": "cancelled"}


def in_sync() -> Pair:
    pair = Pair(id=1, kind="visit")
    for side in BOTH:
        pair.put(
            side,
            SideState(
                ref="r", version=3, presence=Presence.HERE, current=dict(STORED), baseline=dict(STORED)
            ),
        )
    return pair


def outcome(pair: Pair, kind: Kind = KIND) -> tuple[dict[str, Any], list[str]]:
    merged = merge(pair, kind)
    return {side.value: write.fields or write.op for side, write in merged.writes.items()}, [
        *merged.conflicts
    ]
