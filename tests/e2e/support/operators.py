"""Runs the real operators of JobSet, LeaderWorkerSet and Ray on a test control plane."""

import base64
import json
import shutil

from tests.e2e.support.autoscaler.addons import addon, install_crds
from tests.e2e.support.autoscaler.sandbox import is_ready
from tests.e2e.support.controlplane import START_S
from tests.e2e.support.webhooks import register_webhooks
from tests.support.harness.ports import free_port

OPERATORS = ("jobset", "lws", "kuberay")
# An installation's patches limit the pod webhooks to the pods with these labels.
_POD_LABELS = {
    "jobset": "jobset.sigs.k8s.io/jobset-name",
    "lws": "leaderworkerset.sigs.k8s.io/name",
}


def start_operators(plane, dashboard_url, *, adapt_webhook=lambda webhook: webhook, then=None):
    """Start all three, or skip. `then` may install more kinds before the controllers restart."""
    # The garbage collector would take half a minute to discover the new kinds.
    plane.stop("kube-controller-manager")
    for name in ("jobset", "lws"):
        start_operator(plane, name, adapt_webhook=adapt_webhook)
    start_kuberay(plane, dashboard_url)
    if then is not None:
        then(plane)
    plane.start("kube-controller-manager")


def start_operator(plane, name, *, adapt_webhook=lambda webhook: webhook):
    """Start "jobset" or "lws" with its webhooks, or skip."""
    program, manifests = addon(name)
    install_crds(plane, [file for file in manifests if file.name != "manifests.yaml"])
    port, probe = free_port(), f"127.0.0.1:{free_port()}"
    certificates = plane.layout.file(f"{name}-certificates")
    certificates.mkdir()
    shutil.copyfile(plane.layout.file("tls.pem"), certificates / "tls.crt")
    shutil.copyfile(plane.layout.file("tls.key"), certificates / "tls.key")
    config = {
        "apiVersion": f"config.{name}.x-k8s.io/v1alpha1",
        "kind": "Configuration",
        "health": {"healthProbeBindAddress": probe},
        "internalCertManagement": {"enable": False},
        "leaderElection": {"leaderElect": False},
        "metrics": {"bindAddress": "0"},
        "webhook": {"host": "127.0.0.1", "port": port, "certDir": str(certificates)},
    }
    file = plane.layout.file(f"{name}.json")
    file.write_text(json.dumps(config))
    _start(plane, name, [program, f"--config={file}"], probe)

    def adapt(webhook):
        if webhook["rules"][0]["resources"] == ["pods"]:
            labeled = {"key": _POD_LABELS[name], "operator": "Exists"}
            webhook["objectSelector"] = {"matchExpressions": [labeled]}
        return adapt_webhook(webhook)

    authority = base64.b64encode(plane.ca_pem).decode()
    register_webhooks(plane, name, manifests, port=port, authority=authority, adapt=adapt)


def start_kuberay(plane, dashboard_url):
    """Start KubeRay, or skip. It sends its requests for every Ray dashboard to `dashboard_url`."""
    program, manifests = addon("kuberay")
    install_crds(plane, manifests)
    probe = f"127.0.0.1:{free_port()}"
    command = [
        program,
        "--metrics-addr=0",
        f"--health-probe-bind-address={probe}",
        "--enable-leader-election=false",
        "--reconcile-concurrency=4",
    ]
    proxy = {"HTTP_PROXY": dashboard_url, "NO_PROXY": "", "no_proxy": ""}
    _start(plane, "kuberay", command, probe, environ=proxy)


def _start(plane, name, command, probe, environ=None):
    flags = [f"--kubeconfig={plane.kubeconfig('admin')}", "--zap-log-level=error"]
    plane.processes.start(name, [*command, *flags], environ=environ)
    plane.processes.wait_until(lambda: is_ready(probe), "ready", name=name, timeout_s=START_S)
