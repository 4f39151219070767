"""Reads what Kueue's objects say about a job. Kueue's admission is not simulated."""

from collections import Counter
from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.model.resources import amounts
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.decode_cache import parse_resources
from springtide.wire.k8s.workloads import namespace_of

GROUP: Final = "kueue.x-k8s.io"
QUEUE_LABEL: Final = f"{GROUP}/queue-name"
MANAGED_LABEL: Final = f"{GROUP}/managed"
ADMISSION_GATE: Final = f"{GROUP}/admission"
PARTIAL_ADMISSION: Final = f"{GROUP}/job-min-parallelism"
DEFAULT_QUEUE: Final = "default"


class ClusterQueue(msgspec.Struct, frozen=True, kw_only=True):
    """`quota` is the nominal quota of all flavors together. A queue in a cohort may borrow more."""

    name: str
    quota: dict[str, int]
    has_cohort: bool


class Workload(msgspec.Struct, frozen=True, kw_only=True):
    """Kueue's record of a job. `message` is Kueue's reason for not admitting it, if it gave one."""

    namespace: str
    name: str
    queue: str
    owner_uids: tuple[str, ...]
    is_admitted: bool
    message: str


class KueueObjects:
    """The queues and the unfinished Workloads of an input. A malformed object counts as absent."""

    def __init__(self, objects: Iterable[CustomObject]) -> None:
        self.local_queues: dict[tuple[str, str], str] = {}
        self.cluster_queues: dict[str, ClusterQueue] = {}
        self.workloads: list[Workload] = []
        for item in objects:
            if item.group == GROUP:
                try:
                    self._add(item)
                except MalformedObjectError:
                    continue
        self.by_owner = {uid: item for item in self.workloads for uid in item.owner_uids}

    def cluster_queue(self, namespace: str, local_queue: str) -> ClusterQueue | None:
        return self.cluster_queues.get(self.local_queues.get((namespace, local_queue), ""))

    def _add(self, item: CustomObject) -> None:
        root, metadata = to_field(item.resource), item.resource.metadata
        namespace, spec = namespace_of(metadata), root["spec"]
        if item.resource.kind == "LocalQueue":
            self.local_queues[namespace, metadata.name] = spec["clusterQueue"].text()
        elif item.resource.kind == "ClusterQueue":
            self.cluster_queues[metadata.name] = ClusterQueue(
                name=metadata.name,
                quota=_nominal_quota(spec),
                # The field is `cohort` in v1beta1.
                has_cohort=bool(spec["cohortName"].text() or spec["cohort"].text()),
            )
        elif item.resource.kind == "Workload" and "Finished" not in item.conditions("True"):
            unmet = item.conditions("False")
            reasons = (unmet[name] for name in ("QuotaReserved", "Admitted") if name in unmet)
            self.workloads.append(
                Workload(
                    namespace=namespace,
                    name=metadata.name,
                    queue=spec["queueName"].text(),
                    owner_uids=tuple(owner.uid for owner in metadata.owner_references),
                    is_admitted="Admitted" in item.conditions("True"),
                    message=next((item.message or item.reason for item in reasons), ""),
                )
            )


def _nominal_quota(spec: Field) -> dict[str, int]:
    total: Counter[str] = Counter()
    for entry in spec.select("resourceGroups.*.flavors.*.resources.*"):
        quota = {entry["name"].text(): entry["nominalQuota"].value or 0}
        total.update(amounts(parse_resources(quota, entry.path)))
    return dict(total)
