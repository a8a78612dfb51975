"""The doctor's workspace: review, download and sign one's own documents in batches.

Every request is limited to the SNILS of the signed-in account.
"""

from __future__ import annotations

import io
import re
import time
import zipfile
from collections.abc import Sequence
from typing import Final

import msgspec
from litestar import Response, get, post
from litestar.datastructures import UploadFile

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.federal.documents.schemas import ListDocuments, ShowDocument, SignDocument
from medmost.features.federal.documents.views import read_signature
from medmost.features.records.pairs.schemas import NamePairs
from medmost.i18n.formatting import format_value
from medmost.store.channels.documents import OVERDUE_AFTER_SECONDS
from medmost.translation import gettext as _
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

MAX_BATCH: Final = 100
_OWN_DOCUMENTS: Final = {"right": Right.OWN_DOCUMENTS}
_DOCUMENT_ID: Final = re.compile(r"[0-9]{1,15}(?![0-9])")


class UploadResult(msgspec.Struct, frozen=True):
    """The outcome for one uploaded file. `error` is None if its signature was accepted."""

    file_name: str
    error: MedmostError | None
    lacks_signing_time: bool = False


def _snils(request: WebRequest) -> str:
    if snils := current_user(request).snils:
        return snils
    raise Fatal("MM-USER-SNILS", _("Your account has no SNILS. Contact an administrator."))


async def _render(
    request: WebRequest,
    ports: ConsolePorts,
    results: Sequence[UploadResult] = (),
    error: MedmostError | None = None,
) -> Response[str]:
    snils = current_user(request).snils
    queue = (await ports.run(ListDocuments(doctor=snils, limit=MAX_BATCH + 1))).rows if snils else []
    rows = []
    for line in queue[:MAX_BATCH]:
        try:
            document = await ports.run(ShowDocument(line.id, signer=snils))
        except Fatal:  # the record has just changed, or it may no longer be shown
            continue
        rows.append((line, read_preview(document.file.encode())))
    # A laboratory document does not contain the name of the study, so the heading comes from the record.
    names = await ports.run(NamePairs([line.pair for line, __ in rows], study_date=True))
    lang = page_language(request)
    cutoff = time.time() - OVERDUE_AFTER_SECONDS
    return render_screen(
        request,
        "signing.html",
        rows=rows,
        studies={name.pair: [format_value(text, {}, lang) for text in name.about] for name in names},
        has_more=len(queue) > MAX_BATCH,
        overdue={line.id for line, __ in rows if line.made_at < cutoff},
        results=results,
        error=error,
    )


@get("/signing", include_in_schema=False, opt=_OWN_DOCUMENTS)
async def signing(request: WebRequest, ports: Ports) -> Response[str]:
    """List the doctor's unsigned documents with their previews, oldest first."""
    return await _render(request, ports)


@get("/signing/archive", include_in_schema=False, opt=_OWN_DOCUMENTS)
async def archive(request: WebRequest, ports: Ports) -> Response[bytes] | Response[str]:
    """Download the selected documents as a ZIP archive. Each file is named after its document's ID."""
    snils = _snils(request)
    content = io.BytesIO()
    ids = {int(text) for text in request.query_params.getall("id", []) if _DOCUMENT_ID.fullmatch(text)}
    try:
        if not 0 < len(ids) <= MAX_BATCH:
            raise _batch_error()
        with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as files:
            for id_ in sorted(ids):
                files.writestr(f"{id_}.xml", (await ports.run(ShowDocument(id_, signer=snils))).file)
    except Fatal as error:
        return await _render(request, ports, error=error)
    headers = {"content-disposition": 'attachment; filename="documents.zip"', "cache-control": "no-store"}
    return Response(content.getvalue(), media_type="application/zip", headers=headers)


@post("/signing", include_in_schema=False, opt=_OWN_DOCUMENTS, status_code=200)
async def upload(request: WebRequest, ports: Ports) -> Response[str]:
    """Accept many signatures, and report the result for each file. A bad file does not affect others."""
    snils = _snils(request)
    files = [item for item in (await request.form()).getall("signature", []) if isinstance(item, UploadFile)]
    if not 0 < len(files) <= MAX_BATCH:
        return await _render(request, ports, error=_batch_error())
    results = []
    for file in files:
        try:
            id_ = _document_id(file.filename)
            signed = await ports.run(SignDocument(id_, await read_signature(file), signer=snils))
        except (Refused, Fatal) as error:
            results.append(UploadResult(file.filename, error))
        else:
            results.append(UploadResult(file.filename, None, signed.lacks_signing_time))
    return await _render(request, ports, results)


def _document_id(file_name: str) -> int:
    """Return the ID at the start of a name such as `17.xml.sig`, as signing tools name their output."""
    if match := _DOCUMENT_ID.match(re.split(r"[/\\]", file_name)[-1]):
        return int(match[0])
    message = _("the file name must start with the document's ID, such as 17.xml.sig")
    raise Refused(
        "MM-DOC-SIGNATURE", _("signature rejected: {reason}").format(reason=message), reason=message.ru
    )


def _batch_error() -> Fatal:
    return Fatal("MM-DOC-BATCH", _("select 1 to {max_batch} files").format(max_batch=MAX_BATCH))
