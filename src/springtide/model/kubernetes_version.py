"""The version of a cluster's Kubernetes, for the rules that differ between releases.

Only the nodes show it in every input, and no kubelet is newer than its control plane. So a rule of
a release applies once a node runs that release. A minor version of 0 is unknown.
"""

from collections.abc import Iterable
from typing import Final

from springtide.model.node import Node

V1_38: Final = 38
NEWEST: Final = V1_38
"""The latest release whose fields and rules Springtide knows."""
_SKEW_MAX: Final = 3
"""By how many releases a kubelet may be older than its control plane."""


def newest_minor(nodes: Iterable[Node]) -> int:
    """Return the minor version that the control plane has at least."""
    return max((node.kubelet_minor for node in nodes), default=0)


def is_in_doubt(release: int, newest: int) -> bool:
    """Return whether the control plane may run a release, although its `newest` node does not."""
    return not newest or release - _SKEW_MAX <= newest < release


def describe_minor(newest: int) -> str:
    """Return a clause that says what the nodes show."""
    return f"the newest node runs 1.{newest}" if newest else "no node shows its version"
