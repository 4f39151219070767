"""A naive per-node reference for the filter plugins.

It shares no code with the vectorized plugins, uses exact fractions and caches nothing.
"""

from collections.abc import Iterable, Mapping, Sequence
from fractions import Fraction
from functools import lru_cache
from math import ceil

from springtide.base.quantity import NANO
from springtide.base.resource_names import is_extended_resource, is_scalar_resource
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm, term_errors
from springtide.base.taints import Taint, Toleration
from springtide.engine.scheduler.framework.framework import FrameworkConfig
from springtide.model.node import Node
from springtide.model.pod import Container, HostPort, Pod, PodSpec
from springtide.model.resources import Resources
from springtide.model.storage import StorageObjects
from tests.support.reference import inter_pod, volumes

Status = tuple[str, bool, tuple[str, ...]]
"""Plugin, whether the rejection is unresolvable, and reasons."""

NO_NODE = "node(s) didn't satisfy plugin(s)"
NATIVE = ("cpu", "memory", "ephemeral-storage")


def verdicts(
    pod: Pod,
    nodes: Sequence[Node],
    running: Sequence[Pod],
    config: FrameworkConfig,
    *,
    namespaces: inter_pod.Namespaces | None = None,
    storage: StorageObjects | None = None,
) -> dict[str, Status | None]:
    """Return each node's first rejection in plugin order, or None."""
    allowed, outside = _allowed(pod)
    if allowed is not None and not allowed:
        return {node.name: outside for node in nodes}
    rejection = None if storage is None else volumes.rejection(pod, storage)
    if rejection is not None:
        return {node.name: rejection for node in nodes}
    cluster = _inter_pod_input(nodes, running, namespaces)
    return {
        node.name: _first(run_plugins(pod, node, cluster, config, storage), config)
        if allowed is None or node.name in allowed
        else outside
        for node in nodes
    }


def statuses_by_plugin(
    pod: Pod,
    nodes: Sequence[Node],
    running: Sequence[Pod],
    config: FrameworkConfig,
    *,
    namespaces: inter_pod.Namespaces | None = None,
    storage: StorageObjects | None = None,
) -> dict[str, list[Status | None]]:
    """Return each plugin's status per node. The pod must pass PreFilter."""
    cluster = _inter_pod_input(nodes, running, namespaces)
    statuses: dict[str, list[Status | None]] = {}
    for node in nodes:
        for rule, status in run_plugins(pod, node, cluster, config, storage).items():
            statuses.setdefault(rule, []).append(status)
    return statuses


def _inter_pod_input(
    nodes: Sequence[Node], running: Sequence[Pod], namespaces: inter_pod.Namespaces | None
) -> inter_pod.InterPodInput:
    return inter_pod.InterPodInput(
        nodes,
        running,
        namespaces or {},
        meets_affinity=meets_affinity,
        tolerates=is_tolerated,
    )


def _allowed(pod: Pod) -> tuple[set[str] | None, Status]:
    """Return the nodes that PreFilter allows, and the status of the others."""
    sets: dict[str, set[str]] = {}
    if pod.node_name:
        sets["NodeName"] = {pod.node_name}
    named = _named_nodes(pod.spec.required_node_terms or ())
    if named is not None and not named:
        return set(), ("NodeAffinity", True, ("pod affinity terms conflict",))
    if named is not None:
        sets["NodeAffinity"] = named
    if not sets:
        return None, ("", True, ())
    allowed = set.intersection(*sets.values())
    message = f"{NO_NODE} [{' '.join(sorted(sets))}]"
    if not allowed:
        message += " simultaneously"
    return allowed, ("", True, (message,))


def _named_nodes(terms: Sequence[NodeSelectorTerm]) -> set[str] | None:
    union: set[str] = set()
    for term in terms:
        names: set[str] | None = None
        for field in term.fields:
            if field.key == "metadata.name" and field.operator == "In":
                names = set(field.values) if names is None else names & set(field.values)
        if names is None:
            return None
        union |= names
    return union if terms else None


def run_plugins(
    pod: Pod,
    node: Node,
    cluster: inter_pod.InterPodInput,
    config: FrameworkConfig,
    storage: StorageObjects | None,
) -> dict[str, Status | None]:
    """Return each plugin's status for one node, in plugin order."""
    running = cluster.on(node)
    return {
        "NodeName": _node_name(pod, node),
        "NodeUnschedulable": _node_unschedulable(pod.spec, node),
        "TaintToleration": _taint_toleration(pod.spec, node),
        "NodeAffinity": _node_affinity(pod.spec, node, config),
        "NodePorts": _node_ports(pod.spec, running),
        "NodeResourcesFit": _node_resources_fit(pod.spec, node, running, config),
        **(_volume_rules(pod, node, cluster, storage) if storage is not None else {}),
        "PodTopologySpread": inter_pod.spread(pod, node, cluster),
        "InterPodAffinity": inter_pod.affinity(pod, node, cluster),
    }


def _volume_rules(
    pod: Pod, node: Node, cluster: inter_pod.InterPodInput, storage: StorageObjects
) -> dict[str, Status | None]:
    keys = {key for key, _ in volumes.claim_keys(pod)}
    users = cluster.cached("users", lambda: volumes.using_any(keys, cluster.running))
    node_pods = cluster.on(node)
    results = {
        "VolumeRestrictions": (
            False,
            volumes.restrictions(pod, node, [*node_pods, *users], storage),
        ),
        "NodeVolumeLimits": (False, volumes.limits(pod, node, node_pods, storage)),
        "VolumeBinding": (True, volumes.binding(pod, node, storage)),
        "VolumeZone": (True, volumes.zone(pod, node, storage)),
    }
    return {
        rule: (rule, is_final, reasons) if reasons else None
        for rule, (is_final, reasons) in results.items()
    }


def _first(statuses: Mapping[str, Status | None], config: FrameworkConfig) -> Status | None:
    enabled = (status for rule, status in statuses.items() if rule not in config.disabled)
    return next((status for status in enabled if status is not None), None)


def _node_name(pod: Pod, node: Node) -> Status | None:
    if pod.node_name in {"", node.name}:
        return None
    return "NodeName", True, ("node(s) didn't match the requested node name",)


def _node_unschedulable(spec: PodSpec, node: Node) -> Status | None:
    cordon = Taint(key="node.kubernetes.io/unschedulable", value="", effect="NoSchedule")
    if not node.is_unschedulable or any(
        tolerates(toleration, cordon) for toleration in spec.tolerations
    ):
        return None
    return "NodeUnschedulable", True, ("node(s) were unschedulable",)


def _taint_toleration(spec: PodSpec, node: Node) -> Status | None:
    for taint in node.taints:
        if taint.effect in {"NoSchedule", "NoExecute"} and not any(
            tolerates(toleration, taint) for toleration in spec.tolerations
        ):
            return "TaintToleration", True, ("node(s) had untolerated taint(s)",)
    return None


def is_tolerated(pod: Pod, node: Node) -> bool:
    return _taint_toleration(pod.spec, node) is None


def tolerates(toleration: Toleration, taint: Taint) -> bool:
    if toleration.effect not in {"", taint.effect} or toleration.key not in {"", taint.key}:
        return False
    if toleration.operator == "Exists":
        return True
    return toleration.operator in {"", "Equal"} and toleration.value == taint.value


def _node_affinity(spec: PodSpec, node: Node, config: FrameworkConfig) -> Status | None:
    added, required = config.added_node_terms, spec.required_node_terms
    if added is not None and not any(meets_term(term, node) for term in added):
        return "NodeAffinity", True, ("node(s) didn't match scheduler-enforced node affinity",)
    selected = all(node.labels.get(key) == value for key, value in spec.node_selector)
    if selected and (required is None or any(meets_term(term, node) for term in required)):
        return None
    return "NodeAffinity", True, ("node(s) didn't match Pod's node affinity/selector",)


def meets_affinity(pod: Pod, node: Node) -> bool:
    """Return whether the node meets the pod's selector and required terms."""
    return _node_affinity(pod.spec, node, FrameworkConfig()) is None


def meets_term(term: NodeSelectorTerm, node: Node) -> bool:
    """Return whether a node matches a term; invalid terms match nothing."""
    if term_errors(term, path="") or not (term.expressions or term.fields):
        return False
    fields = {"metadata.name": node.name}
    return all(_meets_expression(expr, node.labels) for expr in term.expressions) and all(
        (fields.get(expr.key, "") == expr.values[0]) == (expr.operator == "In")
        for expr in term.fields
    )


def _meets_expression(expr: NodeSelectorRequirement, labels: Mapping[str, str]) -> bool:
    value = labels.get(expr.key)
    match expr.operator:
        case "In":
            return value in expr.values
        case "NotIn":
            return value not in expr.values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case _:
            return value is not None and _compares(value, expr)


def _compares(value: str, expr: NodeSelectorRequirement) -> bool:
    if not value.lstrip("-").isdigit():
        return False
    bound = int(expr.values[0])
    return int(value) > bound if expr.operator == "Gt" else int(value) < bound


def _node_ports(spec: PodSpec, running: Iterable[Pod]) -> Status | None:
    used = [port for pod in running for port in _ports(pod.spec)]
    if any(_collide(port, other) for port in _ports(spec) for other in used):
        return "NodePorts", False, ("node(s) didn't have free ports for the requested pod ports",)
    return None


def _ports(spec: PodSpec) -> list[HostPort]:
    long_running = [
        *spec.containers,
        *(container for container in spec.init_containers if container.is_sidecar),
    ]
    return [port for container in long_running for port in container.host_ports if port.port > 0]


def _collide(port: HostPort, other: HostPort) -> bool:
    if (port.port, port.protocol or "TCP") != (other.port, other.protocol or "TCP"):
        return False
    addresses = {port.host_ip or "0.0.0.0", other.host_ip or "0.0.0.0"}
    return len(addresses) == 1 or "0.0.0.0" in addresses


def _node_resources_fit(
    spec: PodSpec, node: Node, running: Sequence[Pod], config: FrameworkConfig
) -> Status | None:
    allocatable = _units(_sum([node.allocatable]))
    reasons, is_final = [], False
    if len(running) + 1 > allocatable.get("pods", 0):
        reasons.append("Too many pods")
    used = [_units_of(pod.spec) for pod in running]
    requested = _units_of(spec)
    for name in (*NATIVE, *sorted(set(requested) - set(NATIVE))):
        amount = requested.get(name, 0)
        free = allocatable.get(name, 0) - sum(usage.get(name, 0) for usage in used)
        if amount > 0 and amount > free and _is_checked(name, config):
            reasons.append(f"Insufficient {name}")
            is_final |= amount > allocatable.get(name, 0)
    return ("NodeResourcesFit", is_final, tuple(reasons)) if reasons else None


@lru_cache
def _units_of(spec: PodSpec) -> dict[str, int]:
    return _units(requests(spec))


def _is_checked(name: str, config: FrameworkConfig) -> bool:
    if name in NATIVE:
        return True
    group = name.split("/", maxsplit=1)[0]
    is_ignored = name in config.ignored_resources or group in config.ignored_groups
    return is_scalar_resource(name) and not (is_ignored and is_extended_resource(name))


def requests(spec: PodSpec) -> dict[str, Fraction]:
    """Return a pod's exact effective requests."""
    total = _sum(
        container.requests for container in (*spec.containers, *_sidecars(spec.init_containers))
    )
    for index, container in enumerate(spec.init_containers):
        started = _sidecars(spec.init_containers[:index])
        during = _sum([container.requests, *(other.requests for other in started)])
        for name, amount in during.items():
            total[name] = max(total.get(name, amount), amount)
    for name, amount in _sum([spec.requests]).items():
        if name in {"cpu", "memory"} or name.startswith("hugepages-"):
            total[name] = amount
    for name, amount in _sum([spec.overhead]).items():
        total[name] = total.get(name, Fraction(0)) + amount
    return total


def _sidecars(containers: Iterable[Container]) -> list[Container]:
    return [container for container in containers if container.is_sidecar]


def _sum(lists: Iterable[Resources]) -> dict[str, Fraction]:
    total: dict[str, Fraction] = {}
    for resources in lists:
        for name, quantity in resources:
            total[name] = total.get(name, Fraction(0)) + Fraction(quantity.nano, NANO)
    return total


def _units(exact: Mapping[str, Fraction]) -> dict[str, int]:
    return {
        name: ceil(amount * 1000 if name == "cpu" else amount) for name, amount in exact.items()
    }
