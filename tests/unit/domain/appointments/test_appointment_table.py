"""The decision table under random interleavings of both systems' events and lost messages."""

from dataclasses import dataclass, field
from random import Random

import pytest

from medmost.domain.appointments.table import ENDED, NONE, Action, Appointment, Flow, Phase, decide

SLOTS = (9, 10, 11)
MAX_STEPS_TO_REST = 5
RUNS = 3000


@dataclass
class Visit:
    clinic: Appointment = NONE
    portal: Appointment = NONE
    agreed: Appointment = NONE
    sent: tuple[str, Appointment] | None = None
    flow: Flow = Flow.OPEN
    requests: set[Appointment] = field(default_factory=set)


class World:
    """Two visits that compete for three slots. Both systems reject a slot that is taken."""

    def __init__(self, rng, table):
        self.rng = rng
        self.table = table
        booked = [Appointment(Phase.BOOKED, slot) for slot in SLOTS[:2]]
        self.visits = [Visit(value, value, value) if rng.random() < 0.7 else Visit() for value in booked]

    def is_taken(self, visit, side, value):
        others = [getattr(other, side) for other in self.visits if other is not visit]
        return value.stands and any(other.stands and other.slot == value.slot for other in others)

    def next_write(self, visit):
        """Return the write that the table selects after any rejections, as (side, value), or None."""
        rejections = {}
        while True:
            action = self.table(visit.clinic, visit.portal, visit.agreed, visit.flow, **rejections)
            write = {
                Action.CANCEL: ("clinic", ENDED),
                Action.SEND: ("clinic", visit.portal),
                Action.SHOW: ("portal", visit.clinic),
                Action.RESTORE: ("portal", Appointment(Phase.BOOKED, visit.agreed.slot)),
                Action.END: ("portal", ENDED),
                Action.REPLACE: ("portal", ENDED) if visit.portal.stands else None,
            }.get(action)
            if write is None or not self.is_taken(visit, *write):
                return write
            assert f"{write[0]}_rejected" not in rejections, "a rejected write is repeated"
            rejections[f"{write[0]}_rejected"] = True

    def step(self, visit, fault=None):
        """Let medmost take one step, and return whether it had anything to do."""
        if (
            visit.sent
            and self.table(visit.clinic, visit.portal, visit.agreed, visit.flow, unconfirmed=True)
            is Action.READ_BACK
        ):
            (side, value) = visit.sent
            visit.sent = None
            visit.agreed = value if getattr(visit, side) == value else visit.agreed
            return True
        if visit.portal == visit.clinic != visit.agreed:
            visit.agreed = visit.clinic
            return True
        if (write := self.next_write(visit)) is None:
            return False
        side, value = write
        if side == "clinic":
            assert visit.clinic.phase in (Phase.NONE, Phase.BOOKED), "the clinic's history is rewritten"
            assert value in visit.requests & {visit.portal}, "no citizen asked for this"
            assert visit.flow is Flow.OPEN or (value, visit.flow) == (ENDED, Flow.CLOSED), (
                "the gate is passed"
            )
        elif visit.flow in (Flow.CLOSED, Flow.SHUT):
            assert value == ENDED or value.slot == visit.agreed.slot, "new data passes the gate"
        if fault != "request lost":
            setattr(visit, side, value)
        visit.agreed, visit.sent = (visit.agreed, write) if fault else (value, None)
        return True

    def act(self, visit, side):
        """Book, move, cancel or attend as a user, and return the new value, or None if it is impossible."""
        current = getattr(visit, side)
        slot = self.rng.choice(SLOTS)
        is_new = current == NONE and (side == "clinic" or visit.agreed == NONE)
        choices = [Appointment(Phase.BOOKED, slot)] * 2 if is_new or current.phase is Phase.BOOKED else [None]
        if current.phase is Phase.BOOKED:
            choices += [ENDED, *[Appointment(Phase.ATTENDED, current.slot)] * (side == "clinic")]
        value = self.rng.choice(choices)
        if value is None or self.is_taken(visit, side, value):
            return None
        setattr(visit, side, value)
        visit.requests |= {value} if side == "portal" else set()
        return value

    def come_to_rest(self):
        steps = [0] * len(self.visits)
        while any(moved := [self.step(visit) for visit in self.visits]):
            steps = [count + step for count, step in zip(steps, moved, strict=True)]
            assert max(steps) <= MAX_STEPS_TO_REST, "medmost does not stop writing"
        for visit in self.visits:
            if visit.portal.stands:
                assert visit.clinic.slot == visit.portal.slot, "a phantom booking"
            if (
                visit.clinic.stands
                and visit.flow is Flow.OPEN
                and not self.is_taken(visit, "portal", visit.clinic)
            ):
                assert visit.portal == visit.clinic, "the clinic's appointment is not shown"


def run_interleaving(rng, table):
    world = World(rng, table)
    for _ in range(rng.randint(1, 12)):
        visit = rng.choice(world.visits)
        event = rng.random()
        if event < 0.5:
            world.act(visit, rng.choice(("portal", "clinic")))
        elif event < 0.6:
            visit.flow = rng.choice(list(Flow))
        else:
            world.step(visit, rng.choice((None, None, "request lost", "response lost")))
    world.come_to_rest()


def run_undisturbed_requests(rng, table):
    world = World(rng, table)
    del world.visits[1]
    (visit,) = world.visits
    for _ in range(3):
        request = world.act(visit, "portal")
        world.step(visit, rng.choice((None, "request lost", "response lost")))
        world.come_to_rest()
        assert request in (None, visit.clinic), "an undisturbed request is not granted"


def explore(table):
    for seed in range(RUNS):
        (run_interleaving if seed % 10 else run_undisturbed_requests)(Random(seed), table)


def test_invariants_hold_in_every_interleaving():
    explore(decide)


@pytest.mark.parametrize("action", [action for action in Action if action is not Action.NOTHING])
def test_every_row_is_needed(action):
    def without_row(*values, **facts):
        decided = decide(*values, **facts)
        return Action.NOTHING if decided is action else decided

    with pytest.raises(AssertionError):
        explore(without_row)
