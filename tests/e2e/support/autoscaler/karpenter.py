"""Real Karpenter with its kwok cloud provider."""

import json

from tests.e2e.support.autoscaler.addons import addon, install_crds, isolation

POOLS = "/apis/karpenter.sh/v1/nodepools"
CLAIMS = "/apis/karpenter.sh/v1/nodeclaims"
INSTANCE_TYPE = "g6.6xlarge"
RESOURCES = {"cpu": "24", "memory": "96Gi", "pods": "110"}
REQUIREMENTS = {"kubernetes.io/arch": ["amd64"], "example.com/team": ["a", "b"]}


def start_karpenter(
    plane, *, type_name=INSTANCE_TYPE, resources=RESOURCES, dearer_types=(), **environ
):
    """`dearer_types` has the names and resources of more instance types, by rising price."""
    program, crds = addon("karpenter")
    isolated = isolation(plane)
    install_crds(plane, crds)
    plane.create(
        "/apis/karpenter.kwok.sh/v1alpha1/kwoknodeclasses",
        {
            "apiVersion": "karpenter.kwok.sh/v1alpha1",
            "kind": "KWOKNodeClass",
            "metadata": {"name": "default"},
        },
    )
    offered = [
        {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]},
        {"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["a"]},
    ]
    instance_types = [
        {
            "name": name,
            "offerings": [{"Price": price, "Available": True, "Requirements": offered}],
            "architecture": "amd64",
            "operatingSystems": ["linux"],
            "resources": amounts,
        }
        for price, (name, amounts) in enumerate([(type_name, resources), *dearer_types], start=1)
    ]
    types = plane.layout.file("instance-types.json")
    types.write_text(json.dumps(instance_types))
    plane.processes.start(
        "karpenter",
        [*isolated, program, "--disable-leader-election", f"--instance-types-file-path={types}"],
        environ={"KUBECONFIG": plane.kubeconfig("admin"), **environ},
    )


def create_node_pool(
    plane, name, labels, *, node_class="default", requirements=REQUIREMENTS, **spec
):
    """Create a pool that removes empty nodes at once. Return the labels that select its group."""
    claim = {
        "nodeClassRef": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": node_class},
        "requirements": [
            {"key": key, "operator": "In", "values": values} for key, values in requirements.items()
        ],
    }
    spec |= {
        "template": {"metadata": {"labels": labels}, "spec": claim},
        "disruption": {"consolidateAfter": "0s", "budgets": [{"nodes": "100%"}]},
    }
    header = {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": name}}
    plane.create(POOLS, header | {"spec": spec})
    return {"karpenter.sh/nodepool": name, "node.kubernetes.io/instance-type": INSTANCE_TYPE}
