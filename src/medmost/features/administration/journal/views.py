"""The console page on which auditors filter the journal by action, user and date, and verify it."""

from datetime import datetime, timedelta
from typing import Any, Final

import msgspec
from litestar import Response, get, post

from medmost.auth.roles import Right
from medmost.domain.values.moscow_time import MOSCOW, start_of_day
from medmost.features.administration.journal.schemas import JournalPage, ListJournal, VerifyJournal
from medmost.features.common.views import record_names
from medmost.features.records.pairs.schemas import MANUAL_REVIEW_STATES, DescribePairs
from medmost.i18n.journal_details import MAX_LISTED_RECORDS
from medmost.i18n.journal_labels import ACTION_LABELS
from medmost.i18n.names import Lang
from medmost.store.history.journal import INCIDENTS
from medmost.web.filters import MAX_DIGITS
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

JOURNAL: Final = {"right": Right.JOURNAL}
MAX_PAIR_ID: Final = 2**53
DEFAULT_INCIDENT_PERIOD: Final = timedelta(days=7)


class Filter(msgspec.Struct, kw_only=True):
    """The raw values of the filter form. `since` and `until` are dates in Moscow time."""

    act: str = ""
    actor: str = ""
    way: str = ""
    since: str = ""
    until: str = ""
    people: str = ""
    patient: str = ""


def _parse_filter(request: WebRequest) -> Filter:
    names = Filter.__struct_fields__
    form = Filter(**{name: request.query_params.get(name, "").strip() for name in names})
    if form.act == INCIDENTS and not form.since:
        form.since = str(datetime.now(MOSCOW).date() - DEFAULT_INCIDENT_PERIOD)
    is_pair_id = form.patient.isascii() and form.patient.isdigit() and len(form.patient) < MAX_DIGITS
    if not (is_pair_id and int(form.patient) <= MAX_PAIR_ID):
        form.patient = ""
    return form


def _build_request(form: Filter, before: str = "") -> ListJournal:
    """Convert the form values to a request. `before` is the Unix time at which the previous page ended."""
    before_valid = before.isascii() and before.replace(".", "", 1).isdigit() and len(before) < MAX_DIGITS
    return ListJournal(
        act=form.act,
        actor=form.actor,
        way=form.way,
        patient=int(form.patient) if form.patient else None,
        by_people=bool(form.people),
        since=start_of_day(form.since),
        before=float(before) if before_valid else start_of_day(form.until, later=1),
    )


def _filter_actions(selected: str, lang: Lang) -> list[tuple[str, str]]:
    """Return every action with its label, in alphabetical order after the patient mix-ups."""
    labels = {selected: selected, **ACTION_LABELS[lang]} if selected else ACTION_LABELS[lang]
    return sorted(labels.items(), key=lambda item: (item[0] != INCIDENTS, item[1].casefold()))


def listed_pairs(entry: dict[str, Any]) -> list[int]:
    """Return the IDs of the first few records that an entry names, starting with the held ones."""
    states = entry.get("pairs") or dict.fromkeys(entry.get("viewed", ()), "")
    ordered = sorted(states, key=lambda pair: states[pair].partition(" ")[0] not in MANUAL_REVIEW_STATES)
    return [int(pair) for pair in ordered[:MAX_LISTED_RECORDS]]


async def _render_page(
    request: WebRequest,
    ports: ConsolePorts,
    page: JournalPage,
    form: Filter,
    integrity_errors: list[str] | None = None,
) -> Response[str]:
    filters = {name: text for name, text in msgspec.to_builtins(form).items() if text}
    pair_ids = sorted({pair for entry in page.rows for pair in listed_pairs(entry)})
    return render_screen(
        request,
        "journal.html",
        listing=page,
        listed_pairs=listed_pairs,
        records={record.pair: record for record in await ports.run(DescribePairs(pair_ids))},
        record_names=await record_names(request, ports, pair_ids),
        form=form,
        query_params=filters,
        export_filters=msgspec.to_builtins(_build_request(form)),
        integrity_errors=integrity_errors,
        actions=_filter_actions(form.act, page_language(request)),
    )


@get("/journal", include_in_schema=False, opt=JOURNAL)
async def journal(request: WebRequest, ports: Ports) -> Response[str]:
    form = _parse_filter(request)
    page = await ports.run(_build_request(form, request.query_params.get("before", "")))
    return await _render_page(request, ports, page, form)


@post("/journal/verify", include_in_schema=False, opt=JOURNAL, status_code=200)
async def verify(request: WebRequest, ports: Ports) -> Response[str]:
    """Verify the journal, and display the result above the newest entries."""
    verified = await ports.run(VerifyJournal())
    page = await ports.run(ListJournal())
    integrity_errors = verified.broken if page_language(request) == "en" else verified.broken_ru
    return await _render_page(request, ports, page, Filter(), integrity_errors)
