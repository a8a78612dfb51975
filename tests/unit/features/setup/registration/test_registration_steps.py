"""Tests for `medmost access`: answer validation, configuration edits, keys and certificate requests."""

import stat
import string
import tomllib
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from hypothesis import given
from hypothesis import strategies as st

from medmost.config import load_config, write_defaults
from medmost.domain.errors import MedmostError
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.features.setup.registration import certificate_request
from medmost.features.setup.registration.config_editor import Installation
from medmost.features.setup.registration.questions import BY_KEY, read_answers, validate_answer
from medmost.features.setup.registration.service import apply_answers, registration_status
from medmost.systems.signing.signer import ECDSA_WARNING
from medmost_stand.auth.credentials import ecdsa_pair
from support.paths import ROOT

ORGANIZATION = {
    "organization.name": "ООО «Ромашка» / филиал + 1",
    "organization.ogrn": "1027700132195",
    "organization.inn": "7707083893",
}


@pytest.fixture
def new_installation(tmp_path: Path) -> Installation:
    write_defaults(tmp_path / "medmost")
    return Installation(tmp_path / "medmost")


@pytest.mark.parametrize(
    ("key", "value", "message"),
    [
        ("organization.ogrn", "1027700132194", "контрольной"),
        ("organization.ogrn", "304500116000157", "13 цифр"),  # a sole proprietor's, 15 digits
        ("organization.inn", "500100732259", "10 цифр"),  # an individual's, 12 digits
        ("organization.name", "\n", "непустая строка"),
        ("gosuslugi.base_url", "http://gosuslugi.example", "https://"),
        ("gosuslugi.base_url", "https://user:tajemstvi@gosuslugi.example", "без пароля"),
        ("gosuslugi.api_key", "tajemstvi", "UUID"),
        ("gosuslugi.certificate", "file:absent.pem", "не читается"),
        ("gosuslugi.signer", "rsa", "openssl-gost"),
        ("emias.api_key", "env:NOT_THERE", "не задана"),
        ("emias.colour", "red", "неизвестный ключ"),
        ("environment", "prod", "production"),
        ("console.public_url", "https://a.ru/medmost", "не может содержать путь"),
        ("console.port", "0", "от 1 до 65535"),
    ],
)
def test_invalid_answer_is_explained_without_its_value(
    tmp_path: Path, key: str, value: str, message: str
) -> None:
    with pytest.raises(MedmostError, match="MM-ACC-ANSWER") as raised:
        validate_answer(key, value, {}, tmp_path)
    assert message in raised.value.ru
    assert "tajemstvi" not in raised.value.ru + raised.value.en


def test_secret_answers_come_from_files_and_environment(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("kept elsewhere\n")
    assert validate_answer("emias.api_key", "file:key", {}, tmp_path) == "kept elsewhere"
    assert validate_answer("emias.api_key", "env:KEY", {"KEY": "from outside"}, tmp_path) == "from outside"


def test_der_certificate_is_converted_to_pem(tmp_path: Path) -> None:
    pem = ecdsa_pair()[1]
    certificate = x509.load_pem_x509_certificate(pem.encode())
    (tmp_path / "centre.cer").write_bytes(certificate.public_bytes(Encoding.DER))
    assert validate_answer("gosuslugi.certificate", "file:centre.cer", {}, tmp_path).strip() == pem.strip()


def test_answers_file_is_flattened_to_dotted_keys(tmp_path: Path) -> None:
    file = tmp_path / "answers.toml"
    file.write_text('environment = "stand"\n[console]\nport = 8900\n[emias]\nclient_id = "our-mis"\n')
    answers = read_answers(file)
    assert answers == {"environment": "stand", "console.port": "8900", "emias.client_id": "our-mis"}
    assert set(answers) <= set(BY_KEY)
    file.write_text("не TOML")
    with pytest.raises(MedmostError, match="MM-ACC-ANSWER"):
        read_answers(file)


def test_documented_answers_are_valid(tmp_path: Path) -> None:
    page = (ROOT / "docs/examples/exchange-rehearsal.sh").read_text(encoding="utf-8")
    file = tmp_path / "answers.toml"
    file.write_text(page.partition("<<END\n")[2].partition("\nEND\n")[0], encoding="utf-8")
    answers = read_answers(file)
    assert len(answers) > 10
    for key, value in answers.items():
        validate_answer(key, value, {}, tmp_path)


@given(st.text(string.printable + "«ё»", min_size=1, max_size=40))
def test_setting_stores_any_text_and_preserves_other_settings(
    tmp_path_factory: pytest.TempPathFactory, text: str
) -> None:
    directory = tmp_path_factory.mktemp("settings") / "medmost"
    write_defaults(directory)
    installation = Installation(directory)
    file = directory / "systems.toml"
    before = tomllib.loads(file.read_text())
    comment_count = file.read_text().count("#")
    installation.put("systems.toml", "gosuslugi", "client", text)
    installation.put("systems.toml", "gosuslugi", "added", text)
    after = tomllib.loads(file.read_text())
    assert after["gosuslugi"].pop("added") == text
    assert after["gosuslugi"].pop("client") == text
    before["gosuslugi"].pop("client")
    assert after == before
    assert file.read_text().count("#") >= comment_count


def test_commented_out_setting_is_enabled(new_installation: Installation) -> None:
    new_installation.put("medmost.toml", "console", "public_url", "https://medmost.example.ru")
    text = (new_installation.folder / "medmost.toml").read_text()
    assert tomllib.loads(text)["console"]["public_url"] == "https://medmost.example.ru"


def test_fill_completes_all_local_steps(new_installation: Installation) -> None:
    progress = apply_answers(
        new_installation, ORGANIZATION | {"gosuslugi.signer": "ecdsa", "gosuslugi.client": "OUR_MIS"}
    )
    done = {step.code for step in progress.steps if step.done}
    assert done == {"ORGANIZATION", "KEY", "REQUEST", "GOSUSLUGI-SYSTEM"}
    assert [ru for ru, _ in progress.warnings] == [ECDSA_WARNING.ru]
    csr = x509.load_pem_x509_csr(new_installation.read_document("gosuslugi.request.pem").encode())
    values = {attribute.oid.dotted_string: attribute.value for attribute in csr.subject}
    assert (values[certificate_request.OGRN_OID], values[certificate_request.INN_OID]) == (
        "1027700132195",
        "7707083893",
    )
    assert csr.is_signature_valid
    modes = {stat.S_IMODE(file.stat().st_mode) for file in (new_installation.folder / "secrets").iterdir()}
    assert modes == {0o600}
    assert "1027700132195" in new_installation.read_document("gosuslugi.txt")
    assert new_installation.secret("gosuslugi.key.pem") not in new_installation.read_document("gosuslugi.txt")


def test_forms_name_no_address_until_the_public_one_is_set(new_installation: Installation) -> None:
    def webhooks(answers):
        steps = apply_answers(new_installation, answers).steps
        step = next(step for step in steps if step.code == "WEBHOOKS")
        return step, step.en + "".join(map(new_installation.read_document, ("emias.txt", "gosuslugi.txt")))

    step, texts = webhooks({})
    assert (step.done, step.required, step.questions) == (False, False, ("console.public_url",))
    assert "127.0.0.1" not in texts
    step, texts = webhooks({"console.public_url": "https://medmost.example.ru"})
    assert (step.done, texts.count("https://medmost.example.ru/")) == (True, 5)


def test_gateway_replaces_the_registration_with_esia(new_installation: Installation) -> None:
    def missing():
        return {step.code for step in apply_answers(new_installation, {}).steps if not step.done}

    new_installation.put("medmost.toml", "citizen_openid", "issuer", "https://gate.example.ru")
    new_installation.put("medmost.toml", "citizen_openid", "client_id", "medmost")
    new_installation.put("medmost.toml", "citizen_openid", "client_secret", "file:secrets/gateway")
    assert {"GATEWAY", "GOSUSLUGI-SYSTEM", "GOSUSLUGI-KEY"} <= missing()
    assert "/link/esia" in new_installation.read_document("gateway.txt")
    assert "/link/esia" not in new_installation.read_document("gosuslugi.txt")
    new_installation.put_secret("gateway", "secret")
    new_installation.put("medmost.toml", "citizen_openid", "esia_only", True)
    for kind in BUILTIN_KINDS:
        new_installation.put("systems.toml", "gosuslugi.channels", kind, "none")
    assert {"GATEWAY", "GOSUSLUGI-SYSTEM", "GOSUSLUGI-KEY"}.isdisjoint(missing())


def test_repeated_fill_preserves_the_key(new_installation: Installation) -> None:
    apply_answers(new_installation, ORGANIZATION | {"gosuslugi.signer": "ecdsa"})
    key = new_installation.secret("gosuslugi.key.pem")
    first = new_installation.read_document("gosuslugi.request.pem")
    apply_answers(new_installation, {})
    assert (
        new_installation.secret("gosuslugi.key.pem"),
        new_installation.read_document("gosuslugi.request.pem"),
    ) == (key, first)
    apply_answers(
        new_installation, {"gosuslugi.client": "OUR_MIS"}
    )  # the request changes, but the key does not
    assert new_installation.secret("gosuslugi.key.pem") == key
    assert new_installation.read_document("gosuslugi.request.pem") != first


@pytest.mark.gost
def test_gost_request_names_the_organization(new_installation: Installation) -> None:
    key = certificate_request.gost_key()
    if key is None:
        pytest.skip("OpenSSL has no GOST engine on this machine")
    subject = {"name": ORGANIZATION["organization.name"], "ogrn": "1027700132195", "inn": "7707083893"}
    csr = x509.load_pem_x509_csr(
        certificate_request.certificate_request(key, "openssl-gost", **subject, system="OUR").encode()
    )
    values = {attribute.oid.dotted_string: attribute.value for attribute in csr.subject}
    assert values["2.5.4.10"] == ORGANIZATION["organization.name"]
    assert (values[certificate_request.OGRN_OID], values[certificate_request.INN_OID]) == (
        "1027700132195",
        "7707083893",
    )
    assert csr.signature_algorithm_oid.dotted_string == "1.2.643.7.1.1.3.2"


def test_missing_gost_engine_falls_back_to_ecdsa_with_a_warning(
    new_installation: Installation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(new_installation.folder))  # hides openssl
    progress = apply_answers(new_installation, ORGANIZATION)
    assert [ru for ru, _ in progress.warnings] == [ECDSA_WARNING.ru]
    assert new_installation.value("systems.toml", "gosuslugi", "signer") == "ecdsa"
    assert "REQUEST" in {step.code for step in progress.steps if step.done}


def test_certificate_for_another_key_is_rejected(new_installation: Installation) -> None:
    apply_answers(new_installation, ORGANIZATION | {"gosuslugi.signer": "ecdsa"})
    with pytest.raises(MedmostError, match="MM-ACC-CERTIFICATE"):
        apply_answers(new_installation, {"gosuslugi.certificate": ecdsa_pair()[1]})
    assert new_installation.secret("gosuslugi.cert.pem") == ""


@pytest.mark.parametrize(("signer", "is_created"), [("ecdsa", True), ("command", False)])
def test_request_file_is_named_only_if_it_is_created(
    new_installation: Installation, signer: str, is_created: bool
) -> None:
    name = "gosuslugi.request.pem"
    steps = apply_answers(new_installation, ORGANIZATION | {"gosuslugi.signer": signer}).steps
    assert bool(new_installation.read_document(name)) is is_created
    assert any(name in step.en + step.todo_en for step in steps) is is_created
    assert any(name in step.ru + step.todo_ru for step in steps) is is_created
    assert (name in new_installation.read_document("gosuslugi.txt")) is is_created


def test_external_signer_needs_no_local_key(new_installation: Installation) -> None:
    progress = apply_answers(new_installation, ORGANIZATION | {"gosuslugi.signer": "command"})
    done = {step.code for step in progress.steps if step.done}
    assert {"KEY", "REQUEST"} <= done
    assert new_installation.secret("gosuslugi.key.pem") == ""


def test_loopback_addresses_select_the_simulator_environment(new_installation: Installation) -> None:
    addresses = {"gosuslugi.base_url": "http://127.0.0.1:8801", "emias.base_url": "http://127.0.0.1:8802"}
    secrets = {"emias.client_id": "our", "emias.client_secret": "s", "emias.api_key": "k"}
    key = {"gosuslugi.api_key": "3c7e2a5e-0000-4000-8000-000000000001", "gosuslugi.client": "OUR"}
    apply_answers(new_installation, ORGANIZATION | addresses | secrets | key | {"gosuslugi.signer": "ecdsa"})
    new_installation.put_secret("gosuslugi.cert.pem", ecdsa_pair()[1])
    assert registration_status(new_installation).ready
    config = load_config(new_installation.folder, {})
    assert (config.environment.name, config.systems.emias.environment) == ("stand", "stand")
    assert config.systems.gosuslugi.base_url == "http://127.0.0.1:8801"


def test_data_controller_is_requested_but_optional(new_installation: Installation) -> None:
    step = next(step for step in registration_status(new_installation).steps if step.code == "OPERATOR")
    assert (step.done, step.required, step.questions) == (False, False, ("legal.operator",))
    progress = apply_answers(new_installation, {"legal.operator": "ООО «Ромашка», Москва"})
    assert next(step.done for step in progress.steps if step.code == "OPERATOR")
    assert new_installation.value("medmost.toml", "legal", "operator") == "ООО «Ромашка», Москва"
