"""Console pages to list documents, download a file for signing and upload the doctor's signature."""

from typing import Any, Final

from litestar import Response, get, post
from litestar.datastructures import UploadFile
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.domain.limits import MAX_SIGNATURE_BYTES
from medmost.domain.states import DocumentState
from medmost.features.common.views import kinds_of, record_names
from medmost.features.federal.documents.drafts import EDITIONS
from medmost.features.federal.documents.schemas import ListDocuments, ShowDocument, SignDocument
from medmost.features.federal.documents.signatures import invalid_signature
from medmost.features.records.pairs.schemas import FindPairs, ListClinics
from medmost.i18n.formatting import describe_estimate
from medmost.i18n.labels import Choices, Label
from medmost.translation import gettext as _
from medmost.web.filters import date_range_filter, integer_filter, list_address, parse_filters
from medmost.web.guards import WebRequest
from medmost.web.params import LIST_PAGE_SIZE, Id, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

DOCUMENT_STATE_LABELS: Final = Choices(
    {
        "unsigned": Label("awaiting signature"),
        "signed": Label("signed", context="document filter"),
        "sent": Label("sent to REMD"),
        "registered": Label("registered"),
        "withdrawn": Label("withdrawn from REMD"),
        "refused": Label("rejected by REMD"),
    }
)


def _filters(request: WebRequest) -> dict[str, Any]:
    """Return the list filters. `patient` is a pair ID, so that URLs contain no personal data."""
    filters = parse_filters(request, "clinic", "doctor", "patient", "since", "until")
    if filters.get("state") not in set(DocumentState):
        filters["state"] = DocumentState.UNSIGNED.value
    return filters


def checked_signature(signature: bytes) -> bytes:
    """Return the contents of an uploaded signature. Raise Refused if it is empty or too large."""
    if len(signature) > MAX_SIGNATURE_BYTES:
        message = _("the file is larger than {size} KB; a detached signature (.sig, .p7s) omits the document")
        raise invalid_signature(message.format(size=MAX_SIGNATURE_BYTES // 1024))
    if not signature:
        raise invalid_signature(_("select a signature file (.sig, .p7s)"))
    return signature


async def _render_list(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None, search_text: str = ""
) -> Response[str]:
    """Render the document list. `search_text` is the input of a patient search that failed."""
    filters = _filters(request)
    query = ListDocuments(
        state=filters["state"],
        after=filters.get("after"),
        limit=LIST_PAGE_SIZE + 1,
        kind=filters.get("kind"),
        clinic=filters.get("clinic"),
        doctor=filters.get("doctor"),
        patient=integer_filter(filters, "patient"),
        **date_range_filter(filters),
    )
    listing = await ports.run(query)
    rows = listing.rows[:LIST_PAGE_SIZE]
    margin = listing.withheld_margin
    return render_screen(
        request,
        "documents.html",
        documents=rows,
        next_cursor=rows[-1].id if len(listing.rows) > LIST_PAGE_SIZE else None,
        record_names=await record_names(request, ports, [row.pair for row in rows]),
        counts=listing.counts,
        filters=filters,
        states=list(DocumentState),
        kinds=[kind for kind in await kinds_of(ports) if kind in EDITIONS],
        clinics=await ports.run(ListClinics()),
        doctors=[(doctor.key, doctor.name) for doctor in listing.doctors],
        search_text=search_text,
        withheld_count=listing.withheld,
        withheld_estimate=describe_estimate(listing.withheld, margin) if margin else None,
        suspensions=listing.stopped,
        warnings=listing.warnings,
        error=error,
        document_state_labels=DOCUMENT_STATE_LABELS,
    )


@get("/documents", include_in_schema=False, opt={"right": Right.RECORDS})
async def documents(request: WebRequest, ports: Ports) -> Response[str]:
    """List the documents in a state, oldest first. By default, list unsigned documents."""
    return await _render_list(request, ports)


@post("/documents/search", include_in_schema=False, opt={"right": Right.RECORDS}, status_code=200)
async def search(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Filter the list by patient. The search text is sent in the request body, never in the URL."""
    search_text = str((await request.form()).get("text", ""))
    try:
        records = await ports.run(FindPairs(search_text))
    except MedmostError as error:
        return await _render_list(request, ports, error, search_text)
    query_string = list_address(_filters(request), patient=records[0].pair if records else 0)
    return Redirect(f"/documents{query_string}", status_code=303)


@get("/documents/{id_:int}/file", include_in_schema=False, opt={"right": Right.VALUES})
async def file(ports: Ports, id_: Id) -> Response[bytes]:
    """Download the exact bytes that the doctor must sign."""
    document = await ports.run(ShowDocument(id_))
    headers = {"content-disposition": f'attachment; filename="{id_}.xml"', "cache-control": "no-store"}
    return Response(document.file.encode(), media_type="application/xml", headers=headers)


@post("/documents/{id_:int}/sign", include_in_schema=False, opt={"right": Right.WORK}, status_code=200)
async def sign(request: WebRequest, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Accept an uploaded file with the doctor's signature."""
    upload = (await request.form()).get("signature")
    content = await upload.read(MAX_SIGNATURE_BYTES + 1) if isinstance(upload, UploadFile) else b""
    try:
        signed = await ports.run(SignDocument(id_, checked_signature(content)))
    except (Refused, Fatal) as error:
        return await _render_list(request, ports, error)
    confirmation = "document_signed_without_time" if signed.lacks_signing_time else "document_signed"
    return Redirect(f"/documents?said={confirmation}", status_code=303)
