"""Collects a member's metrics from its latest snapshot, without blocking, in any thread.

`collector` exposes them to Prometheus and `telemetry` to OpenTelemetry.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

import msgspec

from springtide.base.clock import Clock, WallClock
from springtide.edge.usage import MachineUsage
from springtide.replicas.engine.config import policies
from springtide.replicas.engine.export import EXPECT, EXPECT_OBSERVED, STATEFUL_INDEX
from springtide.replicas.engine.metric_names import label_name, series_name
from springtide.replicas.engine.poll_schedule import received_ago_ms_max
from springtide.replicas.member.metric_rows import CollectionInput
from springtide.replicas.member.metrics import MEMBER_METRICS, MemberMetric
from springtide.replicas.member.observers import Labels, Observers
from springtide.replicas.member.process_load import ProcessLoad, RecentTasks
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.policy import MetricKind, MetricPolicy
from springtide.replicas.model.settings import ReplicaSettings

UNKNOWN_SERVICE: Final = "UNKNOWN"
_DISCOVERED: Final = (EXPECT, EXPECT_OBSERVED, STATEFUL_INDEX)


class BuiltInLoad(msgspec.Struct, frozen=True, kw_only=True):
    """The built-in observers of a process."""

    process: ProcessLoad
    tasks: RecentTasks


def built_in_load(clock: Clock, settings: ReplicaSettings) -> BuiltInLoad:
    """Create the observers of this process. Call it in the event loop's thread."""
    interval_s = settings.pull.export_interval_ms / 1000
    process = ProcessLoad(MachineUsage(), clock, export_interval_s=interval_s)
    return BuiltInLoad(process=process, tasks=RecentTasks(clock, period_s=interval_s))


class MetricNaming(msgspec.Struct, frozen=True, kw_only=True):
    """Naming options for compatibility with other fleets.

    `suffix` (such as `_count`) and `discovery_labels` apply only to the replica and index metrics.
    `service` is the default service name.
    """

    suffix: str = ""
    service: str = ""
    discovery_labels: dict[str, str] = {}


class CollectedMetric(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    text: str
    kind: MetricKind
    samples: list[tuple[dict[str, str], float]]


class MemberExporter:
    """A sidecar passes no `load`, because its own process is not what is being scaled."""

    def __init__(
        self,
        snapshot: Callable[[], Snapshot],
        settings: ReplicaSettings,
        *,
        observers: Observers | None,
        load: BuiltInLoad | None,
        calendar: WallClock,
        naming: MetricNaming | None = None,
    ) -> None:
        self._snapshot = snapshot
        self.observers = observers
        self.load = load
        self._wall_clock = calendar
        self.naming = naming or MetricNaming()
        self.reload(settings)

    def reload(self, settings: ReplicaSettings) -> None:
        """Apply new labels, policies and export interval."""
        self._settings = settings
        self.policies = _by_metric(policies(settings))
        if self.load is not None:
            interval_s = settings.pull.export_interval_ms / 1000
            self.load.process.export_interval_s = self.load.tasks.period_s = interval_s

    def collect(self) -> Iterator[CollectedMetric]:
        """Yield all metrics, including those without samples."""
        inputs, labels = self.capture(), self.labels()
        for metric in MEMBER_METRICS:
            yield self._series(metric, inputs, labels)
        for name, text in BUILT_IN.items():
            yield self._built_in(name, text, labels)
        for name in self.policies:
            custom = self._custom(name, labels)
            if custom is not None:
                yield custom

    def member_metric(self, figure: MemberMetric) -> CollectedMetric:
        """Collect one of `MEMBER_METRICS`."""
        return self._series(figure, self.capture(), self.labels())

    def built_in(self, name: str) -> CollectedMetric:
        """Collect one process metric."""
        return self._built_in(name, BUILT_IN[name], self.labels())

    def custom(self, name: str) -> CollectedMetric | None:
        """Collect one application metric, or return None if there is no such metric."""
        return self._custom(name, self.labels())

    def capture(self) -> CollectionInput:
        """Capture the input of a collection."""
        return CollectionInput(
            snapshot=self._snapshot(),
            now_s=self._wall_clock.unix_s(),
            answer_ms_max=received_ago_ms_max(self._settings.pull),
            skipped=self.observers.skipped() if self.observers is not None else {},
        )

    def labels(self) -> dict[str, str]:
        """Return the member's labels. `job` and `instance` are left to the scraper."""
        workload = self._settings.workload
        defaults = {
            "deployment_environment_name": workload.environment,
            "service_namespace": workload.service_namespace,
            "service_name": workload.service or self.naming.service or UNKNOWN_SERVICE,
            "service_instance_id": self._snapshot().name,
            "hpa_target_kind": workload.kind,
            "hpa_target_name": workload.name,
            "hpa_target_api_version": workload.api_version,
        }
        added = {label_name(name): value for name, value in self._settings.pull.labels.items()}
        return {name: value for name, value in {**defaults, **added}.items() if value}

    def name(self, figure: MemberMetric) -> str:
        return figure.name + (self.naming.suffix if figure.has_suffix else "")

    def _series(
        self, metric: MemberMetric, inputs: CollectionInput, labels: Mapping[str, str]
    ) -> CollectedMetric:
        shared = dict(labels)
        if metric.name in _DISCOVERED:
            added = self.naming.discovery_labels
            shared = {**{label_name(name): value for name, value in added.items()}, **shared}
        samples = [
            ({**shared, **dict(zip(metric.labels, label_values, strict=True))}, float(value))
            for label_values, value in metric.rows(inputs)
        ]
        return CollectedMetric(
            name=self.name(metric), text=metric.text, kind=metric.kind, samples=samples
        )

    def _built_in(self, name: str, text: str, labels: Mapping[str, str]) -> CollectedMetric:
        """Read a process metric; an application observer overrides it."""
        observed = self._observed(self.policies.get(name))
        if observed is not None:
            samples = _labelled(observed, labels)
        else:
            value = None if self.load is None else _READ[name](self.load)
            samples = [] if value is None else [(dict(labels), float(value))]
        return CollectedMetric(name=name, text=text, kind=MetricKind.GAUGE, samples=samples)

    def _custom(self, name: str, labels: Mapping[str, str]) -> CollectedMetric | None:
        policy = self.policies.get(name)
        if (
            policy is None
            or name in BUILT_IN
            or any(self.name(metric) == name for metric in MEMBER_METRICS)
        ):
            return None
        observed = self._observed(policy)
        if observed is None:
            return None
        samples = _labelled(observed, labels)
        text = f"Application-reported value for the policy {policy.name}."
        return CollectedMetric(name=name, text=text, kind=policy.kind, samples=samples)

    def _observed(self, policy: MetricPolicy | None) -> list[tuple[Labels, float]] | None:
        """Return a policy's samples, or None if it has no observer."""
        observers = self.observers
        if policy is None or observers is None or not observers.has(policy.name):
            return None
        return observers.samples(policy.name)


BUILT_IN: Final = {
    "hpa_rule_cpu_permillage": "Recent CPU usage of this process, in millicores.",
    "hpa_rule_main_thread_cpu_permillage": "Recent CPU usage of the event loop thread, in millicores.",
    "hpa_rule_memory_bytes": "Resident memory of this process.",
    "hpa_rule_recent_max_task_count": "Recent peak number of concurrent tasks.",
}
_READ: Final[dict[str, Callable[[BuiltInLoad], int | None]]] = {
    "hpa_rule_cpu_permillage": lambda load: load.process.cpu_permillage(),
    "hpa_rule_main_thread_cpu_permillage": lambda load: load.process.main_thread_permillage(),
    "hpa_rule_memory_bytes": lambda load: load.process.memory_bytes(),
    "hpa_rule_recent_max_task_count": lambda load: load.tasks.recent_max(),
}


def _by_metric(configured: Iterable[MetricPolicy]) -> dict[str, MetricPolicy]:
    """Index policies by series name; the first of duplicates wins."""
    by_name: dict[str, MetricPolicy] = {}
    for policy in configured:
        by_name.setdefault(series_name(policy), policy)
    return by_name


def _labelled(
    samples: Iterable[tuple[Labels, float]], labels: Mapping[str, str]
) -> list[tuple[dict[str, str], float]]:
    """Add the member's labels, which override the observer's."""
    return [({**dict(sample_labels), **labels}, value) for sample_labels, value in samples]
