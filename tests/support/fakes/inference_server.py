"""A server with vLLM's request gauges, whose responses stream until the test ends them.

The names and labels are those of `vllm/v1/metrics/loggers.py`. Like vLLM, it accepts no connection
until it has loaded, and exiting cuts off its streams. `prometheus_client` makes the page, in
multiprocess mode as with `--data-parallel-size` above 1, or for a single process.
"""

import os
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Final
from unittest import mock

from prometheus_client import CollectorRegistry, Gauge, Histogram, generate_latest, values
from prometheus_client.multiprocess import MultiProcessCollector

RUNNING: Final = "vllm:num_requests_running"
WAITING: Final = "vllm:num_requests_waiting"
CACHE: Final = "vllm:kv_cache_usage_perc"
STEP: Final = "vllm:iteration_tokens_total"
DONE: Final = b"data: [DONE]\n\n"
ENGINES: Final = 2
_VALUE_CLASS_LOCK: Final = threading.Lock()


class _OnlySetGauges(MultiProcessCollector):
    """Before version 0.27, which many servers predate, the library omits a gauge that was never set."""

    def __init__(self, registry: CollectorRegistry, folder: str, engines: set[str]) -> None:
        self._engines = engines
        super().__init__(registry, folder)

    def collect(self) -> Iterator:
        for metric in super().collect():
            if metric.type == "gauge":
                metric.samples = [s for s in metric.samples if s.labels["engine"] in self._engines]
            yield metric


class _Metrics:
    """The gauges of each engine. In multiprocess mode, each engine has an API process of its own."""

    def __init__(self, *, is_multiprocess: bool) -> None:
        self.registry = CollectorRegistry()
        self._lock = threading.Lock()
        self._counts = [dict.fromkeys((RUNNING, WAITING), 0) for _ in range(ENGINES)]
        self._cleanup = ExitStack()
        self._is_closed = False
        self._with_output: set[str] = set()
        if not is_multiprocess:
            with _VALUE_CLASS_LOCK:
                metrics = _declare(self.registry)
                self._engines = [_of_engine(metrics, engine) for engine in range(ENGINES)]
            return
        folder = self._cleanup.enter_context(tempfile.TemporaryDirectory())
        _OnlySetGauges(self.registry, folder, self._with_output)
        self._engines = []
        for process in range(ENGINES):
            value_class = values.MultiProcessValue(lambda process=process: process)
            self._cleanup.callback(value_class.close_all_files)
            # The library chooses its mode once, when it is imported.
            with (
                _VALUE_CLASS_LOCK,
                mock.patch.object(values, "ValueClass", value_class),
                mock.patch.dict(os.environ, PROMETHEUS_MULTIPROC_DIR=folder),
            ):
                metrics = _declare(None)
                self._engines.append([_of_engine(metrics, e) for e in range(ENGINES)][process])

    @contextmanager
    def tracking(self, engine: int, gauge: str) -> Iterator[None]:
        self._step(engine, gauge, 1)
        try:
            yield
        finally:
            self._step(engine, gauge, -1)

    def _step(self, engine: int, gauge: str, change: int) -> None:
        """Like vLLM, set an engine's gauges only when it has output."""
        counts, metrics = self._counts[engine], self._engines[engine]
        with self._lock:
            counts[gauge] += change
            if not self._is_closed:
                self._with_output.add(str(engine))
                for name, count in counts.items():
                    metrics[name].set(count)
                metrics[CACHE].set(0.01 * counts[RUNNING])
                metrics[STEP].observe(1)

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            self._cleanup.close()


def _declare(registry: CollectorRegistry | None) -> dict:
    labels = ["model_name", "engine"]
    gauges = {
        name: Gauge(name, "Scheduler.", labels, registry=registry, multiprocess_mode="mostrecent")
        for name in (RUNNING, WAITING, CACHE)
    }
    return {**gauges, STEP: Histogram(STEP, "Tokens per step.", labels, registry=registry)}


def _of_engine(metrics: dict, engine: int) -> dict:
    return {name: metric.labels("Qwen/Qwen3-0.6B", str(engine)) for name, metric in metrics.items()}


class InferenceServer:
    """Runs `slots` requests at a time, spread over two data-parallel engines, and queues the rest."""

    def __init__(
        self, host: str, port: int, *, slots: int = 8, is_multiprocess: bool = False
    ) -> None:
        self.address = (host, port)
        self.is_closed = False
        self._slots = threading.Semaphore(slots)
        self._metrics = _Metrics(is_multiprocess=is_multiprocess)
        self._server: ThreadingHTTPServer | None = None
        self._requests = 0

    def load(self) -> None:
        """Finish loading the model, and start listening."""
        outer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200 if self.path in {"/metrics", "/health"} else 404)
                self.end_headers()
                self.wfile.write(generate_latest(outer._metrics.registry))

            def do_POST(self):
                with suppress(OSError):
                    outer._generate(self)

            def log_message(self, *_):
                pass

        self._server = ThreadingHTTPServer(self.address, Handler)
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def _generate(self, handler: BaseHTTPRequestHandler) -> None:
        self._requests += 1
        engine = self._requests % ENGINES
        with self._metrics.tracking(engine, WAITING):
            handler.send_response(200)
            handler.end_headers()
            self._slots.acquire()
        try:
            with self._metrics.tracking(engine, RUNNING):
                handler.rfile.read(1)  # The client sends the body when the response is to end.
                if not self.is_closed:
                    handler.wfile.write(DONE)
        finally:
            self._slots.release()

    def close(self) -> None:
        self.is_closed = True
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()
        self._metrics.close()


class Stream:
    """A request that the server has accepted."""

    def __init__(self, address: tuple[str, int]) -> None:
        connection = HTTPConnection(*address, timeout=60)
        connection.request("POST", "/v1/completions", headers={"Content-Length": "1"})
        self._socket = connection.sock.dup()
        self._response = connection.getresponse()

    def finish(self) -> bool:
        """Let the response end, and return whether it was complete."""
        with self._socket, self._response:
            self._socket.sendall(b".")
            return self._response.read() == DONE
