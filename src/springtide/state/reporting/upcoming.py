"""Names the nodes that are on their way."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest

from springtide.base.formatting import pluralize
from springtide.engine.scaleup.apply import new_node_names
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.state.reporting.text import join_words


def upcoming_names(groups: Iterable[SizedGroup]) -> dict[str, str]:
    """Return the real name of each upcoming node, or '', by the name that a plan gives it."""
    names: dict[str, str] = {}
    for sized in groups:
        planned = new_node_names(sized.group.name, sized.size - sized.upcoming, sized.size)
        names.update(zip_longest(planned, sized.upcoming_names, fillvalue=""))
    return names


def describe_awaited(awaited: Mapping[str, Sequence[str]]) -> str:
    """Describe upcoming nodes, given their names by group."""
    names = [name for group_names in awaited.values() for name in group_names]
    if len(names) == 1 and names[0]:
        return f"node {names[0]}, which is starting"
    counts = [f"{pluralize(len(nodes), 'node')} of {group}" for group, nodes in awaited.items()]
    return f"{join_words(counts)}, which {'is' if len(names) == 1 else 'are'} starting"
