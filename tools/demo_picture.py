"""Take the README's screenshots of the running demo. `make pictures` runs this script."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from playwright.sync_api import Page, sync_playwright
from tools.ports import free_port

TARGET = Path(__file__).parent.parent / "docs" / "readme"
SYNC_TIMEOUT_SECONDS = 120


def main() -> None:
    ports = [str(free_port()) for _ in range(3)]
    environment = os.environ | {"DEMO_PORTS": ",".join(ports), "PYTHONUNBUFFERED": "1"}
    with tempfile.TemporaryDirectory() as directory:
        command = [sys.executable, "-m", "medmost_demo.demo", "--life", "0", "--folder", f"{directory}/demo"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as demo:  # a fixed command
            try:
                if not any(b"Ctrl-C" in line for line in demo.stdout or ()):
                    sys.exit("the demo did not start")
                take_screenshots(f"http://127.0.0.1:{ports[0]}")
            finally:
                demo.terminate()


def take_screenshots(url: str) -> None:
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1280, "height": 800})
        page.goto(url)
        page.fill("[name=name]", "operator")
        page.fill("[name=password]", "Demo-pult-1")
        with page.expect_navigation():
            page.press("[name=password]", "Enter")
        pair = held_record(page, url)
        for language in ("en", "ru"):
            page.goto(f"{url}/patients/{pair}?lang={language}", wait_until="networkidle")
            page.screenshot(path=TARGET / f"demo.{language}.png")
        browser.close()


def held_record(page: Page, url: str) -> int:
    """Wait for the initial synchronization, and return a result that a clinic must correct."""
    deadline = time.monotonic() + SYNC_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        is_idle = not any(page.request.get(f"{url}/api/v1/status").json()["deliveries"].values())
        tasks = page.request.get(f"{url}/api/v1/tasks?kind=result").json()
        if is_idle and (task := next((task for task in tasks if task["parties"] == ["clinic"]), None)):
            records = page.request.get(f"{url}/api/v1/tasks/{task['id']}").json()["records"]
            return int(records[0]["pair"])
        time.sleep(1)
    sys.exit("the demo has no task for a clinic")


if __name__ == "__main__":
    main()
