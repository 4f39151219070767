"""A real etcd and Prometheus shared by test workloads, each with its own keys and labels."""

import base64
import json
import shutil
import urllib.request
from collections.abc import Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.replicas.store.etcd import api
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.support.fakes.tcp_proxy import TcpProxy, tcp_proxy
from tests.support.harness.etcd import MISSING, Etcd, EtcdOptions, program
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes

PROMETHEUS: Final = "prometheus"
REQUEST_TIMEOUT_S: Final = 5.0
SCRAPE_INTERVAL: Final = "1s"


class SharedBackends:
    def __init__(self, folder: Path, processes: Processes, background: BackgroundLoop) -> None:
        self.folder = folder
        self.processes = processes
        self.background = background
        self.prometheus_port = free_port()
        self._targets = folder / "targets"
        self._targets.mkdir()
        self._stack = AsyncExitStack()
        self.etcd: Etcd = background.run(self._start_etcd())

    async def _start_etcd(self) -> Etcd:
        etcd = Etcd(self.processes, self.folder, EtcdOptions())
        await etcd.start()
        return etcd

    def start_prometheus(self, path: str) -> None:
        """Start Prometheus and wait until it is ready."""
        jobs = [{"files": [f"{self._targets}/*.json"], "refresh_interval": "1s"}]
        scrape_config = {"job_name": "members", "file_sd_configs": jobs}
        timing = {"scrape_interval": SCRAPE_INTERVAL, "scrape_timeout": SCRAPE_INTERVAL}
        document = {"global": timing, "scrape_configs": [scrape_config]}
        file = self.folder / "prometheus.json"
        file.write_text(json.dumps(document), encoding="utf-8")
        self.processes.start(
            PROMETHEUS,
            [
                path,
                f"--config.file={file}",
                f"--storage.tsdb.path={self.folder / 'samples'}",
                f"--web.listen-address=127.0.0.1:{self.prometheus_port}",
            ],
        )
        eventually(self._is_prometheus_ready, bool, timeout_s=30)

    def scrape(self, name: str, targets: list[str], *, interval: str = SCRAPE_INTERVAL) -> None:
        """Set a workload's scrape targets."""
        timing = {"__scrape_interval__": interval, "__scrape_timeout__": SCRAPE_INTERVAL}
        body = json.dumps([{"targets": targets, "labels": timing}])
        partial = self._targets / f"{name}.part"
        partial.write_text(body, encoding="utf-8")
        partial.rename(self._targets / f"{name}.json")

    def remove_targets(self, name: str) -> None:
        """Remove a workload's scrape targets."""
        (self._targets / f"{name}.json").unlink()

    def query(self, text: str) -> list[float]:
        """Return the values of a query."""
        url = f"http://127.0.0.1:{self.prometheus_port}/api/v1/query?query={text}"
        with urllib.request.urlopen(url, timeout=REQUEST_TIMEOUT_S) as response:
            samples = json.load(response)["data"]["result"]
        return [float(sample["value"][1]) for sample in samples]

    def proxy(self, port: int) -> TcpProxy:
        """Return a proxy to a port; `close` stops it."""
        return self.background.run(self._stack.enter_async_context(tcp_proxy(port)))

    def put(self, key: str, text: str) -> None:
        self.background.run(self.etcd.transact(api.put(key, text)))

    def keys(self, prefix: str) -> list[str]:
        response = self.background.run(self.etcd.transact(api.get(prefix, is_prefix=True)))
        return sorted(entry.key.decode() for entry in response.ranges[0].kvs)

    def history(self, key: str) -> list[dict[str, Any]]:
        """Return a key's values since its creation or the last compaction, oldest first."""
        values: list[dict[str, Any]] = []
        revision = 0
        while (entry := self._get_at_revision(key, revision)) is not None:
            values.append(json.loads(base64.b64decode(entry["value"])))
            revision = int(entry["mod_revision"]) - 1
        return values[::-1]

    def close(self) -> None:
        """Close all proxies."""
        self.background.run(self._stack.aclose())
        self.background.run(self.etcd.admin.close())

    def _get_at_revision(self, key: str, revision: int) -> dict[str, Any] | None:
        body = {"key": base64.b64encode(key.encode()).decode(), "revision": str(revision)}
        request = urllib.request.Request(
            f"{self.etcd.url}/v3/kv/range", data=json.dumps(body).encode()
        )
        try:
            with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_S) as response:
                entries: list[dict[str, Any]] = json.load(response).get("kvs", [])
        except urllib.error.HTTPError as error:
            error.close()
            return None
        return entries[0] if entries else None

    def _is_prometheus_ready(self) -> bool:
        try:
            return self.query("vector(1)") == [1]
        except OSError:
            return False


@contextmanager
def shared_backends(folder: Path) -> Iterator[SharedBackends]:
    """Run etcd and Prometheus, or skip the test if either is missing."""
    prometheus = shutil.which(PROMETHEUS)
    if program() is None:
        pytest.skip(MISSING)
    if prometheus is None:
        pytest.skip("there is no prometheus on the path")
    with (
        Processes(folder / "logs", stop_timeout_s=1.0) as processes,
        BackgroundLoop() as background,
    ):
        backends = SharedBackends(folder, processes, background)
        try:
            backends.start_prometheus(prometheus)
            yield backends
        finally:
            backends.close()
