"""Pages from templates: escaped, strict about missing names, in one of two languages."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from functools import cache, partial
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final

import jinja2
from litestar import MediaType, Response

from medmost.domain.errors import MedmostError
from medmost.domain.kinds import Kind
from medmost.i18n.field_errors import unfit_reason, unfit_value, would_fit
from medmost.i18n.formatting import (
    at,
    brake_in_words,
    by_page,
    decider,
    found_in,
    lasting,
    look_alike,
    pause_note,
    step_name,  # fmt: skip
)
from medmost.i18n.journal_entries import act_name, sentence
from medmost.i18n.names import Lang, Titles, duration, kind_name, system_name
from medmost.i18n.texts import TEXTS, stage_name
from medmost.web.filters import kept_filters, list_address
from medmost.web.guards import Asked, page_language, signed_in
from medmost.web.menu import may_open, menu
from medmost.web.responses import status_of

STATIC: Final = Path(__file__).parent / "static"


@cache
def asset(name: str) -> str:
    """The address of a static file; it changes with the file, so that browsers may keep it."""
    return f"/static/{name}?v={hashlib.sha256((STATIC / name).read_bytes()).hexdigest()[:12]}"


def template_directories() -> list[Path]:
    """Return the directory of shared layouts and macros, followed by each feature's templates."""
    web = Path(__file__).parent
    return [web / "templates", *sorted(web.parent.glob("features/*/templates"))]


@cache
def _templates(titles: tuple[tuple[str, tuple[str, str]], ...] = ()) -> jinja2.Environment:
    """`titles`: how kinds that a deployment adds are called."""
    found = jinja2.Environment(
        loader=jinja2.FileSystemLoader(template_directories()),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,  # a page includes others dozens of times: each would be looked at on the disk
    )
    shown = (
        asset,
        may_open,
        brake_in_words,
        look_alike,
        found_in,
        decider,
        act_name,
        sentence,
        lasting,
        duration,
        system_name,
        at,
        stage_name,
        pause_note,
        step_name,
        by_page,
        list_address,
        kept_filters,
        unfit_reason,
        unfit_value,
        would_fit,
    )
    found.globals.update({one.__name__: one for one in shown})
    found.globals["kind_name"] = partial(kind_name, titles=dict(titles))
    return found


def field_name(kinds: Mapping[str, Kind], lang: Lang, kind: str, field: str) -> str:
    """A field by its title; where the kind is not known, by that of any kind that has such a field."""
    known = [kinds[kind]] if kind in kinds else list(kinds.values())
    return next((title for one in known if (title := one.title_of(field, lang)) != field), field)


def rendered(template: str, lang: Lang, kind_titles: Titles = MappingProxyType({}), **values: Any) -> str:
    """A template sees its values, `lang`, `t` (the texts) and `me`, which is None for a stranger."""
    return (
        _templates(tuple(kind_titles.items()))
        .get_template(template)
        .render(
            lang=lang,
            t=TEXTS[lang],
            kind_titles=kind_titles,
            **({"me": None, "has_passkeys": False} | values),
        )
    )


def page(template: str, lang: Lang, *, status_code: int = 200, **values: Any) -> Response[str]:
    return Response(rendered(template, lang, **values), media_type=MediaType.HTML, status_code=status_code)


def screen(
    request: Asked,
    template: str,
    *,
    trouble: MedmostError | str | None = None,
    status_code: int = 200,
    **values: Any,
) -> Response[str]:
    """A page of the console for whoever is signed in: with the menu of what he may open.

    `trouble`: why an act was refused; the page says so, and answers with its status. Else it says what was
    done, where an address ends with `?said=…`.
    """
    if isinstance(trouble, MedmostError):
        status_code = status_of(trouble)
    lang, me = page_language(request), signed_in(request)
    shown = menu(me, request.url.path, TEXTS[lang]) if me else []
    named = request.app.state.get("titles", {})
    kinds: Mapping[str, Kind] = request.app.state.get("kinds", {})
    values |= {
        "trouble": trouble,
        "said": "" if trouble else request.query_params.get("said", ""),
        "openid": request.app.state.get("openid", False),
        "has_passkeys": request.app.state.get("has_passkeys", False),
        "field_name": partial(field_name, kinds, lang),
    }
    return page(template, lang, status_code=status_code, me=me, menu=shown, kind_titles=named, **values)
