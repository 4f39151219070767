"""The controller removes a node only while that is safe, and cleans up when it is not."""

import pytest

from springtide.apps.autoscaler.settings import DrainOptions
from springtide.edge.cluster import ForbiddenError
from springtide.model.provider import InstanceState
from tests.support.builders.gpu_clusters import hami_node, plain_node
from tests.support.fakes.cloud import STOCK_OUT, Pool
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster


async def fragmented(**settings):
    """Return two nodes whose pods would fit on one."""
    cluster = AutoscaledCluster(a=Pool(target=2, boot_s=0, driver_s=0))
    for app, mib in [("left", 8000), ("middle", 16000), ("right", 8000)]:
        cluster.deploy(app, 1, mib)
    await cluster.run(5)
    cluster.deploy("middle", 0)
    await cluster.run(5)
    cluster.start(drain=DrainOptions(after_taint_s=60), **settings)
    return cluster


async def draining():
    cluster = await fragmented()
    await cluster.run(640)
    assert len(cluster.tainted) == 1
    return cluster


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pods_are_evicted_before_their_node_is_deleted():
    cluster = await draining()

    await cluster.run(900)

    assert cluster.cloud.calls == [("a", -1)]
    assert len(cluster.cluster.evicted) == 1
    assert not cluster.pending
    sample = cluster.context.metrics.registry.get_sample_value
    assert sample("cluster_autoscaler_scaled_down_nodes_total", {"reason": "underutilized"}) == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize("failure", ["refused", "budget", "newcomer", "crash", "stale", "provider"])
@pytest.mark.virtual_time
async def test_an_interrupted_drain_leaves_the_node_usable(failure):
    cluster = await draining()

    match failure:
        case "refused":
            cluster.cluster.rejects_evictions = True
        case "budget":
            cluster.forbid_disruption("left")
            cluster.forbid_disruption("right")
        case "newcomer":
            cluster.deploy("direct", 1, 1000, nodeName=min(cluster.tainted))
        case "crash":
            cluster.process.cancel()
            cluster.start()
        case "stale":
            await cluster.cluster.connect(is_up=False)
        case "provider":
            cluster.cloud.is_down = True
    await cluster.run(150)
    assert bool(cluster.status.message) == (failure in {"stale", "provider"})
    cluster.cloud.is_down = False
    await cluster.cluster.connect(is_up=True)
    await cluster.run(45)

    assert (cluster.cloud.calls, cluster.cluster.evicted, cluster.tainted) == ([], [], set())


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_delay_annotation_postpones_the_deletion():
    cluster = await draining()
    annotations = {"delay-deletion.cluster-autoscaler.kubernetes.io/logs": "true"}
    cluster.store.merge(
        NODE_KIND, "", min(cluster.tainted), {"metadata": {"annotations": annotations}}
    )

    await cluster.run(100)
    assert cluster.cluster.evicted
    assert not cluster.cloud.calls

    await cluster.run(100)
    assert cluster.cloud.calls == [("a", -1)]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_zero_or_max_group_is_added_and_removed_in_one_call():
    cluster = AutoscaledCluster(a=Pool(max_size=3))
    cluster.documents[0]["groups"][0]["zeroOrMax"] = True
    cluster.start()

    for replicas in (1, 0):
        cluster.deploy("web", replicas, 20000)
        await cluster.run(900)

    assert cluster.cloud.calls == [("a", 3), ("a", -3)]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("max_size", "calls"), [(4, [("a", 4), ("a", -4)]), (6, [])])
@pytest.mark.virtual_time
async def test_a_tpu_slice_is_added_and_removed_whole_or_not_at_all(max_size, calls):
    topology = {"cloud.google.com/gke-tpu-topology": "4x4"}

    def host(name, cards):
        node = hami_node(name, cards)
        node["metadata"]["labels"] |= topology
        return node

    cluster = AutoscaledCluster(a=Pool(max_size=max_size, registered_node=host))
    cluster.documents[0]["groups"][0]["template"]["labels"] |= topology
    cluster.start()

    for replicas in (1, 0):
        cluster.deploy("web", replicas, 20000)
        await cluster.run(900)

    assert cluster.cloud.calls == calls


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_dry_run_logs_each_decision_once_and_writes_nothing():
    cluster = await fragmented(is_dry_run=True)
    cluster.deploy("big", 1, 20000)
    await cluster.run(5)
    version = cluster.store.version

    await cluster.run(800)

    decisions = [record["event"] for record in cluster.logs if record["event"].startswith("would")]
    assert decisions == ["would_scale_up", "would_remove"]
    assert (cluster.cloud.calls, cluster.store.version) == ([], version)


@pytest.mark.virtual_time
async def test_companion_mode_protects_nodes_and_removes_none():
    cluster, protected = await fragmented(), []

    async def protect(_nodes, names):
        protected.append(len(names))

    cluster.cloud.protect = protect
    await cluster.run(800)

    assert set(protected) == {1}
    assert (cluster.cloud.calls, cluster.tainted) == ([], set())


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_node_that_outlives_its_instance_keeps_its_taint():
    cluster = await draining()
    node = cluster.store.read(NODE_KIND, "", min(cluster.tainted))
    await cluster.run(60)
    cluster.store.create(NODE_KIND, "", node)
    cluster.process.cancel()
    cluster.start()

    await cluster.run(400)

    assert (cluster.cloud.calls, cluster.tainted) == ([("a", -1)], {node["metadata"]["name"]})


@pytest.mark.exhaustive
@pytest.mark.parametrize("failure", ["other format", "no ID", "devices lost", "reported as failed"])
@pytest.mark.virtual_time
async def test_a_node_with_pods_is_never_deleted_as_unregistered(failure):
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    cluster.deploy("web", 1)
    await cluster.run(5)
    if failure == "reported as failed":
        vars(cluster.cloud.pools["a"].machines["a-1"]).update(
            state=InstanceState.CREATING, failure=STOCK_OUT
        )
    else:
        provider_id = {"other format": "cloud://zone/A-1", "no ID": ""}.get(failure, "a-1")
        cluster.store.replace(
            NODE_KIND, "", plain_node("a-1") | {"spec": {"providerID": provider_id}}
        )
    cluster.start()

    await cluster.run(2000)

    assert not cluster.cloud.calls


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_taint_that_cannot_be_removed_does_not_stop_scale_ups():
    async def forbid(*_):
        raise ForbiddenError("denied by a webhook")

    cluster = await draining()
    cluster.cluster.untaint = forbid
    cluster.process.cancel()
    cluster.deploy("big", 1, 20000)
    cluster.start()

    await cluster.run(40)

    assert cluster.cloud.calls == [("a", 1)]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_pod_that_arrives_after_the_evictions_keeps_its_node():
    cluster = await draining()
    node = min(cluster.tainted)
    annotations = {"delay-deletion.cluster-autoscaler.kubernetes.io/logs": "true"}
    cluster.store.merge(NODE_KIND, "", node, {"metadata": {"annotations": annotations}})
    await cluster.run(100)

    cluster.deploy("tolerant", 1, 1000, nodeName=node)
    await cluster.run(100)

    assert (cluster.cloud.calls, cluster.tainted) == ([], set())


@pytest.mark.exhaustive
@pytest.mark.parametrize(("outage_s", "calls"), [(30, [("a", -1)]), (200, [])])
@pytest.mark.virtual_time
async def test_only_a_long_outage_restarts_the_timers(outage_s, calls):
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    cluster.start()

    for is_down, seconds in [(False, 250), (True, outage_s)] * 3:
        cluster.cloud.is_down = is_down
        await cluster.run(seconds)

    assert cluster.cloud.calls == calls
