"""What people write into workloads. Each feature is a function that edits a plain workload."""

from collections.abc import Callable
from random import Random
from typing import NamedTuple

from tools.verification.api import Object
from tools.verification.clusters import (
    DEDICATED_TAINT,
    METRICS_PORT,
    RESERVED,
    RESERVED_TAINT,
    ZONES,
    claim_spec,
    node_terms,
    with_probability,
)
from tools.verification.scenario import (
    DEVICE_DRIVER,
    GPU,
    GPU_MODEL,
    HOSTNAME,
    NEVER_READY,
    PRIORITIES,
    ZONE,
    Cluster,
    Workload,
)

Edit = Callable[[Random, Cluster, Workload], None]

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
POD_PROTECTIONS = ((SAFE_TO_EVICT, "false"), ("karpenter.sh/do-not-disrupt", "true"))
GPU_TOLERATION = {"key": GPU, "operator": "Exists", "effect": "NoSchedule"}
KINDS = ("Pod", "Deployment", "StatefulSet", "Job")


class Feature(NamedTuple):
    """An edit, and its relative frequency in manifests and in running workloads."""

    edit: Edit
    manifest_weight: float
    running_weight: float
    kinds: tuple[str, ...]


FEATURES: list[Feature] = []


def feature(
    manifest: float, running: float, kinds: tuple[str, ...] = KINDS
) -> Callable[[Edit], Edit]:
    def register(edit: Edit) -> Edit:
        FEATURES.append(Feature(edit, manifest, running, kinds))
        return edit

    return register


def new_container(name: str, resources: Object) -> Object:
    return {"name": name, "image": f"example.com/{name}:1", "resources": resources}


def reserved_pod_spec(name: str, gpus: int) -> Object:
    """Return the spec of a pod for the reserved pools."""
    resources: Object = {"requests": {"cpu": "1", "memory": "4Gi"}}
    if gpus:
        resources["limits"] = {GPU: str(gpus)}
    return {
        "containers": [new_container(name, resources)],
        "nodeSelector": dict(RESERVED),
        "tolerations": [RESERVED_TAINT],
        "terminationGracePeriodSeconds": 0,
    }


def _append(owner: Object, key: str, item: Object) -> None:
    owner.setdefault(key, []).append(item)


def _affinity(workload: Workload, kind: str) -> Object:
    return workload.spec.setdefault("affinity", {}).setdefault(kind, {})


def _pod_term(rng: Random, app: str) -> Object:
    key = rng.choice((HOSTNAME, HOSTNAME, ZONE))
    return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}


def _node_label(rng: Random, cluster: Cluster, workload: Workload) -> tuple[str, str]:
    """Return a label of a pool, usually of one that suits the workload."""
    has_gpus = GPU in workload.container["resources"].get("limits", {})
    suitable = [pool for pool in cluster.pools if bool(pool.gpus) == has_gpus]
    labels = rng.choice(suitable if with_probability(rng, 0.9) else cluster.pools).labels
    keys = ("pool", ZONE, GPU_MODEL, "kubernetes.io/arch", "node.kubernetes.io/instance-type")
    key = rng.choice([key for key in keys if key in labels])
    return key, labels[key]


def _small_resources(rng: Random) -> Object:
    amounts = {"cpu": rng.choice(("100m", "500m", "2")), "memory": rng.choice(("128Mi", "4Gi"))}
    return rng.choice(({}, {"requests": amounts}, {"limits": amounts}, {"limits": amounts}))


@feature(8, 6)
def node_selector(rng: Random, cluster: Cluster, workload: Workload) -> None:
    workload.spec["nodeSelector"] = dict([_node_label(rng, cluster, workload)])


@feature(5, 4)
def required_node_affinity(rng: Random, cluster: Cluster, workload: Workload) -> None:
    key, value = _node_label(rng, cluster, workload)
    terms = node_terms(key, [value], rng.choice(("In", "In", "NotIn")))
    if with_probability(rng, 0.3):
        terms["nodeSelectorTerms"] += node_terms(ZONE, [rng.choice(ZONES)])["nodeSelectorTerms"]
    _affinity(workload, "nodeAffinity")[REQUIRED] = terms


@feature(3, 3)
def preferred_node_affinity(rng: Random, cluster: Cluster, workload: Workload) -> None:
    key, value = _node_label(rng, cluster, workload)
    (term,) = node_terms(key, [value])["nodeSelectorTerms"]
    _affinity(workload, "nodeAffinity")[PREFERRED] = [{"weight": 50, "preference": term}]


@feature(5, 5)
def toleration(rng: Random, _: Cluster, workload: Workload) -> None:
    other_team = {**DEDICATED_TAINT, "value": "web"}
    choices = (DEDICATED_TAINT, DEDICATED_TAINT, other_team, GPU_TOLERATION, {"operator": "Exists"})
    _append(workload.spec, "tolerations", rng.choice(choices))


@feature(5, 5)
def pod_anti_affinity(rng: Random, cluster: Cluster, workload: Workload) -> None:
    other = rng.choice([workload, *cluster.workloads]) if with_probability(rng, 0.3) else workload
    term = _pod_term(rng, other.name)
    if other.namespace != workload.namespace and with_probability(rng, 0.5):
        term["namespaceSelector"] = {}
    _affinity(workload, "podAntiAffinity")[REQUIRED] = [term]


@feature(3, 3)
def pod_affinity(rng: Random, cluster: Cluster, workload: Workload) -> None:
    other = rng.choice([workload, *cluster.workloads])
    term = _pod_term(rng, other.name)
    if other.namespace != workload.namespace and with_probability(rng, 0.8):
        term["namespaces"] = [other.namespace]
    _affinity(workload, "podAffinity")[REQUIRED] = [term]


@feature(3, 3)
def preferred_pod_affinity(rng: Random, _: Cluster, workload: Workload) -> None:
    kind = rng.choice(("podAffinity", "podAntiAffinity", "podAntiAffinity"))
    term = {"weight": 100, "podAffinityTerm": _pod_term(rng, workload.name)}
    _affinity(workload, kind)[PREFERRED] = [term]


@feature(6, 6, KINDS[1:])
def topology_spread(rng: Random, _: Cluster, workload: Workload) -> None:
    constraint = {
        **_pod_term(rng, workload.name),
        "maxSkew": rng.choice((1, 1, 2)),
        "whenUnsatisfiable": rng.choice(("DoNotSchedule", "DoNotSchedule", "ScheduleAnyway")),
    }
    if with_probability(rng, 0.3):
        constraint["nodeTaintsPolicy"] = "Honor"
    elif constraint["maxSkew"] > 1:
        constraint["labelSelector"] = {}  # It selects all pods of the namespace.
    if constraint["whenUnsatisfiable"] == "DoNotSchedule" and with_probability(rng, 0.2):
        constraint["minDomains"] = 2
    workload.spec["topologySpreadConstraints"] = [constraint]


@feature(3, 3)
def host_port(rng: Random, _: Cluster, workload: Workload) -> None:
    port = rng.choice((8080, 8080, METRICS_PORT))
    if with_probability(rng, 0.3):
        workload.spec["hostNetwork"] = True
        workload.container["ports"] = [{"containerPort": port}]
    else:
        workload.container["ports"] = [{"containerPort": 80, "hostPort": port}]


@feature(4, 3)
def init_container(rng: Random, _: Cluster, workload: Workload) -> None:
    large = {"limits": {"cpu": "6", "memory": "24Gi"}}
    resources = large if with_probability(rng, 0.4) else _small_resources(rng)
    _append(workload.spec, "initContainers", new_container("download", resources))


@feature(4, 3)
def sidecar(rng: Random, _: Cluster, workload: Workload) -> None:
    container = new_container("proxy", _small_resources(rng))
    if with_probability(rng, 0.6):
        workload.spec.setdefault("initContainers", []).insert(
            0, {**container, "restartPolicy": "Always"}
        )
    else:
        _append(workload.spec, "containers", container)


@feature(2, 2)
def pod_level_resources(rng: Random, _: Cluster, workload: Workload) -> None:
    amounts = {"cpu": rng.choice(("3", "6", "12")), "memory": rng.choice(("12Gi", "48Gi"))}
    sides = rng.choice((["requests"], ["limits"], ["requests", "limits"]))
    workload.spec["resources"] = dict.fromkeys(sides, amounts)


@feature(2, 1)
def ephemeral_storage(rng: Random, _: Cluster, workload: Workload) -> None:
    requests = workload.container["resources"].setdefault("requests", {})
    requests["ephemeral-storage"] = rng.choice(("20Gi", "50Gi", "90Gi"))


@feature(4, 3)
def runtime_class(rng: Random, _: Cluster, workload: Workload) -> None:
    workload.spec["runtimeClassName"] = rng.choice(("nvidia", "sandbox"))


@feature(4, 3)
def priority_class(rng: Random, _: Cluster, workload: Workload) -> None:
    workload.spec["priorityClassName"] = rng.choice(list(PRIORITIES))


@feature(3, 0)
def invalid_resources(rng: Random, _: Cluster, workload: Workload) -> None:
    workload.container["resources"] = rng.choice(
        (
            {"requests": {GPU: "1"}},
            {"limits": {GPU: "0.5"}},
            {"requests": {GPU: "1"}, "limits": {GPU: "2"}},
            {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}},
            {"requests": {"memory": "1Gi"}, "limits": {"memory": "1G"}},
        )
    )


@feature(3, 1)
def host_access(rng: Random, _: Cluster, workload: Workload) -> None:
    edit = rng.choice(("privileged", "capability", "hostIPC", "hostPath"))
    if edit == "privileged":
        workload.container["securityContext"] = {"privileged": True}
    elif edit == "capability":
        workload.container["securityContext"] = {"capabilities": {"add": ["IPC_LOCK"]}}
    elif edit == "hostIPC":
        workload.spec["hostIPC"] = True
    else:
        _append(workload.spec, "volumes", {"name": "host", "hostPath": {"path": "/mnt/data"}})


@feature(2, 2)
def scratch_volume(rng: Random, _: Cluster, workload: Workload) -> None:
    source = rng.choice(({}, {"medium": "Memory"}))
    _append(workload.spec, "volumes", {"name": "scratch", "emptyDir": source})


@feature(4, 5)
def bound_claim(rng: Random, _: Cluster, workload: Workload) -> None:
    source = {"claimName": "models" if with_probability(rng, 0.95) else "missing"}
    _append(workload.spec, "volumes", {"name": "models", "persistentVolumeClaim": source})


def _unbound_claim_spec(rng: Random) -> Object:
    storage_class = rng.choice((None, "standard", "one-zone", "one-zone", "local", "local"))
    return claim_spec(storage_class, rng.choice(("10Gi", "10Gi", "200Gi")))


@feature(3, 2)
def unbound_claim(rng: Random, _: Cluster, workload: Workload) -> None:
    spec = _unbound_claim_spec(rng)
    if with_probability(rng, 0.25):
        source = {"ephemeral": {"volumeClaimTemplate": {"spec": spec}}}
    else:
        name = workload.companion("PersistentVolumeClaim", "cache", spec=spec)
        source = {"persistentVolumeClaim": {"claimName": name}}
    _append(workload.spec, "volumes", {"name": "cache", **source})


@feature(30, 30, ("StatefulSet",))
def claim_template(rng: Random, _: Cluster, workload: Workload) -> None:
    template = {"metadata": {"name": "data"}, "spec": _unbound_claim_spec(rng)}
    workload.controller_spec["volumeClaimTemplates"] = [template]


@feature(0.7, 0)
def scheduling_gate(_rng: Random, _: Cluster, workload: Workload) -> None:
    workload.spec["schedulingGates"] = [{"name": "example.com/approval"}]


@feature(2, 3, ("Deployment", "StatefulSet"))
def service(_rng: Random, _: Cluster, workload: Workload) -> None:
    spec = {"selector": workload.labels, "clusterIP": "None", "ports": [{"port": 80}]}
    workload.companion("Service", "http", spec=spec)


@feature(0, 25, ("Deployment", "StatefulSet"))
def disruption_budget(rng: Random, _: Cluster, workload: Workload) -> None:
    budgets = (
        {"maxUnavailable": 1},
        {"maxUnavailable": 0},
        {"maxUnavailable": "50%"},
        {"minAvailable": 1},
        {"minAvailable": "50%"},
        {"minAvailable": workload.replicas},
    )
    # The Eviction API rejects a pod that two budgets select.
    for suffix in ("budget", "overlap") if with_probability(rng, 0.15) else ("budget",):
        spec = {"selector": {"matchLabels": workload.labels}, **rng.choice(budgets)}
        if with_probability(rng, 0.4):
            spec["unhealthyPodEvictionPolicy"] = rng.choice(("AlwaysAllow", "IfHealthyBudget"))
        workload.companion("PodDisruptionBudget", suffix, spec=spec)
    if workload.kind == "Deployment" and with_probability(rng, 0.25):
        workload.annotations[NEVER_READY] = "true"


@feature(0, 4)
def eviction_annotation(rng: Random, _: Cluster, workload: Workload) -> None:
    workload.annotations.update([rng.choice((*POD_PROTECTIONS, (SAFE_TO_EVICT, "true")))])


def claim_devices(rng: Random, cluster: Cluster, workload: Workload) -> None:
    """Request GPUs through DRA: a claim for each pod, or one for all."""
    request: Object = {"deviceClassName": DEVICE_DRIVER, "count": rng.choice((1, 1, 2, 4))}
    if with_probability(rng, 0.3):
        model = rng.choice([pool for pool in cluster.pools if pool.gpus]).labels[GPU_MODEL]
        expression = f"device.attributes['{DEVICE_DRIVER}'].productName == '{model}'"
        request["selectors"] = [{"cel": {"expression": expression}}]
    spec = {"devices": {"requests": [{"name": "gpu", "exactly": request}]}}
    if with_probability(rng, 0.8):
        name = workload.companion("ResourceClaimTemplate", "gpu", spec={"spec": spec})
        source = {"resourceClaimTemplateName": name}
    else:
        source = {"resourceClaimName": workload.companion("ResourceClaim", "gpu", spec=spec)}
    workload.spec["resourceClaims"] = [{"name": "gpu", **source}]
    workload.container["resources"]["claims"] = [{"name": "gpu"}]
    workload.features.append("claim_devices")
    if with_probability(rng, 0.85):
        _append(workload.spec, "tolerations", GPU_TOLERATION)


def harden(workload: Workload) -> None:
    """Add the security contexts that the restricted Pod Security level requires."""
    workload.spec["securityContext"] = {
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    context = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    for container in (*workload.spec["containers"], *workload.spec.get("initContainers", ())):
        container.setdefault("securityContext", context)
