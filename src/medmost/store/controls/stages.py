"""The rollout stage of each kind, and whether it is paused or blocked by a safety stop."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from medmost.domain.rollout.stages import Stage, trial_of
from medmost.store.controls import mapping_versions, safety_stops
from medmost.store.transaction import Deferred, Transaction


class KindStage(NamedTuple):
    """The status of a kind. By default, a kind is read but never written."""

    stage: Stage = Stage.OBSERVE
    safety_stop: str = ""  # the reasons of the active safety stops, if any
    paused: bool = False  # paused by an operator


class Stages(dict[str, KindStage]):
    """The status of each kind that has a stored stage. Any other kind defaults to `KindStage()`."""

    stops: Sequence[safety_stops.SafetyStopRow] = ()
    """The active safety stops."""
    read_again: frozenset[str] = frozenset()
    """Kinds whose stored records are being remapped after a mapping change. They are not written meanwhile.
    """
    rechecking: frozenset[str] = frozenset()
    """Kinds whose stored records are being remapped while they are written."""

    def __missing__(self, kind: str) -> KindStage:
        return KindStage()

    def open_kinds(self, kinds: Iterable[str]) -> dict[str, Stage]:
        """Return the stage of each kind that may be written: it is not stopped, paused or being remapped.

        A threshold stop leaves its kind open, because it holds individual deliveries.
        """
        return {
            kind: self[kind].stage for kind in kinds if self._is_enabled(kind) and not self._stop_ids(kind)
        }

    def stopped_kinds(self, kinds: Iterable[str]) -> dict[str, list[int]]:
        """Return the IDs of the complete stops for each kind that is blocked only by safety stops."""
        return {kind: ids for kind in kinds if (ids := self._stop_ids(kind)) and self._is_enabled(kind)}

    def trial_kinds(self, kinds: Iterable[str]) -> dict[str, Stage]:
        """Return the stage of each kind that only a trial keeps closed, so wrong copies are withdrawn."""
        return {
            kind: self[kind].stage
            for kind in kinds
            if self[kind].stage is trial_of(kind) and self._is_running(kind) and not self._stop_ids(kind)
        }

    def _is_enabled(self, kind: str) -> bool:
        return bool(self[kind].stage.share) and self._is_running(kind)

    def _is_running(self, kind: str) -> bool:
        return not self[kind].paused and kind not in self.read_again

    def _stop_ids(self, kind: str) -> list[int]:
        return [stop.id for stop in self.stops if stop.holds(kind) and not stop.change_type]


def defer_stages(tx: Transaction) -> Deferred[Stages]:
    rows = tx.execute("SELECT kind, stage, paused FROM stage")
    fetch_stops = safety_stops.defer_active(tx)
    fetch_remapping = mapping_versions.defer_remapping_kinds(tx)

    def read() -> Stages:
        stops = fetch_stops()
        result = Stages(
            (kind, KindStage(Stage(stage), _stop_reasons(stops, kind), bool(paused)))
            for kind, stage, paused in rows
        )
        result.stops = stops
        remapping = fetch_remapping()
        result.rechecking = frozenset(kind for kind, is_recheck in remapping.items() if is_recheck)
        result.read_again = frozenset(remapping) - result.rechecking
        return result

    return read


def _stop_reasons(stops: Sequence[safety_stops.SafetyStopRow], kind: str) -> str:
    """Return the reasons why a kind is blocked, listing its own stops before those for all kinds."""
    blocking = [stop for stop in stops if stop.holds(kind)]
    return ", ".join(
        stop.detail or stop.code for stop in sorted(blocking, key=lambda stop: stop.kind == safety_stops.ALL)
    )


def stages(tx: Transaction) -> Stages:
    return defer_stages(tx)()


def stage_of(tx: Transaction, kind: str) -> Stage:
    row = tx.execute("SELECT stage FROM stage WHERE kind = ?", (kind,)).fetchone()
    return KindStage().stage if row is None else Stage(row[0])


def set_stage(tx: Transaction, kind: str, stage: str) -> None:
    tx.execute(
        "INSERT INTO stage (kind, stage, paused) VALUES (?,?,0) "
        "ON CONFLICT (kind) DO UPDATE SET stage = excluded.stage",
        (kind, stage),
    )


def set_paused(tx: Transaction, kind: str, paused: bool) -> None:
    tx.execute("UPDATE stage SET paused = ? WHERE kind = ?", (int(paused), kind))
