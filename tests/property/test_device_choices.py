"""A replay that remembers the extender's results goes exactly as one that asks each time."""

import random

import pytest

from springtide.engine.placement import prediction
from springtide.engine.placement.device_choices import depends_only_on_its_node
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import build_cluster_state
from springtide.state.prediction import scoring_input
from tests.support.builders.gpu_clusters import GPU, hami_node, stored
from tests.support.builders.plain_pods import HOSTNAME, Json, decoded
from tests.support.sampling import sampled

ZONE = "zone"
ORDERS = 20


def cluster(seed: int, topology_key: str) -> list[Json]:
    """With a `topology_key`, the pods of one app avoid those of another."""
    rng = random.Random(seed)
    nodes = [hami_node(f"gpu-{number}", rng.randint(1, 3)) for number in range(4)]
    for number, node in enumerate(nodes):
        node["metadata"]["labels"][ZONE] = f"zone-{number % 2}"
    pods = []
    for app in range(4):
        amounts = {
            GPU: rng.choice((1, 1, 2)),
            "nvidia.com/gpumem": rng.choice((6144, 12288)),
            "cpu": rng.choice((1, 8)),
        }
        spec: Json = {"schedulerName": "hami-scheduler"}
        if topology_key and app == 0:
            selector = {"matchLabels": {"app": f"app-{seed % 2}"}}
            terms = [{"topologyKey": topology_key, "labelSelector": selector}]
            required = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
            spec["affinity"] = {"podAntiAffinity": required}
        policy = {"hami.io/node-scheduler-policy": rng.choice(("binpack", "spread"))}
        for number in range(rng.randint(2, 4)):
            pod = stored(f"app-{app}-{number}", amounts, **spec)
            pod["metadata"] |= {"labels": {"app": f"app-{app}"}, "annotations": policy}
            pods.append(pod)
    return [*nodes, *pods]


def replayed(documents: list[Json]):
    """Return the outcome of each order, the cycles left, and whether results may be remembered."""
    objects = decoded(*documents)
    state = build_cluster_state(objects)
    pods = state.snapshot.pending
    predictor = prediction.SchedulerPredictor(
        state.tables,
        state.classifier,
        Overlay(state.snapshot.ledger),
        scoring_input(objects, state),
    )
    (batches,) = predictor.replayer(pods).together([((), range(ORDERS))])
    outcomes = [batch.outcome(0) for batch in batches]
    classes = map(state.classifier.classify, pods)
    is_local = all(depends_only_on_its_node(item, state.tables) for item in classes)
    return outcomes, predictor.cycles_left, is_local


@pytest.mark.parametrize("topology_key", ["", HOSTNAME, ZONE])
@pytest.mark.parametrize("seed", sampled(range(30), 2))
def test_remembered_results_change_no_order(seed, topology_key, monkeypatch) -> None:
    documents = cluster(seed, topology_key)
    outcomes, cycles_left, is_local = replayed(documents)

    monkeypatch.setattr(prediction, "depends_only_on_its_node", lambda *_: False)

    assert is_local == (topology_key != ZONE)
    assert len(outcomes) == ORDERS
    assert any(outcome.placed for outcome in outcomes)
    assert replayed(documents) == (outcomes, cycles_left, is_local)
