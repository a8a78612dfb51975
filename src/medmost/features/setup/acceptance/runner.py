"""Run the acceptance tests and then delete all test records."""

import secrets
import time
from collections.abc import Callable, Collection, Mapping
from datetime import UTC, datetime

import msgspec

from medmost.domain.record import Side
from medmost.features.setup.acceptance.catalog import (
    ENTERED_KINDS,
    absent_kinds,
    inapplicable_reason,
    registry,
)
from medmost.features.setup.acceptance.requirements import run_requirement
from medmost.features.setup.acceptance.sample_records import TestRecords
from medmost.features.setup.acceptance.sandbox import DELIVERY_TIMEOUT_SECONDS, open_sandbox
from medmost.features.setup.acceptance.schemas import InapplicableRequirement, RequirementResult, Texts
from medmost.i18n.system_titles import apply_system_titles
from medmost.sync.pairs.context import Context
from medmost.systems.contract import System
from medmost.translation import Message
from medmost.translation import gettext as _

READ_ONLY = ("1.1", "4.1")
"""The requirements that write nothing, and so are safe to test in production."""
CLEAN = "10.1"


class AcceptanceReport(msgspec.Struct):
    """The results of a test run, from which the report is generated."""

    started: str
    tag: str
    tried: list[RequirementResult] = []
    finished: str = ""
    read_only: bool = False
    not_applicable: list[InapplicableRequirement] = []
    absent_kinds: list[str] = []

    @property
    def passed(self) -> bool:
        return all(result.passed for result in self.tried)


async def accept(
    context: Context,
    systems: Mapping[Side, System],
    *,
    read_only: bool = False,
    unwritable: Collection[str] = (),
    timeout_seconds: float = DELIVERY_TIMEOUT_SECONDS,
    progress: Callable[[str, int, int | None], None] = lambda *__: None,
) -> AcceptanceReport:
    """Test every applicable requirement in order, continuing after failures.

    `timeout_seconds` is the number of seconds to wait for pending deliveries. Test records are always cleaned
    up, and the last requirement lists any that could not be deleted. `unwritable` lists the kinds whose
    records the tests cannot enter in the clinic's system.
    """
    tag = secrets.token_hex(4)
    protocol = AcceptanceReport(
        _now(context), tag, read_only=read_only, absent_kinds=absent_kinds(context.mappings)
    )
    requirements = [
        item for item in registry(context.mappings, unwritable) if not read_only or item.id in READ_ONLY
    ]
    cleanup_reason = inapplicable_reason(ENTERED_KINDS, context.mappings, unwritable)
    tests_cleanup = not read_only and cleanup_reason is None
    applicable = [
        item for item in requirements if inapplicable_reason(item.kinds, context.mappings, unwritable) is None
    ]
    total = len(applicable) + tests_cleanup
    async with open_sandbox(
        context, systems, TestRecords(tag, datetime.fromtimestamp(context.clock.now(), UTC)), timeout_seconds
    ) as sandbox:
        remaining: list[str] = []
        try:
            for requirement in requirements:
                texts = (requirement.text, requirement.method, requirement.expected)
                if reason := inapplicable_reason(requirement.kinds, context.mappings, unwritable):
                    protocol.not_applicable.append(_inapplicable(requirement.id, texts, reason))
                    continue
                started = time.monotonic()
                failures = await run_requirement(requirement, sandbox)
                seconds = round(time.monotonic() - started, 2)
                protocol.tried.append(_result(requirement.id, texts, seconds, failures))
                progress("accept", len(protocol.tried), total)
        finally:
            remaining = await sandbox.clear()
    if not read_only:
        failures = [_(t"not removed: {item}") for item in remaining]
        texts = (_("Test records are removed"), _("remove all entered records"), _("no test records remain"))
        if cleanup_reason:
            protocol.not_applicable.append(_inapplicable(CLEAN, texts, cleanup_reason))
        else:
            protocol.tried.append(_result(CLEAN, texts, 0.0, failures))
            progress("accept", len(protocol.tried), total)
    # The consents (2.0) can be recorded only after the policies have been entered (2.4 and 2.5).
    protocol.tried.sort(key=lambda result: _position(result.id))
    protocol.not_applicable.sort(key=lambda requirement: _position(requirement.id))
    protocol.finished = _now(context)
    return protocol


def _position(id_: str) -> list[int]:
    return [int(part) for part in id_.split(".")]


def _result(
    id_: str, texts: tuple[Message, Message, Message], seconds: float, failures: list[Message]
) -> RequirementResult:
    ru, en = _by_language(texts)
    return RequirementResult(id_, ru, en, seconds, [(failure.ru, failure.en) for failure in failures])


def _inapplicable(
    id_: str, texts: tuple[Message, Message, Message], reason: Message
) -> InapplicableRequirement:
    ru, en = _by_language(texts)
    return InapplicableRequirement(id_, ru, en, (reason.ru, reason.en))


def _by_language(texts: tuple[Message, Message, Message]) -> tuple[Texts, Texts]:
    """Return the Russian and the English texts of a requirement."""
    text, method, expected = (message.map(apply_system_titles) for message in texts)
    return (text.ru, method.ru, expected.ru), (text.en, method.en, expected.en)


def _now(context: Context) -> str:
    return datetime.fromtimestamp(context.clock.now(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
