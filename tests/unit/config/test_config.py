"""Tests that a configuration either loads or reports the file, the line and the fix for each error."""

import base64
import codecs
import os
import tomllib
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import unquote, urlsplit

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.rsa import generate_private_key
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from standardwebhooks.webhooks import EmptyWebhookSecretError, Webhook

from medmost.config import Config, describe, load_config, secrets, write_defaults
from medmost.config.environment import misspelled_variables
from medmost.config.validation import unusual_webhook_secrets
from medmost.domain.errors import Fatal
from medmost.systems.adapter.definition.load import SHIPPED
from support.config_files import ENVIRON, SECRETS, SYSTEMS, write_config


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return write_config(tmp_path)


def replace_in_config(directory: Path, old: str, new: str) -> None:
    for name in ("medmost.toml", "systems.toml"):
        text = (directory / name).read_text()
        if old in text:
            (directory / name).write_text(text.replace(old, new, 1))
            return
    raise AssertionError(f"nothing to change: {old}")


def load_error(directory: Path, **environ: str) -> Fatal:
    with pytest.raises(Fatal) as caught:
        load_config(directory, {**ENVIRON, **environ})
    return caught.value


def test_simulator_configuration_is_loaded(directory: Path) -> None:
    config = load_config(directory, ENVIRON)
    assert config.state.path == directory / "state.db"
    assert config.state.key == bytes(range(32))
    assert config.systems.gosuslugi.base_url == "http://127.0.0.1:8801"
    assert config.systems.gosuslugi.key == str(directory / "secrets/gosuslugi.key.pem")
    assert config.systems.gosuslugi.webhook_secret == "whsec_Z29zdXNsdWdp"
    assert config.systems.emias.client_secret == "emias-secret-value"
    assert (config.poll.min, config.poll.max) == (300, 900)
    assert [config.stage(kind) for kind in ("policy", "visit", "slot")] == ["full", "roll-out:5", "observe"]
    assert config.console.url == "http://127.0.0.1:8800"


def test_environment_overrides_files(directory: Path) -> None:
    overrides = {
        "MEDMOST_POLL__MIN": "5",
        "MEDMOST_POLL__MAX": "5",
        "MEDMOST_STATE__URL": "sqlite:////var/lib/medmost.db",
        "MEDMOST_SYSTEMS__EMIAS__BASE_URL": "http://[::1]:9902",
        "MEDMOST_STAGES__RESULT": "shadow",
        "MEDMOST_CONFIG": "/elsewhere",
        "MEDMOST_REQUIRE_SERVICES": "1",
    }
    config = load_config(directory, {**ENVIRON, **overrides})
    assert (config.poll.min, config.poll.max) == (5, 5)
    assert config.state.path == Path("/var/lib/medmost.db")
    assert config.systems.emias.base_url == "http://[::1]:9902"
    assert config.stage("result") == "shadow"


def test_environment_can_add_a_section(directory: Path) -> None:
    assert load_config(directory, {**ENVIRON, "MEDMOST_NOTICES__QUIET": "2.5"}).notices.quiet == 2.5


def test_checkpoints_require_a_valid_signing_key(directory: Path) -> None:
    overrides = {"MEDMOST_JOURNAL__KEY": "env:SIGNS", "MEDMOST_JOURNAL__STAMPS": "http://127.0.0.1:9/"}
    assert "journal.key" in str(load_error(directory, MEDMOST_JOURNAL__FILE="/mnt/audit/medmost.txt"))
    rsa = generate_private_key(65537, 2048).private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    for text in ("c2VjcmV0", rsa.decode()):
        error = load_error(directory, SIGNS=text, **overrides)
        assert ("openssl genpkey" in str(error), text in str(error)) == (True, False)
    ed25519 = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    environ = {**ENVIRON, **overrides, "SIGNS": ed25519.decode()}
    config = load_config(directory, environ)
    assert config.references["journal.key"] == "env:SIGNS"
    assert "PRIVATE" not in str(describe(config))
    environ["MEDMOST_JOURNAL__STAMPS"] = "http://10.0.0.7/"
    assert load_error(directory, **environ).code == "MM-CFG-STAND"


def test_environment_accepts_lists_as_json(directory: Path) -> None:
    contacts = '[{"name": "Дежурный", "urls": ["env:DUTY", "mailto://localhost"], "events": ["outage"]}]'
    environ = {
        **ENVIRON,
        "MEDMOST_CONTACTS__PEOPLE": contacts,
        "DUTY": "mailto://robot:pass@mail.example.org",
    }
    person = load_config(directory, environ).contacts.people[0]
    assert person.urls == ("mailto://robot:pass@mail.example.org", "mailto://localhost")


def test_contact_email_requires_a_mail_url_template(directory: Path) -> None:
    contacts = '[{"name": "Дежурный", "mail": "duty@example.org"}]'
    template = "mailtos://robot:hush@mail.example.org?to={to}"
    environ = {**ENVIRON, "MEDMOST_CONTACTS__PEOPLE": contacts}
    config = load_config(directory, environ | {"MEDMOST_NOTICES__MAIL": "env:WAY", "WAY": template})
    assert config.notices.url_templates == {"mail": template}
    assert describe(config)["notices"]["mail"] == "env:WAY"
    assert "hush" not in str(describe(load_config(directory, environ | {"MEDMOST_NOTICES__MAIL": template})))
    assert "notices.mail" in str(load_error(directory, MEDMOST_CONTACTS__PEOPLE=contacts))
    assert "{to}" in str(load_error(directory, MEDMOST_NOTICES__MAIL="mailtos://mail.example.org"))
    invalid_contacts = contacts.replace("@", " at ")
    assert "anna@example.ru" in str(
        load_error(directory, MEDMOST_CONTACTS__PEOPLE=invalid_contacts, MEDMOST_NOTICES__MAIL=template)
    )


@pytest.mark.parametrize("contacts", ["[{", "anna, boris", '[{"name": "Дежурный", "urls": "one"}]'])
def test_invalid_list_error_names_the_variable(directory: Path, contacts: str) -> None:
    assert "MEDMOST_CONTACTS__PEOPLE" in str(load_error(directory, MEDMOST_CONTACTS__PEOPLE=contacts))


def test_contact_urls_can_be_stored_in_files(directory: Path) -> None:
    (directory / "secrets/duty.url").write_text("mailtos://robot:pass@mail.example.org?to=duty@example.org\n")
    (directory / "secrets/duty.url").chmod(0o600)
    contacts = (
        '[[contacts.people]]\nname = "Дежурный"\nurls = ["file:secrets/duty.url", "mailto://localhost"]\n'
    )
    replace_in_config(directory, "[stages]", contacts + 'events = ["outage"]\n[stages]')
    person = load_config(directory, ENVIRON).contacts.people[0]
    assert person.urls == ("mailtos://robot:pass@mail.example.org?to=duty@example.org", "mailto://localhost")
    assert (person.wants("outage"), person.wants("brake")) == (True, False)


MISTAKES = [
    ("port = 8800", "prot = 8800", "MM-CFG-UNKNOWN", "medmost.toml:8: console.prot", "«port»"),
    ("port = 8800", 'port = "high"', "MM-CFG-VALUE", "medmost.toml:8: console.port", "целое число"),
    ("port = 8800", "port = 88000", "MM-CFG-VALUE", "medmost.toml:8: console.port", "65535"),
    ("min = 300", "min = 0", "MM-CFG-VALUE", "medmost.toml:10: poll.min", "больше нуля"),
    ("max = 900", "max = 10", "MM-CFG-VALUE", "medmost.toml:11: poll.max", "не меньше poll.min (300 с)"),
    ("[queue]", "[queu]", "MM-CFG-UNKNOWN", "medmost.toml:4: queu", "«queue»"),
    ("[queue]", "[queue", "MM-CFG-SYNTAX", "medmost.toml:4", "ошибка синтаксиса TOML"),
    ('"embedded:"', '"amqp://"', "MM-CFG-VALUE", "medmost.toml:5: queue.url", "amqps://"),
    ('"embedded:"', '"file:secrets/none"', "MM-CFG-SECRET", "medmost.toml:5: queue.url", "не читается"),
    ('"embedded:"', '"kafka://one:9092,two:x"', "MM-CFG-VALUE", "medmost.toml:5: queue.url", "kafkas://"),
    ('"embedded:"', '"redis:"', "MM-CFG-VALUE", "medmost.toml:5: queue.url", "embedded:"),
    (
        "sqlite:///state.db",
        "postgresql://me:secret@db/m",  # kingfisher:ignore
        "MM-CFG-SECRET",
        "medmost.toml:2: state.url",
        "пароль",
    ),
    ("sqlite:///state.db", "mysql://db", "MM-CFG-VALUE", "medmost.toml:2: state.url", "sqlite:///"),
    ('key = "file:medmost.key"\n', "", "MM-CFG-MISSING", "medmost.toml:1: state.key", "не задана"),
    (
        "file:medmost.key",
        "file:secrets/emias.api-key",
        "MM-CFG-SECRET",
        "medmost.toml:3: state.key",
        "32 случайных",
    ),
    (
        'name = "stand"',
        'name = "sandbox"',
        "MM-CFG-VALUE",
        "medmost.toml:13: environment.name",
        "stand, test, prod",
    ),
    ('policy = "full"', 'polisy = "full"', "MM-CFG-UNKNOWN", "medmost.toml:17: stages.polisy", "«policy»"),
    (
        'policy = "full"',
        'policy = "shadow"',
        "MM-CFG-VALUE",
        "medmost.toml:17: stages.policy",
        "double-entry",
    ),
    ("roll-out:5", "roll-out:50", "MM-CFG-VALUE", "medmost.toml:18: stages.visit", "roll-out:25"),
    (
        "http://127.0.0.1:8802",
        "http://10.0.0.7:8802",
        "MM-CFG-STAND",
        "systems.toml:11: systems.emias.base_url",
        "эту",
    ),
    (
        "http://127.0.0.1:8802",
        "127.0.0.1",
        "MM-CFG-VALUE",
        "systems.toml:11: systems.emias.base_url",
        "https://имя",
    ),
    (
        'environment = "stand"',
        "",
        "MM-CFG-STAND",
        "systems.toml:1: systems.gosuslugi.environment",
        "нельзя совмещать",
    ),
    (
        "openssl-gost",
        "gost",
        "MM-CFG-VALUE",
        "systems.toml:4: systems.gosuslugi.signer",
        "openssl-gost, ecdsa",
    ),
    ("openssl-gost", "command", "MM-CFG-MISSING", "systems.toml:1: systems.gosuslugi.command", "обязательна"),
    (
        "env:HOOK",
        "env:NOWHERE",
        "MM-CFG-SECRET",
        "systems.toml:7: systems.gosuslugi.webhook_secret",
        "NOWHERE не",
    ),
    (
        "file:secrets/emias.webhook",
        "file:gone",
        "MM-CFG-SECRET",
        "systems.toml:15: systems.emias.webhook_sec",
        "gone",
    ),
    (
        "[emias]",
        '[gosuslugi.channels]\nvisits = "none"\n[emias]',
        "MM-CFG-UNKNOWN",
        "gosuslugi.channels.visits",
        "visit",
    ),
    (
        "[emias]",
        '[gosuslugi.channels]\nvisit = "fax"\n[emias]',
        "MM-CFG-VALUE",
        "gosuslugi.channels.visit",
        "exchange",
    ),
    ("gosuslugi.key.pem", "gone.pem", "MM-CFG-SECRET", "systems.toml:5: systems.gosuslugi.key", "нет"),
]


@pytest.mark.parametrize("mistake", MISTAKES, ids=lambda mistake: mistake[3].split(": ")[-1])
def test_error_names_file_line_and_fix(directory: Path, mistake: tuple[str, str, str, str, str]) -> None:
    old, new, code, location, hint = mistake
    replace_in_config(directory, old, new)
    error = load_error(directory)
    assert error.code == code
    assert location in error.ru
    assert location.split(": ", maxsplit=1)[0] in error.en
    assert hint in error.ru


def test_inline_secret_is_rejected_without_being_printed(directory: Path) -> None:
    replace_in_config(directory, "file:secrets/emias.api-key", "s3cr3t-in-the-open")
    error = load_error(directory)
    assert error.code == "MM-CFG-SECRET"
    assert "systems.toml:14" in error.ru
    assert "s3cr3t" not in error.ru + error.en


UNESCAPED_PASSWORDS = ["100%sure", "two words", "pa/ss", "12/34", "p@ss", "p/[@", "[pass"]


@pytest.mark.parametrize("password", UNESCAPED_PASSWORDS)
def test_unescaped_password_in_a_url_is_not_printed(directory: Path, password: str) -> None:
    error = load_error(
        directory, MEDMOST_STATE__URL=f"postgresql://medmost:{password}@db.example.org/medmost"
    )
    assert error.code == "MM-CFG-VALUE"
    assert "state.password" in error.ru
    assert password not in error.ru + error.en


@pytest.mark.parametrize("setting", ["OPENID__ISSUER", "SYSTEMS__EMIAS__BASE_URL"])
def test_url_with_an_unmatched_bracket_is_rejected(directory: Path, setting: str) -> None:
    error = load_error(directory, **{f"MEDMOST_{setting}": "https://[db.example.org"})
    assert f"MEDMOST_{setting}" in error.ru


@pytest.mark.parametrize("password", ["pa/ss", "12/34", "a?b", "a#b"])
@pytest.mark.parametrize("scheme", ["amqp", "kafka"])
def test_broker_url_with_a_delimiter_in_the_password_is_rejected(
    directory: Path, scheme: str, password: str
) -> None:
    error = load_error(directory, MEDMOST_QUEUE__URL=f"{scheme}://medmost:{password}@broker.example.org:9092")
    assert "queue.password" in error.ru
    assert password not in error.ru + error.en


@pytest.mark.parametrize("password", [*UNESCAPED_PASSWORDS, "ключ", "a#b?c:d"])
def test_password_settings_accept_any_characters(directory: Path, password: str) -> None:
    overrides = {
        "MEDMOST_STATE__URL": "postgresql://medmost@db.example.org/medmost",
        "MEDMOST_STATE__PASSWORD": "env:SECRET",
        "MEDMOST_QUEUE__URL": "amqp://medmost@broker.example.org/",
        "MEDMOST_QUEUE__PASSWORD": "env:SECRET",
    }
    config = load_config(directory, {**ENVIRON, **overrides, "SECRET": password})
    assert config.state.password == password
    parts = urlsplit(config.queue.address)
    assert (unquote(parts.password or ""), parts.hostname) == (password, "broker.example.org")
    assert password not in repr(describe(config))


def test_world_readable_secret_is_rejected(directory: Path) -> None:
    (directory / "secrets/emias.api-key").chmod(0o644)
    error = load_error(directory)
    assert "chmod 600" in error.ru


def test_byte_order_mark_is_ignored(directory: Path) -> None:
    """Accept the byte order mark that Windows editors may write at the start of a file."""
    plain = load_config(directory, ENVIRON)
    for file in (path for path in directory.rglob("*") if path.is_file()):
        file.write_bytes(codecs.BOM_UTF8 + file.read_bytes())
    assert load_config(directory, {"HOOK": "\ufeff" + ENVIRON["HOOK"]}) == plain


@pytest.mark.parametrize(
    ("form", "encoding"),
    [('"{}"\r\n', "utf-8"), ("'{}'", "utf-8"), ("\u200b{}\u200e", "utf-8"), ("{}\r\n", "utf-16")],
)
def test_copy_and_paste_artifacts_are_stripped_from_secrets(
    directory: Path, form: str, encoding: str
) -> None:
    plain = load_config(directory, ENVIRON)
    for name in ("emias.api-key", "emias.client-secret", "emias.webhook"):
        file = directory / "secrets" / name
        file.write_bytes(form.format(file.read_text().strip()).encode(encoding))
    assert load_config(directory, ENVIRON) == plain


@pytest.mark.parametrize("form", ["ключ{}", "api_key = {}", "# the key\n{}", "{}\n{}"])
def test_secret_with_extra_text_is_rejected_without_being_printed(directory: Path, form: str) -> None:
    file = directory / "secrets/emias.api-key"
    secret = file.read_text().strip()
    file.write_text(form.format(secret, secret))
    error = load_error(directory)
    assert (error.code, "systems.emias.api_key" in error.ru) == ("MM-CFG-SECRET", True)
    assert secret not in error.ru + error.en


@pytest.mark.parametrize("secret", ["whsec_", "whsec_тайна", "whsec_a", "пароль"])
def test_invalid_webhook_secret_is_rejected(directory: Path, secret: str) -> None:
    (directory / "secrets/emias.webhook").write_text(secret)
    error = load_error(directory)
    assert error.code == "MM-CFG-SECRET"
    assert "systems.emias.webhook_secret" in error.ru
    assert secret == "whsec_" or secret not in error.ru + error.en
    # The signature library rejects it too.
    with pytest.raises((ValueError, EmptyWebhookSecretError)):
        Webhook(secret)


@pytest.mark.parametrize("secret", ["whsec_abc", "whsec_bXlz ZWNyZXQ=", "whsec_a pass phrase"])
def test_nonstandard_webhook_secret_is_accepted_with_a_warning(directory: Path, secret: str) -> None:
    assert unusual_webhook_secrets(load_config(directory, ENVIRON)) == []
    (directory / "secrets/emias.webhook").write_text(secret)
    config = load_config(directory, ENVIRON)
    assert Webhook(config.systems.emias.webhook_secret)
    assert unusual_webhook_secrets(config) == ["systems.emias.webhook_secret"]


@pytest.mark.parametrize("secret", ["mysecret", "bXlzZWNyZXQ=", "a pass phrase"])
def test_webhook_secret_requires_its_prefix(directory: Path, secret: str) -> None:
    (directory / "state.db").touch()
    (directory / "secrets/emias.webhook").write_text(secret)
    assert load_error(directory).code == "MM-CFG-SECRET"


def test_file_mode_is_not_checked_on_a_read_only_mount(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Accept mode 0444, which containers use for secrets and which cannot be changed on such a mount."""
    (directory / "secrets/emias.api-key").chmod(0o444)
    assert "chmod 600" in load_error(directory).ru
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=os.ST_RDONLY | os.ST_NOSUID))
    assert load_config(directory, ENVIRON).systems.emias.api_key == SECRETS["emias.api-key"]


def test_file_mode_is_not_checked_for_container_secrets(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Accept mode 0644 on a writable mount, which is how Podman and Vault Agent provide secrets."""
    (directory / "secrets/emias.api-key").chmod(0o644)
    kubernetes = {**ENVIRON, "KUBERNETES_SERVICE_HOST": "10.0.0.1"}
    assert load_config(directory, kubernetes).systems.emias.api_key == SECRETS["emias.api-key"]
    monkeypatch.setattr(secrets, "CONTAINER_SECRETS", str(directory / "secrets"))
    assert load_config(directory, ENVIRON).systems.emias.api_key == SECRETS["emias.api-key"]


def test_misspelled_variables_are_reported(directory: Path) -> None:
    misspelled = {
        "MEDMOST_POLL_MIN": "MEDMOST_POLL__MIN",
        "MEDMOST_POLLMAX": "MEDMOST_POLL__MAX",
        "medmost_console__port": "MEDMOST_CONSOLE__PORT",
        "MEDMOST_SYSTEMS_EMIAS_BASE_URL": "MEDMOST_SYSTEMS__EMIAS__BASE_URL",
        "MEDMOST_STAGES_VISIT": "MEDMOST_STAGES__VISIT",
    }
    valid = {
        "MEDMOST_CONFIG": "/etc",
        "MEDMOST_LANG": "en",
        "MEDMOST_POLL__MIN": "60",
        "PATH": "/bin",
        "POLL_MIN": "1",
    }
    replace_in_config(directory, '"env:HOOK"', '"env:MEDMOST_QUEUE_URL"')  # a user-defined variable name
    environ = {**misspelled, **valid, "MEDMOST_QUEUE_URL": ENVIRON["HOOK"]}
    assert misspelled_variables(load_config(directory, environ), environ) == misspelled


def test_proxy_and_ca_can_be_configured(directory: Path) -> None:
    (directory / "ca.pem").write_text("PEM")
    network = {
        "PROXY": "http://clinic@proxy.example.org:3128",
        "PROXY_PASSWORD": "env:SECRET",
        "CA": "file:ca.pem",
    }
    environ = {
        **ENVIRON,
        "SECRET": "p@ss",
        **{f"MEDMOST_SYSTEMS__EMIAS__{name}": value for name, value in network.items()},
    }
    config = load_config(directory, environ)
    assert (config.systems.emias.proxy_password, config.systems.emias.ca) == (
        "p@ss",
        str(directory / "ca.pem"),
    )
    assert "p@ss" not in repr(describe(config))
    for proxy in (
        "http://clinic:p@ss@proxy.example.org",
        "proxy.example.org:3128",
        "http://clinic:p/ss@proxy:1",
    ):
        error = load_error(directory, MEDMOST_SYSTEMS__EMIAS__PROXY=proxy)
        assert "proxy_password" in error.ru
        assert "ss@" not in error.ru + error.en
        openid = {"ISSUER": "https://id.example.org", "PROXY": proxy}
        error = load_error(directory, **{f"MEDMOST_OPENID__{name}": value for name, value in openid.items()})
        assert "proxy_password" in error.ru
    assert "USER_AGENT" in load_error(directory, MEDMOST_SYSTEMS__EMIAS__USER_AGENT="a\nb").ru


def test_all_errors_are_reported_together(directory: Path) -> None:
    replace_in_config(directory, "port = 8800", "prot = 8800")
    replace_in_config(directory, "min = 300", 'min = "soon"')
    replace_in_config(directory, "env:HOOK", "plain")
    error = load_error(directory, MEDMOST_POLL__MAXIMUM="7", MEDMOST_CONSOLE__HOST="localhost")
    assert len(error.ru.splitlines()) == len(error.en.splitlines()) == 4
    assert "переменная MEDMOST_POLL__MAXIMUM" in error.ru


def test_error_names_the_invalid_variable(directory: Path) -> None:
    error = load_error(directory, MEDMOST_CONSOLE__PORT="high")
    assert "переменная MEDMOST_CONSOLE__PORT" in error.ru


@pytest.mark.parametrize("value", ["1", "[]", "{ min = { deep = 1 } }"])
def test_section_of_the_wrong_type_is_rejected(directory: Path, value: str) -> None:
    replace_in_config(directory, "[poll]\nmin = 300\nmax = 900\n", "")
    replace_in_config(directory, "[state]", f"poll = {value}\n[state]")
    assert "medmost.toml:1: poll" in load_error(directory).ru


def test_production_requires_https_for_remote_urls(directory: Path) -> None:
    text = (directory / "systems.toml").read_text().replace('"stand"', '"production"')
    (directory / "systems.toml").write_text(text)
    replace_in_config(directory, 'name = "stand"', 'name = "production"')
    assert load_config(directory, ENVIRON).systems.emias.base_url == "http://127.0.0.1:8802"
    assert (
        "a proxy cannot"
        in load_error(directory, MEDMOST_SYSTEMS__EMIAS__PROXY="http://proxy.invalid:3128").en
    )
    remote = {
        "MEDMOST_SYSTEMS__EMIAS__BASE_URL": "http://emias.example.org",
        "MEDMOST_SYSTEMS__GOSUSLUGI__BASE_URL": "https://gosuslugi.example.org",
    }
    assert "requires https://" in load_error(directory, **remote).en
    remote["MEDMOST_SYSTEMS__EMIAS__BASE_URL"] = "https://emias.example.org"
    assert load_config(directory, {**ENVIRON, **remote}).environment.name == "production"


def test_missing_directory_error_names_the_expected_files(tmp_path: Path) -> None:
    error = load_error(tmp_path / "nowhere")
    assert error.code == "MM-CFG-FILE"
    assert "medmost init" in error.ru
    assert "systems.toml" in error.ru


def test_configuration_description_contains_no_secrets(directory: Path) -> None:
    contacts = '[[contacts.people]]\nname = "Дежурный"\nurls = ["mailto://robot:hidden@mail.example.org"]\n'
    replace_in_config(directory, "[stages]", contacts + "[stages]")
    config: Config = load_config(directory, ENVIRON)
    description = describe(config)
    text = repr(description)
    assert description["systems"]["emias"]["client_secret"] == "file:secrets/emias.client-secret"
    assert description["state"]["key"] == "file:medmost.key"
    assert description["contacts"]["people"][0]["urls"] == ["mailto://***"]
    for secret in (*SECRETS.values(), "whsec_", "hidden", repr(config.state.key)):
        assert secret == "PEM" or secret not in text


def test_default_configuration_only_observes(tmp_path: Path) -> None:
    directory = tmp_path / "new"
    written = write_defaults(directory)
    assert {path.name for path in written} == {"medmost.toml", "systems.toml", "medmost.key"}
    assert (directory / "medmost.key").stat().st_mode & 0o777 == 0o600
    assert len(base64.b64decode((directory / "medmost.key").read_text())) == 32
    assert (directory / "kinds").is_dir()
    error = load_error(directory)
    assert {line.split(":")[0] for line in error.ru.splitlines()} == {"systems.toml"}
    assert "medmost access" in error.ru
    assert "medmost access" in error.en
    for name, text in SECRETS.items():
        (directory / "secrets" / name).write_text(text)
        (directory / "secrets" / name).chmod(0o600)
    (directory / "secrets/gosuslugi.webhook").write_text("whsec_eA==")
    (directory / "secrets/gosuslugi.webhook").chmod(0o600)
    config = load_config(directory, {})
    assert {config.stage(kind) for kind in config.stages} == {"observe"}
    assert len(config.stages) == 8


@pytest.mark.parametrize("system", ["emias", "fhir-r4"])
def test_defaults_offer_a_rate_limit_for_each_system(tmp_path: Path, system: str) -> None:
    write_defaults(tmp_path, system)
    text = (tmp_path / "systems.toml").read_text()
    assert [section.get("per_minute") for section in tomllib.loads(text).values()] == [None, None]
    uncommented = tomllib.loads(text.replace("# per_minute", "per_minute"))
    assert [section["per_minute"] for section in uncommented.values()] == [600, 600]


def test_defaults_never_overwrite_a_file(tmp_path: Path) -> None:
    write_defaults(tmp_path)
    key = (tmp_path / "medmost.key").read_text()
    with pytest.raises(Fatal) as caught:
        write_defaults(tmp_path)
    assert caught.value.code == "MM-CFG-EXISTS"
    assert "medmost.key" in caught.value.ru
    assert (tmp_path / "medmost.key").read_text() == key


def test_fhir_server_needs_no_emias_credentials(directory: Path) -> None:
    """Load the output of `medmost init --emias fhir-r4` with only Gosuslugi registered."""
    write_defaults(directory / "new", "fhir-r4")
    emias = (directory / "new" / "systems.toml").read_text().partition("[emias]\n")[2]
    local_emias = emias.replace("https://fhir-r4.example.invalid", "http://127.0.0.1:8802/fhir").replace(
        '"test"', '"stand"'
    )
    (directory / "systems.toml").write_text(SYSTEMS.partition("[emias]\n")[0] + "[emias]\n" + local_emias)
    config = load_config(directory, ENVIRON)
    assert config.systems.emias.system == "fhir-r4"
    assert load_config(directory, ENVIRON).systems.emias.webhook_secret != config.systems.emias.webhook_secret


def test_custom_system_reports_its_missing_settings(directory: Path) -> None:
    (directory / "systems").mkdir()
    shipped = (SHIPPED / "fhir-r4.yaml").read_text()
    (directory / "systems" / "clinic.yaml").write_text(shipped.replace("{by: none}", "{by: basic}"))
    emias = '[emias]\nsystem = "clinic"\nbase_url = "http://127.0.0.1:8802"\nenvironment = "stand"\n'
    (directory / "systems.toml").write_text(SYSTEMS.partition("[emias]\n")[0] + emias)
    with pytest.raises(Fatal) as caught:
        load_config(directory, ENVIRON)
    assert caught.value.code == "MM-CFG-MISSING"
    assert "systems.emias.client_id" in caught.value.en
    assert "systems.emias.client_secret" in caught.value.en
    assert "api_key" not in caught.value.en


def test_init_rejects_an_unknown_system(tmp_path: Path) -> None:
    with pytest.raises(Fatal, match="MM-SYSTEM-UNKNOWN"):
        write_defaults(tmp_path / "new", "fihr-r4")
    assert not (tmp_path / "new").exists()


@pytest.mark.parametrize(
    "address",
    [
        "medmost.example.ru",
        "https//medmost.example.ru",
        "https://",
        "https://medmost.example.ru?x=1",
        "https://user:pass@medmost.example.ru",  # kingfisher:ignore
        "https://medmost .example.ru",
        "https://[medmost",
        "ftp://medmost",
        "https://a.ru/medmost",
        "https://a.ru/medmost/",
    ],
)
def test_invalid_public_url_is_rejected_at_startup(directory: Path, address: str) -> None:
    error = load_error(directory, MEDMOST_CONSOLE__PUBLIC_URL=address)
    assert "public_url" in error.ru.lower()
    assert "https://имя" in error.ru
    assert "https://name" in error.en


@pytest.mark.parametrize("address", ["https://medmost.example.ru", "http://10.1.2.3:8800/", ""])
def test_valid_public_url_is_accepted(directory: Path, address: str) -> None:
    load_config(directory, {**ENVIRON, "MEDMOST_CONSOLE__PUBLIC_URL": address})


def test_overlap_is_derived_from_the_polling_interval_unless_it_is_set(directory: Path) -> None:
    systems = load_config(directory, {**ENVIRON, "MEDMOST_SYSTEMS__EMIAS__OVERLAP": "120"}).systems
    assert (systems.emias.overlap, systems.gosuslugi.overlap) == (120.0, 1800.0)


@pytest.mark.parametrize("key", ["short", "!" * 44, *(base64.b64encode(bytes(n)).decode() for n in (31, 33))])
def test_key_must_be_32_bytes_in_base64(directory: Path, key: str) -> None:
    (directory / "medmost.key").write_text(key)
    assert "32 random bytes in base64" in load_error(directory).en


@pytest.mark.parametrize(("explicit", "limits"), [(None, (64, 256)), ("64", (64, 64)), ("500", (500, 500))])
def test_only_an_explicit_limit_of_records_in_flight_includes_batches(directory, explicit, limits):
    overrides = {"MEDMOST_DELIVER__IN_FLIGHT": explicit} if explicit else {}
    deliver = load_config(directory, {**ENVIRON, **overrides}).deliver
    assert (deliver.in_flight, deliver.batched_in_flight) == limits


def test_maximum_of_changes_cannot_be_below_the_number_that_is_always_allowed(directory):
    config = load_config(directory, {**ENVIRON, "MEDMOST_BRAKES__CHANGES_MOST": "200"})
    assert config.brakes.changes_most == 200
    assert "below the lower limit" in load_error(directory, MEDMOST_BRAKES__CHANGES_MOST="0").en


def test_an_unknown_variable_suggests_no_derived_field(directory):
    assert load_error(directory, MEDMOST_DELIVER__BATCH="5").en.endswith("valid names: in_flight, deadline")
