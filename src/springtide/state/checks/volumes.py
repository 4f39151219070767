"""Finds what keeps a pod from its volumes although the scheduler would accept a node."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cached_property
from typing import Final

from springtide.base.quantity import NANO, Quantity
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.pod import Pod
from springtide.model.storage import VolumeClaim
from springtide.model.volumes import ClaimVolume
from springtide.state.checks.gap import Gap
from springtide.state.checks.provisioners import ProvisionerChecks
from springtide.state.cluster_state import ClusterState
from springtide.state.pod_owners import workload_name
from springtide.wire.documents import DecodedInput

_CLASS_PREFIX: Final = ".storageclass.storage.k8s.io/"
_ONLY_HYPERDISK: Final = ("a3-ultragpu-", "a4-", "a4x-", "g4-", "ct6e-")
"""GCP's machine types with accelerators that attach no Persistent Disk."""


class VolumeChecks:
    """Checks the claims of unscheduled pods against their provisioners, other pods and quotas."""

    def __init__(self, decoded: DecodedInput, state: ClusterState) -> None:
        self._decoded = decoded
        self._state = state
        self._storage = decoded.storage
        lists_drivers = "CSIDriver" in decoded.listed_kinds
        self._provisioners = ProvisionerChecks(decoded.storage, lists_drivers=lists_drivers)

    def gaps(self, pod: Pod) -> Iterator[Gap]:
        for key in _claim_keys(pod):
            if (claim := self._storage.claims.get(key)) is None:
                continue
            gap = self._provisioners.gap(claim) or self._disk_type_gap(pod, claim)
            if gap := gap or self._sharing_gap(pod, claim):
                yield gap
            if key in self._storage.new_claims and (excess := self._excess(claim)):
                remedy = "Raise the quota, or request less."
                yield Gap(f"its new claims would be denied: {excess}.", remedy=remedy)

    def _disk_type_gap(self, pod: Pod, claim: VolumeClaim) -> Gap | None:
        """Return the gap if the pod may land on a machine that cannot attach the claim's disk."""
        storage_class = self._storage.classes.get(claim.class_name)
        if storage_class is None or not storage_class.disk_type.startswith("pd-"):
            return None
        state = self._state
        rows = state.tables.candidates(state.classifier.classify(pod)).tolist()
        types = {state.snapshot.ledger.nodes[row].labels.get(INSTANCE_TYPE, "") for row in rows}
        if not (refusing := {name for name in types if name.startswith(_ONLY_HYPERDISK)}):
            return None
        return Gap(
            f"its claim {claim.key} is a {storage_class.disk_type} disk, which {min(refusing)} "
            "cannot attach.",
            remedy="Use a StorageClass of Hyperdisk.",
            is_certain=refusing == types,
        )

    def _sharing_gap(self, pod: Pod, claim: VolumeClaim) -> Gap | None:
        """Return the gap if the pods that use a claim may land on different nodes."""
        if not claim.is_single_node or len(users := self._users[claim.key]) < 2:  # noqa: PLR2004
            return None
        volume, storage_class = (
            self._storage.volumes.get(claim.volume),
            self._storage.classes.get(claim.class_name),
        )
        # Only a CSI driver attaches a volume; a local one is pinned by its node affinity.
        is_attached = volume.driver if volume else storage_class and storage_class.can_provision
        if not is_attached or any(
            term.topology_key == HOSTNAME_LABEL for term in pod.spec.neighbours.affinity
        ):
            return None
        state = self._state
        rows = state.tables.candidates(state.classifier.classify(pod)).tolist()
        nodes = {state.snapshot.ledger.names[row] for row in rows}
        # Without a feasible node, the pod may get a new one.
        if len({user.node_name for user in users if user.node_name} | (nodes or {""})) == 1:
            return None
        holder = next((user for user in users if user.node_name), None)
        other = f"{holder.key} on node {holder.node_name}" if holder else "other pods"
        is_apart = holder is not None and holder.node_name not in nodes
        passes = holder is not None and workload_name(holder) != workload_name(pod)
        return Gap(
            f"it shares the ReadWriteOnce claim {claim.key} with {other}, and cannot start on "
            "another node, which the scheduler does not check.",
            remedy="Give each pod its own claim, use ReadWriteMany, or require pod affinity by hostname.",
            is_certain=is_apart and (passes or bool(nodes)),
            passes=passes,
        )

    def _excess(self, claim: VolumeClaim) -> str:
        """Describe a quota that the namespace's new claims exceed together, or return ''."""
        stored, new = (self._usage[claim.namespace, is_new] for is_new in (False, True))
        for quota in self._decoded.quotas:
            reported = dict(quota.used)
            for name, hard in quota.hard if quota.namespace == claim.namespace else ():
                used = max(stored[name], reported[name].nano if name in reported else 0)
                if name in _charges(claim) and used + new[name] > hard.nano:
                    total = Quantity(nano=used + new[name], format=hard.format)
                    return f"quota {quota.key} limits {name} to {hard}, and {total} is needed"
        return ""

    @cached_property
    def _users(self) -> dict[str, list[Pod]]:
        users: dict[str, list[Pod]] = defaultdict(list)
        for pod in (*self._decoded.pods, *self._decoded.manifests):
            if pod.spec.volumes and not (pod.is_finished or pod.is_terminating):
                for key in _claim_keys(pod):
                    users[key].append(pod)
        return users

    @cached_property
    def _usage(self) -> dict[tuple[str, bool], Counter[str]]:
        """Return the charges by namespace, of the stored claims and of the new ones."""
        usage: dict[tuple[str, bool], Counter[str]] = defaultdict(Counter)
        for key, claim in self._storage.claims.items():
            usage[claim.namespace, key in self._storage.new_claims].update(_charges(claim))
        return usage


def _claim_keys(pod: Pod) -> list[str]:
    names = {volume.claim for volume in pod.spec.volumes if isinstance(volume, ClaimVolume)}
    return [f"{pod.namespace}/{name}" for name in sorted(names)]


def _charges(claim: VolumeClaim) -> dict[str, int]:
    """Return what a claim counts for, under the names that quotas use."""
    size = claim.requested.nano if claim.requested else 0
    charges = {"requests.storage": size, "persistentvolumeclaims": NANO}
    by_class = {f"{claim.class_name}{_CLASS_PREFIX}{name}": n for name, n in charges.items()}
    return charges | by_class | {"count/persistentvolumeclaims": NANO}
