"""What Kueue's objects say beyond the model never ends in a sure answer, and is named."""

import json
from copy import deepcopy

import pytest

from springtide.cli.main import run
from springtide.model.admission import AdmissionState
from tests.support.builders.dra_manifests import device_class
from tests.support.builders.kueue import (
    GPU,
    GROUP,
    cohort,
    configuration,
    flavor,
    job,
    kueue_object,
    queue,
    running,
    workload,
)

ADMITTED, UNKNOWN = AdmissionState.ADMITTED, AdmissionState.UNKNOWN


def objects():
    """Return objects with every level of their specs. The job `j` is admitted to the flavor `a`."""
    own, local = queue(
        "q",
        {"a": 4, "t": 0},
        cohortName="c",
        flavorFungibility={"whenCanBorrow": "MayStopSearch"},
        preemption={"borrowWithinCohort": {"policy": "Never"}},
        admissionChecksStrategy={"admissionChecks": [{"name": "check", "onFlavors": ["t"]}]},
        admissionScope={"admissionMode": "NoAdmissionFairSharing"},
        fairSharing={"weight": 1},
    )
    local["spec"]["fairSharing"] = {"weight": 1}
    other, other_local = queue("p", {"a": 1}, cohortName="c")
    waiting = workload("w", "p", 9)
    waiting["spec"]["podSets"][0]["topologyRequest"] = {"podIndexLabel": "index"}
    mapping = {"name": "gpus", "deviceClassNames": ["gpu"]}
    return {
        "queue": own,
        "local": local,
        "other": other,
        "other_local": other_local,
        "cohort": cohort("c", "root"),
        "root": cohort("root", quotas={"a": 1}),
        "flavor": flavor("a"),
        "racks": flavor("t", topologyName="racks"),
        "topology": kueue_object("Topology", "racks", {"levels": [{"nodeLabel": "rack"}]}),
        "check": kueue_object("AdmissionCheck", "check", {"controllerName": "example.com/check"}),
        "running": running("r", "p", "a"),
        "waiting": waiting,
        "config": configuration(
            resources={"transformations": [{"input": "cpu"}], "deviceClassMappings": [mapping]},
            integrations={"frameworks": ["batch/job"]},
            fairSharing={},
            waitForPodsReady={"timeout": "30m"},
            featureGates={"TASCacheTopologyTree": False, "PartialAdmission": True},
        ),
        "class": device_class(),
        "job": job("j", "q"),
    }


def changed(name="", path="", **added):
    items = deepcopy(objects())
    if name:
        target = items[name]
        for step in filter(None, path.split(".")):
            target = target[int(step)] if step.isdigit() else target.setdefault(step, {})
        target |= added
    return list(items.values())


def decision(decide, name="", path="", **added):
    return decide(changed(name, path, **added), flavors=())["j"]


def test_job_is_admitted_if_every_field_is_known(decide):
    assert decision(decide).state is ADMITTED


@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("queue", "spec"),
        ("queue", "spec.resourceGroups.0"),
        ("queue", "spec.resourceGroups.0.flavors.0"),
        ("queue", "spec.resourceGroups.0.flavors.0.resources.0"),
        ("queue", "spec.flavorFungibility"),
        ("queue", "spec.preemption"),
        ("queue", "spec.preemption.borrowWithinCohort"),
        ("queue", "spec.admissionChecksStrategy"),
        ("queue", "spec.admissionChecksStrategy.admissionChecks.0"),
        ("queue", "spec.admissionScope"),
        ("queue", "spec.fairSharing"),
        ("other", "spec.preemption"),
        ("local", "spec"),
        ("local", "spec.fairSharing"),
        ("other_local", "spec"),
        ("root", "spec"),
        ("root", "spec.resourceGroups.0"),
        ("flavor", "spec"),
        ("topology", "spec"),
        ("topology", "spec.levels.0"),
        ("check", "spec"),
        ("running", "spec"),
        ("running", "spec.podSets.0"),
        ("waiting", "spec"),
        ("waiting", "spec.podSets.0"),
        ("waiting", "spec.podSets.0.topologyRequest"),
        ("config", ""),
        ("config", "resources"),
        ("config", "resources.transformations.0"),
        ("config", "resources.deviceClassMappings.0"),
        ("config", "integrations"),
        ("config", "fairSharing"),
        ("config", "waitForPodsReady"),
        ("config", "featureGates"),
    ],
)
def test_unknown_key_makes_the_answer_unknown_and_is_named(decide, name, path):
    admission = decision(decide, name, path, nextRelease=True)

    assert admission.state is UNKNOWN
    assert "nextRelease" in admission.reason + admission.remedy


@pytest.mark.parametrize(
    ("name", "path", "key", "value"),
    [
        ("queue", "spec", "concurrentAdmissionPolicy", {"migration": {}}),
        ("queue", "status", "effectiveQuotas", {"resourceGroups": []}),
        ("root", "status", "effectiveQuotas", {"resourceGroups": []}),
        ("other", "metadata.annotations", f"{GROUP}/preemption-config-name", "defragment"),
        ("running", "spec", "priorityBoost", -5),
        ("running", "spec.podSets.0", "partialPreemption", {"minRetainedCount": 1}),
        ("waiting", "spec", "preemptionGates", [{"name": "example.com/gate"}]),
        ("config", "resources", "excludeDeviceClassNames", ["nic"]),
        ("config", "featureGates", "TASBalancedPlacement", True),
        ("config", "featureGates", "FlavorFungibility", False),
        ("job", "spec.template.metadata.annotations", f"{GROUP}/podset-topology-spreading", "{}"),
    ],
)
@pytest.mark.parametrize("is_anonymized", [False, True])
def test_feature_that_is_not_modelled_is_named(
    decide, tmp_path, *, is_anonymized, name, path, key, value
):
    items = changed(name, path, **{key: value})
    if is_anonymized:
        source, saved = tmp_path / "input.json", tmp_path / "saved.json"
        source.write_text(json.dumps(items))
        assert run(["snapshot", str(source), "--anonymize", "--output-file", str(saved)]) == 0
        items = json.loads(saved.read_text())["items"]

    # The other job has nine pods.
    (admission,) = (item for item in decide(items, flavors=()).values() if len(item.pods) == 1)

    assert admission.state is UNKNOWN
    assert key in admission.reason + admission.remedy


@pytest.mark.parametrize(
    ("name", "path", "key", "value"),
    [
        ("queue", "status", "nextRelease", True),
        ("queue", "metadata.annotations", f"{GROUP}/scheduling-assignment-planner", "KueueNative"),
        ("running", "spec", "preemptionGates", [{"name": "example.com/gate"}]),
        ("waiting", "spec", "waitForPodsReady", {"timeoutSeconds": 60}),
        ("config", "metrics", "nextRelease", True),
        ("config", "featureGates", "TASBalancedPlacement", False),
    ],
)
def test_field_that_cannot_change_an_admission_is_passed_over(decide, name, path, key, value):
    assert decision(decide, name, path, **{key: value}).state is ADMITTED


def test_unknown_key_of_a_workload_spares_other_cohorts_and_keeps_its_quota(read, decide):
    items = queue("q", {"a": 1}), queue("p", {"a": 1}), running("r", "p", "a", nextRelease=True)

    (kept,) = read(*items).kueue.workloads

    assert kept.assignments[0].usage == ((("a", GPU), 1),)
    assert decide(*items, job("j", "q"))["j"].state is ADMITTED
