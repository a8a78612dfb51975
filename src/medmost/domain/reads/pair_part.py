"""What a pair remembers about the reads that it does not trust yet."""

from typing import NamedTuple

import msgspec

from medmost.domain.record import Side
from medmost.domain.states import Loss, Missing


class Suspicion(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A read at the clinic that changes nothing until a later one repeats it (`domain.reads.rereads`)."""

    version: int
    digest: bytes
    read_at: float
    due_at: float  # when the record is read again
    opened_at: float  # since when the record has been in doubt, possibly because of another read
    stated_seconds: float
    # The record has returned to an older version, and has been counted toward `MM-BRAKE-VERSIONS`.
    is_counted: bool = False
    lost: Loss | None = None  # set if the clinic had replaced or deleted this version
    is_provisional: bool = False  # only another record's hold suggests that its deletion was lost
    is_accepted: bool = False  # an operator has accepted that it undoes a later change
    is_listed: bool = False  # it has a task: it would undo a write or a later version, or the ID is unknown


class ReadsPart(msgspec.Struct):
    """The evidence by which the next read of the clinic's record is judged (`rereads`)."""

    suspicion: Suspicion | None = None
    replaced: tuple[bytes, ...] = ()  # the digests of earlier contents of the clinic's current version
    written_at: float = 0.0  # the time of a write to the clinic that no read has shown yet
    # The citizen's deletion was not sent, because the clinic's record was taken for deleted.
    unsent_deletion: bool = False


class FieldKey(NamedTuple):
    """One field of a kind in one system."""

    side: Side
    kind: str
    field: str


class Retained(msgspec.Struct, frozen=True, array_like=True):
    """A value that a record has lost but that its pair still has (rule: missing-is-suspected)."""

    side: Side
    field: str
    status: Missing


class DriftPart(msgspec.Struct):
    """The values that cannot be read as before, because a system's format or the mapping has changed."""

    # The held fields that may have changed at the clinic, because its record has changed during the hold.
    unread_fields: tuple[str, ...] = ()
    retained: tuple[Retained, ...] = ()
    # The sides that are read again, because a new mapping rejects their documents.
    remapped_sides: tuple[Side, ...] = ()

    def retained_fields(self, side: Side) -> set[str]:
        """Return the fields that keep their last value on a side until their loss is explained."""
        return {
            note.field for note in self.retained if note.side is side and note.status is not Missing.CLEARED
        }
