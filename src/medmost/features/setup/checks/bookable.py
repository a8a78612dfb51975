"""Check whether a citizen can book through КУ ФЭР, and say why the other schedules are not offered."""

import csv
import io
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from medmost.app import App
from medmost.domain.appointments.specialties import ROLE, Specialty, specialty_key, specialty_name
from medmost.domain.errors import Fatal
from medmost.domain.record import Fields
from medmost.domain.rollout.stages import Stage
from medmost.domain.states import PairState
from medmost.features.federal.booking.clinics import Clinics, OfferedRecords
from medmost.features.federal.booking.posts import OTHERS, Post, Posts, load_posts
from medmost.features.rollout.stages.warnings import booking_warnings
from medmost.features.setup.checks.findings import general_finding
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.store.channels import availability
from medmost.store.channels.availability import Offer
from medmost.store.controls import stages
from medmost.store.records import counts
from medmost.store.transaction import Transaction
from medmost.systems.fhir.terminology import POSTS, SPECIALTIES
from medmost.translation import EMPTY, Message, join, verbatim
from medmost.translation import gettext as _

CODE: Final = "MM-CHECK-BOOKING"
_CLOSED: Final = _("closed for self-booking, ended, invalid or held: {count}")
_NO_CLINIC: Final = _("their organization is inactive or unknown: {count}")
_NOT_BOOKABLE: Final = _("citizens do not book this official position by themselves: {count}")
_NO_SPECIALTY: Final = _("no specialty is stated: {count}")
_NOT_LISTED: Final = _("post.csv does not list the specialty: {count}")
_NEW_FILE: Final = _(
    "create kinds/crosswalks/post.csv with these lines, fill in the position from dictionary 11.1002 in the "
    "first two columns, and restart medmost; join the specialties of one position in one row with |"
)
_MORE_LINES: Final = _(
    "add these lines to kinds/crosswalks/post.csv, fill in the position from dictionary 11.1002 as code and "
    "gosuslugi, and restart medmost; join the specialties of one position in one row with |"
)


async def check_booking(app: App) -> list[CheckFinding]:
    if not app.context.booking_enabled:
        return []
    try:
        posts = load_posts(app.config.folder / "kinds")
    except Fatal as error:  # the file has been edited since the start
        return [general_finding(error.code, Message.of(error), "problem", _("correct the file"))]
    return [
        await app.database.read_long(partial(_check_schedules, app=app, posts=posts)),
        *await app.database.read(partial(_check_stage, app=app)),
    ]


def _check_stage(tx: Transaction, app: App) -> list[CheckFinding]:
    visits = stages.stages(tx)["visit"]
    if visits.stage.share and visits.paused:
        message = _("citizens cannot book, because visits are paused")
        return [general_finding(CODE, message, "warning", verbatim("medmost resume"))]
    if not (warnings := booking_warnings(app.config, visits.stage)):
        return []
    if visits.stage is Stage.OBSERVE:  # every installation starts with it
        return [general_finding(CODE, _("booking opens when visits leave the stage observe"))]
    advice = _("set forward under gosuslugi.fer in systems.toml, or run medmost stage set visit full")
    return [general_finding(CODE, join(" ", warnings), "warning", advice)]


def _check_schedules(tx: Transaction, app: App, posts: Posts) -> CheckFinding:
    now = app.context.clock.now()
    by_state = counts.by_kind(tx, "pair")
    if not by_state.keys() & {"organization", "schedule"}:
        message = _("no schedule has been read yet, so booking is not checked")
        return general_finding(CODE, message, "warning", _("repeat the check when the service has read them"))
    records = OfferedRecords(app.context)
    schedules = availability.open_schedules(tx, now)
    clinics = Clinics(app.context, posts, records).active(tx, {offer.under for offer in schedules})
    active = {clinic.oid for clinic in clinics}
    by_reason: dict[Message | None, list[Offer]] = {}
    for offer in schedules:
        reason = _obstacle(posts, offer.speciality) if offer.under in active else _NO_CLINIC
        by_reason.setdefault(reason, []).append(offer)
    offered = by_reason.pop(None, [])
    stored = sum(count for state, count in by_state.get("schedule", {}).items() if state != PairState.CLOSED)
    reasons = Counter({reason: len(offers) for reason, offers in by_reason.items() if reason})
    reasons[_CLOSED] = max(stored - len(schedules), 0)
    summary = _("schedules that FER is offered: {offered} of {total}")
    parts = [summary.format(offered=len(offered), total=len(offered) + reasons.total())]
    parts += (reason.format(count=count) for reason, count in reasons.most_common() if count)
    can_book = any(availability.has_free_slot(tx, offer.name, now) for offer in offered)
    if not can_book:
        parts.insert(0, _("no citizen can book"))
        parts += [_("none of them has a free slot")] if offered else []
    unlisted = {offer.speciality: offer for offer in by_reason.get(_NOT_LISTED, ())}
    fields = records.load(tx, unlisted.values())
    names = {key: specialty_name(fields.get(offer.pair, {})) for key, offer in unlisted.items()}
    is_healthy = can_book and by_reason.keys() <= {_NOT_BOOKABLE}
    advice = _("correct the schedules and their slots in the clinic's system")
    return CheckFinding.create(
        code=CODE,
        severity="ok" if is_healthy else "warning",
        system="",
        kind="schedule",
        message=join("; ", parts),
        todo=EMPTY if is_healthy else advice if not names else _MORE_LINES if posts.is_own else _NEW_FILE,
        lines=list(_missing_lines(posts, names, (offer.speciality for offer in offered))) if names else [],
    )


def unlisted_specialties(posts: Posts, schedules: Iterable[Fields]) -> tuple[int, list[str]]:
    """Return the number of specialties that have a position, and the lines of `post.csv` for the others."""
    names = {specialty_key(fields): specialty_name(fields) for fields in schedules}
    offered = [key for key in names if posts.get(key)]
    unlisted = {key: name for key, name in names.items() if _obstacle(posts, key) is _NOT_LISTED}
    return len(offered), list(_missing_lines(posts, unlisted, offered)) if unlisted else []


def _obstacle(posts: Posts, key: str) -> Message | None:
    """Return the reason why a specialty has no position, or None if it has one."""
    if posts.get(key):
        return None
    specialty = Specialty.parse(key)
    if posts.official(specialty):
        return _NOT_LISTED
    is_stated = specialty.codes_in(POSTS) or specialty.codes_in(SPECIALTIES)
    if is_stated or (specialty.has_codes and len(specialty.codes_in(ROLE)) == 1):
        return _NOT_BOOKABLE
    return _NOT_LISTED if specialty.label else _NO_SPECIALTY


def _missing_lines(posts: Posts, names: dict[str, str], offered: Iterable[str]) -> Iterator[str]:
    """Yield the lines of `post.csv` for the specialties in `names`.

    A new file replaces the built-in one, so it repeats the rows that are in use. It leaves out the others,
    whose codes can mean something else at this clinic.
    """
    official = {key for key in names if posts.official(Specialty.parse(key))}
    if not posts.is_own:
        yield ",".join(posts.columns)
        used: dict[Post, set[str]] = {}
        for specialty in map(Specialty.parse, set(offered)):
            if not specialty.system and specialty.label in posts.listed:
                used.setdefault(posts.listed[specialty.label], set()).add(specialty.label)
        for post in sorted(used, key=lambda post: post.name):
            yield _line(posts, post, "|".join(sorted(used[post])))
    if official or not posts.is_own:
        yield _line(posts, Post(OTHERS, ""), OTHERS)
    titles = {Specialty.parse(key).label: names[key] for key in sorted(names.keys() - official)}
    for label, title in titles.items():
        yield _line(posts, Post("", " ".join(title.split())), label)


def _line(posts: Posts, post: Post, label: str) -> str:
    cells = {"code": post.id, "gosuslugi": post.id, "emias": label, "title": post.name}
    limits = {"min_age": post.min_age, "max_age": post.max_age, "sex": post.sex}
    line = io.StringIO()
    csv.writer(line).writerow([(cells | limits).get(column) for column in posts.columns])
    return line.getvalue().strip()
