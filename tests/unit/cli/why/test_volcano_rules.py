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


def conf(*tiers, actions="enqueue, allocate"):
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

    assert read_rules(text) == VolcanoRules()
    assert read_rules("configurations: []") is None
