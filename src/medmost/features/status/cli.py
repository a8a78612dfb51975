"""How results look to a person at a terminal."""

from __future__ import annotations

from typing import Any, Final

from rich.console import JustifyMethod
from rich.table import Table
from rich.text import Text

from medmost.i18n.system_titles import own_title
from medmost.terminal.formatting import at, counted, named, stage, table, words
from medmost.terminal.output import lang, out, say, tell

FOR_A_PERSON: Final = ("conflict", "invalid", "ambiguous", "quarantined", "refused")


ASIDE: Final = ("no_consent", "foreign")


DELIVERIES: Final = ("due", "in_flight", "waiting", "awaiting_answer", "dead")


def print_status(result: dict[str, Any]) -> None:
    """Both systems, each data type with what waits for a person, the deliveries and what stands still."""
    text = words()
    for name, system in result["systems"].items():
        reachable = system["reachable"]
        word = text["reachable"] if reachable else text["unreachable"]
        out.print(Text.assemble(("●", "green" if reachable else "red"), f" {named(name)}: {word}"))
        if system.get("warning"):
            tell(system["warning"], system.get("warning_en") or system["warning"], style="bold red")
    rows = table(text["kind"], text["stage"], text["level"], text["behind"], text["held"])
    for kind, numbers in result["kinds"].items():
        exchanged = numbers["pairs"] - sum(numbers[state] for state in ASIDE)
        rows.add_row(
            named(kind), stage(numbers["stage"]), say(f"{numbers['level']} из {exchanged}",
            f"{numbers['level']} of {exchanged}"),
            str(numbers["behind"]), counted({name: numbers[name] for name in FOR_A_PERSON}, "what_"),
        )  # fmt: skip
    out.print(rows)
    waiting = counted({name: result["deliveries"].get(name, 0) for name in DELIVERIES})
    out.print(f"{text['deliveries']}: {waiting or say('всё доставлено', 'all was delivered')}")
    _standing_still(result)


def _standing_still(result: dict[str, Any]) -> None:
    paused = [
        named(name)
        for part in (result["systems"], result["kinds"])
        for name, one in part.items()
        if one.get("paused")
    ]
    if paused:
        ru = f"Приостановлено, изменения копятся: {', '.join(paused)}. Продолжить: medmost resume"
        en = f"Paused, changes pile up: {', '.join(paused)}. To go on: medmost resume"
        tell(ru, en, style="red")
    if kinds := [named(name) for name, one in result["kinds"].items() if one.get("read_again")]:
        ru = f"Соответствие полей изменилось, записи читаются заново, отправка ждёт: {', '.join(kinds)}"
        en = f"The field mapping has changed, records are read again, nothing is sent yet: {', '.join(kinds)}"
        tell(ru, en)
    for stop in result.get("brakes", ()):
        where = " → ".join(named(name) for name in (stop["kind"], stop["system"]) if name)
        ru = f"Защитная остановка {stop['code']}: {where or 'все типы данных'}. Подробно: medmost brakes list"
        en = f"Safety stop {stop['code']}: {where or 'all data types'}. More: medmost brakes list"
        tell(ru, en, style="red")


def print_synced(result: dict[str, Any]) -> None:
    """What was read, where reading has stopped, and the state after it."""
    stopped: dict[tuple[str, str], list[str]] = {}
    for where, code in result["errors"].items():
        kind, _, system = where.partition(" ")
        stopped.setdefault((system, code), []).append(named(kind))
    for (system, code), kinds in stopped.items():
        out.print(Text.assemble((f"{named(system)}: {code}", "red"), f" ({', '.join(kinds)})"))
    tell(f"Прочитано записей: {result['read']}", f"Records read: {result['read']}")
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


ALWAYS = ("stage", "pairs", "level", "behind")


def print_status_plain(told: dict[str, Any]) -> None:
    for name, system in told["systems"].items():
        reachable = system["reachable"]
        called = say(*(own_title(name) or (name, name)))
        word = say("на связи", "reachable") if reachable else say("не отвечает", "does not answer")
        token = system["token_seconds"]
        life = "" if token is None else say(f", токен ещё {token} с", f", token for {token} s")
        out.print(Text.assemble(("●", "green" if reachable else "red"), f" {called}: {word}{life}"))
        if system.get("warning"):
            tell(system["warning"], system.get("warning_en") or system["warning"], style="bold red")
    kinds = told["kinds"]
    columns = [name for name in COLUMNS if name in ALWAYS or any(numbers[name] for numbers in kinds.values())]
    table = Table(box=None)
    table.add_column(say("вид", "kind"), no_wrap=True)
    for column in columns:
        # A narrow terminal folds heads only.
        widest = max((len(str(numbers[column])) for numbers in kinds.values()), default=0)
        justify: JustifyMethod = "left" if column == "stage" else "right"
        table.add_column(say(*COLUMNS[column]), justify=justify, overflow="fold", min_width=widest)
    for kind, numbers in kinds.items():
        table.add_row(kind, *(str(numbers[column]) for column in columns))
    out.print(table)
    waiting = ", ".join(f"{name} {number}" for name, number in told["deliveries"].items() if number)
    tell(f"Доставка: {waiting or 'всё доставлено'}", f"Deliveries: {waiting or 'all done'}")
    paused = [name for part in (told["systems"], kinds) for name, one in part.items() if one.get("paused")]
    if paused:
        words = say("Приостановлено, изменения копятся", "Paused, changes pile up")
        out.print(f"{words}: {', '.join(paused)}", style="red")
    for stop in told.get("brakes", ()):
        where = " → ".join(name for name in (stop["kind"], stop["system"]) if name)
        words = say("Защитная остановка, см. medmost brakes list", "Safety stop, see medmost brakes list")
        out.print(f"{words}: {stop['code']} {where}", style="red")


def print_synced_plain(result: dict[str, Any]) -> None:
    stopped: dict[tuple[str, str], list[str]] = {}
    for where, code in result["errors"].items():
        kind, _, system = where.partition(" ")
        stopped.setdefault((system, code), []).append(kind)
    for (system, code), kinds in stopped.items():
        out.print(Text.assemble((f"{system}: {code}", "red"), f" ({', '.join(kinds)})"))
    tell(f"Прочитано {result['read']}", f"Read {result['read']}")
    print_status_plain(result["status"])


def print_shift(report: dict[str, Any]) -> None:
    """Shows what the next shift has to know, in the words of the console."""
    text = words()
    troubles = table(say("событие", "event"), say("где", "where"), say("с", "since"), say("до", "until"))
    for trouble in report["troubles"]:
        system = named(trouble["system"]) if trouble["system"] else ""
        where = " · ".join(filter(None, (system, trouble["kind_title"].get(lang(), ""))))
        times = f" × {trouble['count']}" if trouble["count"] > 1 else ""
        until = text["lasts"] if trouble["until"] is None else at(trouble["until"])
        troubles.add_row(text[f"event_{trouble['event']}"] + times, where, at(trouble["since"]), until)
    out.print(troubles if report["troubles"] else text["no_shift_troubles"])
    acts = table(text["act"], say("раз", "times"), say("кто", "who"), say("последний раз", "last time"))
    for row in report["acts"]:
        act = text.get(f"act_{row['act'].replace('.', '_').replace('-', '_')}", row["act"])
        acts.add_row(act, str(row["count"]), row["actor"], at(row["last"]))
    out.print(acts if report["acts"] else text["no_shift_acts"])
