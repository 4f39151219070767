"""HAMi's own chart and scheduler, which HAMI_CHART and HAMI_SCHEDULER name."""

import base64
import os

from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.objects import PODS
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

HAMI, CHART = os.environ.get("HAMI_SCHEDULER"), os.environ.get("HAMI_CHART")
NAME = "hami-scheduler"


def install_hami(cluster):
    """Install the chart on a control plane with controllers, and run its scheduler and webhook."""
    # A busy machine would cost the scheduler its lease.
    values = ["--set=scheduler.leaderElect=false"]
    # This port has no name in the pod, so `run_pod` does not move it.
    values.append(f"--set=scheduler.extenderPort={free_port()}")
    cluster.helm("install", "hami", CHART, "--no-hooks", *values)
    issue_certificate(cluster)
    pods = f"{cluster.core}/pods?labelSelector=app.kubernetes.io/component={NAME}"
    (pod,) = eventually(lambda: cluster.get(pods)["items"], bool)
    cluster.run_pod(pod, prefix="hami-", scheduler=[HAMI])
    probe = shared_gpu_pod("probe", memory_mib=1, cores=0)
    eventually(
        lambda: cluster.plane.create(f"{PODS}?dryRun=All", probe)["spec"]["schedulerName"],
        lambda name: name == NAME,
    )


def issue_certificate(cluster):
    """Do the work of the chart's hook Jobs."""
    pair = cluster.plane.authority.issue_cert(f"{NAME}.{cluster.namespace}.svc")
    blobs = {"tls.crt": pair.cert_chain_pems[0], "tls.key": pair.private_key_pem}
    data = {key: blob.bytes().decode() for key, blob in blobs.items()}
    secret = {"metadata": {"name": f"{NAME}-tls"}, "stringData": data}
    cluster.plane.create(f"{cluster.core}/secrets", secret)
    path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/hami-webhook"
    (hook,) = cluster.get(path)["webhooks"]
    hook["clientConfig"]["caBundle"] = base64.b64encode(cluster.plane.ca_pem).decode()
    cluster.patch(path, {"webhooks": [hook]})
