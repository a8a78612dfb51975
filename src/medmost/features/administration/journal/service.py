"""Handlers for the `journal.*` operations."""

import asyncio
import contextlib
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import Any, Final

import orjson

from medmost.app import App
from medmost.auth.store import list_accounts
from medmost.crypto.signing_key import as_pem
from medmost.domain.errors import Fatal, Transient
from medmost.features.administration.journal import checkpoints
from medmost.features.administration.journal.anchoring import CheckpointService, journal_key
from medmost.features.administration.journal.checkpoint_file import FileUnavailable
from medmost.features.administration.journal.checkpoints import Checkpoint, Statement
from medmost.features.administration.journal.export import JournalFile
from medmost.features.administration.journal.schemas import (
    ExportedJournal,
    JournalPage,
    ListJournal,
    ShowJournalKey,
    Verified,
    VerifyJournal,
    WriteJournal,
)
from medmost.features.common.service import append_journal_entry
from medmost.files.access import reason
from medmost.operations.viewer import may_know_reviews
from medmost.store import erasure
from medmost.store.history import journal
from medmost.store.history.journal_chain import ChainPage, ChainRange, ConfirmedHead
from medmost.store.history.months import Month
from medmost.store.records.consents import links
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_PAGE_SIZE = 10_000

_ALL: Final = 2**31 - 1


async def list_journal(app: App, request: ListJournal) -> JournalPage:
    """Return a page of entries, newest first. `way` is a correlation ID, and `before` is the cursor.

    The cursor is a time, so a page never ends between entries that have the same time. It can therefore be
    longer than `limit`.
    """
    actor = request.actor
    filters = {
        "act": request.act or None,
        "actor": await app.database.read(lambda tx: _actor_named(tx, actor)) if actor else None,
        "correlation_id": request.way or None,
    }
    limit = max(1, min(request.limit, MAX_PAGE_SIZE))

    def newest(tx: Transaction, since: float, before: float | None, count: int) -> list[Any]:
        own = None if request.patient is None else _pairs_of_patient(tx, request.patient)
        lines = journal.newest(
            tx,
            **filters,
            viewed=own,
            before=before,
            since=since,
            by_people=request.by_people,
            with_reviews=may_know_reviews(),
            limit=count,
        )
        entries = [_without_reason(orjson.loads(line)) for line in lines]
        for entry in entries:
            if entry.get("act") == "link.revoke":
                _add_withdrawal_reason(tx, app, entry)
        if own is None:
            return entries
        return [entry | {"viewed": sorted(own.intersection(entry["viewed"]))} for entry in entries]

    def read(tx: Transaction) -> JournalPage:
        since = request.since or 0.0
        before = request.before or None
        entries = newest(tx, since, before, limit + 1)
        if len(entries) <= limit:
            return JournalPage(entries, None)
        last, following = (journal.stored_time(tx, entry["writer"], entry["seq"]) for entry in entries[-2:])
        if following < last:
            return JournalPage(entries[:limit], last)
        return JournalPage(newest(tx, last, before, _ALL), last if newest(tx, since, last, 1) else None)

    return await app.database.read(read)


def _actor_named(tx: Transaction, typed: str) -> str:
    """Return the user whose name differs only in case from a typed one, or else that name itself."""
    names = [account.name for account in list_accounts(tx) if account.name.casefold() == typed.casefold()]
    return names[0] if len(names) == 1 else typed


def _without_reason(entry: dict[str, Any]) -> dict[str, Any]:
    """Omit the results that a pass has changed. Up to release 0.11.0, they could be just the HIV tests."""
    action = entry.get("act")
    if action == "result.review" or (action, entry.get("kind")) == ("mapping.reread", "result"):
        entry.pop("pairs", None)
    return entry


def _add_withdrawal_reason(tx: Transaction, app: App, entry: dict[str, Any]) -> None:
    """Add the reason from the patient's data. A new link can have the ID of an erased one."""
    link = links.by_id(tx, app.context.cipher, entry.get("link", 0))
    if link is not None and link.withdrawal_reason and round(link.created_at, 3) <= entry["at"]:
        entry["reason"] = link.withdrawal_reason


def _pairs_of_patient(tx: Transaction, pair: int) -> set[int]:
    """Return a pair and all pairs of its patient, under any policy number."""
    row = tx.execute("SELECT patient_index FROM pair WHERE id = ?", (pair,)).fetchone()
    numbers = patients.group(tx, row[0]) if row and row[0] else ()
    return {pair, *erasure.pairs_of(tx, numbers)}


async def verify_journal(app: App, _: VerifyJournal) -> Verified:
    """Verify the journal against local and external checkpoints. Unavailable ones are reported as errors."""
    confirmed_heads = list[ConfirmedHead]()
    read_errors = list[Message]()
    if "journal.key" in app.config.references:
        try:
            confirmed_heads = await CheckpointService(app).confirmed_heads()
        except Transient as error:
            read_errors = [Message.of(error)]
    check, ranges = await app.database.read_long(
        lambda tx: journal.start_verification(tx, app.context.cipher, confirmed_heads)
    )
    await _read_pages(app, ranges, check.add_page)
    faults = read_errors + check.finish()
    return Verified([fault.en for fault in faults], [fault.ru for fault in faults])


async def _read_pages(app: App, ranges: Iterable[ChainRange], consume: Callable[[ChainPage], None]) -> None:
    """Read each page in its own transaction, because an old snapshot blocks vacuum and slows deliveries."""
    for chain_range in ranges:
        remaining: ChainRange | None = chain_range
        while remaining is not None:
            page = await app.database.read_long(
                partial(journal.read_page, cipher=app.context.cipher, remaining=remaining)
            )
            await asyncio.to_thread(consume, page)
            remaining = page.rest


async def write_journal(app: App, request: WriteJournal) -> ExportedJournal:
    """Export the journal to a file. A new checkpoint is added so that every entry can be verified."""
    month = _finished_month(request.month, app.context.clock.now()) if request.month else None
    entry = {"act": "export", "what": "journal", "actor": request.actor}
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    anchoring = CheckpointService(app)
    if month is None:
        statement, signed = await _describe_journal(app, anchoring)
    else:
        statement, signed = await _describe_month(app, month)
    file = JournalFile(Path(request.file), statement)
    try:
        await _read_pages(app, await asyncio.to_thread(file.start), file.add_page)
        if month is not None or file.statement != statement:
            signed.append(await anchoring.sign(file.statement.text()))
        await asyncio.to_thread(file.finish, signed)
    except OSError as error:
        raise Fatal("MM-CLI-FILE", reason(file.path, error)) from error
    if month is None:
        with contextlib.suppress(FileUnavailable):  # `CheckpointService.step` sends a notification for this
            await anchoring.copy_to_external_file()
    return ExportedJournal(request.file, file.entries)


def _finished_month(text: str, now: float) -> Month:
    with contextlib.suppress(ValueError):
        if (month := Month.parse(text)) < Month.containing(now):
            return month
    raise Fatal("MM-CLI-EXPORT", _("specify a month that has ended, in the format YYYY-MM"))


async def _describe_journal(app: App, anchoring: CheckpointService) -> tuple[Statement, list[Checkpoint]]:
    """Create a checkpoint. Return its statement, and all checkpoints up to and including it."""
    statement = (await anchoring.create_checkpoint()).checkpoint.read()
    signed = await app.database.read(lambda tx: checkpoints.created_after(tx, 0.0))
    return statement, [checkpoint for checkpoint in signed if checkpoint.read().at <= statement.at]


async def _describe_month(app: App, month: Month) -> tuple[Statement, list[Checkpoint]]:
    """Return an unsigned statement of where a month starts and ends, and the month's checkpoints."""
    context = app.context

    def read(tx: Transaction) -> tuple[Statement, list[Checkpoint]]:
        keep_days = int(context.retention.journal)
        statement = checkpoints.month_statement(tx, context.cipher, context.clock.now(), keep_days, month)
        return statement, checkpoints.created_in(tx, month)

    return await app.database.read_long(read)


async def show_journal_key(app: App, _: ShowJournalKey) -> str:
    """Return the public key as PEM. Raise `KeyUnavailable` if it cannot be loaded."""
    return as_pem(await asyncio.to_thread(journal_key(app.config).public))
