"""The real companion with its default settings, among models that share no code with it."""

import asyncio
import random
from collections import Counter

from springtide.apps.autoscaler.settings import AutoscalerSettings
from tests.support.fakes.cloud import timestamp
from tests.support.harness.autoscaler import EPOCH_S, NODE_KIND, POD_KIND, TICK_S, UNSCHEDULABLE
from tests.support.harness.companion import SYSTEM, CompanionCluster, ScalingGroup
from tests.support.harness.mixed.cloud import SlowCloud
from tests.support.harness.mixed.cluster_autoscaler import ClusterAutoscaler
from tests.support.harness.mixed.filters import fits
from tests.support.harness.mixed.hami import HamiScheduler
from tests.support.harness.mixed.pools import AGENT_POOL, NODES_MAX
from tests.support.harness.mixed.records import Pod


class MixedCluster(CompanionCluster):
    """`services` has the replicas and shape of each service. `pods` exist now, and `ended` did."""

    def __init__(self, pools, seed):
        groups = [
            ScalingGroup(f"aks-{pool.name}-1-vmss", {AGENT_POOL: pool.name}, max_size=NODES_MAX)
            for pool in pools
        ]
        super().__init__(*groups)
        rng = random.Random(seed)
        self.documents = [pool.export() for pool in pools]
        self.services, self.pods, self.ended = {}, {}, []
        self.cloud = SlowCloud(self.store, rng, self._numbers)
        self._hami = HamiScheduler(self.store, rng)
        self._autoscaler = ClusterAutoscaler(self.store, self.cloud, pools)

    @property
    def elapsed_s(self):
        return round(self.wall_clock.unix_s() - EPOCH_S)

    def start(self, election=None, **settings):
        shipped = AutoscalerSettings()
        defaults = {"expanders": shipped.expanders, "scan_s": shipped.scan_s}
        return super().start(election, **defaults | settings)

    async def run(self, seconds):
        for _ in range(seconds // TICK_S):
            self.tick()
            await asyncio.sleep(TICK_S)
        bugs = [entry["traceback"] for entry in self.logs if entry["event"] == "bug"]
        assert not bugs, bugs[0]

    def tick(self):
        now_s = self.elapsed_s
        self._notice_evictions()
        self._scale_services()
        for pod in list(self.pods.values()):
            if pod.is_complete(now_s):
                self._delete(pod)
        self.cloud.boot(now_s)
        self._autoscale(now_s)
        pending = [pod for pod in self.pods.values() if not pod.node]
        self._hami.schedule(now_s, pending, self.cloud.machines.values(), self.tainted)

    def add_pod(self, app, shape, duration_s=None):
        name = f"{app}-{next(self._numbers)}"
        self.pods[name] = Pod(name, app, shape, self.elapsed_s, duration_s)
        version, kind = ("batch/v1", "Job") if duration_s else ("apps/v1", "ReplicaSet")
        owner = {"apiVersion": version, "kind": kind, "name": app, "uid": app, "controller": True}
        pod = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": name,
                "uid": name,
                "labels": {"app": app},
                "annotations": {},
                "creationTimestamp": timestamp(self.wall_clock.unix_s()),
                "ownerReferences": [owner],
            },
            "spec": {"containers": [{"name": "main", "resources": shape.resources()}]},
            "status": {"phase": "Pending", "conditions": [UNSCHEDULABLE]},
        }
        self.store.create(POD_KIND, "default", pod)

    def _autoscale(self, now_s):
        self._autoscaler.scale_down(now_s)
        self._collect_garbage()
        self._autoscaler.scale_up(now_s, *self._bind_placeholders())

    def _notice_evictions(self):
        """A Job whose pod was evicted starts again from the beginning."""
        for name in self.cluster.evicted:
            if pod := self.pods.get(name):
                self._release(pod)
                if pod.duration_s:
                    self.add_pod(pod.app, pod.shape, pod.duration_s)

    def _scale_services(self):
        for app, (replicas, shape) in self.services.items():
            own = [pod for pod in self.pods.values() if pod.app == app]
            for pod in _deletion_order(own)[: max(0, len(own) - replicas)]:
                self._delete(pod)
            for _ in range(len(own), replicas):
                self.add_pod(app, shape)

    def _delete(self, pod):
        self.store.delete(POD_KIND, "default", pod.name, {})
        self._release(pod)

    def _release(self, pod):
        self.ended.append(self.pods.pop(pod.name))
        if pod.node:
            self.cloud.machines[pod.node].shapes.remove(pod.shape)

    def _collect_garbage(self):
        """Delete the companion's pods whose node or owner is gone."""
        nodes, pods = self.store.objects[NODE_KIND], self.placeholders
        uids = {item["metadata"]["uid"] for item in (*nodes.values(), *pods)}
        for pod in pods:
            owners = {owner["uid"] for owner in pod["metadata"].get("ownerReferences", ())}
            node = pod["spec"].get("nodeName")
            if owners - uids or (node and ("", node) not in nodes):
                self.store.delete(POD_KIND, SYSTEM, pod["metadata"]["name"], {})

    def _bind_placeholders(self):
        """Return the companion's pods that stay pending, and the others with their nodes."""
        nodes = {node["metadata"]["name"]: node for node in self.store.list_objects(NODE_KIND)}
        pending, placed = [], []
        for pod in sorted(self.placeholders, key=lambda pod: "nodeName" not in pod["spec"]):
            if name := pod["spec"].get("nodeName"):
                placed.append((pod, nodes[name]))
            elif name := next((key for key, node in nodes.items() if fits(pod, node, placed)), ""):
                bound = {"spec": {"nodeName": name}}
                self.store.merge(POD_KIND, SYSTEM, pod["metadata"]["name"], bound)
                placed.append((pod, nodes[name]))
            else:
                pending.append(pod)
        return pending, placed


def _deletion_order(pods):
    """As the ReplicaSet controller: pending pods, then those that share a node, then the newest."""
    on_node = Counter(pod.node for pod in pods)
    return sorted(pods, key=lambda pod: (bool(pod.node), -on_node[pod.node], -pod.created_s))
