"""Definitions of the metrics that a member exports. Exporters add the member's labels."""

from typing import Final

import msgspec

from springtide.replicas.engine.export import EXPECT, EXPECT_OBSERVED, STATEFUL_INDEX
from springtide.replicas.engine.queries import HEARTBEAT
from springtide.replicas.member import metric_rows
from springtide.replicas.member.metric_rows import Rows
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


MEMBER_METRICS: Final = (
    MemberMetric(
        name=EXPECT,
        text="Replicas that the workload should have.",
        rows=metric_rows.single(
            lambda moment: metric_rows.expected(moment, mode=ControllerMode.ACTIVE)
        ),
        has_suffix=True,
    ),
    MemberMetric(
        name=EXPECT_OBSERVED,
        text="Replicas that the workload would be given, in mode observe.",
        rows=metric_rows.single(
            lambda moment: metric_rows.expected(moment, mode=ControllerMode.OBSERVE)
        ),
        has_suffix=True,
    ),
    MemberMetric(
        name=STATEFUL_INDEX,
        text="The number of this member while it may serve or holds state, else 0.",
        rows=metric_rows.single(lambda moment: moment.snapshot.stateful_index),
        has_suffix=True,
    ),
    MemberMetric(
        name=HEARTBEAT,
        text="When this was collected, in seconds since 1970.",
        rows=metric_rows.single(lambda moment: moment.now_s),
    ),
    MemberMetric(
        name="hpa_rule_controller_status",
        text="What this member is, a bit each: leads 1, numbered by its pod 2, Ready 16, Target 32, and the phase.",
        rows=metric_rows.single(lambda moment: moment.snapshot.mask),
    ),
    MemberMetric(
        name="hpa_scaling_target",
        text="Whether new state belongs to this member.",
        rows=metric_rows.single(lambda moment: moment.snapshot.is_target),
    ),
    MemberMetric(
        name="hpa_scaling_ready",
        text="Whether this member may serve.",
        rows=metric_rows.single(lambda moment: moment.snapshot.is_ready),
    ),
    MemberMetric(
        name="hpa_leader",
        text="Whether this member decides.",
        rows=metric_rows.single(lambda moment: moment.snapshot.is_leader),
    ),
    MemberMetric(
        name="hpa_status_generation",
        text="The generation of the status that this member follows.",
        rows=metric_rows.single(metric_rows.generation),
    ),
    MemberMetric(
        name="hpa_status_age_seconds",
        text="How long ago the store last confirmed the status.",
        rows=metric_rows.single(
            lambda moment: moment.snapshot.status_age_s(int(moment.now_s * 1000))
        ),
    ),
    MemberMetric(
        name="hpa_round_phase",
        text="The phase of the round: 0 no status, 1 pending, 2 migrating, 3 waiting, 4 done.",
        rows=metric_rows.single(metric_rows.phase),
    ),
    MemberMetric(
        name="hpa_drain_overdue_seconds",
        text="For how long this member has held on to state after it should have given it up.",
        rows=metric_rows.single(lambda moment: moment.snapshot.overdue_ms / 1000),
    ),
    MemberMetric(
        name="hpa_stateful_check_registered",
        text="Whether the application says if it holds state; without that nothing is protected.",
        rows=metric_rows.single(lambda moment: moment.snapshot.has_stateful_check),
    ),
    MemberMetric(
        name="hpa_clock_offset_seconds",
        text="How far the clock of Prometheus is ahead of this member's.",
        rows=metric_rows.single(metric_rows.clock_offset_s),
    ),
    MemberMetric(
        name="hpa_suggestion",
        text="Replicas that the load asks for.",
        rows=metric_rows.suggestions,
        labels=("direction",),
    ),
    MemberMetric(
        name="hpa_policy_valid",
        text="Whether the policy's value counts in this direction.",
        rows=metric_rows.valid,
        labels=("policy", "direction"),
    ),
    MemberMetric(
        name="hpa_policy_value",
        text="The policy's total at the last pull.",
        rows=metric_rows.values,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_age_seconds",
        text="How long ago the policy was last answered.",
        rows=metric_rows.ages,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_checked",
        text="Whether coverage and age of the policy can be told; a query of one's own must say how.",
        rows=metric_rows.checked,
        labels=("policy",),
    ),
    MemberMetric(
        name="hpa_policy_unknown_total",
        text="Pulls whose value did not count, and why.",
        rows=metric_rows.unknown,
        labels=("policy", "reason"),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_label_transitions_total",
        text="How often a label of this member got a value.",
        rows=metric_rows.transitions,
        labels=("label", "to"),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_backend_errors_total",
        text="What the store did not do.",
        rows=metric_rows.backend_errors,
        labels=("op",),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_exit_total",
        text="How this member ended: drained, or forced while it still served.",
        rows=metric_rows.exits,
        labels=("kind",),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_wrong_victim_total",
        text="Members that were ended though another should have been.",
        rows=metric_rows.single(lambda moment: moment.snapshot.tally.wrong_victims),
        kind=MetricKind.COUNTER,
    ),
    MemberMetric(
        name="hpa_observer_skipped_total",
        text="Samples of observers that were skipped: failed, slow, or refused as too many or given twice.",
        rows=metric_rows.skipped,
        labels=("policy", "reason"),
        kind=MetricKind.COUNTER,
    ),
)
