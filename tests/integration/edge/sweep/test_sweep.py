"""The sweep contract, and failures of process pools and Dask clusters."""

import importlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from springtide.edge.sweep import (
    DaskConfigError,
    DaskSweep,
    DaskUnreachableError,
    InProcessSweep,
    ProcessSweep,
    Sweep,
    WorkerDiedError,
)
from tests.support.harness.ports import free_port
from tests.support.harness.sweep import (
    PATH,
    Sum,
    add,
    add_or_exit,
    dask_cluster,
    exit_while_answering,
    raise_error,
    worker_pid,
)

JOBS = [Sum(left=number, right=10 * number) for number in range(1, 6)]
TIMEOUT_S = 20
# A shell starts background jobs with SIGINT ignored, and the tests may run in one.
PARENT_SCRIPT = """
import signal, sys
from springtide.edge.sweep import ProcessSweep
from tests.support.harness.sweep import Sum, loop_forever
signal.signal(signal.SIGINT, signal.default_int_handler)
if __name__ == "__main__":
    list(ProcessSweep(1).map_unordered(loop_forever, [Sum(fifo=sys.argv[1])]))
"""


@pytest.fixture(scope="module")
def scheduler(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The address of a Dask scheduler with one worker."""
    with dask_cluster(tmp_path_factory.mktemp("dask")) as address:
        yield address


@pytest.fixture(params=["here", "processes", "dask"])
def sweep(request: pytest.FixtureRequest) -> Sweep:
    match request.param:
        case "here":
            return InProcessSweep()
        case "processes":
            return ProcessSweep(2)
        case _:
            return DaskSweep(request.getfixturevalue("scheduler"), patience_s=TIMEOUT_S)


@pytest.mark.exhaustive
def test_results_carry_the_index_of_their_job(sweep: Sweep) -> None:
    results = dict(sweep.map_unordered(add, JOBS))

    assert results == {number: 11 * (number + 1) for number in range(5)}


def test_no_jobs_give_no_results(sweep: Sweep) -> None:
    assert list(sweep.map_unordered(add, [])) == []


@pytest.mark.exhaustive
def test_duplicate_jobs_all_run(sweep: Sweep) -> None:
    results = list(sweep.map_unordered(add, [JOBS[0]] * 3))

    assert sorted(results) == [(0, 11), (1, 11), (2, 11)]


@pytest.mark.exhaustive
def test_job_exception_is_raised_unchanged(sweep: Sweep) -> None:
    with pytest.raises(ValueError, match=r"1 \+ 10"):
        list(sweep.map_unordered(raise_error, JOBS[:1]))


@pytest.mark.exhaustive
def test_jobs_run_in_worker_processes() -> None:
    pids = {pid for _, pid in ProcessSweep(2).map_unordered(worker_pid, JOBS)}

    assert 1 <= len(pids) <= 2
    assert os.getpid() not in pids


def test_a_process_that_dies_names_its_job() -> None:
    jobs = [Sum(left=1), Sum(right=7)]

    with pytest.raises(WorkerDiedError) as raised:
        list(ProcessSweep(1).map_unordered(add_or_exit, jobs))

    assert raised.value.job == "0 + 7"
    assert "Use fewer --workers" in str(raised.value)


@pytest.mark.exhaustive
def test_a_process_that_dies_in_the_middle_of_its_result_names_its_job() -> None:
    with pytest.raises(WorkerDiedError) as raised:
        list(ProcessSweep(1).map_unordered(exit_while_answering, JOBS))

    assert raised.value.job == "1 + 10"


@pytest.mark.exhaustive
@pytest.mark.parametrize("signum", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_no_worker_outlives_its_parent(signum: signal.Signals, tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)

    with (
        subprocess.Popen(
            [sys.executable, "-c", PARENT_SCRIPT, str(pipe)],
            env={**os.environ, "PYTHONPATH": PATH},
            stderr=subprocess.PIPE,
            start_new_session=True,
        ) as parent,
        pipe.open() as worker,
    ):
        first_line = worker.readline()
        # Signal the whole process group, as a terminal does.
        os.killpg(parent.pid, signum) if signum == signal.SIGINT else parent.send_signal(signum)
        rest = worker.read()
        _, stderr = parent.communicate()

    assert (first_line, rest) == ("begun\n", "")
    assert stderr.count(b"Traceback") == (1 if signum == signal.SIGINT else 0)


@pytest.mark.exhaustive
def test_unresponsive_scheduler_raises_dask_unreachable() -> None:
    address = f"tcp://127.0.0.1:{free_port()}"

    with pytest.raises(DaskUnreachableError, match=r"is not responding\. Start it"):
        list(DaskSweep(address, patience_s=0.5).map_unordered(add, JOBS))


@pytest.mark.parametrize("address", ["nonsense", "tcp://a", "tcp://a:b", "nowhere://a:1"])
def test_rejects_an_invalid_dask_address(address: str) -> None:
    with pytest.raises(DaskConfigError, match=r"Example: tcp://host:8786"):
        list(DaskSweep(address, patience_s=0.5).map_unordered(add, JOBS))


@pytest.mark.exhaustive
def test_missing_dask_package_gets_an_install_hint() -> None:
    # A name that is None in the table of modules cannot be imported.
    program = (
        "import sys\n"
        "sys.modules['distributed'] = None\n"
        "from springtide.edge.sweep import DaskSweep, MissingPackageError\n"
        "try:\n"
        "    list(DaskSweep('tcp://127.0.0.1:1').map_unordered(len, []))\n"
        "except MissingPackageError as fault:\n"
        "    print(fault)\n"
    )

    done = subprocess.run(
        [sys.executable, "-c", program],
        env={**os.environ, "PYTHONPATH": PATH},
        capture_output=True,
        text=True,
        check=True,
    )

    assert "pip install 'springtide[dask]'" in done.stdout


def test_dask_cluster_without_the_job_module_gets_an_install_hint(
    scheduler: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "only_here.py").write_text("def length(job):\n    return len(job.name)\n", "utf-8")
    monkeypatch.syspath_prepend(tmp_path)
    module = importlib.import_module("only_here")

    with pytest.raises(
        DaskConfigError, match=r"1 \+ 10: the Dask cluster cannot run the job: .*Install"
    ):
        list(DaskSweep(scheduler, patience_s=TIMEOUT_S).map_unordered(module.length, JOBS[:1]))
