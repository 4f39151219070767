"""Faulty workloads and HPAs, with the expected lint rules and field paths."""

from typing import Any

from tests.support.builders.replica_manifests import Json, container, hpa, metric, workload

POD = "spec.template.spec"
FIRST = f"{POD}.containers[0]"
E, S = "hpa_expect_replicas", "hpa_stateful_index"


def pod_of(**fields: Any) -> Json:
    """Return a workload with these container fields."""
    return workload(pod={"containers": [container(**fields)]})


WORKLOADS: dict[str, tuple[Json, list[str]]] = {
    "valid": (workload(), []),
    "member label in the selector": (
        workload(selector={"matchLabels": {"app": "chat", "hpa_scaling_target": "1"}}),
        ['labels spec.selector.matchLabels["hpa_scaling_target"]'],
    ),
    "member label in an expression": (
        workload(
            selector={
                "matchLabels": {"app": "chat"},
                "matchExpressions": [{"key": "hpa_scaling_ready", "operator": "Exists"}],
            }
        ),
        ["labels spec.selector.matchExpressions[0]"],
    ),
    "member label in the template": (
        workload(labels={"hpa_scaling_ready": "0"}),
        ['labels spec.template.metadata.labels["hpa_scaling_ready"]'],
    ),
    "default service account": (
        workload(pod={"serviceAccountName": "default"}),
        [f"account {POD}.serviceAccountName"],
    ),
    "no hook": (
        pod_of(lifecycle={}),
        [f"preStop {FIRST}.lifecycle.preStop", "update spec.updateStrategy"],
    ),
    "hook that does not drain": (
        pod_of(lifecycle={"preStop": {"exec": {"command": ["sleep", "5"]}}}),
        [f"preStop {FIRST}.lifecycle.preStop"],
    ),
    "no namespace": (pod_of(env=[{"name": "POD_NAME"}]), [f"namespace {FIRST}.env"]),
    "no name": (pod_of(env=[{"name": "POD_NAMESPACE"}]), [f"name {FIRST}.env"]),
    "no port": (pod_of(ports=[]), [f"port {POD}.containers"]),
    "start ordinal missing from the environment": (
        workload(ordinals={"start": 5}),
        [f"ordinals {FIRST}.env"],
    ),
    "explicit replicas": (workload(replicas=4), ["replicas spec.replicas"]),
    "no replicas": (workload(replicas=0), ["replicas spec.replicas", "zero spec.replicas"]),
    "more replicas than the limit": (
        workload(replicas=41),
        ["replicas spec.replicas", "max spec.replicas"],
    ),
    "ordered pod management": (
        workload(podManagementPolicy="OrderedReady", minReadySeconds=30),
        ["order spec.podManagementPolicy", "order spec.minReadySeconds"],
    ),
    "volumes deleted on scale-down": (
        workload(persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"}),
        ["volumes spec.persistentVolumeClaimRetentionPolicy.whenScaled"],
    ),
}


VALUE = {"type": "Value", "value": "1"}
SLASH = {"hpa_target_name": "chat", "hpa_target_api_version": "apps/v1"}
CPU = {"type": "Resource", "resource": {"name": "cpu"}}
BOTH = [metric(E), metric(S)]
EXACT = {"tolerance": "0", "selectPolicy": "Disabled"}

SCALERS: dict[str, tuple[list[Json], list[str]]] = {
    "valid": ([hpa()], []),
    "HPA of another workload": ([hpa(), hpa("lobby", target="lobby", metrics=[CPU])], []),
    "two HPAs": ([hpa(), hpa("chat-cpu")], ["two metadata.name"]),
    "an older version": ([{**hpa(), "apiVersion": "autoscaling/v1"}], ["version apiVersion"]),
    "a foreign metric": ([hpa(metrics=[*BOTH, CPU])], ["foreign spec.metrics[2]"]),
    "Value target": (
        [hpa(metrics=[metric(E, target=VALUE), metric(S)])],
        ["value spec.metrics[0].external.target.type"],
    ),
    "wrong average value": (
        [hpa(metrics=[metric(E), metric(S, target={"type": "AverageValue", "averageValue": "2"})])],
        ["value spec.metrics[1].external.target.averageValue"],
    ),
    "no stateful index metric": ([hpa(metrics=[metric(E)])], ["both spec.metrics"]),
    "slash in a selector": (
        [hpa(metrics=[metric(E, labels=SLASH), metric(S)])],
        ['slash spec.metrics[0].external.metric.selector.matchLabels["hpa_target_api_version"]'],
    ),
    "no scope": (
        [hpa(metrics=[metric(E, labels={"app": "chat"}), metric(S)])],
        ['scope spec.metrics[0].external.metric.selector.matchLabels["hpa_target_name"]'],
    ),
    "the cluster's tolerance": (
        [hpa(behavior={"scaleUp": EXACT, "scaleDown": {"selectPolicy": "Disabled"}})],
        ["tolerance spec.behavior.scaleDown.tolerance"],
    ),
    "a tolerance": (
        [hpa(behavior={"scaleUp": {"tolerance": "50m"}, "scaleDown": EXACT})],
        ["tolerance spec.behavior.scaleUp.tolerance"],
    ),
    "a short window": (
        [hpa(behavior={"scaleUp": EXACT, "scaleDown": EXACT | {"stabilizationWindowSeconds": 0}})],
        ["window spec.behavior.scaleDown.stabilizationWindowSeconds"],
    ),
    "scale-down enabled": (
        [hpa(behavior={"scaleUp": EXACT, "scaleDown": {"tolerance": 0}})],
        ["closed spec.behavior.scaleDown.selectPolicy"],
    ),
    "zero minReplicas": ([hpa(minReplicas=0)], ["zero spec.minReplicas"]),
    "maxReplicas below the limit": ([hpa(maxReplicas=12)], ["max spec.maxReplicas"]),
}  # fmt: skip
