"""Links on consents given on paper, one or a whole list: a wrong row never stops the others."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Any

import msgspec
from msgspec import UNSET

from medmost.app import App
from medmost.domain.errors import MedmostError, Refused, Unusable
from medmost.domain.record import BOTH
from medmost.domain.values import parse
from medmost.features.common.service import note
from medmost.features.links.create import TAKEN, LinkRequest, is_superseded, open_link, refused
from medmost.features.links.row_validation import ConsentRow, known_policies, read_row, today, verify_row
from medmost.features.links.schemas import ImportLinks, Linked, RefusedRow
from medmost.features.links.service import masked
from medmost.operations.progress import Progress
from medmost.store.history import journal
from medmost.store.records import links, patients
from medmost.store.transaction import Transaction
from medmost.sync.inbound.patient_links import read_backlog

LINK_BATCH = 200
CHECKS_AT_ONCE = 8


class Outcome(msgspec.Struct):
    """What the rows have come to so far."""

    linked: list[int] = []
    patients: list[bytes] = []
    present: int = 0
    refused: dict[int, Refused] = {}
    """Place of the row -> why it made no link."""
    foreseen: dict[str, LinkRequest] = {}
    """Of a dry run: accounts and what they would be linked to."""
    policies: set[bytes] = set()
    """Of a dry run: patients who would be linked."""


async def import_links(app: App, request: ImportLinks, progress: Progress) -> Linked:
    """Links accounts to policies on consents given on paper, and reads what had gathered for them.

    A system that does not answer is told in `later`: the links stand, and the backlog is read when it does.
    """
    rows = request.rows
    whole, later = Outcome(), None
    unchecked: dict[int, Refused] = {}
    for start in range(0, len(rows), LINK_BATCH):
        part = rows[start : start + LINK_BATCH]
        sound, wrong = _read(app, part, start)
        sound, errors = await _verify(app, sound, again=request.again)
        wrong |= errors
        if request.wait:
            unchecked |= {place: wrong.pop(place) for place in sorted(wrong) if wrong[place].means == "wait"}
            waiting = [row for row in sound if row.place in unchecked]
            if waiting and not request.dry_run:
                await app.database.write(partial(_keep_waiting, app=app, rows=waiting, actor=request.actor))
        sound = [row for row in sound if row.place not in wrong and row.place not in unchecked]
        if request.dry_run:
            made = await app.database.read(
                partial(_foresee, app=app, rows=sound, whole=whole, request=request)
            )
        else:
            made = await app.database.write(partial(_add_links, app=app, rows=sound, request=request))
        whole.linked += made.linked
        whole.present += made.present
        whole.refused |= dict(sorted((wrong | made.refused).items()))
        later = await _read_backlog(app, made.patients) or later
        progress("links", min(start + LINK_BATCH, len(rows)), len(rows))
    if whole.linked and not app.engine.running and request.deliver:
        await app.engine.run_until_idle()
    refused_rows = [_refused_row(place, rows[place - 1], error) for place, error in whole.refused.items()]
    rounded = (
        len(rows) > 1
        and bool(refused_rows)
        and all(parse.is_rounded(str(row.get("policy_number"))) for row in rows)
    )
    would_link = len(whole.foreseen) if request.dry_run else UNSET
    unasked = (
        [_refused_row(place, rows[place - 1], error) for place, error in unchecked.items()]
        if request.wait
        else UNSET
    )
    return Linked(whole.linked, whole.present, refused_rows, later, rounded, would_link, unasked)


async def link_waiting(app: App) -> int:
    """Asks EMIAS about the links that waited for it, and makes or refuses them. Returns how many were linked.

    It ends with the first one that EMIAS still gives no answer about.
    """
    linked = 0
    while waiting := await app.database.read(
        partial(links.waiting, cipher=app.context.cipher, limit=LINK_BATCH)
    ):
        rows = [ConsentRow(place=one.id, wish=_wish_of(one), birth_date=one.birth_date) for one in waiting]
        rows, doubts = await _verify(app, rows, again=False)
        wishes = {row.place: row.wish for row in rows}
        answered = [one for one in waiting if one.id not in doubts or doubts[one.id].means != "wait"]
        if answered:
            made = await app.database.write(
                partial(_end_waits, app=app, waiting=answered, wishes=wishes, doubts=doubts)
            )
            linked += len(made.linked)
            await _read_backlog(app, made.patients)
        if len(answered) < len(waiting):
            break
    return linked


def _wish_of(link: links.Link) -> LinkRequest:
    return LinkRequest(
        account=link.account,
        policy_number=link.policy_number,
        consent=link.consent,
        consent_hash=link.consent_hash,
    )


def _keep_waiting(tx: Transaction, app: App, rows: list[ConsentRow], actor: str) -> None:
    now, kept = app.context.clock.now(), []
    for row in rows:
        wish = row.wish
        kept.append(
            links.add_waiting(
                tx,
                app.context.cipher,
                account=wish.account,
                policy_number=wish.policy_number,
                consent=wish.consent,
                consent_hash=wish.consent_hash,
                birth_date=row.birth_date,
                at=now,
            )
        )
    journal.append(tx, app.context.writer, now, {"act": "link.waits", "links": kept, "actor": actor}, [])


def _end_waits(
    tx: Transaction,
    app: App,
    waiting: list[links.Link],
    wishes: dict[int, LinkRequest],
    doubts: dict[int, Refused],
) -> Outcome:
    """Links what EMIAS has confirmed. Of the others the reason is kept."""
    made, cipher, now = Outcome(), app.context.cipher, app.context.clock.now()
    for one in waiting:
        present = links.by_id(tx, cipher, one.id)
        if present is None or present.state != "waiting":
            continue  # the consent was withdrawn meanwhile
        error = doubts.get(one.id) or _open_waiting(tx, app, wishes[one.id], made)
        if error is not None:
            made.refused[one.id] = error
        reason = None if error is None else {"code": error.code, "ru": error.ru, "en": error.en}
        links.end_waiting(tx, cipher, one, reason, now)
    entry = {"act": "link.add", "links": made.linked, "refused": sorted(made.refused), "actor": "link.waits"}
    journal.append(tx, app.context.writer, now, entry, [])
    return made


def _open_waiting(tx: Transaction, app: App, wish: LinkRequest, made: Outcome) -> Refused | None:
    """Makes the link. Returns why that cannot be, and None also where it is there already."""
    try:
        made.linked.append(open_link(tx, app.context, wish).id)
    except Refused as error:
        return None if _is_there(tx, app, wish) else error
    made.patients.append(links.patient_index(app.context.cipher, wish.policy_number))
    return None


async def _read_backlog(app: App, patients: list[bytes]) -> str | None:
    """Reads what had gathered for new links; the code of a system that does not give it now.

    It is read later then.
    """
    try:
        await read_backlog(app.context, app.database, app.engine.pollers, patients)
    except Unusable:
        raise
    except MedmostError as error:
        app.engine.pending_reads.update(BOTH)
        return error.code
    return None


def _read(app: App, rows: list[dict[str, Any]], before: int) -> tuple[list[ConsentRow], dict[int, Refused]]:
    sound, wrong, day = [], {}, today(app)
    for place, row in enumerate(rows, before + 1):
        try:
            sound.append(read_row(place, row, day))
        except Refused as error:
            wrong[place] = error
    return sound, wrong


def _refused_row(place: int, row: dict[str, Any], error: Refused) -> RefusedRow:
    """Returns a refused row as programs and people read it."""
    return RefusedRow(
        row=row.get("row") or place, line=row.get("line") or UNSET, sheet=row.get("sheet") or UNSET,
        policy_number=masked(str(row.get("policy_number") or "").strip()), field=error.field,
        code=error.code, ru=error.ru, en=error.en,
    )  # fmt: skip


async def _verify(
    app: App, rows: list[ConsentRow], *, again: bool
) -> tuple[list[ConsentRow], dict[int, Refused]]:
    """Verify rows with EMIAS. Return all rows, with their holders if they were read, and the errors by row.

    A row without a birth date needs no request if its policy is already stored. With `again`, neither does a
    row that is already linked.
    """
    new = rows
    if again:
        new = await app.database.read(lambda tx: [row for row in rows if not _is_there(tx, app, row.wish)])
    undated = [row.wish.policy_number for row in new if row.birth_date is None]
    known = await app.database.read(lambda tx: known_policies(tx, app, undated))
    unverified = [row for row in new if row.birth_date is not None or row.wish.policy_number not in known]
    concurrency = asyncio.Semaphore(CHECKS_AT_ONCE)

    async def verify(row: ConsentRow) -> tuple[int, ConsentRow | Refused]:
        async with concurrency:
            return row.place, await verify_row(app, row)

    results = dict(await asyncio.gather(*map(verify, unverified)))
    verified = {place: result for place, result in results.items() if isinstance(result, ConsentRow)}
    errors = {place: result for place, result in results.items() if isinstance(result, Refused)}
    return [verified.get(row.place, row) for row in rows], errors


def _add_links(tx: Transaction, app: App, rows: list[ConsentRow], request: ImportLinks) -> Outcome:
    made = Outcome()
    for row in rows:
        patient = links.patient_index(app.context.cipher, row.wish.policy_number)
        if request.again and _is_there(tx, app, row.wish):
            made.present += 1
            made.patients.append(patient)
            continue
        try:
            made.linked.append(open_link(tx, app.context, row.wish).id)
            made.patients.append(patient)
        except Refused as error:
            made.refused[row.place] = error
    if made.linked:
        entry = {"act": "link.add", "links": made.linked, "actor": request.actor}
        note(tx, app, entry)
    return made


def _foresee(
    tx: Transaction, app: App, rows: list[ConsentRow], whole: Outcome, request: ImportLinks
) -> Outcome:
    """Tells what `_add_links` would do; `whole.foreseen` keeps it, as later rows have to reckon with it."""
    made = Outcome()
    for row in rows:
        wish, cipher = row.wish, app.context.cipher
        group = patients.group(tx, links.patient_index(cipher, wish.policy_number))
        before = whole.foreseen.get(wish.account)
        current = [*links.of_patients(tx, cipher, group), *links.of_accounts(tx, cipher, [wish.account])]
        taken = group & whole.policies or not all(
            is_superseded(tx, app.context, link, wish) for link in current
        )
        if request.again and (before == wish or _is_there(tx, app, wish)):
            made.present += 1
        elif before or taken:
            made.refused[row.place] = refused(*TAKEN)
        else:
            whole.foreseen[wish.account] = wish
            whole.policies |= group
    return made


def _is_there(tx: Transaction, app: App, wish: LinkRequest) -> bool:
    """Tells whether the very same link, on the same consent, is in force."""
    cipher = app.context.cipher
    found = links.of_patients(tx, cipher, patients.group(tx, links.patient_index(cipher, wish.policy_number)))
    return any((one.account, one.consent_hash) == (wish.account, wish.consent_hash) for one in found)
