"""Headroom queries derived from existing pods and from manifests.

A query for existing pods ignores what is specific to one of them: node, name, priority, volumes and
scheduling gates.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom import display_names
from springtide.apps.headroom.report import Source
from springtide.base.resource_names import NATIVE_NAMES
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.scheduler.dra.pod_claims import NO_CLAIMS, first_choices
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.resource_claims import DraObjects

WORKLOADS_MAX: Final = 100


class HeadroomQuery(msgspec.Struct, frozen=True, kw_only=True):
    """A pod shape to evaluate, with the workloads that use it.

    No quota applies to a pod that `is_synthetic`, because it has no namespace. `rows` restricts the
    result to some nodes.
    """

    name: str
    source: Source
    text: str
    pod: Pod
    workloads: tuple[str, ...] = ()
    running: int = 0
    pending: int = 0
    denied: str = ""
    device: str = ""
    portion: str = ""
    is_synthetic: bool = False
    rows: frozenset[int] | None = None


def from_pods(
    pods: Iterable[Pod],
    classifier: PodClassifier,
    queues_of: Callable[[Pod], Hashable] | None = None,
) -> list[HeadroomQuery]:
    """Return one query per pod class and queue, the most frequent first."""
    by_class: dict[tuple[PodClass, Hashable], list[Pod]] = {}
    generic_specs: dict[PodSpec, PodSpec] = {}

    def generic_copy(pod: Pod) -> Pod:
        spec = generic_specs.get(pod.spec) or generic_specs.setdefault(
            pod.spec, _generic_spec(pod.spec)
        )
        return _copy(pod, spec)

    for pod_class, replicas in classifier.classify_copies(pods, generic_copy):
        for pod in replicas:
            by_class.setdefault((pod_class, queues_of and queues_of(pod)), []).append(pod)
    queries = [_query_for(members, key[0], generic_specs) for key, members in by_class.items()]
    return sorted(queries, key=lambda query: (-(query.running + query.pending), -query.pending))


def is_queryable(pod: Pod, devices: DraObjects) -> bool:
    """Return whether the pod is active and a copy of it could run on another node."""
    return _is_replicable(pod) and _has_claim_templates(pod, devices)


def device_claim_notes(pods: Iterable[Pod], devices: DraObjects) -> tuple[str, ...]:
    """Return a note on skipped pods with resource claims that cannot be copied."""
    skipped = (pod for pod in pods if not _has_claim_templates(pod, devices))
    count = len({pod.uid for pod in skipped if _is_replicable(pod)})
    if not count:
        return ()
    subject = "1 pod claims devices" if count == 1 else f"{count} pods claim devices"
    verb = "is" if count == 1 else "are"
    return (f"{subject} without a ResourceClaimTemplate in the input and {verb} not evaluated.",)


def _has_claim_templates(pod: Pod, devices: DraObjects) -> bool:
    claims = pod.spec.device_claims
    return not claims or all(f"{pod.namespace}/{c.template}" in devices.templates for c in claims)


def _describe(pod_class: PodClass, spec: PodSpec) -> str:
    """Format the requests, with the claimed devices by class first."""
    claimed: Counter[str] = Counter()
    for request in first_choices((pod_class.info.resolved_claims or NO_CLAIMS).claims):
        claimed[request.class_name] += request.count
    devices = {name: str(count) for name, count in claimed.items()}
    return display_names.format_requests(devices | display_names.requests_of(spec))


def _is_replicable(pod: Pod) -> bool:
    is_done = pod.is_finished or pod.is_terminating
    return not (is_done or pod.is_daemon or pod.is_mirror)


def _copy(pod: Pod, spec: PodSpec) -> Pod:
    return replace(pod, spec=spec, node_name="", nominated_node="", resize=None, made_claims=())


def _query_for(
    pods: Sequence[Pod], pod_class: PodClass, generic_specs: Mapping[PodSpec, PodSpec]
) -> HeadroomQuery:
    first = pods[0]
    spec = generic_specs[first.spec]
    workloads = tuple(dict.fromkeys(map(display_names.workload, pods)))
    running = sum(bool(pod.node_name) for pod in pods)
    return HeadroomQuery(
        name=workloads[0],
        source="Pods",
        text=_describe(pod_class, spec),
        pod=_copy(first, spec),
        workloads=workloads[:WORKLOADS_MAX],
        running=running,
        pending=len(pods) - running,
    )


def _generic_spec(spec: PodSpec) -> PodSpec:
    return replace(
        spec,
        containers=_generic_containers(spec.containers),
        init_containers=_generic_containers(spec.init_containers),
        priority=0,
        may_preempt=True,
        scheduling_gates=(),
        volumes=(),
        fields=(),
    )


def _generic_containers(containers: Sequence[Container]) -> tuple[Container, ...]:
    # Only device families read limits, and they ignore native resources.
    return tuple(
        replace(
            container,
            name=f"container-{index}",
            limits=tuple(pair for pair in container.limits if pair[0] not in NATIVE_NAMES),
        )
        for index, container in enumerate(containers)
    )


def from_manifests(
    pods: Iterable[Pod],
    classifier: PodClassifier,
    queues_of: Callable[[Pod], Hashable] | None = None,
) -> list[HeadroomQuery]:
    """Return one query per pod class and queue of the manifests."""
    queries: dict[tuple[PodClass, Hashable], HeadroomQuery] = {}
    for pod in pods:
        key = classifier.classify(pod), queues_of and queues_of(pod)
        if key not in queries:
            text = _describe(key[0], pod.spec)
            name = display_names.workload(pod)
            queries[key] = HeadroomQuery(name=name, source="Given", text=text, pod=pod)
    return list(queries.values())
