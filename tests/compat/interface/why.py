"""The verdicts, causes and exit codes of `why`."""

from tests.compat.checks.reports import overdue, verdicts
from tests.compat.freezing.builders import api_object, ready_node
from tests.compat.harness.clock import timestamp
from tests.compat.harness.command_cases import JSON, commands, report_of
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import BASELINE
from tests.compat.harness.objects import (
    GPU,
    bound_pod,
    owner_reference,
    pending_pod,
)
from tests.compat.harness.release import job
from tests.compat.harness.shapes import fields_of_first
from tests.compat.interface import why_situations

FLAGS = ("", "--allow-waiting", "--allow-scale-up", "--allow-preemption", "--allow-incomplete")
# Only these, because `--wait` needs a cluster for each.
WAITED_FOR = (why_situations.running, why_situations.not_ready, why_situations.later_step_has_room)
VERDICTS = (
    "why -f inputs/preemption.yaml",
    "why -f inputs/preemption.yaml --allow-preemption",
    "why -f inputs/preemption.yaml --allow-scale-up",
    "why -f inputs/preemption.yaml --allow-waiting",
    "why -f inputs/kueue-preemption.json.gz --allow-preemption",
    "why -f inputs/job-check.json.gz -f inputs/manifests.yaml",
    "why -f inputs/job-check.json.gz -f inputs/jobs/finetune.yaml --allow-scale-up",
    "why -f inputs/job-check.json.gz -f inputs/jobs/sweep.yaml --allow-scale-up",
    "why -f inputs/job-check.json.gz -f inputs/jobs/sweep.yaml --allow-waiting",
    "why -f inputs/job-check.json.gz -f inputs/jobs/train.yaml --allow-waiting",
)


def job_arguments(sources, situation):
    if situation.manifest:
        return sources.file([situation.manifest])
    return ["-n", "t", situation.name]


def exit_codes(sources):
    """Ask about each situation's job, and about the whole cluster."""

    def exit_code(done):
        return done.returncode

    def pod_count(done):
        return len(done.stdout.split())

    for make in why_situations.ALL:
        situation = make()
        bare = ["why", *sources.file(situation.cluster())]
        subject = job_arguments(sources, situation)
        variants = {flag or "plain": [*bare, *subject, *flag.split()] for flag in FLAGS}
        if make in WAITED_FOR:
            live = sources.live(situation.cluster())
            variants["--wait"] = ["why", *live, *subject, "--wait", "--timeout", "0"]
        yield f"why: {make.__name__}, job", variants, exit_code
        if not situation.manifest:
            variants = {flag or "plain": [*bare, *flag.split()] for flag in FLAGS}
            yield f"why: {make.__name__}, bare", variants, exit_code
            yield f"why: {make.__name__}, pods", {"-o name": [*bare, "-o", "name"]}, pod_count


def cause_keys(sources):
    variants = {}
    for name in ("queued", "waits_for_room", "never_fits", "device_container_crashes"):
        situation = getattr(why_situations, name)()
        cluster = sources.file(situation.cluster())
        variants[name] = ["why", *cluster, *job_arguments(sources, situation), *JSON]
    yield "json: cause.key", variants, lambda done: report_of(done)["jobs"][0]["cause"]["key"]


def why_causes(workspace):
    """No node has room for 64 GPUs.

    An autoscaler has requested one for `bought`, `mended` no longer asks for that many, and only
    the second step of `steps` does.
    """
    huge = pending_pod("bought", {GPU: "64"}, owner="buys")
    huge["metadata"]["uid"] = "uid-bought"
    event = api_object("v1", "Event", "bought.1", "t") | {
        "involvedObject": {"kind": "Pod", "namespace": "t", "name": "bought", "uid": "uid-bought"},
        "type": "Normal",
        "reason": "TriggeredScaleUp",
        "message": "pod triggered scale-up: [{large 0->1 (max: 2)}]",
        "source": {"component": "cluster-autoscaler"},
        "lastTimestamp": timestamp(),
    }
    small = pending_pod("small", {GPU: "1"})
    labels = {"app": "mended"}
    template = {"metadata": {"labels": labels}, "spec": small["spec"]}
    mended = api_object("apps/v1", "StatefulSet", "mended", "t") | {
        "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": template},
        "status": {"replicas": 1, "currentRevision": "old", "updateRevision": "new"},
    }
    old = pending_pod(
        "mended-0", {GPU: "64"}, owner="mended", labels=labels | {"controller-revision-hash": "old"}
    )
    steps = []
    for name, pod in (("first", small), ("second", huge)):
        steps.append({"name": name, "template": {"spec": {"template": {"spec": pod["spec"]}}}})
    steps[1]["dependsOn"] = [{"name": "first", "status": "Complete"}]
    job_set = api_object(
        "jobset.x-k8s.io/v1alpha2", "JobSet", "steps", "t", spec={"replicatedJobs": steps}
    )
    first = api_object("batch/v1", "Job", "steps-first-0", "t", **steps[0]["template"])
    first["metadata"]["ownerReferences"] = [
        owner_reference(job_set["apiVersion"], "JobSet", "steps")
    ]
    first["metadata"]["labels"] = {
        "jobset.sigs.k8s.io/jobset-name": "steps",
        "jobset.sigs.k8s.io/replicatedjob-name": "first",
        "jobset.sigs.k8s.io/job-index": "0",
    }
    runs = bound_pod("steps-first-0-0", {GPU: "1"}, "n", labels=first["metadata"]["labels"])
    runs["metadata"]["ownerReferences"] = [owner_reference("batch/v1", "Job", "steps-first-0")]
    items = [ready_node("n", {GPU: "2"}), huge, event, mended, old, job_set, first, runs]
    names = ("statefulset/buys", "statefulset/mended", "jobset/steps")
    with fake_cluster(workspace, items) as cluster:
        # The cluster adds the creation times.
        path = workspace.list_file(cluster.all())
    _, report = workspace.report("why", "-f", path, "-n", "t", *names)
    seen = {}
    for answer in report["jobs"]:
        cause = answer["cause"]
        seen[answer["job"]] = {
            "outlook": answer["outlook"],
            "cause": cause["kind"],
            "hasKey": bool(cause["key"]),
        }
    return {"json: outlooks and causes in why": seen}


def waiting_causes(workspace):
    """The JSON has causes once more jobs wait than the 100 that it lists."""
    pods = [
        pending_pod(f"huge-{number}", {GPU: "64"}, owner=f"job-{number}") for number in range(101)
    ]
    with fake_cluster(workspace, [ready_node("n", {GPU: "2"}), *pods]) as cluster:
        _, report = workspace.report("why", "--kubeconfig", cluster.kubeconfig)
    return {
        "json: waiting.causes in why": fields_of_first(
            report["waiting"]["causes"], without=["kind="]
        )
    }


def failing(sources):
    def jobs(done):
        found = report_of(done).get("failing", ())
        return [{"job": each["why"]["job"], "pods": each["pods"]} for each in found]

    variants = {}
    for situation in (why_situations.device_container_crashes, why_situations.running):
        objects = situation().cluster()
        variants[situation.__name__] = ["why", "-A", *sources.file(objects), *JSON]
    yield "json: failing in why", variants, jobs


JOBS = (
    job(commands, BASELINE, exit_codes, cause_keys, failing),
    *(job(verdicts, BASELINE, case) for case in VERDICTS),
    job(overdue, BASELINE, "why -f inputs/no-operator.json.gz -n ml pytorchjob/simple"),
    job(why_causes),
    job(waiting_causes),
)
