"""The part of Kueue's objects that the gang scheduler watches: quotas, and who has them.

A cluster may have thousands of Workloads that change all the time, so each is converted alone.
"""

from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from springtide.base.kueue_keys import GROUP
from springtide.model.kueue import KueueObjects, Workload
from springtide.wire.k8s.admission_input import AdmissionObjects
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed
from springtide.wire.k8s.kinds import CUSTOM_DECODER
from springtide.wire.k8s.kueue.reader import KueueReader
from springtide.wire.k8s.kueue.workloads import WorkloadConverter

Record = CustomObject | Workload | None


def read_record(kind: str, data: msgspec.Raw, cache: DecodeCache) -> Record:
    """Return what is kept of an object; nothing of a Workload that has never had quota."""
    resource = replace(decode_typed(data.copy(), CUSTOM_DECODER), kind=kind)
    item = CustomObject(group=GROUP, source="the cluster", resource=resource)
    if kind != "Workload":
        return item
    workload = WorkloadConverter(cache, AdmissionObjects(), None).convert(item)
    if workload is None or not (workload.cluster_queue or workload.is_evicted):
        return None
    return replace(workload, pod_sets=())


class WatchedKueue:
    """Holds the records of `read_record`."""

    def __init__(self) -> None:
        self._workloads: dict[str, Workload] = {}
        self._queues: dict[tuple[str, str], CustomObject] = {}
        self._objects: KueueObjects | None = None

    def apply(self, kind: str, records: Iterable[tuple[str, Record]]) -> None:
        """Store records by their key. None removes one."""
        for key, record in records:
            if isinstance(record, Workload):
                self._workloads[key] = record
            elif kind == "Workload":
                self._workloads.pop(key, None)
            elif record is None:
                self._queues.pop((kind, key), None)
                self._objects = None
            else:
                self._queues[kind, key] = record
                self._objects = None

    def objects(self) -> KueueObjects:
        if self._objects is None:
            reader = KueueReader(self._queues.values(), DecodeCache(), AdmissionObjects(), None)
            self._objects = reader.objects
        return replace(self._objects, workloads=tuple(self._workloads.values()))
