"""Gang clusters whose GPUs come from DRA, as twins of those with a device plugin."""

import json

from bench.dra_forms import GPU, Form, in_form
from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.policies.gang.registry import build_scheduler
from tests.support.harness.gang_cluster import GangCluster

DRA_FORMS = (Form.CLAIMS, Form.BACKED)
_CLUSTER_SCOPED = ("Node", "Queue", "PriorityClass", "DeviceClass", "ResourceSlice")


def twin_of(objects, form):
    """Like `in_form`, for objects that lack the fields which an API server would fill in."""
    objects = json.loads(json.dumps(objects))
    for obj in objects:
        metadata = obj["metadata"]
        if obj["kind"] == "Node":
            metadata.setdefault("labels", {})
            obj["status"].setdefault("capacity", dict(obj["status"]["allocatable"]))
        elif obj["kind"] not in _CLUSTER_SCOPED:
            metadata.setdefault("namespace", "default")
        if obj["kind"] == "Pod":
            obj["status"].setdefault("phase", "Pending")
            if not obj["spec"].get("nodeName"):
                obj["spec"].pop("nodeName", None)
    return in_form(objects, form)


class DraGangCluster(GangCluster):
    """Nodes of eight GPUs. `edit` may change the list of objects before each cycle."""

    def __init__(self, form, nodes, **config):
        super().__init__(resource=GPU, **config)
        self.form, self.edit = form, lambda _: None
        self._gone_s = {}
        self.restart()
        for name in nodes:
            self.add_node(name)
        self.others.clear()

    def restart(self):
        self.scheduler = build_scheduler(Purpose.LIVE)

    def leave_claim(self, name):
        """Delete a pod, but keep its claim allocated until the test removes it from `pods`."""
        self._gone_s[self.pods[name]["metadata"]["uid"]] = self.now_s

    def dump(self):
        items = []
        for obj in twin_of(json.loads(super().dump())["items"], self.form):
            metadata = obj["metadata"]
            owner = metadata.get("ownerReferences", [{}])[0].get("uid")
            if obj["kind"] == "ResourceClaim" and owner in self._gone_s:
                metadata["deletionTimestamp"] = format_timestamp(self._gone_s[owner])
            if metadata.get("uid") not in self._gone_s:
                items.append(obj)
        self.edit(items)
        return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
