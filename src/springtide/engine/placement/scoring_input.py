"""The input of `scorer`, for those who pass it on without loading the score plugins."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.selectors import MalformedSelectorError, Selector, compile_selector
from springtide.engine.scheduler.framework.default_selector import default_selector, selector_of
from springtide.engine.scheduler.preemption import PodsByNode
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.model.pod import Pod
from springtide.model.pod_selectors import PodSelectors

_SPREAD_OWNERS: Final = frozenset({"ReplicaSet", "ReplicationController", "StatefulSet"})
_PER_POD_LABELS: Final = frozenset(
    {
        "apps.kubernetes.io/pod-index",
        "controller-revision-hash",
        "statefulset.kubernetes.io/pod-name",
    }
)


class ScoringInput(msgspec.Struct, frozen=True, kw_only=True):
    """What scoring needs besides the ledger. Schedulers without a `config` use the defaults."""

    configs: Mapping[str, ScoringConfig] = {}
    selectors: PodSelectors = PodSelectors()
    running_pods: PodsByNode = PodsByNode()

    def default_selector(self, pod: Pod) -> Selector | None:
        """Return the selector of the pod's default topology spread, if it has one."""
        selector = selector_of(pod, self.selectors)
        if selector.is_empty and pod.owner is not None and pod.owner.kind in _SPREAD_OWNERS:
            # The controller is not in the input. It selects the labels that its pods share.
            shared = {key: value for key, value in pod.labels.items() if key not in _PER_POD_LABELS}
            selector = default_selector(pod.labels, (), controller=shared)
        return None if selector.is_empty else selector

    def rule_selectors(self, pod: Pod) -> Iterator[tuple[Selector, Sequence[str] | None]]:
        """Yield the selectors of all the pod's rules, with their namespaces, or None for any."""
        rules, preferences, own = pod.spec.neighbours, pod.preferences, (pod.namespace,)
        if not rules.spread and (default := self.default_selector(pod)):
            yield default, own
        preferred = (weighted.term for weighted in (*preferences.near, *preferences.away))
        scopes = [
            (term.selector, None if term.namespace_selector is not None else term.namespaces or own)
            for term in (*rules.affinity, *rules.anti_affinity, *preferred)
        ]
        for selector, namespaces in (*scopes, *((spread.selector, own) for spread in rules.spread)):
            try:
                yield compile_selector(selector), namespaces
            except MalformedSelectorError:
                continue
