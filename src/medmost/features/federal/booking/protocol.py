"""Parse requests and render responses for both versions of the КУ ФЭР protocol."""

from typing import Any, Final

import msgspec

from medmost.features.federal.booking.codes import Codes, Reason
from medmost.features.federal.booking.directory import moscow_time, parse_slot_id
from medmost.systems.soap.envelope import SoapMessage, SoapResponse, Templates, build_envelope

VERSION_1: Final = "http://www.rt-eu.ru/med/er/"
VERSION_2: Final = "http://www.rt-eu.ru/med/er/v2_0"
BOOKING_METHODS: Final = ("CreateAppointment", "CancelAppointment")
_DESCRIBED_METHODS: Final = (
    "GetPatientInfo",
    "GetMOInfoExtended",
    "GetServicePostSpecsInfo",
    "GetMOResourceInfo",
    "GetScheduleInfo",
    *BOOKING_METHODS,
)
_ISSUED_ELSEWHERE: Final = ("Referral_id", "Referral_Id", "Cards_Id")
"""The elements with an ID that the hub can have received only from another service."""
_NOT_OFFERED: Final = (
    *_ISSUED_ELSEWHERE,
    "Vaccination_Id",
    "Specialty_Id",
    "Service_Id",
    "Room_OID",
    "Room_Id",
)
"""The elements that request something other than an ordinary visit to a doctor."""
SUCCESS_CODES: Final = frozenset({"SUCCESS", "0"})
"""The codes of a success in versions 2 and 1."""
MAX_METHOD_LENGTH: Final = 200
"""The maximum number of characters of a request's method name that a response may echo."""


class HubRequest(msgspec.Struct, frozen=True):
    """A request from the hub."""

    message: SoapMessage

    @property
    def method(self) -> str:
        return self.message.name.removesuffix("Request")[:MAX_METHOD_LENGTH]

    @property
    def session(self) -> str:
        return self.message.text("Session_ID")

    @property
    def is_plain_visit(self) -> bool:
        """Whether the request is about an ordinary visit to a doctor, not a referral, service or room."""
        types = {text.upper() for text in self.all("Booking_Type")}
        return not self.all(*_NOT_OFFERED) and types <= {"APPOINTMENT"}

    @property
    def continues_another_service(self) -> bool:
        """Whether the request names a referral or case card, which medmost never lists."""
        return bool(self.all(*_ISSUED_ELSEWHERE))

    @property
    def wants_referrals(self) -> bool:
        """Whether the patient's referrals should be listed too, if there are any."""
        return self.text("Pass_referral").lower() not in ("", "0", "false")

    def text(self, path: str) -> str:
        """Return the text at a path of local names, or an empty string if there is no such element."""
        return self.message.text(path)

    def all(self, *names: str) -> list[str]:
        """Return the non-empty texts of all elements with these names."""
        return [text for name in names for text in self.message.all(name) if text]


class ResponseRenderer:
    """A renderer that responds in the protocol version of the request."""

    def __init__(self, templates: Templates, codes: Codes) -> None:
        self._templates = templates
        self._codes = codes

    def render(self, request: HubRequest, **content: Any) -> bytes:
        """Render a response. `content` is one of the payloads that the template supports, such as `times`."""
        message = request.message
        template = "fer-v1" if message.namespace == VERSION_1 else "fer-v2"
        body = self._templates.fill(
            template,
            namespace=message.namespace or VERSION_2,
            method=request.method,
            session=request.session,
            **content,
        )
        # A client of a live service cannot read a response that has an XML declaration.
        return build_envelope(str(body), message.version, message.header("MessageID"), declaration=False)

    def render_rejection(self, request: HubRequest, reason: Reason) -> bytes:
        status = self._codes.booking_statuses[reason] if request.method in BOOKING_METHODS else None
        slot = request.text("Slot_Id")
        _, at = parse_slot_id(slot) or ("", 0)  # the schema requires a time even for an unknown slot
        # `booked` stays undefined, because an installation's template may treat it as a success.
        asked = {"id": request.text("Book_Id_Mis"), "slot": slot, "at": moscow_time(at)}
        return self.render(request, error=self._codes.rejections[reason], status=status, asked=asked)

    def wsdl(self, address: str) -> SoapResponse:
        """Return the WSDL of protocol version 2."""
        operations = [(method, f"{method}Request", f"{method}Response") for method in _DESCRIBED_METHODS]
        return self._templates.wsdl("ErWebService", VERSION_2, "fer-v2.xsd", operations, address)
