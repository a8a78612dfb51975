"""The console page where a link officer erases a patient's data and obtains the certificate."""

from litestar import Response, get, post
from litestar.params import FromPath, FromQuery

from medmost.auth.roles import LINKS
from medmost.domain.errors import MedmostError
from medmost.features.administration.erasure.schemas import ErasePerson, ListErasures, ShowErasureCertificate
from medmost.features.administration.erasure.service import AlreadyErased
from medmost.features.administration.erasure.warnings import BOOKING_ENDS, wrong_copies_warning
from medmost.operations.base import Short
from medmost.operations.effects import Unconfirmed
from medmost.web.forms import abandoned_for
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen, render_unconfirmed


@get("/links/erase", include_in_schema=False, opt=LINKS)
async def erasure(request: WebRequest, ports: Ports, before: FromQuery[Short] = "") -> Response[str]:
    return await _form(request, ports, {}, before=before)


async def _form(
    request: WebRequest,
    ports: ConsolePorts,
    entered: dict[str, str],
    error: MedmostError | None = None,
    before: str = "",
) -> Response[str]:
    earlier = await ports.run(ListErasures(before))
    return render_screen(
        request, "erasure.html", error=error, entered=entered, earlier=earlier, booking_ends=BOOKING_ENDS
    )


@post("/links/erase", include_in_schema=False, opt=LINKS | {"sensitive": True}, status_code=200)
async def erase(request: WebRequest, ports: Ports) -> Response[str]:
    """Name the patient and ask, then erase the stored data and display the certificate."""
    form = await request.form()
    entered = {name: str(form.get(name, "")).strip() for name in ("policy_number", "reason")}
    result = None
    try:
        result = await ports.run(ErasePerson(entered["policy_number"], reason=entered["reason"]))
        number = result.id
    except AlreadyErased as repeated:
        number = repeated.certificate
    except Unconfirmed as refusal:
        if abandoned_for(request):
            return await _form(request, ports, entered)
        return render_unconfirmed(request, refusal)
    except MedmostError as error:
        return await _form(request, ports, entered, error)
    return render_screen(
        request,
        "erased.html",
        erasure=result,
        number=number,
        copies_warning=wrong_copies_warning(result.wrong_copies) if result and result.wrong_copies else None,
        certificate=await ports.run(ShowErasureCertificate(number)),
    )


@get("/links/acts/{name:str}", include_in_schema=False, opt=LINKS)
async def download_certificate(ports: Ports, name: FromPath[str]) -> Response[str]:
    """Return the certificate as a file to print and sign."""
    headers = {"Content-Disposition": f'attachment; filename="act-{name}.txt"', "Cache-Control": "no-store"}
    return Response(await ports.run(ShowErasureCertificate(name)), media_type="text/plain", headers=headers)
