"""A fake Prometheus query API over in-memory samples.

Supports single-name selectors with presence and equality matchers, `timestamp`, `label_replace` and
`or`. tests/contract/test_prometheus.py compares it with a real Prometheus.
"""

import json
import re
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, ClassVar, Final
from urllib.parse import parse_qs

import msgspec

LOOKBACK_S: Final = 300.0
_SELECTOR: Final = re.compile(r"(?P<name>[A-Za-z_:][\w:]*)\{(?P<matchers>[^}]*)\}")
_PART: Final = re.compile(
    r'label_replace\(timestamp\((?P<timed>[^)]*)\), "(?P<label>\w+)", "(?P<value>[^"]*)", "", ""\)'
)
_NAME: Final = "__name__"

Labels = Mapping[str, str]


class StoredSample(msgspec.Struct, frozen=True):
    labels: dict[str, str]
    value: str
    unix_s: float


class PromReply(msgspec.Struct, frozen=True, kw_only=True):
    status: int = 200
    body: bytes = b""


class FakePrometheus:
    """Records queries; `fails_with` overrides the response."""

    def __init__(self) -> None:
        self.samples: list[StoredSample] = []
        self.queries: list[str] = []
        self.headers: list[Labels] = []
        self.warnings: list[str] = []
        self.fails_with: PromReply | None = None
        self.url = ""

    def put(self, name: str, value: str | float, *, age_s: float = 0.0, **labels: str) -> None:
        """Add a sample."""
        taken_s = time.time_ns() / 1e9 - age_s
        self.samples.append(StoredSample({_NAME: name, **labels}, str(value), taken_s))

    def put_member(
        self,
        name: str,
        value: str | float,
        *,
        member: str,
        age_s: float = 0.0,
        target: str = "chat",
        namespace: str = "game",
    ) -> None:
        """Add a sample of a member of a workload."""
        labels = {"k8s_namespace_name": namespace, "hpa_target_name": target, "instance": member}
        self.put(name, value, age_s=age_s, **labels)

    def reply(self, form: Mapping[str, list[str]]) -> PromReply:
        query = form["query"][0]
        self.queries.append(query)
        if self.fails_with is not None:
            return self.fails_with
        now_s = float(form["time"][0]) if "time" in form else time.time_ns() / 1e9
        document = {
            "status": "success",
            "data": {"resultType": "vector", "result": self._result(query, now_s)},
            **({"warnings": self.warnings} if self.warnings else {}),
        }
        return PromReply(body=json.dumps(document).encode())

    def _result(self, query: str, now_s: float) -> list[dict[str, Any]]:
        series: dict[frozenset[tuple[str, str]], tuple[Labels, str]] = {}
        for part in query.split(" or "):
            for labels, text in self._part(part, now_s):
                key = frozenset(pair for pair in labels.items() if pair[0] != _NAME)
                series.setdefault(key, (labels, text))
        return [
            {"metric": dict(labels), "value": [round(now_s, 3), text]}
            for labels, text in series.values()
        ]

    def _part(self, part: str, now_s: float) -> Iterator[tuple[Labels, str]]:
        timed = _PART.fullmatch(part)
        for sample in self._selected(part if timed is None else timed["timed"], now_s):
            if timed is None:
                yield sample.labels, sample.value
            else:
                bare = {key: value for key, value in sample.labels.items() if key != _NAME}
                yield {**bare, timed["label"]: timed["value"]}, f"{sample.unix_s:.3f}"

    def _selected(self, text: str, now_s: float) -> Iterator[StoredSample]:
        selector = _SELECTOR.fullmatch(text)
        assert selector is not None, f"no such query is known here: {text}"
        required = re.findall(r'(\w+)!=""', selector["matchers"])
        equal = re.findall(r'(\w+)="([^"]*)"', selector["matchers"])
        newest: dict[frozenset[tuple[str, str]], StoredSample] = {}
        for sample in self.samples:
            is_match = (
                sample.labels[_NAME] == selector["name"] and sample.unix_s > now_s - LOOKBACK_S
            )
            has_all = all(sample.labels.get(key) for key in required)
            if is_match and has_all and all(sample.labels.get(k) == v for k, v in equal):
                newest[frozenset(sample.labels.items())] = sample
        yield from newest.values()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # or the body waits 40 ms for the ACK of the headers
    timeout: ClassVar[float | None] = 1.0

    def do_POST(self) -> None:
        api = self.server.api  # type: ignore[attr-defined]
        data = self.rfile.read(int(self.headers["Content-Length"]))
        api.headers.append(dict(self.headers))
        reply = api.reply(parse_qs(data.decode()))
        self.send_response(reply.status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(reply.body)))
        self.end_headers()
        self.wfile.write(reply.body)

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


@contextmanager
def prometheus(api: FakePrometheus | None = None, *, port: int = 0) -> Iterator[FakePrometheus]:
    """Serve the fake on loopback."""
    fake = api or FakePrometheus()
    server = ThreadingHTTPServer(("127.0.0.1", port), _Handler)
    server.api = fake  # type: ignore[attr-defined]
    fake.url = f"http://127.0.0.1:{server.server_port}"
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield fake
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
