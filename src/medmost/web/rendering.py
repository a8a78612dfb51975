"""HTML rendering in Russian or English. Templates use autoescaping and fail on undefined variables."""

import hashlib
from collections.abc import Callable, Mapping
from functools import cache, partial
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final

import jinja2
from jinja2.runtime import Context
from litestar import MediaType, Response
from litestar.response import Redirect

from medmost.domain.errors import MedmostError
from medmost.domain.kinds import Kind
from medmost.domain.values.pair_ids import format_pair_id
from medmost.i18n import choices
from medmost.i18n.choices import HOLD_LABELS
from medmost.i18n.effects import effect_warnings
from medmost.i18n.field_errors import describe_valid_values, invalid_reason, invalid_value
from medmost.i18n.formatting import (
    advice_for_console,
    at,
    decider,
    delivery_reason,
    describe_safety_stop,
    format_key,
    format_number,
    format_value,
    pause_note,
    short_duration,
    step_name,
    subtle_differences,
    translate_value_class,
)
from medmost.i18n.journal_entries import action_name, actor_name, format_entry
from medmost.i18n.labels import Choices, Label, translate_label
from medmost.i18n.names import Lang, Titles, duration, kind_name, system_name
from medmost.operations.conditions import Conditions
from medmost.operations.effects import ASK, Effect, Unconfirmed
from medmost.translation import Domain, Message
from medmost.web.banners import banners
from medmost.web.confirmations import describe_confirmation
from medmost.web.filters import filter_query, list_address, task_address
from medmost.web.forms import abandoned_for, originating_page, submitted_fields, typed_value
from medmost.web.guards import WebRequest, optional_user, page_language
from medmost.web.menu import may_open, menu, split_menu
from medmost.web.responses import status_of

STATIC: Final = Path(__file__).parent / "static"
LANGUAGE_NAMES: Final = {"ru": "Русский", "en": "English"}
"""The native name of each language, which is never translated."""
_SHARED_LABELS: Final = {
    "pair_state_labels": choices.PAIR_STATE_LABELS,
    "conflict_state_labels": choices.CONFLICT_STATE_LABELS,
    "hold_labels": HOLD_LABELS,
    "presence_labels": choices.PRESENCE_LABELS,
    "operation_labels": choices.OPERATION_LABELS,
    "edit_labels": choices.EDIT_LABELS,
    "chosen_side_labels": choices.CHOSEN_SIDE_LABELS,
    "resolution_labels": choices.RESOLUTION_LABELS,
    "verdict_labels": choices.VERDICT_LABELS,
    "insurance_labels": choices.INSURANCE_LABELS,
    "role_labels": choices.ROLE_LABELS,
    "event_labels": choices.EVENT_LABELS,
    "finding_labels": choices.FINDING_LABELS,
    "advice_labels": choices.ADVICE_LABELS,
    "lookalike_labels": choices.LOOKALIKE_LABELS,
}
"""The labels that every template can use. A view passes the labels of its own feature."""


@cache
def asset(name: str) -> str:
    """Return the URL of a static file. It contains a content hash, so browsers can cache the file."""
    return f"/static/{name}?v={hashlib.sha256((STATIC / name).read_bytes()).hexdigest()[:12]}"


def template_directories() -> list[Path]:
    """Return the directory of shared layouts and macros, followed by each feature's templates."""
    web = Path(__file__).parent
    return [web / "templates", *sorted(web.parent.glob("features/*/*/templates"))]


@jinja2.pass_context
def _local_time(context: Context, moment: float | str | None) -> str:
    """Format a time in the language of the page that is being rendered."""
    return at(moment, context["lang"])


@cache
def _environment(titles: tuple[tuple[str, Message], ...] = ()) -> jinja2.Environment:
    """Create the Jinja environment. `titles` contains the titles of the kinds that a deployment adds."""
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader(template_directories()),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,  # reloading would check the disk for each of a page's dozens of includes
    )
    helpers = (
        asset,
        may_open,
        describe_safety_stop,
        subtle_differences,
        translate_value_class,
        decider,
        delivery_reason,
        action_name,
        actor_name,
        format_entry,
        short_duration,
        duration,
        system_name,
        format_key,
        format_number,
        format_pair_id,
        format_value,
        choices.stage_name,
        pause_note,
        step_name,
        advice_for_console,
        list_address,
        filter_query,
        task_address,
        invalid_reason,
        invalid_value,
        describe_valid_values,
    )
    environment.globals.update({helper.__name__: helper for helper in helpers})
    environment.globals["at"] = _local_time
    environment.globals["kind_name"] = partial(kind_name, titles=dict(titles))
    environment.globals["effect_warnings"] = partial(effect_warnings, titles=dict(titles))
    environment.globals["describe_confirmation"] = partial(describe_confirmation, titles=dict(titles))
    environment.globals["ASK"] = ASK
    environment.globals["UNCHECKED"] = Effect()  # for the form of an action that is never refused as outdated
    return environment


def field_name(kinds: Mapping[str, Kind], lang: Lang, kind: str, field: str) -> str:
    """Return a field's title. If the kind is unknown, use the title from any kind that has this field."""
    candidates = [kinds[kind]] if kind in kinds else list(kinds.values())
    return next(
        (title for candidate in candidates if (title := candidate.title_of(field, lang)) != field), field
    )


def gettext_functions(domain: Domain, lang: Lang) -> dict[str, Callable[..., str]]:
    """Return the template functions `_` and `pgettext` for one catalog.

    They return plain strings, so a template escapes both the translation and the values inserted into it.
    """
    return {
        "_": partial(translate_label, domain, lang),
        "pgettext": lambda context, message: translate_label(domain, lang, message, context),
    }


def render_template(
    template: str, lang: Lang, kind_titles: Titles = MappingProxyType({}), **values: Any
) -> str:
    """Render a template to a string.

    The context contains `values`, `lang`, the gettext functions and the current user `me`, which is None for
    an anonymous user. A `Choices` value becomes a mapping from code to label in the page's language.
    """
    context = {
        "lang": lang,
        "other_language_name": LANGUAGE_NAMES["ru" if lang == "en" else "en"],
        "kind_titles": kind_titles,
        "me": None,
        "has_passkeys": False,
        "banners": [],
        "typed_value": lambda *__: "",
        **gettext_functions(Label.domain, lang),
        **_SHARED_LABELS,
        **values,
    }
    localized = {
        name: value[lang] if isinstance(value, Choices) else value for name, value in context.items()
    }
    return _environment(tuple(kind_titles.items())).get_template(template).render(localized)


def page(template: str, lang: Lang, *, status_code: int = 200, **values: Any) -> Response[str]:
    """Render a template as an HTML response."""
    return Response(
        render_template(template, lang, **values), media_type=MediaType.HTML, status_code=status_code
    )


def render_screen(
    request: WebRequest,
    template: str,
    *,
    error: MedmostError | str | None = None,
    status_code: int = 200,
    **values: Any,
) -> Response[str]:
    """Render a console page for the current user, with a menu of the pages that the user may open.

    `error` is the reason why an action was rejected. The page displays it, and an exception also determines
    the response status. If there is no error, the page displays the confirmation that the `said` query
    parameter selects.
    """
    if isinstance(error, Unconfirmed) and abandoned_for(request):
        error = None
    if isinstance(error, Unconfirmed) and error.code == "MM-ACTION-CONFIRM":
        return render_unconfirmed(request, error)
    if isinstance(error, MedmostError):
        status_code = status_of(error)
    lang = page_language(request)
    user = optional_user(request)
    conditions = request.app.state.get("conditions", Conditions())
    own_pages, collapsed = (
        split_menu(user, menu(user, request.url.path, lang, conditions.unused_pages)) if user else ([], [])
    )
    kind_titles = request.app.state.get("titles", {})
    kinds: Mapping[str, Kind] = request.app.state.get("kinds", {})
    values |= {
        "banners": banners(conditions, user, lang, kind_titles) if user else [],
        "collapsed_menu": collapsed,
        "error": error,
        "confirmation": "" if error else request.query_params.get("said", ""),
        "openid": request.app.state.get("openid", False),
        "has_passkeys": request.app.state.get("has_passkeys", False),
        "field_name": partial(field_name, kinds, lang),
        "typed_value": partial(typed_value, request),
    }
    return page(
        template, lang, status_code=status_code, me=user, menu=own_pages, kind_titles=kind_titles, **values
    )


def render_unconfirmed(request: WebRequest, refusal: Unconfirmed) -> Response[str]:
    """Render an action's current effect, with a form that submits the user's input again."""
    if form_page := abandoned_for(request):  # its handler cannot display the form
        return Redirect(form_page, status_code=303)
    return render_screen(
        request,
        "unconfirmed.html",
        error=None if refusal.code == "MM-ACTION-CONFIRM" else refusal,
        effect=refusal.effect,
        action=request.url.path + (f"?{request.url.query}" if request.url.query else ""),
        submitted=submitted_fields(request),
        back_url=originating_page(request),
    )
