"""The running autoscaler evicts nothing that `consolidate` would keep."""

import pytest

from springtide.apps.autoscaler.settings import DrainOptions
from springtide.base.annotations import SAFE_TO_EVICT
from springtide.cli.autoscaler.status import _render
from springtide.engine.scaledown.inputs import Manager, ScaleDownOptions
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.wire.k8s.api_resources import JOBS
from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.builders.scale_down import budget, running_pod
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import (
    BUDGET_KIND,
    NODE_KIND,
    POD_KIND,
    AutoscaledCluster,
)
from tests.support.harness.victim_owners import IGNORE

SAFE = {SAFE_TO_EVICT: "true"}
JOB = {"ownerReferences": [{"kind": "Job", "name": "train", "uid": "train", "controller": True}]}
APPS = ("left", "right")


async def fragmented():
    """Return two nodes with one small pod each."""
    cluster = AutoscaledCluster(a=Pool(target=2, boot_s=0, driver_s=0))
    for app, mib in [("left", 8000), ("middle", 16000), ("right", 8000)]:
        cluster.deploy(app, 1, mib)
    await cluster.run(5)
    cluster.deploy("middle", 0)
    await cluster.run(5)
    return cluster


def patch_all(cluster, kind, **parts):
    for item in cluster.store.list_objects(kind):
        metadata = item["metadata"]
        cluster.store.merge(kind, metadata.get("namespace", ""), metadata["name"], parts)


def add_budgets(cluster, allowed, suffix=""):
    for app in APPS:
        item = budget(allowed, app=app)
        item["metadata"]["name"] += suffix
        cluster.store.create(BUDGET_KIND, "default", item)


async def assert_removes(cluster, count, **options):
    cluster.start(scale_down=ScaleDownOptions(**options))
    await cluster.run(900)
    assert cluster.cloud.calls == [("a", -1)] * count
    assert (len(cluster.cluster.evicted), cluster.events("ScaleDownFailed")) == (count, [])


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("kind", "parts"),
    [
        (NODE_KIND, {"metadata": {"annotations": {DO_NOT_DISRUPT: "true"}}}),
        (POD_KIND, {"metadata": {"annotations": {DO_NOT_DISRUPT: "24h"}}}),
        (POD_KIND, {"metadata": {"labels": {"leaderworkerset.sigs.k8s.io/name": "llm"}}}),
        (POD_KIND, {"metadata": JOB}),
        (POD_KIND, {"spec": {"tolerations": [{"operator": "Exists"}]}}),
    ],
)
@pytest.mark.virtual_time
async def test_protected_pods_and_nodes_are_not_drained(kind, parts):
    cluster = await fragmented()
    patch_all(cluster, kind, **parts)

    await assert_removes(cluster, 0)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("allowed", "calls"), [(1, [("a", -1)]), (0, [])])
@pytest.mark.virtual_time
async def test_add_on_that_tolerates_the_drain_is_evicted_within_its_budget(allowed, calls):
    cluster = AutoscaledCluster(a=Pool(target=2, boot_s=0, driver_s=0))
    cluster.deploy("busy", 1, 20000)
    await cluster.run(5)
    idle = cluster.store.list_objects(NODE_KIND)[1]["metadata"]["name"]
    add_on = running_pod(
        "typha", idle, meta={"annotations": {}}, tolerations=[{"operator": "Exists"}]
    )
    cluster.store.create(POD_KIND, "default", add_on)
    cluster.store.create(BUDGET_KIND, "default", budget(allowed))

    cluster.start()
    await cluster.run(900)

    assert (cluster.cloud.calls, cluster.cluster.evicted) == (calls, ["typha"] * allowed)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_job_pods_are_evicted_if_allowed():
    cluster = await fragmented()
    patch_all(cluster, POD_KIND, metadata=JOB)

    await assert_removes(cluster, 1, skips_unknown_jobs=False)


async def with_job(annotations=None, **spec):
    """Return a running autoscaler, and two nodes that each have a pod of one Job."""
    cluster = await fragmented()
    patch_all(cluster, POD_KIND, metadata=JOB | {"annotations": annotations or {}})
    cluster.resources += (JOBS,)
    job = {"metadata": {"name": "train"}, "spec": {"template": {"spec": {}}, **spec}}
    cluster.store.create(("batch", "jobs"), "default", job)
    cluster.start(scale_down=ScaleDownOptions(manager=Manager.SPRINGTIDE))
    return cluster


@pytest.mark.parametrize(
    ("annotations", "options", "count"),
    [
        ({}, {"podFailurePolicy": {"rules": [IGNORE]}}, 0),
        (SAFE, {}, 1),
        (SAFE, {"parallelism": 2}, 0),
        (SAFE, {"parallelism": 2, "completions": 3}, 1),
    ],
    ids=["ignores-disruptions", "safe", "work-queue", "counted"],
)
@pytest.mark.virtual_time
async def test_pod_of_a_job_is_evicted_only_if_it_is_safe_and_replaced(annotations, options, count):
    cluster = await with_job(annotations, **options)

    await cluster.run(900)

    assert (cluster.cloud.calls, len(cluster.cluster.evicted)) == ([("a", -1)] * count, count)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_status_names_the_pod_that_keeps_each_idle_node_between_checks():
    cluster = await with_job(backoffLimit=6)
    pods = cluster.store.list_objects(POD_KIND)
    expected = {
        (pod["spec"]["nodeName"], f"default/{pod['metadata']['name']}", "JobCountsEviction")
        for pod in pods
    }

    for _ in range(10):
        await cluster.run(90)
        assert {
            (node.name, node.pod, node.reason) for node in cluster.status.idle_nodes
        } == expected


@pytest.mark.virtual_time
async def test_status_lists_a_bounded_number_of_idle_nodes_and_no_busy_one():
    cluster = AutoscaledCluster(a=Pool(target=60, min_size=60, max_size=60, boot_s=0, driver_s=0))
    cluster.deploy("busy", 1, 20000)
    cluster.start()

    await cluster.run(60)

    status = cluster.status
    assert [node.reason for node in status.idle_nodes] == ["NodeGroupMinSizeReached"] * 50
    text = " ".join(_render(status, 80, is_old=False).split())
    names = ", ".join(node.name for node in status.idle_nodes)
    assert f"underused nodes {names} stays: its group would fall below the minimum size." in text
    assert "And 9 more: springtide consolidate" in text


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pod_under_two_budgets_is_not_drained():
    cluster = await fragmented()
    add_budgets(cluster, 1)
    add_budgets(cluster, 1, "-team")

    await assert_removes(cluster, 0)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_safe_to_evict_does_not_override_a_budget():
    cluster = await fragmented()
    add_budgets(cluster, 0)
    patch_all(cluster, POD_KIND, metadata={"annotations": {SAFE_TO_EVICT: "true"}})

    await assert_removes(cluster, 0)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_annotation_set_after_the_taint_cancels_the_drain():
    cluster = await fragmented()
    cluster.start(drain=DrainOptions(after_taint_s=60))
    await cluster.run(640)
    assert cluster.tainted

    patch_all(cluster, NODE_KIND, metadata={"annotations": {DO_NOT_DISRUPT: "true"}})
    await cluster.run(200)

    assert (cluster.cloud.calls, cluster.cluster.evicted, cluster.tainted) == ([], [], set())


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_idle_host_of_a_tpu_slice_is_not_deleted_alone():
    cluster = await fragmented()
    cluster.deploy("left", 0)
    patch_all(cluster, NODE_KIND, metadata={"labels": {"cloud.google.com/gke-tpu-topology": "2x4"}})

    await assert_removes(cluster, 0)


async def with_plain_nodes(instance_types, used, pods):
    """Return one node of a group with `pods`, and other nodes with `used` of their eight GPUs."""
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    await cluster.run(5)
    for name, instance_type in zip(("a-1", "b-1", "b-2"), instance_types, strict=True):
        node = plain_node(name, {GPU: 8}, {"node.kubernetes.io/instance-type": instance_type})
        write = cluster.store.replace if name == "a-1" else cluster.store.create
        write(NODE_KIND, "", node | {"spec": {"providerID": name}})
    placed = [*zip(("b-1", "b-2"), used, strict=True), *(("a-1", gpus) for gpus in pods)]
    for index, (node, gpus) in enumerate(placed):
        pod = running_pod(f"web-{index}", node, {GPU: gpus}, meta={"annotations": {}})
        cluster.store.create(POD_KIND, "default", pod)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("other_type", "used", "evicted"),
    [
        ("p4d.24xlarge", (5, 5), ["web-3", "web-2"]),
        ("g5.48xlarge", (5, 5), []),
        ("p4d.24xlarge", (7, 5), ["web-3", "web-2"]),
        ("p4d.24xlarge", (5, 7), ["web-3", "web-2"]),
    ],
    ids=["safe", "smaller-device", "needs-order", "needs-order-swapped"],
)
@pytest.mark.virtual_time
async def test_whole_gpu_pods_are_evicted_only_if_sure_of_an_equal_device(
    other_type, used, evicted
):
    cluster = await with_plain_nodes(("p4d.24xlarge", other_type, "p4d.24xlarge"), used, (1, 3))
    cluster.start()

    await cluster.run(900)

    assert cluster.cluster.evicted == evicted
