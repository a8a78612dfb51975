from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Annotated, Any, Final, TypeVar

from litestar.di import NamedDependency
from litestar.params import PathParameter, QueryParameter, SkipValidation

from medmost.auth.roles import Right, SignedInUser
from medmost.web.guards import Asked, signed_in
from medmost.web.ports import ConsolePorts

OneKind = Annotated[str | None, QueryParameter(max_length=64, description="Only this data type")]


After = Annotated[
    int | None, QueryParameter(ge=0, le=2**53, description="Behind this one: `more` of the page before")
]


Word = Annotated[str | None, QueryParameter(max_length=100)]


Id = Annotated[int, PathParameter(ge=0, le=2**53)]


A_PAGE: Final = 50


def asker(request: Asked) -> SignedInUser:
    found = signed_in(request)
    assert found is not None, "the guard lets nobody in unknown"
    return found


def by_row(request: Asked) -> bool:
    """A row of the list asks by itself and is answered with its new self."""
    return request.headers.get("hx-request") == "true"


OPEN: dict[str, Any] = {"right": Right.OPEN}


"""Numbers and codes only, as for Prometheus; a webhook brings its signature."""


Ports = NamedDependency[SkipValidation[ConsolePorts]]


Row = TypeVar("Row")


NOTHING: Final[Mapping[str, str]] = MappingProxyType({})


PAGE_SIZE: Final = 50


def paginate(rows: Sequence[Row], place: Callable[[Row], str], after: str) -> tuple[Sequence[Row], str]:
    """Returns the rows of a page, and what the next one comes after; nothing where it is the last."""
    places = [place(row) for row in rows]
    start = places.index(after) + 1 if after in places else 0
    part = rows[start : start + PAGE_SIZE]
    return part, place(part[-1]) if start + PAGE_SIZE < len(rows) else ""
