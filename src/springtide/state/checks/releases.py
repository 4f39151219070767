"""Finds the pods that Kubernetes 1.38 treats more strictly, where the cluster may run it or not.

Only the nodes show a version, and the control plane may be ahead of them.
"""

from collections.abc import Iterator

from springtide.base.selectors import LabelSelector
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.kubernetes_version import V1_38, describe_minor, is_in_doubt
from springtide.model.pod import Pod
from springtide.state.checks.gap import Gap
from springtide.state.quota_admission import lacks_mandatory
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_admission.limit_ranger import limit_range_errors
from springtide.wire.k8s.pod_admission.resource_validation import resource_errors


def release_gaps(pod: Pod, decoded: DecodedInput, newest: int, *, is_new: bool) -> Iterator[Gap]:
    """Yield what the `newest` node leaves open. A pod that `is_new` has yet to be admitted."""
    if not is_in_doubt(V1_38, newest):
        return
    doubt = f"if the control plane runs Kubernetes 1.38; {describe_minor(newest)}"
    # The gang scheduler goes by the nodes' version too.
    if pod.spec.scheduler_name != GANG_SCHEDULER and (key := _empty_spread(pod)):
        yield Gap(
            f"its spread over {key} has an empty labelSelector, which counts pods only {doubt}.",
            remedy="Select the pods by a label.",
        )
    if is_new and (pod.spec.requests or pod.spec.limits) and (denial := _denial(pod, decoded)):
        yield Gap(f"it is denied {doubt}.", remedy=f"Correct {denial}.")


def _empty_spread(pod: Pod) -> str:
    """Return the topology key of a hard spread constraint with an empty selector, or ''."""
    for item in pod.spec.neighbours.spread:
        has_keys = any(key in pod.labels for key in item.match_label_keys)
        if item.is_hard and item.selector == LabelSelector() and not has_keys:
            return item.topology_key
    return ""


def _denial(pod: Pod, decoded: DecodedInput) -> str:
    """Return the field for which 1.38 denies a pod with pod-level resources, and the reason."""
    ranges = {
        key.partition("/")[2]: rules
        for key, rules in decoded.admission.objects.limit_ranges.items()
        if key.partition("/")[0] == pod.namespace
    }
    errors = (*resource_errors(pod.spec, V1_38), *limit_range_errors(pod.spec, ranges, V1_38))
    if errors:
        return ": ".join(errors[0])
    for quota in decoded.quotas:
        if lacks_mandatory(pod, quota, V1_38):
            return f"resources: set each request and limit that quota {quota.key} counts"
    return ""
