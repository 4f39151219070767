"""The scoring settings of a scheduler profile."""

from typing import Final

import msgspec

from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scheduler.framework.plugin_sets import EffectivePlugins
from springtide.model import plugin_arguments as arguments
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.plugin_arguments import ResourceSpec, ScoringStrategy, ShapePoint
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.preferences import PreferredNodes
from springtide.model.scheduler_config import SchedulerProfile

ZONE_LABEL: Final = "topology.kubernetes.io/zone"
HARD: Final = "DoNotSchedule"
HONOR: Final = "Honor"
SYSTEM: Final = "System"

WEIGHTS: Final = (
    ("TaintToleration", 3),
    ("NodeAffinity", 2),
    ("NodeResourcesFit", 1),
    ("VolumeBinding", 1),
    ("PodTopologySpread", 2),
    ("InterPodAffinity", 2),
    ("DynamicResources", 2),
    ("NodeResourcesBalancedAllocation", 1),
    ("ImageLocality", 1),
)
"""The default score plugins and their weights, in order."""

SYSTEM_SPREAD: Final = (
    SpreadConstraint(max_skew=3, topology_key=HOSTNAME_LABEL, is_hard=False),
    SpreadConstraint(max_skew=5, topology_key=ZONE_LABEL, is_hard=False),
)
"""The system default topology spread constraints."""

RESOURCES: Final = (ResourceSpec(CPU, 1), ResourceSpec(MEMORY, 1))


class ScoringConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Score plugin weights and arguments.

    `pre_score` lists the PreScore plugins in order; None means all weighted plugins. With
    `is_system_spread`, nodes without the topology labels are still scored. `percentage` is
    percentageOfNodesToScore.
    """

    weights: tuple[tuple[str, int], ...] = WEIGHTS
    pre_score: tuple[str, ...] | None = None
    strategy: ScoringStrategy = ScoringStrategy("LeastAllocated", RESOURCES)
    balanced: tuple[ResourceSpec, ...] = RESOURCES
    preferred_nodes: tuple[PreferredNodes, ...] = ()
    default_spread: tuple[SpreadConstraint, ...] = SYSTEM_SPREAD
    is_system_spread: bool = True
    required_affinity_weight: int = 1
    ignores_existing_preferences: bool = False
    storage_shape: tuple[ShapePoint, ...] = (ShapePoint(0, 10), ShapePoint(100, 0))
    percentage: int = 0


def scoring_config(profile: SchedulerProfile, effective: EffectivePlugins) -> ScoringConfig:
    """Build the scoring settings from a profile with defaulted arguments."""
    fit = _plugin_args(profile, "NodeResourcesFit", arguments.NodeResourcesFitArgs())
    balanced = _plugin_args(
        profile,
        "NodeResourcesBalancedAllocation",
        arguments.NodeResourcesBalancedAllocationArgs(RESOURCES),
    )
    affinity = _plugin_args(profile, "InterPodAffinity", arguments.InterPodAffinityArgs(1))
    spread = _plugin_args(
        profile, "PodTopologySpread", arguments.PodTopologySpreadArgs(defaulting_type=SYSTEM)
    )
    volumes = _plugin_args(profile, "VolumeBinding", arguments.VolumeBindingArgs())
    defaults, is_system = ScoringConfig(), spread.defaulting_type == SYSTEM
    return ScoringConfig(
        weights=effective.weights,
        pre_score=effective.points["preScore"],
        strategy=fit.scoring_strategy or defaults.strategy,
        balanced=balanced.resources,
        preferred_nodes=_added_preferences(profile),
        default_spread=SYSTEM_SPREAD if is_system else _spread(spread.default_constraints),
        is_system_spread=is_system,
        required_affinity_weight=affinity.hard_pod_affinity_weight or 0,
        ignores_existing_preferences=affinity.ignore_preferred_terms_of_existing_pods,
        storage_shape=volumes.shape or defaults.storage_shape,
        percentage=profile.percentage_of_nodes_to_score or 0,
    )


def with_bin_packing(config: ScoringConfig) -> ScoringConfig:
    """Switch to MostAllocated, and turn off default spreading, which would outweigh it."""
    strategy = ScoringStrategy("MostAllocated", config.strategy.resources)
    return msgspec.structs.replace(config, strategy=strategy, default_spread=())


def _plugin_args[ArgsT](profile: SchedulerProfile, name: str, default: ArgsT) -> ArgsT:
    args = profile.arguments(name)
    return args if isinstance(args, type(default)) else default


def _added_preferences(profile: SchedulerProfile) -> tuple[PreferredNodes, ...]:
    args = _plugin_args(profile, "NodeAffinity", arguments.NodeAffinityArgs())
    added = args.added_affinity or arguments.AddedAffinity()
    return tuple(
        PreferredNodes(term.weight, term.preference.node_selector_term)
        for term in added.preferred_during_scheduling_ignored_during_execution
    )


def _spread(specs: tuple[arguments.DefaultSpreadConstraint, ...]) -> tuple[SpreadConstraint, ...]:
    return tuple(
        SpreadConstraint(
            max_skew=spec.max_skew,
            topology_key=spec.topology_key,
            is_hard=spec.when_unsatisfiable == HARD,
            domains_min=1 if spec.min_domains is None else spec.min_domains,
            honors_affinity=(spec.node_affinity_policy or HONOR) == HONOR,
            honors_taints=spec.node_taints_policy == HONOR,
            match_label_keys=spec.match_label_keys,
        )
        for spec in specs
    )
