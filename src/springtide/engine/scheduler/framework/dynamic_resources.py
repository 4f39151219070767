"""DynamicResources: the pod's ResourceClaims exist and can be allocated on the node.

DRA-backed extended resources add an implicit claim on nodes that do not advertise them. The Filter
step is in `claims_check`. It and the allocator are imported when a pod first needs them, to keep
start-up fast.
"""

from collections.abc import Hashable, Iterable
from functools import cached_property
from typing import TYPE_CHECKING, Final

from springtide.engine.scheduler.dra.errors import CANNOT_ALLOCATE
from springtide.engine.scheduler.dra.extended_resources import classes_by_resource, extended_names
from springtide.engine.scheduler.dra.pod_claims import NO_CLAIMS, ResolvedClaim
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginScope,
    PreFilterReject,
    PreFilterResult,
    PreFilterSuccess,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.volume_claims import unresolvable_rejection
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import DraObjects, HeldClaim
from springtide.model.resource_slices import UnknownField

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.allocator import ClaimAllocator
    from springtide.engine.scheduler.dra.pool_index import PoolIndex
    from springtide.engine.scheduler.dra.selectors import DeviceSelectors

DEALLOCATED: Final = "deallocation of ResourceClaim completed"


class DynamicResources:
    """The DynamicResources filter plugin. It is skipped without DRA objects."""

    name = "DynamicResources"
    scope = PluginScope.USAGE

    def __init__(
        self,
        objects: DraObjects | None = None,
        selectors: DeviceSelectors | None = None,
        pools: PoolIndex | None = None,
    ) -> None:
        assert objects is None or selectors is not None, "DRA objects require a selector evaluator"
        self._objects = objects
        self._selectors = selectors
        self._pools = pools
        self.delegated = frozenset(classes_by_resource(objects.classes.values()) if objects else ())
        """The extended resources backed by a DeviceClass."""

    @cached_property
    def allocator(self) -> ClaimAllocator:
        from springtide.engine.scheduler.dra.allocator import ClaimAllocator  # noqa: PLC0415

        assert self._objects is not None
        assert self._selectors is not None
        return ClaimAllocator(self._objects, self._selectors, self._pools)

    @property
    def rejection(self) -> Rejection:
        """Return the rejection for a node on which allocation fails."""
        return unresolvable_rejection(self.name, CANNOT_ALLOCATE)

    @property
    def has_shared_devices(self) -> bool:
        """Return whether any device is accessible from several nodes."""
        return bool(self._objects and self._objects.slices and self.allocator.pool_index.shared)

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Resolve device classes; a missing claim or class rejects the pod."""
        if self._objects is None:
            return SKIPPED
        resolved = info.resolved_claims or NO_CLAIMS
        extended = extended_names(info.spec) & self.delegated
        if resolved.error:
            return PreFilterReject(unresolvable_rejection(self.name, resolved.error))
        if not resolved.claims and not extended:
            return SKIPPED
        return self._prepare_claims(info, ledger, resolved.claims, extended)

    def _prepare_claims(
        self,
        info: PodInfo,
        ledger: Ledger,
        claims: Iterable[ResolvedClaim],
        extended: frozenset[str],
    ) -> PreFilterResult:
        from springtide.engine.scheduler.dra.requests import UnknownDeviceClassError  # noqa: PLC0415
        from springtide.engine.scheduler.framework.claims_check import ClaimsCheck  # noqa: PLC0415

        unallocated, reused, restricted = [], [], []
        for claim in claims:
            if fields := claim.content.unknown_fields:
                unknown = UnknownField(kind="ResourceClaim", name=claim.key, path=fields[0])
                return PreFilterReject(unresolvable_rejection(self.name, unknown.reason))
            held = ledger.held_claims.allocation(claim.key)
            if held is None:
                unallocated.append(claim)
            else:
                reused.append(HeldClaim(claim.key, held))
            # A pod that replaces the last user of a claim is created before Kubernetes deallocates
            # the claim. So it is planned only where the claim is, even if the ledger has freed it.
            allocation = held or claim.allocation
            if allocation is not None and (
                allocation.terms is not None or allocation.skips_operations
            ):
                restricted.append(HeldClaim(claim.key, allocation))
        try:
            check = ClaimsCheck(
                self.allocator,
                info,
                unallocated=unallocated,
                reused=tuple(reused),
                restricted=restricted,
                extended=extended,
            )
        except UnknownDeviceClassError as error:
            return PreFilterReject(unresolvable_rejection(self.name, str(error)))
        return PreFilterSuccess(check, cross_node_state=self.cross_node_state(info, ledger))

    def uses_claims(self, info: PodInfo) -> bool:
        """Return whether the pod has claims, or requests a resource that a DeviceClass backs."""
        if info.resolved_claims is not None and info.resolved_claims.claims:
            return self._objects is not None
        return bool(self.delegated) and not self.delegated.isdisjoint(extended_names(info.spec))

    def cross_node_state(self, info: PodInfo, ledger: Ledger) -> Hashable:
        """Return the cross-node state that results depend on: shared pools and claims."""
        if not self.reads_other_nodes(info):
            return None
        held, resolved = ledger.held_claims, info.resolved_claims or NO_CLAIMS
        return (
            tuple(held.usage.for_pool(pool.name) for pool in self.allocator.pool_index.shared),
            tuple(held.allocation(claim.key) for claim in resolved.claims),
        )

    def reads_other_nodes(self, info: PodInfo) -> bool:
        """Return whether a placement on one node can change the pod's result on another.

        That happens if nodes share devices, if other pods can use one of the pod's claims, or if one
        of its selectors `may_fail`.
        """
        if not self.uses_claims(info):
            return False
        resolved = info.resolved_claims or NO_CLAIMS
        is_shared = any(claim.key for claim in resolved.claims)
        return is_shared or self.has_shared_devices or self.may_fail(info)

    def may_fail(self, info: PodInfo) -> bool:
        """Return whether a selector of the pod fails with an error on some device.

        Any pod that takes the devices before that one leads the search to it.
        """
        resolved = info.resolved_claims or NO_CLAIMS
        return self.uses_claims(info) and self.allocator.may_fail(info.spec, resolved)


def pre_enqueue(info: PodInfo) -> Rejection | None:
    """Return the PreEnqueue rejection for a missing claim, or None."""
    error = info.resolved_claims.error if info.resolved_claims is not None else ""
    return unresolvable_rejection(DynamicResources.name, error) if error else None


def deallocation(uid: str, unavailable: Iterable[str], objects: DraObjects) -> str:
    """Return the PostFilter message, or an empty string.

    An inaccessible claim is deallocated unless it is reserved for another pod.
    """
    claims = (objects.claims[key] for key in unavailable)
    users = (set(claim.reserved_for) for claim in claims if claim.allocation is not None)
    return DEALLOCATED if any(uids <= {uid} for uids in users) else ""
