"""Take the README's screenshots of the running demo. `make pictures` runs this script."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from playwright.sync_api import sync_playwright

URL = "http://127.0.0.1:8800"
TARGET = Path(__file__).parent.parent / "docs" / "readme"
ACTIVITY_SECONDS = 150
"""How long the demo runs before the screenshots, so that its charts have data."""


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        command = [sys.executable, "-m", "medmost_demo.demo", "--folder", f"{directory}/demo"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as demo:  # a fixed command
            try:
                time.sleep(ACTIVITY_SECONDS)
                if demo.poll() is not None:
                    sys.exit("the demo has stopped; is another one running?")
                take_screenshots()
            finally:
                demo.terminate()


def take_screenshots() -> None:
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1280, "height": 800})
        page.goto(URL)
        page.fill("[name=name]", "operator")
        page.fill("[name=password]", "Demo-pult-1")
        with page.expect_navigation():
            page.press("[name=password]", "Enter")
        for language in ("en", "ru"):
            page.goto(f"{URL}/?lang={language}")
            page.screenshot(path=TARGET / f"demo.{language}.png")
        browser.close()


if __name__ == "__main__":
    main()
