"""Make tests fail on unexpected exceptions, which medmost would otherwise log and contain."""

from medmost import failures

log_failure = failures.report
"""The original function, for the tests of failure isolation."""


def reraise(error: Exception, *_: object, **__: object) -> None:
    raise error


def raise_unexpected_errors() -> None:
    failures.report = reraise  # type: ignore[assignment]  # accepts the same arguments
