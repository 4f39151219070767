"""Builds the input of a gang scheduling cycle. A malformed node or job affects only itself."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from springtide.base.generations import GenerationCache
from springtide.model.config_map import ConfigMap
from springtide.model.gang_job import GangConfig, GangInput, Job
from springtide.model.node import Node
from springtide.model.npu import NPU_CORE, ChipGrant, NpuNode, chip_mask, free_mask
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.resources import amounts
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_jobs import accelerator_request, collect_jobs
from springtide.state.pods import with_unique_uids
from springtide.wire.ascend.health import HealthReports, NodeReports
from springtide.wire.ascend.init_params import read_volcano_config
from springtide.wire.ascend.keys import VOLCANO_CONFIG_KEY
from springtide.wire.ascend.nodes import chip_resource, read_npu_node
from springtide.wire.ascend.pods import read_grant
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import MalformedObjectError


class _NodeEntry(msgspec.Struct, frozen=True):
    """What one node contributes to the input."""

    npu: NpuNode | None = None
    grants: dict[str, ChipGrant] = {}
    problems: tuple[InputProblem, ...] = ()


def build_gang_input(
    found: DecodedInput,
    state: ClusterState,
    *,
    config: GangConfig | None = None,
    scheduler_name: str = "",
) -> GangInput:
    """Return the input of one cycle, as `GangInputBuilder.build`. Pods may be manifests."""
    # Pending manifests are taken from the snapshot, where admission has filled in defaults.
    admitted = {pod.uid: pod for pod in state.picture.waiting}
    pods = with_unique_uids([*found.pods, *found.manifests], [])
    found = replace(found, pods=tuple(admitted.get(pod.uid, pod) for pod in pods))
    return GangInputBuilder().build(found, state, config=config, scheduler_name=scheduler_name)


class GangInputBuilder:
    """Builds the input of successive cycles, reading only the jobs and nodes that changed."""

    def __init__(self) -> None:
        self._jobs = GenerationCache[Job]()
        self._nodes = GenerationCache[_NodeEntry]()

    def build(
        self,
        found: DecodedInput,
        state: ClusterState,
        *,
        config: GangConfig | None = None,
        scheduler_name: str = "",
    ) -> GangInput:
        """Return the jobs, NPU nodes and held chips of a cluster's stored pods.

        `config` overrides the Volcano configuration in the input. With a `scheduler_name`, only
        pods that name it form jobs; the chips of all pods count.
        """
        problems: list[InputProblem] = []
        config = config or _read_config(found.config_maps, problems)
        pods_on: dict[str, list[Pod]] = defaultdict(list)
        ours = []
        for pod in found.pods:
            pods_on[pod.node_name].append(pod)
            if scheduler_name in {"", pod.spec.scheduler_name} and not pod.is_daemon:
                ours.append(pod)
        reports = HealthReports(found.config_maps, uses_clusterd=config.uses_clusterd)
        self._nodes.advance()
        entries = [
            self._nodes.get(
                node.name, _node_entry, node, pods_on[node.name], reports.of(node.name), config
            )
            for node in found.nodes
        ]
        problems += [problem for each in entries for problem in each.problems]
        return GangInput(
            config=config,
            jobs=collect_jobs(
                ours,
                found.pod_groups,
                priorities=dict(found.priority_classes),
                schedulable={pod.uid for pod in state.picture.waiting},
                classifier=state.classifier,
                cache=self._jobs,
            ),
            npu_nodes={each.npu.name: each.npu for each in entries if each.npu},
            grants={uid: grant for each in entries for uid, grant in each.grants.items()},
            queues=found.queues,
            budgets=found.budgets,
            problems=tuple(
                replace(each, source=found.sources.get(each.object, ""))
                for each in (*problems, *reports.problems)
            ),
        )


def _read_config(config_maps: Iterable[ConfigMap], problems: list[InputProblem]) -> GangConfig:
    config = None
    for each in config_maps:
        if VOLCANO_CONFIG_KEY in each.data:
            name = f"ConfigMap/{each.namespace}/{each.name}"
            read, errors = read_volcano_config(each.data[VOLCANO_CONFIG_KEY])
            config = config or read
            if read != config:
                errors = [MalformedObjectError("", "an earlier Volcano configuration differs.")]
            problems.extend(_problem(name, error, "It is ignored.") for error in errors)
    return config or GangConfig()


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
    held, idle = [], amounts(node.allocatable).get(resource, 0)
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
            held.append(grant)
            idle -= count
    in_use = chip_mask(chip for grant in held for chip in grant.chips)
    npu = read_npu_node(
        node, resource, reports, in_use=in_use, tracks_free_chips=config.tracks_free_chips
    )
    if not all(grant.chips for grant in held):
        npu = replace(npu, error="a pod holds chips that its annotations do not name")
    elif not npu.cores_per_chip and free_mask(npu, held).bit_count() > max(idle, 0):
        npu = replace(npu, error="the device list and the kubelet disagree on the free chips")
    return _NodeEntry(npu, grants)


def _problem(name: str, error: MalformedObjectError, effect: str) -> InputProblem:
    message = f"{error.reason} {effect}"
    return InputProblem(source="", object=name, field=error.field, message=message)
