"""Builds a `ClusterSnapshot` from decoded objects.

An invalid node or pod is skipped or marked unusable, and reported; it does not affect the others.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.engine.scheduler.framework.pod_info import ConstraintScope, referenced_label_keys
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.engine.templates.builder import TemplateInputs
from springtide.engine.templates.daemon_sets import daemon_sets
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.pod_label_index import IndexedPod, to_indexed_pod
from springtide.model.problem import InputProblem
from springtide.state.claim_charges import ClaimCharges
from springtide.state.devices.dra_groups import default_driver
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.devices.namespace_quotas import charges_of, denied_by_device_quota, quotas_of
from springtide.state.devices.registrations import (
    close_stale_registrations,
    unrecorded_note,
    unrecorded_pods,
)
from springtide.state.gangs.definition import collect_gangs
from springtide.state.node_groups import (
    Registered,
    add_node,
    registered_on,
    sized_groups,
    usable_profiles,
)
from springtide.state.pods import collect_pods, partition_pods, shares_of
from springtide.state.quota_admission import QuotaAdmission
from springtide.state.snapshot import ClusterSnapshot
from springtide.state.stored_claims import StoredClaims
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import CREATED_LATE


def assemble(
    decoded: DecodedInput,
    families: Mapping[str, DeviceFamily],
    *,
    default_spread_schedulers: frozenset[str] = frozenset(),
    probes: frozenset[str] = frozenset(),
    selector: DeviceModelSelector | None = None,
    with_preferences: bool = False,
) -> ClusterSnapshot:
    """Build the snapshot.

    `default_spread_schedulers` have hard default topology spread constraints. `probes` are the
    UIDs of hypothetical pods, which use no quota.
    """
    selector = selector or DeviceModelSelector(decoded, families)
    families = selector.nodes.families
    problems: list[InputProblem] = []
    # 1. Add the nodes. Stale registrations are closed before any pod is held, because that replaces
    # the devices of a row.
    ledger = Ledger()
    ledger.namespaces = decoded.namespaces
    ledger.quotas = quotas_of(decoded.quotas, families, problems=problems)
    registered = _add_nodes(ledger, decoded, families, problems)
    problems.extend(close_stale_registrations(ledger, families, decoded.pods))
    # 2. Admit the manifests and sort the unbound pods. Quota admission and placement serve pods in
    # this order, so it must not depend on the order of the input.
    pods, denied = collect_pods(decoded, families, problems, selector)
    new_pods = pods[len(decoded.pods) :]
    new_pods = queue_order(new_pods, new_pods)
    unbound = queue_order((pod for pod in pods if not pod.node_name), new_pods)
    pods = [*unbound, *(pod for pod in pods if pod.node_name)]
    placed, pending, blocked = partition_pods(pods, ledger.rows, decoded.device_objects)
    # 3. Find the label keys that constraints read. The next step indexes only those.
    defaults = (
        DefaultSelectors(decoded.pod_selectors, default_spread_schedulers)
        if default_spread_schedulers
        else None
    )
    label_keys, scope = _constrained(decoded, pods, pending, defaults)
    # 4. Hold the resources and quota of the placed pods, in one pass: the pods of a large cluster
    # do not fit in the CPU's cache.
    holdings, without_shares = [], []
    pods_by_node: dict[str, list[Pod]] = defaultdict(list)
    previous, indexed_pod = None, None
    claims = StoredClaims(decoded.device_objects.claims)
    for pod, node_name in placed:
        if pod.is_daemon or pod.is_mirror:
            pods_by_node[node_name].append(pod)
        charges = charges_of(pod, families, quotas=ledger.quotas) if decoded.quotas else ()
        if (row := ledger.rows.get(node_name)) is None:
            ledger.quotas.add_on_unknown_node(pod.namespace, charges)
            continue
        shares = shares_of(ledger, pod, row, families, problems)
        # Replicas follow each other, and share their entry.
        if (with_preferences or label_keys is not None) and not _is_indexed_alike(pod, previous):
            indexed_pod = indexed_pod_of(pod, label_keys, with_preferences=with_preferences)
            previous = pod
        holdings.append(
            bound_holding(
                pod,
                row,
                shares=shares,
                indexed_pod=indexed_pod,
                charges=charges,
                device_claims=claims.of(pod) if claims.held else (),
            )
        )
        if not (shares and shares[0][1]):
            without_shares.append((pod, node_name))
    ledger.hold_all(holdings)
    claims.keep_others(ledger)
    unrecorded = unrecorded_pods(without_shares, ledger, selector)
    problems.extend(unrecorded)
    # 5. Deny the pods and claims that exceed a quota, whose device usage is known only after step 4.
    over_quota = denied_by_device_quota(new_pods, selector, quotas=ledger.quotas)
    admission = _admit_to_quotas(
        decoded, [pod for pod in new_pods if pod.uid not in over_quota], probes, problems
    )
    over_quota |= admission.denied
    members = [*pods, *(pod for pod, _ in denied)]  # A gang waits for its denied pods too.
    denied.extend(over_quota.values())
    pending, blocked = admission.remaining(
        [pod for pod in pending if pod.uid not in over_quota],
        [entry for entry in blocked if entry[0].uid not in over_quota],
    )
    # 6. Collect the gangs after the denials, so that a denied pod is not a pending member.
    collected = collect_gangs(
        members, decoded.pod_groups, placed=placed, pending=pending, hyper_nodes=decoded.hyper_nodes
    )
    # `pod_checks` reports the blocking ones, for the pods on which a result depends.
    problems.extend(problem for problem in collected.problems if not problem.is_blocking)
    # 7. Build the templates last: one copied from a node needs its registered devices (step 1) and
    # its DaemonSet and mirror pods (step 4).
    ledger.device_slices = slices_by_node(decoded.device_objects.slices.values())
    template_inputs = TemplateInputs(
        devices=decoded.device_objects,
        slices_on=ledger.device_slices,
        registered=registered,
        pods_on=pods_by_node,
        daemon_sets=daemon_sets(decoded.daemon_sets, pods),
        profiles=usable_profiles(decoded.profiles, families, problems) if families else (),
        families=tuple(families),
        default_driver=default_driver(decoded.device_objects, decoded.nodes, pending),
    )
    groups = sized_groups(decoded, template_inputs, problems, families)
    ledger.hami_nodes = selector.nodes.with_templates(groups)
    return ClusterSnapshot(
        ledger=ledger,
        groups=groups,
        pending=tuple(pending),
        gangs=collected.gangs,
        blocked=tuple(blocked),
        denied=tuple(denied),
        problems=tuple(_with_source(problem, decoded.sources) for problem in problems),
        device_notes=unrecorded_note(unrecorded),
        label_keys=label_keys,
        constraint_scope=scope,
        defaults=defaults,
        evictable=EvictablePods(
            residents=_assigned_pods(placed, ledger.rows), budgets=decoded.budgets
        ),
    )


def _add_nodes(
    ledger: Ledger,
    decoded: DecodedInput,
    families: Mapping[str, DeviceFamily],
    problems: list[InputProblem],
) -> dict[str, Registered]:
    """Add the nodes, and return their registrations and those of the groups' templates."""
    registered = {node.name: add_node(ledger, node, families, problems) for node in decoded.nodes}
    for group in decoded.groups:
        if group.template is not None:
            registered[group.template.name] = registered_on(group.template, families)
    return registered


def indexed_pod_of(
    pod: Pod, keys: frozenset[str] | None, *, with_preferences: bool
) -> IndexedPod | None:
    if with_preferences:
        return to_indexed_pod(pod, with_weighted_terms=True)
    return None if keys is None else to_indexed_pod(pod, keys)


def _is_indexed_alike(pod: Pod, other: Pod | None) -> bool:
    return (
        other is not None
        and pod.spec is other.spec
        and pod.labels == other.labels
        and pod.namespace == other.namespace
        and pod.is_terminating == other.is_terminating
        and pod.preferences == other.preferences
    )


def _admit_to_quotas(
    decoded: DecodedInput,
    new_pods: Sequence[Pod],
    probes: frozenset[str],
    problems: list[InputProblem],
) -> QuotaAdmission:
    """Admit the new pods and the missing claims, and report the refused manifests of claims."""
    claims = ClaimCharges(decoded.device_objects, decoded.nodes)
    stored = decoded.pods
    if claims.limited_namespaces(decoded.quotas):
        unbound = queue_order((pod for pod in stored if not pod.node_name), ())
        stored = (*unbound, *(pod for pod in stored if pod.node_name))
    elif not new_pods:
        stored = ()
    probes |= _held_pods(decoded)
    admission = QuotaAdmission(decoded.quotas, claims, stored, new_pods, probes=probes)
    for key, excess in admission.refused_claims.items():
        label, message = f"ResourceClaim/{key}", f"it cannot be applied: {excess}."
        is_named = any(key in claim_keys(pod) for pod, _ in admission.denied.values())
        if not is_named:
            problems.append(
                InputProblem(source="", object=label, message=message, is_blocking=True)
            )
    return admission


def _held_pods(decoded: DecodedInput) -> set[str]:
    """Return the manifests that Kueue keeps from being created, so that they use no quota."""
    return {key for job in decoded.held_jobs if job.is_expanded for key in job.pods}


def _assigned_pods(placed: Iterable[tuple[Pod, str]], rows: Mapping[str, int]) -> PodsByNode:
    """Return the pods assigned to nodes, excluding those that are only nominated."""
    return PodsByNode(
        (rows[node_name], pod)
        for pod, node_name in placed
        if node_name in rows and (pod.node_name or pod.nominated_node != node_name)
    )


def _constrained(
    decoded: DecodedInput,
    pods: Sequence[Pod],
    pending: Sequence[Pod],
    defaults: DefaultSelectors | None,
) -> tuple[frozenset[str] | None, ConstraintScope | None]:
    """Return the label keys that inter-pod constraints read and the pods that they concern, if any."""
    selectors = () if defaults is None else filter(None, map(defaults.of, pending))
    specs = [*(pod.spec for pod in pods), *(daemon.spec for daemon in decoded.daemon_sets)]
    keys = referenced_label_keys(specs, selectors)
    return keys, None if keys is None else ConstraintScope(specs)


def _with_source(problem: InputProblem, sources: Mapping[str, str]) -> InputProblem:
    """Add the source file of the problem's object."""
    return replace(problem, source=sources.get(problem.object, problem.source))


def queue_order(pods: Iterable[Pod], new_pods: Sequence[Pod]) -> list[Pod]:
    """Sort by priority, then age, then name; never by position in the input.

    `new_pods` do not exist yet, so they are the youngest. Among their workloads of equal age, the
    one with fewer new pods goes first, so that one large job does not displace several small ones.
    """
    counts = Counter(pod.owner or pod.uid for pod in new_pods)
    sizes = {pod.uid: counts[pod.owner or pod.uid] for pod in new_pods}

    def key(pod: Pod) -> tuple[object, ...]:
        size, created, name = sizes.get(pod.uid, 0), pod.created, pod.name
        # worker-2 comes before worker-10.
        stem, rank = name.rstrip("0123456789"), -pod.spec.priority
        wave = 1 + (CREATED_LATE in pod.annotations) if size else 0
        return rank, wave, not created, created, size, pod.namespace, stem, len(name), name

    return sorted(pods, key=key)
