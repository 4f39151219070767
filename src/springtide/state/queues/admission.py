"""Applies the queues of Kueue, Volcano and KAI to a snapshot, for the reports and the autoscaler."""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from enum import Flag, auto
from operator import attrgetter
from typing import TYPE_CHECKING, Final, Self

from msgspec.structs import asdict, replace

from springtide.base.formatting import pluralize
from springtide.base.records import fields_except
from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.launch import needs_request
from springtide.model.admission import Admission, AdmissionState, PodSetUpdate
from springtide.model.capacity_request import consumed_request, is_requested
from springtide.model.device_requests import device_rank
from springtide.model.gang import KAI_SCHEDULER
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.resources import format_amount
from springtide.state.assemble import queue_order
from springtide.state.cluster_state import ClusterState
from springtide.state.gangs.definition import collect_gangs
from springtide.state.pod_owners import PodOwners
from springtide.state.pods import partition_pods
from springtide.state.queues.kueue import kueue_decisions
from springtide.state.reporting.text import format_resource, join_words
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.kueue.decisions import KueueDecisions

HOLDERS_MAX: Final = 3
_WORDED_FIELDS: Final = attrgetter(
    *fields_except(Admission, "pods", "updates", "later_tolerations", "shortfalls", "victims")
)
VOLCANO_GATE: Final = "scheduling.volcano.sh/queue-allocation-gate"


class Queues(Flag):
    """Whose queues decide. `VOLCANO_SCHEDULER` is the part of `VOLCANO` that `gang run` lacks."""

    NONE = 0
    KUEUE = auto()
    VOLCANO = auto()
    VOLCANO_SCHEDULER = auto()
    KAI = auto()
    ALL = KUEUE | VOLCANO | KAI


class AdmittedState(ClusterState, frozen=True, kw_only=True):
    """A state with the queues' decisions, in which admitted pods are as they will be.

    `admissions` are by pod UID. `held_jobs` are the decisions on jobs whose pods were only named,
    so their `pods` are keys.
    """

    admissions: Mapping[str, Admission] = {}
    held_jobs: tuple[Admission, ...] = ()
    kueue: KueueDecisions | None = None

    def holds(self, pod: Pod) -> bool:
        """Return whether the pod's queue holds it back."""
        admission = self.admissions.get(pod.uid)
        return admission is not None and admission.holds_pods

    def held_pods(self) -> list[Pod]:
        if not self.admissions:
            return []
        pods = (*self.snapshot.pending, *(pod for pod, _ in self.snapshot.blocked))
        return list(filter(self.holds, pods))

    def queued(self) -> list[tuple[Pod, str]]:
        """Return the pods that their queue holds back, with the reason."""
        explain = GateExplainer().explain
        return [(pod, explain(self.admissions[pod.uid])) for pod in self.held_pods()]

    def released(self) -> Self:
        """Return the state without the `queued` pods, for which no node must be planned."""
        held = {uid for uid, item in self.admissions.items() if item.holds_pods}
        if not held:
            return self
        blocked = tuple(entry for entry in self.snapshot.blocked if entry[0].uid not in held)
        return replace(self, snapshot=replace(self.snapshot.without_pending(held), blocked=blocked))


def apply_queues(
    decoded: DecodedInput, submitted: ClusterState, queues: Queues = Queues.ALL
) -> AdmittedState:
    """Return the state after the decisions of these queues."""
    state = AdmittedState(**asdict(submitted))
    state = _with_requests(decoded, state)
    # Kueue comes first: Volcano sees only the pods that Kueue has released.
    if Queues.KUEUE in queues and (kueue := kueue_decisions(decoded, state)):
        state = with_admissions(decoded, state, kueue.admissions())
        state = replace(state, held_jobs=tuple(kueue.held_jobs()), kueue=kueue)
    if Queues.VOLCANO_SCHEDULER in queues and decoded.queues:
        from springtide.state.queues.volcano import volcano_scheduler_holds  # noqa: PLC0415

        state = with_admissions(decoded, state, volcano_scheduler_holds(decoded, state.released()))
    # No controller watches KAI's objects.
    has_kai = Queues.KAI in queues and not decoded.has_all_kinds
    if has_kai and any(p.spec.scheduler_name == KAI_SCHEDULER for p in state.snapshot.pending):
        from springtide.state.queues.kai import kai_admissions, with_whole_gpus  # noqa: PLC0415

        admissions = kai_admissions(decoded, state.released().snapshot.pending)
        state = with_admissions(decoded, state, admissions)
        note = "Of KAI's queues, only the hard limits are applied, not fair share or preemption."
        state = replace(state, notes=(*state.notes, note))
        state = with_whole_gpus(decoded, state, state.released().snapshot.pending)
    if Queues.VOLCANO not in queues:
        return state
    if decoded.queues:
        state = _without_volcano_gates(decoded, state)
    malformed = {name: item for item in decoded.problems if (name := malformed_queue(item))}
    if (decoded.queues or malformed) and state.snapshot.pending:
        # Imported late to keep start-up fast.
        from springtide.state.queues.volcano import volcano_admissions  # noqa: PLC0415

        admissions, order = volcano_admissions(decoded, state.released(), malformed)
        state = _in_order(with_admissions(decoded, state, admissions), order)
    return state


def _with_requests(decoded: DecodedInput, state: AdmittedState) -> AdmittedState:
    """Mark the pods of ProvisioningRequests, if a pool grows only for those."""
    templates = (item.template for item in state.snapshot.groups)
    if not any(isinstance(t, NodeTemplate) and needs_request(t) for t in templates):
        return state
    uids = tuple(p.uid for p in state.snapshot.pending if is_requested(p) or consumed_request(p))
    updates = dict.fromkeys(uids, PodSetUpdate(pods=uids, has_request=True))
    return replace(state, snapshot=_apply_updates(decoded, state.snapshot, updates))


def _in_order(state: AdmittedState, order: Sequence[str]) -> AdmittedState:
    """Let the pending pods with these UIDs swap their places, so that they come in this order."""
    pending = {pod.uid: pod for pod in state.snapshot.pending} if order else {}
    if not (moved := {uid: pending[uid] for uid in order if uid in pending}):
        return state
    in_turn = iter(moved.values())
    pods = tuple(next(in_turn) if uid in moved else pod for uid, pod in pending.items())
    return replace(state, snapshot=replace(state.snapshot, pending=pods))


def malformed_queue(problem: InputProblem) -> str:
    """Return the name of the Volcano queue that this problem made the reader skip, or ''."""
    is_skipped = problem.kind == "Queue" and problem.is_blocking and not problem.namespace
    return problem.name if is_skipped else ""


def _without_volcano_gates(decoded: DecodedInput, state: AdmittedState) -> AdmittedState:
    """Make pods pending whose only gate Volcano removes as soon as their queue has room."""
    # A controller acts on what Volcano has done, not on what it is about to do.
    blocked = () if decoded.has_all_kinds else state.snapshot.blocked
    uids = tuple(
        pod.uid
        for pod, _ in blocked
        if pod.spec.scheduling_gates == (VOLCANO_GATE,)
        and pod.annotations.get(VOLCANO_GATE) == "true"
        and pod.spec.scheduler_name == "volcano"
    )
    if not uids:
        return state
    updates = dict.fromkeys(uids, PodSetUpdate(pods=uids, removed_gates=(VOLCANO_GATE,)))
    return replace(state, snapshot=_apply_updates(decoded, state.snapshot, updates))


class GateExplainer:
    """Words each distinct reason of a queue once. Thousands of jobs may wait for the same quota."""

    def __init__(self) -> None:
        self._texts: dict[Hashable, tuple[str, Admission]] = {}

    def explain(self, admission: Admission) -> str:
        """Return `describe_hold`, followed by the remedy."""
        # Shortfalls are slow to hash. The entry keeps them alive, on which their IDs depend.
        key = _WORDED_FIELDS(admission), *map(id, admission.shortfalls)
        if (entry := self._texts.get(key)) is None:
            text = f"{describe_admission(admission)}. {admission.remedy}".rstrip()
            entry = self._texts[key] = text, admission
        return entry[0]


def describe_admission(
    admission: Admission, root: str = "", *, can_never: str = "can never"
) -> str:
    """Return why a queue holds pods back, as a clause that follows "it", with the `root` cause."""
    is_short = admission.state is AdmissionState.WAITING and admission.shortfalls
    text = _describe_shortfalls(admission) if is_short else admission.reason
    if admission.lacks_room and admission.cause:
        text = f"waits for nodes in {_queue_name(admission)}: {admission.cause}"
    if admission.state is AdmissionState.NEVER and admission.cause:
        text = f"{can_never} start in {_queue_name(admission)}: {admission.cause}"
    text += root
    return f'{text}. {admission.system} reports: "{admission.quote}"' if admission.quote else text


def _describe_shortfalls(admission: Admission) -> str:
    # Devices come first: they are what users wait for.
    shortfalls = sorted(admission.shortfalls, key=lambda item: device_rank(item.resource))
    amounts = [format_resource(item.resource, item.missing, "more") for item in shortfalls]
    first = shortfalls[0]
    holders = [
        f"{job} ({format_amount(first.resource, size)})"
        for job, size in first.holders[:HOLDERS_MAX]
    ]
    if others := len(first.holders) - len(holders):
        holders.append(pluralize(others, "other job"))
    needed = join_words(list(dict.fromkeys(amounts)))
    held = f", used by {join_words(holders)}" if holders else ""
    behind = f"; {admission.behind} is ahead of it" if admission.behind else ""
    limit = admission.limit or f"quota in {_queue_name(admission)}"
    return f"waits for {needed} of {limit}{held}{behind}"


def _queue_name(admission: Admission) -> str:
    # A job that names no queue has only its namespace.
    if admission.queue.endswith("/"):
        return admission.system
    return f"{admission.system}'s queue {admission.queue}"


def updated_pod(pod: Pod, update: PodSetUpdate) -> Pod:
    """Return a pod as admission leaves it."""
    spec, terms = pod.spec, pod.spec.required_node_terms
    if added := update.pod_requirements.get(pod.uid, update.node_requirements):
        terms = tuple(
            replace(term, expressions=(*term.expressions, *added))
            for term in ((NodeSelectorTerm(),) if terms is None else terms)
        )
    own = spec.tolerations if update.own_tolerations is None else update.own_tolerations
    spec = replace(
        spec,
        required_node_terms=terms,
        has_request=spec.has_request or update.has_request,
        node_selector=tuple(sorted(dict((*spec.node_selector, *update.node_selector)).items())),
        tolerations=tuple(dict.fromkeys((*own, *update.tolerations))),
        scheduling_gates=tuple(
            gate for gate in spec.scheduling_gates if gate not in update.removed_gates
        ),
    )
    return pod if spec == pod.spec else replace(pod, spec=spec)


def with_admissions(
    decoded: DecodedInput, state: AdmittedState, admissions: Iterable[Admission]
) -> AdmittedState:
    """Return the state with these decisions, and the changes that they make to pods."""
    if not (admissions := tuple(admissions)):
        return state
    updates = {uid: item for entry in admissions for item in entry.updates for uid in item.pods}
    snapshot = _apply_updates(decoded, state.snapshot, updates) if updates else state.snapshot
    by_uid = dict(state.admissions)
    for admission in admissions:
        # A second queue that merely agrees must not hide what the first one said.
        is_news = admission.holds_pods or admission.caveat
        by_uid |= {uid: admission for uid in admission.pods if is_news or uid not in by_uid}
    if confined := [item for item in admissions if any(update.topology for update in item.updates)]:
        from springtide.state.kueue.topology import with_topology_gangs  # noqa: PLC0415 - as above

        snapshot, unknown = with_topology_gangs(decoded, snapshot, confined)
        by_uid |= unknown
    return replace(state, snapshot=snapshot, admissions=by_uid)


def _apply_updates(
    decoded: DecodedInput, snapshot: ClusterSnapshot, updates: dict[str, PodSetUpdate]
) -> ClusterSnapshot:
    pending = [
        updated_pod(pod, updates[pod.uid]) if pod.uid in updates else pod
        for pod in snapshot.pending
    ]
    gated = [
        updated_pod(pod, updates[pod.uid]) for pod, _ in snapshot.blocked if pod.uid in updates
    ]
    _, released, blocked = partition_pods(gated, snapshot.ledger.rows, decoded.device_objects)
    blocked += [entry for entry in snapshot.blocked if entry[0].uid not in updates]
    if released:
        pending += released
        pending = queue_order(pending, list(filter(PodOwners(decoded).is_manifest, pending)))
    gangs = snapshot.gangs
    if any(pod.gang_links and pod.uid in updates for pod in pending):
        unbound = (*pending, *(pod for pod, _ in (*blocked, *snapshot.denied)))
        uids = {pod.uid for pod in unbound}
        pods = (
            *unbound,
            *(pod for pod in (*decoded.pods, *decoded.manifests) if pod.uid not in uids),
        )
        placed, _, _ = partition_pods(pods, snapshot.ledger.rows, decoded.device_objects)
        gangs = collect_gangs(
            pods,
            decoded.pod_groups,
            placed=placed,
            pending=pending,
            allows_missing_groups=not decoded.has_all_kinds,
            hyper_nodes=decoded.hyper_nodes,
        ).gangs
    return replace(snapshot, pending=tuple(pending), blocked=tuple(blocked), gangs=gangs)
