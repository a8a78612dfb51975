"""The measured and estimated figures of the documentation, from the JSON files in `deploy/`.

A page marks each block with `<!-- figures: NAME -->` and `<!-- /figures -->`.
"""

import json
import re
import runpy
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any

from babel.numbers import format_decimal
from reference import ROOT, table

PAGES = {
    "README.md": "en",
    "README.ru.md": "ru",
    "docs/dev/benchmarks.md": "en",
    "docs/dev/sizing.md": "en",
    "docs/en/city.md": "en",
    "docs/ru/city.md": "ru",
}
"""The language of each page that has figures."""
BLOCK = re.compile(r"(<!-- figures: (\w+) -->\n).*?(?=<!-- /figures -->)", re.DOTALL)
MOSCOW = 13e6
MIGRATION_HOURS = "first migration, hours"
DATABASE_GB = "state, GB"
HEADER = ("Measurement", "Result")
SIZING_ROWS = {
    "cores, database included": ("CPU cores, including the database", "Ядер процессора, включая СУБД"),
    "memory without the database, GB": ("Memory, excluding the database, GB", "Память без учёта СУБД, ГБ"),
    "state, GB": ("Database size, GB", "Размер базы, ГБ"),
    "first migration, hours": ("Initial migration, hours", "Первичная миграция, часов"),
    "until the last 90 days are visible, hours": (
        "Until the last 90 days are visible, hours",
        "До появления записей за последние 90 дней, часов",
    ),
}
"""The English and Russian labels of the estimates that the manual takes from deploy/sizing.py."""
DOCUMENT_SIZING_ROWS = {
    "REMD: documents per second in the busiest hour": (
        "Documents a second, at the peak",
        "Документов в секунду, в пик",
    ),
    "REMD: signer calls per second": ("Signer calls a second", "Вызовов программы подписи в секунду"),
    "REMD: additional cores": ("Additional CPU cores", "Дополнительных ядер"),
    "REMD: growth of the state, GB a year": ("Database growth, GB a year", "Рост базы, ГБ в год"),
    "REMD: sending the history, hours": ("Sending the history, hours", "Отправка истории, часов"),
}
DOCUMENT_ROWS = {
    "small.documents": "Small backlog: documents",
    "small.per_second": "Small backlog: documents a second",
    "small.statements": "SQL statements per document",
    "small.cpu_ms": "CPU time of medmost per document, ms",
    "small.signing_cpu_ms": "CPU time of the signing programs per document, ms",
    "small.database_cpu_ms": "CPU time of PostgreSQL per document, ms",
    "large.documents": "Large backlog: documents",
    "large.per_second": "Large backlog: documents a second",
    "large.kb": "Database growth per document, KB",
    "slow.per_second": "Documents a second, with a signer and a REMD of 200 ms each",
    "serial.unsigned_percent": "Unsigned responses, with a signer of 200 ms that takes one call at a time, %",
    "checks.share": "A new result's wait, as a share of the checks of unsigned documents",
    "page.ratio": "Statements of the first `GET /signing`, 100 documents to 41",
}
CITY_ROWS = {
    "migration.pairs": "Record pairs",
    "setup.workers": "medmost processes",
    "setup.cores": "CPU cores",
    "policies.records": "Policies",
    "policies.seconds": "Reading policies in one process, s",
    "link_import.records": "Links",
    "link_import.seconds": "Link import in one process, s",
    "link_import.statements_per_record": "SQL statements per link",
    "migration.writes": "Migration: records written",
    "migration.seconds": "Migration: elapsed time, s",
    "migration.statements_per_pair": "Migration: SQL statements per pair",
    "migration.cpu_ms_per_pair": "Migration: CPU time of medmost per pair, ms",
    "migration.database_cpu_ms_per_pair": "Migration: CPU time of PostgreSQL per pair, ms",
    "migration.kb_per_pair": "Storage per pair, KB",
    "erasure.cpu_ms_per_record": "Erasing a patient: CPU time, ms",
    "full_audit.seconds": "Full audit: elapsed time, s",
    "full_audit.peak_memory_mb": "Full audit: peak memory per process, MB",
    "nightly_to_full.cpu_seconds": "Nightly audit as a share of a full audit: CPU time",
    "nightly_to_full.records_downloaded": "Nightly audit as a share of a full audit: records read",
    "peak.changes_per_second": "Peak traffic: changes per second",
    "peak.statements_per_change": "Peak traffic: SQL statements per change",
    "peak.cpu_ms_per_change": "Peak traffic: CPU time per change, ms",
}
"""The labels of the results that the Benchmarks page takes from deploy/city.json."""
RATE_LIMIT_ROWS = {
    "rate_limit.per_minute": "Limit, calls per minute",
    "rate_limit.records": "Records written",
    "rate_limit.calls": "Calls",
    "rate_limit.records_per_call": "Records per call",
    "rate_limit.share_of_limit": "Share of the limit that was used",
    "rate_limit.calls_in_busiest_minute": (
        "Calls in the busiest 60 seconds, including reads before and after the writes"
    ),
}
BOOKING_RATE = (
    (
        "Moscow's estimated peak is 17 bookings a second. Two workers, which share {cores} cores with "
        "PostgreSQL, confirm {per_second} a second, with {requests} requests per booking and {schedules} "
        "schedules."
    ),
    (
        "Оценка пика для Москвы — 17 записей к врачу в секунду. Два процесса на одной машине с PostgreSQL "
        "(ядер: {cores}) подтверждают {per_second} в секунду (запросов на запись: {requests}, "
        "расписаний: {schedules})."
    ),
)
BOOKING_ROWS = {
    "per_core": "Bookings per second and busy core",
    "cpu_ms_per_booking": "CPU time of medmost per booking, ms",
    "database_cpu_ms_per_booking": "CPU time of PostgreSQL per booking, ms",
}
BOOKING_BESIDE_ROWS = {
    ("maximum", "cpu_ms_per_booking"): "CPU time of medmost per booking, ms",
    ("maximum", "database_cpu_ms_per_booking"): "CPU time of PostgreSQL per booking, ms",
    ("maximum", "statements_per_booking"): "SQL statements per booking",
    ("slow_clinic", "percent_of_capacity"): "Slow EMIAS: confirmed, % of what the connections allow",
    ("slow_clinic", "confirmed_in_whole_phase"): "Slow EMIAS: confirmed in the whole phase",
    ("slow_clinic", "visits_for_rejected"): "Slow EMIAS: visits created for rejected citizens",
}
RUSH_ROWS = {
    "multiple": "Arrivals, relative to the capacity",
    "per_second": "Confirmed bookings per second",
    "percent_of_arrivals": "Confirmed, % of arrivals",
    "rejected_at_first_step": "Rejected at the first step",
    "rejected_later": "Rejected later",
}
SETTINGS_ROWS: dict[tuple[str, str], dict[str, float]] = {
    ("Defaults, four workers", "По умолчанию, четыре процесса"): {},
    ("Eight workers, higher `in_flight` limits", "Восемь процессов, повышенные лимиты `in_flight`"): {
        "migration_processes": 8,
        "records_in_flight": 1024,
        "requests_in_flight": 128,
    },
    ("`keep.journal = 90`", "`keep.journal = 90`"): {"journal_days": 90},
}
"""The assumptions of deploy/sizing.py that correspond to the settings in city.md."""
HEADLINE = (
    (
        "On the federal route, two cores confirm {bookings} bookings a second (measured on {booked_on}), and "
        "register {documents} documents a second ({registered_on})."
    ),
    (
        "На федеральном маршруте два ядра подтверждают {bookings} записи к врачу в секунду (замер "
        "{booked_on}) и регистрируют {documents} документа в секунду ({registered_on})."
    ),
)


def headline(lang: str) -> str:
    """Return the README's rates, each with the date of its measurement."""
    bookings, documents = _results("bookings"), _results("documents")
    rates = {
        "bookings": bookings["maximum"]["per_second"],
        "documents": documents["current"]["large"]["per_second"],
    }
    return _text(HEADLINE, lang).format(
        booked_on=bookings["machine"]["date"],
        registered_on=documents["machine"]["date"],
        **{name: format_decimal(rate, format="0.0", locale=lang) for name, rate in rates.items()},
    )


def sizing(lang: str) -> str:
    """Return the main resource estimates for one clinic and for Moscow."""
    return _estimates((50e3, MOSCOW), lang, {key: _text(labels, lang) for key, labels in SIZING_ROWS.items()})


def document_sizing(lang: str) -> str:
    """Return the additional resources for documents."""
    labels = {key: _text(labels, lang) for key, labels in DOCUMENT_SIZING_ROWS.items()}
    return _estimates((50e3, MOSCOW), lang, labels)


def documents(lang: str) -> str:
    """Return the measured phases of `make bench-documents`, with a column for each release."""
    results = _results("documents")
    titles = {"beside": "Previous release", "current": "This release"}
    releases = {title: results[name] for name, title in titles.items() if name in results}
    rows = []
    for key, label in DOCUMENT_ROWS.items():
        phase, name = key.split(".")
        if all(phase in phases for phases in releases.values()):
            rows.append((label, *(_number(phases[phase][name], lang) for phases in releases.values())))
    return f"{table([HEADER[0], *releases], rows)}\n\n{_caption(results, lang)}"


def detailed_sizing(lang: str) -> str:
    """Return all estimates for Moscow and for the whole country."""
    return _estimates((MOSCOW, 146e6), lang, {key: key for key in _estimate(MOSCOW, {})})


def settings(lang: str) -> str:
    """Return the estimates for Moscow as each recommended setting is added."""
    keys = (MIGRATION_HOURS, DATABASE_GB)
    overrides: dict[str, float] = {}
    rows = []
    for labels, changes in SETTINGS_ROWS.items():
        overrides |= changes
        estimate = _estimate(MOSCOW, overrides)
        rows.append((_text(labels, lang), *(_number(estimate[key], lang) for key in keys)))
    header = (("Settings", "Настройки"), *(SIZING_ROWS[key] for key in keys))
    return table([_text(labels, lang) for labels in header], rows)


def city(lang: str) -> str:
    return f"{_city_table(CITY_ROWS, lang)}\n\n{_caption(_results('city'), lang)}"


def rate_limit(lang: str) -> str:
    return _city_table(RATE_LIMIT_ROWS, lang)


def booking_rate(lang: str) -> str:
    """Return the measured capacity beside Moscow's need."""
    results = _results("bookings")
    values = {name: results["setup"][name] for name in ("cores", "requests", "schedules")}
    numbers = {name: _number(value, lang) for name, value in values.items()}
    per_second = format_decimal(round(results["maximum"]["per_second"], 1), locale=lang)
    return _text(BOOKING_RATE, lang).format(per_second=per_second, **numbers)


def bookings(lang: str) -> str:
    """Return the capacity, the cost of a booking, and a column for each measured rush."""
    results = _results("bookings")
    costs = [(label, _number(results["maximum"][key], lang)) for key, label in BOOKING_ROWS.items()]
    blocks = [booking_rate(lang), table(HEADER, costs)]
    if results["rush"]:
        header, *rows = (
            [label, *(_number(rush[key], lang) for rush in results["rush"])]
            for key, label in RUSH_ROWS.items()
        )
        blocks.append(table(header, rows))
    return "\n\n".join([*blocks, _caption(results, lang)])


def bookings_beside(lang: str) -> str:
    """Return the cost of a booking and the result of a slow EMIAS, for this release and the previous one."""
    results = _results("bookings-beside")
    rows = [
        [label, *(_number(release[section][key], lang) for release in (results["beside"], results))]
        for (section, key), label in BOOKING_BESIDE_ROWS.items()
    ]
    header = ("Measurement", "Previous release", "This release")
    return "\n\n".join([table(header, rows), _caption(results, lang)])


BLOCKS = {
    block.__name__: block
    for block in (
        headline,
        sizing,
        detailed_sizing,
        settings,
        city,
        rate_limit,
        booking_rate,
        bookings,
        bookings_beside,
        document_sizing,
        documents,
    )
}


def fill(page: str, lang: str) -> str:
    """Return the text of a page with the current figures in each of its blocks."""
    return BLOCK.sub(lambda match: f"{match[1]}\n{BLOCKS[match[2]](lang)}\n\n", page)


def _results(name: str) -> Any:
    return json.loads((ROOT / "deploy" / f"{name}.json").read_text(encoding="utf-8"))


@cache
def _sizing_script() -> dict[str, Any]:
    return runpy.run_path(str(ROOT / "deploy/sizing.py"))


def _estimate(people: float, overrides: Mapping[str, float]) -> dict[str, float]:
    script = _sizing_script()
    assumptions = script["DEFAULT_ASSUMPTIONS"] | script["measured_costs"](script["RESULTS"])
    assumptions |= script["document_costs"](script["DOCUMENT_RESULTS"]) | overrides
    return dict(
        script["requirements"](people, assumptions) | script["document_requirements"](people, assumptions)
    )


def _estimates(populations: Sequence[float], lang: str, labels: Mapping[str, str]) -> str:
    columns = [_estimate(people, {}) for people in populations]
    rows = [(label, *(_number(column[key], lang) for column in columns)) for key, label in labels.items()]
    title = _text(("Insured people", "Застрахованных"), lang)
    return table([title, *(_number(people, lang) for people in populations)], rows)


def _city_table(labels: Mapping[str, str], lang: str) -> str:
    results = _results("city")
    rows = []
    for key, label in labels.items():
        phase, name = key.split(".")
        rows.append((label, _number(results[phase][name], lang)))
    return table(HEADER, rows)


def _caption(results: Mapping[str, Any], lang: str) -> str:
    """Return the hardware of a measurement, and its date and the machine's load if they were recorded."""
    machine = results["machine"]
    parts = [
        machine.get("date"),
        machine["cpu"],
        f"{results['setup']['cores']} cores",
    ]
    if "load" in machine:
        parts.append(f"load average before the run: {_number(machine['load'], lang)}")
    return ", ".join(filter(None, parts))


def _text(labels: tuple[str, str], lang: str) -> str:
    return labels[lang == "ru"]


def _number(value: float, lang: str) -> str:
    return format_decimal(round(value, 2 if value < 10 else 0), locale=lang)
