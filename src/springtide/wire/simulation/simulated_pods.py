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
        entries = _PODS.decode(text) or ()
    except (msgspec.MsgspecError, RecursionError) as error:
        return str(error)
    if len(entries) > PODS_MAX:
        return f"{len(entries)} pods exceed the limit of {PODS_MAX}"
    try:
        pods = tuple(_pod(entry, index, parts) for index, entry in enumerate(entries))
    except MalformedObjectError as error:
        return str(error)
    if len({pod.uid for pod in pods}) < len(pods):
        return "two pods have the same uid"
    return pods


def _pod(entry: SimulatedPodEntry, index: int, cache: DecodeCache) -> Pod:
    if not entry.uid and not entry.name:
        raise MalformedObjectError(f"[{index}]", "the pod has neither uid nor name; set one.")
    return Pod(
        namespace=entry.namespace,
        name=entry.name or entry.uid,
        uid=entry.uid or f"{entry.namespace}/{entry.name}",
        annotations={**entry.annotations, **entry.allocations},
        # Mark the pod as bound, so that its allocation annotations apply.
        node_name="-",
        phase="Running",
        spec=PodSpec(
            containers=_containers(entry.containers, f"[{index}].containers", cache),
            init_containers=_containers(entry.init_containers, f"[{index}].initContainers", cache),
        ),
    )


def _containers(
    entries: tuple[_Container, ...], path: str, cache: DecodeCache
) -> tuple[Container, ...]:
    return tuple(_container(c, f"{path}[{index}]", cache) for index, c in enumerate(entries))


def _container(entry: _Container, path: str, cache: DecodeCache) -> Container:
    requests, limits = cache.requirements(entry.resources, f"{path}.resources")
    return Container(
        name=entry.name,
        requests=limits if requests is None else requests,
        limits=limits,
        is_sidecar=entry.restart_policy == "Always",
    )
