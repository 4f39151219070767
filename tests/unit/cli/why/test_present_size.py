"""If no autoscaler is known to add nodes, a cause that costs nothing to remove comes before them."""

import json

import pytest

from tests.support.builders.applied import job, node, running, service, stored, template
from tests.support.builders.queued_jobs import GPU
from tests.support.harness.reports import Reports

POOL = {"eks.amazonaws.com/nodegroup": "g"}
NEXT = template(image="app:2")
AUTOSCALER = stored(
    {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "cluster-autoscaler-0"},
        "spec": {"nodeName": "n0", "containers": [{"name": "main", "image": "autoscaler"}]},
    },
    {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    namespace="kube-system",
)
ROLLOUT = "It cannot finish its rollout: a new pod needs the room of its 1 old pod"
OFFER = "Add 1 node to g yourself (the input shows no autoscaler)."


@pytest.fixture
def reports(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "400")
    return Reports(tmp_path, capsys)


def nodes(count, *, cordoned=0):
    found = [node(f"n{index}", **POOL) for index in range(count)]
    return [
        item | {"spec": {"unschedulable": index < cordoned}} for index, item in enumerate(found)
    ]


def at_most(size):
    group = {"name": "g", "nodeSelector": {"matchLabels": POOL}, "maxSize": size}
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}


def rollout(old=("n0",), new=("",), *, is_ready=False):
    """Return a Deployment in a rollout, whose old and new pods are on these nodes."""
    _, *before = running(service(len(old)), old)
    after = running(service(len(old), NEXT), new, "new", is_ready=is_ready)
    for item in after[1:]:
        item["metadata"]["creationTimestamp"] = "2026-03-01T10:01:00Z"
    return [*before, *after]


def pending(pods=1, **spec):
    """Return a submitted Job whose pods have no node."""
    workload = job(parallelism=pods, completions=pods)
    workload["spec"]["template"]["spec"] |= spec
    return running(workload, [""] * pods)


def advice(verdict):
    return [item["text"] for item in verdict["advice"]]


def test_a_stuck_rollout_is_named_before_the_nodes(reports):
    verdict = reports.job([*nodes(1), *rollout()], "deploy/w")

    assert verdict["answer"].startswith(ROLLOUT)
    assert verdict["cause"]["kind"] == "Rollout"
    assert advice(verdict)[0].startswith("Raise maxUnavailable")
    assert advice(verdict)[1:] == [OFFER]


def test_the_cause_is_that_of_a_group_at_its_maximum(reports):
    cluster = [*nodes(1), *rollout()]

    verdict, fixed = (reports.job(c, "deploy/w") for c in (cluster, [*cluster, at_most(1)]))

    assert (verdict["answer"], verdict["withoutNewNodes"]) == (fixed["answer"], fixed["verdict"])
    assert fixed["withoutNewNodes"] is None


@pytest.mark.parametrize(
    ("flags", "code"), [((), 1), (("--allow-scale-up",), 0), (("--allow-waiting",), 0)]
)
def test_new_nodes_still_decide_the_verdict_and_the_exit_code(reports, flags, code):
    status, report = reports.json("why", [*nodes(1), *rollout()], "deploy/w", *flags)

    (verdict,) = report["jobs"]
    assert (status, verdict["verdict"]) == (code, "StartsAfterScaleUp")
    assert verdict["scaleUp"] == [{"group": "g", "nodes": 1}]


def test_the_manifest_of_an_update_gets_the_same_cause(reports):
    verdict = reports.job([*nodes(1), *running(service(), ["n0"]), service(1, NEXT)])

    assert verdict["answer"].startswith(ROLLOUT)
    assert advice(verdict)[1:] == [OFFER]


def test_a_named_pod_gets_the_cause_of_its_rollout(reports):
    _, text = reports.text("why", [*nodes(1), *rollout()], "w-new-0")

    assert "waits, because Deployment default/w cannot finish its rollout" in text
    assert text.index("Raise maxUnavailable") < text.index(OFFER)


def test_the_list_and_the_page_say_the_same(reports):
    other = running(job(name="other"), [""])
    other[1]["metadata"]["creationTimestamp"] = "2026-03-01T10:02:00Z"
    cluster = [*nodes(1), *rollout(), *other]

    _, text = reports.text("why", cluster)
    rows = {row["job"]: row for row in reports.page(cluster)["waiting"]}

    lines = text.splitlines()
    place = next(index for index, line in enumerate(lines) if line.startswith("default/w "))
    row = rows["Deployment/default/w"]
    assert lines[place].endswith("never starts")
    assert lines[place + 1].strip().startswith(ROLLOUT)
    assert (row["cause"], row["summary"]) == ("Never starts", lines[place + 1].strip())
    assert rows["Job/default/other"]["cause"] == "Needs new nodes"


def test_several_stuck_rollouts_each_get_their_cause(reports):
    second = json.loads(json.dumps(rollout(["n1"])).replace('"w', '"x').replace("-w", "-x"))

    _, report = reports.json("why", [*nodes(2), *rollout(), *second])

    causes = {item["job"]: item["cause"]["kind"] for item in report["waiting"]["jobs"]}
    assert causes == {"Deployment/default/w": "Rollout", "Deployment/default/x": "Rollout"}


def test_a_rollout_is_not_blamed_if_an_older_job_would_take_its_room(reports):
    cluster = [*nodes(1), *rollout(), *running(job(name="other"), [""])]

    assert reports.job(cluster, "deploy/w")["cause"]["kind"] == "ScaleUp"


def test_an_autoscaler_finishes_the_rollout(reports):
    verdict = reports.job([*nodes(1), *rollout(), AUTOSCALER], "deploy/w")

    assert verdict["answer"].startswith("It starts after adding 1 node")
    assert verdict["withoutNewNodes"] is None


def test_an_autoscaler_that_refuses_comes_after_the_rollout(reports):
    cluster = [*nodes(1), *rollout()]
    rejected = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    cluster[-1]["status"]["conditions"] = [
        rejected | {"lastTransitionTime": "2026-03-01T10:01:00Z"}
    ]
    refusal = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "e", "namespace": "default"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "w-new-0"},
        "reason": "NotTriggerScaleUp",
        "message": "pod didn't trigger scale-up: 1 max node group size reached",
        "source": {"component": "cluster-autoscaler"},
        "type": "Normal",
        "lastTimestamp": "2026-03-01T11:00:00Z",
    }

    code, report = reports.json("why", [*cluster, refusal], "deploy/w", "--allow-waiting")

    (verdict,) = report["jobs"]
    assert (code, verdict["overdue"]["role"]) == (1, "Provisioner")
    assert verdict["answer"].startswith(ROLLOUT)
    assert "max node group size reached" in verdict["answer"]
    assert advice(verdict)[0].startswith("Raise maxUnavailable")


@pytest.mark.parametrize(("holder", "kind"), [("predictor", "Rollout"), ("transformer", "ScaleUp")])
def test_each_component_of_an_inference_service_has_its_own_rollout(reports, holder, kind):
    pods = [item for item in rollout() if item["kind"] == "Pod"]
    for pod, component in zip(pods, (holder, "predictor"), strict=True):
        pod["metadata"]["labels"] |= {
            "serving.kserve.io/inferenceservice": "chat",
            "component": component,
        }

    (verdict,) = reports.json("why", [*nodes(1), *pods])[1]["waiting"]["jobs"]

    assert (verdict["job"], verdict["cause"]["kind"]) == ("InferenceService/default/chat", kind)


def test_a_rollout_whose_pods_need_new_nodes_anyway_is_not_blamed(reports):
    cluster = [*nodes(1), *running(service(), ["n0"]), service(3, NEXT)]

    assert reports.job(cluster)["cause"]["kind"] == "ScaleUp"


@pytest.mark.parametrize(
    ("limit", "expected"), [([], "StartsAfterScaleUp"), ([at_most(3)], "WaitsForPods")]
)
def test_a_rollout_goes_on_once_its_new_pod_is_ready(reports, limit, expected):
    cluster = [*nodes(3), *rollout(["n0", "n1"], ["n2", ""]), *limit]

    verdict = reports.job(cluster, "deploy/w")

    assert verdict["answer"].startswith("It is in a rollout, and waits for its new pod w-new-0")
    assert verdict["verdict"] == expected


def test_a_rollout_waits_for_its_old_pod_to_stop(reports):
    cluster = [*nodes(1), *rollout()]
    cluster[2]["metadata"]["deletionTimestamp"] = "2026-03-01T10:01:30Z"

    code, report = reports.json("why", cluster, "deploy/w", "--allow-scale-up")

    (verdict,) = report["jobs"]
    assert verdict["answer"].startswith("It waits for its old pod w-old-0 to stop")
    assert (code, verdict["withoutNewNodes"]) == (0, "WaitsForPods")


def test_a_plain_shortage_still_needs_new_nodes(reports):
    cluster = [*nodes(1), *running(service(), ["n0"]), *pending()]

    verdict = reports.job(cluster, "job/w")

    assert verdict["answer"].startswith("It starts after adding 1 node to g")
    assert advice(verdict) == ["Scale up yourself (the input shows no autoscaler)."]


def test_a_cordoned_node_is_named_before_a_new_one(reports):
    verdict = reports.job([*nodes(1, cordoned=1), *pending()], "job/w")

    assert verdict["answer"].startswith("It cannot start on the present nodes:")
    assert "cordoned" in verdict["answer"]
    assert advice(verdict)[:2] == ["Uncordon a node.", OFFER]


def test_a_named_pod_is_advised_to_uncordon_first_unless_an_autoscaler_acts(reports):
    cluster = [*nodes(1, cordoned=1), *pending()]

    alone, aided = (
        reports.json("why", c, "w-0")[1]["pods"][0] for c in (cluster, [*cluster, AUTOSCALER])
    )

    assert [item["kind"] for item in alone["changes"]] == ["RestoreNode", "AddNode"]
    assert [item["kind"] for item in aided["changes"]] == ["AddNode", "RestoreNode"]
    assert alone["answer"].startswith("It fits no node")


def test_cordoned_nodes_are_named_if_they_would_start_the_whole_job(reports):
    verdict = reports.job([*nodes(4, cordoned=2), *pending(4)], "job/w")

    assert verdict["answer"].startswith("It cannot start on the present nodes: it needs n0, n1")
    assert advice(verdict)[0] == "Restore the nodes n0, n1."


@pytest.mark.parametrize("cordoned", [1, 2])
def test_a_repair_that_is_not_enough_is_not_the_cause(reports, cordoned):
    verdict = reports.job([*nodes(2, cordoned=cordoned), *pending(4)], "job/w")

    assert verdict["cause"]["kind"] == "ScaleUp"


def test_a_faulty_device_is_named_before_a_new_node(reports):
    busy, broken = nodes(2)
    broken["status"]["capacity"] = dict(broken["status"]["allocatable"])
    broken["status"]["allocatable"][GPU] = "0"
    cluster = [busy, broken, *running(service(), ["n0"]), *pending()]

    verdict, aided = (reports.job(c, "job/w") for c in (cluster, [*cluster, AUTOSCALER]))

    assert verdict["cause"]["kind"] == "NodesUnusable"
    assert "n1" in verdict["answer"]
    assert aided["cause"]["kind"] == "ScaleUp"


def test_a_host_port_is_named_before_a_new_node(reports):
    containers = template()["spec"]["containers"]
    containers[0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    holder = running(service(1, template(containers=containers)), ["n0"])

    verdict = reports.job(
        [node("n0", 2, **POOL), *holder, *pending(containers=containers)], "job/w"
    )

    assert verdict["withoutNewNodes"] == "WaitsForNodes"
    assert advice(verdict)[:2] == ["Drop the host port TCP 80.", OFFER]


def test_a_higher_maximum_is_enough_for_the_whole_job(reports):
    cluster = [*nodes(2), *running(service(4), ["n0", "n1", "", ""]), at_most(2)]

    assert advice(reports.job(cluster, "deploy/w")) == ["Raise maxSize of group g from 2 to 4."]
