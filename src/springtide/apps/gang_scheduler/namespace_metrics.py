"""The gang scheduler's metrics by namespace: evictions, lost work and inference that waits."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge

from springtide.base.kueue_keys import ADMISSION_GATE, TOPOLOGY_GATE
from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.services import is_service
from springtide.model.gang_job import Job
from springtide.model.pod import Pod

NAMESPACES_MAX: Final = 500
OTHERS: Final = "_other"
"""The label of all further namespaces. No namespace can have this name."""
UNUSED_S_MAX: Final = 3600.0
"""How long a namespace without pods keeps its series."""
_KUEUE_GATES: Final = frozenset({ADMISSION_GATE, TOPOLOGY_GATE})


class NamespaceMetrics:
    """Metrics by namespace. Counters start with the first pod, as `increase()` needs a baseline."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._used_s: dict[str, float] = {}
        self._evictions = Counter(
            "springtide_gang_job_evictions_total",
            "Evictions of jobs, each of one or more pods.",
            ["namespace"],
            registry=registry,
        )
        self._lost = Counter(
            "springtide_gang_lost_device_hours_total",
            "Work that evictions have cost. It is assumed for a job that states no checkpoint.",
            ["namespace"],
            registry=registry,
        )
        self._waiting = Gauge(
            "springtide_gang_waiting_inference_pods",
            "Device pods of services that wait for a node or for Kueue.",
            ["namespace"],
            registry=registry,
        )
        self._wait = Gauge(
            "springtide_gang_inference_wait_seconds",
            "Age of the oldest device pod of a service that waits for a node or for Kueue.",
            ["namespace"],
            registry=registry,
        )

    def observe(self, jobs: Collection[Job], now_s: float) -> None:
        """Update the series from a cycle's jobs, and drop those of unused namespaces."""
        for namespace in sorted({job.key.partition("/")[0] for job in jobs}):
            if namespace in self._used_s or len(self._used_s) < NAMESPACES_MAX:
                self._used_s[namespace] = now_s
            self._evictions.labels(self._label(namespace))
            self._lost.labels(self._label(namespace))
        for namespace, used_s in list(self._used_s.items()):
            if now_s - used_s >= UNUSED_S_MAX:
                del self._used_s[namespace]
                self._evictions.remove(namespace)
                self._lost.remove(namespace)
        waits_s = defaultdict(list)
        for pod in _waiting_inference(jobs):
            created_s = parse_timestamp(pod.created) or now_s
            waits_s[self._label(pod.namespace)].append(max(now_s - created_s, 0))
        self.clear_waits()
        for label, waits in waits_s.items():
            self._waiting.labels(label).set(len(waits))
            self._wait.labels(label).set(max(waits))

    def clear_waits(self) -> None:
        self._waiting.clear()
        self._wait.clear()

    def count_eviction(self, namespace: str, lost_device_hours: float) -> None:
        self._evictions.labels(self._label(namespace)).inc()
        self._lost.labels(self._label(namespace)).inc(lost_device_hours)

    def _label(self, namespace: str) -> str:
        return namespace if namespace in self._used_s else OTHERS


def _waiting_inference(jobs: Iterable[Job]) -> Iterator[Pod]:
    for job in jobs:
        if len(job.running) == len(job.tasks):
            continue
        for task in job.tasks:
            pod = task.pod
            if pod.node_name or not task.count or not is_service(pod):
                continue
            # Placeholders, and pods behind anyone else's gate, wait on purpose.
            if pod.spec.priority >= 0 and _KUEUE_GATES.issuperset(pod.spec.scheduling_gates):
                yield pod
