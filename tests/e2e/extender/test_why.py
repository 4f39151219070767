"""`springtide why` queries the extender through the API server's proxy."""

import json
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.cli.main import run
from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender, shared_gpu_pod
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS
from tests.e2e.support.proxied_service import create_service, host_address
from tests.e2e.support.rbac import grant
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

NAME: Final = "extender"
NOTE: Final = "running extender"
Captured = pytest.CaptureFixture[str]

pytestmark = [pytest.mark.linux, pytest.mark.timeout(180)]


def run_why(plane: ControlPlane, capsys: Captured, *arguments: str) -> Any:
    """Run `why` and return its JSON output."""
    run(["why", *arguments, "--kubeconfig", plane.kubeconfig("admin"), "-o", "json"])
    return json.loads(capsys.readouterr().out)


RESTRICTED: Final = {
    "mode": "restricted",
    "whyIdentities": ["system:serviceaccount:kube-system:springtide-why"],
}


@pytest.mark.parametrize("access", [{}, RESTRICTED], ids=["open", "restricted"])
def test_why_queries_the_extender_via_the_api_server_or_falls_back_to_the_cluster(
    planes: PlaneFactory, tmp_path: Path, capsys: Captured, access: dict[str, Any]
) -> None:
    address, port = host_address(), free_port()
    plane = planes(PlaneOptions())
    pod = shared_gpu_pod("big", memory_mib=900_000, cores=10)
    plane.create(PODS, pod)
    grant(plane)
    create_service(plane, NAME, address, port, {"app.kubernetes.io/component": "hami-scheduler"})
    config = tmp_path / "extender.json"
    config.write_text(json.dumps({"kind": "ExtenderConfiguration", "access": access}))
    options = (f"--http_bind=0.0.0.0:{port}", f"--config={config}")

    with (
        running_fleet(plane, [gpu_node("gpu-1", cards=2)]),
        extender(plane, port, tmp_path / "extender.log", options=options),
    ):
        live = eventually(
            lambda: run_why(plane, capsys, "pod/big"),
            lambda report: NOTE in str(report["input"]["notes"]) and report["input"]["nodes"] == 1,
        )
        all_namespaces = run_why(plane, capsys, "pod/big", "-A")
    fallback = run_why(plane, capsys, "pod/big")

    reasons = [
        report["pods"][0]["verdicts"][0]["reason"] for report in (live, all_namespaces, fallback)
    ]
    assert reasons == ["2/2 CardInsufficientMemory"] * 3
    assert NOTE not in str(all_namespaces["input"]["notes"])
    assert NOTE not in str(fallback["input"]["notes"])
