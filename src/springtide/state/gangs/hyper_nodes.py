"""The tree of Volcano's HyperNodes, and its tiers as topology levels."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Final

import msgspec

from springtide.base.selectors import Operator, Selector, compile_selector
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.model.topology import ANYWHERE, UNKNOWN, HyperNode
from springtide.wire.documents import DecodedInput
from springtide.wire.go_regexp import MalformedPatternError, PatternSet

_NODES_CACHED_MAX: Final = 50_000


class HyperNodeTree:
    """`errors` has the HyperNodes that are left out, with the reason.

    `conflict` is one of those reasons that stops Volcano from scheduling by topology at all.
    """

    def __init__(self, hyper_nodes: tuple[HyperNode, ...]) -> None:
        self._all = {item.name: item for item in hyper_nodes}
        self.errors = {item.name: item.error for item in hyper_nodes if item.error}
        self.conflict = ""
        self._parents: dict[str, str] = {}
        self._link()
        self._pattern_owners: list[str] = []
        self._patterns = self._compile_patterns()
        self._tiers = {
            item.name: item.tier
            for item in hyper_nodes
            if item.tier is not None and item.name not in self.errors
        }
        self._top_tier = max((item.tier or 0 for item in hyper_nodes), default=0)
        self._by_name: dict[str, list[str]] = defaultdict(list)
        self._by_label: dict[tuple[str, str] | None, list[tuple[Selector, str]]] = defaultdict(list)
        self._cache: dict[str, tuple[Mapping[str, str], list[str]]] = {}
        for name in self._tiers:
            self._index(self._all[name])

    def tier_named(self, name: str) -> int | None:
        return next((item.tier for item in self._all.values() if item.tier_name == name), None)

    def errors_up_to(self, tier: int) -> Iterator[str]:
        """Yield the errors of the HyperNodes that a job of this tier could otherwise use."""
        for name, error in self.errors.items():
            if (self._all[name].tier or 0) <= tier:
                yield f"the HyperNode {name} is ignored: {error}"

    def domains(self, node: Node, tier: int) -> tuple[str, ...]:
        """Return the highest HyperNodes of at most this tier that have the node."""
        # Volcano puts one more HyperNode, with all nodes, above the highest tier.
        if tier > self._top_tier:
            return (ANYWHERE,)
        highest = set()
        for holder in self._holders(node):
            eligible = [name for name in self._ancestry(holder) if self._tiers[name] <= tier]
            highest.update(eligible[-1:])
        return tuple(sorted(highest))

    def labels(self, name: str) -> Mapping[str, str]:
        """Return the labels by which a HyperNode selects all its nodes, if it does."""
        item = self._all.get(name)
        if item is None or item.children or item.node_names or item.patterns:
            return {}
        is_plain = len(item.selectors) == 1 and not item.selectors[0].match_expressions
        return dict(item.selectors[0].match_labels) if is_plain else {}

    def _link(self) -> None:
        for item in self._all.values():
            for child in item.children:
                if (parent := self._parents.setdefault(child, item.name)) != item.name:
                    self._reject(item.name, f"its member {child} also belongs to {parent}")
        visited: set[str] = set()
        for start in self._all:
            path: dict[str, None] = {}
            name: str | None = start
            while name is not None and name not in visited:
                visited.add(name)
                path[name] = None
                name = self._parents.get(name)
            if name in path:
                cycle = list(path)[list(path).index(name) :]
                for member in cycle:
                    self._reject(member, f"it is in a cycle with {self._parents[member]}")

    def _reject(self, name: str, reason: str) -> None:
        self.errors[name] = f"{reason}; remove one of the members."
        self.conflict = self.conflict or f"the HyperNode {name} is invalid: {self.errors[name]}"

    def _compile_patterns(self) -> PatternSet | None:
        """Return the patterns of all valid HyperNodes, in the order of `_pattern_owners`."""
        patterns: list[str] = []
        for item in self._all.values():
            if item.tier is not None and item.name not in self.errors:
                patterns += item.patterns
                self._pattern_owners += [item.name] * len(item.patterns)
        if not patterns:
            return None
        try:
            return PatternSet(patterns)
        except MalformedPatternError as error:
            for name in self._pattern_owners:
                self.errors[name] = f"the HyperNodes' {error}; select nodes by labels instead."
            return None

    def _index(self, item: HyperNode) -> None:
        for name in item.node_names:
            self._by_name[name].append(item.name)
        for selector in map(compile_selector, item.selectors):
            terms = (term for term in selector.requirements if term.operator is Operator.EQUALS)
            label = next(((term.key, term.values[0]) for term in terms), None)
            self._by_label[label].append((selector, item.name))

    def _ancestry(self, name: str | None) -> Iterator[str]:
        while name in self._tiers:
            yield name
            name = self._parents.get(name)

    def _holders(self, node: Node) -> list[str]:
        """Return the HyperNodes that select a node themselves."""
        labels, cached = node.labels, self._cache.get(node.name)
        if cached is not None and cached[0] == labels:
            return cached[1]
        names = [
            name
            for label in (None, *labels.items())
            for selector, name in self._by_label.get(label, ())
            if selector.matches(labels)
            and all(labels.get(term.key) != UNKNOWN for term in selector.requirements)
        ]
        if node.name:
            names += self._by_name.get(node.name, ())
            if self._patterns is not None:
                names += [self._pattern_owners[i] for i in self._patterns.matching(node.name)]
        if len(self._cache) >= _NODES_CACHED_MAX:
            self._cache.clear()
        self._cache[node.name] = labels, names
        return names


class TierLevel(msgspec.Struct, frozen=True):
    """The HyperNodes of at most one tier."""

    tree: HyperNodeTree
    tier: int

    @property
    def name(self) -> str:
        return f"HyperNode of tier {self.tier}"

    def domains(self, node: Node) -> tuple[str, ...]:
        return self.tree.domains(node, self.tier)

    def labels(self, domain: str) -> Mapping[str, str]:
        return self.tree.labels(domain)


@lru_cache(maxsize=2)
def hyper_node_tree(hyper_nodes: tuple[HyperNode, ...]) -> HyperNodeTree:
    """Return the tree, which a controller shares between its cycles."""
    return HyperNodeTree(hyper_nodes)


def hyper_node_problems(decoded: DecodedInput) -> Iterator[InputProblem]:
    """Yield a warning for each HyperNode that is left out."""
    for name, error in hyper_node_tree(decoded.hyper_nodes).errors.items():
        label = f"HyperNode/{name}"
        yield InputProblem(
            source=decoded.sources.get(label, ""), object=label, message=f"{error} It is ignored."
        )
