"""The application of full-stack pods: serves checks and load metrics, and receives events.

Only a workload's first application exports the load, so that it is counted once during scaling.
"""

import json
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final

PORT: Final = 8080

MetricsText = Callable[[str], str]


class PodApplication:
    """With `lets_go` it drains immediately; otherwise the test controls `holds`."""

    def __init__(self, name: str, address: str, metrics: MetricsText) -> None:
        self.name = name
        self.holds = True
        self.is_loaded = True
        self.lets_go = True
        self.news: list[dict[str, Any]] = []
        self._metrics = metrics
        self._server = _Server(self, address)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.05,))
        self._thread.start()

    def page(self, path: str) -> str:
        """Return the response body for a path."""
        match path:
            case "/ready":
                return str(self.is_loaded).lower()
            case "/stateful":
                return str(self.holds).lower()
            case _:
                return self._metrics(self.name)

    def hear(self, news: dict[str, Any]) -> None:
        """Record an event, and drain on leaving the Target."""
        self.news.append(news)
        if news["kind"] == "target_changed" and (news["isTarget"] or self.lets_go):
            self.holds = news["isTarget"]

    def told(self, kind: str) -> list[dict[str, Any]]:
        """Return the received events of one kind."""
        return [each for each in self.news if each["kind"] == kind]

    def close(self) -> None:
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


class _Server(ThreadingHTTPServer):
    daemon_threads = True

    def __init__(self, application: PodApplication, address: str) -> None:
        super().__init__((address, PORT), _Handler)
        self.application = application


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self._answer(self._application.page(self.path).encode())

    def do_POST(self) -> None:
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self._application.hear(json.loads(data))
        self._answer(b"")

    def _answer(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    @property
    def _application(self) -> PodApplication:
        assert isinstance(self.server, _Server)
        return self.server.application

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        """Suppress request logging."""
