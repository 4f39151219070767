"""The super-pod policies: Atlas 850 and A3, and Atlas 950, whose super pods consist of racks."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec

from springtide.base.selectors import MalformedSelectorError, compile_selector
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.session import GangPolicy, Session
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Job
from springtide.model.npu import ASCEND_910, NpuNode
from springtide.model.topology import UNKNOWN
from springtide.policies.gang import packing
from springtide.policies.gang.blocks import Level, Packing, Path
from springtide.policies.gang.chips import Layout, WholeChips
from springtide.policies.gang.topology import Arrangement, TopologyPolicy, workers_of
from springtide.wire.values import parse_choice, parse_integer

_SERVICE_LABEL: Final = "inferserviceid"
_SUPER_POD_LABEL: Final = "huawei.com/topotree.superpodid"
_UB_MEMORY: Final = "huawei.com/schedule_ubmemory"
_UB_MEMORY_RACKS: Final = 16
_RACK_BLOCKS: Final = ("1", "2", "4", "8", "16", "32", "64")
_RACK_RESTART_CYCLES: Final = 3
_BLOCK_RESTART_CYCLES: Final = 6


class SuperPods(msgspec.Struct, frozen=True):
    """Builds the super-pod policy of a job, for nodes of one chip layout."""

    name: str
    layout: Layout
    has_racks: bool = False

    def __call__(self, job: Job, config: GangConfig) -> GangPolicy:
        """Return the policy, or raise an error if the job's blocks do not suit the hardware."""
        count, block = len(workers_of(job)), self._block_size(job, config)
        affinity = job.labels.get("super-pod-affinity", "hard")
        parse_choice(affinity, 'metadata.labels["super-pod-affinity"]', ("hard", "soft"))
        window = self._window_size(job, block, count) if self.has_racks else 1
        blocks = _Blocks(
            size=block,
            window=window,
            is_soft=affinity == "soft",
            shares_memory=job.annotations.get(_UB_MEMORY) == "true",
            service=job.labels.get(_SERVICE_LABEL, ""),
        )
        # The parameter-plane network is used only between super pods.
        needs_network = count > (config.super_pod_size if self.has_racks else block)
        rack_stage = [(_RACK_RESTART_CYCLES, window)] if self.has_racks else []
        return TopologyPolicy(
            name=self.name,
            chips=WholeChips(self.layout, needs_network=needs_network),
            restart_stages=(*rack_stage, (_BLOCK_RESTART_CYCLES, block)),
            block_size=block,
            arrange=partial(
                _with_new_nodes, blocks.in_racks if self.has_racks else blocks.in_super_pods
            ),
            node_requirement=f"a SuperPodID{' and a RackID' * self.has_racks} in its device ConfigMap",
            has_super_pods=True,
            confines_replacements=self.has_racks,
        )

    def _block_size(self, job: Job, config: GangConfig) -> int:
        workers, per_node = workers_of(job), self.layout.size
        allowed = self.layout.counts if len(workers) == 1 else (per_node,)
        for task in workers:
            if task.count not in allowed:
                raise InvalidJobError(
                    f"pod {task.pod.name} requests {task.count} {job.resource}, but {self.name} "
                    f"allows {', '.join(map(str, allowed))} in a job of this size; change the request"
                )
        total = sum(task.count for task in workers)
        text = job.annotations.get("sp-block", str(total))
        chips = parse_integer(text, 'metadata.annotations["sp-block"]', 1)
        if len(workers) == 1 and chips != total:
            raise InvalidJobError(f"sp-block is {chips}; set it to the pod's request of {total}")
        if len(workers) > 1 and (chips % per_node or total % chips):
            raise InvalidJobError(
                f"sp-block is {chips}; use a multiple of {per_node} that divides the job's {total} NPUs"
            )
        if chips // per_node > config.super_pod_size:
            raise InvalidJobError(
                f"sp-block {chips} needs {chips // per_node} nodes, but super-pod-size is "
                f"{config.super_pod_size}; lower sp-block or correct super-pod-size in init-params"
            )
        return max(chips // per_node, 1)

    def _window_size(self, job: Job, block: int, count: int) -> int:
        text = job.annotations.get("ra-block", "8")
        chips = int(parse_choice(text, 'metadata.annotations["ra-block"]', _RACK_BLOCKS))
        window = max(chips // self.layout.size, 1)
        if block % window:
            raise InvalidJobError(f"ra-block is {chips}; use a value that divides sp-block")
        max_pods = _UB_MEMORY_RACKS * packing.RACK_NODES
        if job.annotations.get(_UB_MEMORY) == "true" and count > max_pods:
            raise InvalidJobError(f"{_UB_MEMORY} allows {max_pods} pods, not {count}; remove it")
        return window


def _with_new_nodes(
    arrange: Callable[[Session, Job, int], list[Arrangement]],
    session: Session,
    job: Job,
    count: int,
) -> list[Arrangement]:
    """Return the arrangements. The loosest finds a new node's super pod, not its rack, by label."""
    *others, last = arrange(session, job, count)

    def locate(labels: Mapping[str, str]) -> Path | None:
        text = labels.get(_SUPER_POD_LABEL, "")
        if not text.isdecimal() or last.levels[0].name != "super pod":
            return None
        # Do not trust a value that the report of a node with this label contradicts.
        for node, npu in zip(session.ledger.nodes, session.npu, strict=False):
            if (
                npu
                and node.labels.get(_SUPER_POD_LABEL) == text
                and npu.super_pod not in {-1, int(text)}
            ):
                return None
        return (int(text), *(UNKNOWN for _ in last.levels[1:]))

    return [*others, msgspec.structs.replace(last, locate_new=locate)]


class _Blocks(msgspec.Struct, frozen=True, kw_only=True):
    """A job's logical super pods of `size` nodes, of which each `window` shares a rack."""

    size: int
    window: int
    is_soft: bool
    shares_memory: bool
    service: str

    def in_super_pods(self, session: Session, job: Job, _count: int) -> list[Arrangement]:
        def locate(row: int) -> Path | None:
            node = session.npu[row]
            return (node.super_pod,) if node and node.super_pod >= 0 else None

        arrangements = [
            Arrangement((Level("super pod", self.size, self._packing(session, job)),), locate)
        ]
        if self.is_soft:
            split = partial(
                packing.split_blocks, size=self.size, reserve=session.config.reserve_nodes
            )
            levels = (Level("super pod", 1, split),)
            arrangements.append(Arrangement(levels, locate, needs_network=True, is_fallback=True))
        return arrangements

    def in_racks(self, session: Session, _job: Job, count: int) -> list[Arrangement]:
        def locate(row: int) -> tuple[int, int] | None:
            node = session.npu[row]
            return (
                (node.super_pod, node.rack) if node and node.super_pod >= 0 <= node.rack else None
            )

        def locate_group(row: int) -> Path | None:
            path = locate(row)
            return path and (path[0], path[1] // _UB_MEMORY_RACKS, path[1])

        tight = partial(Level, packing=packing.smallest_first)
        whole, windows = tight("super pod", count), tight("rack", self.window)
        arrangements = [Arrangement((whole, tight("rack", count)), locate)] * (
            count <= packing.RACK_NODES
        )
        if self.shares_memory:
            return [
                *arrangements,
                Arrangement((whole, tight("UB memory group", count), windows), locate_group),
            ]
        if self.service and self.size <= packing.RACK_NODES:
            return [self._in_service_racks(session, count)]
        arrangements.append(Arrangement((whole, windows), locate))
        if count > self.size:
            blocks = Level("super pod", self.size, packing.largest_first)
            arrangements.append(Arrangement((blocks, windows), locate, needs_network=True))
        if self.is_soft:
            # Windows stay whole for as long as possible.
            for size in dict.fromkeys((self.window, 1)):
                levels = (Level("super pod", size, packing.largest_first), tight("rack", size))
                arrangements.append(
                    Arrangement(levels, locate, needs_network=True, is_fallback=True)
                )
        return arrangements

    def _in_service_racks(self, session: Session, count: int) -> Arrangement:
        def path(node: NpuNode) -> Path:
            return (f"{node.rack} of super pod {node.super_pod}",)

        nodes = {row: node for row, node in enumerate(session.npu) if node}
        paths = {row: path(node) for row, node in nodes.items() if node.super_pod >= 0 <= node.rack}
        choose = partial(
            packing.near_service_racks,
            peers={path(node) for node in self._peers(session, self._is_same_service)},
            super_pods={path(node): node.super_pod for node in nodes.values()},
        )
        levels = (Level("rack", self.size, choose),)
        return Arrangement(levels, paths.get, needs_network=count > self.size)

    def _packing(self, session: Session, job: Job) -> Packing:
        def peers(matches: Callable[[Job], bool]) -> Counter[Path]:
            return Counter((node.super_pod,) for node in self._peers(session, matches))

        reserve = session.config.reserve_nodes
        if self.service:
            return partial(packing.near_service, peers=peers(self._is_same_service))
        is_mindie = job.resource == ASCEND_910 and {"app", "jobID"} <= job.labels.keys()
        if not is_mindie:
            return partial(packing.keep_reserve, reserve=reserve)
        affine = Counter[Path]()
        if terms := job.tasks[-1].pod.spec.neighbours.preferred_affinity:
            with suppress(MalformedSelectorError):  # The filter reports it.
                selector = compile_selector(terms[0].selector)
                affine = peers(lambda other: selector.matches(other.labels))
        spreads = job.annotations.get("sp-fit") == "idlest"
        return partial(packing.near_affine_pods, peers=affine, reserve=reserve, spreads=spreads)

    def _is_same_service(self, other: Job) -> bool:
        return other.labels.get(_SERVICE_LABEL) == self.service

    def _peers(self, session: Session, matches: Callable[[Job], bool]) -> Iterator[NpuNode]:
        """Yield the node of each NPU pod of the jobs that match."""
        for other in session.jobs.values():
            if matches(other):
                for row in map(session.row_of, workers_of(other)):
                    if row is not None and (node := session.npu[row]):
                        yield node
