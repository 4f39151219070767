"""`why` advises moves for scattered devices, under the rules of `consolidate`."""

import json

import pytest
from click.testing import CliRunner

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.cli.main import springtide
from springtide.engine.explain import moves as search
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, hami_node, plain_node, stored
from tests.support.builders.scale_down import budget, decoded, pod_on_card, running_pod
from tests.support.fakes.clock import FixedClock

NODES = [plain_node(name, {GPU: 4}) for name in ("a", "b", "c")]
FULL_C = running_pod("fixed-c", "c", {GPU: 4}, owner="")
HALF_B = running_pod("fixed-b", "b", {GPU: 2}, owner="")
PENDING = stored("big", {GPU: 4})


def advised(*objects):
    report = run(decoded(list(objects)), WhyRequest(), clock=FixedClock())
    return [
        (move.pod.removeprefix("default/"), move.source, move.destination)
        for change in report.pods[0].changes
        for move in change.moves
    ]


def test_one_move_is_advised_before_stopping_a_pod():
    objects = [*NODES, FULL_C, HALF_B, running_pod("web", "a", {GPU: 2}), PENDING]

    changes = run(decoded(objects), WhyRequest(), clock=FixedClock()).pods[0].changes

    assert [change.kind for change in changes] == ["MovePods", "AskLess", "ReleaseDevices"]
    assert (changes[0].text, changes[0].node) == ("move default/web from a to b", "a")


@pytest.mark.parametrize(
    "fields",
    [
        {"owner": ""},
        {"owner": "DaemonSet"},
        {"meta": {"annotations": {"karpenter.sh/do-not-disrupt": "true"}}},
        {"nodeSelector": {"kubernetes.io/hostname": "a"}},
        {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "not-in-input"}}]},
    ],
)
def test_a_pod_that_must_stay_is_not_moved(fields):
    assert (
        advised(*NODES, FULL_C, HALF_B, running_pod("web", "a", {GPU: 2}, **fields), PENDING) == []
    )


def test_no_pod_is_moved_for_a_pod_that_cannot_be_evaluated():
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "not-in-input"}}]
    pending = stored("big", {GPU: 4}, volumes=volumes)

    assert advised(*NODES, FULL_C, HALF_B, running_pod("web", "a", {GPU: 2}), pending) == []


@pytest.mark.parametrize(("allowed", "count"), [(1, 0), (2, 2)])
def test_all_moves_together_stay_within_a_disruption_budget(allowed, count):
    pods = [running_pod(f"web-{index}", "a", {GPU: 1}) for index in range(2)]

    assert len(advised(*NODES, FULL_C, HALF_B, *pods, budget(allowed), PENDING)) == count


@pytest.mark.parametrize(("memory", "expected"), [("16384", []), ("81920", [("web", "a", "b")])])
def test_no_pod_moves_to_a_smaller_gpu(memory, expected):
    source = plain_node("a", {GPU: 4}, {f"{GPU}.memory": "81920"})
    destination = plain_node("b", {GPU: 4}, {f"{GPU}.memory": memory})

    assert (
        advised(source, destination, HALF_B, running_pod("web", "a", {GPU: 2}), PENDING) == expected
    )


def test_a_pod_that_holds_only_cpu_is_moved_off_free_gpus():
    nodes = [plain_node("a", {GPU: 4, "cpu": 8}), plain_node("cpu-1", {"cpu": 8})]
    pending = stored("big", {GPU: 1, "cpu": 4})

    assert advised(*nodes, running_pod("web", "a", {"cpu": 6}), pending) == [("web", "a", "cpu-1")]


def test_shares_of_cards_are_moved():
    nodes = [hami_node("a", 1), hami_node("b", 1)]
    pods = [
        pod_on_card("small", "a", 6000),
        pod_on_card("fixed-a", "a", 4000, owner=""),
        pod_on_card("fixed-b", "b", 12000, owner=""),
    ]
    pending = stored("big", {GPU: 1, GPU_MEMORY: 18000})

    assert advised(*nodes, *pods, pending) == [("small", "a", "b")]


def test_no_trial_is_spent_on_cards_that_are_too_small_even_when_empty(monkeypatch):
    monkeypatch.setattr(search.MoveSearch, "_victims", lambda *_: pytest.fail("a node was tried"))
    pending = stored("big", {GPU: 1, GPU_MEMORY: 100_000})

    assert advised(hami_node("a", 1), pod_on_card("small", "a", 6000), pending) == []


def test_the_table_gives_the_steps_of_a_chain_in_order():
    pods = [
        running_pod("web", "a", {GPU: 2}),
        running_pod("small", "b", {GPU: 1}),
        HALF_B,
        running_pod("fixed-c", "c", {GPU: 3}, owner=""),
    ]

    result = CliRunner().invoke(
        springtide, ["why", "-f", "-", "-o", "wide"], json.dumps([*NODES, *pods, PENDING])
    )

    assert (
        "To make room: cordon a; cordon b; evict default/small and wait until its replacement "
        "runs on c; uncordon b; evict default/web and wait until its replacement runs on b; "
        "uncordon a."
    ) in " ".join(result.stdout.split())


def test_the_one_node_that_can_be_cleared_is_found_among_more_than_are_tried():
    names = [f"n{index}" for index in range(2 * search.PASS_TRIALS_MAX)]
    nodes = [plain_node(name, {GPU: 4}) for name in (*names, "z")]
    pods = [running_pod(f"on-{name}", name, {GPU: 3}) for name in names]
    last = [running_pod("fixed", "z", {GPU: 2}, owner=""), running_pod("small", "z", {GPU: 1})]

    assert advised(*nodes, *pods, *last, stored("big", {GPU: 2})) == [("small", "z", "n0")]
