"""A service account with the permissions and the admission policy that the chart gives to the autoscaler."""

import re
import subprocess

import pytest
import yaml

from tests.e2e.support.helm_cluster import helm
from tests.support.fakes.list_server import kubeconfig
from tools.chart import CHART
from tools.kubectl import find_kubectl, helm_path

NAMESPACE = "kube-system"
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
    """Return the path of the account's kubeconfig, and the variables that the chart sets."""
    if not helm_path().exists():
        pytest.skip("There is no helm: run `make kubectl`.")
    rendered = helm(
        *("template", CHART, f"--namespace={NAMESPACE}", "--set=image.repository=example.com/app"),
        *("--show-only=templates/autoscaler/*", "--show-only=templates/policy.yaml"),
        *(f"--set=autoscaler.{value}" for value in ("enabled=true", *values)),
    )
    # The server's Lease and status keep their names.
    text = rendered.stdout.replace("springtide-accounts", f"springtide-accounts-{name}")
    lines = (
        line if "lease" in line.lower() else re.sub("springtide-autoscaler(?!-status)", name, line)
        for line in text.splitlines()
    )
    objects = list(yaml.safe_load_all("\n".join(lines)))
    (deployment,) = (item for item in objects if item["kind"] == "Deployment")
    workload = {"Deployment", "ConfigMap", "PodDisruptionBudget"}
    subprocess.run(
        [find_kubectl(), f"--kubeconfig={plane.kubeconfig('admin')}", "apply", "--filename=-"],
        input=yaml.dump_all(item for item in objects if item["kind"] not in workload).encode(),
        stdout=subprocess.DEVNULL,
        check=True,
    )
    path = f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/{name}/token"
    access = kubeconfig(
        plane.layout.file(f"{name}.json"),
        plane.layout.url,
        user={"token": plane.create(path, {"spec": {}})["status"]["token"]},
        cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
    )
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    return access, {item["name"]: item["value"] for item in container["env"] if "value" in item}
