"""Order submission, with the archive in one request (`push`) or in chunks (`push/chunked`)."""

from dataclasses import dataclass, field

import orjson
from aiohttp import BodyPartReader, web
from aiohttp.http_exceptions import HttpProcessingError

from medmost_stand.auth.tokens import Claims
from medmost_stand.clock import OffsetClock
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.gosuslugi.orders.access import OrderAccess, check_applicant
from medmost_stand.gosuslugi.orders.archive import MAX_ARCHIVE_BYTES, ArchiveValidation, validate_archive
from medmost_stand.gosuslugi.orders.creation import OrderFactory, parse_meta
from medmost_stand.gosuslugi.orders.files import REQUEST, OrderFiles, request_rows
from medmost_stand.gosuslugi.orders.processing import OrderProcessor
from medmost_stand.gosuslugi.orders.services import Service
from medmost_stand.gosuslugi.orders.settings import OrderSettings, order_error
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

_SENDABLE = frozenset({0, 5, 15})  # Draft, failed to send, and returned for correction.
_MAX_CHUNKS = 1000


@dataclass(slots=True)
class _Upload:
    """The chunks of an archive received so far.

    `base` is the number of the first chunk. It is normally 0, but one published example starts at 1.
    """

    started: float
    chunks: int
    base: int
    parts: dict[int, bytes] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Form:
    meta: Body | None  # Optional in a chunked upload, because the draft specifies the service.
    archive: bytes
    order_id: str
    chunk: int | None
    chunks: int


class PushCalls:
    """Handlers for order submission. Chunks are held in memory, so a restart discards partial uploads."""

    def __init__(
        self,
        system: System,
        access: OrderAccess,
        factory: OrderFactory,
        *,
        processor: OrderProcessor,
        files: OrderFiles,
        settings: OrderSettings,
        clock: OffsetClock,
    ) -> None:
        self._system = system
        self._access = access
        self._factory = factory
        self._processor = processor
        self._files = files
        self._settings = settings
        self._clock = clock
        self._uploads: dict[str, _Upload] = {}

    async def push(self, call: Call) -> web.Response:
        """Create and submit an order with its archive in one request."""
        claims = self._access.claims(call)
        form = await _parse_form(call.request)
        if form.meta is None:
            raise order_error("bad_request", "Нужна часть meta", "meta")
        service = self._access.service(form.meta, claims)
        self._access.count_application(service, claims)
        record = self._factory.draft(form.meta, service, claims)
        return await self._send(record, form.archive, service, claims, drafted=False)

    async def push_chunked(self, call: Call) -> web.Response:
        """Accept a chunk, and return 200 for the last one or 206 for any other.

        By default, all chunks must arrive within five minutes of the first.
        """
        claims = self._access.claims(call)
        form = await _parse_form(call.request)
        record = self._system.get("requests", form.order_id)
        check_applicant(claims, record)
        order = record.fields()["order"]
        service = self._access.service(form.meta or {"serviceCode": order["eserviceId"]}, claims)
        if order["orderStatusId"] not in _SENDABLE or order["eserviceId"] != service.code:
            raise order_error("push_denied")
        archive = self._add_chunk(record.id, form)
        if archive is None:
            return _order_response(record.id, 206)
        return await self._send(record, archive, service, claims, drafted=True)

    def _add_chunk(self, order_id: str, form: _Form) -> bytes | None:
        """Store a chunk. Return the complete archive after the last chunk, and None before that.

        Raises:
            RequestRejected: `bad_request` if the chunk is out of order, too small or too late.
        """
        now = self._clock.seconds()
        upload = self._uploads.get(order_id)
        if form.chunk is None or form.chunks == 1:
            self._uploads.pop(order_id, None)
            return form.archive
        if form.chunk == 0 or upload is None:
            if form.chunk > 1:
                raise order_error("bad_request", "chunk: первой передаётся первая часть", "chunk")
            upload = self._uploads[order_id] = _Upload(now, form.chunks, form.chunk)
        if now - upload.started > self._settings.chunk_seconds:
            del self._uploads[order_id]
            raise order_error(
                "bad_request", "Время загрузки архива по частям истекло, начните с первой части", "chunk"
            )
        index = form.chunk - upload.base
        if form.chunks != upload.chunks or not 0 <= index < upload.chunks:
            raise order_error("bad_request", "chunk, chunks: такой части в этой загрузке нет", "chunk")
        is_last = index == upload.chunks - 1
        if is_last and len(upload.parts) < upload.chunks - 1:
            raise order_error("bad_request", "chunk: последняя часть передаётся последней", "chunk")
        if not is_last and len(form.archive) < self._settings.chunk_least:
            raise order_error("bad_request", f"file: часть меньше {self._settings.chunk_least} байт", "file")
        upload.parts[index] = form.archive
        if not is_last:
            return None
        del self._uploads[order_id]
        return b"".join(upload.parts[number] for number in range(upload.chunks))

    async def _send(
        self, record: Record, archive: bytes, service: Service, claims: Claims, *, drafted: bool
    ) -> web.Response:
        person = self._factory.person(claims)
        snils = None if person is None else person["snils"]
        verdict = await validate_archive(archive, signed=service.signed, snils=snils)
        if person is not None and not person["trusted"]:
            verdict = ArchiveValidation("CREATE_ORDER_FORBIDDEN", {})
        actor = Actor(claims.client)
        if verdict.code == "DONE":
            for name, data in verdict.files.items():
                self._files.put(int(record.id), REQUEST, name, data)
            rows = request_rows(int(record.id), verdict.files)
            self._factory.attach(record.id, rows, "orderAttachmentFiles", actor)
        self._processor.start(record.id, verdict, service, claims.client, drafted=drafted)
        await self._system.storage.committed()
        return _order_response(record.id, 200)


async def _parse_form(request: web.Request) -> _Form:
    """Parse the multipart body, or raise `RequestRejected` (`bad_request`)."""
    if not request.content_type.startswith("multipart/"):
        raise order_error("bad_request", "Нужно тело multipart/form-data с частями meta и file")
    parts: dict[str, bytes] = {}
    try:
        async for part in await request.multipart():
            if isinstance(part, BodyPartReader) and part.name:
                parts[part.name] = await _read(part)
    except ValueError, HttpProcessingError:
        raise order_error("bad_request", "Тело multipart/form-data не разбирается") from None
    if "file" not in parts:
        raise order_error("bad_request", "Нужна часть file", "file")
    chunk = _parse_number(parts, "chunk")
    chunks = _parse_number(parts, "chunks")
    if (chunk is None) != (chunks is None) or (chunks is not None and not 1 <= chunks <= _MAX_CHUNKS):
        raise order_error("bad_request", "chunk, chunks: нужны номер части и число частей", "chunks")
    order_id = parts.get("orderId", b"").decode("ascii", "replace").strip()
    return _Form(_parse_meta(parts), parts["file"], order_id, chunk, chunks or 1)


def _parse_meta(parts: dict[str, bytes]) -> Body | None:
    if "meta" not in parts:
        return None
    try:
        meta = orjson.loads(parts["meta"])
    except orjson.JSONDecodeError:
        meta = None
    if not isinstance(meta, dict):
        raise order_error("bad_request", "meta: нужен объект JSON", "meta")
    return parse_meta(meta)


async def _read(part: BodyPartReader) -> bytes:
    data = bytearray()
    while block := await part.read_chunk(1 << 16):
        data += block
        if len(data) > MAX_ARCHIVE_BYTES:
            raise order_error("bad_request", f"file: больше {MAX_ARCHIVE_BYTES} байт", "file")
    return bytes(data)


def _parse_number(parts: dict[str, bytes], name: str) -> int | None:
    text = parts.get(name, b"").strip()
    if not text:
        return None
    if not text.isdigit() or len(text) > 6:
        raise order_error("bad_request", f"{name}: нужно число от 0", name)
    return int(text)


def _order_response(order_id: str, status: int) -> web.Response:
    return json_response(orjson.dumps({"orderId": int(order_id)}), status)
