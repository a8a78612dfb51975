"""A fake РЭМД that accepts registration requests, then fetches the files and calls back during `work`."""

import asyncio
import base64
from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache, lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory

from lxml import etree

from medmost.features.federal.documents.cda import parse
from medmost.features.federal.documents.remd.callbacks import RemdEndpoint
from medmost.features.federal.documents.remd.client import RemdClient
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from medmost.systems.settings import RemdSettings
from medmost.systems.signing.signer import Signer, make_signer
from medmost.systems.soap.client import REMD, SoapClient
from medmost.systems.soap.envelope import (
    IncomingCall,
    SoapMessage,
    Templates,
    build_envelope,
    fault,
    read_message,
    text_of,
)
from support.memory.app import MemoryEnv
from support.signing_keys import ecdsa_files

SERVICE = "http://egisz.rosminzdrav.ru/iehr/emdr/service/"
CALLBACK = "http://egisz.rosminzdrav.ru/iehr/emdr/callback/"
ADDRESS = "https://ips.example.org/emdr"
organization_and_patient = lru_cache(maxsize=256)(parse.organization_and_patient)
"""Each search examines every registered file."""


@cache
def _response_signer() -> Signer:
    with TemporaryDirectory() as folder:
        return make_signer("ecdsa", *map(str, ecdsa_files(Path(folder))))


class Register:
    """The registry. `registered` contains the registered files by localUid.

    Boolean attributes enable individual faults. For random faults, set `has_fault` to a function that
    receives the name of a fault and returns whether to inject it.
    """

    def __init__(self) -> None:
        # Accepted requests that have no result yet: localUid -> (MessageID, request).
        self.cards: dict[str, tuple[str, SoapMessage]] = {}
        self.received: list[str] = []
        self.registered: dict[str, bytes] = {}
        self.searched = 0
        self.searches = True
        self.returns_numbers = False
        self.one_patient_at_a_time = False
        self.unreachable = self.drops_responses = self.calls_back_early = self.silent = False
        self.has_fault: Callable[[str], bool] = lambda _: False
        # Receives the localUid and the patient's SNILS.
        self.on_receive: Callable[[str, str], None] = lambda *_: None
        self.rejection_code: Callable[[], str] = lambda: ""
        # Results that medmost has not received yet: (localUid, MessageID, error code, error message).
        self.pending_results: list[tuple[str, str, str, str]] = []
        self.endpoint: RemdEndpoint | None = None
        self.signer = _response_signer()

    def at(self, folder: Path) -> RemdClient:
        """Return a medmost client that uses this registry as its transport."""
        settings = RemdSettings(
            url=ADDRESS, client_entity_id="5d1a6f0e", reply_to="https://clinic.example.org/remd"
        )
        signer = make_signer("ecdsa", *map(str, ecdsa_files(folder)))
        return RemdClient(
            settings,
            SoapClient(REMD, ADDRESS, self, 5.0),
            signer,
            Templates(),
            load_error_actions(),
        )

    def connect(
        self, env: MemoryEnv, trusted: Sequence[bytes] = (), templates: Templates | None = None
    ) -> None:
        """Send callbacks to the endpoint of `env`. If `trusted` is set, the endpoint requires a signature."""
        self.endpoint = RemdEndpoint(
            env.context,
            env.database,
            templates or Templates(),
            load_error_actions(),
            lambda: None,
            signer=self.signer,
            client_entity_id="5d1a6f0e",
            trusted=trusted,
        )

    async def close(self) -> None:
        """Do nothing, because the fake holds no resources."""

    # Requests from medmost.
    async def __call__(self, request: HttpRequest) -> HttpResponse:
        if self.unreachable or self.has_fault("unreachable"):
            raise NoResponse("connection refused", arrived=False)
        message = read_message(request.body or b"")
        assert message.version == "1.2"
        if message.name == "searchRegistryItemRequest":
            return self._search(message)
        assert message.name == "registerDocumentRequest"
        uid = message.text("localUid")
        self.received.append(uid)
        self.on_receive(uid, message.text("patient/snils"))
        response = "<e:status>success</e:status>"
        if uid in self.registered:
            error_message = f"Документ уже зарегистрирован: {self._number(uid)}"
            response = f"<e:status>error</e:status>{_errors('e', 'NOT_UNIQUE_PROVIDED_ID', error_message)}"
        elif not self.has_fault("card forgotten"):
            self.cards[uid] = message.header("MessageID"), message
        if self.calls_back_early or self.has_fault("result before the answer"):
            await self.work()
        if self.drops_responses or self.has_fault("answer lost"):
            raise NoResponse("connection reset", arrived=True)
        body = f'<e:registerDocumentResponse xmlns:e="{SERVICE}">{response}</e:registerDocumentResponse>'
        return HttpResponse(200, {}, build_envelope(body, "1.2"))

    def _search(self, message: SoapMessage) -> HttpResponse:
        """Return the matching documents. As in the real registry, they have no registry number by default."""
        self.searched += 1
        if self.searches is False:
            return HttpResponse(500, {}, fault("there is no such method", "1.2"))
        criteria = message.text("organization"), message.text("patientSnils")
        if not criteria[1] and self.one_patient_at_a_time:
            error = f"<e:status>error</e:status>{_errors('e', 'NO_SNILS', 'Нужен СНИЛС')}"
            return _search_response(error)
        matches = [
            uid
            for uid, file in self.registered.items()
            if criteria[1] in ("", organization_and_patient(file)[1])
        ]
        matches = [uid for uid in matches if organization_and_patient(self.registered[uid])[0] == criteria[0]]
        numbers = [f"<e:emdrId>{self._number(uid)}</e:emdrId>" * self.returns_numbers for uid in matches]
        items = "".join(
            f"<e:item><e:localUid>{uid}</e:localUid>{number}</e:item>"
            for uid, number in zip(matches, numbers, strict=True)
        )
        return _search_response(f"<e:status>success</e:status><e:matches>{items}</e:matches>")

    def _number(self, uid: str) -> str:
        return f"186.77.26.12.{list(self.registered).index(uid):09}"

    # Background processing and callbacks.
    async def work(self, error_code: str = "", error_message: str = "Не принято") -> None:
        """Fetch and validate the file of each accepted request, then send the results to medmost."""
        for uid, (message_id, card) in list(self.cards.items()):
            if self.has_fault("result late") or uid not in self.cards:
                continue
            del self.cards[uid]
            file = await self.file(uid)
            if self.has_fault("file asked twice"):
                assert await self.file(uid) == file
            code = error_code or self.rejection_code() or ("" if file else "FILE_WAS_NOT_SENT")
            if not code and file:
                assert _patient(card) == _patient_of(file)
                self.registered[uid] = file
            if not self.silent and not self.has_fault("result lost"):
                self.pending_results += [(uid, message_id, code, error_message)] * (
                    2 if self.has_fault("result twice") else 1
                )
        if self.has_fault("results out of order"):
            self.pending_results.reverse()
        while self.pending_results:
            result = self.pending_results.pop(0)
            try:
                await self.send_result(*result)
            except BaseException:  # medmost did not receive the result, so retry it later
                self.pending_results.append(result)
                raise

    async def file(self, uid: str) -> bytes:
        body = (
            f"<e:getDocumentFileRequest "
            f'xmlns:e="{SERVICE}"><e:localUid>{uid}</e:localUid></e:getDocumentFileRequest>'
        )
        response = read_message(await self._call(body))
        assert response.text("status") == ("success" if response.text("data") else "error")
        file = base64.b64decode(response.text("data"))
        if file:
            self.on_receive(uid, organization_and_patient(file)[1])
        return file

    async def send_result(self, uid: str, message_id: str, code: str = "", error_message: str = "") -> None:
        reference = f"<c:relatesToMessage>{message_id}</c:relatesToMessage><c:localUid>{uid}</c:localUid>"
        item = f"<c:emdrId>{self._number(uid)}</c:emdrId>" if not code else ""
        result = f"<c:status>success</c:status><c:registryItem>{item}</c:registryItem>"
        if code:
            result = f"<c:status>error</c:status>{_errors('c', code, error_message)}"
        await self._call(
            f'<c:registerDocumentResult xmlns:c="{CALLBACK}">{reference}{result}</c:registerDocumentResult>'
        )

    async def send_result_of_message(self, message_id: str, uid: str) -> None:
        """Report a registration as the real registry does, without the document's UID."""
        await self._call(
            f"<registerDocumentResult><relatesToMessage>{message_id}</relatesToMessage><status>success</status>"
            f"<registryItem><emdrId>{self._number(uid)}</emdrId></registryItem></registerDocumentResult>"
        )

    async def _call(self, body: str) -> bytes:
        assert self.endpoint is not None
        response = await self.endpoint(
            IncomingCall({}, build_envelope(body, "1.1"), "127.0.0.1", asyncio.Event())
        )
        assert response.status == 200
        return response.body

    # Registered documents.
    def latest(self) -> dict[str, bytes]:
        """Return the latest version of each document set, and assert that version numbers are unique."""
        numbers = Counter(_version(file) for file in self.registered.values())
        assert not numbers or max(numbers.values()) == 1, numbers
        return {_version(file)[0]: file for file in sorted(self.registered.values(), key=_version)}


def _search_response(body: str) -> HttpResponse:
    name = "searchRegistryItemResponse"
    return HttpResponse(200, {}, build_envelope(f'<e:{name} xmlns:e="{SERVICE}">{body}</e:{name}>', "1.2"))


def _errors(prefix: str, code: str, message: str) -> str:
    item = f"<{prefix}:code>{code}</{prefix}:code><{prefix}:message>{message}</{prefix}:message>"
    return f"<{prefix}:errors><{prefix}:item>{item}</{prefix}:item></{prefix}:errors>"


def _version(file: bytes) -> tuple[str, int]:
    root = etree.fromstring(file)
    return root.find("{*}setId").get("extension"), int(root.find("{*}versionNumber").get("value"))


def _patient(card: SoapMessage) -> tuple[str, ...]:
    return tuple(
        card.text(f"patient/{name}") for name in ("surname", "name", "patrName", "birthDate", "snils")
    )


def _patient_of(file: bytes) -> tuple[str, ...]:
    root = etree.fromstring(file)
    role = root.find("{*}recordTarget/{*}patientRole")
    name = role.find("{*}patient/{*}name")
    born = role.find("{*}patient/{*}birthTime").get("value")
    snils = role.findall("{*}id")[1].get("extension")
    day = f"{born[:4]}-{born[4:6]}-{born[6:8]}"
    digits = snils.replace("-", "").replace(" ", "")
    return text_of(name, "family"), text_of(name, "given"), text_of(name, "Patronymic"), day, digits
