"""`why` for a user who may not list the nodes or the other namespaces."""

import json
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.builders import kueue, lives
from tests.support.builders.queued_jobs import batch_job
from tests.support.builders.statuses import stored_pod
from tests.support.fakes.list_server import PATHS, api_server, kubeconfig, status

WORKLOADS = "/apis/kueue.x-k8s.io/v1beta2/namespaces/ml/workloads"


def in_ml(item):
    return item | {"metadata": item["metadata"] | {"namespace": "ml"}}


def pending(name, message="", **fields):
    pod = in_ml(stored_pod(name, **fields))
    pod["status"]["conditions"][0]["message"] = message
    return pod


@pytest.fixture
def why(tmp_path, capsys, monkeypatch):
    """Ask in a context whose namespace, `ml`, is the only one that the user may read."""
    monkeypatch.chdir(tmp_path)

    def execute(objects, *flags, denied=()):
        with api_server(objects) as server:
            server.serve_namespace("ml")
            other = "/api/v1/namespaces/other/pods"
            for path in (PATHS["Node"], PATHS["Pod"], other, *denied):
                server.scripted[path] = [status(403, "it is forbidden")] * 3
            config = Path(kubeconfig(tmp_path / "config", server.url))
            document = json.loads(config.read_text())
            document["contexts"][0]["context"]["namespace"] = "ml"
            config.write_text(json.dumps(document))
            code = run(["why", "--kubeconfig", str(config), *flags])
        printed = capsys.readouterr()
        return code, " ".join((printed.out + printed.err).split())

    return execute


@pytest.mark.parametrize(
    "flags",
    [
        [],
        ["-n", "ml"],
        ["job/train"],
        ["job/ml/train"],
        ["ml/train-0"],
        ["train-0"],
        ["ml/train"],
        ["train"],
        ["job", "train"],
        ["-n", "other", "Job", "ml/train"],
        ["-n", "other", "Pod", "ml/train-0"],
    ],
)
def test_a_pending_job_gets_its_schedulers_message(why, flags):
    code, text = why([pending("train-0", "0/9 nodes are available", owner="train")], *flags)

    assert code == 1
    assert "0/9 nodes are available" in text.partition("Incomplete:")[0]
    assert "Incomplete: nodes and other namespaces were not read" in text


def test_a_queued_job_gets_the_message_of_its_workload(why):
    job = kueue.job("train", "main", metadata={"uid": "uid-train"})
    workload = in_ml(kueue.workload("train", "main", status=kueue.rejected("4 more needed")))

    code, text = why([job, workload], "job/train")

    assert code == 1
    assert 'queue main reports "4 more needed"' in text


@pytest.mark.exhaustive
def test_forbidden_workloads_are_named_as_unseen(why):
    job = kueue.job("train", "main", metadata={"uid": "uid-train"})

    _, text = why([job], "job/train", denied=[WORKLOADS])

    assert "is suspended" in text
    assert "Kueue's Workloads were not read" in text


def test_a_manifest_is_never_said_to_start(why):
    Path("job.json").write_text(json.dumps(in_ml(batch_job("new", 1))))

    code, text = why([], "-f", "job.json", "--allow-incomplete", "--allow-waiting", "-o", "json")

    report, _ = json.JSONDecoder().raw_decode(text)
    assert (code, report["fits"]) == (1, False)
    assert [(job["verdict"], job["provisional"]) for job in report["jobs"]] == [("Unknown", None)]


def test_several_jobs_are_listed(why):
    code, text = why([pending("a-0", "too big", owner="a"), pending("b-0", "tainted", owner="b")])

    assert code == 1
    assert all(part in text for part in ("2 jobs wait for 16 GPUs", "too big", "tainted"))


@pytest.mark.parametrize("namespace", ["other", "../nodes"])
def test_access_is_denied_without_the_pods_of_the_namespace(why, namespace):
    code, text = why([], "-n", namespace)

    assert code == 4
    assert "RBAC" in text


def test_a_job_that_has_devices_and_does_not_work_is_listed(why):
    status = lives.waiting(lives.LONG_AGO, "CrashLoopBackOff", phase="Running")

    _, text = why([lives.pod("w-0", lives.job(), status=status)])

    assert "Job ml/w (1 pod of 8 GPUs) has been scheduled, but its pod w-0" in text
