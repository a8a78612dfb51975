"""The browser that all tests of a worker process share, because starting one is expensive."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio
from playwright.async_api import async_playwright, expect

from browser.chromium import CHROMIUM, FLAGS, TIMEOUT_MS, MonitoredBrowser


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def browser() -> AsyncIterator[MonitoredBrowser]:
    expect.set_options(timeout=TIMEOUT_MS)
    async with async_playwright() as playwright:
        chromium = await playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield MonitoredBrowser(chromium)
        await chromium.close()


@pytest.fixture(scope="module", autouse=True)
def _clear_errors(browser: MonitoredBrowser) -> None:
    browser.errors.clear()


@pytest_asyncio.fixture(autouse=True, loop_scope="session")
async def _close_windows(browser: MonitoredBrowser) -> AsyncIterator[None]:
    yield
    await browser.aclose()
