"""Which pods of suspended and updated workloads a report counts."""

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.base.formatting import join_truncated, pluralize
from springtide.base.kueue_keys import QUEUE_LABEL
from springtide.engine.templates.daemon_sets import runs_on
from springtide.model.assumption import Assumption
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem, Reach
from springtide.model.resource_claims import ResourceClaim
from springtide.state.claim_charges import ClaimCharges
from springtide.state.pod_owners import PodOwners
from springtide.state.quota_admission import denied_by_quota, without_usage
from springtide.state.scope import Scope
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import object_of
from springtide.wire.k8s.controllers.table import REVISION_LABELS, TABLE
from springtide.wire.k8s.controllers.template_changes import needs_other_room
from springtide.wire.k8s.workloads import WorkloadEntry

if TYPE_CHECKING:
    from springtide.wire.k8s.controllers.rollouts import Rollout

_PAUSED: Final = "it is paused, and applying the manifest does not resume it. Set `paused: false`."


def with_workload_demand(decoded: DecodedInput, scope: Scope | None) -> DecodedInput:
    """Return the input with the pods that will need room. Without a `scope`, none is replaced."""
    if decoded.suspended_pods:
        decoded = _without_parked(decoded, scope or Scope())
    if decoded.rollouts:
        decoded = (
            _rolled_out(decoded) if scope else _without_replacements(decoded, decoded.rollouts)
        )
    if scope and decoded.daemon_sets:
        decoded = replace(decoded, problems=(*decoded.problems, *_daemon_set_problems(decoded)))
    if scope and scope.is_alone and scope.namespace:
        decoded = replace(decoded, problems=(*decoded.problems, *_left_out(decoded, scope)))
    return decoded


def _without_parked(decoded: DecodedInput, scope: Scope) -> DecodedInput:
    """Keep a suspended workload's pods only if it is asked about, or if Kueue will resume it."""
    owners, is_queued = PodOwners(decoded), queue_test(decoded)
    # A child, such as the JobSet of a TrainJob, has its parent's name.
    names = {name.partition("/")[2] for name in scope.names}

    def is_wanted(entry: WorkloadEntry | None) -> bool:
        if entry is None or entry.is_manifest:
            return True
        return f"{entry.key.namespace}/{entry.key.name}" in names or is_queued(entry)

    suspended = [pod for pod in decoded.manifests if pod.key in decoded.suspended_pods]
    parked = {pod.key for pod in suspended if not is_wanted(owners.workload(pod))}
    resumed = {pod.key: object_of(pod) for pod in suspended if pod.key not in parked}
    manifests = tuple(pod for pod in decoded.manifests if pod.key not in parked)
    assumption = Assumption("Suspended workloads are planned as if resumed", resumed)
    return _with_note(replace(decoded, manifests=manifests), assumption)


def queue_test(decoded: DecodedInput) -> Callable[[WorkloadEntry], bool]:
    """Return a test for whether Kueue is the one to resume a stored workload."""
    workloads = decoded.kueue.workloads if decoded.kueue else ()
    queued = {uid for item in workloads for uid in item.owner_uids}
    queues_all = decoded.kueue_config is not None and decoded.kueue_config.manages_unlabelled

    def is_queued(entry: WorkloadEntry) -> bool:
        metadata = entry.workload.metadata
        uids = {entry.uid, *(owner.uid for owner in metadata.owner_references)}
        return queues_all or QUEUE_LABEL in metadata.labels or not queued.isdisjoint(uids)

    return is_queued


def _rolled_out(decoded: DecodedInput) -> DecodedInput:
    """Return the input at the last step of each rollout."""
    if paused := [item for item in decoded.rollouts if item.is_paused]:
        problems = (
            InputProblem(
                source="",
                object=item.label,
                message=_PAUSED,
                is_blocking=True,
                hides_more_pods=True,
            )
            for item in paused
        )
        decoded = _without_replacements(decoded, paused)
        decoded = replace(decoded, problems=(*decoded.problems, *problems))
    decoded = replace(decoded, problems=(*decoded.problems, *_denied_surges(decoded)))
    deleted = [pod for item in decoded.rollouts for pod in item.deleted]
    labels = {key: item.label for item in decoded.rollouts for key in item.new}
    assumption = Assumption(
        "These rollouts are planned at the point that needs the most room", labels
    )
    return _with_note(without_pods(decoded, deleted), assumption)


def _denied_surges(decoded: DecodedInput) -> Iterator[InputProblem]:
    """Report the rollouts that a quota lets go on, but only as their ReplicaSet tries again."""
    for item in (item for item in decoded.rollouts if item.surge and decoded.quotas):
        keys = set(item.new)
        claims = ClaimCharges(decoded.device_objects, decoded.nodes)
        new = [pod for pod in decoded.manifests if pod.key in keys]
        if not denied_by_quota(decoded.quotas, claims, decoded.pods, new[: item.surge]):
            continue
        after = without_pods(decoded, item.deleted)
        claims = ClaimCharges(after.device_objects, after.nodes)
        if not denied_by_quota(after.quotas, claims, after.pods, new):
            message = (
                "its surge exceeds a ResourceQuota, so each new pod may wait minutes for a retry. "
                "Set maxSurge to 0, or raise the quota."
            )
            yield InputProblem(source="", object=item.label, message=message, is_blocking=True)


def earlier_revisions(kind: str, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return the bound pods of a rollout that are of another revision than its newest pending one."""
    if kind in REVISION_LABELS:
        return _of_earlier_revisions(REVISION_LABELS[kind], pods)
    row = next((row for row in TABLE if row.kind == kind and row.rolls_each_role), None)
    if row is None:
        return ()
    old: list[Pod] = []
    for role in sorted({row.role_of(pod.labels) for pod in pods}):
        members = [pod for pod in pods if row.role_of(pod.labels) == role]
        old += _of_earlier_revisions(REVISION_LABELS["Deployment"], members)
    return tuple(old)


def _of_earlier_revisions(label: str, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    pending = [pod for pod in pods if not pod.node_name and label in pod.labels]
    if not pending:
        return ()
    newest = max(pending, key=lambda pod: pod.created).labels[label]
    return tuple(pod for pod in pods if pod.node_name and pod.labels.get(label) != newest)


def _with_note(decoded: DecodedInput, assumption: Assumption) -> DecodedInput:
    if not (names := list(dict.fromkeys(assumption.subjects.values()))):
        return decoded
    note = f"{assumption.statement}: {join_truncated(names)}."
    assumptions = {**decoded.assumptions, note: assumption}
    return replace(decoded, notes=(*decoded.notes, note), assumptions=assumptions)


def _without_replacements(decoded: DecodedInput, rollouts: Sequence[Rollout]) -> DecodedInput:
    keys = {key for item in rollouts for key in item.new[: len(item.old)]}
    others = tuple(item for item in decoded.rollouts if item not in rollouts)
    manifests = tuple(pod for pod in decoded.manifests if pod.key not in keys)
    return replace(decoded, manifests=manifests, rollouts=others)


def _daemon_set_problems(decoded: DecodedInput) -> Iterator[InputProblem]:
    """Report the manifests that start pods on existing nodes. Only new nodes count those pods."""
    applied = {item.label for item in decoded.admission.submitted if not item.is_beside_nodes}
    for daemon in (item for item in decoded.daemon_sets if item.label in applied):
        own = [pod for pod in decoded.pods if pod.is_daemon and object_of(pod) == daemon.label]
        is_stored = daemon.uid != daemon.label
        is_changed = not own or any(needs_other_room(daemon.spec, pod.spec) for pod in own)
        nodes = tuple(node.name for node in decoded.nodes if runs_on(daemon, node))
        if nodes and (daemon.is_updated or (is_changed and not is_stored)):
            message = (
                f"the pods of DaemonSet {daemon.name} on {pluralize(len(nodes), 'existing node')} are not "
                "evaluated. Apply it first, and check the other manifests then."
            )
            yield InputProblem(
                source="",
                object=daemon.label,
                message=message,
                is_blocking=True,
                reach=Reach(nodes=nodes),
            )


def without_pods(decoded: DecodedInput, pods: Sequence[Pod]) -> DecodedInput:
    """Return the input once these stored pods are gone, and have released their claims and quota."""
    uids = {pod.uid for pod in pods}
    claims = {
        key: _without_consumers(claim, uids)
        for key, claim in decoded.device_objects.claims.items()
        if claim.owner is None or claim.owner.uid not in uids
    }
    charges = ClaimCharges(decoded.device_objects, decoded.nodes)
    return replace(
        decoded,
        pods=tuple(pod for pod in decoded.pods if pod.uid not in uids),
        device_objects=replace(decoded.device_objects, claims=claims),
        quotas=tuple(without_usage(quota, charges, pods) for quota in decoded.quotas),
    )


def _without_consumers(claim: ResourceClaim, uids: set[str]) -> ResourceClaim:
    """Return a claim once these pods are gone. It keeps its devices while another pod has it."""
    if uids.isdisjoint(claim.reserved_for):
        return claim
    others = tuple(uid for uid in claim.reserved_for if uid not in uids)
    return replace(claim, reserved_for=others, allocation=claim.allocation if others else None)


def _left_out(decoded: DecodedInput, scope: Scope) -> list[InputProblem]:
    """Report the manifests whose pods `-n` excludes."""
    labels = {object_of(pod) for pod in decoded.manifests if pod.namespace != scope.namespace}
    others = [
        item.label
        for item in decoded.admission.submitted
        if item.label in labels and not item.is_beside_nodes
    ]
    message = f"-n {scope.namespace} leaves out the manifests of {join_truncated(others)}. Omit -n."
    return [InputProblem(source="", object="", message=message, is_blocking=True)] if others else []
