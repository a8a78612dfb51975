"""Output of the status, synchronization results and the shift report on the command line.

The `_plain` functions are used if the output is not a terminal.
"""

from __future__ import annotations

from typing import Any, Final

from rich.console import JustifyMethod
from rich.table import Table
from rich.text import Text

from medmost.i18n.system_titles import custom_title
from medmost.terminal.formatting import at, display_name, format_counts, stage, table, translations
from medmost.terminal.output import lang, localized, out, print_localized

REVIEW_STATES: Final = ("conflict", "invalid", "ambiguous", "quarantined", "refused")


EXCLUDED_STATES: Final = ("no_consent", "foreign")


DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


def print_status(result: dict[str, Any]) -> None:
    """Print the state of both systems, each kind and the deliveries, and anything that blocks them."""
    labels = translations()
    for name, system in result["systems"].items():
        reachable = system["reachable"]
        reachability = labels["reachable"] if reachable else labels["unreachable"]
        out.print(
            Text.assemble(("●", "green" if reachable else "red"), f" {display_name(name)}: {reachability}")
        )
        if system.get("warning"):
            print_localized(
                system["warning"], system.get("warning_en") or system["warning"], style="bold red"
            )
    rows = table(labels["kind"], labels["stage"], labels["level"], labels["behind"], labels["held"])
    for kind, counts in result["kinds"].items():
        exchanged = counts["pairs"] - sum(counts[state] for state in EXCLUDED_STATES)
        rows.add_row(
            display_name(kind),
            stage(counts["stage"]),
            localized(f"{counts['level']} из {exchanged}", f"{counts['level']} of {exchanged}"),
            str(counts["behind"]),
            format_counts({name: counts[name] for name in REVIEW_STATES}, "what_"),
        )
    out.print(rows)
    waiting = format_counts({name: result["deliveries"].get(name, 0) for name in DELIVERIES})
    out.print(f"{labels['deliveries']}: {waiting or localized('всё доставлено', 'all was delivered')}")
    _print_blockers(result)


def _print_blockers(result: dict[str, Any]) -> None:
    """Print the pauses, the kinds that are being read again and the active safety stops."""
    paused = [
        display_name(name)
        for section in (result["systems"], result["kinds"])
        for name, details in section.items()
        if details.get("paused")
    ]
    if paused:
        ru = f"Приостановлено, изменения копятся: {', '.join(paused)}. Продолжить: medmost resume"
        en = f"Paused, changes pile up: {', '.join(paused)}. To go on: medmost resume"
        print_localized(ru, en, style="red")
    if kinds := [
        display_name(name) for name, details in result["kinds"].items() if details.get("read_again")
    ]:
        ru = f"Соответствие полей изменилось, записи читаются заново, отправка ждёт: {', '.join(kinds)}"
        en = f"The field mapping has changed, records are read again, nothing is sent yet: {', '.join(kinds)}"
        print_localized(ru, en)
    for brake in result.get("brakes", ()):
        scope = " → ".join(display_name(name) for name in (brake["kind"], brake["system"]) if name)
        ru = (
            f"Защитная остановка {brake['code']}: {scope or 'все типы данных'}. Подробно: medmost brakes list"
        )
        en = f"Safety stop {brake['code']}: {scope or 'all data types'}. More: medmost brakes list"
        print_localized(ru, en, style="red")


def print_synced(result: dict[str, Any]) -> None:
    """Print the polling errors, the number of records read and the resulting status."""
    stopped: dict[tuple[str, str], list[str]] = {}
    for source, code in result["errors"].items():
        kind, _, system = source.partition(" ")
        stopped.setdefault((system, code), []).append(display_name(kind))
    for (system, code), kinds in stopped.items():
        out.print(Text.assemble((f"{display_name(system)}: {code}", "red"), f" ({', '.join(kinds)})"))
    print_localized(f"Прочитано записей: {result['read']}", f"Records read: {result['read']}")
    print_status(result["status"])


COLUMNS = {
    "stage": ("этап", "stage"),
    "pairs": ("пар", "pairs"),
    "level": ("равны", "level"),
    "behind": ("отстают", "behind"),
    "conflict": ("противоречия", "conflicts"),
    "invalid": ("неясны", "invalid"),
    "refused": ("отказы", "refused"),
    "ambiguous": ("возможные дубли", "possible duplicates"),
    "quarantined": ("карантин", "quarantined"),
    "no_consent": ("без согласия", "no consent"),
    "foreign": ("чужие", "foreign"),
}


REQUIRED_COLUMNS = ("stage", "pairs", "level", "behind")


def print_status_plain(result: dict[str, Any]) -> None:
    for name, system in result["systems"].items():
        reachable = system["reachable"]
        title = localized(*(custom_title(name) or (name, name)))
        reachability = (
            localized("на связи", "reachable") if reachable else localized("не отвечает", "does not answer")
        )
        token = system["token_seconds"]
        token_lifetime = (
            "" if token is None else localized(f", токен ещё {token} с", f", token for {token} s")
        )
        out.print(
            Text.assemble(("●", "green" if reachable else "red"), f" {title}: {reachability}{token_lifetime}")
        )
        if system.get("warning"):
            print_localized(
                system["warning"], system.get("warning_en") or system["warning"], style="bold red"
            )
    kinds = result["kinds"]
    columns = [
        name for name in COLUMNS if name in REQUIRED_COLUMNS or any(counts[name] for counts in kinds.values())
    ]
    table = Table(box=None)
    table.add_column(localized("вид", "kind"), no_wrap=True)
    for column in columns:
        # Set a minimum width so that a narrow terminal wraps only the headers.
        widest = max((len(str(counts[column])) for counts in kinds.values()), default=0)
        justify: JustifyMethod = "left" if column == "stage" else "right"
        table.add_column(localized(*COLUMNS[column]), justify=justify, overflow="fold", min_width=widest)
    for kind, counts in kinds.items():
        table.add_row(kind, *(str(counts[column]) for column in columns))
    out.print(table)
    waiting = ", ".join(f"{name} {count}" for name, count in result["deliveries"].items() if count)
    print_localized(f"Доставка: {waiting or 'всё доставлено'}", f"Deliveries: {waiting or 'all done'}")
    paused = [
        name
        for section in (result["systems"], kinds)
        for name, details in section.items()
        if details.get("paused")
    ]
    if paused:
        message = localized("Приостановлено, изменения копятся", "Paused, changes pile up")
        out.print(f"{message}: {', '.join(paused)}", style="red")
    for brake in result.get("brakes", ()):
        scope = " → ".join(name for name in (brake["kind"], brake["system"]) if name)
        message = localized(
            "Защитная остановка, см. medmost brakes list", "Safety stop, see medmost brakes list"
        )
        out.print(f"{message}: {brake['code']} {scope}", style="red")


def print_synced_plain(result: dict[str, Any]) -> None:
    stopped: dict[tuple[str, str], list[str]] = {}
    for source, code in result["errors"].items():
        kind, _, system = source.partition(" ")
        stopped.setdefault((system, code), []).append(kind)
    for (system, code), kinds in stopped.items():
        out.print(Text.assemble((f"{system}: {code}", "red"), f" ({', '.join(kinds)})"))
    print_localized(f"Прочитано {result['read']}", f"Read {result['read']}")
    print_status_plain(result["status"])


def print_shift(report: dict[str, Any]) -> None:
    """Print the shift report, using the same labels as the console."""
    labels = translations()
    incidents = table(
        localized("событие", "event"),
        localized("где", "where"),
        localized("с", "since"),
        localized("до", "until"),
    )
    for incident in report["troubles"]:
        system = display_name(incident["system"]) if incident["system"] else ""
        scope = " · ".join(filter(None, (system, incident["kind_title"].get(lang(), ""))))
        times = f" × {incident['count']}" if incident["count"] > 1 else ""
        until = labels["lasts"] if incident["until"] is None else at(incident["until"])
        incidents.add_row(labels[f"event_{incident['event']}"] + times, scope, at(incident["since"]), until)
    out.print(incidents if report["troubles"] else labels["no_shift_troubles"])
    actions = table(
        labels["act"],
        localized("раз", "times"),
        localized("кто", "who"),
        localized("последний раз", "last time"),
    )
    for row in report["acts"]:
        action = labels.get(f"act_{row['act'].replace('.', '_').replace('-', '_')}", row["act"])
        actions.add_row(action, str(row["count"]), row["actor"], at(row["last"]))
    out.print(actions if report["acts"] else labels["no_shift_acts"])
