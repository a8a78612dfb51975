"""A simulator of РЭМД, the federal registry of medical documents.

It accepts a document's registration card, fetches the file from the client and sends the result in a
callback. The real element names are unconfirmed. Only some of the real checks are implemented.
"""

import asyncio
import base64
import contextlib
import uuid
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from datetime import datetime

import aiohttp
from aiohttp import web
from lxml import etree
from markupsafe import escape

from medmost_stand.clock import MOSCOW, OffsetClock
from medmost_stand.data.storage import Storage
from medmost_stand.faults import Faults, Rule
from medmost_stand.gosuslugi.remd.editions import check_dates, is_shown
from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from medmost_stand.server.api import Route
from medmost_stand.server.call import Call

ADDRESS = "/emdr"
SERVICE = "http://egisz.rosminzdrav.ru/iehr/emdr/service/"
CALLBACK = "http://egisz.rosminzdrav.ru/iehr/emdr/callback/"
SOAP = "http://www.w3.org/2003/05/soap-envelope"
CALLBACK_DELAYS_SECONDS = (0.2, 1.0, 5.0, 30.0)
"""The delay before each attempt to send a callback, in seconds."""
CALLBACK_TIMEOUT_SECONDS = 10.0
"""The timeout of one callback attempt, in seconds."""
_FILE_KIND = "document"
_SNILS_OID = "1.2.643.100.3"


@dataclass(frozen=True, slots=True)
class RegisteredDocument:
    """A registered document and its parsed file."""

    number: str
    uid: str
    root: etree._Element
    registered_at: datetime | None = None

    @property
    def set(self) -> str:
        return _attribute(self.root, "setId", "extension")

    @property
    def version(self) -> int:
        return int(_attribute(self.root, "versionNumber", "value") or 0)

    @property
    def organization(self) -> str:
        return _attribute(
            self.root, "custodian/assignedCustodian/representedCustodianOrganization/id", "root"
        )

    @property
    def snils(self) -> str:
        """The patient's СНИЛС as 11 digits."""
        ids = _find(self.root, "recordTarget/patientRole").iterfind("{*}id")
        value = next(
            (
                str(id_element.get("extension", ""))
                for id_element in ids
                if id_element.get("root") == _SNILS_OID
            ),
            "",
        )
        return "".join(char for char in value if char.isdigit())

    @property
    def title(self) -> str:
        return _text(self.root, "title")

    @property
    def at(self) -> datetime:
        """The creation time. Some documents specify only the date."""
        stamp = _attribute(self.root, "effectiveTime", "value")
        if len(stamp) == len("20260801"):
            return datetime.strptime(f"{stamp}+0300", "%Y%m%d%z").astimezone(MOSCOW)
        return datetime.strptime(stamp, "%Y%m%d%H%M%z").astimezone(MOSCOW)

    @property
    def doctor(self) -> str:
        return " ".join(_person_name(self.root, "legalAuthenticator/assignedEntity/assignedPerson/name"))

    @property
    def sections(self) -> list[tuple[str, str]]:
        """The title and text of each section."""
        elements = self.root.iterfind("{*}component/{*}structuredBody/{*}component/{*}section")
        return [
            (_text(section, "title"), "; ".join(_paragraphs(_find(section, "text")))) for section in elements
        ]


class DocumentRegister:
    """The registry. It stores documents in the simulator's database by the patient's policy number.

    `rules` contains the ministry's official validation rules, if the user has provided them.
    """

    def __init__(
        self, storage: Storage, clock: OffsetClock, faults: Faults, rules: OfficialRules | None = None
    ) -> None:
        self._storage = storage
        self._clock = clock
        self._faults = faults
        self._rules = rules
        self._tasks: set[asyncio.Task[None]] = set()

    def routes(self) -> list[Route]:
        responses = {200: "Принято или отказ", 400: "Это не registerDocument"}
        summary = "РЭМД: registerDocument и searchRegistryItem, SOAP"
        return [
            Route(
                "POST",
                ADDRESS,
                self.call,
                summary,
                "open",
                answers=responses,
                response_type="application/soap+xml",
            )
        ]

    async def registration_context(self, _: web.Application) -> AsyncIterator[None]:
        """Cancel pending registrations when the application shuts down (a `cleanup_ctx` handler)."""
        yield
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def of_patient(self, policy_number: str) -> list[RegisteredDocument]:
        """Return the latest version of each of a patient's documents, newest first."""
        latest: dict[str, RegisteredDocument] = {}
        rows = self._storage.read(
            "SELECT name, body FROM file WHERE owner = ? AND kind = ?", (policy_number, _FILE_KIND)
        )
        for document in sorted(
            (_document_from_row(*row) for row in rows), key=lambda document: document.version
        ):
            latest[document.set] = document
        return sorted(latest.values(), key=lambda document: document.at, reverse=True)

    def shown_to(self, policy_number: str) -> list[RegisteredDocument]:
        """Return the patient's documents in the editions that the portal shows to citizens."""
        return [item for item in self.of_patient(policy_number) if is_shown(item.number.partition(".")[0])]

    # ------------------------------------------------------------ requests
    async def call(self, call: Call) -> web.Response:
        """Handle a search, or accept a registration card and process it in the background."""
        try:
            envelope = _parse_xml(await call.request.read())
        except ValueError:
            return _soap_response("<s:Fault/>", 400)
        search = next(envelope.iter("{*}searchRegistryItemRequest"), None)
        if search is not None:
            return self._search(search)
        card = next(envelope.iter("{*}registerDocumentRequest"), None)
        if card is None:
            return _soap_response("<s:Fault/>", 400)
        number = self._registry_number(_text(card, "localUid"))
        if number:
            content = _error("e", "NOT_UNIQUE_PROVIDED_ID", f"Документ уже зарегистрирован: {number}")
        else:
            content = "<e:status>success</e:status>"
            rules = self._faults.draw_document()
            if "document-forgotten" not in rules:
                task = asyncio.create_task(
                    self._process_registration(
                        card, _header(envelope, "MessageID"), _header(envelope, "ReplyTo"), rules
                    )
                )
                self._tasks.add(task)
                task.add_done_callback(self._tasks.discard)
                if "document-early" in rules:
                    await asyncio.wait({task}, timeout=CALLBACK_TIMEOUT_SECONDS)
        return _soap_response(
            f'<e:registerDocumentResponse xmlns:e="{SERVICE}">{content}</e:registerDocumentResponse>'
        )

    def _search(self, search: etree._Element) -> web.Response:
        """Return the IDs of the documents that match the organization, edition, patient and period."""
        criteria = {name: _text(search, name) for name in ("organization", "kind", "patientSnils")}
        since, until = (_text(search, f"registerDate{end}") for end in ("Begin", "End"))
        items = ""
        for name, file in self._storage.read("SELECT name, body FROM file WHERE kind = ?", (_FILE_KIND,)):
            document = _document_from_row(name, file)
            registered_at = document.registered_at
            actual = {
                "organization": document.organization,
                "kind": document.number.partition(".")[0],
                "patientSnils": document.snils,
            }
            if any(value not in ("", actual[name]) for name, value in criteria.items()):
                continue
            if registered_at is not None and not _is_within(registered_at, since, until):
                continue
            timestamp = (
                f"<e:registrationDateTime>{registered_at.isoformat()}</e:registrationDateTime>"
                if registered_at
                else ""
            )
            items += f"<e:item><e:localUid>{escape(document.uid)}</e:localUid>{timestamp}</e:item>"
        content = f"<e:status>success</e:status><e:matches>{items}</e:matches>"
        name = "searchRegistryItemResponse"
        return _soap_response(f'<e:{name} xmlns:e="{SERVICE}">{content}</e:{name}>')

    def _registry_number(self, uid: str) -> str:
        rows = self._storage.read(
            "SELECT name FROM file WHERE kind = ? AND name LIKE ?", (_FILE_KIND, f"%/{uid}")
        )
        return str(rows[0][0]).partition("/")[0] if rows else ""

    # ------------------------------------------------------------ background processing
    async def _process_registration(
        self, card: etree._Element, message_id: str, address: str, rules: Mapping[str, Rule]
    ) -> None:
        """Fetch and validate the file, register it if it is valid, and send the result to `address`."""
        uid = _text(card, "localUid")
        uid_element = f"<e:localUid>{escape(uid)}</e:localUid>"
        request = f'<e:getDocumentFileRequest xmlns:e="{SERVICE}">{uid_element}</e:getDocumentFileRequest>'
        if "document-elsewhere" in rules:
            await _send_callback(address, request, rules["document-elsewhere"].arguments["address"])
        response = await _send_callback(address, request)
        if "document-file-twice" in rules:
            response = await _send_callback(address, request)
        file = (
            b""
            if response is None
            else base64.b64decode(next((element.text or "" for element in response.iter("{*}data")), ""))
        )
        code, message = self._validate(card, file)
        if "document-refused" in rules:
            code = rules["document-refused"].arguments["code"]
            message = "Отказ, заданный стенду"
        result = _error("c", code, message)
        if not code:
            number = self._register(card, uid, file, persist="document-lost" not in rules)
            result = (
                f"<c:status>success</c:status><c:registryItem><c:emdrId>{number}</c:emdrId></c:registryItem>"
            )
            await self._storage.committed()
        ids = f"<c:relatesToMessage>{escape(message_id)}</c:relatesToMessage>"
        if "document-late" in rules:
            await asyncio.sleep(rules["document-late"].arguments["ms"] / 1000)
        for _ in range(0 if "document-silent" in rules else 2 if "document-twice" in rules else 1):
            await _send_callback(
                address,
                f'<c:registerDocumentResult xmlns:c="{CALLBACK}">{ids}{result}</c:registerDocumentResult>',
            )

    def _validate(self, card: etree._Element, file: bytes) -> tuple[str, str]:
        """Return the code and message of a rejection, or empty strings if the document is valid."""
        if not file:
            return "FILE_WAS_NOT_SENT", "Файл не получен"
        try:
            root = _parse_xml(file)
        except ValueError:
            return "INVALID_CONTENT", "Файл не разбирается как XML"
        if rejection := self._check_official_rules(_text(card, "kind"), file):
            return rejection
        if len([item for item in card.iter("{*}signature") if _text(item, "data")]) != 1 or not _text(
            card, "orgSignature/data"
        ):
            return "NO_SIGNATURE", "Нужны подписи врача и организации"
        if rejection := check_dates(
            _text(card, "kind"), _text(card, "creationDateTime"), _doctor_signature(card)
        ):
            return rejection
        department = _text(card, "department/localId") or _text(card, "department")
        if department != _attribute(root, "recordTarget/patientRole/providerOrganization/id", "extension"):
            return "NO_DEPARTMENT", "Подразделение в карточке и в документе не совпадает"
        card_name = tuple(_text(card, f"patient/{name}") for name in ("surname", "name", "patrName"))
        if card_name != (*_person_name(root, "recordTarget/patientRole/patient/name"), "")[:3]:
            return "PATIENT_MPI_MISMATCH", "Пациент в карточке и в документе назван по-разному"
        document = RegisteredDocument("", "", root)
        versions = [
            item.version for item in self.of_patient(_text(card, "patient/enp")) if item.set == document.set
        ]
        if versions and document.version <= versions[0]:
            return "CANT_REG_VERSION", f"Зарегистрирована уже версия {versions[0]}"
        return "", ""

    def _check_official_rules(self, edition: str, file: bytes) -> tuple[str, str] | None:
        """Return the error code and message if the official rules are available and reject the file."""
        report = self._rules.check(edition, file) if self._rules is not None else None
        if report is None:
            return None
        if report.xsd:
            return "XML_VALIDATION_ERROR", f"Ошибка валидации XSD: {report.xsd[0]}"
        if report.schematron:
            return "VALIDATION_ERROR", f"Ошибка валидации Schematron: {report.schematron[0]}"
        if not report.fired:
            return "VALIDATION_ERROR", "Ни одно правило Schematron не относится к этому документу"
        return None

    def _register(self, card: etree._Element, uid: str, file: bytes, *, persist: bool) -> str:
        """Assign a registry number to a document, and store the document if `persist` is true."""
        now = self._clock.now()
        number = f"{_text(card, 'kind')}.77.{now:%y.%m}.{uuid.uuid4().int % 10**9:09}"
        values = _text(card, "patient/enp"), _FILE_KIND, f"{number}/{now.timestamp():.0f}/{uid}", file
        if persist:
            self._storage.write(
                "INSERT OR REPLACE INTO file (owner, kind, name, body) VALUES (?, ?, ?, ?)", values
            )
        return number


async def _send_callback(address: str, body: str, source: str = "") -> etree._Element | None:
    """Send a callback to the client, with retries. Return its response, or None if every attempt fails.

    If `source` is set, make a single attempt from that local IP address.
    """
    headers = {"Content-Type": "application/soap+xml; charset=utf-8"}
    connector = aiohttp.TCPConnector(local_addr=(source, 0) if source else None)
    timeout = aiohttp.ClientTimeout(total=CALLBACK_TIMEOUT_SECONDS)
    async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
        for delay in CALLBACK_DELAYS_SECONDS[:1] if source else CALLBACK_DELAYS_SECONDS:
            await asyncio.sleep(delay)
            with contextlib.suppress(aiohttp.ClientError, TimeoutError, OSError, ValueError):
                async with session.post(address, data=_envelope(body), headers=headers) as response:
                    if response.status == web.HTTPOk.status_code:
                        return _parse_xml(await response.read())
    return None


def _doctor_signature(card: etree._Element) -> bytes:
    return base64.b64decode(_text(card, "personalSignatures/item/signature/data"))


def _is_within(at: datetime, since: str, until: str) -> bool:
    """Return whether `at` is between two ISO timestamps, inclusive. An empty string sets no limit."""
    return not (since and at < datetime.fromisoformat(since)) and not (
        until and at > datetime.fromisoformat(until)
    )


def _document_from_row(name: str, file: bytes) -> RegisteredDocument:
    number, *at, uid = name.split("/")
    return RegisteredDocument(
        number, uid, _parse_xml(file), datetime.fromtimestamp(int(at[0]), MOSCOW) if at else None
    )


# ---------------------------------------------------------------- XML
def _parse_xml(raw: bytes) -> etree._Element:
    """Parse XML without resolving entities. Raise ValueError if it is malformed."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False)
    try:
        return etree.fromstring(raw, parser)
    except etree.XMLSyntaxError as error:
        raise ValueError(str(error)) from None


def _find(element: etree._Element, path: str) -> etree._Element:
    match = element.find("/".join(f"{{*}}{name}" for name in path.split("/")))
    return etree.Element("nothing") if match is None else match


def _text(element: etree._Element, path: str) -> str:
    return (_find(element, path).text or "").strip()


def _attribute(element: etree._Element, path: str, name: str) -> str:
    return str(_find(element, path).get(name, ""))


def _paragraphs(text: etree._Element) -> list[str]:
    return [line for part in text.itertext() if (line := str(part).strip())]


def _person_name(root: etree._Element, path: str) -> tuple[str, ...]:
    """Return the last name, the first name and the patronymic, omitting missing parts."""
    name = _find(root, path)
    return tuple(text for part in ("family", "given", "Patronymic") if (text := _text(name, part)))


def _header(envelope: etree._Element, name: str) -> str:
    return "".join(next(envelope.iter(f"{{*}}{name}"), etree.Element("nothing")).itertext()).strip()


def _error(prefix: str, code: str, message: str) -> str:
    item = f"<p:item><p:code>{code}</p:code><p:message>{escape(message)}</p:message></p:item>"
    return f"<p:status>error</p:status><p:errors>{item}</p:errors>".replace("p:", f"{prefix}:")


def _envelope(body: str) -> bytes:
    return f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'.encode()


def _soap_response(body: str, status: int = 200) -> web.Response:
    return web.Response(
        body=_envelope(body), status=status, content_type="application/soap+xml", charset="utf-8"
    )
