"""A live `why NAME` answers from one namespace only what it would answer from the whole cluster."""

import json
from collections import Counter
from contextlib import contextmanager
from email.utils import formatdate
from random import Random

import pytest

from springtide.base.timestamps import parse_timestamp
from springtide.cli.main import run
from springtide.cli.why import named_input
from tests.support.builders import lives
from tests.support.builders.queued_jobs import api_object
from tests.support.builders.statuses import NOON
from tests.support.builders.team_cluster import (
    TEAMS,
    ZONE,
    cpu_node,
    cpu_pod,
    repelling_pod,
    team_cluster,
)
from tests.support.fakes.list_server import PATHS, api_server, kubeconfig
from tests.support.sampling import exhaustive

JOB = lives.job(name="train")
RUNNING = [*lives.nodes(1), JOB, lives.pod("train-0", JOB)]


@pytest.fixture
def cluster(tmp_path, capsys, monkeypatch):
    """Return a function that asks a cluster, and checks the answer against that of a full read."""

    def answer(arguments):
        code = run(["why", *arguments])
        return code, *capsys.readouterr()

    @contextmanager
    def serve(objects):
        with api_server(objects) as server:
            server.date = formatdate(parse_timestamp(NOON), usegmt=True)
            monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))

            def ask(*arguments):
                """Return the output, and how often all pods and those of a namespace were listed."""
                server.requests.clear()
                code, out, err = answer(arguments)
                paths = [item.path for item in server.requests if "fieldSelector" not in item.query]
                lists = [path for path in paths if path.endswith("/pods")]
                whole = lists.count(PATHS["Pod"])
                with monkeypatch.context() as patch:
                    patch.setattr(named_input, "NAMES_MAX", 0)
                    full_code, full_out, full_err = answer(arguments)
                assert (code, err) == (full_code, full_err), arguments
                assert _without_input(out, arguments) == _without_input(full_out, arguments)
                return " ".join((out + err).split()), whole, len(lists) - whole

            yield ask

    return serve


def _without_input(output, arguments):
    """Leave out what describes the objects that were read, and the warnings about other teams'."""
    if "json" not in arguments or not output:
        return output
    report = json.loads(output)
    summary = report.pop("input")
    report["notes"] = summary.get("usedNotes", summary["notes"])
    namespace = arguments[arguments.index("-n") + 1]
    others = tuple(f"/{team}/" for team in TEAMS if team != namespace)
    report["problems"] = [
        problem
        for problem in report["problems"]
        if problem["isBlocking"] or not any(team in problem["object"] for team in others)
    ]
    return report


def _questions(objects, rng):
    kinds = {"Job", "JobSet", "Deployment", "Pod"}
    named = [item for item in objects if item["kind"] in kinds]
    named = [item for item in named if item["metadata"]["namespace"] in TEAMS]
    for item in rng.sample(named, min(len(named), 8)):
        kind, name, namespace = (
            item["kind"].lower(),
            *map(item["metadata"].get, ("name", "namespace")),
        )
        words = rng.choice([[f"{kind}/{name}"], [f"{kind}/{name}"], [kind, name], [name]])
        if rng.random() < 0.15:
            namespace = rng.choice([*TEAMS, "default"])
        yield [*words, "-n", namespace, "-o", rng.choice(["table", "json", "json", "name"])]


@pytest.mark.parametrize(
    "seeds", [range(2), *map(exhaustive, (range(2, 30), range(30, 60)))], ids=str
)
def test_a_narrow_read_gives_the_answer_of_the_full_read(cluster, seeds):
    reads = Counter()
    for seed in seeds:
        objects = team_cluster(seed)
        with cluster(objects) as ask:
            for arguments in _questions(objects, Random(seed)):
                _, whole, _ = ask(*arguments)
                reads["full" if whole else "narrow"] += 1

    assert min(reads["full"], reads["narrow"]) >= len(seeds)


@pytest.mark.parametrize("output", ["table", "json", "name"])
@pytest.mark.parametrize("name", ["job/train", "job train", "train", "train-0", "job/trian"])
def test_a_running_or_misspelt_job_needs_only_its_namespace(cluster, name, output):
    with cluster(RUNNING) as ask:
        assert ask(*name.split(), "-n", "ml", "-o", output)[1:] == (0, 1)


@pytest.mark.parametrize("is_suspended", [False, True])
def test_a_waiting_job_reads_the_cluster_at_once(cluster, is_suspended):
    job = lives.job(name="train", suspend=is_suspended)
    pod = lives.pod("train-0", job, node="", status=lives.rejected(NOON))

    with cluster([*lives.nodes(1), job, *([] if is_suspended else [pod])]) as ask:
        assert ask("job/train", "-n", "ml")[1:] == (1, 0)


@pytest.mark.parametrize("has_guard", [False, True])
def test_a_pod_of_another_team_on_a_node_without_devices_keeps_a_job_waiting(cluster, has_guard):
    nodes = [*lives.nodes(1), cpu_node("cpu-0")]
    for node in nodes:
        node["metadata"]["labels"][ZONE] = "a"
    template = lives.TEMPLATE["template"] | {"metadata": {"labels": {"app": "train"}}}
    job = lives.job(NOON, name="train", template=template)
    guards = [repelling_pod("guard", "train", namespace="web")] if has_guard else []

    with cluster([*nodes, job, *guards]) as ask:
        text, whole, _ = ask("job/train", "-n", "ml")

    assert (whole, "anti-affinity" in text) == (1, has_guard)


@pytest.mark.parametrize("is_down", [False, True])
def test_a_rollout_looks_for_its_controller_in_other_namespaces(cluster, is_down):
    spec = {"selector": {"matchLabels": {"app": "web"}}, **lives.TEMPLATE}
    status = {"observedGeneration": 1}
    parent = lives.stored("apps/v1", "Deployment", "web", spec, status=status, generation=2)
    child = lives.stored("apps/v1", "ReplicaSet", "web-1", spec, owner=parent)
    crashing = lives.waiting(lives.LONG_AGO, "CrashLoopBackOff", phase="Running")
    controller = cpu_pod(
        "kube-controller-manager-0", None, namespace="kube-system", status=is_down and crashing
    )
    objects = [*lives.nodes(1), cpu_node("cpu-0"), parent, child, lives.pod("web-1-0", child)]

    with cluster([*objects, controller]) as ask:
        text, whole, _ = ask("deploy/web", "-n", "ml")

    assert (whole, "is not running (CrashLoopBackOff)" in text) == (1, is_down)


def test_a_job_in_another_namespace_is_suggested_before_a_similar_name(cluster):
    other = lives.job(name="train-2", suspend=True)
    other["metadata"] |= {"namespace": "web", "uid": "uid-other"}

    with cluster([*RUNNING, other, api_object("v1", "Namespace", "web")]) as ask:
        text, whole, _ = ask("job/train", "-n", "web")

    assert (whole, text.endswith("Did you mean job/ml/train?")) == (0, True)


def test_a_misspelt_name_in_an_empty_namespace_is_compared_with_all(cluster):
    with cluster(RUNNING) as ask:
        assert ask("job/trian", "-n", "default")[0].endswith("Did you mean job/ml/train?")


def test_a_namespace_may_have_the_name_of_a_kind(cluster):
    namespace = api_object("v1", "Namespace", "job")

    with cluster([*RUNNING, namespace, lives.pod("train", None, namespace="job")]) as ask:
        assert ask("job/train", "-n", "ml")[0].startswith("Pod job/train is on node n0")


def test_a_later_phase_is_planned_among_all_pods(cluster):
    with cluster([*lives.nodes(1), *lives.phased_job_set()]) as ask:
        text, whole, _ = ask("jobset/w", "-n", "ml")

    assert (whole, "has yet to start its replicated job train" in text) == (1, True)


@pytest.mark.parametrize(("reason", "whole"), [("UnexpectedAdmissionError", 1), ("Evicted", 0)])
def test_a_pod_that_was_refused_its_devices_is_compared_with_all(cluster, reason, whole):
    refused = lives.pod("bare", None, status={"phase": "Failed", "reason": reason})

    with cluster([*lives.nodes(1), refused]) as ask:
        assert ask("bare", "-n", "ml")[1] == whole
