"""The channel `remd`: a record reaches Gosuslugi as a signed document that РЭМД registers.

Nothing leaves before the doctor and the organisation have signed. The doctor does it by a program that
`doctor_command` names, or by hand (`medmost documents sign`). РЭМД answers later:
`sync.records.registry_calls`.
"""

# ruff: noqa: ARG002  # РЭМД has no list of changes: nobody but us writes there
from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from functools import partial

from medmost.domain.errors import Refused, Stale
from medmost.domain.record import Doc, Observation, Side
from medmost.domain.states import DocumentState
from medmost.domain.wait_reasons import WaitReason
from medmost.features.documents import signing_queue
from medmost.features.documents.cda.parse import whose
from medmost.features.documents.drafts import Drafts
from medmost.features.documents.imported import OtherPatient, take_over
from medmost.features.documents.remd import blocked_organizations, outcomes
from medmost.features.documents.remd.outcomes import RegisteredRecords, shown
from medmost.features.documents.remd.reconcile import RegisterCheck
from medmost.features.documents.remd.registration import Registration
from medmost.features.documents.retry_rejected import RefusedRecords
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.records.pairs import PairRow
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.systems.channels import RegisterDifference
from medmost.systems.contract import Accepted, Cursor, HandsOverDocuments, Page, Unready, Write
from medmost.systems.signing.signer import Signer, ask_doctor

LOOK_AGAIN = 300.0
"""Seconds after which the doctor's program is asked again."""
LONGEST = 3600.0
"""Seconds that a delivery waits at once; `patience` is waited for in several of them."""


class Documents:
    """What `medmost.systems.channels.KindChannel` promises, by way of the signing queue and of РЭМД."""

    def __init__(
        self,
        context: Context,
        database: Database,
        drafts: Drafts,
        signer: Signer,
        doctor_command: Sequence[str] = (),
        registration: Registration | None = None,
        emias: HandsOverDocuments | None = None,
    ) -> None:
        """`emias`: makes the documents and has them signed, where medmost does not."""
        self._context, self._database, self._drafts = context, database, drafts
        self._signer, self._doctor_command = signer, doctor_command
        self._registration, self._emias = registration, emias
        self._known = RegisteredRecords(context, database)
        self._refused = RefusedRecords(context, database, drafts)

    async def changes(self, kind: str, cursor: Cursor | None) -> AsyncIterator[Page]:
        """Yields one empty page, so that a pass over the kind ends.

        Looks meanwhile for lost answers, and for refused documents that are other ones by now.
        """
        if self._emias is None:
            await self._refused.try_changed(kind)
        if self._registration is not None:
            await self._registration.look_for_unanswered(kind)
        yield Page((), {})

    def everything(self, kind: str) -> AsyncIterator[Page]:
        return self._known.everything(kind)

    async def read(self, kind: str, ref: str) -> Observation | None:
        return await self._known.read(kind, ref)

    async def find(
        self, kind: str, *, origin: str | None = None, natural: Doc | None = None
    ) -> list[Observation]:
        found = await self._known.made_by(kind, origin) if origin else None
        return [found] if found is not None else []

    async def delete(self, kind: str, ref: str, expected: int, key: str) -> Observation:
        raise not_cancelled()

    async def write(self, write: Write) -> Observation | Accepted | Unready:
        """Makes the file, or finds it, has it signed, and hands it in.

        Raises as `signing_queue.take_up`, the signer and РЭМД do.
        """
        if self._emias is not None:
            return await self._from_emias(self._emias, write)
        document = await self._database.write(
            partial(signing_queue.take_up, context=self._context, drafts=self._drafts, write=write)
        )
        if document is None and write.ref is not None:
            raise not_cancelled()
        if document is None:
            return Unready(WaitReason.FINAL)
        if document.contents.by_doctor is None:
            signed = await self._by_program(document)
            if signed is None:
                by_hand = Unready(WaitReason.SIGNATURE)
                return Unready(WaitReason.SIGNATURE, LOOK_AGAIN) if self._doctor_command else by_hand
            document = signed
        return await self._signed(document, write)

    async def _from_emias(self, emias: HandsOverDocuments, write: Write) -> Observation | Accepted | Unready:
        """Fetches the signed file of the record, and hands it in."""

        def look(tx: Transaction) -> tuple[PairRow, StoredDocument | None]:
            row = signing_queue.row_of(tx, self._context, write)
            known = documents.of_pair(tx, self._context.cipher, row.pair.id)
            return row, signing_queue.unanswered_of(known)

        row, document = await self._database.read(look)
        if document is None:
            signed = await emias.signed_file(write.kind, row.pair.emias.ref or "")
            if signed is not None:
                take = partial(take_over, context=self._context, drafts=self._drafts, row=row, signed=signed)
                try:
                    document = await self._database.write(take)
                except OtherPatient:  # an answer about another record: the pair goes into quarantine
                    return Observation(
                        side=Side.GOSUSLUGI, kind=write.kind, ref="", version=0, doc=None, origin=""
                    )
        if document is None:
            return Unready(WaitReason.SIGNATURE, LOOK_AGAIN)
        return await self._signed(document, write)

    async def _signed(self, document: StoredDocument, write: Write) -> Observation | Accepted | Unready:
        """Signs for the organisation what the doctor has signed, and hands it in."""
        if document.contents.by_organization is None:
            signature = await self._signer.sign_cms(document.contents.file)
            document = await self._database.write(
                partial(
                    signing_queue.complete,
                    context=self._context,
                    document=document,
                    by_organization=signature,
                )
            )
        if self._registration is None:
            return Unready(WaitReason.REGISTRY)
        return await self._hand_in(self._registration, document, write)

    async def compare_with_register(self, kind: str) -> list[RegisterDifference]:
        """Returns documents that РЭМД has lost, and those that it has of our organisations without us."""
        if self._registration is None:
            return []
        check = RegisterCheck(self._context, self._database, self._registration.remd)
        return await check.compare(kind, self._drafts.editions_of(kind))

    async def register_again(self, kind: str, ref: str) -> bool:
        """Hands in a document that РЭМД has lost; False where its patient has withdrawn the consent."""
        document = await self._known.document(kind, int(ref))
        if self._registration is None or document is None:
            return False
        with suppress(Stale):
            await self._registration.again(document)
            return True
        return False

    async def close(self) -> None:
        if self._registration is not None:
            await self._registration.remd.close()

    async def _hand_in(
        self, registration: Registration, document: StoredDocument, write: Write
    ) -> Observation | Accepted | Unready:
        """Registers a document. One that was sent before, and has no answer, goes first.

        It is looked for in the register. Where it is not there, it is sent once more.
        What the record says now needs the next number after it.
        """
        patience = registration.remd.settings.patience
        unanswered = document.state is DocumentState.SENT
        former = unanswered and document.contents.record != write.doc
        left = document.changed_at + patience - self._context.clock.now()
        if unanswered and document.contents.taken and left > 0:
            if not former:
                expect = partial(
                    outcomes.still_expected, context=self._context, document=document, write=write
                )
                await self._database.write(expect)
            return _later(left, former=former)
        answer = await registration.look_for(document) if unanswered else None
        if answer is None:
            turn = partial(
                blocked_organizations.take_turn,
                organization=whose(document.contents.file)[0],
                now=self._context.clock.now(),
            )
            if await self._database.read(blocked_organizations.stopped) and (
                wait := await self._database.write(turn)
            ):
                return Unready(WaitReason.ORGANIZATION, wait)
            answer = await registration.hand_in(document, None if former else write)
        note = partial(outcomes.note, context=self._context, document=document, answer=answer)
        noted = await self._database.write(note)
        if answer.what == "taken":
            return _later(patience, former=former)
        if answer.what == "stopped":
            return Unready(WaitReason.ORGANIZATION, blocked_organizations.FIRST_TRY)
        if former and answer.what == "registered":
            raise Stale("MM-SYS-STALE", "РЭМД: есть более новый документ", "РЭМД has a newer document")
        if former:
            return Unready(WaitReason.REGISTRY, 1.0)
        if answer.error is not None:
            raise answer.error
        return shown(noted or document)

    async def _by_program(self, document: StoredDocument) -> StoredDocument | None:
        """Asks the program that signs for doctors; None where it has to be asked again."""
        if not self._doctor_command:
            return None
        contents = document.contents
        signature = await ask_doctor(self._doctor_command, contents.file, contents.doctor)
        if signature is None:
            return None
        sign = partial(
            signing_queue.sign,
            context=self._context,
            document=document,
            given=signature,
            actor="doctor_command",
        )
        return await self._database.write(sign)


def _later(seconds: float, *, former: bool) -> Accepted | Unready:
    """Waits for the register's answer; `former`: about an older document, which has to go first."""
    seconds = min(seconds, LONGEST)
    return Unready(WaitReason.REGISTRY, seconds) if former else Accepted(seconds)


def not_cancelled() -> Refused:
    """Says that a registered document stays, though its record is gone or no longer valid."""
    ru = "документ зарегистрирован, а его запись отменена или удалена: обратитесь к оператору РЭМД"
    en = "the document is registered, and its record is cancelled or gone: ask the operator of РЭМД"
    return Refused("MM-DOC-CANCEL", ru, en, said="MM-DOC-CANCEL", reason=ru)
