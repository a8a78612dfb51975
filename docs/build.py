"""Generate the field mapping, mapping language, states and ASVS pages and the JSON schemas.

Without arguments, the script writes the files. With ``--check``, it writes nothing and exits with 1 if a
committed file is out of date.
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
    (Hold, "Причина задержки пары", "Hold reason", "`medmost pairs show`: `hold`"),
    (Presence, "Наличие записи в системе", "Record presence", "`medmost pairs show`: `presence`"),
    (DeliveryState, "Доставка", "Delivery", "`medmost status`: `deliveries`"),
    (WaitReason, "Почему доставка ждёт", "Why a delivery waits", "`medmost pairs show`: `deliveries`"),
    (SendResult, "Результат запроса", "Request result", "`medmost_writes_total`: `outcome`"),
    (Stage, "Этап типа данных", "Data type stage", "`medmost stage show`"),
)
"""Each state enum, its Russian and English headings, and the output in which it appears."""
CODE_IN_PLACE_OF_A_REASON = {
    "ru": "Вместо причины может быть указан [код ошибки](errors.md) последней попытки (`MM-…`).",
    "en": "The reason can also be the [error code](errors.md) of the last attempt (`MM-…`).",
}
MET = {
    "met": ("Satisfied", "Выполнено"),
    "absent": ("Not applicable", "Неприменимо"),
    "operator": ("Your responsibility", "Обеспечиваете вы"),
    "missing": ("Not satisfied", "Не выполнено"),
}
INTRODUCTION = (
    (
        "This page is a self-assessment against OWASP ASVS 5.0.0, levels 1 and 2. For each requirement, it "
        "gives the status, the implementation and the evidence: a test in `tests/` or a page of this manual. "
        "The [threat model](threats.md) describes the protected assets and the threats."
    ),
    (
        "Здесь приведена самооценка соответствия OWASP ASVS 5.0.0, уровни 1 и 2. Для каждого требования "
        "указаны статус, реализация и подтверждение: тест из `tests/` или страница руководства. "
        "Объекты защиты и нарушители описаны в [модели угроз](threats.md)."
    ),
)
CHAPTERS = {
    "V1": ("Encoding and sanitization", "Кодирование и очистка данных"),
    "V2": ("Validation and business logic", "Проверка данных и бизнес-логика"),
    "V3": ("Web frontend security", "Безопасность веб-интерфейса"),
    "V4": ("API and web service", "API и веб-сервисы"),
    "V5": ("File handling", "Работа с файлами"),
    "V6": ("Authentication", "Аутентификация"),
    "V7": ("Session management", "Управление сеансами"),
    "V8": ("Authorization", "Авторизация"),
    "V9": ("Self-contained tokens", "Самодостаточные токены"),
    "V10": ("OAuth and OpenID Connect", "OAuth и OpenID Connect"),
    "V11": ("Cryptography", "Криптография"),
    "V12": ("Secure communication", "Защита соединений"),
    "V13": ("Configuration", "Конфигурация"),
    "V14": ("Data protection", "Защита данных"),
    "V15": ("Secure coding and architecture", "Безопасная разработка и архитектура"),
    "V16": ("Security logging and error handling", "Журналирование и обработка ошибок"),
    "V17": ("WebRTC", "WebRTC"),
}
"""The ASVS chapter titles, in English and Russian."""


def system_schema() -> dict[str, Any]:
    """Return the JSON Schema of a system file, which editors use for completion and validation."""
    ways, parts = msgspec.json.schema_components([SystemFile, ClassFile], ref_template="#/$defs/{name}")
    draft = "https://json-schema.org/draft/2020-12/schema"
    return {"$schema": draft, "title": "medmost system", "anyOf": list(ways), "$defs": parts}


def pages() -> dict[Path, str]:
    """Return the expected content of each generated file, by path."""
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
    """Return the schema with each description paragraph on one line, because editors wrap the text."""
    if isinstance(schema, dict):
        texts = {name: _paragraphs(text) for name, text in schema.items() if name == "description"}
        return {name: texts.get(name) or _unwrapped(value) for name, value in schema.items()}
    return [_unwrapped(one) for one in schema] if isinstance(schema, list) else schema


def _paragraphs(text: Any) -> Any:
    if not isinstance(text, str):  # a property named "description"
        return None
    return "\n\n".join(" ".join(part.split()) for part in re.split(r"\n\s*\n", text))


def states(lang: str) -> str:
    """Return the states page, with the description that the source code defines for each state."""
    ru = lang == "ru"
    lines = [
        "# Состояния" if ru else "# States",
        "",
        "<!-- `src/medmost/domain/`: states, waiting, stages -->",
        "",
    ]
    lines.append(
        "Справочник состояний, которые встречаются в выводе команд и в метриках."
        if ru
        else "This page describes the states that appear in command output and metrics."
    )
    for words, title_ru, title_en, place in STATES:
        source = f"Где выводится: {place}." if ru else f"Reported by {place}."
        lines += ["", f"## {title_ru if ru else title_en}", "", source, ""]
        lines += ["| Значение | Описание |" if ru else "| Value | Description |", "|---|---|"]
        lines += [f"| `{word}` | {word.ru if ru else word.en} |" for word in words]
        if words is WaitReason:
            lines += ["", CODE_IN_PLACE_OF_A_REASON[lang]]
    return "\n".join(lines) + "\n"


def requirements(lang: str) -> str:
    """Return the ASVS page, with the status, implementation and evidence of each requirement."""
    ru = lang == "ru"
    answers = yaml.safe_load((DOCS / "asvs.yaml").read_text(encoding="utf-8"))
    rows = {number: answer for numbers, answer in answers.items() for number in numbers.split()}
    ordered = sorted(rows, key=lambda number: [int(part) for part in number[1:].split(".")])
    counts = Counter(answer.get("state", "met") for answer in rows.values())
    lines = ["# ASVS", "", "<!-- `docs/asvs.yaml` -->", "", INTRODUCTION[ru], ""]
    lines += ["| Статус | Требований |" if ru else "| Status | Requirements |", "|---|---|"]
    lines += [f"| {words[ru]} | {counts[state]} |" for state, words in MET.items()]
    for chapter, title in CHAPTERS.items():
        lines += ["", f"## {chapter} {title[ru]}", ""]
        lines += [
            "| Требование | Статус | Реализация | Подтверждение |"
            if ru
            else "| Requirement | Status | Implementation | Evidence |",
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
    """Return the paths of the generated files that are missing or out of date."""
    return [
        path for path, text in made.items() if not path.exists() or path.read_text(encoding="utf-8") != text
    ]


def main() -> int:
    """Write the pages. With `--check`, return 1 if any page is out of date."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--check", action="store_true", help="write nothing; exit with 1 if a page is out of date"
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
