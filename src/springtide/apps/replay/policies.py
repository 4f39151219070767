"""Replay policy names: `NODE_POLICY/DEVICE_POLICY`, or `recorded`."""

from typing import Final

from springtide.state.registry import PlacementPolicies

RECORDED: Final = "recorded"
"""Selects the placement recorded in the input instead of a policy."""


def parse_policy_pair(name: str) -> PlacementPolicies:
    """Return the policies of a name such as `binpack/spread`."""
    node, _, device = name.partition("/")
    return PlacementPolicies(node=node, device=device)
