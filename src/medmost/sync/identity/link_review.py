"""Keeps each link with the person who consented (rule: link-follows-person).

A link is reviewed in the transaction that changes the identity, number, hold or existence of a policy that it
covers. The review compares the policies with the stored holder. It moves the link to a corrected number,
drops additional policies that are not the holder's, and suspends, resumes or ends the link.
"""

from collections.abc import Iterable, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from medmost.domain.consents.consent import AGE_SUSPENSIONS, ENDING_SUSPENSIONS, Suspension, age, has_term
from medmost.domain.patients.identity import (
    Person,
    Same,
    compare_with_consenter,
    completed,
    shares_snils_with_consenter,
)
from medmost.domain.record import POLICY, Side
from medmost.domain.states import Hold, Presence
from medmost.store.controls import task_items
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.store.records.consents.links import StoredLink
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.identity import history
from medmost.sync.identity.consent_end import delete_medical_values
from medmost.sync.identity.decisions import merge_people
from medmost.sync.identity.review import protect_erased_patients, review_policies, separate_patients
from medmost.sync.pairs.consents.authorization import expiry_of
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.document_cards import request_comparison
from medmost.sync.pairs.patients.owners import related_numbers
from medmost.sync.pairs.patients.policy_identity import (
    PolicySnapshot,
    is_deleted,
    person_at,
    person_on,
    reports_death,
)
from medmost.sync.pairs.replan import NUMBER_REUSED, replan
from medmost.sync.pairs.unit_of_work import UnitOfWork

SUSPENDED: Final = "MM-LINK-SUSPENDED"
NEEDS_CONSENT: Final = "MM-LINK-AGE"
CONSENT_EXPIRED: Final = "MM-LINK-EXPIRED"
_END_CODES: Final = {Suspension.EXPIRED: CONSENT_EXPIRED, Suspension.WITHDRAWN: "MM-LINK-WITHDRAWN"}
POLICY_DROPPED: Final = "MM-LINK-POLICY-DROPPED"
_NEEDS_OPERATOR: Final = frozenset({Suspension.OTHER_PERSON, Suspension.DECEASED, Suspension.UNVERIFIED})
"""Suspensions that remain after their cause is gone, because records may have been misfiled meanwhile."""
_IDENTITY_DOUBTS: Final = frozenset(
    {Suspension.IDENTITY_CHANGED, Suspension.OTHER_PERSON, Suspension.UNVERIFIED}
)


def load_active(tx: Transaction, context: Context, ids: Iterable[int]) -> list[StoredLink]:
    found = (links.by_id(tx, context.cipher, id_) for id_ in sorted(ids))
    return [link for link in found if link is not None and link.state == "active"]


@dataclass
class LinkReview:
    """One review of a set of links, committed as a single unit of work."""

    work: UnitOfWork
    changes: Mapping[int, PolicySnapshot | None] = field(default_factory=dict)
    confirmed: bool = False
    death_reported: bool = False
    affected: set[bytes] = field(default_factory=set)
    """Policy numbers whose records must be replanned."""
    dropped: list[PairRow] = field(default_factory=list)
    _ended: set[int] = field(default_factory=set)

    def apply(self, stored: list[StoredLink], contested: set[bytes]) -> None:
        """Review these links, the policies with the `contested` numbers, and the affected records."""
        work = self.work
        reviewed = deepcopy(stored)
        groups = {link.id: work.group(self._index(link)) for link in stored}
        for link in stored:
            if link.policy_pair is None:
                history.prepare_for_link(work, link)
                self.affected.update(filter(work.numbers.history, groups[link.id]))
        # A policy must be held before its link is reviewed, so that the link does not move to its number.
        protect_erased_patients(work, self.changes)
        review_policies(work, contested | work.numbers.changed)
        covered = {link.id: self._covered_policies(link) for link in reviewed}
        self._move(reviewed, covered)
        for link in reviewed:
            self._set_suspension(link, covered[link.id], self._with_number(link))
        changed = [(old, new) for old, new in zip(stored, reviewed, strict=True) if old != new]
        for old, new in changed:
            if new.suspension != old.suspension:
                new.suspended_at = work.now if new.suspension else None
                if old.suspension and new.suspension and new.policy_pair is not None:
                    task_items.follow_suspension(
                        work.tx,
                        new.policy_pair,
                        old.suspension,
                        new.suspension,
                        suspended_at=old.suspended_at,
                        now=work.now,
                    )
        links.save(work.tx, work.context.cipher, [new for _, new in changed])
        for id_ in sorted(self._ended):
            links.revoke(work.tx, id_, work.now)
        work.invalidate_patient_cache()
        for old, new in changed:
            if (old.suspension, old.policy_number) != (new.suspension, new.policy_number):
                self.affected |= groups[old.id] | work.group(self._index(new))
                self._report(old, new)
        numbers = work.numbers.changed
        work.numbers.changed = set()
        if self.confirmed:
            review_policies(work, numbers)
        moved = {row.patient_index for row in work.open_pairs(self.changes if contested else ())}
        separate_patients(work, numbers | (contested & moved))
        self.affected |= related_numbers(work, numbers)
        # A document follows a card that this review has accepted (rule: document-follows-card).
        accepted = [
            work.group(self._index(new))
            for old, new in zip(stored, reviewed, strict=True)
            if not new.suspension and (old != new or self.changes)
        ]
        rows = [
            *request_comparison(work, set[bytes]().union(*accepted)),
            *work.personal_records(self.affected),
        ]
        for row in {row.pair.id: row for row in rows}.values():
            replan(work, row)
        # A number loses its consent if its link ends, expires or stops covering it.
        consented = [groups[link.id] for link in stored if link.suspension not in ENDING_SUSPENSIONS]
        delete_medical_values(work, set[bytes]().union(*consented))
        if self.affected:
            work.context.schema_watch.to_read.update(Side)

    def review_first(self, link: StoredLink, policy: PairRow) -> None:
        """Review an unsaved link without queries. No other policy or person may ever have had its number."""
        link.policy_pair = policy.pair.id
        self._store_holder(link, policy, accept=False)
        self._set_suspension(link, [policy], [policy])

    def _report(self, old: StoredLink, new: StoredLink) -> None:
        result = (
            "ended" if new.id in self._ended else new.suspension or ("resumed" if old.suspension else "moved")
        )
        self.work.add_journal_note("links", f"{new.id} {result}")
        if new.suspension is not None and new.suspension != old.suspension:
            code = NEEDS_CONSENT if new.suspension in AGE_SUSPENSIONS else SUSPENDED
            code = _END_CODES.get(new.suspension, code)
            self.work.emit_event("link", "", POLICY, code, subject=new.id)
            if new.suspension == Suspension.IDENTITY_CHANGED:  # one review covers the link and its policy
                self.work.drop_event("link", "", POLICY, NUMBER_REUSED)

    def _index(self, link: StoredLink) -> bytes:
        return links.patient_index(self.work.context.cipher, link.policy_number)

    def _policies(self, ids: list[int]) -> list[PairRow]:
        self.work.load(ids)
        return [self.work.rows[id_] for id_ in ids if id_ in self.work.rows]

    def _with_number(self, link: StoredLink) -> list[PairRow]:
        """Return the policies that currently have the link's number, including deleted ones."""
        return self._policies(pairs.ids_of_patient(self.work.tx, self._index(link), [POLICY]))

    # ------------------------------------------------------------ the policies of a link
    def _covered_policies(self, link: StoredLink) -> list[PairRow]:
        """Return the policy that the consent was given for, followed by the holder's other policies."""
        work = self.work
        inherited = link.holder is None
        primary = next(iter(self._policies([link.policy_pair])), None) if link.policy_pair else None
        primary = primary or self._find_primary(link)
        if primary is None:
            link.policy_pair = 0
            return []
        accept = self.confirmed and link.suspension in _IDENTITY_DOUBTS
        if is_deleted(primary):  # the policy may have been entered again
            current = [row for row in self._with_number(link) if not is_deleted(row)]
            if len(current) == 1 and (accept or self._compare(link, current[0]) == "same"):
                primary = (
                    primary
                    if current[0].pair.id in patients.of_same_patient(work.tx, primary.pair.id)
                    else current[0]
                )
        link.policy_pair = primary.pair.id
        self._store_holder(link, primary, accept=accept)
        others = [id_ for id_ in patients.of_same_patient(work.tx, primary.pair.id) if id_ != primary.pair.id]
        return [
            primary,
            *(row for row in self._policies(others) if self._still_covers(link, row, inherited=inherited)),
        ]

    def _find_primary(self, link: StoredLink) -> PairRow | None:
        """Find the policy of a new link, or of a link that an earlier release stored only by its number."""
        work = self.work
        current = max(
            self._with_number(link), key=lambda row: (not is_deleted(row), -row.pair.id), default=None
        )
        previous = self._policies([id_ for _, id_ in patients.previous_holders(work.tx, [self._index(link)])])
        if current is None:
            return min(previous, key=is_deleted, default=None)
        person = person_on(work.context, current)
        for row in previous if link.holder is None and person is not None else ():
            other = person_on(work.context, row)
            if (
                person is not None
                and other is not None
                and compare_with_consenter(other, person).answer != "same"
                and row.pair.id not in patients.of_same_patient(work.tx, current.pair.id)
                and not patients.was_reassigned(work.tx, row.pair.id, current.pair.id)
            ):
                link.suspension = Suspension.UNVERIFIED
                patients.reassign_number(work.tx, self._index(link), row.pair.id, current.pair.id)
                work.invalidate_patient_cache()
                self.affected |= work.group(row.patient_index or self._index(link))
                for record in work.personal_records([self._index(link)]):
                    record.pair.holds.add(Hold.IDENTITY)
                self.affected.add(self._index(link))
        return current

    def _store_holder(self, link: StoredLink, primary: PairRow, *, accept: bool) -> None:
        person = person_on(self.work.context, primary)
        if accept:
            merge_people(self.work, [primary.pair.id], link.holder, person)
            link.holder = person or link.holder
            link.confirmed = {}
            link.suspension = None
        elif link.holder is None:
            before = self.changes.get(primary.pair.id)
            link.holder = (before.person() if before else None) or person
        # Attributes that were unknown at the time of consent, such as a newborn's name, are added once.
        if link.holder and person and compare_with_consenter(link.holder, person).answer == "same":
            link.holder = completed(link.holder, person)
            if self.confirmed and link.suspension in AGE_SUSPENSIONS and person.birth_date:
                link.holder = replace(link.holder, birth_date=person.birth_date)

    def _still_covers(self, link: StoredLink, row: PairRow, *, inherited: bool) -> bool:
        """Return whether the link still covers an additional policy. If not, separate the policy from it.

        `inherited` is true at the first review. An earlier release did not record who confirmed a policy.
        """
        work = self.work
        id_ = row.pair.id
        person = person_on(work.context, row)
        if link.holder is None or person is None or shares_snils_with_consenter(link.holder, person):
            return True
        matches_holder = compare_with_consenter(link.holder, person).answer == "same"
        if inherited and matches_holder and person.first_name is not None:
            link.confirmed[id_] = person
        if id_ in link.confirmed and compare_with_consenter(link.confirmed[id_], person).answer == "same":
            return True
        self.affected |= work.group(row.patient_index) if row.patient_index else set()
        patients.separate(work.tx, id_)
        work.invalidate_patient_cache()
        link.confirmed.pop(id_, None)
        self.dropped.append(row)
        work.add_journal_note("links", f"{link.id} dropped {id_}")
        work.emit_event("link", "", POLICY, POLICY_DROPPED, subject=link.id)
        return False

    def _compare(self, link: StoredLink, row: PairRow) -> Same:
        """Compare a policy with the holder. In Gosuslugi, a small difference is only a field conflict."""
        expected = link.confirmed.get(row.pair.id) or link.holder
        context = self.work.context
        if expected is None:
            return "same"
        emias, gosuslugi = (person_at(context, row, side) for side in (Side.EMIAS, Side.GOSUSLUGI))
        if gosuslugi is not None and compare_with_consenter(expected, gosuslugi).answer == "different":
            return "different"
        person: Person | None = emias or gosuslugi
        return "same" if person is None else compare_with_consenter(expected, person).answer

    # ------------------------------------------------------------ the number of a link
    def _move(self, reviewed: list[StoredLink], covered: Mapping[int, list[PairRow]]) -> None:
        """Move each link to the current number of its policy, unless another link stays on that number."""
        work = self.work
        cipher = self.work.context.cipher
        targets: dict[str, StoredLink] = {}
        for link in reviewed:
            row = next(
                (row for row in covered[link.id] if not is_deleted(row)), next(iter(covered[link.id]), None)
            )
            person = None if row is None or row.pair.hold else person_on(work.context, row)
            number = None if person is None else person.policy_number
            if (
                row
                and number
                and number != link.policy_number
                and links.patient_index(cipher, number) == row.patient_index
            ):
                targets.setdefault(number, link)
        occupants = {
            link.policy_number: link.id
            for link in links.of_patients(
                work.tx, cipher, [links.patient_index(cipher, number) for number in targets]
            )
        }
        while blocked := [
            number
            for number in targets
            if number in occupants and all(link.id != occupants[number] for link in targets.values())
        ]:
            for number in blocked:
                targets.pop(number).suspension = Suspension.OTHER_PERSON
        for number, link in targets.items():
            if link.suspension == Suspension.OTHER_PERSON:
                link.suspension = None  # the other person keeps the old number, and its records are held
            link.previous_numbers = sorted({*link.previous_numbers, link.policy_number})
            link.policy_number = number

    # ------------------------------------------------------------ the state of a link
    def _set_suspension(self, link: StoredLink, covered: list[PairRow], with_number: list[PairRow]) -> None:
        work = self.work
        if self.confirmed and link.suspension == Suspension.DECEASED:
            link.death_dismissed = True
            link.suspension = None
        live = [row for row in covered if not is_deleted(row)]
        self._store_age(link, live)
        others = [row for row in with_number if row not in covered]
        sharing = [row for row in others if not is_deleted(row)]
        # Until its deletion is delivered, a policy at Gosuslugi still receives the records under its number.
        remaining = [
            row for row in others if is_deleted(row) and row.pair.gosuslugi.presence == Presence.HERE
        ]
        verdicts = {self._compare(link, row) for row in (*live, *sharing)}
        if covered and not live and "different" in verdicts:
            self._ended.add(link.id)  # the policy was deleted, and its number is another patient's now
            self.affected |= work.group(self._index(link))
            link.suspension = Suspension.OTHER_PERSON
        elif link.suspension not in _NEEDS_OPERATOR:
            verdicts |= {self._compare(link, row) for row in remaining}
            died = self.death_reported or any(map(reports_death, live))
            held = any(row.pair.holds & {Hold.QUARANTINED, Hold.IDENTITY} for row in (*live, *sharing))
            held = held or any(row.pair.hold == Hold.QUARANTINED for row in (*covered, *remaining))
            causes = (
                ("different" in verdicts, Suspension.OTHER_PERSON),
                (died and not link.death_dismissed, Suspension.DECEASED),
                (expiry := expiry_of(link, work.context.ages, work.now), expiry),
                (held, Suspension.POLICY_HELD),
                ("ambiguous" in verdicts, Suspension.IDENTITY_CHANGED),
                (covered and not live, Suspension.POLICY_DELETED),
            )
            link.suspension = next((suspension for applies, suspension in causes if applies), None)

    def _store_age(self, link: StoredLink, live: list[PairRow]) -> None:
        """Store the birth date for the age limits. If it was corrected, the earlier date applies."""
        if link.holder is None or link.holder.birth_date is None:
            return
        people = [person_on(self.work.context, row) for row in live if self._compare(link, row) == "same"]
        born = link.holder.birth_date
        limits = self.work.context.ages
        link.birth_date = min(
            [born, *(person.birth_date for person in people if person and person.birth_date)]
        )
        first_consent_at = min(link.created_at, link.consented_at)
        minor = age(born, first_consent_at) < max(limits.own_consent, limits.representation_ends)
        link.age_limited = minor or bool(link.consent.get("representative")) or has_term(link.consent)
