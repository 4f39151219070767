"""DRA objects of NVIDIA's driver, as the API server lists them."""

from tests.support.builders.gpu_clusters import stored
from tests.support.builders.manifests import api_object

VERSION = "resource.k8s.io/v1"
DRIVER = "gpu.nvidia.com"
CHANNEL_DRIVER = "compute-domain.nvidia.com"
CHANNEL_CLASS = "compute-domain-default-channel.nvidia.com"
ATTRIBUTES = f"device.attributes['{DRIVER}']"


def device_class(name=DRIVER, kind="gpu", *, driver=DRIVER, **spec):
    expression = f"device.driver == '{driver}' && device.attributes['{driver}'].type == '{kind}'"
    selectors = [{"cel": {"expression": expression}}]
    return api_object("DeviceClass", name, version=VERSION) | {
        "spec": {"selectors": selectors, **spec}
    }


def gpu(node, index, product="NVIDIA L4", memory="23034Mi"):
    attributes = {
        "type": {"string": "gpu"},
        "uuid": {"string": f"GPU-{node}-{index}"},
        "productName": {"string": product},
        "driverVersion": {"version": "580.82.7"},
    }
    return {
        "name": f"gpu-{index}",
        "attributes": attributes,
        "capacity": {"memory": {"value": memory}},
    }


def resource_slice(node, devices, **spec):
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    return api_object("ResourceSlice", node, version=VERSION) | {
        "spec": {"driver": DRIVER, "nodeName": node, "pool": pool, "devices": devices, **spec}
    }


def channel_class():
    return device_class(CHANNEL_CLASS, "channel", driver=CHANNEL_DRIVER)


def channel_slice(node):
    """Return the slice with a node's one IMEX channel."""
    channel = {"name": "channel-0", "attributes": {"type": {"string": "channel"}, "id": {"int": 0}}}
    value = resource_slice(node, [channel], driver=CHANNEL_DRIVER)
    value["metadata"]["name"] += "-channels"
    return value


def claim_template(name, count=1, selector="", *, constraints=(), **fields):
    request = {"deviceClassName": DRIVER, "count": count, **fields}
    if selector:
        request["selectors"] = [{"cel": {"expression": selector}}]
    devices = {"requests": [{"name": "gpu", "exactly": request}], "constraints": list(constraints)}
    return api_object("ResourceClaimTemplate", name, version=VERSION, namespace="default") | {
        "spec": {"spec": {"devices": devices}}
    }


def claiming_pod(name, template, resources=None, **spec):
    claims = [{"name": "gpu", "resourceClaimTemplateName": template}]
    return stored(name, resources or {"cpu": 1}, resourceClaims=claims, **spec)


def allocated_claim(pod, devices, **result):
    """Return the claim of a bound pod, and record it in the pod's status."""
    name, node = pod["metadata"]["name"], pod["spec"]["nodeName"]
    if "resourceClaims" in pod["spec"]:
        pod["status"]["resourceClaimStatuses"] = [{"name": "gpu", "resourceClaimName": name}]
    owner = {"kind": "Pod", "name": name, "uid": name, "controller": True}
    results = [
        {"request": "gpu", "driver": DRIVER, "pool": node, "device": device, **result}
        for device in devices
    ]
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    claim = api_object(
        "ResourceClaim", name, version=VERSION, namespace="default", ownerReferences=[owner]
    )
    return claim | {
        "spec": claim_template(name, len(devices))["spec"]["spec"],
        "status": {
            "allocation": {
                "devices": {"results": results},
                "nodeSelector": {"nodeSelectorTerms": [term]},
            },
            "reservedFor": [{"resource": "pods", "name": name, "uid": name}],
        },
    }
