"""Play the tide of `examples/shared-cluster` in a full pool: `make sandbox ARGS=tidal`."""

import shlex
import signal
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

from tests.e2e.support.tide.bed import running_bed
from tests.e2e.support.tide.narration import print_record, print_result
from tests.e2e.support.tide.runner import play
from tests.e2e.support.tide.scenario import Scenario

INSTRUCTIONS = """
The tide takes about two minutes. Watch it at:

  {url}

To look around, in another terminal:

  export KUBECONFIG={kubeconfig}
  springtide gang status"""


def main() -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("Starting the control plane and installing the chart...", flush=True)
    try:
        with (
            tempfile.TemporaryDirectory(prefix="springtide-sandbox-") as folder,
            running_bed(Scenario(can_buy=False), Path(folder)) as bed,
        ):
            kubeconfig = shlex.quote(bed.plane.kubeconfig("admin"))
            print(INSTRUCTIONS.format(url=bed.serve_page(), kubeconfig=kubeconfig), flush=True)
            _pause("Open the page, and press Enter to start the tide.")
            result = play(bed, print_record)
            print_result(result)
            with suppress(KeyboardInterrupt):
                _pause("The page and the cluster still run. Press Enter to stop them.")
    except KeyboardInterrupt:
        return
    except pytest.skip.Exception as missing:
        raise SystemExit(missing.msg) from None
    if any(result.values()):
        raise SystemExit(1)


def _pause(prompt: str) -> None:
    if sys.stdin.isatty():
        print(f"\n{prompt}", flush=True)
        sys.stdin.readline()
