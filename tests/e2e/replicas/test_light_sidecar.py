"""The sidecar in light mode with a real API server. The tests call the hooks."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.replicas.apps.manifests import ManifestOptions
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.workload import WorkloadIdentity
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, assets, control_plane
from tests.e2e.support.replicas.light_process import PODS, create_pod, light_process
from tests.e2e.support.replicas.permissions import await_policy, grant_printed, pod_kubeconfig
from tests.support.harness.polling import consistently, eventually

PROGRAMS = assets()
HOOK = "/hpa/prestop?timeout=60"

pytestmark = [pytest.mark.skipif(PROGRAMS is None, reason=MISSING), pytest.mark.timeout(180)]


@pytest.fixture
def plane(tmp_path):
    assert PROGRAMS is not None
    with control_plane(PROGRAMS, tmp_path, PlaneOptions()) as running:
        yield running


def test_sidecar_outlasts_a_missing_role_sets_the_cost_and_drains_its_deleted_pod(plane, tmp_path):
    def cost():
        metadata = plane.request("GET", f"{PODS}/chat")["metadata"]
        return metadata.get("annotations", {}).get(COST_ANNOTATION)

    create_pod(plane, "chat")
    pod = plane.request("GET", f"{PODS}/chat")
    settings = ReplicaSettings(workload=WorkloadIdentity(name="chat", kind="Deployment"))
    options = ManifestOptions(
        namespace="default", service_account="chat", is_light=True, without=("ServiceAccount",)
    )
    with (
        ThreadPoolExecutor() as pool,
        light_process("chat", pod_kubeconfig(plane, pod), tmp_path) as sidecar,
    ):
        eventually(sidecar.log.read_text, lambda text: "needs get on pods" in text)
        grant_printed(plane, settings, options)
        await_policy(plane, pod)
        eventually(cost, lambda value: value == "-1000")
        sidecar.load = 5
        eventually(cost, lambda value: value == "4")
        assert "hpa_inflight_requests 5.0" in sidecar.get("/metrics")
        assert "not being deleted" in sidecar.get(HOOK)
        assert sidecar.drains == 0

        plane.request("DELETE", f"{PODS}/chat")
        hooks = [pool.submit(sidecar.get, HOOK) for _ in range(2)]
        eventually(lambda: sidecar.drains, bool)
        sidecar.process.terminate()
        consistently(lambda: [hook.done() for hook in hooks], lambda done: not any(done), for_s=7)
        sidecar.load = 0

        assert [hook.result() for hook in hooks] == ["drained", "drained"]
        assert sidecar.drains == 1
        assert sidecar.process.wait(30) == 0


def test_delay_holds_a_pod_that_is_not_deleted_even_after_the_sidecars_sigterm(plane, tmp_path):
    create_pod(plane, "chat")
    with (
        ThreadPoolExecutor() as pool,
        light_process("chat", str(plane.kubeconfig("admin")), tmp_path) as sidecar,
    ):
        delayed = pool.submit(sidecar.get, f"{HOOK}&delay=8")
        consistently(delayed.done, lambda is_done: not is_done, for_s=2)
        assert "not being deleted" in sidecar.get(f"{HOOK}&own=true")
        sidecar.process.terminate()
        consistently(delayed.done, lambda is_done: not is_done, for_s=2)

        assert "not being deleted" in delayed.result()
        assert sidecar.drains == 0
        assert sidecar.process.wait(30) == 0


def test_sidecar_without_credentials_serves_until_sigterm(tmp_path):
    with light_process("chat", str(tmp_path / "missing"), tmp_path) as sidecar:
        eventually(sidecar.log.read_text, lambda text: "no usable token" in text)
        assert sidecar.get("/readyz") == "ok"
        assert "light mode" in sidecar.get("/v1/status")
        sidecar.process.terminate()
        assert sidecar.process.wait(30) == 0
