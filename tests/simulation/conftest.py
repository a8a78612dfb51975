"""Restore the webhook clock, the logging and the system titles, which a simulation replaces globally."""

from collections.abc import Iterator

import pytest
import structlog
from standardwebhooks import webhooks

from medmost.i18n.system_titles import set_system_titles

CLOCK = webhooks.datetime
LOG_CONFIG = structlog.get_config()
"""The original values. They are read at import because module-scoped fixtures run before the fixture below.
"""


@pytest.fixture(autouse=True)
def _restore_clock_and_logging() -> Iterator[None]:
    yield
    webhooks.datetime = CLOCK  # type: ignore[misc]  # the library has no injectable clock
    structlog.configure(**LOG_CONFIG)
    set_system_titles({})
