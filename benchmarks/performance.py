"""Measure the results for the Performance page and update it in both languages (`make performance`)."""

from __future__ import annotations

import argparse
import os
import re
import sys
import time
from collections.abc import Sequence
from datetime import date
from pathlib import Path

from benchmarks.beside import Beside, beside
from benchmarks.peers.__main__ import FOLDER, NUMBER, Taken, measured
from benchmarks.peers.install import Peers

DOCS = Path(__file__).parent.parent / "docs"
RELEASE = "e23ecac"
ROWS = {
    "start.help": ("`medmost --help`", "`medmost --help`"),
    "start.status": ("`medmost status`, сервис остановлен", "`medmost status`, service stopped"),
    "absorb.fresh": ("Сохранение новых записей", "Store new records"),
    "absorb.changed": ("Сохранение изменённых записей", "Store changed records"),
    "absorb.unchanged": ("Пропуск записей без изменений", "Skip unchanged records"),
    "deliver": ("Отправка по одной записи", "Send single-record writes"),
}
MEASURED = ("start", "absorb", "deliver")
UNITS = {"s": ("с", "s"), "records/s": ("в секунду", "per second"), "PUT/s": ("в секунду", "per second")}
PROGRAMS = {
    "bare calls": ("Только HTTP-вызовы, по 64 одновременно", "HTTP calls only, 64 concurrent"),
    "medmost sync": ("`medmost sync`: списки изменений", "`medmost sync`: lists of changes"),
    "medmost audit": ("`medmost audit`: полное чтение", "`medmost audit`: full reread"),
}
HEADERS = {
    "own": (
        ("Операция", "Единица", "Без medmost", "medmost"),
        ("Operation", "Unit", "Without medmost", "medmost"),
    ),
    "copy": (("Программа", "Секунд", "Записей в секунду"), ("Program", "Seconds", "Records per second")),
    "unchanged": (("Программа", "Секунд"), ("Program", "Seconds")),
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="make performance", description=__doc__)
    parser.add_argument("--minutes", type=float, default=40, help="start no round that would exceed this")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=("own", "peers"), help="update only this group of tables")
    args = parser.parse_args()
    until = time.monotonic() + 60 * args.minutes
    ru, en = _machine()
    machine = f"{ru}; медиана, раундов не более {args.rounds}", f"{en}; median of up to {args.rounds} rounds"
    if args.only != "own":
        results = measured(Peers(FOLDER), NUMBER, args.rounds)
        _write(
            "copy",
            machine,
            [[_copy_row(row, lang) for row in results if row.job == "copy"] for lang in (0, 1)],
        )
        unchanged = [row for row in results if row.job == "unchanged"]
        _write("unchanged", machine, [[_timing_row(row, lang) for row in unchanged] for lang in (0, 1)])
    if args.only != "peers":
        rows = [row for row in beside(RELEASE, MEASURED, args.rounds, until) if row.name in ROWS]
        for row in rows:  # the page has no history, so report regressions here
            print(f"{row.name}: {_format_number(row.times, 1)} times as fast as {RELEASE}")
        _write("own", machine, [[_own_row(row, lang) for row in rows] for lang in (0, 1)])


def _own_row(row: Beside, lang: int) -> list[str]:
    unit = UNITS.get(row.unit, (row.unit, row.unit))[lang]
    return [ROWS[row.name][lang], unit, _format_number(row.ceiling, lang), _format_number(row.now, lang)]


def _copy_row(row: Taken, lang: int) -> list[str]:
    return [*_timing_row(row, lang), _format_number(NUMBER / row.seconds if row.seconds else None, lang)]


def _timing_row(row: Taken, lang: int) -> list[str]:
    return [PROGRAMS.get(row.program, (row.program, row.program))[lang], _format_number(row.seconds, lang)]


def _format_number(value: float | None, lang: int) -> str:
    if value is None:
        return "–"
    text = f"{value:,.0f}" if value >= 100 else f"{value:.2f}"
    return text if lang else text.replace(",", "\N{NO-BREAK SPACE}").replace(".", ",")


def _machine() -> tuple[str, str]:
    """Return the date, hardware and load average, in Russian and in English."""
    info = Path("/proc/cpuinfo").read_text()
    model = re.search(r"model name\s*: (.+)", info)
    name, cores = model[1].strip() if model else "CPU", os.cpu_count()
    memory = round(os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 1024**3)
    load, python = os.getloadavg()[1], ".".join(map(str, sys.version_info[:3]))
    day = date.today()  # noqa: DTZ011  # the local date is intended
    ru = f"{day:%d.%m.%Y}, {name}, ядер {cores}, {memory} ГБ, Python {python}; средняя загрузка {load:.1f}"
    en = f"{day:%Y-%m-%d}, {name}, {cores} cores, {memory} GB, Python {python}; load average {load:.1f}"
    return ru.replace("-", "\N{NON-BREAKING HYPHEN}"), en


def _write(name: str, machine: tuple[str, str], rows: Sequence[list[list[str]]]) -> None:
    """Replace the table between its markers on the Russian and English pages."""
    for lang, folder in enumerate(("ru", "en")):
        header = HEADERS[name][lang]
        lines = [header, ["---", *["--:"] * (len(header) - 1)], *rows[lang]]
        table = "\n".join(f"| {' | '.join(line)} |" for line in lines)
        page = DOCS / folder / "performance.md"
        start, end = f"<!-- {name} -->", f"<!-- /{name} -->"
        before, _, rest = page.read_text(encoding="utf-8").partition(start)
        _, found, after = rest.partition(end)
        if not found:
            raise RuntimeError(f"{page} has no markers for the table {name}")
        text = f"{before}{start}\n{table}\n\n{machine[lang]}\n{end}{after}"
        page.write_text(text, encoding="utf-8")
        print(f"{machine[lang]}\n{table}\n", flush=True)


if __name__ == "__main__":
    main()
