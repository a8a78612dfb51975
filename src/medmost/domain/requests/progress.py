"""Rules for requests: which ones still need a delivery, and which of their files belong to the clinic."""

from hashlib import sha256
from typing import Final, NamedTuple

from medmost.domain.pair import Pair
from medmost.domain.record import Fields, SideState
from medmost.domain.requests.current_status import CANCELED
from medmost.domain.requests.history import Row
from medmost.domain.states import Presence

REQUEST: Final = "request"
FILES: Final = "files"
_DRAFT: Final = 0
_DIGEST_BYTES: Final = 4


class Progress(NamedTuple):
    """What medmost may know about a request without a consent. Both are empty for a draft."""

    is_open: bool = False
    decision: bytes | None = None  # the digest of the final status


def progress_in(kind: str, fields: Fields) -> Progress:
    """Return the progress of a request. The last row of its history is the current status."""
    rows = fields.get("history") if kind == REQUEST else None
    if not rows or (status := rows[-1].get("status_id")) == _DRAFT:
        return Progress()
    if not (rows[-1].get("final") or status == CANCELED):
        return Progress(is_open=True)
    return Progress(decision=sha256(f"{fields.get('order_id')} {status}".encode()).digest()[:_DIGEST_BYTES])


def progress_of(state: SideState) -> Progress:
    """Return the progress of one side of a request, from its values or from its summary."""
    if state.current is not None:
        return progress_in(REQUEST, state.current)
    summary = state.summary
    if state.presence != Presence.HERE or summary is None or summary.version != state.version:
        return Progress()
    return Progress(summary.is_open, summary.decision)


def is_unfinished(pair: Pair) -> bool:
    """Return whether a pair is a request that is open at the portal, or that has ended differently there."""
    if pair.kind != REQUEST:
        return False
    portal = progress_of(pair.gosuslugi)
    clinic = progress_of(pair.emias)
    return portal.is_open or (any(portal) and any(clinic) and portal != clinic)


class MergedFiles(NamedTuple):
    """The files that the clinic's request must have, and those of them that the clinic has added."""

    files: list[Row]
    added: list[Row]


def merge_files(portal: list[Row] | None, clinic: list[Row] | None, earlier: list[Row] | None) -> MergedFiles:
    """Apply the applicant's files to the clinic's list (rule: clinic-keeps-its-files).

    `earlier` contains the portal's files when the lists were last in sync, or is None if they never were.
    """
    files = dict(enumerate(clinic or ()))
    missing = list(portal or ())
    sent = list(missing if earlier is None else earlier)
    # Equal rows are matched first, because the clinic's file can have the same name as the applicant's.
    current = {index for index, file in files.items() if _take(missing, file)}
    applicants = current | {index for index, file in files.items() if _take(sent, file)}
    merged = MergedFiles([], [])
    for index, file in files.items():
        name = file.get("name")
        if index in current:
            merged.files.append(file)
        elif index not in applicants:
            # The clinic may only describe the applicant's file differently, but it may have replaced it.
            merged.files.append(file)
            original = next((other for other in sent if other in missing and _may_be_same(other, file)), None)
            if original is not None:
                sent.remove(original)
                missing.remove(original)
            else:
                merged.added.append(file)
        elif replacement := next((other for other in missing if other.get("name") == name), None):
            missing.remove(replacement)
            merged.files.append(replacement)
    merged.files.extend(missing)
    return merged


def _take(files: list[Row], file: Row) -> bool:
    """Remove one occurrence of a file, and return whether there was one."""
    if file not in files:
        return False
    files.remove(file)
    return True


def _may_be_same(one: Row, other: Row) -> bool:
    """Return whether two descriptions have the same name, and do not have different sizes."""
    return one.get("name") == other.get("name") and len({one.get("size"), other.get("size")} - {None, 0}) <= 1


def files_of(pair: Pair) -> MergedFiles:
    portal = pair.gosuslugi
    baseline = portal.baseline or {}
    earlier = baseline[FILES] or [] if FILES in baseline else None
    return merge_files((portal.current or {}).get(FILES), (pair.emias.current or {}).get(FILES), earlier)


def has_clinic_files(pair: Pair) -> bool:
    """Return whether a pair is a request to which the clinic has added a file."""
    return pair.kind == REQUEST and pair.gosuslugi.current is not None and bool(files_of(pair).added)


def has_applicants_files(portal: Fields, clinic: Fields) -> bool:
    """Return whether the clinic's request has every file of the order, whatever else it has."""
    return merge_files(portal.get(FILES), clinic.get(FILES), None).files == (clinic.get(FILES) or [])
