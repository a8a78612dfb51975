"""Going live on the screen: the clerk's daily list, what to put right, gates and stages of kinds."""

from __future__ import annotations

from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect
from msgspec import UNSET, to_builtins

from medmost.auth.roles import JUDGE, RECORDS, Right
from medmost.domain.double_entry import RECORD
from medmost.domain.errors import MedmostError
from medmost.features.common.views import assignments_of, kinds_of, record_names
from medmost.features.double_entry.schemas import Entry, JudgeEntries, ListCorrections, ListEntries, ShowEntry
from medmost.features.pairs.schemas import Clinic, ListClinics
from medmost.i18n.formatting import compared, in_words
from medmost.i18n.names import Lang
from medmost.i18n.texts import TEXTS
from medmost.web.filters import list_query
from medmost.web.guards import Asked, page_language
from medmost.web.params import A_PAGE, Id, Ports, asker, by_row
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

A_LIST: Final = 20


"""Comparisons on one page: each is shown with its values."""


DAYS: Final = 30


def entries_query(request: Asked) -> dict[str, Any]:
    """`kind`, `verdict`, `after`, `organization` of a list; a clerk sees the own organization only."""
    query = list_query(request)
    query.pop("state", None)
    query |= {name: request.query_params.get(name, "") for name in ("verdict", "organization")}
    return query | ({"organization": own} if (own := asker(request).organization) else {})


@get("/entries", include_in_schema=False, opt=RECORDS)
async def entries(request: Asked, ports: Ports) -> Response[str]:
    """What a clerk works through each day: who was wrong, record by record."""
    query = entries_query(request)
    page = await ports.run(ListEntries(**query, limit=A_LIST))
    rows = [await _entry(request, ports, row.id) for row in page.rows]
    return screen(
        request, "entries.html", told=page, rows=rows, asked=query, kinds=await kinds_of(ports),
        names=await record_names(request, ports, [row.pair for row in page.rows]),
        hands=await assignments_of(ports), clinics=await _clinics(request, ports),
    )  # fmt: skip


async def _clinics(request: Asked, ports: ConsolePorts) -> list[Clinic]:
    """Returns the clinics that the list can be narrowed by; none to who sees one only."""
    return [] if asker(request).organization else await ports.run(ListClinics())


async def _entry(request: Asked, ports: ConsolePorts, id_: int) -> dict[str, Any]:
    me = asker(request)
    entry = await ports.run(ShowEntry(id_, me.may(Right.JUDGE), me.organization))
    return {**to_builtins(entry), "pieces": _beside(entry, page_language(request))}


def _beside(entry: Entry, lang: Lang) -> list[tuple[str, Any, Any]]:
    """Field, what medmost would have written, what a person entered; characters that differ are marked."""
    would, entered, codes = entry.would_write or {}, entry.entered or {}, entry.codes
    if entry.fields == [RECORD]:
        there, missing = [(TEXTS[lang]["entry_there"], False)], [(TEXTS[lang]["entry_missing"], False)]
        gone = entry.operation == "delete"
        return [(entry.titles[RECORD][lang], missing if gone else there, there if gone else missing)]
    rows = []
    for name in entry.fields or would:  # a planned write of the shadow stage is looked at as a whole
        ours, theirs = (in_words(values.get(name), codes.get(name, {}), lang) for values in (would, entered))
        pieces = (compared(ours, theirs), compared(theirs, ours)) if entered else ([(ours, False)], [])
        rows.append((entry.titles.get(name, {}).get(lang, name), *pieces))
    return rows


@post("/entries/{id_:int}", include_in_schema=False, opt=JUDGE, status_code=200)
async def judge(request: Asked, ports: Ports, id_: Id) -> Response[str] | Redirect:
    """A clerk's answer; the row shows it at once, and it can be given anew."""
    form, me, trouble = await request.form(), asker(request), None
    verdict, reason = str(form.get("verdict", "")), str(form.get("reason", ""))
    try:
        await ports.run(JudgeEntries([id_], verdict, reason, me.organization))
    except MedmostError as error:
        if not by_row(request):
            raise
        trouble = error
    if not by_row(request):
        return Redirect("/entries", status_code=303)
    row = await _entry(request, ports, id_)
    return screen(
        request, "entry.html", row=row, trouble=trouble, hands=await assignments_of(ports),
        names=await record_names(request, ports, [row["pair"]]),
    )  # fmt: skip


@get("/entries/corrections", include_in_schema=False, opt=RECORDS)
async def corrections(request: Asked, ports: Ports) -> Response[str]:
    """What people entered wrongly, and where it has to be put right."""
    query = entries_query(request)
    wish = ListCorrections(query.get("kind"), query["organization"], after=query.get("after"), limit=A_PAGE)
    found = await ports.run(wish)
    return screen(
        request, "corrections.html", rows=found.rows, asked=query, kinds=await kinds_of(ports),
        more=None if found.more is UNSET else found.more, clinics=await _clinics(request, ports),
        names=await record_names(request, ports, [row.pair for row in found.rows]),
    )  # fmt: skip
