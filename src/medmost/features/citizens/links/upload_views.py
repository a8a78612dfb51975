"""The console page on which a link officer previews and imports a list of consents."""

from litestar import Response, get, post
from litestar.datastructures import UploadFile
from litestar.response import Redirect

from medmost.auth.roles import Right
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.citizens.links.schemas import DecideUpload, ShowUpload, UploadConsents
from medmost.translation import gettext as _
from medmost.web.filters import parse_filters
from medmost.web.guards import WebRequest
from medmost.web.params import Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen


async def _page(request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None) -> Response[str]:
    upload = await ports.run(ShowUpload(current_user(request).name, parse_filters(request).get("after")))
    decisions = [DecideUpload(upload.id, confirmed) for confirmed in (True, False)] if upload else []
    effects = await ports.effects(decisions) if decisions else []
    return render_screen(request, "upload.html", upload=upload, effects=effects, error=error)


@get("/links/upload", include_in_schema=False, opt={"right": Right.LINKS})
async def upload_page(request: WebRequest, ports: Ports) -> Response[str]:
    """Show the progress, the preview or the result of the user's upload."""
    return await _page(request, ports)


@post("/links/upload", include_in_schema=False, opt={"right": Right.LINKS}, status_code=200)
async def upload_list(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Start the dry run of a file. No link is changed."""
    file = (await request.form()).get("file")
    try:
        if not isinstance(file, UploadFile) or not file.filename:
            raise Fatal("MM-CLI-FILE", _("choose a file with the list of consents"))
        await ports.run(UploadConsents(file.filename[-200:], await file.read()))
    except Fatal as error:
        return await _page(request, ports, error)
    return Redirect("/links/upload", status_code=303)


@post("/links/upload/decide", include_in_schema=False, opt={"right": Right.LINKS}, status_code=200)
async def decide(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Import or discard the list that the page displayed."""
    form = await request.form()
    try:
        upload = await ports.run(DecideUpload(str(form.get("id", "")), form.get("act") == "import"))
    except Fatal as error:
        return await _page(request, ports, error)
    return Redirect("/links/upload" if upload else "/links", status_code=303)
