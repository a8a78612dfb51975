"""Tests that the shipped kinds define every field's paths, FHIR element and personal data class."""

from typing import Any

import pytest

from medmost.domain.record import BOTH, Side
from medmost.mapping import load_mappings, mapping_hash
from medmost.mapping.language import RowField
from medmost.mapping.load import BUILTIN_DIR
from support.field_tables import KEYS, TABLES

MAPPINGS = load_mappings()
BY_COLLECTION = {mapping.kind.collection: mapping for mapping in MAPPINGS.values()}
FLAT = [
    (mapping, field, leaf)
    for mapping in MAPPINGS.values()
    for field in mapping.rule.fields
    for leaf in ((field, *field.rows))
]
REQUEST = {
    "order_id": ("order.id", "orderId"),
    "service_code": ("order.eserviceId", "serviceCode"),
    "service_name": ("order.serviceName", "serviceName"),
    "policy_number": ("order.orderAttributes[name=policyNumber].value", "policyNumber"),
    "submitted_at": ("order.orderDate", "submittedAt"),
    "comment": ("order.orderAttributes[name=comment].value", "comment"),
    "files": ("order.orderAttachmentFiles", "files"),
    "history": ("order.statuses", "history"),
}


def field_paths(fields: tuple[RowField, ...]) -> dict[str, tuple[str, str]]:
    return {
        field.name: (field.location(Side.GOSUSLUGI).at, field.location(Side.EMIAS).at)
        for field in fields
        if is_mapped_on_both_sides(field)
    }


@pytest.mark.parametrize("collection", [name for name in TABLES if name != "observations"])
def test_fields_match_design(collection: str) -> None:
    rules = BY_COLLECTION[collection].rule.fields
    flat = tuple(rule for rule in rules if not rule.rows)
    assert field_paths(flat) == {name: row[:2] for name, row in TABLES[collection].items()}
    if collection == "results":
        (observations,) = (rule for rule in rules if rule.rows)
        assert field_paths((observations,)) == {"observations": ("Показатели", "observations")}
        assert field_paths(observations.rows) == {
            name: row[:2] for name, row in TABLES["observations"].items()
        }


def test_request_fields_match_design() -> None:
    assert field_paths(MAPPINGS["request"].rule.fields) == REQUEST


def test_kinds_and_keys_match_design() -> None:
    assert {mapping.kind.collection: mapping.kind.key for mapping in MAPPINGS.values()} == KEYS


def is_mapped_on_both_sides(field: Any) -> bool:
    return None not in (field.location(Side.GOSUSLUGI), field.location(Side.EMIAS))


def test_document_only_fields_are_mapped_only_for_emias() -> None:
    doctor = ["doctor_snils", "doctor_last_name", "doctor_first_name", "doctor_patronymic", "doctor_post"]
    emias_only = {
        kind: [field.name for field in mapping.rule.fields if field.location(Side.GOSUSLUGI) is None]
        for kind, mapping in MAPPINGS.items()
    }
    assert {kind: names for kind, names in emias_only.items() if names} == {
        "visit": ["access_label"],
        "result": [*doctor, "study_code", "specimen", "device", "cancel_reason", "access_label"],
        "vaccination": [*doctor, "vaccine_code", "group_code", "case_number", "card_number", "access_label"],
        "request": ["applicant_account", "applicant_relation"],
    }


def test_every_field_has_metadata() -> None:
    """Every field and row member has a FHIR R4 element and a data class. Shared fields have an example."""
    assert [
        f"{mapping.kind.name}.{leaf.name}" for mapping, _, leaf in FLAT if None in (leaf.fhir, leaf.data)
    ] == []
    bare = [
        leaf.name
        for _, _, leaf in FLAT
        if leaf.example is None
        and not leaf.examples
        and is_mapped_on_both_sides(leaf)
        and not getattr(leaf, "rows", ())
    ]
    assert bare == []
    assert all(mapping.rule.sample is not None for mapping in MAPPINGS.values())


def test_personal_data_is_classified_correctly() -> None:
    classes = {(mapping.kind.name, leaf.name): leaf.data for mapping, _, leaf in FLAT}
    for name in ("policy_number", "last_name", "first_name", "patronymic", "birth_date", "snils", "sex"):
        assert classes["policy", name] == "identity"
    assert {classes["policy", name] for name in ("phone", "email")} == {"contact"}
    assert {data for (kind, _), data in classes.items() if kind in ("organization", "slot")} == {"none"}
    for kind in ("result", "vaccination"):
        personal = {data for (owner_kind, _), data in classes.items() if owner_kind == kind}
        assert personal <= {"health", "identity", "administrative"}
        assert "health" in personal


def test_official_dictionaries_are_named() -> None:
    oids = {leaf.nsi for _, _, leaf in FLAT if leaf.nsi is not None}
    assert oids >= {
        "1.2.643.5.1.13.13.99.2.245",  # policy types
        "1.2.643.5.1.13.13.11.1461",  # medical organizations
        "1.2.643.5.1.13.13.11.1070",  # services
        "1.2.643.5.1.13.13.11.1080",  # laboratory tests
        "1.2.643.5.1.13.13.11.1358",  # units
    }


def test_changed_sample_keeps_mapping_hash(tmp_path: pytest.TempPathFactory) -> None:
    text = (BUILTIN_DIR / "slot.yaml").read_text(encoding="utf-8")
    (tmp_path / "slot.yaml").write_text(text.replace("Первичный приём", "Повторный приём"))
    assert mapping_hash(load_mappings(tmp_path)) == mapping_hash(MAPPINGS)
    assert all(field.location(side) for side in BOTH for field in MAPPINGS["slot"].rule.fields)


@pytest.mark.parametrize("kind", MAPPINGS)
def test_field_read_alone_equals_field_read_with_record(kind: str) -> None:
    mapping = MAPPINGS[kind]
    for side in BOTH:
        doc = mapping.write(side, {rule.name: rule.example for rule in mapping.rule.fields}, None)
        all_fields = mapping.read(side, doc).fields
        assert {name: mapping.read_field(name, side, doc).fields for name in all_fields} == {
            name: {name: value} for name, value in all_fields.items()
        }
