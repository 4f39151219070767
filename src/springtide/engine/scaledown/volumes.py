"""Volumes that keep a pod on its node although the scheduler would accept another."""

from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaledown.results import BlockingReason
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.framework.volume_claims import requested_claims
from springtide.model.pod import Pod
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER, StorageObjects, VolumeClaim


def volume_obstacle(pod: Pod, tables: ClassTables) -> BlockingReason | None:
    """Return why the pod's replacement may not get its volumes, or None."""
    storage = tables.framework.storage or StorageObjects()
    for reference in requested_claims(build_pod_info(pod)):
        if (claim := storage.claims.get(reference.key)) is None:
            continue
        if reference.is_ephemeral and not _is_provisioned_again(claim, storage):
            return BlockingReason.EPHEMERAL_VOLUME
        # The scheduler may separate the pods, and the volume attaches to one node only.
        is_shared = tables.ledger.claim_users.get(reference.key, 0) > 1
        if is_shared and claim.is_single_node:
            return BlockingReason.SHARED_VOLUME
    return None


def _is_provisioned_again(claim: VolumeClaim, storage: StorageObjects) -> bool:
    """Return whether a new claim can get a volume wherever the present one is accessible."""
    storage_class, volume = storage.classes.get(claim.class_name), storage.volumes.get(claim.volume)
    if storage_class is None or not storage_class.can_provision:
        return False
    is_anywhere = volume is not None and volume.node_terms is None
    return is_anywhere or storage_class.binding_mode == WAIT_FOR_FIRST_CONSUMER
