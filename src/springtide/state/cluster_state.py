"""`ClusterState`: everything needed to evaluate pods against one cluster."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from springtide.base.clock import Clock
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.order import has_token
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.policy import PolicyTable
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.nominated_room import occupy_devices
from springtide.model.gang import GANG_SCHEDULER, VOLCANO_SCHEDULER
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.assemble import assemble
from springtide.state.capacity.bookings import hold_bookings, with_booked
from springtide.state.devices.annotations import annotation_notes
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.extenders.clients import (
    ExtenderClients,
    assume_extenders_agree,
    open_extenders,
)
from springtide.state.inputs import families_of
from springtide.state.registry import POLICIES, PlacementPolicies, policy_table
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter, describe_input
from springtide.state.schedulers import ClaimObjects, SchedulerFrameworks, build_schedulers
from springtide.state.snapshot import ClusterSnapshot
from springtide.state.validation import (
    ignored_config_keys,
    missing_geometries,
    validate_device_selectors,
    validate_input,
)
from springtide.wire.cel import CelEvaluator
from springtide.wire.documents import DecodedInput
from springtide.wire.hami import keys

ConnectExtenders = Callable[
    [DecodedInput, ClusterSnapshot, Mapping[str, DeviceFamily]], ExtenderClients
]
"""Returns the extender clients for a snapshot. Its provider closes them."""

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.pool_index import PoolIndex

_DEFAULT_POLICIES: Final = PlacementPolicies()


class ClusterState(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster, prepared for evaluation.

    `problems` are those of the input; `notes` describe excluded pods.
    """

    families: Mapping[str, DeviceFamily]
    snapshot: ClusterSnapshot
    frameworks: SchedulerFrameworks
    extenders: ExtenderClients
    tables: ClassTables
    classifier: PodClassifier
    problems: tuple[InputProblem, ...]
    notes: tuple[str, ...] = ()
    device_models: DeviceModelSelector = msgspec.field(
        default_factory=lambda: DeviceModelSelector(DecodedInput(), {}, "hami")
    )
    policies: PolicyTable = msgspec.field(default_factory=lambda: PolicyTable({}))


def build_cluster_state(
    decoded: DecodedInput,
    *,
    policies: PlacementPolicies = _DEFAULT_POLICIES,
    namespace: str = "",
    probes: frozenset[str] = frozenset(),
    with_preferences: bool = False,
    connect: ConnectExtenders = assume_extenders_agree,
) -> ClusterState:
    """Build the cluster state from model records, whatever their source. Does no I/O itself.

    `namespace` restricts the pending pods. `probes` are the UIDs of hypothetical pods, which use no
    quota. `with_preferences` also indexes the pod labels and affinity terms that score plugins read.
    Raises the errors of `StateBuilder`.
    """
    builder = StateBuilder(decoded, policies)
    snapshot = assemble(
        decoded,
        builder.families,
        default_spread_schedulers=builder.frameworks.default_spread_schedulers,
        selector=builder.device_models,
        probes=probes,
        with_preferences=with_preferences,
    )
    state = builder.build(snapshot, connect, namespace=namespace)
    state = with_assigned_capacity(decoded, state, Overlay(snapshot.ledger))
    # The bookings of all namespaces take capacity.
    booked = hold_bookings(decoded, snapshot, state.tables, state.classifier)
    return replace(state, snapshot=with_booked(state.snapshot, booked)) if booked else state


class StateBuilder:
    """Reads the configuration that a snapshot is taken with, and then builds the state around it.

    A caller that builds many states passes the device `families`, which take long to set up.
    Raises `InvalidInputError` or `InvalidDocumentError` for an invalid device or scheduler configuration.
    """

    def __init__(
        self,
        decoded: DecodedInput,
        policies: PlacementPolicies,
        gang_scheduler: str = GANG_SCHEDULER,
        pools: PoolIndex | None = None,
        families: Mapping[str, DeviceFamily] | None = None,
    ) -> None:
        self._decoded = decoded
        self._policies = policies
        self._gang_scheduler = gang_scheduler
        self._selectors = CelEvaluator()
        claim_objects = ClaimObjects(
            storage=decoded.storage,
            devices=decoded.device_objects,
            selectors=self._selectors,
            pools=pools,
        )
        self.families = families_of(decoded, policies) if families is None else families
        self.frameworks = build_schedulers(decoded.scheduler, self.families, claim_objects)
        self.device_models = DeviceModelSelector(
            decoded, self.families, policies.device_model, gang_scheduler
        )

    def build(
        self, snapshot: ClusterSnapshot, connect: ConnectExtenders, *, namespace: str = ""
    ) -> ClusterState:
        """Return the state, in which no capacity is held for Kueue's assignments or for bookings."""
        decoded, families, frameworks = self._decoded, self.families, self.frameworks
        snapshot, omitted = (
            restrict_to_namespace(snapshot, namespace) if namespace else (snapshot, ())
        )
        workloads = (
            entry for key, entry in decoded.workloads.items() if namespace in {"", key.namespace}
        )
        problems, assumed = self._check_input()
        clients = connect(decoded, snapshot, families)
        table = policy_table(families, self._policies)
        seed_policies(table, snapshot, families, self._policies)
        return ClusterState(
            families=families,
            device_models=self.device_models,
            snapshot=snapshot,
            frameworks=frameworks,
            extenders=clients,
            tables=ClassTables(
                snapshot.ledger,
                frameworks.framework,
                families,
                by_scheduler=frameworks.by_name,
                extenders=clients.chain,
                policies=table,
                is_strict=self._policies.is_strict,
                is_kube_scheduler=self._is_kube_scheduler,
            ),
            classifier=PodClassifier(
                families,
                keys=snapshot.label_keys,
                scope=snapshot.constraint_scope,
                extender_key=clients.pod_key,
                devices=decoded.device_objects,
                defaults=snapshot.defaults,
                quotas=snapshot.ledger.quotas,
                device_model=self.device_models.select,
                checks_kubelet=True,
            ),
            problems=(
                *problems,
                *ignored_config_keys(decoded),
                *missing_geometries(decoded, snapshot.ledger),
                *snapshot.problems,
                *frameworks.problems,
                *clients.problems,
            ),
            notes=(*omitted, *annotation_notes(snapshot.pending, workloads, families), *assumed),
            policies=table,
        )

    def _is_kube_scheduler(self, name: str) -> bool:
        return name not in {VOLCANO_SCHEDULER, self._gang_scheduler}

    def _check_input(self) -> tuple[list[InputProblem], Iterable[str]]:
        """Return the problems of the objects themselves, and notes on what is assumed of them."""
        decoded = self._decoded
        problems = list(decoded.problems)
        assumed: Iterable[str] = ()
        if decoded.custom_objects:
            # Imported late to keep start-up fast.
            from springtide.wire.k8s.unknown_workloads import unknown_manifests  # noqa: PLC0415

            unknown, assumed = unknown_manifests(
                decoded.custom_objects, {p.object for p in problems}
            )
            problems += unknown
        if decoded.hyper_nodes:
            from springtide.state.gangs.hyper_nodes import hyper_node_problems  # noqa: PLC0415 - as above

            problems += hyper_node_problems(decoded)
        problems += validate_input(decoded)
        problems += validate_device_selectors(decoded, self._selectors)
        return problems, assumed


def with_assigned_capacity(
    decoded: DecodedInput, state: ClusterState, overlay: Overlay
) -> ClusterState:
    """Hold what Kueue or the gang scheduler has assigned to pods that are not there yet."""
    if decoded.device_objects.slices:
        occupy_devices((pod for pod, _ in state.snapshot.blocked), state.tables, overlay)
    if decoded.kueue is None or not any(
        item.topology_assignment
        for workload in decoded.kueue.workloads
        for item in workload.assignments
    ):
        return state
    from springtide.state.kueue.topology import AssignedCapacity  # noqa: PLC0415 - rarely needed

    before = state.snapshot
    snapshot = AssignedCapacity(before, state.tables, state.classifier, overlay).hold(decoded.kueue)
    problems = (*state.problems, *snapshot.problems[len(before.problems) :])
    return replace(state, snapshot=snapshot, problems=problems)


@contextmanager
def open_cluster_state(
    decoded: DecodedInput,
    *,
    policies: PlacementPolicies,
    calls: ExtenderCallOptions | None,
    clock: Clock,
    namespace: str = "",
    reporter: Reporter = NULL_REPORTER,
    probes: frozenset[str] = frozenset(),
) -> Iterator[ClusterState]:
    """Yield the cluster state, keeping extender clients open if `calls` is set.

    `namespace` restricts the pending pods. Raises `InvalidInputError` for an invalid device
    configuration, and a document error for an invalid scheduler configuration.
    """
    reporter.progress.begin(describe_input(decoded))
    with extender_connections(calls, clock, reporter) as connect:
        yield build_cluster_state(
            decoded, policies=policies, namespace=namespace, probes=probes, connect=connect
        )


@contextmanager
def extender_connections(
    calls: ExtenderCallOptions | None, clock: Clock, reporter: Reporter
) -> Iterator[ConnectExtenders]:
    """Yield a function that opens extender clients if `calls` is set, and close them afterwards."""
    with ExitStack() as stack:
        yield lambda decoded, snapshot, families: stack.enter_context(
            open_extenders(
                decoded, snapshot, families, options=calls, clock=clock, log=reporter.tell
            )
        )


def seed_policies(
    table: PolicyTable,
    snapshot: ClusterSnapshot,
    families: Mapping[str, DeviceFamily],
    policies: PlacementPolicies,
) -> None:
    """Feed running and pending pods to the workload-aware policies.

    This takes time, so it is skipped unless such a policy is in use.
    """
    if not any(
        _is_workload_aware(policy_name) for policy_name in set(_policy_names(snapshot, policies))
    ):
        return
    classify = PodClassifier(families).classify
    for pod in (*_running_pods(snapshot), *snapshot.pending):
        table.record_demand(classify(pod))


def _is_workload_aware(policy_name: str) -> bool:
    return any(has_token(policy_name, name) for name in POLICIES)


def _policy_names(snapshot: ClusterSnapshot, policies: PlacementPolicies) -> Iterator[str]:
    """Yield the default and per-pod policy names, with repeats."""
    yield from (policies.node, policies.device)
    for pod in snapshot.pending:
        if pod.annotations:
            yield pod.annotations.get(keys.NODE_POLICY, "")
            yield pod.annotations.get(keys.DEVICE_POLICY, "")


def _running_pods(snapshot: ClusterSnapshot) -> Iterator[Pod]:
    for row in range(snapshot.ledger.count):
        yield from snapshot.evictable.residents.on(row)


def restrict_to_namespace(
    snapshot: ClusterSnapshot, namespace: str
) -> tuple[ClusterSnapshot, tuple[str, ...]]:
    """Drop the pending pods of other namespaces; return the snapshot and notes.

    Running pods of all namespaces keep their resources.
    """
    restricted = replace(
        snapshot,
        pending=tuple(pod for pod in snapshot.pending if pod.namespace == namespace),
        gangs=tuple(gang for gang in snapshot.gangs if gang.namespace == namespace),
        blocked=_in_namespace(snapshot.blocked, namespace),
        denied=_in_namespace(snapshot.denied, namespace),
    )
    omitted = len(snapshot.pending) - len(restricted.pending)
    return restricted, (_omitted_note(omitted, namespace),) if omitted else ()


def _in_namespace(pods: Iterable[tuple[Pod, str]], namespace: str) -> tuple[tuple[Pod, str], ...]:
    return tuple((pod, reason) for pod, reason in pods if pod.namespace == namespace)


def _omitted_note(count: int, namespace: str) -> str:
    pods = "1 pending pod" if count == 1 else f"{count} pending pods"
    return f"{pods} outside namespace {namespace} {'is' if count == 1 else 'are'} ignored."
