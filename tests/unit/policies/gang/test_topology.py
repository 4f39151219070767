"""The super-pod, rack and multilevel policies."""

import pytest

from tests.support.harness.topology_cluster import TopologyCluster, levels, racks, super_pods

SOFT = {"super-pod-affinity": "soft"}
UB_MEMORY = {"huawei.com/schedule_ubmemory": "true"}
GPU = "nvidia.com/gpu"
each_policy = pytest.mark.parametrize(
    "pairs",
    [super_pods(2), super_pods(2, "chip2-node8-sp"), racks(2, 2), levels(2)],
    ids=["8sp", "a3", "ra64sp", "multilevel"],
)


def domains(nodes, width=1):
    return " ".join(node[:width] for node in nodes.split())


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("sizes", "expected"),
    [
        ((4, 5, 6), "a a b b"),
        ((5, 6), "b b b b"),
        ((5, 8), "a a b b"),
        ((3, 5, 8), "b b c c"),
        ((3, 5), "b b a a"),
        ((5, 5), "a a b b"),
    ],
)
def test_blocks_take_the_best_fitting_super_pods_and_keep_the_reserve(sizes, expected):
    assert domains(TopologyCluster(*sizes).place(4, super_pods(2))) == expected


def test_a_single_pod_draws_on_the_larger_reserve():
    assert TopologyCluster(1, 3, reserve_nodes=4).place(1, super_pods(1)) == "b00"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("shape", "size", "annotations", "message"),
    [
        ((6, 5), 8, super_pods(8), "needs 8 nodes in one super pod; the best has 6"),
        ((2, 1), 4, super_pods(2), "for each of 2 blocks; for block 2 the best has 1"),
        (((3, 3),), 4, racks(4, 4), "needs 4 nodes in one rack; the best has 3"),
        (((3, 3), (2,)), 6, levels(2, 6), "needs 6 nodes in one level2 group; the best has 4"),
        (([1] * 18,), 17, racks(1, 1) | UB_MEMORY, "in one UB memory group; the best has 16"),
        ((2, 2), 4, racks(1, 1) | UB_MEMORY, "in one UB memory group; the best has 2"),
    ],
)
def test_a_waiting_job_names_the_constraint(shape, size, annotations, message):
    assert message in TopologyCluster(*shape).place(size, annotations)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("annotations", "message"),
    [
        *[(super_pods(1) | {"sp-block": text}, "sp-block") for text in ("0", "x", "12", "24")],
        *[(racks(2, 1) | {"ra-block": text}, "ra-block") for text in ("0", "3", "65", "32")],
        (super_pods(4), "super-pod-size is 3"),
        (super_pods(2, "chip2-node16-sp"), "allows 16"),
        (levels(), "consecutive levels"),
        (levels(0), "an integer from 1"),
        (levels(3), "divide"),
        (levels(1, 1, 1, 1), "level4, which no network tree has"),
    ],
)
def test_an_invalid_job_names_the_field(annotations, message):
    assert message in TopologyCluster(4, super_pod_size=3).place(4, annotations)


@each_policy
def test_nodes_outside_the_topology_are_reported(pairs):
    cluster = TopologyCluster()
    cluster.add_node("plain")

    assert cluster.place(2, pairs).startswith("no node that fits has")


@pytest.mark.exhaustive
@each_policy
@pytest.mark.parametrize(
    ("previous", "lost", "expected"),
    [
        pytest.param("b03 b01 b00 b04", "", "b03 b01 b00 b04", id="r26_r30_r37_exact_ranks"),
        pytest.param("- - a01 a00", "b02 b03 b04", "b00 b01 a01 a00", id="r27_origin_first"),
        pytest.param("- b03", "", "b00 b03", id="r28_r39_first_rank_unknown"),
        pytest.param("b00 b01", "b00 b01", "b02 b03", id="r26_r33_r38_origin_without_nodes"),
        pytest.param("a00 a01 b00 b01", "a00", "b02 b03 b00 b01", id="r29_r36_block_moves"),
        pytest.param("b02 b03 b00 b01", "b02", "b04 b03 b00 b01", id="r35_others_protected"),
        pytest.param("b01 b01", "", "b01 b00", id="r39_duplicate_entry"),
    ],
)
def test_ranks_return(pairs, previous, lost, expected):
    cluster = TopologyCluster(2, 5)
    cluster.restore_ranks(previous)
    cluster.cordon(*lost.split())

    assert cluster.place(len(previous.split()), pairs) == expected


@pytest.mark.parametrize(("size", "expected"), [(3, "a02 a01"), (2, "a00 a01")])
def test_a_subhealthy_previous_node_is_the_last_choice(size, expected):
    cluster = TopologyCluster(size)
    cluster.restore_ranks("a00 a01")
    cluster.set_health("a00", switch="SubHealthy")

    assert cluster.place(2, super_pods(2)) == expected


@pytest.mark.sampled
@each_policy
def test_an_older_job_avoids_the_previous_nodes_of_another(pairs):
    cluster = TopologyCluster(2, 4)
    cluster.restore_ranks("a01 a00")
    cluster.restore_ranks("a00 gone", "first")
    cluster.add_job("first", 2, annotations=pairs)

    assert cluster.place(2, pairs) == "a01 a00"
    assert cluster.nodes_of("first") == ["b00", "b01"]


def test_a_window_is_completed_in_its_rack():
    cluster = TopologyCluster((3, 3))
    cluster.restore_ranks("a00 a01 a10 a11")
    cluster.cordon("a01")

    assert cluster.place(4, racks(4, 2)) == "a00 a02 a10 a11"


def test_a_gap_does_not_shift_a_remembered_rank():
    cluster = TopologyCluster(4)
    cluster.restore_ranks("a02 - - a00")

    assert cluster.place(4, levels(4)) == "a02 a01 a03 a00"


@each_policy
def test_node_scores_do_not_override_the_topology(pairs):
    term = {"matchExpressions": [{"key": "spine", "operator": "In", "values": ["a"]}]}
    terms = [{"weight": 100, "preference": term}]
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}

    assert TopologyCluster(1, 2).place(2, pairs, spec={"affinity": affinity}) == "b00 b01"


@pytest.mark.sampled
@each_policy
def test_a_displaced_block_goes_where_the_image_is(pairs):
    cluster = TopologyCluster(4, 7)
    cluster.restore_ranks("gone lost")
    for name in ("b03", "b05"):
        cluster.nodes[name]["status"]["images"] = [{"names": ["job:1"], "sizeBytes": 1 << 30}]

    assert cluster.place(2, pairs) == "b03 b05"


@pytest.mark.exhaustive
@each_policy
@pytest.mark.parametrize(("size", "expected"), [(3, "a02 a01"), (2, "a00 a01")])
def test_a_faulty_rank_leaves_its_node_if_its_domain_has_another(pairs, size, expected):
    cluster = TopologyCluster(size)
    labels = {"fault-scheduling": "force", "fault-retry-times": "1"}
    cluster.place(2, pairs, labels=labels)
    cluster.pods["job-0"]["status"]["phase"] = "Failed"
    cluster.cycle()

    assert cluster.place(2, pairs, labels=labels) == expected


@pytest.mark.exhaustive
@each_policy
def test_an_elastic_job_grows_by_whole_blocks(pairs):
    cluster = TopologyCluster(3, 2)
    cluster.cordon("b00")
    assert cluster.place(6, pairs, minMember=2) == "a00 a01 - - - -"

    cluster.nodes["b00"]["spec"].clear()

    assert cluster.place(6, pairs, minMember=2) == "a00 a01 b00 b01 - -"


@pytest.mark.exhaustive
@each_policy
def test_an_elastic_job_is_preempted_by_whole_blocks(pairs):
    cluster = TopologyCluster(4)
    cluster.place(4, pairs, minMember=1)

    cluster.place(1, {}, name="urgent", spec={"priority": 9})

    assert cluster.nodes_of("job") == ["a00", "a01"]


@pytest.mark.parametrize("annotations", [{}, super_pods(1)])
def test_a_rank_waits_for_the_node_that_its_job_frees_anyway(annotations):
    cluster = TopologyCluster(3)
    cluster.place(2, {}, name="train")
    cluster.restore_ranks("a01 a00")
    cluster.place(2, annotations, spec={"priority": 9}, minMember=1)

    cluster.cycle()

    assert cluster.nodes_of("job") == ["a01", "a00"]


@pytest.mark.sampled
@each_policy
def test_a_master_with_its_own_selector_takes_its_block_along(pairs):
    cluster = TopologyCluster(4, 3)
    cluster.add_job("job", 4, annotations=pairs)
    cluster.pods["job-0"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "b02"}

    assert cluster.place(4, pairs) == "b02 b00 a00 a01"


@pytest.mark.sampled
@pytest.mark.parametrize("annotations", [super_pods(1, "chip2-node8-sp"), levels(1)])
@pytest.mark.parametrize(("size", "expected"), [(3, "a02"), (2, None)])
def test_a_hot_switch_backup_stays_in_the_domain_of_its_source(annotations, size, expected):
    cluster = TopologyCluster(size, 3)
    cluster.restore_ranks("a00 a01")
    cluster.place(2, annotations)
    link = {"scheduling.k8s.io/group-name": "job", "backupSourcePodName": "job-0"}
    cluster.add_pod("backup-0", annotations=link | {"hccl/rankIndex": "0"})

    cluster.cycle()

    assert cluster.nodes_of("backup") == [expected]


def test_a_soft_job_is_split_into_logical_super_pods_that_survive_a_replacement():
    cluster, annotations = TopologyCluster(3, 2, 1), super_pods(4, "chip2-node8-sp")
    cluster.restore_ranks("a00 a01 b00 b01")
    cluster.place(4, annotations, labels=SOFT)
    del cluster.pods["job-1"]
    cluster.cordon("a01")

    assert cluster.place(4, annotations, labels=SOFT) == "a00 a02 b00 b01"
    written = [cluster.pods[f"job-{rank}"]["metadata"]["annotations"] for rank in range(4)]
    assert [pod_annotations["super-pod-rank"] for pod_annotations in written] == [
        "0",
        "0",
        "1",
        "1",
    ]


@pytest.mark.parametrize(
    ("shape", "extra", "expected"),
    [
        (((5, 4, 3),), {}, "a1 a1 a1 a1"),
        (((3,), (2, 3)), {}, "b0 b0 b1 b1"),
        ((2, 3), {}, "b0 b0 a0 a0"),
        (((3, 3), (2, 2)), UB_MEMORY, "b0 b0 b1 b1"),
    ],
)
def test_a_rack_job_takes_the_smallest_scope_that_fits(shape, extra, expected):
    assert domains(TopologyCluster(*shape).place(4, racks(2, 2) | extra), 2) == expected


@pytest.mark.parametrize(("size", "expected"), [(2, "a00 a01"), (4, "b00 b01 a01 a02")])
def test_a_broken_network_matters_only_between_super_pods(size, expected):
    cluster = TopologyCluster(3, 3)
    cluster.set_health("a00", network_unhealthy=[0])

    assert cluster.place(size, racks(2, 1)) == expected


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("sizes", "reserved", "expected"),
    [
        ((3, 2, 2), 0, "a1 a1 a2 a2"),
        ((8, 7, 6), 0, "a2 a2 a2 a2"),
        ((4, 3, 3), 1, "a1 a1 a2 a2"),
        ((2, 2), 5, "a0 a0 a1 a1"),
    ],
)
def test_multilevel_avoids_fragments_and_uses_reserves_last(sizes, reserved, expected):
    assert domains(TopologyCluster(sizes, reserved=reserved).place(4, levels(2)), 2) == expected


def test_gpu_pods_of_a_multilevel_job_share_nodes():
    cluster = TopologyCluster((1, 2), resource=GPU)

    assert cluster.place(4, levels(4), chips=4) == "a10 a10 a11 a11"


def test_a_hard_limit_holds_for_each_block():
    cluster = TopologyCluster((1, 1, 1))

    assert "in one level1 group" in cluster.place(2, levels(2))
    assert "invalid" in cluster.place(2, levels(2) | {"huawei.com/affinity-config": "leaf=2"})
    assert cluster.place(2, levels(1, 2)) == "a00 a10"


def test_a_started_leaf_is_filled_before_the_next():
    assert TopologyCluster((2, 2, 2)).place(4, levels(1)) == "a00 a01 a10 a11"


def test_ranks_follow_the_topology():
    assert domains(TopologyCluster((3, 2)).place(5, levels(1)), 2) == "a1 a1 a0 a0 a0"


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("sizes", "expected"),
    [((2,), "needs 1 node more in level1 group b0"), ((1, 2), "b00 b10"), ((1, 1, 2), "b00 b10")],
)
def test_a_replacement_keeps_the_job_inside_its_limit(sizes, expected):
    cluster = TopologyCluster(1, (2, 1), prefer_previous_node=False)
    cluster.place(2, levels(2))
    del cluster.pods["job-1"]
    cluster.cordon("b01")

    assert cluster.place(2, levels(*sizes)).startswith(expected)
