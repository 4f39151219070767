"""The `fragmentation` policy: place each pod where it strands the least capacity.

Free capacity is valued by how much of it future pods can use. `shapes` learns the request
distribution, `device_utility` values each device state, `node_utility` sums devices subject to free
CPU (`node_states` does so for single nodes), `weights` favors shapes that depend on scarce devices,
and `policy` compares each node before and after a placement.

This extends fragmentation gradient descent (Weng et al., USENIX ATC 2023). It covers memory, cores
and slots of any device, accounts for how many pods the free CPU allows, and learns the typical pods
online.
"""

from springtide.policies.fragmentation.policy import NAME, FragmentationPolicy

__all__ = ["NAME", "FragmentationPolicy"]
