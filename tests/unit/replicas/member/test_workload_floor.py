"""Each member's `hpa_workload_floor` covers all pods, so that KEDA needs only one of them."""

import asyncio
import math

import pytest

from springtide.replicas.engine.export import undrained_members
from springtide.replicas.model.member import Member
from tests.support.harness.members import (
    fleet,
)
from tests.support.harness.serving.workload import SESSIONS_PER_POD, served

both_kinds = pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])


def floors(workload):
    return {pod.controller.snapshot().workload_floor for pod in workload.running} - {None}


@pytest.mark.parametrize(
    ("fields", "is_kept"),
    [
        pytest.param({}, False, id="drained"),
        pytest.param({"is_ready": True}, True, id="serving"),
        pytest.param({"is_alive": False}, True, id="crashed"),
        pytest.param({"started_ms": 0}, True, id="no sidecar yet"),
        pytest.param({"may_hold_state": True}, True, id="restarted"),
        pytest.param({"is_alive": False, "is_stopping": True}, False, id="terminating"),
    ],
)
def test_pod_counts_until_it_has_drained_or_terminates(fields, is_kept):
    member = Member(**{"id": 0, "name": "chat-0", "started_ms": 1, **fields})

    assert bool(undrained_members([member])) is is_kept


@both_kinds
@pytest.mark.virtual_time
async def test_floor_outlasts_the_crash_of_a_draining_sidecar_and_falls_after_the_drain(kind):
    async with served(kind, 2) as workload:
        workload.has_keda, workload.demand = True, 0
        for pod in workload.pods:
            pod.sessions = [math.inf]
        await workload.until(lambda: len(workload.endpoints) == 1)
        (victim,) = set(workload.pods) - set(workload.endpoints)

        await victim.kill_sidecar()
        for _ in range(60):
            await workload.run(1)
            assert floors(workload) == {2}
        victim.sessions = []

        await workload.until(lambda: workload.has_settled_at(1))
        assert workload.counts == [2, 1]


@both_kinds
@pytest.mark.virtual_time
async def test_update_does_not_raise_the_count(kind):
    async with served(kind, 2) as workload:
        workload.has_keda = True

        workload.update()

        await workload.until(lambda: workload.has_settled_at(2))
        assert workload.counts == [2]


@both_kinds
@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_loading_pod_blocks_neither_a_scale_up_nor_its_own_removal(kind):
    async with served(kind, 1) as workload:
        workload.has_keda, workload.load_s = True, math.inf

        workload.demand = 2 * SESSIONS_PER_POD
        await workload.until(lambda: workload.replicas == 2)
        workload.demand = 3 * SESSIONS_PER_POD
        await workload.until(lambda: workload.replicas == 3, timeout_s=900)
        workload.demand = 1

        await workload.until(lambda: workload.has_settled_at(1), timeout_s=1800)


@pytest.mark.virtual_time
async def test_member_exports_no_floor_while_it_cannot_see_the_store():
    async with fleet(2, load=150) as group:
        await asyncio.sleep(120)
        isolated = group.members["chat-0"]

        isolated.store.is_partitioned = True
        await asyncio.sleep(30)
        assert isolated.controller.snapshot().workload_floor is None

        isolated.store.is_partitioned = False
        await asyncio.sleep(30)
        assert isolated.controller.snapshot().workload_floor == 2
