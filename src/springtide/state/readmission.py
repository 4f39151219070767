"""Takes the replacements of running pods through the policies that may have changed since they started."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cache

from msgspec.structs import replace

from springtide.model.pod import Pod, PodSpec
from springtide.state.claim_charges import ClaimCharges
from springtide.state.quota_admission import denied_by_quota
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import DENIED
from springtide.wire.k8s.pod_admission.limit_ranger import apply_limit_defaults, limit_range_errors
from springtide.wire.k8s.pod_admission.plugins import AdmissionPlugins
from springtide.wire.k8s.pod_admission.resource_validation import resource_errors


def readmit(decoded: DecodedInput, pods: Sequence[Pod]) -> tuple[list[Pod], Mapping[str, str]]:
    """Return the pods with the defaults that new ones get, and by UID why some would be denied."""
    objects = decoded.admission.objects
    plugins = AdmissionPlugins(objects, ())
    has_all_classes = "PriorityClass" in objects.complete_kinds | decoded.listed_kinds

    @cache
    def admit(namespace: str, spec: PodSpec, priority_class: str) -> tuple[PodSpec, str]:
        if (
            has_all_classes
            and priority_class
            and not (priority_class in objects.priorities or priority_class.startswith("system-"))
        ):
            return spec, f"PriorityClass {priority_class} does not exist"
        if not (ranges := plugins.limit_ranges(namespace)):
            return spec, ""
        spec = apply_limit_defaults(spec, ranges)
        minor = objects.kubernetes_minor
        errors = (*resource_errors(spec, minor), *limit_range_errors(spec, ranges, minor))
        return spec, ": ".join(errors[0]) if errors else ""

    admitted, denials = [], {}
    for pod in pods:
        is_replaced = not (pod.is_daemon or pod.is_mirror)
        spec, denial = (
            admit(pod.namespace, pod.spec, pod.priority_class) if is_replaced else (pod.spec, "")
        )
        admitted.append(pod if spec == pod.spec else replace(pod, spec=spec))
        if denial:
            denials[pod.uid] = denial
    return admitted, dict(_quota_denials(decoded, admitted)) | denials


def _quota_denials(decoded: DecodedInput, pods: Sequence[Pod]) -> Iterator[tuple[str, str]]:
    """Yield the UIDs of the pods that a quota would deny beside all others, with the reasons."""
    quotas = [replace(quota, used=()) for quota in decoded.quotas]
    claims = ClaimCharges(decoded.device_objects, decoded.nodes)
    uids = {pod.uid for pod in pods}
    unbound = [pod for pod in decoded.pods if pod.uid not in uids]
    exceeded = {pod.namespace for pod, _ in denied_by_quota(quotas, claims, unbound, pods).values()}
    equivalent: dict[tuple[object, ...], list[Pod]] = defaultdict(list)
    for pod in pods:
        if pod.namespace in exceeded:
            equivalent[pod.namespace, pod.spec, pod.priority_class, pod.has_deadline].append(pod)
    existing = [pod for pod in (*pods, *unbound) if pod.namespace in exceeded]
    for replicas in equivalent.values():
        others = (pod for pod in existing if pod is not replicas[0])
        for _, reason in denied_by_quota(quotas, claims, others, replicas[:1]).values():
            yield from ((pod.uid, reason.removeprefix(f"{DENIED}: ")) for pod in replicas)
