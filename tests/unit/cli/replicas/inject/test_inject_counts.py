"""`inject` prints no `spec.replicas` that would reset a count which something else sets."""

import pytest

from springtide.wire.k8s.controllers.fields import merge
from tests.support.builders.charts import CONFIG, autoscaler, workload

LEADER = "--server vllm --target-load 10 --max 6 -n ml"
STEP = "\n   kubectl apply view-last-applied deployment/chat -n ml |\n"
MODES = {
    "leader": ([], LEADER, None),
    "our HPA": ([], "--server vllm", CONFIG),
    "their HPA": ([autoscaler()], "--server vllm -n ml", None),
    "their ScaledObject": ([autoscaler("ScaledObject")], "--server vllm -n ml", None),
}


def counted(count, **metadata):
    return merge(workload(), {"metadata": metadata, "spec": {"replicas": count}})


@pytest.mark.parametrize("count", [0, 1, 3])
@pytest.mark.parametrize("mode", MODES)
def test_count_is_refused_with_the_step_even_if_forced(inject, mode, count):
    others, options, config = MODES[mode]

    output = inject([counted(count), *others], f"{options} --force", config)

    assert (output.code, output.text) == (2, "")
    assert STEP in output.errors
    assert "--force" not in output.errors
    steps = output.errors[output.errors.index("Remove the field") :].partition("(replicas)")[0]
    assert max(map(len, steps.splitlines())) <= 80


@pytest.mark.parametrize("mode", MODES)
def test_patch_removes_the_count_of_a_chart_that_always_sets_it(inject, mode):
    others, options, config = MODES[mode]

    output = inject([counted(1), *others], options, config, "spec: {replicas: null}")

    assert output.text == inject([workload(), *others], options, config).text


@pytest.mark.parametrize("mode", ["leader", "our HPA"])
def test_earlier_manifest_that_may_have_had_the_field_is_named(inject, mode):
    _, options, config = MODES[mode]

    assert "you last applied had spec.replicas" in inject([workload()], options, config).errors


def test_only_the_workload_is_left_out_for_helm_3_to_adopt(inject):
    other = workload(name="web")

    output = inject([counted(1), other], f"chat {LEADER} --without Deployment")

    assert output.only("Deployment") == other


@pytest.mark.parametrize("config", [None, CONFIG | {"mode": "observe"}], ids=["light", "observe"])
def test_count_that_nothing_else_sets_stays(inject, config):
    output = inject([counted(3)], config=config)

    assert output.only("Deployment")["spec"]["replicas"] == 3
    assert "spec.replicas" not in output.errors


@pytest.mark.parametrize(("count", "rule"), [(6, ""), (7, "(max)"), (0, "(zero)")])
def test_object_from_the_cluster_keeps_its_running_count(inject, count, rule):
    output = inject([counted(count, uid="a", resourceVersion="5")], LEADER)

    assert output.only("Deployment")["spec"]["replicas"] == count
    assert output.warnings.rpartition(" ")[2] == rule


def test_names_that_a_shell_would_interpret_become_placeholders(inject):
    target = counted(1, name="$(name)", namespace="a;b")

    output = inject([target, autoscaler(scaleTargetRef={"kind": "Deployment", "name": "$(name)"})])

    assert "view-last-applied deployment/NAME -n NAMESPACE |\n" in output.errors
