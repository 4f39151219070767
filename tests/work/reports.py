"""Runs each report through the command line, and checks that it has done its work."""

import io
import json
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import yaml

from springtide.cli.main import run
from tests.support.builders.plain_pods import HOSTNAME, Json, pod_spec
from tests.work.clusters import REQUIRED, of_kind, pending_pods
from tests.work.counter import CallCounter

# The solver reads the real clock, so its time limit must be out of reach.
OPTIMIZE = ("--optimize", "cost", "--optimize-timeout", "1h")
JOB_KEY = "jobset.sigs.k8s.io/job-key"
CPU_ROLES = ("web", "data")
"""The roles of the production-like cluster's nodes that have no GPUs."""


def plan(objects: list[Json], counter: CallCounter) -> None:
    _assert_planned(objects, _report(counter, "plan", _dump(objects)))


def plan_from_yaml(objects: list[Json], counter: CallCounter) -> None:
    path = Path("cluster.yaml")
    # Decoded again so that no object is shared: kubectl writes no aliases.
    path.write_text(yaml.safe_dump(json.loads(Path(_dump(objects)).read_text())))
    _assert_planned(objects, _report(counter, "plan", str(path)))


def plan_optimized(objects: list[Json], counter: CallCounter) -> None:
    report = _report(counter, "plan", _dump(objects), *OPTIMIZE)
    _assert_planned(objects, report)
    assert report["optimization"]["lowerBound"] > 0
    assert not report["optimization"]["isTimedOut"]


def plan_with_queues(objects: list[Json], counter: CallCounter) -> None:
    """The exit code is 1, because some jobs must wait for quota."""
    report = _report(counter, "plan", _dump(objects), code=1)
    _assert_planned(objects, report)
    assert any(pod["isQueued"] for pod in report["apart"])


def plan_beside_karpenter(objects: list[Json], counter: CallCounter) -> None:
    """Karpenter launches no node for a share of a card, so only such pods may be stuck."""
    report = _report(counter, "plan", _dump(objects), code=1)
    assert all("/share-" in pod for entry in report["stuck"] for pod in entry["pods"])
    assert report["price"] > 0
    assert report["scheduling"]["isReliable"]


def plan_without_new_nodes(objects: list[Json], counter: CallCounter) -> None:
    report = _report(counter, "plan", _dump(objects))
    assert len(report["fitting"]) == len(pending_pods(objects))


def why(objects: list[Json], counter: CallCounter) -> None:
    report = _report(counter, "why", "-f", _dump(objects), code=1)
    owners = {pod["metadata"]["ownerReferences"][0]["uid"] for pod in pending_pods(objects)}
    assert len(report["waiting"]["jobs"]) == report["waiting"]["total"] >= len(owners)


def why_of_job_set(objects: list[Json], counter: CallCounter) -> None:
    _why_of_job_set(objects, counter, pod_spec(2))


def why_of_exclusive_job_set(objects: list[Json], counter: CallCounter) -> None:
    """Each Job has a selector of its own, which matches the pods of all other Jobs."""
    selector = {"matchExpressions": [{"key": JOB_KEY, "operator": "Exists"}]}
    term = {"topologyKey": HOSTNAME, "labelSelector": selector, "mismatchLabelKeys": [JOB_KEY]}
    _why_of_job_set(objects, counter, pod_spec(2, affinity={"podAntiAffinity": {REQUIRED: [term]}}))


def usage(objects: list[Json], counter: CallCounter) -> None:
    report = _report(counter, "usage", _dump(objects))
    nodes = of_kind(objects, "Node")
    without_gpus = [node for node in nodes if node["metadata"]["labels"].get("role") in CPU_ROLES]
    assert len(report["nodes"]) == len(nodes) - len(without_gpus)
    assert report["total"]["allocated"] > 0
    assert report["waste"]


def headroom(objects: list[Json], counter: CallCounter) -> None:
    report = _report(counter, "headroom", _dump(objects))
    assert max(shape["more"] for shape in report["asks"]) >= len(of_kind(objects, "Node"))


def consolidate(objects: list[Json], counter: CallCounter, *options: str) -> None:
    report = _report(counter, "consolidate", _dump(objects), *options)
    assert len(report["removable"]) >= len(of_kind(objects, "Node")) // 6
    assert any(node["moves"] for node in report["removable"])


def consolidate_in_order(objects: list[Json], counter: CallCounter) -> None:
    """At these sizes, a replay shows that one more node can go if its pods leave in turn."""
    report = _report(counter, "consolidate", _dump(objects))
    assert any(node.get("needsOrder") for node in report["removable"])


def consolidate_optimized(objects: list[Json], counter: CallCounter) -> None:
    consolidate(objects, counter, *OPTIMIZE)


def replay(objects: list[Json], counter: CallCounter) -> None:
    """The exit code is 1, because the policy would place pods on other nodes than they have."""
    report = _report(counter, "replay", _dump(objects), code=1)
    assert report["pods"] == len(of_kind(objects, "Pod"))
    assert all(policy["placed"] > report["pods"] // 2 for policy in report["runs"])


def gang_plan(objects: list[Json], counter: CallCounter) -> None:
    report = _report(counter, "gang", "plan", _dump(objects))
    assert sum(len(job["ranks"]) for job in report["jobs"]) == len(pending_pods(objects))


def export_page(objects: list[Json], counter: CallCounter) -> None:
    _output(counter, ["ui", _dump(objects), "--export", "page.html"], code=0)
    page = Path("page.html").read_text()
    assert all(node["metadata"]["name"] in page for node in of_kind(objects, "Node"))
    assert pending_pods(objects)[-1]["metadata"]["labels"]["app"] in page


def groups(objects: list[Json], counter: CallCounter) -> None:
    assert _report(counter, "groups", _dump(objects))["groups"]


def snapshot(objects: list[Json], counter: CallCounter) -> None:
    saved = _report(counter, "snapshot", _dump(objects), "--anonymise")["items"]
    assert len(of_kind(saved, "Pod")) == len(of_kind(objects, "Pod"))


def capture_profile(objects: list[Json], counter: CallCounter) -> None:
    assert _report(counter, "profile", "capture", _dump(objects))["spec"]["devices"]


def _assert_planned(objects: list[Json], report: Json) -> None:
    assert report["pending"] >= len(pending_pods(objects)), report["summary"]
    assert not report["stuck"], report["summary"]
    assert any(group["nodes"] for group in report["groups"]), report["summary"]


def _why_of_job_set(objects: list[Json], counter: CallCounter, spec: Json) -> None:
    """Ask about a new JobSet, which has a Job of two pods for every second node."""
    template = {"spec": spec | {"restartPolicy": "Never"}}
    job = {"spec": {"parallelism": 2, "completions": 2, "template": template}}
    jobs = {"name": "worker", "replicas": len(of_kind(objects, "Node")) // 2, "template": job}
    job_set = {
        "apiVersion": "jobset.x-k8s.io/v1alpha2",
        "kind": "JobSet",
        "metadata": {"name": "new", "namespace": "default"},
        "spec": {"replicatedJobs": [jobs]},
    }
    Path("job.json").write_text(json.dumps(job_set))
    output = _output(counter, ["why", "-f", _dump(objects), "-f", "job.json"], code=0)
    assert "starts now" in output, output


def _dump(objects: list[Json]) -> str:
    path = Path("cluster.json")
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return str(path)


def _report(counter: CallCounter, *arguments: str, code: int = 0) -> Json:
    """A report that could not evaluate something has skipped work, whatever its exit code."""
    report = json.loads(_output(counter, [*arguments, "-o", "json"], code=code))
    blocking = [problem for problem in report.get("problems", ()) if problem.get("isBlocking")]
    assert not blocking, blocking
    return report


def _output(counter: CallCounter, arguments: list[str], *, code: int) -> str:
    path, errors = Path("output"), io.StringIO()
    with path.open("w") as output, redirect_stdout(output), redirect_stderr(errors), counter:
        actual = run(arguments)
    text = path.read_text()
    assert actual == code, f"Exit code {actual}: {errors.getvalue()}{text[:500]}"
    return text
