"""Run a local cluster with kwok, the extender and the autoscaler until interrupted.

Run as `make sandbox`. Arguments are passed to `springtide autoscaler`, except that
`ARGS=tidal` plays a peak of inference with all servers instead.
"""

import shlex
import signal
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from tests.e2e.support.autoscaler.sandbox import EXAMPLE, running_sandbox
from tools import tidal_sandbox
from tools.kubectl import find_kubectl

INSTRUCTIONS = """
The sandbox is ready. It has no nodes yet. In another terminal:

  export KUBECONFIG={kubeconfig}
  export PATH={path}:"$PATH"

  kubectl apply -f examples/sandbox/inference.yaml  # six pods that share GPUs
  kubectl get pods -o wide --watch                  # nodes appear and the pods run
  springtide autoscaler status
  springtide headroom -A
  kubectl scale deployment inference --replicas=0   # the nodes go after about 20 s

Logs are in {logs}.
Press Ctrl-C to stop the sandbox and delete its files."""


def main(flags: list[str]) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("Starting the control plane...", flush=True)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(prefix="springtide-sandbox-") as folder,
        running_sandbox(Path(folder)) as sandbox,
    ):
        sandbox.start_autoscaler(
            "--cloud-provider=kwok",
            f"--filename={EXAMPLE}",
            "--scan-interval=2s",
            "--scale-down-unneeded-time=15s",
            *flags,
        )
        programs = filter(None, (Path(sys.executable), find_kubectl()))
        text = INSTRUCTIONS.format(
            kubeconfig=shlex.quote(sandbox.plane.kubeconfig("admin")),
            path=shlex.quote(":".join(str(path.parent) for path in programs)),
            logs=Path(folder) / "logs",
        )
        print(text, flush=True)
        signal.pause()


if __name__ == "__main__":
    if sys.argv[1:] == ["tidal"]:
        tidal_sandbox.main()
    else:
        main(sys.argv[1:])
