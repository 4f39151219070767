"""How often the nodes that the autoscaler first requests are enough for the pods.

kube-scheduler places pods in its own order and by its own scores, so it may need more nodes than
the autoscaler planned. Each of 20 random workloads has 10 to 20 pods with shared GPUs, of up to
four sizes. Its pods arrive together in a cluster without nodes. The control plane and the extender
are real, and kwok simulates the nodes.
"""

import os
import random
import re
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.figure import Figure
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.sandbox import EXAMPLE, running_sandbox
from tests.e2e.support.objects import NODES, PODS, a_pod
from tests.support.harness.polling import eventually

MEMORY_MIB = {"l4": 23034, "a100": 81920}
SEEDS = range(1, 21)


def measure() -> Iterator[Figure]:
    try:
        planned, created, used = zip(*node_counts(), strict=True)
    except pytest.skip.Exception as error:
        sys.exit(f"autoscaler_accuracy: {error}")
    enough = sum(first >= final for first, final in zip(planned, created, strict=True))
    yield Figure("first scale-up is enough", enough, "workloads", f"of {len(SEEDS)}")
    yield Figure("added later", sum(created) - sum(planned), "nodes", f"of {sum(created)}")
    yield Figure("without a pod", sum(created) - sum(used), "nodes", f"of {sum(created)}")


def node_counts():
    """Yield the result of `count_nodes` for each seed."""
    with tempfile.TemporaryDirectory() as folder, running_sandbox(Path(folder)) as sandbox:
        sandbox.start_autoscaler(
            "--cloud-provider=kwok",
            f"--filename={EXAMPLE}",
            "--scale-down-enabled=false",
            "--scan-interval=10s",
        )
        for seed in SEEDS:
            yield count_nodes(sandbox, workload(seed))
            sandbox.delete_pods()
            sandbox.plane.request("DELETE", NODES)


def workload(seed):
    """Return pods of up to four sizes for one group, in random order."""
    rng = random.Random(seed)
    pool = rng.choice(list(MEMORY_MIB))
    sizes = [
        {
            "nvidia.com/gpu": str(rng.choice((1, 1, 1, 2))),
            "nvidia.com/gpumem": str(MEMORY_MIB[pool] * rng.randint(10, 70) // 100),
            "nvidia.com/gpucores": str(rng.choice((10, 20, 30, 50))),
        }
        for _ in range(1 + seed % 4)
    ]
    return [
        a_pod(f"pod-{seed}-{index}", limits=(rng.choice(sizes),), nodeSelector={"pool": pool})
        for index in range(rng.randint(10, 20))
    ]


def count_nodes(sandbox, pods):
    """Count the nodes of the first scale-up, all nodes once the pods run, and those with a pod."""
    # Pause the autoscaler, so that it sees the whole workload at once.
    autoscaler = sandbox.plane.processes.process_id("autoscaler")
    os.kill(autoscaler, signal.SIGSTOP)
    for pod in pods:
        sandbox.plane.create(PODS, pod)
    eventually(
        lambda: by_name(sandbox.plane, PODS).values(),
        lambda objects: all("conditions" in pod["status"] for pod in objects),
    )
    os.kill(autoscaler, signal.SIGCONT)
    sandbox.wait_for_pods(len(pods))
    used = {pod["spec"]["nodeName"] for pod in by_name(sandbox.plane, PODS).values()}
    log = sandbox.plane.processes.log("autoscaler").read_text()
    planned = int(re.findall(r"size set to (\d+) instead of 0", log)[-1])
    return planned, len(sandbox.nodes()), len(used)
