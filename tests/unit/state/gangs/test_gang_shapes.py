"""Gangs that are elastic, have pods of different sizes, or must share a topology domain."""

import pytest

from tests.support.harness.gang_commands import VOLCANO_GROUP, gpu_cluster, reports


def add_gang(cluster, roles, *, spec=None, **group):
    """Add the gang `g`. `roles` has the GPUs of each pod by role."""
    cluster.add_job("g", 0, **group)
    for role, sizes in roles.items():
        for index, gpus in enumerate(sizes):
            annotations = {VOLCANO_GROUP: "g", "volcano.sh/task-spec": role}
            labels = {"job": "g", "role": role}
            cluster.add_pod(
                f"{role}-{index}", gpus, annotations=annotations, labels=labels, spec=spec
            )


def run_on(pod, node):
    pod["spec"]["nodeName"], pod["status"]["phase"] = node, "Running"


def placed(cluster):
    """Return the nodes of `gang plan` by pod, if `plan` places as many pods."""
    plan, gang_plan, _ = reports(cluster)
    nodes = {rank.pod: rank.node for job in gang_plan.jobs for rank in job.ranks}
    assert len(plan.fitting) == len(nodes)
    return nodes


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("minimum", "tasks", "workers", "starts"),
    [
        (2, {"worker": 4}, 4, 3),
        (0, {"worker": 4}, 4, 3),
        (4, {"worker": 4}, 4, 0),
        (2, {"launcher": 1, "worker": 2}, 2, 2),
        (3, {"launcher": 1, "worker": 2}, 3, 0),
    ],
)
def test_task_minimums_apply_only_if_min_member_covers_their_sum(minimum, tasks, workers, starts):
    cluster = gpu_cluster("abc", 8)
    add_gang(cluster, {"worker": [8] * workers}, minMember=minimum, minTaskMember=tasks)

    assert len(placed(cluster)) == starts


def test_elastic_job_loses_only_its_surplus_pods():
    cluster = gpu_cluster("abcd", 8)
    add_gang(cluster, {"worker": [8] * 4}, minMember=2, minTaskMember={"worker": 4})
    for pod, node in zip(cluster.pods.values(), "abcd", strict=True):
        run_on(pod, node)
    cluster.add_pod("chat", spec={"priority": 1000})

    _, gang_plan, _ = reports(cluster)

    assert [eviction.pod for eviction in gang_plan.evictions] == ["default/worker-3"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("gpus", "sizes"),
    [(8, [2, 2, 6, 6]), (2, [1, 1, 2]), (10, [5, 4, 3, 3, 3, 2])],
    ids=["pairs", "small-pods-together", "largest-first-fails"],
)
@pytest.mark.parametrize("is_elastic", [False, True])
def test_pods_of_different_sizes_fill_the_nodes(gpus, sizes, is_elastic):
    cluster = gpu_cluster("ab", gpus)
    add_gang(cluster, {"worker": sizes}, minMember=2 if is_elastic else len(sizes))

    assert len(placed(cluster)) == len(sizes)
    assert reports(cluster)[2].fits


def test_elastic_gang_reaches_its_minimum_with_its_smallest_pods():
    cluster = gpu_cluster("a", 8)
    add_gang(cluster, {"large": [8] * 40, "small": [1] * 8}, minMember=8)

    assert set(placed(cluster)) == {f"small-{index}" for index in range(8)}


def near(**labels):
    term = {"labelSelector": {"matchLabels": labels}, "topologyKey": "clique"}
    return {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def cliques(*busy):
    """Return two cliques of two nodes. `busy` has the nodes and priorities of running pods."""
    cluster = gpu_cluster(["a0", "a1", "b0", "b1"], 8)
    for name, node in cluster.nodes.items():
        node["metadata"]["labels"]["clique"] = name[0]
    for node, priority in busy:
        run_on(cluster.add_pod(f"on-{node}", spec={"priority": priority}), node)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize("sizes", [[8, 8], [2, 2, 6, 6]])
@pytest.mark.parametrize("minimum", [1, None])
@pytest.mark.parametrize("priority", [0, 100])
def test_gang_with_affinity_to_itself_takes_the_idle_domain(priority, minimum, sizes):
    cluster = cliques(("a0", 0))
    spec = near(job="g") | {"priority": priority}
    add_gang(cluster, {"worker": sizes}, spec=spec, minMember=minimum or len(sizes))

    nodes = placed(cluster)

    assert (len(nodes), set(nodes.values())) == (len(sizes), {"b0", "b1"})
    assert not reports(cluster)[1].evictions


def test_workers_follow_their_launcher_to_the_idle_domain():
    cluster = cliques(("a0", 0))
    add_gang(cluster, {"launcher": [0]})
    add_gang(cluster, {"worker": [8, 8]}, spec=near(role="launcher"), minMember=3)

    assert {node[0] for node in placed(cluster).values()} == {"b"}
    assert reports(cluster)[2].fits


def test_gang_with_affinity_to_itself_preempts_in_the_domain_that_can_hold_it():
    cluster = cliques(("a0", 1000), ("b0", 0))
    add_gang(cluster, {"worker": [8, 8]}, spec=near(job="g") | {"priority": 100}, minMember=2)

    _, gang_plan, _ = reports(cluster)

    assert [eviction.pod for eviction in gang_plan.evictions] == ["default/on-b0"]
    assert {rank.node for rank in gang_plan.jobs[0].ranks} == {"b0", "b1"}
