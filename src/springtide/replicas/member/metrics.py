"""Definitions of the metrics that a member exports. Exporters add the member's labels."""

from typing import Final

import msgspec

from springtide.replicas.engine.export import (
    EXPECT,
    EXPECT_OBSERVED,
    MEMBER_INDEX,
    STATEFUL_INDEX,
    WORKLOAD_FLOOR,
)
from springtide.replicas.engine.queries import HEARTBEAT
from springtide.replicas.member import metric_rows
from springtide.replicas.member.metric_rows import Rows
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.policy import MetricKind


class MemberMetric(msgspec.Struct, frozen=True, kw_only=True):
    """A metric's exported name, help `text` and sample function."""

    name: str
    text: str
    rows: Rows
    labels: tuple[str, ...] = ()
    kind: MetricKind = MetricKind.GAUGE
    has_suffix: bool = False


def _could_serve(snapshot: Snapshot) -> bool | None:
    if snapshot.mode is not ControllerMode.ACTIVE:
        return None
    for member in snapshot.members:
        if member.boot == snapshot.boot:
            return member.is_alive and member.is_pod_ready and not snapshot.is_starting
    return None


MEMBER_METRICS: Final = (
    MemberMetric(
        name=EXPECT,
        text="Desired number of replicas.",
        rows=metric_rows.single(
            lambda inputs: metric_rows.expected(inputs, mode=ControllerMode.ACTIVE)
        ),
        has_suffix=True,
    ),
    MemberMetric(
        name=EXPECT_OBSERVED,
        text="Desired number of replicas in observe mode; not applied.",
        rows=metric_rows.single(
            lambda inputs: metric_rows.expected(inputs, mode=ControllerMode.OBSERVE)
        ),
        has_suffix=True,
    ),
    MemberMetric(
        name=STATEFUL_INDEX,
        text="Highest member index known to be Ready or to hold state; 0 if none.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.stateful_index),
        has_suffix=True,
    ),
    MemberMetric(
        name=WORKLOAD_FLOOR,
        text="Replicas needed to keep every pod that may hold state, scraped or not; absent "
        "without a current view of the store.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.workload_floor),
    ),
    MemberMetric(
        name=MEMBER_INDEX,
        text="This member's index.",
        rows=metric_rows.single(
            lambda inputs: inputs.snapshot.index if inputs.snapshot.has_ordinal else None
        ),
    ),
    MemberMetric(
        name=HEARTBEAT,
        text="Unix time of this collection.",
        rows=metric_rows.single(lambda inputs: inputs.now_s),
    ),
    MemberMetric(
        name="hpa_rule_controller_status",
        text="Status bit mask: leader 1, has an ordinal 2, Ready 16, Target 32, and the round "
        "phase.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.mask),
    ),
    MemberMetric(
        name="hpa_scaling_target",
        text="Whether this member takes new state.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.is_target),
    ),
    MemberMetric(
        name="hpa_scaling_ready",
        text="Whether this member may serve.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.is_ready),
    ),
    MemberMetric(
        name="hpa_could_serve",
        text="Whether this member has started in a ready pod that is not deleted; absent unless the "
        "mode is active.",
        rows=metric_rows.single(lambda inputs: _could_serve(inputs.snapshot)),
    ),
    MemberMetric(
        name="hpa_leader",
        text="Whether this member is the leader.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.is_leader),
    ),
    MemberMetric(
        name="hpa_status_generation",
        text="The generation of the status that this member follows.",
        rows=metric_rows.single(metric_rows.generation),
    ),
    MemberMetric(
        name="hpa_status_age_seconds",
        text="Time since the store last confirmed the status.",
        rows=metric_rows.single(
            lambda inputs: inputs.snapshot.status_age_s(int(inputs.now_s * 1000))
        ),
    ),
    MemberMetric(
        name="hpa_round_phase",
        text="The phase of the round: 0 no status, 1 pending, 2 migrating, 3 waiting, 4 done.",
        rows=metric_rows.single(metric_rows.phase),
    ),
    MemberMetric(
        name="hpa_drain_overdue_seconds",
        text="Time that this member has held state past its drain deadline.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.overdue_ms / 1000),
    ),
    MemberMetric(
        name="hpa_stateful_check_registered",
        text="Whether a stateful check is registered; without one, state is unprotected.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.has_stateful_check),
    ),
    MemberMetric(
        name="hpa_clock_offset_seconds",
        text="Prometheus clock minus this member's clock.",
        rows=metric_rows.single(metric_rows.clock_offset_s),
    ),
    MemberMetric(
        name="hpa_suggestion",
        text="Replica count suggested by the load.",
        rows=metric_rows.suggestions,
        labels=("direction",),
    ),
    MemberMetric(
        name="hpa_policy_valid",
        text="Whether the policy's value is valid for this direction.",
        rows=metric_rows.valid,
        labels=("policy", "direction"),
    ),
    MemberMetric(
        name="hpa_policy_value",
        text="The policy's total at the last poll.",
        rows=metric_rows.values,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_age_seconds",
        text="Age of the policy's last result.",
        rows=metric_rows.ages,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_checked",
        text="Whether coverage and data age are checked.",
        rows=metric_rows.checked,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_never_scales_down",
        text="1 for a policy whose query needs coverageQuery or validity.sparse to scale down.",
        rows=metric_rows.never_scales_down,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_unknown_total",
        text="Polls with an unusable value, by reason.",
        rows=metric_rows.unknown,
        labels=("policy", "reason"),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_label_transitions_total",
        text="Label changes of this member.",
        rows=metric_rows.transitions,
        labels=("label", "to"),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_backend_errors_total",
        text="Failed store operations.",
        rows=metric_rows.backend_errors,
        labels=("op",),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_exit_total",
        text="Member exits by kind: drained, or forced while Ready.",
        rows=metric_rows.exits,
        labels=("kind",),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_wrong_victim_total",
        text="Serving members that a scale-down deleted.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.tally.wrong_victims),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_scale_down_held",
        text="1 on the leader while surplus pods stay for another reason than a window, a round "
        "or a drain, otherwise 0.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.is_held),
    ),
    MemberMetric(
        name="hpa_scale_down_frozen",
        text="1 on the leader while a wrong deletion has stopped scale-down, otherwise 0.",
        rows=metric_rows.single(lambda inputs: inputs.snapshot.is_frozen),
    ),
    MemberMetric(
        name="hpa_observer_skipped_total",
        text="Skipped observer samples: failed, slow, or refused (duplicate or over the series "
        "limit).",
        rows=metric_rows.skipped,
        labels=("policy", "reason"),
        kind=MetricKind.COUNTER,
    ),
)
