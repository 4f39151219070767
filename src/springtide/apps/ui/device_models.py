"""The device models that the what-if form offers, and how a pod asks for one of them."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.ladder import device_types
from springtide.apps.headroom.plain_devices import PlainDevices, plain_devices
from springtide.apps.headroom.synthetic_pods import InvalidAskError, type_annotations
from springtide.base.selectors.nodes import NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.resources import lookup
from springtide.state.cluster_state import ClusterState
from springtide.state.usage.hardware import device_model
from springtide.wire.documents import DecodedInput


class DeviceModel(msgspec.Struct, frozen=True, order=True, rename="camel"):
    """The devices behind a resource that have one name. Those of HAMi have a `hami_type`."""

    resource: str
    name: str
    hami_type: str = ""


class DeviceModels:
    """The `models` of a state. Its `plain` devices are those that HAMi does not manage."""

    def __init__(self, state: ClusterState, plain: PlainDevices) -> None:
        self.plain = plain
        self._state = state
        ledger, index = state.snapshot.ledger, state.device_models.nodes
        self._types = device_types(ledger)
        self._rows = defaultdict[DeviceModel, set[int]](set)
        for accelerator, rows in plain.units.items():
            for row in rows:
                name = device_model(ledger.nodes[row], accelerator.type)
                self._rows[DeviceModel(accelerator.resource, name)].add(row)
        for (name, resource), rows in plain.dra_units.items():
            self._rows[DeviceModel(resource, name)].update(rows)
        shared = (
            DeviceModel(resource, f"{name} (HAMi)", name)
            for resource in index.hami_resources
            for name in self._types.get(index.family_of[resource], ())
        )
        # Without a label or an instance type, only the resource is known.
        named = (model for model in self._rows if model.name != model.resource)
        self.models = sorted((*named, *shared))

    def named(self, name: str) -> DeviceModel:
        """Raises `InvalidAskError`."""
        for model in self.models:
            if model.name == name:
                return model
        known = ", ".join(dict.fromkeys(model.name for model in self.models))
        remedy = f"use one of {known}" if known else "remove it"
        raise InvalidAskError(f"model: no node or node group has {name!r}; {remedy}.")

    def restricted(self, pod: Pod, model: DeviceModel) -> Pod:
        """Return the pod with what selects only this model. Raises `InvalidAskError`."""
        state = self._state
        if model.hami_type:
            family = state.device_models.nodes.family_of[model.resource]
            annotations = type_annotations(
                state.families[family], (model.hami_type,), self._types[family], model.name
            )
            return replace(pod, annotations={**pod.annotations, **annotations})
        nodes = state.snapshot.ledger.nodes
        own = {row for key, rows in self._rows.items() if key.name == model.name for row in rows}
        # A node that offers none may be a faulty one of this model, and takes no such pod anyway.
        offered = (lookup(node.allocatable, model.resource) for node in nodes)
        others = [
            nodes[row]
            for row, units in enumerate(offered)
            if row not in own and units and units.nano
        ]
        term = NodeSelectorTerm(expressions=(_label([nodes[r] for r in own], others, model.name),))
        return replace(pod, spec=replace(pod.spec, required_node_terms=(term,)))


@contextmanager
def device_models(decoded: DecodedInput, state: ClusterState) -> Iterator[DeviceModels]:
    """Yield the models while the ledger has a new node of each group, which may have none yet."""
    ledger = state.snapshot.ledger
    overlay = Overlay(ledger)
    with overlay.trial():
        for group in state.snapshot.groups:
            if isinstance(template := group.template, NodeTemplate):
                overlay.add_node(template.node, dict(template.inventories))
        yield DeviceModels(state, plain_devices(ledger, decoded.device_objects))


def _label(own: Sequence[Node], others: Sequence[Node], name: str) -> NodeSelectorRequirement:
    """Return the plainest condition on a label that only the `own` nodes meet."""
    choices = []
    # A new node has another host name than its template.
    for key in set(own[0].labels).intersection(*(node.labels for node in own)) - {HOSTNAME_LABEL}:
        values = {node.labels[key] for node in own}
        if not any(node.labels.get(key) in values for node in others):
            choices.append((values != {name}, len(values), key, tuple(sorted(values))))
    if not choices:
        raise InvalidAskError(
            f"model: no label tells the nodes with {name} from the others; paste a manifest instead."
        )
    *_, key, allowed = min(choices)
    return NodeSelectorRequirement(key=key, operator="In", values=allowed)
