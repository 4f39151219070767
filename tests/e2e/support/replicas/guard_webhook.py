"""The guard's webhook registration from deploy/, adapted to a local port."""

import base64
import json
from typing import Any, Final

import trustme

from springtide.wire import yaml
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.replicas.autoscaling import DEPLOY

HOOKS: Final = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


def registration(plane: ControlPlane, port: int, authority: trustme.CA | None = None) -> Any:
    """Return the webhooks of `deploy/`, on this machine."""
    path = DEPLOY / "replicas-guard" / "webhook.yaml"
    (document,) = yaml.load_documents(path.read_bytes(), str(path))
    body: Any = json.loads(json.dumps(document.value))
    bundle = (authority or plane.authority).cert_pem.bytes()
    for hook in body["webhooks"]:
        hook_path = hook["clientConfig"]["service"]["path"]
        hook["clientConfig"] = {
            "url": f"https://127.0.0.1:{port}{hook_path}",
            "caBundle": base64.b64encode(bundle).decode(),
        }
        # Fail closed, so that a webhook outage cannot pass a test.
        hook["failurePolicy"] = "Fail"
    return body
