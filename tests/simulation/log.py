"""What people did and what medmost did, as the oracle follows it: predicates that can be told at each effect.

Imports nothing of medmost. The words that a problem begins with are explained in docs/dev/simulation.md.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import Any

from simulation.model import Effect, Kept, Portal
from simulation.papers import (
    OTHER,
    PERSONAL,
    RARE,
    RULER,
    TOLD,
    Doc,
    Told,
    get,
    meant,
    natural,
    patient_of,
    spell,
    status_of,
)
from simulation.papers import token as new_token

WITHDRAWN_WITHIN = 60.0
"""Seconds after a withdrawal within which the last send may still leave (rule: linked-only);
its own travel comes on top.
"""
TRAVEL = 40.0
LOOKED_WITHIN = 45.0
"""Seconds between the look before a create and its effect: two deadlines and their travel."""
RELEASE_UNNOTICED = TRAVEL + 5.0
"""Seconds after a release in which a write may still rest on a record that was shown just before it."""
OWN = "особая пометка"
"""A member that no mapping knows: it must survive whatever medmost writes."""


@dataclass(slots=True)
class Entry:
    """A value that a person entered."""

    n: int
    at: float
    side: str
    collection: str
    ref: str
    name: str
    patient: str | None
    over: str | None  # the token it was entered on top of
    later: tuple[str, ...] = ()  # patients to whom its record was moved since


@dataclass
class Mass:
    """Many records that somebody removed at one side in one go:
    the other side keeps most until a person has looked.
    """

    side: str
    collection: str
    keys: set[Any]
    allowed: int
    carried: int = 0
    looked: bool = False


@dataclass
class Log:
    """One run's memory. `problems` are violations, each with its invariant first."""

    problems: list[str] = field(default_factory=list)
    tokens: dict[str, Entry] = field(default_factory=dict)
    children: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    shown: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    synced: Counter[str] = field(default_factory=Counter)
    acts: Counter[str] = field(default_factory=Counter)
    lags: list[float] = field(default_factory=list)
    writes: int = 0
    count: int = 0
    links: dict[str, list[list[float]]] = field(default_factory=lambda: defaultdict(list))
    once_unlinked: set[str] = field(default_factory=set)
    answers: dict[int, int] = field(default_factory=dict)  # conflict id -> accepted decisions
    exempt: Counter[tuple[str, str]] = field(default_factory=Counter)
    """(ref, field) -> decisions that may have been taken: all but those that medmost refused"""
    renamed: dict[str, str] = field(default_factory=dict)  # policy number -> the one it became
    released: float = float("inf")  # when a release began to call a field otherwise
    # policies whose field was lost while nobody could know
    met_by_release: set[str] = field(default_factory=set)
    keys: dict[tuple[str, str, str], set[Any]] = field(default_factory=lambda: defaultdict(set))
    deleted: dict[tuple[str, Any], set[str]] = field(default_factory=lambda: defaultdict(set))
    overwritten: list[tuple[Effect, str, str, str | None]] = field(default_factory=list)
    statuses: dict[tuple[str, str], list[str]] = field(default_factory=lambda: defaultdict(list))
    names: set[str] = field(default_factory=set)  # what must never show in logs or addresses
    lines: list[str] = field(default_factory=list)
    mistaken: set[tuple[str, Any, str | None]] = field(default_factory=set)
    "collection, key and former patient of records that a clinic has moved to their right patient"
    moved: dict[str, str] = field(default_factory=dict)  # visit at Gosuslugi -> the one that EMIAS moved
    strange: set[tuple[str, str, str]] = field(default_factory=set)
    "records (side, collection, ref) in whose place another was shown, and those others"
    masses: list[Mass] = field(default_factory=list)
    # side -> since when a person lets nothing be sent there
    paused: dict[str, float] = field(default_factory=dict)
    touched: dict[tuple[str, str, str], float] = field(default_factory=dict)
    _carried: dict[tuple[str, str, str], str] = field(default_factory=dict)
    _written: dict[tuple[str, str, str, str], int] = field(default_factory=lambda: defaultdict(int))
    _origins: dict[tuple[str, str, str], str] = field(default_factory=dict)
    _observed: set[str] = field(default_factory=set)
    stops: list[tuple[float, float]] = field(default_factory=list)
    "from when until when the machine stood still, perhaps between a look and the create that followed"
    restored_at: float = -1.0
    "when the state was last brought back from a copy: what it knew since is forgotten"

    def stood_still(self, since: float) -> float:
        """Seconds since then in which the machine stood still: it could hear of nothing."""
        return sum(max(0.0, until - max(start, since)) for start, until in self.stops)

    # ------------------------------------------------------------ people
    def value(self, told: Told, side: str, collection: str, patient: str | None) -> tuple[str, str]:
        """A new token as it is spelt at a side, and what it means."""
        self.count += 1
        value = new_token(told.spelt, self.count)
        means = meant(told.spelt, value) or ""
        self.tokens[means] = Entry(self.count, 0.0, side, collection, "", told.name, patient, None)
        if told.spelt in ("phone", "email"):
            self.names.add(value)
        return spell(told.spelt, side, value), means

    def entered(self, means: str, at: float, ref: str, over: str | None) -> None:
        entry = self.tokens[means]
        entry.at, entry.ref = at, ref
        if over is not None and over in self.tokens and RULER.get(entry.collection, entry.side) == entry.side:
            entry.over = over
            self.children[over].add(means)

    def corrected(self, side: str, collection: str, ref: str, doc: Doc, right: str) -> None:
        """A record turns out to be another patient's:
        what it shows is theirs, and the former copy has to go.
        """
        for told in TOLD[collection]:
            entry = self.tokens.get(meant(told.spelt, get(doc, told.at(side))) or "")
            if entry is not None:
                entry.later += (right,)
        for key in self.keys[side, collection, ref]:
            self.deleted[collection, key].add(side)
            self.mistaken.add((collection, key, patient_of(side, collection, doc)))

    def is_about(self, entry: Entry, patient: str | None) -> bool:
        """Was a value entered about this patient, or has its record become theirs?"""
        return self.person(patient) in {self.person(one) for one in (entry.patient, *entry.later)}

    def linked(self, patient: str, at: float) -> None:
        self.links[patient].append([at, float("inf")])

    def unlinked(self, patient: str, at: float) -> None:
        self.once_unlinked.add(patient)
        if self.links[patient]:
            self.links[patient][-1][1] = min(self.links[patient][-1][1], at)

    def looked_at(self, collections: set[str]) -> None:
        """A person has let the brakes of these go; "" is all of them."""
        for mass in self.masses:
            mass.looked |= bool({"", mass.collection} & collections)

    def decided(self, id_: int) -> None:
        self.answers[id_] = self.answers.get(id_, 0) + 1

    def person(self, number: str | None) -> str | None:
        """The newest number of the one who was known by this number."""
        while number in self.renamed:
            number = self.renamed[number]
        return number

    def is_decided(self, ref: str, name: str) -> bool:
        return bool(self.exempt[ref, name] or self.exempt[ref, "*"])

    # ------------------------------------------------------------ effects
    def effect(self, portal: Portal, effect: Effect, kept: Kept) -> None:
        """Called with every accepted write, whoever made it."""
        side, collection, after, before = effect.side, effect.collection, effect.after, effect.before
        ours = effect.by == "medmost"
        self.writes += ours
        self.touched[side, collection, effect.ref] = effect.at
        if after is not None:
            self.keys[side, collection, effect.ref].add(natural(side, collection, after))
        if ours:
            self._guard(effect)
            if effect.op == "create":
                self._look_beside(portal, effect)
        for told in TOLD[collection]:
            was = meant(told.spelt, get(before, told.at(side))) if before is not None else None
            now = meant(told.spelt, get(after, told.at(side))) if after is not None else None
            if now is not None:
                self.shown[now].add(side)
            if ours and now != was:
                self._carry(effect, told, was, now)
            elif not ours and now != was:
                self._carried.pop((side, effect.ref, told.name), None)
                if was is not None:
                    self._written.pop((side, effect.ref, told.name, was), None)
        # Gosuslugi rejected an operator's decision about the status, so the visit is created again.
        rejected = side == "gosuslugi" and (collection, effect.ref) in portal.backward
        replaced = effect.op == "delete" and rejected and self.is_decided(effect.ref, "status")
        if ours and not replaced:
            self._other_changes(effect)
        if effect.op == "delete" and not ours:
            for key in self.keys[side, collection, effect.ref]:
                self.deleted[collection, key].add(side)

    def _guard(self, effect: Effect) -> None:
        """Who and under which consent (rule: patient-stays, rule: linked-only),
        and what nobody mapped (rule: held-field).
        """
        side, collection = effect.side, effect.collection
        doc = effect.after if effect.after is not None else effect.before or {}
        patient = patient_of(side, collection, doc)
        mistaken = (
            effect.op == "delete" and (collection, natural(side, collection, doc), patient) in self.mistaken
        )
        if collection in PERSONAL and not mistaken and not self._consented(patient, effect.asked):
            self.problems.append(
                f"no-consent: {effect.op} of {collection} {effect.ref} at {side} without a link in force"
            )
        if effect.op == "put" and (effect.before or {}).get(OWN) != (effect.after or {}).get(OWN):
            self.problems.append(
                f"field-lost: {collection} {effect.ref} at {side} lost a member that nobody maps"
            )
        if effect.op == "put" and collection != "policies":
            was = patient_of(side, collection, effect.before or {})
            if self.person(was) != self.person(patient):
                self.problems.append(
                    f"wrong-patient: {collection} {effect.ref} at {side} went from one patient to another"
                )
        if effect.op == "create" and effect.origin is not None:
            first = self._origins.setdefault((side, collection, effect.origin), effect.ref)
            if first != effect.ref:
                self.problems.append(
                    f"doubled: {collection} {first} and {effect.ref} at {side} carry one origin"
                )

    def _look_beside(self, portal: Portal, effect: Effect) -> None:
        """Medmost makes no record beside one of the same key, which a look would have shown."""
        twin = portal.twin(effect.collection, effect.after or {}, but=effect.ref)
        if twin is None:
            return
        where, other = (
            f"{effect.collection} {effect.ref} at {effect.side}",
            portal.of(effect.collection)[twin],
        )
        if (other.origin or "").startswith("mm-"):
            self.problems.append(f"doubled: {where} was made though medmost had made {twin}")
        age = effect.at - self.touched.get((effect.side, effect.collection, twin), effect.at)
        if age > LOOKED_WITHIN and not self.stops:
            self.problems.append(f"doubled: {where} was made beside {twin}, there for {age:.0f} s")

    def has_link(self, patient: str) -> bool:
        """By any of the numbers this person has had."""
        person = self.person(patient)
        standing = [
            number for number, spans in self.links.items() if any(end == float("inf") for _, end in spans)
        ]
        return any(self.person(number) == person for number in standing)

    def _consented(self, patient: str | None, at: float) -> bool:
        person = self.person(patient)
        spans = [one for number, held in self.links.items() if self.person(number) == person for one in held]
        return any(start <= at <= end + WITHDRAWN_WITHIN + TRAVEL for start, end in spans)

    def _carry(self, effect: Effect, told: Told, was: str | None, now: str | None) -> None:
        """medmost changed a told field: from whom, in which order, over what."""
        side, ref, place = effect.side, effect.ref, (effect.side, effect.ref, told.name)
        entry = self.tokens.get(now or "")
        if entry is not None and now is not None:
            self._observe(effect, entry, now)
            if not self.is_about(entry, patient_of(side, effect.collection, effect.after or {})):
                self.problems.append(
                    f"wrong-patient: {told.name} of another patient in {effect.collection} {ref} at {side}"
                )
            self._written[*place, now] += 1
            if self._written[*place, now] > 1 and effect.op == "put" and not self.is_decided(ref, told.name):
                self.problems.append(
                    f"doubled: {told.name} {now!r} written again to {effect.collection} {ref} at {side}"
                )
            last = self._carried.get(place)
            if last is not None and effect.op == "put" and not self.is_decided(ref, told.name):
                former = self.tokens[last]
                if former.side == entry.side and former.n > entry.n and former.ref == entry.ref:
                    self.problems.append(
                        f"order: {told.name} of {effect.collection} {ref} at {side} went back to {now!r}"
                    )
            self._carried[place] = now
        if was is not None and was in self.tokens and effect.op != "create":
            self.overwritten.append((effect, told.name, was, now))

    def _observe(self, effect: Effect, entry: Entry, now: str) -> None:
        if entry.side == OTHER[effect.side] and now not in self._observed:
            self._observed.add(now)
            self.lags.append(effect.at - entry.at)
            if effect.op == "put":
                self.synced["edit"] += 1

    def _other_changes(self, effect: Effect) -> None:
        side, collection = effect.side, effect.collection
        if (
            collection == "policies"
            and (effect.before or {}).get(RARE[side])
            and not (effect.after or {}).get(RARE[side])
        ):
            if side == "emias" and 0 <= effect.asked - self.released <= RELEASE_UNNOTICED:
                self.met_by_release.add(effect.ref)
            else:
                self.problems.append(
                    f"field-lost: {RARE[side]} of {effect.ref} at {side} was emptied though nobody emptied it"
                )
        if effect.op == "create":
            self.synced["create"] += 1
        elif effect.op == "delete":
            self.synced["delete"] += 1
            self._check_delete(effect)
        if collection == "visits" and effect.op == "put":
            was, now = status_of(side, effect.before or {}), status_of(side, effect.after or {})
            if was != now:
                self.synced["status"] += 1
        if collection == "requests" and effect.after is not None:
            titles = [row["title"] for row in rows(side, effect.after)]
            fresh = len(titles) - len(rows(side, effect.before or {}) if effect.before else [])
            self.synced["row"] += max(0, fresh) if effect.op == "put" else 0
            if twice := [title for title, times in Counter(titles).items() if times > 1]:
                self.problems.append(f"doubled: history of {effect.ref} at {side} has {twice} more than once")

    def _check_delete(self, effect: Effect) -> None:
        """Only what a person removed at the other side, seen as such, and only what nobody changed since."""
        side, collection = effect.side, effect.collection
        keys = self.keys[side, collection, effect.ref]
        if not any(OTHER[side] in self.deleted.get((collection, key), ()) for key in keys):
            self.problems.append(
                f"deleted: {collection} {effect.ref} deleted at {side} though nobody deleted it"
            )
        self._check_brake(effect, keys)
        if RULER.get(collection) or self.is_decided(effect.ref, "*"):
            return
        for told in TOLD[collection]:
            value = meant(told.spelt, get(effect.before or {}, told.at(side)))
            entry = self.tokens.get(value or "")
            if (
                entry
                and entry.side == side
                and OTHER[side] not in self.shown[value or ""]
                and told.owner != OTHER[side]
                and not self.is_decided(effect.ref, told.name)  # a person has seen it, and preferred another
            ):
                self.problems.append(
                    f"deleted: {collection} {effect.ref} deleted at {side} with new {told.name} {value!r}"
                )

    def _check_brake(self, effect: Effect, keys: set[Any]) -> None:
        """Of many deletes at once a part is carried, then a person is asked.
        The count may begin anew once.
        """
        for mass in self.masses:
            if (mass.side, mass.collection) != (
                OTHER[effect.side],
                effect.collection,
            ) or not keys & mass.keys:
                continue
            mass.carried += not mass.looked
            if mass.carried == 2 * mass.allowed + 1:
                self.problems.append(
                    f"deletes: {mass.carried} of {len(mass.keys)} deletes of {mass.collection} were carried"
                )


def rows(side: str, doc: Doc) -> list[Doc]:
    """The history of a request."""
    found: list[Doc] = doc["order"]["statuses"] if side == "gosuslugi" else doc.get("history", [])
    return found
