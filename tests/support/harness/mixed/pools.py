"""AKS pools with one card in a node, at list prices, and the shapes of pods."""

from typing import NamedTuple

AGENT_POOL = "kubernetes.azure.com/agentpool"
NODES_MAX = 40
PODS_PER_CARD = 10


class Pool(NamedTuple):
    name: str
    size: str
    cores: int
    memory_gib: int
    card_mib: int
    card_type: str
    usd_per_hour: float

    @property
    def labels(self):
        return {
            AGENT_POOL: self.name,
            "gpu": "on",
            "kubernetes.azure.com/accelerator": "nvidia",
            "node.kubernetes.io/instance-type": self.size,
            "topology.kubernetes.io/region": "eastus",
        }

    @property
    def allocatable_millicores(self):
        return self.cores * 1000 - 200

    @property
    def allocatable_mib(self):
        return int(self.memory_gib * 1024 * 0.93)

    def holds(self, shapes):
        """Return whether these pods fit on one node together."""
        return (
            len(shapes) <= PODS_PER_CARD
            and sum(shape.card_mib or self.card_mib for shape in shapes) <= self.card_mib
            and sum(shape.millicores for shape in shapes) <= self.allocatable_millicores
            and sum(shape.memory_mib for shape in shapes) <= self.allocatable_mib
        )

    def export(self):
        """Return its entry in `az aks nodepool list`."""
        return {
            "name": self.name,
            "vmSize": self.size,
            "availabilityZones": None,
            "count": 0,
            "enableAutoScaling": True,
            "minCount": 0,
            "maxCount": NODES_MAX,
            "maxPods": 110,
            "mode": "User",
            "nodeLabels": {"gpu": "on"},
            "nodeTaints": None,
            "osType": "Linux",
            "powerState": {"code": "Running"},
            "provisioningState": "Succeeded",
            "scaleDownMode": "Delete",
            "type": "Microsoft.ContainerService/managedClusters/agentPools",
        }


class Shape(NamedTuple):
    """What a pod requests. A `card_mib` of 0 is a whole card."""

    card_mib: int
    millicores: int
    memory_mib: int

    def resources(self):
        limits = {"nvidia.com/gpu": "1"}
        if self.card_mib:
            limits["nvidia.com/gpumem"] = str(self.card_mib)
        else:
            limits["nvidia.com/gpucores"] = "100"  # HAMi's webhook adds this.
        host = {"cpu": f"{self.millicores}m", "memory": f"{self.memory_mib}Mi"}
        return {"limits": limits, "requests": limits | host}


SMALL_T4 = Pool("t4s", "Standard_NC4as_T4_v3", 4, 28, 15360, "NVIDIA-Tesla T4", 0.526)
T4 = Pool("t4", "Standard_NC16as_T4_v3", 16, 110, 15360, "NVIDIA-Tesla T4", 1.204)
A10 = Pool("a10", "Standard_NV36ads_A10_v5", 36, 440, 24512, "NVIDIA-NVIDIA A10-24Q", 3.2)
A100 = Pool(
    "a100", "Standard_NC24ads_A100_v4", 24, 220, 81920, "NVIDIA-NVIDIA A100 80GB PCIe", 3.673
)
