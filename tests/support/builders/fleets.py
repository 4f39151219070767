"""Priced GPU instance types and pending pods, as input for `plan --optimize cost`."""

from typing import NamedTuple

from tests.support.builders import profiles
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, node_groups, stored

SLOTS = profiles.CARDS["slots"]


class InstanceType(NamedTuple):
    name: str
    price: float
    cards: int
    card_mib: int
    cpu: int = 32
    memory_gib: int = 128
    max_size: int = 1000


class Shape(NamedTuple):
    pods: int
    mib: int
    cores: int = 0
    cpu_milli: int = 100
    cards: int = 1


def group_documents(types, **extra):
    """Return NodeGroups and DeviceProfiles. `extra` has further fields by group name."""
    groups = {
        instance.name: {
            "price": instance.price,
            "maxSize": instance.max_size,
            "template": {
                "labels": {"pool": instance.name},
                "capacity": {"cpu": str(instance.cpu), "memory": f"{instance.memory_gib}Gi"},
            },
            **extra.get(instance.name, {}),
        }
        for instance in types
    }
    return [node_groups(**groups)] + [
        profiles.document(
            instance.name,
            nodeSelector={"matchLabels": {"pool": instance.name}},
            devices=[profiles.CARDS | {"count": instance.cards, "memoryMiB": instance.card_mib}],
        )
        for instance in types
    ]


def pending_pods(shapes, prefix="s", **spec):
    """Return pods named `<prefix><shape index>-<replica>`."""
    return [
        stored(f"{prefix}{index}-{replica}", _requests(shape), **spec)
        for index, shape in enumerate(shapes)
        for replica in range(shape.pods)
    ]


def _requests(shape):
    devices = {GPU: shape.cards, GPU_MEMORY: shape.mib, "nvidia.com/gpucores": shape.cores}
    return {"cpu": f"{shape.cpu_milli}m", **(devices if shape.cards else {})}
