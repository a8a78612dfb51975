"""The journal: read page by page, and checked."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

import orjson

from medmost.app import App
from medmost.crypto.signing_key import as_pem
from medmost.domain.errors import Fatal, Transient
from medmost.features.common.service import note
from medmost.features.journal import checkpoints
from medmost.features.journal.anchoring import Anchoring, journal_key
from medmost.features.journal.checkpoint_file import FileUnavailable
from medmost.features.journal.export import JournalFile
from medmost.features.journal.schemas import (
    ExportedJournal,
    JournalPage,
    ListJournal,
    ShowJournalKey,
    Verified,
    VerifyJournal,
    WriteJournal,
)
from medmost.files.access import reason
from medmost.store.history import journal
from medmost.store.history.journal_chain import ConfirmedHead, Fault
from medmost.store.transaction import Transaction

LONGEST_PAGE = 10_000


async def list_journal(app: App, request: ListJournal) -> JournalPage:
    """Returns the newest entries first. `way`: a correlation id; `before`: only older ones."""
    wanted = {"act": request.act or None, "actor": request.actor or None, "way": request.way or None}
    limit = min(request.limit, LONGEST_PAGE)

    def look(tx: Transaction) -> JournalPage:
        lines = journal.newest(
            tx, **wanted, before=request.before or None, since=request.since or 0.0,
            by_people=request.by_people, limit=limit + 1,
        )  # fmt: skip
        entries = [orjson.loads(line) for line in lines[:limit]]
        return JournalPage(entries, entries[-1]["at"] if len(lines) > limit else None)

    return await app.database.read(look)


async def verify_journal(app: App, _: VerifyJournal) -> Verified:
    """Checks the journal by its checkpoints, those outside included. Where these are away, it says so."""
    outside, unread = list[ConfirmedHead](), list[Fault]()
    if "journal.key" in app.config.references:
        try:
            outside = await Anchoring(app).confirmed_heads()
        except Transient as error:
            unread = [Fault(error.ru, error.en)]
    faults = unread + await app.database.read(lambda tx: journal.verify(tx, app.context.cipher, outside))
    return Verified([fault.en for fault in faults], [fault.ru for fault in faults])


async def write_journal(app: App, request: WriteJournal) -> ExportedJournal:
    """Writes the file. It ends with a checkpoint of its own, so that all of its entries can be checked."""
    entry = {"act": "export", "what": "journal", "actor": request.actor}
    await app.database.write(lambda tx: note(tx, app, entry))
    file, anchoring = JournalFile(Path(request.file)), Anchoring(app)
    try:
        last = (await anchoring.make_checkpoint(file.write_entries)).checkpoint.read().at
        signed = await app.database.read(lambda tx: checkpoints.later(tx, 0.0))
        await asyncio.to_thread(file.finish, [one for one in signed if one.read().at <= last])
    except OSError as error:
        raise Fatal("MM-CLI-FILE", *reason(file.path, error)) from error
    with contextlib.suppress(FileUnavailable):  # people are told of it already (`Anchoring.keep`)
        await anchoring.bring_outside()
    return ExportedJournal(request.file, file.entries)


async def show_journal_key(app: App, _: ShowJournalKey) -> str:
    """Returns the public key as PEM. Raises KeyUnavailable."""
    return as_pem(await asyncio.to_thread(journal_key(app.config).public))
