"""The phases of a running job that have no pods yet, and so are in no plan."""

from collections.abc import Iterator

from msgspec.structs import replace

from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.other_namespaces import require_all_namespaces
from springtide.state.queues.admission import Queues
from springtide.state.scope import Scope
from springtide.state.timeline.workloads import stored_state
from springtide.state.workload_demand import without_pods
from springtide.wire.documents import admit
from springtide.wire.k8s.controllers.expansion import WorkloadExpander
from springtide.wire.k8s.controllers.missing import MissingPods, later_pods
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.pod_admission.templates import claim_suffixes, role_template
from springtide.wire.k8s.workloads import WorkloadEntry


def later_phases(evaluation: Evaluation, entry: WorkloadEntry) -> Iterator[MissingPods]:
    """Yield the pods of each role of a stored job that waits for another to complete."""
    timelines = evaluation.steps.timelines
    for member in (entry, *timelines.children(entry)):
        state = stored_state(member)
        # A job that leaves its phases to a child may not show their templates.
        if state.is_sequential and not any(item.is_blocking for item in state.caveats):
            yield from later_pods(member, state, timelines.pods(member))


def at_phase(evaluation: Evaluation, phase: MissingPods) -> Evaluation:
    """Return the cluster once the job's pods have ended, with those of the phase as its only demand."""
    decoded = evaluation.decoded
    require_all_namespaces(decoded)
    pending = [pod for pod in decoded.pods if not pod.node_name]
    decoded = without_pods(decoded, [*pending, *evaluation.steps.timelines.pods(phase.entry)])
    expander = WorkloadExpander(DecodeCache(), (pod.key for pod in decoded.pods), ())
    pods, templates = [], {}
    for part, created in expander.expand(phase):
        template = role_template(phase, part, part.role.raw)
        for pod in created:
            # The gang of the whole job would count the pods of its other phases.
            pods.append(replace(pod, gang_links=()))
            templates[pod.key] = template
    suffixes = dict(zip(templates, claim_suffixes(phase), strict=False))
    admission = replace(decoded.admission, templates=templates, claim_suffixes=suffixes)
    decoded = replace(
        decoded, manifests=tuple(pods), admission=admission, rollouts=(), phases={}, held_jobs=()
    )
    return evaluate(
        admit(decoded), evaluation.policies, scope=Scope(), demand=Demand.NONE, queues=Queues.NONE
    )
