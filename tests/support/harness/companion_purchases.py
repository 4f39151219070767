"""A companion whose nodes have a stock device plugin, and whose pods no scheduler binds."""

from springtide.model.node_labels import AKS_POOL, INSTANCE_TYPE, KARPENTER_POOL, REGION
from tests.support.builders.pools import aks, node_pool, pods
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, UNSCHEDULABLE
from tests.support.harness.companion import (
    CLAIMS,
    CONFIG_MAPS,
    HAMI_PLUGIN,
    NODE_POOLS,
    SYSTEM,
    CompanionCluster,
    ScalingGroup,
)

HAMI = {"gpu": "on"}
STOCK_PLUGIN = HAMI_PLUGIN | {
    "metadata": {"name": "nvidia-device-plugin", "namespace": SYSTEM},
    "spec": {"template": {"spec": {"containers": [{"name": "plugin", "image": "nvidia"}]}}},
}


def pool(*types, name="gpu", labels=(), **spec):
    """Without types, it allows all of AWS's GPU families."""
    category = "karpenter.k8s.aws/instance-category", "In", "g", "p"
    allowed = (INSTANCE_TYPE, "In", *types) if types else category
    built = node_pool(allowed, ("kubernetes.io/arch", "In", "amd64"), **spec)
    built["spec"]["template"]["metadata"] = {"labels": dict(labels)}
    return built | {"metadata": {"name": name}}


class Purchases(CompanionCluster):
    """Each node of a pool advertises `devices`, with the labels in `discovered`."""

    devices, discovered = None, None

    @classmethod
    def beside_karpenter(cls, first, *others):
        cluster = cls(node_pool=first)
        for other in others:
            cluster.store.create(NODE_POOLS, "", other)
        cluster.store.create(("apps", "daemonsets"), SYSTEM, STOCK_PLUGIN)
        return cluster

    @classmethod
    def on_aks(cls, labels=(), **sizes):
        labels = dict(labels)
        groups = (
            ScalingGroup(
                f"aks-{name}-1-vmss",
                labels | {AKS_POOL: name, INSTANCE_TYPE: size, REGION: "eastus"},
            )
            for name, size in sizes.items()
        )
        cluster = cls(*groups)
        cluster.documents = [
            aks(name=name, vmSize=size, nodeLabels=labels) for name, size in sizes.items()
        ]
        cluster.store.create(("apps", "daemonsets"), SYSTEM, STOCK_PLUGIN)
        return cluster

    def add_node(self, labels, *arguments, **options):
        name = super().add_node(labels | (self.discovered or {}), *arguments, **options)
        if self.devices:
            status = {"capacity": self.devices, "allocatable": self.devices}
            self.store.merge(NODE_KIND, "", name, {"status": status})
        return name

    async def warm(self):
        """Add a node that the other autoscaler has bought."""
        if self.groups:
            self.add_node(self.groups[0].labels)
            return
        template = self.store.list_objects(NODE_POOLS)[0]["spec"]["template"]
        labels = template["metadata"]["labels"] | {KARPENTER_POOL: "gpu"}
        claim = {"metadata": {"name": "first", "labels": labels}, "spec": template["spec"]}
        self.store.create(CLAIMS, "", claim)
        await self.run(100)
        self.bought.clear()

    def submit(self, count, amounts, name="p", **spec):
        for pod in pods(count, amounts, name=name, **spec):
            self.store.create(POD_KIND, "ml", pod | {"status": {"conditions": [UNSCHEDULABLE]}})

    async def purchases(self, key=INSTANCE_TYPE, seconds=10, **settings):
        self.start(**settings)
        await self.run(seconds)
        return sorted(labels[key] for labels in self.bought)

    def objects(self):
        kinds = {
            NODE_KIND: "Node",
            POD_KIND: "Pod",
            NODE_POOLS: "NodePool",
            CONFIG_MAPS: "ConfigMap",
        }
        return [STOCK_PLUGIN] + [
            {"apiVersion": "v1", "kind": name, **obj}
            for kind, name in kinds.items()
            for obj in self.store.list_objects(kind)
        ]

    def replicate(self):
        pass

    def _schedule(self):
        pass
