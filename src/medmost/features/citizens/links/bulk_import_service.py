"""Creation of links from paper consents. An invalid row does not prevent the other rows from being linked."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Any

import msgspec
from msgspec import UNSET

from medmost.app import App
from medmost.domain.consents.consent import UNTIL_AGE, has_term
from medmost.domain.consents.consent_papers import EXPLICIT, paper_consented_at
from medmost.domain.errors import MedmostError, Refused, Unusable
from medmost.domain.record import BOTH, Side
from medmost.domain.values import parse
from medmost.features.citizens.links.advance_renewals import advance_error, has_renewed
from medmost.features.citizens.links.create import (
    TAKEN,
    LinkRequest,
    existing_for,
    is_superseded,
    open_link,
    reject_override,
    rejection,
)
from medmost.features.citizens.links.earlier_consents import existing_links, screen, withdrawn_error
from medmost.features.citizens.links.ended_papers import SuspendsLink, end_links, suspension_error
from medmost.features.citizens.links.families import add_account, is_childs_paper, is_minor
from medmost.features.citizens.links.first_links import open_first_links
from medmost.features.citizens.links.import_outcomes import (
    ImportResult,
    links_of_rows,
    replaced_rows,
    suspended_rows,
)
from medmost.features.citizens.links.matching import policy_at
from medmost.features.citizens.links.renewals import is_later, link_to_renew, renewed
from medmost.features.citizens.links.row_dates import (
    NOT_IN_EFFECT,
    ExpiredConsent,
    account_of,
    cell,
    states_withdrawal,
    withdrawn_in_line,
)
from medmost.features.citizens.links.row_validation import (
    ConsentRow,
    age_error,
    known_policies,
    listed_request,
    read_row,
    today,
    verify_row,
)
from medmost.features.citizens.links.schemas import ImportLinks, Linked, RejectedRow
from medmost.features.citizens.links.service import masked
from medmost.features.citizens.links.withdrawn_papers import withdraw_links
from medmost.features.common.service import append_journal_entry
from medmost.operations.progress import Progress
from medmost.store.history import journal
from medmost.store.records.consents import ended_consents, links
from medmost.store.records.consents.ended_consents import ConsentHistory
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.sync.commit import review_links
from medmost.sync.pairs.consents.authorization import expiry_of, needs_account
from medmost.sync.rereads.patient_links import is_one_patient, read_backlog
from medmost.systems.adapter.paced_reads import PacedReads
from medmost.translation import gettext as _

LINK_BATCH = 200
MAX_CONCURRENT_CHECKS = 8


async def import_links(app: App, request: ImportLinks, progress: Progress) -> Linked:
    """Link accounts to policies based on paper consents, and read the backlog of their records.

    If a system is unavailable, its error code is returned in `later`. The links remain, and the backlog is
    read when the system recovers.
    """
    rows = request.rows
    total = ImportResult()
    later = None
    unchecked: dict[int, Refused] = {}
    early: list[ConsentRow] = []
    progress("links", 0, len(rows))
    withdrawn = await _apply_withdrawals(app, request)  # first, because a newer row may replace their links
    for start in range(0, len(rows), LINK_BATCH):
        part = rows[start : start + LINK_BATCH]
        valid, rejected = _read(app, part, start)
        rejected |= await _withdrawn_by_account(app, {row.row_number: row for row in valid}, rows)
        valid = [row for row in valid if row.row_number not in rejected]
        valid, errors = await _verify(app, valid, again=request.again)
        rejected |= errors
        not_started = {row.row_number for row in valid if row.starts_on}
        early += [row for row in valid if row.starts_on and row.row_number not in rejected]
        valid = [row for row in valid if not row.starts_on]
        ended = _ended_rows(rows, valid, rejected)
        total.ended += ended
        rejected |= await _report_existing_links(app, request, valid, ended, rejected)
        if request.wait:
            unchecked |= {
                row_number: rejected.pop(row_number)
                for row_number in sorted(rejected)
                if rejected[row_number].means == "wait" and row_number not in not_started
            }
            waiting = [row for row in valid if row.row_number in unchecked]
            if waiting:
                run = app.database.read if request.dry_run else app.database.write
                outdated = await run(partial(_store_waiting, app=app, rows=waiting, request=request))
                rejected |= outdated
                for row_number in outdated:
                    del unchecked[row_number]
        valid = [row for row in valid if row.row_number not in rejected and row.row_number not in unchecked]
        if request.dry_run:
            outcome = await app.database.read(
                partial(_simulate, app=app, rows=valid, total=total, request=request)
            )
        else:
            outcome = await app.database.write(partial(add_links, app=app, rows=valid, request=request))
        total.rejected |= rejected
        _accumulate(app, request, total, valid, outcome)
        later = await _read_backlog(app, outcome.patients) or later
        progress("links", min(start + LINK_BATCH, len(rows)), len(rows))
    for batch in _batches(early):  # any other row may provide the link that they renew
        run = app.database.read if request.dry_run else app.database.write
        outcome = await run(partial(_renew_in_advance, app=app, rows=batch, total=total, request=request))
        _accumulate(app, request, total, batch, outcome)
    if total.linked and not app.engine.running and request.deliver:
        await app.engine.run_until_idle()
    await _compare_with_links(app, request, total)
    total.rejected |= withdrawn
    rejected_rows = [
        _rejected_row(row_number, rows[row_number - 1], error)
        for row_number, error in sorted(total.rejected.items())
    ]
    rounded = (
        len(rows) > 1
        and bool(rejected_rows)
        and all(parse.is_rounded(str(row.get("policy_number"))) for row in rows)
    )
    would_link = len(total.foreseen) if request.dry_run else UNSET
    unchecked_rows = (
        [_rejected_row(row_number, rows[row_number - 1], error) for row_number, error in unchecked.items()]
        if request.wait
        else UNSET
    )
    return Linked(
        linked=total.linked,
        present=total.present,
        refused=rejected_rows,
        later=later,
        rounded=rounded,
        would_link=would_link,
        unchecked=unchecked_rows,
    )


async def _apply_withdrawals(app: App, request: ImportLinks) -> dict[int, Refused]:
    """Suspend the links whose papers the rows withdraw, and return the errors that name these links."""
    rows = [
        (number, row)
        for number, row in enumerate(request.rows, 1)
        if states_withdrawal(row) and row.get("explicit") is not True
    ]
    run = app.database.read if request.dry_run else app.database.write
    message = _("the list shows this consent as withdrawn, so the import suspends link {id}")
    errors: dict[int, Refused] = {}
    for start in range(0, len(rows), LINK_BATCH):
        batch = dict(rows[start : start + LINK_BATCH])
        ids = await run(partial(withdraw_links, app=app, rows=batch, request=request))
        errors |= {
            number: suspension_error(id_, NOT_IN_EFFECT, message.format(id=id_), "withdrawn_on")
            for number, id_ in ids.items()
        }
    return errors


def _batches(rows: Sequence[ConsentRow]) -> list[Sequence[ConsentRow]]:
    return [rows[start : start + LINK_BATCH] for start in range(0, len(rows), LINK_BATCH)]


def _accumulate(
    app: App, request: ImportLinks, total: ImportResult, rows: Sequence[ConsentRow], outcome: ImportResult
) -> None:
    accepted = [row for row in rows if row.row_number not in outcome.rejected]
    total.linked += outcome.linked
    total.present += outcome.present
    total.rejected |= outcome.rejected
    total.accepted += accepted
    for row in accepted if request.dry_run else ():
        paper = row.link_request
        before = total.latest.setdefault(paper.policy_number, paper)
        if is_later(paper.consent, before.consent, app.context.clock.now()):
            total.latest[paper.policy_number] = paper


async def _compare_with_links(app: App, request: ImportLinks, total: ImportResult) -> None:
    """Count a replaced paper as already linked, and reject the rows whose links are suspended."""
    context = app.context
    for batch in _batches(total.ended if request.again else ()):
        for row in await app.database.read(partial(replaced_rows, context=context, rows=batch, total=total)):
            del total.rejected[row.row_number]
            total.present += 1
            total.accepted.append(row)
    for batch in _batches(total.accepted):
        suspended = await app.database.read(partial(suspended_rows, context=context, rows=batch, total=total))
        for row_number, (link_id, error) in suspended.items():
            total.rejected[row_number] = error
            if link_id in total.linked:
                total.linked.remove(link_id)
            elif request.again:
                total.present -= 1


def _renew_in_advance(
    tx: Transaction, app: App, rows: Sequence[ConsentRow], total: ImportResult, request: ImportLinks
) -> ImportResult:
    """Apply the papers that have not started yet, except in a dry run."""
    context = app.context
    outcome = ImportResult()
    if not request.dry_run:
        lock_exclusive(tx)
    for row in rows:
        link = links_of_rows(tx, context, [row]).get(row.row_number)
        if has_renewed(link, row):
            if not request.again:
                outcome.rejected[row.row_number] = rejection(*TAKEN)
                continue
            screened = screen(tx, context, [row], again=True)  # the row's term may have been corrected
            outcome.rejected |= screened.rejected
            outcome.present += not screened.rejected
            if screened.redated and not request.dry_run:
                _save_renewed(tx, app, screened.redated, request.actor)
            continue
        foreseen = total.latest.get(row.link_request.policy_number)
        if error := advance_error(tx, context, row, row.starts_on or today(app), foreseen):
            outcome.rejected[row.row_number] = error
            if link and error.code == NOT_IN_EFFECT and not request.dry_run:
                # If the link is withdrawn before the paper's first day, the paper must not count as new.
                marks = ended_consents.paper_marks(context.cipher, row.paper)
                ended_consents.add(tx, marks, context.clock.now())
            continue
        link_id = None if request.dry_run else _renew(tx, app, row, request.actor)
        if link_id and not request.again:
            outcome.linked.append(link_id)
        else:
            outcome.present += 1
    return outcome


def _ended_rows(
    rows: Sequence[dict[str, Any]], valid: list[ConsentRow], rejected: dict[int, Refused]
) -> list[ConsentRow]:
    """Return the rows of a batch whose term has ended, or that the patient has outgrown."""
    ended = [row for row in valid if row.has_ended]
    for number, error in rejected.items():
        if isinstance(error, ExpiredConsent):
            listed = msgspec.structs.replace(listed_request(rows[number - 1]), consent=error.consent)
            ended.append(ConsentRow(row_number=number, link_request=listed, birth_date=None))
    return ended


async def _report_existing_links(
    app: App,
    request: ImportLinks,
    valid: list[ConsentRow],
    ended: list[ConsentRow],
    rejected: dict[int, Refused],
) -> dict[int, Refused]:
    """Suspend the links whose rows have ended, and return errors that name them or a still active link."""
    rows = request.rows
    papers = {row.row_number: row.link_request.consent for row in ended}
    accepted = {_identity(row.link_request) for row in valid if row.row_number not in rejected}
    ended = [row for row in ended if _identity(row.link_request) not in accepted]
    errors: dict[int, Refused] = {}
    if ended and request.again:
        run = app.database.read if request.dry_run else app.database.write
        errors = await run(partial(end_links, app=app, rows=ended, errors=rejected, request=request))
    others = {
        number: rows[number - 1] | ({"consent": papers[number]} if number in papers else {})
        for number, error in rejected.items()
        if (error.code == NOT_IN_EFFECT or number in papers) and number not in errors
    }
    if others:
        errors |= await app.database.read(partial(_name_active_links, app=app, rows=others, errors=rejected))
    return errors


def _identity(request: LinkRequest) -> tuple[str, str, str]:
    return request.account, request.policy_number, request.consent_hash


async def link_waiting(app: App) -> int:
    """Verify the waiting links with EMIAS, and activate or reject them. Return the number activated.

    Processing stops after the first batch in which EMIAS still fails to respond for a link.
    """
    linked = 0
    while waiting := await app.database.read(
        partial(links.waiting, cipher=app.context.cipher, limit=LINK_BATCH)
    ):
        rows = [
            ConsentRow(row_number=link.id, link_request=_request_for(link), birth_date=link.birth_date)
            for link in waiting
        ]
        rows, errors = await _verify(app, rows, again=False)
        verified = {row.row_number: row for row in rows}
        resolved = [link for link in waiting if link.id not in errors or errors[link.id].means != "wait"]
        if resolved:
            outcome = await app.database.write(
                partial(_resolve_waiting, app=app, waiting=resolved, rows=verified, errors=errors)
            )
            linked += len(outcome.linked)
            await _read_backlog(app, outcome.patients)
        if len(resolved) < len(waiting):
            break
    return linked


def _request_for(link: links.StoredLink) -> LinkRequest:
    return LinkRequest(
        account=link.account,
        policy_number=link.policy_number,
        consent=link.consent,
        consent_hash=link.consent_hash,
    )


def _store_waiting(
    tx: Transaction, app: App, rows: list[ConsentRow], request: ImportLinks
) -> dict[int, Refused]:
    """Store rows until EMIAS can verify them, except in a dry run. Return the errors of outdated rows."""
    screened = screen(tx, app.context, rows, again=False)
    if request.dry_run or not screened.new:
        return screened.rejected
    now = app.context.clock.now()
    link_ids = []
    for row in screened.new:
        link_request = row.link_request
        link_ids.append(
            links.add_waiting(
                tx,
                app.context.cipher,
                account=link_request.account,
                policy_number=link_request.policy_number,
                consent=link_request.consent,
                consent_hash=link_request.consent_hash,
                birth_date=row.birth_date,
                at=now,
            )
        )
    append_journal_entry(tx, app, {"act": "link.waits", "links": link_ids, "actor": request.actor})
    return screened.rejected


def _resolve_waiting(
    tx: Transaction,
    app: App,
    waiting: list[links.StoredLink],
    rows: dict[int, ConsentRow],
    errors: dict[int, Refused],
) -> ImportResult:
    """Activate the links that EMIAS has confirmed, and store the rejection reason for the others."""
    outcome = ImportResult()
    cipher = app.context.cipher
    now = app.context.clock.now()
    lock_exclusive(tx)
    for link in waiting:
        present = links.by_id(tx, cipher, link.id)
        if present is None or present.state != "waiting":
            continue  # the consent has since been withdrawn
        error = errors.get(link.id) or _open_waiting(tx, app, rows[link.id], link.created_at, outcome)
        if error is not None:
            outcome.rejected[link.id] = error
        reason = None if error is None else {"code": error.code, "ru": error.ru, "en": error.en}
        links.end_waiting(tx, cipher, link, reason, now)
    entry = {
        "act": "link.add",
        "links": outcome.linked,
        "refused": sorted(outcome.rejected),
        "actor": "link.waits",
    }
    journal.append(tx, app.context.writer, now, entry, [])
    return outcome


def _open_waiting(
    tx: Transaction, app: App, row: ConsentRow, entered_at: float, outcome: ImportResult
) -> Refused | None:
    """Create the link. Return the error if that fails, unless the same link already exists."""
    history = ConsentHistory(tx, app.context.cipher, [row.paper])
    ended_meanwhile = (history.ended_at(row.paper) or 0.0) > entered_at
    if ended_meanwhile or (EXPLICIT not in row.paper.consent and history.is_outdated(row.paper)):
        return withdrawn_error()
    if _renew(tx, app, row, "link.waits"):
        return None
    error = _open(tx, app, row, outcome)
    return None if error is None or existing_links(tx, app.context, [row]) else error


def _renew(tx: Transaction, app: App, row: ConsentRow, actor: str) -> int | None:
    """Apply a later paper to the patient's link. Return the ID of the link, or None if it renews none."""
    link = link_to_renew(tx, app.context, row.link_request)
    if link is None:
        return None
    link.consent = renewed(link.consent, row.link_request.consent)
    link.age_limited = link.age_limited or has_term(link.consent)
    _save_renewed(tx, app, {link.id: link}, actor)
    add_account(tx, app.context, link, row.link_request.account)
    return link.id


def _save_renewed(tx: Transaction, app: App, changed: dict[int, links.StoredLink], actor: str) -> None:
    links.save(tx, app.context.cipher, list(changed.values()))
    review_links(tx, app.context, changed)
    append_journal_entry(tx, app, {"act": "link.renew", "links": sorted(changed), "actor": actor})


def _open(tx: Transaction, app: App, row: ConsentRow, outcome: ImportResult) -> Refused | None:
    """Create a link and add it to `outcome`, or return the error.

    If the patient already has a link, record the paper, so that it does not count as new after a withdrawal.
    """
    cipher = app.context.cipher
    request = row.link_request
    marks = ended_consents.paper_marks(cipher, row.paper)
    try:
        opened = open_link(tx, app.context, request)
    except Refused as error:
        if error.code == TAKEN[0]:
            ended_consents.add(tx, marks, app.context.clock.now())
        return error
    if opened.extended:
        ended_consents.add(tx, marks, app.context.clock.now())
    outcome.linked.append(opened.id)
    outcome.patients.append(links.patient_index(cipher, request.policy_number))
    return None


async def _read_backlog(app: App, patients: list[bytes]) -> str | None:
    """Read the backlog for new links. If a system fails, schedule a retry and return its error code.

    A running service reads the backlog of several patients in the background.
    """
    if (
        app.engine.running
        and patients
        and not await app.database.read(partial(is_one_patient, patients=patients))
    ):
        app.engine.pending_reads.update(BOTH)
        app.engine.wake_backlog_readers()
        return None if all(app.engine.reachable.values()) else "MM-SYS-DOWN"
    try:
        await read_backlog(app.context, app.database, app.engine.pollers, patients)
    except Unusable:
        raise
    except MedmostError as error:
        app.engine.pending_reads.update(BOTH)
        return error.code
    return None


def _read(app: App, rows: list[dict[str, Any]], before: int) -> tuple[list[ConsentRow], dict[int, Refused]]:
    valid = []
    rejected = {}
    day = today(app)
    is_account_needed = needs_account(app.context)
    for row_number, row in enumerate(rows, before + 1):
        if row.get("only_withdraws"):
            continue
        try:
            valid.append(read_row(row_number, row, day, needs_account=is_account_needed))
        except Refused as error:
            rejected[row_number] = error
    return valid, rejected


async def _withdrawn_by_account(
    app: App, valid: dict[int, ConsentRow], rows: Sequence[dict[str, Any]]
) -> dict[int, Refused]:
    """Reject the rows whose account withdrew under another policy number, unless that is another person's."""

    async def birth_date(number: str) -> str | None:
        if known := await app.database.read(lambda tx: known_policies(tx, app, [number])):
            return known[number]
        try:
            policy = await policy_at(app.context, app.database, app.systems[Side.EMIAS], number)
        except Unusable:
            raise
        except MedmostError:
            return None
        return policy.get("birth_date") if policy else None

    rejected = {}
    for position, row in valid.items():
        for line, number in rows[position - 1].get("account_withdrawn_in") or ():
            dates = {await birth_date(number), await birth_date(row.link_request.policy_number)}
            if None in dates or len(dates) == 1:
                rejected[position] = withdrawn_in_line(line)
    return rejected


def _name_active_links(
    tx: Transaction, app: App, rows: dict[int, dict[str, Any]], errors: dict[int, Refused]
) -> dict[int, Refused]:
    """Extend the errors of rows without a valid consent if the account is linked. An import never revokes."""
    cipher = app.context.cipher
    ages = app.context.ages
    now = app.context.clock.now()
    numbers = {
        position: parse.policy_number(cell(row, "policy_number")) or "" for position, row in rows.items()
    }
    born = known_policies(tx, app, list(numbers.values()))
    ids = {}
    for position, row in rows.items():
        group = patients.group(tx, links.patient_index(cipher, numbers[position]))
        account = account_of(row)
        found = [link for link in links.of_patients(tx, cipher, group) if link.is_listed_under(account)]
        consent = row.get("consent") or {}
        birth_date = born.get(numbers[position])
        was_minor = is_minor(birth_date, paper_consented_at(consent, birth_date, now), ages)
        if not (was_minor or UNTIL_AGE in consent):  # otherwise, it may be a parent's account
            found += [
                link for link in links.of_accounts(tx, cipher, [account]) if not is_childs_paper(link, ages)
            ]
        ids[position] = next((link.id for link in found if link.suspension is None), None)
    message = _("{error}. Link {id} of this account is still active: revoke it if its consent has ended")
    return {
        number: rejection(
            errors[number].code, message.format(error=errors[number], id=id_), errors[number].field
        )
        for number, row in rows.items()
        if (id_ := ids[number])
    }


def _rejected_row(row_number: int, row: dict[str, Any], error: Refused) -> RejectedRow:
    """Convert a rejected row to its result object."""
    return RejectedRow(
        row=row.get("row") or row_number,
        line=row.get("line") or UNSET,
        sheet=row.get("sheet") or UNSET,
        policy_number=masked(str(row.get("policy_number") or "").strip()),
        field=error.field,
        code=error.code,
        ru=error.ru,
        en=error.en,
        suspends=error.link if isinstance(error, SuspendsLink) else UNSET,
    )


async def _verify(
    app: App, rows: list[ConsentRow], *, again: bool
) -> tuple[list[ConsentRow], dict[int, Refused]]:
    """Verify rows with EMIAS. Return all rows, with their holders if they were read, and the errors by row.

    A row without a birth date needs no request if its policy is already stored. With `again`, neither does a
    row that is already linked.
    """
    new = rows
    existing: dict[int, links.StoredLink] = {}
    if again:
        existing = await app.database.read(lambda tx: existing_links(tx, app.context, rows))
        new = [row for row in rows if row.row_number not in existing]
    undated = [row.link_request.policy_number for row in new if row.birth_date is None]
    known = await app.database.read(lambda tx: known_policies(tx, app, undated))
    unverified = [
        row for row in new if row.birth_date is not None or row.link_request.policy_number not in known
    ]
    reads = PacedReads(MAX_CONCURRENT_CHECKS, unpaced=MAX_CONCURRENT_CHECKS)

    async def verify(row: ConsentRow) -> tuple[int, ConsentRow | Refused]:
        return row.row_number, await reads.run(partial(verify_row, app, row))

    with reads:
        results = dict(await asyncio.gather(*map(verify, unverified)))
    verified = {
        row_number: result for row_number, result in results.items() if isinstance(result, ConsentRow)
    }
    errors = {row_number: result for row_number, result in results.items() if isinstance(result, Refused)}
    for row in new:
        if row.row_number not in results:
            verified[row.row_number] = msgspec.structs.replace(
                row, birth_date=known[row.link_request.policy_number]
            )
    now = app.context.clock.now()
    ages = app.context.ages
    checked = []
    for listed in rows:
        row = verified.get(listed.row_number, listed)
        consent = row.link_request.consent
        born = row.paper.birth_date
        error = None
        if link := existing.get(row.row_number):
            error = age_error(consent, link.holder.birth_date if link.holder else None, link.created_at, ages)
        elif row.row_number in verified:
            error = age_error(consent, born, now, ages)
        if error is not None:
            errors[row.row_number] = error
        is_child = is_minor(born, now, ages)
        checked.append(msgspec.structs.replace(row, is_child=is_child, has_ended=error is not None))
    return checked, errors


def add_links(tx: Transaction, app: App, rows: list[ConsentRow], request: ImportLinks) -> ImportResult:
    """Link a batch of verified rows, except those whose consent has ended."""
    lock_exclusive(tx)  # a withdrawal must not commit between the screening and the new links
    cipher = app.context.cipher
    screened = screen(tx, app.context, rows, again=request.again)
    outcome = ImportResult(
        patients=[links.patient_index(cipher, row.link_request.policy_number) for row in screened.present],
        present=len(screened.present),
        rejected=screened.rejected,
    )
    if screened.redated:
        _save_renewed(tx, app, screened.redated, request.actor)
    for link, account in screened.accounts:
        add_account(tx, app.context, link, account)
    renewed_ids = []
    created = open_first_links(tx, app.context, [row.link_request for row in screened.new])
    for row in screened.new:
        if row.link_request.policy_number in created:  # no other row of the batch has this number
            outcome.linked.append(created[row.link_request.policy_number])
            outcome.patients.append(links.patient_index(cipher, row.link_request.policy_number))
        elif link_id := _renew(tx, app, row, request.actor):
            renewed_ids.append(link_id)
        elif request.again and existing_links(tx, app.context, [row]):  # the batch contains the row twice
            outcome.present += 1
        elif error := _open(tx, app, row, outcome):
            outcome.rejected[row.row_number] = error
    if outcome.linked:
        entry = {"act": "link.add", "links": outcome.linked, "actor": request.actor}
        append_journal_entry(tx, app, entry)
    if request.again:
        outcome.present += len(renewed_ids)
    else:
        outcome.linked += renewed_ids
    return outcome


def _would_renew(tx: Transaction, app: App, request: LinkRequest, foreseen: LinkRequest | None) -> bool:
    """Return whether a paper would renew the link as an earlier row leaves it, or else the stored link."""
    if foreseen is None:
        return link_to_renew(tx, app.context, request) is not None
    is_same_link = (foreseen.account, foreseen.policy_number) == (request.account, request.policy_number)
    return is_same_link and is_later(request.consent, foreseen.consent, app.context.clock.now())


def _simulate(
    tx: Transaction, app: App, rows: list[ConsentRow], total: ImportResult, request: ImportLinks
) -> ImportResult:
    """Simulate `add_links`. The result is recorded in `total.foreseen` because it affects later rows."""
    screened = screen(tx, app.context, rows, again=request.again)
    outcome = ImportResult(present=len(screened.present), rejected=screened.rejected)
    for link in screened.redated.values():
        total.expiries[link.id] = expiry_of(link, app.context.ages, app.context.clock.now())
    for row in screened.new:
        link_request = row.link_request
        cipher = app.context.cipher
        group = patients.group(tx, links.patient_index(cipher, link_request.policy_number))
        may_share_account = row.is_child or not needs_account(app.context)
        key = f"policy {link_request.policy_number}" if may_share_account else link_request.account
        before = total.foreseen.get(key)
        try:
            if row.is_child:
                reject_override(tx, app.context, link_request)
        except Refused as error:
            outcome.rejected[row.row_number] = error
            continue
        __, current = existing_for(tx, app.context, link_request, link_request.holder, is_child=row.is_child)
        taken = group & total.policies or not all(
            is_superseded(tx, app.context, link, link_request) for link in current
        )
        if _would_renew(tx, app, link_request, total.renewals.get(key, before)):
            (total.renewals if request.again else total.foreseen)[key] = link_request
            outcome.present += request.again
        elif request.again and link_request in (before, total.renewals.get(key)):
            outcome.present += 1
        elif before or taken:
            outcome.rejected[row.row_number] = rejection(*TAKEN)
        else:
            total.foreseen[key] = link_request
            total.policies |= group
            total.expiries |= dict.fromkeys(link.id for link in current)
    return outcome
