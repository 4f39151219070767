"""A simulated pod: a server with sessions, its kubelet, and a real member on the Kubernetes store."""

import asyncio
from typing import Final

from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import SeededRng
from springtide.replicas import Identity, ReplicaController
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.store.kubernetes import (
    KubernetesStore,
    KubernetesStoreConfig,
    KubernetesStoreTiming,
)
from springtide.replicas.wire.pods import COST
from springtide.runtime.virtual_time import LoopClock
from tests.support.fakes.kube_api import DirectTransport
from tests.support.harness.members import LoopWallClock, MemberLog

NAMESPACE: Final = "game"
PODS: Final = ("", "pods")
SIDECAR_START_S: Final = 2
RESTART_S: Final = 10


class ServerPod:
    """`sessions` has the times at which the open sessions end."""

    def __init__(self, workload, name, *, revision, load_s, index=None):
        self.name, self.revision, self.index = name, revision, index
        self.created_s = workload.now_s
        self.loaded_s = workload.now_s + load_s
        self.sessions = []
        self.is_terminating = False
        self.is_ready = False
        self.controller = None
        self.log = MemberLog()
        self._workload = workload
        self._starts_s = workload.now_s + SIDECAR_START_S
        self._restarts = 0
        self._has_passed_probe = False
        labels = {"app": "chat"}
        if index is None:
            labels["pod-template-hash"] = f"r{revision}"
        workload.objects.create(PODS, NAMESPACE, {"metadata": {"name": name, "labels": labels}})

    @property
    def metadata(self):
        return self._workload.objects.read(PODS, NAMESPACE, self.name)["metadata"]

    @property
    def cost(self):
        return int(self.metadata.get("annotations", {}).get(COST, 0))

    @property
    def is_loaded(self):
        return self._workload.now_s >= self.loaded_s

    @property
    def is_healthy(self):
        """Whether it would be an endpoint without Springtide, and its sidecar runs."""
        return self.is_loaded and not self.is_terminating and self.controller is not None

    @property
    def is_endpoint(self):
        labels = self.metadata["labels"]
        is_selected = labels.get(TARGET_LABEL) == labels.get(READY_LABEL) == "1"
        return is_selected and self.is_ready and not self.is_terminating

    async def tick(self):
        """Do the kubelet's work; return whether the pod still exists."""
        now_s = self._workload.now_s
        self.sessions = [end_s for end_s in self.sessions if end_s > now_s]
        if self.is_terminating:
            if self.controller is None or await self.controller.stop(prestop=True) == 0:
                await self.close()
                self._workload.objects.delete(PODS, NAMESPACE, self.name, {})
                return False
        elif self.controller is None and now_s >= self._starts_s:
            self.controller = self._new_controller()
            self._report_status()
            await self.controller.start()
        if self.controller is not None:
            await self._do_sidecar_work()
        if self.is_ready != (self.is_loaded and self._has_passed_probe):
            self.is_ready = not self.is_ready
            self._report_status()
        return True

    async def _do_sidecar_work(self):
        controller = self.controller
        if controller.is_ready() or self.is_loaded:
            controller.set_available(is_available=self.is_loaded)
        if not controller.snapshot().is_starting:
            self._has_passed_probe = True
            if not (self.sessions or controller.is_target() or controller.is_ready()):
                await controller.declare_recovered(holds_state=False)

    def delete(self):
        self.is_terminating = True
        self._patch({"metadata": {"deletionTimestamp": "2100-01-01T00:00:00Z"}})

    def crash_server(self, *, for_s):
        self.sessions = []
        self.loaded_s = max(self.loaded_s, self._workload.now_s + for_s)

    async def kill_sidecar(self):
        controller, self.controller = self.controller, None
        if controller is None:
            return
        task = controller._task  # noqa: SLF001 - nothing public kills
        task.cancel()
        await asyncio.wait([task])
        self.is_ready = self._has_passed_probe = False
        self._report_status()
        self._restarts += 1
        self._starts_s = self._workload.now_s + RESTART_S

    async def close(self):
        if self.controller is not None:
            await self.controller.close()

    def _new_controller(self):
        workload, clock, calendar = self._workload, LoopClock(), LoopWallClock()
        rng = SeededRng(1)
        config = KubernetesStoreConfig(
            namespace=NAMESPACE,
            pod=self.name,
            workload="chat",
            kind=workload.kind,
            selector="app=chat",
            ordinals_start=0,
        )
        cluster = KubeCluster(
            DirectTransport(workload.api), waiting=InformerTiming(clock=clock, rng=rng)
        )
        timing = KubernetesStoreTiming(clock=clock, calendar=calendar, rng=rng)
        controller = ReplicaController(
            workload.settings,
            Identity(name=self.name, index=self.index, service="chat"),
            store=KubernetesStore(cluster, config, pace=timing),
            clock=clock,
            calendar=calendar,
            log=self.log,
            metrics=workload,
            drawn_permille=lambda: 500,
        )
        controller.set_ready_check(lambda: self.is_loaded)
        controller.set_stateful_check(lambda: bool(self.sessions))
        return controller

    def _report_status(self):
        state = {} if self.controller is None else {"running": {}}
        status = {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(self.is_ready)}],
            "containerStatuses": [{"restartCount": self._restarts, "state": state}],
        }
        self._patch({"status": status})

    def _patch(self, patch):
        self._workload.objects.merge(PODS, NAMESPACE, self.name, patch)
