"""Indexes why each pair needs an operator, so that lists can count and group pairs without decryption."""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from medmost.domain.kinds import Ending
from medmost.domain.organizations.pair_part import HiddenCause
from medmost.domain.pair import Pair, bare_code
from medmost.domain.reasons import (
    UNLINKED_REQUEST,
    Reason,
    blocked_state,
    identity_reason,
    loss_of,
    reported_reasons,
    review_reason,
    standing_cause,
)
from medmost.domain.record import BOTH
from medmost.domain.states import PairState
from medmost.domain.visibility import is_never_sent, shows_outdated_copy, shows_wrong_copy
from medmost.i18n.field_errors import error_code
from medmost.logging import mask
from medmost.mapping.invalid_values import unknown_code, without_row_numbers
from medmost.store.records.indexes import causes
from medmost.store.records.indexes.causes import PairCause
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.sync.pairs.registered_documents import may_still_cancel
from medmost.sync.pairs.working_set import WorkingSet

MAX_DETAIL_LENGTH = 120
_REJECTED_CANCELLATION = {Reason.NOT_WITHDRAWN, Reason.REJECTED}
_REJECTED_CORRECTION = {*_REJECTED_CANCELLATION, Reason.CORRECTION_HELD}
_NO_NEXT_VERSION = ("MM-DOC-", "MM-REMD-VERSION", "RESTRICT_NEW_VERSION")
"""The codes of documents that medmost cannot make, and of versions that РЭМД forbids."""


def index_causes(tx: Transaction, context: Context, rows: Iterable[PairRow], now: float | None) -> None:
    """Update the index before pairs are saved. Pairs that neither are nor were listed cost no statement.

    If `now` is None, the stored start times are retained.

    A cause that a disconnection only hides returns with its original start time. The owner, notes and wait
    of its task depend on that time, so they return too.
    """
    listed = []
    ended = {}
    for row in rows:
        pair = row.pair
        declared = context.declared_kind(pair.kind)
        exposed = shows_wrong_copy(pair, declared, row.state, row.behind) and declared.personal
        if cause := _cause(tx, context, row, exposed=exposed):
            state = str(row.state)
            detail = _detail(pair, cause)
            variant = _variant(context, pair) if state == PairState.INVALID else ""
            kind = context.kind_for(pair)
            outdated = kind.personal and shows_outdated_copy(pair, kind, row.state, row.behind)
            since = now
            if (hidden := pair.first_copy.hidden_cause) and (hidden.cause, hidden.detail) == (cause, detail):
                since = hidden.since
            listed.append(
                PairCause(
                    pair.id, pair.kind, state, cause, detail, variant, int(exposed), since, int(outdated)
                )
            )
        elif row.was_listed or (row.stored is not None and row.stored.state in causes.STATES):
            ended[pair.id] = row
        if pair.first_copy.hidden_cause and not _is_only_hidden(row, pair.first_copy.hidden_cause):
            pair.first_copy.hidden_cause = None
        row.was_listed = exposed or standing_cause(pair) is not None
    if listed:
        causes.save(tx, listed)
    if ended:
        _store_hidden_causes(tx, ended)
        causes.delete(tx, list(ended))


def _cause(tx: Transaction, context: Context, row: PairRow, *, exposed: bool) -> str | None:
    """Return the cause under which a pair is listed, or None if it needs no operator."""
    if row.state in causes.STATES:
        if cause := _cause_of_rejected_version(tx, context, row):
            return cause
        kind = context.declared_kind(row.pair.kind)
        # Only the question of whose record it is needs an answer (rule: unsent-records-are-quiet).
        if kind.personal and is_never_sent(row.pair, kind):
            return identity_reason(row.pair)
        return review_reason(row.pair) or str(row.state)
    if exposed:
        return review_reason(row.pair) or "withdrawing"
    cause = standing_cause(row.pair)
    is_unlinked = row.state == PairState.NO_CONSENT and context.answers_requests
    return None if cause == UNLINKED_REQUEST and not is_unlinked else cause


def _cause_of_rejected_version(tx: Transaction, context: Context, row: PairRow) -> str | None:
    """Return the cause if a document is wrong only because of a rejection by РЭМД that can be resolved.

    The next version then replaces the document, so the task is the rejection and not a withdrawal.
    """
    pair = row.pair
    is_document = context.declared_kind(pair.kind).ending is Ending.VERSION
    if not is_document or pair.rejection is None or pair.rejection.code.startswith(_NO_NEXT_VERSION):
        return None
    reasons = reported_reasons(pair)
    # Nobody can correct a deleted result, so its rejected canceling version ends in a letter after a day.
    if reasons == _REJECTED_CANCELLATION and may_still_cancel(WorkingSet(tx, context), row):
        return str(row.state)
    return Reason.CORRECTION_HELD if reasons == _REJECTED_CORRECTION else None


def _store_hidden_causes(tx: Transaction, rows: Mapping[int, PairRow]) -> None:
    """Copy the index entries that end only because a clinic was disconnected into their pairs."""
    if ids := [id_ for id_, row in rows.items() if row.pair.first_copy.awaits_clinic]:
        for id_, entry in causes.of_pairs(tx, ids).items():
            hidden = HiddenCause(entry.cause, entry.detail, entry.since)
            if _is_only_hidden(rows[id_], hidden):
                rows[id_].pair.first_copy.hidden_cause = hidden


def _is_only_hidden(row: PairRow, hidden: HiddenCause) -> bool:
    """Return whether a withheld pair would be listed with this cause if its clinic were connected."""
    if row.state != PairState.WITHHELD:
        return False
    connected = replace(row.pair, first_copy=replace(row.pair.first_copy, awaits_clinic=False))
    cause = review_reason(connected) or blocked_state(connected, has_consent=True)
    return cause == hidden.cause and _detail(connected, hidden.cause) == hidden.detail


def _detail(pair: Pair, cause: str) -> str:
    if cause == Reason.WENT_BACK:
        return str(loss_of(pair))
    if cause not in ("invalid", "refused", "correction_held"):
        return ""
    for side in reversed(BOTH):
        for problem in pair.side(side).problems:
            field = mask(without_row_numbers(problem.field))[:MAX_DETAIL_LENGTH]
            return f"{side} {field} {error_code(problem.reason, problem.allowed)}"
    if pair.rejection is None:
        return ""
    code = bare_code(pair.rejection.code)
    return mask(f"{pair.rejection.system} {code}".strip())[:MAX_DETAIL_LENGTH]


def _variant(context: Context, pair: Pair) -> str:
    errors = [
        (
            side.value,
            without_row_numbers(problem.field),
            problem.reason,
            unknown_code(context.mappings[pair.kind], side, pair.side(side), problem) or problem.value_class,
        )
        for side in BOTH
        for problem in pair.side(side).problems
    ]
    return context.cipher.blind(f"key {pair.kind}", repr(errors)).hex()[:16]
