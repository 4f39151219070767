"""The chart with certificates from the real cert-manager.

`CERT_MANAGER` names a directory with its `controller` and `cainjector` binaries and a `crds` directory.
"""

import os

import pytest

from tests.e2e.chart.test_release import EXTENDER, WEBHOOKS, kubectl, schedule_device_pod
from tests.e2e.support.helm_cluster import CORE, doctor, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import eventually
from tools.chart import CHART

FOLDER = os.environ.get("CERT_MANAGER")
pytestmark = [pytest.mark.timeout(900), pytest.mark.cert_manager]


def test_the_webhook_works_with_an_issued_certificate(planes):
    with helm_cluster(planes) as cluster, running_fleet(cluster.plane, [gpu_node("gpu-a")]):
        kubectl(cluster, "admin", "create", f"--filename={FOLDER}/crds").check_returncode()
        kubeconfig = cluster.plane.kubeconfig("admin")
        common = ["--leader-elect=false", "--metrics-listen-address=127.0.0.1:0"]
        controller_flags = [
            f"--kubeconfig={kubeconfig}",
            "--internal-healthz-listen-address=127.0.0.1:0",
        ]
        start = cluster.plane.processes.start
        start("controller", [f"{FOLDER}/controller", *common, *controller_flags])
        start("cainjector", [f"{FOLDER}/cainjector", *common], environ={"KUBECONFIG": kubeconfig})

        values = (
            "--set=image.repository=springtide,extender.enabled=true,certificates.mode=certManager"
        )
        cluster.helm("install", "springtide", CHART, values)
        hook = f"{WEBHOOKS}/{EXTENDER}"
        eventually(lambda: cluster.get(hook)["webhooks"][0]["clientConfig"].get("caBundle"), bool)
        cluster.start(EXTENDER)
        schedule_device_pod(cluster, "first", "hami-scheduler")
        assert doctor(cluster.plane) == []

        secret = cluster.get(f"{CORE}/secrets/{EXTENDER}-tls")["data"]
        change = "--set=extender.config.preemption.evict=true"
        cluster.helm("upgrade", "springtide", CHART, "--reuse-values", change)
        assert cluster.get(f"{CORE}/secrets/{EXTENDER}-tls")["data"] == secret
        schedule_device_pod(cluster, "second", "hami-scheduler")
