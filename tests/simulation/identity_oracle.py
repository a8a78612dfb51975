"""True identities and the invariants checked against them. This module imports nothing from medmost.

Every result and visit has a label, and only the simulation knows its owner. The invariants apply to a
patient as soon as medmost has read a policy that identifies that patient uniquely.
"""

import math
from dataclasses import dataclass, field

from simulation.effect_log import EffectLog
from simulation.labelled_outcome import LABEL
from simulation.system_model import Doc, Effect, StoredRecord, SystemModel

IN_FLIGHT_SECONDS = 30.0
"""A request that was prepared before a change can still arrive this much later."""
_HOLDER = ("Номер полиса", "Дата рождения")


@dataclass(eq=False)
class TruePerson:
    """A real person. `number` and `ref` locate the card that the clinic currently uses for this person."""

    account: str
    last_name: str
    first_name: str | None
    birth_date: str
    snils: str
    number: str
    ref: str = ""
    esia_number: str = ""  # ESIA does not receive corrections
    identifying_version: int | None = 1  # the version of the card that identifies the person, if any
    identified_at: float = math.inf
    consents: list[tuple[float, float]] = field(default_factory=list)  # periods of valid consent
    undisturbed: bool = True  # nothing has happened that needs an operator

    def has_consented(self, start: float, end: float) -> bool:
        return any(since <= end and start <= until for since, until in self.consents)


@dataclass
class IdentityLog(EffectLog):
    owners: dict[str, TruePerson] = field(default_factory=dict)  # by the label of a result or visit
    bookings_read_at: dict[str, float] = field(default_factory=dict)  # by the label of a portal booking
    cardholders: dict[str, TruePerson] = field(default_factory=dict)  # by the ID of a card in EMIAS

    def record_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        self.history.record(effect)
        if effect.by != "medmost":
            return
        self.writes += 1
        if effect.after is None or self.history.is_retraction(effect):
            return
        if effect.side == "emias":
            if effect.collection == "visits":
                self._check_booking(system, effect, effect.after)
            return
        self.synced[effect.op if effect.op != "put" else "edit"] += 1
        number = effect.after["Номер полиса"]
        since = effect.requested_at - IN_FLIGHT_SECONDS
        if effect.collection in LABEL:
            label = effect.after[LABEL[effect.collection]["gosuslugi"]]
            owner = self.owners[label]
            if owner.identified_at < since:
                if not owner.has_consented(since, effect.requested_at):
                    self.problems.append(f"no-consent: {label} was sent without its owner's valid consent")
                if not all(describes(policy, owner) for policy in _with_number(system, "policies", number)):
                    self.problems.append(f"wrong-patient: {label} was sent under another person's policy")
        elif effect.before is None or any(effect.before[name] != effect.after[name] for name in _HOLDER):
            labels = [
                doc[names["gosuslugi"]]
                for collection, names in LABEL.items()
                for doc in _with_number(system, collection, number)
            ]
            self.problems += [
                f"wrong-patient: a policy write exposes {label} to another person"
                for label in labels
                if not describes(effect.after, self.owners[label])
                and self.owners[label].identified_at < since
                and self.bookings_read_at.get(label, 0.0) < since  # medmost cannot protect an unread booking
            ]

    def _check_booking(self, emias: SystemModel, effect: Effect, visit: Doc) -> None:
        """Check a portal booking or cancellation that medmost has written to EMIAS."""
        label = visit[LABEL["visits"]["emias"]]
        since = effect.requested_at - IN_FLIGHT_SECONDS
        owner = self.owners[label]
        self.synced["booking"] += 1
        if owner.identified_at < since and not owner.has_consented(since, effect.requested_at):
            self.problems.append(f"no-consent: {label} was booked without its owner's valid consent")
        for ref in emias.live_refs("policies"):
            holder = self.cardholders[ref]
            has_number = emias.doc("policies", ref)["policyNumber"] == visit["policyNumber"]
            if has_number and holder is not owner and holder.identified_at < since:
                self.problems.append(f"wrong-patient: {label} was booked on another person's card")

    def misplaced(self, portal: SystemModel) -> dict[str, str]:
        """Return the labels of the records that the portal shows under another person's policy, by ID."""
        return {
            ref: label
            for collection, names in LABEL.items()
            for ref in portal.live_refs(collection)
            for doc in [portal.doc(collection, ref)]
            for policy in _with_number(portal, "policies", doc["Номер полиса"])
            if not describes(policy, self.owners[label := doc[names["gosuslugi"]]])
        }

    def check_page(self, viewer: TruePerson, labels: list[str]) -> None:
        """Check the records that medmost shows to a citizen."""
        self.problems += [
            f"wrong-patient: {label} was shown to another person"
            for label in labels
            if self.owners[label] is not viewer and self.owners[label].identified_at < math.inf
        ]


def _with_number(system: SystemModel, collection: str, number: str) -> list[Doc]:
    docs = (system.doc(collection, ref) for ref in system.live_refs(collection))
    return [doc for doc in docs if doc["Номер полиса"] == number]


def describes(policy: Doc, person: TruePerson) -> bool:
    """Compare by birth date, which differs for all people who can share a number."""
    return "-".join(reversed(policy["Дата рождения"].split("."))) == person.birth_date
