"""The kinds that serve models: what their recordings under `tests/contract` cannot show."""

import json

import pytest

from springtide.apps import snapshot
from springtide.engine.scheduler.framework.requests import exact_requests
from springtide.wire.documents import decode
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.source import InputSource
from tests.support.builders.applied import Reports, node, stored
from tests.support.builders.workloads import (
    GPU,
    MANIFESTS,
    as_list,
    gpus_by_pod,
    manifest,
    read,
    resources,
    template,
)

NODES = [node("a", 8), node("b", 8)]
LLM, NIM, SPARK = (MANIFESTS[k] for k in ("LLMInferenceService", "NIMService", "SparkApplication"))
FLEET, CLIQUES = MANIFESTS["RayClusterFleet"], MANIFESTS["PodCliqueSet"]
STORAGE_CLASS = stored(manifest("storage.k8s.io/v1", "StorageClass", None, "disks")) | {
    "provisioner": "example.org",
    "volumeBindingMode": "WaitForFirstConsumer",
}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def edit(value, path, new):
    return merge(value, nest(path, new))


def llm(**spec):
    spec = {"model": {"uri": "hf://example/chat"}, **spec}
    return manifest("serving.kserve.io/v1alpha1", "LLMInferenceService", spec)


def preset(name, namespace="ml", **spec):
    kind = "LLMInferenceServiceConfig"
    return manifest("serving.kserve.io/v1alpha2", kind, spec, name, namespace=namespace)


def dynamo(image="app:1.8.0", **fields):
    pods = {"spec": {"containers": [{"name": "main", "image": image, "resources": resources(1)}]}}
    component = {"name": "llm", "type": "worker", "podTemplate": pods, **fields}
    return manifest("nvidia.com/v1beta1", "DynamoGraphDeployment", {"components": [component]})


def disaggregated(*replicas):
    group = {"leaderWorkerTemplate": {"workerTemplate": template(1)}}
    roles = [{"name": f"r{i}", "spec": group | {"replicas": n}} for i, n in enumerate(replicas)]
    return manifest("disaggregatedset.x-k8s.io/v1", "DisaggregatedSet", {"roles": roles})


def cached(profile="", **spec):
    storage = {"nimCache": {"name": "cache", "profile": profile}}
    spec = {"image": {"repository": "app"}, "storage": storage, **spec}
    return manifest("apps.nvidia.com/v1alpha1", "NIMService", spec)


def cache(state):
    claim = {"create": True, "size": "1Gi", "storageClass": "disks"}
    spec = {"storage": {"pvc": claim | {"volumeAccessMode": "ReadWriteMany"}}}
    value = manifest("apps.nvidia.com/v1alpha1", "NIMCache", spec, "cache")
    return stored(value, {"state": state}, namespace="ml")


@pytest.mark.parametrize(("replicas", "verdict"), [(4, "StartsNow"), (8, "Never")])
def test_all_replicas_of_a_service_need_room(reports, replicas, verdict):
    value = llm(replicas=replicas, template=template(4)["spec"])

    answer = reports.verdict(NODES, [value])

    assert (answer["verdict"], len(answer["pending"])) == (verdict, replicas)


@pytest.mark.parametrize(
    ("value", "lacking"),
    [
        (llm(), "preset kserve-config-llm-template is not in the input"),
        (llm(baseRefs=[{"name": "large"}]), "preset large is not in the input"),
        (cached("p"), "follow from this profile"),
        (dynamo(lpx={"buildId": "b"}), "follow from its build"),
        (dynamo(experimental={"gpuMemoryService": {"mode": "InterPod"}}), "memory service"),
        (edit(CLIQUES, "spec.template.resourceSharing", [{"name": "gpus"}]), "device claims"),
    ],
)
def test_job_whose_needs_the_input_lacks_says_what_and_has_no_room(reports, value, lacking):
    cluster = [*NODES, STORAGE_CLASS, cache("Ready")]

    code, report = reports.run("why", cluster, [value], "--allow-incomplete")

    (answer,) = report["jobs"]
    assert (code, answer["verdict"], answer["provisional"]) == (1, "Unknown", None)
    assert lacking in answer["answer"]


def test_preset_of_the_own_namespace_comes_before_that_of_kserve_and_no_other_counts():
    presets = [
        preset("large", namespace, replicas=replicas, template=template(2)["spec"])
        for namespace, replicas in (("other", 5), ("ml", 2), ("kserve", 3))
    ]
    value = llm(baseRefs=[{"name": "large"}])

    assert len(read(value, *presets).manifests) == 2
    assert len(read(value, presets[0], presets[2]).manifests) == 3
    assert [problem.is_blocking for problem in read(value, presets[0]).problems] == [True]


def test_changed_default_preset_counts():
    changed = preset("kserve-config-llm-template", "kserve", template=template(8)["spec"])

    decoded = read(llm(), changed)

    assert (gpus_by_pod(decoded), decoded.problems) == ({"w-main-0": 8}, ())


def test_pipeline_needs_a_preset_that_the_chart_lacks(reports):
    pods = template(1)["spec"]
    value = llm(parallelism={"pipeline": 2}, template=pods, worker=pods)
    own = preset("kserve-config-llm-worker-pipeline-parallel", "kserve")

    assert reports.verdict(NODES, [value])["verdict"] == "Unknown"
    assert len(reports.verdict([*NODES, stored(own, namespace="kserve")], [value])["pending"]) == 2


@pytest.mark.parametrize(
    ("caches", "verdict"),
    [([], "Unknown"), ([cache("Failed")], "Unknown"), ([cache("Ready")], "StartsNow")],
)
def test_nim_service_needs_its_cache(reports, caches, verdict):
    value = cached("p", resources=resources(1))

    assert reports.verdict([*NODES, STORAGE_CLASS, *caches], [value])["verdict"] == verdict


def test_pipeline_creates_only_its_enabled_services():
    services = [
        {"name": name, "enabled": name == "on", "spec": NIM["spec"]} for name in ("on", "off")
    ]

    decoded = read(MANIFESTS["NIMPipeline"] | {"spec": {"services": services}})

    assert gpus_by_pod(decoded) == {"w-on-0": 2, "w-on-1": 2}


GROUPS = "spec.template.podCliqueScalingGroups"
NODE_PAIRS = {"parallelism": {"pipeline": 2}}


@pytest.mark.parametrize(
    ("refused", "accepted", "remedy"),
    [
        (dynamo("app:latest"), dynamo("app:latest", runtimeVersionOverride="1.8.0"), "1.8.0"),
        (dynamo("app:1.8"), dynamo("host:5000/app:v1.8.0-rc.1@sha256:0a"), "1.8.0"),
        (dynamo(podTemplate=template(1, "server")), dynamo(), "called main"),
        (dynamo(image=None), dynamo(), "no image"),
        (disaggregated(0, 1), disaggregated(1, 1), "only some roles"),
        (
            NIM | {"spec": {"image": {}, "storage": {"emptyDir": {}}, "multiNode": NODE_PAIRS}},
            edit(NIM, "spec.multiNode", NODE_PAIRS),
            "needs replicas",
        ),
        (
            edit(NIM, "spec.scale.enabled", new=True),
            edit(NIM, "spec.scale.enabled", new=False),
            "remove one",
        ),
        (edit(FLEET, "spec.paused", new=True), edit(FLEET, "spec.paused", new=False), "paused"),
        (edit(FLEET, "spec.strategy.type", "RollingUpdate"), FLEET, "maxSurge"),
        (edit(CLIQUES, GROUPS, [{"name": "g", "cliqueNames": ["x"]}]), CLIQUES, "no clique"),
        (edit(CLIQUES, GROUPS, [{"name": "g", "minAvailable": 3}]), CLIQUES, "raise replicas"),
        (
            edit(MANIFESTS["StormService"], "spec", {"mode": "Pooled", "replicas": 2}),
            edit(MANIFESTS["StormService"], "spec", {"mode": "Pooled", "replicas": 1}),
            "scale its roles",
        ),
    ],
)
def test_manifest_for_which_the_operator_creates_no_pod_never_starts(
    reports, refused, accepted, remedy
):
    answer = reports.verdict(NODES, [refused])

    assert answer["verdict"] == "Never"
    assert remedy in answer["answer"]
    assert reports.verdict(NODES, [accepted])["verdict"] == "StartsNow"


@pytest.mark.parametrize(
    ("key", "verdict"),
    [("nvidia.com/dynamo-component", "Never"), ("grove.io/podclique", "Unknown")],
)
def test_anti_affinity_counts_the_labels_that_the_operator_adds(reports, key, verdict):
    term = {"labelSelector": {"matchLabels": {key: "Llm"}}, "topologyKey": "kubernetes.io/hostname"}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    pods = edit(dynamo()["spec"]["components"][0]["podTemplate"], "spec.affinity", affinity)

    value = dynamo(name="Llm", multinode={"nodeCount": 3}, podTemplate=pods)

    assert reports.verdict(NODES, [value])["verdict"] == verdict


def alpha(**service):
    return manifest("nvidia.com/v1alpha1", "DynamoGraphDeployment", {"services": {"Llm": service}})


@pytest.mark.parametrize(
    ("value", "field"),
    [
        (alpha(resources={"limits": {"gpu": "two"}}), "spec.services.Llm.resources.limits.gpu"),
        (alpha(extraPodSpec={"nodeSelector": "a"}), "spec.services.Llm.extraPodSpec.nodeSelector"),
        (dynamo(replicas=-1), "spec.components[0].replicas"),
        (edit(NIM, "spec.resources.limits.cpu", "many"), 'spec.resources.limits["cpu"]'),
        (NIM | {"spec": {"image": {}, "storage": {}}}, "spec.storage"),
        (edit(CLIQUES, "spec.replicas", "2"), "spec.replicas"),
        (edit(SPARK, "spec.executor.memory", "4Gi"), "spec.executor.memory"),
    ],
)
def test_error_names_the_field_that_the_user_wrote(value, field):
    decoded = read(value)

    assert [(item.field, item.is_blocking) for item in decoded.problems] == [(field, True)]
    assert not decoded.manifests


@pytest.mark.parametrize(
    ("spec", "executors", "memory_mib"),
    [
        ({}, 2, 1024 + 384),
        ({"executor": {"memory": "10g"}}, 2, 10240 + 1024),
        ({"type": "Python", "executor": {"memory": "10g"}}, 2, 10240 + 4096),
        ({"executor": {"memory": "2048", "memoryOverhead": "1g"}}, 2, 3072),
        ({"memoryOverheadFactor": "0.5", "sparkConf": {"spark.executor.memory": "2g"}}, 2, 3072),
        ({"type": "Python", "sparkConf": {"spark.executor.pyspark.memory": "1g"}}, 2, 2048 + 409),
        ({"dynamicAllocation": {"enabled": True, "minExecutors": 5}}, 5, 1408),
        ({"dynamicAllocation": {"enabled": False, "minExecutors": 5}}, 2, 1408),
    ],
)
def test_spark_executors_have_their_overhead(spec, executors, memory_mib):
    value = edit(SPARK, "spec", spec)

    for decoded in (read(value), decode([InputSource("saved.json", saved(value, key=b"key"))])):
        memory = [
            exact_requests(pod.spec)["memory"]
            for pod in decoded.manifests
            if GPU in exact_requests(pod.spec)
        ]
        assert memory == [exact_requests(sized(memory_mib))["memory"]] * executors


def sized(memory_mib):
    container = {"name": "c", "resources": {"requests": {"memory": f"{memory_mib}Mi"}}}
    return read(manifest("v1", "Pod", {"containers": [container]})).manifests[0].spec


def saved(*objects, key=None):
    source = InputSource("in.json", as_list(objects).encode())
    return snapshot.run([source], snapshot.SnapshotOptions(key=key)).data


def test_snapshot_keeps_no_setting_that_is_not_read():
    variables = [{"name": "TOKEN", "value": "hunter2"}]
    converted = {"nvidia.com/dgd-spec": json.dumps({"envs": variables})}
    settings = {"sparkConf": {"fs.s3a.secret.key": "hunter2"}, "arguments": ["hunter2"]}

    data = saved(
        edit(alpha(envs=variables), "metadata.annotations", converted),
        edit(SPARK, "spec", settings | {"driver": {"envVars": {"TOKEN": "hunter2"}}}),
        edit(NIM, "spec", {"env": variables, "proxy": {"httpProxy": "hunter2"}}),
        edit(LLM, "spec.model.uri", "https://user:hunter2@example.org/model"),
        edit(MANIFESTS["VLLMRuntime"], "spec.vllmConfig.extraArgs", ["--api-key=hunter2"]),
        preset("own", router={"route": {"http": {"spec": {"token": "hunter2"}}}}),
    )

    assert b"hunter2" not in data


@pytest.mark.parametrize("kind", ["LLMInferenceService", "NIMService", "SparkApplication"])
def test_placeholder_in_a_snapshot_of_an_earlier_release_is_reported(kind):
    decoded = read(MANIFESTS[kind] | {"spec": {"containers": [{"resources": {}}]}})

    assert [problem.is_blocking for problem in decoded.problems] == [True]
    assert not decoded.manifests
