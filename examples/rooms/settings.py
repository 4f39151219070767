"""Service settings. `pace` scales all durations, so that a demo fits in a minute."""

from typing import Final

from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import Aggregation, AggregationOperator, MetricPolicy
from springtide.replicas.model.settings import (
    LabelSettings,
    PullSettings,
    ReplicaSettings,
    WindowSettings,
)
from springtide.replicas.model.workload import WorkloadIdentity

PEOPLE_PER_MEMBER: Final = 100
"""Scale-up threshold per member."""
PEOPLE_PER_MEMBER_LOW: Final = 80
"""Scale-down threshold per member."""
MEMBER_TTL_S: Final = 3.0
"""A member expires after this long without a heartbeat."""
ETCD: Final = "etcd+"
"""URL prefix that selects the etcd store."""
_MS: Final = 1000


def name_of(index: int) -> str:
    """Return the member name for an index, which starts at 1."""
    return f"rooms-{index - 1}"


def settings(pace: float = 1.0, *, members_max: int = 12) -> ReplicaSettings:
    def ms(seconds: float) -> int:
        return int(seconds * pace * _MS)

    people = MetricPolicy(
        name="people",
        aggregation=Aggregation(operator=AggregationOperator.SUM),
        up_per_replica=PEOPLE_PER_MEMBER,
        down_per_replica=PEOPLE_PER_MEMBER_LOW,
    )
    return ReplicaSettings(
        workload=WorkloadIdentity(name="rooms", kind="StatefulSet", api_version="apps/v1"),
        is_enabled=True,
        limits=ReplicaLimits(replicas_min=2, replicas_max=members_max),
        schedule=RoundSchedule(start_delay_ms=ms(20), period_ms=ms(45), scaling_delay_ms=ms(10)),
        windows=WindowSettings(up_ms=ms(10), down_ms=ms(20)),
        pull=PullSettings(interval_ms=ms(10), retry_ms=ms(3), export_interval_ms=ms(10)),
        labels=LabelSettings(init_wait_ms=ms(10)),
        custom=(people,),
        cancel_after_ms=ms(20),
    )


def down_window_s(pace: float = 1.0) -> float:
    """Return the scale-down stabilization window, which must outlast a leader failover."""
    return max(40.0 * pace, 20.0)
