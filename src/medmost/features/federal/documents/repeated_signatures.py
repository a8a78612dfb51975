"""Carry the history of a version's signatures over to the file that replaces it."""

from collections.abc import Sequence

from msgspec.structs import replace

from medmost.domain.states import DocumentState
from medmost.store.channels.documents import ReturnReason, StoredDocument


def last_taken_version(versions: Sequence[StoredDocument], source_version: int) -> int:
    """Return the highest version number that a record's next file must skip, or 0.

    A forbidden version is skipped only if its record is sent again unchanged, which an operator must request.
    """
    return max(
        (
            document.version
            for document in versions
            if document.contents.number_taken
            or (document.contents.is_version_forbidden and document.made_from == source_version)
        ),
        default=0,
    )


def with_return_reason(unsigned: StoredDocument, versions: Sequence[StoredDocument]) -> StoredDocument:
    """Return an unsigned document with the reason why its doctor is asked again, if that is the case."""
    previous = max(versions, key=lambda document: (document.changed_at, document.id), default=None)
    if previous is None or previous.state is DocumentState.REGISTERED:
        return unsigned
    earlier = previous.contents
    if earlier.doctor != unsigned.contents.doctor:
        return unsigned
    reason = earlier.return_reason
    if previous.state is not DocumentState.UNSIGNED:
        detail = earlier.rejection if previous.state is DocumentState.REFUSED else ""
        reason = ReturnReason(is_signature_rejected=earlier.by_doctor is None, detail=detail)
    returns = earlier.returns if previous.made_from == unsigned.made_from else 0
    return replace(unsigned, contents=replace(unsigned.contents, return_reason=reason, returns=returns))
