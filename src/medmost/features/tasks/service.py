"""Operations that list tasks and store their owners, waits and notes."""

from __future__ import annotations

from typing import Final

from msgspec import UNSET, structs

from medmost.app import App
from medmost.auth import store as accounts
from medmost.domain.consent import Suspension
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.domain.values.moscow_time import start_of_day
from medmost.features.common.service import append_journal_entry, field_title, resolve_kinds
from medmost.features.pairs.service import pair_line
from medmost.features.tasks import store
from medmost.features.tasks.schemas import (
    MAX_NOTE_LENGTH,
    ListTaskRefs,
    ListTasks,
    RefGroup,
    ShowTask,
    Task,
    TaskDetails,
    TaskNote,
    UpdateTask,
)
from medmost.i18n.field_errors import invalid_reason
from medmost.i18n.names import Lang, system_name
from medmost.logging import mask
from medmost.store.controls import task_notes
from medmost.store.filters import NO_FILTER, RecordFilter
from medmost.store.records import causes, pairs
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import Message
from medmost.translation import gettext as _

PAGE_SIZE: Final = 50
MAX_WAIT_SECONDS: Final = 366 * 86_400


async def list_tasks(app: App, request: ListTasks) -> list[Task]:
    """Return the open and the waiting tasks that match the filters."""
    kinds, chosen = resolve_kinds(app, request.kind or None), RecordFilter(clinic=request.clinic or "")
    now = app.context.clock.now()
    tasks = await app.database.read(
        lambda tx: [store.with_citizens(tx, task, chosen) for task in store.current(tx, kinds, now, chosen)]
    )
    return [
        _with_description(app, task)
        for task in tasks
        if request.cause in (None, task.cause) and request.assigned_to in (None, task.owner)
    ]


async def show_task(app: App, request: ShowTask) -> TaskDetails:
    """Return a task with one page of its records."""
    cipher, chosen = app.context.cipher, RecordFilter(clinic=request.clinic or "")

    def read(tx: Transaction) -> TaskDetails:
        task = _get_task(tx, app, request.task, chosen)
        ids = store.pair_ids(tx, task, chosen, request.after or 0, PAGE_SIZE + 1)
        notes = task_notes.latest(tx, cipher, task.id, PAGE_SIZE) if request.values else []
        return TaskDetails(
            task,
            [
                pair_line(app, row, request.values)
                for row in pairs.by_ids(tx, cipher, ids[:PAGE_SIZE]).values()
            ],
            ids[PAGE_SIZE - 1] if len(ids) > PAGE_SIZE else None,
            [TaskNote(*note) for note in notes],
            store.clinics(tx, task),
        )

    return await app.database.read(read)


async def list_task_refs(app: App, request: ListTaskRefs) -> list[RefGroup]:
    """Return each record's ID in the system in which it must be corrected. One record per group is read."""
    chosen = RecordFilter(clinic=request.clinic or "")

    def read(tx: Transaction) -> list[RefGroup]:
        task = _get_task(tx, app, request.task, chosen)
        at_portal = task.cause == "not_withdrawn" or (
            task.cause == "invalid" and task.detail.startswith(Side.GOSUSLUGI)
        )
        groups, examples = dict[tuple[Side, str], RefGroup](), dict[int, RefGroup]()
        for pair, portal_ref, clinic_ref, variant in store.refs(tx, task, chosen):
            side = Side.GOSUSLUGI if portal_ref and (at_portal or not clinic_ref) else Side.EMIAS
            if ref := portal_ref if side is Side.GOSUSLUGI else clinic_ref:
                group = groups.setdefault((side, variant), RefGroup(side.value, []))
                if not group.refs and variant != causes.UNCLASSIFIED:
                    examples[pair] = group
                group.refs.append(ref)
        for pair, row in pairs.by_ids(tx, app.context.cipher, examples).items():
            line, group = pair_line(app, row, values=True), examples[pair]
            if task.cause == "refused":
                group.refused = mask((line.refused or "").partition(" ")[2])
            group.problems = [
                problem if problem.reason == "unknown_code" else structs.replace(problem, value=UNSET)
                for problem in line.problems
                if problem.side == group.side and line.state == PairState.INVALID
            ]
        return list(groups.values())

    return await app.database.read(read)


async def update_task(app: App, request: UpdateTask) -> Task:
    """Store a task's owner, the end of its wait or a note.

    Raises:
        Fatal: MM-TASK-INPUT if the owner, date or note is invalid.
    """
    now, note = app.context.clock.now(), request.note.strip()
    until = start_of_day(request.waiting_until or "")
    if request.waiting_until and not (until and now < until <= now + MAX_WAIT_SECONDS):
        raise Fatal("MM-TASK-INPUT", _("enter a future date within a year, as YYYY-MM-DD"))
    if len(note) > MAX_NOTE_LENGTH:
        raise Fatal(
            "MM-TASK-INPUT", _("the note is longer than {limit} characters").format(limit=MAX_NOTE_LENGTH)
        )
    task = await app.database.read(lambda tx: _get_task(tx, app, request.task))

    def write(tx: Transaction) -> None:
        if request.owner and request.owner != task.owner:
            account = accounts.by_name(tx, request.owner) if request.owner.isprintable() else None
            if account is None or account.disabled_at is not None:
                raise Fatal("MM-TASK-INPUT", _("the owner must be an active console user"))
        if note:
            lock_exclusive(tx)  # a concurrent erasure would miss the note
            patients = store.patients(tx, task)
            task_notes.add(
                tx, app.context.cipher, task.id, note, patients=patients, author=request.actor, at=now
            )
        if request.owner is not None:
            store.update(tx, task.id, owner=request.owner)
        if request.waiting_until is not None:
            store.update(tx, task.id, waiting_since=now, waiting_until=until)
        append_journal_entry(tx, app, {"act": "task.update", "actor": request.actor, "id": task.id})

    await app.database.write(write)
    task.owner = task.owner if request.owner is None else request.owner
    task.waiting_until = task.waiting_until if request.waiting_until is None else until
    return task


def _get_task(tx: Transaction, app: App, id_: str, chosen: RecordFilter = NO_FILTER) -> Task:
    for task in store.current(tx, app.context.mappings, app.context.clock.now(), chosen):
        if task.id == id_:
            return _with_description(app, store.with_citizens(tx, task, chosen))
    raise Fatal("MM-TASK-NONE", _("the task does not exist, or has closed because its cause is gone"))


def _with_description(app: App, task: Task) -> Task:
    task.description = {"ru": _description(app, task, "ru"), "en": _description(app, task, "en")}
    return task


def _description(app: App, task: Task, lang: Lang) -> str:
    """Describe the detail that distinguishes tasks with the same cause."""
    if not task.detail or task.cause == "brake":
        return task.detail
    if task.cause == "link":
        return Message.of(Suspension(task.detail)).text(lang)
    if task.cause in ("conflict", "drift"):
        return field_title(app, task.kind, task.detail)[lang]
    side, __, error = task.detail.partition(" ")
    field, separator, reason = error.rpartition(" ")
    if separator:
        name, __, member = field.partition("[].")
        title = field_title(app, task.kind, name or "*")[lang] + (f" ({member})" if member else "")
        error = f"{title}: {invalid_reason(reason, '', lang)}"
    return ", ".join(filter(None, (system_name(side, lang), error)))
