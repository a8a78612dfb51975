"""How two versions of a mapping differ, as people say it: «Действует до: ЕМИАС validTo → validUntil»."""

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
    "clinical": ("противоречие задерживает всю запись", "a conflict holds the whole record"),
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
    "collection": ("собрание в адресах", "collection in addresses"),
}
_NAMES_FIELDS: Final = ("leader", "row_key")
_VALUES: Final = {
    "True": ("да", "yes"), "False": ("нет", "no"), "None": ("нет", "none"), "person": ("решает человек",
    "a person"),
    "latest": ("последнее", "the latest"), "keep": ("сохраняются", "are kept"),
    "replace": ("заменяется", "is replaced"), "forward": ("только вперёд", "forward only"),
    "follows": ("вслед за другим полем", "after another field"), "grow": ("строки добавляются",
    "rows are added"),
}  # fmt: skip
OUTCOMES: Final = {
    "unreadable": ("перестанет читаться", "becomes unreadable"),
    "readable": ("станет читаться", "becomes readable"),
    "value": ("читается иначе", "reads differently"),
    "carry": ("будет перенесено", "will be carried"),
    "create": ("будет создано", "will be created"),
    "put": ("будет записано", "will be written"),
    "delete": ("будет удалено", "will be deleted"),
    "conflict": ("станет противоречием", "becomes a conflict"),
}


def changes_in_words(rules: Sequence[RuleChange], kind: Kind, lang: str) -> list[str]:
    """A line for a field that is new or gone, and one for each change of another."""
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
        made, gone = (all(getattr(one, side) is None for one in changed) for side in ("was", "now"))
        places = [one for one in changed if one.word in SYSTEM_NAMES]
        if places and (made or gone):
            new = ("новое поле", "a new field") if made else ("поля больше нет", "the field is gone")
            there = [f"{_say(SYSTEM_NAMES[one.word], lang)} {_place(one.now or one.was)}" for one in places]
            lines.append(f"{title}: {_say(new, lang)} ({', '.join(there)})")
        else:
            lines += [f"{title}: {_change(one, kind, lang)}" for one in changed]
    return lines


def outcome_in_words(outcome: str, kind: Kind, lang: str) -> str:
    """`carry emias phone` as «ЕМИАС, Телефон: будет перенесено»."""
    verb, _, rest = outcome.partition(" ")
    names = [
        _say(SYSTEM_NAMES[one], lang) if one in SYSTEM_NAMES else kind.title_of(one, lang)
        for one in rest.split()
    ]
    said = _say(OUTCOMES[verb], lang) if verb in OUTCOMES else verb
    return f"{', '.join(names)}: {said}" if names else said


def _change(rule: RuleChange, kind: Kind, lang: str) -> str:
    """One change; `codes.booked.emias` names the word, then what in it has changed."""
    steps = rule.word.split(".")
    if steps[0] == "codes" and (known := _code_change(rule, steps, lang)):
        return known
    parts = [_say(SYSTEM_NAMES[steps.pop(0)], lang)] if len(steps) > 1 and steps[0] in SYSTEM_NAMES else []
    word, *within = steps
    # elsewhere a text that reads like a field is a place in a system's own record
    titles = kind if not rule.field or word in _NAMES_FIELDS else None
    parts += [said] if (said := _say(_WORDS.get(word, (word, word)), lang)) else []
    if within:
        names = [_name(one, titles, lang) for one in within]
        parts[-1] += f" «{' · '.join(names)}»" if lang == "ru" else f" “{' · '.join(names)}”"
    was, now = (_value(one, titles, lang) for one in (rule.was, rule.now))
    return f"{', '.join(parts)} {was} → {now}".strip()


def _code_change(rule: RuleChange, steps: list[str], lang: str) -> str:
    """Tells of a new code what each system writes for it, and of another value what it means.

    Returns nothing for any other change of a dictionary.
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
    """Returns what a system may write for a code; the first is what medmost writes itself."""
    if in_list:
        return list(shown or ())
    return [shown["writes"], *shown.get("reads", ())] if isinstance(shown, Mapping) else [shown]


def _place(value: Any) -> str:
    return str(value.get("at", "")) if isinstance(value, Mapping) else str(value)


def _value(value: Any, kind: Kind | None, lang: str) -> str:
    if isinstance(value, Mapping):
        rows = (f"{_name(name, kind, lang)}: {_value(one, kind, lang)}" for name, one in value.items())
        return "; ".join(rows) or "–"
    if isinstance(value, list | tuple):
        return ", ".join(_value(one, kind, lang) for one in value) or "–"
    return _name(str(value), kind, lang)


def _name(text: str, kind: Kind | None, lang: str) -> str:
    """A system, a field, a kind or a word of the language as people call it; any other text as it is."""
    known = SYSTEM_NAMES | _VALUES
    if text in known:
        return _say(known[text], lang)
    return kind.title_of(text, lang) if kind else text


def _say(words: tuple[str, str], lang: str) -> str:
    return words[lang == "en"]
