"""Check whether a result can be sent to РЭМД: its document is complete, and its doctor can sign it."""

from functools import partial
from typing import Final

from msgspec.structs import replace

from medmost.app import App
from medmost.auth import store as accounts
from medmost.domain.errors import MedmostError
from medmost.domain.states import DocumentState, PairState
from medmost.features.federal.documents.service import MAX_DOCTORS, check_latest
from medmost.features.setup.checks.findings import general_finding
from medmost.features.setup.checks.schemas import CheckFinding
from medmost.operations.rights import Right
from medmost.operations.viewer import VIEWER, viewer_may
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentFilter
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

DOCUMENTS: Final = "MM-CHECK-DOCUMENTS"
DOCTORS: Final = "MM-CHECK-DOCTORS"
SAMPLE_SIZE: Final = 50
MAX_REASONS: Final = 3


async def check_sending(app: App) -> list[CheckFinding]:
    settings = app.config.systems.gosuslugi.remd
    if settings.documents != "medmost" or not (kinds := app.context.document_kinds):
        return []
    findings = [await _check_sample(app, kind) for kind in kinds]
    if not settings.doctor_command:
        findings.append(await app.database.read(partial(_check_doctors, app=app)))
    return findings


async def _check_sample(app: App, kind: str) -> CheckFinding:
    title = app.context.kind(kind).title
    advice = _("run medmost documents check for the details")
    try:
        result = await check_latest(app, [kind], SAMPLE_SIZE)
    except MedmostError as error:
        message = _(t"{title}: the documents cannot be checked ({error.code})")
        return general_finding(DOCUMENTS, message, "warning", advice)
    total = result.whole + result.lacking + result.violating
    parts = [_(t"documents that can be signed: {result.whole} of the latest {total}")]
    if not total:
        parts = [_("no linked patient's final record has been read yet, so the documents are not checked")]
        advice = _("link a patient who has a recent final record, and repeat the check")
    if result.lacking:
        parts.append(_(t"missing data: {result.lacking}"))
    viewer = VIEWER.get()
    if viewer is None or viewer_may(Right.RECORDS):  # a reason can quote a record
        parts += (
            verbatim("{reason} × {count}").format(reason=Message.from_dict(lack.why), count=lack.records)
            for lack in result.lacks[:MAX_REASONS]
        )
    if result.violating:
        parts.append(_(t"violations of the ministry's rules: {result.violating}"))
    parts += map(Message.from_dict, result.package_errors)
    message = verbatim("{kind}: {reason}").format(kind=title, reason=join("; ", parts))
    if 0 < result.whole == total and not result.package_errors:
        return general_finding(DOCUMENTS, message)
    # A command, whose viewer has no rights, gets the same lines from `documents check`.
    may_see_codes = viewer is None or not viewer.rights or viewer_may(Right.RECORDS)
    lines = result.codes.splitlines() if result.lacking and may_see_codes else []
    if lines:
        fill_in = _("add these lines to systems.toml, fill in the official codes, and restart medmost")
        advice = join("; ", [advice, fill_in])  # a document can lack more than a code
    return replace(general_finding(DOCUMENTS, message, "warning", advice), lines=lines)


def _check_doctors(tx: Transaction, app: App) -> CheckFinding:
    cipher = app.context.cipher
    with_account = {
        documents.doctor_index(cipher, cipher.decrypt("account", account.name, None, account.snils).decode())
        for account in accounts.list_accounts(tx)
        if account.snils and account.disabled_at is None
    }
    waiting = {
        key
        for key, __ in documents.doctors(tx, cipher, DocumentState.UNSIGNED, MAX_DOCTORS)
        if key not in with_account
        and documents.in_state(
            tx, cipher, DocumentState.UNSIGNED, 1, chosen=DocumentFilter(doctors=frozenset([key]))
        )
    }
    count = len(waiting | (_future_signers(tx, app) - with_account))
    message = _(t"doctors who have documents to sign but no account: {count}")
    if not count:
        return general_finding(DOCTORS, message)
    advice = _(
        "run medmost user add NAME --role doctor --snils SNILS for each doctor who signs; once documents are "
        "created, medmost documents list names their doctors"
    )
    return general_finding(DOCTORS, message, "warning", advice)


def _future_signers(tx: Transaction, app: App) -> set[bytes]:
    """Return the doctors of the latest records that are due but have no file yet, as before going live."""
    cipher = app.context.cipher
    latest = [id_ for kind in app.context.document_kinds for id_ in pairs.latest_ids(tx, kind, SAMPLE_SIZE)]
    due = [
        id_
        for id_, row in app.context.load_pairs(tx, latest).items()
        if row.state == PairState.BEHIND and not documents.of_pair(tx, cipher, id_)
    ]
    try:
        drafts = app.drafts.previews(tx, due).values()
    except MedmostError:  # the check of the documents reports it
        return set()
    return {documents.doctor_index(cipher, draft.doctor) for draft in drafts if not draft.problems}
