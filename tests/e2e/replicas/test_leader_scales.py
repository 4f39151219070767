"""A leader that sets the count, on the real API server. No controller runs here."""

import asyncio
import subprocess
import sys

import pytest

from springtide.edge import kube
from springtide.replicas.executors.errors import ActionFailedError
from springtide.replicas.executors.kube_scale import KubeScaleExecutor, ScaleTargetRef
from springtide.replicas.model.execution import ScaleRequest
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.replicas.leader_process import (
    CORE,
    TARGET_LOAD,
    WORKLOADS,
    leader_process,
    workload_object,
)
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.timeout(300)


@pytest.fixture(scope="module")
def plane(planes):
    return planes(PlaneOptions())


@pytest.mark.parametrize("has_managers", [True, False])
@pytest.mark.parametrize("resource", ["deployments", "statefulsets"])
def test_a_fence_fails_an_earlier_write_and_leaves_no_trace(plane, resource, has_managers):
    name = f"{resource}-{int(has_managers)}"
    plane.create("/api/v1/namespaces", {"metadata": {"name": name}})
    path = f"/apis/apps/v1/namespaces/{name}/{resource}"
    plane.create(path, workload_object("chat", 3))
    if not has_managers:
        plane.patch(f"{path}/chat", {"metadata": {"managedFields": [{}]}})

    async def work():
        options = kube.ConnectionOptions(kubeconfig=plane.kubeconfig("admin"))
        async with await kube.connect(options) as api:
            target = ScaleTargetRef(namespace=name, name="chat", resource=resource)
            former, leader = KubeScaleExecutor(api, target), KubeScaleExecutor(api, target)
            for _ in range(2):
                await former.read_count()
                await leader.fence(await leader.read_count())
                with pytest.raises(ActionFailedError, match="modified"):
                    await former.scale(ScaleRequest(generation=1, desired=1, current=3))
            assert await leader.read_count() == 3
            await leader.scale(ScaleRequest(generation=2, desired=2, current=3))

    asyncio.run(work())

    metadata = plane.request("GET", f"{path}/chat")["metadata"]
    assert metadata["generation"] == 2
    assert not [m for m in metadata.get("managedFields", []) if "springtide-" in m["manager"]]


@pytest.mark.linux
def test_the_leader_scales_up_and_doctor_reports_its_silent_peers(plane, tmp_path):
    def doctor():
        command = [sys.executable, "-m", "springtide", "doctor"]
        command += ["--kubeconfig", plane.kubeconfig("admin")]
        output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        return " ".join(output.split())

    def await_event(reason):
        path = f"{CORE}/events?fieldSelector=reason={reason}"
        return eventually(lambda: plane.request("GET", path)["items"], bool, timeout_s=90)[0]

    with leader_process(plane, tmp_path, peer_count=2) as (_, peers):
        peers.load = 2 * TARGET_LOAD
        event = await_event("ScaledUp")
        workload = plane.request("GET", f"{WORKLOADS}/chat")
        assert workload["spec"]["replicas"] == 6
        assert event["involvedObject"]["uid"] == workload["metadata"]["uid"]
        assert "LoadUnknown" not in doctor()

        peers.is_silent = True
        await_event("LoadUnknown")
        assert "chat-0 cannot reach chat-1, chat-2 (no response within 3 s)" in doctor()

        peers.is_silent = False
        await_event("ScalingResumed")
        assert "LoadUnknown" not in doctor()
