"""Published placement policies, used as baselines in trace replays.

Six follow the simulator of "Beware of Fragmentation" (Weng et al., USENIX ATC 2023). `first-fit`
takes the lowest-ranked node, and the `hami-*` policies score like HAMi. Scores are truncated where
the original truncates them, so ties are common; the lowest rank wins.
"""

from collections.abc import Mapping
from typing import Final

from springtide.engine.trace.policy import TracePolicy
from springtide.policies.published.baselines import (
    BestFit,
    DotProd,
    FirstFit,
    GpuClustering,
    GpuPacking,
    RandomFit,
)
from springtide.policies.published.fgd import Fgd
from springtide.policies.published.hami import hami_binpack, hami_default, hami_spread

PUBLISHED: Final[Mapping[str, TracePolicy]] = {
    "fgd": Fgd,
    "bestfit": BestFit,
    "dotprod": DotProd,
    "gpu-packing": GpuPacking,
    "gpu-clustering": GpuClustering,
    "random": RandomFit,
    "first-fit": FirstFit,
    "hami-binpack": hami_binpack,
    "hami-default": hami_default,
    "hami-spread": hami_spread,
}
"""The policies by command-line name."""

__all__ = ["PUBLISHED"]
