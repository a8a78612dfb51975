"""The citizen's pages under `/link`. Their session is separate and grants no access to the console.

URLs contain no personal data, because a policy is identified by its index on the page. Forms include a CSRF
token.
"""

from __future__ import annotations

import hmac
from typing import Any, Final
from urllib.parse import quote

from litestar import Request, Response, Router, get, post
from litestar.datastructures import Cookie
from litestar.params import FromQuery
from litestar.response import Redirect
from litestar.types import ControllerRouterHandler
from msgspec import structs

from medmost.auth.roles import Right
from medmost.domain.errors import MedmostError, Refused, Transient
from medmost.domain.values.moscow_time import moscow_time
from medmost.features.citizen import presenters
from medmost.features.citizen.choices import TEMPLATE_LABELS
from medmost.features.citizen.presenters import choices_of, history_view, paper_of
from medmost.features.citizen.schemas import MAX_TEXT_LENGTH
from medmost.features.citizen.service import CitizenService
from medmost.features.citizen.sessions import LIFETIME_SECONDS, CitizenSession
from medmost.features.links.consent_terms import consequences_of
from medmost.features.links.create import rejection
from medmost.i18n.labels import CitizenLabel
from medmost.i18n.names import Lang
from medmost.store.channels.citizen_reports import Topic
from medmost.translation import gettext as _
from medmost.web.filters import MAX_DIGITS
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import gettext_functions, page

CitizenRequest = Request[Any, Any, Any]
_PLAIN, _SECURE = "medmost_link", "__Host-medmost_link"
_TRY_LATER: Final = CitizenLabel(
    "Gosuslugi or EMIAS could not be reached just now. Nothing was linked or changed; try "
    "again in a few minutes."
)
_STATUS: Final = {
    "MM-LINK-CLOSED": 404,
    "MM-LINK-CROWDED": 429,
    "MM-LINK-ATTEMPTS": 429,
    "MM-LINK-SESSION": 400,
    "MM-LINK-FORM": 400,
    "MM-LINK-RECEIPT": 404,
    "MM-REPORT-LIMIT": 429,
    "MM-REPORT-RECORD": 404,
    "MM-REPORT-TEXT": 400,
    "MM-REPORT-UPGRADE": 503,
}
"""HTTP statuses by error code. Any other rejection is a 403."""


@get("/link", include_in_schema=False)
async def home(request: CitizenRequest, ports: Ports) -> Response[Any]:
    """Show the citizen's policies, or the introduction and login link to an anonymous user."""
    linking = _open(ports)
    visit = linking.find_session(_cookie(request, linking))
    if visit is None:
        requested = request.query_params.get("return", "")
        back = linking.allowed_return(requested)
        login = "/link/login?" + "&".join(
            [f"lang={_lang(request, None)}"] + ([f"return={quote(back, safe='')}"] if back else [])
        )
        return _page(request, ports, None, "start.html", back=back, login=login)
    lang = _lang(request, visit)
    return _page(
        request,
        ports,
        visit,
        "home.html",
        choices=choices_of(await linking.choices(visit), lang, linking.terms),
        done=request.query_params.get("done", ""),
        consequences=consequences_of(linking.terms)[lang],
        receipts=[presenters.receipt_of(item, lang) for item in await linking.receipts(visit)],
        reports=presenters.reports_of(await linking.reports(visit), lang, ports.titles),
    )


@get("/link/login", include_in_schema=False)
async def login(request: CitizenRequest, ports: Ports) -> Response[Any]:
    """Set the session cookie and redirect to ЕСИА."""
    linking = _open(ports)
    back = linking.allowed_return(request.query_params.get("return", ""))
    cookie, address = await linking.start_login(back, _lang(request, None))
    return Redirect(address, status_code=303, cookies=[_session_cookie(linking, cookie)])


@get("/link/esia", include_in_schema=False)
async def esia(request: CitizenRequest, ports: Ports) -> Response[Any]:
    """Handle the ЕСИА callback and redirect, so that the authorization code does not remain in the URL."""
    linking = _open(ports)
    query = {
        name: request.query_params.get(name, "") for name in ("code", "state", "error", "error_description")
    }
    cookie = await linking.finish_login(_cookie(request, linking), query)
    return Redirect("/link", status_code=303, cookies=[_session_cookie(linking, cookie)])


@get("/link/consent", include_in_schema=False)
async def consent(request: CitizenRequest, ports: Ports, at: FromQuery[int]) -> Response[Any]:
    """Show the consent document."""
    linking, visit = _visit(request, ports)
    lang = _lang(request, visit)
    choice = await _choice(linking, visit, at, lang)
    comes = presenters.describe_sent_kinds(linking.terms, lang)
    return _page(
        request, ports, visit, "consent.html", choice=choice, document=linking.document(lang), comes=comes
    )


@post("/link/consent", include_in_schema=False, status_code=303)
async def agree(request: CitizenRequest, ports: Ports) -> Response[Any]:
    linking, visit = _visit(request, ports)
    form = await _form(request, visit)
    if form.get("agreed") != "yes":
        raise rejection(
            "MM-LINK-CONSENT", _("select the checkbox to confirm that you have read and accept the consent")
        )
    read: Lang = "en" if form.get("read") == "en" else "ru"
    await linking.accept_consent(visit, _at(form), form.get("sha256", ""), read)
    return Redirect("/link?done=linked", status_code=303)


@post("/link/withdraw", include_in_schema=False, status_code=303)
async def withdraw(request: CitizenRequest, ports: Ports) -> Response[Any]:
    linking, visit = _visit(request, ports)
    await linking.withdraw(visit, _at(await _form(request, visit)))
    return Redirect("/link?done=withdrawn", status_code=303)


@get("/link/policy", include_in_schema=False)
async def policy(request: CitizenRequest, ports: Ports, at: FromQuery[int]) -> Response[Any]:
    """Show the synchronized records and the reasons why some may be missing."""
    linking, visit = _visit(request, ports)
    lang = _lang(request, visit)
    story = history_view(await linking.policy_history(visit, at, lang), lang, ports.titles)
    choice, show_all = await _choice(linking, visit, at, lang), request.query_params.get("all") == "1"
    if show_all:
        copies = [copy for copy in await linking.copies(visit) if copy.choice.at == at]
        records = [presenters.record_of(item, lang, ports.titles) for copy in copies for item in copy.records]
        story = structs.replace(story, flowed=records, more=0)
    return _page(request, ports, visit, "policy.html", choice=choice, story=story)


@get("/link/report", include_in_schema=False)
async def report_form(
    request: CitizenRequest, ports: Ports, at: FromQuery[int], record: FromQuery[int], topic: FromQuery[str]
) -> Response[Any]:
    """Show the form for "This is not my record" or "Report an error"."""
    return await _report_page(request, ports, at, record, _topic(topic))


@post("/link/report", include_in_schema=False, status_code=303)
async def report(request: CitizenRequest, ports: Ports) -> Response[Any]:
    linking, visit = _visit(request, ports)
    form = await _form(request, visit)
    at, record, topic = _at(form), _number(form.get("record", ""), MAX_DIGITS), _topic(form.get("topic", ""))
    try:
        await linking.report(visit, at, record, topic, form.get("text", ""))
    except Refused as error:
        if error.code not in ("MM-REPORT-TEXT", "MM-REPORT-LIMIT", "MM-REPORT-UPGRADE"):
            raise
        return await _report_page(request, ports, at, record, topic, form.get("text", ""), error)
    return Redirect(f"/link?done={topic}", status_code=303)


async def _report_page(
    request: CitizenRequest,
    ports: ConsolePorts,
    at: int,
    pair: int,
    topic: Topic,
    text: str = "",
    error: Refused | None = None,
) -> Response[Any]:
    """Render the report form. After an error, it still contains the citizen's text."""
    linking, visit = _visit(request, ports)
    lang = _lang(request, visit)
    return _page(
        request,
        ports,
        visit,
        "report.html",
        status_code=_STATUS[error.code] if error else 200,
        choice=await _choice(linking, visit, at, lang),
        record=presenters.record_of(await linking.reportable(visit, at, pair, topic), lang, ports.titles),
        topic=topic.value,
        text=text,
        max_length=MAX_TEXT_LENGTH,
        problem="" if error is None else error.ru if lang == "ru" else error.en,
    )


@get("/link/receipt", include_in_schema=False)
async def receipt(request: CitizenRequest, ports: Ports, number: FromQuery[int]) -> Response[Any]:
    """Show a printable withdrawal receipt, followed by the consent that was withdrawn."""
    linking, visit = _visit(request, ports)
    found = next((item for item in await linking.receipts(visit) if item.link.id == number), None)
    if found is None:
        raise rejection("MM-LINK-RECEIPT", _("there is no such receipt"))
    view, text = presenters.receipt_of(found, _lang(request, visit)), await linking.consent_text(found.link)
    return _page(request, ports, visit, "receipt.html", receipt=view, text=text)


@get("/link/copy", include_in_schema=False)
async def readable_copy(request: CitizenRequest, ports: Ports) -> Response[Any]:
    """Show a printable copy of the citizen's data."""
    linking, visit = _visit(request, ports)
    lang, copies = _lang(request, visit), await linking.copies(visit)
    return _page(
        request,
        ports,
        visit,
        "copy.html",
        made_at=moscow_time(linking.now(), lang),
        operator=linking.terms.legal.operator,
        copies=[presenters.copy_of(copy, lang, linking.mappings, ports.titles) for copy in copies],
        receipts=[presenters.receipt_of(item, lang) for item in await linking.receipts(visit)],
        reports=presenters.reports_of(await linking.reports(visit), lang, ports.titles),
    )


@get("/link/paper", include_in_schema=False)
async def paper(request: CitizenRequest, ports: Ports, at: FromQuery[int]) -> Response[Any]:
    """Show a printable copy of the accepted consent."""
    linking, visit = _visit(request, ports)
    choice, link, text = await linking.consent_record(visit, at)
    view = paper_of(choice.holder, choice.number, link, _lang(request, visit))
    return _page(request, ports, visit, "paper.html", paper=view, text=text)


@get("/link/export", include_in_schema=False)
async def export(request: CitizenRequest, ports: Ports) -> Response[Any]:
    """Download the citizen's data as JSON."""
    linking, visit = _visit(request, ports)
    name = {"content-disposition": 'attachment; filename="medmost.json"'}
    return Response(await linking.export(visit), media_type="application/json", headers=name)


@post("/link/leave", include_in_schema=False, status_code=200)
async def leave(request: CitizenRequest, ports: Ports) -> Response[Any]:
    linking, visit = _visit(request, ports)
    await _form(request, visit)
    esia_too = linking.logout(_cookie(request, linking))
    response = _page(request, ports, None, "left.html", esia_too=esia_too, back=visit.back)
    response.delete_cookie(_cookie_name(linking), path="/")
    return response


HANDLERS: Final[list[ControllerRouterHandler]] = [
    home,
    login,
    esia,
    consent,
    agree,
    withdraw,
    policy,
    paper,
    export,
    leave,
    report_form,
    report,
    receipt,
    readable_copy,
]


def router() -> Router:
    """Return the router for `/link`, which renders errors as citizen pages."""

    return Router(
        "/",
        route_handlers=HANDLERS,
        exception_handlers={MedmostError: _error_page},
        opt={"right": Right.OPEN, "form": True},
    )


def _error_page(request: CitizenRequest, error: MedmostError) -> Response[Any]:
    """Render a rejection or an outage as a page, without revealing which personal detail did not match."""
    ports: ConsolePorts = request.app.state.ports
    linking = ports.linking
    visit = linking.find_session(_cookie(request, linking)) if linking is not None else None
    lang = _lang(request, visit)
    known = isinstance(error, Refused | Transient)
    detail = (error.ru if lang == "ru" else error.en) if isinstance(error, Refused) else _TRY_LATER.text(lang)
    status = _STATUS.get(error.code, 403) if isinstance(error, Refused) else 503
    code = error.code if known else "MM-LINK-LATER"
    return _page(request, ports, visit, "message.html", status_code=status, detail=detail, code=code)


# Helpers
def _page(
    request: CitizenRequest,
    ports: ConsolePorts,
    visit: CitizenSession | None,
    template: str,
    *,
    status_code: int = 200,
    **values: Any,
) -> Response[str]:
    lang = _lang(request, visit)
    defaults = {
        "visit": visit,
        "support": ports.support,
        **gettext_functions(CitizenLabel.domain, lang),
        **TEMPLATE_LABELS,
        "paragraphs": presenters.paragraphs,
        "back": visit.back if visit else None,
    }
    return page(f"citizen/{template}", lang, status_code=status_code, **(defaults | values))


def _open(ports: ConsolePorts) -> CitizenService:
    if ports.linking is None:
        raise rejection("MM-LINK-CLOSED", _("linking is not open here"))
    return ports.linking


def _visit(request: CitizenRequest, ports: ConsolePorts) -> tuple[CitizenService, CitizenSession]:
    linking = _open(ports)
    visit = linking.find_session(_cookie(request, linking))
    if visit is None:
        raise rejection("MM-LINK-SESSION", _("the login has expired: log in again"))
    return linking, visit


async def _form(request: CitizenRequest, visit: CitizenSession) -> dict[str, str]:
    """Return the form fields after verifying the CSRF token."""
    form = {name: value for name, value in (await request.form()).items() if isinstance(value, str)}
    if not hmac.compare_digest(form.get("mark", "").encode(), visit.mark.encode()):
        raise _invalid_form()
    return form


async def _choice(
    linking: CitizenService, visit: CitizenSession, at: int, lang: Lang
) -> presenters.ChoiceView:
    for choice in choices_of(await linking.choices(visit), lang, linking.terms):
        if choice.at == at:
            return choice
    raise _invalid_form()


def _at(form: dict[str, str]) -> int:
    return _number(form.get("at", ""), 3)


def _number(text: str, max_digits: int) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= max_digits):
        raise _invalid_form()
    return int(text)


def _topic(text: str) -> Topic:
    if text not in tuple(Topic):
        raise _invalid_form()
    return Topic(text)


def _invalid_form() -> Refused:
    return rejection("MM-LINK-FORM", _("reload the page and try again"))


def _lang(request: CitizenRequest, visit: CitizenSession | None) -> Lang:
    requested = request.query_params.get("lang")
    if visit is not None and requested in ("ru", "en"):
        visit.lang = requested
    return "en" if (requested or (visit.lang if visit is not None else "ru")) == "en" else "ru"


def _cookie_name(linking: CitizenService) -> str:
    return _SECURE if linking.secure else _PLAIN


def _cookie(request: CitizenRequest, linking: CitizenService) -> str | None:
    return request.cookies.get(_cookie_name(linking))


def _session_cookie(linking: CitizenService, value: str) -> Cookie:
    """Build the session cookie. It has the `__Host-` prefix only over HTTPS, as browsers require."""
    return Cookie(
        _cookie_name(linking),
        path="/",
        value=value,
        max_age=int(LIFETIME_SECONDS),
        secure=linking.secure,
        httponly=True,
        samesite="lax",
    )
