"""The output of `replicas inject` on a real kubelet, beside the real KEDA."""

import inspect
import select
import sys
from functools import partial

import pytest

from tests.e2e.support.serving import manifests, worker
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.injected import (
    QUICK_HPA,
    full_mode,
    install,
    plain,
    scale_down,
    server_options,
)
from tests.e2e.support.serving.manifests import CLIENTS_FOR_PODS, SERVER, Protection
from tests.e2e.support.serving.servers import HAPROXY, STATS_PORT
from tests.e2e.support.serving.workload import WAIT_S
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(600)]

HOLD_S = 12
"""Longer than the fixed waits of a hook."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(HAPROXY, has_keda=True):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("inject"), has_keda=True) as running:
        yield running


def start(workload, options, **server):
    """Run one pod, whose chart turns the API token off."""
    body = plain(workload, 1)
    pod = body["spec"]["template"]["spec"]
    pod["automountServiceAccountToken"] = False
    pod["containers"][0] |= server
    install(workload, [manifests.service(workload.name), body], *options)


def scale_to_zero(workload):
    workload.kubectl("delete", "so", workload.name, "--ignore-not-found")
    workload.kubectl("scale", "deployment", workload.name, "--replicas=0")


def statuses(workload):
    pods = workload.pods().values()
    return {
        status["name"]: status
        for pod in pods
        for status in pod["status"].get("containerStatuses", ())
    }


@pytest.mark.parametrize("seed", range(2))
def test_keda_removes_the_idle_pods_and_cuts_no_session(workload, seed):
    result = scale_down(workload, Protection.SPRINGTIDE, seed)

    assert (result.busy_deleted, result.cut) == (0, [])


def test_update_cuts_no_session(workload):
    start(workload, server_options(workload))
    (old,) = workload.wait_for_pods(1)

    with workload.clients.counting() as tally:
        with workload.clients.holding(old, 1):
            workload.update()
            consistently(workload.pods, lambda pods: old in pods, for_s=HOLD_S)
        workload.wait_for_pods(1)

    assert (tally.cut, tally.endpoints_min) == ([], 1)


@pytest.mark.parametrize("mode", ["light", "full", "no drain URL"])
def test_worker_finishes_its_task_and_takes_no_other(workload, queue, mode):
    root = f"http://127.0.0.1:{STATS_PORT}"
    options = [f"--metrics-url={root}/metrics", "--gauge=tasks_running"]
    options += [] if mode == "no drain URL" else [f"--drain-url={root}/drain"]
    options += full_mode(workload) if mode == "full" else []
    arguments = map(str, (STATS_PORT, *queue.getsockname()))
    start(workload, options, command=[sys.executable, "-c", inspect.getsource(worker), *arguments])
    workload.wait_for_pods(1)
    eventually(workload.pods, lambda pods: mode == "full" or "deletion-cost" in str(pods))

    with queue.accept()[0] as task:
        scale_to_zero(workload)
        consistently(workload.pods, bool, for_s=HOLD_S)
        task.sendall(b".")
        assert task.recv(1) == b"."

    if mode == "no drain URL":
        # The control: this worker does take the next task.
        queue.accept()[0].close()
    else:
        workload.wait_for_pods(0)
        assert select.select([queue], [], [], 0)[0] == []


@pytest.mark.parametrize(
    "script", ["exit 1", "trap exit TERM; sleep 999 & wait"], ids=["crashes", "loads"]
)
def test_server_that_never_served_does_not_wait_for_the_grace_period(workload, script):
    start(workload, server_options(workload), command=["sh", "-c", script])
    eventually(workload.pods, lambda pods: "deletion-cost" in str(pods), timeout_s=WAIT_S)

    scale_to_zero(workload)

    assert workload.wait_for_pods(0) == set()


def test_failed_liveness_probe_restarts_a_busy_server_at_once(workload):
    probe = {"tcpSocket": {"port": 1}, "initialDelaySeconds": 20, "periodSeconds": 1}
    start(workload, server_options(workload), livenessProbe=probe)
    (pod,) = workload.wait_for_pods(1)

    with workload.clients.holding(pod, 1):
        now = eventually(
            partial(statuses, workload), lambda now: now[SERVER]["restartCount"], timeout_s=WAIT_S
        )

    assert now["springtide"]["restartCount"] == 0


def test_full_mode_follows_the_load_with_a_derived_configuration(workload):
    start(workload, [*server_options(workload), *full_mode(workload), *QUICK_HPA])
    workload.wait_for_rollout()
    workload.select_members()
    workload.wait_for_pods(1)

    with workload.clients.counting() as tally:
        for count in (3, 1):
            workload.clients.keep(CLIENTS_FOR_PODS[count])
            workload.wait_for_pods(count)

    assert (tally.cut, tally.attempts_without_endpoint) == ([], 0)
