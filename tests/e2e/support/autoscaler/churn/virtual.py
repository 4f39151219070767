"""Runs phases in virtual time, with models of the controllers, Kueue and kube-scheduler.

Like the real scheduler, the model avoids soft taints and then takes the emptiest node. It tries the
pending pods in a random order.
"""

import asyncio
from collections import Counter, defaultdict
from copy import deepcopy
from math import ceil, inf
from random import Random

from springtide.edge.cluster import EvictionBlockedError
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.state.informers import watched_resources
from springtide.wire.k8s.api_resources import (
    CAPACITY_BUFFERS,
    PROVISIONING_REQUESTS,
    TEMPLATE_RESOURCES,
)
from tests.e2e.support.autoscaler.churn.bookings import ENDLESS_LABEL, QUEUE_LABEL, kueue_objects
from tests.e2e.support.autoscaler.churn.history import (
    CONSUME,
    Cluster,
    Event,
    is_provisioned,
    node_of,
    phase_end,
    requests,
    scale_up,
)
from tests.e2e.support.autoscaler.churn.workload import (
    GPU,
    MAX_SIZE,
    NAMESPACE,
    TEMPLATES,
    group_entries,
)
from tests.support.builders.gpu_clusters import plain_node
from tests.support.builders.node_groups import node_groups
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.fakes.object_store import KINDS
from tests.support.harness.autoscaler import UNSCHEDULABLE, AutoscaledCluster
from tools.verification.api import name_of, new_object

RESOURCES = {kind: resource for resource, kind in KINDS.items()}
_CLUSTER_SCOPED = {"Node", "PersistentVolume", "AdmissionCheck", "ProvisioningRequestConfig"}
TICK_S = 2
JOB_S = 180
"""Longer than any launch, as on the real control plane. Else a node may come after its pod has run."""
QUIET_S = 50
"""Longer than the timers that may pass before a node is tainted."""
PHASE_TIMEOUT_S = 900
SETTINGS = {
    "scan_s": 10,
    "scale_down": ScaleDownOptions(unneeded_s=20, recheck_s=10),
    "delay_after_add_s": 20,
    "delay_after_failure_s": 20,
    "serves_requests": True,
    "injects_buffers": True,
    "controls_buffers": True,
}


def new_node(name):
    """Return a ready node of the group that its name starts with."""
    template, node = TEMPLATES[name.rpartition("-")[0]], plain_node(name)
    node["metadata"]["labels"] = {"kubernetes.io/hostname": name, **template["metadata"]["labels"]}
    node["status"] |= template["status"]
    return node


class VirtualCluster(AutoscaledCluster):
    """`history` has what the watches would report, and `view` the cluster after it.

    Another provider replaces `cloud` and overrides `set_failing`, and calls `record_scale_up`.
    """

    def __init__(self, seed=0, max_size=MAX_SIZE):
        self.rng = Random(seed)
        pools = {
            name: Pool(
                max_size=max_size,
                boot_s=self.rng.randint(10, 30),
                boot_step_s=self.rng.choice((0, 4, 12)),
                driver_s=inf,
                stock_out=self.rng.choice(("error", "instance")),
                joining_node=new_node,
            )
            for name in TEMPLATES
        }
        super().__init__(**pools)
        entries = enumerate(group_entries())
        self.documents = [node_groups(*(item | {"priority": 9 - rank} for rank, item in entries))]
        watched = {"PersistentVolume", "PersistentVolumeClaim", "ResourceQuota"}
        self.resources += (PROVISIONING_REQUESTS, CAPACITY_BUFFERS, *TEMPLATE_RESOURCES)
        self.resources += tuple(api for api in watched_resources() if api.kind in watched)
        self.history, self.view = [], Cluster()
        self.workloads, self._ends_s, self._changed_s = [], {}, 0.0
        self.store.listeners.append(self._record)
        self.cluster.evict = self._evict
        self.cloud.on_growth = self.record_scale_up
        for item in kueue_objects():
            if item["kind"] in RESOURCES:
                self.create(item)

    def start(self, election=None, **settings):
        return super().start(election, **SETTINGS | settings)

    def set_failing(self, group):
        """Let the provider fail all launches of this group, and of no other."""
        for name, pool in self.cloud.pools.items():
            pool.available = len(pool.machines) if name == group else inf

    def tick(self):
        """Let the cloud act."""
        self.cloud.tick()

    def record_scale_up(self, group):
        self.history.append(scale_up(group, self._now_s(), self.store.version))

    async def run_phases(self, phases):
        """Run each phase until the cluster has settled, and return the history."""
        for phase in phases:
            self.set_failing(phase.failing_group)
            self.apply(phase)
            deadline_s = self._now_s() + PHASE_TIMEOUT_S
            while self._now_s() < deadline_s and not self._is_settled(phase):
                await self.run(TICK_S)
            self.history.append(phase_end(phase, self._now_s(), self.store.version))
        return self.history

    def apply(self, phase):
        objects = list(phase.objects)
        for difference in phase.differences:
            node = node_of(self.pods_of(difference.app)[0])
            self.merge(self.view.nodes[node], difference.node_patch(node))
            objects += difference.objects(node)
        self.create(*objects)
        for item, replicas in phase.replicas:
            self.merge(item, {"spec": {"replicas": replicas}})
        while phase.deletes_workloads and self.workloads:
            self.delete(self.workloads.pop())
        self._changed_s = self._now_s()

    async def run(self, seconds):
        for _ in range(seconds // TICK_S):
            self.tick()
            for name in [name for name, end_s in self._ends_s.items() if end_s <= self._now_s()]:
                del self._ends_s[name]
                if name in self.view.pods:
                    self.merge(self.view.pods[name], {"status": {"phase": "Succeeded"}})
            if self._version != self.store.version:
                self.replicate()
                self._schedule()
                self._update_budgets()
                self._version = self.store.version
            await asyncio.sleep(TICK_S)
        await super().run(0)

    def create(self, *items):
        for item in map(deepcopy, items):
            item["metadata"]["creationTimestamp"] = timestamp(self._now_s())
            if item["kind"] == "PersistentVolumeClaim":
                item["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
                item["status"] = {"phase": "Bound"}
            self.store.create(*_address(item)[:2], item)
            if item["kind"] in {"Deployment", "Job", "CapacityBuffer", "ProvisioningRequest"}:
                self.workloads.append(item)

    def merge(self, item, patch):
        self.store.merge(*_address(item), patch)

    def delete(self, item):
        self.store.delete(*_address(item), {})
        for pod in self.pods_of(name_of(item)) if item["kind"] in {"Deployment", "Job"} else ():
            self.delete(pod)

    def pods_of(self, owner):
        pods = self.view.pods.values()
        return [pod for pod in pods if pod["metadata"]["ownerReferences"][0]["name"] == owner]

    def _list(self, kind):
        return self.store.list_objects(RESOURCES[kind])

    def _now_s(self):
        return self.wall_clock.unix_s()

    def _record(self, change):
        item = change.after or change.before
        if KINDS[change.resource] not in {"Event", "ConfigMap", "Lease"}:
            event_type = "MODIFIED" if change.before else "ADDED"
            event = Event(self._now_s(), event_type if change.after else "DELETED", deepcopy(item))
            self.history.append(event)
            self.view.apply(event)
            self._changed_s = event.time_s

    def _is_settled(self, phase):
        is_empty = not (phase.deletes_workloads and self.view.nodes)
        return self._now_s() > self._changed_s + QUIET_S and is_empty and self.view.is_settled()

    async def _evict(self, target, *, is_dry_run=False):
        self._update_budgets()
        pod = self.store.read(RESOURCES["Pod"], NAMESPACE, target.name)
        for budget in self._list("PodDisruptionBudget"):
            is_covered = pod in self.pods_of(name_of(budget))
            if is_covered and not budget["status"]["disruptionsAllowed"]:
                raise EvictionBlockedError("the budget is exhausted")
        if not is_dry_run:
            evicted = {"type": "DisruptionTarget", "reason": "EvictionByEvictionAPI"}
            self.merge(pod, {"status": {"conditions": [evicted]}})
            self.delete(pod)

    def _update_budgets(self):
        for budget in self._list("PodDisruptionBudget"):
            pods, limit = self.pods_of(name_of(budget)), budget["spec"]["maxUnavailable"]
            owners = [item for item in self._list("Deployment") if name_of(item) == name_of(budget)]
            expected = sum(item["spec"]["replicas"] for item in owners)
            desired = max(0, expected - (ceil(expected / 2) if limit == "50%" else limit))
            healthy = sum(bool(node_of(pod)) for pod in pods)
            status = {
                "disruptionsAllowed": max(0, healthy - desired),
                "currentHealthy": healthy,
                "desiredHealthy": desired,
                "expectedPods": expected,
            }
            if budget.get("status") != status:
                self.merge(budget, {"status": status})

    def replicate(self):
        for item in self._list("Deployment"):
            self._keep_pods(item, "ReplicaSet", item["spec"]["replicas"])
        for job in self._list("Job"):
            if job["spec"].get("suspend"):
                self._admit(job)
        done = Counter(
            pod["metadata"]["ownerReferences"][0]["name"]
            for pod in self._list("Pod")
            if pod["status"]["phase"] == "Succeeded"
        )
        for job in self._list("Job"):
            if not job["spec"].get("suspend"):
                self._keep_pods(job, "Job", job["spec"]["completions"] - done[name_of(job)])

    def _keep_pods(self, item, kind, count):
        owner = {"kind": kind, "name": name_of(item), "uid": name_of(item), "controller": True}
        pods = self.pods_of(name_of(item))
        for pod in pods[count:]:
            self.delete(pod)
        for _ in range(len(pods), count):
            template, name = item["spec"]["template"], f"{name_of(item)}-{next(self._numbers)}"
            pod = new_object("Pod", name, NAMESPACE, status={"phase": "Pending"})
            pod["metadata"] |= template.get("metadata", {}) | {"ownerReferences": [owner]}
            pod["spec"] = deepcopy(template["spec"])
            resources = pod["spec"]["containers"][0]["resources"]
            resources["requests"] = resources["limits"]
            self.create(pod)

    def _admit(self, job):
        """Ask for a job's capacity as Kueue does, and start it once it is provisioned."""
        if (check := job["metadata"].get("labels", {}).get(QUEUE_LABEL)) is None:
            return
        config = self.store.read(RESOURCES["ProvisioningRequestConfig"], "", check)["spec"]
        workload = f"job-{name_of(job)}-abcde"
        name = f"{workload}-{check}-1"
        if name not in self.view.requests:
            owner = {"kind": "Workload", "name": workload, "uid": workload, "controller": True}
            metadata = {"name": name, "namespace": NAMESPACE}
            template = {"template": job["spec"]["template"], "metadata": metadata}
            pod_set = {"count": job["spec"]["parallelism"], "podTemplateRef": {"name": name}}
            spec = {"provisioningClassName": config["provisioningClassName"], "podSets": [pod_set]}
            spec["parameters"] = config.get("parameters", {})
            request = {"metadata": metadata | {"ownerReferences": [owner]}, "spec": spec}
            self.create(
                {"apiVersion": "v1", "kind": "PodTemplate", **template},
                {"apiVersion": "autoscaling.x-k8s.io/v1", "kind": "ProvisioningRequest", **request},
            )
        elif is_provisioned(request := self.view.requests[name]):
            details = request["status"].get("provisioningClassDetails", {})
            selector = {
                item["key"]: details[item["valueFromProvisioningClassDetail"]]
                for item in config.get("podSetUpdates", {}).get("nodeSelector", ())
                if item["valueFromProvisioningClassDetail"] in details
            }
            pod = {"metadata": {"annotations": {CONSUME: name}}, "spec": {"nodeSelector": selector}}
            self.merge(job, {"spec": {"suspend": False, "template": pod}})

    def _schedule(self):
        pending = [
            name
            for name, pod in self.view.pods.items()
            if not (node_of(pod) or pod["spec"].get("schedulingGates"))
        ]
        self.killed += [
            name
            for name, pod in self.view.pods.items()
            if node_of(pod) and node_of(pod) not in self.view.nodes
        ]
        for name in self.rng.sample(pending, len(pending)):
            pod = self.view.pods[name]
            if node := self._choose_node(pod):
                ready = [{"type": "Ready", "status": "True"}]
                status = {"phase": "Running", "conditions": ready, "nominatedNodeName": None}
                self.merge(pod, {"spec": {"nodeName": node}, "status": status})
                is_job = pod["metadata"]["ownerReferences"][0]["kind"] == "Job"
                if is_job and ENDLESS_LABEL not in pod["metadata"].get("labels", {}):
                    self._ends_s[name] = self._now_s() + JOB_S
            elif "conditions" not in pod["status"]:
                self.merge(pod, {"status": {"conditions": [UNSCHEDULABLE]}})

    def _choose_node(self, pod):
        ranks, residents = {}, defaultdict(list)
        for other in self.view.pods.values():
            if other is not pod:
                residents[node_of(other) or _nominated(other)].append(other)
        for name, node in self.view.nodes.items():
            effects = [taint["effect"] for taint in node["spec"].get("taints", ())]
            others = residents[name]
            if (
                "NoSchedule" not in effects
                and pod["spec"]["nodeSelector"].items() <= node["metadata"]["labels"].items()
                and self.view.fits(pod, node, others)
            ):
                used = sum(requests(other)[GPU] or requests(other)["cpu"] for other in others)
                ranks[name] = name != _nominated(pod), len(effects), used, self.rng.random()
        return min(ranks, key=ranks.get, default=None)


def _nominated(pod):
    return pod["status"].get("nominatedNodeName")


def _address(item):
    namespace = "" if item["kind"] in _CLUSTER_SCOPED else NAMESPACE
    return RESOURCES[item["kind"]], namespace, name_of(item)
