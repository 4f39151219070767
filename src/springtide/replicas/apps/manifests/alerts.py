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
CLOCK_OFFSET_S_MAX: Final = 5
DRAIN_OVERDUE_S_MAX: Final = 300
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

    With `replicas_max` 0, only the HPA's limit is used. `is_shrunk` means that scale-down is
    enabled; without it, surplus replicas are expected.
    """

    namespace: str = ""
    name: str = ""
    kind: str = "StatefulSet"
    replicas_max: int = 0
    pull_s: int = PULL_S
    is_shrunk: bool = True

    def of(self, metric: str) -> str:
        """Return the selector for a member metric."""
        return self._matching(metric, NAMESPACE_LABEL, TARGET_NAME)

    def told(self, metric: str, label: str) -> str:
        """Return a kube-state-metrics query, relabeled to join with member metrics."""
        found = self._matching(metric, "namespace", label)
        for target, source in ((NAMESPACE_LABEL, "namespace"), (TARGET_NAME, label)):
            found = f'label_replace({found}, "{target}", "$1", "{source}", "(.*)")'
        return f"max by ({WORKLOAD_LABELS}) ({found})"

    def _matching(self, metric: str, namespace_label: str, name_label: str) -> str:
        given = ((namespace_label, self.namespace), (name_label, self.name))
        return selector(
            metric, [LabelMatcher(label=label, value=text) for label, text in given if text]
        )


class Alert(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    expression: str
    for_s: int = 0
    severity: str = "warning"
    summary: str
    description: str


def scope_of(settings: ReplicaSettings, choices: ManifestOptions) -> AlertScope:
    return AlertScope(
        namespace=choices.namespace,
        name=settings.workload.name,
        kind=settings.workload.kind,
        replicas_max=settings.limits.most,
        pull_s=-(-settings.pull.interval_ms // 1000),
        is_shrunk=choices.scale_down.is_allowed,
    )


def alerts(scope: AlertScope) -> tuple[Alert, ...]:
    return (*_decision_alerts(scope), *_scaling_alerts(scope), *_monitoring_alerts(scope))


def _decision_alerts(scope: AlertScope) -> Iterator[Alert]:
    leaders = f"sum by ({WORKLOAD_LABELS}) ({scope.of('hpa_leader')})"
    yield Alert(
        name="SpringtideReplicasInputUnknown",
        expression=f"max by ({WORKLOAD_LABELS}, policy, direction) ({scope.of('hpa_policy_valid')}) == 0",
        for_s=PULLS * scope.pull_s,
        summary=f"The metric {{{{ $labels.policy }}}} of {_WORKLOAD} is unknown.",
        description="Nothing is scaled {{ $labels.direction }} by it, and nothing is scaled down at all while a metric that is "
        "required is unknown. Look at hpa_policy_unknown_total for the reason, and whether Prometheus answers and "
        "all members are scraped.",
    )
    yield Alert(
        name="SpringtideReplicasStatusOld",
        expression=f"max by ({WORKLOAD_LABELS}) ({scope.of('hpa_status_age_seconds')}) > {STATUS_AGE_S_MAX}",
        summary=f"A member of {_WORKLOAD} has not seen the status for {{{{ $value | humanizeDuration }}}}.",
        description="It keeps its labels and follows no new round. Look at hpa_backend_errors_total of its pod, and whether "
        "it reaches the store.",
    )
    yield Alert(
        name="SpringtideReplicasNoLeader",
        expression=f"{leaders} == 0",
        for_s=NO_LEADER_S,
        severity="critical",
        summary=f"Nobody leads {_WORKLOAD}.",
        description="No number of replicas is decided until somebody does. Look whether the store answers, whether anybody "
        "holds the lock, and whether any member is neither stopping nor switched off.",
    )
    yield Alert(
        name="SpringtideReplicasTwoLeaders",
        expression=f"{leaders} > 1",
        for_s=NO_LEADER_S,
        severity="critical",
        summary=f"{{{{ $value }}}} members of {_WORKLOAD} hold themselves for the leader.",
        description="Only one of them can write, so nothing is decided twice, but a member is cut off or its clock stands. Restart "
        "the one whose hpa_status_age_seconds grows.",
    )


def _scaling_alerts(scope: AlertScope) -> Iterator[Alert]:
    floor, wanted = (
        f"max by ({WORKLOAD_LABELS}) ({scope.of(each)})" for each in (_INDEX, _EXPECTED)
    )
    limit = scope.told("kube_horizontalpodautoscaler_spec_max_replicas", "horizontalpodautoscaler")
    if scope.replicas_max:
        limit = f"({limit} or {floor} * 0 + {scope.replicas_max})"
    metric, label = _REPLICAS[scope.kind]
    differs = "!=" if scope.is_shrunk else ">"
    yield Alert(
        name="SpringtideReplicasDrainOverdue",
        expression=f"max by ({WORKLOAD_LABELS}, instance) ({scope.of('hpa_drain_overdue_seconds')}) > {DRAIN_OVERDUE_S_MAX}",
        summary=f"{_MEMBER} has not handed over for {{{{ $value | humanizeDuration }}}}.",
        description="It stays until it has, and so do all members below it. Look at what it still holds; if nothing can be "
        "saved any more, make its stateful check return false.",
    )
    yield Alert(
        name="SpringtideReplicasIndexAboveLimit",
        expression=f"{floor} > on ({WORKLOAD_LABELS}) {limit}",
        severity="critical",
        summary=f"Index {{{{ $value }}}} of {_WORKLOAD} holds state and is above the most replicas.",
        description="An autoscaler deletes whatever is above its limit at once. Raise maxReplicas of the autoscaler now, and "
        "lower it again when hpa_stateful_index has fallen.",
    )
    yield Alert(
        name="SpringtideReplicasNotFollowed",
        expression=f"{wanted} {differs} on ({WORKLOAD_LABELS}) {scope.told(metric, label)}",
        for_s=NOT_FOLLOWED_S,
        summary=f"{_WORKLOAD} should have {{{{ $value }}}} replicas and has not.",
        description="Look at the conditions of its autoscaler, whether the adapter answers, and whether a member with a higher "
        "hpa_stateful_index keeps the workload from shrinking.",
    )


def _count_pods(series: str) -> str:
    return f"count by ({WORKLOAD_LABELS}) (count by ({WORKLOAD_LABELS}, instance) ({series}))"


def _monitoring_alerts(scope: AlertScope) -> Iterator[Alert]:
    # `up` exists for every scrape target, and a pod may have several targets.
    targets = scope.of("up") if scope.name else f'up{{{TARGET_NAME}!=""}}'
    pods, reporting = _count_pods(targets), _count_pods(scope.of(_INDEX))
    yield Alert(
        name="SpringtideReplicasNumberMissing",
        expression=f"{pods} unless on ({WORKLOAD_LABELS}) {scope.of(_EXPECTED)}",
        for_s=MISSING_S,
        severity="critical",
        summary=f"No member of {_WORKLOAD} says how many replicas are wanted, though there are {{{{ $value }}}} pods.",
        description=f"The autoscaler holds meanwhile. Look whether the pods are scraped, whether {_EXPECTED} is exported under this "
        "name, and whether there is a status.",
    )
    yield Alert(
        name="SpringtideReplicasIndexMissing",
        expression=f"{pods} > on ({WORKLOAD_LABELS}) ({reporting} or {pods} * 0)",
        for_s=MISSING_S,
        summary=f"Not every one of the {{{{ $value }}}} pods of {_WORKLOAD} says whether it holds state.",
        description=f"The autoscaler may not shrink meanwhile. Look which pod is not scraped or exports no {_INDEX}.",
    )
    yield Alert(
        name="SpringtideReplicasClockOff",
        expression=f"max by ({WORKLOAD_LABELS}, instance) (abs({scope.of('hpa_clock_offset_seconds')})) > {CLOCK_OFFSET_S_MAX}",
        for_s=NO_LEADER_S,
        summary=f"The clock of {_MEMBER} is off by {{{{ $value | humanizeDuration }}}}.",
        description="It moves its labels earlier or later than the others by as much. Look whether its node keeps its time by NTP.",
    )
    yield Alert(
        name="SpringtideAdapterErrors",
        expression=_errors(),
        for_s=NO_LEADER_S,
        summary="{{ $value | humanizePercentage }} of the questions for {{ $labels.metric }} are not answered.",
        description="Autoscalers hold meanwhile. Look at springtide_adapter_answers_total for the reasons, and at "
        "springtide_adapter_queries_total for whether Prometheus answers.",
    )


def _errors() -> str:
    counted = f'springtide_adapter_answers_total{{metric=~"{"|".join(METRICS)}"%s}}[{ERROR_WINDOW}]'
    failed, every = (
        f"sum by (metric) (rate({counted % more}))" for more in (',reason!="answered"', "")
    )
    return f"{failed} / {every} > {ERROR_RATIO_MAX}"


def rule_file(scope: AlertScope) -> Document:
    return {"groups": [_group(RULE_GROUP, alerts(scope))]}


def build_prometheus_rule(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    name = f"{settings.workload.name}-replicas"
    labels = {"labels": dict(choices.monitor_labels)} if choices.monitor_labels else {}
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": name, "namespace": choices.namespace, **labels},
        "spec": {"groups": [_group(name, alerts(scope_of(settings, choices)))]},
    }


def _group(name: str, every: Iterable[Alert]) -> Document:
    return {"name": name, "rules": [_rule(each) for each in every]}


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
