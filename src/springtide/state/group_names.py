"""Matches the names of groups that users have stored, however their pools are split today.

Discovery names a group after its pool and the label values that tell it from the pool's other
groups. Which labels those are changes with the nodes, the pending pods and the release.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.engine.templates.builder import group_nodes
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup, PriorityRules
from springtide.model.node_labels import KARPENTER_POOL, POOL_LABELS, VARIANT_LABELS, ZONE

_LIKE: Final = "-like-"
"""Comes before the name of a node, in the name of a group that no label tells from another."""


class _Pool(msgspec.Struct, frozen=True):
    """An original group. Without a `label` that has its name, it is just one group."""

    name: str
    label: str = ""


class NamedNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node, or an empty group's template, and those of its `labels` that a name spells out."""

    group: NodeGroup
    node: Node
    labels: Mapping[str, str]


class GroupNames:
    """The names of the groups of one input."""

    def __init__(self, groups: Sequence[NodeGroup], nodes: Sequence[Node]) -> None:
        self._groups = {group.name: group for group in groups}
        self._members = {group.name: group_nodes(group, nodes) for group in groups}
        self._pool_of = {group.name: self._find_pool(group) for group in groups}
        self._parts: defaultdict[_Pool, list[NodeGroup]] = defaultdict(list)
        for group in groups:
            self._parts[self._pool_of[group.name]].append(group)

    def nodes(self, name: str) -> list[NamedNode]:
        """Return what a name stands for, which lies in one pool."""
        if group := self._groups.get(name):
            parts = self._parts[self._pool_of[name]] if group.is_discovered else [group]
            return list(self._named(name, parts))
        # `gpu-spot` is the pool of that name rather than the spot nodes of `gpu`. Of two pools with
        # one name, Karpenter's is the one whose groups have a suffix.
        pools = [pool for pool in self._parts if _starts_with(name, pool.name)]
        pools.sort(key=lambda pool: (-len(pool.name), pool.label == KARPENTER_POOL))
        for pool in pools:
            if named := list(self._named(name, self._parts[pool])):
                return named
        return []

    def most_specific(self, names: Collection[str]) -> dict[str, dict[str, str]]:
        """Return, by group and node, the one of these names that says most about the node."""
        matches = [(name, named) for name in sorted(names) for named in self.nodes(name)]
        chosen: dict[str, dict[str, str]] = {}
        for name, named in sorted(matches, key=lambda match: self._specificity(*match)):
            chosen.setdefault(named.group.name, {})[named.node.name] = name
        return chosen

    def aliases(self, group: NodeGroup) -> set[str]:
        """Return a group's other names: its pool's, and its own with and without a zone.

        These are for patterns. Other labels are left out, or `spot` would match a name that nobody
        has ever seen.
        """
        names, pool = set(group.merged_names), self._pool_of[group.name]
        if not (group.is_discovered and pool.label):
            return names
        names.add(pool.name)
        nodes = (node for part in self._parts[pool] for node in self._members[part.name])
        spans_zones = len({node.labels.get(ZONE) for node in nodes}) > 1
        for named in self._named(group.name, [group]):
            labels = {key: value for key, value in named.labels.items() if key != ZONE}
            names.add("-".join([pool.name, *labels.values()]))
            # Where Karpenter's last nodes are says nothing of the next one.
            if spans_zones and pool.label != KARPENTER_POOL and ZONE in named.node.labels:
                labels[ZONE] = named.node.labels[ZONE]
                values = (labels[key] for key in VARIANT_LABELS if key in labels)
                names.add("-".join([pool.name, *values]))
        return names - self._groups.keys() - {p.name for p in self._parts if p != pool}

    def _specificity(self, name: str, named: NamedNode) -> tuple[int, ...]:
        is_own = name == named.group.name
        # The labels of a template that its group's name omits are only one of several choices.
        is_template = not self._members[named.group.name]
        has_keys = (key in named.labels for key in VARIANT_LABELS)
        return is_own and is_template, _LIKE in name, len(named.labels), *has_keys, is_own

    def _samples(self, group: NodeGroup) -> Sequence[Node]:
        return self._members[group.name] or [group.template or Node(name="")]

    def _find_pool(self, group: NodeGroup) -> _Pool:
        node = self._samples(group)[0]
        # A selector comes first, because --group-by-label overrides the cloud's labels.
        keys = _selector_keys(group) or POOL_LABELS
        for key in sorted(keys, key=lambda key: key not in POOL_LABELS):
            pool = _Pool(node.labels.get(key, ""), key)
            if not (pool.name and _starts_with(group.name, pool.name)):
                continue
            # A written group is a part of a pool only under a name that discovery could give it.
            if group.is_discovered or self._spelled(group.name, pool, group, node) is not None:
                return pool
        return _Pool(group.name)

    def _named(self, name: str, groups: Sequence[NodeGroup]) -> Iterator[NamedNode]:
        for group in groups:
            for node in self._samples(group):
                labels = self._spelled(name, self._pool_of[group.name], group, node)
                if labels is not None or name == group.name:
                    yield NamedNode(group=group, node=node, labels=labels or {})

    def _spelled(
        self, name: str, pool: _Pool, group: NodeGroup, node: Node
    ) -> dict[str, str] | None:
        """Return the node's labels whose values follow the pool's name, or None if others do."""
        defined = sorted(group.node_pool.label_keys) if group.node_pool else ()
        keys = (*VARIANT_LABELS, *_selector_keys(group), *defined)
        labels = {key: node.labels[key] for key in keys if key in node.labels and key != pool.label}
        suffix, _, like = name.removeprefix(pool.name).partition(_LIKE)
        if like and all(member.name != like for member in self._members[group.name]):
            return None
        return _split_suffix(suffix, labels)


def group_priorities(
    rules: PriorityRules, groups: Sequence[NodeGroup], nodes: Sequence[Node]
) -> dict[str, int]:
    """Return the priority that the expander's rules give each group."""
    names = GroupNames(groups, nodes)
    return {group.name: rules.priority_of(group.name, names.aliases(group)) for group in groups}


def _split_suffix(suffix: str, labels: Mapping[str, str]) -> dict[str, str] | None:
    """Values contain hyphens too, and their order differs between running and empty groups."""
    if not suffix:
        return {}
    for key, value in labels.items():
        if _starts_with(suffix, f"-{value}"):
            others = {other: labels[other] for other in labels if other != key}
            rest = _split_suffix(suffix.removeprefix(f"-{value}"), others)
            if rest is not None:
                return {key: value, **rest}
    return None


def _starts_with(name: str, start: str) -> bool:
    return name == start or name.startswith(f"{start}-")


def _selector_keys(group: NodeGroup) -> list[str]:
    return [term.key for term in group.selector.requirements] if group.selector else []
