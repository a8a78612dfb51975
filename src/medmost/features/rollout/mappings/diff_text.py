"""Readable descriptions of mapping changes, such as «Действует до: ЕМИАС validTo → validUntil»."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from medmost.domain.kinds import Kind
from medmost.domain.record import SYSTEM_NAMES
from medmost.operations.results import RuleChange
from medmost.translation import EMPTY, Message, verbatim
from medmost.translation import gettext as _

_LABELS: Final[dict[str, Message]] = {
    "at": EMPTY,
    "or": _("alternative paths"),
    "as": _("format"),
    "writes": _("writable"),
    "copies": _("copies"),
    "codes": _("values"),
    "crosswalk": _("crosswalk"),
    "required": _("required"),
    "owner": _("owner"),
    "style": _("merge style"),
    "order": _("order of values"),
    "words": _("allows free text"),
    "empty": _("empty value marker"),
    "key_fallback": _("fallback key"),
    "on_invalid": _("handling of an invalid value"),
    "on_missing": _("handling of a missing value"),
    "required_unless": _("alternative to a required value"),
    "partial_dates": _("partial dates"),
    "remarks": _("remarks"),
    "remarks_in": _("field for remarks"),
    "withhold": _("withheld values"),
    "row_key": _("row key"),
    "leader": _("leading field"),
    "ends": _("closing statuses"),
    "last": _("copy of the last row"),
    "source": _("source system"),
    "key": _("record key"),
    "creates": _("where records are created"),
    "personal": _("for linked policies only"),
    "patient": _("patient field"),
    "clinical": _("conflicts block the entire record"),
    "parents": _("parent records"),
    "releases_key": _("values that release the key"),
    "clinical_parts": _("clinical parts of the record"),
    "final": _("final values"),
    "expires": _("expiration field"),
    "moved_from": _("reference to the previous record"),
    "moved_to": _("reference to the next record"),
    "on_refused": _("on rejection"),
    "on_refused_move": _("field that explains a rejected move"),
    "review": _("changes that need a review"),
    "constants": _("constants"),
    "unknown": _("unmapped fields"),
    "collection": _("collection name in URLs"),
}
_NAMES_FIELDS: Final = ("leader", "row_key")
_VALUES: Final = {
    "True": _("yes"),
    "False": _("no"),
    "None": _("none"),
    "person": _("an operator decides"),
    "latest": _("latest value"),
    "keep": _("preserved"),
    "replace": _("replace"),
    "forward": _("forward only"),
    "follows": _("follows another field"),
    "grow": _("append-only"),
}
OUTCOMES: Final = {
    "unreadable": _("becomes unreadable"),
    "invalid": _("does not fit the new mapping"),
    "reread": _("will be read again, because the stored record does not fit"),
    "readable": _("becomes readable"),
    "value": _("will be read differently"),
    "carry": _("will be transferred"),
    "create": _("will be created"),
    "put": _("will be written"),
    "delete": _("will be deleted"),
    "conflict": _("becomes a conflict"),
}


def describe_changes(rules: Sequence[RuleChange], kind: Kind, lang: str) -> list[str]:
    """Return one line for each added or removed field, and one for each change to any other field."""
    by_field: dict[str, list[RuleChange]] = {}
    for rule in rules:
        by_field.setdefault(rule.field, []).append(rule)
    lines = []
    for field, changed in by_field.items():
        title = kind.title_of(field.replace("[]", ""), lang) if field else kind.title.text(lang)
        added, removed = (all(getattr(change, side) is None for change in changed) for side in ("was", "now"))
        location_changes = [change for change in changed if change.word in SYSTEM_NAMES]
        if location_changes and (added or removed):
            new = _("a new field") if added else _("the field was removed")
            locations = [
                f"{_localize(SYSTEM_NAMES[change.word], lang)} {_format_location(change.now or change.was)}"
                for change in location_changes
            ]
            lines.append(f"{title}: {_localize(new, lang)} ({', '.join(locations)})")
        else:
            lines += [f"{title}: {_change(change, kind, lang)}" for change in changed]
    return lines


def describe_outcome(outcome: str, kind: Kind, lang: str) -> str:
    """Describe an outcome. For example, `carry emias phone` becomes «ЕМИАС, Телефон: будет перенесено»."""
    verb, __, rest = outcome.partition(" ")
    names = [
        _localize(SYSTEM_NAMES[name], lang) if name in SYSTEM_NAMES else kind.title_of(name, lang)
        for name in rest.split()
    ]
    description = _localize(OUTCOMES[verb], lang) if verb in OUTCOMES else verb
    return f"{', '.join(names)}: {description}" if names else description


def _change(rule: RuleChange, kind: Kind, lang: str) -> str:
    """Describe one change. Its path, such as `codes.booked.emias`, is a keyword followed by nested keys."""
    steps = rule.word.split(".")
    if steps[0] == "codes" and (known := _code_change(rule, steps, lang)):
        return known
    parts = (
        [_localize(SYSTEM_NAMES[steps.pop(0)], lang)] if len(steps) > 1 and steps[0] in SYSTEM_NAMES else []
    )
    keyword, *within = steps
    # Under other keywords, text that looks like a field name is a path in a system's record.
    titles = kind if not rule.field or keyword in _NAMES_FIELDS else None
    parts += [label] if (label := _localize(_LABELS.get(keyword, verbatim(keyword)), lang)) else []
    if within:
        names = [_name(item, titles, lang) for item in within]
        parts[-1] += " " + _(t"“{' · '.join(names)}”").text(lang)
    was, now = (_value(item, titles, lang) for item in (rule.was, rule.now))
    return f"{', '.join(parts)} {was} → {now}".strip()


def _code_change(rule: RuleChange, steps: list[str], lang: str) -> str:
    """Describe a new code with its value in each system, or a new alternative value for a code.

    Return an empty string for any other change to the codes.
    """
    if len(steps) == 2 and rule.was is None and isinstance(rule.now, Mapping):
        wire = [
            f"{_localize(name, lang)} «{_writes(rule.now[side])}»"
            for side, name in SYSTEM_NAMES.items()
            if side in rule.now
        ]
        return _(t"a new code: {' = '.join(wire)}").text(lang)
    if len(steps) < 3 or steps[2] not in SYSTEM_NAMES:
        return ""
    was, now = (_reads(value, in_list=steps[-1] == "reads") for value in (rule.was, rule.now))
    if not (added := [value for value in now if value not in was]) or not set(was) <= set(now):
        return ""
    values = ", ".join(f"«{value}»" for value in added)
    means = _localize(_("means the same as"), lang)
    same = f"«{was[0]}»" if steps[-1] != "reads" else _localize(_(t"the code {steps[1]}"), lang)
    return f"{_localize(SYSTEM_NAMES[steps[2]], lang)} {values} {means} {same}"


def _writes(wire: Any) -> Any:
    return wire["writes"] if isinstance(wire, Mapping) else wire


def _reads(wire: Any, *, in_list: bool) -> list[Any]:
    """Return a system's accepted values for a code, starting with the one medmost writes if it is known."""
    if in_list:
        return list(wire or ())
    return [wire["writes"], *wire.get("reads", ())] if isinstance(wire, Mapping) else [wire]


def _format_location(value: Any) -> str:
    return str(value.get("at", "")) if isinstance(value, Mapping) else str(value)


def _value(value: Any, kind: Kind | None, lang: str) -> str:
    if isinstance(value, Mapping):
        rows = (f"{_name(name, kind, lang)}: {_value(item, kind, lang)}" for name, item in value.items())
        return "; ".join(rows) or "–"
    if isinstance(value, list | tuple):
        return ", ".join(_value(item, kind, lang) for item in value) or "–"
    return _name(str(value), kind, lang)


def _name(text: str, kind: Kind | None, lang: str) -> str:
    """Return the display name of a system, field, kind or keyword. Return other text unchanged."""
    known = SYSTEM_NAMES | _VALUES
    if text in known:
        return _localize(known[text], lang)
    return kind.title_of(text, lang) if kind else text


def _localize(message: Message, lang: str) -> str:
    return message.text(lang)
