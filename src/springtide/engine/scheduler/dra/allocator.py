"""Cluster-wide DRA state: device pools, and the cached evaluators of claims on them."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from springtide.engine.scheduler.dra.evaluator import ClaimsEvaluator
from springtide.engine.scheduler.dra.extended_resources import (
    SPEC_CACHE_ENTRIES,
    classes_by_resource,
    extended_names,
    extended_requests,
)
from springtide.engine.scheduler.dra.pod_claims import ResolvedClaims, resolve_claims
from springtide.engine.scheduler.dra.pool_index import PoolIndex
from springtide.engine.scheduler.dra.requests import (
    PreparedClaim,
    UnknownDeviceClassError,
    prepare_claim,
)
from springtide.engine.scheduler.dra.selectors import DeviceSelectors, SelectorCache
from springtide.engine.scheduler.dra.states import DeviceStates, union_of_names
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.resource_claims import ClaimContent, DraObjects
from springtide.model.resource_slices import UnknownField
from springtide.model.resources import lookup

EVALUATORS_MAX: Final = 256


class ClaimAllocator:
    """Creates claim evaluators, and caches them by what their claims request."""

    def __init__(
        self, objects: DraObjects, selectors: DeviceSelectors, pools: PoolIndex | None = None
    ) -> None:
        self.objects = objects
        self.pool_index = pools or PoolIndex()
        self.pool_index.update(objects)
        self.classes = classes_by_resource(objects.classes.values())
        self._selector_cache = SelectorCache(selectors)
        self._evaluators: dict[tuple[ClaimContent, ...], ClaimsEvaluator] = {}
        self._states: DeviceStates | None = None
        self._failing: dict[tuple[PodSpec, ResolvedClaims], bool] = {}

    def prepare(self, content: ClaimContent, *, label: str) -> PreparedClaim:
        """Resolve a claim's device classes, or raise `UnknownDeviceClassError`."""
        return prepare_claim(label, content, self.objects.classes)

    def extended_claim(self, spec: PodSpec, resources: Iterable[str]) -> ClaimContent:
        """Return the claim that kube-scheduler makes for these extended resources of a pod."""
        classes = {name: self.classes[name] for name in resources}
        return ClaimContent(requests=extended_requests(spec, classes))

    def evaluator(self, contents: tuple[ClaimContent, ...]) -> ClaimsEvaluator:
        """Return the evaluator that all pods with such claims share. Its messages name no claim."""
        cached = self._evaluators.get(contents)
        if cached is None:
            if len(self._evaluators) >= EVALUATORS_MAX:
                self._evaluators.clear()
                self._states = None
            cached = self.named_evaluator(contents, [""] * len(contents))
            self._evaluators[contents] = cached
        return cached

    def named_evaluator(
        self, contents: Sequence[ClaimContent], labels: Sequence[str]
    ) -> ClaimsEvaluator:
        """Return a new evaluator, whose messages call the claims by these labels."""
        pairs = zip(contents, labels, strict=True)
        claims = [self.prepare(content, label=label) for content, label in pairs]
        return ClaimsEvaluator(claims, self._selector_cache)

    def states(self, ledger: Ledger, evaluator: ClaimsEvaluator) -> DeviceStates:
        """Return the states of a ledger's rows, numbered finely enough for an evaluator."""
        states = self._states
        if states is None or states.ledger is not ledger or states.is_full:
            states = DeviceStates(ledger, self.pool_index, evaluator.referenced_names)
        elif not states.distinguishes(evaluator.referenced_names):
            names = union_of_names((states.names, evaluator.referenced_names))
            states = DeviceStates(ledger, self.pool_index, names)
        self._states = states
        return states

    def products(
        self, contents: tuple[ClaimContent, ...], node: Node, resource: str
    ) -> set[tuple[str, str]]:
        """Return the product and the MIG profile of the devices that claims select on a node."""
        try:
            evaluator = self.evaluator(contents)
        except UnknownDeviceClassError:
            return set()
        return evaluator.products(self.pool_index.for_node(node, node.name), resource)

    def may_fail(self, spec: PodSpec, resolved: ResolvedClaims) -> bool:
        """Return whether a selector of a pod fails with an error on some published device."""
        key = spec, resolved
        if key not in self._failing:
            if len(self._failing) >= SPEC_CACHE_ENTRIES:
                self._failing.clear()
            evaluator = self._evaluator_of(spec, resolved)
            self._failing[key] = evaluator is not None and evaluator.may_fail(self.pool_index)
        return self._failing[key]

    def unknown_properties(self, pod: Pod, template: Node) -> list[str]:
        """Return what a template would have to describe to decide on the pod's claims."""
        evaluator = self._evaluator_of(pod.spec, resolve_claims(pod, self.objects))
        views = self.pool_index.for_node(template, template.name).views
        return [] if evaluator is None else evaluator.unknown(views)

    def unknown_fields(
        self, spec: PodSpec, resolved: ResolvedClaims, nodes: Iterable[Node]
    ) -> Iterator[tuple[str, UnknownField]]:
        """Yield the nodes on which a field that Springtide does not know may decide on a pod."""
        own = tuple(claim.content for claim in resolved.claims if claim.allocation is None)
        extended = sorted(extended_names(spec).intersection(self.classes))
        for node in nodes if own or extended else ():
            backed = [name for name in extended if not _advertises(node, name)]
            contents = (*own, self.extended_claim(spec, backed)) if backed else own
            try:
                evaluator = self.evaluator(contents)
            except UnknownDeviceClassError:
                return
            if unknown := evaluator.unknown_field(self.pool_index.for_node(node, node.name)):
                yield node.name, unknown

    def _evaluator_of(self, spec: PodSpec, resolved: ResolvedClaims) -> ClaimsEvaluator | None:
        """Return the evaluator for a node without a device plugin, or None if a class is missing."""
        contents = [claim.content for claim in resolved.claims if claim.allocation is None]
        if extended := extended_names(spec).intersection(self.classes):
            contents.append(self.extended_claim(spec, extended))
        try:
            return self.evaluator(tuple(contents))
        except UnknownDeviceClassError:
            return None


def _advertises(node: Node, resource: str) -> bool:
    amount = lookup(node.allocatable, resource)
    return amount is not None and amount.nano > 0
