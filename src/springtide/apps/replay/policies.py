"""Policies by name: how nodes are picked, a slash, how devices are picked; and what is recorded."""

from typing import Final

from springtide.state.registry import PlacementPolicies

RECORDED: Final = "recorded"
"""No policy but the placement that the input has."""


def parse_policy_pair(name: str) -> PlacementPolicies:
    """Return the policies of a name such as `binpack/spread`."""
    node, _, device = name.partition("/")
    return PlacementPolicies(node=node, device=device)
