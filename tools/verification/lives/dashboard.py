"""A fake of every Ray cluster's dashboard, which KubeRay reaches as its HTTP proxy."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from tools.verification.lives.clock import real_s

SERVE_PATH = "/api/serve/applications/"


@contextmanager
def running_dashboard(finished: set[str]) -> Iterator[str]:
    """Yield its URL. Every application runs, and every job until its namespace is `finished`."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if SERVE_PATH in self.path:
                self._respond({"applications": {"chat": {"status": "RUNNING"}}})
                return
            namespace = self.headers["Host"].split(".")[1]
            job: dict[str, object] = {"status": "RUNNING"}
            if namespace in finished:
                job = {"status": "SUCCEEDED", "end_time": int(real_s() * 1000)}
            self._respond(job)

        def do_PUT(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self._respond({})

        def _respond(self, body: object) -> None:
            self.send_response(HTTPStatus.OK)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
