"""Runs the extender process, configured for kube-scheduler as in HAMi's chart."""

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.e2e.support.bulk import metrics
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import a_pod
from tests.e2e.support.rbac import extender_kubeconfig
from tests.support.harness.polling import eventually

EXECUTABLE: Final = str(Path(sys.executable).with_name("springtide"))
RESOURCES: Final = ("nvidia.com/gpu", "nvidia.com/gpumem", "nvidia.com/gpucores")


def extender_config(port: int, managed: tuple[str, ...] = RESOURCES) -> Object:
    """Return the configuration of the extender, as HAMi's chart has it."""
    return {
        "urlPrefix": f"http://127.0.0.1:{port}",
        "filterVerb": "filter",
        "bindVerb": "bind",
        "weight": 1,
        "nodeCacheCapable": True,
        "httpTimeout": "30s",
        "managedResources": [{"name": name, "ignoredByScheduler": True} for name in managed],
    }


@contextmanager
def extender(
    plane: ControlPlane,
    port: int,
    log: Path,
    *,
    options: Sequence[str] = (),
    executable: str = EXECUTABLE,
) -> Iterator[subprocess.Popen[bytes]]:
    arguments = [
        f"--http_bind=127.0.0.1:{port}",
        "--metrics-bind-address=",
        f"--kubeconfig={extender_kubeconfig(plane)}",
        "--scheduler-name=default-scheduler",
        *options,
    ]
    with log.open("ab") as log_file:
        command = [executable, "extender", *arguments]
        process = subprocess.Popen(command, env=os.environ, stderr=log_file)
        try:
            yield process
        finally:
            process.kill()
            process.wait()


def shared_gpu_pod(name: str, *, memory_mib: int, cores: int) -> Object:
    amounts = ("1", str(memory_mib), str(cores))
    return a_pod(name, limits=(dict(zip(RESOURCES, amounts, strict=True)),))


def wait_for_devices(port: int, count: int) -> None:
    """Wait until the extender reports `count` devices."""
    eventually(lambda: _device_count(port), lambda reported: reported == count)


def _device_count(port: int) -> int:
    try:
        samples = metrics(port)
    except OSError:
        return -1
    return sum(name.startswith("hami_gpu_memory_limit_bytes") for name in samples)
