"""The real vLLM behind `replicas inject --proxy`, beside its own drain and the plain hook.

Each pod has six clients that share a pool. A real pod stays, so every error counts.
"""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

import pytest
import yaml

from tests.e2e.support.kubelet.node import REPOSITORY
from tests.e2e.support.serving import manifests
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.departure import (
    assert_drained,
    on_each,
    wait_for_departure,
    wait_until_connections_are_kept,
)
from tests.e2e.support.serving.injected import QUICK_HPA, full_mode, install
from tests.e2e.support.serving.manifests import GRACE_S
from tests.e2e.support.serving.pooled import Client, pooled
from tests.e2e.support.serving.real_vllm import (
    CHAT,
    CHAT_CLIENTS,
    START_S,
    STREAMS_S,
    VLLM,
    deployment,
    stream,
    wait_for_endpoints,
    with_own_drain,
)
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import WAIT_S, serving_workload

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(1200)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(VLLM) or skip_reason(HAPROXY):
        pytest.skip(reason)
    with serving_cluster(VLLM, tmp_path_factory.mktemp("vllm-proxy")) as running:
        yield running


def chart(workload, body, replicas):
    body["spec"]["replicas"] = replicas
    return [manifests.service(workload.name), body]


def start(workload, replicas, *options):
    objects = chart(workload, deployment(workload, *CHAT), replicas)
    install(workload, objects, "--server=vllm", "--proxy", *options)


def with_plain_hook(workload):
    """Return a Deployment with the guide's hook, but with a shorter grace period."""
    guide = (REPOSITORY / "docs/getting-started/do-i-need-it.md").read_text()
    (block,) = re.findall(r"```yaml\n(terminationGracePeriodSeconds.*?)```", guide, re.DOTALL)
    body = deployment(workload, CHAT[0])
    pod = body["spec"]["template"]["spec"]
    pod["terminationGracePeriodSeconds"] = GRACE_S
    (server,) = pod["containers"]
    server["lifecycle"] = yaml.safe_load(block)["containers"][0]["lifecycle"]
    # The hook needs the host's curl.
    server["env"].append({"name": "PATH", "value": "/programs:/usr/bin"})
    return body


def scale_down(workload):
    with on_each(workload, wait_for_endpoints(workload, 2), CHAT_CLIENTS) as clients:
        workload.kubectl("scale", "deployment", workload.name, "--replicas=1")
        return wait_for_departure(workload, clients, timeout_s=GRACE_S + WAIT_S)


def test_scale_down_in_the_light_mode_fails_no_request(workload, record_property):
    start(workload, 2)

    departure = scale_down(workload)

    record_property("light mode", str(departure))
    assert_drained(departure, STREAMS_S)


def test_scale_down_in_the_full_mode_fails_no_request(workload, record_property):
    options = full_mode(
        workload, {"up": 16, "down": 14}, replicas={"min": 1, "max": 2}, unavailableTimeout="20m"
    )
    start(workload, 2, *options, *QUICK_HPA)
    workload.select_members()
    wait_for_endpoints(workload, 1)

    with ExitStack() as lasting:
        # Two pods are needed only while these further clients run.
        with pooled(workload, CHAT_CLIENTS * 3):
            pods = wait_for_endpoints(workload, 2)
            for pod in pods:
                wait_until_connections_are_kept(workload, pod, Client(partial(stream, 1)))
            clients = lasting.enter_context(on_each(workload, pods, CHAT_CLIENTS))
        departure = wait_for_departure(workload, clients, timeout_s=GRACE_S)

    record_property("full mode", str(departure))
    assert_drained(departure, STREAMS_S)


def test_update_fails_no_request(workload, record_property):
    start(workload, 1)

    with on_each(workload, wait_for_endpoints(workload, 1), CHAT_CLIENTS) as clients:
        workload.kubectl("rollout", "restart", "deployment", workload.name)
        departure = wait_for_departure(workload, clients, timeout_s=START_S)

    record_property("update", str(departure))
    assert_drained(departure, STREAMS_S)


def test_own_drain_rejects_requests_and_plain_hook_cuts_streams(cluster, workload, record_property):
    with serving_workload(cluster, "Deployment") as hooked, ThreadPoolExecutor() as threads:
        for control, body in ((workload, with_own_drain), (hooked, with_plain_hook)):
            control.apply(*chart(control, body(control), 2))
            wait_for_endpoints(control, 2)

        own, hook = threads.map(scale_down, (workload, hooked))

    record_property("own drain", str(own))
    record_property("plain hook", str(hook))
    assert own.cut == []
    assert own.errors
    assert hook.cut
    assert hook.gone_s >= GRACE_S - 1
