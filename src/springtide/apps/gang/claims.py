"""The ResourceClaims of a simulation, which are allocated and freed together with their pods."""

from collections.abc import Iterable

from msgspec.structs import replace

from springtide.model.gang_job import Assignment
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects, HeldClaim, ResourceClaim


class SimulatedClaims:
    """Tracks the simulated pods' ResourceClaims. `objects` has those of all other pods."""

    def __init__(self, objects: DraObjects) -> None:
        self._objects = objects
        self._held: dict[str, tuple[HeldClaim, ...]] = {}

    def allocate(self, assignment: Assignment) -> None:
        if assignment.holding.device_claims:
            self._held[assignment.task.pod.uid] = assignment.holding.device_claims

    def of(self, pods: Iterable[Pod]) -> DraObjects:
        """Return the DRA objects with these pods' ResourceClaims, and forget the other pods'."""
        bound = [pod for pod in pods if pod.node_name and pod.uid in self._held]
        self._held = {pod.uid: self._held[pod.uid] for pod in bound}
        if not bound:
            return self._objects
        claims = dict(self._objects.claims)
        for pod in bound:
            for index, used in enumerate(self._held[pod.uid]):
                own = ResourceClaim(namespace=pod.namespace, name=f"{pod.uid}:{index}")
                claim = claims.get(used.key, own)
                users = (*claim.reserved_for, pod.uid)
                claims[claim.key] = replace(claim, allocation=used.allocation, reserved_for=users)
        return replace(self._objects, claims=claims)
