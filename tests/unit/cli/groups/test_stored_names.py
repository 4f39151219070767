"""A stored name of a group matches its nodes, however their pool is split today."""

import json
from pathlib import Path

import pytest
import yaml

from springtide.cli.main import run
from springtide.model.node_labels import (
    EKS_POOL,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    ZONE,
)
from springtide.wire.catalog.prices import list_price
from tests.support.builders.pools import added, node, node_groups, node_pool, notes, pods

TYPE = "g5.2xlarge"
LISTED = list_price(TYPE)
ZONAL_POD = pods(1, {"cpu": "1"}, name="other", nodeSelector={ZONE: "z-a"})
either_split = pytest.mark.parametrize("unrelated", [[], ZONAL_POD], ids=["whole", "split"])


def nodes(pool="gpu", zones="ab", instance_type=TYPE, **fields):
    labels = {EKS_POOL: pool, INSTANCE_TYPE: instance_type}
    return [node(f"{pool}.{zone}", labels | {ZONE: f"z-{zone}"}, **fields) for zone in zones]


def priorities(rules):
    metadata = {"name": "cluster-autoscaler-priority-expander", "namespace": "kube-system"}
    data = {"priorities": yaml.safe_dump(rules)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def prices(rows):
    Path("prices.csv").write_text("\n".join(["group,price", *rows.split()]))
    return "--prices", "prices.csv"


def written(objects):
    Path("in.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return "in.json"


def node_prices(usage):
    return [row["price"] for row in usage["nodes"]]


@either_split
@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ("gpu,3", [3, 3]),
        ("gpu-z-a,3 gpu-z-b,4", [3, 4]),
        ("gpu,3 gpu-z-b,4", [3, 4]),
        ("gpu-z-b,4", [LISTED, 4]),
        (f"gpu-{TYPE}-z-a,0 gpu-{TYPE},4", [0, 4]),
    ],
)
def test_node_has_the_price_of_its_most_specific_row(report, unrelated, rows, expected):
    usage = report("usage", [*nodes(), *unrelated], *prices(rows))
    assert node_prices(usage) == expected
    assert "prices group" not in notes(usage)


@either_split
def test_equally_specific_rows_do_not_depend_on_the_split(report, unrelated):
    usage = report("usage", [*nodes(), *unrelated], *prices(f"gpu-z-a,3 gpu-{TYPE},4"))
    assert node_prices(usage) == [4, 4]


@either_split
def test_row_of_a_pool_does_not_price_a_pool_with_a_shorter_name(report, unrelated):
    cluster = [*nodes(), *nodes(f"gpu-{TYPE}"), *unrelated]
    assert node_prices(report("usage", cluster, *prices(f"gpu-{TYPE},3"))) == [3, 3, LISTED, LISTED]
    assert node_prices(report("usage", cluster, *prices("gpu,3"))) == [LISTED, LISTED, 3, 3]


def test_row_of_a_written_group_prices_no_other_group_of_its_pool(report):
    groups = node_groups(
        {"name": "gpu", "maxSize": 1, "nodeNames": ["gpu.a"]},
        {"name": "gpu-z-b", "maxSize": 1, "nodeNames": ["gpu.b"]},
    )
    assert node_prices(report("usage", [*nodes(), groups], *prices("gpu,3"))) == [3, LISTED]


@either_split
def test_rows_of_a_node_pool_match_whichever_types_and_zones_are_offered(report, unrelated):
    labels = {KARPENTER_POOL: "gpu", INSTANCE_TYPE: TYPE, ZONE: "z-a"}
    running = node("n", labels | {KARPENTER_CAPACITY_TYPE: "on-demand"})
    pool = node_pool((INSTANCE_TYPE, "In", TYPE, "g5.xlarge"), (ZONE, "In", "z-a", "z-b"))
    cluster = [running, pool, *unrelated]
    for row in (f"gpu-{TYPE}", f"gpu-{TYPE}-z-a"):
        usage = report("usage", cluster, *prices(f"{row},3 gpu-g5.xlarge,9"))
        assert node_prices(usage) == [3]
        assert "prices group" not in notes(usage)


@pytest.mark.parametrize("flags", [(), ("--expander", "price")])
def test_new_node_in_any_zone_has_the_highest_price(report, flags):
    result = report("plan", [*nodes(), *pods(3)], *prices("gpu-z-a,3 gpu-z-b,4"), *flags)
    assert (added(result), result["price"]) == ({"gpu": 1}, 4)


@pytest.mark.parametrize("dear", "ab")
def test_consolidate_removes_the_node_of_the_dearer_zone(report, dear):
    running = [pods(1, name=zone, nodeName=f"gpu.{zone}")[0] for zone in "ab"]
    for pod in running:
        owner = {"kind": "ReplicaSet", "name": "web", "uid": "web", "controller": True}
        pod["metadata"]["ownerReferences"] = [owner]
    result = report("consolidate", [*nodes(gpus=4), *running], *prices(f"gpu,3 gpu-z-{dear},4"))
    assert [(row["name"], row["price"]) for row in result["removable"]] == [(f"gpu.{dear}", 4)]


@pytest.mark.parametrize(
    "command",
    [
        *("usage -o csv", "usage -o json", "plan -o name", "consolidate -o name"),
        *("usage", "plan", "consolidate", "ui --export page.html"),
    ],
)
@pytest.mark.parametrize(("row", "count"), [("gpu-z-a", 0), ("gpu-z-c", 1)])
def test_unused_row_is_reported_once_in_every_format(capsys, command, row, count):
    run([*command.split(), written(nodes()), *prices(f"{row},3")])
    printed = capsys.readouterr()
    text = printed.err if " " in command else printed.out + printed.err
    assert text.count(f"prices.csv prices group {row},") == count


@either_split
@pytest.mark.parametrize(
    ("rules", "pool"),
    [
        ({50: ["^gpu$"]}, "gpu"),
        ({50: ["^gpu-z-b$"]}, "gpu"),
        ({50: ["gpu-.*"]}, "gpu"),
        ({50: ["^gpu-z-c$"]}, "cheap"),
        ({50: ["g5"]}, "cheap"),
    ],
)
def test_priority_matches_the_name_with_or_without_the_zone(report, unrelated, rules, pool):
    config = priorities({1: [".*"], 10: ["cheap"], **rules})
    cluster = [*nodes(), *nodes("cheap", "a"), *pods(4), *unrelated, config]
    (group,) = added(report("plan", cluster, "--expander=priority"))
    assert group.startswith(pool)


def test_priority_of_a_zone_comes_before_that_of_its_pool(report):
    config = priorities({50: ["^gpu$"], 5: ["gpu-z-a"]})
    cluster = [*nodes(), *pods(3), *ZONAL_POD, config]
    assert added(report("plan", cluster, "--expander=priority")) == {"gpu-z-b": 1}


@pytest.mark.parametrize(("pattern", "size"), [("gpu-z-b", 2), ("gpu-z-c", 1)])
def test_anonymized_snapshot_keeps_the_priority_of_a_zone(cli, report, pattern, size):
    config = priorities({10: ["cheap"], 50: [pattern]})
    _, text = cli("snapshot", [*nodes(), *nodes("cheap", "a"), *pods(4), config], "--anonymize")
    groups = report("plan", json.loads(text)["items"], "--expander=priority")["groups"]
    assert [g["sizeBefore"] for g in groups if g["sizeAfter"] > g["sizeBefore"]] == [size]


@either_split
@pytest.mark.parametrize(("name", "labels"), [("gpu", {}), ("gpu-z-b", {ZONE: "z-b"})])
def test_profile_is_captured_from_the_nodes_of_either_name(capsys, unrelated, name, labels):
    path = written([*nodes(hami_mib=24000), *unrelated])
    assert run(["profile", "capture", "-f", path, "--group", name]) == 0
    profile = yaml.safe_load(capsys.readouterr().out)
    assert profile["metadata"]["name"] == name
    assert profile["spec"]["nodeSelector"] == {"matchLabels": {EKS_POOL: "gpu", **labels}}
