"""The multilevel policy: nested blocks of ranks in a network tree that node labels describe."""

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import Final

from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.session import GangPolicy, Session
from springtide.model.gang_config import GangConfig, ResourceLevel
from springtide.model.gang_job import Job
from springtide.policies.gang import packing
from springtide.policies.gang.blocks import Level, Path
from springtide.policies.gang.chips import WHOLE_NODE, WholeChips
from springtide.policies.gang.topology import Arrangement, TopologyPolicy, workers_of
from springtide.wire.values import invalid_value, parse_integer

LEVELS_ANNOTATION: Final = "huawei.com/affinity-config"
_TREE_LABEL: Final = "huawei.com/topotree"
_FIELD: Final = f'metadata.annotations["{LEVELS_ANNOTATION}"]'
_BLOCK_RESTART_CYCLES: Final = 6


def multilevel(job: Job, config: GangConfig) -> GangPolicy:
    """Return the policy, or raise an error if the job's levels are invalid or match no tree."""
    sizes = _block_sizes(job.annotations.get(LEVELS_ANNOTATION, ""), len(workers_of(job)))
    trees = _trees(config, len(sizes))
    if not trees:
        raise InvalidJobError(
            f"{LEVELS_ANNOTATION} uses level{len(sizes)}, which no network tree has; "
            "add the level to resource-level-config in init-params"
        )
    labels = " or ".join(", ".join(level.label for level in tree) for tree in trees.values())
    return TopologyPolicy(
        name="multilevel",
        chips=WholeChips(WHOLE_NODE, needs_network=True) if job.is_npu else None,
        restart_stages=((_BLOCK_RESTART_CYCLES, sizes[0]),),
        block_size=sizes[-1],
        arrange=partial(_arrangements, sizes),
        node_requirement=f"the labels of its tree in resource-level-config ({labels})",
    )


def _block_sizes(text: str, count: int) -> list[int]:
    """Return the block sizes from level 1 up."""
    entries = [entry.partition("=") for entry in text.split(",")]
    values = {name.strip(): value.strip() for name, _, value in entries}
    names = [f"level{index + 1}" for index in range(len(entries))]
    if values.keys() != set(names):
        raise invalid_value(text, _FIELD, "consecutive levels, as in level1=4,level2=16")
    sizes = [parse_integer(values[name], f"{_FIELD}, {name}", 1) for name in names]
    if any(outer % inner for inner, outer in pairwise([*sizes, count])):
        raise invalid_value(text, _FIELD, f"sizes that divide the next and the job's {count} pods")
    return sizes


def _trees(config: GangConfig, depth: int) -> Mapping[str, Sequence[ResourceLevel]]:
    return {name: levels for name, levels in config.resource_levels.items() if len(levels) >= depth}


def _arrangements(
    sizes: Sequence[int], session: Session, _job: Job, count: int
) -> list[Arrangement]:
    # A job that names only level 1 still stays in one level-2 group if it can.
    options = [[*sizes, count], sizes] if len(sizes) == 1 else [sizes]
    return [_arrangement(option, session, count) for option in options]


def _arrangement(sizes: Sequence[int], session: Session, count: int) -> Arrangement:
    trees, nodes = _trees(session.config, len(sizes)), session.ledger.nodes

    def locate(labels: Mapping[str, str]) -> Path | None:
        tree = labels.get(_TREE_LABEL, "default")
        groups = [labels.get(level.label, "") for level in trees.get(tree, ())]
        return (tree, *groups[len(sizes) - 1 :: -1]) if groups and all(groups) else None

    reserves: dict[int | str, int] = {
        name: tiers[0].reserved_nodes for name, tiers in trees.items()
    }
    choose = partial(packing.least_fragmented, reserves=reserves)
    levels = [Level(f"level{number} group", size, choose) for number, size in enumerate(sizes, 1)]
    top = Level("network tree", count, partial(packing.least_fragmented_tree, reserves=reserves))
    return Arrangement(
        (top, *reversed(levels)), lambda row: locate(nodes[row].labels), locate_new=locate
    )
