"""Tests that the engine acts on error meanings defined in system files, never on a system's codes."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args

import msgspec
import pytest

import medmost
from medmost.domain.errors import Meaning, MedmostError, Refused
from medmost.domain.record import Side
from medmost.mapping import load_mappings
from medmost.systems.adapter.definition.language import Errors
from medmost.systems.adapter.definition.load import shipped, shipped_names
from medmost.systems.error_mapping import RemoteError, error_for_status
from support.memory.app import ManualClock, MemoryEnv, mappings, memory_env

pytestmark = pytest.mark.slow

MEANINGS = set(get_args(Meaning))
SOURCE = Path(medmost.__file__).parent


# System-specific strings in the source code.
def texts_in(value: Any) -> Iterator[str]:
    """Yield every string in a nested value."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list | tuple):
        for member in value.values() if isinstance(value, dict) else value:
            yield from texts_in(member)


def system_specific_strings() -> tuple[set[str], set[str]]:
    """Return the strings and the URL prefixes that may appear only in system files.

    The strings are error codes and envelope paths. Ordinary words such as `version` are excluded, because
    they cannot be attributed to a system.
    """
    strings: set[str] = set()
    addresses: set[str] = set()
    for name in shipped_names():
        file = msgspec.to_builtins(shipped(name))
        codes = texts_in(file["errors"]["means"])
        paths = [
            file["errors"]["code"],
            file["errors"]["reason"],
            *map(file.get, ("record", "answer", "tombstones")),
        ]
        listed = [file["list"].get(keyword) for keyword in ("ask", "items", "pages", "clock", "next")]
        parameter_names = [name for part in listed if isinstance(part, dict) for name in part]
        path_parts = [part for path in texts_in([paths, listed]) for part in (path, *path.split("."))]
        strings |= {
            keyword for keyword in (*codes, *path_parts, *parameter_names) if not PLAIN.fullmatch(keyword)
        }
        at = [file["records"], file["login"].get("at"), *texts_in(file.get("webhooks"))]
        addresses |= {address.partition("{")[0] for address in texts_in(at)}
    return strings - MEANINGS, {address for address in addresses if len(address) > 1}


PLAIN = re.compile(r"[a-z]+|[A-Z]+|[а-я]{1,5}|time .*|.*[{}].*")
"""Matches ordinary words and the keywords of system files."""
SYSTEM_STRINGS, ADDRESSES = system_specific_strings()


def find_system_strings(source: str) -> list[str]:
    """Return the system-specific strings in a module's literals, ignoring docstrings."""
    tree = ast.parse(source)
    # Docstrings, including attribute docstrings.
    plain = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    texts = [
        node.value
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in plain
    ]
    matches = [
        text
        for text in texts
        if text in SYSTEM_STRINGS or any(part in SYSTEM_STRINGS for part in text.split("."))
    ]
    return matches + [text for text in texts if any(address in text for address in ADDRESSES)]


@pytest.mark.parametrize(
    "package",
    [
        "sync",
        "domain",
        "mapping",
        *(f"features/setup/{name}" for name in ("registration", "acceptance", "checks")),
        *(f"features/rollout/{name}" for name in ("stages", "double_entry")),
    ],
)
def test_engine_contains_no_system_specific_strings(package: str) -> None:
    violations = {}
    # `api.py` contains medmost's own routes, which look like those of a remote system.
    paths = [path for path in sorted((SOURCE / package).rglob("*.py")) if path.name != "api.py"]
    assert paths
    for path in paths:
        if matches := find_system_strings(path.read_text(encoding="utf-8")):
            violations[path.name] = matches
    assert violations == {}


@pytest.mark.parametrize(
    "planted",
    [
        'refused = error.said == "SIM_SLOT_TAKEN"',
        'refused = error.said in ("limitation_exception", "push_denied")',
        'version = doc["редакция"]',
        'version = doc["meta"]["versionId"]',
        'at = doc.get("updatedAt")',
        'mark = doc["meta"].get("lastUpdated", doc["originId"])',
        'token = page["nextPageToken"]',
        'url = base + "/api/v1/policies"',
        'url = f"/api/exchange/v1/{collection}/{ref}"',
        'token = await post("/oauth/token")',
        'reason = place(body, "error.description")',
    ],
)
def test_planted_system_specific_string_is_detected(planted: str) -> None:
    assert find_system_strings(planted) != []


def test_ordinary_words_and_comments_are_allowed() -> None:
    assert (
        find_system_strings(
            '"""As `updatedAt` says."""\nversion = doc["version"]  # updatedAt\nraise Gone("deleted")\n'
        )
        == []
    )


# Error definitions in system files.
def errors(**means: Any) -> Errors:
    return Errors(code=("issue.code", "error"), reason="issue.text", field="issue.at", means=means)


def test_first_present_path_provides_error_code() -> None:
    definition = errors()
    assert definition.parse_rejection(
        400, {"issue": {"code": 7, "text": "Нет", "at": "phone"}}
    ) == RemoteError("7", "Нет", "phone")
    assert definition.parse_rejection(400, {"error": "invalid_client"}) == RemoteError("invalid_client", "")
    for body in (None, [], "x", {"issue": []}, {"error": {"deep": 1}}):
        assert definition.parse_rejection(418, body) == RemoteError("HTTP 418", "")


def test_code_takes_precedence_over_message_and_status() -> None:
    definition = errors(busy=(409,), stale=("409 HAPI-0989",), duplicate=("TWIN",))
    assert definition.meaning(409, "X", "") == "busy"
    assert definition.meaning(409, "X", "HAPI-0989: changed") == "stale"
    assert definition.meaning(409, "TWIN", "HAPI-0989: changed") == "duplicate"
    assert definition.meaning(400, "X", "HAPI-0989: changed") is None


@pytest.mark.parametrize(
    ("side", "status", "body", "meaning"),
    [
        (Side.EMIAS, 422, {"error": {"code": "SIM_UNKNOWN_REFERENCE"}}, "unknown_parent"),
        (Side.EMIAS, 409, {"error": {"code": "SIM_SLOT_TAKEN"}}, "slot_taken"),
        (Side.EMIAS, 403, {"error": {"code": "SIM_ACCESS_DENIED"}}, "this_record"),
        (Side.GOSUSLUGI, 400, {"code": "unknown_reference"}, "unknown_parent"),
        (Side.GOSUSLUGI, 409, {"code": "slot_taken"}, "slot_taken"),
        (Side.GOSUSLUGI, 409, {"code": "something_new"}, None),
    ],
)
def test_rejection_includes_its_meaning(side: Side, status: int, body: Any, meaning: str | None) -> None:
    complain = (
        shipped("emias").errors.parse_rejection
        if side is Side.EMIAS
        else shipped("gosuslugi").errors.parse_rejection
    )
    error: MedmostError = error_for_status(side, status, complain(status, body), None)
    assert isinstance(error, Refused)
    assert error.means == meaning


# The engine with unlisted error codes.
def foreign(means: Meaning) -> Refused:
    return Refused("MM-SYS-REFUSED", "отказ", "refused", said="E-4711", reason="Время отдано", means=means)


def reject_writes(env: MemoryEnv, side: Side, error: Refused, times: int) -> None:
    """Make the next `times` writes to `side` fail with `error`."""

    def fail() -> None:
        if times > 1:
            reject_writes(env, side, error, times - 1)
        raise error

    env.systems[side].before_call("write", fail)


async def book_visit(env: MemoryEnv, side: Side) -> str:
    """Book a visit for a linked patient on `side` and return its ref."""
    policy = {rule.name: rule.example for rule in mappings()["policy"].rule.fields}
    fields = {rule.name: rule.example for rule in mappings()["visit"].rule.fields}
    states = {"status": "booked", "cancel_reason": None, "policy_number": policy["policy_number"]}
    env.emias.put("policy", mappings()["policy"].write(Side.EMIAS, policy, None))
    await env.synchronize()
    await env.link(policy["policy_number"])
    return env.systems[side].put("visit", mappings()["visit"].write(side, fields | states, None))


async def test_slot_taken_in_emias_rejects_visit(tmp_path: Path) -> None:
    """The visit is rejected immediately, without waiting for the slot or retrying."""
    async with memory_env(tmp_path) as env:
        ref = await book_visit(env, Side.GOSUSLUGI)
        reject_writes(env, Side.EMIAS, foreign("slot_taken"), 1)
        await env.synchronize()
        portal_visit = env.gosuslugi.doc("visit", ref)
        assert (portal_visit["Статус записи"], portal_visit["Причина отмены"]) == (
            "Отклонена",
            "Это время уже занято",
        )
        assert env.emias.refs("visit") == []


async def test_slot_taken_in_gosuslugi_is_retried(tmp_path: Path) -> None:
    clock = ManualClock()
    async with memory_env(tmp_path, clock=clock) as env:
        ref = await book_visit(env, Side.EMIAS)
        reject_writes(env, Side.GOSUSLUGI, foreign("slot_taken"), 3)
        await env.engine.poll_once()
        for _ in range(30):
            while await env.engine.deliverers[Side.GOSUSLUGI]._run_once():
                pass
            clock.at += 1.0
        assert len(env.gosuslugi.refs("visit")) == 1
        assert env.emias.doc("visit", ref)["status"] == "BOOKED"


def test_kind_file_with_system_error_code_still_works(tmp_path: Path) -> None:
    text = "extends: visit\non_refused:\n  OUR_CODE: {status: cancelled}\n  slot_taken: {status: rejected}\n"
    (tmp_path / "visit.yaml").write_text(text, encoding="utf-8")
    kind = load_mappings(tmp_path)["visit"].kind
    assert kind.write_back_fields(Side.EMIAS, "OUR_CODE", "slot_taken") == {"status": "cancelled"}
    assert kind.write_back_fields(Side.GOSUSLUGI, "OUR_CODE", None) == {"status": "cancelled"}
    assert kind.write_back_fields(Side.EMIAS, "OTHER", None) is None
