"""Tests for the human-readable descriptions of mapping changes."""

import pytest

from medmost.domain.record import SYSTEM_NAMES
from medmost.features.rollout.mappings.diff_text import describe_changes, describe_outcome
from medmost.mapping import load_mappings
from medmost.mapping.version import meaning
from medmost.operations.results import RuleChange

POLICY = load_mappings()["policy"].kind


def test_moved_field_is_described_by_its_title() -> None:
    moved = [
        RuleChange("valid_to", "emias.at", "validTo", "validUntil"),
        RuleChange("valid_to", "required", True, False),
    ]
    assert describe_changes(moved, POLICY, "ru") == [
        "Действует до: ЕМИАС validTo → validUntil",
        "Действует до: обязательное да → нет",
    ]
    assert describe_changes(moved, POLICY, "en")[0].endswith("EMIAS validTo → validUntil")


def test_a_new_field_takes_one_line() -> None:
    changes = [
        RuleChange("blood_group", "emias", None, {"at": "bloodGroup", "as": "text"}),
        RuleChange("blood_group", "owner", None, "emias"),
        RuleChange("blood_group", "gosuslugi", None, {"at": "Группа крови", "as": "text"}),
    ]
    assert describe_changes(changes, POLICY, "ru") == [
        "blood_group: новое поле (ЕМИАС bloodGroup, Госуслуги Группа крови)"
    ]


def test_effect_on_records_is_described() -> None:
    assert describe_outcome("carry gosuslugi phone", POLICY, "ru") == "Госуслуги, Телефон: будет передано"
    assert describe_outcome("create emias", POLICY, "en") == "EMIAS: will be created"


VISIT = load_mappings()["visit"].kind


@pytest.mark.parametrize(
    ("change", "description"),
    [
        (
            RuleChange("", "key", ["policy_number"], ["policy_number", "starts_at"]),
            "Запись на приём: ключ записи Номер полиса → Номер полиса, Начало приёма",
        ),
        (
            RuleChange("", "final.status", ["cancelled"], None),
            "Запись на приём: конечные значения «Статус записи» cancelled → нет",
        ),
        (
            RuleChange("", "personal", True, False),
            "Запись на приём: только для подключённых полисов да → нет",
        ),
        (
            RuleChange("status", "codes.booked.emias", "BOOKED", "BOOK"),
            "Статус записи: значения «booked · ЕМИАС» BOOKED → BOOK",
        ),
        (
            RuleChange(
                "status", "codes.moved", None, {"gosuslugi": "Перенесён", "emias": {"writes": "MOVED"}}
            ),
            "Статус записи: новый код: Госуслуги «Перенесён» = ЕМИАС «MOVED»",
        ),
        (
            RuleChange("status", "codes.booked.emias", "BOOKED", {"writes": "BOOKED", "reads": ["NEW"]}),
            "Статус записи: ЕМИАС «NEW» значит то же, что «BOOKED»",
        ),
        (
            RuleChange("status", "codes.booked.emias.reads", ["NEW"], ["NEW", "MADE"]),
            "Статус записи: ЕМИАС «MADE» значит то же, что код booked",
        ),
        (RuleChange("status", "emias.at", "status", "state"), "Статус записи: ЕМИАС status → state"),
        (
            RuleChange("status", "style", "forward", "replace"),
            "Статус записи: способ слияния только вперёд → замена",
        ),
    ],
)
def test_every_type_of_change_is_described(change: RuleChange, description: str) -> None:
    assert describe_changes([change], VISIT, "ru") == [description]


def test_every_keyword_has_a_label() -> None:
    rules = [meaning(item.rule) for item in load_mappings().values()]
    fields = [field for item in rules for field in item["fields"]]
    known = {keyword for item in [*rules, *fields] for keyword in item} - {
        "kind",
        "name",
        "fields",
        "rows",
        *SYSTEM_NAMES,
    }
    assert {
        keyword
        for keyword in known
        if keyword in describe_changes([RuleChange("", keyword, 1, 2)], VISIT, "ru")[0]
    } == set()
