"""What the scheduler sees of a simulation's controllers, and what evictions cost training."""

import pytest
from msgspec.structs import replace

from springtide.apps.gang.training import Submission
from springtide.apps.gang.workloads import HOUR_S, START_S
from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.model.gang_job import CHECKPOINT_ANNOTATION
from tests.support.harness.gang_simulation import (
    cluster,
    indexed_job,
    pytorch_job,
    service,
    simulated,
    volcano_job,
)

PEAK_S = START_S + 8 * HOUR_S
STATED = {CHECKPOINT_ANNOTATION: "2026-01-01T00:00:00Z"}
IGNORE = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}


class Cycles:
    """The jobs that each cycle saw, by time and name, and the times of those that evicted."""

    def __init__(self):
        self.jobs = {}
        self.evicted_s = []
        self.due_s = 0

    def of(self, name):
        return {at_s: jobs[name] for at_s, jobs in self.jobs.items() if name in jobs}


@pytest.fixture
def cycles(monkeypatch):
    seen, run_cycle = Cycles(), GangScheduler.run_cycle

    def record(self, gang_input, *arguments, now_s):
        result = run_cycle(self, gang_input, *arguments, now_s=now_s)
        seen.jobs[now_s] = {job.labels["app"]: job for job in gang_input.jobs}
        if result.evictions:
            seen.evicted_s.append(now_s)
        return replace(result, due_s=seen.due_s) if now_s < seen.due_s else result

    monkeypatch.setattr(GangScheduler, "run_cycle", record)
    return seen


def test_the_first_cycle_of_a_scale_out_sees_one_pod_and_the_next_sees_all(cycles):
    simulated(*cluster(5), service(1, 5, 5))

    seen = cycles.of("serve")
    assert [len(seen[PEAK_S + offset_s].pending) for offset_s in (0, 1, 2)] == [1, 3, 0]
    pods = [task.pod for task in seen[PEAK_S + 2].running]
    assert sorted(parse_timestamp(p.created) for p in pods) == [START_S, PEAK_S, *[PEAK_S + 1] * 3]
    assert all(pod.started == pod.created for pod in pods)


@pytest.mark.parametrize(
    ("job", "delay_s", "first_batch"),
    [
        pytest.param(indexed_job("train", 4), 1, 1, id="Job"),
        pytest.param(indexed_job("train", 4, podFailurePolicy=IGNORE), 30, 1, id="policy"),
        pytest.param(indexed_job("train", 4, podReplacementPolicy="Failed"), 30, 1, id="Failed"),
        pytest.param(volcano_job("train", 4), 30, 4, id="Volcano"),
        pytest.param(pytorch_job("train", 4), 30, 4, id="suspended"),
    ],
)
@pytest.mark.exhaustive
def test_an_evicted_job_gets_pods_when_its_controller_would_create_them(
    cycles, job, delay_s, first_batch
):
    simulated(*cluster(4), service(0, 1, 0, 1), job)

    seen = cycles.of("train")
    assert len(cycles.evicted_s) == 2
    for evicted_s in cycles.evicted_s:
        at_s = min(at_s for at_s in seen if at_s > evicted_s and seen[at_s].tasks)
        assert (at_s - evicted_s, len(seen[at_s].pending)) == (delay_s, first_batch)
        assert len(seen[at_s].terminating) == (4 if delay_s < 30 else 0)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("make", "keeps_age"), [(volcano_job, True), (indexed_job, False)])
def test_only_a_job_with_a_stored_pod_group_keeps_its_age(cycles, make, keeps_age):
    simulated(*cluster(2), service(0, 1), make("train", 2))

    first, *_, last = cycles.of("train").values()
    assert (last.created == first.created) is keeps_age


@pytest.mark.parametrize(("grace_s", "wait_s"), [(None, 30), (0, 1), (120, 120)])
@pytest.mark.exhaustive
def test_an_evicted_pod_holds_its_devices_for_its_grace_period(cycles, grace_s, wait_s):
    job = volcano_job("train", 1, terminationGracePeriodSeconds=grace_s)

    totals = simulated(*cluster(1), service(0, 1, 1), job)

    assert PEAK_S + totals["inference"].time_to_run_seconds == cycles.evicted_s[0] + wait_s


def test_a_pod_with_an_endless_grace_period_never_leaves():
    job = volcano_job("train", 1, terminationGracePeriodSeconds=2**62)

    totals = simulated(*cluster(1), service(*[0] * 23, 1), job)

    assert totals["inference"].time_to_run_seconds == HOUR_S


def test_an_idle_cluster_gets_a_cycle_only_each_hour_and_when_one_is_due(cycles):
    cycles.due_s = START_S + 4.5

    simulated(*cluster(1), service(1))

    assert [at_s - START_S for at_s in cycles.jobs if at_s % HOUR_S] == [5]


@pytest.mark.parametrize("place", ["pods", "group", "option"])
@pytest.mark.exhaustive
def test_an_eviction_loses_the_work_since_the_stated_checkpoint(cycles, place):
    job = volcano_job("train", 2, annotations=STATED if place == "pods" else {})
    if place == "group":
        job["metadata"]["annotations"] = STATED

    totals = simulated(*cluster(2), service(0, 1, 1), job, states_checkpoints=place == "option")

    (at_s,) = cycles.evicted_s
    unsaved_s = at_s - parse_timestamp(cycles.of("train")[at_s].annotations[CHECKPOINT_ANNOTATION])
    assert 0 < unsaved_s < 1.5 * HOUR_S
    assert totals["training"].lost_accelerator_seconds == 16 * unsaved_s


def test_a_job_redoes_lost_work_without_telling_the_scheduler(cycles):
    submissions = {"default/train": [Submission(0, 10 * HOUR_S)]}

    totals = simulated(
        *cluster(2), service(0, 1, 0), volcano_job("train", 2), submissions=submissions
    )["training"]

    assert totals.net_accelerator_seconds == 16 * 10 * HOUR_S
    assert 8 * totals.work_seconds - 16 * 10 * HOUR_S == totals.lost_accelerator_seconds > 0
    assert not any(CHECKPOINT_ANNOTATION in job.annotations for job in cycles.of("train").values())


def test_an_elastic_job_that_keeps_its_minimum_loses_nothing():
    totals = simulated(*cluster(3), service(0, 1), volcano_job("train", 3, minimum=2))["training"]

    assert (totals.evictions, totals.gangs_evicted, totals.lost_accelerator_seconds) == (1, 0, 0)
    assert totals.longest_wait_seconds == 0


def test_a_job_that_is_evicted_while_it_pulls_still_waits_at_the_end():
    objects = *cluster(1), service(1, 0, 1), volcano_job("train", 1)

    totals = simulated(*objects, pull_s=9 * HOUR_S)["training"]

    assert (totals.gangs_evicted, totals.lost_accelerator_seconds) == (1, 0)
    assert totals.longest_wait_seconds == 24 * HOUR_S
