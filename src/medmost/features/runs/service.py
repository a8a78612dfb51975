"""Audits, plans and migrations as they are followed: what ran, how far it is, what it came to."""

from __future__ import annotations

import hashlib
from datetime import UTC, datetime
from typing import Any, cast, get_args

import msgspec
import orjson

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.features.common.service import known_kinds, note
from medmost.features.runs import store as runs
from medmost.features.runs.audit.report import report_file
from medmost.features.runs.audit.schemas import AuditReport
from medmost.features.runs.migration.dry_run import Plan
from medmost.features.runs.migration.report import plan_file
from medmost.features.runs.schemas import (
    AskRun,
    ListRuns,
    MakeReport,
    ReportedRun,
    ReportFile,
    Run,
    ShowRun,
    SignedRun,
    SignRun,
)
from medmost.store.history import journal
from medmost.store.transaction import Transaction

MOST_LISTED = 500


async def list_runs(app: App, request: ListRuns) -> list[Run]:
    """Returns the newest ones. `before`: an id."""
    what, limit = _what(request.what), min(request.limit, MOST_LISTED)
    newest = await app.database.read(
        lambda tx: runs.newest(tx, what, before=request.before or None, limit=limit)
    )
    now = app.context.clock.now()
    return [Run(**_members(run, now)) for run in newest]


async def show_run(app: App, request: ShowRun) -> ReportedRun:
    """Returns one run, with its whole report unless that has been forgotten. Raises Fatal MM-RUN-NONE."""
    what = _what(request.what)
    run = await app.database.read(lambda tx: runs.one(tx, request.id))
    if run is None or run.what != what:
        raise _unknown(request.id)
    report = await app.database.read(lambda tx: runs.report(tx, request.id))
    return ReportedRun(**_members(run, app.context.clock.now()), report=report)


async def make_report(app: App, request: MakeReport) -> ReportFile:
    """Returns the report of an audit, a plan or a migration as a printable page or a workbook.

    Raises:
        Fatal MM-RUN-NONE: there is no such run, or its report is kept no more.
    """
    run = await show_run(app, ShowRun(request.what, request.id))
    kept, kinds = run.report, {name: mapping.kind for name, mapping in app.context.mappings.items()}
    if not kept:
        raise _unknown(request.id)
    suffix = f".{request.format}"
    if request.what == "plan":
        content = plan_file(msgspec.convert(kept, Plan), suffix, kinds, request.lang)
    else:  # a migration ends with an audit
        report = msgspec.convert(kept.get("compared") or kept, AuditReport)
        content = report_file(report, suffix, kinds, request.lang)
    entry = {"act": "export", "what": f"{request.what} {request.id}", "actor": request.actor}
    await app.database.write(lambda tx: note(tx, app, entry))
    return ReportFile(f"medmost-{request.what}-{request.id}{suffix}", content)


async def ask_run(app: App, request: AskRun) -> dict[str, int]:
    """Wants a run; a process that performs commands takes it within seconds. Returns its id at once."""
    what = _what(request.what)
    known_kinds(app, request.kind)
    wish = {name: value for name in ("kind", "repair") if (value := getattr(request, name))}

    def write(tx: Transaction) -> int:
        entry = {"act": f"{what}.ask", "actor": request.actor, **wish}
        note(tx, app, entry)
        return runs.ask(tx, what, request.actor, wish, app.context.clock.now())

    id_ = await app.database.write(write)
    app.bell.ring("runs")
    return {"id": id_}


async def sign_run(app: App, request: SignRun) -> SignedRun:
    """Records who accepted the report of a run, with the digest of that very report.

    Raises:
        Fatal MM-RUN-NONE: there is none. MM-RUN-SIGN: it is not done, or signed already.
    """
    what, id_, by = _what(request.what), request.id, request.by.strip() or request.actor

    def write(tx: Transaction) -> str:
        run = runs.one(tx, id_)
        if run is None or run.what != what:
            raise _unknown(id_)
        if run.state != "done" or run.signed_at is not None:
            ru = f"Прогон {id_} уже подписан" if run.signed_at else f"Прогон {id_} не дошёл до конца"
            en = f"run {id_} is signed already" if run.signed_at else f"run {id_} has not come to its end"
            raise Fatal("MM-RUN-SIGN", ru, en)
        accepted = orjson.dumps([run.summary, runs.report(tx, id_)], option=orjson.OPT_SORT_KEYS)
        digest, now = hashlib.sha256(accepted).hexdigest(), app.context.clock.now()
        runs.sign(tx, id_, by, now)
        entry = {"act": f"{what}.sign", "run": id_, "actor": request.actor, "by": by, "report": digest}
        journal.append(tx, app.context.writer, now, entry, [])
        return digest

    return SignedRun(id_, by, await app.database.write(write))


def _unknown(id_: int) -> Fatal:
    return Fatal("MM-RUN-NONE", f"Такого прогона нет: {id_}", f"there is no such run: {id_}")


def _members(run: runs.Run, now: float) -> dict[str, Any]:
    """Returns the members of a `Run`."""
    members = msgspec.structs.asdict(run)
    for name in ("asked_at", "started_at", "beat_at", "finished_at", "signed_at"):
        at = members[name]
        members[name] = None if at is None else datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return members | {"stands_still": run.stands_still(now)}


def _what(wanted: str) -> runs.What:
    for what in get_args(runs.What):
        if wanted == what:
            return cast(runs.What, what)
    raise Fatal("MM-CLI-RUN", f"Нет таких прогонов: {wanted}", f"there are no such runs: {wanted}")
