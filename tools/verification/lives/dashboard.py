"""A fake of every Ray cluster's dashboard, which KubeRay reaches as its HTTP proxy."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from tools.verification.lives.clock import real_s


@contextmanager
def running_dashboard(finished: set[str]) -> Iterator[str]:
    """Yield its URL. Every job runs, until its namespace is among the `finished`."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            namespace = self.headers["Host"].split(".")[1]
            job: dict[str, object] = {"status": "RUNNING"}
            if namespace in finished:
                job = {"status": "SUCCEEDED", "end_time": int(real_s() * 1000)}
            self.send_response(HTTPStatus.OK)
            self.end_headers()
            self.wfile.write(json.dumps(job).encode())

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
