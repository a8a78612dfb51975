"""Measurement of the user's effort for a task: clicks, key presses, fields, page loads and seconds."""

import time
from dataclasses import dataclass

from playwright.async_api import Page

from browser.chromium import MonitoredBrowser

COUNTER_SCRIPT = """(() => {
    if (window !== top || location.protocol === "about:") return;
    const add = (name) => { sessionStorage[name] = Number(sessionStorage[name] ?? 0) + 1; };
    const texts = "select, textarea, input:not([type=checkbox], [type=radio])";
    add("pages");
    addEventListener("pointerdown", () => add("clicks"), true);
    addEventListener("keydown", (event) => { if (event.key !== "Control") add("keys"); }, true);
    addEventListener("input", (event) => { if (event.target.matches(texts)) add("fields"); }, true);
})()"""
"""The counting script. Counts persist across pages. A field counts once, regardless of its text length."""


@dataclass(frozen=True)
class Effort:
    clicks: int
    keys: int
    fields: int
    pages: int
    seconds: float

    def __add__(self, other: Effort) -> Effort:
        """Return the combined effort of two users who work on one task."""
        sums = (getattr(self, name) + getattr(other, name) for name in self.__dataclass_fields__)
        return Effort(*sums)


class Counter:
    """The counter of one window. Create it with `counted` before the window opens its first page."""

    def __init__(self, page: Page) -> None:
        self._page = page
        self._before = Effort(0, 0, 0, 0, time.monotonic())

    async def since_last(self) -> Effort:
        """Return the effort since the previous call, and start counting the next task."""
        names = ("clicks", "keys", "fields", "pages")
        script = "(names) => names.map((name) => Number(sessionStorage[name] ?? 0))"
        now = Effort(*await self._page.evaluate(script, names), time.monotonic())
        before = self._before
        self._before = now
        return Effort(*(getattr(now, name) - getattr(before, name) for name in Effort.__dataclass_fields__))


async def counted(browser: MonitoredBrowser, page: Page) -> Counter:
    """Start counting the user's actions in a window."""
    await browser.add_script(page, COUNTER_SCRIPT)
    return Counter(page)
