"""The assumptions of node group discovery, each stated once for all pools that it concerns."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from springtide.model.assumption import Assumption
from springtide.state.reporting.text import abridge
from springtide.wire.documents import DecodedInput

ASSUMED_GROWTH: Final = 1000

UNKNOWN_MAXIMUM: Final = (
    f"The maximum size is unknown, so up to {ASSUMED_GROWTH} more nodes are assumed"
)
INFERRED: Final = (
    "No node group label was found, so more nodes of the same hardware are assumed to be available"
)
SPLIT: Final = "Split by instance type, zone or hardware, assuming that the provider adds the kind of node that is needed"
RUNNING_TYPES: Final = (
    "Only instance types that have a node are evaluated, although Karpenter may launch others"
)
CATALOG_TYPES: Final = "A sample of the allowed instance types is compared, whatever their availability, so Karpenter may choose others"
ON_DEMAND: Final = "New instance types are assumed to be on-demand, although Karpenter prefers spot"
RULE_ORDER: Final = "GKE tries the priorities of a ComputeClass in order, which a plan does only with --expander priority"
TOLERATED: Final = "Pods are assumed to get the toleration of {} that the cloud adds, although pending ones lack it"
NO_TEMPLATE: Final = "Not evaluated, because no node matches and the node size is unknown"
OTHER_CLUSTER: Final = (
    "Ignored, because no node in the input belongs to the same Cluster API cluster"
)
UNGROUPED: Final = "Nodes without a node group label are in no group (see --group-by-label)"
FROM_TEMPLATE: Final = "{}; its launch template is assumed to set it"
BLOCKED: Final = "Cannot scale up, because {}"
DRIFTED: Final = "Cannot scale up, because the NodePool no longer allows such nodes"


class Assumptions:
    """Collects statements, each with the names of the pools, groups or nodes that it applies to."""

    def __init__(self) -> None:
        self._names: defaultdict[str, set[str]] = defaultdict(set)
        self._groups: defaultdict[str, set[str]] = defaultdict(set)

    def add(self, statement: str, *names: str) -> None:
        """Record that the statement applies to these names."""
        self._names[statement].update(names)

    def link(self, name: str, groups: Iterable[str]) -> None:
        """Record that what is stated of a pool or an instance type applies to these groups."""
        self._groups[name].update(groups)

    def by_sentence(self) -> dict[str, Assumption]:
        """Return each statement as one sentence, with the groups that it concerns."""
        return {
            f"{text}: {abridge(names)}.": Assumption(
                text, {group: name for name in names for group in self._groups.get(name, (name,))}
            )
            for text, names in self._names.items()
            if names
        }

    def added_to(self, decoded: DecodedInput) -> DecodedInput:
        """Return the input with the statements as notes."""
        notes = self.by_sentence()
        return replace(
            decoded, notes=(*decoded.notes, *notes), assumptions={**decoded.assumptions, **notes}
        )
