"""Peak memory and idle CPU of the chart's containers: `python -m bench.footprint NODES`. Linux only."""

import os
import re
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from tests.e2e.support.bulk import create_all, create_nodes
from tests.e2e.support.controlplane import CORE_PROGRAMS, all_programs, control_plane
from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.helm_cluster import DEPLOYMENTS, helm_cluster
from tests.e2e.support.objects import PODS
from tests.support.fakes.prometheus_api import prometheus
from tools.chart import CHART, DEPLOY

IDLE_S = 30


def measure(cluster, nodes, prometheus_url):
    create_nodes(cluster.plane, nodes)
    pods = [bound_pod(f"node-{node:04}", card) for node in range(nodes) for card in range(8)]
    create_all(cluster.plane, PODS, pods)
    cluster.helm(
        *("install", "springtide", CHART, f"--values={CHART}/ci/plain-values.yaml"),
        "--set=certificates.mode=selfSigned,simulation.clientCASecret=,gang.enabled=true",
        "--set=autoscaler.enabled=true,autoscaler.cloudProvider=kwok",
        f"--set-file=autoscaler.groups={DEPLOY.parent}/examples/sandbox/autoscaler.yaml",
        f"--set=replicasAdapter.config.prometheus.url={prometheus_url}",
        f"--set=replicasGuard.config.prometheus.url={prometheus_url}",
    )
    cluster.start(*(item["metadata"]["name"] for item in cluster.get(DEPLOYMENTS)["items"]))
    time.sleep(IDLE_S)
    processes = cluster.plane.processes
    ids = {
        name: processes.process_id(name) for name in processes.names if name not in CORE_PROGRAMS
    }
    before_s = {name: cpu_s(pid) for name, pid in ids.items()}
    time.sleep(IDLE_S)
    for name, pid in ids.items():
        peak_kib = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1])
        cores = (cpu_s(pid) - before_s[name]) / IDLE_S
        print(f"{name:15} {peak_kib >> 10:5} MiB {cores * 1000:5.0f}m CPU")


def bound_pod(node, card):
    pod = shared_gpu_pod(f"{node}-{card}", memory_mib=1000, cores=10)
    pod["spec"]["nodeName"] = node
    pod["metadata"]["annotations"] = {
        "hami.io/vgpu-node": node,
        "hami.io/vgpu-devices-allocated": f"GPU-{node}-{card},NVIDIA,1000,10:;",
    }
    return pod


def cpu_s(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, prometheus() as metrics, ExitStack() as stack:

        def planes(options):
            return stack.enter_context(control_plane(all_programs(), Path(folder), options))

        measure(stack.enter_context(helm_cluster(planes)), int(sys.argv[1]), metrics.url)
