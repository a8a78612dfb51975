"""Validate version 2 messages of КУ ФЭР against the served schema and, if it is present, the official one."""

import copy
import os
from functools import cache
from uuid import UUID

import pytest
from lxml import etree

from medmost.systems.soap.envelope import Templates
from support.paths import SHARED

V2 = "http://www.rt-eu.ru/med/er/v2_0"
FOLDER = SHARED / "schemas" / "fer"
MISSING = f"the official schema of КУ ФЭР is missing: {FOLDER}"
FORWARDED = "Other"
"""The element with which a fake of the existing booking service responds."""
METHODS = (
    "GetPatientInfo",
    "GetReferralInfo",
    "GetMOInfoExtended",
    "GetServicePostSpecsInfo",
    "GetMOResourceInfo",
    "GetScheduleInfo",
    "CreateAppointment",
    "CancelAppointment",
    "ReferralAppointmentInformation",
)
"""The methods that the official schema describes."""


@cache
def served_schema() -> etree.XMLSchema:
    wsdl = etree.fromstring(Templates().wsdl("S", V2, "fer-v2.xsd", [], "").body)
    return etree.XMLSchema(etree.fromstring(etree.tostring(wsdl.find("{*}types/{*}schema"))))


@cache
def official_schema() -> etree.XMLSchema | None:
    """Return the official schema, or None if it is missing and the run does not require it."""
    if not (FOLDER / "er-schema.xsd").is_file():
        assert os.environ.get("MEDMOST_REQUIRE_SERVICES") != "1", MISSING
        return None
    return etree.XMLSchema(etree.parse(FOLDER / "er-schema.xsd"))


def require_official_schema() -> etree.XMLSchema:
    """Return the official schema, or skip the test."""
    return official_schema() or pytest.skip(MISSING)


def validate_request(request: etree._Element) -> None:
    """Assert that the hub could send this element."""
    if schema := official_schema():
        schema.assertValid(request)


def validate_response(request: str | bytes, envelope: etree._Element) -> None:
    """Assert that the response to a request, given as XML, is valid. Other protocols are ignored.

    The official schema accepts only GUIDs as session and slot IDs, but medmost repeats any ID from the
    request. A GUID takes the place of such an ID, so that the rest of the response is still validated.
    """
    sent = etree.fromstring(request)
    if not any(next(sent.iter(f"{{{V2}}}{method}Request"), None) is not None for method in METHODS):
        return
    response = envelope.find("{*}Body/*")
    if response is None or etree.QName(response).localname in ("Fault", FORWARDED):
        return
    served_schema().assertValid(response)
    if schema := official_schema():
        response = copy.deepcopy(response)
        for name in ("Session_ID", "Slot_Id"):
            for echo in response.iterfind(f"{{*}}{name}"):
                assert (echo.text or "") == sent.findtext(f".//{{*}}{name}", "").strip()
                echo.text = str(UUID(int=0))
        schema.assertValid(response)


def slot_start(slot: str) -> int:
    """Return the Unix timestamp in one of medmost's slot IDs."""
    return UUID(slot).int % 2**64
