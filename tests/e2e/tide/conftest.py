"""Chromium."""

from tests.e2e.support.browser import browser, errors, page

__all__ = ["browser", "errors", "page"]
