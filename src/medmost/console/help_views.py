from __future__ import annotations

from litestar import Response, get
from litestar.exceptions import NotFoundException
from litestar.params import FromPath

from medmost.auth.roles import BY_ITSELF, STATE
from medmost.console import manual
from medmost.web.guards import Asked, page_language
from medmost.web.rendering import screen


@get("/codes/{code:str}", include_in_schema=False, opt=STATE)
async def code_page(request: Asked, code: FromPath[str]) -> Response[str]:
    """What an MM- code means, and what to do step by step."""
    found = manual.explained(code, page_language(request))
    if found is None:
        raise NotFoundException
    return screen(request, "code.html", one=found)


def _manual(request: Asked, name: str, wanted: str = "") -> Response[str]:
    lang = page_language(request)
    text = manual.page(name, lang)
    if text is None:
        raise NotFoundException
    titles = manual.titles(lang)
    return screen(
        request, "help.html", text=text, titles=titles, here=name, title=dict(titles)[name], wanted=wanted,
        found=manual.search(wanted, lang) if wanted else [],
    )  # fmt: skip


@get("/help", include_in_schema=False, opt=STATE)
async def help_index(request: Asked) -> Response[str]:
    """The documentation of this very version, or where it speaks of what somebody looks for."""
    wanted = request.query_params.get("q", "").strip()[:200]
    return _manual(request, "index", wanted) if wanted else _manual(request, "index")


@get("/help/{name:str}", include_in_schema=False, opt=STATE)
async def help_page(request: Asked, name: FromPath[str]) -> Response[str]:
    return _manual(request, name)


@get("/help/files/{path:path}", include_in_schema=False, opt=BY_ITSELF)
async def help_file(path: FromPath[str]) -> Response[bytes]:
    """A picture or an example that a page of the documentation shows."""
    found = manual.file(path.removeprefix("/"))
    if found is None:
        raise NotFoundException
    content, media_type = found
    return Response(content, media_type=media_type)
