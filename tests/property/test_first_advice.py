"""Following the first advice starts the whole job, unless the advice says that it is not enough."""

import re
from collections import Counter
from random import Random

import pytest

from tests.support.builders.queued_jobs import GPU, batch_job, gpu_node, pod_spec
from tests.support.builders.statuses import stored_pod
from tests.support.harness.reports import Reports
from tests.support.sampling import exhaustive

NOT_ENOUGH = re.compile(
    "For one pod|alone does not start|still wait|may take that room|of its pods then fit"
)
TAINT = {"key": "dedicated", "effect": "NoSchedule"}
CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


class Cluster:
    def __init__(self, rng):
        self.nodes, self.pods, self.groups = {}, {}, {}
        for pool in ("a", "b")[: rng.randint(1, 2)]:
            size, is_tainted = rng.randint(1, 3), rng.random() < 0.25
            for index in range(size):
                node = self.add_node(f"{pool}{index}", pool)
                node["spec"]["taints"] = [TAINT] * is_tainted
                if index and rng.random() < 0.2:
                    node["spec"] = {
                        "unschedulable": True,
                        "taints": [*node["spec"]["taints"], CORDON],
                    }
                for gpus in rng.choice([[], [8], [8], [4, 4], [6], [2]]):
                    self.add_pod(
                        gpus, node=node["metadata"]["name"], tolerations=[{"operator": "Exists"}]
                    )
            if rng.random() < 0.7:
                selector = {"matchLabels": {"team": pool}}
                limit = size + rng.choice([0, 0, 1])
                self.groups[pool] = {"name": pool, "maxSize": limit, "nodeSelector": selector}
        if rng.random() < 0.3:
            self.add_pod(8)
        selector = rng.choice([{}, {"team": "a"}] * 5 + [{"team": "c"}])
        self.job = batch_job(
            "train",
            rng.choice([1, 1, 2, 2, 3, 5]),
            rng.choice([4, 8] * 5 + [16]),
            nodeSelector=selector,
        )
        self.job["metadata"] |= {"namespace": "default", "uid": "uid-train"}
        self.job["metadata"]["creationTimestamp"] = "2026-03-01T12:00:30Z"
        self.spec = self.job["spec"]["template"]["spec"]

    def add_node(self, name, pool, gpus=8):
        node = self.nodes[name] = gpu_node(name, team=pool)
        node["status"]["capacity"][GPU] = str(gpus)
        return node

    def add_pod(self, gpus, **fields):
        name = f"other{len(self.pods)}"
        self.pods[name] = stored_pod(name, gpus, **fields)
        self.pods[name]["metadata"]["ownerReferences"] = [
            {"kind": "ReplicaSet", "name": name, "uid": f"rs-{name}", "controller": True}
        ]

    def objects(self):
        groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups"}
        pools = [groups | {"groups": list(self.groups.values())}] * bool(self.groups)
        return [*self.nodes.values(), *self.pods.values(), *pools, self.job]

    def follow(self, advice, verdict):
        kind, text = advice["kind"], advice["text"]
        if kind in {"RaiseMaxSize", "LargerGroup"}:
            pool, size = re.search(r"group (\w) from \d+ to (\d+)", text).groups()
            self.groups[pool]["maxSize"] = int(size)
        elif kind == "AddNode":
            for added in verdict["scaleUp"]:
                for index in range(added["nodes"]):
                    self.add_node(f"new-{added['group']}{index}", added["group"])
        elif kind == "AddNodes":
            for index in range(6):
                self.add_node(f"new{index}", self.spec["nodeSelector"].get("team", "new"), 16)
        elif kind == "AddToleration":
            self.spec["tolerations"] = [{"key": TAINT["key"], "operator": "Exists"}]
        elif kind == "DropNodeSelector":
            self.spec["nodeSelector"] = {}
        elif kind == "AskLess":
            gpus = int(re.search(r"(\d+) instead of", text)[1])
            self.spec["containers"] = pod_spec(gpus)["containers"]
        elif kind == "RestoreNode":
            for name in re.findall(r"\b[ab]\d", advice["command"] or text):
                spec = self.nodes[name]["spec"]
                keeps_taint = "tainted" not in text
                spec |= {"unschedulable": False, "taints": spec["taints"][:-1] * keeps_taint}
        elif kind == "MovePods":
            for move in (move for node in verdict["reused"] for move in node["moves"]):
                self.pods[move["pod"].partition("/")[2]]["spec"]["nodeName"] = move["destination"]
        else:
            assert kind in {"ReleaseDevices", "FreePods"}, advice
            for name in re.findall(r"other\d+", text):
                del self.pods[name]


@pytest.mark.exhaustive
@pytest.mark.parametrize("seeds", [range(40), exhaustive(range(40, 700))])
def test_the_first_advice_starts_the_job(tmp_path, capsys, seeds):
    reports, followed = Reports(tmp_path, capsys), Counter()
    for seed in seeds:
        cluster = Cluster(Random(seed))
        verdict = reports.job(cluster.objects(), "job/default/train")
        if verdict["verdict"] in {"StartsNow", "Unknown"}:
            continue
        assert verdict["advice"], (seed, verdict["answer"])
        advice = verdict["advice"][0]
        if NOT_ENOUGH.search(advice["text"]):
            continue

        cluster.follow(advice, verdict)
        after = reports.job(cluster.objects(), "job/default/train")

        starts = (after["provisional"] or after["verdict"]) in {"StartsNow", "StartsAfterScaleUp"}
        assert starts, (seed, verdict["answer"], advice["text"], after["answer"])
        followed[advice["kind"]] += 1
    assert len(followed) >= 4, followed
