"""Fixtures for a page in Chromium."""

import shutil
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect, sync_playwright

TIMEOUT_S = 60


# Not session-scoped: Playwright occupies the thread's event loop, which other tests need.
@pytest.fixture(scope="module")
def browser():
    chromium = shutil.which("chromium")
    if chromium is None:
        pytest.skip("chromium is not installed")
    expect.set_options(timeout=TIMEOUT_S * 1000)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium)


@pytest.fixture
def errors():
    """Console errors, uncaught exceptions and requests to other hosts; any fails the test."""
    messages = []
    yield messages
    assert messages == []


@pytest.fixture
def page(browser, errors):
    with open_page(browser, errors) as page:
        yield page


@contextmanager
def open_page(browser, errors):
    local = ("http://127.0.0.1:", "data:", "file:")
    with browser.new_page(viewport={"width": 1440, "height": 900}) as page:
        page.set_default_timeout(TIMEOUT_S * 1000)
        page.on("console", lambda message: message.type == "error" and errors.append(message.text))
        page.on("pageerror", lambda error: errors.append(error.stack))
        page.on(
            "request", lambda request: request.url.startswith(local) or errors.append(request.url)
        )
        yield page
