"""The autoscaler in virtual time, with a fake cloud and a scheduler that shares no code with it."""

import asyncio
import itertools
import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.server import AutoscalerServer
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.edge.cluster import (
    BUDGETS,
    NODES,
    PODS,
    ClusterUnreachableError,
    EvictionBlockedError,
    Interrupted,
    Resumed,
)
from springtide.edge.machine import SeededRng
from springtide.state.informers import ClusterInformers, watched_resources
from springtide.wire.autoscaler_status import decode_status
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders import profiles
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, node_groups, stored
from tests.support.fakes.cloud import FakeCloud, timestamp
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore

CARD_MIB = 24576
EPOCH_S = 1_800_000_000
TICK_S = 5
NODE_KIND, POD_KIND = ("", "nodes"), ("", "pods")
BUDGET_KIND = ("policy", "poddisruptionbudgets")
ALLOCATED = "hami.io/vgpu-devices-allocated"
UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}


class VirtualWallClock:
    def __init__(self):
        self.monotonic_s = asyncio.get_running_loop().time

    def unix_s(self):
        return EPOCH_S + self.monotonic_s()


class FlakyCluster(MemoryCluster):
    """Watches can be interrupted. `rejects_evictions` acts like an exhausted budget."""

    server = "autoscaler"

    def __init__(self, store):
        super().__init__(store)
        self.evicted, self.rejects_evictions = [], False
        self._handlers, self._connected = [], asyncio.Event()
        self._connected.set()

    async def follow(self, kind, deliver, **scope):
        async def delayed(event):
            await self._connected.wait()
            await deliver(event)

        handlers = [] if scope["scope"].fields else self._handlers
        handlers.append(deliver)
        try:
            await super().follow(kind, delayed, **scope)
        finally:
            handlers.remove(deliver)

    async def connect(self, *, is_up):
        (self._connected.set if is_up else self._connected.clear)()
        for deliver in self._handlers:
            await deliver(Resumed() if is_up else Interrupted(ClusterUnreachableError("cut"), 1))

    async def evict(self, pod, *, is_dry_run=False):
        if self.rejects_evictions:
            raise EvictionBlockedError("the budget is exhausted")
        await super().evict(pod, is_dry_run=is_dry_run)
        if not is_dry_run:
            self.evicted.append(pod.name)


class AutoscaledCluster:
    """Groups have descending priorities. `documents` is the autoscaler's `-f` input."""

    def __init__(self, **pools):
        self.store, self.wall_clock = ObjectStore(), VirtualWallClock()
        self.cluster = FlakyCluster(self.store)
        self.cloud = FakeCloud(self.store, self.wall_clock, pools)
        self.logs, self.killed = [], []
        self.reuses_names = False
        self.resources = (NODES, PODS, BUDGETS)
        self._workloads, self._numbers, self._version = {}, itertools.count(), 0
        capacity = {"cpu": "32", "memory": "128Gi"}
        groups = {
            name: {
                "priority": 99 - rank,
                "template": {"labels": {"pool": name}, "capacity": capacity},
            }
            for rank, name in enumerate(pools)
        }
        self.documents = [node_groups(**groups)] + [
            profiles.document(
                name,
                nodeSelector={"matchLabels": {"pool": name}},
                devices=[profiles.CARDS | {"count": pool.cards}],
            )
            for name, pool in pools.items()
        ]

    def start(self, election=None, **settings):
        """Start an autoscaler process. Cancelling the result kills it."""

        async def inline(function):
            if not informers.keeps_raws:
                return function()
            with ThreadPoolExecutor(1) as pool:  # Extender calls run their own event loop.
                return pool.submit(function).result()

        def log(event, **fields):
            self.logs.append({"event": event, **fields})

        files = decode([InputSource("config", json.dumps(self.documents).encode())])
        informers = ClusterInformers(self.cluster, files, log=log, resources=self.resources)
        self.context = AutoscalerContext(
            cluster=self.cluster,
            informers=informers,
            settings=AutoscalerSettings(**{"expanders": ("priority",), "scan_s": 30, **settings}),
            clock=self.wall_clock,
            wall_clock=self.wall_clock,
            rng=SeededRng(0),
            log=log,
            offload=inline,
        )
        server = AutoscalerServer(self.context, lambda: self.open_provider(files, log), election)

        async def process():
            await asyncio.gather(informers.run(), server.run())

        self.process = asyncio.create_task(process())
        return self.process

    def open_provider(self, _files, _log):
        return nullcontext(self.cloud)

    def add_watched(self, obj):
        """Create an object of a kind that is not watched otherwise."""
        (api,) = (api for api in watched_resources() if api.kind == obj["kind"])
        if api not in self.resources:
            self.resources += (api,)
        self.store.create((api.group, api.plural), obj["metadata"].get("namespace", ""), obj)

    def deploy(self, app, replicas, mib=8000, annotations=None, **spec):
        """Keep this many pods of one card share each."""
        self._workloads[app] = replicas, mib, annotations or {}, spec
        self._version = 0

    def forbid_disruption(self, app):
        spec = {"selector": {"matchLabels": {"app": app}}}
        budget = {"metadata": {"name": app}, "spec": spec, "status": {"disruptionsAllowed": 0}}
        self.store.create(BUDGET_KIND, "default", budget)

    async def run(self, seconds):
        for _ in range(seconds // TICK_S):
            self.cloud.tick()
            if self._version != self.store.version:
                self.replicate()
                self._schedule()
                self._version = self.store.version
            await asyncio.sleep(TICK_S)
        bugs = [entry["traceback"] for entry in self.logs if entry["event"] == "bug"]
        assert not bugs, bugs[0]
        assert not self.killed, "a node was deleted under running pods"

    @property
    def targets(self):
        return {name: pool.target for name, pool in self.cloud.pools.items()}

    @property
    def pending(self):
        pods = self.store.list_objects(POD_KIND)
        own = (pod for pod in pods if pod["metadata"]["namespace"] != "kube-system")
        return [pod for pod in own if "nodeName" not in pod["spec"]]

    @property
    def tainted(self):
        return {
            node["metadata"]["name"]
            for node in self.store.list_objects(NODE_KIND)
            if any(taint["effect"] == "NoSchedule" for taint in node["spec"].get("taints", ()))
        }

    @property
    def status(self):
        stored_status = self.store.list_objects(("", "configmaps"))[-1]
        return decode_status(stored_status["data"]["status"], "status")

    @property
    def problems(self):
        """Return the scope, name and class of each problem, which the metric must show too."""
        listed = {(item.scope, item.name, item.error_class) for item in self.status.problems}
        (metric,) = self.context.metrics.problems.collect()
        assert {tuple(sample.labels.values()) for sample in metric.samples} == listed
        return listed

    def events(self, reason):
        events = self.store.list_objects(("", "events"))
        return [event["message"] for event in events if event["reason"] == reason]

    def replicate(self):
        pods = self.store.list_objects(POD_KIND)
        for app, (replicas, mib, annotations, spec) in self._workloads.items():
            app_pods = [
                pod["metadata"] for pod in pods if pod["metadata"]["labels"].get("app") == app
            ]
            for metadata in app_pods[replicas:]:
                self.store.delete(POD_KIND, "default", metadata["name"], {})
            taken = {metadata["name"] for metadata in app_pods}
            free = (name for rank in range(replicas) if (name := f"{app}-{rank}") not in taken)
            for _ in range(len(app_pods), replicas):
                uid = f"{app}-{next(self._numbers)}"
                name = next(free) if self.reuses_names else uid
                pod = stored(name, {GPU: 1, GPU_MEMORY: mib}, **spec)
                owner = {"kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
                pod["metadata"] |= {
                    "uid": uid,
                    "labels": {"app": app},
                    "annotations": annotations,
                    "ownerReferences": [owner],
                    "creationTimestamp": timestamp(self.wall_clock.unix_s()),
                }
                pod["status"]["conditions"] = [UNSCHEDULABLE]
                self.store.create(POD_KIND, "default", pod)

    def _schedule(self):
        """Place pending pods first fit, avoiding soft taints."""
        used, tainted = Counter(), self.tainted
        for pod in self.store.list_objects(POD_KIND):
            if allocation := pod["metadata"]["annotations"].get(ALLOCATED):
                card, _, mib, _ = allocation.split(",")
                used[card] += int(mib)
                if ("", pod["spec"]["nodeName"]) not in self.store.objects[NODE_KIND]:
                    self.killed.append(pod["metadata"]["name"])
        nodes = sorted(
            self.store.list_objects(NODE_KIND), key=lambda node: "taints" in node["spec"]
        )
        cards = [
            (name, f"GPU-{name}-{index}")
            for node in nodes
            if (name := node["metadata"]["name"]) not in tainted
            and not node["spec"].get("unschedulable")
            for index in range(int(node["status"]["allocatable"].get(GPU, 0)) // 10)
        ]
        for pod in self.pending:
            mib = int(pod["spec"]["containers"][0]["resources"]["limits"][GPU_MEMORY])
            pool = pod["spec"].get("nodeSelector", {}).get("pool", "")
            for node, card in cards:
                if node.startswith(pool) and used[card] + mib <= CARD_MIB:
                    used[card] += mib
                    annotations = {"hami.io/vgpu-node": node, ALLOCATED: f"{card},NVIDIA,{mib},0:;"}
                    bound = {
                        "metadata": {"annotations": annotations},
                        "spec": {"nodeName": node},
                        "status": {"phase": "Running", "conditions": None},
                    }
                    self.store.merge(POD_KIND, "default", pod["metadata"]["name"], bound)
                    break
