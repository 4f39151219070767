"""Fixtures for member metrics: fake usage, manual clocks and a scrape parser."""

from typing import Final

from prometheus_client.parser import text_string_to_metric_families

from springtide.base.clock import WallClock
from springtide.replicas.member.collector import registry_of, render_metrics
from springtide.replicas.member.exporter import BuiltInLoad, MemberExporter, MetricNaming
from springtide.replicas.member.observers import Observers
from springtide.replicas.member.process_load import ProcessLoad, RecentTasks
from springtide.replicas.member.snapshot import MemberCounters, PolicySnapshot, Snapshot
from springtide.replicas.model.policy import MetricKind, MetricPolicy
from springtide.replicas.model.settings import PullSettings, ReplicaSettings
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.workload import WorkloadIdentity

NOW_MS: Final = 1_700_000_000_000
EXPORT_S: Final = 10.0
WORKLOAD: Final = WorkloadIdentity(
    name="chat",
    kind="StatefulSet",
    api_version="apps/v1",
    environment="live",
    service="chat",
    service_namespace="game",
)
ROOMS: Final = MetricPolicy(name="rooms")
SENT: Final = MetricPolicy(name="sent", unit="By", kind=MetricKind.COUNTER)
SETTINGS: Final = ReplicaSettings(
    workload=WORKLOAD,
    is_enabled=True,
    built_in=(MetricPolicy(name="hpa_rule_recent_max_task_count", unit="count"),),
    custom=(ROOMS, SENT),
    pull=PullSettings(interval_ms=20_000, labels={"zone.name": "a"}),
)
STATUS: Final = ScalingStatus(current=3, expect=5, start_ms=1, end_ms=2, scaling_ms=3, generation=7)
ROOMS_SNAPSHOT: Final = PolicySnapshot(
    name="rooms",
    value=450.0,
    pulled_ms=NOW_MS - 4_000,
    down_unknown="coverage",
    unknown_counts={"coverage": 2},
)
LEADER: Final = Snapshot(
    name="chat-0",
    is_enabled=True,
    is_leader=True,
    is_ready=True,
    is_target=True,
    has_stateful_check=True,
    status=STATUS,
    status_confirmed_ms=NOW_MS - 1_500,
    expected=5,
    stateful_index=1,
    mask=0x833,
    clock_offset_ms=-250,
    suggestion_up=5,
    policies=(ROOMS_SNAPSHOT,),
    tally=MemberCounters(
        label_transitions={("hpa_scaling_target", "1"): 1},
        backend_errors={"renew": 3},
        exits={"drained": 1},
    ),
)


class ManualTime:
    """A monotonic and a wall clock, advanced through `elapsed_s`."""

    def __init__(self) -> None:
        self.elapsed_s = 0.0

    def monotonic_s(self) -> float:
        return self.elapsed_s

    def unix_s(self) -> float:
        return NOW_MS / 1000 + self.elapsed_s


class FakeUsage:
    def __init__(self) -> None:
        self.processor: float | None = 0.0
        self.loop: float | None = 0.0
        self.resident: int | None = 1 << 20

    def processor_s(self) -> float | None:
        return self.processor

    def loop_s(self) -> float | None:
        return self.loop

    def resident_bytes(self) -> int | None:
        return self.resident


class ScrapedMember:
    def __init__(
        self,
        snapshot: Snapshot = LEADER,
        settings: ReplicaSettings = SETTINGS,
        *,
        suffix: str = "",
        wall_clock: WallClock | None = None,
        has_load: bool = True,
    ) -> None:
        self.snapshot = snapshot
        self.clock = ManualTime()
        self.usage = FakeUsage()
        self.observers = Observers(self.clock, spawn=lambda work: work())
        self.tasks = RecentTasks(self.clock, period_s=EXPORT_S)
        process = ProcessLoad(self.usage, self.clock, export_interval_s=EXPORT_S)
        self.exporter = MemberExporter(
            lambda: self.snapshot,
            settings,
            observers=self.observers,
            load=BuiltInLoad(process=process, tasks=self.tasks) if has_load else None,
            calendar=wall_clock or self.clock,
            naming=MetricNaming(suffix=suffix, discovery_labels={"zone": "b"}),
        )
        self.registry = registry_of(self.exporter)

    def scrape(self) -> str:
        """Return the exposition text."""
        return render_metrics(self.registry).decode()

    def samples(self, name: str) -> list[tuple[dict[str, str], float]]:
        """Return a metric's samples without the common labels."""
        shared = self.exporter.labels()
        return [
            (
                {key: value for key, value in sample.labels.items() if key not in shared},
                sample.value,
            )
            for family in text_string_to_metric_families(self.scrape())
            for sample in family.samples
            if sample.name == name
        ]

    def value(self, name: str) -> float | None:
        """Return the one value of a metric, None if there is none."""
        values = [value for _, value in self.samples(name)]
        assert len(values) <= 1
        return values[0] if values else None
