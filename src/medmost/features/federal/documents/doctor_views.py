"""The doctor's workspace: review one's own documents, and sign them in the browser or in another program.

Every request is limited to the SNILS of the signed-in account. The page's script, `signing.js`, submits its
signatures to the same upload as a doctor does.
"""

import asyncio
import io
import re
import zipfile
from collections.abc import Sequence
from itertools import islice
from pathlib import Path
from typing import Final

import msgspec
from litestar import Response, get, post
from litestar.datastructures import UploadFile
from litestar.exceptions import NotFoundException

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.features.federal.documents import uploads
from medmost.features.federal.documents.cda.preview import Preview, abbreviated, read_preview
from medmost.features.federal.documents.schemas import (
    MAX_BATCH,
    ListOwnDocuments,
    OwnDocument,
    OwnFile,
    ShowOwnFiles,
    SignDocument,
)
from medmost.features.federal.documents.signing_queue import document_changed_error
from medmost.features.federal.documents.views import checked_signature
from medmost.i18n.labels import Choices, Label
from medmost.translation import gettext as _
from medmost.web.guards import WebRequest, content_security_policy
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

_OWN_DOCUMENTS: Final = {"right": Right.OWN_DOCUMENTS}
_DOCUMENT_ID: Final = re.compile(r"[0-9]{1,15}")
_EXTENSIONS: Final = (
    "chrome-extension://pfhgbfnnjiafkhfdkmpiflachepdcjod",  # Manifest V3
    "chrome-extension://iifchhfnnmpdbibifmljnfjhpififfog",  # Manifest V2
    "chrome-extension://epebfcehmdedogndhlcacafjaacknbcm",  # Opera and Yandex Browser
    "moz-extension:",  # Firefox gives an extension a different address in each profile
)
"""The origins of CryptoPro's browser extensions, from which the vendor's script loads another one."""
_STATE_LABELS: Final = Choices(
    {
        "signed": Label("signed", context="one document"),
        "sent": Label("sent to REMD", context="one document"),
        "registered": Label("registered", context="one document"),
        "withdrawn": Label("withdrawn from REMD", context="one document"),
        "refused": Label("rejected by REMD", context="one document"),
    }
)


class UploadResult(msgspec.Struct, frozen=True):
    """The outcome for one uploaded file. `error` is None if its signature was accepted."""

    file_name: str
    error: MedmostError | None
    lacks_signing_time: bool = False


class Row(msgspec.Struct, frozen=True):
    """A document in the list. `highlights` maps its abnormal and corrected lines to their short forms."""

    document: OwnDocument
    preview: Preview
    abnormal: list[str]
    highlights: dict[str, str]

    @property
    def needs_attention(self) -> bool:
        return bool(self.highlights or self.document.returned) or self.document.corrected_lines is not None


def _row(document: OwnDocument) -> Row:
    preview = read_preview(document.file.encode())
    abnormal = preview.abnormal
    lines = [*(document.corrected_lines or ()), *abnormal]
    return Row(document, preview, abnormal, {line: abbreviated(line) for line in lines})


def _snils(request: WebRequest) -> str:
    if snils := current_user(request).snils:
        return snils
    raise Fatal("MM-USER-SNILS", _("Your account has no SNILS. Contact an administrator."))


def _plugin_script(ports: ConsolePorts) -> Path | None:
    """Return the vendor's script if the installation has supplied it."""
    return ports.plugin_script if ports.plugin_script and ports.plugin_script.is_file() else None


async def _render(
    request: WebRequest,
    ports: ConsolePorts,
    results: Sequence[UploadResult] = (),
    error: MedmostError | None = None,
) -> Response[str]:
    queue = await ports.run(ListOwnDocuments(current_user(request).snils))
    has_plugin = _plugin_script(ports) is not None
    page = render_screen(
        request,
        "signing.html",
        rows=sorted(map(_row, queue.rows), key=lambda row: not row.needs_attention),
        total=len(queue.rows) + queue.later,
        is_total_capped=queue.is_capped,
        signed=queue.signed,
        is_registry_failing=queue.is_registry_failing,
        has_plugin=has_plugin,
        results=results,
        error=error,
        state_labels=_STATE_LABELS,
    )
    if has_plugin:
        page.headers["content-security-policy"] = content_security_policy(*_EXTENSIONS)
    return page


async def _requested_files(request: WebRequest, ports: ConsolePorts) -> list[OwnFile]:
    ids = {int(text) for text in request.query_params.getall("id", []) if _DOCUMENT_ID.fullmatch(text)}
    if not 0 < len(ids) <= MAX_BATCH:
        raise _batch_error()
    if files := await ports.run(ShowOwnFiles(sorted(ids), _snils(request))):
        return files
    raise document_changed_error(min(ids))


@get("/signing", include_in_schema=False, opt=_OWN_DOCUMENTS)
async def signing(request: WebRequest, ports: Ports) -> Response[str]:
    """List the doctor's unsigned documents, starting with those that need attention, and the signed ones."""
    return await _render(request, ports)


@get("/signing/cadesplugin_api.js", include_in_schema=False, opt=_OWN_DOCUMENTS)
async def plugin_script(ports: Ports) -> Response[bytes]:
    """Serve CryptoPro's script from the configuration directory."""
    if (path := _plugin_script(ports)) is None:
        raise NotFoundException
    return Response(await asyncio.to_thread(path.read_bytes), media_type="text/javascript")


@get("/signing/file", include_in_schema=False, opt=_OWN_DOCUMENTS)
async def own_file(request: WebRequest, ports: Ports) -> Response[bytes]:
    """Return the exact bytes of a document for the page's script, if it still awaits a signature."""
    document, *__ = await _requested_files(request, ports)
    headers = {"content-disposition": f'attachment; filename="{document.id}.xml"'}
    return Response(document.file.encode(), media_type="application/xml", headers=headers)


@get("/signing/archive", include_in_schema=False, opt=_OWN_DOCUMENTS)
async def archive(request: WebRequest, ports: Ports) -> Response[bytes] | Response[str]:
    """Download the selected documents as a ZIP archive. Each file is named after its document's ID."""
    try:
        selected = await _requested_files(request, ports)
    except Fatal as error:
        return await _render(request, ports, error=error)
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as files:
        for document in selected:
            files.writestr(f"{document.id}.xml", document.file)
    headers = {"content-disposition": 'attachment; filename="documents.zip"', "cache-control": "no-store"}
    return Response(content.getvalue(), media_type="application/zip", headers=headers)


@post("/signing", include_in_schema=False, opt=_OWN_DOCUMENTS, status_code=200)
async def upload(request: WebRequest, ports: Ports) -> Response[str]:
    """Accept many signatures, and report the result for each file. A bad file does not affect others."""
    snils = _snils(request)
    fields = (await request.form()).getall("signature", [])
    files = [(item.filename, await item.read()) for item in fields if isinstance(item, UploadFile)]
    signatures = await asyncio.to_thread(lambda: list(islice(uploads.unpacked(files), MAX_BATCH + 1)))
    if not 0 < len(signatures) <= MAX_BATCH:
        return await _render(request, ports, error=_batch_error())
    return await _render(request, ports, [await _submit(ports, snils, *item) for item in signatures])


async def _submit(ports: ConsolePorts, snils: str, name: str, content: bytes | Refused) -> UploadResult:
    if isinstance(content, Refused):
        return UploadResult(name, content)
    try:
        signed = await ports.run(
            SignDocument(uploads.document_id(name), checked_signature(content), signer=snils)
        )
    except (Refused, Fatal) as error:
        return UploadResult(name, error)
    return UploadResult(name, None, signed.lacks_signing_time)


def _batch_error() -> Fatal:
    return Fatal("MM-DOC-BATCH", _(t"select 1 to {MAX_BATCH} files"))
