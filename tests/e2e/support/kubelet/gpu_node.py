"""A real node with two shareable cards.

They are served by `grpc_plugin`, or by HAMi's NVIDIA plugin if HAMI_DEVICE_PLUGIN names its binary
and MOCK_NVML the directory of NVIDIA's mock libnvidia-ml.so.
"""

import json
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.kubelet.configuration import NODE
from tests.e2e.support.kubelet.node import REPOSITORY, RealNode, real_node
from tests.e2e.support.objects import NODES

HAMI_PLUGIN: Final = os.environ.get("HAMI_DEVICE_PLUGIN", "")
CARDS: Final = tuple(f"GPU-00000000-0000-0000-0000-00000000000{index}" for index in range(2))
SLOTS: Final = 10
MEMORY_MIB: Final = 16_000
MODEL: Final = "NVIDIA T4"
REGISTRATION: Final = "hami.io/node-nvidia-register"
PLUGIN: Final = "device-plugin"
_HAMI: Final = "/opt/hami"
_HOOKS: Final = "/var/lib/hami"


class Share(msgspec.Struct, frozen=True):
    """What a container has of one card."""

    card: str
    memory_mib: int
    cores: int


class GpuNode(RealNode, frozen=True, kw_only=True):
    def start_plugin(self, *, slots: int = SLOTS, prefers_allocation: bool = False) -> None:
        """Start or replace the plugin, and wait until the node lists its `slots` per card."""
        if PLUGIN in self.plane.processes:
            self.sandbox.stop(PLUGIN)
        self._wait_for_slots(0)
        self.annotate({REGISTRATION: None})
        if HAMI_PLUGIN:
            self._start_hami_plugin(slots, prefers_allocation=prefers_allocation)
        else:
            assert not prefers_allocation, "Only HAMi's plugin has this option."
            self._start_grpc_plugin(slots)
        self.sandbox.wait_until(
            PLUGIN, lambda: REGISTRATION in self.read()["metadata"]["annotations"]
        )
        self._wait_for_slots(slots * len(CARDS))

    @contextmanager
    def paused_plugin(self) -> Iterator[None]:
        self.sandbox.signal(PLUGIN, signal.SIGSTOP)
        try:
            yield
        finally:
            self.sandbox.signal(PLUGIN, signal.SIGCONT)

    @contextmanager
    def stopped_plugin(self) -> Iterator[None]:
        self.sandbox.stop(PLUGIN)
        try:
            yield
        finally:
            self.start_plugin()

    @contextmanager
    def paused_kubelet(self) -> Iterator[None]:
        self.sandbox.signal("kubelet", signal.SIGSTOP)
        try:
            yield
        finally:
            self.sandbox.signal("kubelet", signal.SIGCONT)

    @contextmanager
    def killed_kubelet(self) -> Iterator[None]:
        """Afterwards, start the kubelet and wait until the plugin has registered with it."""
        log = self.plane.processes.log("kubelet")
        self.sandbox.stop("kubelet")
        offset = log.stat().st_size
        try:
            yield
        finally:
            self.start_kubelet()
        self.sandbox.wait_until(PLUGIN, lambda: b"Got registration" in log.read_bytes()[offset:])

    def read(self) -> Object:
        return dict(self.plane.request("GET", f"{NODES}/{NODE}"))

    def annotate(self, annotations: dict[str, str | None]) -> None:
        self.plane.patch(f"{NODES}/{NODE}", {"metadata": {"annotations": annotations}})

    def received(self, pod: Object, container: str) -> list[Share] | None:
        """Return the shares in a container's environment, None until it has printed all of it."""
        lines = self.output(pod, container)
        if lines[-1:] != [""]:
            return None
        environ = dict(line.split("=", 1) for line in lines if line)
        cards = filter(None, environ.get("NVIDIA_VISIBLE_DEVICES", "").split(","))
        return [
            Share(
                card,
                int(environ[f"CUDA_DEVICE_MEMORY_LIMIT_{position}"].removesuffix("m")),
                int(environ["CUDA_DEVICE_SM_LIMIT"]),
            )
            for position, card in enumerate(cards)
        ]

    def _wait_for_slots(self, count: int) -> None:
        self.sandbox.wait_until(
            PLUGIN if count else "kubelet",
            lambda: int(self.read()["status"]["allocatable"].get("nvidia.com/gpu", 0)) == count,
        )

    def _start_grpc_plugin(self, slots: int) -> None:
        card = {"count": slots, "devmem": MEMORY_MIB, "devcore": 100, "type": MODEL}
        cards = [
            {"id": uuid, "index": index, **card, "mode": "hami-core", "health": True}
            for index, uuid in enumerate(CARDS)
        ]
        self.sandbox.start(
            PLUGIN,
            *(sys.executable, "-m", "tests.e2e.support.kubelet.grpc_plugin"),
            *(NODE, self.kubeconfig("admin"), json.dumps(cards)),
            environ={"PYTHONPATH": str(REPOSITORY)},
        )

    def _start_hami_plugin(self, slots: int, *, prefers_allocation: bool) -> None:
        for path, document in _hami_files(slots, prefers_allocation=prefers_allocation).items():
            self.sandbox.write(path, json.dumps(document))
        # Nothing enforces the limits.
        for name in ("libvgpu.so", "ld.so.preload"):
            self.sandbox.write(f"{_HOOKS}/vgpu/{name}", "")
        self.sandbox.start(
            PLUGIN,
            f"{_HAMI}/plugin",
            "--config-file=/config/devices.yaml",
            "--mig-strategy=none",
            "--device-discovery-strategy=nvml",
            environ={
                "NODE_NAME": NODE,
                "KUBECONFIG": self.kubeconfig("admin"),
                "HOOK_PATH": _HOOKS,
                "LD_LIBRARY_PATH": f"{_HAMI}/nvml",
                "MOCK_NVML_CONFIG": "/config/nvml.yaml",
            },
        )


@contextmanager
def real_gpu_node(plane: ControlPlane, *, slots: int = SLOTS) -> Iterator[GpuNode]:
    shared = {}
    if HAMI_PLUGIN:
        shared = {
            f"{_HAMI}/plugin": Path(HAMI_PLUGIN).resolve(),
            f"{_HAMI}/nvml": Path(os.environ["MOCK_NVML"]).resolve(),
        }
    with real_node(plane, shared) as running:
        node = GpuNode(plane=plane, sandbox=running.sandbox)
        node.start_plugin(slots=slots)
        yield node


def _hami_files(slots: int, *, prefers_allocation: bool) -> dict[str, Object]:
    nvidia = {
        "resourceCountName": "nvidia.com/gpu",
        "resourceMemoryName": "nvidia.com/gpumem",
        "resourceCoreName": "nvidia.com/gpucores",
        "deviceSplitCount": slots,
        "deviceMemoryScaling": 1,
        "deviceCoreScaling": 1,
        "libCudaLogLevel": "1",
    }
    nvml = {
        "version": "1.0",
        "system": {"driver_version": "550.163.01", "num_devices": len(CARDS)},
        "device_defaults": {"name": MODEL, "memory": {"total_bytes": MEMORY_MIB << 20}},
        "devices": [
            {"index": index, "uuid": uuid, "pci": {"bus_id": f"0000:0{index + 1}:00.0"}}
            for index, uuid in enumerate(CARDS)
        ],
    }
    options = {"name": NODE, "enablegetpreferredallocation": prefers_allocation}
    return {
        "/config/devices.yaml": {"nvidia": nvidia},
        "/config/nvml.yaml": nvml,
        "/config/config.json": {"nodeconfig": [options]},
    }
