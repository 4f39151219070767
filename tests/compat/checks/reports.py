"""The output of commands. A `case` is a command line, which runs in a release's fixtures."""

import csv
from collections import Counter

from tests.compat.harness.files import read_json
from tests.compat.harness.shapes import EXACT, shape


def check_name(case):
    group = "stored" if "stored/" in case else "json"
    return f"{group}: {case}"


def run_case(workspace, fixtures, case, **env):
    return workspace.report(*case.split(), cwd=fixtures, env=env)


def report_fields(workspace, fixtures, case, *exact):
    """The exit code, the fields and their types, and the values of those in EXACT and `exact`."""
    code, report = run_case(workspace, fixtures, case)
    return {check_name(case): {"exit": code, "fields": shape(report, EXACT.union(exact))}}


def live_fields(workspace, cluster, *arguments):
    code, report = workspace.report(*arguments, "--kubeconfig", cluster.kubeconfig)
    return {"exit": code, "fields": shape(report, EXACT)}


def replicas_manifest(workspace, fixtures, config):
    """Only that the file is still read; what is printed may improve."""
    case = f"replicas manifest --config configs/{config}.yaml -n game -l app=chat"
    code, report = run_case(workspace, fixtures, case)
    limits = {fact: 1 for fact in shape(report, EXACT) if "Replicas=" in fact}
    return {f"config: {case}": {"exit": code, "fields": limits}}


def opens_whole(workspace, fixtures, name):
    """A snapshot of a stored snapshot has all of its objects."""
    copy = workspace.new_path(name)
    done = workspace.springtide("snapshot", fixtures / "stored" / name, "--output-file", copy)
    items = read_json(copy)["items"] if done.returncode == 0 else []
    return {f"stored: {name} opens whole": dict(Counter(item["kind"] for item in items))}


def csv_columns(text):
    """The place of each column: scripts read them by name and by position."""
    header = next(csv.reader(text.splitlines()), [])
    return {name: place for place, name in enumerate(header)}


def new_nodes(report):
    """How many nodes a plan adds."""
    return sum(group["sizeAfter"] - group["sizeBefore"] for group in report["groups"])


def verdicts(workspace, fixtures, case):
    def by_job(entries):
        found = {}
        for entry in entries:
            victims = shape(entry.get("victims", []), exact=("pods", "devices"))
            found[entry["job"]] = {"verdict": entry["verdict"], "victims": victims}
        return found

    code, report = run_case(workspace, fixtures, case)
    waiting = (report.get("waiting") or {}).get("jobs", ())
    return {
        check_name(case): {"exit": code, "jobs": by_job(report["jobs"]), "waiting": by_job(waiting)}
    }


def planned_nodes(workspace, fixtures, case):
    """Only their numbers: whether a pod that has waited is a success depends on the autoscaler."""
    _, report = run_case(workspace, fixtures, case)
    added = new_nodes(report)
    upcoming = sum(len(group.get("upcoming", ())) for group in report["groups"])
    return {check_name(case): {"added": added, "upcoming": upcoming}}


def overdue(workspace, fixtures, case):
    """An autoscaler refuses to scale up, in a Normal event; or no operator acts on a job."""
    code, report = run_case(workspace, fixtures, case)
    step = report["jobs"][0].get("overdue") or {}
    return {
        check_name(case): {
            "exit": code,
            "role": step.get("role"),
            "fields": shape(step),
            "quotesEvent": "trigger scale-up" in step.get("message", ""),
        }
    }
