"""Price files name a group that spans zones by a name that a release derived."""

from tests.compat.freezing.builders import ready_node
from tests.compat.harness.objects import GPU, pending_pod

ZONE = "topology.kubernetes.io/zone"
GROUP_LABELS = {
    "AKS": {"kubernetes.azure.com/agentpool": "gpu"},
    "EKS": {"eks.amazonaws.com/nodegroup": "gpu"},
}
ZONES = {"AKS": ("eastus-1", "eastus-2"), "EKS": ("us-east-1a", "us-east-1b")}


def zonal_prices(workspace, fixtures, prices):
    """The group has a node in each zone. A pending pod that selects a zone makes plans split it."""
    commands = {}
    for cloud, zones in ZONES.items():
        nodes = [ready_node(zone, {GPU: "1"}, GROUP_LABELS[cloud] | {ZONE: zone}) for zone in zones]
        pod = pending_pod("zonal", {"cpu": "64"}, nodeSelector={ZONE: zones[0]})
        for word, items in (("without", nodes), ("with", [*nodes, pod])):
            check = f"stored: {prices} on {cloud}, {word} a zonal pod"
            commands[check] = ["usage", workspace.list_file(items), "--prices", prices]
    reports = workspace.reports(commands, cwd=fixtures)
    return {check: report["bill"]["idle"]["monthlyPrice"] for check, (_, report) in reports.items()}
