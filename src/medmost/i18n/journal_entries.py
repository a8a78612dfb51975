"""Localized formatting of journal entries and record histories: the user, action, time and result."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from medmost.i18n.choices import OPERATION_LABELS, PAIR_STATE_LABELS, RESOLUTION_LABELS
from medmost.i18n.journal_details import FieldName, details
from medmost.i18n.journal_labels import (
    ACTION_LABELS,
    ACTOR_LABELS,
    DIRECTION_LABELS,
    EXPORT_LABELS,
    WRITE_RESULT_LABELS,
)
from medmost.i18n.labels import Choices, Label
from medmost.i18n.names import Lang, Titles, system_name

_WRITE_RESULT: Final = re.compile(r"(?P<side>\w+) (?P<op>create|put|delete) (?P<what>\w+)")
_PAIR_SUMMARY: Final = re.compile(r"(?P<state>\w+) g(?P<g>-?\d+) e(?P<e>-?\d+)")
_BLOCKED_STATES: Final = ("invalid", "ambiguous", "quarantined", "refused", "conflict")
_WRITE_TONES: Final = {
    "ok": "delivered",
    **dict.fromkeys(("nothing", "other", "refused", "twin", "wait"), "failed"),
}
_HIDDEN_KEYS: Final = ("pairs", "side", "read", "new", "conflict")
_UNASSIGNED_KEYS: Final = ("incident", "links")
"""Details that can belong to any of an entry's pairs."""
_NO_REQUEST_LABELS: Final = Choices(
    {
        "answer": Label("Affected by the response for another record"),
        "claim": Label("Checked before sending, not sent"),
    }
)
_UNKNOWN_REQUEST_LABELS: Final = Choices(
    {
        "answer": Label("Responses for several records; the journal does not name this record's result"),
        "claim": Label("Several records were checked; the journal does not say whether this one was sent"),
    }
)


class HistoryStep(msgspec.Struct, frozen=True, kw_only=True):
    """One journal entry in a record's history.

    Attributes:
        tone: The display style: `delivered`, `manual`, `blocked`, `failed` or empty.
        correlation_id: The ID shared by all steps of the change.
    """

    at: float
    what: str
    who: str
    state: str
    versions: str
    tone: str
    correlation_id: str
    more: list[tuple[str, str]]


def record_history(
    entries: Sequence[Mapping[str, Any]], pair: int, lang: Lang, field_name: FieldName = lambda _, name: name
) -> list[HistoryStep]:
    """Return a record's history, newest entry first. Each step includes its correlation ID."""
    own_ids = {
        _correlation_id(entry, str(pair))
        for entry in entries
        if not _is_batch(entry) or str(pair) in entry.get("ways", {})
    }
    return [_step(entry, str(pair), own_ids, lang, field_name) for entry in reversed(entries)]


def copy_removed_at(entries: Sequence[Mapping[str, Any]], pair: int) -> float | None:
    """Return the last time at which a pair lost a copy that Gosuslugi had. The entries are oldest first."""
    had_copy = False
    removed_at = None
    for entry in entries:
        if summary := _PAIR_SUMMARY.match(str(entry.get("pairs", {}).get(str(pair), ""))):
            has_copy = int(summary["g"]) >= 0
            removed_at = entry["at"] if had_copy and not has_copy else removed_at
            had_copy = has_copy
    return removed_at


def _correlation_id(entry: Mapping[str, Any], pair: str) -> str:
    return str(entry.get("correlation") or entry.get("ways", {}).get(pair, ""))


def _request_counts(entry: Mapping[str, Any]) -> Mapping[str, int] | None:
    """Return the number of requests with each outcome, or None if the entry is not about requests."""
    counts: Mapping[str, int] | None = entry.get("answers")
    return {"claimed": entry["claimed"]} if "claimed" in entry else counts


def _is_batch(entry: Mapping[str, Any]) -> bool:
    """Return whether an entry is about the requests of several pairs, whose correlation IDs it may show."""
    counts = _request_counts(entry)
    if counts is None:
        return False
    pairs = {*entry.get("pairs", ()), *entry.get("requests", ())}
    return len(pairs) > 1 or sum(counts.values()) > 1


def _own_outcome(entry: Mapping[str, Any], counts: Mapping[str, int], pair: str) -> str | None:
    """Return the outcome of a pair's request, an empty string if it had none, or None if that is unknown.

    Entries from before 0.11.0 only count the outcomes, and the journal cannot be rewritten.
    """
    if "requests" in entry:
        return str(entry["requests"].get(pair, ""))
    total = sum(counts.values())
    if not total:
        return ""
    had_request = total == len(entry.get("pairs", ())) or pair in entry.get("ways", {})
    return next(iter(counts)) if had_request and len(counts) == 1 else None


def _own_action(entry: Mapping[str, Any], pair: str, lang: Lang) -> tuple[str, str]:
    """Return the description of an entry for one of its pairs, and the tone of that pair's write."""
    counts = _request_counts(entry)
    if counts is None:
        return action_name(entry, lang), ""
    outcome = _own_outcome(entry, counts, pair)
    if not outcome:
        labels = _UNKNOWN_REQUEST_LABELS if outcome is None else _NO_REQUEST_LABELS
        return labels[lang][entry["act"]], ""
    return action_name({**entry, "answers": [outcome]}, lang), _WRITE_TONES.get(
        outcome.rpartition(" ")[2], ""
    )


def _own_details(entry: Mapping[str, Any], lang: Lang, field_name: FieldName) -> list[tuple[str, str]]:
    """Return an entry's details. An incident that may be another record's is marked as such."""
    is_shared = len(entry.get("pairs", ())) > 1
    hidden = (*_HIDDEN_KEYS, *_UNASSIGNED_KEYS) if is_shared else _HIDDEN_KEYS
    lines = details(
        {name: value for name, value in entry.items() if name not in hidden}, lang, field_name, {}
    )
    if is_shared and entry.get("incident"):
        label = Label("code for this or another record of the same step").text(lang)
        lines.append((label, str(entry["incident"])))
    return lines


def _step(
    entry: Mapping[str, Any], pair: str, own_ids: Collection[str], lang: Lang, field_name: FieldName
) -> HistoryStep:
    if fields := entry.get("changed_fields", {}).get(pair):
        entry = {**entry, "fields": fields}
    summary = _PAIR_SUMMARY.match(str(entry.get("pairs", {}).get(pair, "")))
    state = summary["state"] if summary else ""
    what, write_tone = _own_action(entry, pair, lang)
    correlation_id = _correlation_id(entry, pair)
    tone = (
        "manual"
        if entry.get("actor")
        else "blocked"
        if state in _BLOCKED_STATES and write_tone != "failed"
        else write_tone
    )
    return HistoryStep(
        at=entry["at"],
        what=what,
        who=str(entry.get("actor", "")),
        state=PAIR_STATE_LABELS[lang].get(state, state),
        versions=_versions(summary, lang) if summary else "",
        tone=tone,
        correlation_id=correlation_id if correlation_id in own_ids else "",
        more=_own_details(entry, lang, field_name),
    )


_TARGET_KEYS: Final = ("kinds", "kind", "systems", "system")
"""Keys that identify the target of an action. They are displayed directly after the action's name."""


def format_entry(entry: Mapping[str, Any], lang: Lang, field_name: FieldName, titles: Titles) -> str:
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
    parts = [action_name(entry, lang) + (f": {target}" if target else ""), *remaining]
    return " ".join(f"{part[:1].upper()}{part[1:].rstrip('.')}." for part in parts)


def _versions(summary: re.Match[str], lang: Lang) -> str:
    gosuslugi = system_name("gosuslugi", lang)
    emias = system_name("emias", lang)
    return f"{gosuslugi} {_version(summary['g'])} · {emias} {_version(summary['e'])}"


def _version(number: str) -> str:
    return "–" if number.startswith("-") else number


def action_name(entry: Mapping[str, Any], lang: Lang) -> str:
    """Return a short description of an entry's action, or the raw action name if it has no translation."""
    action = str(entry.get("act", ""))
    if action == "answer":
        matches = [match for result in entry.get("answers", {}) if (match := _WRITE_RESULT.match(result))]
        descriptions = [_describe_write(match, lang) for match in matches]
        return "; ".join(dict.fromkeys(descriptions)) or ACTION_LABELS[lang]["answer"]
    if action == "claim":
        return f"{ACTION_LABELS[lang]['claim']} {DIRECTION_LABELS[lang][str(entry.get('side'))]}"
    name = ACTION_LABELS[lang].get(action, action)
    if action == "export" and entry.get("what"):
        exported, _, number = str(entry["what"]).partition(" ")
        return f"{name}: {EXPORT_LABELS[lang].get(exported, exported)} {number}".rstrip()
    resolution = RESOLUTION_LABELS[lang].get(str(entry.get("how")))
    return f"{name}: {resolution}" if resolution else name


def actor_name(actor: str, lang: Lang) -> str:
    """Return a user's name, or a label if the actor is a citizen or a part of medmost."""
    return ACTOR_LABELS[lang].get(actor.replace(".", "_"), actor)


def _describe_write(write: re.Match[str], lang: Lang) -> str:
    result = WRITE_RESULT_LABELS[lang].get(write["what"], write["what"])
    return f"{system_name(write['side'], lang)}: {OPERATION_LABELS[lang][write['op']]}, {result}"
