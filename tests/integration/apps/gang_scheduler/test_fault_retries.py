"""What MindCluster's operator and ClusterD read about a job that is restarted."""

import json
from asyncio import sleep

import pytest

from springtide.edge.cluster import ForbiddenError
from tests.support.harness.gang_cluster import GangCluster, config_map
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
FAULTS = RESOURCES["ConfigMap"], "volcano-system", "vcjob-fault-npu-cm"
LABELS = {"fault-scheduling": "force", "fault-retry-times": "2"}


def remaining(live):
    return json.loads(live.store.read(*FAULTS)["data"]["remain-retry-times"])


def set_failed(live, name):
    live.store.merge(RESOURCES["Pod"], "default", name, {"status": {"phase": "Failed"}})


async def fail_and_recreate(live, name="job-0", size=1, labels=LABELS):
    await sleep(3, set_failed(live, name))
    await sleep(3, live.submit("job", size, labels=labels))


@pytest.mark.exhaustive
async def test_retries_are_published_before_a_failure_and_survive_a_restart():
    live = LiveGangs(GangCluster("a"))
    live.submit("job", labels=LABELS, owner="uid")
    counts = []

    for _ in range(3):
        async with live.running():
            counts.append(remaining(live))
            await fail_and_recreate(live)

    assert counts == [{"default/job": {"UUID": "uid", "Times": times}} for times in (2, 1, 0)]
    assert live.get("job-0")["status"]["phase"] == "Failed"


@pytest.mark.exhaustive
async def test_the_last_retry_is_counted_only_when_the_failed_pod_is_gone():
    """The operator fails a job that has a failed pod and no retries."""
    live, labels = LiveGangs(GangCluster("a")), LABELS | {"fault-retry-times": "1"}
    live.submit("job", labels=labels)

    async def deny(*_arguments, **_options):
        raise ForbiddenError("denied by a webhook")

    async with live.running():
        live.delete = deny
        await sleep(10, set_failed(live, "job-0"))
        before = remaining(live)["default/job"]["Times"]
        del live.delete
        await fail_and_recreate(live, labels=labels)

    assert (before, remaining(live)["default/job"]["Times"]) == (1, 0)


async def test_entries_last_as_long_as_their_pod_group_whoever_wrote_them():
    objects = GangCluster("a")
    objects.add_job("foreign", spec={"schedulerName": "another"})
    objects.add_job("job", labels=LABELS)
    spent = {"UUID": "earlier", "Times": 0}
    entries = dict.fromkeys(("default/foreign", "default/gone", "default/job"), spent)
    objects.others["faults"] = config_map(*FAULTS[1:], {"remain-retry-times": json.dumps(entries)})
    live = LiveGangs(objects)

    async with live.running():
        assert remaining(live) == {
            "default/foreign": spent,
            "default/job": {"UUID": "job", "Times": 2},
        }


@pytest.mark.exhaustive
@pytest.mark.parametrize("text", ["", "[{", '{"default/job": null}'])
async def test_unreadable_counts_are_replaced(text):
    objects = GangCluster("a")
    objects.add_job("job", labels=LABELS)
    objects.others["faults"] = config_map(*FAULTS[1:], {"remain-retry-times": text})
    live = LiveGangs(objects)

    async with live.running():
        assert remaining(live)["default/job"]["Times"] == 2


async def test_faulty_nodes_are_listed():
    objects = GangCluster("a", "b")
    objects.set_health("b", unhealthy=[5])
    objects.add_job("job", labels=LABELS)
    live = LiveGangs(objects)

    async with live.running():
        (node,) = json.loads(live.store.read(*FAULTS)["data"]["fault-node"])

    assert (node["NodeName"], node["UnhealthyNPU"]) == ("b", ["Ascend910-5"])


async def test_nothing_is_written_for_jobs_without_retries():
    live = LiveGangs(GangCluster("a"))
    live.submit("job", labels={"fault-scheduling": "force"})

    async with live.running():
        assert FAULTS[1:] not in live.store.objects[FAULTS[0]]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("scope", "marks"), [("on", [None, "true"]), ("off", [None, None])])
async def test_a_pod_that_restarts_alone_on_its_node_is_marked(scope, marks):
    live, labels = LiveGangs(GangCluster("a", "b")), LABELS | {"pod-rescheduling": scope}
    live.submit("job", 2, labels=labels)

    async with live.running():
        await fail_and_recreate(live, "job-1", 2, labels)

    annotations = [live.get(name)["metadata"]["annotations"] for name in ("job-0", "job-1")]
    assert live.placement() == {"job-0": "a", "job-1": "b"}
    assert [item.get("reschedule-in-place") for item in annotations] == marks


async def test_the_sidecar_marks_a_pod_only_once_it_has_a_node():
    """ClusterD reads the pod's node from the update that adds the mark."""
    objects, labels = GangCluster("a", "b"), LABELS | {"pod-rescheduling": "on"}
    objects.add_job("job", 2, labels=labels)
    objects.cycle()
    live = LiveGangs(objects)

    async with live.running(behind_volcano=True):
        await fail_and_recreate(live, "job-1", 2, labels)
        task = {"UID": live.get("job-1")["metadata"]["uid"], "Status": 2, "NodeName": "b"}
        assert await live.post("allocateFunc", {"task": task}) == {"errorMessage": ""}
        assert "reschedule-in-place" not in live.get("job-1")["metadata"]["annotations"]
        live.store.bind("default", "job-1", {"metadata": {}, "target": {"name": "b"}})
        await sleep(2)

    assert live.get("job-1")["metadata"]["annotations"]["reschedule-in-place"] == "true"
