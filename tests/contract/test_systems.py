"""Contract tests for every shipped system file, over real sockets.

The simulator provides Gosuslugi and EMIAS, and HAPI provides the FHIR server. `FhirHarness.unsupported` lists
the guarantees that HAPI does not provide, and the affected tests assert its actual behavior.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial

import msgspec
import orjson
import pytest

from contract.fhir_harness import KINDS, FhirHarness, open_fhir_harness
from contract.system_harness import SystemHarness, change, creation, read_all, running
from medmost.domain.errors import Refused, Stale, Transient
from medmost.domain.record import Side
from medmost.features.setup.connect.system_probe import PAGE_SIZE, SystemProbe
from medmost.mapping.load import load_mappings
from medmost.systems.adapter.definition.load import SHIPPED, shipped

pytestmark = pytest.mark.slow

AnyHarness = SystemHarness | FhirHarness
REMOTES: dict[str, Callable[[], AbstractAsyncContextManager[AnyHarness]]] = {
    "emias": partial(running, Side.EMIAS),
    "gosuslugi": partial(running, Side.GOSUSLUGI),
    "fhir-r4": open_fhir_harness,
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
async def remote(request: pytest.FixtureRequest) -> AsyncIterator[AnyHarness]:
    async with REMOTES[request.param]() as harness:
        yield harness


async def test_pagination_during_inserts_misses_nothing(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter(page_size=7)
    known = [ref for ref in await remote.versions() if ref != policy.ref]
    inserted = 0
    latest_versions: dict[str, int] = {}
    cursor = None
    async for page in system.changes("policy", None):
        latest_versions |= {observation.ref: observation.version for observation in page.observations}
        cursor = page.cursor
        inserted += 1
        await remote.person("POST", "policies", body=remote.copy_of(policy, inserted))
        for ref in known[inserted * 3 : inserted * 3 + 2]:
            await remote.person("DELETE", "policies", ref)
    assert cursor is not None
    await remote.wait_out_overlap()  # changes in the second that a poll starts belong to the next poll
    later, _ = await read_all(system.changes("policy", cursor))
    expected = await remote.versions()
    assert {ref: max(latest_versions.get(ref, -1), later.get(ref, -1)) for ref in expected} == expected


async def test_poll_resumes_from_stored_cursor(remote: AnyHarness) -> None:
    if isinstance(remote, FhirHarness):
        await remote.spread_in_time()
    await remote.wait_out_overlap()  # changes in the second that a poll starts belong to the next poll
    received: set[str] = set()
    # a shared server can have records of other tests
    cursor = None
    own = set(await remote.versions())
    async for page in remote.adapter(page_size=4).changes("policy", None):
        received |= {observation.ref for observation in page.observations} & own
        cursor = orjson.loads(orjson.dumps(page.cursor))
        if len(received) > 6:
            break
    remaining, _ = await read_all(remote.adapter(page_size=4).changes("policy", cursor))
    assert received | set(remaining) >= set(await remote.versions())
    assert not received <= set(remaining)


async def test_idle_poll_makes_minimum_number_of_requests(remote: AnyHarness) -> None:
    await remote.has_every_kind()
    await remote.wait_out_overlap()
    system = remote.adapter(overlap=1)
    for kind in remote.kinds:
        _, last = await read_all(system.changes(kind, None))
        before = await remote.calls()
        await read_all(system.changes(kind, last.cursor))
        assert await remote.calls() - before == remote.quiet_calls + remote.calls_for_parts.get(kind, 0)


async def test_next_poll_returns_changes(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter(overlap=1)
    await remote.wait_out_overlap()
    _, last = await read_all(system.changes("policy", None))
    changed = await system.write(change(remote, policy, 1234567))
    latest_versions, _ = await read_all(system.changes("policy", last.cursor))
    assert latest_versions == {policy.ref: changed.version}


async def test_every_kind_is_read_completely(remote: AnyHarness) -> None:
    await remote.has_every_kind()
    for kind in remote.kinds:
        expected = await remote.present(kind)
        page_size = len(expected) // 3 + 1
        latest_versions, _ = await read_all(remote.adapter(page_size=page_size).everything(kind))
        assert latest_versions.keys() >= expected.keys()
        if kind not in remote.versioned_by_time:
            assert latest_versions.items() >= expected.items()
        assert len(expected) > page_size


async def test_invalid_cursor_restarts_from_beginning(remote: AnyHarness) -> None:
    await remote.wait_out_overlap()
    for cursor in ({"after": "yesterday"}, {"since": 5}, {"from": "x"}, {"what": None}):
        latest_versions, _ = await read_all(remote.adapter().changes("policy", cursor))
        assert latest_versions.items() >= (await remote.versions()).items()


async def test_write_updates_current_version(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    updated = await system.write(change(remote, policy, 7654321))
    reread = await system.read("policy", policy.ref)
    assert updated == reread
    assert (updated.ref, updated.version) == (policy.ref, policy.version + 1)
    assert updated.doc == remote.with_phone(updated.doc, 7654321)
    others = policy.doc.keys() - remote.changes_with_a_phone
    assert {name: updated.doc[name] for name in others} == {name: policy.doc[name] for name in others}
    assert await remote.writes() == 1


async def test_write_to_outdated_version_is_stale(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await system.write(change(remote, policy, 1111111))
    with pytest.raises(Stale):
        await system.write(change(remote, policy, 2222222, key="k2"))
    with pytest.raises(Stale):
        await system.delete("policy", policy.ref, policy.version, "k3")
    assert await remote.writes() == 1


async def test_rejection_includes_system_code_and_reason(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    write = change(remote, policy, 1)
    invalid_doc, field = remote.invalid_document(write.doc)
    with pytest.raises(Refused) as caught:
        await system.write(msgspec.structs.replace(write, doc=invalid_doc))
    assert caught.value.said in ("invalid_field", "SIM_INVALID_FIELD", "processing")
    assert field in caught.value.reason
    assert await remote.writes() == 0


async def test_repeated_create_makes_one_record(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    first = await system.write(creation(remote, policy, 500))
    second = await system.write(creation(remote, policy, 500))
    assert first == second
    assert first.origin == "mm-500"
    assert await remote.writes() == 1


async def test_duplicate_policy_number_is_rejected(remote: AnyHarness) -> None:
    """If the system accepts it, medmost still avoids a duplicate by searching for the key first."""
    policy = await remote.some_policy()
    system = remote.adapter()
    first = await system.write(creation(remote, policy, 500))
    second = msgspec.structs.replace(creation(remote, policy, 500, key="c2"), origin="mm-501")
    if "a second policy with the same number is rejected" in remote.unsupported:
        duplicate = await system.write(second)
        assert duplicate.ref != first.ref
        assert await system.find("policy", natural=remote.key_of(first.doc)) == [first, duplicate]
        return
    with pytest.raises(Refused) as caught:
        await system.write(second)
    assert caught.value.means == "duplicate"


async def test_key_reused_with_different_body_is_rejected(remote: AnyHarness) -> None:
    """A system that accepts it must return the first record and create no other."""
    policy = await remote.some_policy()
    system = remote.adapter()
    first = await system.write(creation(remote, policy, 500))
    second = msgspec.structs.replace(creation(remote, policy, 501), origin="mm-500")
    if "a key that is reused for another record is rejected" in remote.unsupported:
        assert await system.write(second) == first
    else:
        with pytest.raises(Refused):
            await system.write(second)
    assert await remote.writes() == 1


async def test_create_with_lost_response_is_found_by_origin(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.drop_response("POST")
    with pytest.raises(Transient) as caught:
        await system.write(creation(remote, policy, 600))
    assert caught.value.arrived
    (match,) = await system.find("policy", origin="mm-600")
    assert match == await system.write(creation(remote, policy, 600))
    assert await remote.writes() == 1


async def test_update_with_lost_response_is_applied_once(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    await remote.drop_response("PUT")
    with pytest.raises(Transient) as caught:
        await system.write(change(remote, policy, 3333333))
    assert caught.value.arrived
    assert await remote.writes() == 1


async def test_unknown_ref_reads_as_none_and_cannot_be_deleted(remote: AnyHarness) -> None:
    system = remote.adapter()
    assert await system.read("policy", "no-such-id") is None
    with pytest.raises(Refused):
        await system.delete("policy", "no-such-id", 1, "k1")


async def test_deleted_record_leaves_a_tombstone(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    _, last = await read_all(system.changes("policy", None))
    created = await system.write(creation(remote, policy, 700))
    tombstone = await system.delete("policy", created.ref, created.version, "d1")
    assert tombstone.gone
    assert tombstone.version == created.version + 1
    assert await system.read("policy", created.ref) == tombstone
    deleted_flags = [observation.gone for observation in await system.find("policy", origin="mm-700")]
    assert deleted_flags == ([] if "a deleted record is found by our mark" in remote.unsupported else [True])
    listed = [
        observation
        async for page in system.changes("policy", last.cursor)
        for observation in page.observations
    ]
    assert tombstone in listed


async def test_record_is_found_by_origin_and_key(remote: AnyHarness) -> None:
    policy = await remote.some_policy()
    system = remote.adapter()
    created = await system.write(creation(remote, policy, 800))
    unknown = remote.copy_of(policy, 801)
    assert await system.find("policy", origin="mm-800") == [created]
    assert await system.find("policy", natural=remote.key_of(created.doc)) == [created]
    assert await system.find("policy", origin="mm-nobody") == []
    assert await system.find("policy", natural=remote.key_of(unknown)) == []


async def test_system_passes_trial(remote: AnyHarness) -> None:
    """Run the checks of `medmost system try --write`."""
    mappings = KINDS if isinstance(remote, FhirHarness) else load_mappings()
    file = shipped("fhir-r4" if isinstance(remote, FhirHarness) else remote.side.value)
    small = remote.adapter(page_size=PAGE_SIZE, overlap=1)
    trial = SystemProbe(remote.adapter(), mappings["policy"], file=file, in_small_pages=small)
    await trial.read_only()
    await trial.check_writes()
    assert [(step.en, step.why) for step in trial.steps if step.broken] == []
    assert len(trial.steps) == 18
