"""Operations that list tasks and store their owners, waits and notes."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

import orjson

from medmost.app import App
from medmost.auth import store as accounts
from medmost.auth.roles import Role
from medmost.domain.errors import Fatal
from medmost.domain.reasons import MOVED_BOOKING, UNSEEN_NOTE
from medmost.domain.results.doubts import DoubtCause
from medmost.domain.values.moscow_time import start_of_day
from medmost.features.citizens.links.evidence import differing_attributes
from medmost.features.common.clinic_names import clinic_names
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.daily_work.tasks import grouping, letters, snapshot, store, titles
from medmost.features.daily_work.tasks.causes import (
    DISMISSIBLE,
    FLAGGED,
    FORMER_DOCTOR,
    REVIEW,
    UNREPORTED,
    can_work_on,
)
from medmost.features.daily_work.tasks.grouping import TaskFilter, TaskGroups
from medmost.features.daily_work.tasks.schemas import (
    LETTER_WAIT_DAYS,
    MAX_NOTE_LENGTH,
    URGENT_WAIT_DAYS,
    AcceptedRecord,
    AcceptRecords,
    ListAccepted,
    ListTaskRefs,
    ListTasks,
    RefGroup,
    ReopenRecord,
    ShowLetter,
    ShowTask,
    SuspendedLink,
    Task,
    TaskDetails,
    TaskItem,
    TaskNote,
    UpdateTask,
    WriteLetter,
)
from medmost.features.daily_work.tasks.store import Problem, Selection
from medmost.features.records.pairs.display import visibility_rule
from medmost.features.records.pairs.error_texts import move_text
from medmost.features.records.pairs.service import pair_line, pair_lines
from medmost.features.records.reviews.choices import DOUBT_LABELS, advice
from medmost.i18n.formatting import at
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang
from medmost.logging import mask
from medmost.operations.effects import Effect
from medmost.store import settings
from medmost.store.controls import drift, held_changes, hold_scopes, safety_stops, task_notes
from medmost.store.controls.safety_stops import SafetyStopRow
from medmost.store.controls.task_items import ACCEPTED
from medmost.store.history import journal
from medmost.store.records import outdated_copies, pairs
from medmost.store.records.consents import links
from medmost.store.records.indexes import causes, reviews
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import finish
from medmost.sync.identity import releases
from medmost.sync.pairs.results.reviews import task_of
from medmost.sync.pairs.results.specimen_notes import hidden_note_digests
from medmost.sync.pairs.unit_of_work import UnitOfWork
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_NOTES: Final = 50
MAX_ITEMS_PER_RECORD: Final = 20
REPEAT_SECONDS: Final = 3600
"""Within this time, the same note by the same author is a repeated submission."""
DAY: Final = 86_400
MAX_WAIT_SECONDS: Final = 366 * DAY
_LANGUAGES: Final[tuple[Lang, ...]] = ("ru", "en")


async def list_tasks(app: App, request: ListTasks) -> list[Task]:
    """Return the open and the waiting tasks, each limited to the items that match the filters."""
    kind = resolve_kinds(app, request.kind)[0] if request.kind else ""
    chosen = TaskFilter(kind, request.cause or "", request.clinic or "")

    def read(tx: Transaction) -> list[Task]:
        current = snapshot.take(tx, app.engine).tasks
        parts = (task.filtered(chosen) for task in current)
        return _describe(tx, app, [task for task in parts if task.groups], current)

    tasks = await app.database.read(read)
    return sorted((task for task in tasks if request.assigned_to in (None, task.owner)), key=grouping.rank)


async def show_task(app: App, request: ShowTask) -> TaskDetails:
    """Return a task with one page of its records."""
    cipher = app.context.cipher

    def read(tx: Transaction) -> TaskDetails:
        current = snapshot.take(tx, app.engine).tasks
        whole = _find_task(current, request.task)
        task = _at_clinic(whole, request.clinic)
        positions = store.page(
            tx, task.selection, request.after or 0, request.limit + 1, by_urgency=request.by_urgency
        )
        page = list(positions)[: request.limit]
        rows = pairs.by_ids(tx, cipher, page)
        listed = store.items(tx, task.selection._replace(pairs=page), limit=MAX_ITEMS_PER_RECORD * len(page))
        recipients = letters.recipients(tx, task)
        names = clinic_names(tx, app, [recipient.id for recipient in recipients])
        for recipient in recipients:
            recipient.name = {
                lang: letters.recipient_name(app, task, recipient.id, names, lang) for lang in _LANGUAGES
            }
        note_ids = store.note_ids(tx, whole.selection, MAX_NOTES) if request.values else []
        return TaskDetails(
            _describe(tx, app, [task], current)[0],
            pair_lines(tx, app, [rows[pair] for pair in page if pair in rows], request.values),
            positions[page[-1]] if page and len(positions) > len(page) else None,
            [_note(*note) for note in task_notes.by_ids(tx, cipher, note_ids)],
            sorted({group.clinic for group in whole.groups} - {""}),
            _task_items(tx, listed, rows if request.values else {}),
            _suspended_links(tx, app, [item.pair for item in listed if item.cause == "link"]),
            recipients,
            [stop.id for stop in _safety_stops(tx, task)],
            store.latest_start(tx, task.selection) if recipients else 0,
        )

    return await app.database.read(read)


def _note(written_at: float, author: str, texts: Mapping[str, str]) -> TaskNote:
    return TaskNote(
        written_at, author, texts["text"], {lang: texts[lang] for lang in _LANGUAGES if lang in texts}
    )


def _suspended_links(tx: Transaction, app: App, policies: list[int]) -> dict[int, SuspendedLink]:
    found = {}
    still_held = causes.of_pairs(tx, policies)
    for id_ in store.suspended_links(tx, policies):
        link = links.by_id(tx, app.context.cipher, id_)
        if link is None or link.suspension is None or link.policy_pair is None:
            continue
        found[link.policy_pair] = line = SuspendedLink(
            id=link.id,
            code=link.suspension.value,
            reason=Message.of(link.suspension).as_dict(),
            differing=differing_attributes(tx, app.context, link),
        )
        history = [] if link.policy_pair in still_held else journal.pair_history(tx, link.policy_pair)
        for entry in map(orjson.loads, history):
            if entry.get("accepted") and entry["at"] >= (link.suspended_at or 0) - 1:
                line.accepted_by = entry["actor"]
                line.accepted_at = entry["at"]
    return found


async def list_task_refs(app: App, request: ListTaskRefs) -> list[RefGroup]:
    """Return each record's ID in the system in which it must be corrected. One record per group is read."""

    def read(tx: Transaction) -> list[RefGroup]:
        task = _at_clinic(_get_task(tx, app, request.task), request.clinic)
        return letters.ref_groups(tx, app, store.refs(tx, task.selection))

    return await app.database.read(read)


async def show_letter(app: App, request: ShowLetter) -> list[RefGroup]:
    """Return the contents of the latest letter or of all letters to a recipient, without fixed records."""

    def read(tx: Transaction) -> list[RefGroup]:
        selection = letters.addressed_to(_get_task(tx, app, request.task), request.recipient)
        items = store.refs(tx, selection, latest_wait=not request.all_waiting)
        waiting = [item for item in items if item.waiting_until]
        return letters.contents(tx, app, waiting, request.recipient, request.lang)

    return await app.database.read(read)


async def write_letter(app: App, request: WriteLetter) -> Task:
    """Start the wait for the open records of a recipient, and add a note that records the letter.

    `show_letter` then names exactly these records.

    Raises:
        Fatal: MM-TASK-INPUT if the date is invalid, or if the recipient has no open records.
    """
    now = app.context.clock.now()
    entered = _end_of_wait(app, request.waiting_until)
    routine_until = entered or now + LETTER_WAIT_DAYS * DAY
    urgent_until = _end_of_wait(app, request.urgent_until) or entered or now + URGENT_WAIT_DAYS * DAY

    def write(tx: Transaction) -> None:
        task = _at_clinic(_get_task(tx, app, request.task), request.clinic)
        selection = letters.addressed_to(task, request.recipient)
        items = store.keys(tx, selection._replace(only_open=True, listed_at=request.listed_at))
        if not items and request.listed_at is None:
            raise letters.nothing_to_write()
        if not request.confirm(Effect(tuple(map(str, items)))):
            return
        waits: dict[float, list[task_notes.ItemKey]] = {}
        urgent_pairs = {key[0] for key, urgency in items.items() if urgency == store.URGENT}
        for key in items:
            waits.setdefault(urgent_until if key[0] in urgent_pairs else routine_until, []).append(key)
        names = clinic_names(tx, app, [request.recipient])
        for until, keys in sorted(waits.items(), reverse=True):
            store.start_wait(tx, keys, task.now, until, author=request.actor)
            texts = _letter_note(app, task, request.recipient, names, until)
            task_notes.add(
                tx,
                app.context.cipher,
                task.id,
                texts,
                items=keys,
                patients=[],
                author=request.actor,
                at=task.now,
            )
        entry = {"act": "task.letter", "actor": request.actor, "id": task.id, "count": len(items)}
        append_journal_entry(tx, app, entry)

    await app.database.write(write)
    return (await show_task(app, ShowTask(request.task, limit=0))).task


def _letter_note(
    app: App, task: TaskGroups, recipient: str, names: Mapping[str, str], until: float
) -> dict[str, str]:
    label = Label("Letter to {recipient}. Reply by {date}.")
    texts: dict[str, str] = {
        lang: label.text(lang).format(
            recipient=letters.recipient_name(app, task, recipient, names, lang), date=at(until, lang)[:10]
        )
        for lang in _LANGUAGES
    }
    return texts | {"text": texts["ru"]}


async def update_task(app: App, request: UpdateTask) -> Task:
    """Store a task's owner, the end of its wait or a note.

    Raises:
        Fatal: MM-TASK-INPUT if the owner, date or note is invalid.
    """
    until = _end_of_wait(app, request.waiting_until or "")
    note = request.note.strip()
    if len(note) > MAX_NOTE_LENGTH:
        raise Fatal("MM-TASK-INPUT", _(t"the note is longer than {MAX_NOTE_LENGTH} characters"))

    def write(tx: Transaction) -> None:
        if note:
            lock_exclusive(tx)  # a concurrent erasure would miss the note
        task = _get_task(tx, app, request.task)
        if request.owner and request.owner != task.owner:
            account = accounts.by_name(tx, request.owner) if request.owner.isprintable() else None
            if account is None or not account.is_active:
                raise Fatal("MM-TASK-INPUT", _("the owner must be an active console user"))
            if not can_work_on(Role(account.role), task.groups.values()):
                message = _("the role of {name} cannot work on this task: choose another owner")
                raise Fatal("MM-TASK-INPUT", message.format(name=account.name))
        waiting = _at_clinic(task, request.clinic if request.waiting_until is not None else None).selection
        changes = {
            "note": note and not _is_repeated_note(tx, app, task, note, request.actor),
            "owner": request.owner is not None and not store.is_owned_by(tx, task.selection, request.owner),
            "wait": request.waiting_until is not None and not store.waits_until(tx, waiting, until or 0),
        }
        if not request.confirm(Effect(tuple(name for name, differs in changes.items() if differs))):
            return
        if changes["note"]:
            task_notes.add(
                tx,
                app.context.cipher,
                task.id,
                {"text": note},
                items=store.keys(tx, task.selection),
                patients=store.patients(tx, task.selection),
                author=request.actor,
                at=task.now,
            )
        if changes["owner"]:
            store.set_owner(tx, task.selection, request.owner or "")
        if changes["wait"]:
            store.start_wait(tx, store.keys(tx, waiting), task.now, until or 0, author=request.actor)
        append_journal_entry(tx, app, {"act": "task.update", "actor": request.actor, "id": task.id})

    await app.database.write(write)
    return (await show_task(app, ShowTask(request.task, request.clinic, limit=0))).task


def _is_repeated_note(tx: Transaction, app: App, task: TaskGroups, text: str, author: str) -> bool:
    notes = task_notes.by_ids(tx, app.context.cipher, store.note_ids(tx, task.selection, MAX_NOTES))
    return any(
        (by, texts["text"]) == (author, text) and written_at > task.now - REPEAT_SECONDS
        for written_at, by, texts in notes
    )


def _end_of_wait(app: App, day: str) -> float | None:
    now = app.context.clock.now()
    until = start_of_day(day)
    if day and not (until and now < until <= now + MAX_WAIT_SECONDS):
        raise Fatal("MM-TASK-INPUT", _("enter a future date within a year, as YYYY-MM-DD"))
    return until


def accept_effect(tx: Transaction, app: App, request: AcceptRecords) -> Effect:
    return _effect_on(tx, app, _acceptable(tx, app, request))


def _effect_on(tx: Transaction, app: App, items: Sequence[task_notes.ItemKey]) -> Effect:
    """Name the items with their versions, and their hidden notes, which change without a new version."""
    versions = store.source_versions(tx, [key[0] for key in items])
    noted = pairs.by_ids(tx, app.context.cipher, [key[0] for key in items if key[1] == UNSEEN_NOTE])
    notes = {id_: hidden_note_digests(app.context, row.pair) for id_, row in noted.items()}
    return Effect(tuple(f"{key} {versions.get(key[0])} {notes.get(key[0])}" for key in items))


def _acceptable(tx: Transaction, app: App, request: AcceptRecords) -> list[task_notes.ItemKey]:
    problems = [Problem("foreign", kind, "") for kind in app.context.mappings]
    problems += [Problem("refused", kind, FORMER_DOCTOR) for kind in app.context.mappings]
    problems += [Problem(cause, kind, "") for cause, kind in DISMISSIBLE.items()]
    if not request.task:
        return list(store.keys(tx, Selection(problems, app.context.clock.now(), pairs=request.pairs)))
    task = _at_clinic(_get_task(tx, app, request.task), request.clinic)
    return [key for key in store.keys(tx, task.selection) if Problem(*key[1:]) in problems]


async def accept_records(app: App, request: AcceptRecords) -> int:
    """Remove records that are not in the source system, or have a dismissible cause, from their task.

    The records do not change. A dismissal needs no reason, and lasts until its cause occurs again.

    Raises:
        Fatal: MM-TASK-INPUT if there is no reason or no such record, or if the task has changed.
    """
    reason = mask(request.reason.strip())

    def write(tx: Transaction) -> int:
        now = app.context.clock.now()
        items = _acceptable(tx, app, request)
        if request.seen is not None:
            groups = [items] if request.task or not items else [[key] for key in items]
            for group in groups:  # each selected row has its own digest
                request.confirm(_effect_on(tx, app, group))
            if not items:
                return 0
        elif request.task and len(items) != request.count:
            raise Fatal("MM-TASK-INPUT", _("the task's records have changed: review them and try again"))
        if not reason and any(key[1] == "foreign" for key in items):
            raise Fatal("MM-TASK-INPUT", _("enter the reason why these records can stay as they are"))
        if not items:
            raise Fatal("MM-TASK-INPUT", _("select at least one record that can be accepted or dismissed"))
        if noted := [key[0] for key in items if key[1] in FLAGGED]:
            work = UnitOfWork(tx, app.context, "task.dismiss")
            releases.dismiss(work, noted)
            finish(work, actor=request.actor)
        accepted = [key for key in items if key[1] not in FLAGGED]
        store.start_wait(tx, accepted, now, ACCEPTED, author=request.actor, reason=reason)
        append_journal_entry(tx, app, {"act": "task.accept", "actor": request.actor, "count": len(items)})
        return len(items)

    return await app.database.write(write)


async def reopen_record(app: App, request: ReopenRecord) -> None:
    """End the acceptance of a record, if it has one."""

    def write(tx: Transaction) -> None:
        if request.confirm(Effect((str(request.pair),) if store.end_acceptance(tx, request.pair) else ())):
            append_journal_entry(tx, app, {"act": "task.reopen", "actor": request.actor, "id": request.pair})

    await app.database.write(write)


async def list_accepted(app: App, request: ListAccepted) -> list[AcceptedRecord]:
    """Return one page of accepted records."""

    def read(tx: Transaction) -> list[AcceptedRecord]:
        accepted = store.accepted(tx, request.after or 0, request.limit)
        rows = pairs.by_ids(tx, app.context.cipher, [row[0] for row in accepted])
        return [AcceptedRecord(pair_line(app, rows[row[0]]), *row[1:]) for row in accepted]

    return await app.database.read(read)


def _get_task(tx: Transaction, app: App, id_: str) -> TaskGroups:
    return _find_task(snapshot.take(tx, app.engine).tasks, id_)


def _find_task(current: Collection[TaskGroups], id_: str) -> TaskGroups:
    task = grouping.find(current, id_)
    if task is None:
        raise _no_such_task()
    return task


def _at_clinic(task: TaskGroups, clinic: str | None) -> TaskGroups:
    part = task.at_clinic(clinic) if clinic else task
    if not part.groups:
        raise _no_such_task()
    return part


def _no_such_task() -> Fatal:
    return Fatal("MM-TASK-NONE", _("the task does not exist, or has closed because its cause is gone"))


def _describe(
    tx: Transaction, app: App, tasks: Iterable[TaskGroups], current: Collection[TaskGroups]
) -> list[Task]:
    """Add the citizens and the titles, at one statement for each task. `current` contains all tasks."""
    stops = [(task, _safety_stops(tx, task)) for task in tasks]
    clinics = {task.clinic for task, __ in stops if task.clinic}
    scopes = [_held_clinics(tx, task, held) for task, held in stops]
    clinics.update(*scopes)
    names = clinic_names(tx, app, clinics)
    rule = visibility_rule(tx, app)
    keys = [task.key for task in current]
    described = []
    for (task, held), scope in zip(stops, scopes, strict=True):
        summary = grouping.with_citizens(tx, task, rule)
        if held:
            _count_held_changes(tx, app, summary, held)
        held_clinics = [names.get(oid, oid) for oid in scope]
        summary.title = {
            lang: titles.title(app, task, names, lang, others=keys, held_clinics=held_clinics)
            for lang in _LANGUAGES
        }
        summary.description = {lang: titles.description(app, task, lang) for lang in _LANGUAGES}
        if task.key.cause == REVIEW:
            _describe_review(tx, app, summary, task.key.detail)
        elif task.key.cause == UNREPORTED:
            summary.count = int(settings.setting(tx, settings.UNREPORTED) or 0)
        described.append(summary)
    return described


def _describe_review(tx: Transaction, app: App, task: Task, key: str) -> None:
    """Add the doubt and the clinic."""
    clinic = reviews.clinic_of(tx, key)
    name = clinic_names(tx, app, [clinic]).get(clinic, clinic)
    doubts = [cause for cause in DoubtCause if task_of(app.context, clinic, cause) == key]
    task.detail = key
    for lang in _LANGUAGES:
        parts = (task.title[lang], *(DOUBT_LABELS[lang][cause] for cause in doubts), name)
        task.title[lang] = " · ".join(filter(None, parts))
        task.description[lang] = " ".join(advice(cause, lang) for cause in doubts)


def _held_clinics(tx: Transaction, task: TaskGroups, stops: Iterable[SafetyStopRow]) -> list[str]:
    """Return the clinics to which a task's safety stops or field holds are limited."""
    if task.key.cause in ("drift", "labels"):
        holds = (row for row in drift.active(tx) if (row.kind, row.field) == task.key[1:])
        return hold_scopes.held_clinics(tx, holds)
    return [oid for stop in stops for oid in stop.held_clinics]


def _safety_stops(tx: Transaction, task: TaskGroups) -> list[SafetyStopRow]:
    if task.key.cause != "brake":
        return []
    return [stop for stop in safety_stops.active(tx) if task.key == Problem("brake", stop.kind, stop.code)]


def _count_held_changes(tx: Transaction, app: App, task: Task, stops: Iterable[SafetyStopRow]) -> None:
    """Replace the counts of a task, whose items are safety stops, with those of the held changes."""
    selections = [held_changes.held_by(stop, app.context.mappings) for stop in stops]
    task.count = sum(sum(held_changes.count(tx, selection).values()) for selection in selections)
    task.exposed = sum(outdated_copies.count_held(tx, selection) for selection in selections)
    task.waiting = task.count if task.waiting_until else 0


def _task_items(tx: Transaction, items: Sequence[store.Item], rows: Mapping[int, PairRow]) -> list[TaskItem]:
    held = causes.of_pairs(tx, [item.pair for item in items if item.cause == "went_back"])
    return [
        TaskItem(
            item.pair,
            item.cause,
            item.waiting_until,
            held[item.pair].detail if item.pair in held else "",
            move_text(rows[item.pair].pair).as_dict()
            if item.cause == MOVED_BOOKING and item.pair in rows
            else None,
        )
        for item in items
    ]
