"""Runs the real Kueue, with its CRDs and webhooks, on a test control plane."""

import base64
import json
import os
from datetime import UTC, datetime
from ipaddress import ip_address
from pathlib import Path

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from tests.e2e.support.autoscaler.addons import CRDS
from tests.e2e.support.autoscaler.requests import install_request_crd
from tests.e2e.support.autoscaler.sandbox import is_ready
from tests.e2e.support.controlplane import START_S
from tests.e2e.support.webhooks import client_config, register_webhooks
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

NAMESPACE = "kueue-system"
GROUP = "kueue.x-k8s.io"
API = f"/apis/{GROUP}/v1beta2"
_SERVICE = f"kueue-webhook-service.{NAMESPACE}.svc"
_PATHS = {
    "Namespace": "/api/v1/namespaces",
    "Node": "/api/v1/nodes",
    "Pod": "/api/v1/namespaces/{}/pods",
    "LimitRange": "/api/v1/namespaces/{}/limitranges",
    "Job": "/apis/batch/v1/namespaces/{}/jobs",
    "Topology": f"{API}/topologies",
}


def start_kueue(plane, *, with_provisioning=False, is_lean=False, adapt_webhook=None, **settings):
    """Start Kueue for Jobs and pods. `settings` are fields of its Configuration.

    `with_provisioning` installs a ProvisioningRequest CRD, which Kueue looks for only at its start.
    `is_lean` saves the API server most of its work: it does not validate the pod templates of
    Workloads. The Configuration is also stored in the ConfigMap that an installation has.
    `adapt_webhook` is the `adapt` of `register_webhooks`.
    """
    folder = Path(os.environ["KUEUE"])
    program, manifests = str(folder / "kueue"), sorted(folder.glob("*.yaml"))
    port, probe = free_port(), f"127.0.0.1:{free_port()}"
    plane.create(_PATHS["Namespace"], {"metadata": {"name": NAMESPACE}})
    authority = _write_certificates(plane)
    converter = client_config(port, authority, "/convert")
    for file in manifests:
        if file.name.startswith(GROUP):
            crd = yaml.load(file.read_bytes(), yaml.CSafeLoader)
            _install_crd(plane, _lean(crd) if is_lean else crd, converter)
    if with_provisioning:
        install_request_crd(plane)
    config = json.dumps(
        {
            "apiVersion": f"config.{GROUP}/v1beta2",
            "kind": "Configuration",
            "namespace": NAMESPACE,
            "health": {"healthProbeBindAddress": probe},
            "leaderElection": {"leaderElect": False},
            "metrics": {"bindAddress": "0"},
            "webhook": {"host": "127.0.0.1", "port": port, "certDir": str(_certificates(plane))},
            "featureGates": {"VisibilityOnDemand": False},
            "clientConnection": {"qps": 2000, "burst": 4000},
            "integrations": {"frameworks": ["batch/job", "pod"]},
            **settings,
        }
    )
    plane.create(
        f"/api/v1/namespaces/{NAMESPACE}/configmaps",
        {
            "metadata": {"name": "kueue-manager-config"},
            "data": {"controller_manager_config.yaml": config},
        },
    )
    plane.layout.file("kueue.json").write_text(config)
    command = [
        program,
        f"--kubeconfig={plane.kubeconfig('admin')}",
        f"--config={plane.layout.file('kueue.json')}",
        "--zap-log-level=error",
    ]
    plane.processes.start("kueue", command)
    plane.processes.wait_until(lambda: is_ready(probe), "ready", name="kueue", timeout_s=START_S)
    register_webhooks(
        plane, "kueue", manifests, port=port, authority=authority, adapt=adapt_webhook
    )
    # The API server calls a new webhook only after a moment. This one adds a finalizer.
    probe_flavor = {
        "apiVersion": f"{GROUP}/v1beta2",
        "kind": "ResourceFlavor",
        "metadata": {"name": "x"},
    }
    eventually(
        lambda: plane.create(f"{API}/resourceflavors?dryRun=All", probe_flavor)["metadata"],
        lambda metadata: "finalizers" in metadata,
    )


def collection(obj):
    """Return the path at which to create one of Kueue's objects, or of the kinds that it manages."""
    kind, namespace = obj["kind"], obj["metadata"].get("namespace")
    if kind in _PATHS:
        return _PATHS[kind].format(namespace)
    scope = f"/namespaces/{namespace}" if namespace else ""
    return f"/apis/{obj['apiVersion']}{scope}/{kind.lower()}{'es' if kind.endswith('s') else 's'}"


def _certificates(plane):
    return plane.layout.file("kueue-certificates")


def _write_certificates(plane):
    """Give Kueue a certificate that it will not rotate, and return it encoded.

    It is its own authority. Kueue keeps one only if it has the names that Kueue would give it.
    """
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    subject = x509.Name.from_rfc4514_string("CN=kueue-ca")
    valid = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
    names = [
        x509.DNSName("kueue-ca"),
        x509.DNSName(_SERVICE),
        x509.IPAddress(ip_address("127.0.0.1")),
    ]
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), 1, *valid)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(key, hashes.SHA256())
        .public_bytes(Encoding.PEM)
    )
    private = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    files = {"ca.crt": certificate, "ca.key": private, "tls.crt": certificate, "tls.key": private}
    _certificates(plane).mkdir()
    for name, content in files.items():
        (_certificates(plane) / name).write_bytes(content)
    data = {name: base64.b64encode(content).decode() for name, content in files.items()}
    secret = {"metadata": {"name": "kueue-webhook-server-cert"}, "data": data}
    plane.create(f"/api/v1/namespaces/{NAMESPACE}/secrets", secret)
    return data["ca.crt"]


def _lean(crd):
    (version,) = [v for v in crd["spec"]["versions"] if v["storage"]]
    if crd["spec"]["names"]["kind"] == "Workload":
        spec = version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
        template = spec["podSets"]["items"]["properties"]["template"]["properties"]
        template["spec"] = {
            "type": "object",
            "x-kubernetes-map-type": "atomic",
            "x-kubernetes-preserve-unknown-fields": True,
        }
    return crd


def _install_crd(plane, crd, converter):
    # Kueue is not ready until it has put its certificate into these, although they have one version.
    if crd["spec"]["names"]["kind"] in {
        "LocalQueue", "ClusterQueue", "Workload", "Cohort", "MultiKueueCluster",
    }:  # fmt: skip
        webhook = {"clientConfig": converter, "conversionReviewVersions": ["v1"]}
        crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    plane.create(CRDS, crd)
    eventually(
        lambda: plane.request("GET", f"{CRDS}/{crd['metadata']['name']}")["status"]["conditions"],
        lambda items: ("Established", "True") in {(c["type"], c["status"]) for c in items or ()},
    )
