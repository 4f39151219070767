"""Converts a trace to nodes with HAMi registrations and pods with GPU requests.

Each GPU becomes a card with 1,000 MiB and 100 cores, so one milli-GPU is one MiB. Memory represents
a share exactly; cores are rounded down. Slots are never the limit. No type name is a substring of
another.
"""

from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.quantity import Quantity, from_int, parse
from springtide.base.resource_names import CPU, MEMORY, PODS
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.resources import Resources
from springtide.model.trace import GPU_MILLI, TraceNode, TracePod

REGISTER: Final = "hami.io/node-nvidia-register"
USE_TYPES: Final = "nvidia.com/use-gputype"
PODS_MAX: Final = 1001
"""Per node, as in the published experiments."""
MIB: Final = 2**20


def node_of(recorded: TraceNode) -> Node:
    """Return the node with its cards registered, as HAMi's device plugin does."""
    amounts = {
        CPU: _milli(recorded.cpu_milli),
        MEMORY: from_int(recorded.memory_mib * MIB),
        PODS: from_int(PODS_MAX),
    }
    cards = [
        {
            "id": f"{recorded.name}-{index}",
            "index": index,
            "count": GPU_MILLI,
            "devmem": GPU_MILLI,
            "devcore": 100,
            "type": _type(recorded.model),
            "mode": "hami-core",
            "health": True,
        }
        for index in range(recorded.gpus)
    ]
    return Node(
        name=recorded.name,
        labels={HOSTNAME_LABEL: recorded.name},
        annotations={REGISTER: msgspec.json.encode(cards).decode()} if cards else {},
        allocatable=tuple(sorted(amounts.items())),
    )


def pods_of(recorded: Sequence[TracePod], arrivals: Sequence[int]) -> list[Pod]:
    """Return one pod per arrival, with its index as UID. Clones share one spec."""
    templates = [pod_template(pod) for pod in recorded]
    return [numbered_pod(templates[index], number) for number, index in enumerate(arrivals)]


def pod_template(recorded: TracePod) -> Pod:
    """Return the template for the pods of one trace entry."""
    return Pod(
        namespace="trace",
        name=recorded.name,
        uid="",
        spec=_spec(recorded),
        annotations=_annotations(recorded),
    )


def numbered_pod(template: Pod, number: int) -> Pod:
    """Instantiate a template, with the number as UID."""
    return replace(template, name=f"{template.name}-{number}", uid=f"{number}")


def _spec(recorded: TracePod) -> PodSpec:
    limits = _limits(recorded)
    native = ((CPU, _milli(recorded.cpu_milli)), (MEMORY, from_int(recorded.memory_mib * MIB)))
    container = Container(name="main", requests=tuple(sorted((*native, *limits))), limits=limits)
    return PodSpec(containers=(container,))


def _limits(recorded: TracePod) -> Resources:
    if not recorded.gpus:
        return ()
    return (
        ("nvidia.com/gpu", from_int(recorded.gpus)),
        ("nvidia.com/gpucores", from_int(recorded.gpu_milli * 100 // GPU_MILLI)),
        ("nvidia.com/gpumem", from_int(recorded.gpu_milli)),
    )


def _annotations(recorded: TracePod) -> dict[str, str]:
    if not recorded.models:
        return {}
    return {USE_TYPES: ",".join(_type(model) for model in dict.fromkeys(recorded.models))}


def _type(model: str) -> str:
    return f"NVIDIA-{model}-GPU"


def _milli(amount: int) -> Quantity:
    return parse(f"{amount}m")
