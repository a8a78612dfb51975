"""ФЕРЗЛ is a witness of linked people's policies: it leads to looks and notices, and holds nothing up."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.insurance import RegisteredPerson, RegisterFinding, compare_policy
from medmost.domain.record import BOTH, Side
from medmost.features.insurance.checker import LOOK_SECONDS, Witness
from medmost.features.insurance.client import Later
from medmost.features.insurance.results import STANDS, take_answer
from medmost.store import erasure
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import policy_checks
from medmost.store.channels.policy_checks import DAY, PolicyCheck
from medmost.store.history import events as event_log
from medmost.store.history import journal
from medmost.store.records import links
from medmost.store.records.links import patient_index
from medmost.sync.inbound.patient_links import close_link
from support.databases import FreshDatabase
from support.fakes.ferzl import Register, person
from support.memory.app import HandClock, Town, mappings, town

G, E = Side.GOSUSLUGI, Side.EMIAS
ANNA, BORIS, NEW = "7756410834123459", "7752410895000045", "7756410834100001"
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
EVERY = 30 * DAY
DOWN = Transient("MM-FERZL-DOWN", "ФЕРЗЛ: не отвечает", "ФЕРЗЛ: gives no answer")


def record(kind: str, side: Side, **changes: Any) -> dict[str, Any]:
    example = {rule.name: rule.example for rule in mappings()[kind].rule.fields}
    return mappings()[kind].write(side, example | changes, None)


@dataclass
class Clinic:
    """A town with a register beside it; the clock moves by hand."""

    town: Town
    register: Register
    witness: Witness
    clock: HandClock

    def policy(self, number: str, **changes: Any) -> str:
        return self.town.emias.put("policy", record("policy", E, policy_number=number, **changes))

    async def asks(self, days: float = 0.0) -> list[str]:
        """The policies that the register is asked about when so many days have passed."""
        self.clock.at += days * DAY + LOOK_SECONDS
        before = len(self.register.asked)
        while await self.witness.ask_next():
            continue
        await self.town.settles()
        return [number for number, _ in self.register.asked[before:]]

    async def check(self) -> PolicyCheck:
        """What is known of the only linked person."""
        query = "SELECT pair FROM policy_check"
        ((pair,),) = await self.town.database.read(lambda tx: tx.execute(query).fetchall())
        return (await self.town.database.read(lambda tx: policy_checks.of_pairs(tx, [pair])))[pair]

    async def notices(self) -> int:
        """How often a person was told of a difference."""
        events = await self.town.database.read(lambda tx: event_log.events_after(tx, 0))
        return sum(event[2] == "insurance" for event in events)


@asynccontextmanager
async def clinic(folder: Path, *linked: str, **house: Any) -> AsyncIterator[Clinic]:
    """Anna and Boris have policies at EMIAS; some of them are linked."""
    clock, register = HandClock(), Register()
    async with town(folder, clock=clock, **house) as here:
        witness = Witness(
            here.context, here.database, here.engine.pollers[E], register, every=EVERY, per_minute=60
        )
        made = Clinic(here, register, witness, clock)
        made.policy(ANNA)
        made.policy(BORIS, first_name="Борис", snils="08765430300", birth_date="1990-07-01")
        await here.settles()
        await here.links(*linked)
        for number in (ANNA, BORIS):
            register.knows[number] = person((number, True), clinics=(CLINIC,))
        yield made


# ---------------------------------------------------------------- whom, and when
async def test_only_linked_people_are_asked_about_and_nobody_twice_a_day(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        assert await here.asks() == [ANNA]
        assert await here.asks(0.9) == []
        assert await here.asks(20) == []
        assert await here.asks(10) == [ANNA]
        await here.town.links(BORIS)
        assert await here.asks() == [BORIS]


async def test_people_linked_long_ago_are_spread_over_the_time(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA, BORIS) as here:
        here.clock.at += 10 * DAY
        days = {number: day for day in range(31) for number in await here.asks(1 if day else 0)}
        assert days.keys() == {ANNA, BORIS}
        assert len(here.register.asked) == 2


async def test_nobody_is_asked_about_after_the_link_has_ended(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        await here.town.database.write(lambda tx: close_link(tx, here.town.context, 1, "anna"))
        assert await here.asks(40) == []
        count = "SELECT COUNT(*) FROM policy_check"
        assert await here.town.database.read(lambda tx: tx.execute(count).fetchone()[0]) == 0


@pytest.mark.parametrize(
    ("changes", "asked"),
    [
        ({"status": "CLOSED"}, [ANNA]),
        ({"attachment": {"lpuOid": "1.2.643.9"}}, [ANNA]),
        ({"phone": None}, []),
    ],
)
async def test_a_changed_policy_is_checked_soon(
    tmp_path: Path, changes: dict[str, Any], asked: list[str]
) -> None:
    async with clinic(tmp_path, ANNA) as here:
        await here.asks()
        here.town.emias.edit("policy", here.town.emias.refs("policy")[0], **changes)
        await here.town.settles()
        assert await here.asks(0.5) == []
        assert await here.asks(0.6) == asked


async def test_a_doubt_about_who_it_is_is_checked_soon(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        await here.asks()
        here.clock.at += 60
        at_gosuslugi = here.town.gosuslugi.refs("policy")[0]
        here.town.gosuslugi.edit("policy", at_gosuslugi, Имя="Алина")
        here.town.emias.edit("policy", here.town.emias.refs("policy")[0], firstName="Полина")
        await here.town.settles()
        assert (await here.town.states("policy")).get("conflict") == 1
        assert await here.asks(1) == [ANNA]


async def test_a_refusal_about_the_patient_is_a_reason_to_ask(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        await here.asks()
        patient = patient_index(here.town.context.cipher, ANNA)
        await here.town.database.write(lambda tx: policy_checks.hurry_patient(tx, patient))
        assert await here.asks(1) == [ANNA]


async def test_a_temporary_certificate_has_no_number_to_ask_by(tmp_path: Path) -> None:
    async with clinic(tmp_path) as here:
        here.policy("012345678", snils=None, last_name="Чижова")
        await here.town.settles()
        await here.town.links("012345678")
        assert await here.asks(40) == []


# ---------------------------------------------------------------- what an answer leads to
async def test_an_answer_that_agrees_is_noted_and_nothing_else(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        before = len(here.town.emias.effects)
        await here.asks()
        assert ((await here.check()).finding, await here.notices()) == ("agrees", 0)
        assert len(here.town.emias.effects) == before
        entries = await here.town.database.read(lambda tx: journal.newest(tx, act="policy.answer"))
        assert '"finding":"agrees"' in entries[0]
        assert ANNA not in "".join(entries)


@pytest.mark.parametrize(
    ("said", "finding"),
    [
        (person((ANNA, False)), "ended"),
        (person((ANNA, True), clinics=("1.2.643.9",)), "other_clinic"),
    ],
)
async def test_a_difference_that_stands_is_told_once(
    tmp_path: Path, said: RegisteredPerson, finding: str
) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = said
        await here.asks()
        assert ((await here.check()).finding, await here.notices()) == (finding, 0)
        assert await here.asks(STANDS / DAY) == [ANNA]
        assert await here.notices() == 1
        await here.asks(STANDS / DAY)
        assert await here.notices() == 1
        differing = await here.town.database.read(lambda tx: policy_checks.differing(tx, 0, 10))
        assert differing == [(await here.check()).pair]
        here.register.knows[ANNA] = person((ANNA, True))
        await here.asks(STANDS / DAY)
        assert await here.town.database.read(policy_checks.count_differing) == 0


async def test_emias_is_read_anew_before_a_difference_counts(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = person((ANNA, False))
        here.town.emias.edit("policy", here.town.emias.refs("policy")[0], status="CLOSED")
        await here.asks()  # nobody has polled since
        assert (await here.check()).finding == "agrees"


async def test_answers_that_contradict_each_other_are_told_to_nobody(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = [
            person((ANNA, False)),
            person((ANNA, True), clinics=("1.2.643.9",)),
            person((ANNA, False)),
            person((ANNA, True), clinics=("1.2.643.8",)),
            person((ANNA, True), clinics=("1.2.643.9",)),
        ]
        for turn in range(5):
            assert await here.asks(STANDS / DAY if turn else 0) == [ANNA]
        assert await here.notices() == 0


async def test_a_new_policy_that_emias_does_not_know_is_told_at_once(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = person((ANNA, False), (NEW, True))
        await here.asks()
        assert ((await here.check()).finding, await here.notices()) == ("other_policy", 1)


async def test_unknown_status_notifies_an_operator_immediately(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = person((ANNA, None))
        await here.asks()
        assert ((await here.check()).finding, await here.notices()) == ("unknown_status", 1)


async def test_the_link_goes_on_with_a_new_policy_under_another_surname(tmp_path: Path) -> None:
    """Without the register a person is asked whose policy it is."""
    async with clinic(tmp_path, ANNA) as here:
        here.policy(NEW, last_name="Синицына")
        here.town.emias.put("result", record("result", E, policy_number=NEW))
        await here.town.settles()
        assert here.town.gosuslugi.refs("result") == []
        here.register.knows[ANNA] = here.register.knows[NEW] = person((ANNA, False), (NEW, True))
        await here.asks()
        await here.town.settles()
        assert len(here.town.gosuslugi.refs("result")) == 1
        assert ((await here.check()).finding, await here.notices()) == ("agrees", 0)
        assert await here.asks(30) == [NEW]


@pytest.mark.parametrize("other", [{"snils": "08765430300"}, {"birth_date": "1990-07-01"}, {"snils": None}])
async def test_a_link_never_goes_on_to_somebody_else(tmp_path: Path, other: dict[str, Any]) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.policy(NEW, **({"last_name": "Синицына"} | other))
        here.town.emias.put("result", record("result", E, policy_number=NEW))
        here.register.knows[ANNA] = person((ANNA, False), (NEW, True))
        await here.town.settles()
        await here.asks()
        await here.asks(STANDS / DAY)
        assert here.town.gosuslugi.refs("result") == []
        assert await here.notices() == 1


@pytest.mark.slow
async def test_it_works_on_a_server_too(tmp_path: Path, fresh_postgresql: FreshDatabase) -> None:
    database = await PostgresqlDatabase(fresh_postgresql()).open()
    async with clinic(tmp_path, ANNA, database=database) as here:
        here.register.knows[ANNA] = [Later("op-1"), person((ANNA, False), (NEW, True))]
        here.register.kept = {"op-1": person((ANNA, False))}
        assert await here.asks() == [ANNA]
        assert await here.asks(0.01) == []
        assert (await here.check()).finding == "ended"
        here.town.emias.edit("policy", here.town.emias.refs("policy")[0], attachment={"lpuOid": "1.2.643.9"})
        here.town.gosuslugi.edit("policy", here.town.gosuslugi.refs("policy")[0], Имя="Алина")
        here.policy(NEW, last_name="Синицына")
        await here.town.settles()
        assert await here.asks(1) == [ANNA]
        assert (await here.check()).finding == "agrees"
        assert await here.town.database.read(policy_checks.count_differing) == 0
        patient = patient_index(here.town.context.cipher, ANNA)
        await here.town.database.write(lambda tx: policy_checks.hurry_patient(tx, patient))
        await here.town.database.write(lambda tx: erasure.delete_rows(tx, [patient]))


# ---------------------------------------------------------------- answers that come later, or never
async def test_an_answer_that_is_not_ready_is_fetched_later(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = Later("op-1")
        here.register.kept = {"op-1": [Later("op-2")], "op-2": person((ANNA, True))}
        assert await here.asks() == [ANNA]
        for _ in range(3):
            assert await here.asks(0.001) == []
        assert here.register.fetched == ["op-1", "op-2"]
        assert (await here.check()).finding == "agrees"


async def test_an_answer_that_never_gets_ready_is_given_up_after_a_day(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = [Later("op-1"), person((ANNA, True))]
        here.register.kept = {"op-1": [DOWN, Later("op-1")]}
        assert await here.asks() == [ANNA]
        assert await here.asks(0.01) == await here.asks(0.01) == []
        assert await here.asks(1) == [ANNA]
        assert (await here.check()).finding == "agrees"


async def test_answers_that_nobody_waits_for_change_nothing(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = [DOWN, person((ANNA, True))]
        await here.asks()
        await here.asks(1)
        (_, lost), (_, answered) = here.register.asked
        before = await here.check()
        for request in (lost, answered, "another"):  # late, doubled, somebody else's
            late = await here.town.database.write(
                lambda tx, request=request: take_answer(
                    tx, here.town.context, request, person((ANNA, False)), EVERY
                )
            )
            assert late is None
        assert await here.check() == before


async def test_an_answer_after_the_link_has_ended_is_not_read(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = DOWN
        await here.asks()
        await here.town.database.write(lambda tx: close_link(tx, here.town.context, 1, "anna"))
        request, said = here.register.asked[0][1], person((ANNA, False))
        context = here.town.context
        taken = await here.town.database.write(lambda tx: take_answer(tx, context, request, said, EVERY))
        assert taken is None


@pytest.mark.parametrize(
    "trouble",
    [
        DOWN,
        Fatal("MM-FERZL-TOKEN", "токен", "token"),
        Refused("MM-FERZL-REFUSED", "отказ", "refused", said="7", reason=""),
    ],
)
async def test_a_register_in_trouble_changes_nothing(tmp_path: Path, trouble: Exception) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = trouble
        assert await here.asks() == [ANNA]
        assert await here.asks(0.5) == []
        assert await here.asks(0.6) == [ANNA]
        assert await here.notices() == 0


async def test_an_emias_that_is_away_leaves_the_answer_for_the_next_day(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        here.register.knows[ANNA] = person((ANNA, False), (NEW, True))
        here.town.emias.goes_down()
        assert await here.asks() == [ANNA]
        here.town.emias.comes_back()
        assert await here.notices() == 0
        assert await here.asks(1) == [ANNA]
        assert await here.notices() == 1


async def test_an_erased_person_leaves_no_check(tmp_path: Path) -> None:
    async with clinic(tmp_path, ANNA) as here:
        await here.asks()
        patient = links.patient_index(here.town.context.cipher, ANNA)
        await here.town.database.write(lambda tx: erasure.delete_rows(tx, [patient]))
        count = "SELECT COUNT(*) FROM policy_check"
        assert await here.town.database.read(lambda tx: tx.execute(count).fetchone()[0]) == 0


# ---------------------------------------------------------------- a witness, and no more
@pytest.mark.parametrize("seed", range(8))
async def test_a_world_with_it_and_one_without_end_alike(tmp_path: Path, seed: int) -> None:
    """The same days, with a register that says anything at all in one of them."""
    ends = []
    for with_register in (True, False):
        folder = tmp_path / str(with_register)
        folder.mkdir()
        days, says = random.Random(seed), random.Random(seed + 1000)
        async with clinic(folder, ANNA) as here:
            for day in range(12):
                _happens(here, days)
                await here.town.settles()
                if with_register:
                    for number in (ANNA, BORIS, NEW):
                        here.register.knows[number] = _anything(says)
                    here.register.kept = dict.fromkeys(("op-1", "op-2"), _anything(says))
                    await here.asks(1 if day else 0)
            await here.town.settles(10)
            assert with_register == bool(here.register.asked)
            ends.append(
                {(side, kind): _records(here.town, side, kind) for side in BOTH for kind in mappings()}
            )
    assert ends[0] == ends[1]


def _happens(here: Clinic, days: random.Random) -> None:
    """People change something in one of the systems."""
    emias, gosuslugi = here.town.emias, here.town.gosuslugi
    policy = days.choice(emias.refs("policy"))
    act = days.randrange(5)
    if act == 0:
        emias.edit("policy", policy, status=days.choice(["ACTIVE", "CLOSED"]))
    elif act == 1:
        emias.edit("policy", policy, attachment={"lpuOid": days.choice([CLINIC, "1.2.643.9"])})
    elif act == 2:
        number = days.choice([ANNA, BORIS])
        emias.put("result", record("result", E, policy_number=number, document_id=f"d-{days.random()}"))
    elif act == 3 and gosuslugi.refs("policy"):
        phone = f"+7(910)22064{days.randrange(10, 100)}"
        gosuslugi.edit("policy", days.choice(gosuslugi.refs("policy")), Телефон=phone)
    elif act == 4 and len(emias.refs("policy")) == 2:
        here.policy(NEW, snils="00066666625", birth_date="2001-01-01", first_name="Олег")


def _anything(says: random.Random) -> Any:
    if says.random() < 0.3:
        return says.choice([DOWN, Later("op-1"), Later("op-2"), RegisteredPerson()])
    policies = [
        (number, says.choice([True, False, None])) for number in (ANNA, BORIS, NEW) if says.random() < 0.6
    ]
    return person(*policies, clinics=says.choice([(), (CLINIC,), ("1.2.643.9",)]))


def _records(here: Town, side: Side, kind: str) -> list[str]:
    """What a system shows, without what it numbers and stamps by itself."""
    system, own = (
        here.systems[side],
        ("id", "version", "updatedAt", "originId", "редакция", "изменено", "внешнийИд"),
    )
    docs = (system.doc(kind, ref) for ref in system.refs(kind))
    return sorted(str({name: value for name, value in doc.items() if name not in own}) for doc in docs)


# ---------------------------------------------------------------- comparing
@pytest.mark.parametrize(
    ("status", "said", "finding", "other"),
    [
        ("active", person((ANNA, True)), "agrees", ""),
        ("active", person((ANNA, True), (ANNA, False)), "agrees", ""),  # issued anew under its number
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
def test_findings(status: str, said: RegisteredPerson, finding: str, other: str) -> None:
    found = compare_policy({"policy_number": ANNA, "status": status, "clinic_oid": CLINIC}, said)
    assert (found.finding, found.other) == (RegisterFinding(finding), other)
