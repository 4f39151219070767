"""A key that Springtide does not know, at a level that decides pods, never gets a complete yes."""

import json
from copy import deepcopy

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from tests.support.builders.applied import Reports, job, node, service, stored
from tests.support.builders.applied import manifest as built_in
from tests.support.builders.workloads import MANIFESTS, RUNTIMES, manifest

HOST = "kubernetes.io/hostname"
NVIDIA = stored(manifest("node.k8s.io/v1", "RuntimeClass", None, "nvidia")) | {"handler": "nvidia"}
NODES = [node(name, 16) for name in "abcd"]
STORED_RUNTIMES = [stored(runtime, namespace="ml") for runtime in RUNTIMES]
TEMPLATE = service()["spec"]["template"]
SAMPLES = {
    **{f"{value['apiVersion']} {kind}": value for kind, value in MANIFESTS.items()},
    **{kind: service(kind=kind) for kind in ("Deployment", "ReplicaSet", "StatefulSet")},
    "ReplicationController": built_in("v1", "ReplicationController", {"template": TEMPLATE}),
    "Job": job(),
    "CronJob": built_in(
        "batch/v1", "CronJob", {"schedule": "@daily", "jobTemplate": {"spec": job()["spec"]}}
    ),
    "Pod": built_in("v1", "Pod", TEMPLATE["spec"]),
    "AppWrapper": manifest(
        "workload.codeflare.dev/v1beta2", "AppWrapper", {"components": [{"template": job()}]}
    ),
}
ONLY_MANIFESTS = {"CronJob", "AppWrapper"}
ANY_NODE = {"nodeSelectorTerms": [{"matchExpressions": [{"key": HOST, "operator": "Exists"}]}]}
OTHERS = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "other"}}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
ADDITIONS = {
    "tolerations": [{"key": "gpu", "operator": "Exists"}],
    "volumes": [{"name": "scratch", "emptyDir": {}}],
    "affinity": {"nodeAffinity": {REQUIRED: ANY_NODE}, "podAntiAffinity": {REQUIRED: [OTHERS]}},
    "topologySpreadConstraints": [OTHERS | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}],
}
# The keys of these maps are names, or they describe one thing that cannot add pods or exclude nodes.
OPEN = {
    *("metadata", "selector", "labelSelector", "matchExpressions", "limits", "emptyDir", "image"),
    *("modelFormat", "supportedModelFormats", "runtimeRef", "strategy", "rayStartParams"),
}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def levels(value, name="spec"):
    """Yield the maps in a spec whose keys are fields, and decide pods."""
    if isinstance(value, list):
        for entry in value:
            yield from levels(entry, name)
    elif (
        isinstance(value, dict)
        and name not in OPEN
        and not value.get("suspend")
        and value.get("replicas") != 0
    ):
        is_envelope = "kind" in value or ("spec" in value and value.keys() <= {"metadata", "spec"})
        if not (is_envelope or name.lower().endswith("replicaspecs")):
            yield value
        for key, entry in value.items():
            yield from levels(entry, key)


def generated(kind, additions, *, is_stored):
    """Return the objects of a cluster and of a manifest file, and the levels of all their specs."""
    value = json.loads(json.dumps(SAMPLES[kind]))
    runtimes = [
        deepcopy(runtime)
        for runtime in STORED_RUNTIMES
        if runtime["apiVersion"].split("/")[0] == value["apiVersion"].split("/")[0]
        if value["kind"] != "LLMInferenceService"
    ]
    for level in list(levels(value["spec"])):
        if "containers" in level:
            level.update(json.loads(json.dumps({key: ADDITIONS[key] for key in additions})))
    is_stored = is_stored and kind not in ONLY_MANIFESTS
    if is_stored:
        value = stored(value, {"phase": "Pending"} if kind == "Pod" else None, namespace="ml")
    found = [level for item in (value, *runtimes) for level in levels(item["spec"])]
    cluster = [*NODES, NVIDIA, *runtimes]
    return ([*cluster, value], [], found) if is_stored else (cluster, [value], found)


def why(reports, cluster, manifests):
    if manifests:
        return reports.run("why", cluster, manifests)
    kind, version = cluster[-1]["kind"].lower(), cluster[-1]["apiVersion"]
    return reports.run(
        "why",
        cluster,
        (),
        f"{'vcjob' if 'volcano.sh/' in version and kind == 'job' else kind}/ml/w",
    )


def check(reports, cluster, manifests, level):
    level["novelty"] = {"enabled": True}
    code, report = why(reports, cluster, manifests)
    del level["novelty"]

    assert code != 0, level
    assert "novelty" in json.dumps(report), level
    assert all(item["verdict"] != "StartsNow" for item in report["jobs"]), level


@pytest.mark.parametrize("kind", SAMPLES)
@settings(max_examples=3, phases=[Phase.generate], suppress_health_check=list(HealthCheck))
@given(st.sets(st.sampled_from(sorted(ADDITIONS))), st.booleans(), st.data())
def test_unknown_key_is_named_and_gets_no_yes(reports, kind, additions, is_stored, data):
    cluster, manifests, found = generated(kind, sorted(additions), is_stored=is_stored)

    code, report = why(reports, cluster, manifests)

    assert (code, report["fits"]) == (0, True)
    assert all(item["verdict"] == "StartsNow" for item in report["jobs"])
    check(reports, cluster, manifests, found[data.draw(st.integers(0, len(found) - 1))])


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_stored", [False, True], ids=["manifest", "stored"])
@pytest.mark.parametrize("kind", SAMPLES)
def test_no_level_lets_an_unknown_key_pass(reports, kind, is_stored):
    cluster, manifests, found = generated(kind, ADDITIONS, is_stored=is_stored)

    assert found
    for level in found:
        check(reports, cluster, manifests, level)
