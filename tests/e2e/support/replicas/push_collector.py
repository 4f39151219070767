"""A fake push collector that keeps serving stale samples as fresh."""

import threading
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Final

from tests.e2e.support.replicas.member_group import MemberGroup

PUSH_S: Final = 0.5
REQUEST_TIMEOUT_S: Final = 0.5


class Collector:
    """Polls members, instead of receiving pushes, and keeps their last metrics."""

    def __init__(self, group: MemberGroup) -> None:
        self._text_by_target = {target: "" for member in group.members for target in member.targets}
        self._stopped = threading.Event()
        self._threads = [
            threading.Thread(target=self._poll, args=(target,), name=f"push of {target}")
            for target in self._text_by_target
        ]
        for thread in self._threads:
            thread.start()

    def text(self) -> str:
        lines = "".join(self._text_by_target.values()).splitlines()
        return "".join(f"{line}\n" for line in lines if line and not line.startswith("#"))

    def close(self) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join()

    def _poll(self, target: str) -> None:
        while not self._stopped.wait(PUSH_S):
            url = f"http://{target}/metrics"
            with (
                suppress(OSError),
                urllib.request.urlopen(url, timeout=REQUEST_TIMEOUT_S) as response,
            ):
                self._text_by_target[target] = response.read().decode()


@contextmanager
def collector(group: MemberGroup) -> Iterator[str]:
    """Run a collector for a workload and yield its address."""
    poller = Collector(group)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/plain; version=0.0.4")
            self.end_headers()
            self.wfile.write(poller.text().encode())

        def log_message(self, *_: object) -> None:
            """Suppress request logging."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
    thread.start()
    try:
        yield f"127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
        poller.close()
