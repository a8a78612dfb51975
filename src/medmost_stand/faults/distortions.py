"""Distortions: effects that modify the content of a request or a response."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.faults.rules import Rule
from medmost_stand.server.call import Call

ROWS = ("items", "content", "results")
"""The keys under which pages and batch responses contain their rows."""
OPERATIONS = ("items", "operations")
"""The keys under which batch requests contain their operations."""


@dataclass(slots=True)
class Reply:
    """A JSON response that can be modified. For the record in a webhook, `method` is None."""

    status: int
    headers: dict[str, str]
    doc: Body
    method: str | None = None

    @property
    def rows(self) -> list[Any] | None:
        """The rows of a page or batch, or None for any other response."""
        if "id" in self.doc:
            return None
        return next((self.doc[name] for name in ROWS if isinstance(self.doc.get(name), list)), None)

    def records(self) -> Iterator[Body]:
        """Yield the records for modification in place. An error response has none."""
        if self.status >= 400:
            return
        rows = self.rows
        if rows is None:
            yield self.doc
            return
        for row in rows:
            if isinstance(row, dict):
                yield row["record"] if isinstance(row.get("record"), dict) else row


class Distortion:
    """The application of one effect to one request.

    If `early` is set, the rule fires when the request arrives. Otherwise, it fires only if the response
    contains something to change.
    """

    early = False
    hooks = False
    """Whether the distortion also applies to the records in webhooks."""

    def __init__(self, rule: Rule, system: System, collection: str) -> None:
        self.rule = rule
        self.system = system
        self.collection = collection

    def matches(self, _call: Call, /) -> bool:
        """Return whether an `early` distortion applies to the request."""
        return True

    def call(self, call: Call) -> Call:
        """Return the request that the handler receives."""
        return call

    def apply_to_record(self, body: Body, _record_id: str | None, /) -> Body:
        """Return a submitted record or natural key as the handler receives it."""
        return body

    def apply_to_body(self, body: Body) -> Body:
        """Return the entire request body (a record, a key or a batch) as the handler receives it."""
        return body

    def affects(self, _reply: Reply, /) -> bool:
        """Return whether the response contains anything to change. Not used if `early` is set."""
        return True

    def apply_to_response(self, reply: Reply) -> None:
        """Modify the response in place."""


def locations(body: Any, path: str) -> Iterator[tuple[Body, str]]:
    """Yield each object that contains the last step of a dotted path, with that step. Lists are traversed."""
    step, _, rest = path.partition(".")
    if isinstance(body, list):
        for item in body:
            yield from locations(item, path)
    elif isinstance(body, dict):
        if not rest:
            yield body, step
        else:
            yield from locations(body.get(step), rest)


def has(body: Body, path: str) -> bool:
    """Return whether `body` has a value at `path`."""
    return any(step in parent for parent, step in locations(body, path))
