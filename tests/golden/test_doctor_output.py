"""The output of `springtide doctor` on a cluster with long names, in a terminal of 80 columns."""

import json
import re
import sys
from email.utils import formatdate

import pytest

from springtide.base.taints import SCHEDULER_TAINT
from springtide.base.timestamps import parse_timestamp
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from springtide.wire.k8s.installation import INSTALLATION_RESOURCES
from tests.golden.expected import ROOT, assert_golden
from tests.support.builders import shared_cards as cards
from tests.support.builders.managed_cluster import managed_cluster
from tests.support.builders.pools import custom, node, node_pool
from tests.support.builders.statuses import NOON
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig

WIDTH = 80
NOW_S = 1_800_000_000
OVERLAY = {"capacity": {cards.MEMORY: "15360", cards.CORES: "100"}}
BESIDE_A_COMPANION = {
    "totals": [*cards.used_node(7000, advertises=True), cards.companion_status(minutes=0)],
    "overlay": [
        node_pool(("node.kubernetes.io/instance-type", "In", "g4dn.xlarge")),
        custom("karpenter.sh/v1alpha1", "NodeOverlay", "hami", OVERLAY),
        cards.companion_status("gpu", label=cards.KARPENTER, minutes=0),
    ],
}


def doctor(objects, now_s, tmp_path, monkeypatch, *, date=None):
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: now_s)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", str(WIDTH))
    monkeypatch.setenv("NO_COLOR", "1")
    version = ListReply(body=json.dumps({"gitVersion": "v1.37.0-eks-1"}).encode())

    with api_server(objects) as server:
        server.date = date
        server.scripted["/version"].append(version)
        for resource in INSTALLATION_RESOURCES:
            empty = {"kind": f"{resource.kind}List", "metadata": {}, "items": []}
            server.scripted[resource.path("v1")].append(ListReply(body=json.dumps(empty).encode()))
        return run(["doctor", "--kubeconfig", kubeconfig(tmp_path / "config", server.url)])


def test_findings_fit_80_columns_with_whole_names(tmp_path, monkeypatch, capsys):
    assert doctor(managed_cluster(), NOW_S, tmp_path, monkeypatch) == 1

    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= WIDTH
    assert all(".compute.internal" in name for name in re.findall(r"ip-10\S*", text))
    assert_golden(ROOT / "tests" / "golden" / "real-names" / "doctor.eks.txt", text)


@pytest.mark.parametrize("name", BESIDE_A_COMPANION)
def test_double_purchases_fit_80_columns(name, tmp_path, monkeypatch, capsys):
    now_s = parse_timestamp(NOON)
    date = formatdate(now_s, usegmt=True)

    assert doctor(BESIDE_A_COMPANION[name], now_s, tmp_path, monkeypatch, date=date) == 1

    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= WIDTH
    assert_golden(ROOT / "tests" / "golden" / "real-names" / f"doctor.{name}.txt", text)


def test_many_fenced_nodes_fit_80_columns(tmp_path, monkeypatch, capsys):
    taints = [{"key": SCHEDULER_TAINT, "value": "springtide-gang", "effect": "NoSchedule"}]
    names = (f"ip-10-0-{index}-17.eu-central-1.compute.internal" for index in range(200))
    nodes = [node(name, {}, taints=taints) for name in names]

    assert doctor(nodes, NOW_S, tmp_path, monkeypatch) == 1

    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= WIDTH
    assert_golden(ROOT / "tests" / "golden" / "real-names" / "doctor.fenced.txt", text)
