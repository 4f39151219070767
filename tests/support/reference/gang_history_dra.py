"""Shows a `History` as a cluster whose GPUs come from DRA. Nothing here imports the product.

In the form `claims`, pods name a template. In the form `backed`, a DeviceClass supplies what they
request. In the form `channel`, they keep the device plugin, and claim an IMEX channel beside it.
"""

from tests.support.reference.gang_history import GPU, time_of

FORMS = ("claims", "backed", "channel")
_GPUS, _CHANNELS = "gpu.nvidia.com", "compute-domain.nvidia.com"


class DraView:
    """A deleted pod's object goes `lag_s` before its room is free, and only its claim remains."""

    def __init__(self, history, form, lag_s):
        self._history, self._form, self._lag_s = history, form, lag_s
        self._driver = _CHANNELS if form == "channel" else _GPUS
        self._count = 1 if form == "channel" else 8 // history.slots
        self._devices = {}

    @property
    def next_s(self):
        ends_s = (self._gone_s(pod) for pod in self._history.pods.values() if pod.deleted_s)
        return min((at_s for at_s in ends_s if at_s > self._history.now_s), default=float("inf"))

    def allocate(self, name, node, devices):
        """Note the devices that the scheduler has chosen for a pod."""
        pods = self._history.pods
        self._devices = {other: own for other, own in self._devices.items() if other in pods}
        taken = {item for own in self._devices.values() for item in own}
        wanted = [(node, device) for device in devices]
        assert len(set(wanted)) == self._count, f"{name} gets {devices}"
        assert taken.isdisjoint(wanted), f"a device of {name} is in two claims"
        self._devices[name] = wanted

    def objects(self):
        selector = {"cel": {"expression": f'device.driver == "{self._driver}"'}}
        backing = {} if self._form == "channel" else {"extendedResourceName": GPU}
        objects = [
            _object("DeviceClass", self._driver, {"selectors": [selector], **backing}),
            _object("ResourceClaimTemplate", "devices", {"spec": self._claim_spec()}),
        ]
        for obj in self._history.objects():
            if obj["kind"] == "Node":
                objects += [obj, self._publish(obj)]
            elif obj["kind"] == "Pod":
                objects += self._with_claim(obj)
            else:
                objects.append(obj)
        return objects

    def _gone_s(self, pod):
        return pod.deleted_s + pod.workload.exit_s - self._lag_s

    def _claim_spec(self):
        exactly = {"deviceClassName": self._driver, "count": self._count}
        return {"devices": {"requests": [{"name": "devices", "exactly": exactly}]}}

    def _publish(self, node):
        name, count = node["metadata"]["name"], self._history.slots * self._count
        if self._form != "channel":
            del node["status"]["allocatable"][GPU]
        spec = {
            "driver": self._driver,
            "nodeName": name,
            "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
            "devices": [{"name": f"device-{index}"} for index in range(count)],
        }
        return _object("ResourceSlice", name, spec)

    def _with_claim(self, obj):
        name = obj["metadata"]["name"]
        pod, resources = self._history.pods[name], obj["spec"]["containers"][0]["resources"]
        if self._form != "backed":
            reference = {"name": "devices", "resourceClaimTemplateName": "devices"}
            obj["spec"]["resourceClaims"] = [reference]
            obj["status"]["resourceClaimStatuses"] = [
                {"name": "devices", "resourceClaimName": name}
            ]
            if self._form == "claims":
                resources.clear()
            resources["claims"] = [{"name": "devices"}]
        elif pod.node:
            obj["status"]["extendedResourceClaimStatus"] = {"resourceClaimName": name}
        else:
            return [obj]
        claim = _object("ResourceClaim", name, self._claim_spec())
        owner = {"kind": "Pod", "name": name, "uid": name, "controller": True}
        claim["metadata"]["ownerReferences"] = [owner]
        if pod.node:
            claim["status"] = self._status(pod)
        if pod.deleted_s and self._history.now_s >= self._gone_s(pod):
            claim["metadata"]["deletionTimestamp"] = time_of(self._gone_s(pod))
            return [claim]
        return [obj, claim]

    def _status(self, pod):
        results = [
            {"request": "devices", "driver": self._driver, "pool": node, "device": device}
            for node, device in self._devices[pod.name]
        ]
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [pod.node]}]}
        allocation = {
            "devices": {"results": results},
            "nodeSelector": {"nodeSelectorTerms": [term]},
        }
        consumer = {"resource": "pods", "name": pod.name, "uid": pod.name}
        return {"allocation": allocation, "reservedFor": [consumer]}


def _object(kind, name, spec):
    metadata = {"name": name, "uid": f"{kind}-{name}"}
    return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec}
