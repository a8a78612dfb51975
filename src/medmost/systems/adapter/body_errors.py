"""Failures that an answer with a good status tells in its body, as a system's file describes them."""

from __future__ import annotations

from typing import Any

from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import sign_reader


class EnvelopeRules:
    """Reads failures out of answers whose status is good (systems.http.AnswerRules)."""

    def __init__(self, system: SystemFile) -> None:
        answer = system.answer
        self._succeeds = sign_reader(answer.success) if answer.success is not None else None
        self._fails = sign_reader(answer.failure) if answer.failure is not None else None
        self._expired = frozenset(map(str, system.login.expired))
        self._errors = system.errors

    def failed(self, body: Any) -> bool:
        fails, succeeds = self._fails, self._succeeds
        return bool(fails is not None and fails(body)) or (succeeds is not None and not succeeds(body))

    def session_over(self, status: int, body: Any) -> bool:
        return bool(self._expired) and self._errors.complaint(status, body).code in self._expired


def envelope_of(system: SystemFile) -> EnvelopeRules | None:
    """Returns how answers with a good status tell a failure; None for a system that uses the status."""
    answer = system.answer
    speaks = answer.success is not None or answer.failure is not None or system.login.expired
    return EnvelopeRules(system) if speaks else None
