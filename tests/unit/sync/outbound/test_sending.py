"""One request to a system: which calls it makes, and what it says came of them."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from medmost.domain.errors import Fatal, MedmostError, Refused, Stale, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.states import SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.sync.outbound.schema_check import SchemaCheck
from medmost.sync.outbound.send import FATAL_RETRY_SECONDS, MatchType, Outcome, Request, send
from medmost.sync.pairs.unit_of_work import set_correlation
from medmost.systems.contract import Accepted, Unready
from medmost.systems.http.limits import PURPOSE

ERROR = ("MM-SYS-TEST", "проба", "a test")
OURS, THEIRS = "our mark", "another mark"
BEGAN, LEASE = 1_000.0, 60.0
"""When each test begins, and the seconds for which its request may be sent."""


def seen(ref: str = "r1", *, doc: Any = None, origin: str | None = None, version: int = 2) -> Observation:
    return Observation(
        side=Side.EMIAS, kind="policy", ref=ref, version=version, doc=doc or {"a": 1}, origin=origin
    )


GONE = Observation(side=Side.EMIAS, kind="policy", ref="old", version=2, doc=None)


class Scripted:
    """A system whose answers are given beforehand: a value, an error, or a list of them in turn."""

    side = Side.EMIAS

    def __init__(self, **answers: Any) -> None:
        self.answers = answers
        self.calls: list[str] = []
        self.purposes: set[str] = set()
        self.now = BEGAN
        self.each_takes = 0.0

    async def find(self, _kind: str, *, origin: str | None = None, natural: Any = None) -> Any:
        return self._answer("find by mark" if origin else "find by key", "marked" if origin else "alike", [])

    async def read(self, _kind: str, _ref: str) -> Any:
        return self._answer("read", "read", None)

    async def write(self, _write: Any) -> Any:
        return self._answer("write", "write", seen())

    async def delete(self, *_call: Any) -> Any:
        return self._answer("delete", "delete", GONE)

    def _answer(self, call: str, name: str, usual: Any) -> Any:
        self.calls.append(call)
        self.purposes.add(PURPOSE.get())
        self.now += self.each_takes
        answer = self.answers.get(name, usual)
        if name in {"read", "write", "delete"} and isinstance(answer, list):
            answer = answer.pop(0)
        if isinstance(answer, MedmostError):
            raise answer
        return answer


def request(op: str, **more: Any) -> Request:
    usual: dict[str, Any] = {
        "pair": 1, "side": Side.EMIAS, "kind": "policy", "token": 1, "lease_until": BEGAN + LEASE, "op": op,
        "ref": None if op == "create" else "r1", "doc": {"a": 2}, "base": None, "expected": 2, "key": "k",
        "origin": OURS, "natural": {"number": 1} if op == "create" else None, "again": False,
        "only_look": False, "repeat": False, "ended": False, "correlation": "", "first_at": 0.0,
    }  # fmt: skip
    return Request(**usual | more)


async def sent(system: Scripted, flight: Request, whose: MatchType = "ours", **more: Any) -> Outcome:
    async def related(_flight: Request, found: Observation) -> MatchType:
        return "stranger" if found.origin == THEIRS else whose

    return await send(flight, system, related, lambda: system.now, **more)  # type: ignore[arg-type]  # no lists


@pytest.mark.parametrize(
    ("repeat", "purpose", "expected"),
    [(False, None, "sync"), (True, None, "retry"), (True, "interactive", "interactive")],
)
async def test_calls_count_for_what_they_are_made_for(repeat: bool, purpose: Any, expected: str) -> None:
    system = Scripted()
    await sent(system, request("put", repeat=repeat), purpose=purpose)
    assert system.purposes == {expected}


@pytest.mark.parametrize("op", ["create", "put", "delete"])
async def test_nothing_leaves_after_its_lease(op: str) -> None:
    system = Scripted()
    system.now = BEGAN + LEASE
    assert ((await sent(system, request(op))).what, system.calls) == (SendResult.LATE, [])


async def test_a_look_that_outlasts_the_lease_is_followed_by_no_write() -> None:
    """Another process may have taken over meanwhile."""
    system = Scripted(read=seen(doc={"a": 1}))
    system.each_takes = LEASE
    assert ((await sent(system, request("create"))).what, system.calls) == (SendResult.LATE, ["find by key"])
    system.now, system.calls = BEGAN, []
    form = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # it only reads
    outcome = await sent(system, request("put", base={"a": 1}), schema_check=form)
    assert (outcome.what, system.calls) == (SendResult.LATE, ["read"])


# ---------------------------------------------------------------- creates
@pytest.mark.parametrize(
    ("more", "calls"),
    [
        ({}, ["find by key", "write"]),
        ({"again": True}, ["find by mark", "find by key", "write"]),
        ({"again": True, "origin": None}, ["find by key", "write"]),
        ({"natural": None}, ["write"]),
    ],
)
async def test_a_create_looks_first(more: dict[str, Any], calls: list[str]) -> None:
    """By our mark only after a try without an answer, and by what there is to look with."""
    system = Scripted()
    outcome = await sent(system, request("create", **more))
    assert (outcome.what, outcome.seen, system.calls) == (SendResult.OK, seen(), calls)


async def test_where_nothing_may_be_sent_any_more_only_the_look_is_made() -> None:
    system = Scripted()
    assert (await sent(system, request("create", only_look=True))).what == SendResult.NOTHING
    assert system.calls == ["find by key"]


async def test_a_record_with_our_mark_is_taken_and_that_of_another_passed_over() -> None:
    system = Scripted(marked=[seen("theirs", origin=THEIRS), seen("ours", origin=OURS)])
    outcome = await sent(system, request("create", again=True))
    assert (outcome.what, outcome.seen) == (SendResult.SEEN, seen("ours", origin=OURS))
    system = Scripted(marked=[seen("theirs", origin=THEIRS)])
    assert (await sent(system, request("create", again=True))).what == SendResult.OK


@pytest.mark.parametrize(
    ("alike", "whose", "what"),
    [
        ([seen("free")], "ours", SendResult.SEEN),
        ([seen("bound")], "twin", SendResult.TWIN),
        ([seen("bound"), seen("other", origin=THEIRS)], "twin", SendResult.TWIN),
        ([seen("other")], "stranger", SendResult.OK),
        ([GONE], "ours", SendResult.OK),
        ([GONE], "twin", SendResult.OK),
    ],
)
async def test_a_record_with_the_same_key_decides_by_whose_it_is(
    alike: list[Observation], whose: MatchType, what: SendResult
) -> None:
    system = Scripted(alike=alike)
    outcome = await sent(system, request("create"), whose)
    assert (outcome.what, outcome.seen is not None) == (what, what in (SendResult.SEEN, SendResult.OK))
    assert ("write" in system.calls) is (what == SendResult.OK)


@pytest.mark.parametrize(("origin", "what"), [(None, "ok"), (OURS, "ok"), (THEIRS, "other")])
async def test_the_answer_to_a_create_is_ours_unless_it_bears_another_mark(
    origin: str | None, what: str
) -> None:
    assert (await sent(Scripted(write=seen(origin=origin)), request("create"))).what == what


# ---------------------------------------------------------------- a refused create looks once more
@pytest.mark.parametrize(
    ("found", "what"),
    [
        ([seen(origin=OURS)], SendResult.SEEN),
        ([], SendResult.REFUSED),
        (Transient(*ERROR), SendResult.WAIT),
        (Refused(*ERROR), SendResult.REFUSED),
        (Stale(*ERROR), SendResult.WAIT),
        (Fatal(*ERROR), SendResult.WAIT),
    ],
)
async def test_a_refused_create_may_have_met_our_own_copy(found: Any, what: SendResult) -> None:
    refused = Refused(*ERROR)
    system = Scripted(write=refused, marked=found)
    outcome = await sent(system, request("create", natural=None))
    assert (outcome.what, system.calls) == (what, ["write", "find by mark"])
    if isinstance(found, (Transient, Refused)):
        assert outcome.error is found
    elif not found:
        assert outcome.error is refused


@pytest.mark.parametrize("op", ["put", "delete"])
async def test_a_refused_change_looks_for_nothing(op: str) -> None:
    system = Scripted(write=Refused(*ERROR), delete=Refused(*ERROR), marked=[seen()])
    assert ((await sent(system, request(op))).what, system.calls) == (
        SendResult.REFUSED,
        ["write" if op == "put" else "delete"],
    )


# ---------------------------------------------------------------- changes
@pytest.mark.parametrize(("op", "call"), [("put", "write"), ("delete", "delete")])
async def test_a_change_is_one_call(op: str, call: str) -> None:
    answer = seen() if op == "put" else deleted()
    system = Scripted(**{call: answer})
    outcome = await sent(system, request(op))
    assert (outcome.what, outcome.seen, system.calls) == (SendResult.OK, answer, [call])


def deleted() -> Observation:
    return Observation(side=Side.EMIAS, kind="policy", ref="r1", version=3, doc=None)


@pytest.mark.parametrize("op", ["put", "delete"])
@pytest.mark.parametrize("again", [True, False], ids=["unanswered before", "newer there"])
async def test_a_change_that_may_have_arrived_is_read_and_not_repeated(op: str, again: bool) -> None:
    system = Scripted(write=Stale(*ERROR), delete=Stale(*ERROR), read=seen(version=5))
    outcome = await sent(system, request(op, again=again))
    assert (outcome.what, outcome.seen) == (SendResult.SEEN, seen(version=5))
    assert system.calls == (["read"] if again else ["write" if op == "put" else "delete", "read"])


@pytest.mark.parametrize("call", ["read", "write", "delete"])
async def test_an_answer_about_another_record_is_not_taken(call: str) -> None:
    system = Scripted(**{call: seen("another")})
    outcome = await sent(system, request("delete" if call == "delete" else "put", again=call == "read"))
    assert (outcome.what, outcome.seen) == (SendResult.OTHER, None)


async def test_a_record_that_its_system_does_not_know_is_no_other_one() -> None:
    outcome = await sent(Scripted(read=None), request("put", again=True))
    assert (outcome.what, outcome.seen) == (SendResult.SEEN, None)


@pytest.mark.parametrize(
    ("shown", "what"),
    [
        (seen(doc={"a": 1}), SendResult.OK),
        (seen(doc={"b": 1}), SendResult.OUTDATED),
        (seen(doc={"b": 1}, version=3), SendResult.SEEN),
    ],
    ids=["as read", "renamed", "renamed and changed"],
)
async def test_a_document_in_a_form_given_up_is_not_written(shown: Observation, what: SendResult) -> None:
    """rule: current-form"""
    system = Scripted(read=shown)
    form = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # it only reads
    outcome = await sent(system, request("put", base={"a": 1}), schema_check=form)
    assert (outcome.what, "write" in system.calls) == (what, what == SendResult.OK)


@pytest.mark.parametrize(
    ("base", "later", "asks"),
    [
        ({"a": 1, "b": {"c": 1}}, 1.0, False),
        ({"a": 1, "b": {"c": 1}, "d": None}, 1.0, False),
        ({"a": 1}, 1.0, False),
        ({"a": 1, "b": {"d": 1}}, 1.0, True),
        ({"a": 1, "b": {"c": "1"}}, 1.0, True),
        ({"a": 1, "e": [{"f": 1}]}, 1.0, True),
        ({"a": 1, "b": {"c": 1}}, 5.0, True),
        ({"a": 1, "b": {"c": 1}}, -1.0, True),
    ],
)
async def test_what_was_shown_just_now_is_not_asked_again(base: Any, later: float, asks: bool) -> None:
    """rule: current-form. A clock that was set back shows nothing."""
    system = Scripted(read=seen(doc={"a": 1, "b": {"c": 1}, "e": [{"g": 1}]}))
    form = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # it only reads
    await form.read_if_unverified("policy", "r1", {"a": 1, "b": {"c": 1}})
    system.now += later
    system.calls.clear()
    await form.read_if_unverified("policy", "r1", base)
    assert bool(system.calls) == asks


@pytest.mark.parametrize(("with_form", "base"), [(False, {"a": 1}), (True, None)])
async def test_without_a_document_to_compare_nothing_is_read_first(with_form: bool, base: Any) -> None:
    system = Scripted(read=seen(doc={"b": 1}))
    form = SchemaCheck(system, lambda: system.now) if with_form else None  # type: ignore[arg-type]  # it only reads
    await sent(system, request("put", base=base), schema_check=form)
    assert system.calls == ["write"]


# ---------------------------------------------------------------- what systems say
async def test_an_answer_that_comes_later_is_waited_for() -> None:
    accepted, unready = Accepted(patience=5.0), Unready(WaitReason.SIGNATURE)
    outcome = await sent(Scripted(write=accepted), request("put"))
    assert (outcome.what, outcome.accepted) == (SendResult.ACCEPTED, accepted)
    outcome = await sent(Scripted(write=unready), request("put"))
    assert (outcome.what, outcome.unready) == (SendResult.UNREADY, unready)


async def test_what_passes_by_itself_waits() -> None:
    """A lost answer may have arrived; a refused login and a stale create have not."""
    lost = Transient(*ERROR)
    assert (await sent(Scripted(write=lost), request("put"))).error is lost
    for error in (Fatal(*ERROR), Stale(*ERROR)):
        outcome = await sent(Scripted(write=error), request("create"))
        assert outcome.what == SendResult.WAIT
        assert isinstance(outcome.error, Transient)
        assert (outcome.error.retry_after, outcome.error.arrived) == (FATAL_RETRY_SECONDS, False)


# ---------------------------------------------------------------- by what the journal follows a record
@pytest.mark.parametrize(
    ("went", "correlation", "noted"),
    [
        ([], "own", {}),
        ([(1, ""), (None, "a")], "own", {}),
        ([(1, "a"), (2, "a"), (3, ""), (None, "b")], "a", {}),
        ([(1, "a"), (2, "b")], "", {"ways": {"1": "a", "2": "b"}}),
    ],
)
def test_work_goes_on_with_the_one_correlation_that_it_has(
    went: list[tuple[int | None, str]], correlation: str, noted: dict[str, Any]
) -> None:
    work = SimpleNamespace(correlation="own", journal_fields={})
    set_correlation(work, went)  # type: ignore[arg-type]  # all that it touches
    assert (work.correlation, work.journal_fields) == (correlation, noted)
