"""Operations that list tasks and store their owners, waits and notes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import orjson

from medmost.app import App
from medmost.auth import store as accounts
from medmost.domain.errors import Fatal
from medmost.domain.values.moscow_time import start_of_day
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.links.evidence import differing_attributes
from medmost.features.pairs.clinics_service import clinic_names
from medmost.features.pairs.service import pair_line
from medmost.features.tasks import grouping, letters, snapshot, store, titles
from medmost.features.tasks.grouping import TaskGroups
from medmost.features.tasks.schemas import (
    LETTER_WAIT_DAYS,
    MAX_NOTE_LENGTH,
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
from medmost.features.tasks.store import Problem, Selection
from medmost.i18n.names import Lang
from medmost.logging import mask
from medmost.store.controls import task_notes
from medmost.store.history import journal
from medmost.store.records import causes, links, pairs
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.rereads.patient_links import personal_kinds
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_NOTES: Final = 50
DAY: Final = 86_400
MAX_WAIT_SECONDS: Final = 366 * DAY
_LANGUAGES: Final[tuple[Lang, ...]] = ("ru", "en")


async def list_tasks(app: App, request: ListTasks) -> list[Task]:
    """Return the open and the waiting tasks, each limited to the items that match the filters."""
    kind = resolve_kinds(app, request.kind)[0] if request.kind else None

    def read(tx: Transaction) -> list[Task]:
        parts = (
            task.only(clinic=request.clinic or None, kind=kind, cause=request.cause)
            for task in snapshot.take(tx, app.engine).tasks
        )
        return _describe(tx, app, [task for task in parts if task.groups])

    tasks = await app.database.read(read)
    return sorted((task for task in tasks if request.assigned_to in (None, task.owner)), key=grouping.rank)


async def show_task(app: App, request: ShowTask) -> TaskDetails:
    """Return a task with one page of its records."""
    cipher = app.context.cipher

    def read(tx: Transaction) -> TaskDetails:
        whole = _get_task(tx, app, request.task)
        task = _at_clinic(whole, request.clinic)
        # A record can have several items, and a page must end between records.
        items = store.items(tx, task.selection, after=request.after or 0, limit=4 * (request.limit + 1))
        ids = list(dict.fromkeys(item.pair for item in items))
        page = ids[: request.limit]
        recipients = letters.recipients(tx, task)
        names = clinic_names(tx, app, [recipient.id for recipient in recipients])
        for recipient in recipients:
            recipient.name = {lang: titles.recipient_name(recipient.id, names, lang) for lang in _LANGUAGES}
        notes = task_notes.latest(tx, cipher, whole.ids, MAX_NOTES) if request.values else []
        listed = [item for item in items if page and item.pair <= page[-1]]
        return TaskDetails(
            _describe(tx, app, [task])[0],
            [pair_line(app, row, request.values) for row in pairs.by_ids(tx, cipher, page).values()],
            page[-1] if page and (len(ids) > len(page) or len(items) == 4 * (request.limit + 1)) else None,
            [TaskNote(*note) for note in notes],
            sorted({group.clinic for group in whole.groups} - {""}),
            [TaskItem(item.pair, item.cause, item.waiting_until) for item in listed],
            _suspended_links(tx, app, [item.pair for item in listed if item.cause == "link"]),
            recipients,
        )

    return await app.database.read(read)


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
        return letters.ref_groups(tx, app, store.refs(tx, task.selection), None)

    return await app.database.read(read)


async def show_letter(app: App, request: ShowLetter) -> list[RefGroup]:
    """Return the contents of the latest letter to a recipient, without the records that are fixed."""

    def read(tx: Transaction) -> list[RefGroup]:
        selection = letters.addressed_to(_get_task(tx, app, request.task), request.recipient)
        return letters.ref_groups(tx, app, store.refs(tx, selection, latest_wait=True), request.lang)

    return await app.database.read(read)


async def write_letter(app: App, request: WriteLetter) -> Task:
    """Start the wait for the open records of a recipient. `show_letter` then names exactly these records.

    Raises:
        Fatal: MM-TASK-INPUT if the date is invalid, or if the recipient has no open records.
    """
    until = _end_of_wait(app, request.waiting_until) or app.context.clock.now() + LETTER_WAIT_DAYS * DAY

    def write(tx: Transaction) -> None:
        task = _get_task(tx, app, request.task)
        selection = letters.addressed_to(task, request.recipient)
        if not (count := store.start_wait(tx, selection, until, author=request.actor, only_open=True)):
            raise letters.nothing_to_write()
        entry = {"act": "task.letter", "actor": request.actor, "id": task.id, "count": count}
        append_journal_entry(tx, app, entry)

    await app.database.write(write)
    return (await show_task(app, ShowTask(request.task, limit=0))).task


async def update_task(app: App, request: UpdateTask) -> Task:
    """Store a task's owner, the end of its wait or a note.

    Raises:
        Fatal: MM-TASK-INPUT if the owner, date or note is invalid.
    """
    until = _end_of_wait(app, request.waiting_until or "")
    note = request.note.strip()
    if len(note) > MAX_NOTE_LENGTH:
        raise Fatal(
            "MM-TASK-INPUT", _("the note is longer than {limit} characters").format(limit=MAX_NOTE_LENGTH)
        )

    def write(tx: Transaction) -> None:
        if note:
            lock_exclusive(tx)  # a concurrent erasure would miss the note
        task = _get_task(tx, app, request.task)
        if request.owner and request.owner != task.owner:
            account = accounts.by_name(tx, request.owner) if request.owner.isprintable() else None
            if account is None or account.disabled_at is not None:
                raise Fatal("MM-TASK-INPUT", _("the owner must be an active console user"))
        if note:
            patients = store.patients(tx, task.selection)
            task_notes.add(
                tx, app.context.cipher, task.id, note, patients=patients, author=request.actor, at=task.now
            )
        if request.owner is not None:
            store.set_owner(tx, task.id, request.owner, task.selection)
        if request.waiting_until is not None:
            store.start_wait(tx, _at_clinic(task, request.clinic).selection, until or 0, author=request.actor)
        append_journal_entry(tx, app, {"act": "task.update", "actor": request.actor, "id": task.id})

    await app.database.write(write)
    return (await show_task(app, ShowTask(request.task, request.clinic, limit=0))).task


def _end_of_wait(app: App, day: str) -> float | None:
    now = app.context.clock.now()
    until = start_of_day(day)
    if day and not (until and now < until <= now + MAX_WAIT_SECONDS):
        raise Fatal("MM-TASK-INPUT", _("enter a future date within a year, as YYYY-MM-DD"))
    return until


async def accept_records(app: App, request: AcceptRecords) -> int:
    """Remove records that are not in the source system from their task. The records do not change.

    Raises:
        Fatal: MM-TASK-INPUT if there is no reason or no such record.
    """
    if not (reason := mask(request.reason.strip())):
        raise Fatal("MM-TASK-INPUT", _("enter the reason why these records can stay as they are"))
    problems = [Problem("foreign", kind, "") for kind in app.context.mappings]

    def write(tx: Transaction) -> int:
        selection = Selection(problems, app.context.clock.now())
        ids = set(request.pairs)
        count = store.start_wait(
            tx, selection, store.ACCEPTED, author=request.actor, reason=reason, pairs=ids
        )
        if not count:
            raise Fatal("MM-TASK-INPUT", _("select at least one record that is not in the source system"))
        append_journal_entry(tx, app, {"act": "task.accept", "actor": request.actor, "count": count})
        return count

    return await app.database.write(write)


async def reopen_record(app: App, request: ReopenRecord) -> None:
    """End the acceptance of a record, if it has one."""

    def write(tx: Transaction) -> None:
        store.end_acceptance(tx, request.pair)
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
    """Return a task by its ID, or by the ID that one of its problems had as a separate task."""
    tasks = snapshot.take(tx, app.engine).tasks
    for task in sorted(tasks, key=lambda task: task.id != id_):
        if id_ in task.ids:
            return task
    raise _no_such_task()


def _at_clinic(task: TaskGroups, clinic: str | None) -> TaskGroups:
    part = task.only(clinic=clinic or None)
    if not part.groups:
        raise _no_such_task()
    return part


def _no_such_task() -> Fatal:
    return Fatal("MM-TASK-NONE", _("the task does not exist, or has closed because its cause is gone"))


def _describe(tx: Transaction, app: App, tasks: Iterable[TaskGroups]) -> list[Task]:
    """Add the citizens and the titles, at one statement for each task."""
    listed = list(tasks)
    personal = personal_kinds(app.context)
    names = clinic_names(tx, app, {task.clinic for task in listed if task.clinic})
    described = [grouping.with_citizens(tx, task, personal) for task in listed]
    for task, summary in zip(listed, described, strict=True):
        summary.title = {lang: titles.title(app, task, names, lang) for lang in _LANGUAGES}
        summary.description = {lang: titles.description(app, task, lang) for lang in _LANGUAGES}
    return described
