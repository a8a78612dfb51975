"""Answers the hub's questions from the state:
who a patient is, and where, with whom and when a visit is possible.

Times and schedules lie in plain columns (`store.offers`).
Opened are only the few records whose names are shown.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Final

import msgspec

from medmost.domain.identity import name_key
from medmost.domain.record import Fields, Side
from medmost.domain.states import PairState, Presence
from medmost.domain.values import parse
from medmost.domain.values.moscow_time import MOSCOW
from medmost.mapping.crosswalk import Crosswalk, load_crosswalks, read_crosswalk
from medmost.store.channels import availability
from medmost.store.channels.availability import Offer
from medmost.store.records import pairs, patients
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.replan import identifying_fields
from medmost.systems.soap.envelope import OURS

FIRST_DAY: Final = date(1970, 1, 1)
KEPT: Final = 20_000
"""Opened schedules and organizations that are remembered until they change."""


class Asked(msgspec.Struct, frozen=True, kw_only=True):
    """What the hub says of a patient, as it writes it; empty where it says nothing."""

    policy_number: str = ""
    snils: str = ""
    birth_date: str = ""
    last_name: str = ""
    first_name: str = ""
    patronymic: str = ""


class Organization(msgspec.Struct, frozen=True):
    oid: str
    name: str
    address: str
    phone: str


class Post(msgspec.Struct, frozen=True):
    id: str
    name: str
    clinic: str = ""


class Doctor(msgspec.Struct, frozen=True, kw_only=True):
    """`days`: those with free time. `schedule`: one of the doctor's."""

    last_name: str
    first_name: str
    patronymic: str
    snils: str
    schedule: str
    days: tuple[date, ...] = ()


class FreeTime(msgspec.Struct, frozen=True):
    id: str
    at: str
    room: str


class Span(msgspec.Struct, frozen=True):
    """The time that a question is about, as UTC seconds, and the hours of a day."""

    since: float
    until: float
    early: str = "00:00:00"
    late: str = "24"

    def holds(self, at: int) -> bool:
        return self.early <= f"{datetime.fromtimestamp(at, MOSCOW):%H:%M:%S}" <= self.late


class Directory:
    """`posts`: the table that gives EMIAS' specialities their official posts."""

    def __init__(self, context: Context, posts: Crosswalk) -> None:
        self._context = context
        self._posts: dict[str, Post] = {}
        for code, rule in posts.codes.items():
            official, title = str(rule.wire(Side.GOSUSLUGI)[0]), posts.titles[code]
            self._posts |= {str(one): Post(official, title or official) for one in rule.wire(Side.EMIAS)}
        self._opened: dict[int, PairRow] = {}

    # ------------------------------------------------------------ who
    def patient(self, tx: Transaction, question: Asked) -> PairRow | None:
        """Returns the policy of a patient, found by its number or else the SNILS.

        None unless the birth date and all names agree:
        the hub asks in the citizen's name, and anybody may try.
        """
        found = [
            row
            for row in self._policies(tx, question)
            if _agrees(identifying_fields(row.pair) or {}, question)
        ]
        found.sort(key=lambda row: (identifying_fields(row.pair) or {}).get("status") != "active")
        return found[0] if found else None

    def _policies(self, tx: Transaction, question: Asked) -> list[PairRow]:
        kind, cipher = self._context.kind("policy"), self._context.cipher
        if question.policy_number:
            number = parse.policy_number(question.policy_number) or question.policy_number.strip()
            index = self._context.patient_index(kind, {"policy_number": number})
            group = sorted(patients.group(tx, index)) if index is not None else []
            ids = [id_ for one in group for id_ in pairs.ids_of_patient(tx, one, ("policy",))]
        else:
            ids = patients.with_snils(tx, cipher, _digits(question.snils)) if question.snils else []
        rows = pairs.by_ids(tx, cipher, ids).values()
        return [row for row in rows if row.state != PairState.CLOSED and not row.pair.hold]

    # ------------------------------------------------------------ where and when
    def organizations(self, tx: Transaction, attached: str = "") -> list[Organization]:
        """Returns the organizations where somebody receives patients, the patient's own first."""
        now = self._context.clock.now()
        oids = {oid for oid, speciality in availability.schedules(tx, now) if speciality in self._posts}
        found = []
        for shown in self._open(tx, availability.named(tx, "organization", oids)).values():
            name = str(shown["short_name"] or shown["full_name"])
            found.append(
                Organization(str(shown["oid"]), name, str(shown["address"] or ""), str(shown["phone"] or ""))
            )
        return sorted(found, key=lambda one: (one.oid != attached, one.name, one.oid))

    def posts(self, tx: Transaction, oid: str) -> list[Post]:
        """Returns the posts that receive patients in an organization."""
        there = [
            speciality
            for clinic, speciality in availability.schedules(tx, self._context.clock.now())
            if clinic == oid
        ]
        found = {post.id: post for one in there if (post := self._posts.get(one)) is not None}
        return [
            msgspec.structs.replace(post, clinic=oid)
            for post in sorted(found.values(), key=lambda one: one.name)
        ]

    def doctors(self, tx: Transaction, oid: str, posts: Iterable[str], span: Span) -> list[Doctor]:
        """Returns the doctors of these posts in an organization, each with the days that have free time."""
        schedules = self._schedules(tx, oid, posts)
        days = availability.days(tx, [one.name for one in schedules], span.since, span.until)
        opened, found = self._open(tx, schedules), dict[str, Doctor]()
        for offer in schedules:
            if (shown := opened.get(offer.pair)) is None:
                continue
            free = {FIRST_DAY + timedelta(day) for day in days.get(offer.name, ())}
            before = found.get(str(shown["doctor_snils"]))
            one = Doctor(
                last_name=str(shown["doctor_last_name"] or ""),
                first_name=str(shown["doctor_first_name"] or ""),
                patronymic=str(shown["doctor_patronymic"] or ""),
                snils=str(shown["doctor_snils"]),
                schedule=before.schedule if before is not None and before.days else offer.name,
                days=tuple(sorted(free | set(before.days if before is not None else ()))),
            )
            found[one.snils] = one
        return sorted(found.values(), key=lambda one: (one.last_name, one.first_name, one.snils))

    def times(
        self, tx: Transaction, oid: str, snils: str, posts: Iterable[str], span: Span
    ) -> list[FreeTime]:
        """Returns the free times of a doctor in an organization."""
        schedules = self._schedules(tx, oid, posts)
        opened = self._open(tx, schedules)
        theirs = [
            one
            for one in schedules
            if one.pair in opened and opened[one.pair]["doctor_snils"] == _digits(snils)
        ]
        return self._times(tx, theirs, opened, span)

    def times_of(self, tx: Transaction, schedules: Iterable[str], span: Span) -> list[FreeTime]:
        """The same for schedules that are known by their ids."""
        found = availability.named(tx, "schedule", schedules)
        return self._times(tx, found, self._open(tx, found), span)

    def _times(
        self, tx: Transaction, schedules: Sequence[Offer], opened: Mapping[int, Fields], span: Span
    ) -> list[FreeTime]:
        found = [
            (at, FreeTime(slot_id(offer.name, at), moscow_time(at), str(opened[offer.pair]["room"] or "")))
            for offer in schedules
            if offer.pair in opened
            for at in availability.times(tx, offer.name, span.since, span.until)
            if span.holds(at)
        ]
        return [time for _, time in sorted(found, key=lambda one: (one[0], one[1].id))]

    def schedule(self, tx: Transaction, name: str) -> Fields | None:
        """Returns an open schedule by its id, if patients can book there."""
        known = [one for one in availability.named(tx, "schedule", [name]) if one.speciality in self._posts]
        return next(iter(self._open(tx, known).values()), None)

    def schedule_of(self, tx: Transaction, oid: str, snils: str, at: int) -> Fields | None:
        """Returns the schedule of a doctor in an organization at this time, else any of the doctor's."""
        schedules = availability.schedules_of(tx, oid, self._context.clock.now())
        opened = self._open(tx, schedules)
        theirs = [one for one in schedules if opened.get(one.pair, {}).get("doctor_snils") == _digits(snils)]
        theirs.sort(key=lambda one: availability.slot_at(tx, one.name, at) is None)
        return opened[theirs[0].pair] if theirs else None

    def without_post(self, tx: Transaction) -> list[str]:
        """Returns the specialities that nobody can book, because the table of posts lacks them."""
        return sorted(
            {one for _, one in availability.schedules(tx, self._context.clock.now())} - set(self._posts)
        )

    def _schedules(self, tx: Transaction, oid: str, posts: Iterable[str]) -> list[Offer]:
        """The open schedules of an organization for these posts; for all posts where none is named."""
        wanted, now = set(posts), self._context.clock.now()
        known = [(one, self._posts.get(one.speciality)) for one in availability.schedules_of(tx, oid, now)]
        return [one for one, post in known if post is not None and (not wanted or post.id in wanted)]

    def _open(self, tx: Transaction, found: Sequence[Offer]) -> dict[int, Fields]:
        """What EMIAS shows of these records."""
        if len(self._opened) > KEPT:
            self._opened = {}
        rows = pairs.query_by_ids(tx, self._context.cipher, [one.pair for one in found], self._opened)()
        self._opened |= rows
        shown = ((id_, row.pair.emias) for id_, row in rows.items())
        return {
            id_: state.now
            for id_, state in shown
            if state.presence == Presence.HERE and state.now is not None
        }


def load_posts(kinds: Path | None = None) -> Crosswalk:
    """Reads the table of official posts: the deployment's `post` among its crosswalks, else ours."""
    own = load_crosswalks(kinds) if kinds is not None and kinds.is_dir() else {}
    return own.get("post") or read_crosswalk(OURS / "post.csv")


def slot_id(schedule: str, at: int) -> str:
    """Names a time to the hub, which gives the name back with a booking."""
    return f"{schedule}.{at}"


def slot_of(name: str) -> tuple[str, int] | None:
    """Returns schedule and UTC seconds of a time that `slot_id` has named; None for any other name."""
    schedule, _, at = name.rpartition(".")
    return (schedule, int(at)) if schedule and at.isascii() and at.isdigit() and len(at) < 12 else None


def span_of(now: float, first: str, last: str, early: str = "", late: str = "") -> Span:
    """Reads the time that a question names; what is over is not asked about.

    Anything else counts as not said.
    """
    since, until = _midnight(first), _midnight(last, days=1)
    return Span(max(now, since or 0.0), until or now + 366 * 86_400, early or "00:00:00", late or "24")


def _midnight(text: str, days: int = 0) -> float | None:
    try:
        when = datetime.fromisoformat(text)
    except ValueError:
        return None
    day = (when.astimezone(MOSCOW) if when.tzinfo is not None else when).date()
    return datetime(day.year, day.month, day.day, tzinfo=MOSCOW).timestamp() + days * 86_400


def moscow_time(at: int) -> str:
    """Returns UTC seconds as the hub writes a time."""
    return datetime.fromtimestamp(at, UTC).astimezone(MOSCOW).isoformat()


def _agrees(policy: Fields, question: Asked) -> bool:
    """Tells whether the birth date and every name that was given are this policy's."""
    if not question.birth_date or policy.get("birth_date") != question.birth_date[:10]:
        return False
    if question.snils and policy.get("snils") and _digits(question.snils) != policy["snils"]:
        return False
    names = {name: getattr(question, name) for name in ("last_name", "first_name", "patronymic")}
    if not names["last_name"] and not names["first_name"]:
        return False
    return all(
        not name or name_key(name) == name_key(str(policy.get(field) or "")) for field, name in names.items()
    )


def _digits(text: str) -> str:
    return "".join(filter(str.isdecimal, text))
