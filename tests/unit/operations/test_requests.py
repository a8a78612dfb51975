"""Tests that each request is declared once, has one handler and declares the handler's result type."""

import re
from typing import Any, get_type_hints

import pytest

from medmost.dispatch import OPERATIONS, REQUESTS
from medmost.domain.errors import Fatal
from medmost.features.records.conflicts.schemas import ResolveConflict
from medmost.handlers import _handler_of
from medmost.operations.base import Request, WriteOperation, decode
from medmost.operations.rights import Right


def request_types(base: type[Request[Any]] = Request) -> set[type[Request[Any]]]:
    return {request for child in base.__subclasses__() for request in (child, *request_types(child))}


def test_every_request_has_its_own_handler() -> None:
    assert request_types() - {WriteOperation} == set(OPERATIONS)
    assert len(REQUESTS) == len(OPERATIONS) == len(set(OPERATIONS.values())), (
        "two requests share a name or a handler"
    )


@pytest.mark.parametrize("request_", OPERATIONS, ids=lambda request: request.operation)
def test_request_declares_its_permission_summary_and_result_type(request_: type[Request[Any]]) -> None:
    assert request_.right in tuple(Right)
    assert request_.__doc__, "the docstring is required as the route's summary"
    (result_type,) = request_.__orig_bases__[-1].__args__
    handler = OPERATIONS[request_]
    assert _handler_of(request_) is handler
    assert get_type_hints(handler)["return"] == result_type
    expected_name = re.sub(r"(?<!^)(?=[A-Z])", "_", request_.__name__).lower()
    assert handler.__name__ == expected_name, (
        "a handler must be named after its request, so that it is easy to find"
    )


@pytest.mark.parametrize("args", [{}, {"id": "x"}, {"id": 1, "unheard": 1}, {"id": 1, "take": "nobody"}])
def test_error_names_the_invalid_argument(args: dict[str, Any]) -> None:
    with pytest.raises(Fatal, match=next((name for name in args if name != "id"), "id")) as raised:
        decode(ResolveConflict, args)
    assert raised.value.code == "MM-CLI-OPERATION"
