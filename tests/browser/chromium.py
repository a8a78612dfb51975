"""Chromium with monitoring for console errors, failed requests and requests to external hosts."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urljoin, urlsplit

import pytest
from playwright.async_api import Browser, Page, Request, async_playwright

HEADLESS_SHELL = Path("/usr/lib/chromium/chromium-headless-shell")
"""Chromium without its user interface, which needs about a third of the CPU time."""
CHROMIUM = HEADLESS_SHELL if HEADLESS_SHELL.exists() else Path("/usr/bin/chromium")
AXE = Path(__file__).parent / "axe" / "axe.min.js"
FLAGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-first-run",
]
RELOAD_SCRIPT = """async () => {
  const text = await (await fetch(location.href, {headers: {accept: "text/html"}})).text();
  const loaded = new Promise((resolve) => window.setTimeout(function poll() {
    document.readyState === "complete" ? resolve() : window.setTimeout(poll, 20);
  }, 0));
  document.open(); document.write(text); document.close();
  await loaded;
  return document.documentElement.lang;
}"""
"""Fetches the current URL again and renders the response, including its scripts, in the same window."""
MISPLACED_CONTROLS_SCRIPT = """() => {
  const closed = [...document.querySelectorAll("details:not([open])")];
  for (const details of closed) details.open = true;
  const outside = (inner, outer, sides) => sides.some(([start, end]) =>
    inner[start] < outer[start] - 1 || inner[end] > outer[end] + 1);
  const HORIZONTAL = [["left", "right"]], BOTH = [...HORIZONTAL, ["top", "bottom"]];
  const problems = [];
  for (const control of document.querySelectorAll("a[href], button, input, select, textarea, summary")) {
    if (!control.checkVisibility() || control.closest(".skip, .visually-hidden")) continue;
    const box = control.getBoundingClientRect(), header = control.closest("thead");
    if (header && getComputedStyle(header).clipPath !== "none") continue;  // hidden in a stacked table
    let container = control.parentElement;
    for (; container; container = container.parentElement) {
      const style = getComputedStyle(container);
      const isBox = container.matches(".card, td, th, form, main, header, nav, aside, dialog, html");
      if (style.display === "contents" || !(isBox || style.overflowX !== "visible")) continue;
      const clips = ["hidden", "clip"].includes(style.overflowY);
      if (outside(box, container.getBoundingClientRect(), clips ? BOTH : HORIZONTAL)) break;
    }
    const name = (element) => element.cloneNode().outerHTML.slice(0, 100);
    if (container) problems.push(`${name(control)} is outside ${name(container)}`);
    else if (control.matches("button") && control.scrollWidth > control.clientWidth + 1)
      problems.push(`${name(control)} is narrower than its label`);
  }
  for (const details of closed) details.open = false;
  return problems.slice(0, 3);
}"""
"""Finds controls that extend beyond a card, cell, form, scrolling area or the window."""
AXE_SCRIPT = """async (options) => {
  const {violations} = await axe.run(document, {resultTypes: ["violations"], ...options});
  return violations.map(({id, nodes}) => [id, nodes.slice(0, 3).map((node) => node.html.slice(0, 160))]);
}"""
TEXT_STYLES_SCRIPT = """() => {
  const path = (node) => node ? `${path(node.parentElement)} ${node.tagName}.${node.classList}` : "";
  const hasText = (node) => node.nodeType === Node.TEXT_NODE && node.data.trim();
  const elements = [...document.querySelectorAll("body *")].filter((el) => [...el.childNodes].some(hasText));
  return [...new Set(elements.map(path))].join("\\n");
}"""
"""Lists the tags and classes on the path to each text, which determine its colors and font."""
MARKS = [
    pytest.mark.browser,
    pytest.mark.slow,
    pytest.mark.skipif(
        not CHROMIUM.exists() and os.environ.get("MEDMOST_REQUIRE_SERVICES") != "1",
        reason="requires Chromium: run `make system`",
    ),
]


@dataclass
class MonitoredBrowser:
    """A browser and the errors recorded in it."""

    browser: Browser
    errors: list[str] = field(default_factory=list)

    async def page(self, **context: Any) -> Page:
        """Open a window with its own cookies."""
        page = await (await self.browser.new_context(**context)).new_page()
        page.set_default_timeout(20_000)
        page.on(
            "console",
            lambda message: self._record(message.text) if message.type in ("error", "warning") else None,
        )
        page.on("pageerror", lambda error: self._record(str(error)))
        page.on("requestfailed", self._on_request_failed)
        page.on(
            "response",
            lambda response: (
                self._record(f"{response.status} {response.url}") if response.status > 399 else None
            ),
        )
        page.on("request", lambda request: self._check_host(request.url))
        return page

    async def close_windows(self) -> None:
        """Close all windows. An open page keeps polling and repainting, which slows down later tests."""
        count = len(self.errors)
        for context in self.browser.contexts:
            await context.close()
        del self.errors[count:]  # requests that were interrupted by closing

    def _record(self, text: str) -> None:
        self.errors.append(text)

    def _on_request_failed(self, request: Request) -> None:
        """Record a failed request, unless the browser aborted it because the user left the page."""
        if request.failure != "net::ERR_ABORTED":
            self._record(f"failed: {request.method} {request.url} {request.failure}")

    def _check_host(self, url: str) -> None:
        if urlsplit(url).hostname not in ("127.0.0.1", "localhost", None):
            self._record(f"left the machine: {url}")


@asynccontextmanager
async def chromium() -> AsyncIterator[MonitoredBrowser]:
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield MonitoredBrowser(browser)
        await browser.close()


async def axe_violations(page: Page, *rules: str, contrast: bool = True) -> list[tuple[str, list[str]]]:
    """Return the axe-core violations (WCAG 2.2 and best practices), each as a rule ID and its elements.

    If `rules` are given, only those rules are checked. If `contrast` is false, color contrast is not checked.
    """
    if not await page.evaluate("'axe' in window"):
        await page.evaluate(AXE.read_text(encoding="utf-8"))
    options = {"runOnly": rules} if rules else {"rules": {"color-contrast": {"enabled": contrast}}}
    return [(rule, elements) for rule, elements in await page.evaluate(AXE_SCRIPT, options)]


async def accessibility_problems(page: Page, *, contrast: bool = True) -> list[tuple[object, ...]]:
    """Return the page's accessibility problems at desktop and phone widths, in light and dark mode.

    Dark mode affects only colors, so all other rules are checked in light mode only.
    """
    problems: list[tuple[object, ...]] = []
    await page.emulate_media(color_scheme="light")
    for width, schemes in ((390, ("light", "dark")), (1280, ("dark", "light"))):  # the fewest repaints
        await page.set_viewport_size({"width": width, "height": 900})
        problems += [] if await has_no_overflow(page) else [(width, "wider than the window")]
        problems += [(width, problem) for problem in await misplaced_controls(page)]
        for scheme in schemes if contrast else ("light",):
            await page.emulate_media(color_scheme=scheme)
            rules = ("color-contrast",) if scheme == "dark" else ()
            violations = await axe_violations(page, *rules, contrast=contrast)
            problems += [(width, scheme, *violation) for violation in violations]
    return problems


async def english_accessibility_problems(page: Page) -> list[tuple[object, ...]]:
    """Return the accessibility problems of the English version of a page that `accessibility_problems`
    checked.

    The page is reloaded in the same window, which avoids loading axe-core again. Color contrast is checked
    again only if the English version has text in a style that the Russian version does not use.
    """
    checked_styles = set((await page.evaluate(TEXT_STYLES_SCRIPT)).splitlines())
    await page.context.add_cookies([{"name": "lang", "value": "en", "url": urljoin(page.url, "/")}])
    lang = await page.evaluate(RELOAD_SCRIPT)
    problems: list[tuple[object, ...]] = [] if lang == "en" else [("in place of English", lang)]
    new_styles = set((await page.evaluate(TEXT_STYLES_SCRIPT)).splitlines()) - checked_styles
    return problems + await accessibility_problems(page, contrast=bool(new_styles))


async def has_no_overflow(page: Page) -> bool:
    """Return whether the page needs no horizontal scrolling after its fonts and layout are ready."""
    await page.evaluate("document.fonts.ready.then(() => new Promise(requestAnimationFrame))")
    return bool(await page.evaluate("document.documentElement.scrollWidth <= window.innerWidth"))


async def misplaced_controls(page: Page) -> list[str]:
    """Return the first few controls that lie outside one of their containers, with all sections expanded."""
    return list(await page.evaluate(MISPLACED_CONTROLS_SCRIPT))


async def save_screenshot(page: Page, name: str) -> None:
    """Save a screenshot for the documentation if MEDMOST_PICTURES names a directory (`make pictures`)."""
    directory = os.environ.get("MEDMOST_PICTURES")
    if directory:
        await page.screenshot(path=Path(directory) / f"{name}.png")
