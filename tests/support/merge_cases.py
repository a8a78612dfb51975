"""All possible states of a field, and a harness that compares the merge with the oracle for each."""

import itertools
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from operator import attrgetter
from typing import Any, NamedTuple

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.merge import MergeResult, merge
from medmost.domain.pair import Pair, PendingDecision
from medmost.domain.record import BOTH, Sent, Side
from support import merge_oracle as oracle
from support.merge_oracle import EMIAS, GOSUSLUGI, UNSET, FieldCase, FieldResult, FieldState, Spec

NOON = datetime(2026, 11, 23, 12, tzinfo=UTC)
STAMPS = {
    GOSUSLUGI: (NOON + timedelta(seconds=3), NOON),
    EMIAS: (NOON, NOON + timedelta(seconds=3)),
    None: (NOON + timedelta(seconds=2), NOON),
}
ORDER = {
    state: tuple(to for at, to in sorted(oracle.FORWARD) if at == state) for state in ("booked", "arrived")
}
SOURCES = (None, GOSUSLUGI, EMIAS)
OWNERS = ("gosuslugi", "emias", "person", "latest")
NO_MARKS = FieldState(None, None)[4:]
DECISION_PARTS = attrgetter("field", "winner", "losing_value")


# Field states.
def patterns(length: int) -> Iterator[tuple[Any, ...]]:
    """Yield every pattern of equal, different and missing values of a length, up to renaming the values."""
    for blocks in itertools.product(range(length), repeat=length):
        if all(block <= max(blocks[:at], default=-1) + 1 for at, block in enumerate(blocks)):
            for none in range(-1, max(blocks) + 1):
                yield tuple(None if block == none else "abcd"[block] for block in blocks)


def plain_values() -> list[FieldState]:
    states = [FieldState(*four) for four in patterns(4)]
    states += [FieldState(g, e, baseline_g=s) for g, e, s in patterns(3)]
    states += [FieldState(g, e, baseline_e=s) for g, e, s in patterns(3)]
    return states + [FieldState(g, e) for g, e in patterns(2)]


def enumerated_values(values: Sequence[Any]) -> list[FieldState]:
    """Return all states over `values`. Each baseline is unset, equal to the current value, or different."""

    def before(now: Any) -> tuple[Any, ...]:
        return UNSET, now, next(other for other in values if other != now)

    return [
        FieldState(g, e, *pair)
        for g in values
        for e in values
        for pair in itertools.product(before(g), before(e))
    ]


def row(number: int, minute: int, origin: int | None = None, status: int = 6) -> dict[str, Any]:
    return {
        "id": str(number),
        "origin": str(origin) if origin else None,
        "status_id": status,
        "at": f"2026-11-23T10:{minute:02d}:07+03:00",
    }


FIRST = row(1, 1)
SECOND = row(2, 2, status=3)
COPY = row(9, 30, origin=1)
DUPLICATE = row(8, 2, status=3)
HISTORIES: list[Any] = [
    None,
    [],
    [FIRST],
    [SECOND],
    [FIRST, SECOND],
    [COPY, DUPLICATE],
    [DUPLICATE, row(3, 3)],
]


def marked(state: FieldState, chosen: Any) -> Iterator[FieldState]:
    """Yield variants of a state with pending writes, decisions, late writes and an uncertain baseline."""
    for sides in ((GOSUSLUGI,), (EMIAS,), (GOSUSLUGI, EMIAS)):
        yield state._replace(sent=sides)
        yield state._replace(wanted=chosen, todo=sides)
        yield state._replace(
            late_g=(state.g,) if GOSUSLUGI in sides else (), late_e=(state.e,) if EMIAS in sides else ()
        )
    yield state._replace(unsure=True)
    yield state._replace(late_g=("q",), late_e=("q",))


class FieldCases(NamedTuple):
    """A field definition, its possible states, and the expected results by later side and source."""

    spec: Spec
    states: Sequence[FieldState]
    results: dict[tuple[str | None, str | None], Sequence[FieldResult | None]]
    marks: bool = False

    def each(self, later: str | None, source: str | None) -> list[FieldCase]:
        """Return a case for each state."""
        return self.select(range(len(self.states)), later, source)

    def select(self, indexes: Iterable[int], later: str | None, source: str | None) -> list[FieldCase]:
        """Return the cases for the states with these indexes."""
        spec = self.spec
        states = self.states
        results = self.results[later, source]
        return [(spec.name, spec, states[index], results[index]) for index in indexes]


def field_cases(states: Sequence[FieldState], name: str = "f", **options: Any) -> FieldCases:
    """Compute the expected results. Those of a follower are None, because they depend on its leader."""
    spec = Spec(name, **options)
    is_follower = spec.style == "follows"
    results = {
        (later, source): [
            None if is_follower else oracle.merge_field(spec, state, later, source) for state in states
        ]
        for later in STAMPS
        for source in SOURCES
    }
    return FieldCases(spec, states, results, any(state[4:] != NO_MARKS for state in states))


def with_marks(cases: FieldCases, share: int = 1) -> FieldCases:
    """Return the cases with all variants from `marked`, for every `share`-th state."""
    options = {name: value for name, value in cases.spec._asdict().items() if name != "name"}
    chosen = [SECOND] if cases.spec.style == "grow" else "z"
    states = [variant for state in cases.states[::share] for variant in marked(state, chosen)]
    return field_cases(states, cases.spec.name, **options)


def named(cases: FieldCases, name: str) -> FieldCases:
    return cases._replace(spec=cases.spec._replace(name=name))


PLAIN = plain_values()
REPLACED = {owner: field_cases(PLAIN, owner=owner) for owner in OWNERS}
RULED = [field_cases(PLAIN, owner="person", source=side) for side in (GOSUSLUGI, EMIAS)]
ABSENT = field_cases([FieldState("a", None), FieldState("a", "b", "b", "b")], only=GOSUSLUGI)
STATE = field_cases(enumerated_values([*oracle.STATES, None]), style="forward")
HISTORY = field_cases(
    [
        FieldState(g, e, *baselines)
        for g in HISTORIES
        for e in HISTORIES
        for baselines in ((UNSET, UNSET), (g, e))
    ],
    style="grow",
)
FOLLOWERS = [field_cases(PLAIN, "g", style="follows", owner=owner, leader="f") for owner in OWNERS]
TYPICAL = [
    FieldState("a", "a", "a", "a"),
    FieldState("b", "a", "a", "a"),
    FieldState("a", "b", "a", "a"),
    FieldState("b", "c", "a", "a"),
    FieldState("a", "b", "a", "b"),
    FieldState("a", "b"),
]
"""In sync, changed in Gosuslugi, changed in EMIAS, changed in both, different but unchanged, first match."""


# The harness.
def field(spec: Spec) -> Field:
    source = spec.source and Side(spec.source)
    only = spec.only and Side(spec.only)
    return Field(
        name=spec.name,
        style=Style(spec.style),
        owner=Owner(spec.owner),
        leader=spec.leader,
        order=ORDER,
        source=source or None,
        only=only or None,
    )


def put(fields: dict[str, Any]) -> Sent:
    return Sent(op="put", fields=fields, source=fields, doc={}, expected=1, ref="r", key="k", origin=None)


class Bench:
    """A harness that reuses one pair for all cases, because creating a pair is slower than merging it.

    It checks one case in `every`. Use a prime, so that all combinations of two values still occur.
    """

    def __init__(self, every: int = 1) -> None:
        self.every = every
        self.pair = Pair(id=1, kind="thing")
        self.kinds: dict[Any, Kind] = {}
        self.cases = 0
        for side in BOTH:
            state = self.pair.side(side)
            state.ref = "r"
            state.version = 1
            state.presence = "here"
            state.doc = {}

    def kind(self, specs: tuple[Spec, ...], source: str | None, clinical: bool) -> Kind:
        key = (specs, source, clinical)
        if key not in self.kinds:
            self.kinds[key] = Kind(
                name="thing",
                collection="things",
                title_ru="",
                title_en="",
                key=("f",),
                clinical=clinical,
                source=Side(source) if source else None,
                fields=tuple(map(field, specs)),
            )
        return self.kinds[key]

    def check(
        self,
        sorts: Sequence[FieldCases],
        records: Iterable[Sequence[FieldCase]],
        later: str | None,
        source: str | None,
        clinical: bool,
    ) -> None:
        """Compare the merge with the oracle for each record, which has one case of each field in `sorts`."""
        kind = self.kind(tuple(cases.spec for cases in sorts), source, clinical)
        has_marks = any(cases.marks for cases in sorts)
        pair = self.pair
        g = self.pair.gosuslugi
        e = self.pair.emias
        g.stamp, e.stamp = STAMPS[later]
        self._mark(())
        for record in records:
            g.current, e.current, g.baseline, e.baseline = g_now, e_now, g_before, e_before = {}, {}, {}, {}
            for name, _, state, _ in record:
                g_now[name] = state.g
                e_now[name] = state.e
                if state.baseline_g is not UNSET:
                    g_before[name] = state.baseline_g
                if state.baseline_e is not UNSET:
                    e_before[name] = state.baseline_e
            if has_marks:
                self._mark(record)
            merged = merge(pair, kind)
            expected = oracle.merge_record(record, later, source, clinical)
            self.cases += 1
            if not matches(merged, expected):
                raise AssertionError(f"{record=} {later=} {source=} {clinical=}\n{merged}\n{expected}")

    def check_all(self, *sorts: FieldCases, source: str | None = None, clinical: bool = False) -> None:
        """Check all combinations of the fields' states. Timestamps vary only if the latest value wins."""
        by_stamp = source is None and any(cases.spec.owner == "latest" for cases in sorts)
        for later in STAMPS if by_stamp else (None,):
            records = itertools.product(*(cases.each(later, source) for cases in sorts))
            self.check(sorts, itertools.islice(records, 0, None, self.every), later, source, clinical)

    def _mark(self, record: Sequence[FieldCase]) -> None:
        pair = self.pair
        g = self.pair.gosuslugi
        e = self.pair.emias
        pair.review_fields = []
        pair.pending_decisions = {}
        g.late_values = {}
        e.late_values = {}
        sent: dict[str, dict[str, Any]] = {GOSUSLUGI: {}, EMIAS: {}}
        for name, _, state, _ in record:
            if state.unsure:
                pair.review_fields.append(name)
            if state.todo:
                pair.pending_decisions[name] = PendingDecision(state.wanted, list(map(Side, state.todo)))
            for side in state.sent:
                sent[side][name] = state.g
            if state.late_g:
                g.late_values[name] = list(state.late_g)
            if state.late_e:
                e.late_values[name] = list(state.late_e)
        g.sent = put(sent[GOSUSLUGI]) if sent[GOSUSLUGI] else None
        e.sent = put(sent[EMIAS]) if sent[EMIAS] else None


def matches(merged: MergeResult, expected: oracle.Outcome) -> bool:
    """Return whether the result of a merge equals the oracle's, ignoring the order of the fields in sync."""
    puts, conflicts, decided, in_sync, void = expected
    for side, plan in merged.writes.items():
        if plan.op != "put" or plan.fields != puts.get(side):
            return False
    return (
        len(merged.writes) == len(puts)
        and merged.conflicts == conflicts
        and list(map(DECISION_PARTS, merged.decided)) == decided
        and (merged.superseded, merged.foreign, merged.finished) == (void, False, False)
        and (merged.in_sync == in_sync or sorted(merged.in_sync) == sorted(in_sync))
    )
