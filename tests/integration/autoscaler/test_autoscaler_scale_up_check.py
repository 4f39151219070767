"""A wrong template costs one useless node, and an honest delay costs nothing."""

import json

import pytest
from msgspec.structs import replace

from springtide.edge.cluster.kinds import PROFILES
from springtide.engine.autoscaler.scale_up_check import BACKOFF_S_INITIAL
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.wire.autoscaler_status import describe_activity
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.node_groups import device_profile
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, AutoscaledCluster
from tests.support.harness.whole_gpus import WholeGpuCluster, whole_gpu_pool

RESERVED = {"reserved": "x"}
PROFILE_KIND = ("springtide.io", "deviceprofiles")
STATUS_KIND = ("", "configmaps")


def label(cluster, node, labels):
    cluster.store.merge(NODE_KIND, "", node, {"metadata": {"labels": labels}})


async def full_node_labelled_by_hand(**pools):
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=1, boot_s=0, driver_s=0), **pools)
    cluster.deploy("old", 1, 8)
    await cluster.run(10)
    label(cluster, "a-1", RESERVED)
    cluster.cloud.pools["a"].boot_s = cluster.cloud.pools["a"].driver_s = 30
    await cluster.run(60)
    cluster.deploy("web", 1, nodeSelector=RESERVED)
    return cluster


def wrongly_described(**pool):
    cluster = WholeGpuCluster(a=whole_gpu_pool(**pool))
    cluster.documents[0]["groups"][0]["template"]["labels"] |= RESERVED
    cluster.deploy("web", 1, nodeSelector=RESERVED)
    return cluster


def notes(cluster):
    return " ".join(describe_activity(cluster.status))


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_label_set_by_hand_costs_one_node_and_is_named():
    cluster = await full_node_labelled_by_hand()
    cluster.start()

    await cluster.run(1500)

    assert cluster.cloud.calls == [("a", 1), ("a", -1)]
    message = (
        "Node a-2 was added for default/web-1 but rejects it: node(s) didn't match Pod's node "
        "affinity/selector. Unlike the template of a, it lacks the label reserved=x."
    )
    assert cluster.events("TemplateMismatch") == [message, message]
    assert message in notes(cluster)
    metric = "springtide_autoscaler_template_mismatches_total"
    assert cluster.context.metrics.registry.get_sample_value(metric, {"node_group": "a"}) == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_shared", "purchases"), [(False, 1), (True, 4)])
@pytest.mark.virtual_time
async def test_a_label_of_the_only_node_is_tried_on_one_new_node_first(is_shared, purchases):
    cluster = await full_node_labelled_by_hand()
    if is_shared:
        cluster.cloud.pools["a"].registered_node = whole_gpu_pool(RESERVED).registered_node
    cluster.deploy("large", 3, 8, nodeSelector=RESERVED)
    cluster.start()

    await cluster.run(1500)

    assert (cluster.cloud.calls[0], cluster.purchases) == (("a", 1), purchases)
    assert len(cluster.pending) == (0 if is_shared else 4)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_shared", "purchases"), [(False, 1), (True, 2)])
@pytest.mark.virtual_time
async def test_a_node_that_other_pods_need_anyway_serves_as_the_trial(is_shared, purchases):
    cluster = await full_node_labelled_by_hand()
    if is_shared:
        cluster.cloud.pools["a"].registered_node = whole_gpu_pool(RESERVED).registered_node
    cluster.deploy("web", 0)
    cluster.deploy("other", 2, 4)
    cluster.deploy("picky", 2, 4, nodeSelector=RESERVED)
    cluster.start()

    await cluster.run(600)

    assert (cluster.purchases, len(cluster.pending)) == (purchases, 0 if is_shared else 2)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("part", "key"),
    [("matchExpressions", "kubernetes.io/hostname"), ("matchFields", "metadata.name")],
)
@pytest.mark.virtual_time
async def test_a_new_node_that_a_pod_excludes_by_name_is_no_mismatch(part, key):
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=1, boot_s=0, driver_s=30))
    terms = [{part: [{"key": key, "operator": "NotIn", "values": ["a-1"]}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    cluster.deploy("retry", 1, 8, affinity={"nodeAffinity": required})
    cluster.rejected.add("retry")
    cluster.start()

    await cluster.run(300)

    assert (cluster.purchases, cluster.events("TemplateMismatch")) == (1, [])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_no_node_is_drained_into_an_empty_node_that_is_about_to_prove_useless():
    cluster = await full_node_labelled_by_hand(b=whole_gpu_pool(target=1, boot_s=0, driver_s=0))
    cluster.deploy("small", 2, 1)
    cluster.start(scale_down=ScaleDownOptions(unneeded_s=20, recheck_s=10), delay_after_add_s=0)

    await cluster.run(400)

    assert (cluster.cloud.calls, cluster.cluster.evicted) == ([("a", 1), ("a", -1)], [])


@pytest.mark.exhaustive
@pytest.mark.parametrize(("equipped", "purchases"), [("a-2", 1), ("a-1", 0)])
@pytest.mark.virtual_time
async def test_a_resource_of_one_node_is_tried_unless_a_newer_node_lacks_it(equipped, purchases):
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=1, boot_s=0, driver_s=0))
    cluster.deploy("old", 2, 8)
    await cluster.run(10)
    cluster.cloud.pools["a"].target = 2
    await cluster.run(1000)
    nic = {"example.com/nic": "1"}
    cluster.store.merge(NODE_KIND, "", equipped, {"status": {"capacity": nic, "allocatable": nic}})
    resources = {"requests": nic | {GPU: "8"}, "limits": nic | {GPU: "8"}}
    container = {"name": "main", "image": "registry.invalid/app:1", "resources": resources}
    AutoscaledCluster.deploy(cluster, "web", 3, containers=[container])
    cluster.rejected.add("web")
    cluster.start()

    await cluster.run(600)

    assert cluster.purchases == purchases
    assert ("it has 0 example.com/nic, not 1" in notes(cluster)) == bool(purchases)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("equipped", "is_awaited"), [(["a-1"], False), (["a-1", "a-2"], True)])
@pytest.mark.virtual_time
async def test_a_new_node_waits_only_for_a_resource_that_several_nodes_have(equipped, is_awaited):
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=2, boot_s=0, driver_s=0))
    await cluster.run(1000)
    nic = {"example.com/nic": "1"}
    for name in equipped:
        cluster.store.merge(NODE_KIND, "", name, {"status": {"capacity": nic, "allocatable": nic}})
    cluster.deploy("web", 3, 8)
    cluster.start()

    await cluster.run(1000)

    assert bool(cluster.events("DeviceRegistrationTimeout")) == is_awaited


@pytest.mark.exhaustive
@pytest.mark.parametrize("restart_s", [20, 100, 300, 1100])
@pytest.mark.virtual_time
async def test_a_restart_buys_no_second_node_for_the_same_or_other_pods(restart_s):
    cluster = await full_node_labelled_by_hand()
    process = cluster.start()
    await cluster.run(restart_s)

    process.cancel()
    cluster.start()
    await cluster.run(1200 - restart_s)
    cluster.store.delete(POD_KIND, "default", "web-1", {})
    cluster.deploy("other", 1, 2, nodeSelector=RESERVED)
    await cluster.run(500)

    assert cluster.purchases == 1
    assert "lacks the label reserved=x" in notes(cluster)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("node", "difference"),
    [
        (plain_node("a-1", {GPU: 4}), "it has 4 nvidia.com/gpu, not 8"),
        (
            plain_node("a-1", {GPU: 8})
            | {"spec": {"taints": [{"key": "team", "effect": "NoSchedule"}]}},
            "it has the taint team",
        ),
    ],
    ids=["devices", "taint"],
)
@pytest.mark.virtual_time
async def test_a_wrong_description_costs_one_node(node, difference):
    cluster = WholeGpuCluster(a=whole_gpu_pool(registered_node=lambda *_: node))
    cluster.deploy("web", 1, 8)
    process = cluster.start()
    await cluster.run(1400)

    process.cancel()
    cluster.start()
    await cluster.run(200)

    assert cluster.cloud.calls == [("a", 1), ("a", -1)]
    assert difference in notes(cluster)


@pytest.mark.virtual_time
async def test_a_group_that_launches_in_another_zone_stops_promising_the_first():
    zone = "topology.kubernetes.io/zone"
    cluster = WholeGpuCluster(a=whole_gpu_pool({zone: "west"}))
    cluster.documents[0]["groups"][0]["template"]["labels"][zone] = "east"
    cluster.deploy("web", 1, nodeSelector={zone: "east"})
    cluster.start()

    await cluster.run(400)

    assert cluster.purchases == 1
    assert f"its label {zone} is west, not east" in notes(cluster)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_the_pods_go_to_the_next_group():
    cluster = await full_node_labelled_by_hand(b=whole_gpu_pool(RESERVED))
    cluster.documents[0]["groups"][1]["template"]["labels"] |= RESERVED
    cluster.start()

    await cluster.run(500)

    assert (cluster.pending, cluster.cloud.calls) == ([], [("a", 1), ("b", 1)])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_the_group_still_serves_other_pods():
    cluster = await full_node_labelled_by_hand()
    cluster.start()
    await cluster.run(300)

    cluster.deploy("other", 2, 8)
    await cluster.run(200)

    assert (len(cluster.pending), cluster.purchases) == (1, 2)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pods_that_stay_pending_for_an_unknown_reason_release_their_node():
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    cluster.rejected.add("web")
    cluster.deploy("web", 1)
    cluster.start()
    await cluster.run(1400)

    cluster.store.delete(POD_KIND, "default", "web-0", {})
    await cluster.run(200)

    assert cluster.cloud.calls == [("a", 1), ("a", -1)]
    assert "seems to fit but stays pending" in notes(cluster)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_scheduler_outage_is_forgotten_once_the_pods_run():
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    cluster.is_scheduler_down = True
    cluster.deploy("web", 1, 8)
    cluster.start()
    await cluster.run(600)
    assert "stays pending" in notes(cluster)

    cluster.is_scheduler_down = False
    cluster.deploy("web", 2, 8)
    await cluster.run(200)

    assert (cluster.pending, notes(cluster)) == ([], "")


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_node_that_other_pods_took_first_is_no_mismatch():
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    cluster.deploy("web", 1, 8)
    cluster.start()
    await cluster.run(100)
    thief = stored("thief", {GPU: 1}, nodeName="a-1")
    thief["metadata"] |= {"labels": {"app": "thief"}, "annotations": {}}
    cluster.store.create(POD_KIND, "default", thief)

    await cluster.run(300)

    assert (cluster.pending, cluster.purchases, cluster.events("TemplateMismatch")) == ([], 2, [])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_late_device_plugin_and_a_later_label_are_no_mismatch():
    cluster = wrongly_described(driver_s=500)
    cluster.start()
    await cluster.run(620)

    label(cluster, "a-1", RESERVED)
    await cluster.run(200)

    assert (cluster.pending, cluster.purchases, cluster.events("TemplateMismatch")) == ([], 1, [])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_retries_come_at_growing_intervals_and_find_a_repaired_group():
    cluster = wrongly_described()
    cluster.start(scan_s=120)
    await cluster.run(3 * int(BACKOFF_S_INITIAL))
    assert cluster.purchases == 2

    cluster.cloud.pools["a"].registered_node = whole_gpu_pool(RESERVED).registered_node
    await cluster.run(1500)

    assert (cluster.pending, cluster.purchases, notes(cluster)) == ([], 3, "")


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_changed_description_is_tried_at_once():
    cluster = wrongly_described()
    process = cluster.start()
    await cluster.run(1100)

    process.cancel()
    cluster.cloud.pools["a"].registered_node = whole_gpu_pool(RESERVED).registered_node
    cluster.documents[0]["groups"][0]["template"]["labels"]["image"] = "v2"
    cluster.start()
    await cluster.run(200)

    assert (cluster.pending, cluster.purchases) == ([], 2)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_mismatch_survives_an_upgrade_from_0_2_0_and_a_profile_of_another_pool():
    cluster = wrongly_described()
    cluster.documents.append(device_profile("other"))
    process = cluster.start()
    await cluster.run(1100)
    process.cancel()
    (mismatch,) = cluster.status.scale_up_checks["mismatches"]
    (config_map,) = cluster.store.list_objects(STATUS_KIND)
    released = config_map["data"]["status"].replace(mismatch["source"], "8859cc222ece")
    name = config_map["metadata"]["name"]
    cluster.store.merge(STATUS_KIND, "kube-system", name, {"data": {"status": released}})

    process = cluster.start()
    await cluster.run(60)
    process.cancel()
    cluster.documents.append(device_profile("third"))
    cluster.start()
    await cluster.run(200)

    assert cluster.purchases == 1
    assert cluster.status.scale_up_checks["mismatches"] == [mismatch]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_profile_of_another_pool_leaves_what_the_last_node_of_a_group_has_shown():
    cluster = WholeGpuCluster(a=whole_gpu_pool(RESERVED, target=1, boot_s=0, driver_s=0))
    cluster.resources += (PROFILES,)
    cluster.start()
    await cluster.run(1000)
    assert cluster.targets == {"a": 0}

    cluster.store.create(PROFILE_KIND, "", device_profile("other"))
    cluster.deploy("web", 1, nodeSelector=RESERVED)
    await cluster.run(200)

    assert (cluster.pending, cluster.purchases) == ([], 1)


@pytest.mark.parametrize("checks", [{"version": 2, "expected": []}, {"version": 1, "expected": []}])
@pytest.mark.virtual_time
async def test_unreadable_checks_do_not_discard_the_stored_backoffs(checks):
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    backoff = {"until": cluster.wall_clock.unix_s() + 300, "seconds": 300, "errorCode": "timeout"}
    data = {"status": json.dumps({"backoffs": {"a": backoff}, "scaleUpChecks": checks})}
    config_map = {"metadata": {"name": "cluster-autoscaler-status"}, "data": data}
    cluster.store.create(STATUS_KIND, "kube-system", config_map)
    cluster.deploy("web", 1)
    cluster.start()

    await cluster.run(100)

    assert cluster.purchases == 0
    assert any("scaleUpChecks" in entry.get("message", "") for entry in cluster.logs)


@pytest.mark.exhaustive
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.virtual_time
async def test_a_young_node_that_dies_is_replaced_at_once(restarts):
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    cluster.deploy("web", 1)
    process = cluster.start()
    await cluster.run(200)

    if restarts:
        process.cancel()
        cluster.start()
    unreachable = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
    dead = {"conditions": [{"type": "Ready", "status": "Unknown"}]}
    cluster.store.merge(NODE_KIND, "", "a-1", {"spec": {"taints": [unreachable]}, "status": dead})
    cluster.deploy("web", 2)
    await cluster.run(200)

    assert (cluster.pending, cluster.purchases) == ([], 2)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_pod_that_no_scheduler_tries_is_named_and_keeps_no_node():
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=1, boot_s=0, driver_s=0))
    cluster.is_scheduler_down = True
    cluster.deploy("typo", 1, schedulerName="volcanoo")
    await cluster.run(10)
    cluster.store.merge(POD_KIND, "default", "typo-0", {"status": {"conditions": None}})
    cluster.start()
    await cluster.run(200)
    assert not cluster.status.cluster_wide.scale_down.candidates

    await cluster.run(900)

    assert cluster.targets == {"a": 0}
    (pods,) = cluster.status.pending_pods
    assert (pods.example, "volcanoo" in pods.message) == ("default/typo-0", True)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_group_with_an_invalid_template_is_listed_and_scaled_down():
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=1, boot_s=0, driver_s=0))
    cluster.documents, list_groups = [], cluster.cloud.groups

    async def groups(nodes):
        return [replace(group, template_error="a typo.") for group in await list_groups(nodes)]

    cluster.cloud.groups = groups
    cluster.start()

    await cluster.run(700)

    assert cluster.targets == {"a": 0}
    assert notes(cluster) == "a (Invalid): Its template is invalid: a typo."
