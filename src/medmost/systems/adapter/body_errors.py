"""Detection of errors in the body of a response that has a success status."""

from typing import Any

from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import sign_reader


class EnvelopeRules:
    """The rules that detect such errors for one system (see `ResponseRules`)."""

    def __init__(self, system: SystemFile) -> None:
        response_rules = system.answer
        self._succeeds = sign_reader(response_rules.success) if response_rules.success is not None else None
        self._fails = sign_reader(response_rules.failure) if response_rules.failure is not None else None
        self._expired = frozenset(map(str, system.login.expired))
        self._errors = system.errors

    def failed(self, body: Any) -> bool:
        fails = self._fails
        succeeds = self._succeeds
        return bool(fails is not None and fails(body)) or (succeeds is not None and not succeeds(body))

    def session_over(self, status: int, body: Any) -> bool:
        return bool(self._expired) and self._errors.parse_rejection(status, body).code in self._expired


def envelope_of(system: SystemFile) -> EnvelopeRules | None:
    """Return the rules for errors in response bodies, or None if the system uses only status codes."""
    response_rules = system.answer
    has_rules = (
        response_rules.success is not None or response_rules.failure is not None or system.login.expired
    )
    return EnvelopeRules(system) if has_rules else None
