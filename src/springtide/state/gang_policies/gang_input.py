"""Builds the input of a gang scheduling cycle. A malformed node or job affects only itself."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain

import msgspec
from msgspec.structs import replace

from springtide.base.generations import GenerationCache
from springtide.engine.placement.demand import Demands, accelerator_request
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import GangInput, Job
from springtide.model.node import Node
from springtide.model.npu import NPU_CORE, ChipGrant, NpuNode, chip_mask, free_mask
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.resources import amounts
from springtide.model.team import KueuePods
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_evictions import is_volcano
from springtide.state.gang_policies.fatal_evictions import VictimOwners
from springtide.state.gang_policies.gang_jobs import collect_jobs
from springtide.state.gang_policies.gang_settings import SchedulerSettings, read_settings
from springtide.state.gang_policies.gone_pods import find_gone_pods
from springtide.state.gang_policies.scale_ups import read_scale_ups
from springtide.state.gang_policies.volcano_settings import ignored_settings
from springtide.state.pods import with_unique_uids
from springtide.wire.ascend.health import HealthReports, NodeReports
from springtide.wire.ascend.nodes import chip_resource, read_npu_node
from springtide.wire.ascend.pods import read_grant
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.update_bounds import bounds_by_workload


class _NodeEntry(msgspec.Struct, frozen=True):
    """What one node contributes to the input."""

    npu: NpuNode | None = None
    grants: dict[str, ChipGrant] = {}
    problems: tuple[InputProblem, ...] = ()


def build_gang_input(
    decoded: DecodedInput,
    state: ClusterState,
    *,
    config: GangConfig | None = None,
    scheduler_name: str = "",
) -> GangInput:
    """Return the input of one cycle for a report. Its settings are `config`, or else the input's."""
    problems: tuple[InputProblem, ...] = ()
    if config is None:
        settings = settings_of(decoded, state, scheduler_name)
        config, problems = settings.config, settings.problems
    # Pending manifests are taken from the snapshot, where admission has filled in defaults.
    admitted = {pod.uid: pod for pod in state.snapshot.pending}
    pods = with_unique_uids([*decoded.pods, *decoded.manifests], [])
    decoded = replace(decoded, pods=tuple(admitted.get(pod.uid, pod) for pod in pods))
    built = GangInputBuilder().build(decoded, state, config=config, scheduler_name=scheduler_name)
    return replace(
        built,
        problems=(*problems, *built.problems),
        update_bounds=bounds_by_workload(decoded.workloads.values()),
        scale_ups=read_scale_ups(chain.from_iterable(decoded.events.values())),
        ends_job=VictimOwners.of_workloads(decoded.workloads).ends_job,
    )


class GangInputBuilder:
    """Builds the input of successive cycles, reading only the jobs and nodes that changed."""

    def __init__(self) -> None:
        self._jobs = GenerationCache[Job]()
        self._shared_owners: set[str] = set()
        self._nodes = GenerationCache[_NodeEntry]()

    def build(
        self,
        decoded: DecodedInput,
        state: ClusterState,
        *,
        config: GangConfig,
        scheduler_name: str = "",
    ) -> GangInput:
        """Return the jobs, the NPU nodes and the chips in use, from a cluster's stored pods.

        With a `scheduler_name`, only pods that name it form jobs; the chips of all pods count.
        """
        pods_by_node: dict[str, list[Pod]] = defaultdict(list)
        managed = []
        for pod in decoded.pods:
            pods_by_node[pod.node_name].append(pod)
            if scheduler_name in {"", pod.spec.scheduler_name} and not pod.is_daemon:
                managed.append(pod)
        reports = HealthReports(decoded.config_maps, uses_clusterd=config.uses_clusterd)
        self._nodes.advance()
        entries = [
            self._nodes.get(
                node.name,
                _node_entry,
                node,
                pods_by_node[node.name],
                reports.for_node(node.name),
                config,
            )
            for node in decoded.nodes
        ]
        problems = [problem for entry in entries for problem in entry.problems]
        demands = Demands(decoded.device_objects)
        jobs = collect_jobs(
            managed,
            decoded.pod_groups,
            priorities=dict(decoded.priority_classes),
            schedulable={pod.uid for pod in state.snapshot.pending},
            classifier=state.classifier,
            cache=self._jobs,
            shared_owners=self._shared_owners,
            demands=demands,
            hyper_nodes=decoded.hyper_nodes,
        )
        return GangInput(
            config=config,
            jobs=jobs,
            npu_nodes={entry.npu.name: entry.npu for entry in entries if entry.npu},
            grants={uid: grant for entry in entries for uid, grant in entry.grants.items()},
            queues=tuple(map(demands.counted_queue, decoded.queues)),
            budgets=decoded.budgets,
            node_pods=pods_by_node,
            kueue=_kueue_pods(decoded, jobs),
            gone_pods=find_gone_pods(decoded, state.tables.ledger),
            problems=tuple(
                replace(problem, source=decoded.sources.get(problem.object, ""))
                for problem in (
                    *problems,
                    *reports.problems,
                    *ignored_settings(jobs, decoded.queues),
                )
            ),
        )


def _kueue_pods(decoded: DecodedInput, jobs: Sequence[Job]) -> KueuePods:
    """Return what Kueue has admitted and evicted, which matters only while a job waits."""
    if not (decoded.kueue and decoded.kueue.workloads and any(job.pending for job in jobs)):
        return KueuePods()
    from springtide.state.kueue.gang_pods import kueue_pods  # noqa: PLC0415 - slow to load

    return kueue_pods(decoded.kueue, jobs)


def settings_of(
    decoded: DecodedInput, state: ClusterState, scheduler_name: str = ""
) -> SchedulerSettings:
    """Return the settings of a scheduler. Without its name, the pending pods say which one it is."""
    names = (
        {scheduler_name}
        if scheduler_name
        else {p.spec.scheduler_name for p in state.snapshot.pending}
    )
    has_volcano = any(is_volcano(decoded, name) for name in names)
    return read_settings(decoded, is_volcano=has_volcano and GANG_SCHEDULER not in names)


def _node_entry(
    node: Node, pods: Sequence[Pod], reports: NodeReports, config: GangConfig
) -> _NodeEntry:
    resource = chip_resource(node)
    try:
        return _read_node(node, resource, pods, reports, config) if resource else _NodeEntry()
    except MalformedObjectError as error:
        problem = _problem(f"Node/{node.name}", error, "The node takes no NPU pods.")
        npu = NpuNode(name=node.name, resource=resource, error="its NPU data is malformed")
        return _NodeEntry(npu, problems=(problem,))


def _read_node(
    node: Node, resource: str, pods: Sequence[Pod], reports: NodeReports, config: GangConfig
) -> _NodeEntry:
    grants: dict[str, ChipGrant] = {}
    active, free_count = [], amounts(node.allocatable).get(resource, 0)
    for pod in pods:
        requested, count = accelerator_request(pod.spec)
        if requested not in {resource, NPU_CORE}:
            continue
        try:
            grant = read_grant(pod, requested, node)
        except MalformedObjectError as error:
            if pod.is_finished:
                continue
            raise MalformedObjectError(f"pod {pod.key}, {error.field}", error.reason) from error
        grants[pod.uid] = grant
        if not pod.is_finished:
            active.append(grant)
            free_count -= count
    in_use = chip_mask(chip for grant in active for chip in grant.chips)
    npu = read_npu_node(
        node, resource, reports, in_use=in_use, tracks_free_chips=config.tracks_free_chips
    )
    if not all(grant.chips for grant in active):
        npu = replace(npu, error="a pod uses chips that its annotations do not name")
    elif not npu.cores_per_chip and free_mask(npu, active).bit_count() > max(free_count, 0):
        npu = replace(npu, error="the device list and the kubelet disagree on the free chips")
    return _NodeEntry(npu, grants)


def _problem(name: str, error: MalformedObjectError, effect: str) -> InputProblem:
    message = f"{error.reason} {effect}"
    return InputProblem(source="", object=name, field=error.field, message=message)
