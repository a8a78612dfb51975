"""Fault injection for in-memory systems: outages, lost responses, rejections and races."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from medmost.domain.errors import Fatal, MedmostError, Refused, Transient
from medmost.domain.record import Doc
from medmost.systems.adapter.definition.load import shipped

Call = Literal["page", "read", "write", "delete", "find", "probe", "subscribe"]


@dataclass
class RejectionRule:
    """A rule that rejects the writes that match `when`, either `times` times or indefinitely."""

    kind: str
    remote_code: str
    reason: str
    when: Callable[[Doc], bool]
    times: int | None
    field: str | None


class Faults:
    """Scheduled faults. Each one is consumed by the calls that it affects."""

    def __init__(self) -> None:
        self.calls: Counter[str] = Counter()
        self.down = False
        self._down_calls: int | None = None
        self._lost_responses = self._lost_requests = self._deferred_responses = 0
        self._broken_pages = self._denied = 0
        self._rules: list[RejectionRule] = []
        self._list_errors: dict[str, MedmostError] = {}
        self._callbacks: list[tuple[Call, Callable[[], object], int]] = []

    def start_outage(self, calls: int | None = None) -> None:
        """Fail with a connection error for the next `calls` calls, or until `end_outage` is called."""
        self.down = True
        self._down_calls = calls

    def end_outage(self) -> None:
        self.down = False
        self._down_calls = None

    def drop_responses(self, count: int = 1) -> None:
        """Apply the next `count` writes, but drop their responses."""
        self._lost_responses += count

    def drop_requests(self, count: int = 1) -> None:
        """Drop the next `count` writes. The caller receives the same error as for a lost response."""
        self._lost_requests += count

    def defer_responses(self, count: int = 1) -> None:
        """Apply the next `count` writes immediately, but respond with `Accepted` instead of the record."""
        self._deferred_responses += count

    def corrupt_pages(self, count: int = 1) -> None:
        """Fail the next `count` page requests with an invalid-page error."""
        self._broken_pages += count

    def reject_credentials(self, count: int = 1) -> None:
        """Fail the next `count` calls with an authentication error."""
        self._denied += count

    def reject_list(self, kind: str, error: MedmostError | None) -> None:
        """Fail every list request for `kind` with `error`. Pass None to remove the fault."""
        if error is None:
            del self._list_errors[kind]
        else:
            self._list_errors[kind] = error

    def reject_writes(
        self,
        kind: str,
        remote_code: str = "SIM_INVALID_FIELD",
        reason: str = "Не принято",
        when: Callable[[Doc], bool] = lambda doc: True,
        times: int | None = None,
        *,
        field: str | None = None,
    ) -> None:
        """Reject the writes of `kind` whose document matches `when`, at most `times` times if it is set."""
        self._rules.append(RejectionRule(kind, remote_code, reason, when, times, field))

    def accept_all_writes(self) -> None:
        self._rules.clear()

    def before_call(self, call: Call, callback: Callable[[], object], times: int = 1) -> None:
        """Run `callback` just before each of the next `times` such calls, to reproduce a race exactly."""
        self._callbacks.append((call, callback, times))

    # Hooks that `MemorySystem` calls while it handles a request.
    def _enter(self, call: Call) -> None:
        self.calls[call] += 1
        scheduled = self._callbacks
        self._callbacks = []
        for trigger, callback, times in scheduled:
            if trigger == call:
                callback()
            remaining = times - (trigger == call)
            if remaining:
                self._callbacks.append((trigger, callback, remaining))
        if self.down:
            if self._down_calls is not None:
                self._down_calls -= 1
                if self._down_calls <= 0:
                    self.end_outage()
            raise Transient("MM-SYS-UNREACHABLE", "нет соединения", "no connection", arrived=False)
        if self._denied:
            self._denied -= 1
            raise Fatal("MM-SYS-CREDENTIALS", "учётные данные не приняты", "credentials are not accepted")

    def _maybe_lose_request(self) -> None:
        if self._lost_requests:
            self._lost_requests -= 1
            raise Transient("MM-SYS-LOST", "ответ не получен", "no response")

    def _maybe_lose_response(self) -> None:
        if self._lost_responses:
            self._lost_responses -= 1
            raise Transient("MM-SYS-LOST", "ответ не получен", "no response")

    def _validate(self, kind: str, doc: Doc) -> None:
        for rule in self._rules:
            if rule.kind == kind and rule.times != 0 and rule.when(doc):
                if rule.times is not None:
                    rule.times -= 1
                raise rejection(rule.remote_code, rule.reason, rule.field)


def rejection(remote_code: str, reason: str, field: str | None = None) -> Refused:
    """Return a permanent rejection, with the meaning that the built-in system files assign to its code."""
    meanings = (shipped(name).errors.meaning(400, remote_code, reason) for name in ("emias", "gosuslugi"))
    means = next(filter(None, meanings), None)
    return Refused(
        "MM-SYS-REFUSED",
        f"отказ ({remote_code})",
        f"refused ({remote_code})",
        said=remote_code,
        reason=reason,
        field=field,
        means=means,
    )
