"""A deletion or renumbering at Gosuslugi changes the clinic's record only after an operator's review."""

from pathlib import Path

import msgspec
import orjson
import pytest
from typer.testing import CliRunner

from medmost.cli.main import app as cli
from medmost.domain.record import BOTH, Side
from medmost.mapping.load import BUILTIN_DIR
from medmost.mapping.version import meaning, widens
from support.memory.app import ManualClock, mappings, memory_env
from support.memory.conflicts import open_fields, resolve_conflicts
from support.memory.visits import ANNA, register_anna, visit

pytestmark = pytest.mark.slow

NEW_NUMBER = "7752410895000045"
WEEK_SECONDS = 7 * 86400


@pytest.mark.parametrize(("winner", "count"), [(Side.GOSUSLUGI, 0), (Side.EMIAS, 1)])
async def test_operator_decides_about_a_deleted_policy(tmp_path: Path, winner: Side, count: int) -> None:
    async with memory_env(tmp_path) as env:
        await register_anna(env)
        env.gosuslugi.remove("policy", *env.gosuslugi.refs("policy"))
        await env.synchronize()
        assert (await open_fields(env), env.emias.written("policy")) == (["*"], [])
        await resolve_conflicts(env, winner)
        await env.synchronize()
        assert [len(env.systems[side].refs("policy")) for side in BOTH] == [count, count]
        assert await open_fields(env) == []


async def test_approval_does_not_cover_a_later_deletion(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_anna(env)
        (ref,) = env.gosuslugi.refs("policy")
        doc = env.gosuslugi.doc("policy", ref)
        env.gosuslugi.remove("policy", ref)
        await env.synchronize()
        await resolve_conflicts(env, Side.GOSUSLUGI)
        ref = env.gosuslugi.put("policy", doc)
        await env.synchronize()
        env.gosuslugi.remove("policy", ref)
        await env.synchronize()
        assert (await open_fields(env), env.emias.written("policy")) == (["*"], [])


@pytest.mark.parametrize(("winner", "number"), [(Side.GOSUSLUGI, NEW_NUMBER), (Side.EMIAS, ANNA)])
async def test_operator_decides_about_a_new_number(tmp_path: Path, winner: Side, number: str) -> None:
    async with memory_env(tmp_path) as env:
        await register_anna(env)
        (ref,) = env.gosuslugi.refs("policy")
        env.gosuslugi.edit("policy", ref, **{"Номер полиса": NEW_NUMBER})
        await env.synchronize()
        assert (await open_fields(env), env.emias.written("policy")) == (["policy_number"], [])
        await resolve_conflicts(env, winner)
        await env.synchronize()
        assert env.gosuslugi.doc("policy", ref)["Номер полиса"] == number
        assert env.emias.doc("policy", *env.emias.refs("policy"))["policyNumber"] == number


@pytest.mark.parametrize(
    ("status", "is_past", "is_reviewed"),
    [
        ("BOOKED", False, False),
        ("CANCELLED", False, False),
        ("ARRIVED", False, True),
        ("BOOKED", True, True),
        ("FULFILLED", True, True),
    ],
)
async def test_only_future_booking_is_deleted_without_review(
    tmp_path: Path, status: str, is_past: bool, is_reviewed: bool
) -> None:
    clock = ManualClock()
    clock.at += WEEK_SECONDS * is_past
    async with memory_env(tmp_path, clock=clock) as env:
        await register_anna(env)
        env.emias.put("visit", visit(Side.EMIAS, ANNA) | {"status": status})
        await env.synchronize()
        env.gosuslugi.remove("visit", *env.gosuslugi.refs("visit"))
        await env.synchronize()
        assert (len(env.emias.refs("visit")), await open_fields(env)) == (is_reviewed, ["*"] * is_reviewed)


def write_mapping_without_review(directory: Path) -> Path:
    lines = (BUILTIN_DIR / "policy.yaml").read_text().splitlines(keepends=True)
    (kinds := directory / "kinds").mkdir()
    (kinds / "policy.yaml").write_text("".join(line for line in lines if not line.startswith("review:")))
    return kinds


async def test_complete_mapping_without_review_propagates_deletions(tmp_path: Path) -> None:
    async with memory_env(tmp_path, overlay=write_mapping_without_review(tmp_path)) as env:
        await register_anna(env)
        env.gosuslugi.remove("policy", *env.gosuslugi.refs("policy"))
        await env.synchronize()
        assert env.emias.refs("policy") == []


def test_mapping_check_warns_only_about_the_mapping_without_review(tmp_path: Path) -> None:
    write_mapping_without_review(tmp_path)
    result = CliRunner().invoke(cli, ["mapping", "check", "--config", str(tmp_path), "--json"])
    (warning,) = orjson.loads(result.stdout)["warnings"]
    assert "policy" in warning
    assert "review.gosuslugi" in warning


@pytest.mark.parametrize("kind", ["policy", "visit", "request"])
def test_only_removing_the_review_needs_approval(kind: str) -> None:
    rule = mappings()[kind].rule
    reviewed = meaning(rule)
    unreviewed = meaning(msgspec.structs.replace(rule, review={}))
    assert widens(unreviewed, reviewed)
    assert not widens(reviewed, unreviewed)
