"""Both versions of КУ ФЭР's words: a question taken apart, and an answer put together."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from medmost.features.booking.codes import Codes, Reason
from medmost.systems.soap.envelope import Message, Templates, enveloped

VERSION_1: Final = "http://www.rt-eu.ru/med/er/"
SHOWN: Final = 200
"""Letters of what a caller names that an answer may repeat."""


class Question(msgspec.Struct, frozen=True):
    """A call of the hub."""

    message: Message

    @property
    def method(self) -> str:
        return self.message.name.removesuffix("Request")[:SHOWN]

    @property
    def session(self) -> str:
        return self.message.text("Session_ID")

    def text(self, path: str) -> str:
        """Returns the text at a path of names; empty where there is none."""
        return self.message.text(path)

    def all(self, *names: str) -> list[str]:
        """Returns the texts of all elements of these names, without empty ones."""
        return [text for name in names for text in self.message.all(name) if text]


class Dialect:
    """Words answers in the version that the hub has asked in."""

    def __init__(self, templates: Templates, codes: Codes) -> None:
        self._templates, self._codes = templates, codes

    def answer(self, question: Question, **content: Any) -> bytes:
        """Returns the answer with one of the contents that the template knows, such as `times`."""
        message = question.message
        template = "fer-v1" if message.namespace == VERSION_1 else "fer-v2"
        body = self._templates.fill(template, method=question.method, session=question.session, **content)
        return enveloped(str(body), message.version, relates_to=message.header("MessageID"))

    def refusal(self, question: Question, reason: Reason) -> bytes:
        return self.answer(question, error=self._codes.refusals[reason])
