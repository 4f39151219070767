"""A simulated pod: a server with sessions, its kubelet, and a real member on the Kubernetes store."""

import asyncio
import math
from typing import Final

import msgspec

from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import SeededRng
from springtide.replicas import Identity, ReplicaController
from springtide.replicas.member.factory import RECONNECT_S_MAX
from springtide.replicas.member.prestop import PreStopHook
from springtide.replicas.member.workload_client import WorkloadClient
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.store.kubernetes import (
    KubernetesStore,
    KubernetesStoreConfig,
    KubernetesStoreTiming,
)
from springtide.replicas.wire.pods import COST
from springtide.replicas.wire.sidecar_pod import SidecarPod
from springtide.runtime.virtual_time import LoopClock
from tests.support.harness.members import LoopWallClock, MemberLog
from tests.support.harness.serving.network import PodNetwork

NAMESPACE: Final = "game"
PODS: Final = ("", "pods")
SIDECAR_START_S: Final = 2
RESTART_S: Final = 10
RECONNECT_S: Final = 30
"""For a member to notice that a partition has ended, and to publish its labels."""


class ServerPod:
    """`sessions` has the times at which the open sessions end.

    `gauge` is what the server shows if that is not its sessions: a number, or NaN for no answer.
    """

    def __init__(self, workload, name, *, revision, index=None):
        self.name, self.revision, self.index = name, revision, index
        self.created_s = workload.now_s
        self.loaded_s = math.inf
        self.has_gpu = False
        self.has_been_ready = False
        self.sidecar_killed_s = -math.inf
        self.api_cut_until_s = self.peers_cut_until_s = -math.inf
        self.skew_s = workload.rng.choice(workload.skews_s) if workload.skews_s else 0
        self.sessions = []
        self.gauge = None
        self.is_unready_on_purpose = False
        self.is_terminating = False
        self.hook_delay_s = 0
        self.is_ready = False
        self.controller = None
        self.log = MemberLog()
        self._workload = workload
        self._starts_s = math.inf
        self._hook = None
        self._prestop = None
        self._restarts = 0
        self._was_loaded = False
        self._has_passed_probe = False
        labels = {"app": "chat"}
        if index is None:
            labels["pod-template-hash"] = f"r{revision}"
        pod = {"metadata": {"name": name, "labels": labels}, "status": {"phase": "Pending"}}
        workload.objects.create(PODS, NAMESPACE, pod)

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
    def load(self):
        """What the sidecar reads, or None."""
        load = len(self.sessions) if self.gauge is None else self.gauge
        return None if math.isnan(load) or not self._workload.has_samples else load

    @property
    def is_healthy(self):
        """Whether it would be an endpoint without Springtide, and its sidecar runs."""
        is_ready = self.is_loaded and not self.is_unready_on_purpose
        return is_ready and not self.is_terminating and self.has_store

    @property
    def has_store(self):
        """Whether its sidecar runs, and has had the time to notice that a partition has ended."""
        is_back = self._workload.now_s >= self.api_cut_until_s + RECONNECT_S
        return self.controller is not None and is_back

    @property
    def is_cut_from_api(self):
        return self._workload.now_s < self.api_cut_until_s

    @property
    def is_cut_from_peers(self):
        return self._workload.now_s < self.peers_cut_until_s

    @property
    def is_endpoint(self):
        labels = self.metadata["labels"]
        is_selected = labels.get(TARGET_LABEL) == labels.get(READY_LABEL) == "1"
        return is_selected and self.is_ready and not self.is_terminating

    def start(self, *, load_s):
        self.has_gpu = True
        self.loaded_s = self._workload.now_s + load_s
        self._starts_s = self._workload.now_s + SIDECAR_START_S
        self._patch({"spec": {"nodeName": "gpu"}})

    async def tick(self):
        """Do the kubelet's work; return whether the pod still exists."""
        now_s = self._workload.now_s
        self.sessions = [end_s for end_s in self.sessions if end_s > now_s]
        if self.is_terminating:
            if self.controller is None or self._prestop.done():
                # The members cannot tell that a serving pod with a bad gauge was empty.
                is_unproven = self.gauge is not None and self.is_loaded
                self._workload.has_lost_state |= bool(self.sessions) or is_unproven
                await self.close()
                self._workload.objects.delete(PODS, NAMESPACE, self.name, {})
                return False
        elif self.controller is None and now_s >= self._starts_s:
            self.controller = self._new_controller()
            self._hook = PreStopHook(self.controller, self._read, log=self.log)
            self._report_status()
            await self.controller.start()
        if self.controller is not None:
            await self._do_sidecar_work()
        is_ready = self.is_loaded and self._has_passed_probe and not self.is_unready_on_purpose
        if self.is_ready != is_ready:
            self.is_ready = is_ready
            self.has_been_ready = True
            self._report_status()
        if self._was_loaded != self.is_loaded and self._restarts:
            self._report_status()
        return True

    async def _do_sidecar_work(self):
        controller = self.controller
        if controller.is_ready() or self.is_loaded:
            controller.set_available(is_available=self.is_loaded)
        if not controller.snapshot().is_starting:
            self._has_passed_probe = True
            is_busy = (
                self.sessions
                or self.gauge is not None
                or controller.is_target()
                or controller.is_ready()
            )
            if self.has_store and not is_busy:
                await controller.declare_recovered(holds_state=False)

    def delete(self):
        self.is_terminating = True
        self._patch({"metadata": {"deletionTimestamp": "2100-01-01T00:00:00Z"}})
        if self.controller is not None and self._prestop is None:
            self._prestop = asyncio.create_task(self._run_hook())

    async def fail_liveness_probe(self, *, for_s):
        """The kubelet runs the hook of the hung server's container, and then restarts it."""
        if self.gauge is not None:
            self.gauge, self.loaded_s = None, 0
        self.crash_server(for_s=for_s)
        if self.controller is not None and not self.is_terminating:
            await self._run_hook()

    async def _run_hook(self):
        if self.hook_delay_s:
            await asyncio.sleep(self.hook_delay_s)
        await self._hook.run(self._workload.timers.grace_s)

    async def _read(self):
        return msgspec.convert(self._workload.objects.read(PODS, NAMESPACE, self.name), SidecarPod)

    def crash_server(self, *, for_s):
        self.sessions = []
        self.loaded_s = max(self.loaded_s, self._workload.now_s + for_s)

    def hang_server(self, *, gauge=math.nan):
        """Its health check fails for good, and its clients give up. A dead engine keeps a gauge."""
        self.crash_server(for_s=math.inf)
        self.gauge = gauge

    async def kill_sidecar(self, *, for_s=RESTART_S):
        controller, self.controller = self.controller, None
        if controller is None:
            return
        task = controller._task  # noqa: SLF001 - nothing public kills
        task.cancel()
        await asyncio.wait([task])
        self.is_ready = self._has_passed_probe = False
        self._report_status()
        self._restarts += 1
        self.sidecar_killed_s = self._workload.now_s
        self._starts_s = self._workload.now_s + for_s

    async def close(self):
        if self._prestop is not None:
            self._prestop.cancel()
        if self.controller is not None:
            await self.controller.close()

    def _new_controller(self):
        workload, clock, calendar = self._workload, LoopClock(), LoopWallClock(self.skew_s)
        rng = SeededRng(1)
        config = KubernetesStoreConfig(
            namespace=NAMESPACE,
            pod=self.name,
            workload="chat",
            kind=workload.kind,
            selector="app=chat",
            ordinals_start=0,
            container="springtide",
        )
        network = PodNetwork(workload, self)
        cluster = KubeCluster(
            network, timing=InformerTiming(clock=clock, rng=rng, backoff_s_max=RECONNECT_S_MAX)
        )
        timing = KubernetesStoreTiming(clock=clock, calendar=calendar, rng=rng)
        store = KubernetesStore(cluster, config, pace=timing)
        controller = ReplicaController(
            workload.settings,
            Identity(name=self.name, index=self.index, service="chat", address=self.name),
            store=store,
            clock=clock,
            calendar=calendar,
            log=self.log,
            metrics=workload,
            drawn_permille=lambda: 500,
        )
        controller.set_ready_check(lambda: self.is_loaded)
        controller.set_stateful_check(self._check_state)
        controller.peers.is_idle = lambda: not self._has_state()
        controller.peers.own_load = lambda: self.load
        if workload.settings.leader_scales:
            client = WorkloadClient(network, cluster, store, config, calendar)
            controller.connect_scaler(client, self._read_peer)
        return controller

    def _has_state(self):
        return self._workload.checks_state and (bool(self.sessions) or self.gauge is not None)

    def _check_state(self):
        """An application with a check of its own reports only the sessions that it really has."""
        is_hung = self.gauge is not None and not self.is_loaded
        if is_hung and not self._workload.settings.has_only_requests:
            raise TimeoutError
        return self._has_state()

    async def _read_peer(self, address):
        peer = next((pod for pod in self._workload.running if pod.name == address), None)
        if peer is None:
            return "Connection refused"
        if self.is_cut_from_peers or peer.is_cut_from_peers:
            await asyncio.Event().wait()
        return peer.controller.peers.own_page()

    def _report_status(self):
        state = {} if self.controller is None else {"running": {}}
        status = {
            "phase": "Running",
            "conditions": [{"type": "Ready", "status": str(self.is_ready)}],
            "containerStatuses": [
                {"name": "server", "ready": self.is_loaded, "state": {"running": {}}},
                {"name": "springtide", "restartCount": self._restarts, "state": state},
            ],
        }
        self._was_loaded = self.is_loaded
        self._patch({"status": status})

    def _patch(self, patch):
        self._workload.objects.merge(PODS, NAMESPACE, self.name, patch)
