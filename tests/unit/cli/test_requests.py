"""Requests: each is declared once, carried out by one function, and described as it is answered."""

from __future__ import annotations

import re
from typing import Any, get_type_hints

import pytest

from medmost.dispatch import OPERATIONS, REQUESTS
from medmost.domain.errors import Fatal
from medmost.features.conflicts.schemas import ResolveConflict
from medmost.operations.base import Act, Request, decode
from medmost.operations.rights import Right


def declared(base: type[Request[Any]] = Request) -> set[type[Request[Any]]]:
    return {request for child in base.__subclasses__() for request in (child, *declared(child))}


def test_every_request_is_carried_out() -> None:
    assert declared() - {Act} == set(OPERATIONS)
    assert len(REQUESTS) == len(OPERATIONS) == len(set(OPERATIONS.values())), (
        "two requests share a name or a function"
    )


@pytest.mark.parametrize("request_", OPERATIONS, ids=lambda request: request.operation)
def test_a_request_says_its_right_its_meaning_and_its_answer(request_: type[Request[Any]]) -> None:
    assert request_.right in tuple(Right)
    assert request_.__doc__, "its docstring is the summary of its route"
    (answer,) = request_.__orig_bases__[-1].__args__
    function = OPERATIONS[request_]
    assert get_type_hints(function)["return"] == answer
    named = re.sub(r"(?<!^)(?=[A-Z])", "_", request_.__name__).lower()
    assert function.__name__ == named, "a function is called as its request, so that a reader finds it"


@pytest.mark.parametrize("args", [{}, {"id": "x"}, {"id": 1, "unheard": 1}, {"id": 1, "take": "nobody"}])
def test_wrong_arguments_are_named(args: dict[str, Any]) -> None:
    with pytest.raises(Fatal, match=next((name for name in args if name != "id"), "id")) as raised:
        decode(ResolveConflict, args)
    assert raised.value.code == "MM-CLI-OPERATION"
