"""The pages and forms of one record."""

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, VALUES, WORK, Right
from medmost.domain.reasons import RULES, Reason
from medmost.features.citizens.citizen.schemas import MAX_TEXT_LENGTH, FileReport, ListRecordReports
from medmost.features.citizens.links.schemas import FollowLink
from medmost.features.common.views import findings_context, fingerprint_of, record_names
from medmost.features.reconciliation.audit.schemas import ListFindings
from medmost.features.records.conflicts.views import field_comparisons
from medmost.features.records.pairs.choices import (
    ATTRIBUTE_LABELS,
    DELIVERY_STATE_LABELS,
    DISPLAY_LABELS,
    PERSON_ROLE_LABELS,
    SENT_BY_LABELS,
    SEX_LABELS,
)
from medmost.features.records.pairs.schemas import (
    ReleasePair,
    ShowCard,
    ShowIdentity,
)
from medmost.i18n.formatting import compared_whole, format_value
from medmost.i18n.journal_entries import copy_removed_at, record_history
from medmost.web.filters import TASK_FILTERS, filter_query, parse_filters, return_address
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Id, Ports, current_user
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen


@get("/pairs/{pair:int}", include_in_schema=False, opt=RECORDS)
async def card(request: WebRequest, ports: Ports, pair: Id) -> Response[str]:
    show_values = current_user(request).may(Right.VALUES)
    lang = page_language(request)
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
        field_rows=field_comparisons(details, lang, compared_whole) if show_values else [],
        show_values=show_values,
        statuses=statuses,
        reports=await ports.run(ListRecordReports(pair, show_values))
        if current_user(request).may(Right.INCIDENTS)
        else [],
        record_names=await record_names(request, ports, [pair]),
        history=history,
        max_report_length=MAX_TEXT_LENGTH,
        withdrawn_at=copy_removed_at(details.story, pair),
        fingerprint=fingerprint,
        delivery_state_labels=DELIVERY_STATE_LABELS,
        display_labels=DISPLAY_LABELS,
        sent_by_labels=SENT_BY_LABELS,
        **await findings_context(request, ports, ListFindings(pair=pair), {"pair": pair}),
    )


@post("/pairs/{pair:int}/release", include_in_schema=False, opt=WORK, status_code=303)
async def release(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    """Check a pair again after the user has fixed the cause. This never accepts an identity."""
    return await _release(request, ports, ReleasePair(pair=pair, check_only=True))


@get("/pairs/{pair:int}/identity", include_in_schema=False, opt=VALUES)
async def identity(request: WebRequest, ports: Ports, pair: Id) -> Response[str]:
    """Show the people whom a held pair involves side by side."""
    return render_screen(
        request,
        "identity.html",
        follow_effect=await ports.effect(FollowLink(pair, True)),  # first, so it is never newer than the page
        card=await ports.run(ShowCard(pair, True)),
        review=await ports.run(ShowIdentity(pair)),
        attribute_labels=ATTRIBUTE_LABELS,
        person_role_labels=PERSON_ROLE_LABELS,
        sex_labels=SEX_LABELS,
        back=filter_query(parse_filters(request, *TASK_FILTERS)),
        format_value=format_value,
    )


@post("/pairs/{pair:int}/identity", include_in_schema=False, opt=WORK, status_code=303)
async def accept_identity(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    """Accept the identity that the user has compared and confirmed."""
    form = await request.form()
    seen = str(form.get("seen", ""))
    same_person = form.get("answer") == "same"
    return await _release(request, ports, ReleasePair(pair=pair, seen=seen, same_person=same_person))


@post("/pairs/{pair:int}/withdrawn", include_in_schema=False, opt=WORK, status_code=303)
async def confirm_withdrawal(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    await ports.run(ReleasePair(pair=pair, withdrawn=True))
    return Redirect(return_address(request, f"/pairs/{pair}"), status_code=303)


@post("/pairs/{pair:int}/report", include_in_schema=False, opt=WORK, status_code=303)
async def file_report(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    """Record a caller's report that the record is not theirs."""
    await ports.run(FileReport(pair, str((await request.form()).get("text", ""))))
    return Redirect(f"/pairs/{pair}", status_code=303)


async def _release(request: WebRequest, ports: ConsolePorts, operation: ReleasePair) -> Redirect:
    confirmation = "held_again" if operation.exit_code(await ports.run(operation)) else "released"
    return Redirect(return_address(request, f"/pairs/{operation.pair}", said=confirmation), status_code=303)


@post("/pairs/{pair:int}/follow", include_in_schema=False, opt=WORK, status_code=303)
async def follow(request: WebRequest, ports: Ports, pair: Id) -> Redirect:
    """Record whether the policy belongs to the linked patient. If it does, the link is moved to it."""
    same = (await request.form()).get("answer") == "same"
    await ports.run(FollowLink(pair, same))
    return Redirect(
        return_address(request, f"/pairs/{pair}", said="followed" if same else "another"), status_code=303
    )
