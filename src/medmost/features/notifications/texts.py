"""Render notification texts from `locale/notices.po`.

Notifications contain only systems, kinds, codes, counts and times. They never contain personal data.
"""

from __future__ import annotations

from datetime import datetime
from functools import cache
from pathlib import Path
from types import MappingProxyType

from medmost.features.notifications.state import Event, Notification
from medmost.i18n.brakes import DRIFTS, REASONS
from medmost.i18n.catalog import Texts, load_catalog
from medmost.i18n.names import Lang, Titles, duration, format_moment, kind_name, system_name
from medmost.logging import mask


@cache
def _texts() -> Texts:
    """Load the catalog on first use, because most commands never send a notification."""
    return load_catalog(Path(__file__).parent / "locale" / "notices.po")


def render_test_notification(at: datetime, lang: Lang) -> Notification:
    """Render the test notification."""
    texts = _texts()[lang]
    return Notification(
        code="MM-NTF-TRIAL", group="trial", title=texts["trial_title"], body=texts["trial_body"], at=at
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
    """Render the notification for `event` from the catalog entries `<text>_title` and `<text>_body`.

    The incident started at `event.at`. For a recovery notification, `at` is the time when it ended.
    """
    texts, reason = _texts()[lang], REASONS.get(event.code or "", REASONS["MM-BRAKE-DELETES"])
    values = {
        "system": system_name(event.system, lang),
        "kind": kind_name(event.object_kind, lang, titles) if event.object_kind else texts["every_kind"],
        "code": mask(event.code or "–"),
        "cert": texts.get(event.code or "", texts["MM-CERTIFICATE-MONTH"]),
        "drift": DRIFTS.get(event.code or "", DRIFTS["MM-DRIFT-LOST"])[lang == "en"],
        "count": count,
        "place": f"{system_name(event.system, lang)}: " if event.system else "",
        "why": reason.text(lang),
        "advice": reason.advice(lang),
        "since": format_moment(event.at, lang),
        "until": format_moment(at, lang),
        "length": duration((at - event.at).total_seconds(), lang),
    }
    title, body = (texts[f"{text}_{part}"].format(**values) for part in ("title", "body"))
    return Notification(
        code=f"MM-NTF-{text.upper()}", group=group, title=f"medmost: {title}", body=body, at=at
    )
