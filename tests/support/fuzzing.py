"""Fuzzing of all operations in an OpenAPI document, and a background event loop for the server."""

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
from schemathesis.specs.openapi import checks as openapi_checks

MAX_ATTEMPTS = 20
"""The number of failed attempts to generate a case, after which an operation is skipped.

Some operations have no invalid input, and Hypothesis would try hundreds of times for each.
"""
CHECKS = [
    checks.not_a_server_error,
    openapi_checks.status_code_conformance,
    openapi_checks.response_schema_conformance,
    openapi_checks.content_type_conformance,
]


class NoCase(SkipTest):
    """No case can be generated for an operation. Hypothesis propagates a `SkipTest` immediately."""


@contextmanager
def background_loop() -> Iterator[Callable[[Coroutine[Any, Any, Any]], Any]]:
    """Yield a function that runs a coroutine on a background loop, because the fuzzer is synchronous."""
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
    """Return a strategy for the operation, which raises `NoCase` if its first `MAX_ATTEMPTS` draws fail."""
    strategy = operation.as_strategy(generation_mode=mode)
    failed_attempts = 0
    has_succeeded = False

    @st.composite
    def cases(draw: st.DrawFn) -> Any:
        nonlocal failed_attempts, has_succeeded
        try:
            case = draw(strategy)
        except (StopTest, UnsatisfiedAssumption) as error:
            failed_attempts += 1
            if has_succeeded or failed_attempts < MAX_ATTEMPTS:
                raise
            raise NoCase from error
        has_succeeded = True
        return case

    return cases()


def contract_violations(
    openapi: str, mode: GenerationMode, examples: int, call: Callable[[Any], Any], left_out: Collection[str]
) -> tuple[int, list[str]]:
    """Fuzz the API. Return the number of operations and the responses that violate the OpenAPI document.

    Args:
        call: A function that sends a case and returns the response.
        left_out: The paths, or `METHOD path` entries, to skip.
    """
    count = 0
    violations = list[str]()
    for result in schemathesis.openapi.from_url(openapi).get_all_operations():
        operation = result.ok()
        if operation.path in left_out or f"{operation.method.upper()} {operation.path}" in left_out:
            continue
        count += 1

        @given(case=_cases(operation, mode))
        @settings(
            max_examples=examples,
            deadline=None,
            database=None,
            derandomize=True,
            phases=[Phase.generate],
            suppress_health_check=list(HealthCheck),
        )
        def fuzzed(case: Any) -> None:
            case.validate_response(call(case), checks=CHECKS)

        try:
            fuzzed()
        except NoCase, Unsatisfiable:
            continue
        except (Exception, BaseExceptionGroup) as error:
            failures = error.exceptions if isinstance(error, BaseExceptionGroup) else (error,)
            summary = " / ".join(" ".join(str(failure).split())[:300] for failure in failures)
            violations.append(f"{operation.method.upper()} {operation.path}: {summary}")
    return count, violations
