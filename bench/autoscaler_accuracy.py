"""Compare the nodes that the autoscaler first requests with those it needs in the end.

kube-scheduler places pods in its own order and by its own scores, so it may need more nodes than
the plan. Run as `python -m bench.autoscaler_accuracy` after `make controlplane addons`.
"""

import argparse
import os
import random
import re
import signal
import tempfile
from pathlib import Path

from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.sandbox import EXAMPLE, running_sandbox
from tests.e2e.support.objects import NODES, PODS, a_pod
from tests.support.harness.polling import eventually

MEMORY_MIB = {"l4": 23034, "a100": 81920}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="*", type=int, default=range(1, 21))
    seeds = parser.parse_args().seeds
    print("| Seed | Group | Pod sizes | Pods | Planned | Created | In use |\n" + "| --- " * 7 + "|")
    with tempfile.TemporaryDirectory() as folder, running_sandbox(Path(folder)) as sandbox:
        sandbox.start_autoscaler(
            "--cloud-provider=kwok",
            f"--filename={EXAMPLE}",
            "--scale-down-enabled=false",
            "--scan-interval=10s",
        )
        for seed in seeds:
            pool, sizes, pods = workload(seed)
            row = (seed, pool, sizes, len(pods), *measure(sandbox, pods))
            print("|", " | ".join(map(str, row)), "|", flush=True)
            sandbox.delete_pods()
            sandbox.plane.request("DELETE", NODES)


def workload(seed):
    """Return a group, a number of pod sizes, and pods of those sizes in random order."""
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
    pods = [
        a_pod(f"pod-{seed}-{index}", limits=(rng.choice(sizes),), nodeSelector={"pool": pool})
        for index in range(rng.randint(10, 20))
    ]
    return pool, len(sizes), pods


def measure(sandbox, pods):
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


if __name__ == "__main__":
    main()
