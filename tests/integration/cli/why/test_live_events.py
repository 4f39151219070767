"""A live report asks only for the events that it needs, and does without them."""

import json

import pytest

from springtide.base.timestamps import format_timestamp
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.support.builders.queued_jobs import gpu_node
from tests.support.builders.statuses import stored_pod, warning
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig, status

EVENTS = "/api/v1/namespaces/default/events"
STARTING = stored_pod("train", node="a", phase="Pending")


def page(*events, more=""):
    body = {"kind": "EventList", "apiVersion": "v1", "metadata": {"continue": more}}
    return ListReply(body=json.dumps(body | {"items": events}).encode())


@pytest.fixture
def why(tmp_path, capsys):
    def execute(pods, replies=()):
        with api_server([gpu_node("a"), *pods]) as server:
            server.scripted[EVENTS] += replies
            run(["why", "-A", "-o", "json", "--kubeconfig", kubeconfig(tmp_path / "c", server.url)])
        requests = [request for request in server.requests if request.path.endswith("/events")]
        return json.loads(capsys.readouterr().out), requests

    return execute


def test_one_pod_gets_its_events_of_any_type_by_name(why):
    event = warning(STARTING, "FailedAttachVolume", "Multi-Attach error")
    event["lastTimestamp"] = format_timestamp(MachineWallClock().unix_s())

    report, (request,) = why([STARTING], [page(event)])

    assert "Multi-Attach error" in report["pods"][0]["answer"]
    terms = request.query["fieldSelector"].split(",")
    assert "involvedObject.name=train" in terms
    assert not any(term.startswith("type") for term in terms)


@pytest.mark.exhaustive
def test_no_event_is_requested_if_all_pods_have_started(why):
    assert why([stored_pod("train", node="a")])[1] == []


@pytest.mark.exhaustive
def test_many_namespaces_take_one_request_for_each_type(why):
    pods = [stored_pod(f"p{index}") for index in range(20)]
    for index, pod in enumerate(pods):
        pod["metadata"]["namespace"] = f"team-{index}"

    assert [request.path for request in why(pods)[1]] == ["/api/v1/events"] * 2


def test_a_long_list_of_events_is_cut_off(why):
    _, requests = why([STARTING], [page(more=str(index)) for index in range(1, 9)])

    assert [request.query["limit"] for request in requests] == ["500", "500"]


def test_a_snapshot_of_a_cluster_has_its_warnings(tmp_path, capsys):
    with api_server([gpu_node("a"), STARTING]) as server:
        server.scripted["/api/v1/events"].append(
            page(warning(STARTING, "FailedMount", "no secret"))
        )
        run(["snapshot", "--kubeconfig", kubeconfig(tmp_path / "c", server.url)])

    assert "no secret" in capsys.readouterr().out


def test_forbidden_events_are_a_note(why):
    report, _ = why([STARTING], [status(403, "events is forbidden")])

    assert report["problems"] == []
    assert any("Events were not read" in note for note in report["input"]["notes"])


@pytest.mark.parametrize("is_allowed", [True, False])
def test_the_warning_on_a_device_plugin_is_read_in_its_namespace(is_allowed, tmp_path, capsys):
    node = gpu_node("a", **{"nvidia.com/gpu.present": "true"})
    del node["status"]["capacity"]["nvidia.com/gpu"]
    plugin = stored_pod("nvidia-device-plugin-x", 0, node="a", phase="Pending")
    plugin["metadata"]["namespace"] = "gpu-operator"
    reply = page(warning(plugin, "FailedCreatePodSandBox", "no runtime"))
    path = "/api/v1/namespaces/gpu-operator/events"

    with api_server([node, plugin, stored_pod("train", owner="train")]) as server:
        server.date = "Sun, 01 Mar 2026 12:02:00 GMT"
        server.scripted[path].append(reply if is_allowed else status(403))
        run(["why", "job/train", "-ojson", "--kubeconfig", kubeconfig(tmp_path / "c", server.url)])

    text = capsys.readouterr().out
    assert ("no runtime" in text, server.count(path)) == (is_allowed, 1)
    assert "Events were not read" not in text
