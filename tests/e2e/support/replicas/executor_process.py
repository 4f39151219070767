"""Runs and inspects an executor process."""

import json
import os
import signal
import subprocess
import sys
import urllib.request
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self
from urllib.error import HTTPError

from prometheus_client.parser import text_string_to_metric_families

from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

REQUEST_TIMEOUT_S: Final = 5.0
STOP_S: Final = 15.0
LIMIT_S: Final = 30.0


class ExecutorProcess:
    """A context manager that kills the executor on exit, but not its members."""

    def __init__(
        self,
        folder: Path,
        api: FakePrometheus,
        executor: Mapping[str, Any],
        *,
        name: str = "executor",
        **overrides: Any,
    ) -> None:
        self.folder = folder
        self.name = name
        self.port = free_port()
        self.environ: dict[str, str] = {}
        self._process: subprocess.Popen[bytes] | None = None
        document = {
            "apiVersion": "springtide.io/v1alpha1",
            "kind": "ReplicasExecutorConfiguration",
            "workload": "chat",
            "executor": executor,
            "source": {"prometheus": {"url": api.url, "timeout": "2s"}},
            "bounds": {"min": 1, "max": 8},
            "stateDirectory": str(folder / "state"),
            "bindAddress": f"127.0.0.1:{self.port}",
            "interval": "200ms",
            "callTimeout": "1s",
            "settle": "2s",
            **overrides,
        }
        self.config = folder / f"{name}.yaml"
        self.config.write_text(json.dumps(document))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.stop(signal.SIGKILL)

    @property
    def log(self) -> Path:
        return self.folder / f"{self.name}.log"

    def start(self) -> None:
        command = [sys.executable, "-m", "springtide", "replicas", "execute"]
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                [*command, "--config", str(self.config)],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **self.environ},
            )

    def stop(self, sig: signal.Signals = signal.SIGTERM) -> int:
        """Stop the process and return its exit code."""
        process, self._process = self._process, None
        if process is None:
            return 0
        process.send_signal(sig)
        return process.wait(STOP_S)

    def wait(self) -> int:
        """Wait for the process to exit and return its code."""
        assert self._process is not None
        process, self._process = self._process, None
        return process.wait(STOP_S)

    def get(self, path: str) -> bytes:
        """GET an endpoint; return empty bytes if it is unavailable."""
        try:
            url = f"http://127.0.0.1:{self.port}{path}"
            with urllib.request.urlopen(url, timeout=REQUEST_TIMEOUT_S) as response:
                data: bytes = response.read()
                return data
        except HTTPError as error:
            return error.read()
        except OSError:
            return b""

    def status(self) -> dict[str, Any]:
        """Return the status, or an empty dict if it is unavailable."""
        status: dict[str, Any] = json.loads(self.get("/v1/status") or b"{}")
        return status

    def wait_for_status(self, **fields: Any) -> dict[str, Any]:
        """Wait until the status has these fields."""
        return eventually(
            self.status,
            lambda status: all(status.get(name) == value for name, value in fields.items()),
            timeout_s=LIMIT_S,
        )

    def wait_for_reason(self, text: str) -> dict[str, Any]:
        """Wait until the reason of the last decision contains `text`."""
        return eventually(
            self.status, lambda status: text in status.get("why", ""), timeout_s=LIMIT_S
        )

    def metric(self, name: str) -> float:
        text = self.get("/metrics").decode()
        (value,) = (
            sample.value
            for family in text_string_to_metric_families(text)
            for sample in family.samples
            if sample.name == name
        )
        return value

    def events(self, name: str) -> list[dict[str, Any]]:
        """Return the log entries of an event."""
        entries = (
            json.loads(line) for line in self.log.read_text().splitlines() if line[:1] == "{"
        )
        return [entry for entry in entries if entry["event"] == name]


def publish_metrics(
    api: FakePrometheus,
    *,
    expect: int | str,
    generation: int,
    members: int = 0,
    serving: Iterable[int] = (),
    target: str = "chat",
) -> None:
    """Publish the expected replica count and the stateful index."""
    api.samples = [sample for sample in api.samples if sample.labels["hpa_target_name"] != target]
    api.put_member("hpa_expect_replicas", expect, member="a", target=target)
    api.put_member("hpa_status_generation", generation, member="a", target=target)
    serving = set(serving)
    for index in range(1, members + 1):
        value = index if index in serving else 0
        api.put_member("hpa_stateful_index", value, member=f"m{index}", target=target)
