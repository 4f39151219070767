"""Start the node autoscaler on a fake cluster, and see what it did."""

from collections import Counter
from contextlib import contextmanager

from tests.compat.harness.clock import until
from tests.compat.harness.loopback import free_endpoint
from tests.compat.harness.metrics import sample
from tests.compat.harness.workspace import SPRINGTIDE

COMPANION_STATUS = "springtide-autoscaler-status"
REQUESTS_AND_BUFFERS = ("--enable-provisioning-requests", "--capacity-buffer-controller-enabled")
QUICK_SCALE_DOWN = (
    "--scale-down-unneeded-time=1s",
    "--scale-down-delay-after-add=1s",
    "--node-delete-delay-after-taint=1s",
)


@contextmanager
def run_autoscaler(workspace, fixtures, cluster, provider, *flags):
    """Yield its endpoint after four loops."""
    endpoint = free_endpoint()
    groups = "kwok-groups.yaml" if provider == "kwok" else "companion-groups.yaml"
    command = [SPRINGTIDE, "autoscaler", "--cloud-provider", provider]
    if provider != "karpenter":
        command += ["--cloud-config", workspace.configure(fixtures, provider, OUT_OF_STOCK="false")]
    command += ["-f", fixtures / "configs" / groups, "--kubeconfig", cluster.kubeconfig]
    command += ["--address", endpoint.address, "--scan-interval=1s", *flags]
    with workspace.running(command, lambda: endpoint.get("/readyz").status == 200):
        until(lambda: loops(endpoint) >= 4)
        yield endpoint


@contextmanager
def run_companion(workspace, cluster, provider, *flags, variables=()):
    """Yield the endpoint of a companion that discovers its groups. A variable is `NAME=VALUE`."""
    endpoint = free_endpoint()
    command = ["env", *variables, SPRINGTIDE, "autoscaler", "--cloud-provider", provider, *flags]
    command += ["--kubeconfig", cluster.kubeconfig, "--address", endpoint.address]
    command += ["--scan-interval=1s", "--status-config-map-name", COMPANION_STATUS]
    with workspace.running(command, lambda: endpoint.get("/readyz").status == 200):
        yield endpoint


def loops(endpoint) -> float:
    return sample(endpoint, "cluster_autoscaler_function_duration_seconds_count", "main") or 0


def settle(endpoint, condition, *, extra_s=0) -> None:
    """Wait for the condition, and then for three more loops."""
    until(condition, extra_s=extra_s)
    last = loops(endpoint) + 3
    until(lambda: loops(endpoint) >= last)


def target_size(endpoint, group) -> float | None:
    return sample(endpoint, "cluster_autoscaler_node_group_target_count", group)


def pool_sizes(cluster) -> dict[str, int]:
    """The number of nodes in each pool that has any."""
    return dict(Counter(node["metadata"]["labels"]["pool"] for node in cluster.all("Node")))


def no_schedule_taints(cluster) -> list[str]:
    keys = []
    for node in cluster.all("Node"):
        taints = node["spec"].get("taints") or ()
        keys += [taint["key"] for taint in taints if taint["effect"] == "NoSchedule"]
    return keys
