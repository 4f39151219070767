"""Filtering by scheduler extenders, after plugins and devices.

Each interested extender receives the nodes that the previous one kept, with ignorable extenders
last. A failing extender is skipped if it is ignorable; otherwise its error makes the pod
unschedulable.

An extender sees only the pod and the node, so results are cached per pair, and copies of a template
count as one node. The caller supplies the transport.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Protocol

import msgspec

from springtide.engine.placement.classes import PodClass
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection

RULE: Final = "ExtenderFilter"
"""The `rule` of a rejection by an extender."""
FAILURE: Final = "SchedulerError"
"""The `rule` for a failed extender; kube-scheduler's condition reason for such a pod."""
RESULTS_MAX: Final = 1 << 21


class ExtenderQuery(msgspec.Struct, frozen=True, kw_only=True):
    """One filter request: a pod, identified by `extender_key`, and its candidate nodes."""

    extender_key: str
    nodes: tuple[str, ...]


class ExtenderResult(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes that an extender keeps, and its reasons for the others.

    `kept` overrides both maps, and `unresolvable` overrides `failed`.
    """

    kept: Sequence[str]
    failed: Mapping[str, str] = {}
    unresolvable: Mapping[str, str] = {}


class ExtenderFailure(msgspec.Struct, frozen=True, kw_only=True):
    """A failed call. `is_reported` means that the extender itself returned the error."""

    text: str
    is_reported: bool = False


class FilterExtender(Protocol):
    """A client of one extender's filter verb."""

    @property
    def name(self) -> str:
        """Return the extender's URL, which kube-scheduler uses as its name."""
        ...

    @property
    def is_ignorable(self) -> bool:
        """Return whether scheduling continues if the extender fails."""
        ...

    def is_interested(self, spec: PodSpec) -> bool:
        """Return whether the extender handles pods with this spec."""
        ...

    def filter(
        self, queries: Sequence[ExtenderQuery]
    ) -> Sequence[ExtenderResult | ExtenderFailure]:
        """Return one result per query. The queries are independent."""
        ...


ClassNodes = Sequence[tuple[PodClass, Sequence[str]]]
"""Pod classes with their candidate node names."""


class ExtenderChain:
    """Extenders in call order, with cached results. `failures` counts errors per extender."""

    def __init__(self, members: Iterable[FilterExtender]) -> None:
        self.members = tuple(sorted(members, key=lambda extender: extender.is_ignorable))
        self.failures: dict[FilterExtender, Counter[ExtenderFailure]] = {
            extender: Counter() for extender in self.members
        }
        self._results: dict[tuple[str, str], Rejection | None] = {}
        self._failed: dict[str, Rejection] = {}

    def filter(self, pod_class: PodClass, nodes: Sequence[str]) -> list[Rejection | None]:
        """Return each node's rejection, or None where it passes."""
        self.prefetch([(pod_class, nodes)])
        extender_key = pod_class.extender_key
        failed = self._failed.get(extender_key)
        if failed is not None:
            return [failed] * len(nodes)
        return [self._results[extender_key, node] for node in nodes]

    def prefetch(self, candidates: ClassNodes) -> None:
        """Fetch and cache all missing results."""
        remaining = [
            (pod_class, self._uncached(pod_class, nodes)) for pod_class, nodes in candidates
        ]
        count = sum(len(nodes) for _, nodes in remaining)
        if not count:
            return
        if count + len(self._results) > RESULTS_MAX:
            self._results.clear()
            remaining = [
                (pod_class, self._uncached(pod_class, nodes)) for pod_class, nodes in candidates
            ]
        for extender in self.members:
            remaining = self._run_extender(extender, remaining)
        for pod_class, nodes in remaining:
            for node in nodes:
                self._results[pod_class.extender_key, node] = None

    def _uncached(self, pod_class: PodClass, nodes: Iterable[str]) -> tuple[str, ...]:
        extender_key = pod_class.extender_key
        if extender_key in self._failed:
            return ()
        results = self._results
        return tuple(dict.fromkeys(node for node in nodes if (extender_key, node) not in results))

    def _run_extender(
        self, extender: FilterExtender, remaining: Sequence[tuple[PodClass, tuple[str, ...]]]
    ) -> list[tuple[PodClass, tuple[str, ...]]]:
        """Return the nodes of each class that pass one extender."""
        queried = [
            index
            for index, (pod_class, nodes) in enumerate(remaining)
            if nodes and extender.is_interested(pod_class.info.spec)
        ]
        queries = [
            ExtenderQuery(extender_key=pod_class.extender_key, nodes=nodes)
            for pod_class, nodes in (remaining[index] for index in queried)
        ]
        passed = list(remaining)
        for index, query, result in zip(
            queried, queries, extender.filter(queries) if queries else (), strict=True
        ):
            passed[index] = (remaining[index][0], self._record_result(extender, query, result))
        return passed

    def _record_result(
        self,
        extender: FilterExtender,
        query: ExtenderQuery,
        result: ExtenderResult | ExtenderFailure,
    ) -> tuple[str, ...]:
        """Cache a response and return the remaining nodes, in query order."""
        result = _validate(extender.name, query, result)
        if isinstance(result, ExtenderFailure):
            return self._record_failure(extender, query, result)
        kept = frozenset(result.kept)
        for node in query.nodes:
            if node not in kept:
                self._results[query.extender_key, node] = _rejection(extender.name, node, result)
        return tuple(node for node in query.nodes if node in kept)

    def _record_failure(
        self, extender: FilterExtender, query: ExtenderQuery, result: ExtenderFailure
    ) -> tuple[str, ...]:
        """Record a failure; return all nodes if the extender is ignorable, otherwise none."""
        name = extender.name
        self.failures[extender][result] += 1
        if extender.is_ignorable:
            return query.nodes
        detail = "" if name in result.text else f"from extender {name}"
        self._failed[query.extender_key] = Rejection(
            rule=FAILURE, reasons=(result.text,), detail=detail
        )
        return ()


def _validate(
    name: str, query: ExtenderQuery, result: ExtenderResult | ExtenderFailure
) -> ExtenderResult | ExtenderFailure:
    """Turn a response with unknown or duplicate nodes into a failure."""
    if isinstance(result, ExtenderFailure):
        return result
    queried = frozenset(query.nodes)
    seen: set[str] = set()
    for node in result.kept:
        if node not in queried:
            return ExtenderFailure(
                text=f'extender "{name}" claims a filtered node "{node}" which is not found in the '
                "input node list"
            )
        if node in seen:
            return ExtenderFailure(text=f'extender "{name}" returns the node "{node}" twice')
        seen.add(node)
    return result


def _rejection(name: str, node: str, result: ExtenderResult) -> Rejection:
    is_unresolvable = node in result.unresolvable
    message = (result.unresolvable if is_unresolvable else result.failed).get(node, "")
    if not message:
        return Rejection(
            rule=RULE,
            reasons=(f"node(s) filtered out by extender {name}",),
            is_unresolvable=is_unresolvable,
        )
    return Rejection(
        rule=RULE,
        reasons=(message,),
        is_unresolvable=is_unresolvable,
        detail=f"from extender {name}",
    )
