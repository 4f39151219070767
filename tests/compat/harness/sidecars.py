"""Start `replicas run` for a pod of the workload `game/chat` in a fake cluster, or on etcd."""

from contextlib import contextmanager

from tests.compat.harness.loopback import free_endpoint
from tests.compat.harness.workspace import SPRINGTIDE


def run_light(workspace, cluster, name, gauge, *flags):
    page = ["--metrics-url", f"{workspace.stub_url}/vllm/metrics", "--gauge", gauge]
    return run_light_with(workspace, cluster, name, *page, *flags)


@contextmanager
def run_light_with(workspace, cluster, name, *flags):
    endpoint = free_endpoint()
    command = ["env", f"KUBECONFIG={cluster.kubeconfig}", SPRINGTIDE, "replicas", "run"]
    command += ["--name", name, "-n", "game", "--metrics-bind-address", endpoint.address, *flags]
    with workspace.running(command, lambda: endpoint.get("/healthz").status == 200):
        yield endpoint


def run_member(workspace, fixtures, cluster, number, drain_url=""):
    """Run the member of the pod `chat-NUMBER`, which is always ready and always holds state."""
    endpoint = free_endpoint()
    is_deployment = bool(cluster.all("Deployment"))
    config = workspace.configure(
        fixtures,
        "member",
        KIND="Deployment" if is_deployment else "StatefulSet",
        COORDINATION=str(is_deployment).lower(),
        KUBECONFIG=cluster.kubeconfig,
        MAIN=endpoint.address,
        DRAIN=drain_url,
    )
    return run_configured(workspace, config, endpoint, number)


def run_etcd_member(workspace, fixtures, etcd, number):
    endpoint = free_endpoint()
    config = workspace.configure(fixtures, "member-etcd", ETCD=etcd.url, MAIN=endpoint.address)
    return run_configured(workspace, config, endpoint, number)


@contextmanager
def run_configured(workspace, config, endpoint, number):
    command = [SPRINGTIDE, "replicas", "run", "--config", config, "-n", "game"]
    command += ["--name", f"chat-{number}", "--id", str(number + 1), "--pod-ip", "127.0.0.1"]
    with workspace.running(command, lambda: endpoint.get("/healthz").status == 200):
        yield endpoint


def status_of(member) -> dict:
    return member.get("/v1/status").json()


def round_of(member) -> dict:
    return status_of(member).get("round") or {}
