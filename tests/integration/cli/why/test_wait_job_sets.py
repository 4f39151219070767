"""`why --wait` for a JobSet, whose pods may all be ready while one of its Jobs does not exist."""

import pytest

from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import pod_spec
from tests.support.builders.statuses import NOON

ROLE = "jobset.sigs.k8s.io/replicatedjob-name"
COMPLETE = {"succeeded": 1, "conditions": [life.condition("Complete", "True", NOON)]}


def job_set(**train):
    template = {"spec": life.TEMPLATE | {"parallelism": 1, "completions": 1}}
    jobs = [{"name": "load", "template": template}, {"name": "train", "template": template} | train]
    return life.stored("jobset.x-k8s.io/v1alpha2", "JobSet", "w", {"replicatedJobs": jobs})


STEPS = job_set(dependsOn=[{"name": "load", "status": "Complete"}])


def running(owner, role):
    job = life.job(name=f"w-{role}-0", owner=owner, labels={ROLE: role})
    return job, life.pod(f"w-{role}-0-0", job, labels={ROLE: role})


def test_job_set_runs_only_in_its_last_step(wait):
    wait.put(STEPS, *running(STEPS, "load"))
    assert wait.run("jobset/w", timeout="0") == 1
    assert "has yet to start its replicated job train" in wait.out


def test_step_does_not_run_while_only_its_job_reports_a_pod(wait):
    owner = job_set(dependsOn=[{"name": "load", "status": "Ready"}])
    early = life.job(name="w-train-0", owner=owner, labels={ROLE: "train"}, status={"active": 1})
    wait.put(owner, *running(owner, "load"), early)
    assert wait.run("jobset/w", timeout="0") == 1
    assert "has yet to start its replicated job train" in wait.out


def test_step_that_has_completed_needs_no_pod(wait):
    done = life.job(name="w-load-0", owner=STEPS, labels={ROLE: "load"}, status=COMPLETE)
    wait.put(STEPS, done, *running(STEPS, "train"))
    assert wait.run("jobset/w", timeout="0") == 0


def test_job_set_does_not_run_while_a_restart_replaces_one_of_its_jobs(wait):
    owner = job_set()
    old, _ = running(owner, "load")
    failed = life.pod("w-load-0-0", old, status=life.finished(NOON, NOON), labels={ROLE: "load"})
    for item in (old, failed):
        item["metadata"]["deletionTimestamp"] = item["metadata"]["creationTimestamp"]
    wait.put(owner, old, failed, *running(owner, "train"))
    assert wait.run("jobset/w", timeout="0") == 1
    assert "has yet to start its replicated job load" in wait.out


def test_replicated_job_without_replicas_is_not_waited_for(wait):
    owner = job_set(replicas=0)
    wait.put(owner, *running(owner, "load"))
    assert wait.run("jobset/w", timeout="0") == 0


@pytest.mark.parametrize(
    ("spec", "last"),
    [
        (pod_spec(16), "will not start"),
        (pod_spec(8), "does not run after"),
        (pod_spec(8, nodeSelector={"pool": "new"}), "does not run after"),
    ],
)
def test_only_an_oversized_later_step_ends_the_wait_before_it_is_due(wait, spec, last):
    order = [{"name": "load", "status": "Complete"}]
    owner = job_set(dependsOn=order, template={"spec": {"template": {"spec": spec}}})
    wait.put(owner, *running(owner, "load"))
    assert wait.run("jobset/w", "--patience=5s", timeout="20s") == 1
    assert last in wait.lines[-1]
    assert ("its later phase train" in wait.out) == (spec != pod_spec(8))
