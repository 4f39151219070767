"""All reports and the page agree on which pods start, and on how many devices are idle."""

import json
from collections import Counter
from random import Random

import pytest

from springtide.cli.main import run
from tests.support.builders import applied, dra_manifests, gpu_clusters, kueue, queued_jobs
from tests.support.builders.gpu_clusters import GPU, HAMI
from tests.support.builders.manifests import api_object
from tests.support.sampling import sampled

CARDS = 4
MODELS = ("plain", "hami", "dra")
QUEUES = ("none", "kueue", "volcano")
CONDITIONS = ("ready", "ready", "cordoned", "not-ready")


def node_objects(name, model, condition, busy):
    """Return a node with `busy` of its cards in use. No pending pod may preempt their pods."""
    pods = [
        gpu_clusters.stored(f"{name}-user-{index}", {GPU: 1}, nodeName=name, priority=1000)
        for index in range(busy)
    ]
    others = []
    if model == "plain":
        node = gpu_clusters.plain_node(name, {GPU: CARDS})
    elif model == "hami":
        node = gpu_clusters.hami_node(name, CARDS)
        for index, pod in enumerate(pods):
            pod["spec"]["schedulerName"] = HAMI
            pod["metadata"]["annotations"] = {
                "hami.io/vgpu-node": name,
                "hami.io/vgpu-devices-allocated": f"GPU-{name}-{index},NVIDIA,24576,100:;",
            }
    else:
        node, devices, _ = gpu_clusters.dra_node(name, CARDS)
        claims = [dra_manifests.allocated_claim(p, [f"gpu-{i}"]) for i, p in enumerate(pods)]
        others = [devices, *claims]
    if condition == "cordoned":
        taint = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
        node["spec"] = {"unschedulable": True, "taints": [taint]}
    elif condition == "not-ready":
        node["spec"] = {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]}
        node["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    return [node, *others, *pods]


def job_objects(rng, queues):
    """Return jobs with distinct priorities, whose pods take one whole card each.

    So neither the packing nor the order of creation decides which pods start.
    """
    quota, objects = rng.randint(1, 6), []
    if queues == "kueue":
        objects += [kueue.flavor("gpu"), *kueue.queue("team", {"gpu": quota})]
    elif queues == "volcano":
        objects.append(queued_jobs.queue("team", quota))
    for priority in rng.sample(range(10), rng.randint(1, 3)):
        name, pods = f"job{priority}", rng.randint(1, 4)
        spec = {"priorityClassName": name}
        if queues == "kueue":
            job = kueue.job(name, "team", pods, pod=spec)
        elif queues == "volcano":
            job = queued_jobs.volcano_job(name, pods, 1, **spec)
            job["spec"] |= spec
        else:
            job = queued_jobs.batch_job(name, pods, 1, **spec)
        priority_class = api_object("PriorityClass", name, version="scheduling.k8s.io/v1")
        objects += [priority_class | {"value": priority}, job]
    return objects


def generate(seed):
    """Return the objects of a cluster, and its idle cards."""
    rng, model, queues = Random(seed), MODELS[seed % 3], QUEUES[seed // 3 % 3]
    objects, idle = job_objects(rng, queues), 0
    if model == "dra":
        objects.append(gpu_clusters.dra_node("any", 0)[-1])
    for index in range(rng.randint(2, 4)):
        condition, busy = rng.choice(CONDITIONS), rng.randint(0, CARDS)
        objects += node_objects(f"gpu-{index}", model, condition, busy)
        idle += CARDS - busy if condition == "ready" else 0
    return objects, idle


@pytest.mark.sampled
@pytest.mark.parametrize("seed", sampled(range(36), stride=4))
def test_reports_agree_on_starting_pods_and_idle_devices(seed, tmp_path, capsys):
    objects, idle = generate(seed)
    path, export = tmp_path / "cluster.json", tmp_path / "page.html"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def report(*command):
        code = run([*command, "-f", str(path), "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    (why_code, why), (plan_code, plan) = report("why"), report("plan")
    gang_code, gangs = report("gang", "plan")
    usage, headroom = report("usage")[1], report("headroom")[1]
    consolidation = report("consolidate")[1]
    assert run(["ui", str(path), "--export", str(export)]) == 0
    page = json.loads(export.read_text().split('application/json">')[1].split("</script>")[0])

    # A pod's name starts with its job's.
    starting = Counter(item["pod"].partition("-")[0] for item in plan["fitting"])
    by_why = {job["job"].partition("/")[2]: job["starting"] for job in why["jobs"]}
    by_gangs = {job["job"]: len(job["ranks"]) for job in gangs["jobs"]}
    assert +Counter(by_why) == starting
    if {"DeviceClass", "Queue"} <= {obj["kind"] for obj in objects} and starting:
        # Volcano starts no backed pod, so what the other reports place is only provisional.
        assert not +Counter(by_gangs)
        assert all("Volcano starts no such pod" in str(each) for each in (why, plan))
        assert plan_code == 1
    else:
        assert +Counter(by_gangs) == starting
    assert why_code == plan_code == gang_code
    verdicts = {job["job"]: job["verdict"] for job in why["jobs"]}
    assert {job["job"]: job["verdict"] for job in page["waiting"]} == verdicts
    assert page["plan"]["fitting"] == plan["fitting"]
    fitting = [pod for entry in why["pods"] if entry["fits"] for pod in entry["pods"]]
    assert Counter(pod.partition("-")[0] for pod in fitting) == starting

    unused = sum(item["unused"] for pool in headroom["pools"] for item in pool["devices"])
    assert usage["total"]["idle"] == unused == page["usage"]["total"]["idle"] == idle
    assert starting.total() <= idle
    removed = {node["name"] for node in consolidation["removable"]}
    available = {node["name"]: node["idle"] for node in usage["nodes"]}
    assert starting.total() <= idle - sum(available[name] for name in removed)


def contested_cluster(rng):
    """Return a cluster whose pods take several cards, and manifests that update or preempt them."""
    objects, free = [], {f"n{index}": 8 for index in range(rng.randint(1, 3))}
    objects += [applied.node(name, 8, pool="gpu") for name in free]
    objects.append(queued_jobs.gpu_pool(len(free) + rng.choice((0, 0, 1, 3))))

    def run_pods(workload, count, gpus):
        nodes = []
        for _ in range(count):
            if name := next((name for name in free if free[name] >= gpus), None):
                free[name] -= gpus
                nodes.append(name)
        return applied.running(workload(len(nodes)), nodes) if nodes else []

    kind, size = rng.choice(("Deployment", "StatefulSet")), rng.choice((1, 2, 4))
    strategy = rng.choice(({}, {"type": "Recreate"}, {"rollingUpdate": {"maxUnavailable": 1}}))
    spec = {"strategy": strategy} if kind == "Deployment" else {}
    objects += run_pods(
        lambda n: applied.service(n, applied.template(size), kind, **spec), rng.randint(1, 3), size
    )
    low = rng.choice((2, 4))
    objects += run_pods(lambda n: applied.job(low, "low", parallelism=n), rng.randint(0, 3), low)
    pods = applied.template(rng.choice((1, 2, 4, 8)), "app:2")
    manifests = [applied.service(rng.randint(1, 4), pods, kind)] * (rng.random() < 0.7)
    for number in range(rng.randint(0 if manifests else 1, 2)):
        job = applied.job(rng.choice((2, 4, 8)), f"job{number}", parallelism=rng.randint(1, 2))
        job["spec"]["template"]["spec"]["priority"] = rng.choice((0, 10))
        manifests.append(job)
    return objects, manifests


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", [*sampled(range(109), stride=16), 109])
def test_reports_agree_on_updates_preemption_and_new_nodes(seed, tmp_path, capsys):
    cluster, manifests = contested_cluster(Random(seed))
    reports, export = applied.Reports(tmp_path, capsys), tmp_path / "page.html"

    why_code, why = reports.run("why", cluster, manifests, "--allow-scale-up")
    plan_code, plan = reports.run("plan", cluster, manifests)
    files = [str(tmp_path / name) for name in ("cluster.json", "manifest.json")]
    assert run(["ui", *files, "--export", str(export)]) == 0
    page = json.loads(export.read_text().split('application/json">')[1].split("</script>")[0])

    jobs = why["jobs"]
    assert page["plan"]["fitting"] == plan["fitting"]
    assert {job["job"]: job["verdict"] for job in page["waiting"]} == {
        job["job"]: job["verdict"] for job in jobs
    }
    # A plan adds nodes for a preemptor, which `why` lets pass only with another flag.
    assert why_code == (plan_code or any(job["victims"] for job in jobs))
    fitting = {item["pod"] for item in plan["fitting"]}
    stuck = {pod for item in plan["stuck"] for pod in item["pods"]}
    added = {item["name"]: item["sizeAfter"] - item["sizeBefore"] for item in plan["groups"]}
    for job in jobs:
        verdict = job["provisional"] or job["verdict"]
        assert verdict != "StartsNow" or fitting.issuperset(job["pending"])
        assert verdict != "StartsAfterScaleUp" or stuck.isdisjoint(job["pending"])
        assert verdict not in {"WaitsForNodes", "Never"} or stuck.intersection(job["pending"])
        assert all(item["nodes"] <= added[item["group"]] for item in job["scaleUp"])

    # No card is promised twice.
    starting = [job for job in jobs if job["verdict"] in {"StartsNow", "StartsAfterPreemption"}]
    if all(job["job"].startswith("Job/") for job in jobs):
        sizes = {
            f"Job/default/{m['metadata']['name']}": cards(m["spec"]["template"]) for m in manifests
        }
        promised = sum(len(job["pending"]) * sizes[job["job"]] for job in starting)
        freed = sum(victim["devices"] for job in starting for victim in job["victims"])
        used = sum(cards(item) for item in cluster if item["kind"] == "Pod")
        assert promised <= 8 * sum(item["kind"] == "Node" for item in cluster) - used + freed


def cards(pod):
    return pod["spec"]["containers"][0]["resources"]["limits"][GPU]
