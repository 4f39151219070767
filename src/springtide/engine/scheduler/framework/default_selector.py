"""The selector for a profile's default topology spread constraints.

It combines the selectors of the pod's Services and of its controller. A pod with neither is not
spread.
"""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from springtide.base.selectors import (
    LabelSelector,
    MalformedSelectorError,
    Selector,
    compile_selector,
    label_selector,
)
from springtide.model.pod import Pod
from springtide.model.pod_selectors import PodSelectors
from springtide.model.workload import HASH_LABEL

Controller = LabelSelector | Mapping[str, str]


class DefaultSelectors:
    """Caches default selectors. `schedulers` names the profiles with default constraints."""

    def __init__(self, selectors: PodSelectors, schedulers: frozenset[str]) -> None:
        self._selectors = selectors
        self._schedulers = schedulers
        self._cache: dict[tuple[object, ...], Selector | None] = {}

    def of(self, pod: Pod) -> Selector | None:
        """Return the selector, None if the pod has constraints of its own or nothing selects it."""
        if pod.spec.scheduler_name not in self._schedulers or pod.spec.neighbours.spread:
            return None
        key = (pod.namespace, pod.owner, frozenset(pod.labels.items()))
        if key not in self._cache:
            selector = selector_of(pod, self._selectors)
            self._cache[key] = None if selector.is_empty else selector
        return self._cache[key]


def selector_of(pod: Pod, selectors: PodSelectors) -> Selector:
    """Return the combined selector of the pod's Services and controller, possibly empty."""
    services = selectors.services.get(pod.namespace, ())
    return default_selector(pod.labels, services, controller=_controller(pod, selectors))


def _controller(pod: Pod, selectors: PodSelectors) -> Controller | None:
    """Return the selector of the pod's controller, or None if it is unknown."""
    owner = pod.owner
    if owner is None:
        return None
    controller = selectors.controllers.get((owner.kind, pod.namespace, owner.name))
    suffix = f"-{pod.labels.get(HASH_LABEL, '')}"
    if controller is not None or owner.kind != "ReplicaSet" or not owner.name.endswith(suffix):
        return controller
    # Dumps often omit ReplicaSets. Their selector is the Deployment's plus the hash label.
    name = owner.name.removesuffix(suffix)
    deployed = selectors.controllers.get(("Deployment", pod.namespace, name))
    if not isinstance(deployed, LabelSelector):
        return None
    hash_label = (HASH_LABEL, pod.labels.get(HASH_LABEL, ""))
    return replace(deployed, match_labels=(*deployed.match_labels, hash_label))


def default_selector(
    labels: Mapping[str, str],
    services: Iterable[Mapping[str, str]],
    *,
    controller: Controller | None = None,
) -> Selector:
    """Return the default selector for a pod with these labels.

    `services` has the selectors of all Services in the namespace. A ReplicationController's labels
    override theirs; a ReplicaSet's or StatefulSet's selector is added to them. A malformed selector
    is ignored.
    """
    merged: dict[str, str] = {}
    for selected in services:
        if selected and selected.items() <= labels.items():
            merged.update(selected)
    if isinstance(controller, Mapping):
        merged.update(controller)
    selector = compile_selector(label_selector(merged))
    if not isinstance(controller, LabelSelector):
        return selector
    try:
        more = compile_selector(controller)
    except MalformedSelectorError:
        return selector
    return Selector(requirements=selector.requirements + more.requirements)
