"""Gives a pod the permissions that `replicas inject` prints, and a token as a kubelet would."""

from typing import Final

import httpx2

from springtide.replicas.apps.manifests import ManifestOptions, compose
from springtide.replicas.model.settings import ReplicaSettings
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.polling import eventually

REFUSAL: Final = "A Springtide sidecar may"
_PLURALS: Final = {
    "ServiceAccount": "serviceaccounts",
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
    "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
    "Role": "roles",
    "RoleBinding": "rolebindings",
}


def grant_printed(plane: ControlPlane, settings: ReplicaSettings, options: ManifestOptions) -> None:
    """Create the account, the policy, the Role and their bindings."""
    for document in compose(settings, options):
        if plural := _PLURALS.get(document["kind"]):
            version, namespace = document["apiVersion"], document["metadata"].get("namespace")
            root = "/api/v1" if version == "v1" else f"/apis/{version}"
            scope = f"/namespaces/{namespace}" if namespace else ""
            plane.create(f"{root}{scope}/{plural}", document)


def pod_token(plane: ControlPlane, pod: Object, *, is_bound: bool = True) -> str:
    metadata, account = pod["metadata"], pod["spec"]["serviceAccountName"]
    reference = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"]}
    path = f"/api/v1/namespaces/{metadata['namespace']}/serviceaccounts/{account}/token"
    reply = plane.create(path, {"spec": {"boundObjectRef": reference if is_bound else None}})
    return str(reply["status"]["token"])


def pod_kubeconfig(plane: ControlPlane, pod: Object, url: str = "") -> str:
    return kubeconfig(
        plane.layout.file(f"{pod['metadata']['name']}-kubeconfig.json"),
        url or plane.url,
        user={"token": pod_token(plane, pod)},
        cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
    )


def dry_run(
    plane: ControlPlane, token: str, method: str, path: str, body: Object
) -> httpx2.Response:
    media = "strategic-merge-patch+json" if method == "PATCH" else "json"
    return httpx2.request(
        method,
        f"{plane.url}{path}?dryRun=All",
        json=body,
        headers={"Authorization": f"Bearer {token}", "Content-Type": f"application/{media}"},
        verify=plane.trust,
        trust_env=False,
        timeout=30,
    )


def await_policy(plane: ControlPlane, pod: Object) -> None:
    """Wait until a policy limits the pod's token, which takes the API server a moment."""
    metadata, token = pod["metadata"], pod_token(plane, pod)
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
    patch = {"metadata": {"labels": {"foreign": "1"}}}
    eventually(
        lambda: dry_run(plane, token, "PATCH", path, patch).text, lambda text: REFUSAL in text
    )
