"""Lists of consents that are uploaded to the console: a dry run, a decision and then the import.

Both runs are background tasks. A user has one upload, which is held only in this process's memory.
"""

import asyncio
import secrets
from collections.abc import Awaitable, Callable
from contextvars import Context
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from medmost import failures
from medmost.app import App
from medmost.domain.errors import Fatal, NotFound
from medmost.features.citizens.links.bulk_import_service import import_links
from medmost.features.citizens.links.consent_file import ConsentList, read_consents
from medmost.features.citizens.links.consent_wording import count_statuses, count_wordings
from medmost.features.citizens.links.list_parts import ROUNDED, parts_of, remarks_on
from medmost.features.citizens.links.row_validation import today
from medmost.features.citizens.links.schemas import (
    DecideUpload,
    ImportLinks,
    RejectedRow,
    ShowUpload,
    Upload,
    UploadConsents,
    UploadCounts,
    Wording,
)
from medmost.operations.effects import Effect
from medmost.store.database import Reader, reading_on
from medmost.store.transaction import Transaction
from medmost.translation import Message
from medmost.translation import gettext as _

KEEP_SECONDS = 4 * 3600.0
"""How long a preview or a result stays available."""
WAIT_SECONDS = 2.0
"""How long a request waits for the task, so that a short list needs no progress page."""
PAGE_SIZE: Final = 100
MAX_WORDINGS: Final = 20
_NOT_IN_EMIAS: Final = "MM-LINK-PERSON"


@dataclass
class _Job:
    """An upload with its rows, which are dropped as soon as they are no longer needed."""

    upload: Upload
    consents: ConsentList | None = None
    rejected: list[RejectedRow] = field(default_factory=list)
    task: asyncio.Task[None] | None = None
    expiry: asyncio.TimerHandle | None = None


async def upload_consents(app: App, request: UploadConsents) -> Upload:
    """Start the dry run of a file, in place of the user's previous upload.

    Raises Fatal MM-LINK-UPLOAD if that one is still being imported.
    """
    user = request.actor
    if (previous := _job_of(app, user)) and previous.upload.state == "importing":
        raise Fatal("MM-LINK-UPLOAD", _("your previous list is still being imported: wait until it is done"))
    _discard(app, user)
    job = app.uploads[user] = _Job(Upload(id=secrets.token_hex(8), name=Path(request.name).name))
    await _start(app, user, job, partial(_check, app, job, user, request.content))
    return _view(job)


async def show_upload(app: App, request: ShowUpload) -> Upload | None:
    job = _job_of(app, request.user)
    return None if job is None else _view(job, request.after or 0)


def decide_upload_effect(_tx: Transaction | None, app: App, request: DecideUpload) -> Effect:
    """Return the effect of a decision. Raises NotFound MM-LINK-UPLOAD if the upload is gone or replaced."""
    job = _job_of(app, request.actor)
    if job is None or job.upload.id != request.id:
        message = _("this list has been replaced, discarded or lost in a restart: upload it again")
        raise NotFound("MM-LINK-UPLOAD", message)
    is_open = job.upload.state == "preview" if request.confirmed else job.upload.state != "importing"
    return Effect(targets=(f"upload {request.id}: {request.confirmed}",)) if is_open else Effect()


async def decide_upload(app: App, request: DecideUpload) -> Upload | None:
    """Import a previewed list or discard an upload. An import that has started is not affected."""
    user = request.actor
    if request.confirm(decide_upload_effect(None, app, request)):
        job = app.uploads[user]
        if request.confirmed:
            job.upload.state = "importing"
            job.upload.done = 0
            await _start(app, user, job, partial(_import, app, job, user))
        else:
            _discard(app, user)
    return await show_upload(app, ShowUpload(user))


def _job_of(app: App, user: str) -> _Job | None:
    job: _Job | None = app.uploads.get(user)
    return job


def _discard(app: App, user: str) -> None:
    if (job := app.uploads.pop(user, None)) is not None:
        for pending in filter(None, (job.task, job.expiry)):
            pending.cancel()


def _view(job: _Job, after: int = 0) -> Upload:
    """Return the upload with a page of its rejected rows."""
    end = after + PAGE_SIZE
    more = end if end < len(job.rejected) else None
    return msgspec.structs.replace(job.upload, refused=job.rejected[after:end], more=more)


async def _start(app: App, user: str, job: _Job, step: Callable[[], Awaitable[None]]) -> None:
    async def run() -> None:
        try:
            with reading_on(Reader.OPERATIONS):
                await step()
        except Exception as error:
            failure = failures.contained(error, "processing an uploaded list of consents failed")
            job.upload.error = {"code": failure.code, "ru": failure.ru, "en": failure.en}
            job.upload.state = "interrupted" if job.upload.state == "importing" else "failed"
            job.consents = None
            job.rejected = []
        job.expiry = asyncio.get_running_loop().call_later(KEEP_SECONDS, _discard, app, user)

    if job.expiry is not None:
        job.expiry.cancel()
    job.task = asyncio.create_task(run(), context=Context())  # it outlives the request and its settings
    app.background_tasks.add(job.task)
    job.task.add_done_callback(app.background_tasks.discard)
    await asyncio.wait([job.task], timeout=WAIT_SECONDS)


async def _check(app: App, job: _Job, user: str, content: bytes) -> None:
    upload = job.upload
    day = today(app)

    def read() -> ConsentList:
        consents = read_consents(Path(upload.name), content)
        if not (any(consents.withdrawals.import_rows(consents.rows)) or consents.rejected_rows):
            raise Fatal("MM-CLI-FILE", _("the list has no consents below its header"))
        statuses = (row["status"] for row in consents.rows if "status" in row)
        counted = (
            count_wordings((row["consent"] for row in consents.rows), day, MAX_WORDINGS),
            count_statuses(statuses, day)[:MAX_WORDINGS],
        )
        upload.wordings, upload.statuses = (msgspec.convert(items, list[Wording]) for items in counted)
        return consents

    job.consents = await asyncio.to_thread(read)
    upload.total = len(job.consents.rows)
    await _run(app, job, job.consents, user, dry_run=True)
    upload.state = "preview"


async def _import(app: App, job: _Job, user: str) -> None:
    consents, job.consents = job.consents, None
    assert consents is not None
    await _run(app, job, consents, user, dry_run=False)
    job.upload.state = "done"


async def _run(app: App, job: _Job, consents: ConsentList, user: str, *, dry_run: bool) -> None:
    """Pass the rows to the import, and store its result in the job.

    A row that EMIAS did not confirm for the preview stays rejected, because the user has not approved it.
    """
    upload = job.upload
    unconfirmed = {row.row: row for row in job.rejected if row.code == _NOT_IN_EMIAS}
    rejected = [*msgspec.convert(consents.rejected_rows, list[RejectedRow]), *unconfirmed.values()]
    remarks: list[Message] = list(remarks_on(consents))
    counts = UploadCounts()
    finished = len(unconfirmed)

    def progress(_step: str, done: int, _total: int | None) -> None:
        upload.done = min(finished + done, upload.total)

    def is_approved(row: dict[str, Any]) -> bool:
        return row["row"] not in unconfirmed or row.get("only_withdraws") is True

    parts = parts_of(filter(is_approved, consents.withdrawals.import_rows(consents.rows)))
    while (part := await asyncio.to_thread(lambda: next(parts, None))) is not None:
        request = ImportLinks(part, again=True, dry_run=dry_run, wait=True, actor=user, from_cli=False)
        result = await import_links(app, request, progress)
        finished += len(part)
        counts.linked += result.would_link or len(result.linked)
        counts.present += result.present
        counts.unchecked += len(result.unchecked or ())
        rejected += result.refused
        if result.rounded and ROUNDED not in remarks:
            remarks.append(ROUNDED)
    counts.rejected = len(rejected)
    counts.suspended = len({row.suspends for row in rejected if row.suspends})
    job.rejected = sorted(rejected, key=lambda row: (not row.suspends, row.row))
    upload.counts = counts
    upload.remarks = [remark.as_dict() for remark in remarks]
