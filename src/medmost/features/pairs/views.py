"""Pages for the review list and record details."""

from __future__ import annotations

from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect
from msgspec import UNSET

from medmost.auth.roles import RECORDS, VALUES, WORK, Right
from medmost.domain.reasons import RULES, Reason
from medmost.features.citizen.schemas import ListRecordReports
from medmost.features.common.views import assignments_of, fingerprint_of, kinds_of, record_names
from medmost.features.conflicts.views import field_comparisons
from medmost.features.links.schemas import FollowLink
from medmost.features.pairs.choices import (
    ATTRIBUTE_LABELS,
    CLINIC_REASON_LABELS,
    DELIVERY_STATE_LABELS,
    DISPLAY_LABELS,
    PERSON_ROLE_LABELS,
    SENT_BY_LABELS,
    SEX_LABELS,
)
from medmost.features.pairs.schemas import (
    INSURANCE,
    ListCauses,
    ListClinics,
    ListPairs,
    ReleasePair,
    ShowCard,
    ShowIdentity,
    UnreadCause,
)
from medmost.i18n.field_errors import invalid_reason
from medmost.i18n.formatting import as_text, format_value
from medmost.i18n.journal_entries import record_history
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, system_name
from medmost.web.filters import parse_filters, to_operation_fields
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

WAITING: Final = ("quarantined", "ambiguous", "refused", "invalid", INSURANCE, "foreign", "gap", "withheld")
PAGE_SIZE: Final = 50
MAX_VALUE_LENGTH: Final = 100


@get("/waiting", include_in_schema=False, opt=RECORDS)
async def waiting(request: WebRequest, ports: Ports) -> Response[str]:
    """List the records that are held for review, optionally filtered by the reason."""
    query, fingerprint = parse_filters(request, "clinic", "whose"), await fingerprint_of(ports, "waiting")
    if query.get("state") not in WAITING:
        query.pop("state", None)
    show_values = current_user(request).may(Right.VALUES)
    rows = await ports.run(
        ListPairs(**to_operation_fields(request, query), limit=PAGE_SIZE + 1, values=show_values)
    )
    next_cursor = rows[PAGE_SIZE - 1].pair if len(rows) > PAGE_SIZE else None
    causes = await _causes(request, ports, query) if query.get("state") in (None, "invalid") else []
    unused = (await ports.conditions()).unused_pages
    return render_screen(
        request,
        "waiting.html",
        rows=rows[:PAGE_SIZE],
        next_cursor=next_cursor,
        filters=query,
        kinds=await kinds_of(ports),
        states=[
            state
            for state in WAITING
            if state == query.get("state") or f"/waiting?state={state}" not in unused
        ],
        cause_groups=causes,
        record_names=await record_names(request, ports, [row.pair for row in rows[:PAGE_SIZE]]),
        fingerprint=fingerprint,
        assignments=await assignments_of(ports),
        clinics=await ports.run(ListClinics()),
    )


async def _causes(request: WebRequest, ports: ConsolePorts, query: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the template context for each cause of invalid records, including a message for the clinic."""
    user, lang = current_user(request), page_language(request)
    causes = await ports.run(ListCauses(query.get("kind"), values=user.may(Right.VALUES)))
    names = await record_names(request, ports, [row.pair for cause in causes for row in cause.rows])
    return [
        {
            "cause": cause,
            "names": names,
            "text": clinic_message(cause, lang),
            "received_values": [
                "" if row.value is UNSET else as_text(row.value)[:MAX_VALUE_LENGTH] for row in cause.rows
            ],
        }
        for cause in causes
    ]


def clinic_message(cause: UnreadCause, lang: Lang) -> str:
    """Return a message for the clinic that maintains these records. It uses the remote system's IDs."""
    reason = CLINIC_REASON_LABELS[lang].get(cause.reason, invalid_reason(cause.reason, cause.allowed, lang))
    refs = cause.refs
    omitted_count = cause.count - len(refs)
    message = Label(
        "Hello,\n\n"
        'The field "{field}" is incorrect in some {system} records: {why}. Please correct it. The '
        "records will then be sent automatically.\n\n"
        "Record IDs: {records}"
    )
    return message.text(lang).format(
        system=system_name(cause.side, lang),
        field=cause.title[lang],
        why=reason.format(code=cause.code),
        records=", ".join(refs) + (f" (+{omitted_count})" if omitted_count > 0 else ""),
    )


@get("/pairs/{pair:int}", include_in_schema=False, opt=RECORDS)
async def card(request: WebRequest, ports: Ports, pair: Id) -> Response[str]:
    show_values, lang = current_user(request).may(Right.VALUES), page_language(request)
    fingerprint = await fingerprint_of(ports, "record", pair)
    details = await ports.run(ShowCard(pair, show_values))
    history = record_history(
        details.story, pair, lang, lambda _, name: details.titles.get(name, {}).get(lang, name)
    )
    statuses = [(row.status, format_value(row.at, {}, lang), row.channel) for row in details.history]
    return render_screen(
        request,
        "record.html",
        card=details,
        actions=RULES[Reason(details.hold)].actions if details.hold else ("check",),
        field_rows=field_comparisons(details, lang) if show_values else [],
        show_values=show_values,
        statuses=statuses,
        reports=await ports.run(ListRecordReports(pair, show_values))
        if current_user(request).may(Right.INCIDENTS)
        else [],
        record_names=await record_names(request, ports, [pair]),
        history=history,
        fingerprint=fingerprint,
        assignments=await assignments_of(ports),
        delivery_state_labels=DELIVERY_STATE_LABELS,
        display_labels=DISPLAY_LABELS,
        sent_by_labels=SENT_BY_LABELS,
    )


@post("/pairs/{pair:int}/release", include_in_schema=False, opt=WORK, status_code=303)
async def release(ports: Ports, pair: Id) -> Redirect:
    """Check a pair again after the user has fixed the cause. This never accepts an identity."""
    return await _release(ports, ReleasePair(pair=pair, check_only=True))


@get("/pairs/{pair:int}/identity", include_in_schema=False, opt=VALUES)
async def identity(request: WebRequest, ports: Ports, pair: Id) -> Response[str]:
    """Show the people whom a held pair involves side by side."""
    return render_screen(
        request,
        "identity.html",
        card=await ports.run(ShowCard(pair, True)),
        review=await ports.run(ShowIdentity(pair)),
        attribute_labels=ATTRIBUTE_LABELS,
        person_role_labels=PERSON_ROLE_LABELS,
        sex_labels=SEX_LABELS,
        format_value=format_value,
    )


@post("/pairs/{pair:int}/identity", include_in_schema=False, opt=WORK, status_code=303)
async def accept_identity(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    """Accept the identity that the user has compared and confirmed."""
    form = await request.form()
    seen, same_person = str(form.get("seen", "")), form.get("answer") == "same"
    return await _release(ports, ReleasePair(pair=pair, seen=seen, same_person=same_person))


@post("/pairs/{pair:int}/withdrawn", include_in_schema=False, opt=WORK, status_code=303)
async def confirm_withdrawal(ports: Ports, pair: Id) -> Redirect:
    await ports.run(ReleasePair(pair=pair, withdrawn=True))
    return Redirect(f"/pairs/{pair}", status_code=303)


async def _release(ports: ConsolePorts, operation: ReleasePair) -> Redirect:
    held_again = operation.exit_code(await ports.run(operation))
    return Redirect(
        f"/pairs/{operation.pair}?said={'held_again' if held_again else 'released'}", status_code=303
    )


@post("/pairs/{pair:int}/follow", include_in_schema=False, opt=WORK, status_code=303)
async def follow(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    """Record whether the policy belongs to the linked patient. If it does, the link is moved to it."""
    same = (await request.form()).get("answer") == "same"
    await ports.run(FollowLink(pair, same))
    return Redirect(f"/pairs/{pair}?said={'followed' if same else 'another'}", status_code=303)
