"""One run of the programme: every requirement, then everything that was made is removed."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime

import msgspec

from medmost.domain.record import Side
from medmost.features.acceptance.catalog import registry
from medmost.features.acceptance.requirements import carry_out
from medmost.features.acceptance.sample_records import TestRecords
from medmost.features.acceptance.sandbox import PATIENCE, open_rig
from medmost.features.acceptance.schemas import RequirementResult
from medmost.i18n.system_titles import titled
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System

READ_ONLY = ("1.1", "4.1")
"""Requirements that write nothing: all that a real contour is asked for."""
CLEAN = "10.1"


class Protocol(msgspec.Struct):
    """What a run came to, to be printed and signed."""

    started: str
    tag: str
    tried: list[RequirementResult] = []
    finished: str = ""
    read_only: bool = False

    @property
    def passed(self) -> bool:
        return all(one.passed for one in self.tried)


async def accept(
    context: Context,
    ends: Mapping[Side, System],
    *,
    read_only: bool = False,
    patience: float = PATIENCE,
    progress: Callable[[str, int, int | None], None] = lambda *_: None,
) -> Protocol:
    """Tries every requirement in order; a failed one does not stop those after it.

    `patience`: seconds that what has to wait is given. What was made is removed whatever happens;
    what could not be is named by the last requirement.
    """
    tag = secrets.token_hex(4)
    protocol = Protocol(_now(context), tag, read_only=read_only)
    wanted = [one for one in registry(dict(context.mappings)) if not read_only or one.id in READ_ONLY]
    async with open_rig(
        context, ends, TestRecords(tag, datetime.fromtimestamp(context.clock.now(), UTC)), patience
    ) as rig:
        left: list[str] = []
        try:
            for number, requirement in enumerate(wanted, 1):
                began = time.monotonic()
                troubles = await carry_out(requirement, rig)
                took = round(time.monotonic() - began, 2)
                ru, en = _titled(requirement.ru), _titled(requirement.en)
                protocol.tried.append(RequirementResult(requirement.id, ru, en, took, troubles))
                progress(requirement.id, number, len(wanted))
        finally:
            left = await rig.clear()
    if not read_only:
        troubles = [(f"не удалено: {one}", f"not removed: {one}") for one in left]
        ru = ("Испытательные записи удалены", "удалить всё внесённое", "не осталось ни одной")
        en = ("Test records are removed", "remove all that was entered", "none is left")
        protocol.tried.append(RequirementResult(CLEAN, ru, en, 0.0, troubles))
    protocol.finished = _now(context)
    return protocol


def _titled(texts: tuple[str, str, str]) -> tuple[str, str, str]:
    requirement, method, expected = texts
    return titled(requirement), titled(method), titled(expected)


def _now(context: Context) -> str:
    return datetime.fromtimestamp(context.clock.now(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
