"""Seeded stored clusters, in which the jobs of three teams run, wait, fail or have ended.

The teams get in each other's way by GPUs, a cohort of Kueue, anti-affinity and launchers on the nodes
without devices. A fourth namespace has the controllers, which may be down.
"""

import json
from random import Random

from bench.dra_forms import Form, in_form
from tests.support.builders import kueue, lives
from tests.support.builders.queued_jobs import GPU, api_object, pod_spec
from tests.support.builders.statuses import at

TEAMS = ("ml", "vision", "speech")
ZONE = "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
CONTROLLERS = ("kube-controller-manager-0", "kube-scheduler-0", "kueue-controller-manager-0")
RECENTLY = at(-0.2)
_NAMES = ("train", "train-2", "tune", "serve", "embed", "rank")
_CPU_SPEC = {"containers": [{"name": "main", "resources": {"requests": {"cpu": "1"}}}]}
_CRASHING = lives.waiting(lives.LONG_AGO, "CrashLoopBackOff", phase="Running", restartCount=9)


def team_cluster(seed):
    rng = Random(seed)
    nodes = lives.nodes(rng.randint(3, 6))
    objects = [*nodes, cpu_node("cpu-0"), cpu_node("cpu-1")]
    for number, node in enumerate(objects):
        node["metadata"]["labels"][ZONE] = f"zone-{number % 2}"
    free = [node["metadata"]["name"] for node in nodes for _ in range(2)]
    rng.shuffle(free)
    has_kueue = rng.random() < 0.6
    objects += [kueue.flavor("gpu")] if has_kueue else []
    for team in TEAMS:
        objects += _Team(rng, team, free, has_kueue=has_kueue).objects()
    for name in CONTROLLERS:
        status = _CRASHING if rng.random() < 0.3 else None
        objects.append(cpu_pod(name, None, namespace="kube-system", status=status))
    objects += (api_object("v1", "Namespace", name) for name in (*TEAMS, "default", "kube-system"))
    return in_form(objects, rng.choice(list(Form)))


def cpu_node(name):
    (node,) = lives.nodes(1)
    node["metadata"] |= {"name": name, "labels": {"kubernetes.io/hostname": name}}
    node["status"]["capacity"] = node["status"]["allocatable"] = {"cpu": "32", "pods": "110"}
    return node


def cpu_pod(name, owner, **fields):
    pod = lives.pod(name, owner, **fields)
    pod["spec"] = _CPU_SPEC | {"nodeName": fields.get("node", "cpu-0")}
    return pod


def repelling_pod(name, app, **fields):
    """Return a pod without devices that keeps the pods of `app`, of any team, out of its zone."""
    term = {"labelSelector": {"matchLabels": {"app": app}}, "namespaceSelector": {}}
    pod = cpu_pod(name, None, **fields)
    pod["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term | {"topologyKey": ZONE}]}}
    return pod


class _Team:
    """Takes the places of its running pods, of four GPUs each, from `free`."""

    def __init__(self, rng, name, free, *, has_kueue):
        self._rng, self._name, self._free, self._has_kueue = rng, name, free, has_kueue

    def objects(self):
        rng, objects = self._rng, []
        for name in rng.sample(_NAMES, rng.randint(0, 4)):
            objects += rng.choice([self._job, self._job, self._launched, self._deployment])(name)
        if rng.random() < 0.4:
            objects.append(
                repelling_pod("guard", rng.choice(_NAMES), node=f"cpu-{rng.randrange(2)}")
            )
        if rng.random() < 0.4:
            hard = {"hard": {f"requests.{GPU}": "8"}}
            status = hard | {"used": {f"requests.{GPU}": rng.choice(["4", "8"])}}
            objects.append(lives.stored("v1", "ResourceQuota", "gpus", hard, status=status))
        if self._has_kueue:
            preemption = {"reclaimWithinCohort": rng.choice(["Any", "Never"])}
            quota = {"gpu": rng.choice([4, 8, 16])}
            objects += kueue.queue(self._name, quota, cohortName="all", preemption=preemption)
        text = json.dumps(objects).replace('"namespace": "ml"', f'"namespace": "{self._name}"')
        return json.loads(text.replace('"uid-', f'"uid-{self._name}-'))

    def _job(self, name):
        rng, size = self._rng, self._rng.randint(1, 2)
        is_queued = self._has_kueue and rng.random() < 0.6
        labels = {f"{kueue.GROUP}/queue-name": self._name} if is_queued else {}
        job = lives.job(name=name, labels=labels, parallelism=size, template=_template(name))
        pod_sets = {"podSets": [{"name": "main", "count": size, "template": _template(name)}]}
        state = rng.choice(["active"] * 5 + ["suspended", "Complete", "Failed"])
        if state == "suspended":
            job["spec"]["suspend"] = True
            return [job, kueue.workload(name, self._name, **pod_sets)] if is_queued else [job]
        if state != "active":
            job["status"] = {"conditions": [lives.condition(state, "True", at(-5))]}
            ended = lives.finished(lives.LONG_AGO, at(-5), code=int(state == "Failed"))
            return [job, lives.pod(f"{name}-0", job, status=ended, labels={"app": name})]
        admitted = (
            [kueue.running(name, self._name, "gpu", size, 4, **pod_sets)] if is_queued else []
        )
        return [job, *admitted, *self._pods(name, job, size)]

    def _launched(self, name):
        """Return a JobSet whose launcher needs no device."""
        templates = {"launcher": {"spec": _CPU_SPEC | {"restartPolicy": "Never"}}}
        templates["worker"] = _template(name)
        roles = [
            {"name": role, "replicas": 1, "template": {"spec": {"template": template}}}
            for role, template in templates.items()
        ]
        parent = lives.stored("jobset.x-k8s.io/v1alpha2", "JobSet", name, {"replicatedJobs": roles})
        launcher, worker = (
            lives.job(name=f"{name}-{role}-0", owner=parent, template=template)
            for role, template in templates.items()
        )
        pod = cpu_pod(f"{name}-launcher-0-0", launcher)
        if self._rng.random() < 0.3:
            pod["spec"]["nodeName"], pod["status"] = "", lives.rejected(lives.LONG_AGO)
        return [parent, launcher, worker, pod, *self._pods(name, worker, 1)]

    def _deployment(self, name):
        """Its controller may have yet to see the latest change."""
        spec = {"selector": {"matchLabels": {"app": name}}, "template": _template(name)}
        status = {"observedGeneration": self._rng.choice([1, 2, 2])}
        parent = lives.stored("apps/v1", "Deployment", name, spec, status=status, generation=2)
        child = lives.stored("apps/v1", "ReplicaSet", f"{name}-5d4f", spec, owner=parent)
        pods = self._pods(name, child, 1)
        for pod in pods:
            pod["metadata"]["labels"]["pod-template-hash"] = "5d4f"
        return [parent, child, *pods]

    def _pods(self, app, owner, size):
        """Now and then, the last pod has not been created."""
        rng, pods = self._rng, []
        for index in range(size - (rng.random() < 0.1)):
            since = rng.choice([lives.LONG_AGO, RECENTLY])
            node = self._free.pop() if self._free and rng.random() < 0.8 else ""
            bound = [lives.running(since)] * 4 + [lives.waiting(since), _CRASHING]
            status = rng.choice(bound) if node else lives.rejected(since)
            name = f"{owner['metadata']['name']}-{index}"
            pod = lives.pod(name, owner, since, status=status, labels={"app": app})
            pods.append(pod | {"spec": pod_spec(4, nodeName=node)})
        return pods


def _template(app):
    return {"metadata": {"labels": {"app": app}}, "spec": pod_spec(4)}
