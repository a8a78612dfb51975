"""The journal of one record as people read it: who did what, when, and what came of it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from medmost.i18n.journal_details import FieldName, details
from medmost.i18n.names import Lang, Titles, system_name
from medmost.i18n.texts import TEXTS

_ANSWER: Final = re.compile(r"(?P<side>\w+) (?P<op>create|put|delete) (?P<what>\w+)")
_STATE: Final = re.compile(r"(?P<state>\w+) g(?P<g>-?\d+) e(?P<e>-?\d+)")
_HALTS: Final = ("invalid", "ambiguous", "quarantined", "refused", "conflict")
_TOLD: Final = ("pairs", "side", "read", "new", "conflict")


class StoryStep(msgspec.Struct, frozen=True, kw_only=True):
    """One entry. `tone`: carried, person, halt or nothing; `way`: the correlation id of its way."""

    at: float
    what: str
    who: str
    state: str
    versions: str
    tone: str
    way: str
    more: list[tuple[str, str]]


def story_of(
    entries: Sequence[Mapping[str, Any]], pair: int, lang: Lang, field_name: FieldName = lambda _, name: name
) -> list[StoryStep]:
    """The newest first; a way is named at each of its steps."""
    return [_step(entry, str(pair), lang, field_name) for entry in reversed(entries)]


def _step(entry: Mapping[str, Any], pair: str, lang: Lang, field_name: FieldName) -> StoryStep:
    words = TEXTS[lang]
    became = _STATE.match(str(entry.get("pairs", {}).get(pair, "")))
    state = became["state"] if became else ""
    carried = any(" ok" in answer for answer in entry.get("answers", {}))
    tone = "person" if entry.get("actor") else "halt" if state in _HALTS else "carried" if carried else ""
    return StoryStep(
        at=entry["at"],
        what=act_name(entry, lang),
        who=str(entry.get("actor", "")),
        state=words.get(f"state_{state}", state),
        versions=f"{words['gosuslugi']} {_version(became['g'])} · {words['emias']} {_version(became['e'])}"
        if became
        else "",
        tone=tone,
        way=str(entry.get("correlation") or entry.get("ways", {}).get(pair, "")),
        more=details(
            {name: value for name, value in entry.items() if name not in _TOLD}, lang, field_name, {}
        ),
    )


_ABOUT: Final = ("kinds", "kind", "systems", "system")
"""What an act was done to: named right behind it."""


def sentence(entry: Mapping[str, Any], lang: Lang, field_name: FieldName, titles: Titles) -> str:
    """An entry as a sentence: what was done to what, then whatever else it says."""

    def said(names: Iterable[str]) -> list[tuple[str, str]]:
        return details(
            {name: entry[name] for name in names}, lang, field_name, titles, kind=entry.get("kind")
        )

    about = ", ".join(text for _, text in said(name for name in _ABOUT if name in entry))
    hidden = (*_ABOUT, "side") if entry.get("act") == "claim" else _ABOUT
    rest = [
        (label + (" " if label.endswith(("№", "no.")) else ": ") if label else "") + text
        for label, text in said(name for name in entry if name not in hidden)
    ]
    parts = [act_name(entry, lang) + (f": {about}" if about else ""), *rest]
    return " ".join(f"{part[:1].upper()}{part[1:].rstrip('.')}." for part in parts)


def _version(number: str) -> str:
    return "–" if number.startswith("-") else number


def act_name(entry: Mapping[str, Any], lang: Lang) -> str:
    """An entry in a few words; an act that has none is told as it stands."""
    words, act = TEXTS[lang], str(entry.get("act", ""))
    if act == "answer":
        found = [one for answer in entry.get("answers", {}) if (one := _ANSWER.match(answer))]
        acts = [
            f"{system_name(one['side'], lang)}: {words['op_' + one['op']]}, {_came(one, words)}"
            for one in found
        ]
        return "; ".join(dict.fromkeys(acts)) or words["act_answer"]
    if act == "claim":
        return f"{words['act_claim']} {words['to_' + str(entry.get('side'))]}"
    name = words.get(f"act_{act.replace('.', '_').replace('-', '_')}", act)
    return f"{name}: {words['how_' + str(entry['how'])]}" if f"how_{entry.get('how')}" in words else name


def _came(answer: re.Match[str], words: Mapping[str, str]) -> str:
    return words.get(f"came_{answer['what']}", answer["what"])
