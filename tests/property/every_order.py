"""Small clusters with pending pods, and a search of all orders and all choices of nodes."""

import random
from collections.abc import Callable, Sequence

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.model.overlay import Overlay
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, hami_node, plain_node, stored
from tests.support.builders.plain_pods import HOSTNAME, Json

FORMS = ("plain", "rules", "hami", "claims")
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def rule(kind: str, key: str, peer: str) -> Json:
    """Return the fields of a pod's spec for a spread, a `podAffinity` or a `podAntiAffinity`."""
    term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": peer}}}
    if kind == "spread":
        spread = term | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
        return {"topologySpreadConstraints": [spread]}
    return {"affinity": {kind: {_REQUIRED: [term]}}}


def replicas(app: str, count: int, resources: Json, **spec: object) -> list[Json]:
    pods = [stored(f"{app}-{number}", resources, **spec) for number in range(count)]
    for pod in pods:
        pod["metadata"]["labels"] = {"app": app}
    return pods


def small_cluster(rng: random.Random, form: str) -> list[Json]:
    """Return up to five nodes, and up to six pending pods of the apps p, q and r."""
    items: list[Json] = [dra.device_class(extendedResourceName=GPU)] if form == "claims" else []
    for number in range(rng.randint(2, 5)):
        items += _node(rng, form, f"n-{number}")
    for app in "pqr"[: rng.randint(2, 3)]:
        items += _app(rng, form, app)
    return items


def _node(rng: random.Random, form: str, name: str) -> list[Json]:
    gpus = rng.choice([2, 4, 4, 8])
    node, slices = plain_node(name, {GPU: gpus}), []
    if form == "hami":
        node = hami_node(name, rng.randint(1, 2))
    elif form == "claims" and rng.random() < 0.8:
        cards = [dra.gpu(name, index, rng.choice(["L4", "L4", "A10"])) for index in range(gpus)]
        node, slices = plain_node(name), [dra.resource_slice(name, cards)]
    node["metadata"]["labels"]["zone"] = rng.choice("xy")
    if form == "rules" and rng.random() < 0.1:
        node["metadata"]["labels"][HOSTNAME] = "n-0"
    running = replicas(f"old-{name}", 1, {"cpu": rng.choice([1, 1, 20])}, nodeName=name)
    return [node, *slices, *running]


def _app(rng: random.Random, form: str, app: str) -> list[Json]:
    gpus, items = rng.choice([0, 1, 1, 2, 2, 4]), []
    resources: Json = {"cpu": rng.choice([1, 1, 6, 15])}
    spec: Json = {"nodeSelector": {"zone": rng.choice("xy")}} if rng.random() < 0.25 else {}
    if gpus and form == "hami":
        resources |= {GPU: 1, "nvidia.com/gpumem": 5000 * gpus}
    elif gpus and form == "claims" and rng.random() < 0.7:
        selector = rng.choice(["", "", f"{dra.ATTRIBUTES}.productName == 'L4'"])
        items.append(dra.claim_template(app, gpus, selector))
        spec["resourceClaims"] = [{"name": "gpu", "resourceClaimTemplateName": app}]
    elif gpus:
        resources[GPU] = gpus
    if form == "rules" and rng.random() < 0.6:
        kind = rng.choice(["podAntiAffinity", "podAntiAffinity", "spread", "podAffinity"])
        spec |= rule(kind, rng.choice([HOSTNAME, HOSTNAME, "zone"]), rng.choice([app, app, "p"]))
    pods = replicas(app, rng.randint(1, 2), resources, **spec)
    if form == "rules" and rng.random() < 0.2:
        for pod in pods:
            pod["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return items + pods


def stranded(
    classes: Sequence[PodClass],
    tables: ClassTables,
    choices: Callable[[int, list[int]], list[int]] = lambda _, rows: rows,
) -> set[int]:
    """Return the positions of the pods that some order leaves pending for good.

    `choices` has the rows that the scheduler may choose for a pod, of those that the pod fits.
    """
    overlay, found = Overlay(tables.ledger), set[int]()
    seen: set[tuple[tuple[int, ...], ...]] = set()

    def search(by_row: tuple[tuple[int, ...], ...], waiting: set[int]) -> None:
        if by_row in seen:
            return
        seen.add(by_row)
        is_stuck = True
        for pod in sorted(waiting):
            fitting = {row: tables.fit(classes[pod], row) for row in range(len(by_row))}
            for row in choices(pod, [row for row, placement in fitting.items() if placement]):
                is_stuck, placement = False, fitting[row]
                assert placement is not None
                # The order on a node matters only for the choice of devices.
                on_row = (*by_row[row], pod)
                if not (placement.shares or placement.device_claims):
                    on_row = tuple(sorted(on_row))
                with overlay.trial():
                    overlay.hold(holding_of(f"new-{pod}", classes[pod], placement))
                    search((*by_row[:row], on_row, *by_row[row + 1 :]), waiting - {pod})
        if is_stuck:
            found.update(waiting)

    search(((),) * tables.ledger.count, set(range(len(classes))))
    return found
