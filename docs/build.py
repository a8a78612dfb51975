"""Pages that are made, not written: mapping tables, mapping language, states and ASVS, out of their sources.

Without arguments it writes them; with ``--check`` it changes nothing and exits 1 when a committed
page is out of date.
"""

from __future__ import annotations

import argparse
import json
import re
import sys
from collections import Counter
from itertools import groupby
from pathlib import Path
from typing import Any

import msgspec
import yaml

from medmost.domain.stages import Stage
from medmost.domain.states import DeliveryState, Hold, PairState, Presence, SendResult
from medmost.domain.wait_reasons import WaitReason
from medmost.features.mappings.reference import json_schema, page
from medmost.features.mappings.tables import markdown
from medmost.mapping import load_mappings
from medmost.systems.adapter.definition.language import ClassFile, SystemFile

DOCS = Path(__file__).parent
LANGUAGES = ("ru", "en")
STATES = (
    (PairState, "Пара", "Pair", "`medmost status`, `medmost pairs list`"),
    (Hold, "Почему пара удержана", "Why a pair is held", "`medmost pairs show`: `hold`"),
    (Presence, "Запись у одной стороны", "The record at one side", "`medmost pairs show`: `presence`"),
    (DeliveryState, "Доставка", "Delivery", "`medmost status`: `deliveries`"),
    (WaitReason, "Почему доставка ждёт", "Why a delivery waits", "`medmost pairs show`: `deliveries`"),
    (SendResult, "Итог одного запроса", "What came of one request", "`medmost_writes_total`: `outcome`"),
    (Stage, "Этап типа данных", "Stage of a data type", "`medmost stage show`"),
)
"""Every list of states with its heading, and where people meet it."""
CODE_IN_PLACE_OF_A_REASON = {
    "ru": "Код `MM-…` на его месте — ошибка последней попытки: [Коды ошибок](errors.md).",
    "en": "A code `MM-…` in its place is the error that ended the last try: [Error codes](errors.md).",
}
MET = {
    "met": ("met", "выполнено"),
    "absent": ("does not apply", "неприменимо"),
    "operator": ("the operator's", "за оператором"),
    "missing": ("not met", "не выполнено"),
}
INTRODUCTION = (
    (
        "Every requirement of OWASP ASVS 5.0.0, levels 1 and 2, by its number: "
        "how it is met, and which test in "
        "`tests/` shows that. The [Threat model](threats.md) tells what is protected, and from whom."
    ),
    (
        "Каждое требование OWASP ASVS 5.0.0, уровни 1 и 2, по его номеру: чем оно выполнено и какой тест из "
        "`tests/` это показывает. Что и от кого защищается, сказано в [Модели угроз](threats.md)."
    ),
)
CHAPTERS = {
    "V1": ("Encoding", "Кодирование"),
    "V2": ("Checks and sequence", "Проверки и порядок действий"),
    "V3": ("Browser", "Браузер"),
    "V4": ("API", "API"),
    "V5": ("Files", "Файлы"),
    "V6": ("Sign-in", "Вход"),
    "V7": ("Sessions", "Сеансы"),
    "V8": ("Rights", "Права"),
    "V9": ("Tokens", "Токены"),
    "V10": ("OAuth and OpenID", "OAuth и OpenID"),
    "V11": ("Cryptography", "Криптография"),
    "V12": ("Connections", "Соединения"),
    "V13": ("Configuration", "Настройка"),
    "V14": ("Data", "Данные"),
    "V15": ("Code and libraries", "Код и библиотеки"),
    "V16": ("Logs and errors", "Журналы и ошибки"),
    "V17": ("WebRTC", "WebRTC"),
}
"""Chapters of ASVS, in English and in Russian."""


def system_schema() -> dict[str, Any]:
    """The JSON Schema of a system's file: editors complete its words and mark mistakes."""
    ways, parts = msgspec.json.schema_components([SystemFile, ClassFile], ref_template="#/$defs/{name}")
    draft = "https://json-schema.org/draft/2020-12/schema"
    return {"$schema": draft, "title": "medmost system", "anyOf": list(ways), "$defs": parts}


def pages() -> dict[Path, str]:
    """Every generated page and what it has to hold now."""
    mappings = load_mappings()
    made = {DOCS / lang / "mapping.md": markdown(mappings, lang) for lang in LANGUAGES}
    made |= {DOCS / lang / "mapping-language.md": page(lang) for lang in LANGUAGES}
    made |= {DOCS / lang / "states.md": states(lang) for lang in LANGUAGES}
    made |= {DOCS / lang / "asvs.md": requirements(lang) for lang in LANGUAGES}
    schemas = {"kind.schema.json": json_schema(), "system.schema.json": system_schema()}
    return made | {
        DOCS / name: json.dumps(_unwrapped(schema), ensure_ascii=False, indent=1) + "\n"
        for name, schema in schemas.items()
    }


def _unwrapped(schema: Any) -> Any:
    """Returns the schema with each paragraph of a description in one line: editors wrap it themselves."""
    if isinstance(schema, dict):
        texts = {name: _paragraphs(text) for name, text in schema.items() if name == "description"}
        return {name: texts.get(name) or _unwrapped(value) for name, value in schema.items()}
    return [_unwrapped(one) for one in schema] if isinstance(schema, list) else schema


def _paragraphs(text: Any) -> Any:
    if not isinstance(text, str):  # a field that is called so
        return None
    return "\n\n".join(" ".join(part.split()) for part in re.split(r"\n\s*\n", text))


def states(lang: str) -> str:
    """The page of all states, each with the sentence that stands beside it in the source."""
    ru = lang == "ru"
    lines = [
        "# Состояния" if ru else "# States",
        "",
        "<!-- `src/medmost/domain/`: states, waiting, stages -->",
        "",
    ]
    lines.append(
        "Что значит каждое слово и что его кончает." if ru else "What each word means, and what ends it."
    )
    for words, title_ru, title_en, place in STATES:
        lines += ["", f"## {title_ru if ru else title_en}", "", f"{place}.", ""]
        lines += ["| слово | значение |" if ru else "| word | meaning |", "|---|---|"]
        lines += [f"| `{word}` | {word.ru if ru else word.en} |" for word in words]
        if words is WaitReason:
            lines += ["", CODE_IN_PLACE_OF_A_REASON[lang]]
    return "\n".join(lines) + "\n"


def requirements(lang: str) -> str:
    """The page of OWASP ASVS: each requirement by its number, whether and how it is met,
    and what shows that.
    """
    ru = lang == "ru"
    answers = yaml.safe_load((DOCS / "asvs.yaml").read_text(encoding="utf-8"))
    rows = {number: answer for numbers, answer in answers.items() for number in numbers.split()}
    ordered = sorted(rows, key=lambda number: [int(part) for part in number[1:].split(".")])
    counts = Counter(answer.get("state", "met") for answer in rows.values())
    lines = ["# ASVS", "", "<!-- `docs/asvs.yaml` -->", "", INTRODUCTION[ru], "", "| | |", "|---|---|"]
    lines += [f"| {words[ru]} | {counts[state]} |" for state, words in MET.items()]
    for chapter, title in CHAPTERS.items():
        lines += ["", f"## {chapter} {title[ru]}", ""]
        lines += [
            "| номер | | чем | показывает |" if ru else "| number | | how | shown by |",
            "|---|---|---|---|",
        ]
        own = [number for number in ordered if number.startswith(f"{chapter}.")]
        for _, alike in groupby(own, key=lambda number: id(rows[number])):
            numbers = list(alike)
            answer = rows[numbers[0]]
            shown = " ".join(f"`{test}`" for test in answer.get("tests", ()))
            if page := answer.get("page"):
                shown = f"[{page}]({page})"
            lines.append(
                f"| {' '.join(numbers)} | {MET[answer.get('state', 'met')][ru]} | {answer[lang]} | {shown} |"
            )
    return "\n".join(lines) + "\n"


def stale(made: dict[Path, str]) -> list[Path]:
    """The pages whose file differs from what the sources say."""
    return [
        path for path, text in made.items() if not path.exists() or path.read_text(encoding="utf-8") != text
    ]


def main() -> int:
    """The entry point: 0 done or fresh, 1 out of date."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--check", action="store_true", help="change nothing, exit 1 when a page is out of date"
    )
    check = parser.parse_args().check
    made = pages()
    old = stale(made)
    for path in old:
        if check:
            sys.stderr.write(
                f"{path.relative_to(DOCS.parent)} is out of date: run `make docs` and commit it\n"
            )
        else:
            path.write_text(made[path], encoding="utf-8")
    return 1 if check and old else 0


if __name__ == "__main__":
    raise SystemExit(main())
