"""An HTTP server behind the proxy follows its pooled clients, without Prometheus or an HPA."""

import logging
import re
import shlex
import time

import pytest

from tests.e2e.support.serving.bare import HTTP
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.departure import failures
from tests.e2e.support.serving.injected import install
from tests.e2e.support.serving.pooled import ANY_POD, pooled
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import WAIT_S, serving_workload
from tests.support.harness.polling import consistently, eventually
from tests.support.harness.rollout_guide import SESSIONS_GUIDE, commands

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(1200)]

WINDOW_S = 300
POLL_S = 5
STREAMS = [HTTP.client(length_s) for length_s in (8, 10, 12)]
SHORT = [HTTP.client(0.02, pause_s=pause_s) for pause_s in (0.2, 9)]


@pytest.fixture
def workload(tmp_path_factory):
    if reason := skip_reason(HAPROXY, has_prometheus=False):
        pytest.skip(reason)
    with (
        serving_cluster(HAPROXY, tmp_path_factory.mktemp("proxy"), has_prometheus=False) as cluster,
        serving_workload(cluster, "Deployment") as created,
    ):
        yield created


def follow(workload, heading):
    output = ""
    for command in commands(SESSIONS_GUIDE.read_text("utf-8"), heading):
        _, *arguments = shlex.split(command.replace("chat", workload.name))
        output += workload.kubectl(*arguments)
    return output


def add_sidecar(workload, chart):
    _, command = commands(SESSIONS_GUIDE.read_text("utf-8"), "1. Add the sidecar")
    (options,) = re.findall(r"--image IMAGE (.*) \| kubectl apply", command)
    install(workload, chart, *options.split())


def requests_on(workload, pod):
    url = f"http://{workload.endpoints.routes()[pod]}:9399/metrics"
    page = workload.cluster.node.sandbox.run("busybox", "wget", "-qO-", url)
    return sum(map(float, re.findall(r"(?m)^hpa_inflight_requests\b.* (\S+)$", page)))


def test_three_pods_grow_to_six_and_shrink_to_two_without_an_error(workload):
    chart = HTTP.chart(workload, 3)
    workload.apply(*chart)
    workload.wait_for_pods(3)
    start_s = time.monotonic()
    add_sidecar(workload, chart)
    follow(workload, "2. Change the Service")
    old = workload.wait_for_pods(3)

    # A pod is for ten requests. 15 streams last, and the peak adds 39.
    with pooled(workload, STREAMS * 5 + SHORT, pod=ANY_POD) as lasting:
        with pooled(workload, STREAMS * 13, pod=ANY_POD) as peak:
            # No client starts after this, so a new pod gets only what the proxies pass on.
            assert set(peak.service.opened) <= old
            for pod in workload.wait_for_pods(6) - old:
                eventually(lambda pod=pod: requests_on(workload, pod), lambda count: count >= 5)
            assert failures([lasting, peak]) == []
        fall_s = time.monotonic()
        assert workload.endpoints.fewest_ready(since_s=start_s) == 3

        ready = workload.endpoints.ready
        consistently(ready, lambda pods: len(pods) == 6, for_s=WINDOW_S - 2 * POLL_S)
        eventually(ready, lambda pods: len(pods) == 2, timeout_s=WAIT_S)
        workload.wait_for_pods(2)
        logging.getLogger(__name__).info("two pods after %.0f s", time.monotonic() - fall_s)
        assert failures([lasting]) == []

    deletions = workload.cluster.pod_watch.deletions(workload.name, since_s=fall_s)
    assert [change.short for change in deletions] == ["T0R0 deleted"] * 4
    events = follow(workload, "3. Watch it scale")
    logging.getLogger(__name__).info(events)
    assert "Warning" not in events
    counts = workload.counts_set_by_leader()
    assert (max(counts), counts[-1]) == (6, 2)
