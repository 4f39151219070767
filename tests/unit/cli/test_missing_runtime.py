"""A workload whose runtime does not exist fails only the questions about itself."""

import json

import pytest

from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import invoke, running_pod

CLUSTER = [node_groups(a={"price": 10}), plain_node("a-1", {GPU: 2}), running_pod()]
CAUSE = "its runtime vlm does not exist"


def broken(kind, resources, *, is_stored=True):
    """Return the runtime vllm, and lab/chat, which names vlm."""
    if kind == "InferenceService":
        version, runtime = "serving.kserve.io/v1beta1", "ClusterServingRuntime"
        model = {"modelFormat": {"name": "huggingface"}, "runtime": "vlm", "resources": resources}
        spec = {"predictor": {"model": model}}
    else:
        version, runtime = "trainer.kubeflow.org/v1alpha1", "ClusterTrainingRuntime"
        spec = {"runtimeRef": {"name": "vlm"}, "trainer": {"resourcesPerNode": resources}}
    metadata = {"name": "chat", "namespace": "lab"} | ({"uid": "chat"} if is_stored else {})
    workload = {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}
    return [api_object(runtime, "vllm", version=version) | {"spec": {}}, workload]


def answer(command, objects, *arguments):
    """Return the exit code, the report, and whether each problem about the runtime blocks."""
    result = invoke(command, [*CLUSTER, *objects], "-o", "json", *arguments)
    report = json.loads(result.stdout)
    problems = [problem for problem in report["problems"] if CAUSE in problem["message"]]
    return result.exit_code, report, [problem.get("isBlocking", False) for problem in problems]


@pytest.mark.parametrize("command", ["usage", "headroom", "consolidate", "plan"])
@pytest.mark.parametrize(
    "objects",
    [broken("InferenceService", {"limits": {GPU: "4"}}), broken("TrainJob", {})],
    ids=["with-resources", "without"],
)
def test_a_report_on_the_cluster_warns_and_has_the_same_result(command, objects):
    code, report, blocks = answer(command, objects)

    assert (code, blocks) == (0, [False])
    assert report["summary"] == answer(command, [])[1]["summary"]


@pytest.mark.parametrize("kind", ["InferenceService", "TrainJob"])
def test_why_fails_for_the_workload_and_names_the_runtime(kind):
    code, report, blocks = answer("why", broken(kind, {"limits": {GPU: "1"}}), f"{kind}/lab/chat")

    assert (code, blocks) == (1, [True])
    assert report["jobs"][0]["verdict"] == "Unknown"
    assert CAUSE in json.dumps(report["jobs"])


@pytest.mark.parametrize("names", [(), ("default/other",)])
def test_why_succeeds_for_another_pod(names):
    objects = [*broken("TrainJob", {"limits": {GPU: "2"}}), stored("other", {GPU: 1})]

    code, _, blocks = answer("why", objects, *names)

    assert (code, blocks) == (0, [False])


@pytest.mark.parametrize("command", ["plan", "why"])
def test_a_manifest_fails(command):
    objects = broken("InferenceService", {"limits": {GPU: "1"}}, is_stored=False)

    code, _, blocks = answer(command, objects)

    assert (code, blocks) == (1, [True])
