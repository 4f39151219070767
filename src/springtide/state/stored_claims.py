"""Assigns the claims that the API shows as allocated to the pods that hold them."""

from collections import defaultdict
from collections.abc import Mapping

from springtide.engine.scheduler.dra.pod_claims import claim_keys, has_claims
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.resource_claims import HeldClaim, ResourceClaim


class StoredClaims:
    """The allocated claims among `claims`. `held` has them by key."""

    def __init__(self, claims: Mapping[str, ResourceClaim]) -> None:
        self.claims = claims
        self.held: dict[str, HeldClaim] = {}
        self._keys_by_consumer: dict[str, list[str]] = defaultdict(list)
        for key, claim in claims.items():
            if claim.allocation is not None:
                self.held[key] = HeldClaim(key, claim.allocation)
                for uid in claim.reserved_for:
                    self._keys_by_consumer[uid].append(key)

    def of(self, pod: Pod) -> tuple[HeldClaim, ...]:
        """Return the claims of a bound pod: those that it names, or that are reserved for it."""
        if not (self.held and pod.node_name):
            return ()
        keys = self._keys_by_consumer.get(pod.uid, [])
        if has_claims(pod):
            keys = list(dict.fromkeys((*keys, *claim_keys(pod))))
        return tuple([self.held[key] for key in keys if key in self.held])

    def keep_others(self, ledger: Ledger) -> None:
        """Add the claims that stay allocated whichever of the ledger's pods leave.

        These are reserved for something else too, such as a pod that the input lacks, or
        Kubernetes has yet to deallocate them. The ledger must have the holdings of all bound pods.
        """
        holders: dict[str, set[str]] = defaultdict(set)
        if self.held:
            for holding in ledger.holdings.values():
                for claim in holding.device_claims:
                    holders[claim.key].add(holding.uid)
        kept = {}
        for key, claim in self.held.items():
            stored = self.claims[key]
            is_held = key in holders and holders[key].issuperset(stored.reserved_for)
            if stored.has_other_consumers or not is_held:
                kept[key] = claim.allocation
        ledger.keep_claims(kept)
