"""Label matchers that scope a query to one workload.

Policy matchers override shared ones, which override automatic ones. `job` and `instance` are never
matched automatically, because exporters rewrite them.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.replicas.engine.metric_names import label_name
from springtide.replicas.model.policy import LabelMatcher, MatchOperator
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
    found = {each.label: each for each in _automatic(workload)}
    for each in added:
        label = label_name(each.label)
        found[label] = msgspec.structs.replace(each, label=label)
    found.update((each.label, each) for each in exact)
    omitted = {label_name(each) for each in without}
    return tuple(found[label] for label in sorted(found) if label not in omitted)


def is_scoped(matchers: Iterable[LabelMatcher]) -> bool:
    """Return whether only members of one workload can match."""
    return any(
        each.label == TARGET_NAME and each.operator is MatchOperator.EQUAL and each.value
        for each in matchers
    )


def selector(name: str, matchers: Iterable[LabelMatcher]) -> str:
    """Return an instant vector selector."""
    conditions = ",".join(f"{each.label}{each.operator}{quote(each.value)}" for each in matchers)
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
