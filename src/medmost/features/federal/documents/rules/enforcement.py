"""Keep a file that violates the ministry's rules from being signed, and retry it when the cause changes.

A stored file has the digest of the package that it passed, so it is validated again only by another package.
Without a package, nothing here starts a process.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from medmost.domain.errors import Fatal, Refused
from medmost.domain.pair import Pair
from medmost.domain.reasons import VIOLATION_CODE, rejection_of
from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.domain.wait_reasons import WaitReason
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.drafts import Draft, DraftBuilder
from medmost.store import settings
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from medmost.store.database import Database
from medmost.store.records import pairs
from medmost.store.records.outbox import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.translation import Message, join
from medmost.translation import gettext as _

MAX_STATED_RULES: Final = 20
"""The number of rules in a rejection. `documents check` lists all of them."""
REPEAT_SECONDS: Final = 3600.0
"""The minimum time between two retries of a record if the first one has not changed its rejection."""
_PACKAGES_SETTING: Final = "documents.rules"


def violates_rules(pair: Pair) -> bool:
    """Return whether a pair is held because its document violates a rule."""
    return (rejection := rejection_of(pair)) is not None and rejection.code == VIOLATION_CODE


class RuleEnforcement:
    """The validation of the files that wait for a doctor's signature."""

    def __init__(self, context: Context, database: Database, drafts: DraftBuilder) -> None:
        self._context = context
        self._database = database
        self._drafts = drafts
        self._packages: dict[str, str] = {}
        self._retried_at: dict[int, float] = {}  # by pair ID

    async def approve(self, document: StoredDocument, *, is_first: bool) -> StoredDocument | WaitReason:
        """Validate a file that is not signed yet, and return it with the digest of the package.

        Args:
            is_first: No version is registered yet. Such a file of an unverified edition waits for a package.

        Raises:
            Refused MM-DOC-RULES: The file violates a rule. The record's unsigned files are deleted.
        """
        contents = document.contents
        validator = self._drafts.validator
        if contents.by_doctor is not None or await validator.digest(document.edition) == contents.rules != "":
            return document
        verdict = await validator.validate(self._drafts.editions[document.edition], contents.file)
        rules = (verdict if is_first else verdict._replace(is_required=False)).obstacles
        is_discarded = (
            await self._database.write(partial(self._discard, document=document)) if rules else False
        )
        if is_discarded and verdict.lacks_package:
            return WaitReason.RULES
        if is_discarded:
            message = _(t"the document violates the ministry's rules. {_stated(rules)}")
            raise Refused(VIOLATION_CODE, message, said=VIOLATION_CODE, reason=_stated(rules).ru)
        return replace(document, contents=replace(contents, rules=verdict.package or contents.rules))

    def _discard(self, tx: Transaction, document: StoredDocument) -> bool:
        """Delete a record's unsigned files. Return False if the doctor has just signed this one."""
        pairs.by_ids(tx, self._context.cipher, [document.pair])  # locks the pair, as a signature does
        stored = documents.of_pair(tx, self._context.cipher, document.pair)
        if any(item.uid == document.uid and item.contents.by_doctor is not None for item in stored):
            return False
        documents.delete(tx, [item.id for item in stored if item.state is DocumentState.UNSIGNED])
        return True

    async def review_waiting_files(self) -> None:
        """Make the deliveries of unsigned files due if a package has been added or replaced."""
        packages = await self._drafts.packages()
        if packages != self._packages:
            await self._database.write(partial(_wake_if_changed, packages=repr(packages)))
            self._packages = packages

    async def retry(self, ids: Sequence[int]) -> None:
        """Release the records among `ids` whose file no longer violates the rules that they are held for."""
        now = self._context.clock.now()
        self._retried_at = {id_: at for id_, at in self._retried_at.items() if now - at < REPEAT_SECONDS}
        changed = []
        for id_, (draft, reason) in (await self._database.read(partial(self._render, ids=ids))).items():
            if _stated(await self._drafts.violated_rules(draft)).ru == reason:
                self._retried_at.pop(id_, None)
            elif id_ not in self._retried_at:  # a delivery can render other values than this preview
                changed.append(id_)
        if changed:
            release = partial(signing_queue.release, context=self._context, ids=changed, code=VIOLATION_CODE)
            await self._database.write(release)
            self._retried_at |= dict.fromkeys(changed, now)

    def _render(self, tx: Transaction, ids: Sequence[int]) -> dict[int, tuple[Draft, str]]:
        """Return the current draft of each rejected record, and the reason for its rejection."""
        found = {}
        for id_, row in self._context.load_pairs(tx, ids).items():
            if (rejection := rejection_of(row.pair)) is not None:
                with suppress(Refused, Fatal):  # an error in a template must not fail the polling cycle
                    version = max(1, row.pair.gosuslugi.version + 1)
                    found[id_] = self._drafts.build(tx, row, version), rejection.detail
        return found


def _stated(rules: Sequence[Message]) -> Message:
    return join("; ", rules[:MAX_STATED_RULES])


def _wake_if_changed(tx: Transaction, packages: str) -> None:
    if settings.setting(tx, _PACKAGES_SETTING) != packages:
        settings.set_setting(tx, _PACKAGES_SETTING, packages)
        wakeups.release(tx, Side.GOSUSLUGI.value, [WaitReason.SIGNATURE, WaitReason.RULES])
