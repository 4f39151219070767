"""A Prometheus inside the real node, where it reaches the pods and they reach it."""

import json
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final
from urllib.parse import urlencode

from tests.e2e.support.commands import Object
from tests.e2e.support.kubelet.configuration import NODE_IP
from tests.e2e.support.kubelet.sandbox import Sandbox
from tests.e2e.support.replicas.stack_manifests import SCRAPE_INTERVAL, relabel_configs
from tests.support.harness.polling import eventually

NAME: Final = "prometheus"
PROGRAM: Final = "/opt/prometheus"
PORT: Final = 9090
URL: Final = f"http://{NODE_IP}:{PORT}"
_CONFIGURATION: Final = "/etc/prometheus/configuration.json"
_TARGETS: Final = "/etc/prometheus/targets.json"


class NodePrometheus:
    """Stands in for the operator and for pod discovery, with a file of targets."""

    def __init__(self, box: Sandbox) -> None:
        self._box = box
        self._targets: dict[str, list[Object]] = {}

    def start(self) -> None:
        self._box.write(_CONFIGURATION, "{}")
        self._run()

    def _run(self) -> None:
        log = self._box.processes.log(NAME)
        earlier_bytes = log.stat().st_size if log.exists() else 0
        self._box.start(
            NAME,
            PROGRAM,
            f"--config.file={_CONFIGURATION}",
            "--storage.tsdb.path=/var/samples",
            f"--web.listen-address={NODE_IP}:{PORT}",
        )
        self._box.wait_until(NAME, lambda: b"Server is ready" in log.read_bytes()[earlier_bytes:])

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """Kill Prometheus, and start it again with its samples after the block."""
        self._box.stop(NAME)
        try:
            yield
        finally:
            self._run()

    @contextmanager
    def losing(self, *pods: str) -> Iterator[None]:
        """Have no series of these pods during the block, not even `up`."""
        before, names = self._box.path(_CONFIGURATION).read_text(), "|".join(pods)
        self.drop_targets(names)
        try:
            eventually(lambda: self.query(f'{{instance=~"{names}"}}'), lambda series: not series)
            yield
        finally:
            self._box.write(_CONFIGURATION, before)
            self._box.signal(NAME, signal.SIGHUP)

    def query(self, text: str) -> list[Object]:
        url = f"{URL}/api/v1/query?{urlencode({'query': text})}"
        return json.loads(self._box.run("busybox", "wget", "-qO-", url))["data"]["result"]

    def scrape(self, monitor: Object) -> None:
        """Scrape only what this PodMonitor selects, but more often than it says."""
        (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
        selection = {
            "action": "keep",
            "source_labels": ["__app", "__port"],
            "regex": f"{monitor['spec']['selector']['matchLabels']['app']};{endpoint['port']}",
        }
        job = {
            "job_name": monitor["metadata"]["name"],
            "scrape_interval": SCRAPE_INTERVAL,
            "scrape_timeout": SCRAPE_INTERVAL,
            "honor_labels": endpoint["honorLabels"],
            "metrics_path": endpoint["path"],
            "file_sd_configs": [{"files": [_TARGETS], "refresh_interval": "1s"}],
            "relabel_configs": [selection, *relabel_configs(endpoint)],
            "metric_relabel_configs": endpoint["metricRelabelings"],
        }
        self._box.write(_CONFIGURATION, json.dumps({"scrape_configs": [job]}))
        self._box.signal(NAME, signal.SIGHUP)

    def drop_targets(self, pods: str = ".*") -> None:
        """Scrape no pod whose name matches, until the next call of `scrape`."""
        # The job stays, because Prometheus marks no series of a removed job as stale.
        document = json.loads(self._box.path(_CONFIGURATION).read_text())
        (job,) = document["scrape_configs"]
        job["relabel_configs"].append(
            {"action": "drop", "source_labels": ["instance"], "regex": pods}
        )
        self._box.write(_CONFIGURATION, json.dumps(document))
        self._box.signal(NAME, signal.SIGHUP)

    def on_pod_event(self, kind: str, pod: Object) -> None:
        name = pod["metadata"]["name"]
        targets = [] if kind == "DELETED" else _targets(pod)
        if targets == self._targets.get(name, []):
            return
        self._targets[name] = targets
        groups = [group for of_pod in self._targets.values() for group in of_pod]
        self._box.write(f"{_TARGETS}.part", json.dumps(groups))
        self._box.run("mv", f"{_TARGETS}.part", _TARGETS)


def _targets(pod: Object) -> list[Object]:
    """Like the operator, include pods that are unready or terminating, until they have ended."""
    address = pod["status"].get("podIP")
    if not address or pod["status"]["phase"] in {"Succeeded", "Failed"}:
        return []
    targets = []
    for container in pod["spec"]["containers"]:
        for port in container.get("ports", ()):
            labels = {
                "__meta_kubernetes_namespace": pod["metadata"]["namespace"],
                "__meta_kubernetes_pod_name": pod["metadata"]["name"],
                "__app": pod["metadata"]["labels"]["app"],
                "__port": port["name"],
            }
            targets.append({"targets": [f"{address}:{port['containerPort']}"], "labels": labels})
    return targets
