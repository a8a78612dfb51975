"""Runs in which clinics mix up people: corrected and reused numbers, namesakes, twins and overwritten cards.

Each run crosses midnight in Moscow, when some children turn 18. `identity_oracle` has the invariants.
"""

from __future__ import annotations

import math
import random
import sqlite3
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from stdnum import luhn

from medmost.domain.errors import Refused
from medmost.features.citizen.export import as_json, collect
from medmost.features.citizen.policies import choices_of
from medmost.features.links.create import LinkRequest, open_link
from medmost.features.links.matching import person_of_holder
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from simulation.bridge import Process
from simulation.identity_oracle import IdentityLog, TruePerson
from simulation.model import EPOCH, Doc
from simulation.papers import fresh, letters
from simulation.restores import FAULTS
from simulation.town import Plan, Town
from simulation.weather import BIRTHDAY, CORRECTED, IDENTITY_EVENTS, NAMESAKE, OVERWRITTEN, REUSED, TWIN

MIDNIGHT = 86_400 - (EPOCH + 3 * 3600) % 86_400
"""The loop time at which 19 November 2026 starts in Moscow."""
TURNS_EIGHTEEN, NEWBORN = "2008-11-19", "2026-11-01"
_CARD = {"phone": "79100000000", "email": "a@example.ru", "insurer_name": "СМО", "clinic_oid": "1.2.3"}


def holder_of(person: TruePerson) -> EsiaPolicyHolder:
    """Return the person as ESIA describes them."""
    return EsiaPolicyHolder(
        oid=person.account, child=False, birth_date=person.birth_date, last_name=person.last_name,
        first_name=person.first_name, patronymic=None, snils=person.snils, sex="female",
        policies=(Policy(number=person.esia_number, verified=True),),
    )  # fmt: skip


class IdentityProcess(Process):
    def consent(self, person: TruePerson, *, by_parent: bool) -> None:
        """Link a person who has been verified through ESIA."""
        consent = {"by": "esia"} | ({"representative": "1"} if by_parent else {})
        request = LinkRequest(
            account=person.account, policy_number=person.number, consent=consent, consent_hash="",
            proven=True, holder=person_of_holder(holder_of(person), person.number),
        )  # fmt: skip
        until = MIDNIGHT if by_parent and person.birth_date == TURNS_EIGHTEEN else math.inf

        def link(tx: sqlite3.Connection) -> None:
            person.consents.append((self.town.loop.now, until))
            try:
                open_link(tx, self.context, request)
            except Refused:
                person.undisturbed = False

        self.begin(self.database.write(link))

    def page_of(self, person: TruePerson) -> list[str]:
        """Return the labels of the results that the person gets after logging in."""

        def export(tx: sqlite3.Connection) -> dict[str, Any]:
            return as_json(collect(tx, self.context, choices_of(tx, self.context, [holder_of(person)])), 0)

        records = [
            record for policy in self.database.look(export)["policies"] for record in policy["records"]
        ]
        return [record["emias"]["title"] for record in records if "emias" in record]

    def card(self, ref: str) -> tuple[int, str]:
        """Return the version of a policy in EMIAS that medmost has stored, and the state of its pair."""
        query = "SELECT e_version, state FROM pair WHERE kind = 'policy' AND e_ref = ?"
        return self.database.look(lambda tx: tx.execute(query, (ref,)).fetchone()) or (-1, "")

    def is_linked(self, person: TruePerson) -> bool:
        query = "SELECT 1 FROM link WHERE state = 'active' AND account_index = ?"
        index = self.context.cipher.blind("account", person.account)
        return self.database.look(lambda tx: tx.execute(query, (index,)).fetchone()) is not None


class IdentityTown(Town):
    process_class = IdentityProcess
    log_class = IdentityLog
    log: IdentityLog
    process: IdentityProcess | None

    def __init__(self, plan: Plan, folder: Path, kill_at: dict[str, int] | None = None) -> None:
        plan = replace(
            plan, collections=("policies", "results"), patients=0, acts=min(plan.acts, 200), per_second=0.25,
            pace=(20.0, 60.0), older=MIDNIGHT - 400, alike=0.0, busy=False, weather=min(plan.weather, 0.3),
        )  # fmt: skip
        super().__init__(plan, folder, kill_at)
        self.events = [name for name in IDENTITY_EVENTS if name in plan.sure]
        self.weather.shares = {name: share for name, share in self.weather.shares.items() if name in FAULTS}
        self.people = self  # type: ignore[assignment]  # this class plays the people too
        self.spoilt, self.slips = (), ()
        self.choice = random.Random(f"identities {plan.seed}")
        self.emias = self.portals["emias"]
        self.emias.rules.accepts_later = False
        self.count = 0
        self.everyone: list[TruePerson] = []
        self.patients_now: list[TruePerson] = []  # people for whom the clinic has a card
        self.untouched: list[TruePerson] = []  # linked people whose card nobody has mixed up yet
        self.to_link: list[TruePerson] = []
        self.follow_ups: list[Callable[[], None]] = []
        self.expected: dict[str, tuple[TruePerson, str]] = {}  # results that must arrive, with their numbers

    # ------------------------------------------------------------ people and their cards
    def _new_number(self) -> str:
        self.count += 1
        digits = f"7756410835{self.count:05d}"
        self.log.names.add(number := digits + luhn.calc_check_digit(digits))
        return number

    def _new_person(self, **attributes: Any) -> TruePerson:
        number, digits = self._new_number(), f"{200_000_000 + self.count}"
        check = sum(int(digit) * (9 - place) for place, digit in enumerate(digits)) % 101 % 100
        unique = {
            "last_name": f"Зна{letters(self.count)}", "first_name": f"{letters(self.count).title()}яна",
            "birth_date": f"{1930 + self.count % 70}-0{1 + self.count // 70}-15",
            "snils": f"{digits}{check:02d}", "number": number,
        }  # fmt: skip
        person = TruePerson(account=str(1000 + self.count), **unique | attributes)
        person.esia_number = person.number
        self.everyone.append(person)
        self.patients_now.append(person)
        return person

    def _register(self, person: TruePerson, **mistakes: Any) -> TruePerson:
        card = fresh("emias", "policies", person.number, None, _CARD | {"last_name": person.last_name})
        person.ref = self.emias.act_create("policies", card | _identity(person) | mistakes)
        return person

    def _edit(self, person: TruePerson, **changes: Any) -> int:
        self.emias.act_put("policies", person.ref, self.emias.doc("policies", person.ref) | changes)
        return self.emias.of("policies")[person.ref].version

    def _furnish(self) -> None:
        self.untouched = [self._register(self._new_person()) for _ in range(10)]
        children = [TURNS_EIGHTEEN] * 2 if BIRTHDAY in self.events else []
        self.teenagers = [self._register(self._new_person(birth_date=born)) for born in children]
        self.newborn = self._register(self._new_person(first_name=None, birth_date=NEWBORN))
        self.to_link = [*self.untouched, *self.teenagers, self.newborn]

    def _first_links(self) -> None:
        """People consent in `act`, when medmost knows their policy."""

    # ------------------------------------------------------------ actions
    def act(self) -> None:
        self._observe()
        draw = self.choice.random()
        if self.teenagers and self.loop.now > MIDNIGHT + 60:
            self.struck(BIRTHDAY, "emias", "policies", self.teenagers[0].ref, None)
            self._consent_again(self.teenagers)
            self.teenagers = []
        elif draw < 0.1 and self.follow_ups:
            self.follow_ups.pop(0)()
        elif draw < 0.2 and (linked := [person for person in self.untouched if person not in self.to_link]):
            self._mix_up(self.choice.choice(linked))
        else:
            self._enter_result(
                self.choice.choice(self.patients_now[-6:] if draw < 0.6 else self.patients_now)
            )

    def _consent_again(self, adults: list[TruePerson]) -> None:
        for person in adults:
            person.undisturbed = False
        if self.process is not None and self.process.ready:
            self.process.consent(adults[0], by_parent=False)

    def _enter_result(self, person: TruePerson) -> None:
        label = f"метка {len(self.log.owners)}"
        self.log.owners[label] = person
        self.expected[label] = person, person.number
        values = {"title": label, "conclusion": "1"}
        self.emias.act_create("results", fresh("emias", "results", person.number, label.split()[1], values))

    def _mix_up(self, person: TruePerson) -> None:
        actions = {
            CORRECTED: self._correct_number, REUSED: self._delete_card, NAMESAKE: self._add_namesake,
            TWIN: self._add_twin, OVERWRITTEN: self._overwrite_card,
        }  # fmt: skip
        if names := [name for name in self.events if name in actions]:
            name = self.choice.choice(names)
            self.untouched.remove(person)
            self.struck(name, "emias", "policies", person.ref, None)
            actions[name](person)

    def _correct_number(self, person: TruePerson) -> None:
        """The number was mistyped, and its real owner is registered later."""
        mistyped, person.number = person.number, self._new_number()
        self._edit(person, policyNumber=person.number)
        self.follow_ups.append(lambda: self._reuse(mistyped))

    def _delete_card(self, person: TruePerson) -> None:
        self.emias.act_delete("policies", person.ref)
        self.patients_now.remove(person)
        person.undisturbed = False
        self.follow_ups.append(lambda: self._reuse(person.number))

    def _reuse(self, number: str) -> None:
        owner = self._register(self._new_person(number=number, undisturbed=False))
        self._enter_result(owner)
        if self.choice.random() < 0.5:
            self.to_link.append(owner)

    def _add_namesake(self, person: TruePerson) -> None:
        """A namesake gets the person's SNILS. Nobody can tell them apart until it is corrected."""
        alike = {name: getattr(person, name) for name in ("last_name", "first_name", "birth_date")}
        namesake = self._register(self._new_person(**alike, identifying_version=None), snils=person.snils)

        def correct() -> None:
            namesake.identifying_version = self._edit(namesake, snils=namesake.snils)

        self.follow_ups.append(correct)

    def _add_twin(self, _: TruePerson) -> None:
        """Newborn twins have no first names yet, and both use their mother's SNILS."""
        alike = {
            name: getattr(self.newborn, name) for name in ("last_name", "first_name", "birth_date", "snils")
        }
        self._register(self._new_person(**alike))

    def _overwrite_card(self, person: TruePerson) -> None:
        """A clerk types another person over the card, at once or starting with the name."""
        stranger = self._new_person(number=person.number, ref=person.ref)
        self.patients_now.remove(person)
        person.undisturbed = False
        changes = _identity(stranger)
        if self.choice.random() < 0.5:
            for name in ("snils", "birthDate"):
                later = {name: changes.pop(name)}
                self.follow_ups.append(lambda later=later: self._edit(stranger, **later))  # type: ignore[misc, arg-type]  # a default
        stranger.identifying_version = self._edit(stranger, **changes)

    # ------------------------------------------------------------ observations
    def _observe(self) -> None:
        """Record whom medmost can identify by now, let them consent, and open everyone's page."""
        process = self.process
        if process is None or not process.ready:
            return
        for person in self.everyone:
            if person.identified_at == math.inf and person.identifying_version is not None:
                version, state = process.card(person.ref)
                if version >= person.identifying_version or state == "quarantined":
                    person.identified_at = self.loop.now
        self.to_link = [person for person in self.to_link if not process.is_linked(person)]
        for person in self.to_link:
            if person.identified_at < math.inf:
                process.consent(person, by_parent=person.birth_date in (TURNS_EIGHTEEN, NEWBORN))
        for person in self.everyone:
            if person.consents and (not self._acting or self.choice.random() < 0.3):
                self.log.check_page(person, process.page_of(person))

    def _judged(self) -> list[str]:
        """Also require that caution has not stopped the results of people whose identity is certain."""
        assert self.process is not None
        self.to_link = []
        self._observe()
        portal = self.portals["gosuslugi"]
        arrived = {portal.doc("results", ref)["Наименование"] for ref in portal.live("results")}
        return [
            f"not-level: {label} of a linked person has not arrived"
            for label, (person, number) in self.expected.items()
            if label not in arrived
            and person.undisturbed
            and person.number == number
            and self.process.is_linked(person)
            and self.process.card(person.ref)[1] == "level"
        ]

    def _left_of_erased(self) -> list[str]:
        return []


def _identity(person: TruePerson) -> Doc:
    return {
        "lastName": person.last_name, "firstName": person.first_name or "-", "birthDate": person.birth_date,
        "snils": person.snils,
    }  # fmt: skip
