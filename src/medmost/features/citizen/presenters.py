"""What the citizen's page shows, in plain words and both languages."""

from __future__ import annotations

from datetime import datetime
from types import MappingProxyType

import msgspec

from medmost.domain.values.moscow_time import MOSCOW, moscow_time
from medmost.features.citizen.history import Story
from medmost.features.citizen.policies import Choice
from medmost.i18n.names import Lang, Titles, kind_name
from medmost.i18n.texts import CITIZEN as TEXTS

__all__ = ["TEXTS", "choices_of", "paper_of", "story_of"]


class ChoiceView(msgspec.Struct, frozen=True, kw_only=True):
    at: int
    number: str  # shown in part: somebody may look over a shoulder
    insurer: str
    holder: str
    child: bool
    state: str  # linked, free, other, unverified, or the obstacle of the choice
    withdrawable: bool
    renewable: bool  # a new consent can replace the link
    since: str
    paper: bool  # consented to on this page, so that there is a document to print


def choices_of(choices: list[Choice], lang: Lang) -> list[ChoiceView]:
    return [
        ChoiceView(
            at=one.at,
            number=part_of(one.number),
            insurer=one.insurer,
            holder=one.holder.name,
            child=one.holder.child,
            state=_state(one),
            withdrawable=one.link is not None,
            renewable=one.of_age and one.obstacle in ("ended", "too_young"),
            since=moscow_time(one.link.created_at, lang) if one.link else "",
            paper=bool(one.link and one.link.consent.get("by") == "esia"),
        )
        for one in choices
    ]


def part_of(number: str) -> str:
    """The first and the last four signs."""
    return f"{number[:4]} ···· ···· {number[-4:]}" if len(number) > 8 else f"···· {number[-4:]}"


class FlowedView(msgspec.Struct, frozen=True, kw_only=True):
    kind: str
    when: str
    what: str
    state: str
    label: str


class WhyView(msgspec.Struct, frozen=True, kw_only=True):
    """`kind`: every one of which the text is true."""

    kind: str
    text: str
    good: bool


class StoryView(msgspec.Struct, frozen=True, kw_only=True):
    flowed: list[FlowedView]
    more: int
    why: list[WhyView]


def story_of(story: Story, lang: Lang, titles: Titles = MappingProxyType({})) -> StoryView:
    words = TEXTS[lang]
    flowed = [
        FlowedView(
            kind=words.get(f"one_{one.kind}") or kind_name(one.kind, lang, titles),
            when=_when(one.when, lang),
            what=one.what,
            state=one.state,
            label=words[f"record_{one.state}"],
        )
        for one in story.flowed
    ]
    why: dict[tuple[str, bool], list[str]] = {}
    for one in story.why:
        text = words[f"why_{one.code}" if one.detail or one.code != "all" else "why_soon"].format(
            detail=one.detail
        )
        why.setdefault((text, one.code == "all"), []).append(kind_name(one.kind, lang, titles))
    alike = [WhyView(kind=", ".join(kinds), text=text, good=good) for (text, good), kinds in why.items()]
    return StoryView(flowed=flowed, more=story.more, why=alike)


class PaperView(msgspec.Struct, frozen=True, kw_only=True):
    holder: str
    number: str
    given: str
    version: str
    sha256: str


def paper_of(choice: Choice, lang: Lang) -> PaperView:
    """The head of a printed consent: who, which policy, when, which wording."""
    link, holder = choice.link, choice.holder
    names = (holder.last_name, holder.first_name, holder.patronymic)
    return PaperView(
        holder=" ".join(name for name in names if name),
        number=choice.number,
        given=moscow_time(link.created_at, lang) if link else "",
        version=str(link.consent.get("version", "")) if link else "",
        sha256=link.consent_hash if link else "",
    )


def _state(one: Choice) -> str:
    if one.obstacle:
        return one.obstacle
    if one.link is not None:
        return "linked"
    if one.other:
        return "other"
    return "free" if one.verified else "unverified"


def _when(text: str, lang: Lang) -> str:
    """A canonical date or Moscow time as people of that language write it; anything else as it stands."""
    try:
        at = datetime.fromisoformat(text)
    except ValueError:
        return text
    if at.tzinfo is not None:
        at = at.astimezone(MOSCOW)
    day = "%d.%m.%Y" if lang == "ru" else "%Y-%m-%d"
    return at.strftime(day if len(text) == 10 else f"{day} %H:%M")
