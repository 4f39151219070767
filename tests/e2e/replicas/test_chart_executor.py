"""The chart's executor scales the inference recipe in a cluster whose metrics APIs are taken.

An adapter behind a Service of another name stands in for KEDA and prometheus-adapter.
"""

import threading
from contextlib import contextmanager

import pytest

from springtide.replicas.apps.manifests.compose import build_api_service
from springtide.replicas.apps.manifests.hpa import build_hpa
from tests.e2e.support.helm_cluster import HelmCluster, create_namespace
from tests.e2e.support.replicas.autoscaling import (
    APISERVICES,
    EXPECTED,
    HPAS,
    SERVICES,
    SETS,
    condition,
    export,
    hpa,
    replicas,
    serve,
    stateful_set,
)
from tests.e2e.support.replicas.inference_workload import SLOTS, InferenceWorkload
from tests.e2e.support.replicas.stack import FullStack, full_stack
from tests.e2e.support.replicas.stack_workload import STABLE_S, assert_stable
from tests.support.builders.replica_manifests import resolved_options, settings
from tests.support.fakes.inference_server import Stream
from tests.support.fakes.prometheus_api import prometheus
from tests.support.harness.polling import consistently, eventually
from tools.chart import CHART

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]

EXECUTOR = "springtide-replicas-executor-llm"
OTHER_TEAM = ("queue", "chat")
"""One workload on each metrics API."""


class StackWithoutAdapter(FullStack):
    def start_servers(self):
        pass


def serve_both_metrics_apis(plane, api):
    document = {
        "kind": "ReplicasAdapterConfiguration",
        "prometheus": {"url": api.url},
        "servesCustomMetrics": True,
        "metrics": [{"name": EXPECTED, "role": "expected", "refresh": "200ms"}],
    }
    server = serve(plane, "adapter", document)
    service = {"type": "ExternalName", "externalName": "localhost"}
    plane.create(SERVICES, {"metadata": {"name": "other"}, "spec": service})
    for is_custom in (False, True):
        registration = build_api_service(b"", is_custom=is_custom)
        registration["spec"]["service"] |= {"name": "other", "port": server.port}
        registration["spec"]["insecureSkipTLSVerify"] = True
        plane.create(APISERVICES, registration)
    by_object = build_hpa(
        settings(), resolved_options(namespace="default", uses_custom_metrics=True)
    )
    del by_object["spec"]["metrics"][1:]
    for name, autoscaler in zip(OTHER_TEAM, (hpa("queue", EXPECTED), by_object), strict=True):
        plane.create(SETS, stateful_set(name, 1))
        plane.create(HPAS, autoscaler)


def scale_other_team(plane, api, count):
    for name in OTHER_TEAM:
        export(api, name, count)
    for sample in api.samples:
        sample.labels["hpa_target_kind"] = "StatefulSet"
    eventually(
        lambda: [replicas(plane, name)[0] for name in OTHER_TEAM],
        [count, count].__eq__,
        timeout_s=120,
    )


@contextmanager
def other_team_keeps_working(plane):
    reasons, done = set(), threading.Event()

    def watch():
        while not done.wait(0.5):
            reasons.update(condition(plane, name)["reason"] for name in OTHER_TEAM)

    # An HPA scales up to its `minReplicas` before it has read a metric.
    eventually(
        lambda: {condition(plane, name).get("reason") for name in OTHER_TEAM},
        {"ValidMetricFound"}.__eq__,
    )
    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        done.set()
        watcher.join()
    assert reasons == {"ValidMetricFound"}


def install_executor(stack):
    cluster = HelmCluster()
    cluster.plane = stack.plane
    create_namespace(stack.plane)
    cluster.helm(
        *("install", "springtide", CHART, "--set=image.repository=x"),
        "--set=replicasExecutor.enabled=true,replicasExecutor.config.interval=1s",
        '--set-json=replicasExecutor.workloads={"llm": {"namespace": "default", "bounds": {"max": 8}}}',
        f"--set=replicasExecutor.config.source.prometheus.url={stack.prometheus}",
    )
    cluster.start(EXECUTOR)
    return cluster


def registrations(plane):
    items = plane.request("GET", APISERVICES)["items"]
    return {item["metadata"]["name"]: item["spec"] for item in items if item["spec"].get("service")}


@pytest.mark.parametrize("is_multiprocess", [False, True], ids=["single process", "multiprocess"])
def test_recipe_scales_through_the_chart_beside_other_metrics_servers(
    planes, tmp_path, is_multiprocess
):
    workloads = {"llm": {"factory": InferenceWorkload}}
    with (
        prometheus() as api,
        full_stack(planes, tmp_path, StackWithoutAdapter, **workloads) as stack,
    ):
        plane, llm = stack.plane, stack.workloads["llm"]
        llm.multiprocess_pods = {f"llm-{ordinal}" for ordinal in range(8) if is_multiprocess}
        serve_both_metrics_apis(plane, api)
        scale_other_team(plane, api, 2)
        before = registrations(plane)

        with other_team_keeps_working(plane):
            llm.deploy(1, "--metrics-api=none")
            cluster = install_executor(stack)
            scale_other_team(plane, api, 3)
            completed = scale_out_and_in(stack, llm, cluster)
            scale_other_team(plane, api, 4)

        assert all(completed)
        deletions = stack.watch.deletions("llm-")
        assert [(change.pod, change.ready) for change in deletions] == [
            ("llm-2", "0"),
            ("llm-1", "0"),
        ]
        assert registrations(plane) == before
        assert "forbidden" not in plane.processes.log("executor").read_text().lower()


def scale_out_and_in(stack, llm, cluster):
    """Return whether each request was completed."""
    completed = []

    def serve_and_get(poll):
        completed.extend(Stream(address).finish() for address in llm.endpoints().values())
        return poll()

    burst = [Stream(llm.endpoints()["llm-0"]) for _ in range(SLOTS + 12)]
    llm.wait_for_replicas(3)
    for pod in ("llm-1", "llm-2"):
        llm.server(pod).load()
    endpoints = eventually(llm.endpoints, lambda pods: len(pods) == 3)
    streams = {pod: Stream(endpoints[pod]) for pod in ("llm-1", "llm-2")}
    completed.extend(stream.finish() for stream in burst)
    eventually(lambda: serve_and_get(llm.endpoints), lambda pods: list(pods) == ["llm-0"])

    # A new pod of the executor has lost its state.
    assert cluster.stop(EXECUTOR) == {"executor": 0}
    cluster.start(EXECUTOR)
    consistently(lambda: serve_and_get(llm.replicas)[0], (3).__eq__, for_s=3 * STABLE_S)
    completed.append(streams["llm-2"].finish())
    eventually(lambda: serve_and_get(llm.replicas), (2, 2, 2).__eq__)

    # Without Prometheus, even a drained member stays.
    stack.plane.processes.stop("prometheus")
    completed.append(streams["llm-1"].finish())
    eventually(lambda: llm.pod_labels()["llm-1"], "T0R0".__eq__)
    assert_stable(llm, 2, for_s=2 * STABLE_S)
    stack.plane.processes.restart("prometheus")
    eventually(lambda: serve_and_get(llm.replicas), (1, 1, 1).__eq__, timeout_s=120)
    return completed
