"""How often `why` evaluates its input, builds a cluster and plans, for one pod or job."""

import cProfile

import pytest

from springtide.apps.plan.run import solve
from springtide.state.cluster_state import build_cluster_state
from springtide.state.evaluation import evaluate
from tests.support.builders.applied import Reports, job, node, running, service, template

NODE = node("a")
BUSY = [NODE, *running(job(name="busy"), ["a"])]
STUCK = [
    NODE,
    *running(service(1, template(image="app:2")), [""], "new"),
    *running(service(), ["a"])[1:],
]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize(
    ("cluster", "manifests", "names", "expected"),
    [
        pytest.param([*BUSY, *running(job(), [""])], [], ["w-0"], (1, 1, 0), id="a pod"),
        pytest.param([NODE, *running(job(), [""])], [], ["job/w"], (1, 1, 1), id="a job fits"),
        pytest.param([NODE], [job()], [], (1, 1, 1), id="a manifest fits"),
        # These are seen to fit an emptied node, so no idle cluster is built.
        pytest.param([*BUSY, *running(job(), [""])], [], ["job/w"], (1, 1, 1), id="a job waits"),
        pytest.param(BUSY, [job()], [], (1, 1, 1), id="a manifest waits"),
        pytest.param(
            [*BUSY, *running(service(), [""])], [], ["deploy/w"], (1, 1, 1), id="a service waits"
        ),
        # The plans are for now, for the idle cluster, and for the pod as the remedy changes it.
        pytest.param([NODE], [job(2)], [], (1, 2, 3), id="a manifest never fits"),
        # The plans are for now, for the idle cluster, and for the input without the old pods.
        pytest.param(STUCK, [], ["deploy/w"], (2, 3, 3), id="a rollout is stuck"),
    ],
)
def test_why_evaluates_and_plans_once_for_each_question(
    reports, cluster, manifests, names, expected
):
    with cProfile.Profile() as profile:
        reports.run("why", cluster, manifests, *names)

    calls = {entry.code: entry.callcount for entry in profile.getstats()}
    counted = (evaluate, build_cluster_state, solve)
    assert tuple(calls.get(function.__code__, 0) for function in counted) == expected
