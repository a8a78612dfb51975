"""The console page where a link officer erases a patient's data and obtains the certificate."""

from __future__ import annotations

from litestar import Response, get, post
from litestar.params import FromPath

from medmost.auth.roles import LINKS
from medmost.domain.errors import MedmostError
from medmost.features.administration.erasure.schemas import ErasePerson, ShowErasureCertificate
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.rendering import render_screen


@get("/links/erase", include_in_schema=False, opt=LINKS)
async def erasure(request: WebRequest) -> Response[str]:
    return render_screen(request, "erasure.html", entered={}, erasure=None)


@post("/links/erase", include_in_schema=False, opt=LINKS | {"sensitive": True}, status_code=200)
async def erase(request: WebRequest, ports: Ports) -> Response[str]:
    """Erase the patient's stored data and display the certificate."""
    form = await request.form()
    entered = {name: str(form.get(name, "")).strip() for name in ("policy_number", "reason")}
    operation = ErasePerson(entered["policy_number"], reason=entered["reason"])
    try:
        result = await ports.run(operation)
    except MedmostError as error:
        return render_screen(request, "erasure.html", error=error, entered=entered, erasure=None)
    certificate = await ports.run(ShowErasureCertificate(result.id))
    return render_screen(request, "erasure.html", entered={}, erasure=result, certificate=certificate)


@get("/links/acts/{name:str}", include_in_schema=False, opt=LINKS)
async def download_certificate(ports: Ports, name: FromPath[str]) -> Response[str]:
    """Return the certificate as a file to print and sign."""
    headers = {"Content-Disposition": f'attachment; filename="act-{name}.txt"', "Cache-Control": "no-store"}
    return Response(await ports.run(ShowErasureCertificate(name)), media_type="text/plain", headers=headers)
