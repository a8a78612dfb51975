"""The journal as an auditor reads it: by act, person and day, and whether its chain is whole."""

from __future__ import annotations

from typing import Final

import msgspec
from litestar import Response, get, post

from medmost.auth.roles import Right
from medmost.domain.values.moscow_time import start_of_day
from medmost.features.journal.schemas import JournalPage, ListJournal, VerifyJournal
from medmost.web.filters import PLACES
from medmost.web.guards import Asked, page_language
from medmost.web.params import Ports
from medmost.web.rendering import screen

JOURNAL: Final = {"right": Right.JOURNAL}
ACTS: Final = (
    "sign-in", "sign-in.refused", "conflict.resolve", "conflict.restore", "dead.retry", "dead.drop",
    "pair.release", "stage.set",
    "pause",
    "resume", "brake", "brakes.release", "brakes.let", "mapping.apply", "drift.end", "link.add",
    "link.follow",
    "link.revoke",
    "user.add", "limits.set", "export",
)  # fmt: skip
"""What people look for in the journal."""


class Filter(msgspec.Struct, kw_only=True):
    """What the page's form asks for, word for word: `since` and `until` are days in Moscow."""

    act: str = ""
    actor: str = ""
    way: str = ""
    since: str = ""
    until: str = ""
    people: str = ""


def _filter(request: Asked) -> Filter:
    names = Filter.__struct_fields__
    return Filter(**{name: request.query_params.get(name, "").strip() for name in names})


def _query(chosen: Filter, before: str = "") -> ListJournal:
    """Returns what the filter means. `before`: where the page before has ended, seconds since 1970."""
    known = before.isascii() and before.replace(".", "", 1).isdigit() and len(before) < PLACES
    return ListJournal(
        act=chosen.act, actor=chosen.actor, way=chosen.way, by_people=bool(chosen.people),
        since=start_of_day(chosen.since),
        before=float(before) if known else start_of_day(chosen.until, later=1),
    )  # fmt: skip


def _page(
    request: Asked, page: JournalPage, chosen: Filter, broken: list[str] | None = None
) -> Response[str]:
    filters = {name: text for name, text in msgspec.to_builtins(chosen).items() if text}
    return screen(
        request, "journal.html", told=page, asked=chosen, filters=filters,
        query=msgspec.to_builtins(_query(chosen)), broken=broken, acts=ACTS,
    )  # fmt: skip


@get("/journal", include_in_schema=False, opt=JOURNAL)
async def journal(request: Asked, ports: Ports) -> Response[str]:
    chosen = _filter(request)
    page = await ports.run(_query(chosen, request.query_params.get("before", "")))
    return _page(request, page, chosen)


@post("/journal/verify", include_in_schema=False, opt=JOURNAL, status_code=200)
async def verify(request: Asked, ports: Ports) -> Response[str]:
    """Checks the chain, and says so over the newest entries."""
    verified, page = await ports.run(VerifyJournal()), await ports.run(ListJournal())
    faults = verified.broken if page_language(request) == "en" else verified.broken_ru
    return _page(request, page, Filter(), faults)
