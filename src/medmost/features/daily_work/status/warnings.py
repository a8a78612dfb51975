"""Warnings about the service itself, such as an outage or a pending approval. Records are left to tasks."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from medmost.auth.roles import Right, SignedInUser
from medmost.features.daily_work.status.choices import APPROVAL_LABELS, PROBLEM_LABELS
from medmost.features.daily_work.status.schemas import Status
from medmost.features.daily_work.tasks.causes import CRITICAL, MINOR, SERIOUS, SEVERITIES, SEVERITY_LABELS
from medmost.i18n.choices import ADVICE_LABELS
from medmost.i18n.formatting import pause_note, short_time
from medmost.i18n.names import Lang, Titles, kind_name, parse, system_name
from medmost.i18n.routes import describe_stall, route_advice
from medmost.i18n.stale_lists import describe_delay
from medmost.logging import mask
from medmost.operations.base import Attention

SEVERITY: Final = {
    "approval": SERIOUS,
    "proposed": MINOR,
    "outage": CRITICAL,
    "denied": CRITICAL,
    "stalled": CRITICAL,
    "template": CRITICAL,
    "registry": CRITICAL,
    "unreadable_list": SERIOUS,
    "stale": SERIOUS,
    "lost_webhooks": SERIOUS,
    "certificate": SERIOUS,
    "paused": CRITICAL,
    "consent": SERIOUS,
}
"""The severity of each type of warning."""

PAGES: Final = {
    "outage": "/systems",
    "denied": "/systems",
    "stalled": "/notices",
    "certificate": "/systems",
    "template": "/documents",
    "registry": "/documents?state=signed",
    "unreadable_list": "/systems",
    "stale": "/schedule",
    "lost_webhooks": "/schedule",
    "paused": "/stages",
    "consent": "/links",
}
"""The console page on which an operator handles each type of problem."""

MAX_LISTED_PARTS: Final = 12
"""The maximum number of parts listed for a concern. Additional parts are only counted."""

CERTIFICATE_WARNING_DAYS: Final = 30

_CERTIFICATE_CODES: Final = (
    (1, "MM-CERTIFICATE-DAY"),
    (7, "MM-CERTIFICATE-WEEK"),
    (30, "MM-CERTIFICATE-MONTH"),
)

_APPROVAL_RIGHTS: Final = {
    "/bulk": Right.BULK,
    "/clinics": Right.SETTINGS,
    "/stages": Right.SETTINGS,
    "/mappings": Right.SETTINGS,
}


class ConcernPart(msgspec.Struct, frozen=True):
    """One of the kinds or systems that have the same problem."""

    name: str
    count: int
    page: str


class Concern(msgspec.Struct, frozen=True, kw_only=True):
    """A group of problems with the same cause."""

    what: str
    severity: str
    severity_label: str
    label: str
    code: str
    count: int
    parts: list[ConcernPart]
    more: int  # the number of parts that are not listed
    since: str
    note: str = ""  # the author, end time and reason of a pause
    advice: str
    page: str


def filter_for_user(attention: Iterable[Attention], me: SignedInUser | None) -> list[Attention]:
    """Adapt the items to the current user.

    An approval that this user cannot give is changed to `proposed`. If no user is signed in, as on a wall
    display, user names and reasons are removed.
    """

    def personalize(item: Attention) -> Attention:
        if item.get("what") != "approval":
            return item
        can_approve = me is not None and me.may(_APPROVAL_RIGHTS[item["page"]]) and me.name != item.get("by")
        return item if can_approve else item | {"what": "proposed"}

    return [personalize(item if me is not None else item | {"by": "", "reason": ""}) for item in attention]


def concerns(status: Status, attention: Iterable[Attention], lang: Lang, titles: Titles) -> list[Concern]:
    """Group the items by cause. Approvals come first, then the most severe."""
    all_items = list(attention)
    groups = dict[tuple[str, str, str], list[Attention]]()
    paused = {
        (item.get("system", ""), item.get("kind", "")) for item in all_items if item.get("what") == "paused"
    }
    all_items += [
        item
        for item in _items_from_status(status, lang)
        if item["what"] != "paused" or (item.get("system", ""), item.get("kind", "")) not in paused
    ]
    for item in all_items:
        note = pause_note(item, lang) if item.get("what") == "paused" else ""
        groups.setdefault((item["what"], item.get("code", ""), note), []).append(item)
    grouped = [
        _build_concern(what, code, note, items=items, lang=lang, titles=titles)
        for (what, code, note), items in groups.items()
    ]
    grouped += _stalled_routes(status, lang, titles)
    positions = {what: position for position, what in enumerate(SEVERITY)}
    return sorted(
        grouped,
        key=lambda concern: (
            concern.what != "approval",
            SEVERITIES.index(concern.severity),
            positions.get(concern.what, len(positions)),
        ),
    )


def _stalled_routes(status: Status, lang: Lang, titles: Titles) -> list[Concern]:
    """Return a concern for each route and error, with the route's own name and advice."""
    groups = dict[tuple[str, str, str], list[Attention]]()
    for entry in status.stalled_routes:
        item: Attention = {"what": "stalled", "kind": entry.kind, "since": entry.since}
        groups.setdefault((entry.route, entry.system, entry.code), []).append(item)
    return [
        msgspec.structs.replace(
            _build_concern("stalled", code, "", items=items, lang=lang, titles=titles),
            label=describe_stall(route, system, lang),
            advice=route_advice(route, code).text(lang),
        )
        for (route, system, code), items in groups.items()
    ]


def _items_from_status(status: Status, lang: Lang) -> list[Attention]:
    """Derive items from the status: outages, pauses, expiring certificates and stale kinds."""
    items: list[Attention] = []
    for name, system in status.systems.items():
        if not system.reachable:
            items.append(
                {"what": "outage", "code": "MM-SYS-DOWN", "system": name, "since": system.last_ok or ""}
            )
        if system.denied:
            items.append({"what": "denied", "code": system.denied, "system": name})
        items += [{"what": "paused", "system": name}] if system.paused else []
        days = system.certificate_days
        if days is not None and days <= CERTIFICATE_WARNING_DAYS:
            code = next(code for max_days, code in _CERTIFICATE_CODES if days <= max_days)
            items.append({"what": "certificate", "code": code, "system": name})
    for name, kind in status.kinds.items():
        items += [{"what": "paused", "kind": name}] if kind.paused else []
    for entry in status.stale_lists:
        delay = describe_delay(entry.age_seconds, entry.last_error, lang)
        items.append(
            {"what": "stale", "code": entry.code, "system": entry.system, "kind": entry.kind, "reason": delay}
        )
    items += [
        {"what": "template", "code": failure.code, "kind": failure.kind, "reason": failure.why[lang]}
        for failure in status.template_errors
    ]
    items += [
        {"what": "registry", "code": entry.code, "reason": entry.organization, "since": entry.since}
        for entry in status.rejected_organizations
    ]
    return items


def _build_concern(
    what: str, code: str, note: str, *, items: Sequence[Attention], lang: Lang, titles: Titles
) -> Concern:
    page = PAGES.get(what, "")
    severity = SEVERITY[what]
    counts: dict[tuple[str, str], int] = {}
    for part in (_build_part(item, page, lang, titles) for item in items):
        counts[part.name, part.page] = counts.get((part.name, part.page), 0) + part.count
    parts = [ConcernPart(name, count, part_page) for (name, part_page), count in counts.items() if name]
    times = [time for item in items if (time := parse(item.get("since")))]
    return Concern(
        what=what,
        severity=severity,
        severity_label=SEVERITY_LABELS[lang][severity],
        label=PROBLEM_LABELS[lang].get(what, ""),
        code=mask(code),
        count=sum(item.get("count", 1) for item in items),
        parts=parts[:MAX_LISTED_PARTS],
        more=len(parts[MAX_LISTED_PARTS:]),
        note=note,
        since=short_time(min(times), lang) if times else "",
        advice=ADVICE_LABELS[lang].get(what, ""),
        page=page,
    )


def _build_part(item: Attention, page: str, lang: Lang, titles: Titles) -> ConcernPart:
    if item_page := item.get("page"):
        return ConcernPart(APPROVAL_LABELS[lang][item_page], item.get("count", 1), item_page)
    if item["what"] == "registry":
        return ConcernPart(item["reason"], 1, page)
    names = (system_name(item.get("system", ""), lang), kind_name(item.get("kind", ""), lang, titles))
    title = " · ".join(name for name in names if name)
    has_reason = item["what"] in ("stale", "template")
    return ConcernPart(f"{title}. {item['reason']}" if has_reason else title, item.get("count", 1), page)
