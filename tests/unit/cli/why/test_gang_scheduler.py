"""The reports predict the gang scheduler through a peak: `chat` takes a node of `train`."""

import json

import pytest

from springtide.apps.doctor.pending_checks import check_pending
from springtide.base.timestamps import parse_timestamp
from springtide.cli.main import run
from springtide.wire.documents import decode
from springtide.wire.snapshot.anonymizer import anonymize_objects
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.source import InputSource
from tests.support.builders.gpu_clusters import hami_node
from tests.support.builders.queued_jobs import (
    GROUP_NAME,
    VOLCANO,
    api_object,
    batch_job,
    gpu_node,
    gpu_pool,
    queue,
)
from tests.support.builders.statuses import at, stored_pod, warning
from tests.support.fakes.clock import FixedClock
from tests.support.harness.gang_cluster import config_map
from tests.support.harness.reports import Reports

GANG = "springtide-gang"
TRAIN = {"job": "Job/default/train", "pods": 2, "devices": 16, "mayEnd": False}
EVICTED = "evicted for default/chat; its nodes are busy"
NODES = [gpu_node("a"), gpu_node("b")]


def pod(name, gpus, priority, *, node="", reason="Unschedulable", message="no room", nominated=""):
    result = stored_pod(
        name, gpus, node=node, owner=name[:-2], priority=priority, schedulerName=GANG
    )
    if not node:
        result["status"]["conditions"][0] |= {"reason": reason, "message": message}
        result["status"]["nominatedNodeName"] = nominated
    return result


def train(*ranks, deleted=None):
    pods = [pod(f"train-{rank}", 8, 1, **options) for rank, options in enumerate(ranks)]
    for item in pods:
        item["metadata"] |= {"annotations": {GROUP_NAME: "train"}, "deletionTimestamp": deleted}
    spec = {"minMember": len(pods), "queue": "default"}
    return [api_object(VOLCANO, "PodGroup", "train", spec, {"phase": "Inqueue"}), *pods]


def settings(arguments=None, name=GANG, **flags):
    text = json.dumps({"configurations": [{"name": "init-params", "arguments": arguments or {}}]})
    flags = {"preempt": "true", "reclaim": "true", **flags} if name == GANG else {}
    return config_map("springtide-system", name, {"volcano-scheduler.conf": text, **flags})


def new_job(priority=9, scheduler=GANG, gpus=1):
    return batch_job("new", 1, gpus, priority=priority, schedulerName=scheduler)


def evicting(nominated):
    message = "waiting for the evicted pods of default/train to leave a"
    chat = pod("chat-0", 1, 9, reason="WaitingForPreemption", message=message, nominated=nominated)
    return [*NODES, gpu_pool(4), chat, *train({"node": "a"}, {"node": "b"}, deleted=at(1))]


def peak(nodes, nominations, reason="Unschedulable", max_size=2):
    """Return the cluster half an hour after the eviction. The autoscaler has refused a node."""
    group, *pods = train(
        *({"reason": reason, "message": EVICTED, "nominated": n} for n in nominations)
    )
    refusal = "NotTriggerScaleUp", "pod didn't trigger scale-up: max node group size reached"
    events = [warning(p, *refusal, minutes=30, component="cluster-autoscaler") for p in pods]
    hold = settings({"return-hold": "8h"} if any(nominations) else {})
    chat = pod("chat-0", 1, 9, node="a")
    return [*map(gpu_node, nodes), gpu_pool(max_size), hold, chat, group, *pods, *events]


def findings(objects):
    text = json.dumps({"kind": "List", "items": objects})
    decoded, now_s = decode([InputSource("dump", text.encode())]), parse_timestamp(at(30))
    return [f.message for f in check_pending(decoded, now_s=now_s, clock=FixedClock(), notes=[])]


BUSY = [*NODES, *train({"node": "a"}, {"node": "b"})]
HELD = peak("ab", "ab", "WaitingForPreviousNode", max_size=4)
PEAKS = {
    "full pool": peak("ab", ["", ""]),
    "nodes removed": peak("a", ["", ""]),
    "held": HELD,
    "held without nominations": peak("abc", ["", ""], "WaitingForPreviousNode", max_size=4),
    "held in a full pool": peak("ab", "ab"),
    "held with a node removed": peak("a", ["a", ""]),
}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.fixture
def gang_plan(tmp_path, capsys):
    def plan(objects):
        path = tmp_path / "gangs.json"
        path.write_text(json.dumps({"kind": "List", "items": objects}))
        code = run(["gang", "plan", "-f", str(path), "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    return plan


@pytest.mark.parametrize("others", [[], [gpu_pool(4)], [queue("default", 16)]])
def test_why_names_the_job_that_gang_plan_evicts(reports, gang_plan, others):
    objects = [*BUSY, *others, new_job()]

    job = reports.job(objects)

    assert (job["verdict"], job["preemptedBy"]) == ("StartsAfterPreemption", GANG)
    assert job["victims"] == [TRAIN]
    assert len(gang_plan(objects)[1]["evictions"]) == 2
    assert reports.text("why", objects, "--allow-preemption")[0] == 0


@pytest.mark.parametrize(
    ("config", "max_size", "verdict"),
    [
        (settings(), 4, "StartsAfterPreemption"),
        (settings(reclaim="false"), 2, "StartsAfterPreemption"),
        (settings(preempt="false"), 2, "WaitsForNodes"),
        (settings({"min-run-time": "1h"}), 2, "WaitsForNodes"),
        (settings({"eviction-delay": "2m"}), 4, "StartsAfterScaleUp"),
        (settings({"eviction-delay": "2m"}), 2, "StartsAfterPreemption"),
    ],
)
@pytest.mark.parametrize("is_anonymous", [False, True])
def test_the_charts_settings_decide_beside_volcanos(
    reports, config, max_size, verdict, is_anonymous
):
    volcano = settings({"min-run-time": "9h"}, "volcano-scheduler-configmap")
    objects = [*BUSY, gpu_pool(max_size), volcano, config]
    if is_anonymous:
        objects = json.loads(reports.text("snapshot", objects, "--anonymize")[1])["items"]

    _, report = reports.json("why", [*objects, new_job()])

    (job,) = report["jobs"]
    assert (job["verdict"], report["problems"]) == (verdict, [])
    assert bool(job["victims"]) == (verdict == "StartsAfterPreemption")
    assert "may start sooner" not in json.dumps(job)


def test_an_eviction_after_the_delay_mentions_it(reports):
    job = reports.job([*BUSY, gpu_pool(2), settings({"eviction-delay": "2m"}), new_job()])

    assert "once it has waited 2 minutes" in job["answer"]


@pytest.mark.parametrize("config", [[], [settings()]])
def test_settings_that_were_not_read_are_noted_and_yield_to_a_rejection(reports, config):
    _, text = reports.text("why", [*BUSY, *config, new_job()])
    rejected = reports.job([*BUSY, *config, gpu_pool(2), pod("chat-0", 1, 9)], "job/chat")

    assert ("defaults are assumed" in text) == (not config)
    assert rejected["victims"] == ([TRAIN] if config else [])


@pytest.mark.parametrize("nominated", ["", "a"])
def test_during_the_eviction_the_pod_needs_no_node(reports, nominated):
    objects = evicting(nominated)

    job = reports.job(objects, "job/chat")
    code, plan = reports.json("plan", objects)

    assert (job["verdict"], job["victims"]) == ("StartsAfterPreemption", [TRAIN])
    assert "starts once the evicted pods of Job" in reports.text("why", objects, "chat-0")[1]
    assert (code, plan["summary"]) == (0, "No pending pod needs a new node.")
    assert findings(objects) == []


@pytest.mark.parametrize("nominated", ["", "a"])
def test_a_victim_that_does_not_leave_is_a_finding(nominated):
    later = warning(NODES[0], "Rebooted", "", minutes=30, component="node-controller")

    (message,) = findings([*evicting(nominated), later])

    assert "still occupies its room" in message


@pytest.mark.parametrize("objects", PEAKS.values(), ids=PEAKS)
def test_at_a_peak_the_evicted_job_waits_and_nobody_is_blamed(reports, objects):
    job = reports.job(objects, "job/train")
    code, rank = reports.text("why", objects, "train-1")

    assert (job["verdict"], job["starting"], job["overdue"]) == ("WaitsForNodes", 0, None)
    assert "It was evicted for Job default/chat." in job["answer"]
    assert (code, "stuck" in rank, "evicted for Job" in rank) == (1, False, True)
    assert findings(objects) == []


@pytest.mark.parametrize(("ranks", "max_size"), [(2, 4), (3, 2)], ids=["may grow", "too large"])
def test_a_refusal_that_the_peak_does_not_explain_is_a_finding(ranks, max_size):
    (message,) = findings(peak("a", [""] * ranks, max_size=max_size))

    assert "stuck" in message


def test_a_hold_of_a_scheduler_that_is_down_is_a_finding():
    server = stored_pod("springtide-gang-5d8-x", 0, node="a")
    server["metadata"]["namespace"] = "springtide-system"
    state = {"waiting": {"reason": "CrashLoopBackOff"}}
    server["status"]["containerStatuses"] = [{"name": "main", "state": state}]

    assert "is not running (CrashLoopBackOff)" in findings([*HELD, server])[0]


def test_a_held_job_may_start_although_its_pool_is_now_too_small(reports):
    job = reports.job(peak("a", ["a", ""], max_size=1), "job/train")

    assert job["verdict"] == "WaitsForNodes"


@pytest.mark.parametrize(("priority", "verdict"), [(9, "StartsNow"), (0, "StartsAfterScaleUp")])
@pytest.mark.parametrize("unread", ["", "ConfigMap"])
def test_a_hold_yields_only_to_a_higher_priority(reports, priority, verdict, unread):
    objects = [item for item in HELD if item["kind"] != unread]

    assert reports.job([*objects, new_job(priority, gpus=8)])["verdict"] == verdict


@pytest.mark.parametrize("scheduler", ["volcano", "default-scheduler"])
def test_gang_plan_evicts_only_pods_of_the_same_scheduler(gang_plan, scheduler):
    cluster = [gpu_node("a"), stored_pod("notebook", node="a", schedulerName=scheduler)]

    code, report = gang_plan([*cluster, new_job()])

    assert (code, report["evictions"]) == (1, [])
    assert gang_plan([*cluster, new_job(scheduler=scheduler)])[0] == 0


def test_gang_plan_gives_no_room_to_two_schedulers(gang_plan):
    _, report = gang_plan([gpu_node("a"), stored_pod("notebook"), new_job()])

    assert [job["job"] for job in report["jobs"] if job["ranks"]] == ["default/new"]


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ("init-params", "init_params"),
        ("arguments", "argument"),
        ("arguments", "values"),
        ("ConfigMap", "CONFIGMAP"),
    ],
)
def test_a_near_miss_in_the_settings_is_reported(gang_plan, right, wrong):
    config = json.loads(json.dumps(settings(reclaim="false")).replace(right, wrong))

    (problem,) = gang_plan([*BUSY, config, new_job()])[1]["problems"]

    assert right in problem["message"]


def test_gang_run_warns_of_a_near_miss_and_goes_on(tmp_path, capsys):
    path, kubeconfig = tmp_path / "scheduler.conf", tmp_path / "absent"
    path.write_text("configurations: [{name: init_params}, {name: enqueue}]")

    run(["gang", "run", f"--config={path}", f"--kubeconfig={kubeconfig}", "--address=127.0.0.1:0"])

    log = capsys.readouterr().err
    assert log.count("did you mean init-params?") == 1
    assert str(kubeconfig) in log


@pytest.mark.parametrize("is_gang", [False, True])
def test_the_extender_is_not_said_to_preempt_a_gang(reports, is_gang):
    running = train({"node": "a"}) if is_gang else [stored_pod("notebook", node="a")]
    objects = [gpu_node("a"), hami_node("shared-0", 1), gpu_pool(1), *running]

    job = reports.job([*objects, new_job(scheduler="default-scheduler", gpus=8)])

    assert ("may start sooner" in json.dumps(job)) == (not is_gang)


def test_victims_that_the_message_leaves_out_are_named_too(reports):
    other = pod("sweep-0", 0, 1, node="a")
    other["metadata"]["deletionTimestamp"] = at(1)

    assert len(reports.job([*evicting("a"), other], "job/chat")["victims"]) == 2


def test_nothing_is_evicted_while_the_pods_node_is_on_its_way(reports):
    chat = pod("chat-0", 1, 9)
    event = warning(chat, "TriggeredScaleUp", "gpu 2->3", component="cluster-autoscaler")
    objects = [*BUSY, gpu_pool(4), settings(), chat, event | {"type": "Normal"}]

    job = reports.job(objects, "job/chat")

    assert (job["verdict"], job["victims"]) == ("StartsAfterScaleUp", [])


@pytest.mark.parametrize("config", [[], [settings({"starvation-timeout": "30m"})]])
def test_a_later_job_does_not_start_on_the_nodes_of_a_starved_one(reports, config):
    starved = train({"nominated": "a"}, {"nominated": "b"})
    objects = [*NODES, gpu_pool(2), *config, pod("chat-0", 8, 9, node="a"), *starved]

    assert reports.job(objects, "job/train")["verdict"] == "WaitsForNodes"
    assert reports.job([*objects, new_job(priority=1)])["verdict"] == "WaitsForNodes"
    assert findings(objects) == []


def test_a_new_job_waits_for_terminating_pods_rather_than_for_a_new_node(reports):
    job = reports.job([*evicting("a"), new_job(gpus=8)])

    assert (job["verdict"], job["cause"]["kind"]) == ("WaitsForNodes", "NodesHeld")


@pytest.mark.parametrize("reason", ["Unschedulable", "WaitingForPreviousNode"])
@pytest.mark.parametrize("is_anonymized", [False, True])
def test_a_later_job_does_not_start_on_a_held_node(tmp_path, capsys, reason, is_anonymized):
    objects = peak("ab", "ab", reason)
    if is_anonymized:
        objects = list(anonymize_objects(objects, Pseudonyms(b"key")))

    job = Reports(tmp_path, capsys).job([*objects, new_job(priority=1)], "job/new")

    assert job["verdict"] == "WaitsForNodes"


@pytest.mark.parametrize("name", [GANG, "devices"])
def test_a_config_map_with_the_schedulers_name_configures_nothing_else(name):
    data = {"device-config.yaml": "nvidia: {resourceCountName: example.com/gpu}"}

    decoded = decode([InputSource("input", json.dumps(config_map("team", name, data)).encode())])

    assert (decoded.device_config is None) == (name == GANG)


@pytest.mark.parametrize(("priority", "nodes"), [(5, 1), (1, 2)])
def test_a_job_that_may_take_a_held_node_needs_one_new_node_less(tmp_path, capsys, priority, nodes):
    new = batch_job("new", 2, 8, priority=priority, schedulerName=GANG)
    objects = [*peak("ab", "ab", "WaitingForPreviousNode", max_size=4), new]

    job = Reports(tmp_path, capsys).job(objects, "job/new")

    assert job["scaleUp"] == [{"group": "gpu", "nodes": nodes}]


def say(reports, objects, subject):
    return " ".join(reports.text("why", objects, subject)[1].split())


@pytest.mark.parametrize(("subject", "max_size"), [("job/new", 2), ("job/new", 4), ("new-0", 2)])
def test_why_names_the_holder_the_expiry_and_the_way_out(reports, subject, max_size):
    objects = [*peak("ab", "ab", "WaitingForPreviousNode", max_size), pod("new-0", 8, 1)]
    objects[-1]["metadata"]["creationTimestamp"] = at(30)
    objects[-1]["status"]["conditions"][0]["lastTransitionTime"] = at(30)

    answer = say(reports, objects, subject)

    assert "node b is reserved for the evicted job default/train until " in answer
    assert "remove return-hold" in answer
    assert "Wait for other jobs to end" not in answer


def test_a_hold_is_not_blamed_if_the_job_would_not_fit_without_it(reports):
    new = batch_job("new", 2, 8, priority=1, schedulerName=GANG)
    new["spec"] |= {"completionMode": "Indexed", "completions": 2}

    answer = say(reports, [*peak("ab", "ab", "WaitingForPreviousNode"), new], "job/new")

    assert "waits for nodes" in answer
    assert "return-hold" not in answer


def test_why_names_the_starved_job_that_a_later_one_waits_for(reports):
    starved = train({"nominated": "a"}, {"nominated": "b"})
    objects = [*NODES, gpu_pool(2), settings(), pod("old-0", 8, 1, node="a"), *starved]

    answer = say(reports, [*objects, new_job(priority=1)], "job/new")

    assert "node b is reserved for the starved job default/train until that job starts" in answer


@pytest.mark.parametrize(
    ("allowed", "priority", "is_named"), [(1, 9, True), (2, 9, False), (1, 1, False)]
)
def test_why_names_a_budget_only_if_it_forbids_an_eviction(reports, allowed, priority, is_named):
    status = {"disruptionsAllowed": allowed}
    budget = api_object("policy/v1", "PodDisruptionBudget", "calm", {"selector": {}}, status)

    answer = say(reports, [*BUSY, gpu_pool(2), budget, new_job(priority)], "job/new")

    assert ("PodDisruptionBudget default/calm forbids the eviction" in answer) is is_named


def test_why_tells_both_jobs_of_the_room_for_lost_ranks(reports):
    group, *pods = train({"node": "a"}, {}, {})
    kept_s = parse_timestamp(at(20))
    owner = pods[0]["metadata"]["ownerReferences"][0]["uid"]
    entry = {"owner": owner, "seen": kept_s, "nodes": {0: "a", 1: "x", 2: "y"}, "kept": kept_s}
    records = {"version": 1, "scheduler": GANG, "expires": kept_s, "entries": [entry]}
    status = config_map("kube-system", f"{GANG}-status", {"evicted": json.dumps(records)})
    other = [gpu_node("c"), pod("chat-0", 8, 9, node="c")]
    objects = [*NODES, *other, gpu_pool(3), settings(), status, group, *pods]

    later = say(reports, [*objects, new_job(priority=1)], "job/new")

    assert f"room on b is reserved until {at(20)} for the pods that the running job" in later
    assert "is below its minimum" in say(reports, objects, "job/train")


@pytest.mark.parametrize(
    ("scheduler", "listed", "is_incomplete"),
    [(GANG, ["QueueList"], False), (GANG, [], True), ("volcano", ["QueueList"], True)],
)
def test_a_queue_needs_no_object_in_a_cluster_that_has_none(
    reports, scheduler, listed, is_incomplete
):
    job = new_job(scheduler=scheduler)
    annotations = {"scheduling.volcano.sh/queue-name": "team"}
    job["spec"]["template"]["metadata"] = {"annotations": annotations}
    lists = [{"apiVersion": VOLCANO, "kind": kind, "items": []} for kind in listed]

    _, text = reports.text("why", [*NODES, *lists, job])

    assert ("team is not in the input" in " ".join(text.split())) == is_incomplete
