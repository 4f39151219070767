"""Adds up what the selected pods hold, by namespace, workload, queue or label."""

from collections import defaultdict
from collections.abc import Callable, Iterable

from springtide.apps.usage.accounts import NO_LABEL, ChargeKey, NodeAccount
from springtide.apps.usage.amounts import Charge
from springtide.apps.usage.report import ConsumerUsage
from springtide.base import kueue_keys
from springtide.model.gang import GangApi
from springtide.model.gang_job import DEFAULT_QUEUE
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION

Rows = tuple[ConsumerUsage, ...]


class Consumers:
    def __init__(self, decoded: DecodedInput, accounts: Iterable[NodeAccount]) -> None:
        self._decoded = decoded
        self._holders = [holder for account in accounts for holder in account.holders]
        self._charges = defaultdict[ChargeKey, Charge](Charge)
        for holder in self._holders:
            self._charges[holder.key].merge(holder.charge)

    def total(self) -> ConsumerUsage | None:
        return next(iter(self._regroup(lambda *_: "Selected")), None)

    def namespaces(self) -> Rows:
        return self._regroup(lambda workload, _: workload.split("/")[1])

    def workloads(self) -> Rows:
        return self._regroup(lambda workload, _: workload)

    def queues(self) -> Rows:
        queue_of = _queue_finder(self._decoded)
        return self._regroup(lambda _, pod: queue_of(pod) if pod else "")

    def labels(self, key: str) -> Rows:
        charges = (holder.charge for holder in self._holders)
        return _rows(((c.pod and c.pod.labels.get(key)) or NO_LABEL, c) for c in charges)

    def _regroup(self, row_name: Callable[[str, Pod | None], str]) -> Rows:
        return _rows((row_name(key[0], row.pod), row) for key, row in self._charges.items())


def _rows(named: Iterable[tuple[str, Charge]]) -> Rows:
    charges = defaultdict[str, Charge](Charge)
    for name, charge in named:
        if name:
            charges[name].merge(charge)
    rows = (
        ConsumerUsage(
            name=name,
            pods=charge.pods,
            devices=round(charge.devices, 3),
            memory_mib=charge.memory_mib,
            price=charge.full_price,
            models=tuple(sorted(charge.models)),
            known_price=charge.known_price,
            wasted_devices=round(charge.wasted.devices, 3),
            monthly_waste=charge.wasted.cost().monthly_price,
        )
        for name, charge in charges.items()
    )
    return tuple(sorted(rows, key=lambda row: (-row.devices, row.name)))


def _queue_finder(decoded: DecodedInput) -> Callable[[Pod], str]:
    """Return a function that names a running pod's ClusterQueue or Volcano queue, or ''."""
    volcano = {
        (group.namespace, group.name): group.queue
        for group in decoded.pod_groups
        if group.api == GangApi.VOLCANO
    }
    find_workload = None
    if decoded.kueue:
        from springtide.state.kueue.jobs import workload_finder  # noqa: PLC0415 - rarely needed

        find_workload = workload_finder(decoded)

    def queue_of(pod: Pod) -> str:
        workload = find_workload(pod) if find_workload else None
        if name := (workload and workload.cluster_queue) or pod.labels.get(kueue_keys.ADMITTED_BY):
            return name
        annotated = pod.annotations.get(QUEUE_ANNOTATION, "")
        for link in pod.gang_links:
            if (key := (pod.namespace, link.name)) in volcano:
                return volcano[key] or annotated or DEFAULT_QUEUE
        return annotated

    return queue_of
