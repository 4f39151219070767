"""A young node whose device plugin is starting is waited for, and a plugin's warning is quoted."""

import pytest

from tests.support.builders.queued_jobs import GPU, gpu_node
from tests.support.builders.statuses import at, stored_pod, warning
from tests.support.harness.reports import Reports


def node(age_s=120, labels=None):
    value = gpu_node("a")
    del value["status"]["capacity"][GPU]
    value["metadata"]["labels"] = {"nvidia.com/gpu.present": "true"} | (labels or {})
    value["metadata"]["creationTimestamp"] = at(-age_s / 60)
    return value


def plugin(reason="PodInitializing"):
    pod = stored_pod("nvidia-device-plugin-x", 0, node="a", phase="Pending", owner="plugin")
    pod["metadata"]["ownerReferences"][0]["kind"] = "DaemonSet"
    pod["metadata"]["creationTimestamp"] = at(-60)
    pod["status"]["containerStatuses"] = [
        {"name": "main", "state": {"waiting": {"reason": reason}}}
    ]
    return pod


def sandbox(minutes=0):
    return warning(plugin(), "FailedCreatePodSandBox", "no runtime", minutes=minutes)


PULLING = warning(plugin(), "Pulling", "Pulling image", minutes=0) | {"type": "Normal"}


@pytest.fixture
def why(tmp_path, capsys):
    def execute(*objects, gpus=2):
        objects = [*objects, stored_pod("train", gpus, owner="train")]
        code, text = Reports(tmp_path, capsys).text("why", objects, "job/train", "--allow-waiting")
        return code, " ".join(text.split())

    return execute


@pytest.mark.parametrize("labels", [{}, {"eks.amazonaws.com/nodegroup": "gpu"}])
@pytest.mark.parametrize(("age_s", "code"), [(15 * 60 - 1, 0), (15 * 60 + 1, 1)])
def test_a_node_has_15_minutes_to_start_its_plugin(why, labels, age_s, code):
    result, text = why(node(age_s, labels), plugin())

    assert (result, "waits for node a, which is starting" in text) == (code, not code)


def test_a_plan_says_that_it_guesses_the_number_of_devices(tmp_path, capsys):
    objects = [node(), plugin(), stored_pod("train", 8), stored_pod("more", 8)]

    code, text = Reports(tmp_path, capsys).text("plan", objects)

    assert (code, "assumed to have 8 devices" in text) == (1, True)


@pytest.mark.parametrize(("gpus", "code"), [(2, 0), (3, 1)])
def test_a_starting_node_has_the_devices_of_its_label(why, gpus, code):
    assert why(node(labels={"nvidia.com/gpu.count": "2"}), plugin(), gpus=gpus)[0] == code


@pytest.mark.parametrize(
    ("objects", "word"),
    [
        ([plugin(), sandbox()], 'FailedCreatePodSandBox: "no runtime"'),
        ([plugin("CrashLoopBackOff")], "CrashLoopBackOff"),
        ([], "no device plugin pod"),
    ],
)
def test_a_young_node_whose_plugin_fails_is_not_waited_for(why, objects, word):
    code, text = why(node(), *objects)

    assert (code, word in text) == (1, True)


def test_a_warning_before_a_later_step_is_over(why):
    assert why(node(), plugin(), sandbox(-1), PULLING)[0] == 0


@pytest.mark.parametrize(("age_s", "is_quoted"), [(35 * 60 - 1, True), (35 * 60 + 1, False)])
def test_a_plugins_warning_is_quoted_for_35_minutes(why, age_s, is_quoted):
    assert ("no runtime" in why(node(86400), plugin(), sandbox(-age_s / 60))[1]) == is_quoted
