"""What pods ask for, in the words of their owner: devices by model, or else CPUs."""

import re
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from math import floor
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.apps.why.report import PodDemand
from springtide.base.formatting import pluralize
from springtide.base.resource_names import CPU, IMPLICIT_PREFIX, MEMORY, PODS
from springtide.engine.explain.units import format_memory
from springtide.engine.placement.account import pod_amounts
from springtide.engine.scheduler.dra.pod_claims import known_claims, pod_devices
from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import (
    VOLCANO_COUNTS,
    accelerator_family,
    is_device_count,
    labelled_product,
)
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.resource_claims import ClaimContent, DraObjects
from springtide.model.resources import format_amount, is_bytes, lookup
from springtide.state.cluster_state import ClusterState
from springtide.state.reporting.text import format_resource, join_words
from springtide.wire.k8s.kai import share_of

_MODEL: Final = re.compile(r"(?:^|[-_ ])((?:[ABHLPTV]|G[BH]|MI)\d{1,3}[GSX]?)(?=$|[-_ ])")
_NOUNS: Final = {
    "nvidia.com/gpu": "GPU",
    "amd.com/gpu": "GPU",
    "google.com/tpu": "TPU",
    CPU: "CPU",
    **VOLCANO_COUNTS,
}
_CLAIMS: Final = "resourceClaims"
_MIG: Final = re.compile(r"MIG[-_ ](\d+g\.\d+gb)", re.IGNORECASE)
_GKE_PARTITION: Final = "cloud.google.com/gke-gpu-partition-size"
_GIB: Final = 2**30


class Demands:
    """Describes the requests of pods in one cluster, once for each spec and its claims."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._snapshot = state.snapshot
        self._objects = state.tables.framework.devices
        self._affinity = NodeAffinity()
        self._by_request: dict[Hashable, PodDemand] = {}
        self._models: dict[Hashable, str] = {}

    def of(self, pods: Iterable[Pod]) -> tuple[PodDemand, ...]:
        """Return the pods by what each requests, those with devices first."""
        counts = Counter[PodDemand]()
        for pod in pods:
            key = pod.spec, self._claims(pod), share_of(pod)
            if key not in self._by_request:
                self._by_request[key] = self._of_one(pod)
            counts[self._by_request[key]] += 1
        demands = (replace(demand, pods=count) for demand, count in counts.items())
        return tuple(sorted(demands, key=lambda item: (item.resource == CPU, -item.pods)))

    def _claims(self, pod: Pod) -> tuple[ClaimContent, ...]:
        claims = known_claims(pod, self._objects) if self._objects else ()
        return tuple([claim.content for claim in claims])

    def _of_one(self, pod: Pod) -> PodDemand:
        if share := share_of(pod):
            each = f"{share.fraction:g}" if share.fraction else format_memory(share.memory_mib)
            text = (
                f"{each} of a GPU"
                if share.devices == 1
                else f"{each} of each of {share.devices} GPUs"
            )
            return PodDemand(pods=1, resource="nvidia.com/gpu", amount=share.devices, text=text)
        (resource, amount), requests = main_request(pod, self._objects), pod_requests(pod.spec)
        model = self._model(pod, resource)
        text = f"{amount} {model}" if model else format_quantity(resource, amount)
        if memory_mib := requests.get(f"{resource}mem") or requests.get(f"{resource}-memory"):
            text += f" with {format_memory(memory_mib)}"
        return PodDemand(
            pods=1, resource=resource, amount=amount, model=model, text=text if amount else ""
        )

    def _model(self, pod: Pod, resource: str) -> str:
        """Return the model of a pod's GPUs, if all nodes that it may use have the same."""
        if _NOUNS.get(resource) != "GPU" and not resource.startswith(IMPLICIT_PREFIX):
            return ""
        key = resource, pod.spec.node_selector, pod.spec.required_node_terms, self._claims(pod)
        if key not in self._models:
            models = {short_model(*item) for item in set(self._products(pod, resource))}
            self._models[key] = models.pop() if len(models) == 1 else ""
        return self._models[key]

    def _products(self, pod: Pod, resource: str) -> Iterator[tuple[str, str]]:
        """Yield the product of each node's devices, and the size of a MIG instance if it is known."""
        plugin, claims = self._state.tables.framework.dra_plugin, self._claims(pod)
        is_requested = resource in pod_requests(pod.spec)
        if is_requested:
            is_backed = resource in plugin.delegated
            claims = (plugin.allocator.extended_claim(pod.spec, [resource]),) if is_backed else ()
        for node in self._selected_nodes(pod.spec):
            labelled = labelled_product(node.labels, resource)
            if is_requested and lookup(node.capacity or node.allocatable, resource):
                yield labelled, node.labels.get(_GKE_PARTITION, "")
            elif claims:
                published = plugin.allocator.products(claims, node, resource)
                yield from ((product or labelled, profile) for product, profile in published)

    def _selected_nodes(self, spec: PodSpec) -> list[Node]:
        ledger = self._snapshot.ledger
        rows = np.arange(ledger.count)
        matches = self._affinity.matching_rows(spec, ledger, RowSelection(rows, rows))
        matching = rows if matches is None else rows[matches]
        nodes = [ledger.nodes[row] for row in matching.tolist()]
        if spec.required_node_terms is None:
            # A pool without nodes may have another model.
            templates = (item.template for item in self._snapshot.groups)
            nodes += (
                template.node
                for template in templates
                if isinstance(template, NodeTemplate)
                and all(template.node.labels.get(key) == value for key, value in spec.node_selector)
            )
        return nodes


def wanted_resource(pod: Pod, objects: DraObjects | None) -> str:
    """Return the devices that a pod asks for, or else the claims that do not tell, or else CPU."""
    for resource, amount in pod_amounts(pod, objects).items():
        if amount and (is_device_count(resource) or resource.startswith(IMPLICIT_PREFIX)):
            return resource
    return _CLAIMS if pod.spec.device_claims else CPU


def main_request(pod: Pod, objects: DraObjects | None) -> tuple[str, int]:
    """Return the `wanted_resource` with its amount. A report states no estimate as the pod's request."""
    resource = wanted_resource(pod, objects)
    if resource == _CLAIMS or any(devices.is_estimate for devices in pod_devices(pod, objects)):
        return _CLAIMS, len(pod.spec.device_claims)
    return resource, pod_amounts(pod, objects).get(resource, 0)


def short_model(product: str, partition: str) -> str:
    """Return `H100` for `NVIDIA-H100-80GB-HBM3`, `A100 MIG 1g.5gb` for a slice, or '' if unknown."""
    model, mig = _MODEL.search(product.upper()), _MIG.search(product)
    partition = mig[1] if mig else partition
    if model is None or ("MIG" in product.upper() and not partition):
        return ""
    return f"{model[1]} MIG {partition}" if partition else model[1]


def round_amount(resource: str, amount: int, rounding: Callable[[float], int] = floor) -> str:
    """Return CPUs as a decimal and large sizes in Gi, so that a reader can compare two amounts.

    Round a need up and a supply down, and a shortage never reads as enough.
    """
    if resource == CPU:
        return f"{amount / 1000:.3f}".rstrip("0").rstrip(".")
    if is_bytes(resource) and amount > _GIB and amount % _GIB:
        return f"{rounding(amount * 10 / _GIB) / 10}Gi"
    return format_amount(resource, amount)


def format_quantity(
    resource: str, amount: int, adjective: str = "", *, rounding: Callable[[float], int] = floor
) -> str:
    """Return `8 GPUs`, `2 free CPUs` or `16Gi of free memory`."""
    number, space = round_amount(resource, amount, rounding), f"{adjective} " if adjective else ""
    noun = "NPU" if accelerator_family(resource) == "Ascend" else _NOUNS.get(resource)
    if resource == _CLAIMS:
        return pluralize(amount, "device claim")
    if resource.startswith(IMPLICIT_PREFIX):
        name = resource.removeprefix(IMPLICIT_PREFIX)
        return f"{pluralize(amount, f'{space}device')} of class {name}"
    if resource == PODS:
        return pluralize(amount, f"{space}pod slot")
    if noun:
        return f"{number} {space}{noun}{'' if number == '1' else 's'}"
    if resource in {MEMORY, "ephemeral-storage"}:
        return f"{number} of {space}{resource}"
    return format_resource(resource, amount, adjective)


def format_devices(pods: Iterable[Pod], objects: DraObjects | None) -> str:
    """Return the devices of all these pods, such as `56 GPUs and 8 NPUs`; or ''."""
    totals = Counter[str]()
    for pod in pods:
        resource, amount = main_request(pod, objects)
        if resource != CPU:
            totals[resource] += amount
    parts = [format_quantity(resource, amount) for resource, amount in totals.most_common()]
    return join_words(parts) if parts else ""
