"""True identities and the invariants checked against them. This module imports nothing from medmost.

Every result has a label, and only the simulation knows its owner. The invariants apply to a patient as soon
as medmost has read a policy that identifies that patient uniquely.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field

from simulation.effect_log import EffectLog
from simulation.system_model import Doc, Effect, StoredRecord, SystemModel

IN_FLIGHT_SECONDS = 30.0
"""A request that was prepared before a change can still arrive this much later."""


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
    owners: dict[str, TruePerson] = field(default_factory=dict)  # by the label of a result

    def record_effect(self, system: SystemModel, effect: Effect, stored: StoredRecord) -> None:
        if effect.by != "medmost":
            return
        self.writes += 1
        if effect.side != "gosuslugi" or effect.after is None:
            return
        self.synced[effect.op if effect.op != "put" else "edit"] += 1
        number, since = effect.after["Номер полиса"], effect.requested_at - IN_FLIGHT_SECONDS
        if effect.collection == "results":
            label = effect.after["Наименование"]
            owner = self.owners[label]
            if owner.identified_at < since:
                if not owner.has_consented(since, effect.requested_at):
                    self.problems.append(f"no-consent: {label} was sent without its owner's valid consent")
                if not all(_describes(policy, owner) for policy in _with_number(system, "policies", number)):
                    self.problems.append(f"wrong-patient: {label} was sent under another person's policy")
        elif effect.op == "create":
            self.problems += [
                f"wrong-patient: a new policy exposes {result['Наименование']} to another person"
                for result in _with_number(system, "results", number)
                if not _describes(effect.after, self.owners[result["Наименование"]])
                and self.owners[result["Наименование"]].identified_at < since
            ]

    def check_page(self, viewer: TruePerson, labels: list[str]) -> None:
        """Check the results that medmost shows to a citizen."""
        self.problems += [
            f"wrong-patient: {label} was shown to another person"
            for label in labels
            if self.owners[label] is not viewer and self.owners[label].identified_at < math.inf
        ]


def _with_number(system: SystemModel, collection: str, number: str) -> list[Doc]:
    docs = (system.doc(collection, ref) for ref in system.live_refs(collection))
    return [doc for doc in docs if doc["Номер полиса"] == number]


def _describes(policy: Doc, person: TruePerson) -> bool:
    """Compare by birth date, which differs for all people who can share a number."""
    return "-".join(reversed(policy["Дата рождения"].split("."))) == person.birth_date
