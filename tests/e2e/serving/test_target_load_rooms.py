"""The room server goes through the state guide on a real kubelet, without Prometheus or an HPA."""

import logging
import time

import pytest

from tests.e2e.support.serving.rooms import (
    RoomsWorkload,
    end_rooms,
    moving,
    rooms_cluster,
    rooms_skip_reason,
)
from tests.support.harness.rollout_guide import STATE_GUIDE

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(1200)]

WINDOW_S = 60
UNCHANGED = "The Service chat keeps sending new work to a pod that should drain."


@pytest.fixture
def workload(tmp_path_factory, tmp_path):
    if reason := rooms_skip_reason(has_prometheus=False):
        pytest.skip(reason)
    with rooms_cluster(tmp_path_factory.mktemp("rooms"), has_prometheus=False) as cluster:
        created = RoomsWorkload(cluster, tmp_path)
        yield created
        created.delete()


def set_up(workload):
    """Two pods would do for these rooms, so only the unchanged Service keeps the third."""
    workload.follow(STATE_GUIDE, "Before you start")
    workload.route_service()
    for pod in workload.wait_for_pods(3):
        workload.open_rooms(pod, 4)
    start_s = time.monotonic()

    with moving(workload, "set-up", pods=3, may_use_service=True):
        workload.follow(STATE_GUIDE, "1. Add the sidecar")
    rolled_out_s = time.monotonic()
    report = workload.run("! springtide doctor")
    logging.getLogger(__name__).info(report)
    assert UNCHANGED in report
    time.sleep(WINDOW_S + 15)
    assert "ServiceUnchanged" in workload.follow(STATE_GUIDE, "3. Watch it scale")
    workload.follow(STATE_GUIDE, "2. Change the Service")
    assert UNCHANGED not in workload.run("springtide doctor")

    assert workload.counts_set_by_leader() == []
    # The rollout replaces one pod at a time.
    assert workload.endpoints.fewest_ready(since_s=start_s) == 2
    assert workload.endpoints.fewest_ready(since_s=rolled_out_s) == 3


def test_three_pods_grow_to_six_and_shrink_to_two_without_losing_a_room(workload):
    set_up(workload)

    for pod in workload.wait_for_pods(3):
        workload.open_rooms(pod, 13)
    surplus = sorted(workload.wait_for_pods(6))[2:]
    ending = list(workload.rooms)
    lasting = [room for pod in surplus for room in workload.open_rooms(pod, 2)]

    fall_s = time.monotonic()
    with moving(workload, "scale-down", rooms=lasting, pods=2):
        end_rooms(ending)
    for pod in surplus:
        changes = workload.cluster.pod_watch.changes(pod, since_s=fall_s)
        assert [change.short for change in changes] == ["T0R1", "T0R0", "T0R0 deleted"]
    events = workload.follow(STATE_GUIDE, "3. Watch it scale")
    logging.getLogger(__name__).info(events)
    assert {"DesiredCountChanged", "ScaledUp", "ScaledDown"} <= set(events.split())
    counts = workload.counts_set_by_leader()
    assert (max(counts), counts[-1]) == (6, 2)

    with moving(workload, "update", pods=2):
        workload.edit("statefulset.yaml", "chat:1", "chat:2")
        workload.follow(STATE_GUIDE, "1. Add the sidecar")
    assert "hpa_scaling_target" in workload.kubectl("get", "service", "chat", "-o=wide")
    with moving(workload, "no sidecar", pods=2, may_use_service=True):
        workload.follow(STATE_GUIDE, "Remove the sidecar")

    end_rooms(workload.rooms)
    assert workload.losses() == []
    assert [len(pod["spec"]["containers"]) for pod in workload.pods().values()] == [1, 1]
    assert "chat" not in workload.kubectl("get", "sa,role,rolebinding,configmap,lease", "-o=name")
