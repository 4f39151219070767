"""Extender handlers: malformed bodies, admission, probes and access control."""

import asyncio
import base64
import ssl
from pathlib import Path
from typing import Any

import msgspec
import pytest
import trustme

from springtide.apps.extender import ExtenderDeadlines, ExtenderLimits, ExtenderSettings
from springtide.edge.serving import CertificateFiles, ServerCertificates
from tests.support.builders.records import card
from tests.support.harness.extender import (
    SCHEDULER,
    FailingCluster,
    FakeCluster,
    pod_object,
    running_extender,
    until,
)
from tests.support.harness.loopback import call, connected, head, read_response

pytestmark = pytest.mark.real_time

GARBAGE = [
    b"",
    b"{",
    b"null",
    b"[1,2]",
    b"\xff\xfe\x00",
    b'{"Pod":{}}',
    b'{"Pod":{"metadata":{"name":1}}}',
    b'{"Pod":' + b'{"a":' * 5000,
    (
        b'{"Pod":{"metadata":{"name":"x"},"spec":{"containers":[{"resources":{"limits":{"a":"1x"}}}]}},'
        b'"NodeNames":[]}'
    ),
]


@pytest.mark.exhaustive
@pytest.mark.parametrize("body", GARBAGE)
async def test_malformed_filter_or_bind_call_returns_an_error(body: bytes) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")

    async with running_extender(FailingCluster(cluster.store)) as extender:
        filtered = await extender.post("/filter", body)
        bound = await extender.post("/bind", body)
        after = await extender.filter(cluster.add_pod("train", gpu=1), "a")

        assert filtered["Error"]
        assert filtered["NodeNames"] is None
        assert bound["Error"]
        assert after["NodeNames"] == ["a"]


@pytest.mark.sampled
@pytest.mark.parametrize("body", GARBAGE)
async def test_malformed_admission_review_returns_400(body: bytes) -> None:
    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        response = (await extender.post("/webhook", body))["response"]

        assert not response["allowed"]
        assert response["status"]["code"] == 400


async def test_oversized_and_slow_bodies_return_errors() -> None:
    settings = ExtenderSettings(
        deadlines=ExtenderDeadlines(body_s=0.05, drain_s=1.0),
        sizes=ExtenderLimits(body_bytes=1000, review_bytes=9),
    )

    async with running_extender(FailingCluster(FakeCluster().store), settings=settings) as extender:
        large = await extender.post("/filter", b" " * 1001)
        review = await extender.post("/webhook", b" " * 10)
        async with connected(extender.calls) as (reader, writer):
            writer.write(head("POST", "/filter", length=5) + b"{")
            slow = msgspec.json.decode((await read_response(reader)).body)

        assert "larger than" in large["Error"]
        assert review["response"]["status"]["code"] == 413
        assert "was not received within" in slow["Error"]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("GET", "/filter", 405),
        ("PUT", "/bind", 405),
        ("POST", "/healthz", 405),
        ("POST", "/filter/", 404),
        ("GET", "/", 404),
        ("GET", "/prioritize", 405),
        ("GET", "/debug/pprof/", 404),
    ],
)
async def test_rejects_other_methods_and_paths(method: str, path: str, status: int) -> None:
    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        assert (await call(extender.calls, method, path, b"")).status == status


def review(pod: Any, *, version: str = "v1") -> dict[str, Any]:
    """Return the review of a pod."""
    return {
        "apiVersion": f"admission.k8s.io/{version}",
        "kind": "AdmissionReview",
        "request": {"uid": "r1", "namespace": "team", "operation": "CREATE", "object": pod},
    }


def changes(response: Any) -> dict[str, Any]:
    """Return the values of a patch by their paths."""
    operations = msgspec.json.decode(base64.b64decode(response["patch"]))
    return {operation["path"]: operation["value"] for operation in operations}


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
async def test_webhook_mutates_a_pod_that_requests_devices(version: str) -> None:
    pod = pod_object("train", gpumem=3000)
    del pod["spec"]["schedulerName"]

    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        reply = await extender.post("/webhook", review(pod, version=version))

        response = reply["response"]
        limits = "/spec/containers/0/resources/limits"
        assert reply["apiVersion"] == f"admission.k8s.io/{version}"
        assert response["allowed"]
        assert response["uid"] == "r1"
        assert changes(response)["/spec/schedulerName"] == SCHEDULER
        assert changes(response)[f"{limits}/nvidia.com~1gpu"] == "1"


async def test_webhook_does_not_mutate_a_pod_without_device_requests() -> None:
    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        reply = await extender.post("/webhook", review(pod_object("web")))

        assert reply["response"] == {"uid": "r1", "allowed": True}


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"containers": []}, "pod has no containers"),
        ({"nodeName": "a"}, "pod has node assigned"),
        ({"privileged": True}, "container main is privileged"),
    ],
)
async def test_webhook_denies_an_invalid_pod(spec: dict[str, Any], message: str) -> None:
    pod = pod_object("train", gpu=1, gpumem=1000)
    if spec.pop("privileged", False):
        pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    pod["spec"] = {**pod["spec"], "schedulerName": "", **spec}

    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        reply = await extender.post("/webhook", review(pod))

        status = reply["response"]["status"]
        assert (status["code"], status["reason"]) == (403, "Forbidden")
        assert status["message"].partition("; ")[0] == message


async def test_webhook_requires_a_json_content_type() -> None:
    body = msgspec.json.encode(review(pod_object("web")))

    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        reply = await call(
            extender.calls, "POST", "/webhook", body, extra="Content-Type: text/plain\r\n"
        )

        status = msgspec.json.decode(reply.body)["response"]["status"]
        assert status["message"] == "contentType=text/plain, expected application/json"


async def test_probes_report_health_readiness_and_shutdown() -> None:
    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        bodies = {
            path: (await extender.get(path)).body.decode()
            for path in ("/healthz", "/livez", "/readyz", "/readyz?verbose", "/version")
        }
        extender.server.handlers.readiness.is_shutting_down = True
        extender.server.driver.is_stopping = True
        stopping = await extender.get("/readyz")
        rejected = await extender.filter(FakeCluster().add_pod("train", gpu=1), "a")

        assert [bodies[path] for path in ("/healthz", "/livez", "/readyz")] == ["ok"] * 3
        assert "[+]pods-synced ok" in bodies["/readyz?verbose"]
        assert "readyz check passed" in bodies["/readyz?verbose"]
        assert "version" in msgspec.json.decode(bodies["/version"])
        assert stopping.status == 503
        assert b"[-]shutdown failed" in stopping.body
        assert "shutting down" in rejected["Error"]


@pytest.mark.exhaustive
async def test_metrics_report_devices_and_decisions() -> None:
    cluster = FakeCluster()
    cluster.add_node("a", card('GPU-"odd"'))

    async with running_extender(FailingCluster(cluster.store)) as extender:
        await extender.filter(cluster.add_pod("train", gpu=1, gpumem=1024, gpucores=50), "a")
        await extender.filter(cluster.add_pod("huge", gpu=1, gpumem=90000), "a")
        await extender.wait_idle()
        response = await extender.get("/metrics")
        text = response.body.decode()

        assert response.headers["content-type"].startswith("text/plain; version=0.0.4")
        for line in (
            (
                'hami_gpu_core_allocated_ratio{node="a",device_uuid="GPU-\\"odd\\"",'
                'device_index="0",device_type="NVIDIA-A10",zone="vGPU"} 50'
            ),
            (
                'hami_vgpu_memory_allocated_bytes{namespace="team",node="a",pod="train",'
                f'container_index="0",device_uuid="GPU-\\"odd\\"",zone="vGPU"}} {1024 << 20}'
            ),
            'springtide_extender_filters_total{verdict="placed"} 1.0',
            'springtide_extender_refusals_total{reason="CardInsufficientMemory"} 1.0',
            'springtide_extender_device_pod_wait_seconds{namespace="team"} 0.0',
            "springtide_extender_leading 1.0",
            "springtide_extender_reservations_held 1.0",
            "springtide_extender_reservations_leaked 0.0",
        ):
            assert line in text


async def test_client_ca_requires_a_certificate_for_calls_but_not_for_probes(
    tmp_path: Path,
) -> None:
    authority = trustme.CA()
    certificate = authority.issue_cert("localhost")
    certificate.private_key_pem.write_to_path(tmp_path / "tls.key")
    certificate.cert_chain_pems[0].write_to_path(tmp_path / "tls.crt")
    authority.cert_pem.write_to_path(tmp_path / "ca.crt")
    files = CertificateFiles(
        certificate=str(tmp_path / "tls.crt"),
        key=str(tmp_path / "tls.key"),
        client_authorities=str(tmp_path / "ca.crt"),
    )
    anonymous, certified = (ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) for _ in range(2))
    authority.configure_trust(anonymous)
    authority.configure_trust(certified)
    authority.issue_cert("scheduler").configure_cert(certified)
    settings = ExtenderSettings(
        needs_client_certificate=True, deadlines=ExtenderDeadlines(drain_s=1.0)
    )

    cluster = FailingCluster(FakeCluster().store)
    certificates = ServerCertificates(files)
    async with running_extender(cluster, settings=settings, certificates=certificates) as extender:
        calls = extender.calls

        assert (await call(calls, "POST", "/filter", b"{}", tls=anonymous)).status == 403
        assert (await call(calls, "POST", "/filter", b"{}", tls=certified)).status == 200
        assert (await call(calls, "GET", "/readyz", tls=anonymous)).status == 200


@pytest.mark.exhaustive
async def test_shutdown_completes_in_flight_requests() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a")

    cluster = FailingCluster(fake_cluster.store)
    async with running_extender(cluster) as extender:
        pod = fake_cluster.add_pod("train", gpu=1)
        cluster.unblocked.clear()
        in_flight = asyncio.create_task(extender.filter(pod, "a"))
        await until(lambda: extender.scheduler.pods.reservations)
        asyncio.get_running_loop().call_later(0.2, cluster.unblocked.set)
    assert (await in_flight)["NodeNames"] == ["a"]
