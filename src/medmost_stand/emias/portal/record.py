"""The electronic health record («ЭМК») API of lk.emias.mos.ru.

It returns the documents and vaccinations of a patient and the patient's children. Sections for which the
simulator has no data are empty.

The quirks of the real API are reproduced. The token is sent in the `X-Access-JWT` header. A document is HTML
that describes normal and abnormal values in text. `/api/2/document` omits `documentHtml` the first time that
a document is requested.
"""

import html
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import Any

from aiohttp import web

from medmost_stand.data.record import Record
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.emias.portal import errors
from medmost_stand.emias.portal.cards import ERROR, HEADER, Cards, json_or_error
from medmost_stand.emias.portal.errors import PortalError
from medmost_stand.server.api import Parameter, Route
from medmost_stand.server.call import Call

_EMPTY: dict[str, dict[str, list[Any]]] = {
    "/api/1/documents/covid-analyzes": {"documents": []},
    "/api/1/documents/epicrisis": {"documents": []},
    "/api/1/documents/ambulance": {"documents": []},
    "/api/1/documents/medical-certificates": {"certificates095": [], "documents": []},
    "/api/2/receipt": {"receipts": []},
}
DIARIES = "/api/1/diaries/get-list"
_NORMS = {"N": "норма", "L": "Отклонение от нормы", "H": "Отклонение от нормы"}
_EHR = Parameter("ehrId", "query", "Номер карты пациента", required=True)
PERIODS = {"half_year": 183, "year": 365, "all_time": 36_500}
"""The length of each period in days. Any other value is rejected, including `month`."""
_FILTER = Parameter("shortDateFilter", "query", ", ".join(PERIODS), schema={"enum": list(PERIODS)})
_JWT = Parameter(HEADER, "header", "Токен входа в ЭМК", required=True)


class PatientRecord:
    """The handlers that return the test results, visits and vaccinations of the logged-in patient."""

    def __init__(self, system: System, cards: Cards) -> None:
        self._system = system
        self._cards = cards
        self._opened: set[str] = set()

    def routes(self) -> list[Route]:
        responses = {
            200: "Документы",
            400: "Неверный shortDateFilter",
            401: "Токен не принят",
            403: "Чужая карта",
            404: "Карты или документа нет",
        }
        schemas = dict.fromkeys((400, 401, 403, 404), ERROR)
        listing = (_EHR, _FILTER, _JWT)
        list_handlers = {
            "/api/1/documents/analyzes": self.analyzes,
            "/api/1/documents/research": self.research,
            "/api/1/documents/inspections": self.inspections,
            "/api/3/documents/inspections": self.inspections,
            "/api/4/documents/inspections": self.wrapped_inspections,
            "/api/3/vaccinations": self.vaccinations,
            "/api/1/documents/sections": self.section,
            **{path: self._empty_handler(body) for path, body in _EMPTY.items()},
        }
        routes = [
            Route(
                "GET",
                path,
                handler,
                "ЭМК: список",
                "open",
                parameters=listing,
                answers=responses,
                schemas=schemas,
            )
            for path, handler in list_handlers.items()
        ]
        document_parameters = (_EHR, Parameter("documentId", "query", "Номер документа", required=True), _JWT)
        for path, handler, summary, parameters in (
            ("/api/2/document", self.document, "ЭМК: документ", document_parameters),
            ("/api/3/document", self.full_document, "ЭМК: документ", document_parameters),
            ("/api/1/profile", self.profile, "ЭМК: профиль (наша модель)", (_JWT,)),
            ("/api/2/profile", self.profiles, "ЭМК: свои карты", (_JWT,)),
        ):
            routes.append(
                Route(
                    "GET",
                    path,
                    handler,
                    summary,
                    "open",
                    parameters=parameters,
                    answers=responses,
                    schemas=schemas,
                )
            )
        post_schemas = {**schemas, 400: {"anyOf": [ERROR, {"$ref": "#/components/schemas/Error"}]}}
        for path, handler, summary in (
            (DIARIES, self.diaries, "ЭМК: дневники здоровья"),
            ("/api/1/get-profile", self.profiles, "ЭМК: свои карты"),
        ):
            routes.append(
                Route(
                    "POST",
                    path,
                    handler,
                    summary,
                    "open",
                    parameters=(_JWT,),
                    body={"type": "object"},
                    answers=responses | {400: "Не JSON"},
                    schemas=post_schemas,
                )
            )
        return routes

    # ------------------------------------------------------------ lists
    async def analyzes(self, call: Call) -> web.Response:
        def build_body(policy: Body) -> Body:
            return _document_list(
                [{**_summary(result), "isCovid": False} for result in self._results(call, policy, "LAB")]
            )

        return self._respond(call, build_body)

    async def research(self, call: Call) -> web.Response:
        def build_body(policy: Body) -> Body:
            results = self._results(call, policy, "DIAG")
            return _document_list(
                [{**_summary(result), "muName": self._clinic(result)} for result in results]
            )

        return self._respond(call, build_body)

    async def inspections(self, call: Call) -> web.Response:
        """Return the reports of completed visits."""
        return self._respond(call, lambda policy: _document_list(self._inspections(call, policy)))

    async def wrapped_inspections(self, call: Call) -> web.Response:
        """Return visit reports in the version 4 format, whose wrapper can contain a home visit instead."""

        def build_body(policy: Body) -> Body:
            return _document_list(
                [
                    {
                        "documentType": "INSPECTION",
                        "date": inspection["date"],
                        "document": inspection,
                        "call": None,
                    }
                    for inspection in self._inspections(call, policy)
                ]
            )

        return self._respond(call, build_body)

    def _inspections(self, call: Call, policy: Body) -> list[Body]:
        visits = [(visit, visit.fields()) for visit in self._patient_records(policy, "visits")]
        since = self._since(call)
        return [
            {
                "documentId": visit.id,
                "date": str(body.get("startTime"))[:19],
                "title": "Осмотр врача",
                "doctorSpecialization": body.get("specialityName"),
                "doctorName": body.get("doctorFio"),
                "appointmentDate": str(body.get("startTime"))[:19],
                "organisation": self._clinic(visit),
            }
            for visit, body in visits
            if body.get("status") == "FULFILLED" and str(body.get("startTime")) >= since
        ]

    async def vaccinations(self, call: Call) -> web.Response:
        def build_body(policy: Body) -> Body:
            birth_date = str(policy.get("birthDate"))
            done: list[Body] = []
            tuberculin_tests: list[Body] = []
            for record in self._patient_records(policy, "vaccinations"):
                body = record.fields()
                entry: Body = {
                    "infectionList": [{"infectionName": body.get("infectionName")}],
                    "dateVaccination": body.get("dateVaccination"),
                    "age": _age(birth_date, str(body.get("dateVaccination"))),
                }
                if body.get("infectionName") == "Туберкулёз" and body.get("reactionKind"):
                    tuberculin_tests.append(
                        {**entry, "tubResultList": [{"reactionKind": body["reactionKind"]}]}
                    )
                else:
                    done.append(entry)
            return {
                "doneList": done,
                "tubList": tuberculin_tests,
                "scans": [],
                "count": len(done) + len(tuberculin_tests),
            }

        return self._respond(call, build_body)

    async def section(self, call: Call) -> web.Response:
        """Return the number of documents in the section that the `type` parameter specifies."""
        result_types = {"ANALYZES": "LAB", "RESEARCH": "DIAG"}

        def build_body(policy: Body) -> Body:
            section_type = call.request.query.get("type", "")
            if section_type in result_types:
                dates = [
                    str(result.fields().get("issuedAt"))
                    for result in self._results(call, policy, result_types[section_type])
                ]
            elif section_type == "VACCINATIONS":
                dates = [
                    str(record.fields().get("dateVaccination"))
                    for record in self._patient_records(policy, "vaccinations")
                ]
            elif section_type.startswith("INSPECTIONS"):
                dates = [str(inspection["date"]) for inspection in self._inspections(call, policy)]
            else:
                dates = []
            return {
                "documentsCount": len(dates),
                "newDocumentsCount": 0,
                "lastActivity": max(dates)[:19] if dates else None,
            }

        return self._respond(call, build_body)

    async def document(self, call: Call) -> web.Response:
        """Return a test result as HTML."""
        document_id = call.request.query.get("documentId", "")

        def build_body(policy: Body) -> Body:
            for record in self._patient_records(policy, "results"):
                body = record.fields()
                if body.get("documentId") == document_id:
                    summary = {"title": body.get("title"), "date": str(body.get("issuedAt"))[:19]}
                    first = document_id not in self._opened
                    self._opened.add(document_id)
                    return summary if first else {**summary, "documentHtml": _html(body)}
            raise PortalError(errors.NOT_FOUND, "Такого документа нет", 404)

        return self._respond(call, build_body)

    async def full_document(self, call: Call) -> web.Response:
        """Return a test result or visit report in the version 3 format.

        The first response already contains the HTML. The simulator has no attached files.
        """
        document_id = call.request.query.get("documentId", "")
        files: Body = {
            "officialDocumentPDFId": None,
            "scans": [],
            "isDownload": False,
            "isArchiveDownloadAllowed": False,
        }

        def build_body(policy: Body) -> Body:
            for record in self._patient_records(policy, "results"):
                body = record.fields()
                if body.get("documentId") == document_id:
                    return {**_summary(record), "documentHtml": _html(body), **files}
            for inspection in self._inspections(call, policy):
                if inspection["documentId"] == document_id:
                    doctor = f"{inspection['doctorSpecialization']}, {inspection['doctorName']}"
                    page = f"<h1>{html.escape(inspection['title'])}</h1><p>{html.escape(doctor)}</p>"
                    return {**inspection, "documentHtml": page, **files}
            raise PortalError(errors.NOT_FOUND, "Такого документа нет", 404)

        return self._respond(call, build_body)

    async def profile(self, call: Call) -> web.Response:
        """Return the web page's session data, from which older clients read the patient's `ehrId`."""

        def build_body() -> Body:
            _, policy = self._accessible_cards(call)[0]
            profile = {"policyNum": policy.get("policyNumber"), "birthDate": policy.get("birthDate")}
            return {"ehrId": policy.get("ehrId"), "profile": profile}

        return json_or_error(build_body)

    async def profiles(self, call: Call) -> web.Response:
        """Return the profiles of the logged-in user and of the children whose records the user may open."""

        def build_body() -> Body:
            [own, *children] = [_profile(person, policy) for person, policy in self._accessible_cards(call)]
            return {"profile": own, "relatives": [{**child, "permissionType": "CHILD"} for child in children]}

        return json_or_error(build_body)

    async def diaries(self, call: Call) -> web.Response:
        """Return an empty page of home measurements, because the simulator has none."""
        payload = await call.json()

        def build_body() -> Body:
            self._cards.of(call)
            return {"diaries": [], "pageNumber": payload.get("pageNumber"), "pageTotal": 0}

        return json_or_error(build_body)

    # ------------------------------------------------------------ helpers
    def _empty_handler(self, body: Body) -> Any:
        async def empty(call: Call) -> web.Response:
            return self._respond(call, lambda _: body)

        return empty

    def _respond(self, call: Call, build_body: Callable[[Body], object]) -> web.Response:
        def authorize_and_build() -> object:
            policy = self._cards.card(call, call.request.query.get("ehrId"))
            self._since(call)  # every list rejects an invalid period, even if it is always empty
            return build_body(policy)

        return json_or_error(authorize_and_build)

    def _accessible_cards(self, call: Call) -> list[tuple[Mapping[str, Any], Body]]:
        cards = self._cards.of(call)
        if not cards:
            raise PortalError(errors.PATIENT_NOT_FOUND, "Карта для этого полиса не найдена", 404)
        return cards

    def _since(self, call: Call) -> str:
        """Return the first date of the requested period."""
        period = call.request.query.get("shortDateFilter") or "all_time"
        if period not in PERIODS:
            raise PortalError("ValidationError", f"shortDateFilter: {', '.join(PERIODS)}")
        return (self._system.clock.now().date() - timedelta(days=PERIODS[period])).isoformat()

    def _patient_records(self, policy: Body, collection: str) -> list[Record]:
        return self._system.collections[collection].equal({"policyNumber": policy["policyNumber"]})

    def _results(self, call: Call, policy: Body, type_: str) -> list[Record]:
        since = self._since(call)
        results = ((record, record.fields()) for record in self._patient_records(policy, "results"))
        return [
            record
            for record, body in results
            if body.get("type") == type_ and str(body.get("issuedAt")) >= since
        ]

    def _clinic(self, record: Record) -> str | None:
        store = self._system.collections["organizations"]
        ids = sorted(store.keyed((str(record.fields().get("lpuOid")),)))
        return store.records[ids[0]].fields().get("lpuShortName") if ids else None


def _document_list(documents: list[Body]) -> Body:
    return {"count": len(documents), "documents": documents}


def _profile(person: Mapping[str, Any], policy: Body) -> Body:
    profile = {
        "profileId": policy.get("ehrId"),
        "firstName": person["first_name"],
        "lastName": person["last_name"],
        "middleName": person["patronymic"],
        "birthDate": person["birth_date"],
        "gender": "MALE" if person["sex"] == "M" else "FEMALE",
        "phone": person["phone"],
        "email": person["email"],
        "policyNum": policy.get("policyNumber"),
    }
    return {name: value for name, value in profile.items() if value is not None}


def _summary(record: Record) -> Body:
    body = record.fields()
    return {
        "documentId": body.get("documentId"),
        "title": body.get("title"),
        "date": str(body.get("issuedAt"))[:19],
    }


def _html(body: Body) -> str:
    rows = "".join(map(_row, body.get("observations") or []))
    conclusion = html.escape(str(body.get("conclusion") or ""))
    return f"<h1>{html.escape(str(body.get('title')))}</h1><table>{rows}</table><p>{conclusion}</p>"


def _row(row: Body) -> str:
    cells = (
        html.escape(str(row.get("name"))),
        f"{row.get('value')} {html.escape(str(row.get('unit') or ''))}",
        f"{row.get('low')}–{row.get('high')}",
        f"<span>{_NORMS.get(str(row.get('interpretation')), '')}</span>",
    )
    return "<tr>" + "".join(f"<td>{cell}</td>" for cell in cells) + "</tr>"


def _age(birth_date: str, on: str) -> int | None:
    try:
        first = datetime.fromisoformat(birth_date)
        second = datetime.fromisoformat(on)
    except ValueError:
        return None
    return second.year - first.year - ((second.month, second.day) < (first.month, first.day))
