"""A holder wastes its devices only once its stop has repeated or lasted, in `usage` and in `why`."""

import json

import pytest

from tests.support.builders.device_holders import (
    RUNNING,
    at_noon,
    holder,
    on_the_day,
    waiting,
)
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.scale_down import invoke, report_of

BACKING_OFF = waiting("CrashLoopBackOff")
INITIALIZING = {"state": waiting("PodInitializing")}
WITH_GPU = {"resources": {"limits": {GPU: "1"}}}
SIDECAR = {"restartPolicy": "Always"}


def ended(started, finished, code=1):
    times = {"startedAt": on_the_day(started), "finishedAt": on_the_day(finished)}
    return {"terminated": {"exitCode": code} | times}


def status(state, last=None, restarts=0):
    return {"state": state, "restartCount": restarts} | ({"lastState": last} if last else {})


def pod_with(main, *, phase="Running", started="01:00", init=None, init_spec=None):
    """Return a pod that holds a GPU, beside a container that runs once the pod has started."""
    pod = holder("p", "a", 1, main=RUNNING, logs=RUNNING)
    logs = status(RUNNING) if phase == "Running" else INITIALIZING
    pod["metadata"]["creationTimestamp"] = on_the_day(started)
    pod["status"] |= {
        "phase": phase,
        "startTime": on_the_day(started),
        "containerStatuses": [{"name": "main"} | main, {"name": "logs"} | logs],
    }
    if init:
        pod["spec"]["initContainers"] = [{"name": "build"} | (init_spec or {})]
        pod["status"]["initContainerStatuses"] = [{"name": "build"} | init]
    return pod


def cluster(pod, *, is_dated=True):
    node = plain_node("a", {GPU: 1})
    items = [at_noon(node) if is_dated else node, pod, stored("train", {GPU: 1})]
    return {"kind": "List", "items": items}


def problem(objects):
    """Return what `usage` says that the pod is, or ''. `why` must agree on stopping it."""
    text = " ".join(invoke("usage", objects).stdout.split())
    found = text.partition("1 pod is ")[2].partition(".")[0]
    assert bool(report_of("usage", objects)["waste"]) is bool(found)
    is_stopped = "this job then starts" in json.dumps(report_of("why", objects, "train"))
    assert is_stopped is (found not in {"", "still starting"})
    return found


@pytest.mark.parametrize(
    ("main", "expected"),
    [
        (status(ended("01:00", "11:59")), ""),
        (status(ended("01:00", "11:46")), ""),
        (status(ended("01:00", "11:45")), "in Error"),
        (status(ended("02:00", "11:59"), restarts=40), ""),
        (status(BACKING_OFF, ended("11:48", "11:59"), 40), ""),
        (status(BACKING_OFF, ended("11:49", "11:59"), 40), "in CrashLoopBackOff"),
        (status(BACKING_OFF, ended("11:58", "11:59"), 1), ""),
        (status(BACKING_OFF, ended("11:58", "11:59"), 2), "in CrashLoopBackOff"),
        (status(BACKING_OFF, ended("11:58", "11:59", 0), 2), "in CrashLoopBackOff"),
        (status(ended("11:58", "11:59"), restarts=2), "in Error"),
        (status(ended("01:00", "11:59", 0)), ""),
        (status(ended("11:58", "11:59", 0), restarts=2), ""),
        (status(ended("01:00", "11:45", 0)), "kept alive after the container main has completed"),
        (status(waiting("ErrImagePull"), ended("01:00", "11:59")), ""),
        (status(waiting("ImagePullBackOff"), ended("01:00", "11:45")), "in ImagePullBackOff"),
        (status(waiting("ContainerCreating"), ended("01:00", "11:59")), ""),
        (status(BACKING_OFF), "in CrashLoopBackOff"),
        (status({"terminated": {"exitCode": 1}}), "in Error"),
    ],
)
def test_exit_is_waste_once_it_has_repeated_or_lasted(main, expected):
    assert problem(cluster(pod_with(main))) == expected


def test_exit_is_waste_if_the_present_is_unknown():
    pod = pod_with(status(ended("01:00", "11:59")))

    assert problem(cluster(pod, is_dated=False)) == "in Error"


def test_snapshot_keeps_that_a_crash_is_the_first():
    objects = cluster(pod_with(status(BACKING_OFF, ended("02:00", "11:59"), 40)))

    assert not problem(json.loads(invoke("snapshot", objects).stdout))


@pytest.mark.parametrize(
    ("reason", "started", "is_waste"),
    [
        ("ErrImagePull", "11:59", False),
        ("ImagePullBackOff", "11:56", False),
        ("ImagePullBackOff", "11:55", True),
        ("CreateContainerConfigError", "11:59", False),
        ("InvalidImageName", "11:59", True),
    ],
)
def test_failed_start_is_waste_once_it_has_lasted_or_is_final(reason, started, is_waste):
    pod = pod_with(status(waiting(reason)), phase="Pending", started=started)

    assert problem(cluster(pod)) == (f"in {reason}" if is_waste else "")


@pytest.mark.parametrize(
    ("init", "spec", "expected"),
    [
        (status(RUNNING), WITH_GPU, ""),
        (status(RUNNING), WITH_GPU | SIDECAR, ""),
        (status(RUNNING), {}, "still starting"),
        (status(ended("01:00", "11:59", 0)), WITH_GPU, ""),
        (status(ended("01:00", "11:45", 0)), WITH_GPU, "still starting"),
        (status(ended("01:00", "11:59", 0)), {}, "still starting"),
        (status(BACKING_OFF, ended("01:00", "11:59")), WITH_GPU, ""),
        (status(BACKING_OFF, ended("01:00", "11:59")), {}, "still starting"),
        (status(BACKING_OFF, ended("11:58", "11:59"), 2), WITH_GPU, "in CrashLoopBackOff"),
        (status(BACKING_OFF, ended("11:58", "11:59"), 2), {}, "in CrashLoopBackOff"),
    ],
)
def test_init_container_works_only_if_it_requests_devices(init, spec, expected):
    pod = pod_with(INITIALIZING, phase="Pending", init=init, init_spec=spec)

    assert problem(cluster(pod)) == expected


@pytest.mark.parametrize(("spec", "expected"), [(WITH_GPU, ""), ({}, "in CrashLoopBackOff")])
def test_sidecar_with_devices_works_beside_a_crashing_container(spec, expected):
    pod = pod_with(status(BACKING_OFF), init=status(RUNNING), init_spec=spec | SIDECAR)

    assert problem(cluster(pod)) == expected
