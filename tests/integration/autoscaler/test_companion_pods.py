"""A companion serves exactly the accelerator pods that the other autoscaler cannot."""

import pytest

from springtide.apps.groups.published import with_published_groups
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_labels import AKS_POOL, KARPENTER_POOL
from springtide.wire.snapshot.redaction import redact_object
from tests.support.builders.node_groups import decoded
from tests.support.builders.pools import GPU, node_groups, pods
from tests.support.harness.companion_purchases import HAMI, Purchases, pool
from tests.support.harness.reports import Reports

pytestmark = pytest.mark.virtual_time

MIG, SHARED, VGPU = "nvidia.com/mig-1g.10gb", "nvidia.com/gpu.shared", "volcano.sh/vgpu-number"
MIG_LABEL = {"nvidia.com/mig.config": "all-1g.10gb"}
SLICE_LABEL = {"nvidia.com/device-plugin.config": "sliced"}
PRODUCT = {"nvidia.com/gpu.product": "H100"}
SLICING = '[settings.kubelet-device-plugins.nvidia]\ndevice-sharing-strategy = "time-slicing"\n'


def beside(other, labels=(), devices=None):
    if other == "karpenter":
        cluster = Purchases.beside_karpenter(pool("p5.4xlarge", labels=labels))
    else:
        cluster = Purchases.on_aks(labels, gpu="Standard_NC24ads_A100_v4")
    cluster.devices, cluster.discovered = devices, PRODUCT
    return cluster


def put(cluster, group, plural, obj):
    cluster.store.objects.setdefault((group, plural), {})
    cluster.store.create((group, plural), "", obj)


@pytest.mark.parametrize("other", ["karpenter", "cluster-autoscaler"])
@pytest.mark.parametrize(("labels", "bought"), [({}, 0), (HAMI, 2)])
async def test_whole_gpu_pod_is_served_only_where_hami_manages_the_cards(other, labels, bought):
    cluster = beside(other, labels)
    cluster.submit(2, {GPU: "1"}, schedulerName="hami-scheduler" if labels else "default-scheduler")

    assert len(await cluster.purchases()) == bought
    assert not cluster.events("NotTriggerScaleUp")


@pytest.mark.parametrize(
    ("devices", "amounts", "spec", "bought"),
    [
        ({GPU: "1"}, {GPU: "1"}, {}, 0),
        ({GPU: "1"}, {GPU: "1"}, {"nodeSelector": PRODUCT}, 1),
        ({GPU: "2"}, {GPU: "1"}, {}, 0),
        ({GPU: "4"}, {GPU: "2"}, {}, 1),
        ({MIG: "2"}, {MIG: "1"}, {}, 1),
        ({SHARED: "2"}, {SHARED: "1"}, {}, 1),
        ({VGPU: "2"}, {VGPU: "1"}, {}, 1),
    ],
)
@pytest.mark.parametrize("other", ["karpenter", "cluster-autoscaler"])
async def test_only_karpenter_needs_help_with_what_a_running_node_shows(
    other, devices, amounts, spec, bought
):
    cluster = beside(other, devices=devices)
    await cluster.warm()
    cluster.submit(4, amounts, **spec)

    assert len(await cluster.purchases()) == (bought if other == "karpenter" else 0)


async def test_resource_of_a_node_overlay_is_left_to_karpenter():
    cluster = beside("karpenter", devices={MIG: "2"})
    overlay = {"metadata": {"name": "mig"}, "spec": {"requirements": [], "capacity": {MIG: "2"}}}
    put(cluster, "karpenter.sh", "nodeoverlays", overlay)
    await cluster.warm()
    cluster.submit(4, {MIG: "1"})

    assert await cluster.purchases() == []


@pytest.mark.parametrize("other", ["karpenter", "cluster-autoscaler"])
async def test_whole_gpu_pods_of_the_gang_scheduler_are_served(other):
    cluster = beside(other)
    cluster.submit(2, {GPU: "1"}, schedulerName="springtide-gang")

    assert len(await cluster.purchases()) == 2


@pytest.mark.parametrize("other", ["karpenter", "cluster-autoscaler"])
@pytest.mark.parametrize(("labels", "name"), [(MIG_LABEL, MIG), ({}, SHARED), (SLICE_LABEL, GPU)])
async def test_empty_group_with_unknown_devices_gets_one_node_first(other, labels, name):
    cluster = beside(other, labels, {name: "4"})
    cluster.submit(6, {name: "2"})
    assert len(await cluster.purchases(seconds=60)) == 1
    assert "one new node is tried first" in cluster.status.pending_pods[0].message

    await cluster.run(60)

    # Cluster Autoscaler copies that node, and buys the others itself.
    assert len(cluster.bought) == (3 if other == "karpenter" else 1)


@pytest.mark.parametrize(
    ("labels", "amounts"),
    [
        ({}, {MIG: "1"}),
        ({}, {GPU: "2"}),
        (MIG_LABEL, {"nvidia.com/mig-3g.40gb": "1"}),
        ({}, {"nvidia.com/gpus": "1"}),
    ],
)
async def test_no_trial_node_is_bought_for_devices_that_nothing_suggests(labels, amounts):
    cluster = beside("karpenter", labels)
    cluster.submit(1, amounts)

    assert await cluster.purchases() == []


async def test_trial_node_without_the_resource_answers_for_every_type_of_its_pool():
    cluster = Purchases.beside_karpenter(pool("g5.xlarge", "g4dn.xlarge", "g6.xlarge"))
    cluster.devices = {GPU: "1"}
    cluster.submit(6, {SHARED: "1"})

    assert await cluster.purchases(seconds=400) == ["g4dn.xlarge"]
    assert SHARED in cluster.events("TemplateMismatch")[0]


async def test_trial_node_for_mig_has_a_card_that_supports_it():
    cluster = Purchases.beside_karpenter(pool("g4dn.xlarge", "p5.4xlarge", labels=MIG_LABEL))
    cluster.submit(1, {MIG: "1"})

    assert await cluster.purchases() == ["p5.4xlarge"]


@pytest.mark.parametrize(
    ("user_data", "bought"),
    [
        (SLICING, 1),
        (SLICING.replace("time-slicing", "none"), 0),
        (SLICING.replace("\nd", "\n# d"), 0),
    ],
)
async def test_bottlerockets_time_slices_get_a_trial_node(user_data, bought):
    cluster = beside("karpenter")
    node_class = {"metadata": {"name": "default"}, "spec": {"userData": user_data}}
    put(cluster, "karpenter.k8s.aws", "ec2nodeclasses", node_class)
    cluster.submit(3, {GPU: "2"})

    assert len(await cluster.purchases()) == bought


async def test_snapshot_keeps_of_user_data_only_that_it_divides_gpus():
    redacted = redact_object({"spec": {"userData": f'token = "secret"\n{SLICING}'}})

    assert redacted == {"spec": {"userData": 'device-sharing-strategy = "time-slicing"'}}


@pytest.mark.parametrize(("amounts", "is_served"), [({MIG: "2"}, True), ({"cpu": "6"}, False)])
async def test_report_promises_a_node_only_for_a_pod_that_gets_one(
    tmp_path, capsys, amounts, is_served
):
    cluster = beside("karpenter", MIG_LABEL, {MIG: "2"})
    await cluster.warm()
    await cluster.purchases()
    seen = [*cluster.objects(), *pods(2, amounts, nodeSelector=PRODUCT)]
    code, text = Reports(tmp_path, capsys).text("plan", seen)

    cluster.submit(2, amounts, nodeSelector=PRODUCT)
    await cluster.run(10)

    assert (code == 0, len(cluster.bought)) == (is_served, is_served), text


@pytest.mark.parametrize(
    ("amounts", "selector", "bought"),
    [
        ({GPU: "1"}, {}, 0),
        ({GPU: "2"}, {}, 1),
        ({GPU: "1", "rdma/ib": "1"}, {}, 1),
        ({GPU: "1"}, {"fabric": "ib"}, 1),
    ],
)
async def test_cluster_autoscaler_does_not_know_what_our_file_says_of_an_empty_group(
    amounts, selector, bought
):
    cluster = beside("cluster-autoscaler")
    group = {
        "name": "gpu",
        "maxSize": 8,
        "instanceType": "Standard_NC24ads_A100_v4",
        "nodeSelector": {"matchLabels": {AKS_POOL: "gpu"}},
        "template": {"labels": {"fabric": "ib"}, "capacity": {GPU: 4, "rdma/ib": 1}},
    }
    cluster.documents = [node_groups(group)]
    cluster.submit(1, amounts, nodeSelector=selector)

    assert len(await cluster.purchases()) == bought


@pytest.mark.parametrize("labels", [{}, SLICE_LABEL])
async def test_pool_that_nothing_shows_to_share_its_gpus_gets_no_second_trial(labels):
    training = pool("p5.48xlarge", name="training", weight=50)
    cluster = Purchases.beside_karpenter(pool("g4dn.xlarge", labels=labels), training)
    cluster.devices = {GPU: "1"}
    cluster.submit(1, {SHARED: "1"})

    assert await cluster.purchases(seconds=300) == ["g4dn.xlarge"]


async def test_heavier_pool_gets_its_trial_before_a_known_one_grows():
    reserved = pool("p5.4xlarge", name="reserved", labels=MIG_LABEL, weight=100)
    cluster = Purchases.beside_karpenter(pool("p5.4xlarge", labels=MIG_LABEL), reserved)
    cluster.devices = {MIG: "2"}
    await cluster.warm()
    cluster.submit(6, {MIG: "1"})

    assert await cluster.purchases(KARPENTER_POOL, seconds=120) == ["reserved"] * 2


async def test_pod_that_cannot_start_anyway_leaves_the_trial_to_another():
    cluster = beside("karpenter", MIG_LABEL)
    term = {"topologyKey": HOSTNAME_LABEL, "labelSelector": {"matchLabels": {"app": "absent"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster.submit(1, {MIG: "1"}, "a", affinity=affinity)
    cluster.submit(3, {MIG: "1"}, "b")

    assert len(await cluster.purchases()) == 1


@pytest.mark.parametrize("is_warm", [False, True])
async def test_published_group_is_an_estimate_until_it_has_had_a_node(is_warm):
    cluster = beside("cluster-autoscaler", MIG_LABEL, {MIG: "7"})
    if is_warm:
        await cluster.warm()
    await cluster.purchases()

    seen = with_published_groups(
        decoded(*cluster.objects()), "kube-system", cluster.wall_clock.unix_s()
    )

    assert bool(seen.groups[0].instance_type) != is_warm
