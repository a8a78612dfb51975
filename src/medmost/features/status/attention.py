"""What needs a person now: gravest first, alike things together, each with the way to its page."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from medmost.auth.roles import Right, SignedInUser
from medmost.domain.values.moscow_time import MOSCOW
from medmost.i18n.formatting import pause_note
from medmost.i18n.names import Lang, Titles, kind_name, parse, system_name
from medmost.i18n.texts import TEXTS
from medmost.logging import mask
from medmost.operations.base import Attention

CRITICAL, SERIOUS, MINOR = "critical", "serious", "minor"


GRAVITY: Final = {
    "approval": SERIOUS, "proposed": MINOR,
    "outage": CRITICAL, "quarantined": CRITICAL, "brake": CRITICAL, "dead": CRITICAL, "drift": CRITICAL,
    "ambiguous": SERIOUS, "duplicate": SERIOUS, "refused": SERIOUS, "conflict": SERIOUS, "stale": SERIOUS,
    "certificate": SERIOUS, "paused": CRITICAL, "invalid": MINOR,
    "insurance": MINOR,
}  # fmt: skip


"""Another patient shown, nothing sent, or a record lost; then what one record needs; then the rest."""


PLACES: Final = {
    "outage": "/systems", "certificate": "/systems", "stale": "/schedule", "paused": "/stages",
    "brake": "/brakes",
    "drift": "/drift", "dead": "/dead", "conflict": "/conflicts", "duplicate": "/waiting?state=ambiguous",
    "invalid": "/waiting?state=invalid", "ambiguous": "/waiting?state=ambiguous",
    "refused": "/waiting?state=refused",
    "quarantined": "/waiting?state=quarantined",
    "insurance": "/waiting?state=insurance",
}  # fmt: skip


"""Where a person acts on it."""


BY_KIND: Final = ("conflict", "dead", "invalid", "ambiguous", "refused", "quarantined", "duplicate")


NAMED: Final = 12


"""Parts of one trouble that are named; more are counted."""


CERTIFICATE_SHORT: Final = 30


_ORDER: Final = (CRITICAL, SERIOUS, MINOR)


_CERTIFICATE_CODES: Final = (
    (1, "MM-CERTIFICATE-DAY"),
    (7, "MM-CERTIFICATE-WEEK"),
    (30, "MM-CERTIFICATE-MONTH"),
)


_APPROVES: Final = {"/bulk": Right.BULK, "/stages": Right.SETTINGS, "/mappings": Right.SETTINGS}


class Part(msgspec.Struct, frozen=True):
    """One kind or system among several with the same trouble."""

    name: str
    count: int
    page: str


class Concern(msgspec.Struct, frozen=True, kw_only=True):
    what: str
    gravity: str
    label: str
    code: str
    count: int
    parts: list[Part]
    more: int  # parts that are not named
    since: str
    note: str = ""  # who has paused it, until when and why
    advice: str
    page: str


def addressed(attention: Iterable[Attention], me: SignedInUser | None) -> list[Attention]:
    """The same for one person: what waits for somebody else's approval is only `proposed`.

    A screen on the wall, where nobody is signed in,
    shows neither keys of records nor what people have written.
    """

    def told(item: Attention) -> Attention:
        if item.get("what") != "approval":
            return item
        mine = me is not None and me.may(_APPROVES[item["page"]]) and me.name != item.get("by")
        return item if mine else item | {"what": "proposed"}

    return [
        told(item if me is not None else item | {"key": "", "by": "", "reason": ""}) for item in attention
    ]


def concerns(
    status: Mapping[str, Any], attention: Iterable[Attention], lang: Lang, titles: Titles
) -> list[Concern]:
    """Everything of one reason in one place."""
    known, alike = list(attention), dict[tuple[str, str, str], list[Attention]]()
    paused = {
        (item.get("system", ""), item.get("kind", "")) for item in known if item.get("what") == "paused"
    }
    known += [
        item
        for item in _standing(status)
        if item["what"] != "paused" or (item.get("system", ""), item.get("kind", "")) not in paused
    ]
    for item in known:
        note = pause_note(item, lang) if item.get("what") == "paused" else ""
        alike.setdefault((item.get("what", "other"), item.get("code", ""), note), []).append(item)
    found = [_concern(what, code, note, items, lang, titles) for (what, code, note), items in alike.items()]
    places = {what: place for place, what in enumerate(GRAVITY)}
    return sorted(found, key=lambda one: (one.what != "approval", _ORDER.index(one.gravity),
                                          places.get(one.what, len(places))))  # fmt: skip


def _standing(status: Mapping[str, Any]) -> list[Attention]:
    """What the numbers of a status say by themselves."""
    found: list[Attention] = []
    for system, system_status in status.get("systems", {}).items():
        if not system_status.get("reachable"):
            found.append(
                {
                    "what": "outage",
                    "code": "MM-SYS-DOWN",
                    "system": system,
                    "since": system_status.get("last_ok") or "",
                }
            )
        found += [{"what": "paused", "system": system}] if system_status.get("paused") else []
        days = system_status.get("certificate_days")
        if days is not None and days <= CERTIFICATE_SHORT:
            code = next(code for most, code in _CERTIFICATE_CODES if days <= most)
            found.append({"what": "certificate", "code": code, "system": system})
    for kind, kind_status in status.get("kinds", {}).items():
        found += [{"what": "stale", "code": "MM-STALE", "kind": kind}] if kind_status.get("stale") else []
        found += [{"what": "paused", "kind": kind}] if kind_status.get("paused") else []
    found += [{"what": "drift", "code": one["code"], "kind": one["kind"], "since": one["since"]}
              for one in status.get("drift", ())]  # fmt: skip
    return found


def _concern(
    what: str, code: str, note: str, items: Sequence[Attention], lang: Lang, titles: Titles
) -> Concern:
    words = TEXTS[lang]
    known = what if f"what_{what}" in words else "other"
    page = PLACES.get(known, "")
    counts: dict[tuple[str, str], int] = {}
    for part in (_part(item, known, page, lang, titles) for item in items):
        counts[part.name, part.page] = counts.get((part.name, part.page), 0) + part.count
    parts = [Part(name, count, place) for (name, place), count in counts.items() if name]
    times = [time for item in items if (time := parse(item.get("since")))]
    return Concern(
        what=known,
        gravity=GRAVITY.get(known, SERIOUS),
        label=words[f"what_{known}"],
        code=mask(code),
        count=sum(item.get("count", 1) for item in items),
        parts=parts[:NAMED],
        more=len(parts[NAMED:]),
        note=note,
        since=f"{min(times).astimezone(MOSCOW):%d.%m %H:%M}" if times else "",
        advice=words[f"do_{known}"],
        page=page,
    )


def _part(item: Attention, what: str, page: str, lang: Lang, titles: Titles) -> Part:
    if where := item.get("page"):
        return Part(TEXTS[lang][f"menu_{where.strip('/')}"], item.get("count", 1), where)
    kind = item.get("kind", "")
    names = (
        system_name(item.get("system", ""), lang),
        kind_name(kind, lang, titles),
        mask(item.get("key", "")),
    )
    if what in BY_KIND and kind and page:
        page = f"{page}{'&' if '?' in page else '?'}kind={kind}"
    return Part(" · ".join(name for name in names if name), item.get("count", 1), page)
