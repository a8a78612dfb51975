"""Conversion of an operation's JSON result to its declared type."""

from collections.abc import Callable
from typing import Any

from medmost.terminal.output import as_json


def typed[T](response_type: type[T], render: Callable[[T], None]) -> Callable[[Any], None]:
    """Return a formatter that converts a JSON result and passes it to `render`.

    A service that runs another release may respond with a different schema. The operation has already been
    executed by then, so its result is printed as JSON.
    """

    def convert_and_render(result: Any) -> None:
        import msgspec

        try:
            response = msgspec.convert(result, response_type, strict=False)
        except msgspec.ValidationError:
            as_json(result)
        else:
            render(response)

    return convert_and_render
