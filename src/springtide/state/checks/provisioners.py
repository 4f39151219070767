"""Finds the claims that no volume will serve, although the scheduler counts on a provisioner."""

from functools import cached_property
from typing import Final

from springtide.model.storage import AVAILABLE, FILESYSTEM, StorageObjects, VolumeClaim
from springtide.state.checks.gap import Gap

_EBS: Final = ("ebs.csi.aws.com", "ebs.csi.eks.amazonaws.com")
_LOCAL_PATH: Final = "rancher.io/local-path"
_MIGRATED: Final = {
    "kubernetes.io/aws-ebs": "ebs.csi.aws.com",
    "kubernetes.io/azure-disk": "disk.csi.azure.com",
    "kubernetes.io/azure-file": "file.csi.azure.com",
    "kubernetes.io/cinder": "cinder.csi.openstack.org",
    "kubernetes.io/gce-pd": "pd.csi.storage.gke.io",
    "kubernetes.io/vsphere-volume": "csi.vsphere.vmware.com",
}
"""The CSI drivers that serve the classes of the former in-tree plugins."""
_REFUSED_MODES: Final = {
    **dict.fromkeys(_EBS, ("ReadWriteMany", "ReadOnlyMany")),
    **dict.fromkeys(
        ("pd.csi.storage.gke.io", "disk.csi.azure.com", "diskplugin.csi.alibabacloud.com"),
        ("ReadWriteMany",),
    ),
}
"""The access modes that disks do not have with a file system."""


class ProvisionerChecks:
    """`lists_drivers` means that the input has all CSIDrivers, even if there are none."""

    def __init__(self, storage: StorageObjects, *, lists_drivers: bool) -> None:
        self._storage = storage
        self._lists_drivers = lists_drivers or bool(storage.drivers)

    def gap(self, claim: VolumeClaim) -> Gap | None:
        """Return why a claim that needs a new volume gets none."""
        storage_class = self._storage.classes.get(claim.class_name)
        if not (storage_class and storage_class.can_provision and self._needs_volume(claim)):
            return None
        driver = _MIGRATED.get(storage_class.provisioner, storage_class.provisioner)
        is_csi = "csi" in driver or driver in self._storage.drivers
        subject = f"its claim {claim.key}"
        if is_csi and self._is_absent(driver):
            message = f"{subject} needs the CSI driver {driver}, which no node runs."
            if not self._lists_drivers:
                return Gap(message, ("csidrivers",))
            remedy = f"Install it, or use another StorageClass than {storage_class.name}."
            return Gap(message, remedy=remedy, is_certain=True)
        if claim.selector is not None:
            # CSI's provisioner sidecar refuses a selector. Nearly all other provisioners do too.
            is_known = is_csi or driver == _LOCAL_PATH
            refuses = "refuses" if is_known else "may refuse"
            message = (
                f"no volume matches {subject}, and {driver} {refuses} a claim with a selector."
            )
            remedy = "Create the volume first, or remove the selector."
            return Gap(message, remedy=remedy, is_certain=is_known)
        refused = set(claim.access_modes).intersection(_REFUSED_MODES.get(driver, ()))
        if refused and (claim.mode or FILESYSTEM) == FILESYSTEM:
            message = f"{subject} is {min(refused)}, which the disks of {driver} are not."
            remedy = "Use ReadWriteOnce, or the StorageClass of a shared file system."
            return Gap(message, remedy=remedy, is_certain=True)
        return None

    def _needs_volume(self, claim: VolumeClaim) -> bool:
        if claim.volume:
            return claim.volume == claim.provisioned_name
        return not any(
            volume.fits(claim)
            and (
                (volume.claim.namespace, volume.claim.name) == (claim.namespace, claim.name)
                if volume.claim
                else volume.class_name == claim.class_name and volume.matches(claim)
            )
            for volume in self._storage.volumes.values()
            if volume.phase in {"", AVAILABLE}
        )

    def _is_absent(self, driver: str) -> bool:
        """A driver may run only on pools that are empty now, but then it has a CSIDriver."""
        storage = self._storage
        return (
            bool(storage.csi_nodes)
            and driver not in storage.drivers
            and driver not in self._running
        )

    @cached_property
    def _running(self) -> set[str]:
        return {name for node in self._storage.csi_nodes.values() for name, _ in node.drivers}
