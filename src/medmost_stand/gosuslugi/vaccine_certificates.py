"""Public verification of vaccination certificates, as the portal offered it in 2021–2022.

Every COVID-19 vaccination on the portal has a certificate. No login is required, so names and identity
documents are masked.
"""

import hashlib
import uuid
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.server.api import Parameter, Route, json_response
from medmost_stand.server.call import Call
from medmost_stand.server.screens import HTML, MISSING, PAGE, PageRenderer

INFECTION = "Коронавирусная инфекция COVID-19"
VALIDITY = timedelta(days=365)
_UUID_NAMESPACE = uuid.UUID("0d2a7d52-6f0e-4f43-9f0e-9a3c1c1e8d11")  # For certificate IDs.


@dataclass(frozen=True, slots=True)
class Certificate:
    """A vaccination record together with the patient's policy record."""

    vaccination: Body
    policy: Body

    @property
    def unrz(self) -> str:
        """The 16-digit registry number."""
        return f"9{int.from_bytes(hashlib.blake2b(self._natural_key, digest_size=8).digest()) % 10**15:015d}"

    @property
    def check(self) -> str:
        """The `ck` parameter of the URL in the QR code."""
        return hashlib.md5(b"ck/" + self._natural_key, usedforsecurity=False).hexdigest()

    @property
    def name(self) -> str:
        """The UUID that identifies the certificate in the older API."""
        return str(uuid.uuid5(_UUID_NAMESPACE, self._natural_key.decode()))

    @property
    def until(self) -> datetime:
        return datetime.strptime(self.vaccination["Дата вакцинации"], "%d.%m.%Y") + VALIDITY  # noqa: DTZ007  # date only

    @property
    def person(self) -> str:
        """The masked name, such as «М****** А*** П*******»."""
        names = (str(self.policy.get(field) or "") for field in ("Фамилия", "Имя", "Отчество"))
        return " ".join(name[0] + "*" * (len(name) - 1) for name in names if name)

    @property
    def _natural_key(self) -> bytes:
        key = ("Номер полиса", "Инфекция", "Дата вакцинации", "Доза")
        return "/".join(str(self.vaccination.get(field)) for field in key).encode()


def certificate_of(vaccination: Body) -> Certificate | None:
    """Return the certificate for a COVID-19 vaccination with a dose and a full date, or else None."""
    is_complete = vaccination.get("Доза") and str(vaccination.get("Дата вакцинации")).count(".") == 2
    return Certificate(vaccination, {}) if vaccination.get("Инфекция") == INFECTION and is_complete else None


class VaccineCertificates:
    """The three generations of the verification API, and the page that the QR code links to."""

    def __init__(self, system: System, screens: PageRenderer) -> None:
        self._system = system
        self._screens = screens

    def routes(self) -> list[Route]:
        """Return the routes of the API and the page."""
        responses = {200: "Сертификат", 404: "Такого нет"}
        language = Parameter("lang", "query", "ru или en")
        check = (language, Parameter("ck", "query", "Контрольная сумма из QR-кода"))
        endpoints: list[tuple[str, Any, tuple[Parameter, ...]]] = [
            ("/api/vaccine/v1/cert/verify/{name}", self.verify_v1, ()),
            ("/api/covid-cert/v3/cert/check/{unrz}", self.check_v3, check),
            ("/api/covid-cert/v4/cert/check/{unrz}", self.check_v3, check),
            ("/api/covid-cert-checker/v3/cert/status/{name}", self.status, ()),
        ]
        page = "/covid-cert/verify/{unrz}"
        summary = "Проверка сертификата о вакцинации"
        return [
            *(
                Route("GET", path, handler, summary, "open", parameters=parameters, answers=responses)
                for path, handler, parameters in endpoints
            ),
            Route(
                "GET",
                page,
                self._screens.with_error_page(self.page),
                summary,
                "open",
                parameters=check,
                answers=PAGE | MISSING,
                response_type=HTML,
            ),
        ]

    async def verify_v1(self, call: Call) -> web.Response:
        """Handle `/api/vaccine/v1`, which returns one flat object."""
        certificate = self._find("name", call)
        return _json(
            {
                "unrz": certificate.unrz,
                "fio": certificate.person,
                "enFio": certificate.person,
                "birthdate": certificate.policy.get("Дата рождения"),
                "doc": "** ** ***",
                "enDoc": "** ** ***",
                "stuff": certificate.vaccination.get("Вакцина"),
                "enStuff": certificate.vaccination.get("Вакцина"),
                "singlePhase": "N",
                "vcSeries": certificate.vaccination.get("Серия"),
                "qr": None,
                "expiredAt": f"{certificate.until:%d.%m.%Y}",
                "status": self._status_code(certificate),
            }
        )

    async def check_v3(self, call: Call) -> web.Response:
        """Handle `/api/covid-cert/v3` and `v4`, which return a list of attributes.

        A wrong `ck` returns 404.
        """
        certificate = self._find("unrz", call)
        rows = (
            ("date", "Действует до", "Valid until", f"{certificate.until:%d.%m.%Y}"),
            ("fio", "ФИО", "Name", certificate.person),
            ("passport", "Паспорт", "Passport", "** ** ***"),
            ("birthDate", "Дата рождения", "Date of birth", certificate.policy.get("Дата рождения")),
        )
        item = {
            "type": "VACCINE_CERT",
            "unrz": certificate.unrz,
            "unrzFull": certificate.unrz,
            "attrs": [
                {
                    "type": kind,
                    "title": title,
                    "entitle": english,
                    "value": value,
                    "envalue": value,
                    "order": position,
                }
                for position, (kind, title, english, value) in enumerate(rows, 1)
            ],
            "title": "Сертификат о вакцинации от COVID-19",
            "qr": None,
            "status": self._status_code(certificate),
            "order": 0,
            "expiredAt": f"{certificate.until:%d.%m.%Y}",
            "serviceUnavailable": False,
        }
        return _json({"items": [item], "hasNext": False})

    async def status(self, call: Call) -> web.Response:
        """Return only whether the certificate is valid or expired."""
        return _json({"status": "OK" if self._status_code(self._find("name", call)) == "1" else "EXPIRED"})

    async def page(self, call: Call) -> web.Response:
        """Render the page that opens when the QR code is scanned."""
        certificate = self._find("unrz", call)
        return self._screens.render(
            call, "certificate.html", certificate=certificate, is_valid=self._status_code(certificate) == "1"
        )

    def _status_code(self, certificate: Certificate) -> str:
        return "1" if certificate.until.date() >= self._system.clock.now().date() else "0"

    def _find(self, attribute: str, call: Call) -> Certificate:
        value = call.request.match_info[attribute]
        check = call.request.query.get("ck")
        for record in self._system.collections["vaccinations"].equal({"Инфекция": INFECTION}):
            vaccination = record.fields()
            certificate = Certificate(vaccination, {})
            if getattr(certificate, attribute) == value and (
                attribute == "name" or check in (None, certificate.check)
            ):
                policies = self._system.collections["policies"].equal(
                    {"Номер полиса": vaccination["Номер полиса"]}
                )
                return Certificate(vaccination, policies[0].fields() if policies else {})
        raise RequestRejected(RejectionReason.NO_SUCH_ADDRESS, "Такого сертификата нет")


def _json(body: Body) -> web.Response:
    return json_response(orjson.dumps(body))
