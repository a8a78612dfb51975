"""The user who receives an operation's response, and the records whose values the response contains.

Code that puts a record's values into a response calls `disclose`. `handlers.run` journals these views before
it returns the response, so pages, the API, exports and commands are all covered.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from medmost.domain.states import View
from medmost.operations.rights import Right


@dataclass(frozen=True)
class Viewer:
    """The user of one operation. A command has no `rights`, because it asks for values with `--values`."""

    name: str
    rights: frozenset[Right] = frozenset()
    views: dict[View, set[int]] = field(default_factory=dict)


VIEWER: ContextVar[Viewer | None] = ContextVar("viewer", default=None)


@contextmanager
def viewed_by(viewer: Viewer) -> Iterator[None]:
    token = VIEWER.set(viewer)
    try:
        yield
    finally:
        VIEWER.reset(token)


def viewer_may(right: Right) -> bool:
    """Return whether the operation runs for a console user who has this permission."""
    viewer = VIEWER.get()
    return viewer is not None and right in viewer.rights


def may_know_reviews() -> bool:
    """Return whether a response may show that a review exists (rule: doubts-get-a-review).

    Its time would tell which withheld record it concerns. Any role can read what a background job stores.
    """
    viewer = VIEWER.get()
    return viewer is not None and (not viewer.rights or Right.VALUES in viewer.rights)


def disclose(view: View, *pairs: int) -> None:
    """Record that the response contains values of these pairs."""
    if pairs and (viewer := VIEWER.get()) is not None:
        viewer.views.setdefault(view, set()).update(pairs)
