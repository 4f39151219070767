"""What the queues of Kueue and Volcano can still admit, and which of them a pod draws on."""

from collections.abc import Collection, Iterator

from springtide.model.admission import QueueName, QueueQuota
from springtide.model.pod import Pod
from springtide.state.kueue.decisions import SYSTEM as KUEUE
from springtide.state.kueue.decisions import KueueDecisions
from springtide.state.kueue.jobs import workload_finder
from springtide.state.queues.admission import AdmittedState
from springtide.state.queues.volcano import VolcanoQuotas
from springtide.state.queues.volcano_limits import SYSTEM as VOLCANO
from springtide.wire.documents import DecodedInput


class QueueQuotas:
    def __init__(self, decoded: DecodedInput, state: AdmittedState) -> None:
        kueue = state.kueue
        # A job that Kueue has not seen takes no quota, and must not displace a stored Workload.
        if kueue is None or kueue.has_new_jobs:
            kueue = KueueDecisions(decoded, ())
        self._admissions = state.admissions
        self._kueue = kueue
        self._kueue_quotas = tuple(kueue.quotas())
        self._workload_of = workload_finder(decoded) if decoded.kueue else None
        admitted = {uid for uid, item in state.admissions.items() if not item.holds_pods}
        self._volcano = VolcanoQuotas(decoded, state, admitted) if decoded.queues else None

    def left(self, resources: Collection[str]) -> Iterator[QueueQuota]:
        """Yield what each queue can admit: of what it limits, and of `resources` if it need not."""
        yield from self._kueue_quotas
        if self._volcano:
            yield from self._volcano.left(resources)

    def queues_of(self, pod: Pod) -> tuple[QueueName, ...]:
        """Return the queues whose quota a pod uses or waits for: at most one of each system."""
        names = {}
        if self._workload_of:
            names[KUEUE] = self._kueue.queues.queue_of(pod, self._workload_of(pod))
        if self._volcano:
            names[VOLCANO] = self._volcano.queue_by_uid.get(pod.uid, "")
        if admission := self._admissions.get(pod.uid):
            names[admission.system] = admission.quota_queue or admission.queue
        return tuple(QueueName(*item) for item in names.items() if item[1])
