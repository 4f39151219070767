"""`plan`, `consolidate` and `why` recommend the same moves, and no pool both grows and shrinks."""

from collections import Counter
from random import Random

import pytest

from tests.support.builders import queued_jobs
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.scale_down import budget, report_of, running_pod
from tests.support.sampling import sampled

CARDS = {"a": 4, "b": 8}
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
SPECS = (*({},) * 8, {"unschedulable": True}, {"taints": [UNREACHABLE]})


def generate(seed):
    """Return two fragmented pools with waiting jobs, and by pod its pool, node and cards."""
    rng, objects, pods, groups = Random(seed), [], {}, {}
    for pool, cards in CARDS.items():
        size, selector = rng.randint(2, 7), {"nodeSelector": {"pool": pool}}
        groups[pool] = {
            "price": cards,
            "minSize": rng.choice((0, 0, size)),
            "maxSize": size + rng.choice((0, 1, 20, 20)),
        }
        labels = rng.choice(({}, {"karpenter.sh/nodepool": pool}))
        for node in (f"{pool}-{index}" for index in range(size)):
            objects.append(plain_node(node, {GPU: cards}, labels))
            objects[-1]["spec"] |= rng.choice(SPECS)
            for index in range(rng.choice((0, 1, 1, 1, 2, 2))):
                name, used = f"{node}-user-{index}", rng.choice((1, 1, cards // 2))
                owner = rng.choice(("ReplicaSet",) * 7 + ("",))
                objects.append(running_pod(name, node, {GPU: used}, owner=owner, **selector))
                pods[f"default/{name}"] = (node, used)
        for index in range(rng.randint(1, 2)):
            name, count = f"job{pool}{index}", rng.randint(1, 4)
            wanted = rng.choice((cards, cards, cards - 1, 2))
            if rng.random() < 0.3:
                objects.append(queued_jobs.volcano_job(name, count, wanted, **selector))
            else:
                objects.append(queued_jobs.batch_job(name, count, wanted, **selector))
            pods[name] = ("", wanted)
    objects += [node_groups(**groups), queued_jobs.queue("team", 1000)]
    return [*objects, budget(rng.choice((1, 3, 50, 50)))], pods


@pytest.mark.sampled
@pytest.mark.parametrize("seed", sampled(range(120), stride=6))
def test_no_pool_both_grows_and_shrinks(seed):
    objects, pods = generate(seed)

    plan, consolidation, why = (report_of(name, objects) for name in ("plan", "consolidate", "why"))

    bought = {group["name"]: group["sizeAfter"] - group["sizeBefore"] for group in plan["groups"]}
    moves = plan.get("moves", {"nodes": [], "added": +Counter(bought)})
    assert moves["added"].keys().isdisjoint(node["group"] for node in consolidation["removable"])

    reused = {node["name"]: node for node in moves["nodes"]}
    assert consolidation["reused"] == moves["nodes"]
    assert reused.keys().isdisjoint(node["name"] for node in consolidation["removable"])
    assert consolidation["saving"] == sum(CARDS[n["group"]] for n in consolidation["removable"])
    by_why = {node["name"]: node for job in why["jobs"] for node in job["reused"]}
    assert by_why.items() <= reused.items()
    assert by_why.keys() >= {name for name, node in reused.items() if node["evicted"]}

    # What is left on a reused node fits it, and the evicted pods fit the others in total.
    evicted = {pod for node in reused.values() for pod in node["evicted"]}
    assert len(evicted) <= objects[-1]["status"]["disruptionsAllowed"]
    for name, node in reused.items():
        staying = sum(n for pod, (on, n) in pods.items() if on == name and pod not in evicted)
        starting = sum(pods[pod.split("/")[1].split("-")[0]][1] for pod in node["starting"])
        assert staying + starting <= CARDS[name[0]]
    for pool, cards in CARDS.items():
        others = [node["name"] for node in consolidation["kept"] if node["group"] == pool]
        emptied = [name for name in others if reused.get(name, {}).get("evicted")]
        running = sum(used for node, used in pods.values() if node.startswith(pool))
        assert running <= cards * (len(others) - len(emptied))
