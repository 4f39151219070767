"""The API server's requests to webhooks and aggregated APIs.

AdmissionReviews of both versions are compared with recorded bodies.
"""

import base64
import json
import ssl
import urllib.error
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.recorded_requests import assert_matches_recording
from tests.support.fakes.scripted_server import Body, ScriptedServer, scripted_server
from tests.support.harness.polling import eventually

HOOKS = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
GROUP = "external.metrics.k8s.io"
VERSIONS = ("v1", "v1beta1")
LABEL_PATCH = "W3sib3AiOiJhZGQiLCJwYXRoIjoiL21ldGFkYXRhL2xhYmVscyIsInZhbHVlIjp7InNlZW4iOiJ5ZXMifX1d"
"""A patch that adds the label `seen`."""

pytestmark = pytest.mark.timeout(180)


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory) -> ControlPlane:
    """A server without scheduler and controllers."""
    return planes(PlaneOptions())


def server_context(plane: ControlPlane, *names: str) -> Any:
    """Return a server TLS context with a certificate for these names."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    plane.authority.issue_cert(*names).configure_cert(context)
    return context


def admit(path: str, request: Body) -> Body:
    review = {"uid": request["request"]["uid"], "allowed": True}
    patch = {"patchType": "JSONPatch", "patch": LABEL_PATCH}
    return {**{key: request[key] for key in ("apiVersion", "kind")}, "response": review | patch}


@contextmanager
def pod_webhook(plane: ControlPlane, version: str) -> Iterator[ScriptedServer]:
    """Register a pod webhook for this API version, as HAMi's chart does."""
    with scripted_server(admit, tls=server_context(plane, "127.0.0.1")) as hook:
        plane.create(HOOKS, configuration(plane, f"{hook.url}/webhook", version))
        try:
            yield hook
        finally:
            plane.request("DELETE", f"{HOOKS}/{version}")


def configuration(plane: ControlPlane, url: str, version: str) -> Object:
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    hook = {
        "name": "vgpu.hami.io",
        "admissionReviewVersions": [version],
        "sideEffects": "None",
        "failurePolicy": "Fail",
        "clientConfig": {"url": url, "caBundle": base64.b64encode(plane.ca_pem).decode()},
        "rules": [rule],
    }
    return {"metadata": {"name": version}, "webhooks": [hook]}


@pytest.mark.parametrize("version", VERSIONS)
def test_reviews_are_as_recorded_and_their_patches_are_applied(
    version: str, plane: ControlPlane
) -> None:
    pod = a_pod("asking", limits=({}, {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "3000"}))
    with pod_webhook(plane, version) as hook:
        created = eventually(
            lambda: plane.create(f"{PODS}?dryRun=All", pod),
            lambda stored: "seen" in stored["metadata"].get("labels", {}),
        )
        path, body = hook.bodies[-1]

    review = json.loads(body)
    assert created["metadata"]["labels"] == {"seen": "yes"}
    assert path == "/webhook?timeout=10s"
    assert review["apiVersion"] == f"admission.k8s.io/{version}"
    assert review["request"]["object"]["metadata"]["name"] == "asking"
    assert_matches_recording(body, f"review-{version}")


def test_front_proxy_passes_the_user_to_an_aggregated_api(plane: ControlPlane) -> None:
    plane.create("/api/v1/namespaces", {"metadata": {"name": "behind"}})
    resource_list = {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": f"{GROUP}/v1beta1",
    }
    context = server_context(plane, "metrics.behind.svc", "localhost")
    context.load_verify_locations(plane.layout.file("front-ca.pem"))
    context.verify_mode = ssl.CERT_REQUIRED

    with scripted_server(
        lambda path, request: {**resource_list, "resources": []}, tls=context
    ) as api:
        register(plane, api)
        response = eventually(lambda: try_get(plane, f"/apis/{GROUP}/v1beta1/anything"), bool)

    assert response["kind"] == "APIResourceList"
    # The API server also sends its own discovery requests.
    assert "admin" in {headers.get("X-Remote-User") for headers in api.headers}


def register(plane: ControlPlane, api: ScriptedServer) -> None:
    """Put a server behind the API, found by an external name: nothing routes to services here."""
    port = {"port": api.port, "name": "https"}
    spec = {"type": "ExternalName", "externalName": "localhost", "ports": [port]}
    plane.create(
        "/api/v1/namespaces/behind/services", {"metadata": {"name": "metrics"}, "spec": spec}
    )
    service = {
        "group": GROUP,
        "version": "v1beta1",
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "service": {"name": "metrics", "namespace": "behind", "port": api.port},
        "caBundle": base64.b64encode(plane.ca_pem).decode(),
    }
    plane.create(
        "/apis/apiregistration.k8s.io/v1/apiservices",
        {"metadata": {"name": f"v1beta1.{GROUP}"}, "spec": service},
    )


def try_get(plane: ControlPlane, path: str) -> Any:
    """Return the response, or None while the API is unavailable."""
    try:
        return plane.request("GET", path)
    except urllib.error.HTTPError:
        return None
