"""РЭМД, the federal register of medical documents: what it is sent, and what it says.

The register keeps no files. It takes the card of a document,
asks whoever has it for the file, and calls back.
"""

from __future__ import annotations

import asyncio
import contextlib
import csv
import re
import time
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, Literal
from uuid import uuid4

import msgspec
from lxml import etree
from markupsafe import Markup

from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.rate_limits import CallWindow
from medmost.domain.record import Side
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.documents.cda.parse import Card, card_values, whose
from medmost.systems import error_mapping
from medmost.systems.error_mapping import Complaint
from medmost.systems.settings import RemdSettings
from medmost.systems.signing.signer import Signer
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import (
    CONTENT_TYPES,
    OURS,
    Addressing,
    Message,
    NoEnvelope,
    Templates,
    read_message,
    signed,
    text_of,
)

ERRORS: Final = "remd-errors.csv"
"""What to do about each code of РЭМД.

A file of this name in the configuration's `templates/` stands in for ours.
"""
LATER: Final = 60.0
"""Seconds before a document is sent again that the register could not take just now."""
DAY: Final = 86_400.0
LONGEST_TURN: Final = 5.0
"""Seconds that a delivery waits for its turn among the calls of a minute; then others go first."""
HTTP_SERVER_ERROR: Final = 500
_NOTHING: Final = "REGISTRY_ITEM_NOT_FOUND"
"""The code by which a search says that there is nothing."""
_EMDR_ID = re.compile(r"\b\d+(?:\.\d+){3,4}\b")
BAD_SIGNATURE: Final = "MM-REMD-SIGNATURE"
OTHER_PATIENT: Final = "MM-REMD-PATIENT"
_CODES: Final = {
    "patient": OTHER_PATIENT,
    "doctor": "MM-REMD-DOCTOR",
    "signature": BAD_SIGNATURE,
    "organization": "MM-REMD-ORGANIZATION",
    "department": "MM-REMD-ORGANIZATION",
    "content": "MM-REMD-CONTENT",
    "dictionary": "MM-REMD-CONTENT",
}
NUMBER_TAKEN: Final = "MM-REMD-VERSION"
_UNKNOWN: Final = "MM-REMD-OTHER"


class Advice(msgspec.Struct, frozen=True):
    """What to do about a code. `next`: done, ignore, later, version, or who has to mend what.

    `organization` concerns all documents of the organisation.
    """

    next: str
    ru: str
    en: str


_UNKNOWN_CODE: Final = Advice("", "неизвестный код РЭМД", "РЭМД gives an unknown code")


class Search(msgspec.Struct, frozen=True, kw_only=True):
    """Which documents to look for: those of an organisation, registered between two moments (UTC seconds)."""

    organization: str  # OID
    edition: str
    since: float
    until: float
    snils: str = ""  # of the patient, eleven digits; empty: of all patients


_NO_SEARCH: Final = Advice("", "РЭМД не отвечает на поиск документов", "РЭМД does not search for documents")


class Answer(msgspec.Struct, frozen=True):
    """What the register says of a document."""

    what: Literal["taken", "registered", "later", "refused", "stopped"]
    """`stopped`: refused with every document of its organisation."""
    emdr_id: str = ""
    error: Transient | Refused | None = None


def read_advice(own: Path | None = None) -> dict[str, Advice]:
    """Reads the table of codes; `own`: the folder whose file stands in for ours."""
    file = own / ERRORS if own is not None and (own / ERRORS).is_file() else OURS / ERRORS
    with file.open(encoding="utf-8-sig", newline="") as rows:
        return {row["code"]: Advice(row["next"], row["ru"], row["en"]) for row in csv.DictReader(rows)}


class Remd:
    """Registers documents. `way`: calls the register, or rather ИПС, the gateway in front of it."""

    def __init__(
        self,
        settings: RemdSettings,
        way: SoapClient,
        signer: Signer,
        templates: Templates,
        advice: Mapping[str, Advice],
    ) -> None:
        self.settings, self._way, self._signer = settings, way, signer
        self._calls = CallWindow(settings.per_minute)
        self._templates, self._advice = templates, advice

    async def register(self, card: Card, message_id: str, now: float) -> Answer:
        """Sends the card of a document. Raises Transient where there is no answer, and as the signer does."""
        body = self._templates.fill("remd-register", **card_values(card))
        message, status = await self._ask("registerDocument", body, message_id, now)
        if message is None or message.name == "Fault":
            raise _no_answer(status)
        return read_answer(message, self._advice)

    async def search(self, search: Search, now: float, longest: float = LONGEST_TURN) -> dict[str, str]:
        """Returns the documents that the register has: name (localUid) -> number, empty where it is not told.

        `longest`: seconds to wait for a turn among the calls of a minute.

        Raises:
            Refused: the register does not answer such a question.
            Transient: there is no answer, or only a later one.
        """
        since, until = (datetime.fromtimestamp(one, MOSCOW) for one in (search.since, search.until))
        body = self._templates.fill(
            "remd-search",
            organization=search.organization,
            edition=search.edition,
            since=since.isoformat(timespec="seconds"),
            until=until.isoformat(timespec="seconds"),
            snils=search.snils,
        )
        message, status = await self._ask("searchRegistryItem", body, str(uuid4()), now, longest)
        if message is None and status >= HTTP_SERVER_ERROR:
            raise _no_answer(status)
        if message is None or message.name == "Fault":
            raise _refusal(_UNKNOWN, "", _NO_SEARCH)
        found = {text_of(one, "localUid"): text_of(one, "emdrId") for one in _matches(message)}
        if found or message.text("status") == "success" or _NOTHING in message.all("code"):
            return found
        raise read_answer(message, self._advice).error or _refusal(_UNKNOWN, "", _NO_SEARCH)

    async def look_for(self, card: Card, since: float, now: float) -> Answer | None:
        """Looks whether the register has a document; None where it has not. Raises as `search` does.

        Its search may keep the number back. It names it when the same document is handed in once more.
        """
        organization, snils = whose(card.file)
        search = Search(
            organization=organization, edition=card.edition, since=since, until=now + DAY, snils=snils
        )
        number = (await self.search(search, now)).get(card.uid)
        if number == "":
            with contextlib.suppress(Transient, Refused):
                number = (await self.register(card, str(uuid4()), now)).emdr_id
        return None if number is None else Answer("registered", number)

    async def _turn(self, longest: float) -> None:
        """Waits until one more call fits into the minute. Raises Transient where that takes too long."""
        while (wait := self._calls.wait(time.monotonic())) > 0:
            if wait > longest:
                raise error_mapping.crowded(Side.GOSUSLUGI)
            await asyncio.sleep(wait)
        self._calls.take(time.monotonic())

    async def _ask(
        self, action: str, body: Markup, message_id: str, now: float, longest: float = LONGEST_TURN
    ) -> tuple[Message | None, int]:
        """Returns the answer, None where it is no SOAP message, and its HTTP status."""
        await self._turn(longest)
        addressing = Addressing(
            client_entity_id=self.settings.client_entity_id,
            action=action,
            message_id=message_id,
            to=self.settings.url,
            reply_to=self.settings.reply_to,
        )
        envelope = await signed(
            self._templates, body, addressing, self._signer, datetime.fromtimestamp(now, UTC)
        )
        answer = await self._way.send(envelope, {"Content-Type": CONTENT_TYPES["1.2"]})
        try:
            return read_message(answer.body), answer.status
        except NoEnvelope:
            return None, answer.status

    async def close(self) -> None:
        await self._way.close()


def _no_answer(status: int) -> MedmostError:
    said = Complaint(str(status), "no answer of РЭМД")
    return error_mapping.failure(Side.GOSUSLUGI, max(status, HTTP_SERVER_ERROR), said, None)


def _matches(message: Message) -> list[etree._Element]:
    """The documents that a search has found."""
    return list(message.element.iterfind("{*}matches/{*}item"))


def read_answer(message: Message, advice: Mapping[str, Advice]) -> Answer:
    """Reads what the register says of a document: at once, or when it calls back."""
    number = next(iter(message.all("emdrId")), "")
    if message.text("status") == "success":
        return Answer("registered", number) if number else Answer("taken")
    said = [
        (text_of(item, "code"), text_of(item, "message"))
        for item in message.element.iterfind("{*}errors/{*}item")
    ]
    return _judged(said, advice)


def _judged(said: Iterable[tuple[str, str]], advice: Mapping[str, Advice]) -> Answer:
    """Goes by the gravest of the codes: what a person has to mend comes before what passes by itself."""
    later = None
    refused: Answer | None = None
    for code, words in said:
        known = advice.get(code, _UNKNOWN_CODE)
        if known.next == "done":  # a name says what its document holds: it is this very one
            number = _EMDR_ID.search(words)
            return Answer("registered", number.group() if number is not None else "")
        if known.next == "later":
            later = Transient("MM-REMD-LATER", f"РЭМД: {known.ru} ({code})", f"РЭМД: {known.en} ({code})",
                              retry_after=LATER, arrived=False)  # fmt: skip
        elif known.next == "version":
            later = Transient(NUMBER_TAKEN, f"РЭМД: {known.ru} ({code})", f"РЭМД: {known.en} ({code})",
                              retry_after=1.0, arrived=False)  # fmt: skip
        elif known.next == "organization":
            return Answer("stopped", error=_refusal(code, words, known))
        elif known.next != "ignore" and refused is None:
            refused = Answer("refused", error=_refusal(code, words, known))
    if refused is not None:
        return refused
    if later is not None:
        return Answer("refused" if later.code == NUMBER_TAKEN else "later", error=later)
    nothing = Advice("", "РЭМД отказал без причины", "РЭМД refuses without a reason")
    return Answer("refused", error=_refusal(_UNKNOWN, "", nothing))


def _refusal(code: str, words: str, known: Advice) -> Refused:
    reason = f"{known.ru}. РЭМД: {words}" if words else known.ru
    ours = _CODES.get(known.next, _UNKNOWN)
    return Refused(ours, f"{known.ru} ({code})", f"{known.en} ({code})", said=code, reason=reason)
