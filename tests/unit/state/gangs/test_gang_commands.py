"""`plan`, `why`, `gang plan` and scale-down draw the same conclusions about a gang."""

import pytest

from springtide.engine.scaledown.drainability import DrainRules
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.state.cluster_state import build_cluster_state
from springtide.state.scale_down import scale_down_input
from tests.support.harness.gang_commands import (
    GANG,
    SIZE,
    SIZE_LABELS,
    VOLCANO_GROUP,
    gpu_cluster,
    read,
    reports,
    workload,
)

VOLCANO, COSCHEDULING = "scheduling.volcano.sh/v1beta1", "scheduling.x-k8s.io/v1alpha1"
GPU = "nvidia.com/gpu"


def assert_all(results, *, fits, problem=""):
    plan, gang_plan, why = results
    assert (plan.is_satisfied, gang_plan.fits, why.fits) == (fits, fits, fits)
    for result in results:
        messages = [entry.message for entry in result.problems]
        assert any(problem in message for message in messages) if problem else not messages


def job(name, count, minimum=None):
    policy = {"scheduling": {"schedulingPolicy": {"gang": {"minCount": minimum}}}}
    manifest = workload("Job", {"parallelism": count} | (policy if minimum else {}))
    return manifest | {"metadata": {"name": name}}


def pod_group(version, spec, phase=""):
    group = {"apiVersion": version, "kind": "PodGroup", "metadata": {"name": "g"}}
    return group | {"spec": spec, "status": {"phase": phase}}


def gang_of(count):
    spec = {"schedulingPolicy": {"gang": {"minCount": count}}}
    return pod_group("scheduling.k8s.io/v1beta1", spec)


@pytest.mark.parametrize(
    ("jobs", "unplaced"),
    [
        ([job("a", 2, 2), job("b", 2, 2)], 2),
        ([job("a", 5, 2)], 2),
        ([job("a", 2), job("b", 2, 2)], 2),
        ([job("a", 2, 2), job("b", 2)], 1),
        ([job("a", 2, 2), job("b", 1)], 0),
        ([job("a", 3, 2)], 0),
    ],
)
def test_new_gang_members_must_fit_together(jobs, unplaced):
    results = plan, _, why = reports(gpu_cluster("abc", 1), *jobs)

    assert_all(results, fits=not unplaced)
    assert sum(len(entry.pods) for entry in why.pods if not entry.fits) == unplaced
    assert {key for entry in why.pods if entry.fits for key in entry.pods} == {
        entry.pod for entry in plan.fitting
    }


def test_gang_that_is_short_takes_no_capacity_from_other_new_pods():
    *_, why = reports(gpu_cluster("abc", 1), job("a", 4, 4), job("b", 3))

    assert [(len(entry.pods), entry.fits) for entry in why.pods] == [(4, False), (3, True)]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("policy", "minimum", "others", "starts"),
    [
        ({}, 3, 0, False),
        ({"podManagementPolicy": "OrderedReady"}, 2, 0, False),
        ({"podManagementPolicy": "Parallel"}, 3, 0, True),
        ({}, 1, 0, True),
        ({}, 2, 1, True),
        ({}, 3, 1, False),
    ],
)
def test_ordered_stateful_set_gives_its_gang_one_pod(policy, minimum, others, starts):
    manifests = [
        workload("StatefulSet", {"replicas": 3} | policy),
        job("other", others),
    ]
    for manifest in manifests:
        manifest["spec"]["template"]["spec"]["schedulingGroup"] = {"podGroupName": "g"}

    results = reports(gpu_cluster("a", 4), gang_of(minimum), *manifests)

    assert_all(results, fits=starts, problem="" if starts else "podManagementPolicy: Parallel")


def test_ordered_stateful_set_starts_in_a_gang_without_a_stated_minimum():
    manifest = workload("StatefulSet", {"replicas": 3})
    manifest["spec"]["template"]["metadata"]["annotations"] = {GANG: "g"}

    assert_all(reports(gpu_cluster("a", 4), manifest), fits=True)


def min_resources_reports(version, spec, phase):
    manifest = workload("Job", {"parallelism": 3}, labels={"scheduling.x-k8s.io/pod-group": "g"})
    if version == VOLCANO:
        manifest["spec"]["template"]["metadata"] = {"annotations": {VOLCANO_GROUP: "g"}}
    return reports(gpu_cluster("a", 4), pod_group(version, spec, phase), manifest)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("version", "spec", "phase"),
    [
        (VOLCANO, {"minMember": 2, "minResources": {GPU: 3}}, "Inqueue"),
        (VOLCANO, {"minMember": 2, "minResources": {GPU: "2", "pods": "2"}}, ""),
        (VOLCANO, {"minMember": 2, "minResources": {"count/pods": 2, "limits.cpu": 9}}, ""),
        (VOLCANO, {"minMember": 2, "minResources": {f"requests.{GPU}": "2"}}, ""),
        (COSCHEDULING, {"minMember": 2, "minResources": {GPU: "2"}}, ""),
    ],
)
def test_min_resources_that_cannot_hold_a_gang_back_are_not_reported(version, spec, phase):
    assert_all(min_resources_reports(version, spec, phase), fits=True)


@pytest.mark.parametrize(
    ("version", "spec", "phase", "is_free"),
    [
        (VOLCANO, {"minResources": {"cpu": "900"}}, "", False),
        (VOLCANO, {"minMember": 2, "minResources": {GPU: 3}}, "Pending", True),
        (VOLCANO, {"minMember": 2, "minResources": {GPU: 5}}, "Pending", False),
        (COSCHEDULING, {"minMember": 2, "minResources": {GPU: "3"}}, "", True),
        (COSCHEDULING, {"minMember": 2, "minResources": {GPU: "5"}}, "", False),
    ],
)
def test_all_commands_start_a_gang_only_if_its_min_resources_are_free(
    version, spec, phase, is_free
):
    plan, gang_plan, why = min_resources_reports(version, spec, phase)

    assert (plan.is_satisfied, gang_plan.fits, why.fits) == (is_free,) * 3
    assert plan.problems == gang_plan.problems == why.problems == ()
    assert is_free or "spec.minResources" in why.jobs[0].answer


def test_malformed_min_resources_are_reported():
    decoded = read(gpu_cluster("a", 1), pod_group(VOLCANO, {"minResources": {"cpu": "many"}}))

    assert [problem.field for problem in decoded.problems] == ['spec.minResources["cpu"]']


@pytest.mark.parametrize(("scheduler", "starts"), [("default-scheduler", False), ("volcano", True)])
def test_kube_scheduler_does_not_count_succeeded_pods(scheduler, starts):
    cluster = gpu_cluster("a", 4)
    for name in ("pending", "succeeded"):
        pod = cluster.add_pod(name, 1)
        pod["spec"] |= {"schedulingGroup": {"podGroupName": "g"}, "schedulerName": scheduler}
    pod["spec"]["nodeName"], pod["status"]["phase"] = "a", "Succeeded"

    assert_all(reports(cluster, gang_of(2)), fits=starts)


@pytest.mark.parametrize(
    ("sizes", "is_protected"),
    [(("1", "4"), True), (("1", "two"), True), (("1", "1"), False), (("",), True)],
)
def test_scale_down_protects_a_pod_by_the_minimum_of_its_whole_gang(sizes, is_protected):
    cluster = gpu_cluster("ab", 1)
    for node, size in zip("ab", sizes, strict=False):
        pod = cluster.add_pod(f"p-{node}", 1, annotations={GANG: "g", SIZE: size})
        pod["spec"]["nodeName"], pod["status"]["phase"] = node, "Running"
    decoded = read(cluster)

    inputs = scale_down_input(build_cluster_state(decoded), decoded)

    rules = DrainRules.of(inputs, ScaleDownOptions(), 0)
    assert {rules.protection(pod) is not None for pod in decoded.pods} == {is_protected}


def test_scale_down_protects_a_pod_that_also_names_a_missing_pod_group():
    cluster = gpu_cluster("a", 1)
    cluster.add_pod("p", 1, annotations={GANG: "g", SIZE: "1", VOLCANO_GROUP: "missing"})
    decoded = read(cluster)

    inputs = scale_down_input(build_cluster_state(decoded), decoded)

    assert DrainRules.of(inputs, ScaleDownOptions(), 0).protection(decoded.pods[0])


def test_coscheduling_labels_need_no_pod_group():
    manifest = workload("Job", {"parallelism": 3}, labels=SIZE_LABELS)

    assert_all(reports(gpu_cluster("a", 4), manifest), fits=True)


def test_unknown_scheduling_constraints_of_a_job_make_the_result_incomplete():
    manifest = job("a", 2, 2)
    manifest["spec"]["scheduling"]["schedulingConstraints"] = {"spread": [{"key": "rack"}]}

    results = reports(gpu_cluster("a", 4), manifest)

    assert_all(results, fits=False, problem="this constraint is not evaluated")
