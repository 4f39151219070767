"""Generated HPAs, RBAC and scrape labels."""

from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.replicas.apps.manifests import (
    ManifestOptions,
    ScaleDownBehavior,
    ToleranceFallback,
    build_patch,
    compose,
    resolve_options,
)
from springtide.replicas.apps.manifests.compose import build_api_service
from springtide.replicas.model.limits import REPLICAS_MAX
from springtide.replicas.wire.config.adapter import EXPECTED, INDEX
from springtide.wire import yaml
from tests.support.builders.replica_manifests import (
    DEFAULT_OPTIONS,
    read,
    resolved_options,
    settings,
    workload,
)

ROOT = Path(__file__).parents[5]
COORDINATED = {
    "workload": {"name": "chat", "kind": "Deployment"},
    "deployment": {"coordination": True},
}


def composed(options: ManifestOptions = DEFAULT_OPTIONS, **fields: Any) -> dict[str, Any]:
    """Return the objects by their kinds."""
    config = settings(**fields)
    return {
        manifest["kind"]: manifest
        for manifest in compose(config, resolve_options(options, config, None))
    }


def scaler(**fields: Any) -> Any:
    """Return the HPA's spec."""
    return composed(resolved_options(**fields))["HorizontalPodAutoscaler"]["spec"]


@pytest.mark.exhaustive
@given(
    st.integers(1, REPLICAS_MAX),
    st.tuples(st.just(1), st.integers(0, 60)),
    st.booleans(),
    st.sampled_from(["StatefulSet", "Deployment"]),
)
def test_hpa_targets_are_always_an_average_value_of_one(
    replicas_max: int,
    kubernetes: tuple[int, int],
    is_allowed: bool,  # noqa: FBT001
    kind: str,
) -> None:
    options = resolved_options(
        kubernetes=kubernetes, scale_down=ScaleDownBehavior(is_allowed=is_allowed)
    )

    objects = composed(
        options, replicas={"min": 1, "max": replicas_max}, workload={"name": "chat", "kind": kind}
    )

    metrics = objects["HorizontalPodAutoscaler"]["spec"]["metrics"]
    targets = [metric["external"]["target"] for metric in metrics]
    assert targets == [{"type": "AverageValue", "averageValue": "1"}] * 2
    assert [metric["external"]["metric"]["name"] for metric in metrics] == [
        EXPECTED.name,
        INDEX.name,
    ]


def test_both_metrics_name_the_workload_and_no_label_has_a_slash() -> None:
    selectors = [metric["external"]["metric"]["selector"] for metric in scaler()["metrics"]]

    labels = {"hpa_target_kind": "StatefulSet", "hpa_target_name": "chat"}
    assert selectors == [{"matchLabels": labels}] * 2


def test_hpa_has_the_configured_bounds_and_scales_up_in_one_step() -> None:
    spec = scaler()

    assert (spec["minReplicas"], spec["maxReplicas"]) == (2, 40)
    assert spec["behavior"]["scaleUp"] == {
        "tolerance": "0",
        "stabilizationWindowSeconds": 0,
        "selectPolicy": "Max",
        "policies": [{"type": "Pods", "value": 40, "periodSeconds": 15}],
    }


def test_scale_down_is_disabled_until_allowed() -> None:
    disabled = scaler()["behavior"]["scaleDown"]
    enabled = scaler(
        scale_down=ScaleDownBehavior(is_allowed=True, window_s=90, pods=2, period_s=20)
    )

    assert disabled["selectPolicy"] == "Disabled"
    assert enabled["behavior"]["scaleDown"] == {
        "tolerance": "0",
        "stabilizationWindowSeconds": 90,
        "selectPolicy": "Max",
        "policies": [{"type": "Pods", "value": 2, "periodSeconds": 20}],
    }


def test_older_servers_get_no_tolerance() -> None:
    behavior = scaler(kubernetes=(1, 32), fallback=ToleranceFallback.CLUSTER_FLAG)["behavior"]

    assert "tolerance" not in behavior["scaleUp"] | behavior["scaleDown"]


def test_where_an_executor_scales_there_is_no_autoscaler() -> None:
    objects = composed(resolved_options(kubernetes=(1, 30), fallback=ToleranceFallback.EXECUTOR))

    assert "HorizontalPodAutoscaler" not in objects


@pytest.mark.parametrize("kind", ["StatefulSet", "Deployment"])
def test_role_grants_only_pod_labelling_and_access_to_the_store(kind: str) -> None:
    rules = composed(workload={"name": "chat", "kind": kind})["Role"]["rules"]

    granted = {
        (group, resource, verb): rule.get("resourceNames")
        for rule in rules
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }
    assert granted.pop(("", "pods", "update")) == ["limited-by:springtide-replicas.game.chat"]
    read = {key for key in granted if key[0] in {"apps", "autoscaling"}}
    assert {resource for _, resource, _ in granted.keys() - read} == {
        "pods",
        "configmaps",
        "leases",
    }
    assert {verb for *_, verb in read} == {"get"}
    assert {verb for _, resource, verb in granted if resource == "pods"} == {
        "get", "list", "watch", "patch",
    }  # fmt: skip
    named = {key: names for key, names in granted.items() if key[1] != "pods"}
    assert all(names for key, names in named.items() if key[2] != "create")


def test_role_for_a_store_outside_the_cluster_only_reads_pods() -> None:
    objects = composed(resolved_options(in_cluster=False))

    assert objects["Role"]["rules"] == [
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}
    ]


def test_the_account_is_that_of_the_workload() -> None:
    config = settings()
    target = read(workload(pod={"serviceAccountName": "talker"})).workloads[0]

    objects = {
        manifest["kind"]: manifest
        for manifest in compose(config, resolve_options(ManifestOptions(), config, target))
    }

    assert objects["ServiceAccount"]["metadata"] == {"name": "talker", "namespace": "game"}
    assert objects["RoleBinding"]["subjects"][0]["name"] == "talker"
    assert objects["RoleBinding"]["roleRef"]["name"] == objects["Role"]["metadata"]["name"]


def test_pod_monitor_sets_the_adapter_labels_and_members_cannot_override_them() -> None:
    (endpoint,) = composed()["PodMonitor"]["spec"]["podMetricsEndpoints"]

    relabeled = {relabeling["targetLabel"] for relabeling in endpoint["relabelings"]}
    required = {
        INDEX.namespace_label,
        INDEX.member_label,
        *INDEX.required_selector,
        "hpa_target_kind",
    }
    assert required <= relabeled
    assert not endpoint["honorLabels"]


def test_pods_are_found_by_the_selector_of_the_workload() -> None:
    config = settings()
    selector = {
        "matchLabels": {"app": "chat"},
        "matchExpressions": [{"key": "tier", "operator": "Exists"}],
    }
    target = read(workload(selector=selector)).workloads[0]

    objects = {
        manifest["kind"]: manifest
        for manifest in compose(config, resolve_options(ManifestOptions(), config, target))
    }

    assert objects["PodMonitor"]["spec"]["selector"] == selector
    assert objects["PodDisruptionBudget"]["spec"] == {"maxUnavailable": 1, "selector": selector}


def test_monitor_labels_are_set_on_prometheus_objects() -> None:
    objects = composed(resolved_options(monitor_labels={"release": "prometheus"}))

    for kind in ("PodMonitor", "PrometheusRule"):
        assert objects[kind]["metadata"]["labels"] == {"release": "prometheus"}


def test_api_service_is_generated_only_with_a_ca_bundle() -> None:
    without, with_bundle = composed(), composed(resolved_options(ca_bundle=b"authority"))

    assert "APIService" not in without
    assert with_bundle["APIService"]["spec"]["caBundle"] == "YXV0aG9yaXR5"


def test_api_service_in_deploy_matches_the_generated_one() -> None:
    path = ROOT / "deploy" / "replicas-adapter" / "apiservice.yaml"

    (document,) = yaml.load_documents(path.read_bytes(), str(path))

    assert document.value == build_api_service(b"")


def test_kinds_can_be_left_out() -> None:
    kinds = [
        manifest["kind"]
        for manifest in compose(settings(), resolved_options(without=("PodMonitor", "Role")))
    ]

    assert kinds == [
        "ServiceAccount",
        "RoleBinding",
        "PodDisruptionBudget",
        "PrometheusRule",
        "HorizontalPodAutoscaler",
    ]


def test_patch_sets_identity_variables_prestop_hook_and_grace_period() -> None:
    template = build_patch(settings(), resolved_options(ordinals_start=5))["spec"]["template"]

    (container,) = template["spec"]["containers"]
    env = {variable["name"]: variable for variable in container["env"]}
    label = "metadata.labels['apps.kubernetes.io/pod-index']"
    assert env["ORDINALS_START"]["value"] == "5"
    assert env["POD_INDEX"]["valueFrom"]["fieldRef"]["fieldPath"] == label
    assert (
        container["lifecycle"]["preStop"]["httpGet"]["path"] == "/hpa/prestop?timeout=155&own=true"
    )
    assert template["spec"]["terminationGracePeriodSeconds"] == (60 + 65) + (10 + 15 + 5) + 30
    assert "metadata" not in template


def test_patch_uses_the_configured_minimum_grace_period() -> None:
    spec = build_patch(settings(), resolved_options(grace_s_min=600))["spec"]["template"]["spec"]

    (container,) = spec["containers"]
    assert spec["terminationGracePeriodSeconds"] == 600
    assert container["lifecycle"]["preStop"]["httpGet"]["path"].endswith("timeout=570&own=true")


def test_deployment_patch_has_no_index_variables() -> None:
    patch = build_patch(settings(**COORDINATED), resolved_options())

    (container,) = patch["spec"]["template"]["spec"]["containers"]
    assert [variable["name"] for variable in container["env"]] == [
        "POD_NAME",
        "POD_NAMESPACE",
        "POD_IP",
    ]


def test_patch_keeps_an_existing_prestop_hook() -> None:
    config = settings()
    containers = [{"name": "main", "lifecycle": {"preStop": {"exec": {"command": ["/bin/drain"]}}}}]
    target = read(workload(pod={"containers": containers})).workloads[0]

    patch = build_patch(config, resolve_options(ManifestOptions(), config, target))

    (container,) = patch["spec"]["template"]["spec"]["containers"]
    assert container["name"] == "main"
    assert "lifecycle" not in container


@pytest.mark.parametrize("kind", ["HorizontalPodAutoscaler", "PodDisruptionBudget"])
def test_hpa_and_disruption_budget_are_named_after_the_workload(kind: str) -> None:
    assert composed()[kind]["metadata"] == {"name": "chat", "namespace": "game"}
