"""The options and the cluster state that scale-down reads."""

from collections.abc import Callable, Collection, Mapping, Sequence
from enum import StrEnum
from math import inf

import msgspec
from msgspec.structs import asdict, replace

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaledown.results import Rule
from springtide.engine.scheduler.preemption import EvictablePods
from springtide.model.disruption import ReplacementPolicies
from springtide.model.gang import PodGroup
from springtide.model.pod import Pod
from springtide.model.provider import ProviderGroup
from springtide.model.resource_claims import DraObjects

Controllers = Mapping[tuple[str, str, str], int]
"""Desired replicas by kind, namespace and name."""


class Manager(StrEnum):
    """The autoscaler that removes a node. Each has some rules that no flag changes."""

    CLUSTER_AUTOSCALER = "ClusterAutoscaler"
    KARPENTER = "Karpenter"
    SPRINGTIDE = "Springtide"


class ScaleDownOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The scale-down flags. Those that Cluster Autoscaler has have its defaults."""

    manager: Manager = Manager.CLUSTER_AUTOSCALER
    is_enabled: bool = True
    utilization_threshold: float = 0.5
    gpu_utilization_threshold: float = 0.5
    gpu_label: str = "nvidia.com/gpu.present"
    """Marks a GPU node even while it advertises no devices."""
    ignores_daemon_sets: bool = False
    ignores_mirror_pods: bool = False
    removes_unready: bool = True
    unneeded_s: float = 600.0
    unready_s: float = 1200.0
    recheck_s: float = 300.0
    skips_system_pods: bool = True
    system_pod_timeout_s: float = 3600.0
    skips_local_storage: bool = True
    skips_custom_controllers: bool = True
    skips_unknown_jobs: bool = True
    """Keeps the pods of Jobs unless they are safe to evict. Other autoscalers may spend a retry."""
    allows_smaller_devices: bool = False
    replicas_min: int = 0
    parallelism_max: int = 10
    drain_parallelism_max: int = 1
    capacity_min: tuple[tuple[str, int], ...] = ()
    """Lower limits on the cluster's capacity, in the units of `CapacityQuota`."""

    def for_group(self, group: ProviderGroup) -> ScaleDownOptions:
        """Return these options with the group's overrides."""
        overrides = {
            name: value
            for name, value in asdict(group.options).items()
            if value is not None and name in self.__struct_fields__
        }
        return replace(self, **overrides)


class ScaleDownInput(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster. `group_of` maps node names to keys of `groups`.

    `deleting` and `excluded` nodes are neither removed nor used as destinations. `kept` nodes are
    destinations only. Without `controllers`, the owner of every pod is assumed to exist.
    `claimed` nodes go to pending pods, which explanations mention.
    `failed` nodes lack their devices, and so do not make up a group's minimum size.
    `denials` says by pod UID why admission would deny a replacement.
    Pods below the `priority_cutoff` need no other node; `expendable` lists them.
    `catalog_gpu` returns the GPU model of an instance type and its memory in MiB.
    Unless a spread constraint `may_honor_taints`, drained nodes need not be tainted, which is faster.
    A node in `node_options` follows those instead of the caller's. `lifted` rules keep no node.
    The `virtual` pods hold room for requests, buffers and waiting gangs. `homes` has the evicted
    workload for which each of some `kept` nodes is held, whether or not it has pods.
    Removing a `prepaid` node saves nothing. `node_prices` override the prices of their groups.
    """

    tables: ClassTables
    classifier: PodClassifier
    evictable: EvictablePods
    groups: Mapping[str, ProviderGroup]
    group_of: Mapping[str, str]
    pod_groups: Sequence[PodGroup] = ()
    devices: DraObjects = DraObjects()
    controllers: Controllers | None = None
    deleting: Collection[str] = ()
    excluded: Collection[str] = ()
    kept: Collection[str] = ()
    claimed: Collection[str] = ()
    scoring: ScoringInput = ScoringInput()
    replacements: ReplacementPolicies = {}
    denials: Mapping[str, str] = {}
    priority_cutoff: float = -inf
    expendable: Sequence[Pod] = ()
    catalog_gpu: Callable[[str], tuple[str, int] | None] = lambda _: None
    failed: Collection[str] = ()
    may_honor_taints: bool = True
    node_options: Mapping[str, ScaleDownOptions] = {}
    lifted: frozenset[Rule] = frozenset()
    virtual: Sequence[Pod] = ()
    homes: Mapping[str, str] = {}
    prepaid: Collection[str] = ()
    node_prices: Mapping[str, float | None] = {}

    def pods_on(self, node: str) -> Sequence[Pod]:
        """Return the pods that are bound to a node."""
        return self.evictable.residents.on(self.tables.ledger.rows[node])

    def instance_of(self, node: str) -> str:
        """Return a node's provider ID."""
        ledger = self.tables.ledger
        return ledger.nodes[ledger.rows[node]].provider_id

    def price_of(self, node: str) -> float:
        """Return what the removal of a group's node saves per hour, or 0 if that is unknown."""
        if node in self.prepaid:
            return 0.0
        return self.known_price(node) or 0.0

    def known_price(self, node: str) -> float | None:
        """Return the hourly price of a group's node, also if it is prepaid."""
        return self.node_prices.get(node, self.groups[self.group_of[node]].group.price)
