"""ФЕРЗЛ checks of linked policies trigger rereads and notifications, but never block synchronization."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.patients.insurance import RegisteredPerson, RegisterFinding, compare_policy
from medmost.domain.record import BOTH, Side
from medmost.features.federal.insurance import checker as checker_module
from medmost.features.federal.insurance import schedule
from medmost.features.federal.insurance.checker import IDLE_POLL_SECONDS, PolicyChecker
from medmost.features.federal.insurance.client import DeferredResponse
from medmost.features.federal.insurance.results import NOTIFY_AFTER_SECONDS, apply_response
from medmost.store import erasure
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import DAY, PolicyCheck
from medmost.store.filters import RecordFilter
from medmost.store.history import channel_successes, journal
from medmost.store.history import events as event_log
from medmost.store.records.consents import links
from medmost.store.records.consents.links import patient_index
from medmost.sync.rereads.patient_links import close_link
from support.databases import FreshDatabase
from support.fakes.ferzl import Register, person
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env
from support.stored_links import all_links

pytestmark = pytest.mark.slow

ANNA = "7756410834123459"
BORIS = "7752410895000045"
NEW = "7756410834100001"
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
CHECK_INTERVAL = 30 * DAY
DOWN = Transient("MM-FERZL-DOWN", "ФЕРЗЛ: не отвечает", "ФЕРЗЛ: gives no answer")


def record(kind: str, side: Side, **changes: Any) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in mappings()[kind].rule.fields}
    return mappings()[kind].write(side, example | changes, None)


@dataclass
class InsuredClinic:
    """A test application with a fake registry and a manual clock."""

    backend: MemoryEnv
    register: Register
    checker: PolicyChecker
    clock: ManualClock

    def policy(self, number: str, **changes: Any) -> str:
        return self.backend.emias.put("policy", record("policy", Side.EMIAS, policy_number=number, **changes))

    async def run_checks(self, days: float = 0.0) -> list[str]:
        """Advance the clock by `days`, run the due checks and return the policy numbers that were queried."""
        self.clock.at += days * DAY + IDLE_POLL_SECONDS
        before = len(self.register.requests)
        while await self.checker.run_next_query():
            continue
        await self.backend.synchronize()
        return [number for number, _ in self.register.requests[before:]]

    async def check(self) -> PolicyCheck:
        """Return the check status of the only linked patient."""
        query = "SELECT pair FROM policy_check"
        ((pair,),) = await self.backend.database.read(lambda tx: tx.execute(query).fetchall())
        return (await self.backend.database.read(lambda tx: policy_checks.of_pairs(tx, [pair])))[pair]

    async def notification_count(self) -> int:
        """Return the number of operator notifications about differences."""
        events = await self.backend.database.read(lambda tx: event_log.events_after(tx, 0))
        return sum(event[2] == "insurance" for event in events)


@asynccontextmanager
async def clinic(directory: Path, *linked: str, **options: Any) -> AsyncIterator[InsuredClinic]:
    """Yield a clinic in which Anna and Boris have policies in EMIAS. The policies in `linked` are linked."""
    clock = ManualClock()
    register = Register()
    async with memory_env(directory, clock=clock, uses_ferzl=True, **options) as env:
        checker = PolicyChecker(
            env.context,
            env.database,
            env.engine.pollers[Side.EMIAS],
            register,
            every=CHECK_INTERVAL,
            per_minute=60,
        )
        test_clinic = InsuredClinic(env, register, checker, clock)
        test_clinic.policy(ANNA)
        test_clinic.policy(BORIS, first_name="Борис", snils="08765430300", birth_date="1990-07-01")
        await env.synchronize()
        await env.link(*linked)
        for number in (ANNA, BORIS):
            register.responses[number] = person((number, True), clinics=(CLINIC,))
        yield test_clinic


# ---------------------------------------------------------------- scheduling
async def test_only_linked_patients_are_checked_and_at_most_once_a_day(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        assert await env.run_checks() == [ANNA]
        assert await env.backend.database.read(lambda tx: channel_successes.last(tx, "ferzl"))
        assert await env.run_checks(0.9) == []
        assert await env.run_checks(20) == []
        assert await env.run_checks(10) == [ANNA]
        await env.backend.link(BORIS)
        assert await env.run_checks() == [BORIS]


async def test_policy_that_arrives_after_its_link_is_checked_without_a_day_of_delay(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        await env.backend.link(NEW)
        assert await env.run_checks() == []
        env.policy(NEW, first_name="Вера", snils="12345678964", birth_date="1970-03-02")
        await env.backend.synchronize()
        assert await env.run_checks(0.01) == [NEW]


async def test_checks_of_existing_links_are_spread_over_the_period(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA, BORIS) as env:
        env.clock.at += 10 * DAY
        days = {number: day for day in range(31) for number in await env.run_checks(1 if day else 0)}
        assert days.keys() == {ANNA, BORIS}
        assert len(env.register.requests) == 2


async def test_patient_is_not_checked_after_the_link_ends(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        await env.backend.database.write(lambda tx: close_link(tx, env.backend.context, 1, "anna"))
        assert await env.run_checks(40) == []
        count = "SELECT COUNT(*) FROM policy_check"
        assert await env.backend.database.read(lambda tx: tx.execute(count).fetchone()[0]) == 0


@pytest.mark.parametrize(
    ("changes", "expected_queries"),
    [
        ({"status": "CLOSED"}, [ANNA]),
        ({"attachment": {"lpuOid": "1.2.643.9"}}, [ANNA]),
        ({"phone": None}, []),
    ],
)
async def test_changed_policy_is_checked_early(
    tmp_path: Path, changes: dict[str, Any], expected_queries: list[str]
) -> None:
    async with clinic(tmp_path, ANNA) as env:
        await env.run_checks()
        env.backend.emias.edit("policy", env.backend.emias.refs("policy")[0], **changes)
        await env.backend.synchronize()
        assert await env.run_checks(0.5) == []
        assert await env.run_checks(0.6) == expected_queries


async def test_identity_conflict_is_checked_early(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        await env.run_checks()
        env.clock.at += 60
        gosuslugi_ref = env.backend.gosuslugi.refs("policy")[0]
        env.backend.gosuslugi.edit("policy", gosuslugi_ref, Имя="Алина")
        env.backend.emias.edit("policy", env.backend.emias.refs("policy")[0], firstName="Полина")
        await env.backend.synchronize()
        assert (await env.backend.states("policy")).get("conflict") == 1
        assert await env.run_checks(1) == [ANNA]


@pytest.mark.parametrize("change", ["status", "conflict"])
@pytest.mark.parametrize("found_by", ["engine", "sweep"])
@pytest.mark.parametrize("backend", ["sqlite", pytest.param("postgresql", marks=pytest.mark.slow)])
async def test_engine_and_sweep_each_find_a_change(tmp_path, monkeypatch, request, backend, found_by, change):
    database = None
    if backend == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()
    if found_by == "engine":
        monkeypatch.setattr(checker_module, "SWEEP_PAGES", 0)
    async with clinic(tmp_path, ANNA, database=database) as env:
        assert await env.run_checks() == [ANNA]
        if found_by == "sweep":
            monkeypatch.setattr("medmost.sync.commit.expedite_checks", lambda *_: None)
        env.clock.at += 60
        emias = env.backend.emias
        if change == "conflict":
            env.backend.gosuslugi.edit("policy", env.backend.gosuslugi.refs("policy")[0], Имя="Алина")
            emias.edit("policy", emias.refs("policy")[0], firstName="Полина")
        else:
            emias.edit("policy", emias.refs("policy")[0], status="CLOSED")
        await env.backend.synchronize()
        assert await env.run_checks(1) == [ANNA]
        assert await env.run_checks(1) == []


async def test_policy_that_changes_during_its_query_is_checked_again(tmp_path, monkeypatch):
    monkeypatch.setattr(checker_module, "SWEEP_PAGES", 0)
    async with clinic(tmp_path, ANNA) as env:
        query_policy = env.register.query_policy
        emias = env.backend.emias

        async def change_and_respond(number, request):
            env.register.query_policy = query_policy
            emias.edit("policy", emias.refs("policy")[0], status="CLOSED")
            await env.backend.synchronize()
            return await query_policy(number, request)

        env.register.query_policy = change_and_respond
        assert await env.run_checks() + await env.run_checks(1) == [ANNA, ANNA]


async def test_sweep_continues_in_pages_and_finds_a_link_without_a_check(tmp_path, monkeypatch):
    async with clinic(tmp_path, ANNA, BORIS, NEW) as env:
        await env.run_checks()
        database = env.backend.database
        await database.write(lambda tx: tx.execute("DELETE FROM policy_check WHERE link = 2").rowcount)
        monkeypatch.setattr(schedule, "SCHEDULE_BATCH_SIZE", 1)
        monkeypatch.setattr(checker_module, "SWEEP_PAGES", 1)
        for days, found in ((1, 0), (0, 1)):
            await env.run_checks(days)
            assert len(await database.read(lambda tx: policy_checks.of_link_range(tx, 2, 2))) == found


async def test_link_after_an_erasure_is_checked_without_a_sweep(tmp_path, monkeypatch):
    monkeypatch.setattr(checker_module, "SWEEP_PAGES", 0)
    monkeypatch.setattr(schedule, "MAX_POSTPONED_CHECKS", 1)
    async with clinic(tmp_path, NEW, ANNA) as env:  # the first link has no policy
        assert await env.run_checks() == [ANNA]
        patient = patient_index(env.backend.context.cipher, ANNA)
        await env.backend.database.write(lambda tx: erasure.delete_rows(tx, [patient]))
        await env.backend.link(BORIS)  # SQLite can reuse the ID of the erased link
        assert await env.run_checks() == [BORIS]


async def test_rejection_of_the_patient_triggers_an_early_check(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        await env.run_checks()
        patient = patient_index(env.backend.context.cipher, ANNA)
        await env.backend.database.write(lambda tx: policy_checks.expedite_patient(tx, patient))
        assert await env.run_checks(1) == [ANNA]


async def test_temporary_certificate_is_not_checked(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.policy("012345678", snils=None, last_name="Чижова")
        await env.backend.synchronize()
        await env.backend.link("012345678")
        assert await env.run_checks(40) == []


# ---------------------------------------------------------------- handling results
async def test_matching_response_is_only_recorded(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        before = len(env.backend.emias.effects)
        await env.run_checks()
        assert ((await env.check()).finding, await env.notification_count()) == ("agrees", 0)
        assert len(env.backend.emias.effects) == before
        entries = await env.backend.database.read(lambda tx: journal.newest(tx, act="policy.answer"))
        assert '"finding":"agrees"' in entries[0]
        assert ANNA not in "".join(entries)


@pytest.mark.parametrize(
    ("registered", "finding"),
    [
        (person((ANNA, False)), "ended"),
        (person((ANNA, True), clinics=("1.2.643.9",)), "other_clinic"),
    ],
)
async def test_persistent_difference_is_reported_once(
    tmp_path: Path, registered: RegisteredPerson, finding: str
) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = registered
        await env.run_checks()
        assert ((await env.check()).finding, await env.notification_count()) == (finding, 0)
        assert await env.run_checks(NOTIFY_AFTER_SECONDS / DAY) == [ANNA]
        assert await env.notification_count() == 1
        await env.run_checks(NOTIFY_AFTER_SECONDS / DAY)
        assert await env.notification_count() == 1
        differing = await env.backend.database.read(lambda tx: policy_checks.differing(tx, 0, 10))
        assert differing == [(await env.check()).pair]
        other_clinic = RecordFilter(clinic="1.2.643.0")
        assert not await env.backend.database.read(
            lambda tx: policy_checks.differing(tx, 0, 10, other_clinic)
        )
        env.register.responses[ANNA] = person((ANNA, True))
        await env.run_checks(NOTIFY_AFTER_SECONDS / DAY)
        assert await env.backend.database.read(lambda tx: policy_checks.differing(tx, 0, 10)) == []


async def test_emias_is_read_again_before_a_difference_is_recorded(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = person((ANNA, False))
        env.backend.emias.edit("policy", env.backend.emias.refs("policy")[0], status="CLOSED")
        await env.run_checks()  # EMIAS has not been polled since the edit
        assert (await env.check()).finding == "agrees"


async def test_inconsistent_responses_are_not_reported(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = [
            person((ANNA, False)),
            person((ANNA, True), clinics=("1.2.643.9",)),
            person((ANNA, False)),
            person((ANNA, True), clinics=("1.2.643.8",)),
            person((ANNA, True), clinics=("1.2.643.9",)),
        ]
        for cycle in range(5):
            assert await env.run_checks(NOTIFY_AFTER_SECONDS / DAY if cycle else 0) == [ANNA]
        assert await env.notification_count() == 0


async def test_new_policy_missing_from_emias_is_reported_immediately(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = person((ANNA, False), (NEW, True))
        await env.run_checks()
        assert ((await env.check()).finding, await env.notification_count()) == ("other_policy", 1)


async def test_unknown_status_notifies_an_operator_immediately(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = person((ANNA, None))
        await env.run_checks()
        assert ((await env.check()).finding, await env.notification_count()) == ("unknown_status", 1)


async def test_link_extends_to_a_new_policy_with_another_last_name(tmp_path: Path) -> None:
    """Without the registry, an operator would have to confirm the owner of the new policy."""
    async with clinic(tmp_path, ANNA) as env:
        env.policy(NEW, last_name="Синицына")
        env.backend.emias.put("result", record("result", Side.EMIAS, policy_number=NEW))
        await env.backend.synchronize()
        assert env.backend.gosuslugi.refs("result") == []
        env.register.responses[ANNA] = env.register.responses[NEW] = person((ANNA, False), (NEW, True))
        await env.run_checks()
        await env.backend.synchronize()
        assert len(env.backend.gosuslugi.refs("result")) == 1
        assert ((await env.check()).finding, await env.notification_count()) == ("agrees", 0)
        assert await env.run_checks(30) == [NEW]


@pytest.mark.parametrize("other", [{"snils": "08765430300"}, {"birth_date": "1990-07-01"}, {"snils": None}])
async def test_link_never_extends_to_another_person(tmp_path: Path, other: dict[str, Any]) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.policy(NEW, **({"last_name": "Синицына"} | other))
        env.backend.emias.put("result", record("result", Side.EMIAS, policy_number=NEW))
        env.register.responses[ANNA] = person((ANNA, False), (NEW, True))
        await env.backend.synchronize()
        await env.run_checks()
        await env.run_checks(NOTIFY_AFTER_SECONDS / DAY)
        assert env.backend.gosuslugi.refs("result") == []
        assert await env.notification_count() == 1


async def test_checks_work_on_postgresql(tmp_path: Path, fresh_postgresql: FreshDatabase) -> None:
    database = await PostgresqlDatabase(fresh_postgresql()).open()
    async with clinic(tmp_path, ANNA, database=database) as env:
        env.register.responses[ANNA] = [DeferredResponse("op-1"), person((ANNA, False), (NEW, True))]
        env.register.deferred = {"op-1": person((ANNA, False))}
        assert await env.run_checks() == [ANNA]
        assert await env.run_checks(0.01) == []
        assert (await env.check()).finding == "ended"
        env.backend.emias.edit(
            "policy", env.backend.emias.refs("policy")[0], attachment={"lpuOid": "1.2.643.9"}
        )
        env.backend.gosuslugi.edit("policy", env.backend.gosuslugi.refs("policy")[0], Имя="Алина")
        env.policy(NEW, last_name="Синицына")
        await env.backend.synchronize()
        assert await env.run_checks(1) == [ANNA]
        assert (await env.check()).finding == "agrees"
        assert await env.backend.database.read(lambda tx: policy_checks.differing(tx, 0, 10)) == []
        patient = patient_index(env.backend.context.cipher, ANNA)
        await env.backend.database.write(lambda tx: policy_checks.expedite_patient(tx, patient))
        await env.backend.database.write(lambda tx: erasure.delete_rows(tx, [patient]))


# ---------------------------------------------------------------- delayed and missing responses
async def test_pending_result_is_fetched_later(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = DeferredResponse("op-1")
        env.register.deferred = {"op-1": [DeferredResponse("op-2")], "op-2": person((ANNA, True))}
        assert await env.run_checks() == [ANNA]
        for _ in range(3):
            assert await env.run_checks(0.001) == []
        assert env.register.fetched == ["op-1", "op-2"]
        assert (await env.check()).finding == "agrees"


async def test_pending_result_is_abandoned_after_a_day(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = [DeferredResponse("op-1"), person((ANNA, True))]
        env.register.deferred = {"op-1": [DOWN, DeferredResponse("op-1")]}
        assert await env.run_checks() == [ANNA]
        assert await env.run_checks(0.01) == await env.run_checks(0.01) == []
        assert await env.run_checks(1) == [ANNA]
        assert (await env.check()).finding == "agrees"


async def test_unexpected_responses_are_ignored(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = [DOWN, person((ANNA, True))]
        await env.run_checks()
        await env.run_checks(1)
        (_, lost), (_, retried) = env.register.requests
        before = await env.check()
        for request in (lost, retried, "another"):  # late, duplicate, unknown
            outcome = await env.backend.database.write(
                lambda tx, request=request: apply_response(
                    tx, env.backend.context, request, person((ANNA, False)), CHECK_INTERVAL
                )
            )
            assert outcome is None
        assert await env.check() == before


async def test_response_after_the_link_ends_is_ignored(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = DOWN
        await env.run_checks()
        await env.backend.database.write(lambda tx: close_link(tx, env.backend.context, 1, "anna"))
        request = env.register.requests[0][1]
        response = person((ANNA, False))
        context = env.backend.context
        outcome = await env.backend.database.write(
            lambda tx: apply_response(tx, context, request, response, CHECK_INTERVAL)
        )
        assert outcome is None


@pytest.mark.parametrize(
    "error",
    [
        DOWN,
        Fatal("MM-FERZL-TOKEN", "токен", "token"),
        Refused("MM-FERZL-REFUSED", "отказ", "refused", said="7", reason=""),
    ],
)
async def test_registry_error_is_retried_the_next_day_without_a_notification(
    tmp_path: Path, error: Exception
) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = error
        assert await env.run_checks() == [ANNA]
        assert await env.run_checks(0.5) == []
        assert await env.run_checks(0.6) == [ANNA]
        assert await env.notification_count() == 0


async def test_check_is_repeated_the_next_day_if_emias_is_down(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = person((ANNA, False), (NEW, True))
        env.backend.emias.start_outage()
        assert await env.run_checks() == [ANNA]
        env.backend.emias.end_outage()
        assert await env.notification_count() == 0
        assert await env.run_checks(1) == [ANNA]
        assert await env.notification_count() == 1


async def test_erasing_a_patient_deletes_the_check(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        await env.run_checks()
        patient = links.patient_index(env.backend.context.cipher, ANNA)
        await env.backend.database.write(lambda tx: erasure.delete_rows(tx, [patient]))
        count = "SELECT COUNT(*) FROM policy_check"
        assert await env.backend.database.read(lambda tx: tx.execute(count).fetchone()[0]) == 0


# ---------------------------------------------------------------- the registry is only advisory
@pytest.mark.parametrize("seed", range(8))
@pytest.mark.ci_variants(first=2)
async def test_registry_does_not_affect_the_synchronized_records(tmp_path: Path, seed: int) -> None:
    """Play the same scenario twice: with a registry that returns random responses, and without one."""
    final_records = []
    for with_register in (True, False):
        directory = tmp_path / str(with_register)
        directory.mkdir()
        edit_rng = random.Random(seed)
        response_rng = random.Random(seed + 1000)
        async with clinic(directory, ANNA) as env:
            for day in range(12):
                _random_edit(env, edit_rng)
                await env.backend.synchronize()
                if with_register:
                    for number in (ANNA, BORIS, NEW):
                        env.register.responses[number] = _random_response(response_rng)
                    env.register.deferred = dict.fromkeys(("op-1", "op-2"), _random_response(response_rng))
                    await env.run_checks(1 if day else 0)
            await env.backend.synchronize(10)
            assert with_register == bool(env.register.requests)
            final_records.append(
                {(side, kind): _records(env.backend, side, kind) for side in BOTH for kind in mappings()}
            )
    assert final_records[0] == final_records[1]


def _random_edit(env: InsuredClinic, rng: random.Random) -> None:
    """Make a random change in one of the systems."""
    emias = env.backend.emias
    gosuslugi = env.backend.gosuslugi
    policy = rng.choice(emias.refs("policy"))
    action = rng.randrange(5)
    if action == 0:
        emias.edit("policy", policy, status=rng.choice(["ACTIVE", "CLOSED"]))
    elif action == 1:
        emias.edit("policy", policy, attachment={"lpuOid": rng.choice([CLINIC, "1.2.643.9"])})
    elif action == 2:
        number = rng.choice([ANNA, BORIS])
        emias.put(
            "result", record("result", Side.EMIAS, policy_number=number, document_id=f"d-{rng.random()}")
        )
    elif action == 3 and gosuslugi.refs("policy"):
        phone = f"+7(910)22064{rng.randrange(10, 100)}"
        gosuslugi.edit("policy", rng.choice(gosuslugi.refs("policy")), Телефон=phone)
    elif action == 4 and len(emias.refs("policy")) == 2:
        env.policy(NEW, snils="00066666625", birth_date="2001-01-01", first_name="Олег")


def _random_response(rng: random.Random) -> Any:
    if rng.random() < 0.3:
        return rng.choice([DOWN, DeferredResponse("op-1"), DeferredResponse("op-2"), RegisteredPerson()])
    policies = [
        (number, rng.choice([True, False, None])) for number in (ANNA, BORIS, NEW) if rng.random() < 0.6
    ]
    return person(*policies, clinics=rng.choice([(), (CLINIC,), ("1.2.643.9",)]))


def _records(env: MemoryEnv, side: Side, kind: str) -> list[str]:
    """Return the records of a system without generated IDs, versions and timestamps."""
    system = env.systems[side]
    generated = ("id", "version", "updatedAt", "originId", "редакция", "изменено", "внешнийИд")
    docs = (system.doc(kind, ref) for ref in system.refs(kind))
    return sorted(str({name: value for name, value in doc.items() if name not in generated}) for doc in docs)


# ---------------------------------------------------------------- comparison
@pytest.mark.parametrize(
    ("status", "registered", "finding", "other"),
    [
        ("active", person((ANNA, True)), "agrees", ""),
        ("active", person((ANNA, True), (ANNA, False)), "agrees", ""),  # reissued with the same number
        ("active", person((ANNA, True), (NEW, True)), "agrees", ""),
        ("active", person((ANNA, False)), "ended", ""),
        ("active", person((ANNA, None)), "unknown_status", ""),
        ("active", person((NEW, False)), "unclear", ""),
        ("active", person((ANNA, False), (NEW, True)), "other_policy", NEW),
        ("active", person((NEW, True)), "other_policy", NEW),
        ("active", person((NEW, True), (BORIS, True)), "unclear", ""),
        ("closed", person((ANNA, False)), "agrees", ""),
        ("closed", person((ANNA, True)), "in_force", ""),
        ("closed", person((NEW, True)), "other_policy", NEW),
        ("active", person(), "nobody", ""),
        ("active", person((ANNA, True), clinics=(CLINIC, "1.2")), "agrees", ""),
        ("active", person((ANNA, True), clinics=("1.2",)), "other_clinic", ""),
    ],
)
def test_differences_produce_findings(
    status: str, registered: RegisteredPerson, finding: str, other: str
) -> None:
    result = compare_policy({"policy_number": ANNA, "status": status, "clinic_oid": CLINIC}, registered)
    assert (result.finding, result.other) == (RegisterFinding(finding), other)


async def test_a_death_in_the_register_suspends_the_link(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as env:
        env.register.responses[ANNA] = RegisteredPerson(deceased=True)
        await env.run_checks()
        (link,) = await env.backend.database.read(lambda tx: all_links(tx, env.backend.context.cipher))
        assert link.suspension == "deceased"
