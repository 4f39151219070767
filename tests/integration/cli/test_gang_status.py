"""`springtide gang status` lists the recent evictions."""

import json
import sys

import pytest

from springtide.base.timestamps import format_timestamp
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from springtide.wire.gang_evictions import RECENT_KEY
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig

PATH = "/api/v1/namespaces/kube-system/configmaps/springtide-gang-status"


def ago(seconds):
    return format_timestamp(MachineWallClock().unix_s() - seconds)


def entry(**fields):
    return {
        "time": ago(7300),
        "workload": "Job/team-a/train",
        "evictedFor": "Deployment/serving/chat",
        "reason": "Preempt",
        "pods": 2,
        "devices": 16,
        "resource": "nvidia.com/gpu",
        "lostDeviceHours": 8.0,
        "isAssumed": True,
    } | fields


def stored(*entries):
    return {RECENT_KEY: json.dumps({"version": 1, "entries": entries})}


@pytest.fixture
def status(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")

    def show(data, *flags):
        monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
        data = {"status": json.dumps({"time": ago(0)}), **data}
        body = json.dumps({"metadata": {"name": "springtide-gang-status"}, "data": data})
        with api_server([]) as server:
            server.scripted[PATH].append(ListReply(body=body.encode()))
            config = kubeconfig(tmp_path / "config", server.url)
            assert run(["gang", "status", f"--kubeconfig={config}", *flags]) == 0
        return capsys.readouterr().out

    return show


def test_the_table_fits_80_columns_and_marks_an_assumed_loss(status):
    fault = entry(evictedFor="", reason="Fault", lostDeviceHours=41.26, isAssumed=False)

    assert status(stored(entry(), fault)).splitlines()[-4:] == [
        "AGE  EVICTED           FOR                      PODS  DEVICES  LOST HOURS",
        "2h   Job/team-a/train  Deployment/serving/chat  2     16       ~8.0",
        "2h   Job/team-a/train  (Fault)                  2     16       41.3",
        "Lost hours are device hours. ~ is assumed: the job states no checkpoint.",
    ]


def test_a_move_is_shown_with_its_gang_and_its_step(status):
    move = {"replica": "ml/chat-1", "successor": "chat-2", "node": "b", "gang": "Job/ml/train"}
    data = {"status": json.dumps({"time": ago(0), "moves": [move | {"step": "Loading"}]})}

    assert "Moving ml/chat-1 to b for Job/ml/train: Loading chat-2." in status(data).splitlines()


def test_long_and_hostile_names_stay_text_within_the_width(status):
    text = status(stored(entry(workload=f"JobSet/team-a/{'x' * 40}", evictedFor="\x1b[2Jchat")))

    assert max(map(len, text.splitlines())) <= 80
    assert "\x1b" not in text
    assert "~8.0" in text


def test_json_has_the_entries_beside_the_counts(status):
    first = entry()

    report = json.loads(status(stored(first), "-o", "json"))

    assert (report["recentEvictions"], report["evictions"]) == ([first], {})


@pytest.mark.parametrize(("data", "problems"), [({}, 0), ({RECENT_KEY: '{"version": 2}'}, 1)])
def test_only_a_damaged_list_is_a_problem(status, data, problems):
    report = json.loads(status(data, "-o", "json"))

    assert (report["recentEvictions"], len(report["problems"])) == ([], problems)
