"""Return for resubmitted jobs and for replicas, and what a waiting gang asks of other pods."""

import msgspec
import pytest

from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.model.gang_job import MissReason, WaitReason
from springtide.policies.gang.registry import build_scheduler
from springtide.state.gang_policies.stored_records import stored_entries
from springtide.wire.gang_records import CacheEntry, encode_cache
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.topology_cluster import TopologyCluster, super_pods

HIGH = {"priority": 9}


def cluster_of(nodes, **config):
    return GangCluster(*nodes, resource="nvidia.com/gpu", **config)


def pulling(nodes, **config):
    """Return a cluster with large disks, in which a node without GPUs lists every job's image."""
    cluster = cluster_of(nodes, pre_pulls_max=1, image_disk_bytes=10**13, **config)
    images = [f"{name}:1" for name in ("app", "chat", "train", "single", "large", "small")]
    cluster.add_node("cpu", 0, images=images)
    return cluster


def replica_on(cluster, node, chips=8):
    cluster.add_replica("chat", node, chips, spec={"nodeName": node, **HIGH})


@pytest.mark.parametrize("annotations", [{}, super_pods(2)])
def test_a_new_job_goes_to_the_nodes_with_its_image(annotations):
    cluster = TopologyCluster(2, 2)
    warm = sorted(cluster.nodes)[2:]
    for name in warm:
        cluster.nodes[name]["status"]["images"] = [{"names": ["job:1"], "sizeBytes": 1 << 30}]
    cluster.add_job("job", 2, annotations=annotations)

    cluster.cycle()

    assert sorted(cluster.nodes_of("job")) == warm


@pytest.mark.parametrize(("name", "nodes"), [("train", ["y", "z"]), ("other", ["a", "b"])])
def test_a_job_with_a_new_uid_returns_if_it_has_the_same_name(name, nodes):
    cluster = cluster_of("yz")
    cluster.add_job("train", 2, owner="first")
    cluster.cycle()
    cluster.delete_pods("train")
    history, cluster.scheduler = cluster.scheduler.history, build_scheduler(Purpose.LIVE)
    stored = encode_cache(stored_entries(history, {}))
    for entry in msgspec.json.decode(stored, type=list[CacheEntry]):
        cluster.scheduler.history.cache.restore(
            entry.owner, entry.nodes, last_seen_s=0, name=entry.name
        )
    cluster.add_node("a")
    cluster.add_node("b")
    cluster.add_job(name, 2, owner="second")

    cluster.cycle()

    assert cluster.nodes_of(name) == nodes


def test_a_cache_entry_without_a_name_can_be_read():
    stored = '{"owner": "uid", "seen": 600, "nodes": {"0": "a"}}'

    assert msgspec.json.decode(stored, type=CacheEntry) == CacheEntry("uid", 600, {0: "a"})


def test_new_replicas_take_the_ranks_whose_nodes_are_free():
    cluster = cluster_of("abcde")
    cluster.scheduler.history.cache.restore("chat", {0: "b", 1: "c", 2: "d"}, last_seen_s=0)
    cluster.add_pod("other", spec={"nodeName": "b"})
    for suffix in "012":
        cluster.add_replica("chat", suffix)

    placed = {(item.task.rank, item.node, item.miss) for item in cluster.cycle().assignments}

    assert placed == {(1, "c", None), (2, "d", None), (0, "a", "NodeBusy")}


def test_a_replica_keeps_its_rank_while_its_victim_leaves():
    cluster = cluster_of("ab")
    cluster.scheduler.history.cache.restore("chat", {0: "a", 1: "b"}, last_seen_s=0)
    cluster.add_pod("peer", spec={"nodeName": "a", **HIGH})
    cluster.add_pod("victim", spec={"nodeName": "b"})
    cluster.add_replica("chat", "0", spec=HIGH)
    cluster.cycle()

    (item,) = cluster.cycle().assignments

    assert (item.task.rank, item.node, item.miss) == (1, "b", None)


def test_a_replica_spares_the_gang_that_is_closest_to_starting():
    cluster = cluster_of("abcde")
    cluster.scheduler.history.cache.restore("near", {0: "a", 1: "b"}, last_seen_s=0)
    cluster.scheduler.history.cache.restore("far", {0: "c", 1: "d", 2: "e"}, last_seen_s=0)
    cluster.scheduler.history.cache.restore("code", {0: "a", 1: "c"}, last_seen_s=0)
    for node in "bde":
        replica_on(cluster, node)
    cluster.add_job("near", 2)
    cluster.add_job("far", 3)
    cluster.add_replica("code", "0", spec=HIGH)

    assert [item.node for item in cluster.cycle().assignments] == ["c"]


@pytest.mark.parametrize(("tolerance", "waits"), [(33, True), (34, False)])
def test_a_held_gang_starts_if_few_enough_ranks_move(tolerance, waits):
    cluster = cluster_of("abc", return_hold_s=60, return_tolerance_percent=tolerance)
    cluster.add_job("train", 3)
    cluster.cycle()
    cluster.add_replica("chat", "0", spec=HIGH)
    cluster.cycle()
    cluster.cycle()
    cluster.add_node("d")
    cluster.add_job("train", 3)

    reasons = [waiting.reason for waiting in cluster.cycle().waiting.values()]

    assert reasons == [WaitReason.RETURN_WAIT] * waits


def test_replicas_leave_first_where_the_fewest_block_a_gang():
    cluster = pulling("abcdef", steers_scale_in=True)
    cluster.scheduler.history.cache.restore("large", {0: "b", 1: "c", 2: "d"}, last_seen_s=0)
    cluster.scheduler.history.cache.restore("small", {0: "e", 1: "f"}, last_seen_s=0)
    for node in "abcde":
        replica_on(cluster, node)
    cluster.add_job("large", 3)
    cluster.add_job("small", 2)

    cluster.cycle()

    costs = {
        n: cluster.result.deletion_costs[cluster.pods[f"chat-{n}"]["metadata"]["uid"]]
        for n in "abe"
    }
    assert costs["e"] < costs["b"] < costs["a"]
    assert [item.node for item in cluster.result.pulls] == [*"bcd", *"ef", "f"]


def test_an_image_that_stays_missing_is_pulled_ever_more_rarely():
    cluster = pulling("a")
    replica_on(cluster, "a")
    cluster.add_job("train")
    cluster.cycle()

    minutes = [
        m
        for m in range(120)
        if cluster.scheduler.lookahead.limiter.start(cluster.result.pulls, (), 1, 60 * m)
    ]

    assert minutes == [0, 15, 45, 105]


def test_a_replica_that_moves_gives_up_the_node_that_is_hardest_to_get_back():
    cluster = cluster_of("abcde")
    cluster.scheduler.history.cache.restore("small", {0: "a"}, last_seen_s=0)
    cluster.add_job("small")
    cluster.add_job("large", 2)
    replica_on(cluster, "d")
    cluster.cycle()
    cluster.scheduler.history.cache.restore("code", {0: "a", 1: "b", 2: "d"}, last_seen_s=0)
    cluster.add_node("f")
    for suffix in "01":
        cluster.add_replica("code", suffix, spec=HIGH)

    assert [item.previous_node for item in cluster.cycle().assignments] == ["d", "b"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("previous", "victim"), [("one", "one"), ("two", "two"), ("large", "two")])
def test_a_replica_returns_by_eviction_unless_that_stops_a_larger_job(previous, victim):
    cluster = cluster_of("abcde")
    replica_on(cluster, "d")
    cluster.add_job("large", 2)
    cluster.add_job("one")
    cluster.add_job("two")
    cluster.cycle()
    left = {0: "d", 1: cluster.nodes_of(previous)[0]}
    cluster.scheduler.history.cache.restore("code", left, last_seen_s=0)
    cluster.add_replica("code", "0", spec=HIGH)

    assert {eviction.job for eviction in cluster.cycle().evictions} == {f"default/{victim}"}


def test_several_replicas_do_not_evict_a_larger_job_in_order_to_return():
    cluster = cluster_of("abcdefg")
    cluster.add_job("large", 3)
    cluster.add_job("one", 2)
    cluster.add_job("two", 2)
    cluster.cycle()
    left = dict(enumerate(cluster.nodes_of("large")))
    cluster.scheduler.history.cache.restore("code", left, last_seen_s=0)
    for suffix in "0123":
        cluster.add_replica("code", suffix, spec=HIGH)

    victims = {eviction.job for eviction in cluster.cycle().evictions}

    assert victims == {"default/one", "default/two"}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("pre_pulls_max", "image", "waits"),
    [(1, "train:1", False), (1, "other:1", True), (0, "train:1", True)],
)
def test_with_pulls_in_advance_a_held_gang_moves_to_nodes_with_its_image(
    pre_pulls_max, image, waits
):
    cluster = cluster_of("ab", return_hold_s=60, pre_pulls_max=pre_pulls_max)
    cluster.add_job("train", 2)
    cluster.cycle()
    cluster.add_replica("chat", "0", spec=HIGH)
    cluster.cycle()
    cluster.cycle()
    cluster.add_node("c", images=[image])
    cluster.add_job("train", 2)

    reasons = [waiting.reason for waiting in cluster.cycle().waiting.values()]

    assert reasons == [WaitReason.RETURN_WAIT] * waits


def test_a_gang_pulls_where_it_is_expected_and_on_free_nodes_but_not_on_other_busy_ones():
    cluster = pulling("abcdefghi")
    cluster.scheduler.history.cache.restore("train", {0: "h", 1: "i"}, last_seen_s=0)
    cluster.add_job("running", 2)
    cluster.cycle()
    for node in "chi":
        replica_on(cluster, node)
    for node in "def":
        cluster.add_pod(f"single-{node}", spec={"nodeName": node})
    cluster.add_job("train", 2)

    cluster.cycle()

    assert [pull.node for pull in cluster.result.pulls] == list("hig")


def test_single_pods_pull_in_advance_only_while_no_gang_waits():
    cluster = pulling("abc")
    for node in "abc":
        replica_on(cluster, node)
    cluster.add_job("single")
    cluster.cycle()
    alone = {pull.job for pull in cluster.result.pulls}
    cluster.add_job("train", 2)

    cluster.cycle()

    assert (alone, {pull.job for pull in cluster.result.pulls}) == (
        {"default/single"},
        {"default/train"},
    )


@pytest.mark.parametrize(
    ("ranks", "nodes"), [("a", ""), ("ab", "bcd"), ("aabbb", "bcd"), ("abcdef", "bcdefgh")]
)
def test_a_service_keeps_its_image_on_two_nodes_more_than_it_has_left(ranks, nodes):
    cluster = pulling("abcdefghi")
    cluster.scheduler.history.cache.restore("chat", dict(enumerate(ranks)), last_seen_s=0)
    replica_on(cluster, "a")

    cluster.cycle()

    assert "".join(pull.node for pull in cluster.result.pulls) == nodes


@pytest.mark.parametrize(
    ("warm", "placed"),
    [("ac", [("a", None), ("c", "ImageGone")]), ("a", [("a", None), ("b", None)])],
)
def test_a_rank_leaves_a_node_that_lost_its_image_only_for_one_that_has_it(warm, placed):
    cluster = cluster_of("abcd")
    for node in warm:
        cluster.add_node(node, images=["train:1"])
    cluster.scheduler.history.cache.restore("train", {0: "a", 1: "b"}, last_seen_s=0)
    cluster.add_job("train", 2)

    assert [(item.node, item.miss) for item in cluster.cycle().assignments] == placed


def test_without_the_preference_a_job_still_prefers_nodes_with_its_image():
    cluster = cluster_of("ab", prefer_previous_node=False)
    cluster.add_node("c", images=["train:1"])
    cluster.add_job("train")

    assert [item.node for item in cluster.cycle().assignments] == ["c"]


def gang_behind_a_terminating_pod(grace_s, warm="ab", **config):
    """The gang ran on a and b. Node c is free, and a pull takes 644 s."""
    cluster = cluster_of("abc", **config)
    for node in warm:
        cluster.add_node(node, images=["train:1"])
    cluster.scheduler.history.cache.restore("train", {0: "a", 1: "b"}, last_seen_s=0)
    cluster.add_pod("leaving", spec={"nodeName": "b"}, deletionTimestamp=format_timestamp(grace_s))
    cluster.add_job("train", 2)
    return cluster


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("grace_s", "options", "waits"),
    [
        pytest.param(600, {}, True, id="shorter than the pull"),
        pytest.param(700, {}, False, id="longer than the pull"),
        pytest.param(600, {"pull_bytes_per_s": 10**8}, False, id="faster pull"),
        pytest.param(30, {"warm": "abc"}, False, id="no pull"),
        pytest.param(30, {"warm": "b"}, False, id="another rank pulls anyway"),
        pytest.param(30, {"warm": ""}, False, id="unknown size"),
        pytest.param(30, {"return_wait_s": 0}, False, id="turned off"),
    ],
)
def test_a_gang_waits_for_a_terminating_pod_only_if_it_then_runs_sooner(grace_s, options, waits):
    result = gang_behind_a_terminating_pod(grace_s, **options).cycle()

    assert [waiting.reason for waiting in result.waiting.values()] == [
        WaitReason.RETURN_WAIT
    ] * waits
    assert bool(result.assignments) != waits


@pytest.mark.parametrize(("is_gone", "nodes"), [(True, ["a", "b"]), (False, ["a", "c"])])
def test_the_wait_for_a_terminating_pod_ends_with_its_grace_period(is_gone, nodes):
    cluster = gang_behind_a_terminating_pod(30)
    assert not cluster.cycle().assignments
    cluster.now_s = 40
    if is_gone:
        del cluster.pods["leaving"]

    cluster.cycle()

    assert cluster.nodes_of("train") == nodes


def test_a_gang_keeps_its_free_nodes_while_it_waits_for_a_terminating_pod():
    cluster = gang_behind_a_terminating_pod(30)
    cluster.add_job("later", 2, spec={"priority": -1})

    assert not cluster.cycle().assignments


@pytest.mark.parametrize(
    ("image", "listed"),
    [
        ("train:1@sha256:ab", "docker.io/library/train@sha256:ab"),
        ("registry:5000/train:1@sha256:ab", "registry:5000/train@sha256:ab"),
        ("registry:5000/train@sha256:ab", "registry:5000/train@sha256:ab"),
    ],
)
def test_an_image_with_a_digest_is_found_by_that_alone(image, listed):
    cluster = cluster_of("ab")
    cluster.add_node("a", images=[image.partition("@")[0]])
    cluster.add_node("c", images=[listed])
    cluster.add_job("train")
    for pod in cluster.pods.values():
        pod["spec"]["containers"][0]["image"] = image

    assert [item.node for item in cluster.cycle().assignments] == ["c"]


REJECTED = {
    "reason": "UnexpectedAdmissionError",
    "message": "Pod was rejected: Allocate failed due to no healthy devices present",
}


def fail_and_recreate(cluster, status, *, keeps_failed=False):
    """Fail rank 1 of `train`, and replace it as a JobSet does, or as a Job, which keeps the pod."""
    failed = cluster.pods.pop("train-1")
    name = f"failed-{failed['metadata']['uid']}"
    failed["metadata"]["name"], failed["status"] = name, {"phase": "Failed", **status}
    cluster.pods[name] = failed
    cluster.cycle()
    if not keeps_failed:
        del cluster.pods[name]
    cluster.add_job("train", 2)
    return cluster.cycle()


@pytest.mark.parametrize("keeps_failed", [False, True])
def test_a_rank_leaves_a_node_whose_kubelet_has_rejected_it(keeps_failed):
    cluster = cluster_of("ab")
    cluster.add_job("train", 2)
    cluster.cycle()
    cluster.add_node("c")

    result = fail_and_recreate(cluster, REJECTED, keeps_failed=keeps_failed)

    assert cluster.nodes_of("train") == ["a", "c"]
    assert [item.miss for item in result.assignments] == [MissReason.FAULT]


def test_a_rank_does_not_alternate_between_two_nodes_that_reject_it():
    cluster = cluster_of("a")
    cluster.add_node("b", images=["train:1"])
    cluster.add_node("c", images=["train:1"])
    cluster.add_job("train", 1)
    tried = []
    for _ in range(3):
        (assignment,) = cluster.decide().assignments
        tried.append(assignment.node)
        pod = cluster.pods["train-0"]
        pod["spec"]["nodeName"] = assignment.node
        cluster.decide()
        pod["status"] = {"phase": "Failed", **REJECTED}
        cluster.decide()
        cluster.delete_pods("train")
        cluster.add_job("train", 1)

    assert tried == ["b", "c", "a"]


@pytest.mark.parametrize(
    "status",
    [{}, {"reason": "Terminated", "message": "Pod was terminated in response to node shutdown."}],
    ids=["crash", "reboot"],
)
def test_a_rank_that_failed_after_its_start_returns(status):
    cluster = cluster_of("yz")
    cluster.add_job("train", 2)
    cluster.cycle()
    cluster.add_node("a")

    fail_and_recreate(cluster, status)

    assert cluster.nodes_of("train") == ["y", "z"]


def test_a_rejected_rank_takes_its_node_as_a_last_resort_and_then_prefers_it_again():
    cluster = cluster_of("yz")
    cluster.add_job("train", 2)
    cluster.cycle()
    fail_and_recreate(cluster, REJECTED, keeps_failed=True)
    assert cluster.nodes_of("train") == ["y", "z"]

    cluster.add_node("a")
    cluster.delete_pods("train")
    cluster.add_job("train", 2)
    cluster.cycle()

    assert cluster.nodes_of("train") == ["y", "z"]
