"""The messages of Cluster Autoscaler's externalgrpc protocol, limited to the fields that we use.

They are declared at run time, which avoids generated code for the whole Kubernetes API and works
with any protobuf version. Fields named `legacy...` are those of older servers.
"""

from collections.abc import Mapping
from typing import Any, Final

from google.protobuf import descriptor_pb2, message_factory
from msgspec.structs import replace

from springtide.base.durations import SECOND_NS
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_group import NodeGroup
from springtide.model.provider import GroupOptions, Instance, InstanceState, ScaleUpFailure
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry
from springtide.wire.providers.groups import describe_group

SERVICE: Final = "clusterautoscaler.cloudprovider.v1.externalgrpc.CloudProvider"

# The number and type of each field. On the wire, a map is a repeated key-value message.
_FIELDS: Final[Mapping[str, Mapping[str, tuple[int, str]]]] = {
    "Empty": {},
    "GroupId": {"id": (1, "string")},
    "Group": {"id": (1, "string"), "minSize": (2, "int32"), "maxSize": (3, "int32")},
    "Groups": {"nodeGroups": (1, "Group[]")},
    "Target": {"targetSize": (1, "int32")},
    "Resize": {"delta": (1, "int32"), "id": (2, "string")},
    "Pair": {"key": (1, "string"), "value": (2, "string")},
    "NodeRef": {
        "providerID": (1, "string"),
        "name": (2, "string"),
        "labels": (3, "Pair[]"),
        "annotations": (4, "Pair[]"),
    },
    "Delete": {"nodes": (1, "NodeRef[]"), "id": (2, "string")},
    "Error": {"code": (1, "string"), "message": (2, "string"), "errorClass": (3, "int32")},
    "Status": {"state": (1, "int32"), "error": (2, "Error")},
    "Instance": {"id": (1, "string"), "status": (2, "Status")},
    "Instances": {"instances": (1, "Instance[]")},
    "Duration": {"seconds": (1, "int64")},
    "LegacyDuration": {"nanoseconds": (1, "int64")},
    "Options": {
        "utilization": (1, "double"),
        "gpuUtilization": (2, "double"),
        "legacyUnneeded": (3, "LegacyDuration"),
        "legacyUnready": (4, "LegacyDuration"),
        "legacyProvision": (5, "LegacyDuration"),
        "zeroOrMax": (6, "bool"),
        "ignoreDaemonSets": (7, "bool"),
        "unneeded": (8, "Duration"),
        "unready": (9, "Duration"),
        "provision": (10, "Duration"),
    },
    "OptionsRequest": {"id": (1, "string"), "defaults": (2, "Options")},
    "OptionsResponse": {"options": (1, "Options")},
    "Template": {"legacyNode": (1, "Node"), "node": (2, "Node")},
    "Node": {"metadata": (1, "Metadata"), "spec": (2, "NodeSpec"), "status": (3, "NodeStatus")},
    "Metadata": {"labels": (11, "Pair[]"), "annotations": (12, "Pair[]")},
    "NodeSpec": {"taints": (5, "Taint[]")},
    "Taint": {"key": (1, "string"), "value": (2, "string"), "effect": (3, "string")},
    "NodeStatus": {"capacity": (1, "Resource[]"), "allocatable": (2, "Resource[]")},
    "Resource": {"key": (1, "string"), "value": (2, "Quantity")},
    "Quantity": {"text": (1, "string")},
}
_STATES: Final = {2: InstanceState.CREATING, 3: InstanceState.DELETING}
_OUT_OF_RESOURCES: Final = 1

UNSET_OPTIONS: Final[Mapping[str, object]] = {
    "utilization": -1,
    "gpuUtilization": -1,
    **{name: {"seconds": -1} for name in ("unneeded", "unready", "provision")},
    **{
        name: {"nanoseconds": -1} for name in ("legacyUnneeded", "legacyUnready", "legacyProvision")
    },
}
"""Defaults that no override can equal. A server returns them for the options that it leaves alone."""


def _message_classes() -> Any:
    file = descriptor_pb2.FileDescriptorProto(name="externalgrpc.proto", syntax="proto3")
    for message, fields in _FIELDS.items():
        declared = file.message_type.add(name=message)
        for name, (number, text) in fields.items():
            kind = text.removesuffix("[]")
            declared.field.add(
                name=name,
                number=number,
                label="LABEL_OPTIONAL" if kind == text else "LABEL_REPEATED",
                type="TYPE_MESSAGE" if kind in _FIELDS else f"TYPE_{kind.upper()}",
                type_name=f".{kind}" if kind in _FIELDS else None,
            )
    return message_factory.GetMessages([file])


_CLASSES: Final = _message_classes()
METHODS: Final = {
    method: (_CLASSES[request], _CLASSES[response])
    for method, request, response in (
        ("Refresh", "Empty", "Empty"),
        ("NodeGroups", "Empty", "Groups"),
        ("NodeGroupTargetSize", "GroupId", "Target"),
        ("NodeGroupNodes", "GroupId", "Instances"),
        ("NodeGroupTemplateNodeInfo", "GroupId", "Template"),
        ("NodeGroupGetOptions", "OptionsRequest", "OptionsResponse"),
        ("NodeGroupIncreaseSize", "Resize", "Empty"),
        ("NodeGroupDecreaseTargetSize", "Resize", "Empty"),
        ("NodeGroupDeleteNodes", "Delete", "Empty"),
    )
}
"""The request and response class of each method."""


def to_group(group: Any, template: Any, options: Any) -> NodeGroup:
    """Convert a `Group` with its `Template` and `Options`, or raise InvalidDocumentError."""
    node = template.node if template.HasField("node") else template.legacyNode
    template_entry = TemplateEntry(
        # Servers invent a new hostname for every response.
        labels={
            pair.key: pair.value for pair in node.metadata.labels if pair.key != HOSTNAME_LABEL
        },
        annotations={pair.key: pair.value for pair in node.metadata.annotations},
        taints=tuple(
            TaintEntry(key=taint.key, value=taint.value, effect=taint.effect)
            for taint in node.spec.taints
        ),
        capacity={entry.key: entry.value.text for entry in node.status.capacity},
        allocatable={entry.key: entry.value.text for entry in node.status.allocatable},
    )
    node_group = describe_group(group.id, (group.minSize, group.maxSize), template_entry)
    return replace(node_group, is_zero_or_max=options.zeroOrMax)


def to_options(response: Any) -> GroupOptions:
    """Convert an `OptionsResponse`. Negative values and absent durations mean unset; zero is zero."""
    if not response.HasField("options"):
        return GroupOptions()
    options = response.options

    def override(value: float) -> float | None:
        return float(value) if value >= 0 else None

    def seconds(current: str, legacy: str) -> float | None:
        if options.HasField(current):
            return override(getattr(options, current).seconds)
        if options.HasField(legacy):
            return override(getattr(options, legacy).nanoseconds / SECOND_NS)
        return None

    return GroupOptions(
        utilization_threshold=override(options.utilization),
        gpu_utilization_threshold=override(options.gpuUtilization),
        ignores_daemon_sets=options.ignoreDaemonSets or None,
        unneeded_s=seconds("unneeded", "legacyUnneeded"),
        unready_s=seconds("unready", "legacyUnready"),
        provision_s=seconds("provision", "legacyProvision"),
    )


def to_instance(instance: Any) -> Instance:
    """Convert an `Instance`."""
    error = instance.status.error
    failure = ScaleUpFailure(
        code=error.code,
        message=error.message,
        is_out_of_resources=error.errorClass == _OUT_OF_RESOURCES,
    )
    state = _STATES.get(instance.status.state, InstanceState.RUNNING)
    return Instance(id=instance.id, state=state, failure=failure if error.code else None)
