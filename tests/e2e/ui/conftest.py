"""Chromium, and `springtide ui` as a subprocess."""

from functools import partial

import pytest

from tests.e2e.support.browser import browser, errors, page
from tests.e2e.support.page_server import serve_page
from tests.support.harness.processes import Processes

__all__ = ["browser", "errors", "page"]


@pytest.fixture(scope="module")
def processes(tmp_path_factory):
    with Processes(tmp_path_factory.mktemp("ui")) as processes:
        yield processes


@pytest.fixture(scope="module")
def serve(processes):
    """Return a function that starts a named server, unless it runs, and returns its URL."""
    return partial(serve_page, processes)
