"""Contract tests for every shipped system file, over real sockets.

The simulator provides Gosuslugi and EMIAS, and HAPI provides the FHIR server. `FhirEnd.unkept` lists the
guarantees that HAPI does not provide, and the affected tests assert its actual behavior.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial

import msgspec
import orjson
import pytest

from contract.fhir_end import KINDS, FhirEnd, fhir_end
from contract.system_ends import End, change, creation, read_all, running
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.features.acceptance.system_probe import FEW, SystemTrial
from medmost.mapping.load import load_mappings
from medmost.systems.adapter.definition.load import SHIPPED, shipped

AnyEnd = End | FhirEnd
ENDS: dict[str, Callable[[], AbstractAsyncContextManager[AnyEnd]]] = {
    "emias": partial(running, Side.EMIAS),
    "gosuslugi": partial(running, Side.GOSUSLUGI),
    "fhir-r4": fhir_end,
}
FOREIGN = [pytest.mark.slow, pytest.mark.timeout(900)]
"""The server takes minutes to start on a busy machine, and other tests may be using it."""


@pytest.fixture(
    params=[
        pytest.param(path.stem, marks=FOREIGN if path.stem == "fhir-r4" else ())
        for path in sorted(SHIPPED.glob("*.yaml"))
        if "\nextends:" not in path.read_text(encoding="utf-8")  # an overlay uses the same connector
    ]
)
async def end(request: pytest.FixtureRequest) -> AsyncIterator[AnyEnd]:
    async with ENDS[request.param]() as harness:
        yield harness


async def test_pagination_during_inserts_misses_nothing(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter(page_size=7)
    known, inserted = [ref for ref in await end.versions() if ref != policy.ref], 0
    latest_versions: dict[str, int] = {}
    cursor = None
    async for page in system.changes("policy", None):
        latest_versions |= {observation.ref: observation.version for observation in page.observations}
        cursor = page.cursor
        inserted += 1
        await end.person("POST", "policies", body=end.copy_of(policy, inserted))
        for ref in known[inserted * 3 : inserted * 3 + 2]:
            await end.person("DELETE", "policies", ref)
    assert cursor is not None
    await end.rests()  # changes in the second that a poll starts belong to the next poll
    later, _ = await read_all(system.changes("policy", cursor))
    expected = await end.versions()
    assert {ref: max(latest_versions.get(ref, -1), later.get(ref, -1)) for ref in expected} == expected


async def test_poll_resumes_from_stored_cursor(end: AnyEnd) -> None:
    if isinstance(end, FhirEnd):
        await end.spread_in_time()
    await end.rests()  # changes in the second that a poll starts belong to the next poll
    received: set[str] = set()
    cursor = None
    async for page in end.adapter(page_size=4).changes("policy", None):
        received |= {observation.ref for observation in page.observations}
        cursor = orjson.loads(orjson.dumps(page.cursor))
        if len(received) > 6:
            break
    rest, _ = await read_all(end.adapter(page_size=4).changes("policy", cursor))
    assert received | set(rest) >= set(await end.versions())
    assert not received <= set(rest)


async def test_idle_poll_makes_minimum_number_of_requests(end: AnyEnd) -> None:
    await end.has_every_kind()
    await end.rests()
    system = end.adapter(overlap=1)
    for kind in end.kinds:
        _, last = await read_all(system.changes(kind, None))
        before = await end.calls()
        await read_all(system.changes(kind, last.cursor))
        assert await end.calls() - before == end.quiet_calls + end.calls_for_parts.get(kind, 0)


async def test_next_poll_returns_changes(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter(overlap=1)
    await end.rests()
    _, last = await read_all(system.changes("policy", None))
    changed = await system.write(change(end, policy, 1234567))
    latest_versions, _ = await read_all(system.changes("policy", last.cursor))
    assert latest_versions == {policy.ref: changed.version}


async def test_every_kind_is_read_completely(end: AnyEnd) -> None:
    await end.has_every_kind()
    for kind in end.kinds:
        expected = await end.present(kind)
        few = len(expected) // 3 + 1
        latest_versions, _ = await read_all(end.adapter(page_size=few).everything(kind))
        assert latest_versions.keys() >= expected.keys()
        if kind not in end.versioned_by_time:
            assert latest_versions.items() >= expected.items()
        assert len(expected) > few


async def test_invalid_cursor_restarts_from_beginning(end: AnyEnd) -> None:
    await end.rests()
    for cursor in ({"after": "yesterday"}, {"since": 5}, {"from": "x"}, {"what": None}):
        latest_versions, _ = await read_all(end.adapter().changes("policy", cursor))
        assert latest_versions.items() >= (await end.versions()).items()


async def test_write_updates_current_version(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    updated = await system.write(change(end, policy, 7654321))
    again = await system.read("policy", policy.ref)
    assert updated == again
    assert (updated.ref, updated.version) == (policy.ref, policy.version + 1)
    assert updated.doc == end.with_phone(updated.doc, 7654321)
    others = policy.doc.keys() - end.changes_with_a_phone
    assert {name: updated.doc[name] for name in others} == {name: policy.doc[name] for name in others}
    assert await end.writes() == 1


async def test_write_to_outdated_version_is_stale(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    await system.write(change(end, policy, 1111111))
    with pytest.raises(Stale):
        await system.write(change(end, policy, 2222222, key="k2"))
    with pytest.raises(Stale):
        await system.delete("policy", policy.ref, policy.version, "k3")
    assert await end.writes() == 1


async def test_rejection_includes_system_code_and_reason(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    write = change(end, policy, 1)
    invalid_doc, field = end.spoilt(write.doc)
    with pytest.raises(Refused) as caught:
        await system.write(msgspec.structs.replace(write, doc=invalid_doc))
    assert caught.value.said in ("invalid_field", "SIM_INVALID_FIELD", "processing")
    assert field in caught.value.reason
    assert await end.writes() == 0


async def test_repeated_create_makes_one_record(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    first = await system.write(creation(end, policy, 500))
    second = await system.write(creation(end, policy, 500))
    assert first == second
    assert first.origin == "mm-500"
    assert await end.writes() == 1


async def test_duplicate_policy_number_is_rejected(end: AnyEnd) -> None:
    """If the system accepts it, medmost still avoids a duplicate by searching for the key first."""
    policy, system = await end.some_policy(), end.adapter()
    first = await system.write(creation(end, policy, 500))
    second = msgspec.structs.replace(creation(end, policy, 500, key="c2"), origin="mm-501")
    if "a second policy with the same number is refused" in end.unkept:
        twin = await system.write(second)
        assert twin.ref != first.ref
        assert await system.find("policy", natural=end.key_of(first.doc)) == [first, twin]
        return
    with pytest.raises(Refused) as caught:
        await system.write(second)
    assert caught.value.means == "duplicate"


async def test_key_reused_with_different_body_is_rejected(end: AnyEnd) -> None:
    """A system that accepts it must return the first record and create no other."""
    policy, system = await end.some_policy(), end.adapter()
    first = await system.write(creation(end, policy, 500))
    second = msgspec.structs.replace(creation(end, policy, 501), origin="mm-500")
    if "a key that comes again with another record is refused" in end.unkept:
        assert await system.write(second) == first
    else:
        with pytest.raises(Refused):
            await system.write(second)
    assert await end.writes() == 1


async def test_create_with_lost_response_is_found_by_origin(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    await end.loses_answer("POST")
    with pytest.raises(Transient) as caught:
        await system.write(creation(end, policy, 600))
    assert caught.value.arrived
    (found,) = await system.find("policy", origin="mm-600")
    assert found == await system.write(creation(end, policy, 600))
    assert await end.writes() == 1


async def test_update_with_lost_response_is_applied_once(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    await end.loses_answer("PUT")
    with pytest.raises(Transient) as caught:
        await system.write(change(end, policy, 3333333))
    assert caught.value.arrived
    assert await end.writes() == 1


async def test_unknown_ref_reads_as_none_and_cannot_be_deleted(end: AnyEnd) -> None:
    system = end.adapter()
    assert await system.read("policy", "no-such-id") is None
    with pytest.raises(Refused):
        await system.delete("policy", "no-such-id", 1, "k1")


async def test_deleted_record_leaves_a_tombstone(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    _, last = await read_all(system.changes("policy", None))
    created = await system.write(creation(end, policy, 700))
    gone = await system.delete("policy", created.ref, created.version, "d1")
    assert gone.gone
    assert gone.version == created.version + 1
    assert await system.read("policy", created.ref) == gone
    found = [observation.gone for observation in await system.find("policy", origin="mm-700")]
    assert found == ([] if "a deleted record is found by our mark" in end.unkept else [True])
    listed = [
        observation
        async for page in system.changes("policy", last.cursor)
        for observation in page.observations
    ]
    assert gone in listed


async def test_record_is_found_by_origin_and_key(end: AnyEnd) -> None:
    policy, system = await end.some_policy(), end.adapter()
    created = await system.write(creation(end, policy, 800))
    unknown = end.copy_of(policy, 801)
    assert await system.find("policy", origin="mm-800") == [created]
    assert await system.find("policy", natural=end.key_of(created.doc)) == [created]
    assert await system.find("policy", origin="mm-nobody") == []
    assert await system.find("policy", natural=end.key_of(unknown)) == []


async def test_system_passes_trial(end: AnyEnd) -> None:
    """Run the checks of `medmost system try --write`."""
    mappings = KINDS if isinstance(end, FhirEnd) else load_mappings()
    file = shipped("fhir-r4" if isinstance(end, FhirEnd) else end.side.value)
    small = end.adapter(page_size=FEW, overlap=1)
    trial = SystemTrial(end.adapter(), mappings["policy"], file=file, in_small_pages=small)
    await trial.whole()
    assert [(step.en, step.why) for step in trial.steps if not step.kept] == []
    assert len(trial.steps) == 18
