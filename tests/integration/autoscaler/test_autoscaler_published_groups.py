"""The offline commands on a cluster whose autoscaler has published its groups."""

import hashlib
import json

import pytest

from springtide.cli.main import run
from springtide.edge import kube
from springtide.edge.kube import ClusterDump
from springtide.edge.machine import MachineWallClock
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaleup.inputs import ScaleUpLimits
from springtide.runtime import virtual_time
from springtide.wire import published_groups
from springtide.wire.published_groups import PublishedGroups, decode_groups, encode_groups
from springtide.wire.source import InputSource
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, node_groups, stored
from tests.support.builders.scale_down import pod_on_card
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import (
    EPOCH_S,
    NODE_KIND,
    UNSCHEDULABLE,
    AutoscaledCluster,
)

CONFIG_MAPS = ("", "configmaps")


def published_cluster(target=0, seconds=200, **settings):
    """Return the objects of a cluster with the groups `sigma` and `omega`, and a pending pod."""

    async def scenario():
        cluster = AutoscaledCluster(sigma=Pool(target=target), omega=Pool())
        cluster.start(**settings)
        await cluster.run(seconds)
        return cluster.store

    store = virtual_time.run(scenario())
    pod = stored("train", {GPU: 1, GPU_MEMORY: 8000}, nodeSelector={"pool": "omega"})
    pod["status"]["conditions"] = [UNSCHEDULABLE]
    return {
        "Node": store.list_objects(NODE_KIND),
        "Pod": [pod],
        "ConfigMap": store.list_objects(CONFIG_MAPS),
    }


@pytest.fixture
def command(monkeypatch, capsys):
    """Run a command on objects as on a live cluster; return its JSON and all of its output."""

    def run_command(objects, *args, now_s=EPOCH_S + 200):
        pages = tuple(
            InputSource(
                f"cluster test, {kind.lower()}s",
                json.dumps({"apiVersion": "v1", "kind": f"{kind}List", "items": items}).encode(),
            )
            for kind, items in objects.items()
        )
        dump = ClusterDump(name="test", sources=pages, read_at_s=now_s)
        monkeypatch.setattr(kube, "dump_cluster", lambda *_, **__: dump)
        monkeypatch.setattr(kube, "list_events", lambda *_: ([], []))
        monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: now_s)
        run([*args, *(["--context=test"] if objects else [])])
        captured = capsys.readouterr()
        return json.loads(captured.out or "null"), captured.out + captured.err

    return run_command


def additions(plan):
    added = {group["name"]: group["sizeAfter"] - group["sizeBefore"] for group in plan["groups"]}
    return {name: count for name, count in added.items() if count}


def test_plan_scales_an_empty_group_whose_profile_only_the_autoscaler_has(command):
    plan, text = command(published_cluster(), "plan", "-ojson")
    assert additions(plan) == {"omega": 1}
    assert "those of the running autoscaler" in text


def test_plan_respects_the_cluster_wide_limit(command):
    objects = published_cluster(target=1, limits=ScaleUpLimits(nodes_total_max=1))
    assert additions(command(objects, "plan", "-ojson")[0]) == {}


@pytest.mark.exhaustive
def test_consolidate_knows_the_members(command):
    report, _ = command(published_cluster(target=1), "consolidate", "-ojson")
    assert [node["group"] for node in report["removable"]] == ["sigma"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["why", "groups"])
def test_other_commands_name_the_empty_group(command, name):
    assert "omega" in json.dumps(command(published_cluster(), name, "-ojson")[0])


def test_explicit_groups_win(command, tmp_path):
    path = tmp_path / "groups.json"
    path.write_text(json.dumps(node_groups(mine={"template": {"capacity": {"cpu": 1}}})))
    plan, _ = command(published_cluster(), "plan", "-ojson", f"--groups={path}")
    assert [group["name"] for group in plan["groups"]] == ["mine"]


def test_a_companion_leaves_the_other_pools_to_discovery(command):
    objects = published_cluster(target=2)
    data = objects["ConfigMap"][0]["data"]
    value = json.loads(data["groups"]) | {"isCompanion": True}
    other = value["objects"][0]["groups"][0]["nodeNames"].pop()
    for node in objects["Node"]:
        pool = "general" if node["metadata"]["name"] == other else "managed"
        node["metadata"]["labels"]["eks.amazonaws.com/nodegroup"] = pool
    data["groups"] = json.dumps(value)
    plan, _ = command(objects, "plan", "-ojson")
    assert {group["name"] for group in plan["groups"]} == {"sigma", "omega", "general"}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("key", "old", "new", "reason"),
    [
        ("groups", '"version":1', '"version":3', "they have version 3"),
        ("groups", '"version":1', '"gzip":"AAAA","version":1', "cannot be decoded"),
        ("groups", '"maxSize":', '"maxSize":-', "is negative"),
        ("groups", '"NodeGroups"', '"Pod"', "not one NodeGroups document"),
        ("status", "writer: springtide", "", "another autoscaler has taken over"),
        ("status", "2027-", "2026-", "has not reported since"),
    ],
)
def test_unusable_groups_are_reported_and_not_used(command, key, old, new, reason):
    objects = published_cluster()
    data = objects["ConfigMap"][0]["data"]
    data[key] = data[key].replace(old, new)
    plan, text = command(objects, "plan", "-ojson")
    assert additions(plan) == {}
    assert reason in text


def test_only_the_named_namespace_is_trusted(command):
    objects = published_cluster(namespace="tenant")
    plan, text = command(objects, "plan", "-ojson")
    assert additions(plan) == {}
    assert "pass --autoscaler-namespace" in text
    plan, _ = command(objects, "plan", "-ojson", "--autoscaler-namespace=tenant")
    assert additions(plan) == {"omega": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize("flags", [[], ["--anonymise"]])
def test_a_snapshot_gives_the_same_plan_later(command, tmp_path, flags):
    path = tmp_path / "snapshot.json"
    command(published_cluster(target=1), "snapshot", f"--output-file={path}", *flags)
    plan, _ = command({}, "plan", str(path), "-ojson", now_s=EPOCH_S + 9999)
    assert list(additions(plan).values()) == [1]
    assert {name in path.read_text() for name in ("sigma", "omega")} == {not flags}


@pytest.mark.virtual_time
async def test_groups_are_sent_only_when_they_change_and_hold_no_other_annotation():
    cluster = AutoscaledCluster(a=Pool(target=1))
    await cluster.run(130)
    (node,) = cluster.store.list_objects(NODE_KIND)
    secret = {"metadata": {"annotations": {"token": "hunter2"}}}
    cluster.store.merge(NODE_KIND, "", node["metadata"]["name"], secret)
    cluster.start(scales_down=False)
    await cluster.run(60)
    patch_data, patches = cluster.cluster.patch_data, []

    async def recording(target, data):
        patches.append(data)
        return await patch_data(target, data)

    cluster.cluster.patch_data = recording
    await cluster.run(300)
    assert {"groups" in patch for patch in patches} == {False}
    text = cluster.store.list_objects(CONFIG_MAPS)[0]["data"]["groups"]
    assert node["metadata"]["name"] in text
    assert "hunter2" not in text


def large_groups(groups, nodes):
    def digest(*parts):
        return hashlib.sha256(repr(parts).encode()).hexdigest()

    entries = [
        {
            "nodeNames": [f"gke-pool-{digest(group, node)[:24]}" for node in range(nodes)],
            "labels": {f"example.com/label-{index}": f"value-{index}" for index in range(100)},
            "devices": [f"GPU-{digest(group, -index)[:32]}" for index in range(8)],
        }
        for group in range(groups)
    ]
    return PublishedGroups(version=1, objects=({"groups": entries},))


@pytest.mark.exhaustive
def test_five_thousand_nodes_in_five_hundred_groups_fit():
    published = large_groups(500, 10)
    text = encode_groups(published)
    assert len(text) < published_groups.STORED_BYTES_MAX
    assert decode_groups(text) == published


@pytest.mark.exhaustive
def test_groups_that_do_not_fit_are_replaced_by_the_reason():
    with pytest.raises(published_groups.PublishedGroupsError, match="too large"):
        decode_groups(encode_groups(large_groups(10, 4000)))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("settings", "flags", "reason"),
    [
        ({}, [], None),
        ({"scales_down": False}, [], "ScaleDownDisabled"),
        ({"scale_down": ScaleDownOptions(gpu_utilization_threshold=0.01)}, [], "NotUnderutilized"),
        (
            {"scale_down": ScaleDownOptions(gpu_utilization_threshold=0.01)},
            ["--scale-down-gpu-utilization-threshold=0.5"],
            None,
        ),
    ],
)
def test_consolidate_follows_the_published_settings(command, settings, flags, reason):
    objects = published_cluster(target=2, **settings)
    nodes = [node["metadata"]["name"] for node in objects["Node"]]
    objects["Pod"] = [pod_on_card(f"web-{node}", node, 4000) for node in nodes]

    report, _ = command(objects, "consolidate", "-o", "json", *flags)

    assert len(report["removable"]) == (reason is None)
    assert reason is None or {node["reason"] for node in report["kept"]} == {reason}
