"""The output of `springtide doctor` on a cluster with long names, in a terminal of 80 columns."""

import json
import re
import sys

from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from springtide.wire.k8s.installation import INSTALLATION_RESOURCES
from tests.golden.expected import ROOT, assert_golden
from tests.support.builders.managed_cluster import managed_cluster
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig

WIDTH = 80
NOW_S = 1_800_000_000


def test_findings_fit_80_columns_with_whole_names(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: NOW_S)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", str(WIDTH))
    monkeypatch.setenv("NO_COLOR", "1")
    version = ListReply(body=json.dumps({"gitVersion": "v1.37.0-eks-1"}).encode())

    with api_server(managed_cluster()) as server:
        server.scripted["/version"].append(version)
        for resource in INSTALLATION_RESOURCES:
            empty = {"kind": f"{resource.kind}List", "metadata": {}, "items": []}
            server.scripted[resource.path("v1")].append(ListReply(body=json.dumps(empty).encode()))
        assert run(["doctor", "--kubeconfig", kubeconfig(tmp_path / "config", server.url)]) == 1

    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) <= WIDTH
    assert all(".compute.internal" in name for name in re.findall(r"ip-10\S*", text))
    assert_golden(ROOT / "tests" / "golden" / "real-names" / "doctor.eks.txt", text)
