"""The gang scheduler's Prometheus metrics."""

import collections
import math
from itertools import product
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from springtide.apps.gang_scheduler.namespace_metrics import NamespaceMetrics
from springtide.engine.gang_scheduler.services import is_service
from springtide.model.gang_job import Assignment, EvictionReason, MissReason

_TIME_TO_RUN_BUCKETS_S: Final = (10, 30, 60, 120, 300, 600, 1200, 3600, 10800, 21600, 43200, 86400)


class GangMetrics:
    """The metrics of one process. `returned`, `misses` and `evictions` also go into the status."""

    def __init__(self) -> None:
        self.registry = registry = CollectorRegistry()

        def gauge(name: str, text: str, *labels: str) -> Gauge:
            return Gauge(f"springtide_gang_{name}", text, labels, registry=registry)

        def counter(name: str, text: str, *labels: str) -> Counter:
            return Counter(f"springtide_gang_{name}_total", text, labels, registry=registry)

        self.returned = 0
        self.misses: collections.Counter[str] = collections.Counter()
        self.evictions: collections.Counter[str] = collections.Counter()
        self._bound = counter("bound_pods", "Pods that were bound as planned.")
        self._returns = counter("returns", "Ranks that returned to their previous node.")
        self._misses = counter("return_misses", "Ranks that went to another node.", "reason")
        self._evictions = counter(
            "evictions", "Pods that this process evicted or deleted.", "reason"
        )
        self._starts = counter(
            "starts",
            "Bound accelerator pods, by whether they returned and whether the node had their images.",
            "workload",
            "node",
            "images",
        )
        self.pre_pulls = counter("pre_pulls", "Attempts to pull images in advance.", "result")
        for labels in product(
            ("training", "inference"), ("first", "previous", "other"), ("present", "missing")
        ):
            self._starts.labels(*labels)
        self.time_to_run = Histogram(
            "springtide_gang_time_to_run_seconds",
            "Time from a pod's eviction or creation until it runs, with the rest of its gang.",
            ("workload",),
            buckets=_TIME_TO_RUN_BUCKETS_S,
            registry=registry,
        )
        for workload in ("training", "inference", "other"):
            self.time_to_run.labels(workload)
        for result in ("pulled", "failed"):
            self.pre_pulls.labels(result)
        for miss in MissReason:
            self._misses.labels(miss)
        for reason in EvictionReason:
            self._evictions.labels(reason)
        ratio = gauge("return_hit_ratio", "Share of ranks that returned, without faulty ranks.")
        ratio.set_function(lambda: math.nan if self.hit_rate is None else self.hit_rate)
        self.errors = counter("errors", "Failed API requests and cycles.", "operation")
        self.vetoes = counter("vetoes", "Allocations by Volcano that were rejected.")
        self.is_leader = gauge("leader", "1 while this process schedules.")
        self.waiting = gauge("waiting_jobs", "Jobs with pending pods.", "reason")
        self.used = gauge("queue_used", "Requests of a queue's placed pods.", "queue", "resource")
        self.fair_share = gauge("queue_fair_share", "A queue's fair share.", "queue", "resource")
        self.namespaces = NamespaceMetrics(registry)
        self.cycle = Histogram(
            "springtide_gang_cycle_duration_seconds", "Duration of a cycle.", registry=registry
        )

    @property
    def hit_rate(self) -> float | None:
        """Return the share of ranks that returned, or None if none had a previous node."""
        eligible = self.returned + self.misses.total() - self.misses[MissReason.FAULT]
        return self.returned / eligible if eligible else None

    def clear_gauges(self) -> None:
        """Withdraw what only the leader knows of the queues and of the jobs that wait."""
        self.waiting.clear()
        self.used.clear()
        self.fair_share.clear()
        self.namespaces.clear_waits()

    def count_bound(self, assignment: Assignment, *, has_images: bool = False) -> None:
        """Count a pod that is now bound, to a node that listed its images or not."""
        self._bound.inc()
        if assignment.task.count:
            node = "other" if assignment.miss else "previous"
            self._starts.labels(
                "inference" if is_service(assignment.task.pod) else "training",
                node if assignment.previous_node else "first",
                "present" if has_images else "missing",
            ).inc()
        if assignment.miss is not None:
            self.misses[assignment.miss.value] += 1
            self._misses.labels(assignment.miss).inc()
        elif assignment.previous_node:
            self.returned += 1
            self._returns.inc()

    def count_eviction(self, reason: EvictionReason) -> None:
        """Count an eviction that the API server accepted."""
        self.evictions[reason.value] += 1
        self._evictions.labels(reason).inc()
