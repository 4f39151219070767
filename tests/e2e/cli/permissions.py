"""Minimal RBAC permissions for reading a live cluster."""

from tests.e2e.support.controlplane import ControlPlane


def grant_minimal_access(plane: ControlPlane) -> None:
    root = "/apis/rbac.authorization.k8s.io/v1"
    rule = {"apiGroups": [""], "resources": ["nodes", "pods"], "verbs": ["list"]}
    plane.create(f"{root}/clusterroles", {"metadata": {"name": "little"}, "rules": [rule]})
    plane.create(
        f"{root}/clusterrolebindings",
        {
            "metadata": {"name": "little"},
            "roleRef": {
                "apiGroup": "rbac.authorization.k8s.io",
                "kind": "ClusterRole",
                "name": "little",
            },
            "subjects": [
                {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "reader"}
            ],
        },
    )
