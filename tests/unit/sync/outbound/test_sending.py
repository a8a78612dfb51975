"""One request to a system: the calls that it makes and the result that it reports."""

from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from medmost.domain.errors import Fatal, Refused, Stale, Transient
from medmost.domain.record import Observation, Side
from medmost.domain.states import SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.sync.drift.schema_check import SchemaCheck
from medmost.sync.outbound.send import FATAL_RETRY_SECONDS, MatchType, OutboundRequest, Outcome, send
from medmost.sync.pairs.unit_of_work import set_correlation
from medmost.systems.contract import Accepted, Unready
from support.engine.scripted_system import (
    GONE,
    LEASE,
    OTHER_ORIGIN,
    OWN_ORIGIN,
    STARTED,
    ScriptedSystem,
    observed,
    request,
)

ERROR = ("MM-SYS-TEST", "проба", "a test")


async def send_request(
    system: ScriptedSystem, request: OutboundRequest, match_type: MatchType = "own", **more: Any
) -> Outcome:
    async def related(_request: OutboundRequest, existing: Observation) -> MatchType:
        return "unrelated" if existing.origin == OTHER_ORIGIN else match_type

    return await send(request, system, related, lambda: system.now, **more)  # type: ignore[arg-type]  # partial stub


@pytest.mark.parametrize(
    ("repeat", "purpose", "expected"),
    [(False, None, "sync"), (True, None, "retry"), (True, "interactive", "interactive")],
)
async def test_calls_are_attributed_to_their_purpose(repeat: bool, purpose: Any, expected: str) -> None:
    system = ScriptedSystem()
    await send_request(system, request("put", is_retry=repeat), purpose=purpose)
    assert system.purposes == {expected}


@pytest.mark.parametrize("op", ["create", "put", "delete"])
async def test_nothing_is_sent_after_lease_expires(op: str) -> None:
    system = ScriptedSystem()
    system.now = STARTED + LEASE
    assert ((await send_request(system, request(op))).result, system.calls) == (SendResult.LATE, [])


async def test_read_that_outlasts_lease_is_not_followed_by_write() -> None:
    """Another process may have claimed the delivery in the meantime."""
    system = ScriptedSystem(read=observed(doc={"a": 1}))
    system.each_takes = LEASE
    assert ((await send_request(system, request("create"))).result, system.calls) == (
        SendResult.LATE,
        ["find by key"],
    )
    system.now = STARTED
    system.calls = []
    schema = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # partial stub
    outcome = await send_request(system, request("put", base={"a": 1}), schema_check=schema)
    assert (outcome.result, system.calls) == (SendResult.LATE, ["read"])


# ---------------------------------------------------------------- creates
@pytest.mark.parametrize(
    ("more", "calls"),
    [
        ({}, ["find by key", "write"]),
        ({"unconfirmed": True}, ["find by mark", "find by key", "write"]),
        ({"unconfirmed": True, "origin": None}, ["find by key", "write"]),
        ({"natural_key": None}, ["write"]),
    ],
)
async def test_create_searches_first(more: dict[str, Any], calls: list[str]) -> None:
    """Search by origin ID only after an unconfirmed attempt, and only by the identifiers available."""
    system = ScriptedSystem()
    outcome = await send_request(system, request("create", **more))
    assert (outcome.result, outcome.observation, system.calls) == (SendResult.OK, observed(), calls)


async def test_read_back_only_request_does_not_write() -> None:
    system = ScriptedSystem()
    assert (await send_request(system, request("create", read_only=True))).result == SendResult.NOTHING
    assert system.calls == ["find by key"]


async def test_record_with_own_origin_id_is_adopted_and_others_are_skipped() -> None:
    system = ScriptedSystem(
        marked=[observed("theirs", origin=OTHER_ORIGIN), observed("own", origin=OWN_ORIGIN)]
    )
    outcome = await send_request(system, request("create", unconfirmed=True))
    assert (outcome.result, outcome.observation) == (SendResult.SEEN, observed("own", origin=OWN_ORIGIN))
    system = ScriptedSystem(marked=[observed("theirs", origin=OTHER_ORIGIN)])
    assert (await send_request(system, request("create", unconfirmed=True))).result == SendResult.OK


@pytest.mark.parametrize(
    ("key_matches", "match_type", "send_result"),
    [
        ([observed("free")], "own", SendResult.SEEN),
        ([observed("bound")], "duplicate", SendResult.DUPLICATE_KEY),
        ([observed("bound"), observed("other", origin=OTHER_ORIGIN)], "duplicate", SendResult.DUPLICATE_KEY),
        ([observed("other")], "unrelated", SendResult.OK),
        ([GONE], "own", SendResult.OK),
        ([GONE], "duplicate", SendResult.OK),
    ],
)
async def test_ownership_of_record_with_same_key_determines_result(
    key_matches: list[Observation], match_type: MatchType, send_result: SendResult
) -> None:
    system = ScriptedSystem(alike=key_matches)
    outcome = await send_request(system, request("create"), match_type)
    assert (outcome.result, outcome.observation is not None) == (
        send_result,
        send_result in (SendResult.SEEN, SendResult.OK),
    )
    assert ("write" in system.calls) is (send_result == SendResult.OK)


@pytest.mark.parametrize(
    ("origin", "send_result"), [(None, "ok"), (OWN_ORIGIN, "ok"), (OTHER_ORIGIN, "other")]
)
async def test_create_response_is_accepted_unless_origin_id_differs(
    origin: str | None, send_result: str
) -> None:
    assert (
        await send_request(ScriptedSystem(write=observed(origin=origin)), request("create"))
    ).result == send_result


# ---------------------------------------------------------------- a rejected create searches again
@pytest.mark.parametrize(
    ("existing", "send_result"),
    [
        ([observed(origin=OWN_ORIGIN)], SendResult.SEEN),
        ([], SendResult.REFUSED),
        (Transient(*ERROR), SendResult.WAIT),
        (Refused(*ERROR), SendResult.REFUSED),
        (Stale(*ERROR), SendResult.WAIT),
        (Fatal(*ERROR), SendResult.WAIT),
    ],
)
async def test_rejected_create_searches_for_own_copy(existing: Any, send_result: SendResult) -> None:
    error = Refused(*ERROR)
    system = ScriptedSystem(write=error, marked=existing)
    outcome = await send_request(system, request("create", natural_key=None))
    assert (outcome.result, system.calls) == (send_result, ["write", "find by mark"])
    if isinstance(existing, (Transient, Refused)):
        assert outcome.error is existing
    elif not existing:
        assert outcome.error is error


@pytest.mark.parametrize("op", ["put", "delete"])
async def test_rejected_update_does_not_search(op: str) -> None:
    system = ScriptedSystem(write=Refused(*ERROR), delete=Refused(*ERROR), marked=[observed()])
    assert ((await send_request(system, request(op))).result, system.calls) == (
        SendResult.REFUSED,
        ["write" if op == "put" else "delete"],
    )


# ---------------------------------------------------------------- updates
@pytest.mark.parametrize(("op", "call"), [("put", "write"), ("delete", "delete")])
async def test_update_or_delete_is_one_call(op: str, call: str) -> None:
    response = observed() if op == "put" else deleted()
    system = ScriptedSystem(**{call: response})
    outcome = await send_request(system, request(op))
    assert (outcome.result, outcome.observation, system.calls) == (SendResult.OK, response, [call])


def deleted() -> Observation:
    return Observation(side=Side.EMIAS, kind="policy", ref="r1", version=3, doc=None)


@pytest.mark.parametrize("op", ["put", "delete"])
@pytest.mark.parametrize("is_retry", [True, False], ids=["unanswered before", "newer there"])
async def test_possibly_applied_update_is_read_back_not_repeated(op: str, is_retry: bool) -> None:
    system = ScriptedSystem(write=Stale(*ERROR), delete=Stale(*ERROR), read=observed(version=5))
    outcome = await send_request(system, request(op, unconfirmed=is_retry))
    assert (outcome.result, outcome.observation) == (SendResult.SEEN, observed(version=5))
    assert system.calls == (["read"] if is_retry else ["write" if op == "put" else "delete", "read"])


@pytest.mark.parametrize("call", ["read", "write", "delete"])
async def test_response_for_another_record_is_discarded(call: str) -> None:
    system = ScriptedSystem(**{call: observed("another")})
    outcome = await send_request(
        system, request("delete" if call == "delete" else "put", unconfirmed=call == "read")
    )
    assert (outcome.result, outcome.observation) == (SendResult.OTHER, None)


async def test_missing_record_is_not_a_mix_up() -> None:
    outcome = await send_request(ScriptedSystem(read=None), request("put", unconfirmed=True))
    assert (outcome.result, outcome.observation) == (SendResult.SEEN, None)


@pytest.mark.parametrize(
    ("current", "send_result"),
    [
        (observed(doc={"a": 1}), SendResult.OK),
        (observed(doc={"b": 1}), SendResult.OUTDATED),
        (observed(doc={"b": 1}, version=3), SendResult.SEEN),
    ],
    ids=["as read", "renamed", "renamed and changed"],
)
async def test_document_with_outdated_schema_is_not_written(
    current: Observation, send_result: SendResult
) -> None:
    """rule: current-form"""
    system = ScriptedSystem(read=current)
    schema = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # partial stub
    outcome = await send_request(system, request("put", base={"a": 1}), schema_check=schema)
    assert (outcome.result, "write" in system.calls) == (send_result, send_result == SendResult.OK)


@pytest.mark.parametrize(
    ("base", "later", "is_read"),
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
async def test_recently_verified_schema_is_not_read_again(base: Any, later: float, is_read: bool) -> None:
    """A check does not count as recent after the clock is set back (rule: current-form)."""
    system = ScriptedSystem(read=observed(doc={"a": 1, "b": {"c": 1}, "e": [{"g": 1}]}))
    schema = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # partial stub
    await schema.read_if_unverified("policy", "r1", {"a": 1, "b": {"c": 1}})
    system.now += later
    system.calls.clear()
    await schema.read_if_unverified("policy", "r1", base)
    assert bool(system.calls) == is_read


@pytest.mark.parametrize(("with_form", "base"), [(False, {"a": 1}), (True, None)])
async def test_schema_is_not_checked_without_base_document(with_form: bool, base: Any) -> None:
    system = ScriptedSystem(read=observed(doc={"b": 1}))
    schema = SchemaCheck(system, lambda: system.now) if with_form else None  # type: ignore[arg-type]  # partial stub
    await send_request(system, request("put", base=base), schema_check=schema)
    assert system.calls == ["write"]


async def test_read_is_skipped_only_for_a_verified_schema_without_read_first() -> None:
    system = ScriptedSystem(read=observed())
    schema = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # partial stub
    for read_first, calls in ((False, ["read", "write"]), (False, ["write"]), (True, ["read", "write"])):
        system.calls.clear()
        await send_request(system, request("put", base={"a": 1}, read_first=read_first), schema_check=schema)
        assert system.calls == calls


# ---------------------------------------------------------------- restored systems
def modified(second: int, **changes: Any) -> Observation:
    """Return the expected version of the record, with this modification time."""
    return msgspec.structs.replace(observed(), stamp=datetime.fromtimestamp(second, UTC), **changes)


def has_other_patient(doc: Any) -> bool:
    return "other patient" in doc


@pytest.mark.parametrize(
    ("current", "more", "send_result"),
    [
        (modified(100), {}, SendResult.OK),
        (modified(100), {"names_other_patient": has_other_patient}, SendResult.OK),
        (
            modified(100, doc={"other patient": 1}),
            {"names_other_patient": has_other_patient},
            SendResult.SEEN,
        ),
        (modified(100, doc=None), {"names_other_patient": has_other_patient}, SendResult.OUTDATED),
        (modified(50), {}, SendResult.SEEN),
        (modified(200), {}, SendResult.SEEN),
        (modified(100, ref="another"), {}, SendResult.OTHER),
        (modified(200, version=1), {}, SendResult.SEEN),
        (modified(50, version=1), {"base": {"renamed": 1}}, SendResult.OK),  # a lagging replica
        (modified(200, version=3), {}, SendResult.OK),  # the system's version check decides
        (None, {}, SendResult.NOTHING),
        (None, {"op": "delete"}, SendResult.NOTHING),
    ],
)
async def test_record_that_reuses_the_expected_version_is_not_overwritten(
    current: Observation | None, more: dict[str, Any], send_result: SendResult
) -> None:
    """rule: restored-system"""
    system = ScriptedSystem(read=current, delete=deleted())
    schema = SchemaCheck(system, lambda: system.now)  # type: ignore[arg-type]  # partial stub
    outbound = request(**{"op": "put", "read_first": True, "modified_ms": 100_000} | more)
    outcome = await send_request(system, outbound, schema_check=schema)
    assert (outcome.result, system.calls[0], len(system.calls)) == (
        send_result,
        "read",
        1 + (send_result == SendResult.OK),
    )


# ---------------------------------------------------------------- deferred results and errors
async def test_deferred_response_is_reported() -> None:
    accepted = Accepted(patience=5.0)
    unready = Unready(WaitReason.SIGNATURE)
    outcome = await send_request(ScriptedSystem(write=accepted), request("put"))
    assert (outcome.result, outcome.accepted) == (SendResult.ACCEPTED, accepted)
    outcome = await send_request(ScriptedSystem(write=unready), request("put"))
    assert (outcome.result, outcome.unready) == (SendResult.UNREADY, unready)


async def test_temporary_failure_waits() -> None:
    """A write with a lost response may have been applied. A rejected login or stale create was not."""
    lost = Transient(*ERROR)
    assert (await send_request(ScriptedSystem(write=lost), request("put"))).error is lost
    for error in (Fatal(*ERROR), Stale(*ERROR)):
        outcome = await send_request(ScriptedSystem(write=error), request("create"))
        assert outcome.result == SendResult.WAIT
        assert isinstance(outcome.error, Transient)
        assert (outcome.error.retry_after, outcome.error.arrived) == (FATAL_RETRY_SECONDS, False)


# ---------------------------------------------------------------- correlation IDs in the journal
@pytest.mark.parametrize(
    ("went", "correlation", "journal_fields"),
    [
        ([], "own", {}),
        ([(1, ""), (None, "a")], "own", {}),
        ([(1, "a"), (2, "a"), (3, ""), (None, "b")], "a", {}),
        ([(1, "a"), (2, "b")], "", {"ways": {"1": "a", "2": "b"}}),
    ],
)
def test_unit_of_work_adopts_single_correlation_id(
    went: list[tuple[int | None, str]], correlation: str, journal_fields: dict[str, Any]
) -> None:
    work = SimpleNamespace(correlation="own", journal_fields={})
    set_correlation(work, went)  # type: ignore[arg-type]  # partial stub
    assert (work.correlation, work.journal_fields) == (correlation, journal_fields)
