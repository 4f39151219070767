"""The real KEDA applies the members' count and floor, without our adapter."""

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from tests.e2e.support.replicas.autoscaling import HPAS
from tests.e2e.support.serving.cluster import ServingCluster, serving_cluster, skip_reason
from tests.e2e.support.serving.keda import trigger_value
from tests.e2e.support.serving.manifests import CLIENTS_FOR_PODS, Protection
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import WAIT_S, ServingWorkload, serving_workload
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]

COUNT, FLOOR = 0, 1
"""The positions of the triggers."""
HOLD_S = 12
"""Several times what the HPA needs to delete a pod."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServingCluster]:
    if reason := skip_reason(HAPROXY, has_keda=True):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("keda"), has_keda=True) as running:
        yield running


@pytest.fixture
def workload(cluster: ServingCluster, kind: str) -> Iterator[ServingWorkload]:
    with serving_workload(cluster, kind) as created:
        yield created


def wait_for_trigger(workload: ServingWorkload, trigger: int, expected: str | None) -> None:
    read = partial(trigger_value, workload.plane, workload.name, trigger)
    eventually(read, lambda value: value == expected, timeout_s=WAIT_S)


def deletions(workload: ServingWorkload) -> list:
    return workload.cluster.pod_watch.deletions(f"{workload.name}-")


def assert_pods_stay(workload: ServingWorkload, *, floor: str | None) -> None:
    wait_for_trigger(workload, FLOOR, floor)
    consistently(partial(deletions, workload), lambda deleted: deleted == [], for_s=HOLD_S)
    assert trigger_value(workload.plane, workload.name, FLOOR) == floor


@contextmanager
def draining(workload: ServingWorkload, pods: set[str]) -> Iterator[set[str]]:
    """Leave one session on each of three pods, and yield those that a scale-down has chosen."""
    with ExitStack() as sessions:
        for pod in pods:
            sessions.enter_context(workload.clients.holding(pod, 1))
        workload.clients.keep(0)
        ready = eventually(workload.endpoints.ready, lambda now: len(now) < 3, timeout_s=WAIT_S)
        if workload.kind == "StatefulSet":
            # From here on only the floor keeps the pods. A Deployment's count waits for them too.
            read = partial(trigger_value, workload.plane, workload.name, COUNT)
            eventually(read, lambda count: count in {"1", "2"}, timeout_s=WAIT_S)
        yield pods - ready


@pytest.mark.parametrize("kind", ["StatefulSet", "Deployment"])
def test_pod_with_a_session_outlasts_the_faults_of_prometheus_and_goes_once_drained(workload):
    prometheus = workload.cluster.prometheus
    workload.start(1)

    with workload.clients.counting() as tally:
        workload.clients.keep(CLIENTS_FOR_PODS[3])
        with draining(workload, workload.wait_for_pods(3)) as chosen:
            assert_pods_stay(workload, floor="3")
            with prometheus.losing(*chosen):
                assert_pods_stay(workload, floor="3")
            with prometheus.losing(*workload.pods()):
                assert_pods_stay(workload, floor=None)
            wait_for_trigger(workload, FLOOR, "3")
            with prometheus.stopped():
                assert_pods_stay(workload, floor=None)
            assert_pods_stay(workload, floor="3")
        workload.clients.keep(CLIENTS_FOR_PODS[1])
        workload.wait_for_pods(1)

    assert (tally.cut, tally.attempts_without_endpoint) == ([], 0)


@pytest.mark.parametrize("kind", ["StatefulSet"])
def test_pod_with_a_session_is_deleted_if_keda_reads_missing_values_as_zero(workload):
    """The control for the test above, with KEDA's default."""
    patch = [
        {"op": "remove", "path": f"/spec/triggers/{trigger}/metadata/ignoreNullValues"}
        for trigger in (COUNT, FLOOR)
    ]

    with draining(workload, workload.start(3)):
        workload.kubectl("patch", "so", workload.name, "--type=json", "-p", json.dumps(patch))
        assert_pods_stay(workload, floor="3")
        with workload.cluster.prometheus.losing(*workload.pods()):
            eventually(partial(deletions, workload), bool, timeout_s=WAIT_S)


@pytest.mark.parametrize("kind", ["Deployment"])
def test_keda_takes_over_the_hpa_and_members_follow_its_minimum(workload):
    workload.start(1, Protection.HOOK)
    workload.kubectl("autoscale", "deployment", workload.name, "--max=4")

    workload.install_springtide(1)
    workload.wait_for_rollout()
    workload.select_members()
    patch = json.dumps({"spec": {"minReplicaCount": 2}})
    workload.kubectl("patch", "so", workload.name, "--type=merge", "-p", patch)

    wait_for_trigger(workload, COUNT, "2")
    pods = workload.wait_for_pods(2)
    consistently(workload.endpoints.ready, lambda ready: ready == pods, for_s=2 * HOLD_S)
    (hpa,) = workload.plane.request("GET", HPAS)["items"]
    assert [owner["kind"] for owner in hpa["metadata"]["ownerReferences"]] == ["ScaledObject"]
