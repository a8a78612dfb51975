"""Requests and responses for creating, listing, confirming and revoking links."""

from __future__ import annotations

from typing import Any, Final

from msgspec import UNSET, Struct, UnsetType

from medmost.operations.base import Request, Short, WriteOperation, operation
from medmost.operations.rights import Right

STATES: Final = ("active", "suspended", "waiting", "refused", "revoked")


class Link(Struct):
    """`oid`: the ЕСИА account; the policy number is masked.

    `state`: active, revoked; waiting until EMIAS can be asked; refused then, for the reason in `refusal`.
    A `suspended` link sends nothing, for the reason in `suspension`.
    """

    id: int
    state: str
    oid: str
    policy_number: str
    created_at: float
    refusal: dict[str, str] | None = None
    suspension: dict[str, str] | UnsetType = UNSET


@operation("link.list", Right.LINKS)
class ListLinks(Request[list[Link]]):
    """List links, oldest first, with masked numbers

    `patient`: the id of a link; only those of the same person. `clinic`: the OID of the patient's clinic.
    `since`, `before`: when they were made, seconds since 1970.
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

    `text`: the number of a policy, a former one too, a SNILS, or an ЕСИА account.
    """

    text: Short


class RefusedRow(Struct, kw_only=True):
    """A row that made no link, and why. `row`: its place; `line`: of the file. The number is masked."""

    row: int
    line: int | UnsetType = UNSET
    sheet: str | UnsetType = UNSET
    policy_number: str
    field: str | None
    code: str
    ru: str
    en: str


class Linked(Struct):
    """`refused`: rows that made no link, and why. `later`: the code of a system that did not answer.

    `rounded`: all policy numbers look as if a spreadsheet had rounded them. `would_link`: of a dry run, how
    many rows would be linked. `unchecked`: rows that EMIAS could not be asked about; they wait, but for those
    of a dry run.
    """

    linked: list[int]
    present: int
    refused: list[RefusedRow]
    later: str | None
    rounded: bool
    would_link: int | UnsetType = UNSET
    unchecked: list[RefusedRow] | UnsetType = UNSET


@operation("link.import", Right.LINKS)
class ImportLinks(WriteOperation[Linked]):
    """Link policies from paper consents

    `again`: rows that are linked just so already are no trouble, so that an import that was cut off is simply
    repeated. `deliver`: sends what can be sent before it answers. `dry_run`: links nothing. `wait`: rows that
    EMIAS cannot be asked about now are kept and linked, or refused, when it answers; without it they are
    refused.
    """

    rows: list[dict[str, Any]]
    again: bool = False
    deliver: bool = False
    dry_run: bool = False
    wait: bool = False

    def exit_code(self, answer: Linked) -> int:
        return 1 if answer.refused else 0


class Followed(Struct):
    """`followed`: the link holds for this policy from now on."""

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
