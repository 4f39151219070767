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
    """With `auto_drain` it drains immediately; otherwise the test controls `holds_state`."""

    def __init__(self, name: str, address: str, metrics: MetricsText) -> None:
        self.name = name
        self.holds_state = True
        self.is_loaded = True
        self.auto_drain = True
        self.events: list[dict[str, Any]] = []
        self._metrics = metrics
        self._server = _Server(self, address)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.05,))
        self._thread.start()

    def response_body(self, path: str) -> str:
        """Return the response body for a path."""
        match path:
            case "/ready":
                return str(self.is_loaded).lower()
            case "/stateful":
                return str(self.holds_state).lower()
            case _:
                return self._metrics(self.name)

    def on_event(self, event: dict[str, Any]) -> None:
        """Record an event, and drain on leaving the Target."""
        self.events.append(event)
        if event["kind"] == "target_changed" and (event["isTarget"] or self.auto_drain):
            self.holds_state = event["isTarget"]

    def events_of(self, kind: str) -> list[dict[str, Any]]:
        """Return the received events of one kind."""
        return [event for event in self.events if event["kind"] == kind]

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
        self._respond(self._application.response_body(self.path).encode())

    def do_POST(self) -> None:
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self._application.on_event(json.loads(data))
        self._respond(b"")

    def _respond(self, body: bytes) -> None:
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
