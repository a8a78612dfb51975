"""Tests for rendering documents: output is deterministic, and missing values are reported by field."""

from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from medmost.domain.errors import Fatal
from medmost.features.federal.documents.cda.editions import load_editions
from medmost.features.federal.documents.cda.template_data import DocumentNumber
from support.documents.samples import EDITIONS, NUMBER, example, make, samples

OPTIONAL = (
    "access_label infection "
    "document_id policy_number category doctor_name doctor_patronymic conclusion document_url "
    "code title status issued_at "
    "study_code dose reaction series cancel_reason device"
).split()
"""Fields that a laboratory report or a vaccination certificate does not include or does not require."""


def body(kind: str, record: dict[str, Any], **options: Any) -> bytes:
    _, document = make(kind, record, **options)
    assert document.problems == ()
    return document.body


def problems_by_field(kind: str, **overrides: Any) -> dict[str, str]:
    _, document = make(kind, example(kind, **overrides))
    assert document.body == b""
    return {problem.field: problem.en for problem in document.problems}


@pytest.mark.parametrize("kind", ["result", "vaccination"])
def test_same_record_gives_the_same_bytes_and_changes_alter_them(kind: str) -> None:
    first = body(kind, example(kind))
    assert first == body(kind, example(kind))
    assert first != body(kind, example(kind), number=DocumentNumber(NUMBER.set, 2))
    assert first != body(kind, example(kind), policy=example("policy", first_name="Анна"))
    overrides = {"result": {"specimen": "Моча"}, "vaccination": {"series": "A1"}}[kind]
    assert first != body(kind, example(kind, **overrides))


@pytest.mark.parametrize("kind", ["result", "vaccination"])
def test_each_missing_value_is_reported(kind: str) -> None:
    required = [name for name in example(kind) if name not in OPTIONAL]
    assert [name for name in required if not problems_by_field(kind, **{name: None})] == []


def test_all_problems_are_reported_together_with_readable_messages() -> None:
    problems = problems_by_field(
        "result", doctor_snils="12", doctor_post="9999", specimen="Кофе", observations=[]
    )
    assert problems == {
        "doctor_snils": "Result, Doctor's SNILS: invalid SNILS: expected 11 digits",
        "doctor_post": "Result, Doctor's post: the dictionary 1.2.643.5.1.13.13.11.1002 «Должности "
        "медицинских и "
        "фармацевтических работников» 0.1 does not contain «9999»"
        " (map it to an official code in gosuslugi.remd.codes)",
        "specimen": "Result, Specimen: the dictionary 1.2.643.5.1.13.13.99.2.1019 «Типы образцов "
        "биоматериала» 0.1 "
        "does not contain «Кофе»"
        " (map it to an official code in gosuslugi.remd.codes)",
        "observations": "Result, Observations: the list is empty",
    }


def test_missing_dictionary_is_reported() -> None:
    units = "1.2.643.5.1.13.13.11.1358"
    _, document = make(
        "result", example("result"), dictionaries={o: d for o, d in samples().items() if o != units}
    )
    assert [problem.en for problem in document.problems] == [
        f"the dictionary {units} is not loaded: medmost dictionaries load"
    ]


@given(st.text(max_size=40))
def test_arbitrary_text_cannot_change_the_xml_structure(text: str) -> None:
    edition, document = make("result", example("result", conclusion=text))
    assert document.problems == ()
    root = etree.fromstring(document.body)
    assert (edition.number, root.tag) == ("186", "{urn:hl7-org:v3}ClinicalDocument")
    assert len(root.findall(".//{urn:hl7-org:v3}section")) == 3


def test_installation_can_override_a_template(tmp_path: Path) -> None:
    override_dir = tmp_path / "186"
    override_dir.mkdir()
    shipped = Path(EDITIONS["186"].folders[0]) / "document.xml"
    text = shipped.read_text(encoding="utf-8").replace("Исследованные материалы", "Материалы")
    (override_dir / "document.xml").write_text(text, encoding="utf-8")
    _, document = make("result", example("result"), editions=load_editions(tmp_path))
    assert "<title>Материалы</title>" in document.body.decode()
    (override_dir / "document.xml").write_text("<a>{{ record.nothing }}</a>", encoding="utf-8")
    with pytest.raises(Fatal, match=r"186.*nothing") as raised:
        make("result", example("result"), editions=load_editions(tmp_path))
    assert raised.value.code == "MM-DOC-TEMPLATE"


@pytest.mark.parametrize(
    "text", ["{{ 1/0 }}", "<a>", "{% if %}", "{{ ''.__class__.__mro__ }}", "{{ [1]|random }}", "no XML"]
)
def test_invalid_template_is_rejected(tmp_path: Path, text: str) -> None:
    (tmp_path / "186").mkdir()
    (tmp_path / "186" / "document.xml").write_text(text, encoding="utf-8")
    with pytest.raises(Fatal) as raised:
        make("result", example("result"), editions=load_editions(tmp_path))
    assert raised.value.code == "MM-DOC-TEMPLATE"


def test_date_without_a_day_is_reported() -> None:
    assert problems_by_field("vaccination", date="2019")["date"].endswith("the date is incomplete")
