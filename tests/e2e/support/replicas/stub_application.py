"""A stub application for the sidecar: serves checks and metrics, and records events."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final

import msgspec

HANG_S_MAX: Final = 20.0
LABELS: Final = (
    'service_name="{workload}",service_instance_id="{member}",hpa_target_kind="StatefulSet",'
    'hpa_target_name="{workload}",hpa_target_api_version="apps/v1"'
)
BROKEN: Final = "broken"
"""Instead of `true` or `false`: the check fails."""
HANGING: Final = "hanging"
"""Instead of `true` or `false`: the check times out."""


class ReceivedEvent(msgspec.Struct, frozen=True):
    at_s: float
    body: dict[str, Any]

    @property
    def kind(self) -> str:
        return str(self.body["kind"])


class StubApplication:
    """Tests can change its responses at any time."""

    def __init__(self, workload: str, member: str, *, rooms: int) -> None:
        self.ready = "true"
        self.stateful = "true"
        self.rooms = rooms
        self.metric = "rooms"
        self.is_scraped = True
        self.events: list[ReceivedEvent] = []
        self._labels = LABELS.format(workload=workload, member=member)
        self._stopped = threading.Event()
        self._server = _Server(("127.0.0.1", 0), _Handler)
        self._server.application = self
        self.address = f"127.0.0.1:{self._server.server_port}"
        self._thread = threading.Thread(
            target=self._server.serve_forever, kwargs={"poll_interval": 0.05}, name=member
        )
        self._thread.start()

    def events_of(self, kind: str) -> list[ReceivedEvent]:
        """Return the received events of one kind."""
        return [event for event in list(self.events) if event.kind == kind]

    def response_body(self, path: str) -> str | None:
        """Return the response body, or None for an error."""
        if path == "/metrics":
            return self.metrics_text() if self.is_scraped else None
        value = self.ready if path == "/ready" else self.stateful
        if value == HANGING:
            self._stopped.wait(HANG_S_MAX)
        return None if value == BROKEN else value

    def metrics_text(self) -> str:
        return f"{self.metric}{{{self._labels}}} {self.rooms}\n"

    def close(self) -> None:
        self._stopped.set()
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


class _Server(ThreadingHTTPServer):
    application: StubApplication
    daemon_threads = True

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore disconnects of killed members."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        text = self._application.response_body(self.path)
        body = (text or "").encode()
        self.send_response(500 if text is None else 200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self._application.events.append(ReceivedEvent(time.monotonic(), json.loads(body)))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""

    @property
    def _application(self) -> StubApplication:
        assert isinstance(self.server, _Server)
        return self.server.application


@contextmanager
def application(workload: str, member: str, *, rooms: int) -> Iterator[StubApplication]:
    stub = StubApplication(workload, member, rooms=rooms)
    try:
        yield stub
    finally:
        stub.close()
