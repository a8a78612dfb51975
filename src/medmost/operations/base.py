"""Base classes and common types of requests."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Annotated, Any, ClassVar, Final, TypedDict, get_args

import msgspec

from medmost.domain.errors import Fatal
from medmost.files.output import OutputFile
from medmost.operations.effects import ASK, Effect, combined
from medmost.operations.rights import Right
from medmost.translation import gettext as _

Short = Annotated[str, msgspec.Meta(max_length=500)]

SideName = Annotated[str, msgspec.Meta(pattern="^(gosuslugi|emias)$")]

LocalizedText = dict[str, str]
"""A text in both languages, keyed by `ru` and `en`."""

PREVIEW: Final = "preview_effect"
"""The argument on the control socket that asks for an operation's effect instead of running it."""


def operation[R: Request[Any]](name: str, right: Right) -> Callable[[type[R]], type[R]]:
    """Return a class decorator that declares a request as an operation.

    Args:
        name: The name of the operation on the control socket.
        right: The permission that a console user needs to run it.
    """

    def declare(request: type[R]) -> type[R]:
        request.operation = name
        request.right = right
        return request

    return declare


def schema_name[ResponseT](name: str) -> Callable[[type[ResponseT]], type[ResponseT]]:
    """Return a class decorator that sets the name of a response in the OpenAPI document.

    Generated clients use these names, so a renamed class keeps the name that it was released with.
    """

    def rename(response: type[ResponseT]) -> type[ResponseT]:
        response.__name__ = response.__qualname__ = name
        return response

    return rename


class Request[ResponseT](msgspec.Struct, forbid_unknown_fields=True):
    """A request to run one operation. `ResponseT` is the type of its response.

    The first line of a request's docstring is used as the summary of its route in the API documentation.
    """

    operation: ClassVar[str]
    right: ClassVar[Right]
    output_file: ClassVar[OutputFile | None] = None

    @classmethod
    def response_type(cls) -> type[ResponseT]:
        """Return the type argument with which the request was declared."""
        declared: type[ResponseT] = get_args(cls.__orig_bases__[-1])[0]  # type: ignore[attr-defined]  # set by Generic
        return declared

    def exit_code(self, response: ResponseT) -> int:  # noqa: ARG002  # subclasses use the response
        """Return the exit code of the command: 0, or 1 if something needs an operator's attention."""
        return 0


class WriteOperation[ResponseT](Request[ResponseT], kw_only=True, dict=True):
    """A request that changes state. The entry point that receives the request sets its attributes.

    Attributes:
        actor: The user who sent the request, as recorded in the journal.
        from_cli: True for a CLI command, whose user has direct access to the database. A request from the
            console may require approval by a second user.
        seen: The digests of the effects that the user saw, separated by spaces. None accepts any effect.
    """

    actor: str = "operator"
    from_cli: bool = msgspec.field(default=True, name="alone")
    seen: str | None = None

    @cached_property
    def applied(self) -> list[Effect]:
        """The effects that the handler has confirmed."""
        return []

    def confirm(self, effect: Effect) -> bool:
        """Check the effect against `seen`, record it as applied, and return whether there is anything to do.

        Call this in the write transaction, before the first write.

        Raises:
            Unconfirmed: The user has not seen or not confirmed this effect.
        """
        effect.check(self.seen)
        self.applied.append(effect)
        return not effect.is_empty

    def confirm_all(self, parts: Sequence[Effect]) -> None:
        """Like `confirm` for the combined effect, but `seen` may list the digest of each part instead."""
        whole = combined(parts)
        seen = self.seen
        if seen is not None:
            listed = seen.split()
            missing = [part.digest for part in parts if not part.is_empty and part.digest not in listed]
            if all(ASK + digest in listed for digest in missing):
                seen += f" {ASK if missing else ''}{whole.digest}"
        whole.check(seen)
        self.applied.append(whole)


def decode[R: Request[Any]](request: type[R], args: dict[str, Any]) -> R:
    """Build a request from the arguments received on the control socket.

    Raises:
        Fatal MM-CLI-OPERATION: An argument is missing, unknown or of the wrong type.
    """
    try:
        decoded: R = msgspec.convert(args, request, strict=False)
    except msgspec.ValidationError as error:
        raise Fatal(
            "MM-CLI-OPERATION", _(t"invalid arguments for the operation {request.operation}: {error}")
        ) from error
    return decoded


class Attention(TypedDict, total=False):
    """A warning about the service. It contains no patient data."""

    what: str  # approval, certificate, consent, denied, outage, paused, proposed, stale or stalled
    kind: str  # policy, visit, …
    system: str  # gosuslugi | emias
    code: str  # an MM-… code
    count: int  # number of similar items
    since: str  # ISO 8601, in UTC
    until: str  # for a pause: when it ends automatically
    by: str  # the user who paused or proposed it
    reason: str
    page: str  # for a proposal: the page that lists it
