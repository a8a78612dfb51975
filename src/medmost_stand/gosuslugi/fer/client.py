"""The hub's own side: asks the clinic's side by SOAP, as the real portal does when a citizen books."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from typing import Any

import aiohttp
from lxml import etree

from medmost_stand.gosuslugi.fer.envelope import V2, question
from medmost_stand.refusal import Reason, Refusal

PATIENCE = 15.0
"""Seconds for an answer; then the hub hangs up."""
AWAY = "Поликлиника сейчас не отвечает: попробуйте позже"


class Dialogue:
    """One citizen's dialogue with the clinic's side at `address`."""

    def __init__(self, address: str) -> None:
        self._address, self._session = address, str(uuid.uuid4())

    async def ask(
        self, method: str, fields: Mapping[str, Any], *, patience: float = PATIENCE, namespace: str = V2
    ) -> etree._Element:
        """The answer. Refusal with the words for the citizen where there is none, or a no."""
        headers = {"Content-Type": "text/xml; charset=utf-8", "SOAPAction": f'"{method}"'}
        body = question(method, {"Session_ID": self._session, **fields}, namespace)
        try:
            async with (
                aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=patience)) as session,
                session.post(self._address, data=body, headers=headers) as response,
            ):
                answer = etree.fromstring(await response.read(), etree.XMLParser(resolve_entities=False))
        except (aiohttp.ClientError, TimeoutError, etree.XMLSyntaxError):
            raise Refusal(Reason.UNAVAILABLE, AWAY) from None
        if text_of(answer, "Status_Code") not in ("", "SUCCESS"):  # as clients of the live services read it
            raise Refusal(Reason.SLOT_TAKEN, text_of(answer, "Comment") or AWAY)
        if answer.find(".//{*}errorCode") is not None or answer.find(".//{*}Fault") is not None:
            raise Refusal(Reason.SLOT_TAKEN, text_of(answer, "errorMessage") or AWAY)
        return answer


def text_of(element: etree._Element, name: str) -> str:
    """The text of the first element of this name."""
    return (element.findtext(f".//{{*}}{name}") or "").strip()
