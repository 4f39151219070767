"""The preempt verb over HTTP."""

import msgspec
import pytest

from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import FakeCluster, running_extender
from tests.support.harness.loopback import call


@pytest.mark.parametrize(
    ("field", "victim"),
    [("NodeNameToMetaVictims", {"UID": "u"}), ("NodeNameToVictims", {"metadata": {"uid": "u"}})],
)
@pytest.mark.real_time
async def test_both_forms_of_victims_are_returned_as_uids(field: str, victim: object) -> None:
    cluster = FakeCluster()
    cluster.add_node("n1")
    pod, victims = cluster.add_pod("p", gpu=1), {"Pods": [victim], "NumPDBViolations": 1}
    malformed = msgspec.json.encode({"Pod": pod, field: {"n1": {"Pods": [{}]}}})

    async with running_extender(MemoryCluster(cluster.store)) as extender:
        result = await extender.post(
            "/preempt", {"Pod": pod, field: {"n1": victims, "cpu": victims}}
        )
        error = await call(extender.calls, "POST", "/preempt", malformed)

    expected = {"n1": {"Pods": [{"UID": "u"}], "NumPDBViolations": 1}}
    assert result == {"NodeNameToMetaVictims": expected}
    assert (error.status, error.body.strip()) == (400, b"a victim in Pods has no UID")
