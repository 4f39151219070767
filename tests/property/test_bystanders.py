"""A job's answer depends only on what can affect it."""

import json
from collections import Counter
from random import Random

import pytest

from springtide.cli.main import run
from tests.support.builders import lives
from tests.support.builders.bystanders import BYSTANDERS
from tests.support.builders.queued_jobs import GPU, api_object, pod_spec
from tests.support.builders.statuses import at
from tests.support.sampling import exhaustive

KUEUE = "kueue.x-k8s.io/v1beta1"
OPTIONS = ([], [], ["--allow-waiting"], ["--allow-scale-up"], ["--allow-preemption"])


class Case:
    """A job for the pool `a`, and the question about it."""

    def __init__(self, rng):
        self._rng = rng
        self.nodes = lives.nodes(rng.randint(1, 3))
        self.others = []
        for node in self.nodes:
            self._fill(node)
        self.max_size = rng.choice([0, len(self.nodes), 20, 20])
        self.size, self.spec = rng.choice([1, 1, 2, 3, 5]), self._spec()
        self.is_stored = rng.random() < 0.5
        self.since = rng.choice([at(-0.1), at(-0.1), at(-60)])
        self.labels = self._queue() if not self.is_stored and rng.random() < 0.3 else {}
        self.options = [*rng.choice(OPTIONS), *rng.choice([[], ["-n", "ml"]])]

    def _fill(self, node):
        rng, name = self._rng, node["metadata"]["name"]
        node["metadata"]["labels"]["team"] = "a"
        node["metadata"]["uid"] = f"uid-{name}"
        if rng.random() < 0.1:
            node["spec"] = {"taints": [{"key": "dedicated", "effect": "NoSchedule"}]}
        for index, gpus in enumerate(rng.choice([[], [], [1], [4], [8], [4, 2]])):
            owner = lives.stored("apps/v1", "ReplicaSet", f"web-{name}-{index}", {})
            pod = lives.pod(f"web-{name}-{index}-0", owner, node=name)
            pod["spec"] = pod_spec(gpus, nodeName=name, tolerations=[{"operator": "Exists"}])
            self.others.append(pod)

    def _spec(self):
        rng = self._rng
        spec = pod_spec(rng.choice([1, 1, 4, 4, 8, 8, 16]), nodeSelector={"team": "a"})
        if rng.random() < 0.15:
            name = rng.choice(["hugepages-2Mi", "vpc.amazonaws.com/efa", "ephemeral-storage"])
            for amounts in spec["containers"][0]["resources"].values():
                amounts |= {name: "2Mi" if "/" not in name else "1", "memory": "1Gi"}
        return spec

    def _queue(self):
        quota = {"name": GPU, "nominalQuota": self._rng.choice([4, 16, 64])}
        flavors = [{"name": "default", "resources": [quota]}]
        groups = [{"coveredResources": [GPU], "flavors": flavors}]
        self.others += [
            api_object(KUEUE, "ResourceFlavor", "default", uid="uid-flavor"),
            api_object(
                KUEUE,
                "ClusterQueue",
                "main",
                {"namespaceSelector": {}, "resourceGroups": groups},
                uid="uid-cluster-queue",
            ),
            lives.stored(KUEUE, "LocalQueue", "main", {"clusterQueue": "main"}),
        ]
        return {"kueue.x-k8s.io/queue-name": "main"}

    def job(self):
        spec = {"parallelism": self.size, "completions": self.size}
        spec["template"] = {"spec": self.spec}
        if self.is_stored:
            return lives.job(self.since, name="train", status={"active": self.size}, **spec)
        return api_object("batch/v1", "Job", "train", spec, namespace="ml", labels=self.labels)

    def pods(self, owner):
        status = lives.rejected(self.since, f"0/{len(self.nodes)} nodes are available.")
        return [
            lives.stored(
                "v1", "Pod", f"train-{n}", self.spec, self.since, status=status, owner=owner
            )
            for n in range(self.size)
        ]

    def cluster(self):
        group = {"name": "a", "maxSize": self.max_size}
        group["nodeSelector"] = {"matchLabels": {"team": "a"}}
        groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
        return [*self.nodes, *self.others, *([groups] if self.max_size else [])]

    def near_bystanders(self, answer):
        """Return objects in the job's own pool that cannot affect it either."""
        requests = self.spec["containers"][0]["resources"]["requests"]
        if answer["verdict"] == "Never" and (len(requests) > 1 or requests[GPU] > 8):
            # Once mended, they are like the others, which the job does not fit either.
            broken, cordoned = lives.nodes(2)
            for name, node in (("no-gpus", broken), ("closed", cordoned)):
                node["metadata"] |= {"name": name, "uid": f"uid-{name}"}
                node["metadata"]["labels"] |= {"team": "a", "kubernetes.io/hostname": name}
            broken["status"]["allocatable"] = broken["status"]["capacity"] | {GPU: "0"}
            cordoned["spec"] = {"unschedulable": True}
            return [broken, cordoned]
        busy = {pod["spec"].get("nodeName") for pod in self.others}
        if answer["verdict"] == "StartsNow" and len(busy - {None}) == len(self.nodes):
            # It fits no existing node, so it takes none from the job.
            spec, status = pod_spec(8, nodeSelector={"team": "a"}), lives.rejected(at(-5))
            return [lives.stored("v1", "Pod", "large", spec, status=status, namespace="other")]
        return []


class Questions:
    def __init__(self, folder, capsys):
        self._folder, self._capsys = folder, capsys

    def ask(self, objects, *arguments, manifest=None):
        files = []
        for name, items in (("cluster", objects), ("manifest", manifest and [manifest])):
            if items:
                path = self._folder / f"{name}.json"
                path.write_text(json.dumps({"kind": "List", "items": items}))
                files += ["-f", str(path)]
        code = run([*arguments, *files, "-o", "json"])
        captured = self._capsys.readouterr()
        assert code < 2, captured.err
        return code, json.loads(captured.out)

    def answer(self, case, added=()):
        job, objects = case.job(), [*case.cluster(), *added]
        if case.is_stored:
            objects += [job, *case.pods(job)]
            code, report = self.ask(objects, "why", "job/ml/train", *case.options)
        else:
            code, report = self.ask(objects, "why", *case.options, manifest=job)
        (verdict,) = report["jobs"]
        return {
            "code": code,
            "verdict": verdict["verdict"],
            "cause": (verdict["cause"]["kind"], verdict["cause"]["text"]),
            "advice": verdict["advice"][:1],
            "incomplete": [item["message"] for item in report["problems"] if item["isBlocking"]],
        }


@pytest.fixture
def questions(tmp_path, capsys):
    return Questions(tmp_path, capsys)


def some_bystanders(rng, count):
    chosen = rng.sample(BYSTANDERS, count)
    objects = [item for make in chosen for item in make(rng.choice(["other", "other", "ml"]))]
    return [make.__name__ for make in chosen], objects


@pytest.mark.parametrize("seeds", [range(24), exhaustive(range(24, 600))])
def test_bystanders_change_neither_verdict_nor_cause_nor_first_advice_nor_exit_code(
    questions, seeds
):
    verdicts = Counter()
    for seed in seeds:
        rng = Random(seed)
        case = Case(rng)
        alone = questions.answer(case)
        names, added = some_bystanders(rng, rng.choice([1, 2, 4, len(BYSTANDERS)]))

        beside = questions.answer(case, [*added, *case.near_bystanders(alone)])

        assert beside == alone, (seed, names)
        verdicts[alone["verdict"]] += 1
    assert {"StartsNow", "StartsAfterScaleUp", "WaitsForNodes", "Never"} <= verdicts.keys()


def owners(rng, case):
    """Return a chain of owners in some state, with that of the pods first."""
    template = {"metadata": {"labels": {"app": "train"}}, "spec": case.spec}
    if rng.random() < 0.4:
        spec = {"replicas": case.size, "selector": {"matchLabels": {"app": "train"}}}
        spec["template"] = template
        top = lives.stored("apps/v1", "Deployment", "train", spec | {"paused": rng.random() < 0.2})
        return [lives.stored("apps/v1", "ReplicaSet", "train-5d8f", spec, owner=top), top]
    spec = {"parallelism": case.size, "completions": case.size, "template": template}
    spec["suspend"] = rng.random() < 0.2
    parent = rng.choice([None, "JobSet", "Pipeline"])
    if parent is None:
        return [lives.job(case.since, name="train", status={"active": case.size}, **spec)]
    jobs = {"replicatedJobs": [{"name": "w", "template": {"spec": spec}}]}
    version = "jobset.x-k8s.io/v1alpha2" if parent == "JobSet" else "example.com/v1"
    top = lives.stored(version, parent, "parent", jobs, case.since)
    labels = {"jobset.sigs.k8s.io/replicatedjob-name": "w"}
    status = {"active": case.size}
    return [
        lives.job(case.since, name="train", status=status, owner=top, labels=labels, **spec),
        top,
    ]


def pod_status(rng, case):
    return rng.choice(
        [
            lives.rejected(case.since),
            lives.rejected(case.since),
            {"phase": "Pending"},
            lives.waiting(case.since),
            lives.waiting(case.since, "ImagePullBackOff"),
            lives.waiting(case.since, "CrashLoopBackOff", phase="Running", restartCount=9),
            lives.finished(case.since, at(0)),
            lives.running(case.since, is_ready=False),
        ]
    )


@pytest.mark.parametrize("seeds", [range(20), exhaustive(range(20, 500))])
def test_adding_the_true_owners_of_pods_never_turns_a_failure_into_a_success(questions, seeds):
    failures = 0
    for seed in seeds:
        rng = Random(seed)
        case = Case(rng)
        chain = owners(rng, case)
        pods, status = case.pods(chain[0]), pod_status(rng, case)
        for pod in pods:
            pod["status"] = status
            pod["metadata"]["labels"] = {"app": "train"}
            if "startTime" in status:
                pod["spec"] = pod["spec"] | {"nodeName": "n0"}
        name = f"{chain[0]['kind'].lower()}/ml/{chain[0]['metadata']['name']}"
        question = ["why", rng.choice([name, name, "pod/ml/train-0"]), *case.options]
        objects = [*case.cluster(), *pods]

        codes = [questions.ask([*objects, *chain[:n]], *question)[0] for n in range(len(chain) + 1)]

        failures += codes[0]
        if status["phase"] == "Failed" and question[1].startswith("replicaset/"):
            # The one exception: only the ReplicaSet shows that a pod which just failed is replaced.
            assert codes.pop(0) == int("--allow-waiting" not in question), (seed, question)
        assert codes == sorted(codes), (seed, question)
    assert failures > len(seeds) // 4
