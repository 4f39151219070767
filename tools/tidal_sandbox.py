"""Show inference peaks evicting a training job, which then returns: `make sandbox ARGS=tidal`."""

import shlex
import signal
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, all_programs, control_plane
from tests.e2e.support.npu_cluster import NpuCluster

PAUSE_S = 10
INSTRUCTIONS = """
Eight simulated NPU nodes are ready. Press Ctrl-C to stop. In another terminal:

  export KUBECONFIG={kubeconfig}
  kubectl get pods -o wide --watch
  springtide gang status
"""


def main() -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if (programs := all_programs()) is None:
        raise SystemExit(MISSING)
    print("Starting the control plane...", flush=True)
    options = PlaneOptions(has_controllers=True, grace_s=24 * NODE_GRACE_S)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(prefix="springtide-sandbox-") as folder,
        control_plane(programs, Path(folder), options) as plane,
        NpuCluster(plane).kubelets() as cluster,
    ):
        cluster.start("gang", "run")
        print(INSTRUCTIONS.format(kubeconfig=shlex.quote(plane.kubeconfig("admin"))))
        print("Training starts on", *cluster.start_tidal_jobs("super-pod", "reclaim"), flush=True)
        while True:
            time.sleep(PAUSE_S)
            print(
                "Peak: training is evicted, and inference runs on",
                *cluster.scale_out_inference(),
                flush=True,
            )
            time.sleep(PAUSE_S)
            print("Off-peak: training runs on", *cluster.scale_in_inference(), flush=True)
