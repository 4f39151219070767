"""HTTP on the loopback address: ports, a client, and the base of the fake servers."""

import http.client
import http.server
import json
import random
import socket
import ssl
import threading
from contextlib import closing, contextmanager, suppress
from typing import NamedTuple

import msgspec

HOST = "127.0.0.1"
REQUEST_TIMEOUT_S = 20
# Above the ports of the other tests, and below those that the kernel may give out before a
# server has bound its own.
PORTS = iter(random.sample(range(29000, 32768), 3000))


class Response(NamedTuple):
    status: int
    text: str

    def json(self):
        return json.loads(self.text)


class Endpoint(msgspec.Struct, frozen=True, kw_only=True):
    """A port, and the credentials with which it is called."""

    port: int
    host: str = HOST
    tls: ssl.SSLContext | None = None
    token: str | None = None

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def url(self) -> str:
        scheme = "https" if self.tls else "http"
        return f"{scheme}://{self.address}"

    def get(self, path) -> Response:
        return self.request("GET", path)

    def post(self, path, body) -> Response:
        return self.request("POST", path, body)

    def request(self, method, path, body=None) -> Response:
        if self.tls:
            connection = http.client.HTTPSConnection(
                self.address, context=self.tls, timeout=REQUEST_TIMEOUT_S
            )
        else:
            connection = http.client.HTTPConnection(self.address, timeout=REQUEST_TIMEOUT_S)
        headers = {"Content-Type": "application/json"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        payload = json.dumps(body or {}) if method == "POST" else None
        with closing(connection):
            connection.request(method, path, payload, headers)
            response = connection.getresponse()
            return Response(response.status, response.read().decode())


def free_endpoint(*, tls=None, token=None) -> Endpoint:
    for port in PORTS:
        with suppress(OSError), socket.create_server((HOST, port)):
            return Endpoint(port=port, tls=tls, token=token)
    raise RuntimeError("No port is free.")


class Handler(http.server.BaseHTTPRequestHandler):
    """Passes every request to its server's `respond`."""

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.respond(self)

    do_POST = do_PATCH = do_PUT = do_DELETE = do_GET  # noqa: N815 (http.server's names)

    def reply(self, status, body=None):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        if body is not None:
            self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    # A controller opens all of its watches at once.
    request_queue_size = 128

    def __init__(self, respond):
        super().__init__((HOST, 0), Handler)
        self.respond = respond

    def handle_error(self, *_):
        """Stay quiet: clients are killed in the middle of their requests."""


@contextmanager
def serving(respond):
    """Call `respond(handler)` for each request, in a thread of its own; yield the URL."""
    with Server(respond) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{HOST}:{server.server_port}"
        finally:
            server.shutdown()
