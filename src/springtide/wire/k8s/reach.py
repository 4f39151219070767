"""Reads what an object that is skipped still shows: whose it is, and which node it concerns."""

import msgspec

from springtide.base.taints import Taint
from springtide.model.problem import Reach
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.kinds import Object
from springtide.wire.k8s.metadata import to_owner
from springtide.wire.k8s.workloads import kind_of, namespace_of


class _Spec(schema.ApiStruct, frozen=True):
    node_name: str = ""
    taints: tuple[Taint, ...] = ()


class _Remains(schema.ApiStruct, frozen=True):
    metadata: schema.Metadata = schema.Metadata()
    spec: _Spec = _Spec()


def reach_of(kind: str, value: object) -> Reach:
    """Return the reach of an object that could not be decoded."""
    try:
        remains = msgspec.convert(value, _Remains)
    except msgspec.ValidationError:
        return Reach(holds_room=kind == "Pod")
    return _reach(kind, remains.metadata, remains.spec)


def reach_of_object(obj: Object) -> Reach:
    spec = _Spec()
    if isinstance(obj, schema.Pod):
        spec = _Spec(node_name=obj.spec.node_name)
    elif isinstance(obj, schema.Node):
        spec = _Spec(taints=obj.spec.taints)
    return _reach(kind_of(obj), obj.metadata, spec)


def reach_of_workload(obj: schema.CustomResource) -> Reach:
    """Return the reach of a workload of an unknown kind. An operator adds to a node selector at most."""
    # Imported late to keep start-up fast.
    from springtide.wire.k8s.controllers import fields, other_kinds  # noqa: PLC0415

    selectors = []
    try:
        for template, _ in other_kinds.pod_templates(fields.to_field(obj)["spec"]):
            spec = template if "containers" in template.mapping() else template["spec"]
            selector = spec["nodeSelector"].mapping()
            selectors.append(tuple((key, str(value)) for key, value in selector.items()))
    except MalformedObjectError:
        selectors = []
    return Reach(is_stored=bool(obj.metadata.uid), node_selectors=tuple(selectors))


def _reach(kind: str, metadata: schema.Metadata, spec: _Spec) -> Reach:
    is_stored = bool(metadata.uid)
    if kind == "Node" and metadata.name:
        labels = tuple(metadata.labels.items())
        return Reach(
            is_stored=is_stored, nodes=(metadata.name,), node_labels=labels, node_taints=spec.taints
        )
    owner = to_owner(metadata)
    return Reach(
        is_stored=is_stored,
        owner=f"{owner.kind}/{namespace_of(metadata)}/{owner.name}" if owner else "",
        nodes=(spec.node_name,) if spec.node_name and kind == "Pod" else (),
    )
