"""Applies the RBAC manifests of `deploy/` to test users named after the ServiceAccounts."""

from pathlib import Path
from typing import Final

from springtide.wire import yaml
from tests.e2e.support.controlplane import ControlPlane
from tests.support.harness.polling import eventually

EXTENDER: Final = "extender"
ACCOUNT: Final = {
    EXTENDER: f"{EXTENDER}-token,system:serviceaccount:kube-system:springtide-extender,6"
}
"""Pass as `PlaneOptions.users`."""
MANIFEST: Final = Path(__file__).parents[3] / "deploy" / "extender" / "rbac.yaml"
ROOT: Final = "/apis/rbac.authorization.k8s.io/v1"
CLUSTER_SCOPED: Final = {"ClusterRole": "clusterroles", "ClusterRoleBinding": "clusterrolebindings"}
NAMESPACED: Final = {"Role": "roles", "RoleBinding": "rolebindings"}


def grant(plane: ControlPlane, manifest: Path = MANIFEST) -> None:
    """Apply a manifest's roles and bindings, by default the extender's."""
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
            plane.create(f"{ROOT}/{CLUSTER_SCOPED[kind]}", body)
        elif kind in NAMESPACED:
            plane.create(f"{ROOT}/namespaces/{namespace}/{NAMESPACED[kind]}", body)
        else:
            assert kind == "ServiceAccount"
            plane.create(f"{namespaces}/{namespace}/serviceaccounts", body)
