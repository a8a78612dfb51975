"""Request handlers for listing, requesting and signing off runs."""

import hashlib
from datetime import UTC, datetime
from typing import Any, Final, cast, get_args

import msgspec
import orjson

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.features.common.service import append_journal_entry, kind_heading, resolve_kinds
from medmost.features.reconciliation.audit.schemas import AuditFinding, RepairSummary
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
from medmost.mapping.version import kind_hash
from medmost.operations.effects import Effect, Loss
from medmost.store.controls import stages
from medmost.store.history import journal
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import gettext as _
from medmost.translation import join

MAX_REPAIRS: Final = 1000
"""The number of later repairs that are searched for the findings of a report."""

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
    repaired = await app.database.read(lambda tx: _repaired(tx, run, report or {}))
    return ReportedRun(**_response_fields(run, app.context.clock.now()), report=report, repaired=repaired)


def _repaired(tx: Transaction, run: runs.RunRow, report: dict[str, Any]) -> list[int]:
    """Return the positions of the repaired findings. A stored report never changes, as it is signed."""
    if run.what != "audit" or not report.get("findings"):
        return []
    ids = [finding.id for finding in msgspec.convert(report["findings"], list[AuditFinding])]
    entries = journal.newest(tx, act="audit.repair.end", since=run.finished_at or 0.0, limit=MAX_REPAIRS)
    repaired = {id_ for entry in entries for id_ in orjson.loads(entry).get("ids", ())}
    if own := msgspec.convert(report.get("repaired"), RepairSummary | None):
        repaired |= set(ids) - {finding.id for finding in (*own.left, *own.held, *own.pending)}
    return [position for position, id_ in enumerate(ids) if id_ in repaired]


def _effect_of_migration(tx: Transaction, app: App, request: StartRun) -> Effect:
    """Return the effect of queueing a migration. It is empty if the same migration is already queued."""
    latest = next(iter(runs.newest(tx, "migration", limit=1)), None)
    if latest and latest.state == "asked" and latest.wish.get("kind") == request.kind:
        return Effect()
    current = stages.stages(tx)
    kinds = resolve_kinds(app, request.kind)
    written = [kind for kind in kinds if current[kind].stage.share]
    warning = _(
        "Creates, overwrites and deletes records in both systems until they match: {kinds}. "
        "To count these changes first, plan a migration."
    ).format(kinds=join(", ", (kind_heading(app, kind) for kind in written)))
    return Effect(
        targets=(
            f"migration after {latest.id if latest else None}",
            *(
                f"{kind} at {current[kind].stage}, {kind_hash(app.context.mappings[kind].rule)}"
                for kind in kinds
            ),
        ),
        losses=(Loss("migration", warning),) if written else (),
        summary=_("Runs a migration, which reads both systems in full."),
    )


def _options(request: StartRun) -> dict[str, Any]:
    return {name: value for name in ("kind", "repair") if (value := getattr(request, name))}


def _same_runs(tx: Transaction, request: StartRun) -> list[runs.RunRow]:
    """Return the recent runs that users requested with the same options, newest first."""
    recent = runs.newest(tx, _parse_run_type(request.what))
    return [run for run in recent if run.wish == _options(request) and run.actor != runs.SCHEDULE]


def start_run_effect(tx: Transaction, app: App, request: StartRun) -> Effect:
    """Return no effect while the same run is in progress. A form is outdated after that run has ended."""
    if request.what == "migration":
        return _effect_of_migration(tx, app, request)
    resolve_kinds(app, request.kind)
    latest = next(iter(_same_runs(tx, request)), None)
    if latest and latest.state in ("asked", "running") and not latest.is_stalled(app.context.clock.now()):
        return Effect()
    summary = _("Starts a new run.")
    if latest:
        summary = _(t"Starts a new run. The last one with these options was no. {latest.id}.")
    return Effect((f"{request.what} {_options(request)} after {latest and latest.id}",), summary=summary)


async def start_run(app: App, request: StartRun) -> dict[str, int]:
    """Queue a run and return its ID immediately. The scheduler starts it within seconds if it is idle.

    A repeated form returns the run that it has queued.
    """
    what = _parse_run_type(request.what)
    options = _options(request)

    def write(tx: Transaction) -> int:
        lock_exclusive(tx)  # prevent two requests from each queuing the run
        if not request.confirm(start_run_effect(tx, app, request)):
            if what == "migration":
                return runs.newest(tx, what, limit=1)[0].id
            if request.seen is not None:  # a program may need a run that starts after its request
                return _same_runs(tx, request)[0].id
        entry = {"act": f"{what}.ask", "actor": request.actor, **options}
        append_journal_entry(tx, app, entry)
        return runs.enqueue(tx, what, request.actor, options, app.context.clock.now())

    id_ = await app.database.write(write)
    app.wakeup.notify("runs")
    return {"id": id_}


def _signable_run(tx: Transaction, request: SignRun) -> runs.RunRow:
    run = runs.by_id(tx, request.id)
    if run is None or run.what != request.what:
        raise not_found_error(request.id)
    if run.signed_at is not None:
        raise Fatal("MM-RUN-SIGN", _(t"run {run.id} is already signed off"))
    if run.state != "done":
        raise Fatal("MM-RUN-SIGN", _(t"run {run.id} has not completed"))
    return run


def sign_run_effect(tx: Transaction, _app: App, request: SignRun) -> Effect:
    run = _signable_run(tx, request)
    return Effect(
        targets=(f"run {run.id} of {run.finished_at}",),
        summary=_("The report will name you as its approver. This cannot be undone."),
    )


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
        request.confirm(sign_run_effect(tx, app, request))
        run = _signable_run(tx, request)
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
    return Fatal("MM-RUN-NONE", _(t"no such run: {id_}"))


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
    raise Fatal("MM-CLI-RUN", _(t"unknown run type: {name}"))
