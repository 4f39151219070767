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
ANSWER_S: Final = 5.0
SCRAPE: Final = "1s"


class SharedBackends:
    def __init__(self, folder: Path, processes: Processes, aside: BackgroundLoop) -> None:
        self.folder = folder
        self.processes = processes
        self.aside = aside
        self.prometheus_port = free_port()
        self._targets = folder / "targets"
        self._targets.mkdir()
        self._stack = AsyncExitStack()
        self.etcd: Etcd = aside.done(self._etcd())

    async def _etcd(self) -> Etcd:
        found = Etcd(self.processes, self.folder, EtcdOptions())
        await found.start()
        return found

    def start_prometheus(self, path: str) -> None:
        """Start Prometheus and wait until it is ready."""
        jobs = [{"files": [f"{self._targets}/*.json"], "refresh_interval": "1s"}]
        scraped = {"job_name": "members", "file_sd_configs": jobs}
        pace = {"scrape_interval": SCRAPE, "scrape_timeout": SCRAPE}
        document = {"global": pace, "scrape_configs": [scraped]}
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
        eventually(self._answers, bool, limit_s=30)

    def scrape(self, name: str, targets: list[str], *, every: str = SCRAPE) -> None:
        """Set a workload's scrape targets."""
        pace = {"__scrape_interval__": every, "__scrape_timeout__": SCRAPE}
        body = json.dumps([{"targets": targets, "labels": pace}])
        half = self._targets / f"{name}.part"
        half.write_text(body, encoding="utf-8")
        half.rename(self._targets / f"{name}.json")

    def forget(self, name: str) -> None:
        """Remove a workload's scrape targets."""
        (self._targets / f"{name}.json").unlink()

    def query(self, text: str) -> list[float]:
        """Return the values of a query."""
        url = f"http://127.0.0.1:{self.prometheus_port}/api/v1/query?query={text}"
        with urllib.request.urlopen(url, timeout=ANSWER_S) as answer:
            found = json.load(answer)["data"]["result"]
        return [float(each["value"][1]) for each in found]

    def line(self, before: int) -> TcpProxy:
        """Return a proxy to a port; `close` stops it."""
        return self.aside.done(self._stack.enter_async_context(tcp_proxy(before)))

    def put(self, key: str, text: str) -> None:
        self.aside.done(self.etcd.do(api.put(key, text)))

    def keys(self, prefix: str) -> list[str]:
        answer = self.aside.done(self.etcd.do(api.get(prefix, is_prefix=True)))
        return sorted(each.key.decode() for each in answer.found[0].kvs)

    def history(self, key: str) -> list[dict[str, Any]]:
        """Return a key's values since its creation or the last compaction, oldest first."""
        found: list[dict[str, Any]] = []
        revision = 0
        while (kept := self._at(key, revision)) is not None:
            found.append(json.loads(base64.b64decode(kept["value"])))
            revision = int(kept["mod_revision"]) - 1
        return found[::-1]

    def close(self) -> None:
        """Close all proxies."""
        self.aside.done(self._stack.aclose())
        self.aside.done(self.etcd.hand.close())

    def _at(self, key: str, revision: int) -> dict[str, Any] | None:
        asked = {"key": base64.b64encode(key.encode()).decode(), "revision": str(revision)}
        request = urllib.request.Request(
            f"{self.etcd.url}/v3/kv/range", data=json.dumps(asked).encode()
        )
        try:
            with urllib.request.urlopen(request, timeout=ANSWER_S) as answer:
                kept: list[dict[str, Any]] = json.load(answer).get("kvs", [])
        except urllib.error.HTTPError as fault:
            fault.close()
            return None
        return kept[0] if kept else None

    def _answers(self) -> bool:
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
    with Processes(folder / "logs", patience_s=1.0) as processes, BackgroundLoop() as aside:
        found = SharedBackends(folder, processes, aside)
        try:
            found.start_prometheus(prometheus)
            yield found
        finally:
            found.close()
