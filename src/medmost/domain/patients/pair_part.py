"""What a pair remembers about the person to whom its record belongs."""

import msgspec

from medmost.domain.record import Side
from medmost.domain.results.pair_part import RegistryEntry


class Filing(msgspec.Struct, frozen=True, array_like=True):
    """When a record received its policy number in one system (`domain.patients.attribution`)."""

    side: Side
    earliest: int
    latest: int
    decided_assignment: int | None = None  # an operator decided that the record belongs to its person


class ErasedCopy(msgspec.Struct, frozen=True):
    """A wrong copy that Gosuslugi still displayed when its patient was erased (`domain.patients.erasure`)."""

    kind: str
    ref: str
    version: int
    clinic: str
    documents: tuple[RegistryEntry, ...] = ()
    needs_operator: bool = False  # medmost must not delete it without a review


class OwnershipPart(msgspec.Struct):
    """The evidence of whose a record is, and the doubts about that."""

    filing: Filing | None = None  # None for a record without a patient or from an earlier release
    # Both are derived from the history of the policy number (`sync.pairs.patients.owners`).
    owner_unclear: bool = False  # a write could give a record to the wrong person
    misplaced: bool = False  # Gosuslugi shows the record to a person who may not be its owner
    disputed: bool = False  # the citizen reported that the record is not theirs, so it is not sent or shown
    disowned: bool = False  # an operator confirmed that report
    may_follow: int | None = None  # a linked policy that may be the same patient's, pending review
    was_moved_in: bool = False  # the clinic has moved the record from another patient, and it has no copy yet
    erased_copy: ErasedCopy | None = None  # the pair only removes this copy
