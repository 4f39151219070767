"""A threaded HTTP server with scripted responses, used as a fake extender or webhook."""

import json
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, ClassVar

import msgspec

Body = Mapping[str, Any]


class ScriptedReply(msgspec.Struct, frozen=True, kw_only=True):
    """A raw response, which may be truncated, trickle or never arrive."""

    status: int = 200
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()
    is_truncated: bool = False
    hangs: bool = False
    trickles: bool = False


Responder = Callable[[str, Body], ScriptedReply | Body | list[Any]]
"""Maps a path and request to a raw response or a JSON document."""


class ScriptedServer:
    """Records (path, request) pairs and raw bodies."""

    def __init__(self, responder: Responder, *, tls: ssl.SSLContext | None = None) -> None:
        self.requests: list[tuple[str, Body]] = []
        self.bodies: list[tuple[str, bytes]] = []
        self.headers: list[Mapping[str, str]] = []
        self.connections = 0
        self.closed = threading.Event()
        self._responder = responder
        self._server = _Server(self)
        if tls is not None:
            self._server.socket = tls.wrap_socket(
                self._server.socket, server_side=True, do_handshake_on_connect=False
            )
        scheme = "http" if tls is None else "https"
        self.port = self._server.server_port
        self.url = f"{scheme}://127.0.0.1:{self.port}"
        self.url_by_name = f"{scheme}://localhost:{self.port}"
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def reply(self, path: str, data: bytes) -> ScriptedReply:
        request = json.loads(data or b"{}")
        self.bodies.append((path, data))
        self.requests.append((path, request))
        response = self._responder(path, request)
        return (
            response
            if isinstance(response, ScriptedReply)
            else ScriptedReply(body=json.dumps(response).encode())
        )

    def _serve(self) -> None:
        self._server.serve_forever(poll_interval=0.01)

    def close(self) -> None:
        """Release hanging requests and stop."""
        self.closed.set()
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


@contextmanager
def scripted_server(
    responder: Responder, *, tls: ssl.SSLContext | None = None
) -> Iterator[ScriptedServer]:
    server = ScriptedServer(responder, tls=tls)
    try:
        yield server
    finally:
        server.close()


class _Server(ThreadingHTTPServer):
    daemon_threads = False

    def __init__(self, extender: ScriptedServer) -> None:
        self.extender = extender
        super().__init__(("127.0.0.1", 0), _Handler)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore client disconnects, which tests cause on purpose."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # or the body waits 40 ms for the ACK of the headers
    # Keep-alive connections must not block shutdown.
    timeout: ClassVar[float | None] = 1.0

    def setup(self) -> None:
        super().setup()
        self._extender.connections += 1

    @property
    def _extender(self) -> ScriptedServer:
        assert isinstance(self.server, _Server)
        return self.server.extender

    def do_GET(self) -> None:
        self.do_POST()

    def do_POST(self) -> None:
        extender = self._extender
        data = self.rfile.read(int(self.headers.get("Content-Length", "0")))
        extender.headers.append(dict(self.headers))
        reply = extender.reply(self.path, data)
        if reply.hangs:
            extender.closed.wait()
            self.close_connection = True
            return
        self.send_response(reply.status)
        for name, value in reply.headers:
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(reply.body) + reply.is_truncated))
        self.end_headers()
        if reply.trickles:
            self._trickle(reply.body)
        else:
            self.wfile.write(reply.body)
        self.close_connection = reply.is_truncated

    def _trickle(self, body: bytes) -> None:
        """Send one byte at a time until the client times out."""
        for byte in body:
            self.wfile.write(bytes([byte]))
            self.wfile.flush()
            if self._extender.closed.wait(0.02):
                return

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""
