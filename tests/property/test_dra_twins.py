"""A production-like cluster gets the same reports with a device plugin and in both forms of DRA.

Every field of the JSON output is compared, except for sentences and for the differences that
Kubernetes itself makes, which are listed here. Scores make none: by default kube-scheduler scores
only CPU and memory, and it scores claims only if they list alternatives.
"""

import json
import re

import pytest

from bench import realistic_cluster
from bench.dra_forms import DRIVER, GPU, Form, in_form
from springtide.cli.main import run
from tests.support.sampling import exhaustive

NODES = 20
DAY, NIGHT = "day", "night"
DRA_FORMS = (Form.CLAIMS, Form.BACKED)
REPORTS = ("plan", "why", "why -f", "headroom", "usage", "consolidate")

SENTENCES = {"answer", "chain", "detail", "evidence", "message", "text", "why"}
"""These fields quote kube-scheduler, whose filters for resources and for claims have their own words."""
SYNONYMS = {
    # Each filter of kube-scheduler has its own name and reason.
    "DynamicResources": "NodeResourcesFit",
    "cannot allocate all claims": f"Insufficient {GPU}",
    # Devices from claims have no resource name.
    "DRA devices": GPU,
    "resourceClaims": GPU,
    DRIVER: GPU,
}
DIFFERENT_FIELDS = {
    "input.kinds": "DRA has objects of its own.",
    "input.objects": "DRA has objects of its own.",
    f"asks.requests.{GPU}": "A pod with a claim does not request the extended resource.",
}


def comparable(value, path=""):
    """Return a report, or the part of it at this path, without the differences that are listed."""
    if isinstance(value, list):
        return [comparable(entry, path) for entry in value]
    if isinstance(value, str):
        # GPU Feature Discovery writes NVIDIA-L4 where the DRA driver writes NVIDIA L4.
        return SYNONYMS.get(value, value).replace("-", " ")
    if not isinstance(value, dict):
        return value
    fields = {}
    for key, entry in value.items():
        field = f"{path}.{key}".removeprefix(".")
        if field == "pods.verdicts":
            fields[key] = fitting_nodes(entry)
        elif field == "summary":
            # The summary may quote kube-scheduler in parentheses.
            fields[key] = comparable(re.sub(r"\(\d.*\)", "", entry))
        elif key == "limits" and path.startswith("asks"):
            fields[key] = limits_of_headroom(entry)
        elif key not in SENTENCES and field not in DIFFERENT_FIELDS:
            fields[key] = comparable(entry, field)
    return fields


def fitting_nodes(verdicts):
    """A node's verdict is that of the first filter that fails, and claims are filtered last.

    So a node that lacks both CPUs and GPUs is rejected for both with a device plugin, and for its
    CPUs alone with DRA. Only whether each node fits can be compared.
    """
    fits = {}
    for verdict in verdicts:
        fits |= dict.fromkeys(verdict["nodes"], verdict["fits"])
    return fits


def limits_of_headroom(limits):
    """The order of the filters also decides how many nodes each limit has, unless it is the only one."""
    reasons = {SYNONYMS.get(limit["reason"], limit["reason"]) for limit in limits}
    if reasons != {f"Insufficient {GPU}"}:
        return None
    return comparable(limits)


def differences(expected, actual, path=""):
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key in expected | actual:
            yield from differences(expected.get(key), actual.get(key), f"{path}.{key}")
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for pair in zip(expected, actual, strict=True):
            yield from differences(*pair, f"{path}[]")
    # A limit that one form attributes to several filters cannot be compared.
    elif expected != actual and not (path.endswith(".limits") and None in (expected, actual)):
        yield path, f"{expected!r:.200} with the device plugin, but {actual!r:.200}"


def assert_same(reports):
    expected = comparable(reports[Form.PLUGIN])
    examples = {}
    for form in DRA_FORMS:
        for path, example in differences(expected, comparable(reports[form])):
            examples.setdefault(f"{form}: {path}", example)
    assert not examples, "\n".join(f"{field}: {text}" for field, text in examples.items())


def new_deployment(**pod_spec):
    """Return a manifest whose two pods each take a whole serving node."""
    work = realistic_cluster.Work("Deployment", "new", "team-0", "serve", 2, 1000, 4096, gpus=4)
    template = realistic_cluster.template(work)
    del template["spec"]["priority"]
    template["spec"] |= pod_spec
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": "new"}}, "template": template}
    metadata = {"name": "new", "namespace": "team-0"}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


def cluster(seed, time):
    return list(realistic_cluster.cluster(NODES, seed, is_night=time == NIGHT, has_hami=False))


@pytest.fixture
def ask(tmp_path, capsys):
    """Return a function that runs a command on objects, and perhaps on a manifest."""

    def as_file(name, objects):
        path = tmp_path / name
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        return ["-f", str(path)]

    def ask(command, objects, manifest=None):
        arguments = [command, *as_file("cluster.json", objects), "-o", "json"]
        if manifest:
            arguments += as_file("manifest.json", manifest)
        code = run(arguments)
        output = capsys.readouterr()
        assert output.out, output.err
        report = json.loads(output.out)
        assert not [problem for problem in report.get("problems", ()) if problem["isBlocking"]]
        return report | {"exitCode": code}

    return ask


def ask_about_manifest(ask, objects, form, deployment):
    """The manifest brings its template, unless the cluster has that already."""
    stored = {item["metadata"]["uid"] for item in objects}
    manifest, *added = in_form([deployment], form)
    missing = [item for item in added if item["metadata"]["uid"] not in stored]
    return ask("why", objects + missing, [manifest])


def cases():
    quick = [("usage", 1, DAY), ("consolidate", 1, NIGHT)]
    for report in REPORTS:
        for seed in (1, 2, 3):
            for time in (DAY, NIGHT):
                case = report, seed, time
                yield case if case in quick else exhaustive(*case)


@pytest.mark.parametrize(("report", "seed", "time"), list(cases()))
def test_twins_get_the_same_report(ask, report, seed, time):
    reports = {}
    for form in Form:
        objects = in_form(cluster(seed, time), form)
        if report == "why -f":
            reports[form] = ask_about_manifest(ask, objects, form, new_deployment())
        else:
            reports[form] = ask(report, objects)

    assert_same(reports)


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.parametrize(
    ("report", "time"), [("plan", DAY), ("usage", DAY), ("consolidate", NIGHT)]
)
def test_snapshots_of_twins_get_the_same_report(ask, report, time, seed):
    reports = {}
    for form in Form:
        snapshot = ask("snapshot", in_form(cluster(seed, time), form))
        reports[form] = ask(report, snapshot["items"])

    assert_same(reports)


@pytest.mark.exhaustive
def test_priority_frees_gpus_only_with_a_device_plugin(ask):
    """kube-scheduler does not preempt for claims, so the twins above all have one priority."""
    urgent = realistic_cluster.item("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=1000)
    deployment = new_deployment(priorityClassName="urgent")
    verdicts = {}
    for form in Form:
        objects = in_form([*cluster(1, DAY), urgent], form)
        (job,) = ask_about_manifest(ask, objects, form, deployment)["jobs"]
        verdicts[form] = job["verdict"]

    assert verdicts == {
        Form.PLUGIN: "StartsAfterPreemption",
        Form.CLAIMS: "StartsAfterScaleUp",
        Form.BACKED: "StartsAfterScaleUp",
    }
