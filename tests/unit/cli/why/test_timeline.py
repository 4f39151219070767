"""Each alarm of `why` beside its healthy twin: the same state, reached for a good reason."""

import json

import pytest
from msgspec.structs import replace

from springtide.apps.why.own_objects import explain_own_objects
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.base.timestamps import parse_timestamp
from springtide.cli.main import run
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders import kueue
from tests.support.builders.gpu_clusters import hami_node
from tests.support.builders.lives import (
    LONG_AGO,
    TEMPLATE,
    condition,
    event,
    exited,
    finished,
    job,
    nodes,
    pod,
    rejected,
    running,
    stored,
    waiting,
)
from tests.support.builders.queued_jobs import api_object, gpu_pool, queue, volcano_job
from tests.support.builders.statuses import NOON, at
from tests.support.harness.reports import Reports

SECOND = 1 / 60
ACTIVE = {"active": 1}
JOB = job(status=ACTIVE)
PULLING = 'Pulling image "example.com/llm:1"'


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.fixture
def ask(reports):
    """Return the exit codes without and with --allow-waiting, and the verdict."""

    def execute(name, *objects, cluster=None):
        objects = [*(cluster or nodes()), *objects]
        strict, report = reports.json("why", objects, "-n", "ml", name)
        lenient, _ = reports.json("why", objects, "-n", "ml", name, "--allow-waiting")
        (answer,) = report["jobs"] or report["pods"]
        return (strict, lenient), answer

    return execute


WORKS, WAITS, FAILS = (0, 0), (1, 0), (1, 1)


def check(result, codes, text, *, blamed=None):
    assert text in result[1]["answer"]
    assert (result[0], (result[1]["overdue"] or {}).get("actor")) == (codes, blamed)


# The kubelet.

KUBELET = "the kubelet of node n0"
STARTING = pod("w-0", JOB, at(-40), status=waiting(at(-40)))


def test_a_long_pull_is_progress(ask):
    result = ask("job/w", JOB, STARTING, event(STARTING, "Pulling", PULLING, at(-39)))

    check(result, WAITS, "has been pulling example.com/llm:1 for 39 minutes")


@pytest.mark.parametrize(
    ("seconds", "codes", "blamed"), [(899, WAITS, None), (901, FAILS, KUBELET)]
)
def test_the_kubelets_time_starts_when_the_pull_ends(ask, seconds, codes, blamed):
    pulled = 'Successfully pulled image "example.com/llm:1"'
    events = [
        event(STARTING, "Pulling", PULLING, at(-39)),
        event(STARTING, "Pulled", pulled, at(-seconds * SECOND)),
    ]

    check(ask("job/w", JOB, STARTING, *events), codes, pulled, blamed=blamed)


def test_a_pull_may_begin_in_the_second_in_which_another_ends(ask):
    events = [
        event(STARTING, "Pulled", 'Successfully pulled image "init:1"', at(-30)),
        event(STARTING, "Pulling", PULLING, at(-30)),
    ]

    check(ask("job/w", JOB, STARTING, *events), WAITS, "pulling example.com/llm:1")


@pytest.mark.parametrize(
    ("warned", "codes", "text", "blamed"),
    [(-21, WAITS, "has been pulling", None), (-19, FAILS, "no IP address", KUBELET)],
)
def test_a_warning_counts_until_progress_follows_it(ask, warned, codes, text, blamed):
    events = [
        event(STARTING, "FailedCreatePodSandBox", "no IP address", at(warned), is_warning=True),
        event(STARTING, "Pulling", PULLING, at(-20)),
    ]

    check(ask("job/w", JOB, STARTING, *events), codes, text, blamed=blamed)


def test_pulling_again_and_again_is_no_progress(ask):
    stuck = pod("w-0", JOB, at(-40), status=waiting(at(-40), "ImagePullBackOff"))
    retried = event(stuck, "Pulling", PULLING, at(-1), first=at(-40), count=9)

    check(
        ask("job/w", JOB, stuck, retried),
        FAILS,
        "in 40 minutes: container main is waiting: ImagePullBackOff",
    )


def test_an_image_that_cannot_be_pulled_fails_at_once_without_blame(ask):
    new = pod("w-0", JOB, at(-1), status=waiting(at(-1), "ErrImagePull"))

    check(ask("job/w", JOB, new), FAILS, "ErrImagePull")


def test_a_kubelet_is_not_called_silent_by_an_input_without_its_events(ask):
    check(ask("job/w", JOB, STARTING), FAILS, "has not started on node n0 in 40 minutes")


def initializing(state):
    init = [{"name": "fetch", "state": state}]
    status = waiting(at(-70), "PodInitializing") | {"initContainerStatuses": init}
    return pod("w-0", JOB, at(-70), status=status)


def test_a_running_init_container_is_named_with_its_time_and_log(ask):
    result = ask("job/w", JOB, initializing({"running": {"startedAt": at(-65)}}))

    check(result, WAITS, "init container fetch has run for 65 minutes")
    assert "kubectl logs -n ml w-0 -c fetch" in result[1]["remedy"]


def test_an_init_container_that_never_began_does_not_excuse_the_kubelet(ask):
    stuck = initializing({"waiting": {"reason": "PodInitializing"}})
    warning = event(stuck, "FailedMount", "no such secret", at(-1), is_warning=True)

    check(ask("job/w", JOB, stuck, warning), FAILS, "no such secret", blamed=KUBELET)


@pytest.mark.parametrize(("last", "codes", "blamed"), [(-14, WAITS, None), (-16, FAILS, KUBELET)])
def test_changing_a_volumes_ownership_is_progress_while_it_is_reported(ask, last, codes, blamed):
    reason = "VolumePermissionChangeInProgress"
    report = event(STARTING, reason, "setting ownership", at(last), first=at(-39), is_warning=True)

    check(ask("job/w", JOB, STARTING, report), codes, "ownership", blamed=blamed)


@pytest.mark.parametrize(
    ("deleted", "text", "blamed"),
    [
        (None, "pod w-old has its ReadWriteOnce claim data on node n1", None),
        (at(1), "attachdetach-controller reports FailedAttachVolume", KUBELET),
    ],
)
def test_a_disk_that_another_pod_holds_is_not_the_kubelets_fault(ask, deleted, text, blamed):
    claim = stored("v1", "PersistentVolumeClaim", "data", {"accessModes": ["ReadWriteOnce"]})
    volumes = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    pods = [STARTING, pod("w-old", JOB, node="n1", deletionTimestamp=deleted)]
    pods = [item | {"spec": item["spec"] | volumes} for item in pods]
    by = "attachdetach-controller"
    warning = event(STARTING, "FailedAttachVolume", "Multi-Attach", at(-1), by=by, is_warning=True)

    check(ask("job/w", JOB, claim, *pods, warning), FAILS, text, blamed=blamed)


@pytest.mark.parametrize(("revision", "is_advised"), [("given-up", True), ("new", False)])
def test_a_broken_pod_of_a_revision_that_was_given_up_must_be_deleted(ask, revision, is_advised):
    status = {"currentRevision": "old", "updateRevision": "new"}
    owner = stored("apps/v1", "StatefulSet", "w", TEMPLATE, status=status)
    labels = {"controller-revision-hash": revision}
    broken = pod("w-0", owner, status=waiting(LONG_AGO, "ImagePullBackOff"), labels=labels)

    assert ask("sts/w", owner, broken)[1]["remedy"].startswith("Delete pod w-0") == is_advised


def turned_away(index):
    status = {
        "phase": "Failed",
        "reason": "UnexpectedAdmissionError",
        "message": "GPU is lost. Sad",
    }
    return pod(f"w-old{index}", JOB, at(-10 + index), status=status)


@pytest.mark.parametrize("node", ["", "n0"])
def test_a_new_pod_does_not_hide_those_that_the_kubelet_has_rejected(reports, node):
    new = pod("w-0", JOB, NOON, node=node, status={"phase": "Pending"})
    objects = [*nodes(), JOB, new, *map(turned_away, range(3))]

    code, text = reports.text("why", objects, "-n", "ml", "job/w", "--allow-waiting")
    _, report = reports.json("why", objects, "-n", "ml", "job/w")

    text = " ".join(text.split())
    assert 'rejected its last 3 pods with UnexpectedAdmissionError: "GPU is lost. Sad"' in text
    assert (code, "Repair node n0, or cordon it." in text, report["problems"]) == (1, True, [])


@pytest.mark.parametrize(
    ("is_privileged", "annotations", "remedy"),
    [
        (True, {}, "remove securityContext.privileged from container main"),
        (False, {}, "Check the webhook"),
        (True, {"hami.io/vgpu-node": "n0"}, "Repair node n0"),
    ],
)
def test_a_node_is_not_blamed_for_pods_that_bypass_hami(ask, is_privileged, annotations, remedy):
    old = [turned_away(index) for index in range(3)]
    for item in old:
        item["metadata"]["annotations"] = annotations
        item["spec"]["containers"][0]["securityContext"] = {"privileged": is_privileged}
    new = pod("w-0", JOB, NOON, status={"phase": "Pending"})

    codes, answer = ask("job/w", JOB, new, *old, cluster=[hami_node("n0", 8)])

    assert (codes, remedy in answer["remedy"]) == (FAILS, True)


@pytest.mark.parametrize(
    ("minutes", "message", "codes", "blamed"),
    [
        (15 - SECOND, "Multi-Attach error", WAITS, None),
        (15, "Multi-Attach error", FAILS, KUBELET),
        (1, "no such disk", FAILS, None),
    ],
)
def test_a_disk_gets_time_to_leave_its_last_node(ask, minutes, message, codes, blamed):
    new = pod("w-0", JOB, at(-minutes), status=waiting(at(-minutes)))
    warning = event(new, "FailedAttachVolume", message, at(-minutes + SECOND), is_warning=True)

    check(ask("job/w", JOB, new, warning), codes, message, blamed=blamed)


@pytest.mark.parametrize(("minutes", "text"), [(1, "quota insufficient"), (36, "tasks in gang")])
def test_volcanos_recent_refusal_is_quoted_instead_of_its_condition(ask, minutes, text):
    value, generic = volcano_job("w", 1), "1/0 tasks in gang unschedulable"
    owner = stored(value["apiVersion"], "Job", "w", value["spec"])
    conditions = [condition("Unschedulable", "True", NOON, message=generic)]
    status, spec = {"phase": "Pending", "conditions": conditions}, {"minMember": 1, "queue": "team"}
    version = "scheduling.volcano.sh/v1beta1"
    group = stored(version, "PodGroup", "w-1", spec, status=status, owner=owner)
    refusal = event(group, "Unschedulable", "quota insufficient", at(-minutes), by="volcano")
    repeated = event(group, "Unschedulable", generic, NOON, by="volcano", is_warning=True)

    result = ask("vcjob/w", queue("team"), owner, group, refusal, repeated)

    check(result, FAILS, text, blamed="Volcano's scheduler")


def test_rejections_are_over_once_a_later_pod_runs(ask):
    objects = [*map(turned_away, range(3)), pod("w-0", JOB, at(-1))]

    check(ask("job/w", JOB, *objects), WORKS, "has been scheduled, with 1 pod")


# Containers.

OUT_OF_MEMORY = exited(at(-3), at(-2), 137, "OOMKilled")
OOM_TEXT = "container main was OOMKilled (exit code 137) at its limit of 16Gi"


def crashing(last_state):
    state = {"lastState": last_state, "restartCount": 23}
    return pod("w-0", JOB, status=waiting(LONG_AGO, "CrashLoopBackOff", phase="Running", **state))


@pytest.mark.parametrize("name", ["job/w", "w-0"])
@pytest.mark.parametrize(
    ("last_state", "text"),
    [
        (OUT_OF_MEMORY, f"{OOM_TEXT}, after 23 restarts"),
        (exited(at(-3), at(-2), 2), "container main exited with code 2, after 23 restarts"),
        (exited(at(-2), at(-2), 128, "StartError", "old driver"), 'StartError: "old driver"'),
    ],
)
def test_a_crashing_container_fails_with_its_last_exit(ask, name, last_state, text):
    result = ask(name, JOB, crashing(last_state))

    check(result, FAILS, text)
    assert text in result[1]["failure"]


@pytest.mark.parametrize(
    ("restarts", "seconds", "codes"), [(2, 119, FAILS), (2, 121, WORKS), (1, 5, WORKS)]
)
def test_a_restarted_container_works_once_it_outlives_its_last_run(ask, restarts, seconds, codes):
    last = exited(at(-4), at(-3), 137, "OOMKilled")
    status = running(LONG_AGO, started=at(-seconds * SECOND), lastState=last, restartCount=restarts)

    assert ask("job/w", JOB, pod("w-0", JOB, status=status))[0] == codes


@pytest.mark.parametrize(
    ("killed", "text"), [(-2, "killed for failing its startup probe"), (-9, "exited with code 1")]
)
def test_a_probe_is_named_if_it_has_ended_the_last_run(ask, killed, text):
    crashed = crashing(exited(at(-3), at(-2)))
    kill = event(
        crashed, "Killing", "Container main failed startup probe, will be restarted", at(killed)
    )

    check(ask("job/w", JOB, crashed, kill), FAILS, text)


@pytest.mark.parametrize(("seconds", "codes"), [(899, WORKS), (901, FAILS)])
def test_a_container_may_not_keep_a_finished_pod_alive(ask, seconds, codes):
    done = pod("w-0", JOB, status=running(at(-50), is_ready=False))
    done["spec"]["containers"].append({"name": "proxy"})
    main = {"name": "main", "state": exited(LONG_AGO, at(-seconds * SECOND), 0, "Completed")}
    done["status"]["containerStatuses"] = [main, {"name": "proxy", "state": {"running": {}}}]

    check(ask("job/w", JOB, done), codes, "proxy keeps running" if codes == FAILS else "1 pod")


@pytest.mark.parametrize(
    ("reason", "last", "codes"),
    [("Evicted", -1, FAILS), ("Evicted", -36, WORKS), ("NodeShutdown", -1, WORKS)],
)
def test_recent_evictions_count_against_a_new_pod(ask, reason, last, codes):
    evicted = failing(3, last)
    for item in evicted:
        item["status"] |= {"reason": reason, "message": "too much disk"}

    result = ask("job/w", JOB, *evicted, pod("w-9", JOB, at(-1)))

    check(result, codes, 'Evicted: "too much disk"' if codes == FAILS else "1 pod")


def test_a_named_job_that_is_malformed_gets_its_error(tmp_path, capsys):
    path = tmp_path / "input.json"
    path.write_text(json.dumps({"kind": "List", "items": [*nodes(), job(parallelism="two")]}))

    assert run(["why", "-n", "ml", "job/w", "-f", str(path)]) == 2
    assert "spec.parallelism" in capsys.readouterr().err


OOM_POD = pod("w-0", JOB, at(-9), status=finished(at(-9), at(-8), 137, "OOMKilled"))


def test_a_pod_that_has_failed_says_why(ask):
    check(ask("w-0", OOM_POD), FAILS, f"has failed on node n0: {OOM_TEXT}")


def test_a_failed_job_names_the_container_that_failed_and_not_one_killed_for_it(ask):
    failed = job(
        status={"conditions": [condition("Failed", "True", at(-7), "BackoffLimitExceeded")]}
    )
    killed = pod("w-1", JOB, at(-9), status=finished(at(-9), at(-7), 143))

    check(ask("job/w", failed, OOM_POD, killed), FAILS, f"has failed: in its pod w-0, {OOM_TEXT}")


def test_a_job_that_has_succeeded_says_so(ask):
    done = job(status={"succeeded": 1, "conditions": [condition("Complete", "True", at(-180))]})

    check(ask("job/w", done), WORKS, "has succeeded, 3 hours ago")


def failing(count, last):
    """Return a Job's pods, which have failed one after another."""
    ends = [last - 2 * n for n in range(count)]
    return [
        pod(f"w-{n}", JOB, at(t - 1), status=finished(at(t - 1), at(t))) for n, t in enumerate(ends)
    ]


@pytest.mark.parametrize(
    ("seconds", "codes", "text", "blamed"),
    [
        (9, WAITS, "waits to try again: in its pod w-0, container main exited with code 1", None),
        (129, WORKS, "starts now", None),
        (131, FAILS, "has not created its pods in 2 minutes", "kube-controller-manager"),
    ],
)
def test_a_jobs_controller_is_due_after_its_backoff(ask, seconds, codes, text, blamed):
    objects = [job(status={"failed": 1}), *failing(1, -seconds * SECOND)]

    check(ask("job/w", *objects), codes, text, blamed=blamed)


@pytest.mark.parametrize(("started", "codes"), [(-1, FAILS), (-3, WORKS)])
def test_earlier_pods_count_against_one_that_has_only_begun(ask, started, codes):
    objects = [job(status=ACTIVE | {"failed": 3}), *failing(3, -4), pod("w-9", JOB, at(started))]

    result = ask("job/w", *objects)

    assert result[0] == codes
    assert ("has failed in its last 3 pods" in result[1]["answer"]) == (codes == FAILS)


# The scheduler and volumes.

PENDING = pod("w-0", JOB, at(-180), node="", status=rejected(at(-180)))
BUSY = [pod(f"other-{index}", None, node=f"n{index}") for index in (1, 2)]


def test_nobody_is_blamed_for_room_that_a_deleted_pod_may_just_have_left(ask):
    check(ask("job/w", JOB, PENDING, *BUSY), FAILS, "may not start")


def test_a_pod_starts_now_in_the_room_of_one_that_has_just_ended(ask):
    holder = pod("holder", None, status=finished(LONG_AGO, NOON, 0, "Completed"))

    check(ask("job/w", JOB, PENDING, *BUSY, holder), WORKS, "starts now")


def test_a_scheduler_that_has_worked_since_is_not_blamed_for_older_room(ask):
    holder = pod("holder", None, status=finished(LONG_AGO, at(-60), 0, "Completed"))
    later = pod("later", None, at(-30), node="n1")

    check(ask("job/w", JOB, PENDING, BUSY[1], holder, later), FAILS, "may not start")


def test_a_warning_on_an_unbound_pod_is_quoted_whoever_wrote_it(ask):
    denied = condition("PodBound", "False", at(-29), "BindingError", "the webhook denies it")
    unbound = pod("w-0", JOB, at(-30), node="", status={"phase": "Pending", "conditions": [denied]})

    result = ask("job/w", JOB, unbound, *BUSY)

    check(result, FAILS, "the webhook denies it", blamed='the scheduler "default-scheduler"')


def with_claim(requested):
    storage_class = api_object("storage.k8s.io/v1", "StorageClass", "fast")
    storage_class |= {"provisioner": "disk.example", "volumeBindingMode": "WaitForFirstConsumer"}
    spec = {"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}}
    chosen = {"volume.kubernetes.io/selected-node": "n0"}
    claim = stored("v1", "PersistentVolumeClaim", "data", spec, at(-180), annotations=chosen)
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    user = PENDING | {"spec": PENDING["spec"] | {"volumes": volumes}}
    events = [event(claim, "ExternalProvisioning", "waiting", NOON, first=requested, by="kcm")]
    return [JOB, storage_class, claim, user, *(events if requested else ())]


@pytest.mark.parametrize(
    ("requested", "codes", "text", "blamed"),
    [
        (at(-299 * SECOND), WORKS, "starts now", None),
        (at(-301 * SECOND), FAILS, "its volume in 5 minutes", "the provisioner disk.example"),
        (None, FAILS, "may not start", None),
    ],
)
def test_a_volume_is_due_from_its_request(ask, requested, codes, text, blamed):
    check(ask("job/w", *with_claim(requested)), codes, text, blamed=blamed)


@pytest.mark.parametrize(
    ("provisioner", "codes", "text"),
    [
        ("disk.example", WAITS, "waits for a volume: StorageClass fast is provisioning claim"),
        ("kubernetes.io/no-provisioner", FAILS, "can never start"),
    ],
)
def test_a_claim_that_is_bound_at_once_is_waited_for(ask, provisioner, codes, text):
    owner, storage_class, claim, *others = with_claim(at(-1))
    storage_class |= {"provisioner": provisioner, "volumeBindingMode": "Immediate"}
    del claim["metadata"]["annotations"]

    check(ask("job/w", owner, storage_class, claim, *others), codes, text)


def test_a_claim_holds_the_pods_of_a_job_to_one_node_only_until_it_is_provisioned(ask):
    _, storage_class, claim, first, request = with_claim(at(-1))
    claim["spec"]["accessModes"] = ["ReadWriteMany"]
    second = first | {"metadata": first["metadata"] | {"name": "w-1", "uid": "uid-w-1"}}
    owner = job(status={"active": 2}, parallelism=2)

    result = ask("job/w", owner, storage_class, claim, first, second, request)

    check(result, WAITS, "waits for a volume")


@pytest.mark.parametrize(
    ("message", "blamed"),
    [
        ("the object has been modified", None),
        ("node is locked", 'the scheduler "default-scheduler"'),
    ],
)
def test_a_scheduler_that_has_lost_a_race_has_not_failed(ask, message, blamed):
    error = condition("PodScheduled", "False", at(-180), "SchedulerError", message)
    unbound = PENDING | {"status": {"phase": "Pending", "conditions": [error]}}

    check(ask("job/w", JOB, unbound), FAILS, message, blamed=blamed)


# Autoscalers.

AUTOSCALER = pod("cluster-autoscaler-x", None, namespace="kube-system")
AUTOSCALER["spec"]["containers"][0]["resources"] = {}
FULL = [pod("other-0", None), *BUSY, gpu_pool(20), AUTOSCALER, JOB]


def triggered(count, first):
    message = "pod triggered scale-up"
    return event(
        PENDING,
        "TriggeredScaleUp",
        message,
        at(-1),
        first=first,
        count=count,
        by="cluster-autoscaler",
    )


@pytest.mark.parametrize(
    ("count", "first", "codes", "blamed"),
    [
        (1, -1, WAITS, None),
        (2, -899 * SECOND, WAITS, None),
        (2, -901 * SECOND, FAILS, "the autoscaler"),
    ],
)
def test_earlier_scale_ups_count_against_the_latest(ask, count, first, codes, blamed):
    result = ask("job/w", *FULL, PENDING, triggered(count, at(first)))

    check(result, codes, "2 times" if blamed else "starts after adding", blamed=blamed)


def test_scale_ups_that_delivered_a_node_to_others_do_not_count(ask):
    cluster = nodes()
    cluster[2]["metadata"]["creationTimestamp"] = at(-16)

    result = ask("job/w", *FULL, PENDING, triggered(2, at(-20)), cluster=cluster)

    assert (result[0], result[1]["overdue"]) == (WAITS, None)


@pytest.mark.parametrize(("claims", "blamed"), [("aaaa", None), ("abcd", "Karpenter")])
def test_karpenter_is_blamed_for_replaced_claims_and_not_for_a_repeated_event(ask, claims, blamed):
    cluster = nodes()
    for node in cluster:
        node["metadata"]["labels"]["karpenter.sh/nodepool"] = "gpu"
    events = [
        event(PENDING, "Nominated", f"on: nodeclaim/{name}", at(-15 * n), count=7, by="karpenter")
        for n, name in enumerate(claims)
    ]

    result = ask("job/w", *FULL, PENDING, *events, cluster=cluster)

    check(result, FAILS if blamed else WAITS, "4 times" if blamed else "adding", blamed=blamed)


@pytest.mark.parametrize(("delay", "blamed"), [("176m", None), ("174m", "the autoscaler")])
def test_a_scale_up_is_due_after_the_delay_that_the_pod_asks_for(ask, delay, blamed):
    annotations = {"cluster-autoscaler.kubernetes.io/pod-scale-up-delay": delay}
    delayed = PENDING | {"metadata": PENDING["metadata"] | {"annotations": annotations}}

    check(ask("job/w", *FULL, delayed), FAILS if blamed else WAITS, "node", blamed=blamed)


def test_a_triggered_scale_up_outranks_the_default_priority_cutoff(ask):
    low = PENDING | {"spec": PENDING["spec"] | {"priority": -20}}

    check(ask("job/w", *FULL, low), FAILS, "priority below -10", blamed="the autoscaler")
    check(ask("job/w", *FULL, low, triggered(1, at(-1))), WAITS, "starts after adding")


@pytest.mark.parametrize(
    ("metadata", "blamed"),
    [
        ({"namespace": "dev"}, None),
        ({"namespace": "dev", "labels": {"app": "kuberay-operator-docs"}}, None),
        ({"namespace": "ray-system"}, "the RayCluster operator"),
        ({"namespace": "dev", "labels": {"app": "kuberay-operator"}}, "the RayCluster operator"),
    ],
)
def test_a_pod_is_taken_for_a_controller_only_with_a_second_sign(ask, metadata, blamed):
    status = waiting(LONG_AGO, "CrashLoopBackOff", phase="Running")
    namesake = pod("kuberay-operator-x", None, status=status, **metadata)
    cluster = stored("ray.io/v1", "RayCluster", "w", {"headGroupSpec": TEMPLATE}, NOON)

    check(ask("raycluster/w", namesake, cluster), FAILS if blamed else WORKS, "", blamed=blamed)


# Controllers, and a job's own pods.

MANAGER = "kube-controller-manager"


def revision(name, deployment, replicas, since=LONG_AGO, **status):
    labels = {"pod-template-hash": name}
    spec = {
        "replicas": replicas,
        "template": TEMPLATE["template"] | {"metadata": {"labels": labels}},
    }
    metadata = {"owner": deployment, "labels": labels, "status": status}
    return stored("apps/v1", "ReplicaSet", f"w-{name}", spec, since, **metadata)


def replica(replica_set, since=LONG_AGO, **options):
    name, labels = replica_set["metadata"]["name"], replica_set["metadata"]["labels"]
    return pod(f"{name}-0", replica_set, since, labels=labels, **options)


DEPLOYMENT = stored("apps/v1", "Deployment", "w", TEMPLATE)
OLD = revision("old", DEPLOYMENT, 1)


@pytest.mark.parametrize(
    ("deleted", "codes", "text", "blamed"),
    [
        (10, WAITS, "waits for its old pod w-old-0 to stop; its grace period ends in 10", None),
        (-899 * SECOND, WAITS, "waits for its old pod w-old-0 to stop", None),
        (-901 * SECOND, FAILS, "has not stopped in 15 minutes", "pod ml/w-old-0"),
    ],
)
def test_recreate_waits_for_the_old_pod(ask, deleted, codes, text, blamed):
    old = revision("old", DEPLOYMENT, 0)
    objects = [DEPLOYMENT, old, replica(old, deletionTimestamp=at(deleted)), *BUSY]

    check(ask("deploy/w", *objects), codes, text, blamed=blamed)


def test_a_new_pod_waits_for_the_room_of_the_old_one_that_it_replaces(ask):
    old, new = revision("old", DEPLOYMENT, 0), revision("new", DEPLOYMENT, 1, at(-1))
    pods = [
        replica(old, deletionTimestamp=at(1)),
        replica(new, at(-1), node="", status=rejected(at(-1))),
    ]

    check(ask("deploy/w", DEPLOYMENT, old, new, *pods, *BUSY), WAITS, "waits for its old pod")


def test_a_pod_that_has_just_been_deleted_gives_its_controller_no_duration(ask):
    result = ask(
        "deploy/w", DEPLOYMENT, revision("old", DEPLOYMENT, 1) | {"status": {"replicas": 1}}, *BUSY
    )

    check(result, FAILS, f"{MANAGER} has yet to create its pods, and nothing shows since when")


@pytest.mark.parametrize(("observed", "blamed"), [(1, None), (None, MANAGER)])
def test_a_set_that_its_controller_has_seen_may_have_waited_for_a_name(ask, observed, blamed):
    owner = stored("apps/v1", "StatefulSet", "w", TEMPLATE, status={"observedGeneration": observed})

    check(ask("sts/w", owner), FAILS, MANAGER, blamed=blamed)


def test_a_stateful_set_waits_for_the_name_of_a_pod_that_has_ended(ask):
    owner = stored("apps/v1", "StatefulSet", "w", TEMPLATE)
    old = pod("w-0", owner, status=finished(LONG_AGO, NOON, 143), deletionTimestamp=NOON)

    check(ask("sts/w", owner, old), WAITS, "waits for its old pod w-0 to stop")


def test_a_job_does_not_start_now_while_one_of_its_pods_has_yet_to_be_replaced(ask):
    owner = job_set({})
    new = step(owner, "a", {"phase": "Pending"}, node="")
    new[1]["metadata"]["creationTimestamp"] = NOON
    old = step(owner, "b", running(LONG_AGO), deletionTimestamp=at(20))

    check(ask("jobset/w", owner, *new, *old), WAITS, "waits for its old pod w-b-0 to stop")


def test_old_pods_do_not_stand_in_for_those_that_a_rollout_is_denied(ask):
    denial = condition("ReplicaFailure", "True", at(-40), "FailedCreate", "exceeded quota")
    new = revision("new", DEPLOYMENT, 1, at(-40), conditions=[denial])

    result = ask("deploy/w", DEPLOYMENT, OLD, replica(OLD), new)

    check(result, FAILS, 'FailedCreate: "exceeded quota"', blamed=MANAGER)


def rolling(status, deployment=DEPLOYMENT):
    new = revision("new", deployment, 1, at(-30))
    return [deployment, OLD, replica(OLD), new, replica(new, at(-30), node="n1", status=status)]


def test_a_rollout_waits_for_its_new_pod_until_its_deadline(ask):
    unready = running(at(-30), is_ready=False)
    late = condition("Progressing", "False", at(-20), "ProgressDeadlineExceeded")
    text = "waits for its new pod w-new-0, which runs, but has not been ready for 30 minutes"

    result = ask("deploy/w", *rolling(unready, DEPLOYMENT | {"status": {"conditions": [late]}}))

    check(ask("deploy/w", *rolling(unready)), WAITS, text)
    check(result, FAILS, text)
    assert result[1]["evidence"] == ["Its rollout has exceeded its progress deadline."]


@pytest.mark.parametrize(
    ("seconds", "codes", "blamed"), [(119, WAITS, None), (121, FAILS, MANAGER)]
)
def test_a_rollout_goes_on_once_its_new_pod_is_ready(ask, seconds, codes, blamed):
    objects = rolling(running(at(-30), ready_since=at(-seconds * SECOND)))

    check(ask("deploy/w", *objects), codes, "its rollout", blamed=blamed)


def test_a_manifest_that_replaces_a_crashing_pod_is_not_failed_for_it(reports, tmp_path):
    status = crashing(OUT_OF_MEMORY)["status"]
    manifest = api_object(
        "apps/v1", "Deployment", "w", json.loads(json.dumps(TEMPLATE)), namespace="ml"
    )
    manifest["spec"]["selector"] = {"matchLabels": {"app": "w"}}
    manifest["spec"]["template"]["metadata"] = {"labels": {"app": "w"}}
    manifest["spec"]["template"]["spec"]["restartPolicy"] = "Always"
    before = DEPLOYMENT | {"spec": json.loads(json.dumps(manifest["spec"]))}
    manifest["spec"]["template"]["spec"]["containers"][0]["image"] = "mended:2"
    (tmp_path / "new.json").write_text(json.dumps(manifest))

    objects = [*nodes(), before, OLD, replica(OLD, status=status)]
    code, report = reports.json("why", objects, "-f", str(tmp_path / "new.json"))

    assert (code, report["jobs"][0]["verdict"]) == (0, "StartsNow"), report["jobs"][0]["answer"]


@pytest.mark.parametrize(
    ("ready", "codes", "text", "blamed"),
    [
        (None, WAITS, "waits for its pod w-0, which runs, but has not been ready", None),
        (30, WAITS, "has been ready for 30 of the 300 seconds of minReadySeconds", None),
        (419, WORKS, "starts now", None),
        (421, FAILS, "has not created its pods in 2 minutes", MANAGER),
    ],
)
def test_a_stateful_set_creates_a_pod_once_the_last_is_available(ask, ready, codes, text, blamed):
    stateful_set = stored(
        "apps/v1", "StatefulSet", "w", TEMPLATE | {"replicas": 2, "minReadySeconds": 300}
    )
    status = running(LONG_AGO, is_ready=bool(ready), ready_since=at(-(ready or 600) * SECOND))

    check(
        ask("sts/w", stateful_set, pod("w-0", stateful_set, status=status)),
        codes,
        text,
        blamed=blamed,
    )


def job_set(second, status=None, **spec):
    jobs = [{"name": name, "template": {"spec": TEMPLATE}} for name in ("a", "b")]
    spec["replicatedJobs"] = [jobs[0], jobs[1] | second]
    return stored("jobset.x-k8s.io/v1alpha2", "JobSet", "w", spec, status=status)


def step(owner, role, pod_status, job_status=ACTIVE, **options):
    labels = {"jobset.sigs.k8s.io/jobset-name": "w", "jobset.sigs.k8s.io/replicatedjob-name": role}
    child = job(name=f"w-{role}", owner=owner, labels=labels, status=job_status)
    return [child, pod(f"w-{role}-0", child, status=pod_status, labels=labels, **options)]


ORDERS = {
    "InOrder": job_set({}, startupPolicy={"startupPolicyOrder": "InOrder"}),
    "Ready": job_set({"dependsOn": [{"name": "a", "status": "Ready"}]}),
}


@pytest.mark.parametrize("owner", ORDERS.values(), ids=ORDERS)
@pytest.mark.parametrize(
    ("status", "codes", "text", "blamed"),
    [
        (running(at(-50), is_ready=False), WAITS, "waits for its pod w-a-0", None),
        (crashing(OUT_OF_MEMORY)["status"], FAILS, OOM_TEXT, None),
        (running(LONG_AGO, ready_since=at(-1)), WORKS, "starts now", None),
        (running(LONG_AGO, ready_since=at(-3)), FAILS, "in 3 minutes", "the JobSet operator"),
    ],
)
def test_a_later_role_is_due_once_the_earlier_is_ready(ask, owner, status, *, codes, text, blamed):
    check(ask("jobset/w", owner, *step(owner, "a", status)), codes, text, blamed=blamed)


def test_a_step_needs_no_room_while_the_one_before_it_runs(ask):
    owner = job_set({"dependsOn": [{"name": "a", "status": "Complete"}]})
    done = step(owner, "a", finished(LONG_AGO, at(-3), 0, "Completed"), {"succeeded": 1})

    check(
        ask("jobset/w", owner, *step(owner, "a", running(LONG_AGO)), *BUSY),
        WORKS,
        "has yet to start its replicated job b",
    )
    check(ask("jobset/w", owner, *done, *BUSY), FAILS, "3 minutes", blamed="the JobSet operator")


def test_an_operator_is_not_blamed_for_the_pods_of_a_job_that_it_has_created(ask):
    owner = job_set({})
    jobs = [step(owner, role, None, {})[0] for role in "ab"]

    check(ask("jobset/w", owner, *jobs), FAILS, "has not created its pods", blamed=MANAGER)


def test_an_operator_is_not_blamed_while_its_jobs_status_lags(ask):
    owner = ORDERS["InOrder"]
    first = step(owner, "a", running(LONG_AGO, ready_since=at(-3)), {"active": 1, "ready": 0})

    check(ask("jobset/w", owner, *first), FAILS, "lags behind its pods", blamed=MANAGER)


@pytest.mark.parametrize(("observed", "codes"), [(1, FAILS), (2, WORKS)])
def test_an_update_that_its_controller_has_not_seen_is_no_success(ask, observed, codes):
    updated = stored(
        "apps/v1",
        "Deployment",
        "w",
        TEMPLATE,
        generation=2,
        status={"observedGeneration": observed},
    )

    check(ask("deploy/w", updated, OLD, replica(OLD)), codes, "")


def test_a_job_set_that_restarts_waits_for_its_last_pod(ask):
    owner = job_set({})
    target = {"failed": 1, "conditions": [condition("FailureTarget", "True", at(-5))]}
    failed = step(owner, "a", finished(LONG_AGO, at(-5)), target)
    leaving = step(owner, "b", running(LONG_AGO), node="n1", deletionTimestamp=at(20))

    check(ask("jobset/w", owner, *failed, *leaving), WAITS, "Its pod w-b-0 has to stop first")


@pytest.mark.parametrize(
    ("seconds", "codes", "blamed"), [(119, WAITS, None), (121, FAILS, "the JobSet operator")]
)
def test_an_operator_must_answer_a_failed_job(ask, seconds, codes, blamed):
    owner, since = job_set({}), at(-seconds * SECOND)
    failed = step(
        owner, "a", finished(LONG_AGO, since), {"conditions": [condition("Failed", "True", since)]}
    )
    objects = [owner, *failed, *step(owner, "b", running(LONG_AGO), node="n1")]

    check(ask("jobset/w", *objects), codes, "restart", blamed=blamed)


def test_the_warning_about_a_restart_is_no_refusal(ask):
    owner = job_set({}, status={"restarts": 1})
    warning = event(
        owner, "RestartJobSetFailurePolicyAction", "restart", NOON, by="jobset", is_warning=True
    )

    assert ask("jobset/w", owner, warning)[1]["overdue"] is None


def test_a_follower_is_refused_by_design_while_its_leader_has_no_node(ask):
    owner = job_set({})
    owner["metadata"]["annotations"] = {"alpha.jobset.sigs.k8s.io/exclusive-topology": "rack"}
    owner["spec"]["replicatedJobs"] = [
        {"name": "a", "template": {"spec": TEMPLATE | {"parallelism": 2}}}
    ]
    child, leader = step(owner, "a", rejected(LONG_AGO), node="")
    child["spec"]["parallelism"] = 2
    refusal = event(child, "FailedCreate", "follower pod denied", NOON, by="job", is_warning=True)

    _, answer = ask("jobset/w", owner, child, leader, refusal, *BUSY, pod("other-0", None))

    assert (answer["overdue"], "follower" in str(answer["evidence"])) == (None, False)


def ray_job(since=LONG_AGO):
    spec = {"clusterSelector": {"ray.io/cluster": "shared"}, "submissionMode": "HTTPMode"}
    return stored(
        "ray.io/v1", "RayJob", "w", spec, since, status={"jobDeploymentStatus": "Initializing"}
    )


SHARED = stored("ray.io/v1", "RayCluster", "shared", {"headGroupSpec": TEMPLATE})


@pytest.mark.parametrize(
    ("status", "codes", "text", "blamed"),
    [
        (running(at(-50), is_ready=False), WAITS, "waits for its cluster's pod head", None),
        (running(LONG_AGO, ready_since=at(-119 * SECOND)), WAITS, "to run it", None),
        (
            running(LONG_AGO, ready_since=at(-121 * SECOND)),
            FAILS,
            "still Initializing",
            "the RayJob operator",
        ),
    ],
)
def test_a_ray_job_is_due_once_its_cluster_is_ready(ask, status, codes, text, blamed):
    objects = [ray_job(), SHARED, pod("head", SHARED, status=status)]

    check(ask("rayjob/w", *objects), codes, text, blamed=blamed)


def test_a_ray_job_that_is_late_is_listed_without_a_name(reports):
    code, text = reports.text("why", [*nodes(), ray_job(), SHARED, pod("head", SHARED)])

    assert (code, text.startswith("RayJob ml/w is stuck")) == (1, True)


def test_a_ray_job_waits_for_the_room_that_its_selected_cluster_lacks(ask):
    head = pod("head", SHARED, node="", status=rejected(LONG_AGO))

    result = ask("rayjob/w", ray_job(), SHARED, head, *BUSY, pod("other-0", None))

    check(result, WAITS, "waits for nodes")
    assert "RayCluster shared" in " ".join(result[1]["evidence"])


def test_a_ray_job_does_not_start_before_the_pods_of_its_selected_cluster(ask):
    head = pod("head", SHARED, NOON, node="", status={"phase": "Pending"})

    check(ask("rayjob/w", ray_job(NOON), SHARED, head), WAITS, "waits for RayCluster shared")


def test_a_ray_job_waits_for_its_unready_head_while_its_workers_have_room(ask):
    status = {"jobDeploymentStatus": "Initializing"}
    owner = stored("ray.io/v1", "RayJob", "w", {"rayClusterSpec": SHARED["spec"]}, status=status)
    cluster = stored("ray.io/v1", "RayCluster", "w-abcde", SHARED["spec"], owner=owner)
    head = pod("head", cluster, status=running(at(-50), is_ready=False))
    worker = pod("worker", cluster, NOON, node="", status={"phase": "Pending"})

    check(ask("rayjob/w", owner, cluster, head, worker), WAITS, "waits for its pod head")


def test_a_ray_job_without_its_selected_cluster_fails(ask):
    check(ask("rayjob/w", ray_job()), FAILS, "waits for RayCluster shared")


@pytest.mark.parametrize(
    ("name", "workload", "blamed"),
    [
        ("job/w", job(managedBy="kueue.x-k8s.io/multikueue"), None),
        ("jobset/w", job_set({}, managedBy="kueue.x-k8s.io/multikueue"), None),
        ("job/w", job(managedBy="kubernetes.io/job-controller"), MANAGER),
        (
            "jobset/w",
            job_set({}, managedBy="jobset.sigs.k8s.io/jobset-controller"),
            "the JobSet operator",
        ),
    ],
)
def test_a_controller_is_not_blamed_for_a_job_that_another_manages(ask, name, workload, blamed):
    check(ask(name, workload), FAILS, "" if blamed else "is left to kueue", blamed=blamed)


def test_a_suspended_job_is_no_success_unless_a_queue_resumes_it(ask):
    text = "is suspended, and no queue will resume it. If resumed, it starts now"

    check(ask("job/w", job(suspend=True)), FAILS, text)


KUEUE = [kueue.flavor("gpu"), *kueue.queue("q", {"gpu": 8})]
QUEUED = job(suspend=True, labels={"kueue.x-k8s.io/queue-name": "q"})


@pytest.mark.parametrize(
    ("seconds", "codes", "blamed"), [(119, WORKS, None), (121, FAILS, "Kueue")]
)
def test_kueue_has_time_to_resume_a_job_that_waited_for_days(ask, seconds, codes, blamed):
    admitted = kueue.running("w", "q", "gpu", 1, 8)
    admitted["metadata"]["creationTimestamp"] = LONG_AGO
    for item in admitted["status"]["conditions"]:
        item["lastTransitionTime"] = at(-seconds * SECOND)

    check(ask("job/w", *KUEUE, QUEUED, admitted), codes, "Kueue", blamed=blamed)


@pytest.mark.parametrize(
    ("seconds", "codes", "blamed"), [(119, WAITS, None), (121, FAILS, "Kueue")]
)
def test_kueue_must_free_the_quota_of_a_job_that_has_finished(ask, seconds, codes, blamed):
    done = job(
        name="first", status={"conditions": [condition("Complete", "True", at(-seconds * SECOND))]}
    )
    workloads = [
        kueue.running("first", "q", "gpu", 1, 8),
        kueue.workload("w", "q", 1, 8, status=kueue.rejected("no quota")),
    ]
    for item in workloads:
        item["metadata"]["creationTimestamp"] = LONG_AGO
        for entry in item["status"]["conditions"]:
            entry["lastTransitionTime"] = LONG_AGO

    check(ask("job/w", *KUEUE, QUEUED, done, *workloads), codes, "quota", blamed=blamed)


# The timeline in the output.


def test_the_json_and_the_wide_output_show_the_timeline_and_the_default_does_not(reports):
    objects = [*nodes(), JOB, STARTING, event(STARTING, "Pulling", PULLING, at(-39))]

    answer = reports.job(objects, "-n", "ml", "job/w")
    _, wide = reports.text("why", objects, "-n", "ml", "job/w", "-o", "wide")
    _, default = reports.text("why", objects, "-n", "ml", "job/w")

    assert [
        (item["time"], item["actor"], item["object"], item["text"]) for item in answer["timeline"]
    ] == [
        (LONG_AGO, "", "Job/ml/w", "created"),
        (at(-40), MANAGER, "Pod/ml/w-0", "created"),
        (at(-40), 'the scheduler "default-scheduler"', "Pod/ml/w-0", "bound to node n0"),
        (at(-39), KUBELET, "Pod/ml/w-0", f'Pulling: "{PULLING}"'),
    ]
    assert f"{at(-40)} default-scheduler Pod w-0: bound to node n0" in " ".join(wide.split())
    assert at(-40) not in default


def test_a_job_whose_pods_all_start_gets_one_answer(reports):
    owner = job(status={"active": 3}, parallelism=3)
    pods = [pod(f"w-{n}", owner, at(-1), node=f"n{n}", status=waiting(at(-1))) for n in range(3)]

    _, text = reports.text("why", [*nodes(), owner, *pods], "-n", "ml", "job/w")

    assert text.count("has not started") == 1


def test_a_snapshot_keeps_the_time_of_a_pull_and_not_its_image(reports):
    objects = [*nodes(), JOB, STARTING, event(STARTING, "Pulling", PULLING, at(-39))]

    _, snapshot = reports.text("snapshot", objects)
    answer = reports.job(json.loads(snapshot)["items"], "-n", "ml", "job/w")

    assert "example.com/llm" not in snapshot
    assert "has been pulling an image for 39 minutes" in answer["answer"]


def test_an_anonymized_snapshot_keeps_a_crash_and_a_delay_but_not_the_last_words(reports):
    crashed = crashing(exited(at(-3), at(-2), 137, "OOMKilled", "password hunter2"))
    crashed["metadata"]["annotations"] = {
        "cluster-autoscaler.kubernetes.io/pod-scale-up-delay": "20m"
    }

    _, snapshot = reports.text("snapshot", [*nodes(), crashed], "--anonymize")

    assert "hunter2" not in snapshot
    assert '"reason":"OOMKilled"' in snapshot
    assert 'pod-scale-up-delay":"20m"' in snapshot


def own_answer(*objects):
    """Return what a user gets who may read no node."""
    document = json.dumps({"kind": "List", "items": objects}).encode()
    decoded = replace(decode([InputSource("cluster", document)]), read_at_s=parse_timestamp(NOON))
    request = WhyRequest(names=PodSelection(pods=("job/w",), namespace="ml"))
    (answer,) = explain_own_objects(decoded, request).jobs
    return answer


def test_an_owners_rights_suffice_to_see_a_crash_and_its_timeline():
    answer = own_answer(JOB, crashing(OUT_OF_MEMORY))

    assert OOM_TEXT in answer.answer
    assert OOM_TEXT in answer.timeline[-1].text


def test_an_owner_is_not_told_that_a_job_in_its_turn_is_held_up():
    assert own_answer(JOB, PENDING).answer.startswith("It waits: its scheduler reports")
