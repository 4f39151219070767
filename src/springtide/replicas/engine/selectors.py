"""Label matchers that scope a query to one workload.

Policy matchers override shared ones, which override automatic ones. `job` and `instance` are never
matched automatically, because exporters rewrite them.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.replicas.engine.metric_names import label_name
from springtide.replicas.model.policy import LabelMatcher
from springtide.replicas.model.workload import WorkloadIdentity

TARGET_NAME: Final = "hpa_target_name"
NAMESPACE_LABEL: Final = "k8s_namespace_name"
_ESCAPES: Final = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


def selectors(
    workload: WorkloadIdentity,
    *,
    added: Iterable[LabelMatcher] = (),
    exact: Iterable[LabelMatcher] = (),
    without: Iterable[str] = (),
) -> tuple[LabelMatcher, ...]:
    """Return the matchers of a query, by label; the labels of `exact` are not normalized."""
    by_label = {matcher.label: matcher for matcher in _automatic(workload)}
    for matcher in added:
        label = label_name(matcher.label)
        by_label[label] = msgspec.structs.replace(matcher, label=label)
    by_label.update((matcher.label, matcher) for matcher in exact)
    omitted = {label_name(name) for name in without}
    return tuple(by_label[label] for label in sorted(by_label) if label not in omitted)


def selector(name: str, matchers: Iterable[LabelMatcher]) -> str:
    """Return an instant vector selector."""
    conditions = ",".join(
        f"{matcher.label}{matcher.operator}{quote(matcher.value)}" for matcher in matchers
    )
    return f"{name}{{{conditions}}}" if conditions else name


def quote(text: str) -> str:
    """Return a PromQL string literal."""
    return f'"{text.translate(_ESCAPES)}"'


def _automatic(workload: WorkloadIdentity) -> Iterable[LabelMatcher]:
    labels = {
        "deployment_environment_name": workload.environment,
        "service_namespace": workload.service_namespace,
        "service_name": workload.service,
        "hpa_target_kind": workload.kind,
        TARGET_NAME: workload.name,
        "hpa_target_api_version": workload.api_version,
    }
    return [LabelMatcher(label=label, value=value) for label, value in labels.items() if value]
