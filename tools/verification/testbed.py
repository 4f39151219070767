"""Builds a generated cluster on a control plane, and applies workloads, adds and drains nodes."""

import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from tools.verification import device_claims
from tools.verification.api import (
    KINDS,
    ApiError,
    Client,
    Object,
    WatchCache,
    name_of,
    new_object,
    path_of,
    uid_of,
)
from tools.verification.clusters import CORDON_TAINT
from tools.verification.features import new_container
from tools.verification.node_agents import NodeAgents, is_ready, owner_kind
from tools.verification.scenario import Cluster, Pool, Workload, workload_name
from tools.verification.steering import PAUSE_POD, Chooser, Steering, seeded, unsteered

WAIT_TIMEOUT_S = 45
QUIET_PASSES = 2
IDLE_S = 0.04
# Kinds that controllers create or delete in response to other objects.
DEPENDENT_KINDS = ("Pod", "ReplicaSet", "PersistentVolumeClaim", "ResourceClaim")
WATCHED_KINDS = (
    *DEPENDENT_KINDS,
    "PersistentVolume",
    "ResourceQuota",
    "PodDisruptionBudget",
    "ResourceClaimTemplate",
)
# kube-scheduler ends an attempt with this error if a selector fails on a device.
SELECTOR_ERROR = "CEL runtime error"


class StalledError(Exception):
    """The control plane did not reach an expected state, so the case has no outcome."""


class Outcome(NamedTuple):
    """How many of a workload's pods are bound, and why the others are not."""

    bound: int
    failure: str = ""
    is_rejected: bool = False


class Testbed:
    """A control plane with the cluster that was built last. `running` are its workloads.

    `operator_kinds` are those that its operators read or create.
    """

    def __init__(
        self,
        client: Client,
        steering: Steering,
        kubeconfig: Path | None = None,
        operator_kinds: Sequence[str] = (),
    ) -> None:
        self.kubeconfig = kubeconfig
        self.client = client
        self.nodes: dict[str, Pool] = {}
        self.running: list[Workload] = []
        self.is_drained = False
        self._steering = steering
        self._dumped_kinds = list(dict.fromkeys((*KINDS, *operator_kinds)))
        self._dependent_kinds = (*DEPENDENT_KINDS, *operator_kinds)
        self._cache = WatchCache(client, (*WATCHED_KINDS, *operator_kinds))
        self._agents = NodeAgents(client, self._cache)
        self._created: list[Object] = []
        self._rejections: dict[str, str] = {}
        self._is_idle = False
        self._starts_pods = True

    def build(self, cluster: Cluster) -> None:
        """Replace everything with this cluster. Each build places its pods on the same nodes."""
        self._restore(0, set(), {})
        self._steering.accepted.clear()
        self._rejections.clear()
        self.running, self.is_drained = [], False
        for item in cluster.objects:
            self._create(item)
        self.add_nodes(cluster.nodes())
        self._flush_scheduler()
        self._wait_for_statuses()
        with self.steered(seeded(cluster.name)):
            for workload in cluster.workloads:
                restore = self._checkpoint()
                if self.apply([workload])[0].failure:
                    restore()
                else:
                    self.running.append(workload)
        for name, pool in cluster.nodes().items():
            is_spare = list(self.nodes.values()).count(pool) > pool.min_size
            is_idle = not self._evictable(name) and name not in cluster.node_patches
            if cluster.is_scaled_down and is_spare and is_idle:
                self._remove_node(name)
        for item in cluster.late_objects:
            self._create(item)
        for name, patch in cluster.node_patches.items():
            self.client.patch(new_object("Node", name), patch)
        self._wait_for_statuses()

    @contextmanager
    def trial(self, *, starts_pods: bool = False) -> Iterator[None]:
        """Undo what is created inside. Pods that do not start cost the control plane less."""
        restore = self._checkpoint()
        self._starts_pods = starts_pods
        yield
        restore()
        self._starts_pods = True

    @contextmanager
    def steered(self, chooser: Chooser) -> Iterator[None]:
        self._steering.choose = chooser
        yield
        self._steering.choose = unsteered

    def dump(self, *, has_managed_fields: bool = False) -> bytes:
        self._wait_for_statuses()
        return self.client.dump(self._dumped_kinds, has_managed_fields=has_managed_fields)

    def pods(self, **where: str) -> list[Object]:
        """Return the pods that are not being deleted and have these fields in their spec."""
        return [
            pod
            for pod in self._cache["Pod"]
            if "deletionTimestamp" not in pod["metadata"] and where.items() <= pod["spec"].items()
        ]

    def apply(self, workloads: Sequence[Workload]) -> list[Outcome]:
        """Create each workload once the scheduler has tried the pods of those before it."""
        for workload in workloads:
            self._rejections.pop(workload.name, None)
            try:
                for item in workload.objects():
                    self._create(item)
            except ApiError as error:
                self._rejections[workload.name] = str(error)
            self._wait_for_outcome(workload)
        return self.settle(workloads)

    def settle(self, workloads: Sequence[Workload]) -> list[Outcome]:
        """Wait until every pod is bound, or further passes of the scheduler change nothing."""
        current, unchanged_passes = list(map(self._wait_for_outcome, workloads)), 0
        while unchanged_passes < QUIET_PASSES and any(
            outcome.failure and self.is_stored(workload)
            for workload, outcome in zip(workloads, current, strict=True)
        ):
            self._flush_scheduler()
            previous, current = current, list(map(self._wait_for_outcome, workloads))
            is_same = [item.bound for item in previous] == [item.bound for item in current]
            unchanged_passes = unchanged_passes + 1 if is_same else 0
        return current

    def adopt(self, item: Object) -> None:
        """Treat an object that another client has created as one's own."""
        if uid_of(item) not in map(uid_of, self._created):
            self._created.append(item)

    def complete(self, pod: Object) -> None:
        self._agents.end(pod, exit_code=0)

    def wait_while_active(self, condition: Callable[[], bool], quiet_s: float) -> bool:
        """Return True once a condition holds, or False once no pod has changed for a while."""
        versions, since_s = None, time.monotonic()
        while True:
            self._cache.refresh(IDLE_S)
            self._agents.reconcile(self.nodes, starts_pods=self._starts_pods)
            if condition():
                return True
            current = {(uid_of(pod), pod["status"]["phase"]) for pod in self._cache["Pod"]}
            if current != versions:
                self._flush_scheduler()
                versions, since_s = current, time.monotonic()
            elif time.monotonic() - since_s > quiet_s:
                return False

    def add_nodes(self, nodes: Mapping[str, Pool]) -> None:
        """Add nodes that become available together, after their DaemonSet pods are bound."""
        is_contended = bool(nodes) and any("nodeName" not in pod["spec"] for pod in self.pods())
        for name, pool in nodes.items():
            self.nodes[name] = pool
            *registrations, node = pool.node_objects(name)
            node["spec"]["unschedulable"] = is_contended
            for item in (*registrations, node):
                self._create(item)
        self._wait("DaemonSet pods", lambda: all(map(self._has_daemons, nodes)))
        if is_contended:
            with self._scheduler_paused():
                for name in nodes:
                    self.client.patch(new_object("Node", name), {"spec": {"unschedulable": False}})

    def cordon(self, name: str) -> None:
        self.is_drained = True
        spec = {"unschedulable": True, "taints": [*self.nodes[name].taints, CORDON_TAINT]}
        self.client.patch(new_object("Node", name), {"spec": spec})

    def drain(self, name: str, *, retries: bool = True, order: Sequence[str] = ()) -> str:
        """Evict a node's pods, delete it and return ""; or return why an eviction is refused.

        Like `kubectl drain`, it retries refused evictions while replacements become ready. The pods
        in `order` go first, one at a time.
        """
        self._flush_scheduler()
        by_key = {
            f"{pod['metadata']['namespace']}/{name_of(pod)}": pod for pod in self._evictable(name)
        }
        for key in order:
            if rejections := self._evict([by_key[key]]):
                return next(iter(rejections.values()))
        pods = self._evictable(name)
        while pods:
            rejections = self._evict(pods)
            if len(rejections) == len(pods) or (rejections and not retries):
                return next(iter(rejections.values()))
            pods = [pod for pod in pods if uid_of(pod) in rejections]
        self._remove_node(name)
        self.settle(self.running)
        self._wait_for_statuses()
        return ""

    def is_stored(self, workload: Workload) -> bool:
        """Whether the API server accepted the workload itself when it was last applied."""
        return workload.name not in self._rejections

    def rejection(self, workload: Workload) -> str:
        """Return why the API server would reject a workload's next pod, or ""."""
        pod = workload.pod()
        pod["metadata"]["name"] += "-next"
        try:
            self.client.create(pod, is_dry_run=True)
        except ApiError as error:
            return f"{workload.name}: {error}"
        return ""

    def _evictable(self, node: str) -> list[Object]:
        return [pod for pod in self.pods(nodeName=node) if owner_kind(pod) != "DaemonSet"]

    def _remove_node(self, name: str) -> None:
        for item in self.nodes.pop(name).node_objects(name):
            self.client.delete(item)
        self._wait(f"the pods of {name} to go", lambda: not self.pods(nodeName=name))

    def _evict(self, pods: Sequence[Object]) -> dict[str, str]:
        """Evict pods before any replacement is ready, and return the rejections by UID."""
        rejections = {}
        for pod in sorted(pods, key=name_of):
            try:
                self.client.evict(pod)
            except ApiError as error:
                rejections[uid_of(pod)] = f"the eviction of {name_of(pod)} is refused: {error}"
        evicted = {uid_of(pod) for pod in pods} - rejections.keys()
        self._wait("evicted pods to go", lambda: evicted.isdisjoint(map(uid_of, self.pods())))
        self.running = [item for item in self.running if item.kind != "Pod" or self._pods_of(item)]
        self.settle(self.running)
        self._wait_for_statuses()
        return rejections

    def _create(self, item: Object) -> None:
        created = self.client.create(item)
        self._created.append(created)
        if created["kind"] in WATCHED_KINDS:
            self._wait(f"a new {created['kind']}", lambda: created in self._cache)

    def _checkpoint(self) -> Callable[[], None]:
        count, nodes = len(self._created), dict(self.nodes)
        uids = {uid_of(item) for kind in self._dependent_kinds for item in self._cache[kind]}
        return lambda: self._restore(count, uids, nodes)

    def _restore(self, count: int, uids: set[str], nodes: dict[str, Pool]) -> None:
        """Keep only the first `count` created objects, and the dependents with these UIDs."""
        removed, self._created, self.nodes = self._created[count:], self._created[:count], nodes
        for item in reversed(removed):
            self.client.delete(item)
        deleted: set[str] = set()

        def is_clean() -> bool:
            extra = [
                item
                for kind in self._dependent_kinds
                for item in self._cache[kind]
                if uid_of(item) not in uids
            ]
            for item in extra:
                if item["metadata"].get("finalizers") and "deletionTimestamp" in item["metadata"]:
                    self._remove_finalizers(item)
                elif uid_of(item) not in deleted and self._needs_deletion(item):
                    deleted.add(uid_of(item))
                    self.client.delete(item)
            return not extra and not any(item in self._cache for item in removed)

        self._wait("the deletion of pods and claims", is_clean)
        self._reclaim_volumes()
        for item in removed:
            if item["kind"] == "Namespace":
                finalized = new_object("Namespace", name_of(item), spec={"finalizers": []})
                self.client.request("PUT", f"{path_of(item)}/finalize", finalized)
        self._wait_for_statuses()

    def _needs_deletion(self, item: Object) -> bool:
        """The garbage collector deletes what has an owner, in an order that avoids replacements."""
        return owner_kind(item) is None or (item["kind"] == "Pod" and self._is_idle)

    def _remove_finalizers(self, item: Object) -> None:
        with suppress(ApiError):
            self.client.patch(item, {"metadata": {"finalizers": None}})

    def _reclaim_volumes(self) -> None:
        """Delete the disks of deleted claims, and make their local volumes available again."""

        def released() -> list[Object]:
            claims = self._cache.objects["PersistentVolumeClaim"]
            return [
                volume
                for volume in self._cache["PersistentVolume"]
                if (uid := volume["spec"].get("claimRef", {}).get("uid")) and uid not in claims
            ]

        for volume in released():
            if "local" in volume["spec"]:
                self.client.patch(volume, {"spec": {"claimRef": None}})
            else:
                self.client.delete(volume)
        self._wait("released volumes", lambda: not released())

    def _wait[T](self, what: str, condition: Callable[[], T | None]) -> T:
        """Run the node agents until a condition has a true value, and return that."""
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        self._cache.refresh(0)
        self._is_idle = False
        while True:
            self._agents.reconcile(self.nodes, starts_pods=self._starts_pods)
            if result := condition():
                return result
            if time.monotonic() > deadline:
                raise StalledError(f"waited {WAIT_TIMEOUT_S} s for {what}")
            self._is_idle = not self._cache.refresh(IDLE_S)

    def _pods_of(self, workload: Workload) -> list[Object]:
        return [pod for pod in self.pods() if workload_name(name_of(pod)) == workload.name]

    def _wait_for_outcome(self, workload: Workload) -> Outcome:
        return self._wait(f"the pods of {workload.name}", lambda: self._outcome(workload))

    def _outcome(self, workload: Workload) -> Outcome | None:
        """Return a workload's outcome, or None while a controller or the scheduler is at work."""
        if workload.name in self._rejections:
            return Outcome(
                0, f"{workload.name}: {self._rejections[workload.name]}", is_rejected=True
            )
        pods = self._pods_of(workload)
        pending = [pod for pod in pods if "nodeName" not in pod["spec"]]
        reasons = [self._pending_reason(pod) or self._claim_refusal(pod) for pod in pending]
        if not all(reasons):
            return None
        bound = len(pods) - len(pending)
        failure = f"{name_of(pending[0])} stays pending: {reasons[0]}" if pending else ""
        is_ordered = workload.kind == "StatefulSet" and (
            workload.controller_spec.get("podManagementPolicy") != "Parallel"
        )
        if len(pods) >= workload.replicas or (pending and is_ordered):
            return Outcome(bound, failure)
        # A pod is missing. It will come, unless the API server rejects the controller's request.
        if self._is_idle and self._are_quotas_current() and (rejection := self.rejection(workload)):
            return Outcome(bound, rejection, is_rejected=True)
        return None

    def _pending_reason(self, pod: Object) -> str | None:
        """Return why the scheduler rejected a pod, unless it is binding it or will try again."""
        accepted_version = self._steering.accepted.get(uid_of(pod), "0")
        # While its volumes are being bound, a pod is nominated and keeps its last condition.
        if "nominatedNodeName" in pod["status"]:
            return None
        if int(pod["metadata"]["resourceVersion"]) <= int(accepted_version):
            return None
        for condition in pod["status"].get("conditions", ()):
            if condition.get("reason") in ("Unschedulable", "SchedulingGated"):
                return condition["message"]
            if SELECTOR_ERROR in condition.get("message", ""):
                return condition["message"]
        return None

    def _claim_refusal(self, pod: Object) -> str | None:
        """Return why a quota refuses a pod's claim, unless a controller is about to make room."""
        if self._is_idle and device_claims.are_released(self._cache) and self._are_quotas_current():
            return device_claims.refusal(self.client, self._cache, pod)
        return None

    def _has_daemons(self, node: str) -> bool:
        pool = self.nodes[node]
        is_tainted = any(taint["effect"] == "NoSchedule" for taint in pool.taints)
        specs = [
            item["spec"]["template"]["spec"]
            for item in self._created
            if item["kind"] == "DaemonSet"
        ]
        # A generated DaemonSet tolerates every taint or none.
        expected = sum(
            spec.get("nodeSelector", {}).items() <= pool.labels.items()
            and ("tolerations" in spec or not is_tainted)
            for spec in specs
        )
        return sum(owner_kind(pod) == "DaemonSet" for pod in self.pods(nodeName=node)) == expected

    def _flush_scheduler(self) -> None:
        """Return once the scheduler has tried a pod that joined its queue after all others."""
        pod = self.client.create(_marker_pod("flush", nodeSelector={"pool": "none"}))
        pods = self._cache.objects["Pod"]
        self._wait(
            "the scheduler", lambda: pod in self._cache and self._pending_reason(pods[uid_of(pod)])
        )
        self.client.delete(pod)
        self._wait("a deleted pod", lambda: pod not in self._cache)

    @contextmanager
    def _scheduler_paused(self) -> Iterator[None]:
        self._steering.paused.clear()
        self._steering.resumed.clear()
        pod = self.client.create(_marker_pod(PAUSE_POD, tolerations=[{"operator": "Exists"}]))
        if not self._steering.paused.wait(WAIT_TIMEOUT_S):
            raise StalledError("the scheduler did not pause")
        yield
        self.client.delete(pod)
        self._steering.resumed.set()

    def _wait_for_statuses(self) -> None:
        self._wait("pods to start", self._are_pods_started)
        self._wait("the release of claims", lambda: device_claims.are_released(self._cache))
        self._wait("the status of quotas", self._are_quotas_current)
        self._wait("the status of disruption budgets", self._are_budgets_current)
        self._wait("the status of volumes", self._are_volumes_current)

    def _are_pods_started(self) -> bool:
        bound = [pod for pod in self.pods() if "nodeName" in pod["spec"]]
        return not self._starts_pods or all(pod["status"]["phase"] != "Pending" for pod in bound)

    def _are_quotas_current(self) -> bool:
        for quota in self._cache["ResourceQuota"]:
            scopes = quota["spec"].get("scopeSelector", {}).get("matchExpressions", ())
            pods = sum(
                pod["metadata"]["namespace"] == quota["metadata"]["namespace"]
                and pod["status"]["phase"] not in ("Failed", "Succeeded")
                and all(pod["spec"].get("priorityClassName") in scope["values"] for scope in scopes)
                for pod in self._cache["Pod"]
            )
            if quota["status"].get("used", {}).get("pods") != str(pods):
                return False
            if not device_claims.are_counted(self._cache, quota):
                return False
        return True

    def _are_budgets_current(self) -> bool:
        budgets = self._cache["PodDisruptionBudget"]
        selectors = [budget["spec"]["selector"]["matchLabels"] for budget in budgets]
        for budget, selector in zip(budgets, selectors, strict=True):
            status = budget["status"]
            pods = [
                pod
                for pod in self.pods()
                if selector.items() <= pod["metadata"].get("labels", {}).items()
            ]
            # A rollout's surge is not among the expected pods.
            revisions = Counter(pod["metadata"]["labels"].get("pod-template-hash") for pod in pods)
            is_current = (
                not status.get("disruptedPods")
                and status["expectedPods"] >= max(revisions.values(), default=0)
                and status["currentHealthy"] == sum(map(is_ready, pods))
            )
            # When a pod changes, the controller updates only one of the budgets that select it.
            is_overlapping = selectors.count(selector) > 1
            if "observedGeneration" not in status or not (is_current or is_overlapping):
                return False
        return True

    def _are_volumes_current(self) -> bool:
        claims = [
            claim for claim in self._cache["PersistentVolumeClaim"] if "volumeName" in claim["spec"]
        ]
        return all(claim["status"]["phase"] == "Bound" for claim in claims) and all(
            volume["status"]["phase"] == self._final_phase(volume)
            for volume in self._cache["PersistentVolume"]
        )

    def _final_phase(self, volume: Object) -> str:
        """An evicted pod takes its ephemeral claim with it, and leaves the volume released."""
        if "claimRef" not in volume["spec"]:
            return "Available"
        uid = volume["spec"]["claimRef"].get("uid")
        is_gone = uid and uid not in self._cache.objects["PersistentVolumeClaim"]
        return "Released" if is_gone else "Bound"


def _marker_pod(name: str, **spec: object) -> Object:
    return new_object(
        "Pod", name, "default", spec={"containers": [new_container(name, {})], **spec}
    )
