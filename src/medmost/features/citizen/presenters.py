"""View models for the citizen's pages, in Russian and English."""

from __future__ import annotations

from datetime import datetime
from types import MappingProxyType

import msgspec

from medmost.domain.values.moscow_time import MOSCOW, moscow_time
from medmost.features.citizen.history import PolicyHistory
from medmost.features.citizen.policies import Choice
from medmost.i18n.names import Lang, Titles, kind_name
from medmost.i18n.texts import CITIZEN as TEXTS

__all__ = ["TEXTS", "choices_of", "paper_of", "story_of"]


class ChoiceView(msgspec.Struct, frozen=True, kw_only=True):
    at: int
    number: str  # masked to protect it from onlookers
    insurer: str
    holder: str
    child: bool
    state: str  # linked, free, other, unverified, or the obstacle of the choice
    withdrawable: bool
    renewable: bool  # a new consent can replace the link
    since: str
    paper: bool  # the consent was given online, so it can be printed


def choices_of(choices: list[Choice], lang: Lang) -> list[ChoiceView]:
    return [
        ChoiceView(
            at=choice.at,
            number=part_of(choice.number),
            insurer=choice.insurer,
            holder=choice.holder.name,
            child=choice.holder.child,
            state=_state(choice),
            withdrawable=choice.link is not None,
            renewable=choice.of_age and choice.obstacle in ("ended", "too_young"),
            since=moscow_time(choice.link.created_at, lang) if choice.link else "",
            paper=bool(choice.link and choice.link.consent.get("by") == "esia"),
        )
        for choice in choices
    ]


def part_of(number: str) -> str:
    """Mask a number except for its last four characters and, if it is long, its first four."""
    return f"{number[:4]} ···· ···· {number[-4:]}" if len(number) > 8 else f"···· {number[-4:]}"


class FlowedView(msgspec.Struct, frozen=True, kw_only=True):
    kind: str
    when: str
    what: str
    state: str
    label: str


class WhyView(msgspec.Struct, frozen=True, kw_only=True):
    """A status message. `kind` lists all the kinds to which it applies."""

    kind: str
    text: str
    good: bool


class StoryView(msgspec.Struct, frozen=True, kw_only=True):
    flowed: list[FlowedView]
    more: int
    why: list[WhyView]


def story_of(story: PolicyHistory, lang: Lang, titles: Titles = MappingProxyType({})) -> StoryView:
    texts = TEXTS[lang]
    flowed = [
        FlowedView(
            kind=texts.get(f"one_{item.kind}") or kind_name(item.kind, lang, titles),
            when=_when(item.when, lang),
            what=item.what,
            state=item.state,
            label=texts[f"record_{item.state}"],
        )
        for item in story.flowed
    ]
    why: dict[tuple[str, bool], list[str]] = {}
    for item in story.why:
        text = texts[f"why_{item.code}" if item.detail or item.code != "all" else "why_soon"].format(
            detail=item.detail
        )
        why.setdefault((text, item.code == "all"), []).append(kind_name(item.kind, lang, titles))
    grouped = [WhyView(kind=", ".join(kinds), text=text, good=good) for (text, good), kinds in why.items()]
    return StoryView(flowed=flowed, more=story.more, why=grouped)


class PaperView(msgspec.Struct, frozen=True, kw_only=True):
    holder: str
    number: str
    given: str
    version: str
    sha256: str


def paper_of(choice: Choice, lang: Lang) -> PaperView:
    """Return the header of a printed consent: holder, policy, date and version."""
    link, holder = choice.link, choice.holder
    names = (holder.last_name, holder.first_name, holder.patronymic)
    return PaperView(
        holder=" ".join(name for name in names if name),
        number=choice.number,
        given=moscow_time(link.created_at, lang) if link else "",
        version=str(link.consent.get("version", "")) if link else "",
        sha256=link.consent_hash if link else "",
    )


def _state(choice: Choice) -> str:
    if choice.obstacle:
        return choice.obstacle
    if choice.link is not None:
        return "linked"
    if choice.other:
        return "other"
    return "free" if choice.verified else "unverified"


def _when(text: str, lang: Lang) -> str:
    """Format a canonical date or time for the language. Any other text is returned unchanged."""
    try:
        at = datetime.fromisoformat(text)
    except ValueError:
        return text
    if at.tzinfo is not None:
        at = at.astimezone(MOSCOW)
    day = "%d.%m.%Y" if lang == "ru" else "%Y-%m-%d"
    return at.strftime(day if len(text) == 10 else f"{day} %H:%M")
