"""Localized formatting of journal entries and record histories: the user, action, time and result."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from medmost.i18n.journal_details import FieldName, details
from medmost.i18n.names import Lang, Titles, system_name
from medmost.i18n.texts import TEXTS

_WRITE_RESULT: Final = re.compile(r"(?P<side>\w+) (?P<op>create|put|delete) (?P<what>\w+)")
_PAIR_SUMMARY: Final = re.compile(r"(?P<state>\w+) g(?P<g>-?\d+) e(?P<e>-?\d+)")
_BLOCKED_STATES: Final = ("invalid", "ambiguous", "quarantined", "refused", "conflict")
_HIDDEN_KEYS: Final = ("pairs", "side", "read", "new", "conflict")


class HistoryStep(msgspec.Struct, frozen=True, kw_only=True):
    """One journal entry in a record's history.

    Attributes:
        tone: The display style: `carried`, `person`, `halt` or empty.
        way: The correlation ID of the change.
    """

    at: float
    what: str
    who: str
    state: str
    versions: str
    tone: str
    way: str
    more: list[tuple[str, str]]


def record_history(
    entries: Sequence[Mapping[str, Any]], pair: int, lang: Lang, field_name: FieldName = lambda _, name: name
) -> list[HistoryStep]:
    """Return a record's history, newest entry first. Each step includes its correlation ID."""
    return [_step(entry, str(pair), lang, field_name) for entry in reversed(entries)]


def _step(entry: Mapping[str, Any], pair: str, lang: Lang, field_name: FieldName) -> HistoryStep:
    texts = TEXTS[lang]
    summary = _PAIR_SUMMARY.match(str(entry.get("pairs", {}).get(pair, "")))
    state = summary["state"] if summary else ""
    write_succeeded = any(" ok" in result for result in entry.get("answers", {}))
    tone = (
        "person"
        if entry.get("actor")
        else "halt"
        if state in _BLOCKED_STATES
        else "carried"
        if write_succeeded
        else ""
    )
    return HistoryStep(
        at=entry["at"],
        what=act_name(entry, lang),
        who=str(entry.get("actor", "")),
        state=texts.get(f"state_{state}", state),
        versions=f"{texts['gosuslugi']} {_version(summary['g'])} · {texts['emias']} {_version(summary['e'])}"
        if summary
        else "",
        tone=tone,
        way=str(entry.get("correlation") or entry.get("ways", {}).get(pair, "")),
        more=details(
            {name: value for name, value in entry.items() if name not in _HIDDEN_KEYS}, lang, field_name, {}
        ),
    )


_TARGET_KEYS: Final = ("kinds", "kind", "systems", "system")
"""Keys that identify the target of an action. They are displayed directly after the action's name."""


def sentence(entry: Mapping[str, Any], lang: Lang, field_name: FieldName, titles: Titles) -> str:
    """Format an entry as text: the action and its target, followed by the remaining details."""

    def format_details(names: Iterable[str]) -> list[tuple[str, str]]:
        return details(
            {name: entry[name] for name in names}, lang, field_name, titles, kind=entry.get("kind")
        )

    target = ", ".join(text for _, text in format_details(name for name in _TARGET_KEYS if name in entry))
    hidden = (*_TARGET_KEYS, "side") if entry.get("act") == "claim" else _TARGET_KEYS
    remaining = [
        (label + (" " if label.endswith(("№", "no.")) else ": ") if label else "") + text
        for label, text in format_details(name for name in entry if name not in hidden)
    ]
    parts = [act_name(entry, lang) + (f": {target}" if target else ""), *remaining]
    return " ".join(f"{part[:1].upper()}{part[1:].rstrip('.')}." for part in parts)


def _version(number: str) -> str:
    return "–" if number.startswith("-") else number


def act_name(entry: Mapping[str, Any], lang: Lang) -> str:
    """Return a short description of an entry's action, or the raw action name if it has no translation."""
    texts, action = TEXTS[lang], str(entry.get("act", ""))
    if action == "answer":
        matches = [match for result in entry.get("answers", {}) if (match := _WRITE_RESULT.match(result))]
        descriptions = [
            f"{system_name(match['side'], lang)}: {texts['op_' + match['op']]}, {_result_label(match, texts)}"
            for match in matches
        ]
        return "; ".join(dict.fromkeys(descriptions)) or texts["act_answer"]
    if action == "claim":
        return f"{texts['act_claim']} {texts['to_' + str(entry.get('side'))]}"
    name = texts.get(f"act_{action.replace('.', '_').replace('-', '_')}", action)
    return f"{name}: {texts['how_' + str(entry['how'])]}" if f"how_{entry.get('how')}" in texts else name


def actor_name(actor: str, lang: Lang) -> str:
    """Return a user's name, or a label if the actor is a citizen or a part of medmost."""
    return TEXTS[lang].get(f"actor_{actor.replace('.', '_')}", actor)


def _result_label(result: re.Match[str], texts: Mapping[str, str]) -> str:
    return texts.get(f"came_{result['what']}", result["what"])
