"""The reports apply the rules of Volcano's scheduler. The cluster has four nodes of 8 GPUs."""

import json

import pytest

from springtide.cli.main import run
from springtide.wire.volcano_rules import VolcanoRules, anonymous_rules, read_rules
from tests.support.builders.queued_jobs import (
    GPU,
    batch_job,
    gpu_node,
    gpu_pool,
    queue,
    stored_gang,
    volcano_job,
)

HALF_FULL = stored_gang("run", list("abcd"), 4, minResources={GPU: 16})
TWO_FULL = stored_gang("run", list("ab"), minResources={GPU: 16})
QUEUES = [queue("team"), queue("other")]
TIGHT = {"name": "overcommit", "arguments": {"overcommit-factor": 1}}


def stuck(queue_name="team", pods=2):
    size = {GPU: 8 * pods}
    return stored_gang("big", [""] * pods, queue=queue_name, phase="Inqueue", minResources=size)


def conf(*tiers, actions="enqueue, allocate, backfill"):
    plugins = [[{"name": p} if isinstance(p, str) else p for p in tier] for tier in tiers]
    return json.dumps({"actions": actions, "tiers": [{"plugins": tier} for tier in plugins]})


def config_map(text):
    metadata = {"name": "volcano-scheduler-configmap", "namespace": "volcano-system"}
    data = {"volcano-scheduler.conf": text}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


@pytest.fixture
def report(tmp_path, capsys):
    def execute(command, *objects):
        path = tmp_path / "input.json"
        path.write_text(json.dumps([*map(gpu_node, "abcd"), *objects]))
        run([*command.split(), "-f", str(path), "-o", "json"])
        return json.loads(capsys.readouterr().out)

    return execute


@pytest.fixture
def verdict(report):
    return lambda *objects: report("why", *objects)["jobs"][0]


def test_all_reports_hold_a_job_behind_an_enqueued_gang_that_fits_nowhere(report, verdict):
    objects = [*QUEUES, *HALF_FULL, *stuck(), volcano_job("new", 1, 1)]

    job = verdict(*objects)

    assert (job["verdict"], job["behind"]) == ("WaitsForQuota", "default/big")
    assert job["shortfalls"][0]["missing"] == 1
    assert not report("plan", *objects)["fitting"]
    assert not any(job["ranks"] for job in report("gang plan", *objects)["jobs"])
    rooms = {room["queue"]: room["canStart"] for room in report("headroom", *objects)["queues"]}
    assert rooms == {"team": 0, "other": 6}


@pytest.mark.parametrize(("pods", "expected"), [(6, "StartsNow"), (7, "WaitsForQuota")])
def test_overcommit_counts_the_enqueued_jobs_of_all_queues(verdict, pods, expected):
    job = verdict(*QUEUES, *HALF_FULL, *stuck(), volcano_job("new", pods, 1, queue="other"))

    assert job["verdict"] == expected


def test_an_enqueued_group_counts_before_it_has_pods(verdict):
    job = verdict(*QUEUES, *HALF_FULL, stuck()[0], volcano_job("new", 1, 1))

    assert job["behind"] == "default/big"
    assert "Remove the PodGroup default/big" in job["remedy"]


def test_pods_beyond_a_minimum_do_not_keep_a_job_out_of_the_queue(verdict):
    elastic = stored_gang("run", list("abcd"), 4, minMember=1, minResources={GPU: 4})

    assert verdict(*QUEUES, *elastic, *stuck(), volcano_job("new", 1, 1))["verdict"] == "StartsNow"


@pytest.mark.parametrize(("weight", "expected"), [(1, "WaitsForQuota"), (3, "StartsNow")])
def test_a_queue_stops_at_its_share_although_nodes_are_idle(verdict, weight, expected):
    queues = [queue("team", weight=weight), queue("other"), config_map(conf(["proportion"]))]

    job = verdict(*queues, *TWO_FULL, *stuck("other", 3), volcano_job("new", 1))

    assert job["verdict"] == expected


def test_an_elastic_job_starts_the_pods_within_its_share(verdict):
    objects = [*QUEUES, config_map(conf(["proportion"])), *stuck("other", 5)]
    objects[-6]["spec"].pop("minResources")

    job = verdict(*objects, volcano_job("new", 3, minimum=1))

    assert (job["verdict"], job["starting"], job["behind"]) == ("WaitsForQuota", 2, "default/big")


def test_a_job_never_gets_the_guarantee_of_another_queue(verdict):
    queues = [queue("team"), queue("other", guarantee={"resource": {GPU: 12}})]

    assert verdict(*queues, volcano_job("new", 2))["verdict"] == "StartsNow"
    assert verdict(*queues, volcano_job("new", 3))["verdict"] == "Never"


def test_a_job_that_fits_no_node_still_causes_a_scale_up(verdict):
    job = verdict(*QUEUES, gpu_pool(9), *TWO_FULL, volcano_job("new", 4))

    assert (job["verdict"], job["scaleUp"][0]["nodes"]) == ("StartsAfterScaleUp", 2)


@pytest.mark.parametrize(
    ("workload", "data", "expected"),
    [
        (volcano_job("new", 4), {}, "Unknown"),
        (volcano_job("new", 4), {"groups": '{"groups": []}'}, "StartsAfterScaleUp"),
        (batch_job("new", 4, schedulerName="volcano"), {}, "StartsAfterScaleUp"),
    ],
    ids=["no pods", "own autoscaler", "pods without enqueuing"],
)
def test_other_autoscalers_add_no_node_for_a_job_that_is_not_enqueued(
    verdict, workload, data, expected
):
    status = config_map("") | {"data": {"status": "autoscalerStatus: Running", **data}}
    status["metadata"] = {"name": "cluster-autoscaler-status", "namespace": "kube-system"}
    running = stored_gang("run", list("ab"), queue="default", minResources={GPU: 16})
    queues = [queue("default"), queue("team", parent="root")]

    job = verdict(*queues, gpu_pool(9), status, *running, workload)

    assert job["verdict"] == expected
    assert ("creates no pod" in job["answer"]) == (expected == "Unknown")


@pytest.mark.parametrize(
    ("action", "owner", "spec", "expected"),
    [
        ("preempt", "team", {}, "unless Volcano preempts"),
        ("preempt", "other", {}, ""),
        ("reclaim", "other", {}, "unless Volcano reclaims what queue other"),
        ("reclaim", "other", {"reclaimable": False}, ""),
        ("reclaim", "other", {"deserved": {GPU: 32}}, ""),
        ("enqueue, preempt", "team", {}, ""),
        ("backfill", "team", {}, ""),
    ],
)
def test_a_waiting_job_is_told_if_volcano_may_evict_for_it(verdict, action, owner, spec, expected):
    text = conf(["capacity"], actions=f"{action}, allocate")
    queues = [queue("team", deserved={GPU: 8}), queue("other", **spec), config_map(text)]
    running = stored_gang("run", list("abcd"), queue=owner, minResources={GPU: 32})

    answer = verdict(*queues, *running, volcano_job("new", 1, priority=10))["answer"]

    assert expected in answer
    assert ("unless" in answer) == bool(expected)
    assert read_rules(json.dumps(anonymous_rules(text))) == read_rules(text)


@pytest.mark.parametrize(
    ("objects", "limit"),
    [
        ([*QUEUES, *HALF_FULL, *stuck("other")], "overcommit limit for the cluster (38 "),
        (
            [*QUEUES, config_map(conf(["proportion"])), *TWO_FULL, *stuck("other", 3)],
            "share of Volcano's queue team (16 ",
        ),
        ([queue("org", 16), queue("team", parent="org"), *TWO_FULL], "queue org, which contains"),
        ([queue("team"), queue("other", guarantee={"resource": {GPU: 30}})], "guaranteed to other"),
    ],
)
def test_the_first_sentence_names_the_limit_that_holds_a_job(verdict, objects, limit):
    answer = verdict(*objects, volcano_job("new", 7, 1))["answer"]

    assert limit in answer.partition(". ")[0]


def test_the_enqueued_jobs_to_remove_leave_enough_room(verdict):
    small = [
        item
        for name in "xyz"
        for item in stored_gang(name, [""], 5, phase="Inqueue", minResources={GPU: 5})
    ]

    job = verdict(*QUEUES, *HALF_FULL, *small, volcano_job("new", 8, 1))

    assert "Remove default/x, default/y, or" in job["remedy"]


def test_the_jobs_of_other_schedulers_are_not_held(verdict):
    job = verdict(*QUEUES, *HALF_FULL, *stuck(), batch_job("new", 1, 1))

    assert job["verdict"] == "StartsNow"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (conf(["capacity"]), "WaitsForQuota"),
        (conf([TIGHT]), "WaitsForQuota"),
        (conf(["overcommit"]), "StartsNow"),
        (conf(["overcommit"], ["proportion"]), "StartsNow"),
        (conf(["proportion"], actions="allocate"), "StartsNow"),
        (conf([{"name": "capacity", "enableJobEnqueued": False}]), "StartsNow"),
        (conf([{"name": "capacity", "enableHierarchy": True}]), "StartsNow"),
        (conf(["gang", "usage"]), "Unknown"),
        (conf([{"name": "extender", "arguments": {"extender.predicateVerb": "x"}}]), "Unknown"),
        (conf(["gang"], actions="enqueue"), "Unknown"),
        ("tiers: 3", "Unknown"),
    ],
)
def test_the_configuration_selects_the_rules_also_in_a_snapshot(verdict, text, expected):
    objects = [*QUEUES, *HALF_FULL, *stuck(), config_map(text), volcano_job("new", 1, 1)]

    assert verdict(*objects)["verdict"] == expected
    rules, anonymous = read_rules(text), read_rules(json.dumps(anonymous_rules(text)))
    assert anonymous == rules or (anonymous.doubt and rules.doubt)


def test_the_default_rules_are_those_of_volcanos_default_configuration():
    text = conf(["priority", "gang"], ["overcommit", "drf", "predicates", "proportion"])

    assert read_rules(text) == VolcanoRules(node_groups="off")
    assert read_rules("configurations: []") is None
