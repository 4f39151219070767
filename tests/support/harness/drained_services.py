"""The autoscaler beside services and Jobs without devices, on nodes that are mostly idle."""

import asyncio
from collections import Counter
from random import Random

from springtide.base.taints import DELETION_TAINT
from springtide.base.timestamps import parse_timestamp
from springtide.engine.scaledown.inputs import Manager, ScaleDownOptions
from springtide.wire.k8s.api_resources import JOBS
from tests.support.builders.gpu_clusters import stored
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, AutoscaledCluster
from tests.support.reference.played_jobs import PlayedJobs

EVERYTHING = [{"operator": "Exists"}]
TICK_S = 5
COLLECT_S = 45
"""A pod on a terminated machine shows as ready until it is collected."""


def pod_spec(**spec):
    return stored("pod", {"cpu": "500m"}, **spec)["spec"]


class DrainedServices(AutoscaledCluster):
    """A new pod goes to the emptiest node whose taints it tolerates, which is often the drained one.

    `outages` has the seconds in which a service with several replicas had none that served.
    `unevicted` has the pods that were on their node before its drain, and ended with it.
    """

    def __init__(self, nodes, seed=0):
        super().__init__(a=Pool(target=nodes, min_size=1, boot_s=0, driver_s=0))
        self.resources += (JOBS,)
        self.store.is_graceful = True
        self.cloud.tick()
        self.rng, self.played = Random(seed), PlayedJobs(self.store)
        self.outages, self.unevicted = Counter(), []
        self.returns = True
        self._services, self._tainted_s, self._lost_s = {}, {}, {}

    @property
    def nodes(self):
        return sorted(name for _, name in self.store.objects[NODE_KIND])

    def serve(self, app, nodes, *, start_s=60, tolerations=()):
        """Add a service with a ready pod on each of these nodes."""
        self._services[app] = len(nodes), start_s, pod_spec(tolerations=list(tolerations))
        for node in nodes:
            self._create_pod(app, self.wall_clock.unix_s() - 7200, nodeName=node)

    def start(self, election=None, **settings):
        options = ScaleDownOptions(manager=Manager.SPRINGTIDE, unneeded_s=60, recheck_s=60)
        return super().start(election, **{"scale_down": options} | settings)

    async def run(self, seconds):
        for _ in range(seconds // TICK_S):
            now_s = self.wall_clock.unix_s()
            self.cloud.tick()
            self._collect(now_s)
            self.played.tick(now_s)
            for app in self._services:
                self._play_service(app, now_s)
            self._place()
            await asyncio.sleep(TICK_S)
        await super().run(0)

    def _pods(self):
        pods = self.store.list_objects(POD_KIND)
        return [pod for pod in pods if pod["status"]["phase"] in {"Pending", "Running"}]

    def _collect(self, now_s):
        for pod in self._pods():
            name, node = pod["metadata"]["name"], pod["spec"].get("nodeName")
            if not node or node in self.nodes:
                continue
            if name not in self._lost_s:
                created_s = parse_timestamp(pod["metadata"]["creationTimestamp"])
                if created_s < self._tainted_s.get(node, now_s):
                    self.unevicted.append(name)
            if now_s >= self._lost_s.setdefault(name, now_s) + COLLECT_S:
                self.store.evict("default", name, {})

    def _play_service(self, app, now_s):
        replicas, start_s, _ = self._services[app]
        present = serving = 0
        for pod in self._pods():
            metadata = pod["metadata"]
            if metadata["labels"]["app"] != app:
                continue
            if "deletionTimestamp" in metadata:
                self.store.delete(POD_KIND, "default", metadata["name"], {})
                continue
            present += 1
            has_started = now_s >= parse_timestamp(metadata["creationTimestamp"]) + start_s
            if has_started and pod["spec"].get("nodeName") in self.nodes:
                serving += 1
                if not pod["status"].get("conditions"):
                    ready = {
                        "phase": "Running",
                        "conditions": [{"type": "Ready", "status": "True"}],
                    }
                    self.store.merge(POD_KIND, "default", metadata["name"], {"status": ready})
        for _ in range(present, replicas):
            self._create_pod(app, now_s)
        if replicas > 1 and not serving:
            self.outages[app] += TICK_S

    def _create_pod(self, app, created_s, **spec):
        owner = {"kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
        metadata = {
            "name": f"{app}-{next(self._numbers)}",
            "labels": {"app": app},
            "ownerReferences": [owner],
            "creationTimestamp": timestamp(created_s),
        }
        pod = {"metadata": metadata, "spec": self._services[app][2] | spec}
        self.store.create(POD_KIND, "default", pod | {"status": {"phase": "Pending"}})

    def _place(self):
        for node in self.store.list_objects(NODE_KIND):
            for taint in node["spec"].get("taints", ()):
                if taint["key"] == DELETION_TAINT:
                    self._tainted_s[node["metadata"]["name"]] = int(taint["value"])
        load = Counter(pod["spec"].get("nodeName") for pod in self._pods())
        for pod in self._pods():
            if pod["spec"].get("nodeName"):
                continue
            may_return = self.returns and pod["spec"].get("tolerations")
            nodes = [name for name in self.nodes if may_return or name not in self.tainted]
            node = min(nodes, key=lambda name: (load[name], self.rng.random()))
            load[node] += 1
            self.store.merge(
                POD_KIND, "default", pod["metadata"]["name"], {"spec": {"nodeName": node}}
            )
