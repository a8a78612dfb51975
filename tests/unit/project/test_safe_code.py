"""Static checks that medmost's source code avoids unsafe constructs."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from support.paths import ROOT

pytestmark = pytest.mark.slow

SOURCES = sorted(path for path in (ROOT / "src").rglob("*.py") if "medmost_stand" not in path.parts)
WEAK_ALGORITHMS = {"md5", "sha1", "ECB", "CBC", "TripleDES", "ARC4", "PKCS1v15", "telnetlib", "ftplib"}
ALLOWED_WEAK_USES = {
    ("cipher.py", "ECB"),  # a single pseudorandom block; equal values must produce equal indexes
    ("token_check.py", "PKCS1v15"),  # verifies Gosuslugi signatures and encrypts nothing
    ("signatures.py", "PKCS1v15"),  # verifies the signatures of federal health systems
    ("signatures.py", "sha1"),  # their protocol has used it; the caller's network is also checked
}
PREDICTABLE_GENERATORS = {"random", "uuid1", "uuid3"}
"""Acceptable for timing and sampling, but never for secrets."""
SECRET_MODULES = (
    "auth/sessions.py",
    "auth/oidc.py",
    "auth/openid_client.py",
    "features/citizens/citizen/sessions.py",
    "crypto/cipher.py",
    "features/administration/keys/key_file.py",
    "store/key_ring.py",
    "crypto/patient_key_file.py",
    "crypto/patient_keys.py",
)


OPENS_A_CONNECTION = re.compile(
    r"(^|\.)(ClientSession|open_session|AIOKafka\w+|create_conn|create_connection|open_connection|urlopen|"
    r"SMTP|HTTPS?Connection|Apprise)$|^(aio_pika|psycopg)\.connect|^requests\.Session"
)
CONNECTING_MODULES = {
    "aiohttp_transport.py": "systems",
    "registration.py": "systems",
    "openid_client.py": "openid.issuer",
    "postgresql_connection.py": "state.url",
    "vault.py": "state.key",
    "rfc3161.py": "journal.stamps",
    "requests_session.py": "state.key and journal.stamps",
    "kafka.py": "queue.url",
    "kafka_topics.py": "queue.url",
    "rabbitmq.py": "queue.url",
    "self_checks.py": "notices.heartbeat",
    "mail.py": "notices.hosts",
    "sender.py": "notices.hosts",
    "demo.py": "the stand that it has started",
    "welcome.py": "the stand that it has started",
    "channels.py": "the stand that it has started",
    "fhir_data.py": "--emias-url, or the FHIR server that the demo has started",
    "fhir_clinic.py": "the stand that it has started",
}
"""Each module that opens connections, with the setting that provides the address."""


@cache
def nodes_in(path: Path) -> list[ast.AST]:
    return list(ast.walk(ast.parse(path.read_text(encoding="utf-8"))))


@cache
def calls() -> list[tuple[str, str, ast.Call]]:
    return [
        (f"{path.name}:{node.lineno}", ast.unparse(node.func), node)
        for path in SOURCES
        for node in nodes_in(path)
        if isinstance(node, ast.Call)
    ]


@pytest.fixture(scope="module", autouse=True)
def _release_syntax_trees() -> Iterator[None]:
    """Free the cached trees, which would slow down garbage collection in later tests."""
    yield
    calls.cache_clear()
    names_in.cache_clear()
    nodes_in.cache_clear()


@cache
def names_in(path: Path) -> set[str]:
    """Return every name that a module imports or uses."""
    nodes = nodes_in(path)
    names = {node.id for node in nodes if isinstance(node, ast.Name)}
    names |= {node.attr for node in nodes if isinstance(node, ast.Attribute)}
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            names |= {alias.name for alias in node.names} | {getattr(node, "module", None) or ""}
    return names


def test_xml_parsers_do_not_resolve_external_entities() -> None:
    """Require every lxml parser to disable entity resolution and network access."""
    parsers = [(location, node) for location, name, node in calls() if name.endswith("XMLParser")]
    assert len(parsers) > 1
    for location, node in parsers:
        settings = {keyword.arg: ast.unparse(keyword.value) for keyword in node.keywords}
        assert (settings.get("resolve_entities"), settings.get("no_network")) == ("False", "True"), location


def test_no_weak_algorithm_is_used() -> None:
    assert {
        (path.name, name) for path in SOURCES for name in names_in(path) & WEAK_ALGORITHMS
    } == ALLOWED_WEAK_USES


@pytest.mark.parametrize("module", SECRET_MODULES)
def test_secrets_do_not_use_predictable_generators(module: str) -> None:
    (path,) = [path for path in SOURCES if path.as_posix().endswith(module)]
    assert names_in(path) & PREDICTABLE_GENERATORS == set()


def test_certificate_verification_is_not_disabled() -> None:
    """Allow only the explicit `verify=no` option of an email URL."""
    pattern = re.compile(r"CERT_NONE|verify=False|ssl=False|_create_unverified|check_hostname = False")
    uses = [(path.name, use) for path in SOURCES for use in pattern.findall(path.read_text(encoding="utf-8"))]
    assert uses == [("mail.py", "check_hostname = False"), ("mail.py", "CERT_NONE")]


def test_every_dynamic_query_has_a_justification() -> None:
    """Outside the storage modules, require a comment that names the interpolated parts."""
    unjustified = []
    for path in SOURCES:
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            if "noqa: S608" in line and not re.search(r"noqa: S608  # \S", line):
                unjustified.append(f"{path.name}:{number}")
    assert unjustified == []


def test_only_listed_modules_open_connections() -> None:
    """Require a new connection to be listed with the setting that provides its address."""
    assert {
        location.partition(":")[0] for location, name, _ in calls() if OPENS_A_CONNECTION.search(name)
    } == set(CONNECTING_MODULES)


def test_pages_store_nothing_in_the_browser() -> None:
    """Check that scripts use no browser storage and that no page enables the htmx history cache."""
    console = ROOT / "src/medmost/web"
    scripts = {path.name: path.read_text(encoding="utf-8") for path in (console / "static").glob("*.js")}
    own_scripts = [text for name, text in scripts.items() if not name.endswith(".min.js")]
    assert len(own_scripts) > 3
    assert not re.search(r"localStorage|sessionStorage|indexedDB|document\.cookie", "".join(own_scripts))
    pages = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "src/medmost").rglob("*.html"))
    assert not re.search(r"hx-(push-url|replace-url|boost)", pages)


def test_scripts_do_not_assign_to_computed_properties() -> None:
    """Forbid `object[name] = value`, which could allow prototype pollution."""
    static = ROOT / "src/medmost/web/static"
    assert len(list(static.glob("*.js"))) > 3
    for path in (path for path in static.glob("*.js") if not path.name.endswith(".min.js")):
        assignments = re.findall(r"\[[a-z][\w.]*\]\s*=[^=]", path.read_text(encoding="utf-8"))
        assert assignments == [], path.name
