"""PodDisruptionBudget accounting, for evictions and for preemption."""

from collections import Counter
from collections.abc import Iterable

from springtide.base.selectors import NOTHING, MalformedSelectorError, Selector, compile_selector
from springtide.base.selectors.index import SelectorIndex
from springtide.model.disruption import DisruptionBudget
from springtide.model.kubernetes_version import V1_38
from springtide.model.pod import Pod


class EvictionBudgets:
    """Predicts which evictions the Eviction API allows.

    Unlike kube-scheduler, it never evicts a pod that several budgets select. `denied_until` has the
    UIDs of pods whose eviction recently failed.
    """

    def __init__(self, budgets: Iterable[DisruptionBudget] = ()) -> None:
        self._namespaces: dict[str, dict[str, tuple[DisruptionBudget, Selector]]] = {}
        self._indexes: dict[str, tuple[list[tuple[DisruptionBudget, Selector]], SelectorIndex]] = {}
        self.denied_until: dict[str, float] = {}
        for budget in budgets:
            self.update(budget)

    def update(self, budget: DisruptionBudget) -> None:
        """Add or replace a budget."""
        try:
            selector = compile_selector(budget.selector)
        except MalformedSelectorError:
            selector = NOTHING
        self._namespaces.setdefault(budget.namespace, {})[budget.name] = budget, selector
        self._indexes.pop(budget.namespace, None)

    def remove(self, namespace: str, name: str) -> None:
        """Forget a deleted budget."""
        self._indexes.pop(namespace, None)
        budgets = self._namespaces.get(namespace, {})
        if budgets.pop(name, None) and not budgets:
            del self._namespaces[namespace]

    def matching(self, pod: Pod) -> list[DisruptionBudget]:
        """Return the budgets that select a pod."""
        if pod.namespace not in self._namespaces:
            return []
        if pod.namespace not in self._indexes:
            entries = list(self._namespaces[pod.namespace].values())
            self._indexes[pod.namespace] = entries, SelectorIndex(entry[1] for entry in entries)
        entries, index = self._indexes[pod.namespace]
        candidates = (entries[code] for code in index.candidates(pod.labels.items()))
        return [budget for budget, selector in candidates if selector.matches(pod.labels)]

    def required_budgets(self, pod: Pod) -> list[DisruptionBudget]:
        """Return the budgets that an eviction needs. With several, it always fails."""
        if pod.phase == "Pending" or pod.is_finished or pod.is_terminating:
            return []
        budgets = self.matching(pod)
        is_free = len(budgets) == 1 and budgets[0].always_evicts_unready and pod.ready != "True"
        return [] if is_free else budgets

    def permitted(self, pods: Iterable[Pod]) -> list[Pod]:
        """Return the pods whose eviction would succeed if all were tried in this order."""
        used: Counter[str] = Counter()
        permitted = []
        for pod in pods:
            budgets = self.required_budgets(pod)
            is_denied = len(budgets) > 1 or pod.uid in self.denied_until
            if not is_denied and all(used[budget.key] < budget.allowed for budget in budgets):
                used.update(budget.key for budget in budgets)
                permitted.append(pod)
        return permitted


def split_by_violation(
    pods: Iterable[Pod], budgets: EvictionBudgets, *, kubernetes_minor: int
) -> tuple[list[Pod], list[Pod]]:
    """Split pods into those that violate a budget and the rest, preempting in this order.

    Before 1.38, kube-scheduler ignored a budget with an empty selector, and a pod without labels.
    """
    is_old = kubernetes_minor < V1_38
    used: Counter[str] = Counter()
    violating: list[Pod] = []
    others: list[Pod] = []
    for pod in pods:
        is_violation = False
        for budget in budgets.matching(pod):
            if pod.name in budget.disrupted_pods:
                continue
            if is_old and (not pod.labels or compile_selector(budget.selector).is_empty):
                continue
            # Charge every budget, even after a violation.
            used[budget.key] += 1
            is_violation |= used[budget.key] > budget.allowed
        (violating if is_violation else others).append(pod)
    return violating, others
