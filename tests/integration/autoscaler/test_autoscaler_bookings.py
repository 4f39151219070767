"""Promised room under a scheduler that spreads pods. A node has 8 GPUs and 16 CPUs."""

import asyncio
from functools import cache

import pytest

from springtide.edge.cluster import ApiServerError
from tests.e2e.support.autoscaler.churn.bookings import STEERED, UNSTEERED, buffer, queued_job
from tests.e2e.support.autoscaler.churn.history import CONSUME, HELD_TAINT, node_of, taints
from tests.e2e.support.autoscaler.churn.virtual import VirtualCluster, new_node
from tests.e2e.support.autoscaler.churn.workload import (
    BOOKING_LABEL,
    GPU,
    SIZES,
    deployment,
    pod_spec,
)
from tests.support.builders import capacity
from tests.support.builders.kueue import GATE, GROUP
from tests.support.sampling import sampled
from tools.verification.api import new_object

pytestmark = pytest.mark.virtual_time


class Cluster(VirtualCluster):
    """Only gpu-a can add nodes, and it starts with `idle` of them."""

    def __init__(self, max_size=4, idle=0, seed=0):
        super().__init__(seed, max_size)
        self.cloud.pools["gpu-b"].max_size = 0
        pool = self.cloud.pools["gpu-a"]
        pool.min_size = pool.target = idle
        if idle:
            pool.boot_s = pool.boot_step_s = 0

    def request(self, name, *pod_sets, **metadata):
        """Ask for pod sets of a count and a size, as a user without Kueue would."""
        request = capacity.request(*(count for count, _ in pod_sets), name=name, **metadata)
        for index, (_, size) in enumerate(pod_sets):
            request["spec"]["podSets"][index]["podTemplateRef"]["name"] = f"{name}-{index}"
            spec = {"template": {"spec": pod_spec("gpu", size)}}
            self.create(capacity.pod_template({}, f"{name}-{index}") | spec)
        self.create(request)

    def consume(self, name, count, size, **limits):
        job = queued_job(name, "", count, size)
        del job["metadata"]["labels"], job["spec"]["suspend"]
        job["spec"]["template"]["metadata"]["annotations"] = {CONSUME: name}
        job["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] |= limits
        self.create(job)

    def condition(self, prefix):
        (request,) = (item for name, item in self.view.requests.items() if prefix in name)
        return request["status"]["conditions"][-1]

    def is_provisioned(self, prefix):
        return self.condition(prefix)["reason"] == "CapacityIsProvisioned"

    @property
    def bought(self):
        return sum(count for _, count in self.cloud.calls if count > 0)

    @property
    def running(self):
        assert not self.pending
        return len(self.view.pods)

    @property
    def labelled(self):
        nodes = self.view.nodes.items()
        return {name for name, node in nodes if BOOKING_LABEL in node["metadata"]["labels"]}

    @property
    def held(self):
        return {name for name, node in self.view.nodes.items() if HELD_TAINT in taints(node)}


@pytest.mark.exhaustive
@pytest.mark.parametrize("order", [("small", "large"), ("large", "small")], ids="-".join)
async def test_two_provisioned_jobs_of_different_sizes_both_start(order):
    cluster, shapes = Cluster(max_size=2), {"small": (8, 1), "large": (1, 8)}
    for name, shape in shapes.items():
        cluster.request(name, shape)
    cluster.start()
    await cluster.run(60)
    assert all(map(cluster.is_provisioned, shapes))

    for name in order:
        cluster.consume(name, *shapes[name])
        await cluster.run(2)
    await cluster.run(12)

    assert (cluster.running, cluster.bought, cluster.held) == (9, 2, set())


@pytest.mark.exhaustive
@pytest.mark.parametrize("idle", [0, 4])
@pytest.mark.parametrize("queue", [STEERED, UNSTEERED])
async def test_a_small_job_leaves_whole_nodes_to_three_large_ones(queue, idle):
    cluster = Cluster(idle=idle)
    cluster.create(queued_job("a-small", queue, 8, 1))
    cluster.create(*(queued_job(f"large-{index}", queue, 1, 8) for index in range(3)))
    cluster.start()

    await cluster.run(100)

    assert (cluster.running, cluster.bought) == (11, 4 - idle)
    assert len(cluster.labelled) == (4 if queue == STEERED else 0)


async def test_a_steered_job_that_starts_alone_stays_on_its_node():
    cluster = Cluster(idle=4)
    cluster.create(queued_job("small", STEERED, 8, 1))
    cluster.start()

    await cluster.run(20)

    assert {node_of(pod) for pod in cluster.pods_of("small")} == cluster.labelled
    assert len(cluster.labelled) == 1


@pytest.mark.exhaustive
async def test_a_request_waits_for_the_pods_whose_room_it_could_take_and_says_so():
    cluster = Cluster(idle=4)
    cluster.request("large", (3, 8))
    cluster.create(queued_job("small", UNSTEERED, 8, 1))
    cluster.start()
    await cluster.run(400)
    message = cluster.condition("small")["message"]
    assert "waits for the pods of default/large" in message
    assert "steered" not in message

    cluster.consume("large", 3, 8)
    await cluster.run(6)

    assert cluster.running == 11


async def test_requests_of_different_sizes_do_not_wait_where_there_is_room_to_spare():
    cluster = Cluster(max_size=8, idle=8)
    for name, shape in {"a": (3, 1), "b": (2, 8), "c": (2, 3)}.items():
        cluster.request(f"train-{name}", shape)
    cluster.start()

    await cluster.run(4)

    assert all(cluster.is_provisioned(f"train-{name}") for name in "abc")


def fits_in_any_order(free, avoided, sizes):
    """Try every order of the pods, and for each pod every node that the soft taints leave it."""

    @cache
    def fits(free, sizes):
        for index, size in enumerate(sizes):
            rows = [row for row, room in enumerate(free) if size <= room]
            rows = [row for row in rows if not avoided[row]] or rows
            rest = sizes[:index] + sizes[index + 1 :]
            if not rows or not all(
                fits((*free[:row], free[row] - size, *free[row + 1 :]), rest) for row in rows
            ):
                return False
        return True

    return fits(tuple(free), tuple(sorted(sizes)))


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(140), stride=14))
async def test_the_pods_of_all_provisioned_requests_fit_in_any_order(seed):
    cluster = Cluster(max_size=3, idle=3, seed=seed)
    rng = cluster.rng
    used = [rng.choice((0, 0, 1, 3, 5)) for _ in range(3)]
    for index, size in enumerate(used):
        spec = pod_spec("gpu", size) | {"nodeName": f"gpu-a-{index + 1}"}
        cluster.create(deployment(f"web-{index}", 1, spec))
    shapes = {f"job-{name}": (rng.randint(1, 3), rng.choice(SIZES)) for name in "abcd"}
    for name, shape in shapes.items():
        cluster.request(name, shape)
    cluster.start()

    await cluster.run(2)

    booked = [shape for name, shape in shapes.items() if cluster.is_provisioned(name)]
    avoided = [f"gpu-a-{index + 1}" in cluster.held for index in range(3)]
    sizes = [size for count, size in booked for _ in range(count)]
    assert sizes
    assert fits_in_any_order([8 - size for size in used], avoided, sizes)


async def test_a_request_whose_own_pod_sets_may_collide_says_so():
    cluster = Cluster(idle=4)
    cluster.request("train", (8, 1), (3, 8))
    cluster.start()

    await cluster.run(4)

    assert "smaller pods may take the room" in cluster.condition("train")["message"]
    assert len(cluster.held) == 3


@pytest.mark.exhaustive
async def test_a_job_leaves_the_new_node_of_a_waiting_request_alone():
    def without_gpus(name):
        node = new_node(name)
        for field in ("capacity", "allocatable"):
            node["status"][field] = node["status"][field] | {GPU: "0"}
        return node

    cluster = Cluster(idle=1)
    cluster.request("small", (2, 1))
    cluster.start()
    await cluster.run(4)
    pool = cluster.cloud.pools["gpu-a"]
    pool.joining_node, pool.driver_s = without_gpus, 24
    pool.registered_node = lambda name, _: {"status": new_node(name)["status"]}
    cluster.request("large", (1, 8))
    await cluster.run(22)

    while not all(node["status"]["capacity"][GPU] == "8" for node in cluster.view.nodes.values()):
        await asyncio.sleep(0.5)
        cluster.cloud.tick()
    cluster.consume("small", 2, 1)
    await cluster.run(14)

    assert (cluster.is_provisioned("large"), cluster.bought) == (True, 1)


@pytest.mark.exhaustive
async def test_an_ordinary_pod_leaves_a_booked_node_alone():
    cluster = Cluster(max_size=2)
    cluster.create(deployment("web", 1, pod_spec("gpu", 1)))
    cluster.request("train", (1, 8))
    cluster.start()
    await cluster.run(60)

    cluster.create(deployment("late", 2, pod_spec("gpu", 1)))
    await cluster.run(12)

    assert cluster.is_provisioned("train")


@pytest.mark.exhaustive
@pytest.mark.parametrize(("has_room", "cutoff"), [(True, -10), (False, -10), (True, 1)])
async def test_the_label_follows_a_pod_whose_node_has_gone(has_room, cutoff):
    cluster = Cluster(idle=2 if has_room else 1)
    cluster.create(queued_job("train", STEERED, 1, 8))
    cluster.start(priority_cutoff=cutoff)
    await cluster.run(30)
    (first,) = cluster.labelled

    cluster.merge(
        cluster.view.nodes[first],
        {"spec": {"taints": [{"key": "UpdateInProgress", "effect": "NoSchedule"}]}},
    )
    cluster.delete(cluster.pods_of("train")[0])
    await cluster.run(60)

    assert (cluster.running, cluster.bought) == (1, 0 if has_room else 1)
    assert cluster.labelled == {node_of(cluster.pods_of("train")[0])} != {first}


@pytest.mark.exhaustive
async def test_a_node_keeps_its_label_for_its_pods_and_still_takes_another_job():
    cluster = Cluster(idle=1)
    cluster.create(queued_job("first", STEERED, 1, 4))
    cluster.start()
    await cluster.run(20)
    cluster.create(queued_job("second", STEERED, 2, 2))
    await cluster.run(20)

    (node,), (pod,) = cluster.view.nodes.values(), cluster.pods_of("first")
    assert node["metadata"]["labels"][BOOKING_LABEL] == pod["spec"]["nodeSelector"][BOOKING_LABEL]
    assert (cluster.running, cluster.bought) == (3, 0)
    assert "not steered: one of its nodes has the label" in str(cluster.view.requests)


CORDONED = {
    "spec": {"taints": [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]}
}
UNREADY = CORDONED | {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}


def lose_pod(cluster, job):
    pod = cluster.pods_of(job)[0]
    cluster.merge(cluster.view.nodes[node_of(pod)], CORDONED)
    cluster.delete(pod)


@pytest.mark.parametrize("cause", ["provider", "unready nodes"])
async def test_the_label_follows_a_replacement_while_the_autoscaler_is_paused(cause):
    cluster = Cluster(max_size=8, idle=8)
    cluster.create(queued_job("train", STEERED, 1, 8), queued_job("other", STEERED, 1, 1))
    cluster.start()
    await cluster.run(30)
    own, other = (node_of(cluster.pods_of(job)[0]) for job in ("train", "other"))
    if cause == "provider":
        cluster.cloud.is_down = True
    else:
        for name in [own, *sorted(cluster.view.nodes.keys() - {own, other})[:3]]:
            cluster.merge(cluster.view.nodes[name], UNREADY)
    await cluster.run(20)

    lose_pod(cluster, "train")
    await cluster.run(20)

    assert (cluster.running, bool(cluster.status.message)) == (2, True)
    assert cluster.labelled == {own, other, node_of(cluster.pods_of("train")[0])}


@pytest.mark.parametrize(
    ("max_size", "spec", "is_labelled"),
    [
        (2, {"priority": 1000}, True),
        (2, {"priority": 0}, False),
        (2, {"priority": 1000, "preemptionPolicy": "Never"}, False),
        (3, {"priority": 1000}, False),
    ],
    ids=["higher", "equal", "never preempts", "gets a new node"],
)
async def test_a_replacement_that_gets_no_node_may_preempt(max_size, spec, is_labelled):
    cluster, job = Cluster(max_size=max_size, idle=2), queued_job("train", STEERED, 1, 8)
    cluster.create(job)
    cluster.start()
    await cluster.run(20)
    cluster.merge(job, {"spec": {"template": {"spec": spec}}})
    cluster.create(deployment("low", 1, pod_spec("gpu", 8)))
    cluster.cloud.pools["gpu-a"].boot_s = 60
    await cluster.run(4)

    lose_pod(cluster, "train")
    await cluster.run(24)

    assert (node_of(cluster.pods_of("low")[0]) in cluster.labelled) == is_labelled


async def test_without_the_label_four_replacements_share_one_new_node():
    cluster = Cluster(max_size=12, idle=4)
    for index in range(4):
        cluster.create(queued_job(f"job-{index}", UNSTEERED, 1, 1))
    cluster.start()
    await cluster.run(20)

    for node in list(cluster.view.nodes.values()):
        cluster.merge(node, CORDONED)
    for index in range(4):
        lose_pod(cluster, f"job-{index}")
    await cluster.run(20)

    assert (cluster.running, cluster.bought) == (4, 1)


async def test_marks_survive_a_crash_and_go_if_their_request_went_meanwhile():
    cluster = Cluster(idle=2)
    owner = {"kind": "Workload", "name": "job", "uid": "job", "controller": True}
    cluster.request(f"job-{STEERED}-1", (1, 4), ownerReferences=[owner])
    cluster.start()
    await cluster.run(4)
    marked = cluster.labelled
    assert len(marked) == 1

    cluster.process.cancel()
    cluster.start()
    await cluster.run(14)
    assert cluster.labelled == cluster.held == marked

    cluster.process.cancel()
    cluster.delete(cluster.workloads.pop())
    cluster.start(serves_requests=False)
    await cluster.run(4)
    assert cluster.labelled == cluster.held == set()


async def test_a_request_is_not_provisioned_until_its_nodes_have_their_label():
    async def reject(*_):
        raise ApiServerError("denied")

    cluster = Cluster(idle=1)
    cluster.cluster.patch = reject
    cluster.create(queued_job("train", STEERED, 1, 8))
    cluster.start()
    await cluster.run(20)
    assert "cannot be labelled: denied" in cluster.condition("train")["message"]

    del cluster.cluster.patch
    await cluster.run(14)

    assert cluster.running == 1


@pytest.mark.exhaustive
async def test_small_pods_leave_the_node_of_a_large_buffer_alone():
    cluster = Cluster(max_size=12)
    cluster.create(*buffer(8))
    cluster.start(scales_down=False)
    for index in range(5):
        await cluster.run(50)
        cluster.create(deployment(f"small-{index}", 1, pod_spec("gpu", 1)))
    await cluster.run(50)
    assert (cluster.running, cluster.bought, len(cluster.held)) == (5, 2, 1)

    cluster.create(deployment("large", 1, pod_spec("gpu", 8)))
    await cluster.run(2)
    assert cluster.running == 6


async def test_no_pod_is_moved_onto_the_node_that_a_buffer_waits_for():
    cluster = Cluster(max_size=12, idle=2)
    pool = cluster.cloud.pools["gpu-a"]
    cluster.create(deployment("web", 2, pod_spec("gpu", 1)))
    await cluster.run(2)
    pool.min_size, pool.boot_s = 0, 24
    cluster.create(*buffer(8))
    cluster.start()

    await cluster.run(160)

    assert (cluster.bought, len(cluster.view.nodes), cluster.running) == (1, 2, 2)


@pytest.mark.exhaustive
async def test_status_names_the_request_or_buffer_that_keeps_an_idle_node():
    cluster = Cluster()
    cluster.create(*buffer(8), deployment("busy", 1, pod_spec("gpu", 7)))
    cluster.request("train", (1, 8), (1, 1))
    cluster.start()

    await cluster.run(120)

    status = cluster.status
    assert status.cluster_wide.scale_down.unremovable == {"CapacityHeld": 3}
    assert sorted(node.message.partition("(")[2] for node in status.idle_nodes) == [
        "CapacityBuffer/default/spare)",
        "ProvisioningRequest/default/train)",
    ]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("group", "is_own"), [(None, True), ("workers", True), ("other", False)])
async def test_the_gated_pods_of_a_request_are_not_charged_twice(group, is_own):
    cluster = Cluster()
    cluster.create(new_object("ResourceQuota", "q", spec={"hard": {f"requests.{GPU}": "16"}}))
    gated = deployment("workers", 2, pod_spec("gpu", 8) | {"schedulingGates": [{"name": GATE}]})
    gated["spec"]["template"]["metadata"]["labels"][f"{GROUP}/pod-group-name"] = group or "none"
    owners = [{"kind": "Workload", "name": "workers", "uid": "w", "controller": True}]
    cluster.create(gated)
    cluster.request("train", (2, 8), ownerReferences=owners if group else [])
    cluster.start()

    await cluster.run(60)

    assert (cluster.is_provisioned("train"), cluster.bought) == (is_own, 2 * is_own)


async def test_a_pod_that_is_larger_than_its_booking_gets_a_node():
    cluster = Cluster(idle=1)
    cluster.request("train", (2, 3))
    cluster.start()
    await cluster.run(4)

    cluster.consume("train", 2, 3, cpu="9")
    await cluster.run(30)

    assert (cluster.running, cluster.bought) == (2, 1)


@pytest.mark.parametrize(
    ("shape", "state"), [((1, 16), "Failed"), ((3, 8), "Failed"), ((2, 8), "Provisioned")]
)
async def test_a_request_fails_at_once_only_if_it_can_never_fit(shape, state):
    cluster = Cluster(max_size=2, idle=1)
    cluster.create(deployment("web", 1, pod_spec("gpu", 1)))
    cluster.request("train", shape)
    cluster.start()

    await cluster.run(4)

    condition = cluster.condition("train")
    assert (condition["type"], condition["reason"]) == (state, "CapacityIsNotFound")
    assert cluster.bought == 0
