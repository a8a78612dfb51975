"""Labels for the states of a link."""

from typing import Final

from msgspec import UnsetType

from medmost.features.citizens.links.schemas import PaperConsent
from medmost.i18n.formatting import format_value
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang

LINK_STATE_LABELS: Final = Choices(
    {
        "active": Label("active"),
        "suspended": Label("suspended"),
        "waiting": Label("awaiting EMIAS"),
        "refused": Label("rejected"),
        "revoked": Label("withdrawn"),
    }
)


def last_day_of(paper: PaperConsent | UnsetType | None, lang: Lang) -> str:
    """Describe when a paper consent ends. The text is empty for a consent that was given online."""
    if not paper:
        return ""
    ends = [format_value(paper.last_day, {}, lang)] if paper.last_day else []
    if paper.until_age:
        ends.append(Label("until the age of {age}").text(lang).format(age=paper.until_age))
    return ", ".join(ends) or Label("none stated", context="last day").text(lang)
