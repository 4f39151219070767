"""`why` takes every name that a report prints, and those that kubectl takes."""

import json
import re
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.builders.queued_jobs import batch_job, gpu_node
from tests.support.builders.statuses import stored_pod
from tests.unit.cli.why.test_job_names import CASES, FULL

EXAMPLE = str(Path(__file__).parents[4] / "examples" / "ml-platform")
NAMESPACES = "research|serving-prod|foundation-models|speech|vision|search-ranking|platform"
PRINTED = re.compile(rf"(?:\b[A-Z]\w+/|\bpod/|^[A-Z]\w+ |\bpod )?\b(?:{NAMESPACES})/[-a-z0-9]+")
OF_KUEUE = re.compile("^Workload/|foundation-models/training$")
TRAIN = [gpu_node("a"), stored_pod("train-0", owner="train"), stored_pod("tune-0", owner="tune")]


@pytest.fixture
def why(tmp_path, capsys):
    """Return the jobs that the words select, or else the pods, or else the error."""

    def execute(objects, words):
        path = tmp_path / "input.json"
        path.write_text(json.dumps({"kind": "List", "items": objects}))
        code = run(["why", "-f", str(path), "-o", "json", *words.split()])
        printed = capsys.readouterr()
        if code == 2:
            return printed.err
        report = json.loads(printed.out)
        jobs = [job["job"] for job in report.get("jobs", ())]
        return jobs or sorted(pod for item in report["pods"] for pod in item["pods"])

    return execute


@pytest.mark.parametrize(
    "command",
    [
        "why",
        *(
            pytest.param(command, marks=pytest.mark.exhaustive)
            for command in (
                "why -o name",
                "why -o wide",
                "why -o json",
                "why serving-prod/qwen-72b-instruct",
                "usage -o wide",
                "plan",
                "consolidate",
                "headroom",
            )
        ),
    ],
)
def test_each_printed_name_can_be_typed_back(command, capsys):
    run([*command.split(), "-f", EXAMPLE])
    names = {name for name in PRINTED.findall(capsys.readouterr().out) if not OF_KUEUE.search(name)}

    assert names
    for name in sorted(names):
        code = run(["why", *name.split(), "-f", EXAMPLE])
        printed = capsys.readouterr()
        assert code < 2, printed.err
        assert re.search(r"[^/ ]+/[^/]+$", name)[0] in printed.out


@pytest.mark.parametrize(
    "words",
    [
        "train",
        "default/train",
        "Job/default/train",
        "Job default/train",
        "job train",
        "jobs train",
        "job.batch train",
        "job.batch/train",
        "jobs.v1.batch/train",
    ],
)
def test_a_job_has_several_spellings(why, words):
    assert why(TRAIN, words) == ["Job/default/train"]


@pytest.mark.parametrize("words", ["po train-0", "Pod default/train-0", "Pod/default/train-0"])
def test_a_pod_has_several_spellings(why, words):
    assert why(TRAIN, words) == ["default/train-0"]


def test_a_kind_applies_to_all_names(why):
    assert why(TRAIN, "job train tune") == ["Job/default/train", "Job/default/tune"]


def test_a_kind_alone_asks_for_a_name(why):
    assert "jobs is a kind. Write jobs/NAME" in why(TRAIN, "jobs")


def test_a_pod_named_like_a_kind_stays_a_pod(why):
    objects = [*TRAIN, stored_pod("job")]

    assert why(objects, "job") == ["default/job"]
    assert why(objects, "job train-0") == ["default/job", "default/train-0"]
    assert why(objects, "job train") == ["Job/default/train"]


def test_a_pod_goes_before_the_workload_of_its_name(why):
    assert why([*TRAIN, stored_pod("train")], "train") == ["default/train"]


def test_the_kind_pod_selects_no_workload(why):
    assert "Did you mean job/default/train?" in why(TRAIN, "-n default pod train")


def test_a_namespace_may_be_named_like_a_kind(why):
    pod = stored_pod("train-0", owner="train")
    pod["metadata"]["namespace"] = "jobs"

    assert why([gpu_node("a"), pod], "jobs/train") == ["Job/jobs/train"]
    assert why([*TRAIN, pod], "jobs/train") == ["Job/default/train"]


def test_a_name_of_several_kinds_lists_what_to_type(why):
    other = stored_pod("other", owner="train")
    other["metadata"]["ownerReferences"][0] |= {"kind": "StatefulSet", "uid": "uid-set"}

    names = re.findall(r"\w+/default/train", why([*TRAIN, other], "train"))

    assert [why([*TRAIN, other], name) for name in names] == [
        ["Job/default/train"],
        ["StatefulSet/default/train"],
    ]


@pytest.mark.parametrize(("label", "objects"), CASES.values(), ids=CASES)
def test_a_name_that_children_share_is_the_parents(why, label, objects):
    assert why([*FULL, *objects], label.partition("/")[2]) == [label]
    assert why([*FULL, *objects], label.replace("/", " ", 1)) == [label]


@pytest.mark.parametrize("name", ["other/train", "train-9", "x/y"])
def test_a_pod_that_is_yet_to_be_created_is_not_suggested(why, name):
    error = why([gpu_node("a"), batch_job("train", 1)], name)

    assert "job/default/train" in error
    assert "train-0" not in error


@pytest.mark.parametrize("name", ["CronJob/default/etl", "etl"])
def test_the_cron_job_that_usage_names_is_known_by_its_pods(why, name):
    pod = stored_pod("run", owner="etl-29453760")
    pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:01Z"

    assert why([gpu_node("a"), pod], name) == ["CronJob/default/etl"]


def test_a_node_is_not_taken_for_a_namespace(why):
    assert "Only workloads and pods can be named." in why(TRAIN, "Node/a")
