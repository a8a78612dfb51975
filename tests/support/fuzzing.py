"""Calls of every kind to all that an OpenAPI describes, and a loop for the server that answers them."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Collection, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any
from unittest import SkipTest

import schemathesis
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from hypothesis.errors import StopTest, Unsatisfiable, UnsatisfiedAssumption
from schemathesis import checks
from schemathesis.generation import GenerationMode
from schemathesis.specs.openapi import checks as described

TRIES = 20
"""How often a case is looked for before a call counts as one that nothing wrong can be sent to; there are
some, and hypothesis would search hundreds of times for each.
"""
CHECKED = [
    checks.not_a_server_error,
    described.status_code_conformance,
    described.response_schema_conformance,
    described.content_type_conformance,
]


class NoCase(SkipTest):
    """Nothing of the wanted kind can be made for this call; the fuzzer lets a skip through at once."""


@contextmanager
def loop_beside() -> Iterator[Callable[[Coroutine[Any, Any, Any]], Any]]:
    """Runs coroutines on a loop of its own, for the fuzzer is an ordinary blocking client."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    try:
        yield lambda work: asyncio.run_coroutine_threadsafe(work, loop).result(120)
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def _cases(operation: Any, mode: GenerationMode) -> st.SearchStrategy[Any]:
    """Raises NoCase where the first `TRIES` come to nothing."""
    strategy, vain, found = operation.as_strategy(generation_mode=mode), 0, False

    @st.composite
    def cases(draw: st.DrawFn) -> Any:
        nonlocal vain, found
        try:
            case = draw(strategy)
        except (StopTest, UnsatisfiedAssumption) as nothing:
            vain += 1
            if found or vain < TRIES:
                raise
            raise NoCase from nothing
        found = True
        return case

    return cases()


def misdescribed(
    openapi: str, mode: GenerationMode, examples: int, call: Callable[[Any], Any], left_out: Collection[str]
) -> tuple[int, list[str]]:
    """How many operations were called, and what each did that is not in the description.

    `call` sends a case and returns its answer. `left_out`:
    paths not to be called, or `METHOD path` of one call.
    """
    number, wrong = 0, list[str]()
    for found in schemathesis.openapi.from_url(openapi).get_all_operations():
        operation = found.ok()
        if operation.path in left_out or f"{operation.method.upper()} {operation.path}" in left_out:
            continue
        number += 1

        @given(case=_cases(operation, mode))
        @settings(max_examples=examples, deadline=None, database=None, derandomize=True,
            phases=[Phase.generate],
                  suppress_health_check=list(HealthCheck))  # fmt: skip
        def fuzzed(case: Any) -> None:
            case.validate_response(call(case), checks=CHECKED)

        try:
            fuzzed()
        except (NoCase, Unsatisfiable):
            continue
        except (Exception, BaseExceptionGroup) as error:
            failures = error.exceptions if isinstance(error, BaseExceptionGroup) else (error,)
            told = " / ".join(" ".join(str(one).split())[:300] for one in failures)
            wrong.append(f"{operation.method.upper()} {operation.path}: {told}")
    return number, wrong
