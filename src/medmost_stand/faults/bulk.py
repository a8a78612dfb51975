"""Partial execution of a batch."""

from typing import Any

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.faults.distortions import OPERATIONS, Distortion, Reply
from medmost_stand.faults.rules import Rule
from medmost_stand.server.call import Call


class BulkPartial(Distortion):
    """Execute a random fraction `done` of a batch's operations, and fail the others with the status `code`.

    At least one operation fails.
    """

    early = True

    def __init__(self, rule: Rule, system: System, collection: str) -> None:
        super().__init__(rule, system, collection)
        self._skipped: list[int] = []

    def matches(self, call: Call) -> bool:
        return call.request.method == "POST" and call.request.path.endswith((":batch", "/batch"))

    def apply_to_body(self, body: Body) -> Body:
        name = next((name for name in OPERATIONS if isinstance(body.get(name), list)), None)
        if name is None:
            return body
        operations: list[Any] = body[name]
        done = min(int(len(operations) * self.rule.arguments["done"]), max(0, len(operations) - 1))
        chosen = set(self.rule.rng.sample(range(len(operations)), done))
        self._skipped = [index for index in range(len(operations)) if index not in chosen]
        return body | {name: [operation for index, operation in enumerate(operations) if index in chosen]}

    def apply_to_response(self, reply: Reply) -> None:
        rows = reply.rows
        if rows is None or reply.status >= 400:
            return
        dialect = self.system.dialect
        status: int = self.rule.arguments["code"]
        error = dialect.rejection_body(
            RequestRejected(RejectionReason.UNAVAILABLE, "Операция не выполнена, повторите", status=status)
        )
        for index in self._skipped:
            rows.insert(index, {"status": status, "error": error.get("error", error)})
