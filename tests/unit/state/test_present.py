"""One node does not set the present of a dump, and a snapshot has the present of its source."""

import json

import pytest

from springtide.base.timestamps import format_timestamp
from springtide.state.present import present_s
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.queued_jobs import gpu_node
from tests.support.builders.statuses import at, stored_pod, warning
from tests.support.harness.reports import Reports

POD = stored_pod("train", node="a", phase="Pending")


def node(name, minutes, ready="True"):
    value = gpu_node(name)
    condition = {"type": "Ready", "status": ready, "lastHeartbeatTime": at(minutes)}
    value["status"]["conditions"] = [condition]
    return value


def event(minutes, about=POD, component="kubelet"):
    return warning(about, "Failed", "no", minutes=minutes, component=component)


def present(text):
    return format_timestamp(present_s(decode([InputSource("dump", text.encode())])))


CASES = {
    "one node is ahead": ([node("a", 20), node("b", 2), node("c", 1)], 2),
    "two nodes agree": ([node("a", 20), node("b", 20), node("c", 1)], 20),
    "its events are ahead too": ([node("a", 20), node("b", 2), event(21)], 2),
    "the pod of an event is gone": ([node("a", 2), node("b", 2), event(21, stored_pod("x"))], 2),
    "an event confirms a heartbeat": ([node("a", 1), node("b", 4), event(3)], 3),
    "a controller is trusted": ([node("a", 1), node("b", 1), event(4, component="csi")], 4),
    "the API server is trusted": ([node("a", -4), node("b", -3)], 0),
    "a single node": ([node("a", 20)], 20),
    "a single node's event": ([node("a", 20), event(23) | {"type": "Normal"}], 23),
    "the other node is lost": ([node("a", 20), node("b", -900, "Unknown")], 20),
}


@pytest.mark.parametrize(("objects", "minutes"), CASES.values(), ids=CASES)
def test_the_present_of_a_dump_is_the_latest_confirmed_time(objects, minutes):
    assert present(json.dumps([POD, *objects])) == at(minutes)


@pytest.mark.parametrize("flags", [(), ("--anonymize",)])
@pytest.mark.parametrize("case", ["one node is ahead", "a single node's event"])
def test_a_snapshot_has_the_present_of_its_dump(case, flags, tmp_path, capsys):
    objects, minutes = CASES[case]

    _, snapshot = Reports(tmp_path, capsys).text("snapshot", [POD, *objects], *flags)

    assert present(snapshot) == at(minutes)
