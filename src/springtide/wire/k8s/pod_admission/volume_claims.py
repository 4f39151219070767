"""The volume claims of new pods, as their controllers would create them and the cluster bind them.

A claim is new if it comes from a template or a manifest. The scheduler's volume plugins then treat
it like any other.
"""

from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.model.storage import (
    AVAILABLE,
    WAIT_FOR_FIRST_CONSUMER,
    PersistentVolume,
    StorageObjects,
    VolumeClaim,
)
from springtide.model.volumes import ClaimVolume, EphemeralVolume, Volume
from springtide.wire.k8s.admission_input import ManifestTemplate
from springtide.wire.k8s.pod_admission.plugins import spec_field
from springtide.wire.k8s.storage import to_claim_template
from springtide.wire.k8s.unevaluated import CLAIM_VOLUMES

_IMMEDIATE: Final = "Immediate"


def ephemeral_claims(template: ManifestTemplate) -> tuple[VolumeClaim, ...]:
    """Return the claim of each generic ephemeral volume, under the name of the volume.

    Raises MalformedObjectError.
    """
    if CLAIM_VOLUMES not in template.spec.fields:
        return ()
    return tuple(
        replace(
            to_claim_template(msgspec.json.encode(claim.mapping()), claim.path),
            name=volume["name"].text(),
        )
        for volume in spec_field(template).select("volumes.*")
        for claim in volume.select("ephemeral.volumeClaimTemplate")
    )


class ClaimCreator:
    """Adds the claims of new pods to `storage`. `complete_kinds` are those shown in full."""

    def __init__(self, storage: StorageObjects, complete_kinds: frozenset[str]) -> None:
        self._storage = storage
        self._complete_kinds = complete_kinds
        self._claims = dict(storage.claims)
        self._new_keys = set(storage.new_claims)
        # The API server and the volume controller fill in what manifests leave out.
        self._volumes = {
            name: volume if volume.phase else replace(volume, phase=AVAILABLE)
            for name, volume in storage.volumes.items()
        }
        self._classes = {
            name: cls if cls.binding_mode else replace(cls, binding_mode=_IMMEDIATE)
            for name, cls in storage.classes.items()
        }
        self._available = {n: v for n, v in self._volumes.items() if v.phase == AVAILABLE}
        defaults = [cls for _, cls in sorted(self._classes.items()) if cls.is_default]
        self._default_class = max(
            defaults, key=lambda cls: (not cls.created, cls.created), default=None
        )
        self.immediate_classes: set[str] = set()

    def storage(self) -> StorageObjects:
        if not self._new_keys:
            return self._storage
        return replace(
            self._storage,
            claims=self._claims,
            volumes=self._volumes,
            classes=self._classes,
            new_claims=frozenset(self._new_keys),
        )

    def with_claims(
        self,
        pod: Pod,
        template: ManifestTemplate,
        ephemeral: tuple[VolumeClaim, ...],
        suffix: str,
    ) -> Pod:
        """Return the pod with its claims; those that cannot be evaluated become `CLAIM_VOLUMES`."""
        volumes: list[Volume] = [*pod.spec.volumes]
        generated = {claim.name: claim for claim in template.claims}
        if suffix:
            generated = {f"{name}-{suffix}": claim for name, claim in generated.items()}
            volumes = [*map(ClaimVolume, generated), *volumes]
        for claim in ephemeral:
            key = f"{pod.namespace}/{pod.name}-{claim.name}"
            if pod.owner is None and key in self._claims and key not in self._new_keys:
                # The pod does not own this claim, and the scheduler says so.
                volumes.append(EphemeralVolume(claim.name))
            else:
                generated[f"{pod.name}-{claim.name}"] = claim
                volumes.append(ClaimVolume(f"{pod.name}-{claim.name}"))
        # A workload that has run may have left claims behind.
        may_exist = template.is_stored and bool(template.claims) and not self._input_has_claims()
        evaluated = tuple(
            volume
            for volume in volumes
            if not isinstance(volume, ClaimVolume)
            or (not may_exist and self._resolve(pod, volume.claim, generated.get(volume.claim)))
        )
        fields = tuple(name for name in pod.spec.fields if name != CLAIM_VOLUMES)
        if len(evaluated) < len(volumes) or (CLAIM_VOLUMES in pod.spec.fields and not ephemeral):
            fields += (CLAIM_VOLUMES,)
        if (evaluated, fields) == (pod.spec.volumes, pod.spec.fields):
            return pod
        return replace(pod, spec=replace(pod.spec, volumes=evaluated, fields=fields))

    def _input_has_claims(self) -> bool:
        is_listed = "PersistentVolumeClaim" in self._complete_kinds
        return is_listed or len(self._claims) > len(self._new_keys)

    def _resolve(self, pod: Pod, name: str, template: VolumeClaim | None) -> bool:
        """Create the claim if it is new, and return False if that needs objects that are missing."""
        key = f"{pod.namespace}/{name}"
        claim = self._claims.get(key)
        if claim is None and template is not None:
            claim = replace(template, namespace=pod.namespace, name=name)
        if claim is None or not (claim.is_manifest or key in self._new_keys):
            return True
        if key not in self._new_keys:
            if (created := self._create(claim)) is None:
                return False
            claim = self._claims[key] = created
            self._new_keys.add(key)
        if claim.class_name in self._classes and claim.volume == claim.provisioned_name:
            self.immediate_classes.add(claim.class_name)
        return True

    def _create(self, claim: VolumeClaim) -> VolumeClaim | None:
        has_all_classes = "StorageClass" in self._complete_kinds
        if claim.uses_default_class and self._default_class is not None:
            claim = replace(claim, class_name=self._default_class.name)
        storage_class = self._classes.get(claim.class_name)
        is_delayed = storage_class and storage_class.binding_mode == WAIT_FOR_FIRST_CONSUMER
        if is_delayed and not claim.volume:
            return claim
        volume = self._matching_volume(claim)
        if volume is None and not claim.volume and storage_class and storage_class.can_provision:
            volume = storage_class.provision(claim)
        if volume is not None:
            self._available.pop(volume.name, None)
            self._volumes[volume.name] = replace(volume, phase="Bound")
            return replace(claim, volume=volume.name, is_bound=True)
        needs_volume = (
            claim.volume or storage_class or not (claim.class_name or claim.uses_default_class)
        )
        has_all_volumes = has_all_classes or "PersistentVolume" in self._complete_kinds
        is_known = (has_all_volumes or self._storage.volumes) if needs_volume else has_all_classes
        return claim if is_known else None

    def _matching_volume(self, claim: VolumeClaim) -> PersistentVolume | None:
        """Return the volume that the volume controller picks: a reserved one, else the smallest."""
        candidates = [
            volume
            for volume in self._available.values()
            if claim.volume in {"", volume.name} and volume.fits(claim)
            if (
                (volume.claim.namespace, volume.claim.name) == (claim.namespace, claim.name)
                if volume.claim is not None
                else volume.class_name == claim.class_name and volume.matches(claim)
            )
        ]
        return min(
            candidates,
            key=lambda volume: (
                volume.claim is None,
                volume.capacity.nano if volume.capacity else 0,
                volume.name,
            ),
            default=None,
        )
