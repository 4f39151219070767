"""The Go type names that appear in kube-scheduler's decoding errors."""

from typing import Final

from msgspec import inspect

from springtide.model import plugin_arguments as arguments
from springtide.model import scheduler_config

_CORE: Final[dict[type, str]] = {
    scheduler_config.SchedulerConfiguration: "KubeSchedulerConfiguration",
    scheduler_config.SchedulerProfile: "KubeSchedulerProfile",
    scheduler_config.ManagedResource: "ExtenderManagedResource",
    arguments.CapacityRatio: "RequestedToCapacityRatioParam",
    arguments.ShapePoint: "UtilizationShapePoint",
    arguments.AddedAffinity: "NodeAffinity",
    arguments.PreferredTerm: "PreferredSchedulingTerm",
    arguments.NodeTermConfig: "NodeSelectorTerm",
    arguments.NodeRequirementConfig: "NodeSelectorRequirement",
    arguments.SelectorRequirement: "LabelSelectorRequirement",
    arguments.DefaultSpreadConstraint: "TopologySpreadConstraint",
}
_OTHER_PACKAGES: Final[dict[type, str]] = {
    scheduler_config.LeaderElection: "v1alpha1.LeaderElectionConfiguration",
    scheduler_config.ClientConnection: "v1alpha1.ClientConnectionConfiguration",
}

# Fields of embedded Go structs, which are inlined in JSON.
EMBEDDED: Final = dict.fromkeys(
    ("enableProfiling", "enableContentionProfiling"), "DebuggingConfiguration"
)

NAMED_TYPES: Final[dict[tuple[type, str], str]] = {
    (arguments.ScoringStrategy, "type"): "v1.ScoringStrategyType",
    (arguments.NodeRequirementConfig, "operator"): "v1.NodeSelectorOperator",
    (arguments.SelectorRequirement, "operator"): "v1.LabelSelectorOperator",
    (arguments.DefaultSpreadConstraint, "whenUnsatisfiable"): "v1.UnsatisfiableConstraintAction",
    (arguments.DefaultSpreadConstraint, "nodeAffinityPolicy"): "v1.NodeInclusionPolicy",
    (arguments.DefaultSpreadConstraint, "nodeTaintsPolicy"): "v1.NodeInclusionPolicy",
    (
        arguments.PodTopologySpreadArgs,
        "defaultingType",
    ): "v1.PodTopologySpreadConstraintsDefaulting",
}

_BUILT_IN: Final[dict[type, str]] = {
    inspect.DictType: "map[string]string",
    inspect.BytesType: "[]uint8",
    inspect.BoolType: "bool",
    inspect.FloatType: "float32",
    inspect.StrType: "string",
}
_INT32_MAX: Final = 2**31 - 1

ARGUMENTS: Final[dict[str, type]] = {
    "DefaultPreemption": arguments.DefaultPreemptionArgs,
    "DynamicResources": arguments.DynamicResourcesArgs,
    "InterPodAffinity": arguments.InterPodAffinityArgs,
    "NodeAffinity": arguments.NodeAffinityArgs,
    "NodeResourcesBalancedAllocation": arguments.NodeResourcesBalancedAllocationArgs,
    "NodeResourcesFit": arguments.NodeResourcesFitArgs,
    "PodTopologySpread": arguments.PodTopologySpreadArgs,
    "VolumeBinding": arguments.VolumeBindingArgs,
}
"""The argument type of each known plugin."""


def go_name(cls: type) -> str:
    """Return the qualified name of a record's type."""
    return _OTHER_PACKAGES.get(cls) or f"v1.{_CORE.get(cls, cls.__name__)}"


def go_type(info: inspect.Type) -> str:
    """Return the name of a field's type."""
    match info:
        case inspect.StructType(cls=cls):
            return go_name(cls)
        case inspect.VarTupleType(item_type=item):
            return f"[]{go_type(item)}"
        case inspect.IntType(le=le):
            return "int32" if le == _INT32_MAX else "int64"
        case _:
            return _BUILT_IN[type(info)]
