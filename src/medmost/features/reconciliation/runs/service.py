"""Request handlers for listing, requesting and signing off runs."""

from __future__ import annotations

import hashlib
from datetime import UTC, datetime
from typing import Any, cast, get_args

import msgspec
import orjson

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.features.reconciliation.runs import store as runs
from medmost.features.reconciliation.runs.schemas import (
    ListRuns,
    ReportedRun,
    Run,
    ShowRun,
    SignedRun,
    SignRun,
    StartRun,
)
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _

MAX_LISTED_RUNS = 500


async def list_runs(app: App, request: ListRuns) -> list[Run]:
    """Return the newest runs of one type. If `request.before` is set, return only runs with a lower ID."""
    what = _parse_run_type(request.what)
    limit = max(0, min(request.limit, MAX_LISTED_RUNS))
    newest = await app.database.read(
        lambda tx: runs.newest(tx, what, before=request.before or None, limit=limit)
    )
    now = app.context.clock.now()
    return [Run(**_response_fields(run, now)) for run in newest]


async def show_run(app: App, request: ShowRun) -> ReportedRun:
    """Return a run with its full report, unless the report has been purged.

    Raises:
        Fatal: MM-RUN-NONE if the run does not exist.
    """
    what = _parse_run_type(request.what)
    run = await app.database.read(lambda tx: runs.by_id(tx, request.id))
    if run is None or run.what != what:
        raise not_found_error(request.id)
    report = await app.database.read(lambda tx: runs.report(tx, request.id))
    return ReportedRun(**_response_fields(run, app.context.clock.now()), report=report)


async def start_run(app: App, request: StartRun) -> dict[str, int]:
    """Queue a run and return its ID immediately. The scheduler starts it within seconds if it is idle."""
    what = _parse_run_type(request.what)
    resolve_kinds(app, request.kind)
    options = {name: value for name in ("kind", "repair") if (value := getattr(request, name))}

    def write(tx: Transaction) -> int:
        entry = {"act": f"{what}.ask", "actor": request.actor, **options}
        append_journal_entry(tx, app, entry)
        return runs.enqueue(tx, what, request.actor, options, app.context.clock.now())

    id_ = await app.database.write(write)
    app.wakeup.notify("runs")
    return {"id": id_}


async def sign_run(app: App, request: SignRun) -> SignedRun:
    """Record who signed off a run, together with the digest of its summary and report.

    Raises:
        Fatal: MM-RUN-NONE if the run does not exist, or MM-RUN-SIGN if it has not completed or is already
            signed.
    """
    what = _parse_run_type(request.what)
    id_ = request.id
    by = request.by.strip() or request.actor

    def write(tx: Transaction) -> SignedRun:
        run = runs.by_id(tx, id_)
        if run is None or run.what != what:
            raise not_found_error(id_)
        if run.state != "done" or run.signed_at is not None:
            message = (
                _("run {id} is already signed off").format(id=id_)
                if run.signed_at
                else _("run {id} has not completed").format(id=id_)
            )
            raise Fatal("MM-RUN-SIGN", message)
        signed_content = orjson.dumps([run.summary, runs.report(tx, id_)], option=orjson.OPT_SORT_KEYS)
        digest = hashlib.sha256(signed_content).hexdigest()
        now = app.context.clock.now()
        runs.sign(tx, id_, by, now)
        entry = {"act": f"{what}.sign", "run": id_, "actor": request.actor, "by": by, "report": digest}
        journal.append(tx, app.context.writer, now, entry, [])
        signed = SignedRun(id_, by, digest)
        if not run.summary.get("writes_enabled", True):
            signed.writes_enabled = False
        return signed

    return await app.database.write(write)


def not_found_error(id_: int) -> Fatal:
    return Fatal("MM-RUN-NONE", _("no such run: {id}").format(id=id_))


def _response_fields(run: runs.RunRow, now: float) -> dict[str, Any]:
    """Convert a stored run to the fields of a `Run` response."""
    fields = msgspec.structs.asdict(run)
    for name in ("asked_at", "started_at", "beat_at", "finished_at", "signed_at"):
        timestamp = fields[name]
        fields[name] = (
            None
            if timestamp is None
            else datetime.fromtimestamp(timestamp, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        )
    return fields | {"stands_still": run.is_stalled(now)}


def _parse_run_type(name: str) -> runs.RunType:
    for what in get_args(runs.RunType):
        if name == what:
            return cast(runs.RunType, what)
    raise Fatal("MM-CLI-RUN", _("unknown run type: {name}").format(name=name))
