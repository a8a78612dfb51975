"""Placeholders for records that exceed a limit or cannot be processed.

A placeholder retains the small members of the record, so its ID, version and patient are usually known. The
mapping reports it as invalid. Its pair is therefore listed for review and is not synchronized until the
system returns a record that can be processed.
"""

from typing import Any, Final, Literal

import msgspec

from medmost.domain.limits import MAX_DEPTH, MAX_RECORD_BYTES, is_too_deep, megabytes
from medmost.domain.record import Doc, Observation, Problem, Side

HELD: Final = "medmost:held"
"""The member that marks a placeholder. Its value is a list of the reason and the size in bytes."""
MAX_MEMBER_BYTES: Final = 16 * 1024
"""The size of the largest member that a placeholder retains."""
RECORD_FAILED: Final = "MM-RECORD-FAILED"
UNREADABLE: Final = "not_returned"
"""The reason for a record that the system fails to return, or that refers to such a record."""
Reason = Literal["not_returned", "too_large", "too_deep", "malformed", "failed"]

_encode = msgspec.json.Encoder().encode
_HELD_MEMBER: Final = f'"{HELD}":['.encode()


def problem_of(mark: Any) -> Problem:
    """Return the validation error for the value of a `HELD` member."""
    match mark:
        case ["too_large", int(size)]:
            found = f"MM-RECORD-SIZE, {megabytes(size).en}" if size else "MM-RECORD-SIZE"
            return Problem("*", "too_large", found, f"≤ {megabytes(MAX_RECORD_BYTES).en}")
        case ["too_deep", _]:
            return Problem("*", "too_deep", "MM-RECORD-DEPTH", f"≤ {MAX_DEPTH}")
        case ["malformed", _]:
            return Problem("*", "malformed", "MM-RECORD-JSON")
        case ["not_returned", _]:
            return Problem("*", UNREADABLE, "MM-RECORD-READ")
    return Problem("*", "failed", RECORD_FAILED)


def is_unreadable(doc: Doc | None) -> bool:
    return isinstance(doc, dict) and doc.get(HELD) == [UNREADABLE, 0]


def unreadable_record(side: Side, kind: str, ref: str) -> Observation:
    """Return the placeholder for a failing record of which only the ID is known."""
    return Observation(side=side, kind=kind, ref=ref, version=0, doc=placeholder({}, UNREADABLE))


def within_limits(doc: Doc) -> Doc:
    """Return `doc` itself, or its placeholder if it exceeds a limit."""
    reason, size = _excess(doc, MAX_RECORD_BYTES)
    return doc if reason is None or HELD in doc else placeholder(doc, reason, size)


def placeholder(doc: Doc, reason: Reason, size: int = 0) -> Doc:
    small = {
        name: value for name, value in doc.items() if _excess({name: value}, MAX_MEMBER_BYTES)[0] is None
    }
    return small | {HELD: [reason, size]}


def failed_forms(observation: Observation) -> list[Observation]:
    """Return the placeholders to try for a record that caused an exception, the most informative first."""
    docs = (observation.doc, {}) if isinstance(observation.doc, dict) else ({},)
    return [msgspec.structs.replace(observation, doc=placeholder(doc, "failed")) for doc in docs]


def _excess(doc: Doc, max_bytes: int) -> tuple[Reason | None, int]:
    """Return the limit that a document exceeds, if any, and its size as JSON."""
    try:
        encoded = _encode(doc)
    except RecursionError:
        return "too_deep", 0
    except TypeError, ValueError, OverflowError:
        return "malformed", 0
    size = len(encoded)
    if size > max_bytes:
        return "too_large", size
    if _HELD_MEMBER in encoded:  # a nested part of the record was replaced
        return "too_large", 0
    if encoded.count(b"{") + encoded.count(b"[") > MAX_DEPTH and is_too_deep(doc):
        return "too_deep", size
    return None, size
