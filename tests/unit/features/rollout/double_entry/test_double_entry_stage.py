"""Tests for the double-entry stage.

Users enter data in both systems, and medmost compares it with the values that it would have written. Nothing
is sent.
"""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from zipfile import ZipFile

import msgspec
import pytest

from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.reconciliation.audit import sliced
from medmost.features.reconciliation.audit.cli import print_audit
from medmost.features.reconciliation.audit.schemas import AuditResult
from medmost.features.rollout.double_entry import review
from medmost.store.controls import comparisons
from medmost.terminal.output import out
from support.console.server import app_of
from support.memory.app import memory_env
from support.memory.double_entry import Clerks, clerks

pytestmark = pytest.mark.slow

NUMBER = "7756410834123459"


@pytest.fixture(autouse=True)
def immediate_confirmations(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make audits confirm a difference without a delay, because no record changes in the meantime."""
    monkeypatch.setattr(sliced, "audit", partial(sliced.audit, pauses=(0.0, 0.0, 0.0)))


@pytest.fixture
async def team(tmp_path: Path) -> AsyncIterator[Clerks]:
    async with clerks(tmp_path) as instance:
        await instance.stage("policy", "double-entry")
        yield instance


async def test_equal_entries_produce_one_matching_comparison(team: Clerks) -> None:
    await team.enter_in_both("policy")
    (comparison,) = await team.comparisons("equal")
    assert (comparison.direction, comparison.differing, "phone" in comparison.fields) == (
        "create g->e",
        (),
        True,
    )
    assert team.env.emias.written() == team.env.gosuslugi.written() == []


async def test_mismatch_awaits_review_after_grace_period(team: Clerks) -> None:
    team.enter(Side.GOSUSLUGI, "policy")
    await team.read()
    team.enter(Side.EMIAS, "policy", phone="+79990000000")
    await team.read()
    assert await team.comparisons() == []  # still within the grace period
    await team.expire_grace_period()
    (comparison,) = await team.comparisons()
    assert (comparison.verdict, comparison.differing) == ("undecided", ("phone",))
    values = await team.env.database.read(
        lambda tx: comparisons.values_of(tx, team.env.context.cipher, comparison)
    )
    assert (values.expected, values.shown) == ({"phone": "+79102206415"}, {"phone": "+79990000000"})


async def test_audit_repair_requests_manual_entry(team: Clerks, tmp_path: Path) -> None:
    """A repair sends nothing at this stage. It reports which record to enter, and in which system."""
    team.enter(Side.GOSUSLUGI, "policy")
    await team.read()
    app = app_of(team.env, tmp_path)
    for repair in (False, True):
        code, result = await operate(app, "audit", {"repair": repair, "lang": "en"}, lambda *_: None)
        assert code == 1
        [finding] = result["findings"]
        assert (finding["what"], finding["plan"]) == ("missing_at_emias", "person enter_emias")
        assert finding["refs"]["gosuslugi"]
        assert "enter in EMIAS" in str(result["lines"])
        with out.capture() as printed:
            print_audit(msgspec.convert(result, AuditResult))
        assert "medmost entries list" in (text := printed.get())
        assert "--repair" not in text
    assert team.env.emias.written() == []


async def test_audit_reports_that_stage_does_not_send(tmp_path: Path) -> None:
    async with memory_env(tmp_path, stage="shadow") as env:
        mapping = env.context.mappings["organization"]
        fields = {rule.name: rule.example for rule in mapping.rule.fields}
        env.emias.put("organization", mapping.write(Side.EMIAS, fields, None))
        request = {"kind": "organization", "repair": True, "lang": "en"}
        _, result = await operate(app_of(env, tmp_path), "audit", request, lambda *_: None)
        assert [row["stage"] for row in result["unsent"]] == ["shadow"]
        with out.capture() as printed:
            print_audit(msgspec.structs.replace(msgspec.convert(result, AuditResult), repaired=msgspec.UNSET))
        assert "medmost stage show" in (text := printed.get())
        assert "--repair" not in text


async def test_typo_corrected_in_time_is_not_a_mismatch(team: Clerks) -> None:
    team.enter(Side.GOSUSLUGI, "policy")
    ref = team.enter(Side.EMIAS, "policy", phone="+79990000000")
    await team.read()
    team.change(Side.EMIAS, "policy", ref, phone="+79102206415")
    await team.read()
    await team.expire_grace_period()
    assert [comparison.differing for comparison in await team.comparisons("equal")] == [()]


async def test_update_is_compared_by_changed_fields(team: Clerks) -> None:
    refs = {side: team.enter(side, "policy") for side in (Side.GOSUSLUGI, Side.EMIAS)}
    await team.read()
    team.change(Side.EMIAS, "policy", refs[Side.EMIAS], phone="+79161112233")
    await team.read()
    team.change(Side.GOSUSLUGI, "policy", refs[Side.GOSUSLUGI], phone="+79161112233")
    await team.read()
    assert [(comparison.direction, comparison.fields) for comparison in await team.comparisons("equal")][
        1:
    ] == [("update e->g", ("phone",))]


async def test_record_entered_once_is_reported_missing(team: Clerks) -> None:
    team.enter(Side.EMIAS, "policy")
    await team.read()
    await team.expire_grace_period()
    (comparison,) = await team.comparisons()
    assert (comparison.direction, comparison.differing) == ("create e->g", ("*",))
    team.enter(Side.GOSUSLUGI, "policy")  # late, but correct
    await team.read()
    assert await team.comparisons() == []
    assert len(await team.comparisons("equal")) == 1


async def test_typo_in_key_is_one_mismatch(team: Clerks) -> None:
    team.enter(Side.EMIAS, "policy")
    team.enter(Side.GOSUSLUGI, "policy", policy_number="7756410834123467")
    await team.read()
    await team.expire_grace_period()
    (comparison,) = await team.comparisons()
    assert comparison.differing == ("policy_number",)


async def test_clerk_verdict_creates_correction(team: Clerks) -> None:
    refs = {
        side: team.enter(side, "policy", phone=f"+7999000000{side == Side.EMIAS:d}")
        for side in (Side.GOSUSLUGI, Side.EMIAS)
    }
    await team.read()
    await team.expire_grace_period()
    (comparison,) = await team.comparisons()
    assert (await team.gate("policy")).trial.ours == 1
    await team.record_verdict(comparison, "gosuslugi")
    trial = (await team.gate("policy")).trial
    assert (trial.ours, trial.people) == (0, 1)
    corrections, _ = await team.env.database.read(
        lambda tx: review.corrections(tx, team.env.context, ["policy"])
    )
    assert [(row.correct_at, row.fields, NUMBER in str(row)) for row in corrections] == [
        ("gosuslugi", ["phone"], False)
    ]
    _, next_cursor = await team.env.database.read(
        lambda tx: review.corrections(tx, team.env.context, ["policy"], limit=1)
    )
    assert next_cursor == corrections[0].id, "a full page returns the cursor for the next page"
    team.change(Side.GOSUSLUGI, "policy", refs[Side.GOSUSLUGI], phone="+79990000001")
    await team.read()
    corrections, _ = await team.env.database.read(
        lambda tx: review.corrections(tx, team.env.context, ["policy"])
    )
    assert corrections == []


async def test_corrections_are_exported_to_file(team: Clerks, tmp_path: Path) -> None:
    """The values are masked, and only the owner can read the file."""
    team.enter(Side.EMIAS, "policy")
    team.enter(Side.GOSUSLUGI, "policy", phone="+79990000000")
    await team.read()
    await team.expire_grace_period()
    await team.record_verdict((await team.comparisons())[0], "gosuslugi")
    app: Any = SimpleNamespace(context=team.env.context, database=team.env.database)
    code, result = await operate(app, "entries.corrections", {"file": str(tmp_path / "fix.xlsx")})
    assert (code, result["file"]) == (1, "fix.xlsx")
    assert (tmp_path / "fix.xlsx").stat().st_mode & 0o777 == 0o600
    with ZipFile(tmp_path / "fix.xlsx") as workbook:
        text = workbook.read("xl/sharedStrings.xml").decode()
    assert [fragment in text for fragment in ("Телефон", "77******3459", NUMBER, "9990000000")] == [
        True,
        True,
        False,
        False,
    ]
    _, table = await operate(app, "export", {"what": "corrections"})
    assert table["rows"][0][2:5] == ["77******3459", "gosuslugi", "Телефон"]


async def test_clerk_reviews_only_own_organization(team: Clerks) -> None:
    team.enter(Side.EMIAS, "policy")
    await team.read()
    await team.expire_grace_period()
    (comparison,) = await team.comparisons()
    context = team.env.context
    database = team.env.database
    with pytest.raises(Fatal, match="MM-ENTRY-NONE"):
        await database.write(
            lambda tx: review.record_verdict(
                tx, context, comparison.id, "emias", "clerk", organization="1.2.3"
            )
        )
    organization = comparison.organization
    await database.write(
        lambda tx: review.record_verdict(
            tx, context, comparison.id, "gosuslugi", "clerk", organization=organization
        )
    )
    assert (await team.comparisons("gosuslugi"))[0].judged_by == "clerk"


async def test_correcting_a_record_marks_that_side_as_wrong(team: Clerks) -> None:
    refs = {
        side: team.enter(side, "policy", phone=f"+7999000000{side == Side.EMIAS:d}")
        for side in (Side.GOSUSLUGI, Side.EMIAS)
    }
    await team.read()
    await team.expire_grace_period()
    team.change(Side.EMIAS, "policy", refs[Side.EMIAS], phone="+79990000000")
    await team.read()
    (comparison,) = await team.comparisons("emias")
    assert (comparison.judged_by, comparison.mended_at is None) == ("mended", False)


async def test_invalid_verdicts_are_rejected(team: Clerks) -> None:
    await team.enter_in_both("policy")
    (comparison,) = await team.comparisons("equal")
    with pytest.raises(Fatal, match="MM-ENTRY-NONE"):
        await team.record_verdict(comparison, "medmost")
    team.enter(Side.EMIAS, "policy", policy_number="7756410834123467")
    await team.read()
    await team.expire_grace_period()
    with pytest.raises(Fatal, match="MM-ENTRY-VERDICT"):
        await team.record_verdict((await team.comparisons())[0], "right")


async def test_entries_before_trial_are_not_counted(tmp_path: Path) -> None:
    async with clerks(tmp_path) as team:
        team.enter(Side.EMIAS, "policy", phone="+79990000000")
        team.enter(Side.GOSUSLUGI, "policy")
        await team.read()
        team.enter(Side.EMIAS, "policy", policy_number="7756410834123467")  # first read during the trial
        team.env.context.clock.ahead += 10  # type: ignore[attr-defined]  # the test clock is adjustable
        await team.stage("policy", "double-entry")
        await team.read()
        await team.expire_grace_period()
        assert await team.comparisons("waiting", "equal", "undecided") == []


async def test_other_patients_policy_number_is_an_entry_error(tmp_path: Path) -> None:
    """The mismatch puts the pair on hold, but does not count as an error by medmost."""
    async with clerks(tmp_path) as team:
        for number in (NUMBER, "7756410834123467"):
            team.enter(Side.EMIAS, "policy", policy_number=number)
        await team.read()
        await team.env.link(NUMBER, "7756410834123467")
        await team.stage("request", "double-entry")
        team.enter(Side.GOSUSLUGI, "request", policy_number=NUMBER)
        await team.read()
        team.enter(Side.EMIAS, "request", policy_number="7756410834123467")
        await team.read()
        await team.expire_grace_period()
        (comparison,) = await team.comparisons()
        assert comparison.differing == ("policy_number",)
        never = next(
            condition for condition in (await team.gate("request")).conditions if condition.name == "never"
        )
        assert never.threshold == 45  # comparisons still required; 0 after a never event


@pytest.mark.parametrize("clinic_first", [True, False])
@pytest.mark.parametrize(("shown", "mismatches"), [(2, []), (1, [("history",)])])
async def test_same_rows_with_another_current_status_are_a_mismatch(
    team: Clerks, clinic_first: bool, shown: int, mismatches: list[tuple[str]]
) -> None:
    env = team.env
    await team.enter_in_both("policy")
    await env.link(NUMBER)
    await team.stage("request", "double-entry")
    times = {2: "2026-11-20T14:23:02+03:00", 3: "2026-11-20T00:00:00+03:00"}
    rows = [{"id": n, "statusId": status} for n, status in enumerate(times, 1)]
    statuses = [row | {"date": times[row["statusId"]]} for row in rows]
    history = [row | {"id": f"e{row['id']}", "at": times[row["statusId"]]} for row in rows]
    order = {"id": 7, "orderAttributes": [{"name": "policyNumber", "value": NUMBER}]}
    copy = env.gosuslugi.put("request", {"order": order | {"statuses": statuses[:1]}})
    await team.read()
    ref = env.emias.put("request", {"orderId": 7, "policyNumber": NUMBER, "history": history[:1]})
    await team.read()
    order |= {"statuses": statuses, "currentStatusHistoryId": shown}
    entries = [
        partial(env.gosuslugi.edit, "request", copy, order=order),
        partial(env.emias.edit, "request", ref, history=history, statusId=3, statusAt=times[3]),
    ]
    for enter in reversed(entries) if clinic_first else entries:
        enter()
        await team.read()
    await team.expire_grace_period()
    assert [comparison.differing for comparison in await team.comparisons()] == mismatches
