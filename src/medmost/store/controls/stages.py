"""Stage, brake and pause of each kind."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from medmost.domain.stages import Stage
from medmost.store.controls import brakes, mapping_versions
from medmost.store.transaction import Asked, Transaction


class KindStage(NamedTuple):
    """How a kind stands. One that nobody has set is read and never written."""

    stage: Stage = Stage.OBSERVE
    brake: str = ""  # why it is held
    paused: bool = False  # by a person


class Stages(dict[str, KindStage]):
    """The kinds that have a stage in the state; any other one stands as `KindStage()`."""

    stops: Sequence[brakes.Brake] = ()
    """The safety stops that are on."""
    read_again: frozenset[str] = frozenset()
    """Kinds whose stored records are being read by a changed mapping: until then they do not write."""

    def __missing__(self, kind: str) -> KindStage:
        return KindStage()

    def open_kinds(self, kinds: Iterable[str]) -> dict[str, Stage]:
        """Returns those of `kinds` that may write now: neither braked nor paused nor being read again."""
        found = {kind: self[kind] for kind in kinds}
        return {
            kind: one.stage
            for kind, one in found.items()
            if one.stage.share and not one.brake and not one.paused and kind not in self.read_again
        }

    def stopped_kinds(self, kinds: Iterable[str]) -> dict[str, list[int]]:
        """Returns the ids of the stops of each kind that nothing but safety stops keeps from writing."""
        return {
            kind: [stop.id for stop in self.stops if stop.holds(kind)]
            for kind in (kinds if self.stops else ())
            if (one := self[kind]).stage.share
            and one.brake
            and not one.paused
            and kind not in self.read_again
        }


def ask_stages(tx: Transaction) -> Asked[Stages]:
    rows, standing = tx.execute("SELECT kind, stage, paused FROM stage"), brakes.ask_standing(tx)
    read_again = mapping_versions.ask_kinds_read(tx)

    def read() -> Stages:
        stops = standing()
        found = Stages(
            (kind, KindStage(Stage(stage), _why(stops, kind), bool(paused))) for kind, stage, paused in rows
        )
        found.stops, found.read_again = stops, read_again()
        return found

    return read


def _why(stops: Sequence[brakes.Brake], kind: str) -> str:
    """Returns why nothing of a kind is sent: stops of the kind itself first, then those of all kinds."""
    holding = [stop for stop in stops if stop.holds(kind)]
    return ", ".join(
        stop.detail or stop.code for stop in sorted(holding, key=lambda stop: stop.kind == brakes.EVERYTHING)
    )


def stages(tx: Transaction) -> Stages:
    return ask_stages(tx)()


def set_stage(tx: Transaction, kind: str, stage: str) -> None:
    tx.execute(
        "INSERT INTO stage (kind, stage, paused) VALUES (?,?,0) "
        "ON CONFLICT (kind) DO UPDATE SET stage = excluded.stage",
        (kind, stage),
    )


def set_paused(tx: Transaction, kind: str, paused: bool) -> None:
    tx.execute("UPDATE stage SET paused = ? WHERE kind = ?", (int(paused), kind))
