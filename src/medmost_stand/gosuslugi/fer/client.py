"""The hub's SOAP client. It calls the clinic's system, as the real portal does when a citizen books."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from typing import Any

import aiohttp
from lxml import etree

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.gosuslugi.fer.envelope import V2, build_request

TIMEOUT_SECONDS = 15.0
"""Seconds that the hub waits for a response before it disconnects."""
UNAVAILABLE_MESSAGE = "Поликлиника сейчас не отвечает: попробуйте позже"


class HubSession:
    """One citizen's booking session with the clinic's system at `address`."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._session = str(uuid.uuid4())

    async def call_method(
        self,
        method: str,
        fields: Mapping[str, Any],
        *,
        timeout_seconds: float = TIMEOUT_SECONDS,
        namespace: str = V2,
    ) -> etree._Element:
        """Call a method and return the response envelope.

        Raises:
            RequestRejected: There is no valid response, or it is a rejection. The message is for the citizen.
        """
        headers = {"Content-Type": "text/xml; charset=utf-8", "SOAPAction": f'"{method}"'}
        body = build_request(method, {"Session_ID": self._session, **fields}, namespace)
        try:
            async with (
                aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=timeout_seconds)) as session,
                session.post(self._address, data=body, headers=headers) as response,
            ):
                envelope = etree.fromstring(await response.read(), etree.XMLParser(resolve_entities=False))
        except (aiohttp.ClientError, TimeoutError, etree.XMLSyntaxError):
            raise RequestRejected(RejectionReason.UNAVAILABLE, UNAVAILABLE_MESSAGE) from None
        if text_of(envelope, "Status_Code") not in ("", "SUCCESS"):  # as clients of the live services read it
            raise RequestRejected(
                RejectionReason.SLOT_TAKEN, text_of(envelope, "Comment") or UNAVAILABLE_MESSAGE
            )
        if envelope.find(".//{*}errorCode") is not None or envelope.find(".//{*}Fault") is not None:
            raise RequestRejected(
                RejectionReason.SLOT_TAKEN, text_of(envelope, "errorMessage") or UNAVAILABLE_MESSAGE
            )
        return envelope


def text_of(element: etree._Element, name: str) -> str:
    """Return the text of the first descendant with this local name, or an empty string."""
    return (element.findtext(f".//{{*}}{name}") or "").strip()
