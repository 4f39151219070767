"""Says where a pod would run if it left the nodes that it selects."""

from collections.abc import Iterable

from springtide.apps.why.wording.demand import main_request, short_model
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.explain.scale_up import new_node_name
from springtide.engine.templates.builder import NodeTemplate, group_nodes
from springtide.model.accelerators import accelerator_family, labelled_product
from springtide.model.device import model_name
from springtide.model.node_labels import POOL_LABELS
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.snapshot import ClusterSnapshot


class Pools:
    """Names the pools of places. A place is a node, a group, or a group's `new_node_name`."""

    def __init__(self, snapshot: ClusterSnapshot, objects: DraObjects) -> None:
        self._objects = objects
        self._snapshot = snapshot
        self._names: dict[str, str] = {}

    def name(self, place: str) -> str:
        """Return the pool of a place, or the name of a node that is in none."""
        if place not in self._names:
            self._names[place] = self._find_name(place)
        return self._names[place]

    def describe(self, pod: Pod, place: str, others: Iterable[str] = ()) -> str:
        """Return `l40s-inference (L40S)`, and say so if the `others` are not all in that pool."""
        pool, model = self.name(place), self._model(pod, place)
        text = f"{pool} ({model})" if model else pool
        return f"{text} and others" if any(self.name(item) != pool for item in others) else text

    def _find_name(self, place: str) -> str:
        ledger, groups = self._snapshot.ledger, [item.group for item in self._snapshot.groups]
        if place not in ledger.rows:
            return next((g.name for g in groups if place == new_node_name(g.name)), place)
        node = ledger.nodes[ledger.rows[place]]
        for key in POOL_LABELS:
            if pool := node.labels.get(key):
                return pool
        return next((group.name for group in groups if group_nodes(group, [node])), place)

    def _model(self, pod: Pod, place: str) -> str:
        """Return the model of the devices that a pod would get, or ''."""
        resource, _ = main_request(pod, self._objects)
        family, ledger = accelerator_family(resource), self._snapshot.ledger
        if not family:
            return ""
        templates = {sized.group.name: sized.template for sized in self._snapshot.groups}
        if place in ledger.rows:
            row = ledger.rows[place]
            node, inventories = ledger.nodes[row], ledger.inventories_at(row)
        elif isinstance(template := templates.get(self.name(place)), NodeTemplate):
            node, inventories = template.node, dict(template.inventories)
        else:
            return ""
        product = labelled_product(node.labels, resource)
        if family in inventories and inventories[family].devices:
            product = model_name(family, inventories[family].devices[0].type)
        return "" if product == resource else short_model(product, "") or product


def describe_leaving(kind: ChangeKind, subject: str, text: str, pools: str) -> str:
    """Return a change that widens a pod's selection, with the `pools` that it leads to."""
    if kind is ChangeKind.DROP_NODE_SELECTOR:
        text = f"drop the selector {subject}"
    return f"{text} to run on {pools}"
