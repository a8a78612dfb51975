"""What all requests share."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any, ClassVar, Generic, TypedDict, TypeVar

import msgspec

from medmost.domain.errors import Fatal
from medmost.operations.rights import Right

Answer = TypeVar("Answer")


R = TypeVar("R", bound="Request[Any]")


Short = Annotated[str, msgspec.Meta(max_length=500)]


SideName = Annotated[str, msgspec.Meta(pattern="^(gosuslugi|emias)$")]


Words = dict[str, str]


"""The same in both languages: `ru` and `en`."""


def operation(name: str, right: Right) -> Callable[[type[R]], type[R]]:
    """Names a request on the control socket, and what somebody needs who asks for it at the console."""

    def declare(request: type[R]) -> type[R]:
        request.operation, request.right = name, right
        return request

    return declare


class Request(msgspec.Struct, Generic[Answer], forbid_unknown_fields=True):
    """Asks for one operation; `Answer` is what comes back.

    The first line of a request's docstring is the summary of its route in the API's description.
    """

    operation: ClassVar[str]
    right: ClassVar[Right]

    def exit_code(self, answer: Answer) -> int:  # noqa: ARG002  # requests that override it look at the answer
        """Returns what a command ends with: 0, or 1 where something waits for a person."""
        return 0


class Act(Request[Answer], kw_only=True):
    """A request that changes something. Both members are filled in where a call comes in.

    `actor`: who asks, for the journal. `alone`: it was a command, by who may open the state itself; what
    somebody asks at the console may have to wait for a second person.
    """

    actor: str = "operator"
    alone: bool = True


def decode(request: type[R], args: dict[str, Any]) -> R:
    """Builds a request from the arguments that came over the control socket.

    Raises:
        Fatal MM-CLI-OPERATION: one is missing, unknown or of another type.
    """
    try:
        decoded: R = msgspec.convert(args, request, strict=False)
    except msgspec.ValidationError as error:
        raise Fatal(
            "MM-CLI-OPERATION",
            f"Операция {request.operation} не берёт таких аргументов: {error}",
            f"the operation {request.operation} does not take these arguments: {error}",
        ) from error
    return decoded


class Attention(TypedDict, total=False):
    """Something that waits for a person. No data of patients: the key is masked by whoever fills this in."""

    what: str  # conflict, invalid, ambiguous, quarantined, refused, dead, brake, stopped, …
    kind: str  # policy, visit, …
    system: str  # gosuslugi | emias
    key: str  # masked natural key or number of the pair
    code: str  # MM-… or the system's own
    count: int  # how many alike
    since: str  # ISO, UTC
    until: str  # a pause: when it ends by itself
    by: str  # who has paused or proposed it
    reason: str
    page: str  # a proposal: the list where it waits
