"""No pod starts now if its scheduler evidently does not run. Without evidence, nobody is blamed."""

import json

import pytest

from springtide.base.timestamps import parse_timestamp
from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import api_object, pod_spec
from tests.support.builders.statuses import NOON, at
from tests.support.builders.waits import with_spec
from tests.support.harness.reports import Reports

GANG = "springtide-gang"
ABSENT = "that scheduler does not run"


@pytest.fixture
def why(tmp_path, capsys):
    def execute(scheduler, objects, *, is_stored=False):
        """Ask about a new pod of a scheduler that has bound another one long ago."""
        earlier = with_spec(life.pod("earlier", None), schedulerName=scheduler)
        spec = pod_spec(8, schedulerName=scheduler)
        new = api_object("v1", "Pod", "new", spec, namespace="ml")
        if is_stored:
            new = untried(scheduler, 10, name="new")
        cluster = [*life.nodes(4), earlier, new, *objects]
        code, text = Reports(tmp_path, capsys).text("why", cluster, "-n", "ml", "new")
        return code, " ".join(text.split())

    return execute


def untried(scheduler, seconds, *, name="ignored", **metadata):
    since = at(-seconds / 60)
    pod = life.pod(name, None, since, node="", status={"phase": "Pending"}, **metadata)
    return with_spec(pod, schedulerName=scheduler)


def status(seconds_left):
    records = {"version": 1, "scheduler": GANG, "expires": 0, "entries": []}
    if seconds_left is not None:
        records["binds"] = parse_timestamp(NOON) + seconds_left
    metadata = {"name": f"{GANG}-status", "namespace": "kube-system"}
    data = {"evicted": json.dumps(records)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def own_pod(name, status=None):
    return life.pod(f"{name}-5d8f", None, node="n1", status=status, namespace="kube-system")


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize("scheduler", [GANG, "volcano"])
@pytest.mark.parametrize(("seconds", "code"), [(119, 0), (121, 1)])
def test_pod_that_was_ignored_for_two_minutes_speaks_for_later_ones(
    why, scheduler, is_stored, seconds, code
):
    result, text = why(scheduler, [untried(scheduler, seconds)], is_stored=is_stored)

    assert (result, f"{ABSENT}: it has ignored pod ml/ignored" in text) == (code, bool(code))


def test_scheduler_with_unknown_rules_is_found_absent_too(why):
    assert ABSENT in why("mine", [untried("mine", 600)])[1]


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize(("seconds_left", "code"), [(-1, 1), (1, 0), (None, 0)])
def test_gang_scheduler_without_a_pod_is_absent_once_its_status_expires(
    why, is_stored, seconds_left, code
):
    result, text = why(GANG, [status(seconds_left)], is_stored=is_stored)

    assert (result, ABSENT in text) == (code, bool(code))


def test_manifest_does_not_start_while_its_schedulers_pods_fail(why):
    crashing = life.waiting(life.LONG_AGO, "CrashLoopBackOff", phase="Running")

    code, text = why("volcano", [own_pod("volcano-scheduler", crashing)])

    assert (code, ABSENT in text, "CrashLoopBackOff" in text) == (1, True, True)


IGNORED = untried(GANG, 600)
LATER = with_spec(life.pod("later", None, at(-5), node="n1"), schedulerName=GANG)
IN_A_GANG = {"scheduling.k8s.io/group-name": "incomplete"}
TWINS = {
    "a file without evidence": [],
    "it has a pod": [IGNORED, status(-1), own_pod(GANG)],
    "the manifests install it": [status(-1), api_object("v1", "Pod", GANG, pod_spec(0))],
    "it has bound a later pod": [IGNORED, LATER],
    "the ignored pod has no room": [with_spec(IGNORED, nodeSelector={"rack": "none"})],
    "the ignored pod is in a gang": [untried(GANG, 600, annotations=IN_A_GANG)],
    "the ignored pod is another scheduler's": [untried("volcano", 600)],
}


@pytest.mark.parametrize("objects", TWINS.values(), ids=TWINS)
def test_scheduler_that_may_run_raises_no_alarm(why, objects):
    _, text = why(GANG, objects)

    assert ("is stuck" in text, "Pod ml/new" in text) == (False, True)
