"""KEDA's operator and metrics adapter inside the real node, which has no route out.

Its admission webhooks do not run, and both programs act as the administrator.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final
from urllib.error import HTTPError

from tests.e2e.support.autoscaler.addons import install_crds
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.kubelet.configuration import NODE_IP
from tests.e2e.support.kubelet.node import RealNode
from tests.e2e.support.replicas import autoscaling
from tools.addons.build import KEDA, addon_dir

OPERATOR, ADAPTER = KEDA
ADAPTER_PORT: Final = 6443
MISSING: Final = "There is no KEDA: run `make keda`."
_CERTIFICATES: Final = "/etc/keda"
_GRPC_ADDRESS: Final = "127.0.0.1:9666"
_ENVIRONMENT: Final = {
    "WATCH_NAMESPACE": "",
    "POD_NAMESPACE": "kube-system",
    "KEDA_CLUSTER_OBJECT_NAMESPACE": "kube-system",
    # The operator links the clouds' SDKs, which must not look for an instance's credentials.
    "AWS_ACCESS_KEY_ID": "dummy",
    "AWS_SECRET_ACCESS_KEY": "dummy",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
    "GCE_METADATA_HOST": "127.0.0.1:1",
    "MSI_ENDPOINT": "http://127.0.0.1:1",
}


def is_built() -> bool:
    return all(addon_dir(name).exists() for name in KEDA)


def shared_files() -> dict[str, Path]:
    """Return what `real_node` must share."""
    return {f"/opt/{name}": addon_dir(name) / name for name in KEDA}


@contextmanager
def running_keda(node: RealNode, host_port: int) -> Iterator[None]:
    """Run KEDA as the server of external metrics. `host_port` must lead to `ADAPTER_PORT`."""
    plane, box = node.plane, node.sandbox
    install_crds(plane, sorted(addon_dir(OPERATOR).glob("*.yaml")))
    # One certificate serves the API and both ends of the gRPC connection.
    pair = plane.authority.issue_cert("127.0.0.1", f"{autoscaling.NAME}.kube-system.svc")
    box.write(f"{_CERTIFICATES}/ca.crt", plane.ca_pem)
    box.write(f"{_CERTIFICATES}/tls.crt", pair.cert_chain_pems[0].bytes())
    box.write(f"{_CERTIFICATES}/tls.key", pair.private_key_pem.bytes())
    kubeconfig = node.kubeconfig("admin")
    flags = {
        OPERATOR: (
            f"--metrics-service-bind-address={_GRPC_ADDRESS}",
            "--metrics-bind-address=0",
            "--health-probe-bind-address=0",
        ),
        ADAPTER: (
            f"--metrics-service-address={_GRPC_ADDRESS}",
            f"--bind-address={NODE_IP}",
            f"--secure-port={ADAPTER_PORT}",
            "--port=0",
            f"--tls-cert-file={_CERTIFICATES}/tls.crt",
            f"--tls-private-key-file={_CERTIFICATES}/tls.key",
            f"--authentication-kubeconfig={kubeconfig}",
            f"--authorization-kubeconfig={kubeconfig}",
            f"--lister-kubeconfig={kubeconfig}",
        ),
    }
    environ = {**_ENVIRONMENT, "KUBECONFIG": kubeconfig}
    with ExitStack() as stack:
        for name, last_words in ((OPERATOR, "Starting workers"), (ADAPTER, "Serving securely")):
            command = (f"/opt/{name}", f"--cert-dir={_CERTIFICATES}", *flags[name])
            box.start(name, *command, environ=environ)
            _wait_for_log(node, name, last_words)
            stack.callback(box.stop, name)
        autoscaling.register(plane, host_port)
        yield


def _wait_for_log(node: RealNode, name: str, words: str) -> None:
    log = node.plane.processes.log(name)
    node.sandbox.wait_until(name, lambda: words in log.read_text())


def trigger_value(plane: ControlPlane, scaled_object: str, index: int) -> str | None:
    """Return what the HPA reads for a Prometheus trigger, or None if KEDA reports an error."""
    selector = f"labelSelector=scaledobject.keda.sh/name%3D{scaled_object}"
    path = f"{autoscaling.ROOT}/namespaces/default/s{index}-prometheus?{selector}"
    try:
        (item,) = plane.request("GET", path)["items"]
    except HTTPError as error:
        error.close()
        return None
    return str(item["value"])
