"""Documents that wait for their doctor's signature: fetched, signed elsewhere, brought back."""

from __future__ import annotations

from typing import Any, Final

from litestar import Response, get, post
from litestar.datastructures import UploadFile
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError, Refused
from medmost.domain.states import DocumentState
from medmost.features.common.views import assignments_of, kinds_of, record_names
from medmost.features.documents.drafts import EDITIONS
from medmost.features.documents.schemas import ListDocuments, ShowDocument, SignDocument
from medmost.features.pairs.schemas import FindPairs, ListClinics
from medmost.web.filters import choice_of, chosen_days, chosen_number, list_address
from medmost.web.guards import Asked
from medmost.web.params import A_PAGE, Id, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

LARGEST: Final = 1024 * 1024
"""Bytes of a signature: it holds a certificate or a few."""


def _choice(request: Asked) -> dict[str, Any]:
    """Returns the filters of the list. `patient` is the number of a record: no address names a person."""
    chosen = choice_of(request, "clinic", "doctor", "patient", "since", "until")
    if chosen.get("state") not in set(DocumentState):
        chosen["state"] = DocumentState.UNSIGNED.value
    return chosen


async def _page(
    request: Asked, ports: ConsolePorts, trouble: MedmostError | None = None, wanted: str = ""
) -> Response[str]:
    """`wanted`: what was typed to find a patient and stands for nobody."""
    asked = _choice(request)
    wish = ListDocuments(
        state=asked["state"],
        after=asked.get("after"),
        limit=A_PAGE + 1,
        kind=asked.get("kind"),
        clinic=asked.get("clinic"),
        doctor=asked.get("doctor"),
        patient=chosen_number(asked, "patient"),
        **chosen_days(asked),
    )
    waiting = await ports.run(wish)
    rows = waiting.rows[:A_PAGE]
    return screen(
        request,
        "documents.html",
        rows=rows,
        more=rows[-1].id if len(waiting.rows) > A_PAGE else None,
        names=await record_names(request, ports, [row.pair for row in rows]),
        hands=await assignments_of(ports),
        counts=waiting.counts,
        asked=asked,
        states=list(DocumentState),
        kinds=[kind for kind in await kinds_of(ports) if kind in EDITIONS],
        clinics=await ports.run(ListClinics()),
        doctors=[(doctor.key, doctor.name) for doctor in waiting.doctors],
        wanted=wanted,
        withheld=waiting.withheld,
        stopped=waiting.stopped,
        trouble=trouble,
    )


@get("/documents", include_in_schema=False, opt={"right": Right.RECORDS})
async def documents(request: Asked, ports: Ports) -> Response[str]:
    """Documents of a state, oldest first: at first those that wait for a signature."""
    return await _page(request, ports)


@post("/documents/search", include_in_schema=False, opt={"right": Right.RECORDS}, status_code=200)
async def search(request: Asked, ports: Ports) -> Response[str] | Redirect:
    """Narrows the list to one patient; what was typed goes in the body, never in an address."""
    wanted = str((await request.form()).get("text", ""))
    try:
        records = await ports.run(FindPairs(wanted))
    except MedmostError as error:
        return await _page(request, ports, error, wanted)
    address = list_address(_choice(request), patient=records[0].pair if records else 0)
    return Redirect(f"/documents{address}", status_code=303)


@get("/documents/{id_:int}/file", include_in_schema=False, opt={"right": Right.VALUES})
async def file(ports: Ports, id_: Id) -> Response[bytes]:
    """The very bytes that the doctor signs."""
    document = await ports.run(ShowDocument(id_))
    head = {"content-disposition": f'attachment; filename="{id_}.xml"', "cache-control": "no-store"}
    return Response(document.file.encode(), media_type="application/xml", headers=head)


@post("/documents/{id_:int}/sign", include_in_schema=False, opt={"right": Right.WORK}, status_code=200)
async def sign(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """Takes the file with the doctor's signature."""
    upload = (await request.form()).get("signature")
    signature = await upload.read(LARGEST + 1) if isinstance(upload, UploadFile) else b""
    try:
        if not 0 < len(signature) <= LARGEST:
            ru, en = "выберите файл подписи (.sig, .p7s)", "choose the file of a signature (.sig, .p7s)"
            raise Refused("MM-DOC-SIGNATURE", f"Подпись не принята: {ru}", en, reason=ru)
        await ports.run(SignDocument(id_, signature))
    except (Refused, Fatal) as trouble:
        return await _page(request, ports, trouble)
    return Redirect("/documents?said=document_signed", status_code=303)
