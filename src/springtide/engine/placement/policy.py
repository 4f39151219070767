"""The protocol for placement policies that rank feasible nodes and devices.

A node policy replaces the family's node scores. A device policy ranks devices ahead of the family's
own order. Neither affects feasibility. Results must be deterministic for a given `version`.
"""

from collections.abc import Mapping
from typing import Protocol

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.model.columns import Float32, Rows
from springtide.model.device import DeviceView
from springtide.model.ledger import Ledger

Ranks = tuple[int, ...]
"""One rank per device position; the lowest is tried first. Empty means no preference."""


class PlacementPolicy(Protocol):
    """A named policy, selected by a pod or by the configuration."""

    @property
    def version(self) -> int:
        """Return a number that changes whenever earlier results become invalid."""
        ...

    def see(self, pod_class: PodClass, count: int = 1) -> None:
        """Record demand. Called once per pending or bound pod, before placement."""
        ...

    def scores(self, pod_class: PodClass, ledger: Ledger, rows: Rows) -> Float32:
        """Score feasible rows; higher is better."""
        ...

    def ranks(self, ask: PodDeviceRequest, view: DeviceView) -> Ranks:
        """Rank the devices of a node."""
        ...


class PolicyTable:
    """Policies by name, in addition to the families' built-in ones.

    `default` names the node policy for classes without device requests.
    """

    def __init__(self, policies: Mapping[str, PlacementPolicy], *, default: str = "") -> None:
        self._policies = policies
        self._default = policies.get(default)

    def for_nodes(self, pod_class: PodClass) -> PlacementPolicy | None:
        """Return the class's node policy, or None to use the family's."""
        if not pod_class.device_requests:
            return self._default
        return self._policies.get(pod_class.device_requests[0].node_policy)

    def for_devices(self, request: PodDeviceRequest) -> PlacementPolicy | None:
        """Return the request's device policy, or None to use the family's."""
        if not self._policies:
            return None
        for token in request.device_policy.split(","):
            if (policy := self._policies.get(token.strip())) is not None:
                return policy
        return None

    def record_demand(self, pod_class: PodClass, count: int = 1) -> None:
        """Record demand in every policy."""
        for policy in self._policies.values():
            policy.see(pod_class, count)
