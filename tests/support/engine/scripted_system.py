"""A system that responds from a script, and requests for it."""

from typing import Any

from medmost.domain.errors import MedmostError
from medmost.domain.record import Observation, Side
from medmost.sync.outbound.send import OutboundRequest
from medmost.systems.http.limits import PURPOSE

OWN_ORIGIN = "our mark"
OTHER_ORIGIN = "another mark"
STARTED = 1_000.0
LEASE = 60.0
"""The start time of each test, and the lease duration in seconds."""


def observed(ref: str = "r1", *, doc: Any = None, origin: str | None = None, version: int = 2) -> Observation:
    return Observation(
        side=Side.EMIAS, kind="policy", ref=ref, version=version, doc=doc or {"a": 1}, origin=origin
    )


GONE = Observation(side=Side.EMIAS, kind="policy", ref="old", version=2, doc=None)


class ScriptedSystem:
    """A system with scripted responses: a value, an error, or a list of them returned in order."""

    side = Side.EMIAS

    def __init__(self, **responses: Any) -> None:
        self.responses = responses
        self.calls: list[str] = []
        self.purposes: set[str] = set()
        self.now = STARTED
        self.each_takes = 0.0

    async def find(self, _kind: str, *, origin: str | None = None, natural: Any = None) -> Any:
        return self._respond("find by mark" if origin else "find by key", "marked" if origin else "alike", [])

    async def read(self, _kind: str, _ref: str) -> Any:
        return self._respond("read", "read", None)

    async def write(self, _write: Any) -> Any:
        return self._respond("write", "write", observed())

    async def delete(self, *_call: Any) -> Any:
        return self._respond("delete", "delete", GONE)

    def _respond(self, call: str, name: str, usual: Any) -> Any:
        self.calls.append(call)
        self.purposes.add(PURPOSE.get())
        self.now += self.each_takes
        response = self.responses.get(name, usual)
        if name in {"read", "write", "delete"} and isinstance(response, list):
            response = response.pop(0)
        if isinstance(response, MedmostError):
            raise response
        return response


def request(op: str, **more: Any) -> OutboundRequest:
    usual: dict[str, Any] = {
        "pair": 1,
        "side": Side.EMIAS,
        "kind": "policy",
        "token": 1,
        "lease_until": STARTED + LEASE,
        "op": op,
        "ref": None if op == "create" else "r1",
        "doc": {"a": 2},
        "base": None,
        "expected": 2,
        "key": "k",
        "origin": OWN_ORIGIN,
        "natural_key": {"number": 1} if op == "create" else None,
        "unconfirmed": False,
        "read_only": False,
        "is_retry": False,
        "deadline_passed": False,
        "correlation": "",
        "first_at": 0.0,
    }
    return OutboundRequest(**usual | more)
