"""`plan` and `gang plan` agree on the members and the minimum of a gang."""

import json
import random

import pytest

from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.harness.gang_commands import (
    GANG,
    SIZE,
    SIZE_LABELS,
    VOLCANO_GROUP,
    VOLCANO_SIZE,
    both_plans,
    gpu_cluster,
    workload,
)

ROLE_LABELS = ("volcano.sh/task-spec", "training.kubeflow.org/replica-type")


def read(cluster):
    return decode([InputSource("dump", cluster.dump().encode())], with_preferences=True)


def add_random_gang(cluster, name, rng):
    minimum = rng.randint(1, 4)
    specs = {
        "scheduling.volcano.sh/v1beta1": rng.choice(
            [{"minMember": minimum}, {"minMember": minimum, "minTaskMember": {"worker": 2}}]
        ),
        "scheduling.x-k8s.io/v1alpha1": {"minMember": minimum + 1},
        "scheduling.k8s.io/v1beta1": {"schedulingPolicy": {"gang": {"minCount": minimum}}},
    }
    for version, spec in specs.items():
        if rng.random() < 0.6:
            group = {"apiVersion": version, "kind": "PodGroup", "metadata": {"name": name}}
            cluster.groups[version, name] = group | {"spec": spec}
    sources = rng.sample(["own", "volcano", "coscheduling", "workload"], rng.randint(1, 2))
    for index in range(rng.randint(1, 5)):
        labels = {rng.choice(ROLE_LABELS): rng.choice(["worker", "worker", "master"])}
        pod = cluster.add_pod(f"{name}-{index}", 1, labels=labels)
        annotations = pod["metadata"]["annotations"]
        size = rng.choice(["", "", "1", "2", "2", "3", "3", "4", "two"])
        if "own" in sources:
            annotations |= {GANG: name, SIZE: size}
        if "volcano" in sources:
            annotations |= {VOLCANO_GROUP: name, VOLCANO_SIZE: size}
        if "coscheduling" in sources:
            labels["scheduling.x-k8s.io/pod-group"] = name
        if "workload" in sources:
            pod["spec"]["schedulingGroup"] = {"podGroupName": name}
        if phase := rng.choice(["", "", "", "", "Running", "Succeeded", "Failed"]):
            pod["spec"]["nodeName"], pod["status"]["phase"] = "a", phase
            if rng.random() < 0.3:
                pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(60))
def test_planners_and_scheduler_agree_on_members_and_minimum(seed):
    cluster, rng = gpu_cluster("a", 64), random.Random(seed)
    for name in "xyz":
        add_random_gang(cluster, name, rng)
    decoded = read(cluster)
    state = build_cluster_state(decoded)
    gangs = {frozenset(pod.uid for pod in gang.pods): gang for gang in state.snapshot.gangs}

    jobs = build_gang_input(decoded, state).jobs
    for job in jobs:
        if gang := gangs.pop(frozenset(task.pod.uid for task in job.pending), None):
            assert len(job.running) + job.succeeded == gang.scheduled_count
            assert job.error == gang.error or "was not found" in job.error
            assert job.error or job.minimum == gang.minimum
        else:
            assert not job.pending or "was not found" in job.error
    assert not gangs

    plan, gang_plan = both_plans(decoded)
    assert plan.is_satisfied == gang_plan.fits
    individual = {t.pod.key for job in jobs if "was not found" in job.error for t in job.pending}
    assert {entry.pod for entry in plan.fitting} - individual == {
        f"default/{rank.pod}" for job in gang_plan.jobs for rank in job.ranks
    }


@pytest.mark.parametrize(
    ("sizes", "is_complete"), [(("2", "2", "4", "4"), True), (("two", "two"), False)]
)
def test_nothing_is_placed_below_the_largest_or_an_unreadable_minimum(sizes, is_complete):
    cluster = gpu_cluster("ab", 1)
    for index, size in enumerate(sizes):
        cluster.add_pod(f"p-{index}", 1, annotations={GANG: "g", SIZE: size})

    plan, gang_plan = both_plans(read(cluster))

    assert (plan.is_satisfied, plan.fitting) == (False, ())
    assert (gang_plan.fits, gang_plan.jobs[0].ranks) == (False, ())
    assert [gang.minimum for gang in plan.gangs] == ([4] if is_complete else [])
    assert len(plan.problems) == len(gang_plan.problems) == (0 if is_complete else 1)


def gang_job(gang):
    return workload("Job", {"parallelism": 3, "scheduling": {"schedulingPolicy": {"gang": gang}}})


OWNER_SIZE = {VOLCANO_SIZE: "3"}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("manifest", "minimums", "placed"),
    [
        (
            workload("Deployment", {"replicas": 3}, annotations=OWNER_SIZE, scheduler="volcano"),
            [3],
            0,
        ),
        (workload("Deployment", {"replicas": 3}, annotations=OWNER_SIZE), [], 2),
        (workload("Job", {"parallelism": 3}, labels=SIZE_LABELS), [3], 0),
        (gang_job({}), [3], 0),
        (gang_job({"minCount": 2}), [2], 2),
        (gang_job(None), [], 2),
    ],
)
def test_minimum_is_read_from_the_workload_and_its_labels(manifest, minimums, placed):
    dump = InputSource("dump", gpu_cluster("ab", 1).dump().encode())
    source = InputSource("manifest", json.dumps(manifest).encode())

    plan, gang_plan = both_plans(decode([dump, source], with_preferences=True))

    assert [gang.minimum for gang in plan.gangs] == minimums
    assert len(plan.fitting) == sum(len(job.ranks) for job in gang_plan.jobs) == placed


def test_added_replica_joins_the_gang_of_the_running_pods():
    cluster = gpu_cluster("a", 4)
    cluster.groups["podgroup-1"] = {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": "podgroup-1"},
        "spec": {"minMember": 3},
    }
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "train", "uid": "1"}
    for index in range(3):
        pod = cluster.add_pod(f"train-{index}", 1, annotations={VOLCANO_GROUP: "podgroup-1"})
        pod["metadata"]["ownerReferences"] = [owner | {"controller": True}]
        pod["spec"]["nodeName"], pod["status"]["phase"] = "a", "Running"
    stored = workload("StatefulSet", {"replicas": 4}, annotations=OWNER_SIZE, scheduler="volcano")
    stored["metadata"]["uid"] = "1"
    sources = [cluster.dump(), json.dumps(stored)]

    plan, gang_plan = both_plans(
        decode([InputSource("dump", text.encode()) for text in sources], with_preferences=True)
    )

    assert [(gang.minimum, gang.running) for gang in plan.gangs] == [(3, 4)]
    assert sum(len(job.ranks) for job in gang_plan.jobs) == 1
