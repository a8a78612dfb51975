"""Readable descriptions of mapping changes, such as «Действует до: ЕМИАС validTo → validUntil»."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from medmost.domain.kinds import Kind
from medmost.domain.record import SYSTEM_NAMES
from medmost.operations.results import RuleChange

_WORDS: Final[dict[str, tuple[str, str]]] = {
    "at": ("", ""),
    "or": ("читаются и прежние имена", "also read under"),
    "as": ("формат", "format"),
    "writes": ("записывается", "is written"),
    "copies": ("записывается и в", "is written to as well"),
    "codes": ("значения", "values"),
    "crosswalk": ("словарь", "crosswalk"),
    "required": ("обязательное", "required"),
    "owner": ("чьё значение берётся", "whose value is taken"),
    "style": ("как меняется", "how it changes"),
    "order": ("порядок значений", "order of values"),
    "words": ("принимает и слова", "takes words, too"),
    "empty": ("знак пустого значения", "sign for no value"),
    "row_key": ("чем различаются строки", "what tells rows apart"),
    "leader": ("вслед за полем", "follows the field"),
    "ends": ("кончается при", "ends with"),
    "last": ("последняя строка стоит и в", "the last row is also at"),
    "source": ("ведёт", "is kept by"),
    "key": ("чем различаются записи", "what tells records apart"),
    "creates": ("где создаются записи", "where records are made"),
    "personal": ("только для подключённых полисов", "for linked policies only"),
    "patient": ("номер полиса в поле", "the policy number is in"),
    "clinical": ("конфликт блокирует всю запись", "a conflict holds the whole record"),
    "parents": ("сначала нужна запись типа данных", "needs first a record of"),
    "releases_key": ("освобождает своё место при", "gives its place free with"),
    "clinical_parts": ("клинические части записи", "clinical parts of the record"),
    "final": ("последнее значение", "last value"),
    "expires": ("забывается по времени в поле", "is forgotten by the time in"),
    "moved_from": ("прежняя запись названа в", "the record before is named in"),
    "moved_to": ("новая запись названа в", "the next record is named in"),
    "on_refused": ("при отказе", "when refused"),
    "constants": ("всегда пишется", "is always written"),
    "unknown": ("прочие поля", "other fields"),
    "collection": ("коллекция в адресах", "collection in addresses"),
}
_NAMES_FIELDS: Final = ("leader", "row_key")
_VALUES: Final = {
    "True": ("да", "yes"), "False": ("нет", "no"), "None": ("нет", "none"), "person": ("решает оператор",
    "an operator decides"),
    "latest": ("последнее", "the latest"), "keep": ("сохраняются", "are kept"),
    "replace": ("заменяется", "is replaced"), "forward": ("только вперёд", "forward only"),
    "follows": ("вслед за другим полем", "after another field"), "grow": ("строки добавляются",
    "rows are added"),
}  # fmt: skip
OUTCOMES: Final = {
    "unreadable": ("перестанет читаться", "becomes unreadable"),
    "readable": ("станет читаться", "becomes readable"),
    "value": ("читается иначе", "reads differently"),
    "carry": ("будет передано", "will be transferred"),
    "create": ("будет создано", "will be created"),
    "put": ("будет записано", "will be written"),
    "delete": ("будет удалено", "will be deleted"),
    "conflict": ("станет конфликтом", "becomes a conflict"),
}


def changes_in_words(rules: Sequence[RuleChange], kind: Kind, lang: str) -> list[str]:
    """Return one line for each added or removed field, and one for each change to any other field."""
    by_field: dict[str, list[RuleChange]] = {}
    for rule in rules:
        by_field.setdefault(rule.field, []).append(rule)
    lines = []
    for field, changed in by_field.items():
        title = (
            kind.title_of(field.replace("[]", ""), lang)
            if field
            else kind.title_ru
            if lang == "ru"
            else kind.title_en
        )
        added, removed = (all(getattr(change, side) is None for change in changed) for side in ("was", "now"))
        places = [change for change in changed if change.word in SYSTEM_NAMES]
        if places and (added or removed):
            new = ("новое поле", "a new field") if added else ("поля больше нет", "the field is gone")
            locations = [
                f"{_say(SYSTEM_NAMES[change.word], lang)} {_place(change.now or change.was)}"
                for change in places
            ]
            lines.append(f"{title}: {_say(new, lang)} ({', '.join(locations)})")
        else:
            lines += [f"{title}: {_change(change, kind, lang)}" for change in changed]
    return lines


def outcome_in_words(outcome: str, kind: Kind, lang: str) -> str:
    """Describe an outcome. For example, `carry emias phone` becomes «ЕМИАС, Телефон: будет перенесено»."""
    verb, _, rest = outcome.partition(" ")
    names = [
        _say(SYSTEM_NAMES[name], lang) if name in SYSTEM_NAMES else kind.title_of(name, lang)
        for name in rest.split()
    ]
    description = _say(OUTCOMES[verb], lang) if verb in OUTCOMES else verb
    return f"{', '.join(names)}: {description}" if names else description


def _change(rule: RuleChange, kind: Kind, lang: str) -> str:
    """Describe one change. Its path, such as `codes.booked.emias`, is a keyword followed by nested keys."""
    steps = rule.word.split(".")
    if steps[0] == "codes" and (known := _code_change(rule, steps, lang)):
        return known
    parts = [_say(SYSTEM_NAMES[steps.pop(0)], lang)] if len(steps) > 1 and steps[0] in SYSTEM_NAMES else []
    word, *within = steps
    # Under other keywords, text that looks like a field name is a path in a system's record.
    titles = kind if not rule.field or word in _NAMES_FIELDS else None
    parts += [label] if (label := _say(_WORDS.get(word, (word, word)), lang)) else []
    if within:
        names = [_name(item, titles, lang) for item in within]
        parts[-1] += f" «{' · '.join(names)}»" if lang == "ru" else f" “{' · '.join(names)}”"
    was, now = (_value(item, titles, lang) for item in (rule.was, rule.now))
    return f"{', '.join(parts)} {was} → {now}".strip()


def _code_change(rule: RuleChange, steps: list[str], lang: str) -> str:
    """Describe a new code with its value in each system, or a new alternative value for a code.

    Return an empty string for any other change to the codes.
    """
    if len(steps) == 2 and rule.was is None and isinstance(rule.now, Mapping):
        shown = [f"{_say(name, lang)} «{_writes(rule.now[side])}»" for side, name in SYSTEM_NAMES.items()
                 if side in rule.now]  # fmt: skip
        return f"{_say(('новый код', 'a new code'), lang)}: {' = '.join(shown)}"
    if len(steps) < 3 or steps[2] not in SYSTEM_NAMES:
        return ""
    was, now = (_reads(value, in_list=steps[-1] == "reads") for value in (rule.was, rule.now))
    if not (added := [value for value in now if value not in was]) or not set(was) <= set(now):
        return ""
    values = ", ".join(f"«{value}»" for value in added)
    means = _say(("значит то же, что", "means the same as"), lang)
    same = f"«{was[0]}»" if steps[-1] != "reads" else _say((f"код {steps[1]}", f"the code {steps[1]}"), lang)
    return f"{_say(SYSTEM_NAMES[steps[2]], lang)} {values} {means} {same}"


def _writes(shown: Any) -> Any:
    return shown["writes"] if isinstance(shown, Mapping) else shown


def _reads(shown: Any, *, in_list: bool) -> list[Any]:
    """Return a system's accepted values for a code, starting with the one medmost writes if it is known."""
    if in_list:
        return list(shown or ())
    return [shown["writes"], *shown.get("reads", ())] if isinstance(shown, Mapping) else [shown]


def _place(value: Any) -> str:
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
        return _say(known[text], lang)
    return kind.title_of(text, lang) if kind else text


def _say(words: tuple[str, str], lang: str) -> str:
    return words[lang == "en"]
