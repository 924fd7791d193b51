"""Drives the Chromium on the PATH with Playwright. Running this module installs Chromium."""

import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from harness.foreign import install_packages
from playwright.sync_api import Browser, ConsoleMessage, Locator, Page, expect, sync_playwright

PATIENCE_MS = 60_000
PATIENT = {"broker.session.timeout.ms": 60_000, "replica.lag.time.max.ms": 60_000}
"""Long timeouts for brokers, so that a slow machine does not look like a failure."""
DESKTOP = {"viewport": {"width": 1360, "height": 860}}
PHONE = {"viewport": {"width": 390, "height": 844}, "is_mobile": True, "has_touch": True}


def executable() -> str | None:
    return shutil.which("chromium") or shutil.which("chromium-browser")


@contextmanager
def chromium() -> Iterator[Browser]:
    """Launch Chromium. Raises RuntimeError if it is not installed."""
    if (path := executable()) is None:
        raise RuntimeError("chromium is not installed (Debian: apt-get install chromium)")
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright:
        # Playwright's own flags switch off background networking, updates and sync.
        yield playwright.chromium.launch(
            executable_path=path, args=["--disable-gpu", "--disable-quic"]
        )


def in_other_thread[T](call: Callable[[], T]) -> T:
    """Run `call` in another thread, because blocking clients fail on Playwright's event loop."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(call).result()


def click(scope: Page | Locator, name: str) -> None:
    scope.get_by_role("button", name=name, exact=True).click()


def expect_picture_on_first_screen(page: Page) -> None:
    """Check that a scene's brokers and diagrams are visible in full, without any scrolling."""
    parts = page.locator(".tiles, .picture > .card:not(:has(.facts))")
    expect(parts.first).to_be_visible()
    for part in parts.all():
        expect(part).to_be_in_viewport(ratio=0.999, timeout=5000)
    for each in page.locator("html, .picture .scrolls").all():
        assert each.evaluate("each => each.scrollWidth - each.clientWidth") == 0
    for rule in page.locator("[data-known~=high-watermark] .rule").all():
        expect(rule).not_to_have_css("display", "none")


@contextmanager
def window(browser: Browser, **options: Any) -> Iterator[Page]:
    """Open a page in a new profile. A script error or a policy violation fails the test."""
    faults: list[str] = []

    def note(message: ConsoleMessage) -> None:
        if message.type == "error" and "Failed to load resource" not in message.text:
            faults.append(message.text)

    with browser.new_context(**(DESKTOP | options)) as context:
        context.set_default_timeout(PATIENCE_MS)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(str(error.stack)))
        page.on("console", note)
        try:
            yield page
        finally:
            assert not faults, faults


if __name__ == "__main__" and executable() is None:
    try:
        install_packages(["chromium"])
    except (RuntimeError, subprocess.CalledProcessError) as error:
        sys.exit(f"make browser needs Chromium: {error}")
