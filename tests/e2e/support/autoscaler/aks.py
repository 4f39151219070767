"""A stand-in for AKS, with HAMi's scheduler and webhook and a stock Cluster Autoscaler.

with running_aks(folder) as aks:
    aks.start_pools(Pool(full_nodes=1))
    print(aks.plane.kubeconfig("admin"), aks.write_export())
"""

import itertools
import signal
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from springtide.base.annotations import GROUP_ANNOTATION, OWNED_LABEL
from springtide.edge import cluster as api
from springtide.model.node_labels import INSTANCE_TYPE
from tests.e2e.support.autoscaler import cluster_autoscaler
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.requests import ZONE
from tests.e2e.support.autoscaler.sandbox import PLACEHOLDERS, running_sandbox
from tests.e2e.support.autoscaler.t4_cluster import GPU_ON, LINUX, T4Cluster, following, t4_nodes
from tests.e2e.support.hami import install_hami
from tests.e2e.support.helm_cluster import HelmCluster, egress_proxy
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.objects import NODES
from tests.support.harness.polling import eventually

AGENT_POOL = "kubernetes.azure.com/agentpool"
ACCELERATOR = "kubernetes.azure.com/accelerator"
REGION = "eastus"
SYSTEM_SIZE = "Standard_D4s_v5"
SIZE_AND_MEMORY_BY_CORES = {
    4: ("Standard_NC4as_T4_v3", "28Gi"),
    16: ("Standard_NC16as_T4_v3", "110Gi"),
    24: ("Standard_NC24ads_A100_v4", "220Gi"),
    36: ("Standard_NV36ads_A10_v5", "440Gi"),
    64: ("Standard_NC64as_T4_v3", "440Gi"),
}
SYSTEM = {AGENT_POOL: "system", INSTANCE_TYPE: SYSTEM_SIZE, "topology.kubernetes.io/region": REGION}
SHORT_TIMERS = (
    "--scan-interval=1s",
    "--scale-down-unneeded-time=5s",
    "--scale-down-delay-after-add=0s",
    "--unremovable-node-recheck-timeout=1s",
    "--node-delete-delay-after-taint=1s",
)
EXPORTED_MAX_COUNT = 8
# Azure chooses the zone of a node, whichever one Cluster Autoscaler's template has.
WITHOUT_ZONE = """'topology.kubernetes.io/zone' in object.metadata.labels ? [
  JSONPatch{op: 'remove', path: '/metadata/labels/topology.kubernetes.io~1zone'}
] : []"""


@dataclass(frozen=True, kw_only=True)
class Pool:
    """`cores` selects the size. Its nodes advertise `totals`. Only Cluster Autoscaler knows `max_count`."""

    name: str = "t4"
    cores: int = 4
    full_nodes: int = 0
    max_count: int = EXPORTED_MAX_COUNT
    zones: tuple[str, ...] = ()
    totals: dict[str, str] = field(default_factory=dict)

    @property
    def size(self):
        return SIZE_AND_MEMORY_BY_CORES[self.cores][0]

    @property
    def zone_labels(self):
        """Without availability zones, the label holds the fault domain."""
        return [f"{REGION}-{zone}" for zone in self.zones] or ["0"]

    def node(self, index=0):
        scale_set = f"aks-{self.name}-12345678-vmss"
        name = f"{scale_set}{index:06}"
        labels = {
            **LINUX,
            **GPU_ON,
            AGENT_POOL: self.name,
            ACCELERATOR: "nvidia",
            INSTANCE_TYPE: self.size,
            "topology.kubernetes.io/region": REGION,
            ZONE: self.zone_labels[0],
        }
        annotations = {
            cluster_autoscaler.GROUP_NAME: scale_set,
            cluster_autoscaler.MAX_COUNT: str(self.max_count),
            "kwok.x-k8s.io/node": "fake",
        }
        _, memory = SIZE_AND_MEMORY_BY_CORES[self.cores]
        amounts = {"cpu": str(self.cores), "memory": memory, "pods": "30", "nvidia.com/gpu": "1"}
        amounts |= self.totals
        return {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "labels": labels, "annotations": annotations},
            "spec": {"providerID": f"kwok:{name}"},
            "status": {"capacity": amounts, "allocatable": amounts},
        }


class Aks(T4Cluster):
    """`placeholders` has the group of every placeholder since the last `reset`, by its name."""

    def __init__(self, sandbox, charts):
        super().__init__(sandbox, "placeholder", PLACEHOLDERS)
        self.charts = charts
        self.placeholders = {}
        self._pools = ()
        self._zones = {}

    def start_pools(self, *pools, flags=(), timers=SHORT_TIMERS, pods_per_node=2, **pod):
        """Create and fill the pools' first nodes, and start Cluster Autoscaler."""
        self.create_pools(*pools)
        self.fill_nodes(pods_per_node * sum(pool.full_nodes for pool in pools), **pod)
        self.start_cluster_autoscaler(*timers, *flags)

    def create_pools(self, *pools):
        """Create the pools' first nodes, and leave them empty."""
        self._pools = pools
        for pool in pools:
            self._zones[pool.name] = itertools.cycle(pool.zone_labels)
            for index in range(pool.full_nodes):
                self.plane.create(NODES, pool.node(index))

    def start_cluster_autoscaler(self, *flags):
        cluster_autoscaler.start_cluster_autoscaler(
            self.plane,
            [pool.node() for pool in self._pools],
            *flags,
            label=AGENT_POOL,
            gpuConfig={"gpuLabelKey": ACCELERATOR, "availableGPUTypes": {"nvidia": {}}},
        )
        eventually(self.status, lambda text: "nodeGroups" in text)

    def kill_cluster_autoscaler(self):
        # After any other signal, the kwok provider deletes its nodes.
        self.plane.stop(cluster_autoscaler.NAME, sig=signal.SIGKILL)

    def status(self, name="cluster-autoscaler-status"):
        config_maps = by_name(self.plane, f"{self.charts.core}/configmaps")
        return config_maps.get(name, {}).get("data", {}).get("status", "")

    def write_export(self):
        """Return a file in the format of `az aks nodepool list`."""
        system = {
            "name": "system",
            "vmSize": SYSTEM_SIZE,
            "availabilityZones": None,
            "count": 1,
            "enableAutoScaling": False,
            "minCount": None,
            "maxCount": None,
            "maxPods": 30,
            "mode": "System",
            "nodeLabels": None,
            "nodeTaints": None,
            "osType": "Linux",
            "powerState": {"code": "Running"},
            "provisioningState": "Succeeded",
            "scaleDownMode": "Delete",
            "type": "Microsoft.ContainerService/managedClusters/agentPools",
        }
        exported = [system]
        for pool in self._pools:
            fields = {
                "name": pool.name,
                "vmSize": pool.size,
                "availabilityZones": pool.zones or None,
                "count": self.node_labels(AGENT_POOL).count(pool.name),
                "enableAutoScaling": True,
                "minCount": 0,
                "maxCount": EXPORTED_MAX_COUNT,
                "mode": "User",
                "nodeLabels": GPU_ON,
            }
            exported.append(system | fields)
        return self.sandbox.write("pools.json", exported)

    def reset(self):
        if cluster_autoscaler.NAME in self.plane.processes:
            self.kill_cluster_autoscaler()
        self.plane.request("DELETE", cluster_autoscaler.CONFIG_MAPS)
        try:
            super().reset()
        finally:
            self.placeholders.clear()

    async def assign_zone(self, node):
        """Balance the nodes of a pool over its zones, as a scale set does."""
        patch = api.MetadataPatch(labels={ZONE: next(self._zones[node["labels"][AGENT_POOL]])})
        with suppress(api.NotFoundError):
            await self.sandbox.cluster.patch(api.node_ref(node["name"]), patch)

    async def record_placeholder(self, pod):
        if group := pod["annotations"].get(GROUP_ANNOTATION):
            self.placeholders[pod["name"]] = group


@contextmanager
def running_aks(folder, card_delay_s=1):
    """Yield a cluster that has a system node and HAMi, but no GPU pool yet."""
    charts = HelmCluster("kube-system")
    with (
        BackgroundLoop() as loop,
        egress_proxy(loop, charts.resolve) as flag,
        running_sandbox(
            folder, has_extender=False, api_flags=[flag, "--allow-privileged"]
        ) as sandbox,
        t4_nodes(sandbox, SYSTEM, WITHOUT_ZONE, card_delay_s=card_delay_s),
    ):
        charts.plane = sandbox.plane
        install_hami(charts)
        aks = Aks(sandbox, charts)
        with (
            following(sandbox, api.NODES, "gpu", aks.assign_zone),
            following(sandbox, api.PODS, OWNED_LABEL, aks.record_placeholder),
        ):
            yield aks
