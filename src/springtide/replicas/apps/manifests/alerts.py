"""Prometheus alerts for replicas, as a rule file or a PrometheusRule.

Rules that use workload or HPA state need kube-state-metrics, and never fire without it.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

from springtide.replicas.apps.manifests.hpa import METRICS
from springtide.replicas.apps.manifests.options import NAMESPACE_LABEL, Document, ManifestOptions
from springtide.replicas.engine.selectors import TARGET_NAME, selector
from springtide.replicas.model.policy import LabelMatcher
from springtide.replicas.model.settings import ReplicaSettings

RULE_GROUP: Final = "springtide-replicas"

PULL_S: Final = 180
"""Default of `metrics.pullInterval`."""
PULLS: Final = 3
STATUS_AGE_S_MAX: Final = 120
NO_LEADER_S: Final = 60
NO_TARGET_S: Final = 180
CLOCK_OFFSET_S_MAX: Final = 5
DRAIN_OVERDUE_S_MAX: Final = 300
HELD_S: Final = 300
MISSING_S: Final = 300
ERROR_RATIO_MAX: Final = 0.05
ERROR_WINDOW: Final = "5m"
NOT_FOLLOWED_S: Final = 900
WORKLOAD_LABELS: Final = f"{NAMESPACE_LABEL}, {TARGET_NAME}"
_WORKLOAD: Final = f"{{{{ $labels.{NAMESPACE_LABEL} }}}}/{{{{ $labels.{TARGET_NAME} }}}}"
_MEMBER: Final = f"{{{{ $labels.instance }}}} of {_WORKLOAD}"
_EXPECTED, _INDEX = METRICS
_REPLICAS: Final = {
    "StatefulSet": ("kube_statefulset_replicas", "statefulset"),
    "Deployment": ("kube_deployment_spec_replicas", "deployment"),
}


class AlertScope(msgspec.Struct, frozen=True, kw_only=True):
    """The workload to alert on, or every workload of a kind if `name` is empty.

    With `replicas_max` 0, only the HPA's limit is used. Without `allows_scale_down`, surplus
    replicas are expected.
    """

    namespace: str = ""
    name: str = ""
    kind: str = "StatefulSet"
    replicas_max: int = 0
    pull_s: int = PULL_S
    allows_scale_down: bool = True

    def member_selector(self, metric: str) -> str:
        """Return the selector for a member metric."""
        return self._matching(metric, NAMESPACE_LABEL, TARGET_NAME)

    def kube_state_query(self, metric: str, label: str) -> str:
        """Return a kube-state-metrics query, relabeled to join with member metrics."""
        query = self._matching(metric, "namespace", label)
        for target, source in ((NAMESPACE_LABEL, "namespace"), (TARGET_NAME, label)):
            query = f'label_replace({query}, "{target}", "$1", "{source}", "(.*)")'
        return f"max by ({WORKLOAD_LABELS}) ({query})"

    def _matching(self, metric: str, namespace_label: str, name_label: str) -> str:
        pairs = ((namespace_label, self.namespace), (name_label, self.name))
        return selector(
            metric, [LabelMatcher(label=label, value=text) for label, text in pairs if text]
        )


class Alert(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    expression: str
    for_s: int = 0
    severity: str = "warning"
    summary: str
    description: str


def scope_of(settings: ReplicaSettings, options: ManifestOptions) -> AlertScope:
    return AlertScope(
        namespace=options.namespace,
        name=settings.workload.name,
        kind=settings.workload.kind,
        replicas_max=settings.limits.maximum,
        pull_s=-(-settings.pull.interval_ms // 1000),
        allows_scale_down=options.scale_down.is_allowed,
    )


def alerts(scope: AlertScope) -> tuple[Alert, ...]:
    return (
        _no_target_alert(scope),
        *_decision_alerts(scope),
        *_scaling_alerts(scope),
        *_monitoring_alerts(scope),
    )


def _no_target_alert(scope: AlertScope) -> Alert:
    could_serve = scope.member_selector("hpa_could_serve")
    # A starting member is Target before it serves.
    targets = f"{scope.member_selector('hpa_scaling_target')} == 1 and on ({WORKLOAD_LABELS}, instance) {could_serve} == 1"
    return Alert(
        name="SpringtideReplicasNoTarget",
        expression=f"{_count_pods(f'{could_serve} == 1')} unless on ({WORKLOAD_LABELS}) ({targets})",
        for_s=NO_TARGET_S,
        severity="critical",
        summary=f"None of the {{{{ $value }}}} ready pods of {_WORKLOAD} is Target.",
        description="Nothing takes new work, and a Service that selects the labels is empty. Check "
        "`springtide replicas status` in a pod, and restart members that were told to drain.",
    )


def _decision_alerts(scope: AlertScope) -> Iterator[Alert]:
    leaders = f"sum by ({WORKLOAD_LABELS}) ({scope.member_selector('hpa_leader')})"
    yield Alert(
        name="SpringtideReplicasInputUnknown",
        expression=f"max by ({WORKLOAD_LABELS}, policy, direction) ({scope.member_selector('hpa_policy_valid')}) == 0",
        for_s=PULLS * scope.pull_s,
        summary=f"The metric {{{{ $labels.policy }}}} of {_WORKLOAD} is unknown.",
        description="This metric cannot trigger a scale-{{ $labels.direction }}, and an unknown "
        "required metric blocks all scale-down. Check hpa_policy_unknown_total for "
        "the reason, and that Prometheus is up and scrapes all members.",
    )
    yield Alert(
        name="SpringtideReplicasNeverScalesDown",
        expression=f"max by ({WORKLOAD_LABELS}, policy) ({scope.member_selector('hpa_policy_never_scales_down')}) == 1",
        summary=f"The policy {{{{ $labels.policy }}}} of {_WORKLOAD} never allows a scale-down.",
        description="The total of its query may lack members. Check that it covers all of them "
        "with coverageQuery, or accept a partial total with validity.sparse.",
    )
    yield Alert(
        name="SpringtideReplicasStatusOld",
        expression=f"max by ({WORKLOAD_LABELS}) ({scope.member_selector('hpa_status_age_seconds')}) > {STATUS_AGE_S_MAX}",
        summary=f"A member of {_WORKLOAD} has not seen the status for {{{{ $value | humanizeDuration }}}}.",
        description="It keeps its labels and misses new rounds. Check hpa_backend_errors_total "
        "for its pod, and its connection to the store.",
    )
    yield Alert(
        name="SpringtideReplicasNoLeader",
        expression=f"{leaders} == 0",
        for_s=NO_LEADER_S,
        severity="critical",
        summary=f"{_WORKLOAD} has no leader.",
        description="No scaling decisions are made. Check that the store is reachable, which "
        "member holds the lock, and that at least one member is enabled and not "
        "stopping.",
    )
    yield Alert(
        name="SpringtideReplicasTwoLeaders",
        expression=f"{leaders} > 1",
        for_s=NO_LEADER_S,
        severity="critical",
        summary=f"{{{{ $value }}}} members of {_WORKLOAD} claim to be the leader.",
        description="Only one of them can write, but a member is partitioned or its clock has "
        "stalled. Restart the one whose hpa_status_age_seconds is increasing.",
    )


def _scaling_alerts(scope: AlertScope) -> Iterator[Alert]:
    floor, desired = (
        f"max by ({WORKLOAD_LABELS}) ({scope.member_selector(name)})"
        for name in (_INDEX, _EXPECTED)
    )
    limit = scope.kube_state_query(
        "kube_horizontalpodautoscaler_spec_max_replicas", "horizontalpodautoscaler"
    )
    if scope.replicas_max:
        limit = f"({limit} or {floor} * 0 + {scope.replicas_max})"
    metric, label = _REPLICAS[scope.kind]
    operator = "!=" if scope.allows_scale_down else ">"
    yield Alert(
        name="SpringtideReplicasDrainOverdue",
        expression=f"max by ({WORKLOAD_LABELS}, instance) ({scope.member_selector('hpa_drain_overdue_seconds')}) > {DRAIN_OVERDUE_S_MAX}",
        summary=f"The drain of {_MEMBER} is overdue by {{{{ $value | humanizeDuration }}}}.",
        description="This member and all lower indexes stay until it drains. Check its remaining "
        "state; if that cannot be saved, make its stateful check return false.",
    )
    yield Alert(
        name="SpringtideReplicasScaleDownHeld",
        expression=f"max by ({WORKLOAD_LABELS}) ({scope.member_selector('hpa_scale_down_held')}) == 1",
        for_s=HELD_S,
        summary=f"{_WORKLOAD} keeps more pods than its load needs.",
        description="An update, a pod that does not serve, or an outage holds the scale-down. "
        "Check the reason with `springtide replicas status` on the leader.",
    )
    yield Alert(
        name="SpringtideReplicasScaleDownFrozen",
        expression=f"max by ({WORKLOAD_LABELS}) ({scope.member_selector('hpa_scale_down_frozen')}) == 1",
        summary=f"Scale-down of {_WORKLOAD} is frozen, because a serving pod was deleted.",
        description="Idle pods stay until you resume it. Check who lowered the Deployment's "
        "replicas, then run `springtide replicas resume` on the leader.",
    )
    yield Alert(
        name="SpringtideReplicasIndexAboveLimit",
        expression=f"{floor} > on ({WORKLOAD_LABELS}) {limit}",
        severity="critical",
        summary=f"Index {{{{ $value }}}} of {_WORKLOAD} holds state and exceeds maxReplicas.",
        description="The HPA immediately deletes pods above its limit. Raise maxReplicas now, and "
        "lower it again after hpa_stateful_index has dropped.",
    )
    yield Alert(
        name="SpringtideReplicasNotFollowed",
        expression=f"{desired} {operator} on ({WORKLOAD_LABELS}) {scope.kube_state_query(metric, label)}",
        for_s=NOT_FOLLOWED_S,
        summary=f"{_WORKLOAD} has not reached its desired {{{{ $value }}}} replicas.",
        description="Check the HPA's conditions and the log of the adapter, KEDA or the executor, "
        "and whether a member with a higher hpa_stateful_index blocks the scale-down.",
    )


def _count_pods(series: str) -> str:
    return f"count by ({WORKLOAD_LABELS}) (count by ({WORKLOAD_LABELS}, instance) ({series}))"


def _monitoring_alerts(scope: AlertScope) -> Iterator[Alert]:
    # `up` exists for every scrape target, and a pod may have several targets.
    targets = scope.member_selector("up") if scope.name else f'up{{{TARGET_NAME}!=""}}'
    pods, reporting = _count_pods(targets), _count_pods(scope.member_selector(_INDEX))
    yield Alert(
        name="SpringtideReplicasNumberMissing",
        expression=f"{pods} unless on ({WORKLOAD_LABELS}) {scope.member_selector(_EXPECTED)}",
        for_s=MISSING_S,
        severity="critical",
        summary=f"None of the {{{{ $value }}}} pods of {_WORKLOAD} exports a desired replica "
        "count.",
        description="The HPA keeps its current count. Check that the pods are scraped, that "
        f"{_EXPECTED} is exported under this name, and that a status exists.",
    )
    yield Alert(
        name="SpringtideReplicasIndexMissing",
        expression=f"{pods} > on ({WORKLOAD_LABELS}) ({reporting} or {pods} * 0)",
        for_s=MISSING_S,
        summary=f"Some of the {{{{ $value }}}} pods of {_WORKLOAD} do not export a stateful index.",
        description="This can block scale-down. Check which pod is not scraped or does not export "
        f"{_INDEX}.",
    )
    yield Alert(
        name="SpringtideReplicasClockOff",
        expression=f"max by ({WORKLOAD_LABELS}, instance) (abs({scope.member_selector('hpa_clock_offset_seconds')})) > {CLOCK_OFFSET_S_MAX}",
        for_s=NO_LEADER_S,
        summary=f"The clock of {_MEMBER} is off by {{{{ $value | humanizeDuration }}}}.",
        description="Its labels change that much earlier or later than those of its peers. Check "
        "NTP on its node.",
    )
    yield Alert(
        name="SpringtideAdapterErrors",
        expression=_error_ratio_expression(),
        for_s=NO_LEADER_S,
        summary="{{ $value | humanizePercentage }} of the requests for {{ $labels.metric }} fail.",
        description="HPAs keep their current count. Check springtide_adapter_answers_total for "
        "the reasons, and springtide_adapter_queries_total for Prometheus errors.",
    )


def _error_ratio_expression() -> str:
    template = (
        f'springtide_adapter_answers_total{{metric=~"{"|".join(METRICS)}"%s}}[{ERROR_WINDOW}]'
    )
    failed, total = (
        f"sum by (metric) (rate({template % matcher}))" for matcher in (',reason!="answered"', "")
    )
    return f"{failed} / {total} > {ERROR_RATIO_MAX}"


def rule_file(scope: AlertScope) -> Document:
    return {"groups": [_group(RULE_GROUP, alerts(scope))]}


def build_prometheus_rule(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    name = f"{settings.workload.name}-replicas"
    labels = {"labels": dict(options.monitor_labels)} if options.monitor_labels else {}
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": name, "namespace": options.namespace, **labels},
        "spec": {"groups": [_group(name, alerts(scope_of(settings, options)))]},
    }


def _group(name: str, rules: Iterable[Alert]) -> Document:
    return {"name": name, "rules": [_rule(alert) for alert in rules]}


def _rule(alert: Alert) -> Document:
    return {
        "alert": alert.name,
        "expr": alert.expression,
        **({"for": _duration(alert.for_s)} if alert.for_s else {}),
        "labels": {"severity": alert.severity},
        "annotations": {"summary": alert.summary, "description": alert.description},
    }


def _duration(seconds: int) -> str:
    minutes, rest = divmod(seconds, 60)
    return f"{seconds}s" if rest else f"{minutes}m"
