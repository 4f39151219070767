"""`springtide why` queries the extender through the API server's proxy."""

import json
import socket
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.cli.main import run
from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender, shared_gpu_pod
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.rbac import grant
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

NAME: Final = "extender"
MERGE: Final = "application/merge-patch+json"
NOTE: Final = "running extender"
Captured = pytest.CaptureFixture[str]

pytestmark = pytest.mark.timeout(180)


def host_address() -> str:
    """Return a non-loopback address of this machine, which API servers require of endpoints."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            # Nothing is sent: this only selects a route.
            probe.connect(("192.0.2.1", 9))
        except OSError:
            return ""
        address: str = probe.getsockname()[0]
    return "" if address.startswith("127.") else address


def create_service(plane: ControlPlane, address: str, port: int) -> None:
    """Create the extender's Service, as the chart has it, with the one pod behind it."""
    replica = a_pod("extender-0", nodeName="elsewhere")
    pods = "/api/v1/namespaces/kube-system/pods"
    replica["metadata"]["namespace"] = "kube-system"
    plane.create(pods, replica)
    addresses = {"podIP": address, "podIPs": [{"ip": address}]}
    plane.request("PATCH", f"{pods}/extender-0/status", {"status": addresses}, content_type=MERGE)
    labels = {"app.kubernetes.io/component": "hami-scheduler"}
    ports = [{"name": "http", "port": port}]
    plane.create(
        "/api/v1/namespaces/kube-system/services",
        {"metadata": {"name": NAME, "labels": labels}, "spec": {"ports": ports}},
    )
    plane.create(
        "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices",
        {
            "metadata": {"name": NAME, "labels": {"kubernetes.io/service-name": NAME}},
            "addressType": "IPv4",
            "endpoints": [
                {
                    "addresses": [address],
                    "conditions": {"ready": True},
                    "targetRef": {"kind": "Pod", "name": "extender-0", "namespace": "kube-system"},
                }
            ],
            "ports": ports,
        },
    )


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
    if not address:
        pytest.skip("not applicable: this machine has no address but the loopback one")
    plane = planes(PlaneOptions())
    pod = shared_gpu_pod("big", memory_mib=900_000, cores=10)
    plane.create(PODS, pod)
    grant(plane)
    create_service(plane, address, port)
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
