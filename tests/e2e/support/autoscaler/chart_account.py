"""A service account with the permissions that the chart gives to the autoscaler."""

import pytest
import yaml

from tests.e2e.support.helm_cluster import helm
from tests.support.fakes.list_server import kubeconfig
from tools.chart import CHART
from tools.kubectl import helm_path

NAMESPACE = "kube-system"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
COLLECTIONS = {
    "ServiceAccount": f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts",
    "ClusterRole": f"{RBAC}/clusterroles",
    "ClusterRoleBinding": f"{RBAC}/clusterrolebindings",
    "Role": f"{RBAC}/namespaces/{NAMESPACE}/roles",
    "RoleBinding": f"{RBAC}/namespaces/{NAMESPACE}/rolebindings",
}
VALUES = {
    "--capacity-buffer-controller-enabled": "flags.capacity-buffer-controller-enabled",
    "--cloud-provider": "cloudProvider",
    "--enable-provisioning-requests": "flags.enable-provisioning-requests",
    "--optimize": "flags.optimize",
    "--scale-down-in-companion-mode": "flags.scale-down-in-companion-mode",
}


def chart_values(flags):
    """Return the chart's values for those of the autoscaler's flags that decide its permissions."""
    pairs = (flag.partition("=") for flag in flags)
    return tuple(f"{VALUES[key]}={value or 'true'}" for key, _, value in pairs if key in VALUES)


def create_account(plane, name, values):
    """Return the path of the account's kubeconfig."""
    if not helm_path().exists():
        pytest.skip("There is no helm: run `make kubectl`.")
    rendered = helm(
        *("template", CHART, f"--namespace={NAMESPACE}", "--set=image.repository=example.com/app"),
        "--show-only=templates/autoscaler/rbac.yaml",
        *(f"--set=autoscaler.{value}" for value in ("enabled=true", *values)),
    )
    for item in yaml.safe_load_all(rendered.stdout):
        for named in (item["metadata"], item.get("roleRef", {}), *item.get("subjects", ())):
            named["name"] = name
        plane.create(COLLECTIONS[item["kind"]], item)
    request = plane.create(f"{COLLECTIONS['ServiceAccount']}/{name}/token", {"spec": {}})
    return kubeconfig(
        plane.layout.file(f"{name}.json"),
        plane.layout.url,
        user={"token": request["status"]["token"]},
        cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
    )
