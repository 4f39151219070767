"""Runs a sidecar process behind fault-injecting proxies.

Intervals are short: 3 s for a round and a lease, 1 s for stabilization and metric polling.
"""

import json
import os
import signal
import sys
import urllib.request
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from prometheus_client.parser import text_string_to_metric_families

from tests.e2e.support.replicas.admin_token import AUTHORIZATION, TOKEN_FILE
from tests.e2e.support.replicas.backends import SharedBackends
from tests.e2e.support.replicas.stub_application import StubApplication
from tests.support.fakes.tcp_proxy import ProxyMode, TcpProxy
from tests.support.harness.ports import free_port

Object = dict[str, Any]

REQUEST_TIMEOUT_S: Final = 10.0
LIMIT_S: Final = 30.0

_SHORT_INTERVALS: Final[Object] = {
    "controller": {"enabled": True, "initWait": "1s", "leaseTtl": "3s", "stopGrace": "20s"},
    "metrics": {
        "enabled": True,
        "pullInterval": "1s",
        "pullRetryInterval": "1s",
        "pullTimeout": "1s",
        "exportInterval": "1s",
        "scrapeInterval": "1s",
        "statusMaxAge": "6s",
    },
    "replicas": {"min": 1, "max": 9},
    "schedule": {"startDelay": "1s", "period": "1s", "scalingDelay": "1s"},
    "scaleUp": {"window": "1s"},
    "scaleDown": {"window": "1s", "stepMax": 1},
}


class MemberProxies(msgspec.Struct, frozen=True):
    """Proxies to etcd, to Prometheus and to the member's metrics endpoint."""

    etcd: TcpProxy
    prometheus: TcpProxy
    metrics: TcpProxy


class SidecarProcess:
    """A sidecar and its application. Ports stay the same across restarts."""

    def __init__(
        self, backends: SharedBackends, workload: str, index: int, application: StubApplication
    ) -> None:
        self.name = f"{workload}-{index - 1}"
        self.index = index
        self.application = application
        self._backends = backends
        self._admin_port, self._metrics_port = free_port(), free_port()
        self.proxies = MemberProxies(
            backends.proxy(backends.etcd.port),
            backends.proxy(backends.prometheus_port),
            backends.proxy(self._metrics_port),
        )
        self.file = backends.folder / f"{self.name}.json"

    @property
    def targets(self) -> list[str]:
        """Return the scrape targets."""
        return [f"127.0.0.1:{self.proxies.metrics.port}", self.application.address]

    @property
    def url(self) -> str:
        """Return the admin API's URL."""
        return f"http://127.0.0.1:{self._admin_port}"

    @property
    def is_running(self) -> bool:
        return self.name in self._backends.processes

    @property
    def process_id(self) -> int:
        return self._backends.processes.process_id(self.name)

    def configure(self, document: Mapping[str, Any]) -> None:
        """Write the configuration for the next start."""
        app_url = f"http://{self.application.address}"
        defaults = {
            "store": {
                "etcd": {
                    "endpoints": [f"http://127.0.0.1:{self.proxies.etcd.port}"],
                    "timeout": "1s",
                    "memberTtl": "3s",
                    "confirmInterval": "1s",
                }
            },
            "prometheus": {"url": f"http://127.0.0.1:{self.proxies.prometheus.port}"},
            "application": {
                "timeout": "500ms",
                **{
                    endpoint: f"{app_url}/{endpoint}"
                    for endpoint in ("ready", "stateful", "events")
                },
            },
            "process": {
                "bindAddress": f"127.0.0.1:{self._admin_port}",
                "metricsBindAddress": f"127.0.0.1:{self._metrics_port}",
                "tokenFile": TOKEN_FILE,
            },
        }
        self.file.write_text(json.dumps(merged(defaults, document)), encoding="utf-8")

    def start(self) -> None:
        """Start the process without waiting for readiness."""
        processes = self._backends.processes
        command = [sys.executable, "-m", "springtide", "replicas", "run"]
        processes.start(self.name, [*command, f"--config={self.file}", f"--name={self.name}"])

    def kill(self) -> None:
        self._backends.processes.stop(self.name, sig=signal.SIGKILL)

    def terminate(self) -> None:
        os.kill(self.process_id, signal.SIGTERM)

    def wait(self) -> int:
        """Wait for the process to exit and return its code."""
        return self._backends.processes.wait(self.name, timeout_s=LIMIT_S)

    def freeze(self) -> None:
        os.kill(self.process_id, signal.SIGSTOP)

    def thaw(self) -> None:
        os.kill(self.process_id, signal.SIGCONT)

    def cut(self, mode: ProxyMode = ProxyMode.REFUSE) -> None:
        """Disrupt the connection to etcd."""
        self._backends.background.loop.call_soon_threadsafe(self.proxies.etcd.set_mode, mode)

    def heal(self) -> None:
        """Restore the connection to etcd."""
        self.cut(ProxyMode.PASS)

    def cut_metrics(self, mode: ProxyMode) -> None:
        """Set the mode of the connection to Prometheus."""
        self._backends.background.loop.call_soon_threadsafe(self.proxies.prometheus.set_mode, mode)

    def block_scrapes(self, mode: ProxyMode = ProxyMode.REFUSE) -> None:
        """Set the mode of incoming scrapes."""
        self.application.is_scraped = mode is ProxyMode.PASS
        self._backends.background.loop.call_soon_threadsafe(self.proxies.metrics.set_mode, mode)

    def request(self, path: str, body: Object | None = None) -> Any:
        """Call the admin API."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}{path}", data, AUTHORIZATION)
        with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_S) as response:
            return json.load(response)

    def status(self) -> Object:
        """Return the status, or an empty dict if it is unavailable."""
        try:
            status: Object = self.request("/v1/status")
        except OSError:
            return {}
        return status

    def metric(self, name: str) -> float | None:
        """Return the value of a single-series metric, or None."""
        url = f"http://127.0.0.1:{self._metrics_port}/metrics"
        with urllib.request.urlopen(url, timeout=REQUEST_TIMEOUT_S) as response:
            families = text_string_to_metric_families(response.read().decode())
        samples = (sample for family in families for sample in family.samples)
        return next((sample.value for sample in samples if sample.name == name), None)

    def log_entries(self, event: str) -> list[Object]:
        """Return the log entries of an event, across restarts."""
        with self._backends.processes.log(self.name).open(encoding="utf-8") as lines:
            entries = [json.loads(line) for line in lines if line.startswith("{")]
        return [entry for entry in entries if entry["event"] == event]


def merged(first: Mapping[str, Any], second: Mapping[str, Any]) -> Object:
    """Merge documents recursively; None removes a field."""
    result = dict(first)
    for name, value in second.items():
        current = result.get(name)
        if isinstance(current, Mapping) and isinstance(value, Mapping):
            result[name] = merged(current, value)
        else:
            result[name] = value
    return {name: value for name, value in result.items() if value is not None}


def document(name: str, overrides: Object) -> Object:
    """Return a configuration with short intervals, overridden by `overrides`."""
    rooms = {
        "metric": "rooms",
        "aggregation": {"operator": "sum"},
        "thresholds": {"up": 80, "down": 60},
        "validity": {"dataAgeMax": "4s"},
    }
    head = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ReplicasConfiguration",
        "workload": {"name": name, "kind": "StatefulSet", "service": name},
        "policies": {"custom": [rooms]},
    }
    return merged(merged(head, _SHORT_INTERVALS), overrides)
