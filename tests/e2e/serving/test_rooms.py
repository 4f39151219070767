"""The room server goes through the HPA's guide and back on a real kubelet, with live rooms."""

import time
from collections import Counter

import pytest

from tests.e2e.support.serving.rooms import (
    STEP_S,
    RoomsWorkload,
    end_rooms,
    moving,
    rooms_cluster,
    rooms_skip_reason,
)
from tests.support.harness.polling import eventually
from tests.support.harness.rollout_guide import BLOCK, HPA_GUIDE, commands, guide

pytestmark = [pytest.mark.linux, pytest.mark.timeout(1800)]

ROOMS_PER_POD = 9
ROOMS_FOR_TWO_PODS = 12
EARLY_S = 180
"""Enough for the scale-up window and the polls, but not for a round as well."""


@pytest.fixture
def workload(tmp_path_factory, tmp_path):
    if reason := rooms_skip_reason():
        pytest.skip(reason)
    with rooms_cluster(tmp_path_factory.mktemp("rooms")) as cluster:
        created = RoomsWorkload(cluster, tmp_path)
        yield created
        created.delete()


class Reader:
    """Follows sections of the guide, and knows which commands are left."""

    def __init__(self, workload):
        self._workload = workload
        self.left = Counter()
        for language, block in BLOCK.findall(guide()):
            if language != "yaml":
                self.left.update(block.splitlines())

    def follow(self, heading):
        lines = commands(guide(), heading)
        self.left -= Counter(lines)
        return "".join(map(self._workload.run, lines))


def restart_empty_server(workload, name):
    def times_told():
        return "".join(workload.cluster.node.output(pod, "chat")).count("Target: true")

    pod = workload.pods()[name]
    assert workload.rooms_on(name) == []
    before = eventually(times_told, bool)
    workload.kill_server(name)
    eventually(times_told, lambda times: times > before)


def scale_down(workload):
    lasting = workload.rooms_on("chat-2")[:ROOMS_FOR_TWO_PODS]
    others = [room for room in workload.rooms if room not in lasting]
    with moving(workload, "scale-down", rooms=lasting, pods=2):
        end_rooms(others[ROOMS_FOR_TWO_PODS - len(lasting) :])
        eventually(lambda: len(workload.pods()), lambda count: count == 2, timeout_s=STEP_S)


def test_rollout_scale_down_update_and_way_back_lose_no_room(workload):
    reader, watch = Reader(workload), workload.cluster.pod_watch
    reader.follow("Roll out")
    workload.route_service()
    for pod in workload.wait_for_pods(3):
        workload.open_rooms(pod, ROOMS_PER_POD)

    with moving(workload, "observe", pods=3, may_use_service=True):
        assert "observe" in reader.follow("Step 1")
    eventually(
        lambda: workload.cluster.prometheus.query("sum(hpa_inflight_requests)"),
        lambda series: series and series[0]["value"][1] == str(len(workload.rooms)),
    )
    restart_empty_server(workload, "chat-0")
    with moving(workload, "activate", pods=3):
        reader.follow("Step 2")
    reader.follow("Step 3")
    reader.follow("Step 4")

    start_s = time.monotonic()
    scale_down(workload)
    labels = [change.short for change in watch.changes("chat-2", since_s=start_s)]
    assert labels == ["T0R1", "T0R0", "T0R0 deleted"]

    with moving(workload, "update", pods=2):
        workload.edit("statefulset.yaml", "chat:1", "chat:2")
        reader.follow("Step 4")
        workload.run("kubectl rollout status statefulset chat")
    with moving(workload, "observe again", pods=2):
        reader.follow("Back to observing")
    with moving(workload, "no sidecar", pods=2, may_use_service=True):
        reader.follow("Back to no sidecar")

    end_rooms(workload.rooms)
    assert workload.losses() == []
    assert not reader.left
    assert [len(pod["spec"]["containers"]) for pod in workload.pods().values()] == [1, 1]
    kinds = "sa,role,rolebinding,configmap,lease,hpa,podmonitor,prometheusrule"
    assert "chat" not in workload.kubectl("get", kinds, "-o=name")


@pytest.mark.soak
def test_change_from_the_hpa_to_a_target_load_and_back_loses_no_room(workload):
    workload.run("kubectl apply -f service.yaml")
    workload.route_service()
    workload.follow(HPA_GUIDE, "Step 2")
    workload.follow(HPA_GUIDE, "Step 4")
    for pod in workload.wait_for_pods(2):
        workload.open_rooms(pod, ROOMS_PER_POD)

    with moving(workload, "to a target load", pods=2):
        workload.follow(HPA_GUIDE, "From the HPA to a target load")
    workload.open_rooms("chat-0", ROOMS_PER_POD)
    workload.wait_for_pods(3)
    assert workload.counts_set_by_leader() == [3]

    with moving(workload, "to the HPA", pods=3):
        workload.follow(HPA_GUIDE, "From a target load to the HPA")
    workload.open_rooms("chat-0", ROOMS_PER_POD)
    eventually(lambda: len(workload.pods()), lambda count: count == 4, timeout_s=EARLY_S)
    workload.wait_for_pods(4)
    assert workload.counts_set_by_leader() == [3]

    end_rooms(workload.rooms)
    assert workload.losses() == []
