"""Collects what a report could not evaluate, so that a partial result is never an all-clear.

`pods` decides which pods are understood, and `evidence` compares the result with what the
cluster reports. Only the pods on which a result depends are checked.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Sequence
from itertools import chain

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import pluralize
from springtide.engine.scheduler.framework.volume_claims import held_claims
from springtide.model.admission import Admission, AdmissionState
from springtide.model.gang import KAI_SCHEDULER, PROMISED_REASONS
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.checks.devices import webhook_remedy
from springtide.state.checks.evidence import (
    contradictions,
    obstacles_to_fit,
    stalled_binds,
)
from springtide.state.checks.gap import Gap
from springtide.state.checks.pods import PodChecks, has_hidden_request
from springtide.state.checks.snapshot_losses import lost_pods, snapshot_problems
from springtide.state.queues.admission import (
    AdmittedState,
    GateExplainer,
)
from springtide.wire.documents import DecodedInput


class UnevaluatedPods(msgspec.Struct, frozen=True):
    """Pods whose placement depends on something that is missing or not modelled."""

    pods: tuple[Pod, ...]
    problem: InputProblem


def is_complete(problems: Iterable[InputProblem]) -> bool:
    """Return whether no problem makes the result incomplete."""
    return not any(problem.is_blocking for problem in problems)


def unevaluated_pods(
    decoded: DecodedInput,
    state: AdmittedState,
    pods: Iterable[Pod],
    *,
    with_certain: bool = True,
    fitting: Container[str] = (),
) -> list[UnevaluatedPods]:
    """Return those of `pods` that cannot be evaluated, by cause. They may be pending or running.

    `fitting` has the keys of the pods that get an existing node.
    """
    checks, pods = PodChecks(decoded, state), tuple(pods)
    gaps = (
        (pod, gap)
        for pod in pods
        for gap in checks.gaps(pod)
        if not (gap.only_hides_room and pod.key in fitting)
    )
    return [
        *(UnevaluatedPods(*entry) for entry in lost_pods(decoded, pods)),
        *_by_cause(decoded, (item for item in gaps if with_certain or not item[1].is_certain)),
    ]


def unevaluated_test(decoded: DecodedInput, state: AdmittedState) -> Callable[[Pod], bool]:
    """Return whether `unevaluated_pods` would return one of the input's pods, for one at a time."""
    checks, known = PodChecks(decoded, state), chain(decoded.pods, decoded.manifests)
    lost = {pod.key for pods, _ in lost_pods(decoded, known) for pod in pods}
    return lambda pod: pod.key in lost or bool(checks.gaps(pod))


def pending_problems(
    decoded: DecodedInput,
    state: AdmittedState,
    pods: Sequence[Pod],
    *,
    fitting: Iterable[Pod],
    with_certain: bool = True,
    overdue: Container[str] = (),
) -> Iterator[InputProblem]:
    """Yield the problems of a prediction for pending `pods`, of which `fitting` need no new node."""
    yield from missing_cluster(decoded)
    fitting = tuple(fitting)
    against = chain(obstacles_to_fit(decoded, state, fitting), contradictions(decoded, state, pods))
    yield from _problems(decoded, (item for item in against if item[0].key not in overdue))
    keys = {pod.key for pod in fitting} if decoded.device_objects.has_unknown_fields else set()
    groups = unevaluated_pods(decoded, state, pods, with_certain=with_certain, fitting=keys)
    yield from (group.problem for group in groups)
    selector = state.device_models
    missed = (
        (pod, remedy)
        for pod in pods
        if (remedy := webhook_remedy(pod, selector)) and not selector.opts_out(pod)
    )
    yield from (replace(problem, is_blocking=False) for problem in _problems(decoded, missed))


def queued_problems(
    decoded: DecodedInput, state: AdmittedState, pods: Iterable[Pod]
) -> list[InputProblem]:
    """Return what is unknown about why, or whether, a queue holds these pods."""
    checks = PodChecks(decoded, state)
    gaps = ((pod, gap) for pod in pods for gap in checks.queue_gaps(pod))
    return [group.problem for group in _by_cause(decoded, gaps)]


def missing_pods(decoded: DecodedInput) -> tuple[InputProblem, ...]:
    """Return the problem of an input that has nodes, and does not say what runs on them."""
    if decoded.pods or decoded.is_live or "Pod" in decoded.listed_kinds or not decoded.nodes:
        return ()
    message = (
        "No running pod was read, so every node looks empty. "
        "Add the output of `kubectl get pods -A -o json` to the input."
    )
    return (InputProblem(source="", object="", message=message, is_blocking=True),)


def headroom_problems(
    decoded: DecodedInput, state: AdmittedState, pods: Sequence[Pod]
) -> Iterator[InputProblem]:
    """Yield the problems of counting how many more pods like `pods` fit."""
    checks = PodChecks(decoded, state)
    yield from pending_problems(
        decoded, state, [pod for pod in pods if not pod.node_name], fitting=()
    )
    yield from _problems(decoded, _static_volume_users(decoded, pods))
    of_kai = (pod for pod in pods if pod.spec.scheduler_name == KAI_SCHEDULER and not pod.node_name)
    yield from _problems(decoded, ((pod, "the count ignores its KAI queue.") for pod in of_kai))
    # A running pod only lends its shape. A share that its resources do not show has no shape.
    running = [pod for pod in pods if pod.node_name]
    requested_uids = {pod.uid for pod in pods}
    hidden = [
        pod
        for pod in (*decoded.pods, *decoded.manifests)
        if has_hidden_request(pod) and pod.uid not in requested_uids and not pod.is_finished
    ]
    gaps = ((pod, gap) for pod in (*running, *hidden) for gap in checks.sharing_gaps(pod))
    yield from (group.problem for group in _by_cause(decoded, gaps))


def _static_volume_users(decoded: DecodedInput, pods: Iterable[Pod]) -> Iterator[tuple[Pod, str]]:
    """Yield the pods whose new claims need existing volumes. A count lets every replica choose freely."""
    storage = decoded.storage
    for pod in pods:
        for key in storage.new_claims.intersection(held_claims(pod)):
            claim = storage.claims[key]
            storage_class = storage.classes.get(claim.class_name)
            if claim.is_bound or storage_class is None or storage_class.can_provision:
                continue
            if any(volume.class_name == claim.class_name for volume in storage.volumes.values()):
                message = (
                    f"the count ignores how many volumes of StorageClass {claim.class_name} are left, "
                    "which has no provisioner. `springtide why` checks the replicas together."
                )
                yield pod, message


def backlog_problems(
    decoded: DecodedInput, state: AdmittedState, namespace: str
) -> Iterator[InputProblem]:
    """Yield the problems of the pods that a plan for `namespace` does not place itself."""
    yield from _undecided_jobs(decoded, state.held_jobs)
    yield from unplanned_pods(state.snapshot.blocked)
    stalled = stalled_binds(decoded, state)
    yield from _problems(
        decoded, (item for item in stalled if namespace in {"", item[0].namespace})
    )


def unplanned_pods(blocked: Iterable[tuple[Pod, str]]) -> Iterator[InputProblem]:
    """Yield a blocking problem for the pods that will need a node once their gates or claims allow."""
    unplanned = [
        (pod, reason)
        for pod, reason in blocked
        if not (pod.is_terminating or pod.is_daemon or pod.nominated_node)
        and pod.scheduled_reason not in PROMISED_REASONS
    ]
    for pod, reason in unplanned[:1]:
        others = (
            f" The plan also omits {pluralize(len(unplanned) - 1, 'such pod')}."
            if unplanned[1:]
            else ""
        )
        message = (
            f"it is not planned for, because it {reason}.{others} "
            f"`springtide why {pod.key}` evaluates it."
        )
        yield InputProblem(source="", object=f"Pod/{pod.key}", message=message, is_blocking=True)


def denied_pods(denied: Iterable[tuple[Pod, str]]) -> Iterator[InputProblem]:
    """Yield a blocking problem for each of these rejected pods, with its reason."""
    for pod, reason in denied:
        yield InputProblem(source="", object=f"Pod/{pod.key}", message=reason, is_blocking=True)


def missing_cluster(decoded: DecodedInput) -> Iterator[InputProblem]:
    """Yield a blocking problem if the cluster was not read, or a snapshot has lost what all need."""
    yield from snapshot_problems(decoded, ())
    has_pods = bool(decoded.pods or decoded.manifests or decoded.held_jobs)
    if decoded.nodes or (
        decoded.groups and has_pods and not any(pod.node_name for pod in decoded.pods)
    ):
        return
    cause = f"No {'node' if has_pods else 'node and no pod'} was read."
    yield InputProblem(
        source="",
        object="",
        message=f"{cause} {_kubectl_hint(('nodes', 'pods'))}",
        is_blocking=True,
        lacks_objects=True,
    )


def _undecided_jobs(decoded: DecodedInput, held: Iterable[Admission]) -> Iterator[InputProblem]:
    """Yield what `queued_problems` would, for jobs whose pods were only named."""
    explain = GateExplainer().explain
    affected: dict[str, list[str]] = defaultdict(list)
    for admission in held:
        if admission.state is AdmissionState.UNKNOWN:
            affected[explain(admission)] += admission.pods
    for text, keys in affected.items():
        yield _gap_problem(decoded, Gap(f"it {text}"), keys, ())


def _problems(decoded: DecodedInput, causes: Iterable[tuple[Pod, str]]) -> list[InputProblem]:
    grouped = _by_cause(decoded, ((pod, Gap(message)) for pod, message in causes))
    return [group.problem for group in grouped]


def _by_cause(decoded: DecodedInput, gaps: Iterable[tuple[Pod, Gap]]) -> list[UnevaluatedPods]:
    affected: dict[Gap, list[Pod]] = defaultdict(list)
    for pod, gap in gaps:
        affected[gap].append(pod)
    # Every message names all that is missing, so that one command completes the input.
    resources = dict.fromkeys(name for gap in affected for name in gap.resources)
    return [
        UnevaluatedPods(tuple(pods), _gap_problem(decoded, gap, [p.key for p in pods], resources))
        for gap, pods in affected.items()
    ]


def _gap_problem(
    decoded: DecodedInput, gap: Gap, keys: Sequence[str], resources: Collection[str]
) -> InputProblem:
    name = f"Pod/{keys[0]}"
    count = f" This affects {len(keys)} pods." if len(keys) > 1 else ""
    remedy = f" {_kubectl_hint(resources)}" if gap.resources else ""
    return InputProblem(
        source="" if gap.resources else decoded.sources.get(name, ""),
        object=name,
        message=" ".join(filter(None, (gap.message, gap.remedy))) + count + remedy,
        is_blocking=True,
        lacks_objects=bool(gap.resources),
    )


def _kubectl_hint(resources: Collection[str]) -> str:
    return f"Add the output of `kubectl get {','.join(resources)} -A -o json` to the input."
