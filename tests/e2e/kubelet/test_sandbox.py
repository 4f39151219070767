"""The sandbox of the real kubelet keeps it away from the host."""

import os
import select
import signal
import sys
from pathlib import Path

import pytest

from tests.e2e.support.kubelet.node import REPOSITORY, node_programs
from tests.e2e.support.kubelet.sandbox import sandbox
from tests.support.harness.polling import eventually
from tests.support.harness.processes import Processes

pytestmark = pytest.mark.linux

OWNER = """
import signal, sys
from pathlib import Path
from tests.e2e.support.kubelet.sandbox import sandbox
from tests.support.harness.processes import Processes

folder = Path(sys.argv[1])
with Processes(folder) as processes, sandbox(processes, folder / "root", {}) as box:
    box.run("sh", "-c", "mkfifo /run/pipe && setsid --fork sleep 600 1<>/run/pipe 2>&1")
    print(box.path("/run/pipe"), flush=True)
    signal.pause()
"""


@pytest.fixture(autouse=True)
def _needs_namespaces() -> None:
    node_programs()


def test_programs_have_their_own_namespaces_and_cannot_write_shared_files(tmp_path: Path) -> None:
    shared = tmp_path / "shared"
    shared.mkdir()
    shared.chmod(0o777)
    links = [
        f"/proc/self/ns/{name}" for name in ("user", "mnt", "pid", "cgroup", "net", "uts", "ipc")
    ]

    with (
        Processes(tmp_path / "logs") as processes,
        sandbox(processes, tmp_path / "root", {"/shared": shared}) as box,
    ):
        namespaces = box.run("readlink", *links).split()
        box.write("/run/file", "")
        owner = box.path("/run/file").stat().st_uid
        with pytest.raises(AssertionError, match="Read-only file system"):
            box.write("/shared/file", "")

    assert len(set(namespaces) - set(map(os.readlink, links))) == len(links)
    assert owner != 0
    assert [*shared.iterdir(), *(tmp_path / "root").iterdir()] == []


def test_daemons_die_when_the_test_process_is_killed(tmp_path: Path) -> None:
    with Processes(tmp_path / "logs") as processes:
        command = [sys.executable, "-c", OWNER, str(tmp_path)]
        processes.start("owner", command, environ={"PYTHONPATH": str(REPOSITORY)})
        path = eventually(lambda: processes.tail("owner"), lambda text: text.endswith("/pipe"))
        with Path(path).open("rb") as pipe:
            assert select.select([pipe], [], [], 0)[0] == []

            processes.stop("owner", sig=signal.SIGKILL)

            # The pipe reaches its end when the daemon, its only writer, is gone.
            assert select.select([pipe], [], [], 60)[0] == [pipe]
