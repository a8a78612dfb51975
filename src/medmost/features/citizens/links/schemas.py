"""Requests and responses for creating, listing, confirming and revoking links."""

from typing import Annotated, Any, Final

from msgspec import UNSET, Meta, Struct, UnsetType, field

from medmost.operations.base import LocalizedText, Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

STATES: Final = ("active", "suspended", "waiting", "refused", "revoked")


class PaperConsent(Struct, frozen=True, kw_only=True):
    """A link's current paper. It ends after `last_day` or at `until_age`. Dates are YYYY-MM-DD."""

    text: str
    signed_on: str | None = None
    last_day: str | None = None
    until_age: int | None = None


class Link(Struct, kw_only=True):
    """A link between the ЕСИА account `oid` and a policy, whose number is masked.

    `state` is one of `STATES`. A link is `waiting` until EMIAS is available to verify it, and `refused` if
    that verification fails, with the reason in `refusal`. A `suspended` link sends nothing, for the reason in
    `suspension`. `paper` is missing if the consent was given online. `withdrawal_reason` is the text that a
    user entered when revoking the link.
    """

    id: int
    state: str
    oid: str
    policy_number: str
    created_at: float
    refusal: dict[str, str] | None = None
    suspension: dict[str, str] | UnsetType = UNSET
    paper: PaperConsent | UnsetType = UNSET
    withdrawal_reason: str | UnsetType = UNSET


class LinkEvidence(Struct):
    """The start of a link's current state, its policy's pair and the attributes that caused a suspension."""

    since: float | None
    pair: int | None
    differing: list[str]


@operation("link.explain", Right.LINKS)
class ExplainLinks(Request[dict[int, LinkEvidence]]):
    """Get the evidence for a decision on each link"""

    links: Annotated[list[Annotated[int, Meta(ge=0, le=2**53)]], Meta(max_length=50)]


@operation("link.list", Right.LINKS)
class ListLinks(Request[list[Link]]):
    """List links, oldest first, with masked numbers

    `patient` is a link ID and selects the links of the same patient. `clinic` is the OID of the patient's
    clinic. `since` and `before` filter by creation time, as Unix times.
    """

    after: int | None = None
    limit: int | None = None
    values: bool = False
    state: str | None = None
    clinic: str | None = None
    patient: int | None = None
    since: float | None = None
    before: float | None = None


@operation("link.find", Right.LINKS)
class FindLinks(Request[list[Link]]):
    """Find a patient's links, including ended ones

    `text` is a current or previous policy number, a SNILS or an ЕСИА account ID.
    """

    text: Short


class RejectedRow(Struct, kw_only=True):
    """A rejected row with the reason and the masked policy number.

    `row` is its position in the request, and `line` is its line number in the file. `suspends` is the ID
    of the link whose consent the row withdraws or ends.
    """

    row: int
    line: int | UnsetType = UNSET
    sheet: str | UnsetType = UNSET
    policy_number: str
    field: str | None
    code: str
    ru: str
    en: str
    suspends: int | UnsetType = UNSET


class Linked(Struct, kw_only=True):
    """The result of a link import.

    `refused` lists the rejected rows. `later` is the error code if a system did not respond. `rounded` is
    true if all policy numbers appear to have been rounded by a spreadsheet. `would_link` is the number of
    links that a dry run would have created. `unchecked` lists the rows that could not be verified because
    EMIAS was unavailable. Except in a dry run, they are verified later.
    """

    linked: list[int]
    present: int
    refused: list[RejectedRow]
    later: str | None
    rounded: bool
    would_link: int | UnsetType = UNSET
    unchecked: list[RejectedRow] | UnsetType = UNSET


@operation("link.import", Right.LINKS)
class ImportLinks(WriteOperation[Linked]):
    """Link policies from paper consents

    `again` accepts rows that already have an identical link, so that an interrupted import can be repeated.
    `deliver` sends the pending changes before the response. `dry_run` only validates the rows. `wait` stores
    rows that EMIAS cannot verify now and verifies them when it is available, instead of rejecting them.
    A row with `explicit` was entered by an operator, so it links even after a withdrawal or an erasure.
    """

    rows: list[dict[str, Any]]
    again: bool = False
    deliver: bool = False
    dry_run: bool = False
    wait: bool = False

    def exit_code(self, response: Linked) -> int:
        return 1 if response.refused else 0


class Wording(Struct):
    """A text in a list, the number of its rows, and whether it counts as a consent."""

    text: str
    count: int
    accepted: bool


class UploadCounts(Struct):
    """The numbers of new links, of rows by their result, and of suspended links."""

    linked: int = 0
    present: int = 0
    rejected: int = 0
    unchecked: int = 0
    suspended: int = 0


class Upload(Struct, kw_only=True):
    """A user's uploaded list of consents.

    `state` is `checking` and then `preview` or `failed`. After a confirmation, it is `importing` and then
    `done` or `interrupted`. `done` of `total` rows have been processed. `refused` is a page of the rejected
    rows, and `more` is the `after` of the next page.
    """

    id: str
    name: str
    state: str = "checking"
    done: int = 0
    total: int = 0
    counts: UploadCounts = field(default_factory=UploadCounts)
    refused: list[RejectedRow] = []
    more: int | None = None
    remarks: list[LocalizedText] = []
    wordings: list[Wording] = []
    statuses: list[Wording] = []
    error: dict[str, str] | None = None


@operation("link.upload", Right.LINKS)
class UploadConsents(WriteOperation[Upload]):
    """Upload a list of consents for a preview

    `content` is a file in any format of `medmost link import`. It replaces the user's previous upload.
    """

    name: Short
    content: bytes


@operation("link.upload_show", Right.LINKS)
class ShowUpload(Request[Upload | None]):
    """Get the progress, the preview or the result of your uploaded list"""

    user: str = "operator"
    after: int | None = None


@operation("link.upload_decide", Right.LINKS)
class DecideUpload(WriteOperation[Upload | None]):
    """Import or discard your uploaded list"""

    id: Short
    confirmed: bool


class Followed(Struct):
    """The decision about a new policy. `followed` is true if the link now covers it."""

    pair: int
    followed: bool


@operation("link.follow", Right.WORK)
class FollowLink(WriteOperation[Followed]):
    """Decide whether a new policy belongs to the linked patient"""

    pair: int
    same: bool


@operation("link.confirm", Right.LINKS)
class ConfirmLink(WriteOperation[Link]):
    """Resume a suspended link: the policy belongs to the person who consented, or the patient is alive"""

    id: int


class Revoked(Struct):
    revoked: int


@operation("link.revoke", Right.LINKS)
class RevokeLink(WriteOperation[Revoked]):
    """Revoke a link: the patient's medical records are no longer sent, but the policy still is"""

    id: int
    reason: str = ""
