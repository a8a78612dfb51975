"""Two competing writers are distinguished from one writer that reverts a value (rule: two-writers)."""

from medmost.domain.kinds import Kind
from medmost.domain.merge import PlannedWrite
from medmost.domain.pair import Pair
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.sync.stops.ping_pong import detect_ping_pong

SLOT: Kind = load_mappings()["slot"].kind
POLICY: Kind = load_mappings()["policy"].kind


class Field:
    """One field of a pair that is propagated in either direction."""

    def __init__(self, kind: Kind, name: str) -> None:
        self.kind = kind
        self.name = name
        self.pair = Pair(id=1, kind=kind.name)
        self.now = 0.0

    def set_value(self, side: Side, value: str) -> None:
        self.pair.side(side).current = {self.name: value}

    def tried(self, side: Side, value: str) -> bool:
        """Attempt a write that is not applied. Return whether the field is now suspect."""
        self.now += 60.0
        return detect_ping_pong(self.pair, self.kind, side, PlannedWrite("put", {self.name: value}), self.now)

    def propagate(self, side: Side, value: str) -> bool:
        """Attempt a write and, unless it is stopped, apply it and update the baselines."""
        stopped = self.tried(side, value)
        if not stopped:
            self.set_value(side, value)
            for state in (self.pair.gosuslugi, self.pair.emias):
                state.baseline = {self.name: (state.current or {}).get(self.name)}
        return stopped


def test_one_side_may_alternate_values() -> None:
    slot = Field(SLOT, "status")
    slot.set_value(Side.GOSUSLUGI, "free")
    assert not any(slot.propagate(Side.GOSUSLUGI, value) for value in ("busy", "free") * 10)


def test_unapplied_write_is_not_a_flip() -> None:
    policy = Field(POLICY, "email")
    policy.set_value(Side.EMIAS, "old@example.ru")
    policy.pair.emias.baseline = {"email": "old@example.ru"}
    assert not any(policy.tried(Side.EMIAS, "new@example.ru") for _ in range(20))


def test_unapplied_first_writes_in_alternating_directions_are_not_flips() -> None:
    """Edits of other fields change which record is the latest, so the winner of a new pair can alternate."""
    policy = Field(POLICY, "email")
    values = {Side.GOSUSLUGI: "g@example.ru", Side.EMIAS: "e@example.ru"}
    for side, value in values.items():
        policy.set_value(side, value)
    assert not any(policy.tried(side, values[side.other]) for side in list(Side) * 3)


def test_first_write_can_be_retried_indefinitely() -> None:
    """The process is repeatedly killed between claim and response, so the field has no baseline yet."""
    policy = Field(POLICY, "email")
    policy.set_value(Side.EMIAS, "old@example.ru")
    assert not any(policy.tried(Side.EMIAS, "new@example.ru") for _ in range(20))
    policy.pair.emias.baseline = {"phone": None}
    assert not any(policy.tried(Side.EMIAS, "new@example.ru") for _ in range(20))


def test_competing_sides_require_review() -> None:
    policy = Field(POLICY, "last_name")
    policy.set_value(Side.EMIAS, "ИВАНОВ")
    policy.set_value(Side.GOSUSLUGI, "Иванов")
    stops = [policy.propagate(Side.EMIAS, "Иванов")]
    policy.set_value(Side.GOSUSLUGI, "Иванов")
    stops.append(policy.propagate(Side.GOSUSLUGI, "ИВАНОВ"))
    stops.append(policy.propagate(Side.EMIAS, "ИВАНОВ" if stops[-1] else "Иванов"))
    assert stops == [False, False, True]
    assert policy.pair.review_fields == ["last_name"]


def test_repeatedly_reverted_value_requires_review() -> None:
    slot = Field(SLOT, "status")
    slot.set_value(Side.GOSUSLUGI, "free")
    stops = []
    for _ in range(4):
        stops.append(slot.propagate(Side.GOSUSLUGI, "busy"))
        slot.set_value(Side.GOSUSLUGI, "free")  # a user of that system reverts the value
    assert stops.index(True) in (1, 2)
