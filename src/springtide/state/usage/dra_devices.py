"""Counts the accelerators that DRA drivers publish, and names those that cannot be counted."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

import msgspec

from springtide.base.formatting import join_truncated
from springtide.engine.scheduler.dra.cards import Card, cards_by_node
from springtide.engine.scheduler.dra.pod_claims import claim_keys, has_claims
from springtide.engine.scheduler.dra.pools import ResourcePool, pools_of
from springtide.model.accelerators import is_accelerator_driver
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.resource_claims import DraObjects


class DraDevices(msgspec.Struct, frozen=True):
    """The cards by family and type, each with its row, and a problem for those not counted.

    The nodes in `unlisted` may have cards that the input does not show.
    """

    by_type: Mapping[tuple[str, str], Sequence[tuple[int, Card]]]
    problems: Sequence[InputProblem]
    unlisted: Container[str]


def dra_devices(ledger: Ledger, objects: DraObjects, pods: Iterable[Pod]) -> DraDevices:
    """Return the node-local accelerators of the ResourceSlices, with their use by claims."""
    slices = [s for s in objects.slices.values() if is_accelerator_driver(s.driver)]
    by_type: dict[tuple[str, str], list[tuple[int, Card]]] = defaultdict(list)
    skipped: dict[str, list[str]] = defaultdict(list)
    uncountable = set()
    for pool in pools_of(slices):
        if reason := _uncountable_reason(pool):
            skipped[reason].append(pool.name.text)
            uncountable.add((pool.only_node, pool.name.driver))
    for node, cards in cards_by_node(objects).items():
        for card in cards:
            if node in ledger.rows and (node, card.driver) not in uncountable:
                by_type[card.family, card.type].append((ledger.rows[node], card))
    messages = [
        f"The DRA devices of {join_truncated(names)} are not counted, because {reason}."
        for reason, names in skipped.items()
    ]
    missing = list(_missing_objects(objects, pods))
    messages += missing
    unlisted = ledger.rows if missing and not objects.slices else {node for node, _ in uncountable}
    return DraDevices(
        dict(sorted(by_type.items())),
        [InputProblem(source="", object="", message=text, is_blocking=True) for text in messages],
        unlisted,
    )


def _uncountable_reason(pool: ResourcePool) -> str:
    if pool.error:
        return f"the resource pool is invalid: {pool.error}"
    if pool.is_incomplete:
        return "some of the resource pool's ResourceSlices are missing; read them again"
    if not pool.only_node:
        return "several nodes share them; `springtide why` evaluates a pod that claims one"
    return ""


def _missing_objects(objects: DraObjects, pods: Iterable[Pod]) -> Iterator[str]:
    """Yield a message if running pods hold devices that the input does not show."""
    keys = [
        pod.key
        for pod in pods
        if has_claims(pod) and pod.node_name and not pod.is_finished
        if not objects.slices or any(key not in objects.claims for key in claim_keys(pod))
    ]
    if keys:
        yield (
            f"The DRA devices that are claimed by {join_truncated(keys)} are not counted as used. "
            "Add the output of `kubectl get resourceclaims,resourceslices -A -o json` to the input."
        )
