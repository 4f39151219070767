"""An answer that is incomplete, or has no verdict, quotes the newest warning and does not contradict it."""

import pytest

from tests.support.builders import lives as life
from tests.support.builders.statuses import NOON, at
from tests.support.builders.waits import with_spec
from tests.support.harness.reports import Reports

JOB = life.job(status={"active": 1})
QUESTIONS = [(), ("pod/w-0",), ("job/w",)]
CLAIMS = ("is room", "has room", "fits on", "may not be running", "Install it", "reported nothing")


@pytest.fixture
def why(tmp_path, capsys):
    def execute(objects, *names):
        reports = Reports(tmp_path, capsys)
        code, text = reports.text("why", [*life.nodes(1), *objects], "-n", "ml", *names)
        return code, " ".join(text.split())

    return execute


def foreign(minutes=45, *, name="w-0", owner=JOB, status=None, **metadata):
    """Return a pending pod of a scheduler whose rules are unknown."""
    status = status or {"phase": "Pending"}
    pod = life.pod(name, owner, at(-minutes), node="", status=status, **metadata)
    return with_spec(pod, schedulerName="kai-scheduler")


def warning(about, message, when=NOON, reason="BindingError", by="binder"):
    return life.event(about, reason, message, when, by=by, is_warning=True)


@pytest.mark.parametrize("names", QUESTIONS)
@pytest.mark.parametrize("minutes", [1, 45])
@pytest.mark.parametrize("annotations", [{}, {"gpu-fraction": "0.1"}])
@pytest.mark.parametrize(
    "source", [{}, {"reason": "FailedScheduling", "by": "kai-scheduler"}], ids=["binder", "own"]
)
def test_incomplete_answer_quotes_the_newest_warning(why, names, minutes, annotations, source):
    pod = foreign(minutes, annotations=annotations)
    events = [warning(pod, "an old one", at(-0.5), **source), warning(pod, "no slot", **source)]

    code, text = why([JOB, pod, *events], *names)

    assert (code, text.count('"no slot"'), "an old one" in text) == (1, 1, False)
    assert [claim for claim in CLAIMS if claim in text] == []


@pytest.mark.parametrize("names", QUESTIONS)
def test_rejection_by_an_unknown_scheduler_is_quoted(why, names):
    pod = foreign(status=life.rejected(NOON, "the queue is over its limit"))

    _, text = why([JOB, pod], *names)

    assert "the queue is over its limit" in text.partition("Incomplete:")[0]
    assert [claim for claim in CLAIMS if claim in text] == []


def test_list_of_waiting_jobs_quotes_the_warning(why):
    pods = [foreign(1, name=name, owner=None) for name in "ab"]

    _, text = why([*pods, warning(pods[0], "no slot")])

    assert ("2 jobs wait" in text, text.count('"no slot"')) == (True, 1)


@pytest.mark.parametrize("names", QUESTIONS)
def test_scheduler_without_any_trace_is_still_called_missing(why, names):
    assert "Install it" in why([JOB, foreign()], *names)[1]


def test_scheduler_that_has_written_an_event_is_not_called_missing(why):
    other = foreign(name="other", owner=None)
    note = life.event(other, "Pipelined", "it is next", NOON, by="kai-scheduler")

    assert "Install it" not in why([JOB, foreign(), other, note], "pod/w-0")[1]


def test_no_room_is_claimed_for_devices_that_are_not_modelled(why):
    pod = foreign(annotations={"gpu-fraction": "0.1"})

    assert "is room" not in why([JOB, pod], "pod/w-0")[1]


def test_complete_answer_is_not_changed_by_a_bystanders_warning(why):
    pod = life.pod("w-0", JOB, NOON, node="", status={"phase": "Pending"})
    audit = warning(pod, "it lacks a label", reason="PolicyViolation", by="kyverno")

    assert why([JOB, pod, audit], "job/w") == why([JOB, pod], "job/w")


def workflow(**status):
    spec = {"templates": [{"container": {"resources": {"limits": {"nvidia.com/gpu": "1"}}}}]}
    status = {"finishedAt": NOON} | status
    return life.stored("argoproj.io/v1alpha1", "Workflow", "w", spec, status=status)


def test_job_without_a_verdict_quotes_its_warning(why):
    ended = workflow(phase="Error")

    code, text = why([ended, warning(ended, "denied", reason="WorkflowFailed")], "workflow/w")

    assert (code, "gets no verdict" in text, '"denied"' in text) == (1, True, True)


@pytest.mark.parametrize(("phase", "is_quoted"), [("Error", True), ("Succeeded", False)])
def test_failure_in_the_status_is_quoted_once_its_event_has_expired(why, phase, is_quoted):
    assert (
        '"denied"' in why([workflow(phase=phase, message="denied")], "workflow/w")[1]
    ) == is_quoted
