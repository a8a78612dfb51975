"""Tests for `init --route federal`, and for what `medmost access` asks on that route."""

import re
import stat
from pathlib import Path

import pytest

from medmost.config import load_config, write_defaults
from medmost.config.horizons import horizons_of
from medmost.config.system_files import systems_of
from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.features.setup.registration import cli
from medmost.features.setup.registration.config_editor import Installation
from medmost.features.setup.registration.questions import read_answers, validate_answer
from medmost.features.setup.registration.service import RegistrationStatus, apply_answers
from medmost_stand.auth.credentials import ecdsa_pair

pytestmark = pytest.mark.slow

REQUIRED = {
    "organization.name": "Пробная поликлиника",
    "organization.ogrn": "1027700132195",
    "organization.inn": "7707083893",
    "gosuslugi.command": "/usr/bin/sign --name 'Пробная поликлиника'",
    "gosuslugi.remd.url": "https://ips.example.org/0a1b",
    "gosuslugi.remd.client_entity_id": "5d1a6f0e-1111-4222-8333-444455556666",
    "gosuslugi.remd.reply_to": "https://ips.example.org/6f5e",
    "gosuslugi.remd.allow": "10.1.2.0/24, 10.1.3.4",
    "gosuslugi.fer.hub_url": "http://10.1.4.1/fer",
    "gosuslugi.fer.system": "conc-00000-rmis",
    "gosuslugi.fer.allow": "10.1.4.0/24",
    "emias.base_url": "https://fhir.example.org",
    "emias.title": "МИС «Проба»: № 5",
    "console.public_url": "https://medmost.example.org",
    "legal.operator": "Пробная поликлиника, Москва",
    "legal.policy_basis": "Договор № 1",
    "legal.booking_basis": "Договор № 2",
    "legal.paper_recipients": "РЭМД, fer",
}


def answer(installation: Installation, values: dict[str, str]) -> RegistrationStatus:
    valid = {key: validate_answer(key, value, {}, installation.folder) for key, value in values.items()}
    return apply_answers(installation, valid)


def missing(status: RegistrationStatus) -> set[str]:
    return {step.code for step in status.steps if step.required and not step.done}


def forms(installation: Installation) -> set[str]:
    return {path.name for path in (installation.folder / "access").iterdir()}


@pytest.fixture
def installation(tmp_path: Path) -> Installation:
    """A production installation with a FHIR server, which has only its certificate."""
    write_defaults(tmp_path, "fhir-r4", "federal")
    created = Installation(tmp_path)
    answer(created, {"environment": "production", "gosuslugi.signer": "command"})
    created.put_secret("gosuslugi.cert.pem", ecdsa_pair()[1])
    return created


def test_required_answers_give_a_valid_configuration_without_an_edit(installation: Installation) -> None:
    assert answer(installation, REQUIRED).ready
    config = load_config(installation.folder, {})
    gosuslugi = config.systems.gosuslugi
    assert {kind for kind, channel in gosuslugi.channels.items() if channel == "none"} == {
        "policy",
        "request",
        "vaccination",
    }
    assert config.horizon == {"result": 90}
    assert gosuslugi.command == ("/usr/bin/sign", "--name", "Пробная поликлиника")
    assert gosuslugi.remd.allow == ("10.1.2.0/24", "10.1.3.4/32")
    assert not gosuslugi.remd.defaults_confirmed
    assert config.legal.paper_recipients == ("remd", "fer")
    assert systems_of(config)[Side.EMIAS].title.ru == "МИС «Проба»: № 5"
    assert forms(installation) == {"remd.txt", "fer.txt", "gateway.txt", "emias.txt"}
    assert "https://medmost.example.org/remd" in installation.read_document("remd.txt")
    assert "https://medmost.example.org/fer/ErWebService" in installation.read_document("fer.txt")
    assert "/hooks/" not in installation.read_document("emias.txt")


@pytest.mark.parametrize("omitted", REQUIRED)
def test_each_required_value_is_missed(installation: Installation, omitted: str) -> None:
    status = answer(installation, {key: value for key, value in REQUIRED.items() if key != omitted})
    [step] = [step for step in status.steps if step.code in missing(status)]
    assert omitted in step.questions


def test_service_without_its_data_types_is_neither_used_nor_requested(tmp_path: Path) -> None:
    (tmp_path / "systems").mkdir()
    (tmp_path / "systems" / "lab.yaml").write_text(
        "extends: emias\ncollections: {policy: policies, organization: organizations, result: results}\n"
    )
    write_defaults(tmp_path, "lab", "federal")
    installation = Installation(tmp_path)
    codes = {step.code for step in answer(installation, {}).steps}
    assert set(installation.channels().values()) == {"none", "remd"}
    assert "REMD" in codes
    assert codes.isdisjoint({"FER", "BOOKING-BASIS", "GOSUSLUGI-KEY", "GOSUSLUGI-SYSTEM", "WEBHOOKS"})
    assert "fer.txt" not in forms(installation)


def test_horizon_of_a_data_type_that_the_clinic_lacks_is_ignored() -> None:
    assert horizons_of({"result": 90}, {}) == {}
    with pytest.raises(MedmostError, match="MM-CFG-VALUE"):
        horizons_of({"results": 90}, {})


def test_exchange_route_asks_for_no_federal_service_and_names_the_way_without_a_key(tmp_path: Path) -> None:
    write_defaults(tmp_path)
    steps = {step.code: step for step in answer(Installation(tmp_path), {}).steps}
    assert steps.keys().isdisjoint({"REMD", "FER", "GATEWAY", "PAPER-RECIPIENTS"})
    assert "run medmost init in a new directory" in steps["GOSUSLUGI-KEY"].todo_en


def test_gateway_needs_its_client_and_evidence_of_esia(installation: Installation) -> None:
    answer(installation, REQUIRED)
    client = {"issuer": "https://gate.example.org/", "client_id": "medmost", "client_secret": "tajemstvi"}
    status = answer(installation, {f"citizen_openid.{key}": value for key, value in client.items()})
    assert missing(status) == {"GATEWAY"}
    assert missing(answer(installation, {"citizen_openid.esia_only": "нет"})) == {"GATEWAY"}
    assert answer(installation, {"citizen_openid.proof": "identity_provider=esia"}).ready
    gateway = load_config(installation.folder, {}).citizen_openid
    assert (gateway.issuer, gateway.client_secret) == ("https://gate.example.org/", "tajemstvi")
    assert (gateway.esia_only, gateway.proof) == (False, {"identity_provider": "esia"})
    assert answer(installation, {"citizen_openid.issuer": "none"}).ready
    assert load_config(installation.folder, {}).citizen_openid.issuer == ""


def test_form_that_names_no_recipient_is_an_answer(installation: Installation) -> None:
    assert answer(installation, REQUIRED | {"legal.paper_recipients": "нет"}).ready
    assert load_config(installation.folder, {}).legal.paper_recipients == ()


def test_example_of_a_recipient_can_still_be_enabled(installation: Installation) -> None:
    answer(installation, REQUIRED | {"contacts.support": "8-800"})
    file = installation.folder / "medmost.toml"
    file.write_text(re.sub(r"(?m)^# (?=\[\[contacts|name =|urls =)", "", file.read_text()))
    installation.put_secret("notices.url", "json://127.0.0.1/")
    contacts = load_config(installation.folder, {}).contacts
    assert (contacts.support, len(contacts.people)) == ("8-800", 1)


def test_test_key_does_not_block_the_certificate_of_certified_software(installation: Installation) -> None:
    installation.put_secret("gosuslugi.key.pem", ecdsa_pair()[0])
    certificate = ecdsa_pair()[1]
    answer(installation, {"gosuslugi.certificate": certificate})
    assert installation.secret("gosuslugi.cert.pem") == certificate.strip()


def test_postgresql_gets_its_password_and_patient_keys(installation: Installation) -> None:
    database = {"state.url": "postgresql://medmost@db.example.org/medmost", "state.password": "tajemstvi"}
    answer(installation, REQUIRED | database)
    state = load_config(installation.folder, {}).state
    assert (state.url, state.password) == tuple(database.values())
    for name in ("secrets/db.password", "medmost.people"):
        assert stat.S_IMODE((installation.folder / name).stat().st_mode) == 0o600
    assert not any("tajemstvi" in path.read_text() for path in installation.folder.glob("*.toml"))


def test_existing_database_is_not_replaced_with_an_empty_one(installation: Installation) -> None:
    (installation.folder / "state.db").touch()
    answer(installation, {"state.url": "sqlite"})
    with pytest.raises(MedmostError, match="database move"):
        answer(installation, {"state.url": "postgresql://medmost@db.example.org/medmost"})
    assert installation.value("medmost.toml", "state", "url") == "sqlite:///state.db"


def test_fhir_login_is_stored_beside_the_clinics_own_lines(installation: Installation) -> None:
    file = installation.folder / "systems" / "fhir-r4.yaml"
    file.parent.mkdir()
    file.write_text(
        "extends: fhir-r4 # ours\nlogin:\n  by: fixed token\n  scheme: N3\nlist: {ask: {_tag: ours}}"
    )
    assert missing(answer(installation, REQUIRED | {"emias.authentication": "oauth"})) == {"EMIAS-POINT"}
    assert answer(installation, {"emias.client_id": "medmost", "emias.client_secret": "s" * 900}).ready
    config = load_config(installation.folder, {})
    assert systems_of(config)[Side.EMIAS].login.by == "client credentials"
    assert config.systems.emias.client_secret == "s" * 900
    assert "# ours" in file.read_text()
    assert "_tag: ours" in file.read_text()


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("state.url", "postgresql://medmost:tajemstvi@db/medmost"),  # kingfisher:ignore
        ("state.url", "postgresql://medmost@db/medmost?password=tajemstvi"),
        ("gosuslugi.remd.allow", "none"),
        ("gosuslugi.fer.allow", "10.1.2.3/24"),
        ("gosuslugi.remd.defaults_confirmed", "maybe"),
        ("legal.paper_recipients", "remd, gosuslugi"),
        ("legal.in_person_services", "A26.*"),
        ("citizen_openid.proof", "none"),
        ("citizen_openid.issuer", "http://gate.example.org"),
        ("emias.per_minute", "0"),
    ],
)
def test_invalid_answer_is_rejected_without_its_value(tmp_path: Path, key: str, value: str) -> None:
    with pytest.raises(MedmostError, match="MM-ACC-ANSWER") as raised:
        validate_answer(key, value, {}, tmp_path)
    assert "tajemstvi" not in raised.value.en


def test_answers_file_takes_the_values_as_the_settings_have_them(tmp_path: Path) -> None:
    file = tmp_path / "answers.toml"
    file.write_text(
        '[gosuslugi]\ncommand = ["sign", "a b"]\n[legal]\npaper_recipients = []\n'
        'in_person_services = ["A", "B"]\n'
        '[citizen_openid]\nesia_only = true\nparameters = {provider = "esia"}\n'
    )
    answers = {key: validate_answer(key, value, {}, tmp_path) for key, value in read_answers(file).items()}
    assert list(answers.values()) == ["sign 'a b'", "none", "A,B", "yes", "provider=esia"]


def test_prompts_follow_earlier_answers_and_skip_known_values(
    installation: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    replies = {
        "citizen_openid.issuer": "https://gate.example.org",
        "citizen_openid.client_id": "medmost",
        "citizen_openid.client_secret": "secret",
        "citizen_openid.parameters": "none",
        "citizen_openid.esia_only": "no",
        "citizen_openid.proof": "idp=esia",
        "state.url": "postgresql://medmost@db.example.org/medmost",
        "state.password": "none",
    }
    asked: list[str] = []
    monkeypatch.setattr(
        cli, "_prompt", lambda question: asked.append(question.key) or replies.get(question.key)
    )
    cli._prompt_for_missing(installation, answer(installation, REQUIRED))
    assert [key for key in asked if key in replies] == list(replies)
    assert REQUIRED.keys().isdisjoint(asked)
    asked.clear()
    cli._prompt_for_missing(installation, answer(installation, {}))
    assert replies.keys().isdisjoint(asked)
    assert load_config(installation.folder, {}).state.password == ""


def test_results_that_the_clinic_registers_itself_are_not_sent(installation: Installation) -> None:
    key = "organization.registers_results"
    status = answer(installation, REQUIRED)
    assert status.ready
    assert [step.done for step in status.steps if key in step.questions] == [False]
    for text, channel in (("no", "remd"), ("да", "none"), ("yes", "none"), ("no", "remd")):
        status = answer(installation, {key: text})
        assert status.ready
        assert [step.done for step in status.steps if key in step.questions] == [True]
        assert load_config(installation.folder, {}).systems.gosuslugi.channels["result"] == channel
