"""A patient with unique values, and a search that finds these values in any format or encoding."""

import base64
import re
from collections.abc import Iterator
from dataclasses import dataclass, fields
from functools import cache
from pathlib import Path
from urllib.parse import quote, quote_plus

import orjson

LAST_LETTERS = 3
"""The number of Base64 characters at each end of a value that depend on the adjacent bytes."""
PADDING = re.compile(bytes(8) + rb"\0+")
"""A run of zero bytes that is too long to be part of a value. Preallocated files consist mostly of these."""


@dataclass(frozen=True)
class Canary:
    """The patient's values in the EMIAS format. `spellings` returns the other formats."""

    policy_number: str = "7777860872482131"
    oid: str = "1009988776"
    last_name: str = "Канарейкина-Жёлтая"
    new_last_name: str = "Щеглова-Чечёткина"
    other_last_name: str = "Зябликова-Снегирёва"
    first_name: str = "Пташкадлятеста"
    patronymic: str = "Клеточкиновна"
    birth_date: str = "1931-02-27"
    snils: str = "17382946507"
    phone: str = "+79991765432"
    new_phone: str = "+79992876543"
    email: str = "zheltaya.kanareyka@klyuv.example"
    visit_comment: str = "Щебетание под левым окном"
    portal_comment: str = "Пересвист по четвергам"
    refused_comment: str = "Хрустит жёрдочка"
    taken_comment: str = "Роняет зёрнышки"
    request_comment: str = "Прошу вернуть кормушку"
    conclusion: str = "Редчайший пушок в норме"
    observation: str = "Звонкость трели"
    unit: str = "чирик/мин"
    value: str = "4217.0625"
    vaccine: str = "Антипопугайная"
    series: str = "КНР-42-ПТЧ"
    wrong_dose: str = "дозасемечек"

    def spellings(self) -> dict[str, list[str]]:
        """Return each value in the formats of both systems and in likely normalized forms."""
        return {field.name: _spellings(field.name, str(getattr(self, field.name))) for field in fields(self)}


def _spellings(name: str, value: str) -> list[str]:
    spellings = [value]
    if name == "birth_date":
        year, month, day = value.split("-")
        spellings += [f"{day}.{month}.{year}", f"{year}{month}{day}"]
    elif name == "snils":
        spellings += [
            f"{value[:3]}-{value[3:6]}-{value[6:9]} {value[9:]}",
            f"{value[:3]}-{value[3:6]}-{value[6:9]}-{value[9:]}",
        ]
    elif "phone" in name:
        spellings = [
            value[2:],
            f"({value[2:5]}){value[5:]}",
            f"{value[2:5]}-{value[5:8]}-{value[8:10]}-{value[10:]}",
        ]
    elif name == "value":
        spellings.append(value.replace(".", ","))
    elif not value.isascii():
        spellings += [value.lower(), value.upper(), value.replace("ё", "е"), value.lower().replace("ё", "е")]
        spellings += [part for part in value.split("-") if len(part) > 5]
    return list(dict.fromkeys(spellings))


def forms(text: str) -> Iterator[tuple[str, bytes]]:
    """Yield the name and the bytes of each encoding of `text` that is searched for."""
    raw = text.encode()
    yield "UTF-8", raw
    yield "UTF-16LE", text.encode("utf-16-le")
    yield "UTF-16BE", text.encode("utf-16-be")
    yield "percent", quote(text, safe="").encode()
    yield "form", quote_plus(text).encode()
    yield "hex", raw.hex().encode()
    if not text.isascii():
        yield "windows-1251", text.encode("cp1251", errors="ignore")
        yield "JSON escapes", text.encode("ascii", errors="backslashreplace")
    for shift in range(3):
        encoded = base64.b64encode(b"\0" * shift + raw)
        middle = encoded[4 if shift else 0 : len(encoded) - 4]
        if len(middle) > 2 * LAST_LETTERS:
            yield "base64", middle
            yield "base64url", middle.replace(b"+", b"-").replace(b"/", b"_")


def traces(canary: Canary, content: bytes) -> list[str]:
    """Return the name and encoding of each canary value that occurs in `content`."""
    content = PADDING.sub(bytes(8), content)
    lowercase = content.lower()
    leaks = {
        label
        for (needle, exact), labels in _needles(canary).items()
        if needle in (content if exact else lowercase)
        for label in labels
    }
    return sorted(leaks)


@cache
def _needles(canary: Canary) -> dict[tuple[bytes, bool], set[str]]:
    """Return the labels of each distinct search string, keyed by the string and whether case matters."""
    needles: dict[tuple[bytes, bool], set[str]] = {}
    for name, spellings in canary.spellings().items():
        for spelling in spellings:
            for form, needle in forms(spelling):
                exact = form.startswith(("base64", "UTF-16"))
                needles.setdefault((needle if exact else needle.lower(), exact), set()).add(
                    f"{name} as {form}"
                )
    return needles


def traces_in_folder(canary: Canary, folder: Path) -> list[str]:
    """Return the traces in every file under a directory."""
    return [
        f"{file.name}: {trace}"
        for file in sorted(folder.rglob("*"))
        if file.is_file()
        for trace in traces(canary, file.read_bytes())
    ]


def as_bytes(value: object) -> bytes:
    return orjson.dumps(value)
