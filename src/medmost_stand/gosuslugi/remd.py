"""РЭМД, the register of medical documents: it takes a document's card, fetches the file, and calls back.

Names of methods and elements are those that are known of the real one;
what it compares is a part of its checks.
"""

from __future__ import annotations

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

from medmost_stand.api import Route
from medmost_stand.call import Call
from medmost_stand.clock import MOSCOW, Clock
from medmost_stand.faults import Faults, Rule
from medmost_stand.gosuslugi.official_rules import OfficialRules
from medmost_stand.gosuslugi.remd_editions import check_dates, is_shown
from medmost_stand.storage import Storage

ADDRESS = "/emdr"
SERVICE = "http://egisz.rosminzdrav.ru/iehr/emdr/service/"
CALLBACK = "http://egisz.rosminzdrav.ru/iehr/emdr/callback/"
SOAP = "http://www.w3.org/2003/05/soap-envelope"
PAUSES = (0.2, 1.0, 5.0, 30.0)
"""Seconds before each try to reach whoever has registered a document."""
LONGEST_CALL = 10.0
"""Seconds that one call to it may take."""
_KIND = "document"
_SNILS = "1.2.643.100.3"


@dataclass(frozen=True, slots=True)
class Registered:
    """A document as the register knows it, with the file that it was given once."""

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
        """Of the patient: eleven digits."""
        ids = _one(self.root, "recordTarget/patientRole").iterfind("{*}id")
        found = next((str(one.get("extension", "")) for one in ids if one.get("root") == _SNILS), "")
        return "".join(sign for sign in found if sign.isdigit())

    @property
    def title(self) -> str:
        return _text(self.root, "title")

    @property
    def at(self) -> datetime:
        """When the document was made. Some tell the day only."""
        stamp = _attribute(self.root, "effectiveTime", "value")
        if len(stamp) == len("20260801"):
            return datetime.strptime(f"{stamp}+0300", "%Y%m%d%z").astimezone(MOSCOW)
        return datetime.strptime(stamp, "%Y%m%d%H%M%z").astimezone(MOSCOW)

    @property
    def doctor(self) -> str:
        return " ".join(_person(self.root, "legalAuthenticator/assignedEntity/assignedPerson/name"))

    @property
    def sections(self) -> list[tuple[str, str]]:
        """Title and text of each section."""
        found = self.root.iterfind("{*}component/{*}structuredBody/{*}component/{*}section")
        return [(_text(one, "title"), "; ".join(_paragraphs(_one(one, "text")))) for one in found]


class DocumentRegister:
    """Registered documents lie in the stand's storage, by the policy number of their patient.

    `rules`: the ministry's own, where the user has them.
    """

    def __init__(
        self, storage: Storage, clock: Clock, faults: Faults, rules: OfficialRules | None = None
    ) -> None:
        self._storage, self._clock, self._faults, self._rules = storage, clock, faults, rules
        self._checks: set[asyncio.Task[None]] = set()

    def routes(self) -> list[Route]:
        answers = {200: "Принято или отказ", 400: "Это не registerDocument"}
        about = "РЭМД: registerDocument и searchRegistryItem, SOAP"
        return [Route("POST", ADDRESS, self.call, about, "open", answers=answers,
                      answer_type="application/soap+xml")]  # fmt: skip

    async def keep_checking(self, _: web.Application) -> AsyncIterator[None]:
        """Ends what is under way with the application (for `cleanup_ctx`)."""
        yield
        for task in self._checks:
            task.cancel()
        await asyncio.gather(*self._checks, return_exceptions=True)

    def of_patient(self, policy_number: str) -> list[Registered]:
        """The latest version of each of a patient's documents, newest first."""
        latest: dict[str, Registered] = {}
        rows = self._storage.read(
            "SELECT name, body FROM file WHERE owner = ? AND kind = ?", (policy_number, _KIND)
        )
        for one in sorted((_registered(*row) for row in rows), key=lambda one: one.version):
            latest[one.set] = one
        return sorted(latest.values(), key=lambda one: one.at, reverse=True)

    def shown_to(self, policy_number: str) -> list[Registered]:
        """Return the patient's documents in the editions that the portal shows to citizens."""
        return [item for item in self.of_patient(policy_number) if is_shown(item.number.partition(".")[0])]

    # ------------------------------------------------------------ what it is asked
    async def call(self, call: Call) -> web.Response:
        """Takes a card, whether its document is registered shows later; or says what it has."""
        try:
            envelope = _parsed(await call.request.read())
        except ValueError:
            return _answer("<s:Fault/>", 400)
        search = next(envelope.iter("{*}searchRegistryItemRequest"), None)
        if search is not None:
            return self._search(search)
        card = next(envelope.iter("{*}registerDocumentRequest"), None)
        if card is None:
            return _answer("<s:Fault/>", 400)
        number = self._number_of(_text(card, "localUid"))
        if number:
            said = _error("e", "NOT_UNIQUE_PROVIDED_ID", f"Документ уже зарегистрирован: {number}")
        else:
            said = "<e:status>success</e:status>"
            rules = self._faults.draw_document()
            if "document-forgotten" not in rules:
                task = asyncio.create_task(
                    self._check(card, _header(envelope, "MessageID"), _header(envelope, "ReplyTo"), rules)
                )
                self._checks.add(task)
                task.add_done_callback(self._checks.discard)
                if "document-early" in rules:
                    await asyncio.wait({task}, timeout=LONGEST_CALL)
        return _answer(f'<e:registerDocumentResponse xmlns:e="{SERVICE}">{said}</e:registerDocumentResponse>')

    def _search(self, search: etree._Element) -> web.Response:
        """Says which documents of an organisation it has registered in a time, by name."""
        asked = {name: _text(search, name) for name in ("organization", "kind", "patientSnils")}
        since, until = (_text(search, f"registerDate{end}") for end in ("Begin", "End"))
        items = ""
        for name, file in self._storage.read("SELECT name, body FROM file WHERE kind = ?", (_KIND,)):
            one = _registered(name, file)
            at = one.registered_at
            known = {"organization": one.organization, "kind": one.number.partition(".")[0],
                     "patientSnils": one.snils}  # fmt: skip
            if any(value not in ("", known[name]) for name, value in asked.items()):
                continue
            if at is not None and not _within(at, since, until):
                continue
            when = f"<e:registrationDateTime>{at.isoformat()}</e:registrationDateTime>" if at else ""
            items += f"<e:item><e:localUid>{escape(one.uid)}</e:localUid>{when}</e:item>"
        said = f"<e:status>success</e:status><e:matches>{items}</e:matches>"
        name = "searchRegistryItemResponse"
        return _answer(f'<e:{name} xmlns:e="{SERVICE}">{said}</e:{name}>')

    def _number_of(self, uid: str) -> str:
        rows = self._storage.read("SELECT name FROM file WHERE kind = ? AND name LIKE ?", (_KIND, f"%/{uid}"))
        return str(rows[0][0]).partition("/")[0] if rows else ""

    # ------------------------------------------------------------ what it does by itself
    async def _check(
        self, card: etree._Element, message_id: str, address: str, rules: Mapping[str, Rule]
    ) -> None:
        """Fetches the file, looks at it, and says what has become of the document."""
        uid = _text(card, "localUid")
        named = f"<e:localUid>{escape(uid)}</e:localUid>"
        request = f'<e:getDocumentFileRequest xmlns:e="{SERVICE}">{named}</e:getDocumentFileRequest>'
        if "document-elsewhere" in rules:
            await _send(address, request, rules["document-elsewhere"].given["address"])
        given = await _send(address, request)
        if "document-file-twice" in rules:
            given = await _send(address, request)
        file = (
            b""
            if given is None
            else base64.b64decode(next((one.text or "" for one in given.iter("{*}data")), ""))
        )
        code, words = self._wrong(card, file)
        if "document-refused" in rules:
            code, words = rules["document-refused"].given["code"], "Отказ, заданный стенду"
        result = _error("c", code, words)
        if not code:
            number = self._register(card, uid, file, keeps="document-lost" not in rules)
            result = (
                f"<c:status>success</c:status><c:registryItem><c:emdrId>{number}</c:emdrId></c:registryItem>"
            )
            await self._storage.committed()
        about = (
            f"<c:relatesToMessage>{escape(message_id)}</c:relatesToMessage>"
            f"<c:localUid>{escape(uid)}</c:localUid>"
        )
        if "document-late" in rules:
            await asyncio.sleep(rules["document-late"].given["ms"] / 1000)
        for _ in range(0 if "document-silent" in rules else 2 if "document-twice" in rules else 1):
            await _send(
                address,
                f'<c:registerDocumentResult xmlns:c="{CALLBACK}">{about}{result}</c:registerDocumentResult>',
            )

    def _wrong(self, card: etree._Element, file: bytes) -> tuple[str, str]:
        """The code and the words of a refusal; empty for a document that can be registered."""
        if not file:
            return "FILE_WAS_NOT_SENT", "Файл не получен"
        try:
            root = _parsed(file)
        except ValueError:
            return "INVALID_CONTENT", "Файл не разбирается как XML"
        if wrong := self._against_rules(_text(card, "kind"), file):
            return wrong
        if len([one for one in card.iter("{*}signature") if _text(one, "data")]) != 1 or not _text(
            card, "orgSignature/data"
        ):
            return "NO_SIGNATURE", "Нужны подписи врача и организации"
        if wrong := check_dates(
            _text(card, "kind"), _text(card, "creationDateTime"), _doctor_signature(card)
        ):
            return wrong
        if _text(card, "department") != _attribute(
            root, "recordTarget/patientRole/providerOrganization/id", "extension"
        ):
            return "NO_DEPARTMENT", "Подразделение в карточке и в документе не совпадает"
        named = tuple(_text(card, f"patient/{name}") for name in ("surname", "name", "patrName"))
        if named != (*_person(root, "recordTarget/patientRole/patient/name"), "")[:3]:
            return "PATIENT_MPI_MISMATCH", "Пациент в карточке и в документе назван по-разному"
        new = Registered("", "", root)
        known = [one.version for one in self.of_patient(_text(card, "patient/enp")) if one.set == new.set]
        if known and new.version <= known[0]:
            return "CANT_REG_VERSION", f"Зарегистрирована уже версия {known[0]}"
        return "", ""

    def _against_rules(self, edition: str, file: bytes) -> tuple[str, str] | None:
        """The code and the words of a refusal by the official rules, where they are at hand."""
        found = self._rules.check(edition, file) if self._rules is not None else None
        if found is None:
            return None
        if found.xsd:
            return "XML_VALIDATION_ERROR", f"Ошибка валидации XSD: {found.xsd[0]}"
        if found.schematron:
            return "VALIDATION_ERROR", f"Ошибка валидации Schematron: {found.schematron[0]}"
        if not found.fired:
            return "VALIDATION_ERROR", "Ни одно правило Schematron не относится к этому документу"
        return None

    def _register(self, card: etree._Element, uid: str, file: bytes, *, keeps: bool) -> str:
        """Gives a document its number. `keeps`: it will still be there later."""
        now = self._clock.now()
        number = f"{_text(card, 'kind')}.77.{now:%y.%m}.{uuid.uuid4().int % 10**9:09}"
        values = _text(card, "patient/enp"), _KIND, f"{number}/{now.timestamp():.0f}/{uid}", file
        if keeps:
            self._storage.write(
                "INSERT OR REPLACE INTO file (owner, kind, name, body) VALUES (?, ?, ?, ?)", values
            )
        return number


async def _send(address: str, body: str, source: str = "") -> etree._Element | None:
    """Calls whoever registers a document; None where nobody answers well.

    `source`: another address of this machine that the call comes from; it is made once.
    """
    headers = {"Content-Type": "application/soap+xml; charset=utf-8"}
    connector = aiohttp.TCPConnector(local_addr=(source, 0) if source else None)
    timeout = aiohttp.ClientTimeout(total=LONGEST_CALL)
    async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
        for pause in PAUSES[:1] if source else PAUSES:
            await asyncio.sleep(pause)
            with contextlib.suppress(aiohttp.ClientError, TimeoutError, OSError, ValueError):
                async with session.post(address, data=_envelope(body), headers=headers) as answer:
                    if answer.status == web.HTTPOk.status_code:
                        return _parsed(await answer.read())
    return None


def _doctor_signature(card: etree._Element) -> bytes:
    return base64.b64decode(_text(card, "personalSignatures/item/signature/data"))


def _within(at: datetime, since: str, until: str) -> bool:
    """Says whether a moment lies between two others; an empty one is no limit."""
    return not (since and at < datetime.fromisoformat(since)) and not (
        until and at > datetime.fromisoformat(until)
    )


def _registered(name: str, file: bytes) -> Registered:
    number, *at, uid = name.split("/")
    return Registered(number, uid, _parsed(file), datetime.fromtimestamp(int(at[0]), MOSCOW) if at else None)


# ---------------------------------------------------------------- XML
def _parsed(raw: bytes) -> etree._Element:
    """Raises ValueError for what is no XML."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False)
    try:
        return etree.fromstring(raw, parser)
    except etree.XMLSyntaxError as error:
        raise ValueError(str(error)) from None


def _one(element: etree._Element, path: str) -> etree._Element:
    found = element.find("/".join(f"{{*}}{name}" for name in path.split("/")))
    return etree.Element("nothing") if found is None else found


def _text(element: etree._Element, path: str) -> str:
    return (_one(element, path).text or "").strip()


def _attribute(element: etree._Element, path: str, name: str) -> str:
    return str(_one(element, path).get(name, ""))


def _paragraphs(text: etree._Element) -> list[str]:
    return [line for part in text.itertext() if (line := str(part).strip())]


def _person(root: etree._Element, path: str) -> tuple[str, ...]:
    """Last name, first name and, where there is one, patronymic."""
    name = _one(root, path)
    return tuple(text for part in ("family", "given", "Patronymic") if (text := _text(name, part)))


def _header(envelope: etree._Element, name: str) -> str:
    return "".join(next(envelope.iter(f"{{*}}{name}"), etree.Element("nothing")).itertext()).strip()


def _error(prefix: str, code: str, words: str) -> str:
    item = f"<p:item><p:code>{code}</p:code><p:message>{escape(words)}</p:message></p:item>"
    return f"<p:status>error</p:status><p:errors>{item}</p:errors>".replace("p:", f"{prefix}:")


def _envelope(body: str) -> bytes:
    return f'<s:Envelope xmlns:s="{SOAP}"><s:Body>{body}</s:Body></s:Envelope>'.encode()


def _answer(body: str, status: int = 200) -> web.Response:
    return web.Response(
        body=_envelope(body), status=status, content_type="application/soap+xml", charset="utf-8"
    )
