"""The test programme: a right pair of systems passes it and keeps nothing of it;
a broken one fails by name.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import orjson
import pytest

from medmost.bootstrap import open_app
from medmost.config import load_config
from medmost.domain.errors import Fatal
from medmost.features.acceptance.catalog import registry
from medmost.features.acceptance.runner import accept
from medmost.mapping import load_mappings
from support.e2e.processes import COLLECTIONS, SYSTEMS, Body, Systems, ask, command, medmost, stand

pytestmark = pytest.mark.slow
DELETED = ("deletedAt", "удалено")
TRIED = 33

BROKEN: list[tuple[str, Body, str]] = [
    ("emias", {"method": "POST", "collection": "visits", "effect": "status", "code": 403}, "2.7"),
    ("gosuslugi", {"method": "POST", "collection": "results", "effect": "status", "code": 400}, "2.8"),
    ("emias", {"collection": "policies", "effect": "field-renamed", "field": "phone", "to": "tel"}, "2.4"),
    ("gosuslugi", {"collection": "policies", "effect": "enum-unknown", "field": "Статус"}, "2.5"),
    ("emias", {"collection": "visits", "effect": "field-missing", "field": "roomNumber"}, "2.6"),
    ("gosuslugi", {"method": "GET", "collection": "vaccinations", "effect": "html-200"}, "2.9"),
    ("emias", {"method": "GET", "collection": "results", "effect": "truncated"}, "2.8"),
    ("gosuslugi", {"method": "GET", "collection": "organizations", "effect": "versions-back"}, "3.10"),
    ("gosuslugi", {"method": "GET", "effect": "empty-list"}, "4.2"),
    ("emias", {"method": "DELETE", "collection": "vaccinations", "effect": "status", "code": 403}, "9.1"),
    ("emias", {"effect": "status", "code": 401}, "1.1"),
    ("gosuslugi", {"method": "GET", "collection": "schedules", "effect": "other-person"}, "2.2"),
]
"""Where, which fault, and a requirement that it must fail."""
PATHS = {"gosuslugi": "/api/exchange/v1/*", "emias": "/api/v1/*"}


async def live(systems: Systems) -> dict[tuple[str, str], dict[str, Body]]:
    """Every record that stands at either system."""
    return {
        (system, collection): {
            ref: body
            for ref, body in (await systems.export(system, collection)).items()
            if not any(name in body for name in DELETED)
        }
        for system in SYSTEMS
        for collection in COLLECTIONS
    }


async def strangers(systems: Systems, before: dict[tuple[str, str], dict[str, Body]]) -> list[str]:
    """Live records that were not there before."""
    return [
        f"{system} {collection} {ref}"
        for (system, collection), records in (await live(systems)).items()
        for ref in records.keys() - before[system, collection].keys()
    ]


async def test_a_right_stand_passes_and_keeps_nothing(tmp_path: Path) -> None:
    async with stand(tmp_path, people=20, seed=5) as systems:
        before = await live(systems)
        ran = await command(systems, "accept", "--report", str(tmp_path / "protocol"), "--json", within=300)
        told = ran.json()
        assert (ran.code, told["failed"], ran.err) == (0, [], ""), ran
        assert len(told["tried"]) == TRIED
        assert await live(systems) == before
        written = [await systems.effects(system) for system in SYSTEMS]
        assert min(len(one) for one in written) > 20  # it did something
        await reading_alone_writes_nothing(systems)
        await a_running_medmost_is_asked_to_pause_first(systems)
    page = (tmp_path / "protocol/protocol.html").read_text()
    assert "Испытания пройдены" in page
    assert "The tests are passed" in (tmp_path / "protocol/protocol.en.html").read_text()
    assert told["mapping"] in page
    sections = ("Объект", "Цель", "Требования к программе", "Требования к программной", "Средства", "Методы")
    assert [f"<h2>{number}. {name}" in page for number, name in enumerate(sections, 1)] == [True] * 6
    assert "предварительные" in page
    suite = ElementTree.parse(tmp_path / "protocol/junit.xml").getroot()  # noqa: S314  # our own file
    assert (suite.get("tests"), suite.get("failures")) == (str(TRIED), "0")
    assert orjson.loads((tmp_path / "protocol/protocol.json").read_bytes())["passed"] is True


def test_every_requirement_says_how_and_what() -> None:
    told = [(one.ru, one.en) for one in registry(dict(load_mappings()))]
    assert all(len(words) == 3 and all(words) for pair in told for words in pair)
    assert len({ru[1] for ru, _ in told}) > 12  # methods of their own, not one phrase for all


async def reading_alone_writes_nothing(systems: Systems) -> None:
    """What a real contour is asked for."""
    before = [await systems.last_effect(system) for system in SYSTEMS]
    ran = await command(systems, "accept", "--read-only", "--json", within=120)
    assert (ran.code, [one["id"] for one in ran.json()["tried"]]) == (0, ["1.1", "4.1"])
    assert [await systems.last_effect(system) for system in SYSTEMS] == before


async def a_running_medmost_is_asked_to_pause_first(systems: Systems) -> None:
    async with medmost(systems, poll=(3600, 3600)):
        with pytest.raises(Fatal, match="MM-ACPT-RUNNING"):
            await ask(systems, "accept")


async def test_broken_stands_fail_by_name(tmp_path: Path) -> None:
    """Each fault in turn, all through the run."""
    async with stand(tmp_path, people=10, seed=5) as systems:
        config = load_config(systems.folder, {**os.environ, **systems.environ})
        before = await live(systems)
        unnoticed: list[Any] = []
        for system, fault, requirement in BROKEN:
            async with open_app(config) as app:
                await systems.faults(system, {"path": PATHS[system], "seed": 1, **fault})
                protocol = await accept(app.context, app.systems, patience=1.0)
                fired = await systems.fired(system)
                await systems.faults(system)
            failed = [one.id for one in protocol.tried if not one.passed]
            if requirement not in failed or not fired:
                unnoticed.append((system, fault, failed, fired))
            left = await strangers(systems, before)
            if left and fault.get("method") != "DELETE":  # what may not be deleted stays, and is named
                unnoticed.append((system, fault, left))
            assert bool(left) == ("10.1" in failed), (fault, left, failed)
            before = await live(systems)
        assert unnoticed == []
