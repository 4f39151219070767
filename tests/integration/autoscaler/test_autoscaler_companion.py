"""Companion mode finds its own groups, and follows the other autoscaler. Two pods fill a node."""

import asyncio
import json

import pytest

from springtide.apps.autoscaler.companion.listed_groups import listed_groups
from springtide.apps.groups.published import with_published_groups
from springtide.cli.autoscaler.status import _render
from springtide.model.node_group import PriorityRules
from springtide.model.node_labels import (
    AKS_POOL,
    EKS_POOL,
    GKE_POOL,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    REGION,
    ZONE,
)
from springtide.state.group_names import group_priorities
from tests.support.builders.node_groups import decoded, device_profile, node_group, node_groups
from tests.support.builders.pools import GPU, added, aks, eks, gke, node_pool, pods
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND
from tests.support.harness.companion import (
    CLAIMS,
    CONFIG_MAPS,
    HAMI_PLUGIN,
    NODE_POOLS,
    CompanionCluster,
    ScalingGroup,
)
from tests.support.harness.reports import Reports

pytestmark = pytest.mark.virtual_time

MIB = 10_000
ON = {"gpu": "on"}
A10 = "Standard_NV36ads_A10_v5"
ANY_TAINT = [{"operator": "Exists"}]
MIG = "https://example.com/projects/p/zones/a/instanceGroups/gke-prod-gpu-1a2b-grp"
EXPORTS = {
    "aks": aks(vmSize=A10, nodeLabels=ON),
    "eks": eks(labels=ON),
    "gke": gke(config={"labels": ON}, instanceGroupUrls=[MIG]),
}


def aks_pool(name="gpu", labels=ON, **fields):
    labels = labels | {AKS_POOL: name, INSTANCE_TYPE: A10, REGION: "eastus"}
    return ScalingGroup(f"aks-{name}-1-vmss", labels, **fields)


def karpenter_pool(*requirements, labels=ON, types=("g5.xlarge",), **spec):
    pool = node_pool((INSTANCE_TYPE, "In", *types), (ZONE, "In", "a", "b"), *requirements, **spec)
    pool["spec"]["template"]["metadata"] = {"labels": labels}
    return pool


def cluster_on(cloud):
    if cloud == "karpenter":
        return CompanionCluster(node_pool=karpenter_pool())
    asg = "eks-gpu-00000000-0000-0000-0000-000000000000"
    on_gke = ON | {GKE_POOL: "gpu", INSTANCE_TYPE: "g2-standard-8"}
    groups = {
        "aks": aks_pool(),
        "eks": ScalingGroup(asg, ON | {EKS_POOL: "gpu", INSTANCE_TYPE: "g5.xlarge"}),
        "gke": ScalingGroup(MIG, on_gke, "gke-prod-gpu-1a2b", ("a",)),
        "unlabelled": ScalingGroup("my-asg", ON | {INSTANCE_TYPE: "g5.xlarge"}),
    }
    return CompanionCluster(groups[cloud])


def warm(cluster):
    """Give each pool a node in each of its zones."""
    for group in cluster.groups:
        for zone in group.zones:
            cluster.add_node(group.labels | {ZONE: zone}, group.prefix)
    return cluster


async def serve(cluster, count, seconds=200, **spec):
    cluster.deploy("app", count, MIB, tolerations=ANY_TAINT, **spec)
    await cluster.run(seconds)


async def restart(cluster):
    cluster.process.cancel()
    await asyncio.wait([cluster.process])
    cluster.start()


async def restart_at_zero(cluster):
    cluster.start()
    await cluster.run(60)
    cluster.remove_nodes()
    await cluster.run(60)
    await restart(cluster)


def outcome(cluster):
    return len(cluster.bought), len(cluster.pending), len(cluster.placeholders)


def objects(cluster):
    kinds = NODE_KIND, POD_KIND, NODE_POOLS, CONFIG_MAPS
    return [HAMI_PLUGIN, *(obj for kind in kinds for obj in cluster.store.list_objects(kind))]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize("file", ["none or export", "groups"])
@pytest.mark.parametrize(
    ("cloud", "state"),
    [
        *((cloud, state) for cloud in EXPORTS for state in ("empty", "warm", "warm and exported")),
        ("unlabelled", "warm"),
        ("karpenter", "empty"),
    ],
)
async def test_companion_buys_what_plan_adds(reports, cloud, state, file):
    cluster = cluster_on(cloud) if state == "empty" else warm(cluster_on(cloud))
    if state != "warm" and cloud in EXPORTS:
        cluster.documents = [EXPORTS[cloud]]
    await serve(cluster, 7, seconds=5)
    seen = [*objects(cluster), *cluster.documents]
    printed = reports.json("groups", seen)[1]
    if file == "groups":
        cluster.documents = [printed]
    if cloud == "karpenter":
        # With Karpenter's own rules, a plan adds nothing for these pods.
        seen.append(printed | {"groups": [group | {"nodePool": ""} for group in printed["groups"]]})
    planned = sum(added(reports.json("plan", seen)[1]).values())

    cluster.start()
    await cluster.run(200)

    assert planned == (4 if state == "empty" else 3)
    assert outcome(cluster) == (planned, 0, 0)
    warnings = [entry["message"] for entry in cluster.logs if entry.get("level") == "warning"]
    # Nothing ties that Auto Scaling group to its nodes, so the file has it without a selector.
    assert [text for text in warnings if "my-asg" not in text] == []


@pytest.mark.parametrize("cloud", [*EXPORTS, "unlabelled"])
async def test_pool_without_a_definition_scales_from_zero_after_a_restart(cloud):
    cluster = warm(cluster_on(cloud))
    await restart_at_zero(cluster)

    await serve(cluster, 8, seconds=75)
    await restart(cluster)  # The nodes have joined, but have no cards yet.
    await cluster.run(120)

    assert outcome(cluster) == (4, 0, 0)
    assert cluster.status.node_groups[0].health.max_size == (1004 if cloud == "unlabelled" else 8)


@pytest.mark.parametrize(
    ("cloud", "selector"), [("eks", {}), ("karpenter", {}), ("karpenter", {ZONE: "a"})]
)
async def test_real_card_replaces_that_of_the_catalog_also_after_a_restart(cloud, selector):
    cluster = cluster_on(cloud)
    cluster.documents = [EXPORTS[cloud]] if cloud in EXPORTS else []
    cluster.start()
    await serve(cluster, 1)
    await serve(cluster, 0, seconds=5)
    cluster.remove_nodes()
    await cluster.run(60)

    await restart(cluster)
    cluster.deploy("whole", 1, 24_576, nodeSelector=selector)
    await cluster.run(200)

    assert outcome(cluster) == (2, 0, 0)


@pytest.mark.parametrize("cloud", EXPORTS)
async def test_groups_that_were_printed_with_nodes_serve_without_them(reports, cloud):
    cluster = warm(cluster_on(cloud))
    cluster.documents = [reports.json("groups", objects(cluster))[1]]
    cluster.remove_nodes()

    cluster.start()
    await serve(cluster, 3)

    assert outcome(cluster) == (2, 0, 0)


@pytest.mark.parametrize("cloud", ["aks", "gke", "karpenter"])
async def test_groups_that_a_companion_has_published_serve_as_its_file(cloud):
    cluster = warm(cluster_on(cloud))
    cluster.start()
    await serve(cluster, 2)
    published = cluster.store.list_objects(CONFIG_MAPS)[-1]["data"]["groups"]
    cluster.documents, cluster.bought = json.loads(published)["objects"], []

    await restart(cluster)
    await serve(cluster, 6)

    assert outcome(cluster) == (2, 0, 0)


async def test_pool_that_was_never_seen_is_named_with_the_remedy():
    cluster = cluster_on("aks")
    cluster.start()
    await serve(cluster, 1, seconds=60)

    assert outcome(cluster) == (0, 1, 0)
    assert not cluster.problems
    assert "pass its export" in cluster.status.pending_pods[0].message


@pytest.mark.parametrize(("left", "known"), [(1, ["a"]), (0, ["a", "b"])])
async def test_empty_pool_is_forgotten_only_if_the_status_lists_others(left, known):
    cluster = warm(CompanionCluster(aks_pool("a"), aks_pool("b")))
    cluster.start()
    await cluster.run(60)
    cluster.remove_nodes()

    del cluster.groups[left:]
    cluster.write_status()
    await cluster.run(60)

    assert [group.name for group in cluster.status.node_groups] == known


async def test_dry_run_writes_nothing_and_says_once_which_pods_get_no_node():
    cluster = warm(cluster_on("aks"))
    cluster.deploy("large", 1, 80_000)
    await serve(cluster, 3, seconds=10)
    version = cluster.store.version

    cluster.start(is_dry_run=True)
    await cluster.run(200)

    assert cluster.store.version == version
    assert [entry["event"] for entry in cluster.logs if "would" in entry["event"]] == [
        "would_not_scale_up",
        "would_scale_up",
    ]


async def test_pool_without_devices_is_left_alone():
    cluster = warm(cluster_on("aks"))
    cluster.add_node({AKS_POOL: "system", INSTANCE_TYPE: "Standard_D4s_v5"})
    cluster.start()
    await cluster.run(30)

    assert [group.name for group in cluster.status.node_groups] == ["gpu"]


async def test_file_limits_the_groups_and_cluster_autoscaler_their_sizes():
    cluster = warm(CompanionCluster(aks_pool("a", max_size=2), aks_pool("b")))
    cluster.documents = [node_groups(node_group("mine", {AKS_POOL: "a"}))]
    cluster.start()
    await serve(cluster, 10)

    assert outcome(cluster) == (1, 4, 0)
    assert not cluster.events("ScaleUpFailed")


async def test_pool_in_the_backoff_of_cluster_autoscaler_gets_no_placeholder_until_it_ends():
    cluster = warm(cluster_on("aks"))
    cluster.write_status(scale_up="Backoff")
    cluster.start()
    await serve(cluster, 3, seconds=60)
    assert outcome(cluster) == (0, 1, 0)

    cluster.write_status()
    await cluster.run(200)

    assert outcome(cluster) == (1, 0, 0)


@pytest.mark.parametrize("in_file", [0, 1, 3])
async def test_pool_of_three_zones_buys_three_nodes(reports, in_file):
    cluster = warm(CompanionCluster(aks_pool(zones=("eastus-1", "eastus-2", "eastus-3"))))
    if in_file:
        zonal = pods(1, nodeSelector={ZONE: "eastus-2"}) if in_file == 3 else []
        cluster.documents = [reports.json("groups", [*objects(cluster), *zonal])[1]]
        assert len(cluster.documents[0]["groups"]) == in_file
    cluster.start()
    await serve(cluster, 12, seconds=300)

    assert outcome(cluster) == (3, 0, 0)


@pytest.mark.parametrize(("zones", "bought"), [(["1"], 1), (["1", "2"], 0)])
async def test_pod_that_needs_a_zone_gets_no_node_that_may_start_in_another(zones, bought):
    cluster = cluster_on("aks")
    cluster.documents = [EXPORTS["aks"] | {"availabilityZones": zones}]
    cluster.start()
    await serve(cluster, 1, seconds=30, nodeSelector={ZONE: "eastus-1"})

    assert len(cluster.bought) == bought


async def test_refused_placeholders_go_to_the_next_pool_and_accepted_ones_still_count():
    cluster = warm(CompanionCluster(aks_pool("a", quota=2), aks_pool("b")))
    first = node_group("a", {AKS_POOL: "a"}, priority=1)
    cluster.documents = [node_groups(first, node_group("b", {AKS_POOL: "b"}))]
    cluster.start()
    await serve(cluster, 10)

    assert [labels[AKS_POOL] for labels in cluster.bought] == ["a", "b", "b"]
    assert outcome(cluster) == (3, 0, 0)
    assert "exceeded quota" in cluster.events("ScaleUpFailed")[0]


async def test_refusal_does_not_count_once_the_placeholder_has_triggered_a_scale_up():
    cluster = warm(cluster_on("aks"))
    cluster.start()
    await serve(cluster, 3, seconds=10)
    for reason in ("NotTriggerScaleUp", "TriggeredScaleUp"):
        cluster.record(cluster.placeholders[0], reason)
    await cluster.run(200)

    assert (outcome(cluster), cluster.events("ScaleUpFailed")) == ((1, 0, 0), [])


async def test_without_the_right_to_list_events_a_refused_placeholder_times_out():
    cluster = warm(CompanionCluster(aks_pool(quota=2)))
    cluster.cluster.forbidden.add("events")
    cluster.start()
    await serve(cluster, 6, seconds=1000)

    assert outcome(cluster) == (1, 2, 0)
    assert "Grant list on events" in str(cluster.logs)


async def test_placeholders_that_no_pod_needs_are_deleted_without_a_backoff():
    cluster = warm(cluster_on("aks"))
    cluster.groups.clear()  # Cluster Autoscaler is down.
    cluster.start()
    counts = []
    for count in (8, 4, 2, 6):
        await serve(cluster, count, seconds=40)
        counts.append(len(cluster.placeholders))

    assert counts == [3, 1, 0, 2]


@pytest.mark.parametrize("running", [0, 1])
async def test_stopped_nodes_are_started_again_up_to_the_maximum(reports, running):
    cluster = CompanionCluster(aks_pool(max_size=3))
    for name in [cluster.add_node(cluster.groups[0].labels) for _ in range(3)][running:]:
        cluster.set_stopped(name, is_stopped=True)
    cluster.deploy("app", 6, MIB)
    await cluster.run(5)
    assert added(reports.json("plan", objects(cluster))[1]) == {"gpu": 3 - running}

    cluster.start()
    await cluster.run(200)

    assert outcome(cluster) == (3 - running, 0, 0)
    assert not cluster.events("ScaleUpFailed")


@pytest.mark.parametrize("cloud", ["warm", "empty", "karpenter", "gke"])
async def test_label_that_the_pool_does_not_set_is_named_before_a_purchase(cloud):
    if cloud == "karpenter":
        cluster = CompanionCluster(node_pool=karpenter_pool(labels={}))
    else:
        cluster = CompanionCluster(aks_pool(labels={}))
        cluster.documents = [gke() if cloud == "gke" else aks(vmSize=A10)]
    if cloud == "warm":
        cluster.add_node(aks_pool().labels)
    cluster.start()
    await serve(cluster, 3, seconds=60)

    assert not cluster.bought
    assert not cluster.placeholders
    assert "requires gpu=on" in cluster.status.pending_pods[0].message


async def test_without_a_definition_the_label_is_named_once_a_node_has_joined_without_it():
    cluster = CompanionCluster(aks_pool(labels={}))
    cluster.add_node(aks_pool().labels)
    cluster.start()
    await serve(cluster, 3)

    assert "requires gpu=on" in cluster.status.node_groups[0].scale_up.waiting_for
    await cluster.run(2400)
    assert len(cluster.bought) == 1
    assert "requires gpu=on" in cluster.status.pending_pods[0].message


async def test_karpenter_chooses_zone_and_capacity_type_unless_a_pod_selects_them():
    pool = karpenter_pool((KARPENTER_CAPACITY_TYPE, "In", "on-demand", "spot"))
    cluster = CompanionCluster(node_pool=pool)
    cluster.start()
    await serve(cluster, 2, seconds=20)
    cluster.deploy("zonal", 2, MIB, nodeSelector={ZONE: "a"})
    await cluster.run(300)

    bought = [(labels[ZONE], labels[KARPENTER_CAPACITY_TYPE]) for labels in cluster.bought]
    assert bought == [("b", "spot"), ("a", "spot")]
    assert [group.name for group in cluster.status.node_groups] == ["gpu-g5.xlarge"]


async def test_limits_of_a_node_pool_hold_across_its_types():
    pool = karpenter_pool(types=("g5.2xlarge", "g6.2xlarge"), limits={"cpu": 24})
    cluster = CompanionCluster(node_pool=pool)
    cluster.start()
    await serve(cluster, 20)

    assert len(cluster.store.list_objects(CLAIMS)) == 3


async def test_changed_node_pool_launches_new_nodes_beside_its_outdated_ones():
    cluster = cluster_on("karpenter")
    cluster.start()
    await serve(cluster, 2)

    cluster.store.merge(NODE_POOLS, "", "gpu", karpenter_pool(labels=ON | {"team": "ml"}))
    cluster.deploy("team", 2, MIB, nodeSelector={"team": "ml"})
    await cluster.run(200)

    assert outcome(cluster) == (2, 0, 0)


@pytest.mark.parametrize(("config", "first"), [("all-1g.12gb", 1), ("all-disabled", 3)])
async def test_empty_pool_whose_label_divides_its_gpus_gets_one_node_first(config, first):
    labels = ON | {"nvidia.com/mig.config": config}
    cluster = CompanionCluster(aks_pool(labels=labels))
    cluster.documents = [aks(vmSize=A10, nodeLabels=labels)]
    cluster.start()
    await serve(cluster, 6, seconds=80)
    assert len(cluster.bought) == first

    await cluster.run(200)

    assert outcome(cluster) == (3, 0, 0)


@pytest.mark.parametrize(
    ("selector", "names"),
    [
        ({}, {"gpu-g5.xlarge", "gpu-m5.xlarge"}),
        ({ZONE: "b"}, {f"gpu-{kind}.xlarge-{zone}" for kind in ("g5", "m5") for zone in "ab"}),
    ],
)
async def test_reports_still_see_what_the_companion_has_not_published_of_a_node_pool(
    selector, names
):
    cluster = CompanionCluster(node_pool=karpenter_pool(types=("g5.xlarge", "m5.xlarge")))
    cluster.start()
    await cluster.run(30)
    status = {"apiVersion": "v1", "kind": "ConfigMap", **objects(cluster)[-1]}
    seen = decoded(*objects(cluster)[:-1], status, *pods(1, nodeSelector=selector))

    groups = with_published_groups(seen, "kube-system", cluster.wall_clock.unix_s()).groups

    assert {group.name for group in groups} == names


async def test_reserved_nodes_count_as_upcoming_until_they_have_their_cards():
    pool = karpenter_pool((KARPENTER_CAPACITY_TYPE, "In", "on-demand", "reserved"))
    cluster = CompanionCluster(node_pool=pool)
    cluster.start()
    await serve(cluster, 6, seconds=300)

    assert outcome(cluster) == (3, 0, 0)


async def test_type_outside_the_catalog_is_remembered_while_a_pod_splits_its_pool():
    cluster = CompanionCluster(node_pool=karpenter_pool(types=("g99.xlarge",)))
    labels = ON | {KARPENTER_POOL: "gpu", INSTANCE_TYPE: "g99.xlarge", ZONE: "b"}
    claim = {"metadata": {"name": "first", "labels": labels}, "spec": {"requirements": []}}
    cluster.store.create(CLAIMS, "", claim)
    await cluster.run(100)
    await restart_at_zero(cluster)
    cluster.deploy("zonal", 1, 900_000, nodeSelector={ZONE: "a"})
    await cluster.run(40)

    cluster.deploy("zonal", 0)
    await serve(cluster, 2)

    assert outcome(cluster) == (2, 0, 0)


async def test_profile_counts_for_more_than_a_stored_card():
    labels = {"pool": "gpu"}
    cluster = CompanionCluster(aks_pool(labels=ON | labels))
    cluster.documents = [node_groups(node_group("gpu", labels)), device_profile("gpu")]
    cluster.add_node(cluster.groups[0].labels, mib=MIB - 1)
    await restart_at_zero(cluster)

    await serve(cluster, 2)

    assert outcome(cluster) == (1, 0, 0)


@pytest.mark.parametrize("is_exported", [True, False])
async def test_pool_whose_last_node_predates_hami_is_estimated_or_named(is_exported):
    cluster = cluster_on("aks")
    cluster.documents = [EXPORTS["aks"]] if is_exported else []
    plain = {"status": {"capacity": {GPU: "1"}, "allocatable": {GPU: "1"}}}
    cluster.store.merge(NODE_KIND, "", cluster.add_node(aks_pool(labels={}).labels), plain)
    await restart_at_zero(cluster)

    await serve(cluster, 2)

    assert len(cluster.bought) == is_exported
    assert ("start one node" in str(cluster.status.pending_pods)) != is_exported


async def test_label_that_only_the_stored_node_had_buys_one_node_first():
    cluster = cluster_on("aks")
    cluster.documents = [EXPORTS["aks"]]
    cluster.add_node(cluster.groups[0].labels | {"debug": "yes"})
    await restart_at_zero(cluster)

    await serve(cluster, 6, seconds=80, nodeSelector={"debug": "yes"})

    assert len(cluster.bought) == 1


async def test_label_that_a_launch_template_may_set_is_only_a_warning(reports):
    cluster = warm(cluster_on("eks"))
    cluster.documents = [eks(launchTemplate={"name": "gpu"})]
    await serve(cluster, 4, seconds=5)
    code, text = reports.text("plan", [*objects(cluster), *cluster.documents])

    cluster.start()
    await cluster.run(200)

    assert (code, outcome(cluster)) == (0, (1, 0, 0))
    assert "requires gpu=on" in text
    assert "requires gpu=on" in str(cluster.logs)


async def test_pool_that_cluster_autoscaler_does_not_list_gets_no_placeholder():
    cluster = warm(CompanionCluster(aks_pool(max_size=1)))
    cluster.add_node(aks_pool("fixed").labels)
    cluster.start()
    await serve(cluster, 5, seconds=30)

    assert outcome(cluster) == (0, 1, 0)
    assert "turn on its autoscaling" in cluster.status.pending_pods[0].message


async def test_listed_group_does_not_get_the_maximum_of_a_pool_that_only_has_its_name():
    cluster = warm(CompanionCluster(aks_pool(max_size=1), aks_pool("big", ON | {"team": "ml"})))
    cluster.documents = [node_groups(node_group("gpu", {"team": "ml"}))]
    cluster.start()
    await serve(cluster, 6)

    assert outcome(cluster) == (1, 0, 0)


@pytest.mark.parametrize(("spec", "shown"), [({}, "none"), ({"limits": {"cpu": "12"}}, "3")])
async def test_status_shows_a_maximum_only_for_a_node_pool_with_a_limit(spec, shown):
    cluster = CompanionCluster(node_pool=karpenter_pool(**spec))
    cluster.start()
    await cluster.run(30)

    status = cluster.status
    assert _render(status, 80, is_old=False).splitlines()[1].split()[2] == shown
    assert status.node_groups[0].health.max_size == (3 if spec else 1000)


async def test_list_price_of_a_discovered_group_is_not_published_as_its_own():
    cluster = cluster_on("karpenter")
    cluster.start()
    await cluster.run(30)

    published = json.loads(cluster.store.list_objects(CONFIG_MAPS)[-1]["data"]["groups"])
    assert [group.get("price") for group in published["objects"][0]["groups"]] == [None]


@pytest.mark.parametrize(("zone", "pool"), [("eastus-2", "gpu"), ("eastus-3", "other")])
async def test_priority_of_a_listed_zone_applies_to_its_merged_group(reports, zone, pool):
    pools = aks_pool(zones=("eastus-1", "eastus-2")), aks_pool("other")
    zonal = pods(1, nodeSelector={ZONE: "eastus-2"})
    printed = reports.json("groups", [*objects(warm(CompanionCluster(*pools))), *zonal])[1]
    listed, _ = listed_groups(decoded(printed), for_karpenter=False)
    rules = PriorityRules(((10, ("other",)), (50, (f"gpu-{zone}",))))

    ranks = group_priorities(rules, [entry.group for entry in listed.values()], ())

    assert max(ranks, key=ranks.get).startswith(pool)
