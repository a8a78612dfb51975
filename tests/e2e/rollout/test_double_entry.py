"""Double entry: what people enter at both sides is compared with what medmost would have
written; nothing is sent.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from zipfile import ZipFile

import pytest

from medmost.dispatch import operate
from medmost.domain.errors import Fatal
from medmost.features.double_entry import review
from medmost.features.runs.migration.cli import print_audit, print_audit_plain
from medmost.store.controls import comparisons
from medmost.terminal.output import out
from support.console.server import app_of
from support.memory.app import town
from support.memory.double_entry import Clerks, E, G, clerks

NUMBER = "7756410834123459"


@pytest.fixture
async def people(tmp_path: Path) -> AsyncIterator[Clerks]:
    async with clerks(tmp_path) as made:
        await made.stage("policy", "double-entry")
        yield made


async def test_equal_entries_are_one_clean_comparison(people: Clerks) -> None:
    await people.both("policy")
    (one,) = await people.found("equal")
    assert (one.way, one.differing, "phone" in one.fields) == ("create g->e", (), True)
    assert people.here.emias.written() == people.here.gosuslugi.written() == []


async def test_a_wrong_value_waits_for_a_clerk(people: Clerks) -> None:
    people.enter(G, "policy")
    await people.read()
    people.enter(E, "policy", phone="+79990000000")
    await people.read()
    assert await people.found() == []  # there is time to put it right
    await people.over()
    (one,) = await people.found()
    assert (one.verdict, one.differing) == ("undecided", ("phone",))
    kept = await people.here.database.read(
        lambda tx: comparisons.values_of(tx, people.here.context.cipher, one)
    )
    assert (kept.expected, kept.shown) == ({"phone": "+79102206415"}, {"phone": "+79990000000"})


async def test_an_audit_leaves_to_people_what_they_enter_twice(people: Clerks, tmp_path: Path) -> None:
    """A repair sends nothing here: it says which record is to be entered, and at which system."""
    people.enter(G, "policy")
    await people.read()
    app = app_of(people.here, tmp_path)
    for repair in (False, True):
        code, told = await operate(app, "audit", {"repair": repair, "lang": "en"}, lambda *_: None)
        assert code == 1
        [finding] = told["findings"]
        assert (finding["what"], finding["plan"]) == ("missing_at_emias", "person enter_emias")
        assert finding["refs"]["gosuslugi"]
        assert "enter at EMIAS" in str(told["lines"])
        for printing in (print_audit_plain, print_audit):
            with out.capture() as printed:
                printing(told)
            assert "medmost entries list" in (text := printed.get())
            assert "--repair" not in text
    assert people.here.emias.written() == []


async def test_an_audit_says_that_a_stage_sends_nothing_yet(tmp_path: Path) -> None:
    async with town(tmp_path, stage="shadow") as here:
        mapping = here.context.mappings["organization"]
        fields = {rule.name: rule.example for rule in mapping.rule.fields}
        here.emias.put("organization", mapping.write(E, fields, None))
        request = {"kind": "organization", "repair": True, "lang": "en"}
        _, told = await operate(app_of(here, tmp_path), "audit", request, lambda *_: None)
        assert [one["stage"] for one in told["unsent"]] == ["shadow"]
        for printing in (print_audit_plain, print_audit):
            with out.capture() as printed:
                printing({**told, "repaired": None})
            assert "medmost stage show" in (text := printed.get())
            assert "--repair" not in text


async def test_a_slip_put_right_in_time_is_none(people: Clerks) -> None:
    people.enter(G, "policy")
    ref = people.enter(E, "policy", phone="+79990000000")
    await people.read()
    people.change(E, "policy", ref, phone="+79102206415")
    await people.read()
    await people.over()
    assert [one.differing for one in await people.found("equal")] == [()]


async def test_a_change_is_compared_by_its_fields(people: Clerks) -> None:
    refs = {side: people.enter(side, "policy") for side in (G, E)}
    await people.read()
    people.change(E, "policy", refs[E], phone="+79161112233")
    await people.read()
    people.change(G, "policy", refs[G], phone="+79161112233")
    await people.read()
    assert [(one.way, one.fields) for one in await people.found("equal")][1:] == [("update e->g", ("phone",))]


async def test_what_nobody_entered_twice_is_missing(people: Clerks) -> None:
    people.enter(E, "policy")
    await people.read()
    await people.over()
    (one,) = await people.found()
    assert (one.way, one.differing) == ("create e->g", ("*",))
    people.enter(G, "policy")  # late, and right
    await people.read()
    assert await people.found() == []
    assert len(await people.found("equal")) == 1


async def test_a_slip_in_the_key_is_one_difference(people: Clerks) -> None:
    people.enter(E, "policy")
    people.enter(G, "policy", policy_number="7756410834123467")
    await people.read()
    await people.over()
    (one,) = await people.found()
    assert one.differing == ("policy_number",)


async def test_a_clerk_says_who_was_wrong(people: Clerks) -> None:
    refs = {side: people.enter(side, "policy", phone=f"+7999000000{side == E:d}") for side in (G, E)}
    await people.read()
    await people.over()
    (one,) = await people.found()
    assert (await people.gate("policy")).trial.ours == 1
    await people.judge(one, "gosuslugi")
    trial = (await people.gate("policy")).trial
    assert (trial.ours, trial.people) == (0, 1)
    listed, _ = await people.here.database.read(
        lambda tx: review.corrections(tx, people.here.context, ["policy"])
    )
    assert [(row.correct_at, row.fields, NUMBER in str(row)) for row in listed] == [
        ("gosuslugi", ["phone"], False)
    ]
    _, more = await people.here.database.read(
        lambda tx: review.corrections(tx, people.here.context, ["policy"], limit=1)
    )
    assert more == listed[0].id, "a page that is full tells where the next one begins"
    people.change(G, "policy", refs[G], phone="+79990000001")
    await people.read()
    listed, _ = await people.here.database.read(
        lambda tx: review.corrections(tx, people.here.context, ["policy"])
    )
    assert listed == []


async def test_what_to_correct_is_a_list_to_take_along(people: Clerks, tmp_path: Path) -> None:
    """Masked, and readable by its owner only."""
    people.enter(E, "policy")
    people.enter(G, "policy", phone="+79990000000")
    await people.read()
    await people.over()
    await people.judge((await people.found())[0], "gosuslugi")
    app: Any = SimpleNamespace(context=people.here.context, database=people.here.database)
    code, told = await operate(app, "entries.corrections", {"file": str(tmp_path / "fix.xlsx")})
    assert (code, told["file"]) == (1, "fix.xlsx")
    assert (tmp_path / "fix.xlsx").stat().st_mode & 0o777 == 0o600
    with ZipFile(tmp_path / "fix.xlsx") as book:
        text = book.read("xl/sharedStrings.xml").decode()
    assert [word in text for word in ("Телефон", "77******3459", NUMBER, "9990000000")] == [
        True,
        True,
        False,
        False,
    ]
    _, table = await operate(app, "export", {"what": "corrections"})
    assert table["rows"][0][2:5] == ["77******3459", "gosuslugi", "Телефон"]


async def test_a_clerk_judges_the_own_organization(people: Clerks) -> None:
    people.enter(E, "policy")
    await people.read()
    await people.over()
    (one,) = await people.found()
    context, database = people.here.context, people.here.database
    with pytest.raises(Fatal, match="MM-ENTRY-NONE"):
        await database.write(
            lambda tx: review.judge(tx, context, one.id, "emias", "clerk", organization="1.2.3")
        )
    own = one.organization
    await database.write(lambda tx: review.judge(tx, context, one.id, "gosuslugi", "clerk", organization=own))
    assert (await people.found("gosuslugi"))[0].judged_by == "clerk"


async def test_who_mends_a_record_had_it_wrong(people: Clerks) -> None:
    refs = {side: people.enter(side, "policy", phone=f"+7999000000{side == E:d}") for side in (G, E)}
    await people.read()
    await people.over()
    people.change(E, "policy", refs[E], phone="+79990000000")
    await people.read()
    (one,) = await people.found("emias")
    assert (one.judged_by, one.mended_at is None) == ("mended", False)


async def test_answers_that_are_none_are_refused(people: Clerks) -> None:
    await people.both("policy")
    (one,) = await people.found("equal")
    with pytest.raises(Fatal, match="MM-ENTRY-NONE"):
        await people.judge(one, "medmost")
    people.enter(E, "policy", policy_number="7756410834123467")
    await people.read()
    await people.over()
    with pytest.raises(Fatal, match="MM-ENTRY-VERDICT"):
        await people.judge((await people.found())[0], "right")


async def test_what_was_there_before_is_not_counted(tmp_path: Path) -> None:
    async with clerks(tmp_path) as people:
        people.enter(E, "policy", phone="+79990000000")
        people.enter(G, "policy")
        await people.read()
        people.here.context.clock.ahead += 10  # type: ignore[attr-defined]  # a clock that people move
        await people.stage("policy", "double-entry")
        people.enter(E, "policy", policy_number="7756410834123467")  # stamped before that moment
        await people.read()
        await people.over()
        assert await people.found("waiting", "equal", "undecided") == []


async def test_another_patients_number_is_a_slip(tmp_path: Path) -> None:
    """It holds the pair, and is no fault of medmost."""
    async with clerks(tmp_path) as people:
        for number in (NUMBER, "7756410834123467"):
            people.enter(E, "policy", policy_number=number)
        await people.read()
        await people.here.links(NUMBER, "7756410834123467")
        await people.stage("request", "double-entry")
        people.enter(G, "request", policy_number=NUMBER)
        await people.read()
        people.enter(E, "request", policy_number="7756410834123467")
        await people.read()
        await people.over()
        (one,) = await people.found()
        assert one.differing == ("policy_number",)
        never = next(one for one in (await people.gate("request")).conditions if one.name == "never")
        assert never.threshold == 45  # comparisons to go; 0 after a never-event
