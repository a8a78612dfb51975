"""Which version of a kind's mapping is at work, and how two versions differ (rule: changed-rules-wait).

A version is what a file *means*: titles, examples and the order of its words are no part of it,
so that a better wording stops nobody's exchange.
"""

from __future__ import annotations

import hashlib
from typing import Any

import msgspec

from medmost.mapping.language import KindRule
from medmost.operations.results import RuleChange

WORDING = frozenset({"title", "example", "examples", "sample", "fhir", "data", "nsi", "reason"})
"""Words of the language that change nothing in what is read or written."""


def meaning(rule: KindRule) -> dict[str, Any]:
    """What a rule says, as plain values: without wording and without what is nothing."""
    members: dict[str, Any] = _bare(msgspec.to_builtins(rule))
    return members


def kind_hash(rule: KindRule) -> str:
    """The name of a version: the same for files that mean the same."""
    return hashlib.sha256(encoded(rule)).hexdigest()


def encoded(rule: KindRule) -> bytes:
    """A version as it is kept."""
    return msgspec.json.encode(meaning(rule), order="deterministic")


def changes(old: dict[str, Any], new: dict[str, Any]) -> list[RuleChange]:
    """How `new` differs from `old`, both as `meaning` tells them: the kind's words, then each field."""
    found = _words("", _without_fields(old), _without_fields(new))
    before, after = (_fields(one) for one in (old, new))
    for name in [*before, *(name for name in after if name not in before)]:
        found += _words(name, before.get(name, {}), after.get(name, {}))
    return found


def widens(old: dict[str, Any], new: dict[str, Any]) -> bool:
    """Does `new` read all that `old` reads, and as the same, and only takes what `old` refused?

    So does a field that is no longer required, one that allows words beside numbers, and one with a sign for
    no value. What plans no write for any record is no difference either: wording, which release 0.1.0 kept in
    its versions, what a refusal means, and a word that says "no" where the other version does not know it.
    Nor is a new optional field of one system alone, which is carried nowhere.
    """
    old, new = _bare(old), _bare(new)
    known = _fields(old)
    fields = [field for field in new.get("fields", ()) if field["name"] in known or not _stays(field)]
    return all(_only_takes_more(change) for change in changes(old, new | {"fields": fields}))


def _stays(field: dict[str, Any]) -> bool:
    return ("gosuslugi" in field) != ("emias" in field) and not field.get("required")


def _only_takes_more(change: RuleChange) -> bool:
    # These keywords decide which records are held or paired. They do not change the value of any field.
    if not change.field and change.word.startswith(("on_refused", "clinical_parts")):
        return True
    if (change.field, change.word, change.was) == ("", "moved_to", None):
        return True
    says_no = all(value is None or value is False for value in (change.was, change.now))
    if says_no and not change.word.endswith("writes"):  # a place is written where `writes` is not there
        return True
    if change.word.startswith("codes."):
        return _reads_more(change)
    return (change.word, change.was, change.now) in _WIDER or (change.word, change.was) == ("empty", None)


def _reads_more(change: RuleChange) -> bool:
    """Tells whether another value of a system means a known code, too, and everything else stays."""
    if change.word.endswith(".reads"):
        return set(change.was or ()) <= set(change.now or ())
    return isinstance(change.now, dict) and change.now.get("writes") == change.was


_WIDER = (("required", True, False), ("words", None, True))


def _words(field: str, old: dict[str, Any], new: dict[str, Any], above: str = "") -> list[RuleChange]:
    found = []
    for word in [*old, *(word for word in new if word not in old)]:
        was, now = old.get(word), new.get(word)
        if was == now:
            continue
        if isinstance(was, dict) and isinstance(now, dict):
            found += _words(field, was, now, f"{above}{word}.")
        else:
            found.append(RuleChange(field, above + word, was, now))
    return found


def _without_fields(rule: dict[str, Any]) -> dict[str, Any]:
    return {word: value for word, value in rule.items() if word != "fields"}


def _fields(rule: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Fields by name, the rows of a list as ``list[].row``."""
    found: dict[str, dict[str, Any]] = {}
    for field in rule.get("fields", ()):
        found[field["name"]] = {word: value for word, value in field.items() if word not in ("name", "rows")}
        found |= {f"{field['name']}[].{row['name']}": row for row in field.get("rows", ())}
    return found


def _bare(value: Any) -> Any:
    if isinstance(value, dict):
        bare = {word: _bare(inner) for word, inner in value.items() if word not in WORDING}
        return {word: inner for word, inner in bare.items() if inner not in (None, {}, [])}
    if isinstance(value, list | tuple):
        return [_bare(one) for one in value]
    return value
