"""A workload of `ServerPod`s in virtual time, with its controller, HPA, Prometheus and clients."""

import asyncio
import math
import random
from contextlib import asynccontextmanager
from decimal import Decimal
from typing import Final

from msgspec.structs import replace

from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.model.query_result import QuerySucceeded, TimedSample, TimeSeries
from tests.support.fakes.kube_api import DirectTransport, KubeApi
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.members import ROOMS, SETTINGS, LoopWallClock
from tests.support.harness.serving.controllers import DeploymentController, StatefulSetController
from tests.support.harness.serving.hpa import Hpa
from tests.support.harness.serving.laws import EndingLaw, EndpointLaw, SessionLaw, SurplusLaw
from tests.support.harness.serving.pod import NAMESPACE, ServerPod
from tests.support.harness.serving.timers import SHORT

HPAS: Final = ("autoscaling", "horizontalpodautoscalers")
SESSIONS_PER_POD: Final = 4
RESET_S: Final = 45
"""How often a GitOps tool applies a manifest with `replicas: 1`."""


def _settings(kind, timed):
    is_deployment = kind == "Deployment"
    return replace(
        timed,
        workload=replace(SETTINGS.workload, kind=kind),
        is_coordinated=is_deployment,
        knobs=replace(timed.knobs, waits_for_drain=is_deployment),
        limits=ReplicaLimits(replicas_min=1, replicas_max=8),
        custom=(
            replace(ROOMS, up_per_replica=SESSIONS_PER_POD, down_per_replica=SESSIONS_PER_POD),
        ),
    )


class ServedWorkload:
    """Clients keep `demand` sessions open. The laws are checked every second."""

    def __init__(self, kind, replicas, *, seed, timers, skews_s=(), **settings):
        self.kind = kind
        self.timers = timers
        self.settings = replace(_settings(kind, timers.settings), **settings)
        self.rng = random.Random(seed)
        self.objects = ObjectStore()
        self.api = KubeApi(self.objects)
        self.now_s = 0
        self.pods = []
        self.demand = replicas * SESSIONS_PER_POD
        self.has_samples = True
        self.has_keda = False
        self.has_hpa = not self.settings.leader_scales
        self.checks_state = True
        self.skews_s = skews_s
        self.holds_next_scale_down = False
        self.held_requests = []
        self.on_held = lambda: None
        self.routing_lag_s = 0
        self.has_lost_state = False
        self.load_s = 5
        self.gpus = math.inf
        self.revision = 0
        self.updated_s = -math.inf
        self.is_paused = False
        self.broken_revisions = set()
        self.counts = []
        self.endpoint_counts = []
        self.law = EndpointLaw(self)
        self.session_law = SessionLaw(self)
        self.surplus_law = SurplusLaw(self)
        self.ending_law = EndingLaw(self)
        self.resets_until_s = 0
        self._routed_s = {}
        self._hpa = Hpa(self)
        self._resource = ("apps", f"{kind.lower()}s")
        named = {"metadata": {"name": "chat"}}
        self.objects.create(self._resource, NAMESPACE, named)
        if self.has_hpa:
            self.create_hpa("chat")
        self.scale(replicas)
        self.set_minimum(1)
        is_deployment = kind == "Deployment"
        self.owner = DeploymentController(self) if is_deployment else StatefulSetController(self)
        self.objects.listeners.append(self._on_change)

    @property
    def plain_count(self):
        """The count on which a plain HPA with the same threshold and minimum settles."""
        sessions = max(self.demand, sum(len(pod.sessions) for pod in self.pods))
        if self.has_hpa:
            # A dead engine's last gauge is in Prometheus's total for as long as its pod exists.
            sessions += sum(pod.load or 0 for pod in self.pods if pod.gauge is not None)
        return max(self.minimum, math.ceil(sessions / SESSIONS_PER_POD))

    @property
    def active(self):
        return [pod for pod in self.pods if not pod.is_terminating]

    @property
    def endpoints(self):
        return [pod for pod in self.pods if pod.is_endpoint]

    @property
    def running(self):
        return [pod for pod in self.pods if pod.controller is not None]

    @property
    def leader(self):
        leaders = (pod for pod in self.running if pod.controller.is_leader())
        return next((pod for pod in leaders if not pod.is_cut_from_api), None)

    @property
    def is_partitioned(self):
        return any(pod.is_cut_from_peers or not pod.has_store for pod in self.running)

    def events(self, reason):
        events = self.objects.list_objects(("", "events"))
        return [event for event in events if event["reason"] == reason]

    def create_hpa(self, name, *, target="chat"):
        spec = {"scaleTargetRef": {"kind": self.kind, "name": target}}
        self.objects.create(HPAS, NAMESPACE, {"metadata": {"name": name}, "spec": spec})

    async def deliver_held_requests(self):
        """Return the API server's codes."""
        requests, self.held_requests = self.held_requests, []
        return [(await DirectTransport(self.api).send(request)).status for request in requests]

    def _on_change(self, change):
        """The controller watches its workload, so it follows the leader's count at once."""
        if change.resource == self._resource and change.after["spec"]["replicas"] != self.replicas:
            self.replicas = change.after["spec"]["replicas"]
            self.counts.append(self.replicas)
            self.owner.sync()

    def snapshot(self):
        return self.leader.controller.snapshot()

    def scale(self, replicas, *, is_hpa=False):
        self.replicas, self.was_scaled_by_hpa = replicas, is_hpa
        if not is_hpa:
            self.scaled_by_hand_s = self.now_s
        self.counts.append(replicas)
        self.objects.merge(self._resource, NAMESPACE, "chat", {"spec": {"replicas": replicas}})

    def set_minimum(self, replicas):
        self.minimum = replicas
        if self.has_hpa:
            self.objects.merge(HPAS, NAMESPACE, "chat", {"spec": {"minReplicas": replicas}})

    def update(self, *, crashes=False):
        self.revision = max(self.revision, *self.broken_revisions, 0) + 1
        self.updated_s = self.now_s
        if crashes:
            self.broken_revisions.add(self.revision)

    def roll_back(self):
        while self.revision in self.broken_revisions:
            self.revision -= 1
            self.updated_s = self.now_s

    async def run(self, seconds):
        for _ in range(seconds):
            await asyncio.sleep(1)
            self.now_s += 1
            self.pods = [pod for pod in self.pods if await pod.tick()]
            if self.has_hpa:
                self._hpa.tick()
            if self.now_s < self.resets_until_s and self.now_s % RESET_S == 0:
                self.scale(1)
            self.owner.sync()
            self._schedule()
            self._report_status()
            self._open_sessions()
            self.endpoint_counts.append(len(self.endpoints))
            self.session_law.check()
            self.law.check()
            self.surplus_law.check()
            self.ending_law.check()

    async def until(self, condition, *, timeout_s=300):
        for _ in range(timeout_s):
            if condition():
                return
            await self.run(1)
        raise AssertionError(f"not within {timeout_s} s\n{self.describe()}")

    def has_settled_at(self, count):
        is_updated = all(pod.revision == self.revision for pod in self.pods)
        return is_updated and len(self.pods) == len(self.endpoints) == self.replicas == count

    def describe(self):
        lines = [f"at {self.now_s} s: {self.replicas} replicas, demand {self.demand}"]
        for pod in self.pods:
            state = f"gpu={pod.has_gpu} healthy={pod.is_healthy} deleted={pod.is_terminating}"
            state += f" sessions={len(pod.sessions)} gauge={pod.gauge} cost={pod.cost}"
            lines.append(f"{pod.name} {state} {pod.metadata['labels']}")
        if self.leader is not None:
            lines += [str(self.snapshot().status), self.snapshot().why]
        return "\n".join(lines)

    async def answer(self, text):
        """Respond as Prometheus does: with the total and its coverage, or with each pod's load."""
        loads = {pod.name: pod.load for pod in self.running if pod.load is not None}
        if not loads:
            rows = []
        elif "hpa_q" in text:
            totals = {"v": sum(loads.values()), "n": len(loads), "age": 1}
            rows = [({"hpa_q": row}, value) for row, value in totals.items()]
        else:
            rows = [({"instance": name}, load) for name, load in loads.items()]
        at_ms = int(LoopWallClock().unix_s() * 1000)
        series = [
            TimeSeries(labels, (TimedSample(at_ms, Decimal(value)),)) for labels, value in rows
        ]
        return QuerySucceeded(series=tuple(series))

    def _report_status(self):
        """Only a change gives the workload a new version."""
        status = {
            "replicas": len(self.active),
            "readyReplicas": sum(pod.is_ready for pod in self.active),
            "observedGeneration": self.revision,
        }
        if self.objects.read(self._resource, NAMESPACE, "chat").get("status") != status:
            self.objects.merge(self._resource, NAMESPACE, "chat", {"status": status})

    def _open_sessions(self):
        self._routed_s |= dict.fromkeys(self.endpoints, self.now_s)
        since_s = self.now_s - self.routing_lag_s
        endpoints = [
            pod
            for pod in self.pods
            if pod.is_loaded and self._routed_s.get(pod, -math.inf) >= since_s
        ]
        if endpoints:
            for _ in range(self.demand - sum(len(pod.sessions) for pod in self.pods)):
                end_s = self.now_s + self.rng.randint(5, self.timers.session_s_max)
                self.rng.choice(endpoints).sessions.append(end_s)

    def _schedule(self):
        """A terminating pod keeps its GPU."""
        free = self.gpus - sum(pod.has_gpu for pod in self.pods)
        for pod in self.active:
            if free > 0 and not pod.has_gpu:
                free -= 1
                pod.start(load_s=math.inf if pod.revision in self.broken_revisions else self.load_s)

    def create(self, name, revision, index=None):
        self.pods.append(ServerPod(self, name, revision=revision, index=index))

    def remove(self, pod, *, is_scale_down):
        if is_scale_down and self.now_s > self.scaled_by_hand_s + 1:
            self.session_law.note_deletion(pod)
        pod.delete()


@asynccontextmanager
async def served(kind, replicas, *, seed=0, timers=SHORT, **settings):
    """Yield a workload whose pods all serve, under the load that needs them."""
    workload = ServedWorkload(kind, replicas, seed=seed, timers=timers, **settings)
    try:
        await workload.run(20)
        assert workload.has_settled_at(replicas), workload.describe()
        workload.endpoint_counts.clear()
        yield workload
        workload.session_law.check()
    finally:
        for pod in workload.pods:
            await pod.close()
