"""What the bounds prove holds in every order of the pods, and for every choice of nodes."""

import random
from collections import Counter, defaultdict

import numpy as np
import pytest

from springtide.engine.autoscaler.any_order import AnyOrder, Room
from springtide.engine.placement.room_bounds import always_fit
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import ClusterState, build_cluster_state
from tests.property.every_order import FORMS, replicas, rule, small_cluster, stranded
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, hami_node, plain_node
from tests.support.builders.manifests import api_object
from tests.support.builders.plain_pods import HOSTNAME, Json, decoded
from tests.support.sampling import sampled

ANTI = "podAntiAffinity"


def state_of(*items: Json) -> ClusterState:
    return build_cluster_state(decoded(*items))


def is_proved(state: ClusterState, app: str = "") -> bool:
    """Return whether the pods of an app, or all pods, are known to fit."""
    classify, pods = state.classifier.classify, state.snapshot.pending
    only = {classify(pod) for pod in pods if pod.name.startswith(app)}
    allowed = np.ones(state.tables.ledger.count, np.bool_)
    return always_fit(Counter(map(classify, pods)), state.tables, allowed, only)


def stranded_apps(state: ClusterState) -> set[str]:
    pods = state.snapshot.pending
    positions = stranded([state.classifier.classify(pod) for pod in pods], state.tables)
    return {pods[position].labels["app"] for position in positions}


def rooms_of(state: ClusterState) -> list[Room]:
    """Return a request for each app, with those of its pods that a packing places."""
    overlay, by_app = Overlay(state.tables.ledger), defaultdict(list)
    with overlay.trial():
        packed = fill_nodes(state.snapshot.pending, state.tables, overlay, state.classifier)
    for pod, node in packed.placed:
        by_app[pod.labels["app"]].append((pod, node))
    return [Room(name=app, placed=own) for app, own in by_app.items()]


def are_released(state: ClusterState) -> bool:
    rooms = rooms_of(state)
    assert sum(len(room.placed) for room in rooms) == len(state.snapshot.pending)
    order = AnyOrder(rooms, state.tables, state.classifier, avoided=(), preferred=())
    return not any(order.try_release(room) for room in rooms)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("seed", sampled(range(1, 101), 50))
def test_no_order_strands_a_pod_that_is_proved_to_fit(seed: int, form: str) -> None:
    state = state_of(*small_cluster(random.Random(seed), form))

    proved = {app for app in "pqr" if is_proved(state, app)}

    assert proved.isdisjoint(stranded_apps(state))


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("seed", sampled(range(100, 160), 60))
def test_no_order_strands_a_pod_of_released_requests(seed: int, form: str) -> None:
    rng = random.Random(seed)
    state = state_of(*small_cluster(rng, form))
    rooms, rows = rooms_of(state), state.tables.ledger.rows
    if not rooms:
        return
    avoided = {name for name in rows if rng.random() < 0.3}
    for room in rooms:
        room.labelled = {node for _, node in room.placed} if rng.random() < 0.3 else ()
    order = AnyOrder(
        rooms, state.tables, state.classifier, avoided=avoided, preferred=rows.keys() - avoided
    )
    involved = {room.name: order.try_release(room) for room in rooms}
    released = [room for room in rooms if involved[room.name] <= {room.name}]
    pods = [(pod, room) for room in released for pod, _ in room.placed]
    classes = [state.classifier.classify(pod) for pod, _ in pods]

    def choices(position: int, fitting: list[int]) -> list[int]:
        names = {state.tables.ledger.names[row] for row in fitting}
        names.intersection_update(pods[position][1].labelled or names)
        # An extender does not heed the soft taint.
        if not classes[position].device_requests:
            names = names - avoided or names
        return sorted(rows[name] for name in names)

    for position in stranded(classes, state.tables, choices):
        # A request's own rules may strand one of its pods, which no waiting changes.
        own = [index for index, (_, room) in enumerate(pods) if room is pods[position][1]]
        alone = [classes[index] for index in own]
        assert stranded(alone, state.tables, lambda pod, fitting: choices(own[pod], fitting))  # noqa: B023


def nodes(*zones: str, gpus: int = 4) -> list[Json]:
    return [plain_node(f"n{n}", {GPU: gpus}, {"zone": zone}) for n, zone in enumerate(zones)]


def claiming(app: str, cards: int, cpus: int) -> list[Json]:
    claims = [{"name": "gpu", "resourceClaimTemplateName": app}]
    return [dra.claim_template(app, cards), *replicas(app, 1, {"cpu": cpus}, resourceClaims=claims)]


def dra_node(name: str, cards: int) -> list[Json]:
    devices = [dra.gpu(name, index) for index in range(cards)]
    return [plain_node(name), dra.resource_slice(name, devices)]


def volume(access_mode: str) -> list[Json]:
    """Return the bound claim `data`, and a limit of three volumes for a node."""
    source = {"csi": {"driver": "disk", "volumeHandle": "data"}, "accessModes": [access_mode]}
    bound = {"pv.kubernetes.io/bind-completed": "yes"}
    claim = api_object("PersistentVolumeClaim", "data", namespace="default", annotations=bound)
    claim["spec"] = {"volumeName": "data", "accessModes": [access_mode]}
    limit = {"drivers": [{"name": "disk", "nodeID": "id", "allocatable": {"count": 3}}]}
    return [
        api_object("PersistentVolume", "data") | {"spec": source},
        claim | {"status": {"phase": "Bound"}},
        api_object("CSINode", "n0", version="storage.k8s.io/v1") | {"spec": limit},
    ]


MOUNTS = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
FITTING = {
    "a shared volume, which each node attaches once": [
        *nodes("x", "x"),
        *volume("ReadWriteMany"),
        *replicas("p", 4, {GPU: 1}, volumes=MOUNTS),
        *replicas("q", 4, {GPU: 1}, volumes=MOUNTS),
    ],
    "a host for each pod that avoids the others": [
        *nodes("x", "x", "x"),
        *replicas("p", 3, {GPU: 4}, **rule(ANTI, HOSTNAME, "p")),
    ],
    "a zone for each pod that avoids the others": [
        *nodes("x", "y"),
        *replicas("p", 2, {"cpu": 15}, **rule(ANTI, "zone", "p")),
        *replicas("q", 2, {"cpu": 2}),
    ],
    "a launcher beside claims of two sizes": [
        dra.device_class(),
        *dra_node("a", 2),
        *dra_node("b", 4),
        *dra_node("c", 4),
        *claiming("p", 4, 6),
        *claiming("q", 2, 1),
        *replicas("r", 1, {"cpu": 6}),
    ],
    "room in whichever zone the first pod chooses": [
        *nodes("x", "y"),
        *replicas("p", 2, {GPU: 1}, **rule("podAffinity", "zone", "p")),
        *replicas("q", 2, {GPU: 1}),
    ],
}
STRANDING = {
    "a volume for one pod only": [
        *nodes("x", "x", "x"),
        *volume("ReadWriteOncePod"),
        *replicas("p", 1, {GPU: 1}, volumes=MOUNTS),
        *replicas("q", 1, {GPU: 2}, volumes=MOUNTS),
    ],
    "a pod that keeps another request out of its zone": [
        *nodes("x", "x", "x"),
        plain_node("cpu", labels={"zone": "y"}),
        *replicas("p", 1, {GPU: 1}),
        *replicas("q", 1, {"cpu": 1}, **rule(ANTI, "zone", "p")),
    ],
    "a pod that keeps another request off its node": [
        *nodes("x"),
        plain_node("cpu"),
        *replicas("p", 1, {GPU: 1}),
        *replicas("q", 1, {"cpu": 1}, **rule(ANTI, HOSTNAME, "p")),
    ],
    "a first pod that chooses a small zone": [
        *nodes("x", gpus=8),
        plain_node("small", {GPU: 2}, {"zone": "y"}),
        *replicas("p", 2, {GPU: 1}, **rule("podAffinity", "zone", "p")),
        *replicas("q", 1, {GPU: 1}),
    ],
    "two nodes with one host name": [
        plain_node("a", {GPU: 4}, {HOSTNAME: "twin"}),
        plain_node("b", {}, {HOSTNAME: "twin", "zone": "y"}),
        plain_node("c", {}, {"zone": "y"}),
        *replicas("p", 1, {GPU: 1}),
        *replicas("q", 1, {"cpu": 1}, nodeSelector={"zone": "y"}, **rule(ANTI, HOSTNAME, "p")),
    ],
}


@pytest.mark.parametrize("case", FITTING)
def test_pods_that_always_fit_are_proved_for_plans_and_requests_alike(case: str) -> None:
    state = state_of(*FITTING[case])

    assert is_proved(state)
    assert are_released(state)


@pytest.mark.parametrize("case", STRANDING)
def test_pods_that_some_order_strands_are_proved_for_nobody(case: str) -> None:
    state = state_of(*STRANDING[case])
    pods, names = state.snapshot.pending, state.tables.ledger.names
    rooms = [
        Room(name=app, placed=[(pod, node) for pod in pods if pod.labels["app"] == app])
        for app, node in (("p", names[0]), ("q", names[-1]))
    ]
    order = AnyOrder(rooms, state.tables, state.classifier, avoided=(), preferred=())
    order.add(rooms[0], is_released=True)

    assert "p" in stranded_apps(state)
    assert not is_proved(state, "p")
    assert order.try_release(rooms[1]) == {"p", "q"}


def test_requests_for_equal_shares_may_fill_a_card_together() -> None:
    share = {GPU: 1, "nvidia.com/gpumem": 6000}
    state = state_of(hami_node("n", 1), *replicas("p", 2, share), *replicas("q", 2, share))

    assert are_released(state)


def test_a_pod_with_a_malformed_selector_is_not_proved_and_hinders_no_other() -> None:
    spread = rule("spread", "zone", "not a label value!")
    state = state_of(*nodes("x", "y"), *replicas("p", 1, {GPU: 1}), *replicas("q", 1, {}, **spread))

    assert (is_proved(state, "p"), is_proved(state, "q")) == (True, False)
