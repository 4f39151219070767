"""Released and current members share one etcd while the fleet scales out and in."""

import asyncio
import subprocess
import sys

import pytest

from examples.rooms import demo
from examples.rooms.process_manager import ROOT, ProcessManager
from tests.support.harness.etcd import MISSING, program
from tests.support.releases import PREVIOUS

pytestmark = [pytest.mark.skipif(not program(), reason=MISSING), pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    """A command prefix under which Python imports the released library and example."""
    folder = tmp_path_factory.mktemp("release")
    archive = subprocess.check_output(["git", "archive", PREVIOUS, "src", "examples"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    prefix = ["env", "PYTHONSAFEPATH=1", f"PYTHONPATH={folder}/src:{folder}"]
    probe = [*prefix, sys.executable, "-c", "import springtide; print(springtide.__file__)"]
    assert subprocess.check_output(probe, cwd=ROOT, text=True).startswith(str(folder))
    return prefix


@pytest.mark.parametrize("parity", [1, 0], ids=["odd members released", "even members released"])
def test_a_mixed_fleet_scales_out_and_in_without_losing_a_room(
    released, parity, monkeypatch, tmp_path
):
    drained = set()

    class MixedProcessManager(ProcessManager):
        async def _command(self, index):
            command = await super()._command(index)
            return [*released, *command] if index % 2 == parity else command

        async def stop(self, index):
            process = self.processes[index]
            await super().stop(index)
            if process.child.returncode == 0:
                drained.add(index)

    monkeypatch.setattr(demo, "ProcessManager", MixedProcessManager)
    options = demo.DemoOptions(
        seconds=120, members=5, users=4, etcd=program(), folder=str(tmp_path)
    )

    outcome = asyncio.run(demo.run_demo(options, print))

    assert outcome.is_ok
    assert outcome.moved > 0
    assert {4, 5} <= drained, "a member of each version was added and removed"
