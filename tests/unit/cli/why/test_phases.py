"""`why` for a stored JobSet whose second Job waits for its first."""

import pytest

from tests.support.builders import lives as life
from tests.support.builders.gpu_clusters import plain_node
from tests.support.builders.lives import phased_job_set
from tests.support.builders.queued_jobs import pod_spec
from tests.support.builders.statuses import NOON, at
from tests.support.harness.reports import Reports


@pytest.fixture
def why(tmp_path, capsys):
    def execute(objects, *flags):
        reports = Reports(tmp_path, capsys)
        code, report = reports.json("why", objects, "-n", "ml", "jobset/w", *flags)
        return code, report["jobs"][0]

    return execute


def test_job_whose_first_phase_runs_passes_and_is_still_waited_for(why):
    code, job = why([*life.nodes(1), *phased_job_set()])

    assert (code, job["verdict"], job["outlook"]) == (0, "Scheduled", "Waiting")
    assert job["answer"] == "It runs, with 1 pod, and has yet to start its replicated job train."


def test_job_whose_first_phase_is_not_ready_fails(why):
    objects = phased_job_set(status=life.running(NOON, is_ready=False))

    assert why([*life.nodes(1), *objects])[0] == 1


def test_job_whose_later_phase_fits_no_node_fails(why):
    code, job = why([*life.nodes(1), *phased_job_set(later=pod_spec(16))], "--allow-waiting")

    assert (code, job["cause"]["kind"]) == (1, "LaterStep")


def test_job_whose_second_job_is_due_and_has_no_pod_fails(why):
    objects = phased_job_set("Ready")
    due = life.job(
        name="w-train-0", owner=objects[0], labels={life.ROLE: "train"}, status={"active": 1}
    )

    code, job = why([*life.nodes(2), *objects, due])

    assert (code, job["verdict"]) == (1, "WaitsForPods")


def from_zero(after, later, *, is_requested=True):
    """Return the job on a cluster without GPUs, where its first pod has triggered a scale-up."""
    objects = phased_job_set(after, later, since=NOON, node="", status=life.rejected(NOON))
    message = "pod triggered scale-up: [{gpu 0->1 (max: 4)}]"
    request = life.event(objects[-1], "TriggeredScaleUp", message, NOON, by="cluster-autoscaler")
    return [plain_node("cpu"), *objects, *([request] if is_requested else [])]


@pytest.mark.parametrize("after", ["Ready", "Complete"])
@pytest.mark.parametrize("gpus", [2, 8])
def test_scale_up_for_the_first_phase_counts_for_a_later_one(why, after, gpus):
    code, job = why(from_zero(after, pod_spec(gpus)), "--allow-scale-up")

    assert (code, job["cause"]["kind"]) == (0, "NodeRequested")
    assert why(from_zero(after, pod_spec(gpus), is_requested=False), "--allow-waiting")[0] == 1


@pytest.mark.parametrize(
    ("later", "verdict"),
    [(pod_spec(16), "Unknown"), (pod_spec(8, nodeSelector={"pool": "other"}), "Never")],
)
def test_scale_up_does_not_count_for_a_phase_that_may_need_other_nodes(why, later, verdict):
    code, job = why(from_zero("Ready", later), "--allow-waiting")

    assert (code, job["verdict"], job["outlook"]) == (1, verdict, "Waiting")


@pytest.mark.parametrize(("requested", "kind"), [(2, "NodeRequested"), (1, "PodFitsNowhere")])
def test_scale_up_counts_for_a_later_phase_until_its_last_node_has_come(why, requested, kind):
    objects = phased_job_set("Ready", pod_spec(8), since=at(-10), status={"phase": "Pending"})
    message = f"pod triggered scale-up: [{{gpu 0->{requested} (max: 4)}}]"
    request = life.event(objects[-1], "TriggeredScaleUp", message, at(-9), by="cluster-autoscaler")
    (first,) = life.nodes(1)
    first["metadata"]["creationTimestamp"] = NOON

    code, job = why([first, *objects, request], "--allow-waiting")

    assert (job["cause"]["kind"], code) == (kind, 0 if requested == 2 else 1)
