"""A companion beside a stand-in for Karpenter that also removes empty nodes, and lets nodes drift."""

from springtide.base.annotations import PROTECTED_WITH
from springtide.model.node_labels import (
    INSTANCE_TYPE,
    KARPENTER_INITIALIZED,
    KARPENTER_POOL,
    REGION,
)
from springtide.model.node_protection import DO_NOT_DISRUPT
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, stored
from tests.support.builders.pools import daemon_pod, node
from tests.support.fakes.cloud import timestamp
from tests.support.harness.autoscaler import ALLOCATED, BUDGET_KIND, CARD_MIB, NODE_KIND, POD_KIND
from tests.support.harness.companion import CLAIMS, CONFIG_MAPS, NODE_POOLS, CompanionCluster
from tests.support.harness.companion_purchases import HAMI, pool

CHEAP, MIDDLE, DEAR = "g5.xlarge", "g5.2xlarge", "g5.4xlarge"
IN_AWS = {REGION: "us-east-1"}
EMPTY_S = 30
"""Karpenter removes a node that has been empty and unprotected for this long."""


def hami_pool(name="gpu", **disruption):
    disruption = {"consolidateAfter": "0s", "budgets": [{"nodes": "1"}], **disruption}
    return pool(CHEAP, MIDDLE, DEAR, name=name, labels=HAMI, disruption=disruption)


class KarpenterFleet(CompanionCluster):
    """`marked` has every node that ever had our protection."""

    def __init__(self, first, *others):
        super().__init__(node_pool=first)
        for other in others:
            self.store.create(NODE_POOLS, "", other)
        self.store.merge(NODE_KIND, "", "system", {"metadata": {"labels": IN_AWS}})
        self.marked, self.removed = set(), []
        self.removes_empty_nodes = True
        self._used_s = {}

    def launch(self, name, *pods, size=CHEAP, pool_name="gpu", cards=1, card_mib=CARD_MIB):
        """Add an old node. Each pod is its MiB and its card, or only the MiB; 0 is a whole GPU.

        Without `card_mib`, HAMi does not manage the node.
        """
        labels = {KARPENTER_POOL: pool_name, INSTANCE_TYPE: size, KARPENTER_INITIALIZED: "true"}
        labels |= IN_AWS | (HAMI if card_mib else {})
        self.add_node(labels, name=name)
        devices = node(name, labels, gpus=cards, hami_mib=card_mib)
        devices["spec"]["providerID"] = provider_id = f"aws:///us-east-1a/{name}"
        self.store.merge(NODE_KIND, "", name, devices)
        status = {"providerID": provider_id, "nodeName": name}
        claim = {"metadata": {"name": name, "labels": labels}, "spec": {}, "status": status}
        self.store.create(CLAIMS, "", claim)
        daemon = daemon_pod(name, "100m")
        daemon["metadata"]["annotations"] = {}
        self.store.create(POD_KIND, "ml", daemon)
        for index, pod in enumerate(pods):
            mib, card = pod if isinstance(pod, tuple) else (pod, 0)
            self.run_pod(f"{name}-{index}", name, mib, card)

    def run_pod(self, app, node_name, mib, card=0, annotations=()):
        """Bind the only pod of an app. It is replaced after an eviction, unless it takes a whole GPU."""
        limits = {GPU: 1, GPU_MEMORY: mib} if mib else {GPU: 1}
        pod, annotations = stored(app, limits, nodeName=node_name), dict(annotations)
        allocation = {}
        if mib:
            self.deploy(app, 1, mib, annotations)
        if self.store.read(NODE_KIND, "", node_name)["metadata"]["labels"].get("gpu"):
            allocation[ALLOCATED] = f"GPU-{node_name}-{card},NVIDIA,{mib or CARD_MIB},0:;"
            allocation["hami.io/vgpu-node"] = node_name
        owner = {"kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
        pod["metadata"] |= {
            "labels": {"app": app},
            "annotations": annotations | allocation,
            "ownerReferences": [{"apiVersion": "apps/v1", **owner}],
        }
        self.store.create(POD_KIND, "default", pod)

    def drift(self, *names):
        for name in names:
            status = {"conditions": [{"type": "Drifted", "status": "True"}]}
            self.store.merge(CLAIMS, "", name, {"status": status})

    def terminate(self, name):
        """Begin to terminate a node, as when it expires. Its pods are not evicted yet."""
        deleted = {"deletionTimestamp": timestamp(self._now_s), "finalizers": ["karpenter.sh/end"]}
        self.store.merge(CLAIMS, "", name, {"metadata": deleted})
        taints = [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]
        self.store.merge(NODE_KIND, "", name, {"spec": {"taints": taints}})

    def set_budget(self, nodes):
        disruption = {"budgets": [{"nodes": nodes}]}
        self.store.merge(NODE_POOLS, "", "gpu", {"spec": {"disruption": disruption}})

    def bind_pending(self):
        self.replicate()
        self._schedule()

    def restart(self, **settings):
        self.process.cancel()
        self.start(**settings)

    @property
    def nodes(self):
        """Return the annotations of Karpenter's nodes."""
        listed = (obj["metadata"] for obj in self.store.list_objects(NODE_KIND))
        return {m["name"]: m["annotations"] for m in listed if KARPENTER_POOL in m["labels"]}

    @property
    def workload(self):
        """Return the pods apart from the daemon of each old node."""
        pods = self.store.list_objects(POD_KIND)
        return [pod for pod in pods if pod["metadata"]["namespace"] == "default"]

    @property
    def protected(self):
        return {name for name, marks in self.nodes.items() if PROTECTED_WITH in marks}

    def dump(self):
        kinds = {
            NODE_KIND: ("v1", "Node"),
            POD_KIND: ("v1", "Pod"),
            CONFIG_MAPS: ("v1", "ConfigMap"),
            BUDGET_KIND: ("policy/v1", "PodDisruptionBudget"),
            NODE_POOLS: ("karpenter.sh/v1", "NodePool"),
        }
        return [
            {"apiVersion": version, "kind": name, **obj}
            for kind, (version, name) in kinds.items()
            for obj in self.store.list_objects(kind)
        ]

    def tick(self):
        super().tick()
        self.marked |= self.protected
        busy = {pod["spec"].get("nodeName") for pod in self.workload}
        for name, marks in self.nodes.items():
            if name in busy or DO_NOT_DISRUPT in marks or not self.removes_empty_nodes:
                self._used_s[name] = self._now_s
            if self._now_s >= self._used_s.setdefault(name, self._now_s) + EMPTY_S:
                self.removed.append(name)
                self.store.delete(NODE_KIND, "", name, {})
                self.store.delete(CLAIMS, "", name, {})
                if ("ml", daemon := f"agent-{name}-0") in self.store.objects[POD_KIND]:
                    self.store.delete(POD_KIND, "ml", daemon, {})
