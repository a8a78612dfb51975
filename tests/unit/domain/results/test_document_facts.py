"""The facts that only a document states, and the clinic that a branch belongs to."""

import pytest

from medmost.domain.organizations.branches import parent_oid
from medmost.domain.patients.identity import Person, contradictions_between
from medmost.domain.results.document_facts import add_document_facts, document_facts, sole_employer


def test_ordinary_record_is_unchanged() -> None:
    doc: dict = {}
    add_document_facts(doc, employers=[], signer=False)
    assert (doc, document_facts(doc), document_facts(None), document_facts({"medmost": 1})) == (
        {},
        {},
        {},
        {},
    )


@pytest.mark.parametrize(("employers", "sole"), [([], ""), (["1.2"], "1.2"), (["1.2", "1.3"], "")])
def test_several_employers_are_not_guessed(employers: list[str], sole: str) -> None:
    doc: dict = {"medmost": {"unread": []}}
    add_document_facts(doc, employers=employers)
    assert (sole_employer(doc), doc["medmost"]["unread"]) == (sole, [])


@pytest.mark.parametrize(("oid", "parent"), [("1.2.77.0.15", "1.2.77"), ("1.2.77", "1.2.77"), ("", None)])
def test_branch_belongs_to_its_clinic(oid: str, parent: str | None) -> None:
    assert parent_oid(oid) == parent


def test_only_a_stated_and_lasting_attribute_contradicts_a_document() -> None:
    stated = Person(snils="11223344595", birth_date="1985-05-12", last_name="иванова")
    assert contradictions_between(stated, Person(birth_date="1985-05-12", last_name="петрова")) == ()
    assert contradictions_between(stated, Person(snils="08765430300")) == ("snils",)
