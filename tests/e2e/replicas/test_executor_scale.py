"""The executor scaling a StatefulSet through a real API server."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.replicas.executor_process import ExecutorProcess, publish_metrics
from tests.support.fakes.prometheus_api import FakePrometheus, prometheus
from tests.support.harness.polling import eventually

SETS: Final = "/apis/apps/v1/namespaces/default/statefulsets"

pytestmark = pytest.mark.timeout(240)


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory) -> ControlPlane:
    """A control plane whose pods run nowhere."""
    return planes(PlaneOptions(has_controllers=True))


@pytest.fixture
def api() -> Iterator[FakePrometheus]:
    with prometheus() as server:
        yield server


def stateful_set(name: str) -> dict[str, object]:
    """Return a StatefulSet of one pod."""
    labels = {"app": name}
    container = {"name": "main", "image": "registry.invalid/work:1"}
    return {
        "metadata": {"name": name},
        "spec": {
            "replicas": 1,
            "serviceName": name,
            "podManagementPolicy": "Parallel",
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [container], "terminationGracePeriodSeconds": 0},
            },
        },
    }


def test_stateful_set_scales_up_at_once_and_down_one_replica_at_a_time(
    plane: ControlPlane, tmp_path: Path, api: FakePrometheus
) -> None:
    plane.create(SETS, stateful_set("chat"))
    publish_metrics(api, expect=4, generation=1)
    scale: dict[str, object] = {
        "k8sScale": {
            "namespace": "default", "name": "chat", "kubeconfig": str(plane.kubeconfig("admin")),
        }
    }  # fmt: skip
    with ExecutorProcess(tmp_path, api, scale, callTimeout="10s") as executor:
        executor.start()
        executor.wait_for_status(phase="Steady", observed=4)
        publish_metrics(api, expect=2, generation=2, members=4, serving={1, 2, 3})
        executor.wait_for_status(phase="Steady", observed=3, desired=3)
        publish_metrics(api, expect=2, generation=2, members=3, serving={1, 2})
        executor.wait_for_status(phase="Steady", observed=2)

        spec = eventually(
            lambda: plane.request("GET", f"{SETS}/chat"),
            lambda stored: stored["status"]["replicas"] == 2,
        )["spec"]
        assert spec["replicas"] == 2
        assert [entry["number"] for entry in executor.events("scale")] == [4, 3, 2]
        assert executor.metric("hpa_executor_unknown_outcome_total") == 0


def test_missing_scale_target_is_reported(
    plane: ControlPlane, tmp_path: Path, api: FakePrometheus
) -> None:
    publish_metrics(api, expect=4, generation=1)
    scale: dict[str, object] = {
        "k8sScale": {
            "namespace": "default", "name": "nobody", "kubeconfig": str(plane.kubeconfig("admin")),
        }
    }  # fmt: skip
    with ExecutorProcess(tmp_path, api, scale) as executor:
        executor.start()
        status = executor.wait_for_reason("The members cannot be observed")

        assert "statefulsets nobody" in status["why"]
        assert b"members failed" in executor.get("/readyz")


def test_pods_that_found_no_node_do_not_block_a_scale_down(
    plane: ControlPlane, tmp_path: Path, api: FakePrometheus
) -> None:
    workload = stateful_set("llm")
    workload["spec"]["replicas"] = 3
    plane.create(SETS, workload)
    publish_metrics(api, expect=1, generation=1, members=1, serving={1})
    scale: dict[str, object] = {
        "k8sScale": {
            "namespace": "default", "name": "llm", "kubeconfig": str(plane.kubeconfig("admin")),
        }
    }  # fmt: skip
    with ExecutorProcess(tmp_path, api, scale, callTimeout="10s") as executor:
        executor.start()
        executor.wait_for_status(phase="Steady", observed=1)

        assert [entry["number"] for entry in executor.events("scale")] == [2, 1]
