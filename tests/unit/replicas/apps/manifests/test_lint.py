"""Lint rules for installed objects, with field paths and remedies."""

from typing import Any

import pytest

from springtide.replicas.apps.manifests import (
    ManifestOptions,
    ManifestOutput,
    ScaleDownBehavior,
    find_workload,
)
from springtide.replicas.apps.manifests.finding import LintRule
from springtide.replicas.apps.manifests.lint import WorkloadNotFoundError
from springtide.replicas.wire.workloads import read_scaling_objects
from springtide.wire.source import InputSource
from tests.support.builders.replica_manifests import (
    Json,
    container,
    hpa,
    lint_objects,
    metric,
    read,
    resolved_options,
    rules,
    settings,
    workload,
)
from tests.unit.replicas.apps.manifests.lint_cases import (
    CPU,
    EXACT,
    FIRST,
    POD,
    SCALERS,
    WORKLOADS,
    E,
    S,
    pod_of,
)


@pytest.mark.parametrize(("object_", "expected"), WORKLOADS.values(), ids=WORKLOADS)
def test_workload_findings_have_the_expected_rules_and_paths(
    object_: Json, expected: list[str]
) -> None:
    assert rules(object_) == expected


def test_advice_to_remove_the_replicas_names_the_step_that_keeps_the_count() -> None:
    ((finding,), _) = lint_objects(workload(replicas=4))

    assert "\n   kubectl apply view-last-applied statefulset/chat -n " in str(finding)


def test_too_short_grace_period_is_an_error() -> None:
    schedule = {"startDelay": "60s", "period": "60s", "scalingDelay": "60s"}

    ((finding,), _) = lint_objects(
        workload(pod={"terminationGracePeriodSeconds": 60}), schedule=schedule
    )

    assert (finding.rule, finding.where) == (LintRule.GRACE, f"{POD}.terminationGracePeriodSeconds")
    assert finding.is_fault
    assert "use 180 or more" in str(finding)
    assert str(finding).endswith("(grace)")


def test_unset_grace_period_is_linted_as_the_kubernetes_default() -> None:
    bare = workload()
    del bare["spec"]["template"]["spec"]["terminationGracePeriodSeconds"]

    assert rules(bare) == [f"grace {POD}.terminationGracePeriodSeconds"]


def test_ordinals_start_must_match_the_environment_and_the_option() -> None:
    env = [*container()["env"], {"name": "ORDINALS_START", "value": "5"}]
    manifest = pod_of(env=env)
    manifest["spec"]["ordinals"] = {"start": 5}

    assert rules(manifest) == []
    assert rules(manifest, options=ManifestOptions(ordinals_start=3)) == [
        f"ordinals {FIRST}.env",
        "ordinals spec.ordinals.start",
    ]


@pytest.mark.parametrize("strategy", [{"type": "OnDelete"}, {"rollingUpdate": {"partition": 4}}])
def test_manual_update_strategy_has_no_update_finding_without_a_hook(strategy: Json) -> None:
    bare = pod_of(lifecycle={})
    bare["spec"]["updateStrategy"] = strategy

    assert rules(bare) == [f"preStop {FIRST}.lifecycle.preStop"]


def test_recreate_is_an_error_even_with_a_hook() -> None:
    manifest = pod_of()
    assert rules(manifest) == []

    manifest["spec"]["updateStrategy"] = {"type": "Recreate"}

    assert rules(manifest) == ["update spec.updateStrategy"]


def test_find_workload_requires_matching_namespace_and_kind() -> None:
    scaled = read(workload())

    with pytest.raises(
        WorkloadNotFoundError,
        match=r"does not contain StatefulSet lobby/chat \(found StatefulSet game/chat",
    ):
        find_workload(scaled, settings(), "lobby")
    with pytest.raises(WorkloadNotFoundError, match="does not contain Deployment chat"):
        find_workload(scaled, settings(workload={"name": "chat", "kind": "Deployment"}), "")
    with pytest.raises(WorkloadNotFoundError, match="found no StatefulSet or Deployment, the only"):
        find_workload(read(hpa()), settings(), "")


def test_missing_container_finding_lists_the_existing_containers() -> None:
    ((finding,), _) = lint_objects(workload(), options=ManifestOptions(container="main"))

    assert finding.rule is LintRule.CONTAINER
    assert '--container: no container is named "main"; found chat.' in finding.reason


def test_deployment_has_no_pod_order_findings() -> None:
    fields: dict[str, Any] = {
        "workload": {"name": "chat", "kind": "Deployment"},
        "deployment": {"coordination": True},
    }

    assert rules(workload("Deployment"), **fields) == []


@pytest.mark.parametrize(("objects", "expected"), SCALERS.values(), ids=SCALERS)
def test_hpa_findings_have_the_expected_rules_and_paths(
    objects: list[Json], expected: list[str]
) -> None:
    assert rules(*objects) == expected


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        ({"kind": "StatefulSet", "name": "chat"}, [f"{LintRule.TWO} spec.scaleTargetRef"]),
        ({"kind": "StatefulSet", "name": "other"}, []),
        ({"name": "chat"}, []),
    ],
    ids=["this workload", "another name", "a Deployment by default"],
)
def test_scaled_object_is_a_second_autoscaler(target: Json, expected: list[str]) -> None:
    scaled = {"kind": "ScaledObject", "metadata": {"name": "q"}, "spec": {"scaleTargetRef": target}}

    assert rules(scaled) == expected


def test_hook_that_does_not_drain_is_reported_with_its_effect() -> None:
    (finding,), _ = lint_objects(pod_of(lifecycle={"preStop": {"sleep": {"seconds": 15}}}))

    assert finding.reason.startswith("chat gets SIGTERM when this hook ends")


def test_workload_of_an_operator_is_reported() -> None:
    owned = workload()
    owned["metadata"]["ownerReferences"] = [{"kind": "Database", "name": "db", "controller": True}]

    assert rules(owned) == [f"{LintRule.TWO} metadata.ownerReferences[0]"]


def test_selector_without_its_workload_is_an_error() -> None:
    ((finding,), _) = lint_objects(hpa(metrics=[metric(E, labels={"app": "x"}), metric(S)]))

    assert finding.is_fault
    assert "other workloads would count" in finding.reason


def test_lowering_max_replicas_requires_a_known_floor() -> None:
    installed = hpa(maxReplicas=12)
    low: dict[str, Any] = {"replicas": {"min": 2, "max": 8}}

    assert rules(installed, **low) == ["max spec.maxReplicas"]
    assert rules(installed, options=resolved_options(floor=8), **low) == []


def test_max_replicas_below_the_floor_is_reported() -> None:
    findings, _ = lint_objects(hpa(maxReplicas=12), options=resolved_options(floor=13))

    assert [finding.rule for finding in findings] == [LintRule.MAX, LintRule.MAX]
    assert "use 13 or more" in findings[1].reason


def test_hpa_with_scale_down_passes_if_scale_down_is_allowed() -> None:
    with_scale_down = hpa(behavior={"scaleUp": EXACT, "scaleDown": {"tolerance": "0"}})

    assert (
        rules(
            with_scale_down, options=resolved_options(scale_down=ScaleDownBehavior(is_allowed=True))
        )
        == []
    )


def test_tolerance_is_not_checked_on_older_servers() -> None:
    assert rules(hpa(behavior={}), options=resolved_options(kubernetes=(1, 32))) == [
        "closed spec.behavior.scaleDown.selectPolicy"
    ]


def test_feature_gate_and_observe_mode_are_reported() -> None:
    assert rules(options=resolved_options(kubernetes=(1, 33)), mode="observe") == [
        "observe mode",
        "gate ",
    ]


def test_unreachable_prestop_endpoint_is_reported() -> None:
    assert rules(options=resolved_options(reaches=False)) == ["reach process.prestopOnMetrics"]


def test_finding_does_not_block_the_output_that_fixes_it() -> None:
    findings, _ = lint_objects(
        workload(pod={"terminationGracePeriodSeconds": 1}), hpa(metrics=[metric(E), CPU])
    )
    grace, *others = findings

    assert (grace.blocks(ManifestOutput.OBJECTS), grace.blocks(ManifestOutput.PATCH)) == (
        True,
        False,
    )
    assert others
    for finding in others:
        assert (finding.blocks(ManifestOutput.OBJECTS), finding.blocks(ManifestOutput.PATCH)) == (
            False,
            True,
        )
        assert finding.blocks(ManifestOutput.NOTHING)


def test_warning_blocks_no_output() -> None:
    ((finding,), _) = lint_objects(pod_of(env=[{"name": "POD_NAMESPACE"}]))

    assert not any(finding.blocks(output) for output in ManifestOutput)


def test_objects_are_read_from_lists_and_documents_with_their_lines() -> None:
    text = b"""kind: ConfigMap
---
apiVersion: apps/v1
kind: StatefulSetList
items:
  - metadata: {name: chat, namespace: game}
    spec:
      replicas: null
      template: {spec: {containers: [{name: chat}]}}
---
{"kind": "List", "items": [{"kind": "HorizontalPodAutoscaler", "metadata": {"name": "chat"}}]}
"""

    scaled = read_scaling_objects([InputSource("all.yaml", text)])

    assert [item.value.kind for item in scaled.workloads] == ["StatefulSet"]
    assert scaled.workloads[0].value.spec.replicas is None
    assert [item.value.metadata.name for item in scaled.autoscalers] == ["chat"]
    message = str(scaled.workloads[0].origin.error(("spec", "template"), "x"))
    assert message == "all.yaml, line 9: spec.template: x"


def test_every_rule_is_covered_by_some_test() -> None:
    """The tables above have them all but those that the last tests name."""
    covered = {
        entry.split()[0]
        for _, expected in (*WORKLOADS.values(), *SCALERS.values())
        for entry in expected
    }

    others = {LintRule.GRACE, LintRule.CONTAINER, LintRule.OBSERVE, LintRule.GATE, LintRule.REACH}
    # The tests of the two commands have these, which need the rest of a chart.
    covered |= {"selector", "service", "network", "server", "cost", "resources", "signal", "mesh"}
    others |= {LintRule.PROXY}
    assert {LintRule(name) for name in covered} | others == set(LintRule)
