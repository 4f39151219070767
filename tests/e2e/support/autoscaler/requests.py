"""Two zones of kwok nodes with one L4 each, and a CRD for the ProvisioningRequests that need them."""

from tests.e2e.support.autoscaler.addons import install_crds
from tests.support.builders.node_groups import device_profile, node_group, node_groups

ZONE = "topology.kubernetes.io/zone"


def zonal_kwok_flags(sandbox, slots=10, **faults):
    config = sandbox.write("kwok.yaml", {"registrationDelay": "500ms", "groups": faults})
    groups = node_groups(*(node_group(zone, {"pool": "l4", ZONE: zone}) for zone in "ab"))
    path = sandbox.write("zones.yaml", groups, device_profile("l4", device={"slots": slots}))
    return ["--cloud-provider=kwok", f"--cloud-config={config}", f"--filename={path}"]


def install_request_crd(plane):
    """It has no schema."""
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
        "subresources": {"status": {}},
    }
    spec = {
        "group": "autoscaling.x-k8s.io",
        "scope": "Namespaced",
        "names": {"kind": "ProvisioningRequest", "plural": "provisioningrequests"},
        "versions": [version],
    }
    metadata = {"name": "provisioningrequests.autoscaling.x-k8s.io"}
    install_crds(plane, (), [{"metadata": metadata, "spec": spec}])
