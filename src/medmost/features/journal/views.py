"""The console page on which auditors filter the journal by action, user and date, and verify it."""

from __future__ import annotations

from typing import Final

import msgspec
from litestar import Response, get, post

from medmost.auth.roles import Right
from medmost.domain.values.moscow_time import start_of_day
from medmost.features.journal.schemas import JournalPage, ListJournal, VerifyJournal
from medmost.web.filters import MAX_DIGITS
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports
from medmost.web.rendering import render_screen

JOURNAL: Final = {"right": Right.JOURNAL}
SUGGESTED_ACTIONS: Final = (
    "sign-in",
    "sign-in.refused",
    "conflict.resolve",
    "conflict.restore",
    "dead.retry",
    "dead.drop",
    "pair.release",
    "stage.set",
    "pause",
    "resume",
    "brake",
    "brakes.release",
    "brakes.let",
    "mapping.apply",
    "drift.end",
    "link.add",
    "link.confirm",
    "link.follow",
    "link.revoke",
    "user.add",
    "limits.set",
    "export",
)
"""The actions that the filter suggests."""


class Filter(msgspec.Struct, kw_only=True):
    """The raw values of the filter form. `since` and `until` are dates in Moscow time."""

    act: str = ""
    actor: str = ""
    way: str = ""
    since: str = ""
    until: str = ""
    people: str = ""


def _parse_filter(request: WebRequest) -> Filter:
    names = Filter.__struct_fields__
    return Filter(**{name: request.query_params.get(name, "").strip() for name in names})


def _build_request(form: Filter, before: str = "") -> ListJournal:
    """Convert the form values to a request. `before` is the Unix time at which the previous page ended."""
    before_valid = before.isascii() and before.replace(".", "", 1).isdigit() and len(before) < MAX_DIGITS
    return ListJournal(
        act=form.act,
        actor=form.actor,
        way=form.way,
        by_people=bool(form.people),
        since=start_of_day(form.since),
        before=float(before) if before_valid else start_of_day(form.until, later=1),
    )


def _render_page(
    request: WebRequest, page: JournalPage, form: Filter, broken: list[str] | None = None
) -> Response[str]:
    filters = {name: text for name, text in msgspec.to_builtins(form).items() if text}
    return render_screen(
        request,
        "journal.html",
        told=page,
        asked=form,
        filters=filters,
        query=msgspec.to_builtins(_build_request(form)),
        broken=broken,
        acts=SUGGESTED_ACTIONS,
    )


@get("/journal", include_in_schema=False, opt=JOURNAL)
async def journal(request: WebRequest, ports: Ports) -> Response[str]:
    form = _parse_filter(request)
    page = await ports.run(_build_request(form, request.query_params.get("before", "")))
    return _render_page(request, page, form)


@post("/journal/verify", include_in_schema=False, opt=JOURNAL, status_code=200)
async def verify(request: WebRequest, ports: Ports) -> Response[str]:
    """Verify the journal, and display the result above the newest entries."""
    verified, page = await ports.run(VerifyJournal()), await ports.run(ListJournal())
    faults = verified.broken if page_language(request) == "en" else verified.broken_ru
    return _render_page(request, page, Filter(), faults)
