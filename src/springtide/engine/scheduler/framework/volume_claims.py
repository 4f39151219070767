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


def requested_claims(ask: PodInfo) -> tuple[NamedClaim, ...]:
    """Return the pod's claims, in volume order."""
    return _named(ask.spec.volumes, namespace=ask.namespace, pod=ask.name)


def held_claims(pod: Pod) -> tuple[str, ...]:
    """Return the keys of the claims that a pod uses, each once."""
    named = _named(pod.spec.volumes, namespace=pod.namespace, pod=pod.name)
    return tuple(dict.fromkeys(each.key for each in named))


def named_disks(volumes: Iterable[Volume]) -> tuple[DiskVolume, ...]:
    """Return the volumes that are disks."""
    return tuple(each for each in volumes if isinstance(each, DiskVolume))


def ownership_error(named: NamedClaim, claim: VolumeClaim, ask: PodInfo) -> str:
    """Return an error if the pod does not own its ephemeral claim, else an empty string."""
    if not named.is_ephemeral or (claim.owner is not None and claim.owner.uid == ask.uid):
        return ""
    pod = f"{ask.namespace}/{ask.name}"
    return f"PVC {named.key} was not created for pod {pod} (pod is not owner)"


def unresolvable_rejection(rule: str, reason: str) -> Rejection:
    """Return a rejection that preemption cannot resolve."""
    return Rejection(rule=rule, reasons=(reason,), is_unresolvable=True)


def _named(volumes: Sequence[Volume], *, namespace: str, pod: str) -> tuple[NamedClaim, ...]:
    if not volumes:
        return ()
    found = []
    for each in volumes:
        if isinstance(each, ClaimVolume):
            found.append(NamedClaim(namespace=namespace, name=each.claim))
        elif isinstance(each, EphemeralVolume):
            name = f"{pod}-{each.volume}"
            found.append(NamedClaim(namespace=namespace, name=name, is_ephemeral=True))
    return tuple(found)
