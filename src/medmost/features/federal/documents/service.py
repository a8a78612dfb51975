"""Operations on signed documents: list, preview, validate and sign."""

from collections.abc import Sequence
from contextlib import aclosing
from functools import partial

from medmost.app import TEMPLATES_DIR, App
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal
from medmost.domain.states import DocumentState, View
from medmost.domain.values import parse
from medmost.domain.wait_reasons import WaitReason
from medmost.features.common.service import kind_title, parse_record_key, resolve_kinds
from medmost.features.federal.documents.cda.render import DataProblem
from medmost.features.federal.documents.check_summary import CheckSummary
from medmost.features.federal.documents.drafts import EDITIONS
from medmost.features.federal.documents.remd import blocked_organizations
from medmost.features.federal.documents.remd.error_table import advice_in
from medmost.features.federal.documents.remd.outcomes import is_authorized
from medmost.features.federal.documents.rules.validator import Validator, Verdict
from medmost.features.federal.documents.schemas import (
    CheckDocuments,
    Doctor,
    DocumentCheck,
    DocumentFile,
    DocumentLine,
    DocumentList,
    FieldLack,
    ListDocuments,
    ShowDocument,
    SignDocument,
    Signed,
    StoppedOrganization,
)
from medmost.features.federal.documents.signatures import has_signing_time, invalid_signature
from medmost.features.federal.documents.signing_queue import document_changed_error, sign
from medmost.features.federal.documents.visibility import visibility_warnings
from medmost.features.federal.documents.wrong_units import wrong_units
from medmost.operations.rights import Right
from medmost.operations.viewer import disclose, viewer_may
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentFilter, StoredDocument
from medmost.store.records import pairs
from medmost.store.records.pairs import PairRow
from medmost.store.records.patients import patients
from medmost.store.transaction import Transaction
from medmost.sync.pairs.replan import identifying_fields
from medmost.sync.pairs.working_set import WorkingSet
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

MAX_PAGE_SIZE = 1000
MAX_DOCTORS = 300
"""The maximum number of doctors offered in the list filter."""
BATCH_SIZE = 50
"""The number of documents to render in one transaction."""


async def list_documents(app: App, request: ListDocuments) -> DocumentList:
    """Return the documents in a state. Raise Fatal MM-DOC-STATE if the state is unknown."""
    if request.state not in set(DocumentState):
        allowed = ", ".join(DocumentState)
        raise Fatal("MM-DOC-STATE", _(t"unknown state {request.state}; valid states: {allowed}"))
    state = DocumentState(request.state)
    cipher = app.context.cipher
    kind = resolve_kinds(app, request.kind)[0] if request.kind else ""

    def read(tx: Transaction) -> DocumentList:
        doctors = documents.doctors(tx, cipher, state, MAX_DOCTORS)
        filters = DocumentFilter(
            kind=kind,
            clinic=request.clinic or "",
            patients=None if request.patient is None else _patient_indexes(tx, app, request.patient),
            doctors=_matching_doctors(cipher, request.doctor, doctors) if request.doctor else None,
            since=request.since,
            before=request.before,
        )
        page = documents.in_state(
            tx, cipher, state, min(request.limit, MAX_PAGE_SIZE), after=request.after or 0, chosen=filters
        )
        rows = pairs.by_ids(tx, app.context.cipher, {document.pair for document in page})
        lines = [_list_row(app, document, rows.get(document.pair)) for document in page]
        withheld = documents.estimate_withheld(tx)
        return DocumentList(
            rows=lines,
            counts=documents.count(tx),
            withheld=withheld.value,
            withheld_margin=withheld.margin,
            warnings=visibility_warnings(tx, app.drafts, app.context.document_kinds),
            stopped=[
                StoppedOrganization(organization=organization, code=block.code, since=block.since)
                for organization, block in blocked_organizations.active_blocks(tx).items()
            ],
            doctors=sorted(
                (Doctor(key.hex(), name) for key, name in doctors), key=lambda doctor: doctor.name
            ),
        )

    return await app.database.read(read)


def _patient_indexes(tx: Transaction, app: App, pair: int) -> frozenset[bytes]:
    """Return the blind indexes of all policy numbers of a pair's patient."""
    row = pairs.by_ids(tx, app.context.cipher, [pair]).get(pair)
    return patients.group(tx, row.patient_index) if row and row.patient_index else frozenset()


def _matching_doctors(cipher: Cipher, text: str, doctors: Sequence[tuple[bytes, str]]) -> frozenset[bytes]:
    """Return the blind indexes of the doctors that match a key, a SNILS or part of a name."""
    if snils := parse.snils(text):
        return frozenset([documents.doctor_index(cipher, snils)])
    query = text.strip().casefold()
    return frozenset(key for key, name in doctors if query == key.hex() or query in name.casefold())


def _list_row(app: App, document: StoredDocument, row: PairRow | None) -> DocumentLine:
    edition = app.drafts.editions.get(document.edition)
    fields = identifying_fields(row.pair) if row is not None else None
    return DocumentLine(
        id=document.id,
        kind=document.kind,
        kind_title=kind_title(app, document.kind),
        key=app.context.kind(document.kind).masked_key(fields) if fields else "",
        pair=document.pair,
        edition=document.edition,
        edition_name={"ru": edition.name.ru, "en": edition.name.en} if edition else {"ru": "", "en": ""},
        version=document.version,
        state=document.state,
        made_at=document.made_at,
        changed_at=document.changed_at,
        doctor=document.contents.doctor_name,
        emdr_id=document.contents.emdr_id,
        rejection=_rejection_text(app, document),
    )


def _rejection_text(app: App, document: StoredDocument) -> str:
    """Return the reason why a document was rejected. The words of РЭМД can quote it, so they are values."""
    reason = document.contents.rejection
    if reason and viewer_may(Right.VALUES):
        disclose(View.LIST, document.pair)
        return reason
    return reason and advice_in(reason, app.config.folder / TEMPLATES_DIR)


async def show_document(app: App, request: ShowDocument) -> DocumentFile:
    """Return a document's file, or a preview for a record. A preview is neither stored nor sent.

    Raises:
        Fatal MM-DOC-GONE, MM-CLI-NOPAIR: No document has this ID, or no record has this key.
        Fatal MM-DOC-CONSENT: The patient has withdrawn consent.
        Refused MM-DOC-NONE: No document can be created from this record.
    """
    if (id_ := request.id) is not None:
        (document,) = await app.database.read(
            lambda tx: load_if_consented(WorkingSet(tx, app.context), [id_])
        )
        disclose(View.RECORD, document.pair)
        return DocumentFile(
            id=document.id,
            edition=document.edition,
            version=document.version,
            state=document.state,
            file=document.contents.file.decode(),
            lacks=[],
        )

    def ids_by_key(tx: Transaction) -> Sequence[int]:
        kind = app.context.kind(resolve_kinds(app, request.kind or "")[0])
        index = app.context.cipher.blind(f"key {kind.name}", parse_record_key(kind, request.key))
        return pairs.ids_by_keys(tx, kind.name, [index]).get(index, [])

    def preview(tx: Transaction) -> DocumentFile:
        ids = ids_by_key(tx) if request.pair is None else [request.pair]
        open_rows = [row for row in pairs.by_ids(tx, app.context.cipher, ids).values() if not row.pair.closed]
        if not open_rows:
            raise Fatal("MM-CLI-NOPAIR", _("there is no pair with this key"))
        draft = app.drafts.build(tx, open_rows[0], max(1, open_rows[0].pair.gosuslugi.version + 1))
        disclose(View.RECORD, open_rows[0].pair.id)
        return DocumentFile(
            id=None,
            edition=draft.edition,
            version=draft.number.version,
            state=None,
            file=draft.body.decode(),
            lacks=[_to_field_problem(problem) for problem in draft.problems],
        )

    return await app.database.read(preview)


async def check_documents(app: App, request: CheckDocuments) -> DocumentCheck:
    """Render the latest records of each data type without storing them, and count validation errors.

    A data type whose channel is `none` is checked only on request.
    """
    channels = app.config.systems.gosuslugi.channels
    sent_kinds = [kind for kind in EDITIONS if channels.get(kind) != "none"]
    kinds = resolve_kinds(app, request.kind) if request.kind else sent_kinds
    response = await check_latest(app, kinds, request.limit)
    response.wrong_units = await wrong_units(app.database, app.context.cipher, app.drafts.own_codes, kinds)
    return response


async def check_latest(app: App, kinds: Sequence[str], limit: int) -> DocumentCheck:
    """Check the latest records, without the search of all stored documents for wrong units."""
    summary = CheckSummary(app.drafts.own_codes)
    passing = 0
    unverified = []
    is_generated = app.config.systems.gosuslugi.remd.documents == "medmost"
    async with aclosing(Validator(app.config.folder / "rules")) as validator:
        for kind in kinds:
            for edition in await app.database.read(partial(app.drafts.in_use, kind=kind)):
                # A package is checked even if there are no records yet.
                if not await validator.load(edition) and not edition.is_verified and is_generated:
                    folder = f"rules/{edition.number}/"
                    unverified.append(
                        verbatim("{folder}: {why}").format(folder=folder, why=Message.of(WaitReason.RULES))
                    )
            ids = await app.database.read(partial(pairs.latest_ids, kind=kind, limit=limit))
            for start in range(0, len(ids), BATCH_SIZE):
                batch = ids[start : start + BATCH_SIZE]
                for draft in (await app.database.read(partial(app.drafts.previews, ids=batch))).values():
                    verdict = Verdict()
                    if draft.body:
                        verdict = await validator.validate(app.drafts.editions[draft.edition], draft.body)
                    passing += bool(verdict.package) and not verdict.violations
                    violations = [Message.of(violation) for violation in verdict.violations]
                    summary.add(kind, draft, violations or (verdict.obstacles if is_generated else []))
    response = summary.response()
    response.package_errors = [error.as_dict() for error in (*validator.errors.values(), *unverified)]
    response.without_rules = sorted(validator.missing)
    response.passing = passing
    response.warnings = await app.database.read(partial(visibility_warnings, drafts=app.drafts, kinds=kinds))
    return response


def load_if_consented(
    work: WorkingSet, ids: Sequence[int], signer: str | None = None
) -> list[StoredDocument]:
    """Return documents for a user to read. With `signer`, those of any other doctor (SNILS) are missing.

    Raises:
        Fatal MM-DOC-GONE: A document does not exist.
        Fatal MM-DOC-CONSENT: A patient has withdrawn consent.
    """
    found = documents.by_ids(work.tx, work.context.cipher, ids)
    work.load(document.pair for document in found.values())
    for id_ in ids:
        if id_ not in found or signer not in (None, found[id_].contents.doctor):
            raise Fatal("MM-DOC-GONE", _(t"document {id_} does not exist"))
        if not is_authorized(work, found[id_]):
            message = _(
                "consent is withdrawn or under review, so the file of document {id} is retained but withheld"
            )
            raise Fatal("MM-DOC-CONSENT", message.format(id=id_))
    return [found[id_] for id_ in ids]


def _to_field_problem(problem: DataProblem) -> FieldLack:
    return FieldLack(field=problem.field, why={"ru": problem.ru, "en": problem.en})


async def sign_document(app: App, request: SignDocument) -> Signed:
    """Store the doctor's signature for a document. The organization's signature is added automatically.

    Raises:
        Fatal MM-DOC-CHANGED: The document is no longer waiting for a signature.
        Refused MM-DOC-SIGNATURE: The signature is not from this doctor or does not cover this file.
    """
    document = await app.database.read(partial(documents.by_id, cipher=app.context.cipher, id_=request.id))
    if document is None or request.signer not in (None, document.contents.doctor):
        raise document_changed_error(request.id)
    if document.contents.by_doctor is not None:
        message = _("document {id} is already signed, and needs no other signature")
        raise Fatal("MM-DOC-CHANGED", message.format(id=request.id))
    gost_only = app.config.environment.name == "production"
    try:
        signed = await sign(
            app.database,
            app.context,
            document,
            request.signature,
            request.actor,
            drafts=app.drafts,
            gost_only=gost_only,
        )
    finally:  # a discarded file is generated again
        app.wakeup.notify("deliver.gosuslugi")
    if signed is None:
        raise invalid_signature(
            _(
                "the certificate was issued after the document's date. "
                "The document is being generated again with today's date; sign the new file"
            )
        )
    return Signed(request.id, lacks_signing_time=not has_signing_time(signed.contents.by_doctor or b""))
