"""Documents built from simulator records pass the Ministry of Health's Schematron rules."""

import os
import random
from collections import Counter
from datetime import date

import pytest
from lxml import etree

from medmost.domain.organizations.branches import parent_oid
from medmost.domain.record import Side
from medmost_stand.world.build import build_world
from support.documents.samples import EDITIONS, MAPPINGS, example, make, samples
from support.documents.schematron import FOLDER, MISSING, official_dictionaries, validation_errors

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)]
MIN_FIRED_RULES = {"186": 290, "170": 185, "174": 255, "110": 155}
"""The minimum number of rules that must fire per edition, so that no document passes trivially."""
PEOPLE = int(os.environ.get("MEDMOST_PEOPLE", "20"))
SEED = int(os.environ.get("MEDMOST_SEED", "7"))


@pytest.fixture(scope="module")
def official() -> dict:
    return official_dictionaries()


def test_official_samples_pass_and_a_corrupted_sample_fails() -> None:
    assert validation_errors("186", (FOLDER / "semd-186-lab.xml").read_bytes()) == ([], 310)
    assert validation_errors("170", (FOLDER / "semd-170-vaccination.xml").read_bytes()) == ([], 193)
    corrupted = (
        (FOLDER / "semd-186-lab.xml")
        .read_bytes()
        .replace(b'versionNumber value="1"', b'versionNumber value=""')
    )
    assert validation_errors("186", corrupted)[0]


def test_random_records_become_valid_documents() -> None:
    world = build_world(PEOPLE, SEED, date(2026, 12, 1))

    def valid_records(kind: str, collection: str) -> list[dict]:
        readings = [MAPPINGS[kind].read(Side.EMIAS, seed.body) for seed in world.emias[collection]]
        return [reading.fields for reading in readings if not reading.problems]

    policies = {policy["policy_number"]: policy for policy in valid_records("policy", "policies")}
    clinics = {clinic["oid"]: clinic for clinic in valid_records("organization", "organizations")}
    counts: Counter[str] = Counter()
    for kind, collection in (("result", "results"), ("vaccination", "vaccinations")):
        for record in valid_records(kind, collection):
            clinic = clinics[parent_oid(record["organization_oid"])]
            for number in [number for number in MIN_FIRED_RULES if EDITIONS[number].applies_to(kind, record)]:
                _, document = make(kind, record, policies[record["policy_number"]], clinic, among=(number,))
                assert document.problems == ()
                violations, fired = validation_errors(number, document.body)
                assert violations == []
                assert fired >= MIN_FIRED_RULES[number]
                counts[number] += 1
    assert set(counts) == set(MIN_FIRED_RULES)


@pytest.mark.parametrize(
    ("kind", "other"),
    [("result", {}), ("result", {"category": "diagnostic", "study_code": "7014145"}), ("vaccination", {})],
)
def test_simulator_codes_are_in_the_official_dictionaries(
    official: dict, kind: str, other: dict[str, str]
) -> None:
    edition, document = make(kind, example(kind, **other), dictionaries=samples() | official)
    assert (document.problems, validation_errors(edition.number, document.body)[0]) == ((), [])


@pytest.mark.parametrize("number", ["186", "75"])
def test_missing_flag_and_one_sided_range_are_valid(number: str) -> None:
    row = example("result")["observations"][0] | {"flag": None, "low": None}
    record = example("result", observations=[row], organization_oid="1.2.643.5.1.13.13.12.2.77.10425.0.77")
    _, document = make("result", record, among=(number,))
    etree.XMLSchema(etree.parse(FOLDER / number / "CDA.xsd")).assertValid(etree.fromstring(document.body))
    if number == "186":  # edition 75 has no public Schematron
        assert validation_errors(number, document.body)[0] == []


@pytest.mark.parametrize("reason", [None, "Недостаточно биоматериала"])
def test_canceled_result_becomes_a_valid_cancellation_document(reason: str | None) -> None:
    edition, document = make("result", example("result", status="cancelled", cancel_reason=reason))
    assert (document.problems, validation_errors(edition.number, document.body)[0]) == ((), [])
    assert f"Исследование отменено{f': {reason}' if reason else ''}</text>".encode() in document.body
    assert b"observation" not in document.body


@pytest.mark.parametrize("number", [number for number in EDITIONS if EDITIONS[number].is_verified])
def test_document_with_any_optional_fields_is_valid_or_names_the_missing_one(number: str) -> None:
    rng = random.Random(f"{SEED} {number}")
    edition = EDITIONS[number]
    schema = etree.XMLSchema(etree.parse(FOLDER / number / "CDA.xsd"))
    outcomes = Counter()

    def thinned(fields: dict, rules: tuple, removed: set[str]) -> dict:
        optional = [rule.name for rule in rules if not rule.required and rule.name not in dict(edition.when)]
        names = [name for name in optional if rng.random() < 0.07]
        removed.update(names)
        return fields | dict.fromkeys(names)

    for _ in range(60):
        removed: set[str] = set()
        rules = MAPPINGS[edition.kind].rule.fields
        record = example(edition.kind, **dict(edition.when))
        record["access_label"] = rng.choice([None, "normal", "restricted", "not_for_patient"])
        if edition.kind == "result":
            columns = next(rule.rows for rule in rules if rule.rows)
            row = record["observations"][0] | {"value": rng.choice(["134.5", "<5"])}
            record |= {"study_code": "7014145", "observations": [thinned(row, columns, removed)]}
        else:
            record["dose"] = rng.choice([None, 3, "V1", "RV2"])
        parents = [
            thinned(example(kind), MAPPINGS[kind].rule.fields, removed) for kind in ("policy", "organization")
        ]
        _, document = make(edition.kind, thinned(record, rules, removed), *parents, among=(number,))
        outcomes[bool(document.problems)] += 1
        if document.problems:
            named = {problem.field.rpartition(".")[2] for problem in document.problems}
            derived = {"at": "issued_at", **dict.fromkeys(("oid", "system", "region"), "organization_oid")}
            assert (document.body, {derived.get(name, name) for name in named} - removed) == (b"", set())
        else:
            schema.assertValid(etree.fromstring(document.body))
            if number in MIN_FIRED_RULES:
                assert validation_errors(number, document.body)[0] == [], removed
    assert min(outcomes[True], outcomes[False]) >= 5
