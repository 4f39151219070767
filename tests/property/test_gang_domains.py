"""A colocated gang is placed exactly when some topology domain can take it."""

import json
import random

import pytest

from springtide.cli.main import run

ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"


def node(name, zone, cpus):
    amounts = {"cpu": str(cpus), "memory": "64Gi", "pods": "110"}
    ready = [{"type": "Ready", "status": "True"}]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {ZONE: zone, HOST: name}},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": ready},
    }


def pod(name, cpus, metadata, spec):
    main = {"name": "main", "resources": {"requests": {"cpu": str(cpus)}}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "ml", "uid": name, **metadata},
        "spec": {"containers": [main], **spec},
    }


def gang(name, size, key, *, has_leader=False):
    """Yield pods that follow each other, or else a leader that is listed last."""
    term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": name}}}
    spec = {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
    for index in range(size):
        is_leader = has_leader and index == size - 1
        labels = {"app": name} if is_leader or not has_leader else {}
        metadata = {"labels": labels, "annotations": {"springtide.io/gang": name}}
        yield pod(f"{name}-{index}", 1, metadata, {} if is_leader else spec)


@pytest.mark.sampled
@pytest.mark.parametrize("has_leader", [False, True])
@pytest.mark.parametrize("key", [ZONE, HOST])
@pytest.mark.parametrize("seed", range(12))
def test_every_domain_is_tried(seed, key, has_leader, tmp_path, capsys):
    rng = random.Random(seed)
    size = rng.randint(2, 7)
    items, groups, now, later = list(gang("ring", size, key, has_leader=has_leader)), [], [], []
    for zone in "abc":
        cpus, more = rng.randint(2, 6), rng.randint(0, 2)
        free = rng.randint(0, cpus)
        items += [node(zone, zone, cpus), pod(zone, cpus - free, {}, {"nodeName": zone})]
        groups.append(
            {"name": zone, "nodeSelector": {"matchLabels": {ZONE: zone}}, "maxSize": 1 + more}
        )
        now.append(free)
        later.append(free + more * cpus if key == ZONE else cpus if more else free)
    items.append({"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups})
    (tmp_path / "all.yaml").write_text("---\n" + "\n---\n".join(map(json.dumps, items)))

    code = run(["plan", str(tmp_path), "-o", "json"])

    report = json.loads(capsys.readouterr().out)
    scaled_up = {group["name"] for group in report["groups"] if group["sizeAfter"] > 1}
    assert code == (size > max(later))
    assert report["gangs"][0]["running"] == min(size, max(later))
    assert bool(scaled_up) == (max(now) < size <= max(later))
    assert len(scaled_up | {fit["node"] for fit in report["fitting"]}) == 1 - code
    assert run(["why", "-f", str(tmp_path), "ml/ring-" + str(size - 1)]) == (size > max(now))
