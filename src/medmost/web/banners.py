"""The banners at the top of every page, which describe outages, safety stops and pauses."""

from datetime import UTC, datetime

import msgspec

from medmost.auth.roles import SignedInUser
from medmost.i18n.formatting import format_number, pause_note, short_time
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang, Titles, iso, kind_name, system_name
from medmost.i18n.safety_stops import REASONS
from medmost.operations.conditions import Conditions, Disruption


class Banner(msgspec.Struct, frozen=True):
    """One banner. `title` is also displayed in the browser tab, and `page` is where to handle the problem."""

    what: str
    title: str
    text: str
    page: str


def banners(conditions: Conditions, user: SignedInUser | None, lang: Lang, titles: Titles) -> list[Banner]:
    """Return a banner for each outage, for each cause of a safety stop and for each pause.

    An anonymous user, such as a wall display, does not see who set a pause or why.
    """
    outages: list[Banner] = []
    stops: dict[str, list[Disruption]] = {}
    pauses: dict[tuple[str, str], list[Disruption]] = {}
    for item in conditions.disruptions:
        if item.what == "outage":
            title = Label("{system} is unreachable").text(lang).format(system=system_name(item.system, lang))
            queue = Label("queued: {count}").text(lang).format(count=format_number(item.queued, lang))
            outages.append(Banner("outage", title, _since(item.since, lang) + queue, "/systems"))
        elif item.what == "denied":
            title = Label("{system}: access denied").text(lang).format(system=system_name(item.system, lang))
            outages.append(Banner("outage", title, _since(item.since, lang) + item.code, "/systems"))
        elif item.what == "brake":
            stops.setdefault(item.code, []).append(item)
        else:
            author = {"by": item.by, "reason": item.reason} if user else {}
            note = pause_note({"until": iso(item.until), **author}, lang)
            pauses.setdefault(("/systems" if item.system else "/stages", note), []).append(item)

    def scope(items: list[Disruption]) -> str:
        kinds = {item.kind for item in items if item.kind}
        if len(kinds) == conditions.kind_count or any(not item.kind and not item.system for item in items):
            return Label("all data types").text(lang)
        names = (system_name(item.system, lang) or kind_name(item.kind, lang, titles) for item in items)
        return ", ".join(dict.fromkeys(names))

    def describe_stop(code: str, items: list[Disruption]) -> str:
        cause = REASONS[code].text(lang) if code in REASONS else code
        return f"{_since(items[0].since, lang)}{scope(items)} · {cause}"

    return [
        *outages,
        *(
            Banner("brake", Label("Safety stop").text(lang), describe_stop(*stop), "/brakes")
            for stop in stops.items()
        ),
        *(
            Banner(
                "pause",
                Label("Sending is paused").text(lang),
                " · ".join(filter(None, (scope(items), note))),
                page,
            )
            for (page, note), items in pauses.items()
        ),
    ]


def _since(moment: float | None, lang: Lang) -> str:
    if moment is None:
        return ""
    return f"{Label('since').text(lang)} {short_time(datetime.fromtimestamp(moment, UTC), lang)} · "
