"""An in-memory cluster with Deployments, whose controllers and kubelets act in virtual time."""

import asyncio
import json
from collections import Counter
from contextlib import asynccontextmanager
from copy import deepcopy
from itertools import count

from springtide.base.timestamps import format_timestamp, parse_timestamp
from springtide.model.deletion_costs import deletion_cost
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.move import MOVE_ANNOTATION
from springtide.model.workload import HASH_LABEL
from tests.support.harness.autoscaler import VirtualWallClock
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

GPU = "nvidia.com/gpu"
PODS, DEPLOYMENTS, REPLICA_SETS = (RESOURCES[kind] for kind in ("Pod", "Deployment", "ReplicaSet"))
GRACE_S = 5


def name_of(obj):
    return obj["metadata"]["name"]


def node_of(pod):
    return pod["spec"].get("nodeName")


def is_ready(pod):
    return any(c["type"] == "Ready" and c["status"] == "True" for c in _conditions(pod))


def _conditions(pod):
    return pod.get("status", {}).get("conditions", ())


def _is_live(pod):
    return "deletionTimestamp" not in pod["metadata"] and pod["status"]["phase"] != "Failed"


def _controller_of(pod):
    owners = pod["metadata"].get("ownerReferences", ())
    return next((owner["name"] for owner in owners if owner.get("controller")), None)


class ServingCluster(LiveGangs):
    """Nodes have eight GPUs. A new pod is ready after `load_s`, unless it `is_stuck`.

    `broken` lists each time that a ready replica went although its service then had too few.
    """

    def __init__(self, nodes):
        self.objects = GangCluster(*nodes, resource=GPU)
        self.objects.others.clear()
        super().__init__(self.objects)
        self.store.is_graceful = True
        self.load_s = 20
        self.is_stuck = lambda _pod: False
        self.syncs_replica_sets = True
        self.broken, self.created, self.evicted = [], [], []
        self._clock, self._numbers, self._started_s = VirtualWallClock(), count(), {}

    def deploy(self, name, nodes, gpus=4, *, metadata=None, pod=None, **spec):
        """Create a Deployment that has one ready replica on each of these nodes."""
        container = {"name": "main", "image": f"{name}:1", "resources": {"limits": {GPU: gpus}}}
        template = {
            "metadata": {"labels": {"app": name}, **(metadata or {})},
            "spec": {
                "schedulerName": GANG_SCHEDULER,
                "priority": 1000,
                "containers": [container],
                **(pod or {}),
            },
        }
        spec |= {
            "replicas": len(nodes),
            "template": template,
            "selector": {"matchLabels": {"app": name}},
        }
        deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "spec": spec}
        deployment["metadata"] = {"name": name, "generation": 1}
        replica_set = self._add_replica_set(self.store.create(DEPLOYMENTS, "default", deployment))
        for node in nodes:
            pod = self._add_pod(replica_set)
            self._update(pod, {"spec": {"nodeName": node}})
            self._report(pod, is_ready=True)
        self.reconcile()

    def train(self, name="train", size=2, gpus=8, **spec):
        self.objects.pods, self.objects.groups = {}, {}
        self.objects.add_job(name, size, gpus, spec={"schedulerName": GANG_SCHEDULER, **spec})
        self.create(self.objects)

    def change(self, name, **spec):
        """Edit a Deployment. A new template starts a rolling update."""
        generation = self.get(name, "Deployment")["metadata"]["generation"] + 1
        patch = {"metadata": {"generation": generation}, "spec": spec}
        deployment = self.store.merge(DEPLOYMENTS, "default", name, patch)
        if "template" in spec:
            self._add_replica_set(deployment)

    def pods(self, app=None):
        """Return the pods that have neither failed nor been deleted."""
        pods = filter(_is_live, self.store.list_objects(PODS))
        return [pod for pod in pods if app in {None, pod["metadata"].get("labels", {}).get("app")}]

    def nodes_of(self, prefix):
        return sorted(node_of(pod) or "" for pod in self.pods() if name_of(pod).startswith(prefix))

    def successors(self):
        return [p for p in self.pods() if MOVE_ANNOTATION in p["metadata"].get("annotations", {})]

    def status(self):
        return json.loads(self.get(f"{GANG_SCHEDULER}-status", "ConfigMap")["data"]["status"])

    def dump(self):
        kinds = ("Node", "Pod", "PodGroup", "Deployment", "ReplicaSet", "ConfigMap")
        return [obj for kind in kinds for obj in self.store.list_objects(RESOURCES[kind])]

    def stop(self, pod):
        """Delete a pod as the API server does."""
        if node_of(pod) and _is_live(pod):
            deadline = format_timestamp(self._clock.unix_s() + GRACE_S)
            self._update(pod, {"metadata": {"deletionTimestamp": deadline}})
        elif "deletionTimestamp" not in pod["metadata"]:
            self.remove(name_of(pod))

    def make_unready(self, pod):
        """Fail a pod's probe, until it has loaded again."""
        self._started_s[pod["metadata"]["uid"]] = self._clock.unix_s()
        self._report(pod, is_ready=False)

    async def create_pod(self, namespace, body):
        metadata = {**body["metadata"], "creationTimestamp": self._now()}
        await super().create_pod(
            namespace, {**body, "metadata": metadata, "status": {"phase": "Pending"}}
        )
        self.created.append(metadata["annotations"][MOVE_ANNOTATION].split("/")[4])

    async def delete(self, target, *, grace_s=None):
        if (
            target.resource.kind != "Pod"
            or ("default", target.name) not in self.store.objects[PODS]
        ):
            return await super().delete(target, grace_s=grace_s)
        return self._shrink(self.get(target.name))

    async def evict(self, pod, *, is_dry_run=False):
        await super().evict(pod, is_dry_run=True)
        if not is_dry_run:
            self.evicted.append(pod.name)
            self.stop(self.get(pod.name))

    @asynccontextmanager
    async def scheduling(self, *, moves_replicas=True, **settings):
        """Run the controllers, and a scheduler that is killed on exit."""
        async with asyncio.TaskGroup() as group:
            controllers = group.create_task(self.run_controllers())
            async with self.running(name=GANG_SCHEDULER, moves_replicas=moves_replicas, **settings):
                yield
            controllers.cancel()

    async def run_controllers(self):
        while True:
            await asyncio.sleep(0.7)
            self.reconcile()

    def reconcile(self):
        self._run_kubelets()
        for deployment in self.store.list_objects(DEPLOYMENTS):
            if self.syncs_replica_sets:
                self._sync(deployment)

    def _run_kubelets(self):
        now_s = self._clock.unix_s()
        for pod in self.store.list_objects(PODS):
            if deadline := pod["metadata"].get("deletionTimestamp"):
                if parse_timestamp(deadline) <= now_s:
                    self.remove(name_of(pod))
            elif node_of(pod) and _is_live(pod) and not is_ready(pod):
                started_s = self._started_s.setdefault(pod["metadata"]["uid"], now_s)
                has_loaded = now_s >= started_s + self.load_s and not self.is_stuck(pod)
                if has_loaded or pod["status"]["phase"] == "Pending":
                    self._report(pod, is_ready=has_loaded)

    def _sync(self, deployment):
        """Update with `maxUnavailable: 0`: an old pod goes for each new one that is ready."""
        app, wanted = name_of(deployment), deployment["spec"]["replicas"]
        sets = [
            s for s in self.store.list_objects(REPLICA_SETS) if name_of(s).startswith(f"{app}-")
        ]
        newest, *older = sorted(sets, key=lambda item: -item["metadata"]["generation"])
        ready = sum(map(is_ready, self._sync_replica_set(newest, wanted)))
        for replica_set in older:
            size = min(replica_set["spec"]["replicas"], max(wanted - ready, 0))
            ready += sum(map(is_ready, self._sync_replica_set(replica_set, size)))
        owners = Counter(filter(None, map(_controller_of, self.pods(app))))
        status = {
            "observedGeneration": deployment["metadata"]["generation"],
            "replicas": owners.total(),
            "updatedReplicas": owners[name_of(newest)],
            "availableReplicas": ready,
        }
        if status != deployment.get("status"):
            self.store.merge(DEPLOYMENTS, "default", app, {"status": status})

    def _sync_replica_set(self, replica_set, size):
        """As `syncReplicaSet`: adopt the pods that match, and delete the least valuable ones."""
        if size != replica_set["spec"]["replicas"]:
            self.store.merge(
                REPLICA_SETS, "default", name_of(replica_set), {"spec": {"replicas": size}}
            )
        labels = replica_set["spec"]["template"]["metadata"]["labels"].items()
        pods = [pod for pod in self.pods() if labels <= pod["metadata"].get("labels", {}).items()]
        for pod in pods:
            if not _controller_of(pod):
                self._update(pod, {"metadata": {"ownerReferences": [_reference(replica_set)]}})
        pods.sort(
            key=lambda p: (
                bool(node_of(p)),
                is_ready(p),
                deletion_cost(p["metadata"]["annotations"]),
            )
        )
        while len(pods) > size:
            self._shrink(pods.pop(0))
        return pods + [self._add_pod(replica_set) for _ in range(size - len(pods))]

    def _shrink(self, pod):
        app = pod["metadata"]["labels"]["app"]
        left = sum(map(is_ready, self.pods(app))) - 1
        if (
            is_ready(pod)
            and _is_live(pod)
            and left < self.get(app, "Deployment")["spec"]["replicas"]
        ):
            self.broken.append(f"{name_of(pod)} left {app} with {left} ready pods")
        self.stop(pod)

    def _add_replica_set(self, deployment):
        generation, template = (
            deployment["metadata"]["generation"],
            deepcopy(deployment["spec"]["template"]),
        )
        revision = template["metadata"]["labels"][HASH_LABEL] = f"r{generation}"
        name = f"{name_of(deployment)}-{revision}"
        metadata = {
            "name": name,
            "generation": generation,
            "ownerReferences": [_reference(deployment)],
        }
        selector = {"matchLabels": template["metadata"]["labels"]}
        spec = {
            "replicas": deployment["spec"]["replicas"],
            "selector": selector,
            "template": template,
        }
        replica_set = {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": metadata,
            "spec": spec,
        }
        return self.store.create(REPLICA_SETS, "default", replica_set)

    def _add_pod(self, replica_set):
        template = replica_set["spec"]["template"]
        metadata = {
            "annotations": {},
            **template["metadata"],
            "name": f"{name_of(replica_set)}-{next(self._numbers):05}",
            "creationTimestamp": self._now(),
            "ownerReferences": [_reference(replica_set)],
        }
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}
        return self.store.create(PODS, "default", pod | {"status": {"phase": "Pending"}})

    def _report(self, pod, *, is_ready):
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": self._now()}
        self._update(pod, {"status": {"phase": "Running", "conditions": [condition]}})

    def _update(self, pod, patch):
        self.store.merge(PODS, "default", name_of(pod), patch)

    def _now(self):
        return format_timestamp(self._clock.unix_s())


def _reference(owner):
    identity = {"name": name_of(owner), "uid": owner["metadata"]["uid"]}
    return {"apiVersion": "apps/v1", "kind": owner["kind"], **identity, "controller": True}


def stranded(**options):
    """Return three nodes with a replica of four GPUs on two of them, and a gang that needs two."""
    cluster = ServingCluster("abc")
    cluster.deploy("chat", "ab", **options)
    cluster.train()
    return cluster
