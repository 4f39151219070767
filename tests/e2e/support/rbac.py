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
OF_ALL: Final = {"ClusterRole": "clusterroles", "ClusterRoleBinding": "clusterrolebindings"}
OF_SPACE: Final = {"Role": "roles", "RoleBinding": "rolebindings"}


def grant(plane: ControlPlane, manifest: Path = MANIFEST) -> None:
    """Apply a manifest's roles and bindings, by default the extender's."""
    namespaces = "/api/v1/namespaces"
    eventually(
        lambda: {each["metadata"]["name"] for each in plane.ask("GET", namespaces)["items"]},
        lambda found: found >= {"default", "kube-system"},
    )
    for document in yaml.load_documents(manifest.read_bytes(), str(manifest)):
        body = document.value
        assert isinstance(body, dict)
        kind, metadata = body["kind"], body["metadata"]
        assert isinstance(metadata, dict)
        space = metadata.get("namespace", "")
        if kind in OF_ALL:
            plane.create(f"{ROOT}/{OF_ALL[kind]}", body)
        elif kind in OF_SPACE:
            plane.create(f"{ROOT}/namespaces/{space}/{OF_SPACE[kind]}", body)
        else:
            assert kind == "ServiceAccount"
            plane.create(f"{namespaces}/{space}/serviceaccounts", body)
