"""`why --wait` from a job's submission to the end of the wait."""

import copy
import json
import re

import pytest
import yaml

from springtide.cli.main import run
from springtide.cli.output.terminal import Terminal
from springtide.cli.why import wait_output
from springtide.edge.kube import mirror
from tests.support.builders import applied, kueue
from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import GPU, api_object, gpu_pool
from tests.support.builders.statuses import NOON, at
from tests.support.builders.waits import (
    BOUND,
    HOLDER,
    JOB,
    NOT_FOUND,
    PENDING,
    RUNNING,
    asking,
    ended,
    event,
    failing,
    manifest,
    starts_later,
    with_spec,
)
from tests.support.fakes.kube_api import ApiReply
from tests.support.harness.gang_cluster import config_map
from tests.support.harness.waiting import FORBIDDEN


def test_each_cause_gets_one_line_until_the_job_runs(wait):
    def script():
        yield 10
        wait.delete(HOLDER)
        wait.put(BOUND)
        yield 10
        wait.put(event(BOUND, "Pulling", 'Pulling image "a:1"'))
        yield 10
        wait.put(event(BOUND, "Pulling", 'Pulling image "a:1"', count=2))
        yield 10
        wait.put(RUNNING)

    wait.put(JOB, PENDING, HOLDER)
    assert wait.run("job/w", script=script()) == 0
    waits, bound, pulls, runs = wait.lines
    assert waits.startswith("Job ml/w ")
    assert "8 free GPUs" in waits
    assert bound.endswith("ContainerCreating.")
    assert "has been pulling a:1" in pulls
    assert runs == "Job ml/w runs, with 1 pod and 8 GPUs, after 40 seconds."
    assert wait.err == ""
    assert {request.method for request in wait.api.requests} == {"GET"}


def test_cause_that_passes_at_once_gets_no_line(wait):
    def script():
        yield 10
        wait.put(BOUND)
        yield 1
        wait.put(RUNNING)

    wait.put(JOB, PENDING)
    assert wait.run("job/w", script=script()) == 0
    assert len(wait.lines) == 2


@pytest.mark.parametrize(
    "names", [["w"], ["job", "w"], ["job.batch/w"], ["Job/ml/w"], ["-l", "app=w"], ["pod/w-0"]]
)
def test_jobs_are_named_as_for_why(wait, names):
    wait.put(JOB, life.pod("w-0", JOB, labels={"app": "w"}))
    assert wait.run(*names) == 0
    assert wait.lines in (["Job ml/w runs, with 1 pod and 8 GPUs."], ["Pod ml/w-0 runs."])


def test_selector_finds_a_job_that_has_no_pod_yet(wait):
    job = copy.deepcopy(JOB)
    job["spec"]["template"]["metadata"] = {"labels": {"app": "w"}}
    wait.put(job)
    assert wait.run("-l", "app=w", script=starts_later(wait)) == 0


@pytest.mark.parametrize(
    "marks",
    [
        {"helm.sh/hook": "pre-install"},
        {"argocd.argoproj.io/hook": "PreSync"},
        {"argocd.argoproj.io/hook": "Sync"},
    ],
)
def test_hooks_and_settings_are_not_waited_for(wait, marks):
    hook = manifest(life.job(name="migrate"), annotations=marks)
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}
    wait.put(JOB, RUNNING)
    assert wait.run("-f", wait.file(manifest(JOB), hook, settings)) == 0
    assert "Not waited for, as hooks, CronJobs or DaemonSets: Job ml/migrate." in wait.err


def test_output_of_kubectl_create_names_the_job(wait):
    wait.put(JOB, RUNNING)
    assert wait.run("-f", wait.file(JOB)) == 0


@pytest.mark.parametrize(
    ("item", "message"),
    [
        (manifest(JOB), "There is no Job ml/w in the cluster. Submit it first"),
        (JOB | {"metadata": {"generateName": "w-"}}, "kubectl create -f FILE -o json |"),
        (life.nodes(1)[0], "is a dump, which never changes"),
        ({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}, "no job to wait"),
        (manifest(JOB) | {"apiVersion": "example.com/v1", "kind": "Run"}, "with -l"),
    ],
)
def test_file_that_cannot_be_followed_is_an_error(wait, item, message):
    assert wait.run("-f", wait.file(item)) == 2
    assert message in wait.err


@pytest.mark.parametrize(
    "options",
    [
        ["--timeout=1m"],
        ["--patience=1m"],
        ["--wait", "--patience=soon"],
        ["--wait", "--allow-waiting"],
        ["--wait", "--server-dry-run"],
        ["--wait", "-o", "name"],
        ["--wait", "--timeout=-1s"],
    ],
)
def test_options_that_do_not_go_together_are_refused(options, capsys):
    assert run(["why", "job/w", *options]) == 2
    assert "--" in capsys.readouterr().err.rpartition("Error:")[2]


def test_job_that_never_fits_ends_the_wait_with_the_full_answer(wait):
    wait.put(asking(JOB, 16), asking(PENDING, 16))
    assert wait.run("job/w") == 1
    assert wait.lines == ["Job ml/w will not start."]
    assert "can never start: a pod needs 16 GPUs" in wait.out
    assert "What would help" in wait.out
    assert 5 <= wait.clock.now_s < 6


def test_never_that_is_seen_only_once_is_not_reported(wait):
    def script():
        yield 3
        node = life.nodes(1)[0]
        node["metadata"]["labels"]["pool"] = "new"
        wait.put(node)
        yield from starts_later(wait)

    wait.put(with_spec(JOB, nodeSelector={"pool": "new"}))
    assert wait.run("job/w", script=script()) == 0
    assert "never" not in wait.out


def test_node_groups_in_a_file_count(wait):
    node = life.nodes(1)[0]
    node["metadata"]["labels"]["pool"] = "gpu"
    wait.put(node, JOB, PENDING, HOLDER)
    assert wait.run("job/w", "--groups", wait.file(gpu_pool(3)), script=starts_later(wait)) == 0
    assert "after adding 1 node" in wait.lines[0]


def cordon(node):
    node["spec"] = {"unschedulable": True}


def lose(node):
    node["status"]["conditions"][0]["status"] = "Unknown"
    node["spec"] = {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]}


def restart_plugin(node):
    node["status"]["capacity"] = dict(node["status"]["allocatable"])
    node["status"]["allocatable"][GPU] = "0"


@pytest.mark.parametrize("outage", [cordon, lose, restart_plugin])
@pytest.mark.parametrize("pods", [1, 2])
def test_node_that_is_out_for_a_while_ends_no_wait(wait, outage, pods):
    nodes = life.nodes(pods)
    outage(nodes[0])
    service = life.stored("apps/v1", "ReplicaSet", "w", life.TEMPLATE | {"replicas": pods})
    wait.put(*nodes, service)
    assert wait.run("rs/w", "--patience=5s", timeout="20s") == 1
    assert "never" not in wait.out
    assert wait.lines[-1] == "ReplicaSet ml/w does not run after 20 seconds."


@pytest.mark.parametrize(
    ("name", "spec", "last"),
    [("main", {"stopPolicy": "Hold"}, "does not run after"), ("other", {}, "will not start")],
)
def test_queue_that_is_stopped_may_resume_unlike_one_that_does_not_exist(wait, name, spec, last):
    job = life.job(NOON, labels={"kueue.x-k8s.io/queue-name": "main"}, suspend=True)
    queues = kueue.queue(name, {"a": 8}, **spec)
    wait.put(job, kueue.flavor("a", nodeLabels={}), *queues, kueue.workload("w", "main", gpus=8))
    assert wait.run("job/w", "--patience=10s", timeout="20s") == 1
    assert last in wait.lines[-1]


def test_job_whose_pods_run_in_turns_may_succeed(wait):
    def script():
        yield 30
        wait.put(ended(job, "Complete"))

    job = life.job(NOON, parallelism=2, completions=2)
    wait.put(job, RUNNING)
    assert wait.run("job/w", "--patience=5s", script=script()) == 0
    assert "never" not in wait.out
    assert wait.lines[-1].startswith("Job ml/w has succeeded")


def test_pod_may_wait_for_the_pods_that_it_wants_to_be_near(wait):
    term = {
        "labelSelector": {"matchLabels": {"app": "db"}},
        "topologyKey": "kubernetes.io/hostname",
    }
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    wait.put(JOB, with_spec(PENDING, affinity=affinity))
    assert wait.run("job/w", "--patience=5s", script=starts_later(wait)) == 0


def test_pod_with_a_scheduling_gate_is_waited_for(wait):
    gates = [{"name": "example.com/approval"}]
    wait.put(JOB, with_spec(PENDING, schedulingGates=gates) | {"status": {"phase": "Pending"}})
    assert wait.run("job/w", script=starts_later(wait)) == 0


@pytest.mark.parametrize(
    ("pod", "seconds"),
    [
        (failing("InvalidImageName"), 5),
        (failing("ErrImagePull", NOT_FOUND), 300),
        (failing("ImagePullBackOff", "pull access denied"), 300),
    ],
)
def test_image_that_does_not_exist_ends_the_wait(wait, pod, seconds):
    wait.put(JOB, pod)
    assert wait.run("job/w", timeout="1h") == 1
    assert wait.lines[-1] == "Job ml/w will not start."
    assert seconds <= wait.clock.now_s <= seconds + 11


@pytest.mark.parametrize(("message", "seconds"), [(NOT_FOUND, 150), ("503 Unavailable", 290)])
def test_pull_that_may_yet_work_is_waited_for(wait, message, seconds):
    wait.put(JOB, failing("ErrImagePull", message))
    assert wait.run("job/w", script=starts_later(wait, seconds), timeout="1h") == 0
    assert len(wait.lines) == 2


def test_overdue_step_is_reported_when_it_falls_due_and_the_wait_goes_on(wait):
    wait.put(JOB)
    assert wait.run("job/w", script=starts_later(wait, 200), timeout="1h") == 0
    assert f"{at(2)}  is stuck: kube-controller-manager has not created its pods" in wait.out
    assert wait.evaluations["whole"] <= 3


def test_failed_job_ends_the_wait_at_once(wait):
    def script():
        yield 10
        pod = life.pod("w-0", JOB, NOON, status=life.finished(NOON, NOON, 137, "OOMKilled"))
        wait.put(pod, ended(JOB, "Failed", "BackoffLimitExceeded"))

    wait.put(JOB, BOUND)
    assert wait.run("job/w", script=script()) == 1
    assert wait.lines[-1] == "Job ml/w has failed."
    assert "OOMKilled" in wait.out
    assert wait.clock.now_s < 11


@pytest.mark.parametrize(
    ("condition", "code", "line"), [("Complete", 0, "has succeeded"), ("Failed", 1, "has failed")]
)
def test_job_that_has_ended_is_not_waited_for_because_of_a_pending_pod(wait, condition, code, line):
    wait.put(ended(JOB, condition), PENDING, HOLDER)
    assert wait.run("job/w", timeout="20s") == code
    assert wait.lines[-1].startswith(f"Job ml/w {line}")
    assert wait.clock.now_s < 1


@pytest.mark.parametrize(("code", "exit_code"), [(0, 0), (3, 1)])
def test_pod_that_has_ended_decides_by_its_phase(wait, code, exit_code):
    wait.put(life.pod("w", None, status=life.finished(NOON, NOON, code)))
    assert wait.run("pod/w") == exit_code
    assert ("exited with code 3" in wait.out) == bool(code)


@pytest.mark.parametrize(
    ("last", "code", "line"),
    [
        (JOB, 1, "has been deleted."),
        (ended(JOB, "Complete"), 0, "has succeeded, and has been deleted."),
        (ended(JOB, "Failed", "Deadline"), 1, "has failed (Deadline), and has been deleted."),
    ],
)
def test_deleted_job_is_judged_by_its_last_version(wait, last, code, line):
    def script():
        yield 10
        wait.put(last)
        wait.delete(JOB, BOUND)
        wait.put(life.stored("batch/v1", "Job", "w", JOB["spec"], uid="successor"))

    wait.put(JOB, BOUND)
    assert wait.run("job/w", script=script()) == code
    assert wait.lines[-1] == f"Job ml/w {line}"


def test_all_jobs_must_run_and_only_the_late_one_is_explained(wait):
    other = life.job(NOON, name="v")
    wait.put(
        JOB, life.pod("w-0", JOB), other, life.pod("v-0", other, NOON, status=life.waiting(NOON))
    )
    assert wait.run("job/w", "job/v", timeout="10s") == 1
    assert wait.lines[-1] == "Job ml/v does not run after 10 seconds."
    assert wait.out.count("Job ml/w") == 1


def test_pod_that_is_not_ready_does_not_run_yet(wait):
    wait.put(JOB, life.pod("w-0", JOB, NOON, status=life.running(NOON, is_ready=False)))
    assert wait.run("job/w", timeout="0") == 1
    assert "has not been ready" in wait.out.splitlines()[-2]


@pytest.mark.parametrize(
    ("strategy", "code"),
    [({}, 1), ({"type": "OnDelete"}, 0), ({"rollingUpdate": {"partition": 1}}, 0)],
)
def test_stateful_set_runs_once_its_controller_has_replaced_all_that_it_will(wait, strategy, code):
    spec = life.TEMPLATE | {"replicas": 1, "updateStrategy": strategy}
    status = {"replicas": 1, "currentRevision": "w-old", "updateRevision": "w-new"}
    owner = life.stored("apps/v1", "StatefulSet", "w", spec, status=status)
    wait.put(owner, life.pod("w-0", owner, labels={"controller-revision-hash": "w-old"}))
    assert wait.run("sts/w", timeout="0") == code


@pytest.mark.parametrize("broken", [asking(PENDING, 16), failing("InvalidImageName")])
def test_rollout_that_corrects_a_fault_is_not_blamed_for_its_old_pod(wait, broken):
    def revision(name, since):
        labels = {"pod-template-hash": name}
        spec = {"template": life.TEMPLATE["template"] | {"metadata": {"labels": labels}}}
        return life.stored("apps/v1", "ReplicaSet", f"w-{name}", spec, since, owner=deployment)

    def script():
        yield 30
        wait.delete(old_pod, old)
        wait.put(new_pod | {"status": life.running(NOON)})

    deployment = life.stored("apps/v1", "Deployment", "w", life.TEMPLATE | {"replicas": 1})
    old, new = revision("old", at(-9)), revision("new", NOON)
    old_pod = life.pod("w-old-0", old, at(-9), labels={"pod-template-hash": "old"})
    old_pod |= {key: broken[key] for key in ("spec", "status")}
    labels = {"pod-template-hash": "new"}
    new_pod = life.pod("w-new-0", new, NOON, node="n1", status=life.waiting(NOON), labels=labels)
    wait.put(*life.nodes(2), deployment, old, new, old_pod, new_pod)
    assert wait.run("deploy/w", script=script()) == 0
    assert "never" not in wait.out


@pytest.mark.parametrize(("updated", "code"), [(0, 1), (1, 0)])
def test_deployment_runs_only_once_it_counts_its_pods_as_updated(wait, updated, code):
    deployment, *others = applied.running(applied.service(), ["n0"])
    deployment["status"] = {"observedGeneration": 1, "replicas": 1, "updatedReplicas": updated}
    wait.put(deployment, *others)
    assert wait.run("deploy/default/w", timeout="0") == code


def training(workers=1, memory="1Gi"):
    worker = copy.deepcopy(life.TEMPLATE) | {"replicas": workers}
    worker["template"]["spec"]["containers"][0]["resources"]["limits"]["memory"] = memory
    roles = {"Master": life.TEMPLATE | {"replicas": 1}, "Worker": worker}
    job = life.stored("kubeflow.org/v1", "PyTorchJob", "w", {"pytorchReplicaSpecs": roles})
    pods = []
    for role in ("master", "worker"):
        labels = {"job-name": "w", "replica-type": role, "replica-index": "0"}
        labels = {f"training.kubeflow.org/{key}": value for key, value in labels.items()}
        pods.append(life.pod(f"w-{role}-0", job, labels=labels))
    return job, *pods


@pytest.mark.parametrize(("exit_code", "code"), [(1, 1), (0, 0)])
def test_gang_with_a_pod_that_has_failed_does_not_run(wait, exit_code, code):
    job, master, worker = training()
    wait.put(job, master, worker | {"status": life.finished(NOON, NOON, exit_code)})
    assert wait.run("pytorchjob/w", timeout="0") == code


def test_job_whose_other_pods_cannot_be_read_does_not_run(wait):
    job, master, _ = training(workers=3, memory="4GB")
    wait.put(job, master)
    assert wait.run("pytorchjob/w", timeout="0") == 1


def test_job_that_may_not_be_listed_is_not_judged_by_its_pods(wait):
    wait.api.guard = lambda request: FORBIDDEN if "pytorchjobs" in request.path else None
    wait.put(*training(workers=3))
    assert wait.run("pytorchjob/w") == 4
    assert "You may not list pytorchjobs.kubeflow.org in ml" in wait.err


def test_job_is_not_taken_for_one_of_another_kind(wait):
    wait.put(JOB, RUNNING)
    assert wait.run("rayjob/w") == 2


def test_pod_that_a_failed_job_has_left_over_is_no_success(wait):
    job, master, _ = training()
    wait.put(job | {"status": {"conditions": [life.condition("Failed", "True", at(-60))]}}, master)
    assert wait.run("pod/w-master-0") == 1


def gang(minimum, state="Open"):
    version = "scheduling.volcano.sh/v1beta1"
    group = life.stored(version, "PodGroup", "g", {"minMember": minimum, "queue": "default"}, NOON)
    return group, api_object(version, "Queue", "default", {"weight": 1}, {"state": state})


def member(name, **fields):
    pod = life.pod(name, None, NOON, annotations={"scheduling.k8s.io/group-name": "g"}, **fields)
    return with_spec(pod, schedulerName="volcano")


@pytest.mark.parametrize("first", [{}, {"node": "", "status": {"phase": "Pending"}}])
def test_pod_group_waits_for_the_pods_that_are_yet_to_be_created(wait, first):
    def script():
        yield 30
        wait.put(member("a"), member("b"))

    wait.put(*gang(2), member("a", **first))
    assert wait.run("pg/g", script=script()) == 0
    assert wait.lines[0] == "PodGroup ml/g has only 1 of its 2 pods."


def test_closed_queue_may_be_opened(wait):
    wait.put(*gang(1, "Closed"), member("a", node="", status={"phase": "Pending"}))
    assert wait.run("pg/g", "--patience=5s", timeout="20s") == 1
    assert wait.lines[0].endswith(
        "cannot start in Volcano's queue default: queue default is not open."
    )
    assert "after 20 seconds" in wait.lines[-1]


def without_labels(_node):
    return {"nodeSelector": {"nvidia.com/gpu.product": "H100"}}


def with_startup_taint(node):
    node["spec"] = {"taints": [{"key": "example.com/driver-not-ready", "effect": "NoSchedule"}]}
    return {}


@pytest.mark.parametrize("boot", [without_labels, with_startup_taint])
@pytest.mark.parametrize(("created", "code"), [(NOON, 0), (at(-60), 1)])
def test_only_a_new_node_may_yet_get_what_it_lacks(wait, boot, created, code):
    node = life.nodes(1)[0]
    node["metadata"]["creationTimestamp"] = created
    spec = boot(node)
    wait.put(node, with_spec(JOB, **spec), with_spec(PENDING, **spec))
    assert wait.run("job/w", "--patience=10s", script=starts_later(wait)) == code


@pytest.mark.parametrize(("labels", "code"), [({"nvidia.com/gpu.present": "true"}, 0), ({}, 1)])
def test_new_node_is_waited_for_only_if_it_shows_devices(wait, labels, code):
    node = life.nodes(1)[0]
    node["metadata"] |= {"creationTimestamp": NOON, "labels": labels}
    del node["status"]["allocatable"][GPU]
    wait.put(node, JOB, PENDING)
    assert wait.run("job/w", "--patience=10s", script=starts_later(wait)) == code


def test_new_node_is_no_reason_to_wait_for_a_misspelt_label(wait):
    node = life.nodes(1)[0]
    node["metadata"]["creationTimestamp"] = NOON
    node["metadata"]["labels"]["nvidia.com/gpu.product"] = "H100"
    wait.put(node, JOB, with_spec(PENDING, nodeSelector={"nvidia.com/gpu.prodcut": "H100"}))
    assert wait.run("job/w", "--patience=10s", script=starts_later(wait)) == 1


def test_autoscaler_that_has_asked_for_a_node_knows_better(wait):
    pod, message = asking(PENDING, 16), "pod triggered scale-up: [{big 0->1 (max: 3)}]"
    wait.put(JOB, pod, event(pod, "TriggeredScaleUp", message, by="cluster-autoscaler"))
    assert wait.run("job/w", script=starts_later(wait)) == 0


def test_pod_that_fits_no_node_does_not_run_after_its_siblings(wait):
    job = life.job(NOON, parallelism=2, completions=2)
    large = life.pod("w-1", job, NOON, node="", status=life.rejected(NOON))
    wait.put(job, RUNNING, asking(large, 16))
    assert wait.run("job/w") == 1
    assert wait.lines[-1] == "Job ml/w will not start."


@pytest.mark.parametrize(("exit_code", "last"), [(0, "pods have succeeded"), (1, "does not run")])
def test_kind_that_is_not_read_is_judged_by_its_pods(wait, exit_code, last):
    owner = life.stored("argoproj.io/v1alpha1", "Workflow", "w", {})
    wait.put(life.pod("w-0", owner, status=life.finished(NOON, NOON, exit_code), labels={"a": "b"}))
    assert wait.run("-l", "a=b", timeout="20s") == exit_code
    assert last in wait.lines[-1]


@pytest.mark.parametrize(
    ("output", "load"),
    [("json", lambda text: map(json.loads, text.splitlines())), ("yaml", yaml.safe_load_all)],
)
def test_each_change_is_one_object_and_the_last_has_the_advice(wait, output, load):
    def script():
        yield 10
        wait.put(asking(PENDING, 16))

    wait.put(JOB, PENDING)
    assert wait.run("job/w", "-o", output, script=script()) == 1
    first, last = load(wait.out)
    assert (first["kind"], first["job"], first["time"]) == ("WhyChange", "Job/ml/w", NOON)
    assert (first["state"], last["state"]) == ("Waiting", "Never")
    assert last["details"]["advice"]
    assert last["details"]["timeline"]


def test_terminal_gets_short_lines_and_a_live_last_one(wait, monkeypatch):
    monkeypatch.setattr(wait_output, "standard_output", lambda: Terminal(width=80, can_erase=True))
    wait.put(JOB, failing("ErrImagePull", "\x1b[2J" + "long " * 40))
    assert wait.run("job/w", script=starts_later(wait, 3)) == 0
    assert "\r\x1b[KWaiting 0:00:02 of 0:02:00: 1 of 1 pod scheduled, 0 ready\r" in wait.out
    assert "\x1b[2J" not in wait.out
    screen = [line.rpartition("\r\x1b[K")[2] for line in wait.out.split("\n")]
    assert max(map(len, screen)) <= 80
    assert re.fullmatch(r"\d\d:\d\d:10  Job ml/w runs, .*", screen[-2])


def test_interrupt_exits_with_130(wait):
    def script():
        yield 10
        raise KeyboardInterrupt

    wait.put(JOB, BOUND)
    assert wait.run("job/w", script=script()) == 130
    assert wait.err.strip() == ""


def test_changes_that_cannot_matter_cause_no_evaluation_and_no_list(wait):
    def script():
        yield 10
        before = dict(wait.evaluations), len(lists())
        node = life.nodes(1)[0]
        node["status"]["conditions"][0]["lastHeartbeatTime"] = at(1)
        wait.put(node, HOLDER | {"status": life.running(NOON, is_ready=False)})
        yield 10
        assert (wait.evaluations, len(lists())) == before
        wait.delete(HOLDER)
        yield 10
        assert (wait.evaluations["whole"], len(lists())) == (before[0]["whole"] + 1, before[1])
        wait.put(RUNNING)

    def lists():
        return [request for request in wait.api.requests if "watch" not in request.query]

    wait.put(JOB, PENDING, HOLDER)
    assert wait.run("job/w", script=script()) == 0


def test_wait_outlasts_an_outage_and_gives_no_job_up_during_it(wait):
    def script():
        yield 1
        wait.is_cut_off, wait.api.guard = True, lambda _: ApiReply(aborts=True)
        wait.call(wait.api.fail_watches, "cut")
        wait.put(RUNNING)
        wait.call(wait.api.store.compact)
        yield 30
        # A server that is starting forbids everything for a moment.
        wait.api.guard = lambda _: FORBIDDEN
        yield 1
        wait.is_cut_off, wait.api.guard = False, lambda _: None

    wait.put(JOB, asking(PENDING, 16))
    assert wait.run("job/w", script=script()) == 0
    lost, back = wait.err.splitlines()
    assert lost.endswith("The wait goes on.")
    assert back == "The cluster can be read again."


def test_kind_that_is_uninstalled_is_no_outage(wait):
    def script():
        yield 1
        wait.api.guard = lambda request: ApiReply(status=404) if "jobsets" in request.path else None
        wait.removed_kinds = 1
        wait.call(wait.api.fail_watches, "cut")

    wait.put(JOB, asking(PENDING, 16))
    assert wait.run("job/w", script=script()) == 1
    assert wait.lines == ["Job ml/w will not start."]


def owner_only(request):
    return None if "/namespaces/ml/" in request.path or request.path == "/apis" else FORBIDDEN


def test_owner_is_told_what_the_namespace_shows(wait):
    wait.api.guard = owner_only
    wait.put(JOB, asking(PENDING, 16))
    assert wait.run("job/w", script=starts_later(wait)) == 0
    assert "its scheduler reports" in wait.lines[0]
    assert "You may not list the nodes" in wait.err


def test_user_who_may_not_watch_polls_and_is_told(wait, monkeypatch):
    monkeypatch.setattr(mirror, "POLL_S", 0.01)
    wait.api.guard = lambda request: FORBIDDEN if "watch" in request.query else owner_only(request)
    wait.put(JOB, PENDING)
    assert wait.run("job/w", script=starts_later(wait)) == 0
    assert "You may not watch pods" in wait.err


def test_server_that_restarts_during_the_first_watch_denies_no_right(wait):
    replies = [ApiReply(status=500), FORBIDDEN]

    def restarting(request):
        is_watch = "watch" in request.query and request.path.endswith("/pods")
        return replies.pop(0) if is_watch and replies else None

    wait.api.guard = restarting
    wait.put(JOB, PENDING)
    assert wait.run("job/w", script=starts_later(wait)) == 0
    assert not replies
    assert "You may not watch" not in wait.err


def test_user_without_any_right_is_denied(wait):
    wait.api.guard = lambda _: FORBIDDEN
    assert wait.run("job/w") == 4
    assert "Nor may you list the pods in ml." in wait.err


def of_gang_scheduler(pod, **spec):
    return with_spec(pod, schedulerName="springtide-gang", **spec)


def test_the_wait_outlasts_a_hold_of_the_gang_scheduler(wait):
    held = of_gang_scheduler(PENDING)
    held["status"]["nominatedNodeName"] = "n0"
    message = "evicted for other/holder; its previous nodes are busy"
    held["status"]["conditions"][0] |= {"reason": "WaitingForPreviousNode", "message": message}
    own = life.pod("springtide-gang-5d8f", None, node="control", namespace="kube-system")
    wait.put(JOB, held, of_gang_scheduler(HOLDER, priority=9), own)

    assert wait.run("job/w", script=starts_later(wait, 900), timeout="20m") == 0
    assert "evicted for Pod other/holder" in " ".join(wait.out.split())
    assert "stuck" not in wait.out


@pytest.mark.parametrize("preempt", ["true", "false"])
def test_the_gang_schedulers_settings_are_read_from_the_cluster(wait, capsys, preempt):
    data = {"volcano-scheduler.conf": "", "preempt": preempt}
    settings = config_map("springtide-system", "springtide-gang", data)
    del settings["metadata"]["labels"]
    wait.put(settings, of_gang_scheduler(PENDING, priority=9), of_gang_scheduler(HOLDER))

    run(["why", "job/w", "-n", "ml", "--kubeconfig", wait.kubeconfig, "-o", "json"])

    report = json.loads(capsys.readouterr().out)
    assert bool(report["jobs"][0]["victims"]) == (preempt == "true")
    assert report["problems"] == []
