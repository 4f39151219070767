"""Replays recorded Cluster Autoscaler scale-down decisions through the controller's planner."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from copy import deepcopy
from datetime import datetime
from unittest.mock import patch

import msgspec
from msgspec.structs import replace

from springtide.engine.scaledown.drainability import SAFE_TO_EVICT, DrainRules
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.planner import ScaleDownPlanner
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.rescheduler import PlacementMemory, Rescheduler
from springtide.engine.scaledown.results import BlockingReason, Unremovable, UnremovableReason
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.provider import GroupOptions, ProviderGroup
from springtide.state.cluster_state import build_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import DecodeCache
from springtide.wire.k8s.disruption import PodDisruptionBudget, to_budget
from tools.replay.autoscaler import Case, copies_of, node_of
from tools.replay.autoscaler_scale_up import QUOTAS

GPU_LABEL = "TestGPULabel/accelerator"
DELETION_FIELDS = ("deletableEmpty", "deletableDrain", "notDeletable")
OPTIONS = {
    "utilizationThreshold": "utilization_threshold",
    "gpuUtilizationThreshold": "gpu_utilization_threshold",
    "ignoreDaemonSetsUtilization": "ignores_daemon_sets",
    "ignoreMirrorPodsUtilization": "ignores_mirror_pods",
    "skipNodesWithSystemPods": "skips_system_pods",
    "skipNodesWithLocalStorage": "skips_local_storage",
    "skipNodesWithCustomControllerPods": "skips_custom_controllers",
    "minReplicaCount": "replicas_min",
    "blockingSystemPodDisruptionTimeoutSeconds": "system_pod_timeout_s",
    "scaleDownUnreadyEnabled": "removes_unready",
    "unneededSeconds": "unneeded_s",
    "unreadySeconds": "unready_s",
    "unremovableNodeRecheckSeconds": "recheck_s",
    "maxScaleDownParallelism": "parallelism_max",
}


def _overdraft_upstream(rules: DrainRules, pods: Iterable[Pod]) -> Unremovable | None:
    """Require a disruption of each selecting budget, unless the pod is annotated as safe."""
    for pod in pods:
        budgets = rules.budgets.matching(pod)
        is_safe = pod.annotations.get(SAFE_TO_EVICT) == "true"
        if not is_safe and any(rules.allowed[budget.key] < 1 for budget in budgets):
            return Unremovable(UnremovableReason.BLOCKED_BY_POD, pod, BlockingReason.BUDGET)
    return None


class _UpstreamBudgets(EvictionBudgets):
    required_budgets = EvictionBudgets.matching


class _UpstreamSystemPods(DrainRules):
    def _default_reasons(
        self, pod: Pod, options: ScaleDownOptions, safety: str | None
    ) -> Iterator[BlockingReason]:
        is_system = pod.namespace == "kube-system" and options.skips_system_pods
        is_timed = is_system and not self.budgets.matching(pod)
        return super()._default_reasons(pod, options, None if is_timed else safety)


class _UpstreamRescheduler(Rescheduler):
    def _may_fit_in_another_order(self, _runs: object) -> bool:
        return False


BUDGETS = "budgets are applied as the Eviction API applies them"
DIFFERENT_RULES = (
    ("removals must hold in every order", "planner.order_obstacles", lambda *_, **__: {}),
    (
        "a pod with devices that tolerates the drain keeps its node",
        "drainability._has_devices",
        lambda _: False,
    ),
    ("only working nodes count towards a minimum size", "unneeded._working_nodes", lambda _: {}),
    ("a system pod may opt out for good", "removal.DrainRules", _UpstreamSystemPods),
    ("a second packing is tried", "removal.Rescheduler", _UpstreamRescheduler),
    (BUDGETS, "drainability.DrainRules.overdraft", _overdraft_upstream),
    (BUDGETS, "drainability.EvictionBudgets", _UpstreamBudgets),
)
"""Intentional differences, each with the function that Cluster Autoscaler's behaviour replaces."""


def replay_scale_down(case: Case) -> list[str]:
    """Return where our drain checks and planner steps differ from the recorded ones."""
    inputs, recorded = case["input"], case["result"]
    cluster, start_s = _cluster(inputs), datetime.fromisoformat(inputs["now"]).timestamp()
    options = ScaleDownOptions(
        gpu_label=GPU_LABEL,
        skips_unknown_jobs=False,
        capacity_min=(("cpu", inputs["options"].get("minCoresTotal", 0)),),
        **_options(inputs["options"]),
    )
    planner, names = ScaleDownPlanner(options), list(cluster.tables.ledger.names)
    drains = {name: _drain(name, cluster, options, start_s, planner.memory) for name in names}
    differences = list(_compare("drain", recorded["drain"], drains))
    for step in recorded["steps"]:
        now_s = start_s + step["atSeconds"]
        planner.update(cluster, now_s, names)
        due, not_deletable = planner.due(now_s)
        checker = EligibilityChecker(cluster, options, now_s)
        utilization = {name: checker.utilization(name) for name in step["utilization"]}
        actual = {
            "atSeconds": step["atSeconds"],
            "utilization": {
                name: usage and (round(usage.fraction, 9), usage.resource)
                for name, usage in utilization.items()
            },
            "unneeded": sorted(planner.unneeded),
            "unremovable": {
                name: _reason(unremovable) for name, unremovable in planner.unremovable.items()
            },
            "deletableEmpty": [removal.node for removal in due if not removal.pods],
            "deletableDrain": [removal.node for removal in due if removal.pods],
            "notDeletable": {
                name: {"reason": str(reason)} for name, reason in not_deletable.items()
            },
        }
        busiest = {
            name: (round(usage["utilization"], 9), usage["resource"])
            for name, usage in step["utilization"].items()
        }
        differences += _compare(f"{step['atSeconds']}s", {**step, "utilization": busiest}, actual)
    return differences


def listed_difference(case: Case) -> str | None:
    """Return the intentional difference that explains the whole mismatch, or None."""
    case = deepcopy(case)
    inputs, reasons = case["input"], []
    capacities: dict[str, Case] = {}
    for entry in inputs["nodes"]:
        status = entry["node"]["status"]
        if not status.get("conditions"):
            status["conditions"] = [{"type": "Ready", "status": "Unknown"}]
            reasons.append("a node without conditions counts as ready")
        first = capacities.setdefault(entry.get("group", ""), status["capacity"])
        if (
            entry.get("group")
            and inputs["options"].get("minCoresTotal")
            and first != status["capacity"]
        ):
            status["capacity"] = first
            reasons.append(QUOTAS)
    for pod in (entry["pod"] for entry in inputs["pods"]):
        is_restarted = pod["spec"].get("restartPolicy", "Always") == "Always"
        if is_restarted and pod.get("status", {}).get("phase") == "Succeeded":
            pod["status"]["phase"] = "Running"
            reasons.append("a Succeeded pod is finished, whatever its restart policy")
    differences, steps = replay_scale_down(case), case["result"]["steps"]
    with ExitStack() as stack:
        for reason, target, upstream in DIFFERENT_RULES:
            if differences:
                stack.enter_context(patch(f"springtide.engine.scaledown.{target}", upstream))
                before, differences = differences, replay_scale_down(case)
                reasons += [reason] * (differences != before)
    if not differences:
        return reasons[0]
    is_stalled = not any(step[field] for step in steps for field in DELETION_FIELDS)
    if is_stalled and all(any(field in text for field in DELETION_FIELDS) for text in differences):
        return "a GPU node without devices does not stop the deletion of other nodes"
    return None


def _options(raw: Case) -> Case:
    return {field: raw[key] for key, field in OPTIONS.items() if key in raw}


def _cluster(inputs: Case) -> ScaleDownInput:
    cache = DecodeCache()
    pods = [
        replace(pod, node_name=node, phase=pod.phase if pod.is_finished else "Running")
        for entry in inputs["pods"]
        for pod, node in zip(
            copies_of(entry["pod"], range(len(entry["on"])), cache), entry["on"], strict=True
        )
    ]
    decoded = DecodedInput(
        nodes=tuple(node_of(entry["node"], cache) for entry in inputs["nodes"]),
        # In the recordings, finished pods occupy their nodes too.
        pods=tuple(replace(pod, phase="Running") for pod in pods),
    )
    state = build_cluster_state(decoded, policies=PlacementPolicies(device_model="plain"))
    budgets = msgspec.convert(inputs["podDisruptionBudgets"], list[PodDisruptionBudget])
    return ScaleDownInput(
        tables=state.tables,
        classifier=state.classifier,
        evictable=EvictablePods(
            residents=PodsByNode((state.tables.ledger.rows[pod.node_name], pod) for pod in pods),
            budgets=tuple(map(to_budget, budgets)),
        ),
        groups={group["id"]: _group(group) for group in inputs["nodeGroups"]},
        group_of={
            entry["node"]["metadata"]["name"]: entry["group"]
            for entry in inputs["nodes"]
            if entry.get("group")
        },
        controllers={
            (owner["kind"], owner["namespace"], owner["name"]): owner.get("replicas", 0)
            for owner in inputs["controllers"]
        },
    )


def _group(raw: Case) -> ProviderGroup:
    group = NodeGroup(
        name=raw["id"],
        min_size=raw["minSize"],
        max_size=raw["maxSize"],
        is_zero_or_max=raw.get("zeroOrMax", False),
    )
    return ProviderGroup(
        group=group, target=raw["targetSize"], options=GroupOptions(**_options(raw))
    )


def _drain(
    name: str,
    cluster: ScaleDownInput,
    options: ScaleDownOptions,
    now_s: float,
    memory: PlacementMemory,
) -> Case:
    """Remove one node alone. Only the round-robin position carries over."""
    overlay = Overlay(cluster.tables.ledger)
    with overlay.trial():
        simulator = RemovalSimulator(cluster, overlay, options, now_s, memory)
        check = simulator.rules.check(simulator.pods_on(name))
        result = simulator.remove(name)
    memory.hints.clear()
    return {
        "removableAlone": not isinstance(result, Unremovable),
        "podsToMove": sorted(pod.name for pod in check.pods),
        "daemonSetPods": sorted(pod.name for pod in check.daemon_pods),
        "onCompletionPods": sorted(pod.name for pod in check.awaited),
        "blocked": check.blocked and _reason(check.blocked),
        "reason": isinstance(result, Unremovable) and str(result.reason),
    }


def _reason(unremovable: Unremovable) -> Case:
    result = {"reason": str(unremovable.reason)}
    if unremovable.pod and unremovable.pod_reason:
        result |= {
            "blockingPod": unremovable.pod.name,
            "blockingPodReason": str(unremovable.pod_reason),
        }
    return result


def _compare(path: str, recorded: object, actual: object) -> Iterator[str]:
    if isinstance(recorded, dict) and isinstance(actual, dict):
        for key in actual | recorded:
            yield from _compare(f"{path}.{key}", recorded.get(key), actual.get(key))
    elif (recorded or None) != (actual or None):
        yield f"{path}: recorded {recorded}, ours {actual}"
