"""Finds the pods that have ended, and whose ResourceClaims Kubernetes has yet to deallocate."""

from collections import defaultdict

from springtide.base.timestamps import parse_timestamp
from springtide.engine.scheduler.dra.results import pinned_node
from springtide.model.gang_job import GonePod
from springtide.model.ledger import Ledger
from springtide.model.resource_claims import ResourceClaim
from springtide.wire.documents import DecodedInput


def find_gone_pods(decoded: DecodedInput, ledger: Ledger) -> tuple[GonePod, ...]:
    """Return the ended pods whose ResourceClaims only they and pods in the ledger still use."""
    claims = decoded.device_objects.claims
    kept = [claims[key] for key in ledger.held_claims.kept if key in claims]
    if not kept:
        return ()
    is_finished = {pod.uid: pod.is_finished for pod in decoded.pods}
    by_uid: dict[str, list[ResourceClaim]] = defaultdict(list)
    for claim in kept:
        # A pod that a dump lacks may still run, unless its ResourceClaim is being deleted too.
        is_complete = decoded.has_all_kinds or (claim.is_terminating and claim.owner is not None)
        others = [uid for uid in claim.reserved_for if uid not in ledger.holdings]
        if not claim.has_other_consumers and all(is_finished.get(u, is_complete) for u in others):
            for uid in others:
                by_uid[uid].append(claim)
    gone = []
    for uid, own in by_uid.items():
        nodes = (pinned_node(claim.allocation) for claim in own if claim.allocation)
        deleted_s = max(parse_timestamp(claim.deleted) for claim in own)
        keys = tuple(claim.key for claim in own)
        gone.append(GonePod(uid, next(filter(None, nodes), ""), keys, deleted_s))
    return tuple(gone)
