"""Arguments of kube-scheduler plugins, from a profile's `pluginConfig`.

All fields are optional. Defaults are applied when a configuration is loaded; None means unset.
"""

from typing import Annotated, TypeAlias

import msgspec

from springtide.base.durations import format_duration
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm

Int32: TypeAlias = Annotated[int, msgspec.Meta(ge=-(2**31), le=2**31 - 1)]
Int64: TypeAlias = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]


class Duration(msgspec.Struct, frozen=True, order=True, gc=False):
    """A Go duration, such as `1m30s`."""

    nanoseconds: int = 0

    def __str__(self) -> str:
        return format_duration(self.nanoseconds)


class ResourceSpec(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    weight: Int64 = 0


class ShapePoint(msgspec.Struct, frozen=True, rename="camel"):
    """A point of a function from utilization (percent) to a score from 0 to 10."""

    utilization: Int32 = 0
    score: Int32 = 0


class CapacityRatio(msgspec.Struct, frozen=True, rename="camel"):
    """Parameters of the RequestedToCapacityRatio strategy."""

    shape: tuple[ShapePoint, ...] = ()


class ScoringStrategy(msgspec.Struct, frozen=True, rename="camel"):
    type: str = ""
    resources: tuple[ResourceSpec, ...] = ()
    requested_to_capacity_ratio: CapacityRatio | None = None


class NodeResourcesFitArgs(msgspec.Struct, frozen=True, rename="camel"):
    ignored_resources: tuple[str, ...] = ()
    ignored_resource_groups: tuple[str, ...] = ()
    scoring_strategy: ScoringStrategy | None = None


class NodeResourcesBalancedAllocationArgs(msgspec.Struct, frozen=True, rename="camel"):
    resources: tuple[ResourceSpec, ...] = ()


class NodeRequirementConfig(msgspec.Struct, frozen=True, rename="camel"):
    key: str = ""
    operator: str = ""
    values: tuple[str, ...] | None = None


class NodeTermConfig(msgspec.Struct, frozen=True, rename="camel"):
    match_expressions: tuple[NodeRequirementConfig, ...] = ()
    match_fields: tuple[NodeRequirementConfig, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Return whether the term has no requirements, and so matches nothing."""
        return not self.match_expressions and not self.match_fields

    @property
    def node_selector_term(self) -> NodeSelectorTerm:
        return NodeSelectorTerm(
            expressions=_requirements(self.match_expressions),
            fields=_requirements(self.match_fields),
        )


class NodeSelector(msgspec.Struct, frozen=True, rename="camel"):
    node_selector_terms: tuple[NodeTermConfig, ...] = ()


class PreferredTerm(msgspec.Struct, frozen=True, rename="camel"):
    weight: Int32 = 0
    preference: NodeTermConfig = NodeTermConfig()


class AddedAffinity(msgspec.Struct, frozen=True, rename="camel"):
    """Node affinity that a profile adds to every pod's."""

    required_during_scheduling_ignored_during_execution: NodeSelector | None = None
    preferred_during_scheduling_ignored_during_execution: tuple[PreferredTerm, ...] = ()


class NodeAffinityArgs(msgspec.Struct, frozen=True, rename="camel"):
    added_affinity: AddedAffinity | None = None

    @property
    def required_terms(self) -> tuple[NodeSelectorTerm, ...] | None:
        """Return the added required terms, or None if there are none."""
        added = self.added_affinity or AddedAffinity()
        required = added.required_during_scheduling_ignored_during_execution
        if required is None:
            return None
        return tuple(term.node_selector_term for term in required.node_selector_terms)


class SelectorRequirement(msgspec.Struct, frozen=True, rename="camel"):
    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()


class LabelSelector(msgspec.Struct, frozen=True, rename="camel"):
    """A label selector as written; a default constraint must not have one."""

    match_labels: dict[str, str] = {}
    match_expressions: tuple[SelectorRequirement, ...] = ()


class DefaultSpreadConstraint(msgspec.Struct, frozen=True, rename="camel"):
    """A topology spread constraint for pods that define none."""

    max_skew: Int32 = 0
    topology_key: str = ""
    when_unsatisfiable: str = ""
    label_selector: LabelSelector | None = None
    min_domains: Int32 | None = None
    node_affinity_policy: str | None = None
    node_taints_policy: str | None = None
    match_label_keys: tuple[str, ...] = ()


class PodTopologySpreadArgs(msgspec.Struct, frozen=True, rename="camel"):
    """Default constraints: the built-in ones (`System`) or a `List`."""

    default_constraints: tuple[DefaultSpreadConstraint, ...] = ()
    defaulting_type: str = ""


class InterPodAffinityArgs(msgspec.Struct, frozen=True, rename="camel"):
    hard_pod_affinity_weight: Int32 | None = None
    ignore_preferred_terms_of_existing_pods: bool = False


class DefaultPreemptionArgs(msgspec.Struct, frozen=True, rename="camel"):
    min_candidate_nodes_percentage: Int32 | None = None
    min_candidate_nodes_absolute: Int32 | None = None


class VolumeBindingArgs(msgspec.Struct, frozen=True, rename="camel"):
    bind_timeout_seconds: Int64 | None = None
    shape: tuple[ShapePoint, ...] = ()


class DynamicResourcesArgs(msgspec.Struct, frozen=True, rename="camel"):
    filter_timeout: Duration | None = None
    binding_timeout: Duration | None = None


PluginArguments: TypeAlias = (
    NodeResourcesFitArgs
    | NodeResourcesBalancedAllocationArgs
    | NodeAffinityArgs
    | PodTopologySpreadArgs
    | InterPodAffinityArgs
    | DefaultPreemptionArgs
    | VolumeBindingArgs
    | DynamicResourcesArgs
)


def _requirements(
    configs: tuple[NodeRequirementConfig, ...],
) -> tuple[NodeSelectorRequirement, ...]:
    return tuple(
        NodeSelectorRequirement(
            key=config.key, operator=config.operator, values=config.values or ()
        )
        for config in configs
    )
