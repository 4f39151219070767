"""A workload of `ServerPod`s in virtual time, with its controller, HPA, Prometheus and clients."""

import asyncio
import math
import random
from collections import deque
from contextlib import asynccontextmanager
from decimal import Decimal
from typing import Final

from msgspec.structs import replace

from springtide.replicas.model.behavior import SAFE, Publication
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.query_result import QuerySucceeded, TimedSample, TimeSeries
from springtide.replicas.model.settings import LabelSettings, PullSettings, WindowSettings
from tests.support.fakes.kube_api import KubeApi
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.members import ROOMS, SETTINGS, LoopWallClock
from tests.support.harness.serving.law import EndpointLaw
from tests.support.harness.serving.pod import NAMESPACE, ServerPod

HPAS: Final = ("autoscaling", "horizontalpodautoscalers")
SESSIONS_PER_POD: Final = 4
HPA_PERIOD_S: Final = 5
HPA_WINDOW: Final = 3
"""How many of its last recommendations hold back a scale-down."""


def _settings(kind):
    is_deployment = kind == "Deployment"
    return replace(
        SETTINGS,
        workload=replace(SETTINGS.workload, kind=kind),
        is_coordinated=is_deployment,
        knobs=replace(SAFE, waits_for_drain=is_deployment, publication=Publication.EARLY),
        limits=ReplicaLimits(replicas_min=1, replicas_max=8),
        schedule=RoundSchedule(period_ms=10_000),
        windows=WindowSettings(down_ms=20_000),
        pull=PullSettings(interval_ms=5_000, export_interval_ms=1_000, scrape_interval_ms=4_000),
        labels=LabelSettings(is_ready_early=True, init_wait_ms=10_000),
        custom=(
            replace(ROOMS, up_per_replica=SESSIONS_PER_POD, down_per_replica=SESSIONS_PER_POD),
        ),
        unavailable_timeout_ms=60_000,
    )


class ServedWorkload:
    """Clients keep `demand` sessions open. The law is checked every second."""

    def __init__(self, kind, replicas, *, seed, **settings):
        self.kind = kind
        self.settings = replace(_settings(kind), **settings)
        self.rng = random.Random(seed)
        self.objects = ObjectStore()
        self.api = KubeApi(self.objects)
        self.now_s = 0
        self.pods = []
        self.demand = replicas * SESSIONS_PER_POD
        self.has_samples = True
        self.has_keda = False
        self.load_s = 5
        self.revision = 0
        self.is_paused = False
        self.broken_revisions = set()
        self.counts = []
        self.endpoint_counts = []
        self.law = EndpointLaw(self)
        self._scraped = []
        self._recommendations = deque(maxlen=HPA_WINDOW)
        self._resource = ("apps", f"{kind.lower()}s")
        named = {"metadata": {"name": "chat"}}
        self.objects.create(self._resource, NAMESPACE, named)
        target = {"scaleTargetRef": {"kind": kind, "name": "chat"}}
        self.objects.create(HPAS, NAMESPACE, {**named, "spec": target})
        self.scale(replicas)
        self.set_minimum(1)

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
        return next((pod for pod in self.running if pod.controller.is_leader()), None)

    def snapshot(self):
        return self.leader.controller.snapshot()

    def scale(self, replicas):
        self.replicas = replicas
        self.counts.append(replicas)
        self.objects.merge(self._resource, NAMESPACE, "chat", {"spec": {"replicas": replicas}})

    def set_minimum(self, replicas):
        self.minimum = replicas
        self.objects.merge(HPAS, NAMESPACE, "chat", {"spec": {"minReplicas": replicas}})

    def update(self, *, crashes=False):
        self.revision = max(self.revision, *self.broken_revisions, 0) + 1
        if crashes:
            self.broken_revisions.add(self.revision)

    def roll_back(self):
        while self.revision in self.broken_revisions:
            self.revision -= 1

    async def run(self, seconds):
        for _ in range(seconds):
            await asyncio.sleep(1)
            self.now_s += 1
            self.pods = [pod for pod in self.pods if await pod.tick()]
            if self.now_s % HPA_PERIOD_S == 0:
                self._autoscale()
            if self.kind == "Deployment":
                self._sync_deployment()
            else:
                self._sync_stateful_set()
            status = {"status": {"replicas": len(self.active)}}
            self.objects.merge(self._resource, NAMESPACE, "chat", status)
            self._open_sessions()
            self.endpoint_counts.append(len(self.endpoints))
            self.law.check()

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
            state = f"healthy={pod.is_healthy} sessions={len(pod.sessions)} cost={pod.cost}"
            lines.append(f"{pod.name} {state} {pod.metadata['labels']}")
        if self.leader is not None:
            lines += [str(self.snapshot().status), self.snapshot().why]
        return "\n".join(lines)

    async def answer(self, text):
        """Respond as Prometheus does: with the total and its coverage, or with each pod's load."""
        loads = {pod.name: len(pod.sessions) for pod in self.running}
        if not self.has_samples:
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

    def _open_sessions(self):
        endpoints = self.endpoints
        if endpoints:
            for _ in range(self.demand - sum(len(pod.sessions) for pod in self.pods)):
                self.rng.choice(endpoints).sessions.append(self.now_s + self.rng.randint(5, 40))

    def _autoscale(self):
        """Scale to the larger metric of the last scrape, and never down while one is missing."""
        scraped = self._scraped if self.has_samples else []
        self._scraped = [pod.controller.snapshot() for pod in self.running]
        desired = [sample.expected for sample in scraped if sample.expected is not None]
        floors = [sample.stateful_index for sample in scraped if sample.stateful_index is not None]
        has_floor = len(floors) >= len(self.active)
        if self.has_keda:
            floors = {sample.workload_floor for sample in scraped} - {None}
            has_floor = bool(floors)
        wanted = max([self.minimum, *desired, *floors])
        if not desired or not has_floor:
            wanted = max(wanted, self.replicas)
        self._recommendations.append(wanted)
        wanted = max(wanted, min(self.replicas, max(self._recommendations)))
        if wanted != self.replicas:
            self.scale(wanted)

    def _sync_deployment(self):
        """As `rolloutRolling` with the default strategy; a changed count goes to the new pods."""
        # As `ActivePodsWithRanks`: unready pods go first, then the cheapest, then the newest.
        pods = sorted(self.active, key=lambda pod: (pod.is_ready, pod.cost, -pod.created_s))
        new = [pod for pod in pods if pod.revision == self.revision]
        old = [pod for pod in pods if pod.revision != self.revision]
        while len(new) > self.replicas:
            new.pop(0).delete()
        available_min = self.replicas - self.replicas // 4
        spare = len(old) + sum(pod.is_ready for pod in new) - available_min
        if spare > 0 and not self.is_paused:
            for pod in old[:spare]:
                pod.delete()
        room = self.replicas + math.ceil(self.replicas / 4) - len(self.active)
        for _ in range(min(room, self.replicas - len(new))):
            self._create(f"chat-{self.rng.getrandbits(32):08x}")

    def _sync_stateful_set(self):
        """A parallel StatefulSet, whose operator deletes the pods of a release that was undone."""
        for pod in self.active:
            is_undone = pod.revision in self.broken_revisions and pod.revision != self.revision
            if pod.index > self.replicas or is_undone:
                pod.delete()
        for index in set(range(1, self.replicas + 1)) - {pod.index for pod in self.pods}:
            self._create(f"chat-{index - 1}", index)
        old = [pod for pod in self.pods if pod.revision != self.revision]
        if old and all(pod.is_ready and not pod.is_terminating for pod in self.pods):
            max(old, key=lambda pod: pod.index).delete()

    def _create(self, name, index=None):
        load_s = math.inf if self.revision in self.broken_revisions else self.load_s
        self.pods.append(ServerPod(self, name, revision=self.revision, load_s=load_s, index=index))


@asynccontextmanager
async def served(kind, replicas, *, seed=0, **settings):
    """Yield a workload whose pods all serve, under the load that needs them."""
    workload = ServedWorkload(kind, replicas, seed=seed, **settings)
    try:
        await workload.run(20)
        assert workload.has_settled_at(replicas), workload.describe()
        workload.endpoint_counts.clear()
        yield workload
    finally:
        for pod in workload.pods:
            await pod.close()
