"""The description of a stale list, which the status, the overview and the notification share."""

from medmost.i18n.names import Lang, duration
from medmost.translation import gettext as _


def describe_delay(age_seconds: float, last_error: str | None, lang: Lang) -> str:
    """Return a sentence about the age of a list and its last error."""
    age = duration(age_seconds, lang)
    if not last_error:
        return _(t"Last read to the end {age} ago; no request has failed since.").text(lang)
    return _(t"Last read to the end {age} ago; last error: {last_error}.").text(lang)
