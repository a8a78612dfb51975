"""Rendering of notifications.

Notifications contain only systems, kinds, clinics, codes, counts and times. They never contain personal data.
"""

from collections.abc import Sequence
from datetime import datetime
from types import MappingProxyType
from typing import Final

import msgspec

from medmost.features.daily_work.notifications.catalog import NOTIFICATIONS
from medmost.features.daily_work.notifications.state import Event, Notification
from medmost.i18n.labels import NotificationText
from medmost.i18n.names import Lang, Titles, duration, format_moment, kind_name, system_name
from medmost.i18n.routes import route_advice, route_title
from medmost.i18n.safety_stops import DRIFTS, REASONS
from medmost.i18n.stale_lists import describe_delay
from medmost.logging import mask

MAX_SUMMARIZED: Final = 10  # a message in Telegram has at most 4,096 characters
_CERTIFICATE_EXPIRY: Final = {
    "MM-CERTIFICATE-DAY": NotificationText("Expires within a day"),
    "MM-CERTIFICATE-MONTH": NotificationText("Expires within 30 days"),
    "MM-CERTIFICATE-WEEK": NotificationText("Expires within 7 days"),
}
_LINK_CAUSES: Final = {
    "MM-LINK-EXPIRED": NotificationText("The consents have expired, so new ones are required"),
    "MM-LINK-WITHDRAWN": NotificationText("An imported list shows that the consents were withdrawn"),
    "MM-LINK-AGE": NotificationText("The patients' age requires the consent of another person"),
    "": NotificationText("A policy describes another person or was deleted, or a death was reported"),
}
_DENIED_LIST: Final = (
    NotificationText("{system}: no permission to read {kind}"),
    NotificationText(
        "Since {since}, the system has denied access to {kind} ({code}), although it accepts other "
        "requests. Polling is retried from the same position.\n"
        "What to do: ask the system's administrator to grant medmost permission to read this data type."
    ),
)
_HELD_CLINICS: Final = NotificationText(
    "The hold covers only these clinics: {clinics}. Others join it if their records show the same change."
)
_SPREAD_TO_CLINICS: Final = NotificationText("The hold has spread, and now covers these clinics: {clinics}.")
_SPREAD_TO_ALL: Final = NotificationText("The hold has spread, and now covers all clinics.")


def render_test_notification(at: datetime, lang: Lang) -> Notification:
    """Render the test notification."""
    title, body = (part.text(lang) for part in NOTIFICATIONS["trial"])
    return Notification(code="MM-NTF-TRIAL", group="trial", title=title, body=body, at=at)


def render_summary(notifications: Sequence[Notification], at: datetime, lang: Lang) -> Notification:
    """Render one notification that replaces the delayed ones of these incidents, the critical ones first."""
    if len(notifications) == 1:
        return msgspec.structs.replace(notifications[0], at=at)
    listed = sorted(notifications, key=lambda notification: not notification.critical)[:MAX_SUMMARIZED]
    lines = (f"- {item.title.removeprefix('medmost: ')}. {item.body.splitlines()[0]}" for item in listed)
    values = {"count": len(notifications), "list": "\n".join(lines)}
    title, body = (part.text(lang).format(**values) for part in NOTIFICATIONS["open"])
    return Notification(
        code="MM-NTF-OPEN",
        group=listed[0].group,
        critical=listed[0].critical,
        summarized=tuple(notification.incident for notification in notifications),
        title=f"medmost: {title}",
        body=body,
        at=at,
    )


def render_notification(
    text: str,
    group: str,
    event: Event,
    *,
    at: datetime,
    lang: Lang,
    count: int = 1,
    titles: Titles = MappingProxyType({}),
) -> Notification:
    """Render the notification for `event` from the entry `text` of `NOTIFICATIONS`.

    The incident started at `event.at`. For a recovery notification, `at` is the time when it ended.
    """
    reason = REASONS.get(event.code or "", REASONS["MM-BRAKE-DELETES"])
    expiry = _CERTIFICATE_EXPIRY.get(event.code or "", _CERTIFICATE_EXPIRY["MM-CERTIFICATE-MONTH"])
    every_kind = NotificationText("all data types").text(lang)
    values = {
        "system": system_name(event.system, lang),
        "kind": kind_name(event.object_kind, lang, titles) if event.object_kind else every_kind,
        "code": mask(event.code or "–"),
        "cert": expiry.text(lang),
        "drift": DRIFTS.get(event.code or "", DRIFTS["MM-DRIFT-LOST"]).text(lang),
        "link_cause": _LINK_CAUSES.get(event.code or "", _LINK_CAUSES[""]).text(lang),
        "count": count,
        "place": f"{system_name(event.system, lang)}: " if event.system else "",
        "why": reason.text(lang),
        "advice": reason.advice(lang),
        "since": format_moment(event.at, lang),
        "until": format_moment(at, lang),
        "length": duration((at - event.at).total_seconds(), lang),
    }
    if text in ("failing", "recovered"):
        values["route"] = route_title(event.kind, event.system, lang)
        values["advice"] = route_advice(event.kind, event.code or "").text(lang)
    parts = _DENIED_LIST if (text, event.code) == ("page", "MM-SYS-DENIED") else NOTIFICATIONS[text]
    title, body = (part.text(lang).format(**values) for part in parts)
    if text == "stale" and event.age_seconds is not None:
        summary, _, advice = body.partition("\n")
        body = f"{summary} {describe_delay(event.age_seconds, mask(event.last_error), lang)}\n{advice}"
    if text == "drift" and (event.clinics or event.has_spread):
        spread = _SPREAD_TO_CLINICS if event.clinics else _SPREAD_TO_ALL
        scope = spread if event.has_spread else _HELD_CLINICS
        summary, _, advice = body.partition("\n")
        body = f"{summary}\n{scope.text(lang).format(clinics='; '.join(event.clinics))}\n{advice}"
    return Notification(
        code=f"MM-NTF-{text.upper()}", group=group, title=f"medmost: {title}", body=body, at=at
    )
