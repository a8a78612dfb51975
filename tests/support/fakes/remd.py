"""РЭМД as medmost meets it: it takes cards, asks for files, and calls back when a test lets it `work`."""

from __future__ import annotations

import asyncio
import base64
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path

from lxml import etree

from medmost.domain.record import Side
from medmost.features.documents.cda.parse import whose
from medmost.features.documents.remd.callbacks import RemdEndpoint
from medmost.features.documents.remd.client import RemdClient, load_error_actions
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from medmost.systems.settings import RemdSettings
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.client import SoapClient
from medmost.systems.soap.envelope import (
    IncomingCall,
    Message,
    Templates,
    build_envelope,
    fault,
    read_message,
    text_of,
)
from support.memory.app import Town
from support.signing_keys import ecdsa_files

SERVICE = "http://egisz.rosminzdrav.ru/iehr/emdr/service/"
CALLBACK = "http://egisz.rosminzdrav.ru/iehr/emdr/callback/"
ADDRESS = "https://ips.example.org/emdr"


class Register:
    """`registered`: what stands there for good, by localUid.

    Its troubles are switches; `chance` draws them one by one where a test wants a bad day.
    """

    def __init__(self) -> None:
        # taken and not yet answered: localUid -> MessageID, card
        self.cards: dict[str, tuple[str, Message]] = {}
        self.heard: list[str] = []
        self.registered: dict[str, bytes] = {}
        self.searched, self.searches, self.tells_numbers = 0, True, False
        self.one_patient_at_a_time = False
        self.unreachable = self.loses_answers = self.hasty = self.silent = False
        self.chance: Callable[[str], bool] = lambda _: False
        self.hears: Callable[[str, str], None] = lambda *_: None  # of a document and its patient's SNILS
        self.refusal: Callable[[], str] = lambda: ""
        # results that nobody has heard yet: localUid, MessageID, code, words
        self.untold: list[tuple[str, str, str, str]] = []
        self.door: RemdEndpoint | None = None

    def at(self, folder: Path) -> RemdClient:
        """The register as the settings of a clinic name it."""
        settings = RemdSettings(
            url=ADDRESS, client_entity_id="5d1a6f0e", reply_to="https://clinic.example.org/remd"
        )
        signer = make_signer("ecdsa", *map(str, ecdsa_files(folder)))
        return RemdClient(
            settings,
            SoapClient(Side.GOSUSLUGI, ADDRESS, self, 5.0),
            signer,
            Templates(),
            load_error_actions(),
        )

    def calls(self, here: Town, trusted: Sequence[bytes] = ()) -> None:
        """It knows the door of this town. `trusted`: certificates of which one has to sign its calls."""
        self.door = RemdEndpoint(
            here.context, here.database, Templates(), load_error_actions(), lambda: None, trusted=trusted
        )

    async def close(self) -> None:
        """Nothing to close."""

    # ------------------------------------------------------------ registerDocument
    async def __call__(self, request: HttpRequest) -> HttpResponse:
        if self.unreachable or self.chance("unreachable"):
            raise NoResponse("nobody there", arrived=False)
        message = read_message(request.body or b"")
        assert message.version == "1.2"
        if message.name == "searchRegistryItemRequest":
            return self._search(message)
        assert message.name == "registerDocumentRequest"
        uid = message.text("localUid")
        self.heard.append(uid)
        self.hears(uid, message.text("patient/snils"))
        answer = "<e:status>success</e:status>"
        if uid in self.registered:
            words = f"Документ уже зарегистрирован: {self._number(uid)}"
            answer = f"<e:status>error</e:status>{_errors('e', 'NOT_UNIQUE_PROVIDED_ID', words)}"
        elif not self.chance("card forgotten"):
            self.cards[uid] = message.header("MessageID"), message
        if self.hasty or self.chance("result before the answer"):
            await self.work()
        if self.loses_answers or self.chance("answer lost"):
            raise NoResponse("the line is cut", arrived=True)
        body = f'<e:registerDocumentResponse xmlns:e="{SERVICE}">{answer}</e:registerDocumentResponse>'
        return HttpResponse(200, {}, build_envelope(body, "1.2"))

    def _search(self, message: Message) -> HttpResponse:
        """Says what it has, as the real one does: by name and time, without the number."""
        self.searched += 1
        if self.searches is False:
            return HttpResponse(500, {}, fault("there is no such method", "1.2"))
        asked = message.text("organization"), message.text("patientSnils")
        if not asked[1] and self.one_patient_at_a_time:
            refusal = f"<e:status>error</e:status>{_errors('e', 'NO_SNILS', 'Нужен СНИЛС')}"
            return _found(refusal)
        found = [uid for uid, file in self.registered.items() if asked[1] in ("", whose(file)[1])]
        found = [uid for uid in found if whose(self.registered[uid])[0] == asked[0]]
        numbers = [f"<e:emdrId>{self._number(uid)}</e:emdrId>" * self.tells_numbers for uid in found]
        items = "".join(
            f"<e:item><e:localUid>{uid}</e:localUid>{number}</e:item>"
            for uid, number in zip(found, numbers, strict=True)
        )
        return _found(f"<e:status>success</e:status><e:matches>{items}</e:matches>")

    def _number(self, uid: str) -> str:
        return f"186.77.26.12.{list(self.registered).index(uid):09}"

    # ------------------------------------------------------------ its own work, and the callback
    async def work(self, refuses: str = "", words: str = "Не принято") -> None:
        """Asks for the file of each card that it has taken, looks at it, and says what has become of it."""
        for uid, (message_id, card) in list(self.cards.items()):
            if self.chance("result late") or uid not in self.cards:
                continue
            del self.cards[uid]
            file = await self.file(uid)
            if self.chance("file asked twice"):
                assert await self.file(uid) == file
            code = refuses or self.refusal() or ("" if file else "FILE_WAS_NOT_SENT")
            if not code and file:
                assert _patient(card) == _patient_of(file)
                self.registered[uid] = file
            if not self.silent and not self.chance("result lost"):
                self.untold += [(uid, message_id, code, words)] * (2 if self.chance("result twice") else 1)
        if self.chance("results out of order"):
            self.untold.reverse()
        while self.untold:
            result = self.untold.pop(0)
            try:
                await self.tell(*result)
            except BaseException:  # nobody has heard it: it comes again
                self.untold.append(result)
                raise

    async def file(self, uid: str) -> bytes:
        body = (
            f"<e:getDocumentFileRequest "
            f'xmlns:e="{SERVICE}"><e:localUid>{uid}</e:localUid></e:getDocumentFileRequest>'
        )
        answer = read_message(await self._call(body))
        assert answer.text("status") == ("success" if answer.text("data") else "error")
        file = base64.b64decode(answer.text("data"))
        if file:
            self.hears(uid, whose(file)[1])
        return file

    async def tell(self, uid: str, message_id: str, code: str = "", words: str = "") -> None:
        about = f"<c:relatesToMessage>{message_id}</c:relatesToMessage><c:localUid>{uid}</c:localUid>"
        item = f"<c:emdrId>{self._number(uid)}</c:emdrId>" if not code else ""
        result = f"<c:status>success</c:status><c:registryItem>{item}</c:registryItem>"
        if code:
            result = f"<c:status>error</c:status>{_errors('c', code, words)}"
        await self._call(
            f'<c:registerDocumentResult xmlns:c="{CALLBACK}">{about}{result}</c:registerDocumentResult>'
        )

    async def _call(self, body: str) -> bytes:
        assert self.door is not None
        answer = await self.door(IncomingCall({}, build_envelope(body, "1.1"), "127.0.0.1", asyncio.Event()))
        assert answer.status == 200
        return answer.body

    # ------------------------------------------------------------ what stands there
    def latest(self) -> dict[str, bytes]:
        """The newest version of each set. No number is given twice."""
        numbers = Counter(_version(file) for file in self.registered.values())
        assert not numbers or max(numbers.values()) == 1, numbers
        return {_version(file)[0]: file for file in sorted(self.registered.values(), key=_version)}


def _found(body: str) -> HttpResponse:
    name = "searchRegistryItemResponse"
    return HttpResponse(200, {}, build_envelope(f'<e:{name} xmlns:e="{SERVICE}">{body}</e:{name}>', "1.2"))


def _errors(prefix: str, code: str, words: str) -> str:
    item = f"<{prefix}:code>{code}</{prefix}:code><{prefix}:message>{words}</{prefix}:message>"
    return f"<{prefix}:errors><{prefix}:item>{item}</{prefix}:item></{prefix}:errors>"


def _version(file: bytes) -> tuple[str, int]:
    root = etree.fromstring(file)
    return root.find("{*}setId").get("extension"), int(root.find("{*}versionNumber").get("value"))


def _patient(card: Message) -> tuple[str, ...]:
    return tuple(
        card.text(f"patient/{name}") for name in ("surname", "name", "patrName", "birthDate", "snils")
    )


def _patient_of(file: bytes) -> tuple[str, ...]:
    root = etree.fromstring(file)
    role = root.find("{*}recordTarget/{*}patientRole")
    name = role.find("{*}patient/{*}name")
    born, snils = role.find("{*}patient/{*}birthTime").get("value"), role.findall("{*}id")[1].get("extension")
    day = f"{born[:4]}-{born[4:6]}-{born[6:8]}"
    digits = snils.replace("-", "").replace(" ", "")
    return text_of(name, "family"), text_of(name, "given"), text_of(name, "Patronymic"), day, digits
