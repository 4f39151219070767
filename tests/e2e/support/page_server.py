"""`springtide ui` as a subprocess."""

import re
import sys

from tests.support.harness.processes import Processes

START_S = 60


def serve_page(processes: Processes, name: str, *arguments: object) -> str:
    """Start a named server, unless it runs, and return its URL."""
    if name not in processes:
        processes.start(name, [sys.executable, "-m", "springtide", "ui", *map(str, arguments)])
    return page_url(processes, name)


def page_url(processes: Processes, name: str) -> str:
    """Wait until a started server has printed its URL, and return the URL."""

    def url() -> re.Match[str] | None:
        return re.search(r"http://\S+token=\S+", processes.log(name).read_text())

    processes.wait_until(url, "the URL", name=name, timeout_s=START_S)
    return url()[0]
