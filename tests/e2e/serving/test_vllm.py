"""The output of `replicas inject` with the real vLLM, whose clients keep their connections."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.engine.load_costs import IDLE_COST
from tests.e2e.support.serving import manifests
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.injected import full_mode, install
from tests.e2e.support.serving.pooled import Client, pooled
from tests.e2e.support.serving.real_vllm import (
    CHAT,
    CHAT_CLIENTS,
    STREAMS_S,
    VLLM,
    deployment,
    embed,
    wait_for_endpoints,
    with_own_drain,
)
from tests.e2e.support.serving.servers import PORT
from tests.e2e.support.serving.workload import WAIT_S, serving_workload
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]

EMBEDDING = ("all-MiniLM-L6-v2", "--runner=pooling", "--max-num-seqs=32")
EMBEDDING_CLIENTS = 60
SIDECAR_PORT = 9399
ARRIVING = "New requests keep arriving"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(VLLM):
        pytest.skip(reason)
    with serving_cluster(VLLM, tmp_path_factory.mktemp("vllm")) as running:
        yield running


@pytest.fixture
def control(cluster):
    """vLLM's own drain, without Springtide."""
    with serving_workload(cluster, "Deployment") as created:
        created.apply(manifests.service(created.name), with_own_drain(created))
        yield created


def start(workload, arguments, *options):
    chart = [manifests.service(workload.name), deployment(workload, *arguments)]
    install(workload, chart, "--server=vllm", *options)
    (name,) = wait_for_endpoints(workload, 1)
    return workload.pods()[name]


def scale_away(workload):
    workload.kubectl("scale", "deployment", workload.name, "--replicas=0")


def drain_streams(workload):
    """Return the seconds until the pod is gone, and with it its claim to a GPU, and the clients."""
    with pooled(workload, CHAT_CLIENTS) as clients:
        scale_away(workload)
        start_s = time.monotonic()
        eventually(workload.pods, lambda pods: not pods, timeout_s=max(STREAMS_S) + WAIT_S)
        return time.monotonic() - start_s, clients


def metric(workload, pod, port, pattern):
    url = f"http://{pod['status']['podIP']}:{port}/metrics"
    page = workload.cluster.node.sandbox.run("busybox", "wget", "-qO-", url)
    return sum(map(float, re.findall(rf"^{pattern}(?:{{.*}})? (\S+)", page, re.MULTILINE)))


def cost(workload):
    (pod,) = workload.pods().values()
    return int(pod["metadata"].get("annotations", {}).get(COST_ANNOTATION, 0))


def test_light_mode_cuts_no_stream_and_is_as_quick_as_the_servers_own_drain(
    workload, control, record_property
):
    start(workload, CHAT)
    wait_for_endpoints(control, 1)

    with ThreadPoolExecutor() as threads:
        (light_s, light), (own_s, own) = threads.map(drain_streams, (workload, control))

    record_property("light mode", f"{light_s:.0f} s, {light.rejected} rejected")
    record_property("own drain", f"{own_s:.0f} s, {own.rejected} rejected")
    assert (len(light.whole), len(own.whole)) == (light.began, own.began)
    assert light_s <= own_s + 15


def test_saturated_embedding_server_is_busy_in_the_light_mode(workload, record_property):
    pod = start(workload, EMBEDDING)
    eventually(partial(cost, workload), lambda now: now == IDLE_COST, timeout_s=WAIT_S)

    with pooled(workload, [Client(embed)] * EMBEDDING_CLIENTS) as clients:
        eventually(partial(cost, workload), lambda now: now >= 16, timeout_s=WAIT_S)
        scale_away(workload)
        log = partial(workload.cluster.node.output, pod, "springtide")
        eventually(log, lambda lines: ARRIVING in str(lines), timeout_s=WAIT_S)
        gauges = metric(workload, pod, PORT, "vllm:num_requests_(?:running|waiting)")
        load = metric(workload, pod, SIDECAR_PORT, "hpa_inflight_requests")
    workload.wait_for_pods(0)

    record_property("load", f"{load:.1f}, with gauges of {gauges:g}")
    assert load == pytest.approx(EMBEDDING_CLIENTS, rel=0.4)
    assert clients.rejected == 0


def test_saturated_embedding_server_scales_up_in_the_full_mode(workload, record_property):
    start(workload, EMBEDDING, *full_mode(workload, {"up": 32, "down": 24}))
    assert len(workload.pods()) == 1
    start_s = time.monotonic()

    with pooled(workload, [Client(embed)] * EMBEDDING_CLIENTS):
        eventually(workload.pods, lambda pods: len(pods) == 2, timeout_s=WAIT_S)

    record_property("second pod", f"{time.monotonic() - start_s:.0f} s")
