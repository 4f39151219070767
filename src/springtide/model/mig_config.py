"""The labels by which NVIDIA's MIG manager is told to divide a node's GPUs, and reports on that."""

from typing import Final

from springtide.base.patterns import lazy_pattern
from springtide.model.node import Node

MIG_CONFIG: Final = "nvidia.com/mig.config"
NO_MIG: Final = "all-disabled"
MIG_STATE: Final = "nvidia.com/mig.config.state"
_STRATEGY: Final = "nvidia.com/mig.strategy"
_ONE_PROFILE: Final = lazy_pattern(r"all-(\d+g\.\d+gb[.a-z]*)")


def mig_failure(node: Node) -> str:
    """Return a clause on a MIG configuration that could not be applied, or ''."""
    if node.labels.get(MIG_STATE) != "failed":
        return ""
    config = f"the MIG configuration {node.labels.get(MIG_CONFIG, '')}".rstrip()
    return f"{config} could not be applied on {node.name} ({MIG_STATE}=failed)"


def config_may_offer(node: Node, resource: str) -> bool:
    """Return whether a node's MIG configuration, once it is applied, may provide a resource."""
    config, profile = node.labels.get(MIG_CONFIG, NO_MIG), resource.partition("nvidia.com/mig-")[2]
    is_whole = resource == "nvidia.com/gpu"
    # The single strategy advertises instances under the name of whole GPUs.
    if config == NO_MIG or node.labels.get(_STRATEGY) == "single":
        return is_whole
    if named := _ONE_PROFILE.fullmatch(config):
        return profile.removesuffix(".shared") == named[1]
    # Any other name stands for a layout that only the manager's ConfigMap has.
    return is_whole or bool(profile)
