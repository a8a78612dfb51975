"""Runs in which clinics mix up patients: corrected and reused numbers, namesakes, twins and overwritten
cards.

Each run crosses midnight in Moscow, when some children turn 18. `identity_oracle` has the invariants.
"""

import math
import random
import sqlite3
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from stdnum import luhn

from medmost.domain.errors import Refused
from medmost.features.citizens.citizen.export import as_json, collect
from medmost.features.citizens.citizen.policies import choices_of
from medmost.features.citizens.links.create import LinkRequest, open_link
from medmost.features.citizens.links.matching import person_of_holder
from medmost.store.controls import stages
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from simulation.documents import BOTH, DOCTORS, STATES, STATUS, letters, new_document, status_of
from simulation.faults import BIRTHDAY, CORRECTED, IDENTITY_EVENTS, NAMESAKE, OVERWRITTEN, REUSED, TWIN_BIRTH
from simulation.identity_oracle import IdentityLog, TruePerson, describes
from simulation.labelled_outcome import LABEL, check_copies, not_shown
from simulation.medmost_process import Process, dump_state
from simulation.outcome_invariants import listed_pairs
from simulation.restores import FAULTS
from simulation.runner import Plan, Simulation
from simulation.system_model import EPOCH, Doc

MIDNIGHT = 86_400 - (EPOCH + 3 * 3600) % 86_400
"""The loop time at which 19 November 2026 starts in Moscow."""
TURNS_EIGHTEEN = "2008-11-19"
NEWBORN = "2026-11-01"
PAUSE_PROBABILITY = 0.3
PAUSE_SECONDS = 150.0
"""How often, and for how long, an operator has paused policies when a clinic makes a mistake."""
VISIT_PROBABILITY = 0.5
"""How often an action is accompanied by a booking or a cancellation."""
_CARD = {"phone": "79100000000", "email": "a@example.ru", "insurer_name": "СМО", "clinic_oid": "1.2.3"}


def holder_of(person: TruePerson) -> EsiaPolicyHolder:
    """Return the person as ESIA describes them."""
    return EsiaPolicyHolder(
        oid=person.account,
        child=False,
        birth_date=person.birth_date,
        last_name=person.last_name,
        first_name=person.first_name,
        patronymic=None,
        snils=person.snils,
        sex="female",
        policies=(Policy(number=person.esia_number, verified=True),),
    )


def first_name_of(number: int) -> str:
    """Return a first name that is no spelling variant of another.

    A card that gets a new last name and such a variant looks exactly like a marriage and a corrected typo.
    """
    return "".join(random.Random(number).sample("бвгджзклмнпрстфхцчшщ", 8)).title()


class IdentityProcess(Process):
    def consent(self, person: TruePerson, *, by_parent: bool) -> None:
        """Link a person who has been verified through ESIA."""
        consent = {"by": "esia"} | ({"representative": "1"} if by_parent else {})
        request = LinkRequest(
            account=person.account,
            policy_number=person.number,
            consent=consent,
            consent_hash="",
            proven=True,
            holder=person_of_holder(holder_of(person), person.number),
        )
        until = MIDNIGHT if by_parent and person.birth_date == TURNS_EIGHTEEN else math.inf

        def link(tx: sqlite3.Connection) -> None:
            person.consents.append((self.simulation.loop.now, until))
            try:
                open_link(tx, self.context, request)
            except Refused:
                person.undisturbed = False

        self.start_task(self.database.write(link))

    def pause_policies(self, *, paused: bool) -> None:
        """Pause or resume the delivery of policies. Polling and all other deliveries continue."""
        self.start_task(self.database.write(lambda tx: stages.set_paused(tx, "policy", paused)))

    def review_safety_stops(self) -> None:
        super().review_safety_stops()
        self.pause_policies(paused=self.simulation.loop.now < self.simulation.policies_paused_until)

    def page_of(self, person: TruePerson) -> list[str]:
        """Return the labels of the records that the person gets after logging in."""

        def export(tx: sqlite3.Connection) -> dict[str, Any]:
            return as_json(collect(tx, self.context, choices_of(tx, self.context, [holder_of(person)])), 0)

        records = [
            record for policy in self.database.read_sync(export)["policies"] for record in policy["records"]
        ]
        copies = [record[side] for record in records for side in BOTH if side in record]
        return [fields.get("doctor_name") or fields["title"] for fields in copies]

    def card(self, ref: str) -> tuple[int, str]:
        """Return the version of a policy in EMIAS that medmost has stored, and the state of its pair."""
        query = "SELECT e_version, state FROM pair WHERE kind = 'policy' AND e_ref = ?"
        return self.database.read_sync(lambda tx: tx.execute(query, (ref,)).fetchone()) or (-1, "")

    def known_versions(self, side: str) -> dict[str, int]:
        """Return the version that medmost has read of each record in one system, by ID."""
        query = {
            "gosuslugi": "SELECT g_ref, MAX(g_version) FROM pair GROUP BY g_ref",
            "emias": "SELECT e_ref, MAX(e_version) FROM pair GROUP BY e_ref",
        }[side]
        return self.database.read_sync(lambda tx: dict(tx.execute(query)))

    def is_suspended(self, person: TruePerson) -> bool:
        query = "SELECT 1 FROM link WHERE state = 'active' AND suspension != '' AND account_index = ?"
        index = self.context.cipher.blind("account", person.account)
        return self.database.read_sync(lambda tx: tx.execute(query, (index,)).fetchone()) is not None

    def is_linked(self, person: TruePerson) -> bool:
        query = "SELECT 1 FROM link WHERE state = 'active' AND account_index = ?"
        index = self.context.cipher.blind("account", person.account)
        return self.database.read_sync(lambda tx: tx.execute(query, (index,)).fetchone()) is not None


class IdentitySimulation(Simulation):
    process_class = IdentityProcess
    log_class = IdentityLog
    enabled_collections: tuple[str, ...] = ("policies", "visits", "results")
    log: IdentityLog
    process: IdentityProcess | None

    def __init__(self, plan: Plan, directory: Path, kill_at: dict[str, int] | None = None) -> None:
        plan = replace(
            plan,
            collections=self.enabled_collections,
            patients=0,
            actions=min(plan.actions, 200),
            actions_per_second=0.25,
            poll_interval=(20.0, 60.0),
            initial_age=MIDNIGHT - 400,
            in_sync_share=0.0,
            busy=False,
            fault_level=min(plan.fault_level, 0.3),
        )
        super().__init__(plan, directory, kill_at)
        self.events = [name for name in IDENTITY_EVENTS if name in plan.forced_faults]
        self.faults.rates = {name: share for name, share in self.faults.rates.items() if name in FAULTS}
        self.users = self  # type: ignore[assignment]  # this class also generates the workload
        self.invalid_records = ()
        self.typos = ()
        self.workload_rng = random.Random(f"identities {plan.seed}")
        self.emias = self.systems["emias"]
        self.emias.rules.async_writes = False
        self.pause_rng = random.Random(f"policy pauses {plan.seed}")
        self.visit_rng = random.Random(f"visits {plan.seed}")
        self.policies_paused_until = 0.0
        self.count = 0
        self.everyone: list[TruePerson] = []
        self.patients_now: list[TruePerson] = []  # patients for whom the clinic has a card
        self.untouched: list[TruePerson] = []  # linked patients whose card is still correct
        self.to_link: list[TruePerson] = []
        self.unread_bookings: dict[str, str] = {}  # labels by ID at the portal
        self.follow_ups: list[Callable[[], None]] = []
        self.expected: dict[str, tuple[TruePerson, str]] = {}  # results that must arrive, with their numbers

    # ------------------------------------------------------------ patients and their cards
    def _new_number(self) -> str:
        self.count += 1
        digits = f"7756410835{self.count:05d}"
        self.log.identifiers.add(number := digits + luhn.calc_check_digit(digits))
        return number

    def _new_person(self, **attributes: Any) -> TruePerson:
        number = self._new_number()
        digits = f"{200_000_000 + self.count}"
        check = sum(int(digit) * (9 - position) for position, digit in enumerate(digits)) % 101 % 100
        unique = {
            "last_name": f"Зна{letters(self.count)}",
            "first_name": first_name_of(self.count),
            "birth_date": f"{1930 + self.count % 70}-0{1 + self.count // 70}-15",
            "snils": f"{digits}{check:02d}",
            "number": number,
        }
        person = TruePerson(account=str(1000 + self.count), **unique | attributes)
        person.esia_number = person.number
        self.everyone.append(person)
        self.patients_now.append(person)
        return person

    def _register(self, person: TruePerson, **mistakes: Any) -> TruePerson:
        card = new_document("emias", "policies", person.number, None, _CARD | {"last_name": person.last_name})
        person.ref = self.emias.user_create("policies", card | card_fields(person) | mistakes)
        self.log.cardholders[person.ref] = person
        return person

    def _edit(self, person: TruePerson, **changes: Any) -> int:
        self.emias.user_update("policies", person.ref, self.emias.doc("policies", person.ref) | changes)
        return self.emias.records_in("policies")[person.ref].version

    def _create_initial_records(self) -> None:
        self.untouched = [self._register(self._new_person()) for _ in range(10)]
        children = [TURNS_EIGHTEEN] * 2 if BIRTHDAY in self.events else []
        self.teenagers = [self._register(self._new_person(birth_date=born)) for born in children]
        self.newborn = self._register(self._new_person(first_name=None, birth_date=NEWBORN))
        self.to_link = [*self.untouched, *self.teenagers, self.newborn]

    def _create_initial_links(self) -> None:
        """Do nothing. Patients consent in `perform_action`, after medmost has read their policy."""

    # ------------------------------------------------------------ actions
    def perform_action(self) -> None:
        self._observe()
        self._apply_pause()
        if self.visit_rng.random() < VISIT_PROBABILITY:
            self.visit_rng.choice((self._book_at_clinic, self._book_at_portal, self._cancel_visit))()
        draw = self.workload_rng.random()
        if self.teenagers and self.loop.now > MIDNIGHT + 60:
            self.record_fault(BIRTHDAY, "emias", "policies", self.teenagers[0].ref, None)
            self._consent_again(self.teenagers)
            self.teenagers = []
        elif draw < 0.1 and self.follow_ups:
            self.follow_ups.pop(0)()
        elif draw < 0.2 and (linked := [person for person in self.untouched if person not in self.to_link]):
            self._mix_up(self.workload_rng.choice(linked))
        else:
            self._enter_result(
                self.workload_rng.choice(self.patients_now[-6:] if draw < 0.6 else self.patients_now)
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
        self.emias.user_create(
            "results", new_document("emias", "results", person.number, label.split()[1], values)
        )

    def _book(self, side: str, person: TruePerson, number: str) -> None:
        index = len(self.log.owners)
        self.log.owners[label := f"метка {index}"] = person
        slot = (1 + index // 12, 8 + index % 12, 0, DOCTORS[0])
        values = {"comment": "1", "room": "1"}
        visit = new_document(side, "visits", number, slot, values | {"doctor_name": label})
        ref = self.systems[side].user_create("visits", visit)
        if side == "gosuslugi":
            self.unread_bookings[ref] = label
            self.log.bookings_read_at[label] = math.inf

    def _book_at_clinic(self) -> None:
        person = self.visit_rng.choice(self.patients_now[-12:])
        self._book("emias", person, person.number)

    def _book_at_portal(self) -> None:
        """Book under the number that the portal has for a citizen, which may be outdated."""
        portal = self.systems["gosuslugi"]
        citizens = [person for person in self.everyone if person.consents and person not in self.untouched]
        person = self.visit_rng.choice(citizens or self.everyone)
        for policy in (portal.doc("policies", ref) for ref in portal.live_refs("policies")):
            number = policy["Номер полиса"]
            is_own = describes(policy, person) and policy["Фамилия"].lower() == person.last_name.lower()
            if number in (person.esia_number, person.number) and is_own:
                self._book("gosuslugi", person, number)

    def _cancel_visit(self) -> None:
        side = self.visit_rng.choice(BOTH)
        system = self.systems[side]
        refs = [
            ref
            for ref in system.live_refs("visits")
            if status_of(side, system.doc("visits", ref)) == "booked"
        ]
        if refs:
            ref = self.visit_rng.choice(refs)
            cancelled = {STATUS[side]: STATES["cancelled"][side == "emias"]}
            system.user_update("visits", ref, system.doc("visits", ref) | cancelled)

    def _mix_up(self, person: TruePerson) -> None:
        actions = {
            CORRECTED: self._correct_number,
            REUSED: self._delete_card,
            NAMESAKE: self._add_namesake,
            TWIN_BIRTH: self._add_sibling,
            OVERWRITTEN: self._overwrite_card,
        }
        if names := [name for name in self.events if name in actions]:
            name = self.workload_rng.choice(names)
            self.untouched.remove(person)
            self.record_fault(name, "emias", "policies", person.ref, None)
            if self.pause_rng.random() < PAUSE_PROBABILITY:
                self.policies_paused_until = self.loop.now + PAUSE_SECONDS
            self._apply_pause()
            actions[name](person)

    def _apply_pause(self) -> None:
        if self.process is not None and self.process.ready:
            self.process.pause_policies(paused=self.loop.now < self.policies_paused_until)

    def _correct_number(self, person: TruePerson) -> None:
        """The number was mistyped, and its real owner is registered later."""
        mistyped = person.number
        person.number = self._new_number()
        self._edit(person, policyNumber=person.number)
        self.follow_ups.append(lambda: self._reuse(mistyped))

    def _delete_card(self, person: TruePerson) -> None:
        self.emias.user_delete("policies", person.ref)
        self.patients_now.remove(person)
        person.undisturbed = False
        self.follow_ups.append(lambda: self._reuse(person.number))

    def _reuse(self, number: str) -> None:
        owner = self._register(self._new_person(number=number, undisturbed=False))
        self._enter_result(owner)
        if self.workload_rng.random() < 0.5:
            self.to_link.append(owner)

    def _add_namesake(self, person: TruePerson) -> None:
        """Register a namesake with the patient's SNILS.

        The two are indistinguishable until it is corrected.
        """
        shared_attributes = {
            name: getattr(person, name) for name in ("last_name", "first_name", "birth_date")
        }
        namesake = self._register(
            self._new_person(**shared_attributes, identifying_version=None), snils=person.snils
        )

        def correct() -> None:
            namesake.identifying_version = self._edit(namesake, snils=namesake.snils)

        self.follow_ups.append(correct)

    def _add_sibling(self, _: TruePerson) -> None:
        """Newborn twins have no first names yet, and both use their mother's SNILS."""
        shared_attributes = {
            name: getattr(self.newborn, name) for name in ("last_name", "first_name", "birth_date", "snils")
        }
        self._register(self._new_person(**shared_attributes))

    def _overwrite_card(self, person: TruePerson) -> None:
        """Overwrite the card with another patient's data, in one edit or starting with the name."""
        other_patient = self._new_person(number=person.number, ref=person.ref)
        self.log.cardholders[person.ref] = other_patient
        self.patients_now.remove(person)
        person.undisturbed = False
        changes = card_fields(other_patient)
        if self.workload_rng.random() < 0.5:
            for name in ("snils", "birthDate"):
                later = {name: changes.pop(name)}
                self.follow_ups.append(lambda later=later: self._edit(other_patient, **later))  # type: ignore[misc,  # default argument
        other_patient.identifying_version = self._edit(other_patient, **changes)

    # ------------------------------------------------------------ observations
    def _observe(self) -> None:
        """Record which patients medmost can identify, link them, and check each citizen's page."""
        process = self.process
        if process is None or not process.ready:
            return
        for person in self.everyone:
            if person.identified_at == math.inf and person.identifying_version is not None:
                version, state = process.card(person.ref)
                if version >= person.identifying_version or state == "quarantined":
                    person.identified_at = self.loop.now
        for ref in self.unread_bookings.keys() & process.known_versions("gosuslugi").keys():
            self.log.bookings_read_at[self.unread_bookings.pop(ref)] = self.loop.now
        self.to_link = [person for person in self.to_link if not process.is_linked(person)]
        for person in self.to_link:
            if person.identified_at < math.inf:
                process.consent(person, by_parent=person.birth_date in (TURNS_EIGHTEEN, NEWBORN))
        for person in self.everyone:
            if person.consents and (not self._workload_running or self.workload_rng.random() < 0.3):
                self.log.check_page(person, process.page_of(person))

    def _check_invariants(self) -> list[str]:
        """Also check that results still arrive for patients whose identity is certain."""
        assert self.process is not None
        self.to_link = []
        self._observe()
        system = self.systems["gosuslugi"]
        arrived = {system.doc("results", ref)["Наименование"] for ref in system.live_refs("results")}
        return (
            self._unread_changes()
            + self._misplaced_records()
            + list(check_copies(self.systems))
            + self._missing_records()
            + [
                f"out-of-sync: {label} of a linked person has not arrived"
                for label, (person, number) in self.expected.items()
                if label not in arrived
                and person.undisturbed
                and person.number == number
                and self.process.is_linked(person)
                and self.process.card(person.ref)[1] == "level"
            ]
        )

    def _missing_records(self) -> list[str]:
        """Report linked people's records that are not shown, unless they are listed because of a mix-up."""
        assert self.process is not None
        snapshot = dump_state(self.process.database)
        problems = []
        pairs = listed_pairs(snapshot)
        listed = {ref for _, side, ref, pair in snapshot["aliases"] if side == "emias" and pair in pairs}
        for ref, label in not_shown(self.systems).items():
            owner = self.log.owners[label]
            if not owner.has_consented(self.loop.now, self.loop.now) or not self.process.is_linked(owner):
                continue
            if self._is_on_other_card(ref, owner):
                continue
            if ref not in listed and not self.process.is_suspended(owner):
                problems.append(f"not-shown: {ref} ({label}) is neither at gosuslugi nor listed")
            elif not self._was_mixed_up(owner):
                problems.append(f"unexplained: {ref} ({label}) is held without a cause")
        return problems

    def _is_on_other_card(self, ref: str, owner: TruePerson) -> bool:
        """Return whether the clinic has left a record under a previous number that another person now has."""
        [doc] = [self.emias.doc(name, ref) for name in LABEL if ref in self.emias.live_refs(name)]
        return any(other.number == doc["policyNumber"] != owner.number for other in self.patients_now)

    def _was_mixed_up(self, person: TruePerson) -> bool:
        """Return whether the clinic has deleted a person's card or used their number for someone else."""
        numbers = {person.number, person.esia_number}
        return person not in self.patients_now or any(
            other is not person and numbers & {other.number, other.esia_number} for other in self.everyone
        )

    def _misplaced_records(self) -> list[str]:
        """Report misplaced records, even unavoidable ones. Only a listed portal booking may stay."""
        assert self.process is not None
        query = "SELECT g_ref FROM pair WHERE state = 'ambiguous'"
        listed = self.process.database.read_sync(lambda tx: {ref for (ref,) in tx.execute(query)})
        return [
            f"wrong-patient: {label} stays in another person's account"
            for ref, label in self.log.misplaced(self.systems["gosuslugi"]).items()
            if not (label in self.log.bookings_read_at and ref in listed)
        ]

    def _unread_changes(self) -> list[str]:
        """Report visits and results that medmost has yet to poll, because they may still cause a write."""
        assert self.process is not None
        known = {side: self.process.known_versions(side) for side in BOTH}
        return [
            f"out-of-sync: {collection} {ref} at {side} has not been read"
            for side, collection in (("emias", "results"), ("emias", "visits"), ("gosuslugi", "visits"))
            for ref in self.systems[side].live_refs(collection)
            if known[side].get(ref) != self.systems[side].records_in(collection)[ref].version
        ]

    def _check_erasure(self) -> list[str]:
        return []


def card_fields(person: TruePerson) -> Doc:
    return {
        "lastName": person.last_name,
        "firstName": person.first_name or "-",
        "birthDate": person.birth_date,
        "snils": person.snils,
    }
