"""The `remd` channel, which delivers a record to Gosuslugi as a signed document registered in РЭМД.

A document is not sent until both the doctor and the organization have signed it. The doctor signs through the
program configured in `doctor_command`, or manually with `medmost documents sign`. РЭМД reports the result
asynchronously; see `remd.callbacks`.
"""

# ruff: noqa: ARG002  # РЭМД has no change feed because medmost is the only writer

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from functools import partial

import structlog
from msgspec.structs import replace

from medmost.domain.errors import Fatal, Refused, Stale, Transient
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.results.canceled_results import is_canceled_result
from medmost.domain.routes import RouteName
from medmost.domain.states import DocumentState, Presence
from medmost.domain.wait_reasons import TEMPLATE_ERROR, WaitReason
from medmost.features.federal.documents import signing_queue, template_errors
from medmost.features.federal.documents.cda.parse import organization_and_patient
from medmost.features.federal.documents.drafts import DraftBuilder, cannot_cancel_error
from medmost.features.federal.documents.imported import WrongPatient, check_file, import_signed_file
from medmost.features.federal.documents.remd import blocked_organizations, outcomes
from medmost.features.federal.documents.remd.outcomes import RegisteredRecords, as_observation
from medmost.features.federal.documents.remd.reconcile import RegistryComparison
from medmost.features.federal.documents.remd.registration import Registration
from medmost.features.federal.documents.retry_rejected import RejectedRecords
from medmost.features.federal.documents.rules.enforcement import RuleEnforcement
from medmost.features.federal.documents.rules.validator import RESTART_SECONDS
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.records.pairs import PairRow
from medmost.store.repeated_reads import sharing_reads
from medmost.store.transaction import Transaction
from medmost.sync.inbound.last_reads import LastReads, Sources
from medmost.sync.pairs.context import Context
from medmost.systems.channels import RegistryDifference
from medmost.systems.contract import Accepted, Cursor, HandsOverDocuments, Page, Unready, Write
from medmost.systems.route_calls import calling
from medmost.systems.signing.signer import Signer, request_doctor_signature
from medmost.translation import Message
from medmost.translation import gettext as _

log = structlog.get_logger()
SIGNATURE_POLL_SECONDS = 300.0
"""Seconds between polls for the doctor's signature."""
MAX_WAIT_SECONDS = 3600.0
"""The maximum length of one wait, in seconds. A longer `patience` timeout is split into several waits."""


class RemdChannel:
    """A `medmost.systems.channels.KindChannel` backed by the signing queue and РЭМД."""

    def __init__(
        self,
        context: Context,
        database: Database,
        drafts: DraftBuilder,
        signer: Signer,
        last_reads: LastReads,
        *,
        doctor_command: Sequence[str] = (),
        registration: Registration | None = None,
        emias: HandsOverDocuments | None = None,
        gost_only: bool = False,
    ) -> None:
        """Create the channel. Pass `emias` if EMIAS creates the documents and collects the signatures."""
        self._context = context
        self._database = database
        self._drafts = drafts
        self._signer = signer
        self._last_reads = last_reads
        self._doctor_command = doctor_command
        self._registration = registration
        self._emias = emias
        self._gost_only = gost_only
        self._registered = RegisteredRecords(context, database)
        self._rules = RuleEnforcement(context, database, drafts)
        self._rejected = RejectedRecords(context, database, drafts, self._rules)
        self._logged_errors: set[str] = set()

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yield one empty page to complete the polling cycle.

        Before that, retry rejected records whose document has changed, and search for lost РЭМД responses.
        """
        if self._emias is None:
            await self._rules.review_waiting_files()
            await self._rejected.retry_changed(kind)
        if self._registration is not None:
            await self._registration.search_unconfirmed(kind)
            await blocked_organizations.end_idle_blocks(self._context, self._database)
        yield Page((), {})

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self._registered.everything(kind)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return await self._registered.read(kind, ref)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        observation = await self._registered.find_by_origin(kind, origin) if origin else None
        return [observation] if observation is not None else []

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        raise cannot_cancel_error()

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        """Create or load the document file, collect the signatures and submit it.

        Errors from `signing_queue.plan_document`, the signer and РЭМД propagate to the caller.
        """
        if self._emias is not None:
            return await self._write_from_emias(self._emias, write)
        self._check_certificate()
        document, sources = await self._document_for(write)
        if document is WaitReason.FINAL and write.ref is not None:
            raise cannot_cancel_error()
        if isinstance(document, WaitReason):
            # A package that has crashed can work again although it is unchanged.
            return Unready(document, RESTART_SECONDS) if document is WaitReason.RULES else Unready(document)
        if document.contents.by_doctor is None:
            signed = await self._sign_with_command(document)
            if isinstance(signed, Unready):
                return signed
            document = signed
        return await self._countersign_and_submit(document, write, sources)

    async def _document_for(self, write: Write) -> tuple[StoredDocument | WaitReason, Sources]:
        """Create or load the document of a write. Rendering does not occupy the database's writer."""
        while True:
            plan, sources = await self._plan(write)
            if isinstance(plan.outcome, StoredDocument):
                approved = await self._rules.approve(plan.outcome, is_first=plan.is_first)
                if isinstance(approved, WaitReason):
                    return approved, sources
                plan = replace(plan, outcome=approved)
            if plan.changes_nothing:
                return plan.outcome, sources
            store = partial(signing_queue.store_plan, context=self._context, plan=plan)
            if (outcome := await self._database.write_grouped(store)) is not None:
                return outcome, sources

    async def _plan(self, write: Write) -> tuple[signing_queue.DocumentPlan, Sources]:
        """Choose the document of a write, and report an error in its template."""

        def choose(tx: Transaction) -> tuple[signing_queue.DocumentPlan, Sources]:
            plan = signing_queue.plan_document(tx, self._context, self._drafts, write)
            return plan, self._last_reads.sources(tx, plan.row.pair.id)

        try:
            return await self._database.read(lambda tx: choose(sharing_reads(tx)))
        except Fatal as error:
            if error.code != TEMPLATE_ERROR:
                raise
            error.explanation = (error.code, error.en)
            if error.en not in self._logged_errors:
                self._logged_errors.add(error.en)
                log.error("a document template fails, so its records wait", code=error.code, why=error.en)
            save = partial(template_errors.save, kind=write.kind, message=Message.of(error))
            await self._database.write(save)
            raise

    async def _write_from_emias(
        self, emias: HandsOverDocuments, write: Write
    ) -> Observation | Accepted | Unready:
        """Fetch the record's signed file from EMIAS and submit it."""

        def load(tx: Transaction) -> tuple[PairRow, StoredDocument | None, Sources]:
            row = signing_queue.row_of(tx, self._context, write)
            versions = documents.of_pair(tx, self._context.cipher, row.pair.id)
            return row, signing_queue.latest_unconfirmed(versions), self._last_reads.sources(tx, row.pair.id)

        row, document, sources = await self._database.read(load)
        if document is None and row.pair.emias.presence == Presence.GONE:  # EMIAS has nothing to sign
            raise cannot_cancel_error()
        if document is None:
            signed = await emias.signed_file(write.kind, row.pair.emias.ref or "")
            if signed is not None:
                checked = await asyncio.to_thread(check_file, signed, gost_only=self._gost_only)
                import_file = partial(
                    import_signed_file,
                    context=self._context,
                    drafts=self._drafts,
                    row=row,
                    checked=checked,
                    record=write.doc,
                )
                try:
                    imported = await self._database.write(import_file)
                except WrongPatient:  # a response about the wrong record quarantines the pair
                    return Observation(
                        side=Side.GOSUSLUGI, kind=write.kind, ref="", version=0, doc=None, origin=""
                    )
                if isinstance(imported, Refused):
                    raise imported
                document = imported
        if document is None:
            return Unready(WaitReason.SIGNATURE, SIGNATURE_POLL_SECONDS)
        return await self._countersign_and_submit(document, write, sources)

    async def _countersign_and_submit(
        self, document: StoredDocument, write: Write, sources: Sources
    ) -> Observation | Accepted | Unready:
        """Add the organization's signature to a document that the doctor has signed, and submit it."""
        # A signature that is made before the wait would outlast the replacement of a rejected certificate.
        if document.state is not DocumentState.SENT and (wait := await self._wait_for_organization(document)):
            return wait
        if document.contents.by_organization is None:
            signature = await self._signer.sign_cms(document.contents.file)
            document = await self._database.write_grouped(
                partial(
                    signing_queue.add_organization_signature,
                    context=self._context,
                    document=document,
                    by_organization=signature,
                )
            )
        if self._registration is None:
            return Unready(WaitReason.REGISTRY)
        return await self._submit(self._registration, document, write, sources)

    async def _wait_for_organization(self, document: StoredDocument) -> Unready | None:
        """Return the wait of a document whose organization is blocked, or None if it may be sent now."""
        if not await self._database.read(blocked_organizations.active_blocks):
            return None
        reserve_attempt = partial(
            blocked_organizations.reserve_probe,
            organization=organization_and_patient(document.contents.file)[0],
            now=self._context.clock.now(),
            was_rejected=bool(document.contents.stopped_at),
        )
        wait_seconds = await self._database.write(reserve_attempt)
        return Unready(WaitReason.ORGANIZATION, wait_seconds) if wait_seconds else None

    async def compare_with_register(self, kind: str) -> list[RegistryDifference]:
        """Return the documents that РЭМД has lost, and those that it has but medmost did not send."""
        if self._registration is None:
            return []
        check = RegistryComparison(self._context, self._database, self._registration.remd)
        return await check.compare(kind, self._drafts.editions_of(kind))

    async def register_again(self, kind: str, ref: str) -> bool:
        """Resubmit a document that РЭМД has lost. Return False if its file is withheld or may be outdated."""
        document = await self._registered.document(kind, int(ref))
        if self._registration is None or document is None:
            return False
        sources = await self._database.read(partial(self._last_reads.sources, pair=document.pair))
        if await self._last_reads.seconds_to_wait(document.pair, sources) is not None:
            return False
        with suppress(Stale):
            await self._registration.resubmit(document)
            return True
        return False

    async def close(self) -> None:
        if self._registration is not None:
            await self._registration.remd.close()

    async def _submit(
        self, registration: Registration, document: StoredDocument, write: Write, sources: Sources
    ) -> Observation | Accepted | Unready:
        """Register a document in РЭМД.

        An unconfirmed document from an earlier attempt is resolved first: search РЭМД for it, and resend it
        if it is not there. The record's current contents can only follow as the next version.
        """
        timeout_seconds = registration.remd.settings.patience
        unconfirmed = document.state is DocumentState.SENT
        outdated = unconfirmed and document.contents.record != write.doc
        remaining_seconds = document.changed_at + timeout_seconds - self._context.clock.now()
        if unconfirmed and document.contents.taken and remaining_seconds > 0:
            if not outdated:
                update_key = partial(
                    outcomes.update_write_key, context=self._context, document=document, write=write
                )
                await self._database.write(update_key)
            return _wait_for_registry(remaining_seconds, outdated=outdated)
        response = await registration.find_document(document) if unconfirmed else None
        if response is None:
            if unconfirmed and (wait := await self._wait_for_organization(document)):
                return wait
            if wait := await self._wait_for_last_read(document.pair, write, sources):
                return wait
            response = await registration.submit_document(document, None if outdated else write)
        record_response = partial(
            outcomes.store_response, context=self._context, document=document, response=response
        )
        stored = await self._database.write_grouped(record_response)
        response = stored.response
        if response.what == "taken":
            return _wait_for_registry(timeout_seconds, outdated=outdated)
        if response.what in outcomes.WAITS:
            return outcomes.WAITS[response.what]
        if outdated and response.what == "registered":
            raise Stale("MM-SYS-STALE", _("REMD has a newer document"))
        if outdated:
            return Unready(WaitReason.REGISTRY, 1.0)
        if response.error is not None:
            raise response.error
        return as_observation(stored.document or document)

    async def _wait_for_last_read(self, pair: int, write: Write, sources: Sources) -> Unready | None:
        """Read the record again. A canceling version does not wait for that, because it removes values."""
        fields = signing_queue.fields_to_send(self._context, write.kind, write.doc)
        if is_canceled_result(write.kind, fields):
            return None
        seconds = await self._last_reads.seconds_to_wait(pair, sources)
        return None if seconds is None else Unready(WaitReason.LAST_READ, seconds)

    async def _sign_with_command(self, document: StoredDocument) -> StoredDocument | Unready:
        """Request the doctor's signature from `doctor_command`, or return the reason to wait for it."""
        if not self._doctor_command:
            return Unready(WaitReason.SIGNATURE)
        contents = document.contents
        try:
            with calling(RouteName.SIGNER):
                signature = await request_doctor_signature(
                    self._doctor_command, contents.file, contents.doctor
                )
        except (Fatal, Transient) as error:
            error.explanation = (error.code, error.en)  # only this text has the program's output
            raise
        if signature is None:
            return Unready(WaitReason.SIGNATURE, SIGNATURE_POLL_SECONDS)
        try:
            signed = await signing_queue.sign(
                self._database,
                self._context,
                document,
                signature,
                "doctor_command",
                drafts=self._drafts,
                gost_only=self._gost_only,
                is_delivering=True,
            )
        except Fatal as error:
            if error.code != "MM-DOC-CHANGED":
                raise
            signed = None
        return signed or Unready(WaitReason.SIGNATURE, 1.0)  # the next attempt generates a new file

    def _check_certificate(self) -> None:
        """Raise Transient if the organization cannot countersign, so that no doctor signs in vain."""
        days_left = self._signer.certificate_days()
        if days_left is not None and days_left < 0:
            raise Transient(
                "MM-SYS-SIGNER",
                _("the organization's certificate has expired; replace it"),
                retry_after=SIGNATURE_POLL_SECONDS,
                arrived=False,
            )


def _wait_for_registry(seconds: float, *, outdated: bool) -> Accepted | Unready:
    """Return a result that waits for the response from РЭМД.

    `outdated` means that the pending response is for an older document, which must be resolved first.
    """
    seconds = min(seconds, MAX_WAIT_SECONDS)
    return Unready(WaitReason.REGISTRY, seconds) if outdated else Accepted(seconds)
