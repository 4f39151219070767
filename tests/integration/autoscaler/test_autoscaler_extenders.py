"""The controller honours the HTTP extenders of the scheduler configuration."""

import pytest

from springtide.state.extenders.call_budget import ExtenderCallOptions
from tests.support.builders.gpu_clusters import HAMI, HAMI_CONFIG
from tests.support.fakes.cloud import Pool
from tests.support.fakes.scripted_server import ScriptedReply, scripted_server
from tests.support.harness.autoscaler import ALLOCATED, AutoscaledCluster


def reject_by_path(path, request):
    """Reject the pools that the URL or the pod's annotation names."""
    if path.startswith("/broken"):
        return ScriptedReply(status=500)
    pools = path.split("/")[1] + request["Pod"]["metadata"].get("annotations", {}).get("avoid", "")
    nodes = request["Nodes"]["items"]
    passed = [node for node in nodes if node["metadata"]["labels"]["pool"] not in pools]
    failed = {node["metadata"]["name"]: "no licence" for node in nodes if node not in passed}
    return {"Nodes": {"items": passed}, "FailedNodes": failed}


@pytest.fixture
def server():
    with scripted_server(reject_by_path) as running:
        yield running


def with_extenders(server, extenders, **pool):
    cluster = AutoscaledCluster(a=Pool(**pool), b=Pool(**pool), c=Pool())
    entries = [
        {"urlPrefix": f"{server.url}/{path}", "filterVerb": "filter", **fields}
        for path, fields in extenders.items()
    ]
    cluster.documents.append(HAMI_CONFIG | {"extenders": HAMI_CONFIG["extenders"] + entries})
    return cluster


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_extenders_filter_whole_templates_in_order(server):
    cluster = with_extenders(server, {"b": {"ignorable": True}, "a": {"bindVerb": "bind"}})
    cluster.deploy("web", 1, schedulerName=HAMI)
    cluster.start()

    await cluster.run(5)

    calls = [(path, len(request["Nodes"]["items"])) for path, request in server.requests]
    assert list(dict.fromkeys(calls)) == [("/a/filter", 3), ("/b/filter", 2)]
    assert cluster.cloud.calls == [("c", 1)]


@pytest.mark.virtual_time
async def test_an_extender_for_other_resources_is_not_called(server):
    cluster = with_extenders(server, {"a": {"managedResources": [{"name": "example.com/x"}]}})
    cluster.deploy("web", 1, schedulerName=HAMI)
    cluster.start()

    await cluster.run(5)

    assert (server.requests, cluster.cloud.calls) == ([], [("a", 1)])


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_ignorable", [True, False])
@pytest.mark.virtual_time
async def test_a_failing_extender_is_counted_and_blocks_unless_ignorable(server, is_ignorable):
    cluster = with_extenders(server, {"broken": {"ignorable": is_ignorable}})
    cluster.deploy("web", 1, schedulerName=HAMI)
    cluster.start()

    await cluster.run(5)

    assert bool(cluster.cloud.calls) == is_ignorable
    assert cluster.context.metrics.registry.get_sample_value(
        "springtide_autoscaler_extender_failures_total", {"extender": f"{server.url}/broken"}
    )


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_calls_per_loop_are_bounded(server):
    cluster = with_extenders(server, {"abc": {}})
    for index in range(5):
        cluster.deploy(f"web{index}", 1, 1000 + index, schedulerName=HAMI)
    cluster.start(extender_calls=ExtenderCallOptions(calls_max=2))

    await cluster.run(5)

    assert len(server.requests) == 2


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_annotations_separate_pods_and_reasons_reach_events(server):
    cluster = with_extenders(server, {"x": {}})
    for avoided in ("a", "abc"):
        cluster.deploy(avoided, 1, 8000, {"avoid": avoided}, schedulerName=HAMI)
    cluster.start()

    await cluster.run(5)

    assert cluster.cloud.calls == [("b", 1)]
    assert "no licence" in cluster.events("NotTriggerScaleUp")[0]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("rejected", "calls"), [("x", [("a", -1)]), ("b", [])])
@pytest.mark.virtual_time
async def test_scale_down_calls_extenders_without_the_old_allocation(server, rejected, calls):
    cluster = with_extenders(server, {rejected: {}}, target=1, boot_s=0, driver_s=0)
    cluster.cloud.pools["b"].min_size = 1
    cluster.deploy("web", 1, schedulerName=HAMI)
    cluster.start(scan_s=320)

    await cluster.run(700)

    assert cluster.cloud.calls == calls
    pod = server.requests[0][1]["Pod"]
    assert ALLOCATED not in pod["metadata"].get("annotations", {})
    assert "nodeName" not in pod["spec"]
