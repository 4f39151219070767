"""Nothing that happens in one component changes what the scheduler does in another."""

import json
import random
from pathlib import Path

import pytest
from msgspec.structs import replace

from springtide.apps.plan.run import PlanRequest, plan_input
from springtide.apps.why.report import Verdict
from springtide.cli.main import run
from springtide.engine.placement.components import split_pods
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.scorer import PodScorer, Workload
from springtide.engine.scaleup.components import split_input
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.scaleup.inputs import ScaleUpLimits
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import build_cluster_state
from springtide.state.prediction import scoring_input
from tests.property.pool_clusters import pool_cluster
from tests.support.builders.plain_pods import (
    HOSTNAME,
    Json,
    decoded,
    deployment,
    gpu_group,
    gpu_node,
    node_groups,
)
from tests.support.fakes.clock import FixedClock
from tests.support.sampling import sampled


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(42), 3))
def test_the_whole_cluster_treats_a_component_as_if_it_were_alone(seed: int) -> None:
    objects, rng = decoded(*pool_cluster(seed, pools=4, apps=8)), random.Random(seed)
    state = build_cluster_state(objects)
    tables, ledger, scoring = state.tables, state.snapshot.ledger, scoring_input(objects, state)
    parts = split_input(plan_input(state, PlanRequest(), FixedClock()), scoring)
    scorer, overlay = PodScorer(tables, scoring), Overlay(ledger)
    workloads = scorer.workloads((p, state.classifier.classify(p)) for p in state.snapshot.pending)
    templates = [s.template for s in state.snapshot.groups if isinstance(s.template, NodeTemplate)]
    contexts = prepare_estimates(templates, tables, overlay, ())

    def choices(part_index: int, *, is_alone: bool) -> list[tuple[object, ...]]:
        """Return the feasible nodes and scores of its pods, after the others have their way."""
        part, index = parts[part_index], scorer.index(workloads, ledger.count + len(contexts))
        groups = {sized.group.name for sized in part.groups}
        with overlay.trial():
            for context in sorted(contexts, key=lambda c: c.template.group.name not in groups):
                if not is_alone or context.template.group.name in groups:
                    context.add(context.template.group.name)
            for workload in () if is_alone else workloads:
                for pod in (pod for pod in workload.pods if pod not in part.pending):
                    rows = tables.candidates(workload.pod_class).tolist()
                    if placed := tables.first_fit(workload.pod_class, rng.sample(rows, len(rows))):
                        overlay.hold(holding_of(pod.uid, workload.pod_class, placed))
                        index.count(placed.row, workload.indexed_pod)
            result: list[tuple[object, ...]] = []
            for workload in (w for w in workloads if w.pods[0] in part.pending):
                rows = tables.candidates(workload.pod_class)
                # The score of an image depends on the number of nodes, so images are left out.
                scores = scorer.scores(_without_images(workload), rows, index)
                result.append((rows.tolist(), scores.tolist()))
            return result

    assert sum(len(part.pending) for part in parts) == len(state.snapshot.pending)
    for number in range(len(parts)):
        assert choices(number, is_alone=True) == choices(number, is_alone=False)


def _without_images(workload: Workload) -> Workload:
    preferences = replace(workload.info.preferences, images=())
    return replace(workload, info=replace(workload.info, preferences=preferences))


def pool(name: str) -> Json:
    group = gpu_group(name, 4)
    return group | {"template": group["template"] | {"labels": {"pool": name}}}


def on(name: str, **fields: object) -> Json:
    return deployment(name, 1, 1, nodeSelector={"pool": name}, **fields)


def split(*documents: Json, request: PlanRequest | None = None) -> list[list[str]]:
    objects = decoded(node_groups(pool("a"), pool("b")), *documents)
    state = build_cluster_state(objects)
    inputs = plan_input(state, request or PlanRequest(), FixedClock())
    return [
        [*(pod.name for pod in part.pending), *(sized.group.name for sized in part.groups)]
        for part in split_input(inputs, scoring_input(objects, state))
    ]


def test_pods_of_separate_pools_are_separate_components() -> None:
    assert split(on("a"), on("b")) == [["a-0", "a"], ["b-0", "b"]]


def test_a_cluster_limit_joins_the_pools() -> None:
    request = PlanRequest(bounds=ScaleUpLimits(nodes_total_max=1))

    assert split(on("a"), on("b"), request=request) == [["a-0", "b-0", "a", "b"]]


def test_a_spread_joins_a_pool_whose_new_nodes_are_empty_domains() -> None:
    spread = {"maxSkew": 1, "topologyKey": HOSTNAME, "whenUnsatisfiable": "DoNotSchedule"}
    spread |= {"labelSelector": {"matchLabels": {"app": "a"}}, "nodeAffinityPolicy": "Ignore"}

    assert len(split(on("a", topologySpreadConstraints=[spread]), on("b"))) == 1


def test_a_gang_joins_the_pools_of_its_members() -> None:
    nodes = (gpu_node("x", 4, pool="a"), gpu_node("y", 4, pool="b"))
    state = build_cluster_state(decoded(*nodes, on("a"), on("b")))
    pods = state.snapshot.pending

    assert len(split_pods(pods, state.tables, state.classifier)) == 2
    (component,) = split_pods(pods, state.tables, state.classifier, gangs=[pods])
    assert component.rows.tolist() == [0, 1]


def test_a_verdict_does_not_rest_on_the_plan_for_another_pool(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    groups = node_groups(pool("a"), pool("b") | {"maxSize": 3})
    at_risk = [deployment(f"b{n}", 4 // n + 1, n, nodeSelector={"pool": "b"}) for n in (1, 3)]
    path = tmp_path / "input.yaml"
    path.write_text("\n---\n".join(map(json.dumps, [groups, on("a"), *at_risk])))

    run(["why", "-f", str(path), "-o", "json"])

    jobs = json.loads(capsys.readouterr().out)["jobs"]
    assert {job["job"].rpartition("/")[2]: job["verdict"] for job in jobs} == {
        "a": Verdict.AFTER_SCALE_UP,
        "b1": Verdict.AFTER_SCALE_UP,
        "b3": Verdict.UNKNOWN,
    }
