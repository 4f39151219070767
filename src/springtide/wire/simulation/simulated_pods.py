"""Decodes the node annotation `springtide.io/simulated-pods`.

It is a JSON list of abbreviated pods in placement order. An entry may include the `allocations`
that an earlier simulation returned, so that the pod need not be placed again.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.model.pod import Container, Pod, PodSpec
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache

PODS_MAX: Final = 1_000
"""The limit per node, four times what kubelets run."""


class _Container(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    resources: msgspec.Raw = msgspec.Raw()
    restart_policy: str = ""


class SimulatedPodEntry(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    namespace: str = "default"
    name: str = ""
    uid: str = ""
    annotations: Mapping[str, str] = {}
    containers: tuple[_Container, ...] = ()
    init_containers: tuple[_Container, ...] = ()
    allocations: Mapping[str, str] = {}


_PODS: Final = msgspec.json.Decoder(tuple[SimulatedPodEntry, ...] | None)


def read_simulated_pods(text: str, parts: DecodeCache) -> tuple[Pod, ...] | str:
    """Return the pods in the annotation, or an error message."""
    try:
        read = _PODS.decode(text) or ()
    except (msgspec.MsgspecError, RecursionError) as error:
        return str(error)
    if len(read) > PODS_MAX:
        return f"{len(read)} pods exceed the limit of {PODS_MAX}"
    try:
        pods = tuple(_pod(each, index, parts) for index, each in enumerate(read))
    except MalformedObjectError as error:
        return str(error)
    if len({pod.uid for pod in pods}) < len(pods):
        return "two pods have the same uid"
    return pods


def _pod(read: SimulatedPodEntry, index: int, parts: DecodeCache) -> Pod:
    if not read.uid and not read.name:
        raise MalformedObjectError(f"[{index}]", "the pod has neither uid nor name; set one.")
    return Pod(
        namespace=read.namespace,
        name=read.name or read.uid,
        uid=read.uid or f"{read.namespace}/{read.name}",
        annotations={**read.annotations, **read.allocations},
        # Mark the pod as bound, so that its allocation annotations apply.
        node_name="-",
        phase="Running",
        spec=PodSpec(
            containers=_containers(read.containers, f"[{index}].containers", parts),
            init_containers=_containers(read.init_containers, f"[{index}].initContainers", parts),
        ),
    )


def _containers(
    read: tuple[_Container, ...], path: str, parts: DecodeCache
) -> tuple[Container, ...]:
    return tuple(_container(each, f"{path}[{index}]", parts) for index, each in enumerate(read))


def _container(read: _Container, path: str, parts: DecodeCache) -> Container:
    requests, limits = parts.requirements(read.resources, f"{path}.resources")
    return Container(
        name=read.name,
        requests=limits if requests is None else requests,
        limits=limits,
        is_sidecar=read.restart_policy == "Always",
    )
