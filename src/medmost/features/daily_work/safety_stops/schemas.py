"""Requests and responses for listing, inspecting and releasing safety stops."""

from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field

from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right


class SafetyStop(Struct, kw_only=True):
    """An active safety stop. If `kind` or `system` is empty, the safety stop applies to all kinds or systems.

    Attributes:
        holds: The writes that are held: all, or only those caused by deletes or changes in `system`.
        clinics: The OIDs of the clinics whose writes are held. An empty list means all clinics.
        clinic_names: The known names of those clinics, by OID.
    """

    id: int
    code: str
    system: str
    kind: str
    why: str
    since: str
    holds: str = "all"
    clinics: list[str] = []
    clinic_names: dict[str, str] = {}


@operation("brakes.list", Right.STATE)
class ListSafetyStops(Request[list[SafetyStop]]):
    """List active safety stops"""

    def exit_code(self, response: list[SafetyStop]) -> int:
        return 1 if response else 0


class HeldField(Struct, kw_only=True):
    """A field that would be updated, with its current value (`present`) and its new value (`next`)."""

    name: str
    title: LocalizedText
    codes: dict[str, str] = {}
    present: Any = None
    next: Any = None


class HeldChange(Struct, kw_only=True):
    """A change that a safety stop holds.

    Attributes:
        id: The pair ID and the target system.
        does: The planned operation, or None if nothing would currently be sent.
        let_through: Whether a user has released this change from the safety stop.
        fields: The fields that a `put` would write. Included only if values were requested.
    """

    id: str
    pair: int
    side: str
    kind: str
    key: str
    since: float
    does: Literal["create", "put", "delete"] | None
    let_through: bool
    fields: list[HeldField] | UnsetType = UNSET


class SentChange(Struct, kw_only=True):
    """A write that was sent shortly before a safety stop."""

    pair: int
    key: str
    at: float


class StopCircumstances(Struct, kw_only=True):
    """The origin of the changes that a threshold stop holds, and the similar writes of the hour before it.

    Attributes:
        clinics: The clinics with the most held changes, each with its name or OID and that number.
        sent_count: The number of records that were written. It is a minimum if `is_partial` is true.
        sent: The latest of those records.
    """

    clinics: list[tuple[str, int]]
    sent_count: int
    is_partial: bool
    sent: list[SentChange]


class HeldChanges(SafetyStop, kw_only=True):
    """A safety stop and a page of the changes that it holds.

    Attributes:
        count: The number of held changes by kind.
        deletes: The number of held changes that are deletions.
        open_kinds: The kinds that have been released from this safety stop.
        more: The value to pass as `after` to fetch the next page.
        proposals: The IDs of the pending proposals to release some or all of the changes.
        awaits_approval: Whether one of those proposals releases the whole safety stop.
        as_of: The time of this list. Pass it to a release to keep later changes held.
    """

    count: dict[str, int]
    deletes: int
    open_kinds: list[str]
    rows: list[HeldChange]
    more: int | None
    proposals: list[int] = []
    awaits_approval: bool = False
    as_of: float | None = None
    circumstances: StopCircumstances | UnsetType = UNSET


@operation("brakes.show", Right.RECORDS)
class ShowSafetyStop(Request[HeldChanges]):
    """Get the changes that a safety stop holds

    `only` filters the result to deletions or to all other changes.
    """

    id: int
    only: Literal["all", "deletes", "others"] = "all"
    kind: str | None = None
    after: int | None = None
    limit: int = 50
    values: bool = False
    circumstances: bool = False


class SafetyStopReleased(Struct, omit_defaults=True):
    """The result of a release.

    Attributes:
        released: The IDs of the safety stops that were fully released.
        let_through: The number of individually released changes.
        still_held: The number of changes that stay held, because they were made after `as_of`.
        open_kind: The kind that was released, if only one was.
        proposal: The ID of the proposal, if deletions need approval. In that case, nothing was released.
        pending: True if the release awaits approval, and the safety stop is still active.
    """

    released: list[int]
    let_through: int = 0
    still_held: int = 0
    open_kind: str = ""
    proposal: int | None = None
    pending: bool = False


class ReleaseAccepted(SafetyStopReleased):
    """A pending release that the API reports with the status 202."""


@operation("brakes.release", Right.WORK)
class ReleaseSafetyStops(WriteOperation[SafetyStopReleased]):
    """Release a safety stop, or only some of the changes that it holds

    `reason` explains why it is safe to resume. `only` releases individual changes. `kind` releases one kind
    from a safety stop that applies to all kinds. Deletions need approval by a second user, unless the request
    comes from the command line, or from an API token (`by_token`) while `console.api_approval` is off.
    With `as_of`, the suspect changes that were made after that time stay held.
    """

    ids: list[int]
    reason: Short = ""
    only: Annotated[list[Short], Meta(max_length=5000)] = field(default_factory=list)
    kind: Short | None = None
    by_token: bool = False
    as_of: float | None = None
