"""Tests that every error in a system file is reported with its line and the allowed values."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.domain.errors import Fatal
from medmost.systems.adapter.definition.capabilities import limits_of
from medmost.systems.adapter.definition.load import SHIPPED, find_system, load_system, shipped, shipped_names

FHIR = (SHIPPED / "fhir-r4.yaml").read_text(encoding="utf-8")
EMIAS = (SHIPPED / "emias.yaml").read_text(encoding="utf-8")
MISTAKES = [
    ("an unknown word", EMIAS, "clock: serverTime", "clok: serverTime", "clock"),
    ("an unknown value", EMIAS, "by: client credentials", "by: client credential", "«client credentials»"),
    ("a word is missing", EMIAS, "  items: items\n", "", "items"),
    ("a wrong name in braces", EMIAS, '"{since}"', '"{sinse}"', "{since}"),
    (
        "a name that belongs elsewhere",
        EMIAS,
        '{Idempotency-Key: "{key}"}',
        '{Idempotency-Key: "{token}"}',
        "{key}",
    ),
    ("no path", EMIAS, "items: items", 'items: "items["', "недопустимый путь"),
    (
        "a change without a condition",
        EMIAS,
        ", If-Match: '\"{version}\"'}\n  later",
        "}\n  later",
        "guard: read",
    ),
    (
        "a delete without a condition",
        EMIAS,
        ", If-Match: '\"{version}\"'}\nbulk",
        "}\nbulk",
        "guard: read",
    ),
    ("an undefined tag", EMIAS, '"{version}"\'}\nbulk', '"{tag}"\'}\nbulk', "{tag}"),
    ("pages by border without a number", FHIR, "by: link, at:", "by: border, more:", "{offset}"),
    ("pages by token without a place", EMIAS, "by: token, at: nextPageToken", "by: token", "at"),
    ("a page token that is never sent", EMIAS, '{pageToken: "{token}", ', "{", "{token}"),
    ("a list without since", EMIAS, 'updatedSince: "{since}", ', "", "{since}"),
    ("a list without a size", FHIR, '_lastUpdated, _count: "{size}"', "_lastUpdated", "{size}"),
    (
        "a host in an address",
        EMIAS,
        "at: /oauth/token",
        "at: https://login.example.org/token",
        "systems.toml",
    ),
    ("another host without a scheme", EMIAS, "records: /api", "records: //example.org/api", "systems.toml"),
    ("parameters in an address", FHIR, '"{records}/_search"', '"{records}/_search?a=1"', "ask"),
    ("our own header", EMIAS, "X-API-Key:", "Authorization:", "Authorization"),
    ("a line break in a header", EMIAS, 'X-API-Key: "{api_key}"', 'X-API-Key: "a\\nHost: b"', "заголовка"),
    ("a key in an address", FHIR, "method: POST", "method: GET", "POST"),
    ("a code with two meanings", EMIAS, "busy: [409]", "busy: [409, 412]", "stale"),
]


@pytest.mark.parametrize(
    ("text", "original", "replacement", "allowed"),
    [row[1:] for row in MISTAKES],
    ids=[r[0] for r in MISTAKES],
)
def test_error_is_reported_with_line_number(
    tmp_path: Path, text: str, original: str, replacement: str, allowed: str
) -> None:
    assert text.count(original) >= 1
    line = text[: text.index(original)].count("\n") + 1
    changed = text.replace(original, replacement, 1)
    path = tmp_path / "mine.yaml"
    path.write_text(changed, encoding="utf-8")
    with pytest.raises(Fatal) as caught:
        load_system(path)
    error = caught.value
    assert error.code in ("MM-SYSTEM-WORD", "MM-SYSTEM-RULE")
    assert allowed in error.ru
    reported_line = int(error.ru.partition("строка ")[2].partition(":")[0])
    assert 0 <= line - reported_line <= 4  # a missing keyword is reported at its parent
    assert f"line {reported_line}" in error.en


def test_all_errors_are_reported_together(tmp_path: Path) -> None:
    path = tmp_path / "mine.yaml"
    path.write_text(EMIAS.replace('"{since}"', '"{sinse}"').replace("X-API-Key", "Host"), encoding="utf-8")
    with pytest.raises(Fatal) as caught:
        load_system(path)
    assert len(caught.value.ru.splitlines()) == len(caught.value.en.splitlines()) == 3


def test_custom_file_overrides_shipped_file(tmp_path: Path) -> None:
    (tmp_path / "emias.yaml").write_text(EMIAS.replace("en: EMIAS", "en: Ours"), encoding="utf-8")
    assert find_system("emias", tmp_path).title.en == "Ours"
    assert find_system("gosuslugi", tmp_path).title.en == "Gosuslugi"
    with pytest.raises(Fatal, match="MM-SYSTEM-UNKNOWN") as caught:
        find_system("emais", tmp_path)
    assert "emias, fhir-n3, fhir-r4, fhir-rucore, gosuslugi" in caught.value.en


@pytest.mark.parametrize("name", shipped_names())
def test_shipped_file_is_valid_and_named_after_its_system(name: str) -> None:
    system = find_system(name, None)
    assert system.system == (system.extends or name)


def test_system_limitations_are_reported_with_consequences() -> None:
    messages = [en for _, en in limits_of(shipped("fhir-r4"))]
    assert (
        "The system does not support the data types request, so "
        "they are neither read nor transferred in either direction." in messages
    )
    assert not any("is overwritten" in text for text in messages), "its updates and deletions use If-Match"
    fhir = shipped("fhir-r4")
    for blind in (
        replace(fhir, change=replace(fhir.change, guard="read")),
        replace(fhir, delete=replace(fhir.delete, headers={})),
    ):
        assert any("is overwritten" in text for _, text in limits_of(blind))
    assert [*limits_of(shipped("emias")), *limits_of(shipped("gosuslugi"))] == []
