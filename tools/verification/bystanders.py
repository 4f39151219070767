"""Other teams' broken nodes and stuck jobs, which cannot affect the pods of a case.

They are added only to the dump, so the control plane shows what happens without them. An answer
that they change is therefore wrong, or needlessly in doubt.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from random import Random

from tools.verification.api import Object, name_of, new_object
from tools.verification.clusters import CORDON_TAINT, NODE_PROTECTIONS, with_probability
from tools.verification.features import new_container
from tools.verification.scenario import GPU, GPU_MODEL, ZONE, Case, Cluster, Pool, Workload

NAMESPACE = "others"
POOL = "others"
TAINT = {"key": "example.com/team", "value": "others", "effect": "NoSchedule"}
PROBABILITY = 0.5
GPUS_OF_NO_NODE = 64


class Bystanders:
    """The bystanders that one case may get. Each method returns none where they would matter."""

    def __init__(self, rng: Random, cluster: Cluster, case: Case, dumped: list[Object]) -> None:
        self._rng = rng
        self._cluster = cluster
        self._case = case
        self._dumped = dumped

    def node_without_devices(self) -> list[Object]:
        nodes = self._nodes("others-broken")
        for node in nodes:
            del node["status"]["capacity"][GPU], node["status"]["allocatable"][GPU]
        return nodes

    def cordoned_node(self) -> list[Object]:
        nodes = self._nodes("others-cordoned")
        for node in nodes:
            node["spec"]["unschedulable"] = True
            node["spec"]["taints"].append(CORDON_TAINT)
        return nodes

    def pod_of_another_pool(self) -> list[Object]:
        return self._pending("waiting", _spec())

    def pod_of_an_unknown_scheduler(self) -> list[Object]:
        pods = self._pending("elsewhere", _spec(schedulerName="example-scheduler"))
        for pod in pods:
            del pod["status"]["conditions"]
        return pods

    def pod_with_a_missing_claim(self) -> list[Object]:
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": "lost"}}
        return self._pending("unclaimed", _spec(volumes=[volume]))

    def big_pod(self) -> list[Object]:
        """Return a pod that fits no existing node, but if possible a new one of the case's pools."""
        # A drain could make room for it.
        if self._case.command == "consolidate":
            return []
        pools = list(filter(self._lacks_a_free_node, self._cluster.pools))
        if not pools:
            return self._pending("big", _spec(GPUS_OF_NO_NODE, nodeSelector={}))
        pool = self._rng.choice(pools)
        spec = _spec(pool.gpus, nodeSelector={"pool": pool.name}, tolerations=pool.taints)
        return self._pending("big", spec)

    def exclusive_job_set(self) -> list[Object]:
        if self._is_about_all_pods:
            return []
        template = {"spec": _spec(restartPolicy="Never")}
        # The API server would deny a pod whose policy is not that of its class.
        del template["spec"]["preemptionPolicy"]
        job = {"spec": {"parallelism": 2, "completions": 2, "template": template}}
        spec = {"replicatedJobs": [{"name": "slice", "replicas": 2, "template": job}]}
        job_set = _custom("jobset.x-k8s.io/v1alpha2", "JobSet", spec)
        job_set["metadata"]["annotations"] = {"alpha.jobset.sigs.k8s.io/exclusive-topology": ZONE}
        return [job_set]

    def unknown_workload(self) -> list[Object]:
        if self._is_about_all_pods:
            return []
        spec = {"replicas": 2, "template": {"spec": _spec()}}
        return [_custom("example.com/v1", "TrainingRun", spec)]

    def invalid_object(self) -> list[Object]:
        # To an answer about every namespace, none is another one.
        if self._is_about_all_pods:
            return []
        limits = [{"type": "Container", "max": {"memory": "a lot"}}]
        return [new_object("LimitRange", "invalid", NAMESPACE, spec={"limits": limits})]

    def namesake_of_a_controller(self) -> list[Object]:
        controller = self._rng.choice(("cluster-autoscaler", "karpenter", "kube-scheduler"))
        name = f"{controller}-dashboard"
        if self._is_about_all_pods:
            return [new_object("Pod", name, NAMESPACE, spec=_spec(0), status={"phase": "Failed"})]
        return self._pending(name, _spec(0))

    @property
    def _is_about_all_pods(self) -> bool:
        """Return whether the answer is rightly no, or in doubt, if any pod stays pending."""
        return self._case.command == "plan"

    def _nodes(self, name: str) -> list[Object]:
        # `consolidate` is about the running pods.
        if any(map(_notices_tainted_nodes, self._case.workloads or self._cluster.workloads)):
            return []
        like = self._cluster.pools[0]
        labels = {
            "pool": POOL,
            ZONE: like.labels[ZONE],
            GPU_MODEL: "NVIDIA-L4",
            "nvidia.com/gpu.present": "true",
        }
        pool = replace(like, name=POOL, labels=labels, taints=[TAINT], gpus=4, has_dra=False)
        node = pool.node_objects(name)[-1]
        # The control plane could not drain it.
        node["metadata"]["annotations"] = {NODE_PROTECTIONS[0]: "true"}
        return [node]

    def _pending(self, name: str, spec: Object) -> list[Object]:
        if self._is_about_all_pods:
            return []
        # A pending pod uses the quota of its namespace.
        quotas = (item for item in self._dumped if item["kind"] == "ResourceQuota")
        limited = {quota["metadata"]["namespace"] for quota in quotas}
        own = sorted({workload.namespace for workload in self._case.workloads} - limited)
        namespace = self._rng.choice([NAMESPACE, *own])
        unschedulable = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        status = {"phase": "Pending", "conditions": [unschedulable]}
        return [new_object("Pod", name, namespace, spec=spec, status=status)]

    def _lacks_a_free_node(self, pool: Pool) -> bool:
        """Return whether a pool has GPUs, and each of its nodes has a pod that uses one."""
        if not pool.gpus or pool.has_dra:
            return False
        free = {
            name_of(item)
            for item in self._dumped
            if item["kind"] == "Node" and item["metadata"]["labels"]["pool"] == pool.name
        }
        for pod in (item for item in self._dumped if item["kind"] == "Pod"):
            if GPU in pod["spec"]["containers"][0]["resources"].get("limits", {}):
                free.discard(pod["spec"].get("nodeName"))
        return not free


KINDS: tuple[Callable[[Bystanders], list[Object]], ...] = (
    Bystanders.node_without_devices,
    Bystanders.cordoned_node,
    Bystanders.pod_of_another_pool,
    Bystanders.pod_of_an_unknown_scheduler,
    Bystanders.pod_with_a_missing_claim,
    Bystanders.big_pod,
    Bystanders.exclusive_job_set,
    Bystanders.unknown_workload,
    Bystanders.invalid_object,
    Bystanders.namesake_of_a_controller,
)


def with_bystanders(dump: bytes, seed: int, cluster: Cluster, case: Case) -> bytes:
    """Return the dump with one more line, which lists the case's bystanders."""
    # A stream of their own leaves the cases of each seed as they are.
    rng = Random(f"{seed}/{case.name}/bystanders")  # noqa: S311
    dumped = [
        {**item, "kind": listing["kind"].removesuffix("List")}
        for listing in map(json.loads, dump.splitlines())
        for item in listing["items"]
    ]
    bystanders = Bystanders(rng, cluster, case, dumped)
    items = [new_object("Namespace", NAMESPACE)]
    for kind in [kind for kind in KINDS if with_probability(rng, PROBABILITY)]:
        items += kind(bystanders)
    # Without these fields, they would be manifests.
    created = max(item["metadata"]["creationTimestamp"] for item in dumped)
    for number, item in enumerate(items):
        item["metadata"] |= {"uid": f"bystander-{number}", "creationTimestamp": created}
    return dump + json.dumps({"apiVersion": "v1", "kind": "List", "items": items}).encode() + b"\n"


def _notices_tainted_nodes(workload: Workload) -> bool:
    """Return whether its pods tolerate any taint, or count such a node as a domain to spread over."""
    tolerates_all = {"operator": "Exists"} in workload.spec.get("tolerations", ())
    return tolerates_all or "topologySpreadConstraints" in workload.spec


def _spec(gpus: int = 1, **fields: object) -> Object:
    """Return that of a pod which runs only in the other team's pool, and evicts nobody."""
    resources = {GPU: str(gpus)} if gpus else {"cpu": "100m"}
    return {
        "containers": [new_container("main", {"requests": resources, "limits": resources})],
        "nodeSelector": {"pool": POOL},
        # The pool's nodes have no GPU to give, and a pod without one lacks the toleration.
        "tolerations": [TAINT] if gpus else [],
        "preemptionPolicy": "Never",
        **fields,
    }


def _custom(api_version: str, kind: str, spec: Object) -> Object:
    metadata = {"name": "train", "namespace": NAMESPACE}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}
