"""The list of waiting jobs skips work, and still has the verdicts and causes of the full report."""

import random

import pytest

from springtide.apps.why.causes.emptied_nodes import EmptiedNodes
from springtide.apps.why.report import VERDICT_TITLES, Verdict
from springtide.engine.scaleup.verification import PlanVerifier
from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import GPU, gpu_pool
from tests.support.builders.statuses import NOON
from tests.support.harness.reports import Reports
from tests.support.sampling import sampled

DAEMON = {"kind": "DaemonSet", "metadata": {"name": "agent", "uid": "agent"}}
RULES = (None, None, "podAffinity", "podAntiAffinity")


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def pod(name, owner, gpus, node="", app="", *, rule=None, target=""):
    status = None if node else {"phase": "Pending"}
    item = life.pod(name, owner, NOON, node=node, status=status, labels={"app": app})
    item["spec"]["containers"][0]["resources"] = {"limits": {GPU: gpus}}
    if rule:
        selector = {"matchLabels": {"app": target}}
        term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": selector}
        item["spec"]["affinity"] = {
            rule: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
        }
    return item


def busy_cluster(seed):
    rng, nodes = random.Random(seed), life.nodes(4)
    nodes[3]["spec"] = {"taints": [{"key": "team", "effect": "NoSchedule"}]}
    objects = [*nodes, gpu_pool(rng.choice([4, 4, 6, 100]))]
    for node in ("n0", "n1", "n2"):
        objects.append(pod(f"agent-{node}", DAEMON, rng.choice([0, 0, 2]), node))
        objects.append(pod(f"holder-{node}", None, 6, node, rng.choice(["cache", "web"])))
    # With fewer jobs, the full report would also check how far a group has to grow.
    for name in "abcd":
        owner = {"kind": "Job", "metadata": {"name": name, "uid": name}}
        gpus, rule, target = rng.choice([3, 4, 8]), rng.choice(RULES), rng.choice([name, "cache"])
        names = [f"{name}-{index}" for index in range(rng.choice([1, 2, 4]))]
        objects += (pod(each, owner, gpus, app=name, rule=rule, target=target) for each in names)
    return objects


@pytest.mark.parametrize("seed", sampled(range(60), 6))
def test_rows_agree_with_a_report_that_skips_nothing(reports, monkeypatch, seed):
    objects = busy_cluster(seed)
    code, table = reports.text("why", objects)

    monkeypatch.setattr(EmptiedNodes, "have_room", lambda *_: False)
    full_code, full = reports.json("why", objects)

    assert (code, len(full["waiting"]["jobs"])) == (full_code, 4)
    for job in full["waiting"]["jobs"]:
        row = " ".join(table.split()).partition(f" {job['job'].partition('/')[2]} ")[2]
        verdict = VERDICT_TITLES[Verdict(job["verdict"])].lower()
        assert row.partition(" 0s ")[2].startswith(f"{verdict} {job['cause']['text']}")


@pytest.mark.parametrize(
    ("owner", "verdict"),
    [(DAEMON, Verdict.NEVER), (None, Verdict.WAITS_FOR_NODES)],
    ids=["daemon", "job"],
)
def test_job_does_not_wait_for_the_devices_of_a_daemon_set(reports, owner, verdict):
    holder, job = pod("holder", owner, 2, "n0"), pod("large", None, 8)

    _, report = reports.json("why", [*life.nodes(1), gpu_pool(1), holder, job])

    assert [job["verdict"] for job in report["waiting"]["jobs"]] == [verdict]


@pytest.mark.parametrize(
    ("max_size", "used", "is_replayed"), [(6, 8, False), (5, 8, True), (6, 4, True)]
)
def test_list_replays_the_scheduler_unless_only_the_number_of_nodes_is_open(
    reports, monkeypatch, max_size, used, is_replayed
):
    calls, verify = [], PlanVerifier.verify
    monkeypatch.setattr(PlanVerifier, "verify", lambda *args: calls.append(1) or verify(*args))
    pods = pod("holder", None, used, "n0"), pod("a", None, 4), pod("b", None, 3)

    _, table = reports.text("why", [*life.nodes(1), gpu_pool(max_size), *pods])

    assert ("needs new nodes" in table, bool(calls)) == (True, is_replayed)
