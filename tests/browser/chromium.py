"""Chromium with monitoring for console errors, failed requests and requests to external hosts."""

import json
import os
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal
from urllib.parse import urljoin, urlsplit

import pytest
from playwright.async_api import Browser, Page, Request, ViewportSize
from yarl import URL

HEADLESS_SHELL = Path("/usr/lib/chromium/chromium-headless-shell")
"""Chromium without its user interface, which needs about a third of the CPU time."""
CHROMIUM = HEADLESS_SHELL if HEADLESS_SHELL.exists() else Path("/usr/bin/chromium")
AXE = Path(__file__).parent / "axe" / "axe.min.js"
TIMEOUT_MS = 60_000  # allows for a busy machine
DISABLED_FEATURES = (
    # This list replaces Playwright's, so it repeats the entries that affect navigation.
    "AvoidUnnecessaryBeforeUnloadCheckSync",
    "HttpsUpgrades",
    "PaintHolding",
    "ThirdPartyStoragePartitioning",
    # Reuse frames, and do not start a process in advance.
    "RenderDocument",
    "SpareRendererForSitePerProcess",
)
FLAGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-first-run",
    # The remaining flags save CPU time. They start fewer processes, and they disable the slowest optimizing
    # compiler, because no page runs long enough to benefit from it.
    "--in-process-gpu",
    "--renderer-process-limit=1",
    "--disable-site-isolation-trials",
    "--enable-features=NetworkServiceInProcess2,CDPScreenshotNewSurface",
    "--js-flags=--max-opt=2 --single-threaded-gc --min-semi-space-size=32 --no-flush-bytecode",
    f"--disable-features={','.join(DISABLED_FEATURES)}",
]
TRACKING_SCRIPT = """(() => {
  const stops = [], {setInterval, EventSource} = window;
  window.setInterval = (...args) => {
    const timer = setInterval(...args);
    stops.push(() => clearInterval(timer));
    return timer;
  };
  window.EventSource = class extends EventSource {
    constructor(...args) { super(...args); stops.push(() => this.close()); }
  };
  window.stopPreviousPage = () => stops.splice(0).forEach((stop) => stop());
})()"""
"""Tracks the timers and event streams that would otherwise outlive a page that `open_in_place` replaces."""
OPEN_IN_PLACE_SCRIPT = """async (url) => {
  const text = await (await fetch(url, {headers: {accept: "text/html"}})).text();
  window.stopPreviousPage?.();
  history.replaceState(null, "", url);
  const loaded = new Promise((resolve) => window.setTimeout(function poll() {
    document.readyState === "complete" ? resolve() : window.setTimeout(poll, 20);
  }, 0));
  document.open(); document.write(text); document.close();
  await loaded;
  return document.documentElement.lang;
}"""
"""Fetches a URL and renders the response, including its scripts, in the same window."""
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
  const {violations} = await axe.run(document, {reporter: "no-passes", selectors: false, ...options});
  return violations.map(({id, nodes}) => [id, nodes.slice(0, 3).map((node) => node.html.slice(0, 160))]);
}"""
CONTRAST_SCRIPT = r"""async () => {
  const verified = window.verifiedStyles, layers = [], texts = [];
  (function collect(element, parentPath) {
    const css = getComputedStyle(element);
    if (!element.checkVisibility() && css.display !== "contents") return;
    const box = element.getBoundingClientRect();
    if (css.overflow === "hidden" && box.width <= 1 && box.height <= 1) return;  // for screen readers only
    const path = `${parentPath} ${element.tagName}.${element.classList}`;
    const paint = [css.backgroundColor, css.backgroundImage, css.opacity, css.mixBlendMode].join();
    if (paint !== "rgba(0, 0, 0, 0),none,1,normal") layers.push({element, box, paint});
    const isField = element.matches("input:not([type=checkbox], [type=radio]), select, textarea");
    const textNodes = [...element.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE);
    const text = isField ? element.value : textNodes.map((node) => node.data).join("").trim();
    if (text || isField) texts.push({element, box, css, path, text});
    for (const child of element.children) collect(child, path);
  })(document.documentElement, "");
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const styled = texts.map(({element, box, css, path, text}) => {
    const backdrop = layers
      .map((layer) => [layer.element.contains(element), overlap(layer.box, box), layer.paint])
      .filter(([isAncestor, overlaps]) => isAncestor || overlaps);
    const size = parseFloat(css.fontSize) < 18 ? "small" : [css.fontSize, css.fontWeight];  // as in WCAG
    const style = [size, css.color, css.webkitTextFillColor, css.webkitTextStroke, css.textShadow, backdrop];
    const traits = [element.matches(":disabled"), element.type, /[\p{L}\d].*[\p{L}\d]/su.test(text)];
    return {element, style: style.join(), instance: [style, innerWidth, path, traits].join()};
  });
  const instances = new TextEncoder().encode([...new Set(styled.map(({instance}) => instance))].sort());
  const digest = new Uint32Array(await crypto.subtle.digest("SHA-256", instances)).join();
  const unverified = styled.filter(({style, instance}) => !verified.has(style) && !verified.has(instance));
  if (!unverified.length) return [[], [], digest];
  const options = {runOnly: ["color-contrast"], elementRef: true, selectors: false};
  const {passes, violations} = await axe.run(unverified.map(({element}) => element), options);
  if (violations.length)
    return [violations[0].nodes.slice(0, 3).map((node) => node.html.slice(0, 160)), [], digest];
  // Text that axe-core skips, such as a disabled button, does not prove that its style is readable elsewhere.
  const passed = new Set(passes[0]?.nodes.map((node) => node.element));
  const added = new Set(unverified.map((text) => passed.has(text.element) ? text.style : text.instance));
  added.forEach((style) => verified.add(style));
  return [[], [...added], digest];
}"""
"""Checks the contrast of all text whose size, color and background axe-core has not yet passed.

It returns the elements with low contrast, the styles that are now verified, and a digest of the
window's width and of the style and ancestors of every text.
"""
MARKS = [
    pytest.mark.asyncio(loop_scope="session"),  # the shared browser belongs to this loop
    pytest.mark.browser,
    pytest.mark.slow,
    pytest.mark.skipif(
        not CHROMIUM.exists() and os.environ.get("MEDMOST_REQUIRE_SERVICES") != "1",
        reason="requires Chromium: run `make system`",
    ),
]
_verified_styles: set[str] = set()
"""The text styles whose contrast is sufficient. See `CONTRAST_SCRIPT`."""
_verified_in_dark_mode: set[str] = set()
"""The light-mode digests of the pages whose contrast is sufficient in dark mode."""


@dataclass
class MonitoredBrowser:
    """A browser and the errors recorded in it.

    Windows are reused, because a new one has to start a process and fill its caches. A test that modifies a
    window registers a callback in `cleanup` that reverts the modification or closes the window.
    """

    browser: Browser
    errors: list[str] = field(default_factory=list)
    cleanup: AsyncExitStack = field(default_factory=AsyncExitStack)
    _in_use: list[Page] = field(default_factory=list)
    _idle: list[Page] = field(default_factory=list)

    async def page(
        self, viewport: ViewportSize | None = None, color_scheme: Literal["light", "dark"] = "light"
    ) -> Page:
        """Return a blank window with its own cookies."""
        page = self._idle.pop() if self._idle else await self._new_page()
        self._in_use.append(page)
        await page.set_viewport_size(viewport or {"width": 1280, "height": 720})
        await page.emulate_media(media="null", color_scheme=color_scheme)
        return page

    async def add_script(self, page: Page, script: str) -> None:
        """Run a script at the start of every page that the window loads during this test."""
        await self.cleanup.enter_async_context(await page.add_init_script(script))

    async def _new_page(self) -> Page:
        page = await (await self.browser.new_context()).new_page()
        page.set_default_timeout(TIMEOUT_MS)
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

    async def aclose(self) -> None:
        """Empty all windows. An open page keeps polling and repainting, which slows down later tests."""
        count = len(self.errors)
        await self.cleanup.aclose()
        while self._in_use:
            page = self._in_use.pop()
            if page.is_closed():
                await page.context.close()
            else:
                await page.goto("about:blank")
                await page.context.clear_cookies()
                await page.mouse.move(0, 0)
                self._idle.append(page)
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


async def _load_axe(page: Page) -> None:
    if not await page.evaluate("'axe' in window"):
        await page.evaluate(AXE.read_text(encoding="utf-8"))
        styles = json.dumps(list(_verified_styles))
        await page.evaluate("(styles) => { window.verifiedStyles = new Set(JSON.parse(styles)); }", styles)


async def axe_violations(page: Page) -> list[tuple[str, list[str]]]:
    """Return the axe-core violations (WCAG 2.2 and best practices), each as a rule ID and its elements."""
    await _load_axe(page)
    return [(rule, elements) for rule, elements in await page.evaluate(AXE_SCRIPT, {})]


async def _check_contrast(page: Page) -> tuple[list[tuple[str, list[str]]], str]:
    """Return the contrast violations and the digest of the page's text styles."""
    elements, styles, digest = await page.evaluate(CONTRAST_SCRIPT)
    _verified_styles.update(styles)
    return [("color-contrast", elements)] if elements else [], digest


async def accessibility_problems(page: Page) -> list[tuple[object, ...]]:
    """Return the page's accessibility problems at desktop and phone widths, in light and dark mode.

    Dark mode affects only colors, so all other rules are checked in light mode only. It is not checked again
    for a page with the same elements and styles, such as most translations.
    """
    problems = list[tuple[object, ...]]()
    digests = dict[int, str]()
    await _load_axe(page)
    await page.emulate_media(color_scheme="light")
    for width in (390, 1280) if (page.viewport_size or {}).get("width") == 390 else (1280, 390):
        await _resize(page, width)
        problems += [] if await has_no_overflow(page) else [(width, "wider than the window")]
        problems += [(width, problem) for problem in await misplaced_controls(page)]
        violations, digests[width] = await _check_contrast(page)
        violations += await page.evaluate(AXE_SCRIPT, {"rules": {"color-contrast": {"enabled": False}}})
        problems += [(width, "light", *violation) for violation in violations]
    if widths := [width for width in reversed(digests) if digests[width] not in _verified_in_dark_mode]:
        await page.emulate_media(color_scheme="dark")
        for width in widths:
            await _resize(page, width)
            violations, _ = await _check_contrast(page)
            problems += [(width, "dark", *violation) for violation in violations]
            if not violations:
                _verified_in_dark_mode.add(digests[width])
        await page.emulate_media(color_scheme="light")
    return problems


async def _resize(page: Page, width: int) -> None:
    size: ViewportSize = {"width": width, "height": 900}
    if page.viewport_size != size:
        await page.set_viewport_size(size)


async def open_in_place(page: Page, url: str, lang: str) -> str:
    """Replace the page with another from the same site, and return the language in which it is displayed.

    Unlike a navigation, this preserves axe-core, which runs much faster once its code has been optimized.
    """
    await page.context.add_cookies([{"name": "lang", "value": lang, "url": urljoin(url, "/")}])
    return str(await page.evaluate(OPEN_IN_PLACE_SCRIPT, url))


async def english_accessibility_problems(page: Page) -> list[tuple[object, ...]]:
    """Return the accessibility problems of the English version of the current page."""
    lang = await open_in_place(page, page.url, "en")
    problems: list[tuple[object, ...]] = [] if lang == "en" else [("in place of English", lang)]
    return problems + await accessibility_problems(page)


async def has_no_overflow(page: Page) -> bool:
    """Return whether the page needs no horizontal scrolling after its fonts and layout are ready."""
    script = """document.fonts.ready.then(() => new Promise(requestAnimationFrame))
      .then(() => document.documentElement.scrollWidth <= window.innerWidth)"""
    return bool(await page.evaluate(script))


async def misplaced_controls(page: Page) -> list[str]:
    """Return the first few controls that lie outside one of their containers, with all sections expanded."""
    return list(await page.evaluate(MISPLACED_CONTROLS_SCRIPT))


async def save_screenshot(page: Page, name: str) -> None:
    """Save a screenshot for the documentation if MEDMOST_PICTURES names a directory (`make pictures`)."""
    directory = os.environ.get("MEDMOST_PICTURES")
    if directory:
        await page.screenshot(path=Path(directory) / f"{name}.png")


async def save_translated_screenshots(
    page: Page, name: str, *, scroll_to: str | None = None, height: int = 0
) -> None:
    """Save a screenshot in each language, using a second tab so that the test's page retains its state."""
    if not os.environ.get("MEDMOST_PICTURES"):
        return
    async with await page.context.new_page() as tab:
        if size := page.viewport_size:
            await tab.set_viewport_size({"width": size["width"], "height": height or size["height"]})
        for lang in ("en", "ru"):  # the session retains the last language, and the tests expect Russian
            await tab.goto(str(URL(page.url).update_query(lang=lang)), timeout=TIMEOUT_MS)
            assert await tab.locator("html").get_attribute("lang") == lang
            for chart in await tab.locator("[data-chart]").all():
                await chart.locator("canvas").wait_for()
            if scroll_to:
                await tab.locator(scroll_to).evaluate("element => element.scrollIntoView({block: 'end'})")
            await save_screenshot(tab, f"{name}.{lang}")


async def follow_link(page: Page, path: str) -> None:
    """Open a path as a link does. `page.goto` types the address, which ends a citizen's session."""
    async with page.expect_navigation():
        await page.evaluate("path => location.assign(path)", path)
