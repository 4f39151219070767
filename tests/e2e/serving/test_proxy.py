"""`replicas inject --proxy` before servers without metrics, whose clients keep their connections."""

import json
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.engine.load_costs import IDLE_COST
from tests.e2e.support.serving.bare import GRPC, HTTP
from tests.e2e.support.serving.bare_server import FIXED_PORT
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.departure import (
    assert_drained,
    failures,
    on_each,
    wait_for_departure,
    wait_until_connections_are_kept,
)
from tests.e2e.support.serving.injected import PROXY, QUICK_HPA, full_mode, install
from tests.e2e.support.serving.manifests import SERVER
from tests.e2e.support.serving.pooled import FOREVER_S, pooled
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import WAIT_S
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(600)]

STREAMS_S = (8, 10, 12)
"""They outlast a drain's fixed waits, so only the proxy's count saves them."""
SHORT_S = 0.02
LONG_PAUSE_S = 9
THRESHOLDS = {"up": 20, "down": 18}
"""One pod is enough for the busy clients of two."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    if reason := skip_reason(HAPROXY):
        pytest.skip(reason)
    with serving_cluster(HAPROXY, tmp_path_factory.mktemp("proxy")) as running:
        yield running


@pytest.fixture(params=[HTTP, GRPC], ids=["http", "grpc"])
def server(request):
    return request.param


def start_light_mode(workload, server, replicas):
    install(workload, server.chart(workload, replicas), "--proxy")
    workload.wait_for_rollout()
    return workload.wait_for_pods(replicas)


def start_full_mode(workload, server, replicas):
    """Return the first ready pod, which needs load before the scale-down window has passed."""
    options = full_mode(workload, THRESHOLDS, replicas={"min": 1, "max": replicas})
    install(workload, server.chart(workload, replicas), "--proxy", *options, *QUICK_HPA)
    workload.select_members()
    return min(eventually(workload.endpoints.ready, bool, timeout_s=WAIT_S))


def holding(workload, server, pod, requests):
    return pooled(workload, [server.client(FOREVER_S)] * requests, server.pool, pod=pod)


@contextmanager
def idle_connections(workload, server, pod):
    """Keep connections open without a request. Their clients must be served again afterwards."""
    wait_until_connections_are_kept(workload, pod, server.client(SHORT_S), server.pool)
    clients = [server.client(0, pause_s=FOREVER_S)] * 8
    with pooled(workload, clients, server.pool, pod=pod) as idle:
        assert idle.service.open[pod]
        yield idle
        assert failures([idle]) == []


@contextmanager
def busy(workload, server, pods):
    clients = [server.client(length_s) for length_s in (*STREAMS_S, SHORT_S, SHORT_S)]
    clients.append(server.client(SHORT_S, pause_s=LONG_PAUSE_S))
    with ExitStack() as stack:
        # In the shared pool, other clients may use a connection while its last one pauses.
        for pod in pods:
            stack.enter_context(idle_connections(workload, server, pod))
        yield stack.enter_context(on_each(workload, pods, clients, server.pool))


def marked_idle(workload):
    return {
        name
        for name, pod in workload.pods().items()
        if pod["metadata"]["annotations"].get(COST_ANNOTATION) == str(IDLE_COST)
    }


def test_light_mode_removes_idle_pods_first_and_then_drains_a_busy_one(
    workload, server, record_property
):
    unused, connected, *working = start_light_mode(workload, server, 4)

    with (
        idle_connections(workload, server, connected) as idle,
        busy(workload, server, working) as clients,
    ):
        eventually(
            partial(marked_idle, workload),
            lambda pods: pods == {unused, connected},
            timeout_s=WAIT_S,
        )
        assert idle.service.open[connected]
        workload.kubectl("scale", "deployment", workload.name, "--replicas=2")
        assert workload.wait_for_pods(2) == set(working)

        workload.kubectl("scale", "deployment", workload.name, "--replicas=1")
        departure = wait_for_departure(workload, clients, timeout_s=WAIT_S)

    record_property("departure", str(departure))
    assert_drained(departure, STREAMS_S)


def test_full_mode_removes_idle_pods_first_and_then_drains_a_busy_one(
    workload, server, record_property
):
    first = start_full_mode(workload, server, 4)

    with ExitStack() as lasting:
        # These requests need a second pod, and the next ones two more.
        with holding(workload, server, first, 20):
            with holding(workload, server, first, 45):
                second, connected, _ = workload.wait_for_pods(4) - {first}
                lasting.enter_context(idle_connections(workload, server, connected))
                clients = lasting.enter_context(busy(workload, server, [first, second]))
            assert workload.wait_for_pods(2) == {first, second}
        departure = wait_for_departure(workload, clients, timeout_s=WAIT_S)

    record_property("departure", str(departure))
    assert_drained(departure, STREAMS_S)


def test_update_drains_a_busy_pod(workload, server, record_property):
    with busy(workload, server, start_light_mode(workload, server, 1)) as clients:
        workload.update()
        departure = wait_for_departure(workload, clients, timeout_s=WAIT_S)

    record_property("departure", str(departure))
    assert_drained(departure, STREAMS_S)


def test_victim_that_returns_keeps_connections_again(workload, server):
    first = start_full_mode(workload, server, 2)

    with ExitStack() as lasting:
        with holding(workload, server, first, 25):
            pods = workload.wait_for_pods(2)
            # The endless request keeps the victim from being deleted.
            held = [lasting.enter_context(holding(workload, server, pod, 1)) for pod in pods]
            short = lasting.enter_context(
                on_each(workload, pods, [server.client(SHORT_S)], server.pool)
            )
        (victim,) = eventually(lambda: pods - workload.endpoints.ready(), bool, timeout_s=WAIT_S)
        (other,) = pods - {victim}
        eventually(lambda: short[victim].service.opened[other], bool)

        with holding(workload, server, other, 25):
            assert workload.wait_for_pods(2) == pods
            wait_until_connections_are_kept(workload, victim, server.client(2), server.pool)
            assert failures([*held, *short.values()]) == []


def assert_old_and_new_pod_are_reachable(workload, server):
    for pod in workload.wait_for_pods(2):
        # A router that finds the pods itself knows only the chart's port.
        for port in (None, FIXED_PORT):
            with pooled(
                workload, [server.client(SHORT_S)], server.pool, pod=pod, port=port
            ) as clients:
                assert (failures([clients]), set(clients.service.opened)) == ([], {pod})


def finish_update(workload):
    patch = json.dumps({"spec": {"minReadySeconds": 0}})
    workload.kubectl("patch", "deployment", workload.name, "--patch", patch)
    workload.wait_for_rollout()
    (name,) = workload.wait_for_pods(1)
    return workload.pods()[name]


def test_updates_that_add_and_remove_the_proxy_leave_every_ready_pod_reachable(workload, server):
    service, body = server.chart(workload, 1)
    # For the gRPC server, `inject` writes the port's name here.
    service["spec"]["ports"][0]["targetPort"] = FIXED_PORT
    # This holds each update while it has an old pod and a new one.
    body["spec"]["minReadySeconds"] = 500
    workload.apply(service, body)
    finish_update(workload)

    install(workload, [service, body], "--proxy")
    assert_old_and_new_pod_are_reachable(workload, server)
    proxied = finish_update(workload)["metadata"]["name"]
    assert (workload.endpoints.ports[proxied] == FIXED_PORT) == (server is HTTP)

    workload.apply(service, body)
    assert_old_and_new_pod_are_reachable(workload, server)
    assert "initContainers" not in finish_update(workload)["spec"]


def test_proxy_listens_before_the_server_starts(workload):
    service, body = HTTP.chart(workload, 1)
    (container,) = body["spec"]["template"]["spec"]["containers"]
    # The server crashes unless the proxy already has the chart's port.
    check = (
        f"import os, socket, sys; socket.create_connection(('127.0.0.1', {FIXED_PORT})); "
        "os.execv(sys.argv[1], sys.argv[1:])"
    )
    container["command"] = [container["command"][0], "-c", check, *container["command"]]

    install(workload, [service, body], "--proxy")

    (name,) = workload.wait_for_pods(1)
    status = workload.pods()[name]["status"]
    statuses = status["initContainerStatuses"] + status["containerStatuses"]
    restarts = {entry["name"]: entry["restartCount"] for entry in statuses}
    assert (restarts[PROXY], restarts[SERVER]) == (0, 0)


def test_proxy_takes_the_port_80_without_a_privilege(workload):
    service, body = HTTP.chart(workload, 1)
    service["spec"]["ports"][0]["targetPort"] = 80
    (container,) = body["spec"]["template"]["spec"]["containers"]
    container |= {"args": ["http", "--port=80"], "ports": [{"name": "http", "containerPort": 80}]}

    install(workload, [service, body], "--proxy")

    (name,) = workload.wait_for_pods(1)
    with pooled(workload, [HTTP.client(SHORT_S)], port=80) as clients:
        assert failures([clients]) == []
    # The host's folders, which stand in for the image, would break the restricted standard.
    running = workload.pods()[name]["spec"]
    proxy = running["initContainers"][0] | {"volumeMounts": [], "restartPolicy": None}
    spec = {"containers": [proxy], "securityContext": running["securityContext"]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "restricted"}, "spec": spec}
    workload.kubectl("label", "ns", "kube-public", "pod-security.kubernetes.io/enforce=restricted")
    workload.kubectl("create", "-nkube-public", "--dry-run=server", "-f-", text=json.dumps(pod))
