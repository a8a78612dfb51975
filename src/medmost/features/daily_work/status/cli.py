"""Output of the status, synchronization results and the shift report on the command line."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from rich.text import Text

from medmost.features.common.connection_texts import describe_disconnected
from medmost.features.daily_work.status.choices import DELIVERY_COUNT_LABELS, PROBLEM_LABELS
from medmost.features.daily_work.status.connections import Connection, channel_connections, system_connection
from medmost.features.daily_work.status.schemas import ShiftReport, Status, SyncResult
from medmost.features.daily_work.tasks.schemas import TaskCounts
from medmost.i18n.choices import ADVICE_LABELS, EVENT_LABELS
from medmost.i18n.formatting import describe_estimate
from medmost.i18n.routes import describe_stall, route_advice
from medmost.i18n.stale_lists import describe_delay
from medmost.terminal.formatting import at, display_name, format_counts, stage, table, translate
from medmost.terminal.output import lang, localized, out
from medmost.translation import Message
from medmost.translation import gettext as _

REVIEW_STATES: Final = ("conflict", "invalid", "ambiguous", "quarantined", "refused")

EXCLUDED_STATES: Final = {
    "no_consent": _("Records not counted because there is no consent: {count}"),
    "foreign": _("Records not counted because they are not in the source system: {count}"),
    "withheld": _("Records not counted because they are withheld from the patient: {count}"),
    "unsent": _("Records not counted because their channel does not send them: {count}"),
}

TONE_STYLES: Final = {"good": "green", "bad": "red", "": "dim"}
DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


def print_status(result: Status) -> None:
    """Print the state of both systems, each kind and the deliveries, and anything that blocks them."""
    for name, system in result.systems.items():
        _print_connection(system_connection(result, name, lang()), system.denied)
        if system.warning:
            out.print(Message(system.warning, system.warning_en or system.warning), style="bold red")
        if system.rate_limited:
            message = _(
                "Recent requests were rejected with status 429. Set {setting} below the system's rate limit."
            )
            out.print(message.format(setting=f"systems.{name}.per_minute"), style="yellow")
    for channel in channel_connections(result, lang()):
        _print_connection(channel)
    rows = table(
        translate("Data type"),
        translate("Stage"),
        _("Records in sync"),
        translate("Queued"),
        translate("Needs review"),
    )
    for kind, counts in result.kinds.items():
        exchanged = counts.pairs - sum(getattr(counts, state) for state in EXCLUDED_STATES)
        rows.add_row(
            display_name(kind),
            stage(counts.stage),
            localized(_(t"{counts.level} of {exchanged}")),
            str(counts.behind),
            format_counts({name: getattr(counts, name) for name in REVIEW_STATES}, PROBLEM_LABELS),
        )
    out.print(rows)
    _print_excluded(result)
    _print_background_work(result)
    linked = translate("unknown") if result.linked_citizens is None else result.linked_citizens
    out.print(f"{translate('Linked citizens')}: {linked}")
    waiting = format_counts(
        {name: getattr(result.deliveries, name) for name in DELIVERIES}, DELIVERY_COUNT_LABELS
    )
    out.print(f"{translate('Delivery queue')}: {waiting or localized(_('all delivered'))}")
    if result.unsigned:
        message = _("Documents awaiting a doctor's signature: {count}. Details: medmost documents list")
        out.print(message.format(count=result.unsigned), style="yellow")
    if result.not_final:
        out.print(_(t"Records that wait for the clinic to finalize them: {result.not_final}"))
    if result.open_findings:
        out.print(_(t"Open audit findings: {result.open_findings}. Details: medmost tasks"), style="yellow")
    if code := result.commits_stalled:
        message = _("The database does not commit, so nothing is read or sent: {code}")
        out.print(message.format(code=code), style="bold red")
    for entry in result.stale_lists:
        delay = describe_delay(entry.age_seconds, entry.last_error, lang())
        out.print(
            f"{entry.code}: {display_name(entry.system)} · {display_name(entry.kind)}. {delay}",
            style="bold red",
        )
    for failure in result.template_errors:
        out.print(f"{failure.code}: {display_name(failure.kind)}. {failure.why[lang()]}", style="bold red")
    _print_stalled_routes(result)
    _print_rejected_organizations(result)
    _print_tasks(result.tasks)
    _print_blockers(result)


def _print_excluded(result: Status) -> None:
    notes = EXCLUDED_STATES | {
        "not_connected": _("Records not counted because their clinic is not connected: {count}")
    }
    totals = {name: sum(getattr(counts, name) for counts in result.kinds.values()) for name in notes}
    # During a connection, the restricted records cannot be told from those that are about to be queued.
    settled = [counts for counts in result.kinds.values() if not counts.connecting]
    totals["withheld"] = sum(counts.withheld - counts.not_connected for counts in settled)
    margins = {
        "withheld": sum(counts.not_connected_margin for counts in settled),
        "not_connected": sum(counts.not_connected_margin for counts in result.kinds.values()),
    }
    for name, note in notes.items():
        if margin := margins.get(name):
            out.print(note.format(count=localized(describe_estimate(totals[name], margin))))
        elif totals[name]:
            out.print(note.format(count=totals[name]))
    if kinds := [display_name(name) for name, counts in result.kinds.items() if counts.connecting]:
        message = _(
            "The records of newly connected clinics or channels are still being queued: {kinds}. "
            "If the service is stopped, run medmost sync"
        )
        out.print(message.format(kinds=", ".join(kinds)), style="yellow")


def _print_background_work(result: Status) -> None:
    if result.upgrade_steps:
        message = _("Stored data is being converted after the upgrade. Steps left: {count}")
        out.print(message.format(count=result.upgrade_steps), style="yellow")
    if kinds := [display_name(name) for name, counts in result.kinds.items() if counts.rechecking]:
        message = _("Stored records are being checked after an upgrade or a change of the mapping: {kinds}")
        out.print(message.format(kinds=", ".join(kinds)), style="yellow")
    for counts in result.kinds.values():
        if counts.reviewed is not None:
            message = _(
                "Stored results are being reviewed after the upgrade: {checked} of {total}. "
                "If the service is stopped, run medmost sync"
            )
            out.print(message.format(checked=counts.reviewed, total=counts.pairs), style="yellow")


def _print_connection(connection: Connection, code: str | None = None) -> None:
    text = f" {connection.name}: {connection.state}" + (f" ({code})" if code else "")
    out.print(Text.assemble(("●", TONE_STYLES[connection.tone]), text))


def _print_stalled_routes(result: Status) -> None:
    kinds: dict[tuple[str, str, str], list[str]] = {}
    for entry in result.stalled_routes:
        kinds.setdefault((entry.route, entry.system, entry.code), []).append(entry.kind)
    for (route, system, code), names in kinds.items():
        details = ", ".join([code, *(display_name(name) for name in names if name)])
        out.print(f"{describe_stall(route, system, lang())} ({details})", style="bold red")
        out.print(route_advice(route, code))


def _print_rejected_organizations(result: Status) -> None:
    label = PROBLEM_LABELS[lang()]["registry"]
    for entry in result.rejected_organizations:
        out.print(f"{label}: {entry.organization} ({entry.code})", style="bold red")
    if result.rejected_organizations:
        out.print(ADVICE_LABELS[lang()]["registry"])


def _print_tasks(tasks: TaskCounts) -> None:
    """Print the number of tasks, and the number of items with each cause."""
    if tasks.outdated_copies:
        out.print(f"{translate('Outdated copies on display')}: {tasks.outdated_copies}", style="bold red")
    if tasks.open or tasks.waiting:
        message = _("Open tasks: {open}, urgent: {urgent}; waiting for a clinic: {waiting}")
        out.print(message.format(open=tasks.open, urgent=tasks.urgent, waiting=tasks.waiting))
    totals = Counter[str]()
    for row in tasks.causes:
        totals[row.cause] += row.count
    if totals:
        out.print(_(t"Records and other items in these tasks: {totals.total()}"))
    for cause, count in totals.items():
        out.print(f"  {PROBLEM_LABELS[lang()][cause]}: {count}")


def _print_blockers(result: Status) -> None:
    """Print the pauses, the kinds that are being read again and the active safety stops."""
    paused = [
        display_name(name)
        for section in (result.systems, result.kinds)
        for name, details in section.items()
        if details.paused
    ]
    if paused:
        out.print(
            _(t"Paused, changes are queued: {', '.join(paused)}. To resume: medmost resume"), style="red"
        )
    if kinds := [display_name(name) for name, details in result.kinds.items() if details.read_again]:
        out.print(
            _(t"The mapping has changed, so writes wait until the records are read again: {', '.join(kinds)}")
        )
    for safety_stop in result.brakes:
        scope = " → ".join(display_name(name) for name in (safety_stop.kind, safety_stop.system) if name)
        scope = scope or localized(_("all data types"))
        out.print(
            _(t"Safety stop {safety_stop.code}: {scope}. Details: medmost safety-stops list"), style="red"
        )


def print_synced(result: SyncResult) -> None:
    """Print the polling errors, the number of records read and the resulting status."""
    stopped: dict[tuple[str, str], list[str]] = {}
    for source, code in result.errors.items():
        kind, __, system = source.partition(" ")
        stopped.setdefault((system, code), []).append(display_name(kind))
    for (system, code), kinds in stopped.items():
        out.print(Text.assemble((f"{display_name(system)}: {code}", "red"), f" ({', '.join(kinds)})"))
    out.print(_(t"Records read: {result.read}"))
    print_skipped(result.skipped)
    print_status(result.status)


def print_skipped(counts: Mapping[str, int]) -> None:
    """Print the number of each kind's rows that could not be read."""
    message = _("{name}: rows skipped as unreadable: {count}. Ask the system's administrator to correct them")
    for kind, count in counts.items():
        if count:
            out.print(message.format(name=display_name(kind), count=count), style="red")


def print_shift(report: ShiftReport) -> None:
    """Print the shift report, using the same labels as the console."""
    from medmost.features.daily_work.status import shift_tables
    from medmost.i18n.journal_entries import action_name

    if report.totals:
        out.print(f"{translate('Period')}: {at(report.since)} – {at(report.until)}")
        if gap := shift_tables.describe_gap(report, lang()):
            out.print(gap, style="yellow")
        totals = table(*(column.text(lang()) for column in shift_tables.TOTALS_COLUMNS))
        for figure in shift_tables.totals_rows(report.totals, lang(), {}):
            totals.add_row(*map(str, figure))
        out.print(totals)
    if report.disconnected:
        out.print(describe_disconnected(report.disconnected, lang()), style="yellow")
    incidents = table(_("event"), _("where"), _("since"), _("until"))
    for incident in report.troubles:
        system = display_name(incident.system) if incident.system else ""
        scope = " · ".join(filter(None, (system, incident.kind_title.get(lang(), ""))))
        times = f" × {incident.count}" if incident.count > 1 else ""
        until = translate("ongoing") if incident.until is None else at(incident.until)
        incidents.add_row(EVENT_LABELS[lang()][incident.event] + times, scope, at(incident.since), until)
    if report.troubles or not report.expired:
        out.print(incidents if report.troubles else translate("No incidents in this period."))
    if report.expired:
        out.print(shift_tables.EXPIRED_NOTE.text(lang()))
    actions = table(translate("Action"), translate("Count"), _("who"), _("most recent"))
    for row in report.acts:
        actions.add_row(action_name({"act": row.act}, lang()), str(row.count), row.actor, at(row.last))
    if report.acts or not report.more:
        out.print(actions if report.acts else translate("No operator actions in this period."))
    if report.more:
        out.print(shift_tables.TRUNCATED_NOTE.text(lang()))
