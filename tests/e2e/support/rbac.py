"""Applies the roles and admission policies of `deploy/` to test users named after the ServiceAccounts."""

from pathlib import Path
from typing import Final

from springtide.wire import yaml
from tests.e2e.support.controlplane import ControlPlane
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.polling import eventually

EXTENDER: Final = "extender"
_NAME: Final = "springtide-extender"
ACCOUNT: Final = {
    EXTENDER: f"{EXTENDER}-token,system:serviceaccount:kube-system:springtide-extender,6"
}
"""Pass as `PlaneOptions.users`."""
FOLDER: Final = Path(__file__).parents[3] / "deploy" / "extender"
ROOT: Final = "/apis/rbac.authorization.k8s.io/v1"
ADMISSION: Final = "/apis/admissionregistration.k8s.io/v1"
CLUSTER_SCOPED: Final = {
    "ClusterRole": f"{ROOT}/clusterroles",
    "ClusterRoleBinding": f"{ROOT}/clusterrolebindings",
    "ValidatingAdmissionPolicy": f"{ADMISSION}/validatingadmissionpolicies",
    "ValidatingAdmissionPolicyBinding": f"{ADMISSION}/validatingadmissionpolicybindings",
}
NAMESPACED: Final = {"Role": "roles", "RoleBinding": "rolebindings"}


def grant(plane: ControlPlane, *manifests: Path) -> None:
    """Apply the manifests' roles, policies and bindings, by default the extender's."""
    for manifest in manifests or (FOLDER / "policy.yaml", FOLDER / "rbac.yaml"):
        _apply(plane, manifest)


def extender_kubeconfig(plane: ControlPlane) -> str:
    """Return a kubeconfig of the extender's account, which gets its roles and policy if it is new."""
    accounts = "/api/v1/namespaces/kube-system/serviceaccounts"
    if not plane.request("GET", f"{accounts}?fieldSelector=metadata.name={_NAME}")["items"]:
        grant(plane)
    token = plane.create(f"{accounts}/{_NAME}/token", {"spec": {}})["status"]["token"]
    return kubeconfig(
        plane.layout.file(f"{_NAME}.json"),
        plane.url,
        user={"token": token},
        cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
    )


def _apply(plane: ControlPlane, manifest: Path) -> None:
    namespaces = "/api/v1/namespaces"
    eventually(
        lambda: {item["metadata"]["name"] for item in plane.request("GET", namespaces)["items"]},
        lambda names: names >= {"default", "kube-system"},
    )
    for document in yaml.load_documents(manifest.read_bytes(), str(manifest)):
        body = document.value
        assert isinstance(body, dict)
        kind, metadata = body["kind"], body["metadata"]
        assert isinstance(metadata, dict)
        namespace = metadata.get("namespace", "")
        if kind in CLUSTER_SCOPED:
            plane.create(CLUSTER_SCOPED[kind], body)
        elif kind in NAMESPACED:
            plane.create(f"{ROOT}/namespaces/{namespace}/{NAMESPACED[kind]}", body)
        else:
            assert kind == "ServiceAccount"
            plane.create(f"{namespaces}/{namespace}/serviceaccounts", body)
