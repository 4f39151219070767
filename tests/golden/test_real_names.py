"""The reports on a production-like cluster, in a terminal of 80 columns."""

import json
import re
import sys
from pathlib import Path

import pytest

from bench import realistic_cluster
from springtide.cli.main import run
from tests.golden.expected import assert_golden

GOLDEN = Path(__file__).resolve().parent / "real-names"
WIDTH = 80
NODES = 30
CASES = {
    "plan": "plan peak",
    "headroom": "headroom peak",
    "usage": "usage peak",
    "usage-by-node": "usage night --by node",
    "usage-by-workload": "usage peak --by workload -l app",
    "consolidate": "consolidate night",
}


def with_eks_names(items: list[dict]) -> str:
    """Return a dump whose nodes and namespaces have names as long as those of a real cluster."""
    nodes = [item["metadata"] for item in items if item["kind"] == "Node"]
    names = {
        node["name"]: f"ip-10-40-{100 + index}-{200 - index}.us-east-1.compute.internal"
        for index, node in enumerate(nodes)
    }
    for node in nodes:
        node["name"] = node["labels"][realistic_cluster.HOST] = names[node["name"]]
    for fields in (
        part for item in items for part in (item.get("spec"), item["metadata"].get("annotations"))
    ):
        for key in (fields or {}).keys() & {"nodeName", "hami.io/vgpu-node"}:
            fields[key] = names[fields[key]]
    return json.dumps({"kind": "List", "items": items}).replace("team-", "foundation-models-")


@pytest.fixture(scope="module", params=["short", "eks"])
def dumps(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("dumps") / request.param
    folder.mkdir()
    for name in ("peak", "night"):
        text = realistic_cluster.dump(NODES, is_night=name == "night")
        if request.param == "eks":
            text = with_eks_names(json.loads(text)["items"])
        (folder / name).write_text(text)
    return folder


@pytest.mark.sampled
@pytest.mark.parametrize("case", CASES)
def test_report_fits_80_columns_with_whole_names(case, dumps, monkeypatch, capsys):
    command, dump, *flags = CASES[case].split()
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", str(WIDTH))
    monkeypatch.setenv("NO_COLOR", "1")

    run([command, str(dumps / dump), *flags])

    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= WIDTH
    assert all(".compute.internal" in name for name in re.findall(r"ip-10\S*", text))
    assert_golden(GOLDEN / f"{case}.{dumps.name}.txt", text)
