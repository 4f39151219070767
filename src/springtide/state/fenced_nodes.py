"""Describes the nodes that a user has tainted for a gang scheduler, which `doctor` and `cleanup` name."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from springtide.base.formatting import join_truncated, pluralize
from springtide.base.labels import is_subdomain
from springtide.base.taints import PREFER_NO_SCHEDULE, SCHEDULER_TAINT, Taint
from springtide.model.gang import GANG_SCHEDULER
from springtide.state.marks import Server
from springtide.wire.k8s.installation import Deployment

_NAMED_MAX: Final = 3
_GANG_COMMAND: Final = re.compile(r"\bgang (run|volcano)\b")


class FencedNodes:
    """`by_scheduler` has the nodes' names. A taint without a value is the default scheduler's."""

    def __init__(self, taints_by_node: Mapping[str, Iterable[Taint]]) -> None:
        found: dict[str, set[str]] = defaultdict(set)
        for node, taints in taints_by_node.items():
            for taint in taints:
                if taint.key == SCHEDULER_TAINT and taint.effect != PREFER_NO_SCHEDULE:
                    found[taint.value or GANG_SCHEDULER].add(node)
        self.by_scheduler = {name: sorted(nodes) for name, nodes in found.items()}

    def message(self, scheduler: str) -> str:
        nodes = self.by_scheduler[scheduler]
        return (
            f"The scheduler {scheduler} is gone, but your taint {SCHEDULER_TAINT} still keeps "
            f"pods off {pluralize(len(nodes), 'node')} ({join_truncated(nodes)})."
        )

    def remedy(self, scheduler: str) -> str:
        nodes = self.by_scheduler[scheduler]
        caveat = ""
        if len(nodes) <= _NAMED_MAX and all(map(is_subdomain, nodes)):
            target = " ".join(nodes)
        elif len(self.by_scheduler) == 1:
            target, caveat = "--all", ' Ignore its "not found" for the other nodes.'
        else:
            # kubectl removes a taint by its key, and so would remove another scheduler's too.
            target = "NODE"
        return (
            "Unless you install it again, remove the taint from any node group that sets it, and "
            f"run `kubectl taint nodes {target} {SCHEDULER_TAINT}-`.{caveat}"
        )


def has_gang_scheduler(deployments: Iterable[Deployment]) -> bool:
    """Return whether one is installed under any name, also paused or behind Volcano."""
    return any(
        item.component == Server.GANG or _GANG_COMMAND.search(item.arguments)
        for item in deployments
        if not item.metadata.deletion_timestamp
    )
