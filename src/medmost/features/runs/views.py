"""Audits and migrations on the screen: what runs, how far it is, what it came to, and the trend."""

from __future__ import annotations

from typing import Final

from litestar import Response, get, post
from litestar.exceptions import NotFoundException
from litestar.params import FromPath
from litestar.response import Redirect

from medmost.auth.roles import BY_ITSELF, REPORTS, SETTINGS, STATE, VALUES, Right
from medmost.features.common.views import kinds_of
from medmost.features.runs.audit.report import in_words as describe_repair
from medmost.features.runs.schemas import AskRun, ListRuns, MakeReport, ShowFindingValues, ShowRun, SignRun
from medmost.i18n.formatting import compared, in_words
from medmost.web.csv_export import XLSX
from medmost.web.guards import Asked, page_language
from medmost.web.params import Id, Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import screen

WHAT: Final = ("audit", "plan", "migration")
LISTED: Final = 30
FINDINGS: Final = 200
"""Differences named on a page; the report has them all."""
WORKING: Final = ("asked", "running")


async def _page(request: Asked, ports: ConsolePorts) -> Response[str]:
    found = {what: await ports.run(ListRuns(what, limit=LISTED)) for what in WHAT}
    working = any(one.state in WORKING for rows in found.values() for one in rows)
    done = [one for one in reversed(found["audit"]) if one.state == "done" and one.summary]
    return screen(request, "runs.html", found=found, working=working, trend=done, kinds=await kinds_of(ports))


@get("/runs", include_in_schema=False, opt=STATE)
async def runs(request: Asked, ports: Ports) -> Response[str]:
    return await _page(request, ports)


@get("/runs/now", include_in_schema=False, opt=BY_ITSELF)
async def runs_now(request: Asked, ports: Ports) -> Response[str]:
    """The same page, asked for by itself while something runs."""
    return await _page(request, ports)


@post("/runs", include_in_schema=False, opt={"right": Right.WORK}, status_code=303)
async def ask(request: Asked, ports: Ports) -> Redirect:
    """Has an audit run, or a migration planned; it begins within seconds."""
    what = "plan" if (await request.form()).get("what") == "plan" else "audit"
    return await _asked(request, ports, what)


@post("/runs/migration", include_in_schema=False, opt=SETTINGS, status_code=303)
async def migrate(request: Asked, ports: Ports) -> Redirect:
    """Has the systems migrated, as the stages allow."""
    return await _asked(request, ports, "migration")


async def _asked(request: Asked, ports: ConsolePorts, what: str) -> Redirect:
    kind = str((await request.form()).get("kind", "")) or None
    await ports.run(AskRun(what=what, kind=kind))
    return Redirect("/runs?said=run_asked", status_code=303)


@post("/runs/{what:str}/{id_:int}/sign", include_in_schema=False, opt={"right": Right.SIGN}, status_code=303)
async def sign(ports: Ports, what: FromPath[str], id_: Id) -> Redirect:
    """Records who accepted the report of a run."""
    await ports.run(SignRun(what, id_))
    return Redirect(f"/runs/{what}/{id_}?said=signed", status_code=303)


@post(
    "/runs/{what:str}/{id_:int}/report",
    include_in_schema=False,
    opt=REPORTS,
    status_code=200,
)
async def report(request: Asked, ports: Ports, what: FromPath[str], id_: Id) -> Response[bytes]:
    """The report as a file to keep, print or send on."""
    as_page = (await request.form()).get("format") != "xlsx"
    wish = MakeReport(what=what, id=id_, format="html" if as_page else "xlsx", lang=page_language(request))
    file = await ports.run(wish)
    head = {"content-disposition": f'attachment; filename="{file.name}"'}
    return Response(file.content, media_type="text/html; charset=utf-8" if as_page else XLSX, headers=head)


@get("/runs/{what:str}/{id_:int}/findings/{number:int}", include_in_schema=False, opt=VALUES)
async def finding(request: Asked, ports: Ports, what: FromPath[str], id_: Id, number: Id) -> Response[str]:
    """Both values of one difference, read afresh."""
    lang, rows = page_language(request), []
    for row in await ports.run(ShowFindingValues(what, id_, number)):
        here, there = (in_words(value, row.codes, lang) for value in (row.gosuslugi, row.emias))
        rows.append((row.title[lang], compared(here, there), compared(there, here)))
    return screen(request, "finding.html", what=what, run=id_, number=number, rows=rows)


@get("/runs/{what:str}/{id_:int}", include_in_schema=False, opt=REPORTS)
async def run(request: Asked, ports: Ports, what: FromPath[str], id_: Id) -> Response[str]:
    """One run with its report: numbers by kind, differences one by one with masked keys."""
    if what not in WHAT:
        raise NotFoundException
    shown = await ports.run(ShowRun(what, id_))
    kept = shown.report or {}
    report = kept.get("compared") or kept  # a migration ends with an audit
    findings = list(report.get("findings") or [])
    findings += [one for one in report.get("foreign") or [] if one.get("what") == "document_unknown"]

    def plan_in_words(plan: str, kind: str) -> str:
        known = ports.kinds.get(kind)
        return describe_repair(plan, known, page_language(request)) if known else plan

    return screen(
        request,
        "run.html",
        plan_in_words=plan_in_words,
        one=shown,
        report=report,
        findings=findings[:FINDINGS],
        count=len(findings),
    )
