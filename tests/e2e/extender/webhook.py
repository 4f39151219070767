"""Registers and probes the extender's mutating webhook."""

import base64
import json
import urllib.error
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import trustme

from springtide.wire import yaml
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS, a_pod
from tests.support.harness.polling import eventually

MANIFEST: Final = Path(__file__).parents[3] / "deploy" / "extender" / "webhook.yaml"
HOOKS: Final = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
SCHEDULER: Final = "hami-scheduler"
DEFAULT_SCHEDULER: Final = "default-scheduler"


def with_certificate(plane: ControlPlane, name: str, authority: trustme.CA) -> Object:
    """Write a certificate and key, and return a configuration that uses them."""
    pair = authority.issue_cert("127.0.0.1")
    files = {
        "certFile": plane.layout.file(f"{name}.pem"),
        "keyFile": plane.layout.file(f"{name}.key"),
    }
    pair.cert_chain_pems[0].write_to_path(str(files["certFile"]))
    pair.private_key_pem.write_to_path(str(files["keyFile"]))
    tls = {key: str(path) for key, path in files.items()}
    return {"schedulerName": SCHEDULER, "tls": tls}


@contextmanager
def registered_webhook(
    plane: ControlPlane, port: int, *, policy: str = "Fail", authority: trustme.CA | None = None
) -> Iterator[None]:
    """Register the webhook for a local port."""
    (document,) = yaml.load_documents(MANIFEST.read_bytes(), str(MANIFEST))
    body: Any = json.loads(json.dumps(document.value))
    bundle = (authority or plane.authority).cert_pem.bytes()
    for hook in body["webhooks"]:
        path = hook["clientConfig"]["service"]["path"]
        hook["failurePolicy"] = policy
        hook["clientConfig"] = {
            "url": f"https://127.0.0.1:{port}{path}",
            "caBundle": base64.b64encode(bundle).decode(),
        }
    plane.create(HOOKS, body)
    try:
        yield
    finally:
        plane.request("DELETE", f"{HOOKS}/{body['metadata']['name']}")
        eventually(lambda: dry_run(plane, "ended"), lambda name: name == DEFAULT_SCHEDULER)


def gpu_pod(name: str, **fields: Any) -> Object:
    """Return a pod that requests device memory without a device count."""
    return a_pod(name, limits=({}, {"nvidia.com/gpumem": "3072"}), **fields)


def dry_run(plane: ControlPlane, name: str) -> str:
    """Return the schedulerName that admission assigns, or the denial."""
    try:
        created = plane.create(f"{PODS}?dryRun=All", gpu_pod(name))
    except urllib.error.HTTPError as error:
        return error.read().decode()
    return str(created["spec"]["schedulerName"])


def wait_for_webhook(plane: ControlPlane) -> None:
    """Wait until the API server calls the webhook."""
    eventually(lambda: dry_run(plane, "probe"), lambda name: name == SCHEDULER, timeout_s=30)
