"""The gauge that tells the alert on missing Targets which pods count."""

from unittest.mock import Mock

import pytest

from springtide.replicas.member.metrics import MEMBER_METRICS
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.member import Member


@pytest.mark.parametrize(
    ("state", "pod", "values"),
    [
        ({}, {}, [1]),
        ({"is_stopping": True}, {}, [1]),
        ({"is_starting": True}, {}, [0]),
        ({}, {"is_pod_ready": False}, [0]),
        ({}, {"is_alive": False}, [0]),
        ({}, {"boot": "another"}, []),
        ({"mode": ControllerMode.DRAIN_ALL}, {}, []),
        ({"mode": ControllerMode.OBSERVE}, {}, []),
    ],
)
def test_only_an_active_member_of_a_ready_pod_could_serve(state, pod, values):
    metric = next(metric for metric in MEMBER_METRICS if metric.name == "hpa_could_serve")
    snapshot = Snapshot(name="chat-0", members=(Member(id=0, name="chat-0", **pod),), **state)

    assert [value for _, value in metric.rows(Mock(snapshot=snapshot))] == values
