"""Compare the merge with an independent oracle: exhaustively for two fields, by sampling for three."""

import itertools
import os
import random
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from medmost.domain.kinds import Kind
from medmost.domain.merge import WHOLE_RECORD, MergeResult, merge
from medmost.domain.pair import Pair, PendingDecision
from medmost.domain.record import Problem, Sent, Side, SideState
from medmost.domain.states import Hold
from support import merge_cases as cases
from support import merge_oracle as oracle
from support.merge_oracle import EMIAS, GOSUSLUGI, UNSET, Spec
from support.pair_fields import pair_with

pytestmark = pytest.mark.slow

SAMPLES = int(
    os.environ.get("MEDMOST_MERGE_SAMPLES") or (1_000_000 if os.environ.get("MEDMOST_FULL") else 150_000)
)


STRIDE = 1 if os.environ.get("MEDMOST_FULL") else 7


@pytest.fixture
def bench(record_property: Callable[[str, object], None]) -> Iterator[cases.Bench]:
    bench = cases.Bench()
    yield bench
    record_property("merges equal to the oracle", bench.cases)


@pytest.fixture
def share(bench: cases.Bench) -> cases.Bench:
    """Run every case if MEDMOST_FULL=1, and every seventh case otherwise."""
    bench.every = STRIDE
    return bench


# ---------------------------------------------------------------- two fields, exhaustive
def test_two_fields_match_oracle_for_every_owner(bench: cases.Bench) -> None:
    plain = [*cases.REPLACED.values(), *cases.RULED, cases.ABSENT]
    for variant, other in itertools.combinations_with_replacement(plain, 2):
        second = cases.named(other, "g")
        bench.check_all(variant, second)
        if "person" in (variant.spec.owner, other.spec.owner):
            bench.check_all(variant, second, clinical=True)
            for source in (GOSUSLUGI, EMIAS):
                bench.check_all(variant, second, source=source)


def test_statuses_and_histories_match_oracle(share: cases.Bench) -> None:
    for variant in (cases.STATE, cases.HISTORY):
        for other in (*cases.REPLACED.values(), cases.HISTORY):
            share.check_all(variant, cases.named(other, "g"))
        for other in (cases.REPLACED["person"], cases.REPLACED["emias"]):
            share.check_all(variant, cases.named(other, "g"), clinical=True)
        for source in (GOSUSLUGI, EMIAS):
            share.check_all(variant, cases.named(cases.REPLACED["person"], "g"), source=source)
    share.check_all(cases.STATE, cases.named(cases.STATE, "g"))


def test_dependent_fields_match_oracle(share: cases.Bench) -> None:
    leaders = (cases.STATE, cases.REPLACED["emias"], cases.REPLACED["person"])
    for follower, leader in itertools.product(cases.FOLLOWERS, leaders):
        share.check_all(leader, follower)
    for leader in leaders:
        share.check_all(cases.FOLLOWERS[0], leader, clinical=True)
        share.check_all(cases.FOLLOWERS[0], leader, source=EMIAS)


def test_unconfirmed_writes_decisions_and_echoes_match_oracle(share: cases.Bench) -> None:
    """Combine every marker and state of one field with each typical state of another field."""
    other = cases.field_cases(cases.TYPICAL, "g", owner="person")
    for variant in (*cases.REPLACED.values(), *cases.RULED, cases.STATE, cases.HISTORY):
        for source in cases.SOURCES:
            share.check_all(cases.with_marks(variant), other, source=source)
        share.check_all(cases.with_marks(variant), other, clinical=True)
    leader = cases.field_cases(cases.TYPICAL, "f", owner="person")
    for follower in cases.FOLLOWERS:
        share.check_all(leader, cases.with_marks(follower))
        share.check_all(cases.with_marks(leader), follower)


# ---------------------------------------------------------------- three fields, sampled
def test_sampled_three_fields_match_oracle(bench: cases.Bench) -> None:
    rng = random.Random(2026)
    plain = [*cases.REPLACED.values(), *cases.RULED, cases.ABSENT, cases.STATE, cases.HISTORY]
    variants = [*plain, *(cases.with_marks(variant, 3) for variant in plain)]
    followers = [cases.named(variant, "h") for variant in cases.FOLLOWERS]
    while bench.cases < SAMPLES:
        first, second = (rng.choice(variants) for _ in range(2))
        third = rng.choice(followers) if rng.random() < 0.3 else cases.named(rng.choice(variants), "h")
        selected = (first, cases.named(second, "g"), third)
        later = rng.choice((GOSUSLUGI, EMIAS, None))
        source = rng.choice((None, None, GOSUSLUGI, EMIAS))
        clinical = rng.random() < 0.5
        each = [
            variant.select(rng.choices(range(len(variant.states)), k=200), later, source)
            for variant in selected
        ]
        bench.check(selected, zip(*each, strict=True), later, source, clinical)


# ---------------------------------------------------------------- records without a counterpart
NEVER_OR_GONE = ("never", "gone")
WRITES = (None, "put", "create", "delete")
BEFORE = (UNSET, "a", "b", None)


def sent(op: Any) -> Sent | None:
    return op and Sent(op=op, fields={"f": "a"}, source={}, doc={}, expected=1, ref="r", key="k", origin=None)


def lone_cases() -> Any:
    values = [(now, before) for now in ("a", None, "refused") for before in BEFORE]
    has_baseline = (True, False)
    return itertools.product(
        cases.SOURCES,
        ((GOSUSLUGI, EMIAS), (GOSUSLUGI,), (EMIAS,)),
        (GOSUSLUGI, EMIAS),
        NEVER_OR_GONE,
        WRITES,
        has_baseline,
        values,
        (("a", "a"), ("a", "b")),
        ({}, {"f": ("z", (GOSUSLUGI,))}, {"f": ("z", (EMIAS,))}),
        (None, GOSUSLUGI),
    )


def test_record_on_one_side_matches_oracle(record_property: Callable[[str, object], None]) -> None:
    count = 0
    kinds: dict[Any, Kind] = {}
    for source, creates, present_side, missing_presence, op, ever, (now, before), (
        g_now,
        g_before,
    ), wanted, only in lone_cases():
        key = (source, creates, only)
        if key not in kinds:
            specs = (Spec("f"), Spec("g", only=only))
            kinds[key] = Kind(
                name="thing",
                collection="things",
                title_ru="",
                title_en="",
                key=("f",),
                fields=tuple(map(cases.field, specs)),
                source=source and Side(source),
                creates=tuple(map(Side, creates)),
                on_rejection={"NO": {"f": "refused", "g": None}},
            )
        pair = Pair(
            id=1,
            kind="thing",
            pending_decisions={
                name: PendingDecision(value, list(map(Side, todo))) for name, (value, todo) in wanted.items()
            },
        )
        state = pair.side(Side(present_side))
        missing = pair.side(Side(present_side).other)
        state.presence = "here"
        state.current = {"f": now, "g": g_now}
        state.doc = {}
        state.baseline = {"g": g_before, **({} if before == UNSET else {"f": before})} if ever else None
        missing.presence = missing_presence
        missing.sent = sent(op)
        fields = [(Spec("f"), now, before), (Spec("g", only=only), g_now, g_before)]
        expected = oracle.merge_one_sided(
            oracle.OneSided(
                present_side,
                missing_presence == "gone",
                fields,
                ever,
                op is not None,
                creates,
                source,
                {"f": "refused"},
                wanted,
            )
        )
        merged = merge(pair, kinds[key])
        count += 1
        actual: list[Any] = [(plan.op, side.value, plan.fields) for side, plan in merged.writes.items()]
        actual += ["foreign"] * merged.foreign + ["edit/delete"] * (WHOLE_RECORD in merged.conflicts)
        assert (actual or ["nothing"]) == [expected], (
            key,
            present_side,
            missing_presence,
            op,
            ever,
            now,
            before,
            g_now,
            g_before,
            wanted,
        )
        if WHOLE_RECORD in merged.conflicts:
            assert merged.conflicts == {WHOLE_RECORD: (pair.gosuslugi.current, pair.emias.current)}
        assert (merged.finished, merged.in_sync, merged.decided) == (False, [], [])
        decided_for_source = missing_presence == "never" and wanted == {"f": ("z", (present_side,))}
        assert merged.superseded == (["f"] if decided_for_source and not (ever and now == before) else [])
    record_property("merges equal to the oracle", count)


def test_pair_is_closed_once_no_write_is_unconfirmed() -> None:
    kind = Kind(
        name="thing",
        collection="things",
        title_ru="",
        title_en="",
        key=("f",),
        fields=(cases.field(Spec("f")),),
    )
    for g, e, g_write, e_write in itertools.product(NEVER_OR_GONE, NEVER_OR_GONE, WRITES, WRITES):
        pair = Pair(
            id=1,
            kind="thing",
            gosuslugi=SideState(presence=g, sent=sent(g_write)),
            emias=SideState(presence=e, sent=sent(e_write)),
        )
        merged = merge(pair, kind)
        assert merged.finished is (g_write is e_write is None)
        assert merged == MergeResult(finished=merged.finished)


def test_blocked_pairs_are_not_merged() -> None:
    """Held, rejected, invalid and unread pairs are skipped regardless of their content."""
    kind = Kind(
        name="thing",
        collection="things",
        title_ru="",
        title_en="",
        key=("f",),
        fields=(cases.field(Spec("f")),),
    )
    problem = Problem("f", "format", "text")
    for g, e in itertools.product(("never", "here", "gone"), repeat=2):
        for blocker in ("hold", "rejection", "gosuslugi", "emias", "unread gosuslugi", "unread emias"):
            blocked = {"hold": {"holds": {Hold.DUPLICATE}}, "rejection": {"rejection": "why"}}
            pair = pair_with(id=1, kind="thing", **blocked.get(blocker, {}))
            for side, presence in ((Side.GOSUSLUGI, g), (Side.EMIAS, e)):
                state = pair.side(side)
                state.presence = presence
                state.current = {"f": side.value} if presence == "here" else None
                state.problems = (problem,) if blocker == side.value else ()
                if blocker == f"unread {side.value}":
                    state.presence = "here"
                    state.current = None
            merged = merge(pair, kind)
            assert merged == MergeResult()
