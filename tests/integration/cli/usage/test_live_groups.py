"""`usage` reads from a cluster what shows that a group is incomplete, and that its node is coming."""

import json

import pytest

from springtide.base.timestamps import format_timestamp
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.support.builders.half_started import job_pods, nodes
from tests.support.builders.lives import event
from tests.support.fakes.list_server import ListReply, api_server, kubeconfig


@pytest.mark.parametrize("scope", [("-A",), ("-n", "default")])
@pytest.mark.parametrize(("is_requested", "wasted"), [(False, 8), (True, 0)])
def test_group_is_waste_unless_an_event_requests_its_node(
    tmp_path, capsys, scope, is_requested, wasted
):
    now_s = MachineWallClock().unix_s()
    objects = [*nodes(1), *job_pods("train", ["n0", ""], args=["--nnodes=2"])]
    for pod in objects[1:]:
        pod["metadata"]["creationTimestamp"] = format_timestamp(now_s - 3600)
        pod["status"]["conditions"][0]["lastTransitionTime"] = format_timestamp(now_s - 3600)
    message, time = "pod triggered scale-up: [{gpu 1->2 (max: 6)}]", format_timestamp(now_s)
    request = event(objects[-1], "TriggeredScaleUp", message, time, by="cluster-autoscaler")
    events = {"kind": "EventList", "apiVersion": "v1", "items": [request] if is_requested else []}

    with api_server(objects) as server:
        reply = ListReply(body=json.dumps(events).encode())
        server.scripted["/api/v1/namespaces/default/events"].append(reply)
        path = kubeconfig(tmp_path / "config", server.url)
        run(["usage", "--kubeconfig", path, *scope, "-o", "json"])

    assert json.loads(capsys.readouterr().out)["bill"]["wasted"]["devices"] == wasted
