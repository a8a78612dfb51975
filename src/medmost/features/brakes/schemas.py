"""Brakes: what stands still until a person has looked."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field

from medmost.operations.base import Act, Request, Short, Words, operation
from medmost.operations.rights import Right


class Brake(Struct):
    """An active brake. An empty kind or system means all of them."""

    id: int
    code: str
    system: str
    kind: str
    why: str
    since: str


@operation("brakes.list", Right.STATE)
class ListBrakes(Request[list[Brake]]):
    """What stands still until a person has looked"""

    def exit_code(self, answer: list[Brake]) -> int:
        return 1 if answer else 0


class HeldField(Struct, kw_only=True):
    """A field that would be written: what the system shows now, and what it would get."""

    name: str
    title: Words
    codes: dict[str, str] = {}
    present: Any = None
    next: Any = None


class HeldChange(Struct, kw_only=True):
    """What waits behind a stop. `id` names the pair and the side that it is for.

    `does`: create, put or delete; None where nothing would be sent as things are. `fields`: what a put
    writes, only where values were asked for. `let_through`: a person lets it pass this stop.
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


class HeldChanges(Brake, kw_only=True):
    """`count`: how many changes wait, by kind. `deletes`: how many of them are deletions.

    `open_kinds`: those that go on all the same. `more`: what to ask `after` for the next page.
    """

    count: dict[str, int]
    deletes: int
    open_kinds: list[str]
    rows: list[HeldChange]
    more: int | None


@operation("brakes.show", Right.RECORDS)
class ShowBrake(Request[HeldChanges]):
    """What a safety stop holds

    `only`: deletions, or everything else.
    """

    id: int
    only: Literal["all", "deletes", "others"] = "all"
    kind: str | None = None
    after: int | None = None
    limit: int = 50
    values: bool = False


class BrakeReleased(Struct, omit_defaults=True):
    """`let_through`: so many changes alone. `open_kind`: this kind alone.

    `proposal`: nothing has happened yet. Deletions wait for a second person under this number.
    """

    released: list[int]
    let_through: int = 0
    open_kind: str = ""
    proposal: int | None = None


@operation("brakes.release", Right.WORK)
class ReleaseBrakes(Act[BrakeReleased]):
    """Release a brake, or let only some of what it holds through

    `reason`: why the exchange may go on. `only`: these changes alone. `kind`: this kind alone, where all are
    stopped. Deletions wait for a second person, unless it is asked for by a command.
    """

    ids: list[int]
    reason: Short = ""
    only: Annotated[list[Short], Meta(max_length=5000)] = field(default_factory=list)
    kind: Short | None = None
