"""Resolves the PersistentVolumeClaims of a pod.

A generic ephemeral volume uses the claim `<pod>-<volume>`, which must be owned by the pod.
"""

from collections.abc import Iterable, Sequence

import msgspec

from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.storage import VolumeClaim
from springtide.model.volumes import ClaimVolume, DiskVolume, EphemeralVolume, Volume


class NamedClaim(msgspec.Struct, frozen=True, kw_only=True):
    """A reference to a claim that may not exist."""

    namespace: str
    name: str
    is_ephemeral: bool = False

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    @property
    def not_found(self) -> str:
        """Return the API server's NotFound message."""
        return f'persistentvolumeclaim "{self.name}" not found'


def requested_claims(info: PodInfo) -> tuple[NamedClaim, ...]:
    """Return the pod's claims, in volume order."""
    return _claim_references(info.spec.volumes, namespace=info.namespace, pod=info.name)


def held_claims(pod: Pod) -> tuple[str, ...]:
    """Return the keys of the claims that a pod uses, each once."""
    references = _claim_references(pod.spec.volumes, namespace=pod.namespace, pod=pod.name)
    return tuple(dict.fromkeys(reference.key for reference in references))


def named_disks(volumes: Iterable[Volume]) -> tuple[DiskVolume, ...]:
    """Return the volumes that are disks."""
    return tuple(volume for volume in volumes if isinstance(volume, DiskVolume))


def ownership_error(reference: NamedClaim, claim: VolumeClaim, info: PodInfo) -> str:
    """Return an error if the pod does not own its ephemeral claim, else an empty string."""
    if not reference.is_ephemeral or (claim.owner is not None and claim.owner.uid == info.uid):
        return ""
    pod = f"{info.namespace}/{info.name}"
    return f"PVC {reference.key} was not created for pod {pod} (pod is not owner)"


def unresolvable_rejection(rule: str, reason: str) -> Rejection:
    """Return a rejection that preemption cannot resolve."""
    return Rejection(rule=rule, reasons=(reason,), is_unresolvable=True)


def _claim_references(
    volumes: Sequence[Volume], *, namespace: str, pod: str
) -> tuple[NamedClaim, ...]:
    if not volumes:
        return ()
    references = []
    for volume in volumes:
        if isinstance(volume, ClaimVolume):
            references.append(NamedClaim(namespace=namespace, name=volume.claim))
        elif isinstance(volume, EphemeralVolume):
            name = f"{pod}-{volume.volume}"
            references.append(NamedClaim(namespace=namespace, name=name, is_ephemeral=True))
    return tuple(references)
