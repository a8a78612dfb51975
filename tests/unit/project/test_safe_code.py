"""What no line of medmost does, because there is always a safer way."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.paths import ROOT

SOURCES = sorted(path for path in (ROOT / "src").rglob("*.py") if "medmost_stand" not in path.parts)
READS_AN_OBJECT = {
    "pickle",
    "marshal",
    "shelve",
    "dill",
    "jsonpickle",
    "xml.etree.ElementTree",
    "xml.sax",
    "xml.dom",
}
WEAK = {"md5", "sha1", "ECB", "CBC", "TripleDES", "ARC4", "PKCS1v15", "telnetlib", "ftplib"}
REASONS = {
    ("cipher.py", "ECB"),  # one block that is as good as random: equal values have to give equal indexes
    ("token_check.py", "PKCS1v15"),  # signatures of Gosuslugi are checked, nothing is encrypted
    ("signatures.py", "PKCS1v15"),  # the same for the federal health systems' calls
    ("signatures.py", "sha1"),  # their exchange has signed so; besides, the caller's network is checked
}
GUESSED_BY_OTHERS = {"random", "uuid1", "uuid3"}
"""Good for times and samples, never for anything that has to stay unknown."""
KEYS_AND_NAMES = ("auth/sessions.py", "auth/oidc.py", "features/citizen/sessions.py", "crypto/cipher.py",
                  "features/keys/key_file.py", "store/key_ring.py", "crypto/patient_key_file.py",
                  "crypto/patient_keys.py")  # fmt: skip


OPENS_A_CONNECTION = re.compile(
    r"(^|\.)(ClientSession|AIOKafka\w+|create_conn|create_connection|open_connection|urlopen|SMTP|"
    r"HTTPS?Connection|Apprise)$|^(aio_pika|psycopg)\.connect|^requests\.Session"
)
PLACES = {
    "aiohttp_transport.py": "systems",
    "stdlib_transport.py": "systems",
    "registration.py": "systems",
    "oidc.py": "openid.issuer",
    "postgresql_connection.py": "state.url",
    "vault.py": "state.key",
    "rfc3161.py": "journal.stamps",
    "kafka.py": "queue.url",
    "kafka_topics.py": "queue.url",
    "rabbitmq.py": "queue.url",
    "self_checks.py": "notices.heartbeat",
    "sender.py": "notices.hosts",
    "demo.py": "the stand that it has started",
    "fhir_clinic.py": "the stand that it has started",
}
"""Who connects to somewhere, and the setting that says where."""


def calls() -> Iterator[tuple[str, str, ast.Call]]:
    for path in SOURCES:
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Call):
                yield f"{path.name}:{node.lineno}", ast.unparse(node.func), node


def words_of(path: Path) -> set[str]:
    """Every name that a module imports or uses."""
    tree = ast.parse(path.read_text(encoding="utf-8"))
    names = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}
    names |= {node.attr for node in ast.walk(tree) if isinstance(node, ast.Attribute)}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            names |= {alias.name for alias in node.names} | {getattr(node, "module", None) or ""}
    return names


def test_no_text_becomes_a_program() -> None:
    """Except the mappings, which are written in a language of their own and checked before."""
    made = {
        place.partition(":")[0]
        for place, name, _ in calls()
        if name in ("eval", "exec", "compile", "__import__")
    }
    assert made == {"compiler.py"}


def test_no_shell_reads_a_command() -> None:
    """Programs are called with a list of arguments, so that nothing in one of them begins another."""
    shells = ("os.system", "os.popen", "asyncio.create_subprocess_shell", "subprocess.getoutput")
    wrong = [place for place, name, _ in calls() if name in shells]
    wrong += [place for place, _, node in calls() if any(word.arg == "shell" for word in node.keywords)]
    assert wrong == []


def test_no_reader_makes_objects_of_a_file() -> None:
    assert {path.name: found for path in SOURCES if (found := words_of(path) & READS_AN_OBJECT)} == {}
    assert [
        place for place, name, _ in calls() if name in ("yaml.load", "yaml.unsafe_load", "yaml.full_load")
    ] == []


def test_no_xml_reader_opens_what_a_document_names() -> None:
    """Each parser of lxml is told to leave entities and the network alone."""
    parsers = [(place, node) for place, name, node in calls() if name.endswith("XMLParser")]
    assert len(parsers) > 1
    for place, node in parsers:
        settings = {word.arg: ast.unparse(word.value) for word in node.keywords}
        assert (settings.get("resolve_entities"), settings.get("no_network")) == ("False", "True"), place


def test_no_weak_algorithm_is_used() -> None:
    assert {(path.name, word) for path in SOURCES for word in words_of(path) & WEAK} == REASONS


@pytest.mark.parametrize("module", KEYS_AND_NAMES)
def test_what_must_stay_unknown_comes_from_the_system(module: str) -> None:
    (path,) = [path for path in SOURCES if path.as_posix().endswith(module)]
    assert words_of(path) & GUESSED_BY_OTHERS == set()


def test_no_certificate_goes_unchecked() -> None:
    text = "\n".join(path.read_text(encoding="utf-8") for path in SOURCES)
    assert (
        re.findall(r"CERT_NONE|verify=False|ssl=False|_create_unverified|check_hostname = False", text) == []
    )


def test_every_query_is_a_constant_with_parameters() -> None:
    """A query put together says beside it what of: names of our own columns, or as many question marks."""
    unsaid = []
    for path in SOURCES:
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            if "noqa: S608" in line and not re.search(r"noqa: S608  # \S", line):
                unsaid.append(f"{path.name}:{number}")
    assert unsaid == []


def test_only_the_settings_say_where_medmost_connects() -> None:
    """Whoever adds a connection names the setting that its address comes from."""
    assert {place.partition(":")[0] for place, name, _ in calls() if OPENS_A_CONNECTION.search(name)} == set(
        PLACES
    )


def test_pages_keep_nothing_in_the_browser() -> None:
    """Our scripts name no storage, and nothing has htmx keep former pages for the way back."""
    console = ROOT / "src/medmost/web"
    scripts = {path.name: path.read_text(encoding="utf-8") for path in (console / "static").glob("*.js")}
    own = [text for name, text in scripts.items() if not name.endswith(".min.js")]
    assert len(own) > 3
    assert not re.search(r"localStorage|sessionStorage|indexedDB|document\.cookie", "".join(own))
    pages = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "src/medmost").rglob("*.html"))
    assert not re.search(r"hx-(push-url|replace-url|boost)", pages)


def test_scripts_write_to_nothing_by_a_name_from_data() -> None:
    """`thing[name] = value` could change what all objects have in common."""
    static = ROOT / "src/medmost/web/static"
    assert len(list(static.glob("*.js"))) > 3
    for path in (path for path in static.glob("*.js") if not path.name.endswith(".min.js")):
        written = re.findall(r"\[[a-z][\w.]*\]\s*=[^=]", path.read_text(encoding="utf-8"))
        assert written == [], path.name
