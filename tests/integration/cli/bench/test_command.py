"""`springtide bench openb`: options, output files, exit codes and cleanup."""

import csv
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.cli.bench import plot
from springtide.cli.bench.options import POLICIES
from springtide.cli.main import run
from tests.support.builders.bench_jobs import EXAMPLE, OPENB
from tests.support.harness.sweep import PATH, dask_cluster

LISTS: Final = ["--nodes", str(EXAMPLE / "nodes.csv"), "--pods", str(EXAMPLE / "pods.csv")]
ROOT: Final = Path(__file__).resolve().parents[4]
# A shell starts background jobs with SIGINT ignored, and the tests may run in one.
INTERRUPTIBLE_MAIN: Final = """
import signal, sys
from springtide.cli.main import main
if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.argv[0] = "springtide"
    main()
"""
Captured = pytest.CaptureFixture[str]


def bench(*arguments: str) -> int:
    """The exit code of a benchmark in this process, of the example unless other lists are named."""
    lists = [] if {"--pods", "--trace", "--replay"} & set(arguments) else LISTS
    return run(["bench", "openb", *lists, "--workers", "1", *arguments])


def report(capsys: Captured) -> dict[str, Any]:
    document = json.loads(capsys.readouterr().out)
    assert isinstance(document, dict)
    return document


@pytest.mark.exhaustive
def test_report_lists_every_run_and_their_aggregates(capsys: Captured) -> None:
    code = bench("--policy", "fgd,random", "--seeds", "3-5", "-o", "json")

    document = report(capsys)
    assert code == 0
    assert (document["apiVersion"], document["kind"]) == ("springtide.io/v1alpha1", "Bench")
    assert [(row["policy"], row["seed"]) for row in document["runs"]] == [
        (policy, seed) for policy in ("fgd", "random") for seed in (3, 4, 5)
    ]
    assert [(row["policy"], row["runs"]) for row in document["spreads"]] == [
        ("fgd", 3),
        ("random", 3),
    ]
    assert document["checks"] == []


@pytest.mark.exhaustive
def test_policy_all_selects_every_policy(capsys: Captured) -> None:
    bench("--policy", "fgd,all", "--seeds", "1", "-o", "json")

    runs = report(capsys)["runs"]
    assert tuple(row["policy"] for row in runs) == POLICIES
    assert {row["policy"] for row in runs if row["engine"] == "live"} == {"prod"}


@pytest.mark.exhaustive
def test_two_workers_give_the_same_results_as_one(capsys: Captured) -> None:
    options = ["--policy", "fgd,random", "--seeds", "1-2", "--check", "-o", "json"]
    bench(*options)
    serial = report(capsys)

    run(["bench", "openb", *LISTS, "--workers", "2", *options])

    parallel = report(capsys)
    assert parallel["done_by"] == "2 processes"
    untimed = ("trace", "policy", "seed", "placed", "failed", "alloc_pct", "frag_milli")
    for name in untimed:
        assert [row[name] for row in parallel["runs"]] == [row[name] for row in serial["runs"]]
    assert parallel["checks"] == serial["checks"]


@pytest.mark.e2e
def test_dask_cluster_gives_the_same_results_as_one_process(
    tmp_path: Path, capsys: Captured
) -> None:
    options = ["--policy", "fgd,random", "--seeds", "1-2", "-o", "json"]
    bench(*options)
    serial = report(capsys)

    with dask_cluster(tmp_path) as address:
        code = run(["bench", "openb", *LISTS, "--dask", address, *options])

    parallel = report(capsys)
    assert code == 0
    assert parallel["done_by"] == f"the Dask cluster at {address}"
    for name in ("policy", "seed", "placed", "failed_by_class", "alloc_pct", "frag_labels"):
        assert [row[name] for row in parallel["runs"]] == [row[name] for row in serial["runs"]]


def test_json_file_is_written_in_addition_to_the_table(tmp_path: Path, capsys: Captured) -> None:
    path = tmp_path / "report.json"

    bench("--policy", "fgd", "--seeds", "1", "--json", str(path))

    assert capsys.readouterr().out.startswith("fgd places ")
    assert json.loads(path.read_text("utf-8"))["kind"] == "Bench"


@pytest.mark.exhaustive
def test_curve_and_placement_files_have_one_row_per_arrival(
    tmp_path: Path, capsys: Captured
) -> None:
    curve, placements = tmp_path / "curve.csv", tmp_path / "placements.csv"

    bench(
        *("--policy", "fgd,gpu-packing", "--seeds", "1", "-o", "json"),
        *("--curve", str(curve), "--placements", str(placements)),
    )

    pods = report(capsys)["runs"][0]["pods"]
    steps = list(csv.DictReader(curve.read_text().splitlines()))
    assert len(steps) == 2 * pods
    assert list(steps[0])[3:] == ["seq", "arrived_milli", "used_milli", "frag_milli"]
    placed = list(csv.reader(placements.read_text().splitlines()))
    assert placed[0] == ["seq", "fgd", "gpu_packing"]
    assert len(placed) == pods + 1


@pytest.mark.parametrize(
    ("name", "magic"), [("a.svg", b"<?xml"), ("a.SVG", b"<?xml"), ("a.png", b"\x89PNG")]
)
@pytest.mark.exhaustive
def test_plot_format_follows_the_file_suffix(name: str, magic: bytes, tmp_path: Path) -> None:
    path = tmp_path / name

    bench("--policy", "fgd,random", "--seeds", "1-2", "--plot", str(path))

    assert path.read_bytes().startswith(magic)


@pytest.mark.exhaustive
def test_plot_labels_axes_units_and_policies(tmp_path: Path) -> None:
    path, again = tmp_path / "a.svg", tmp_path / "b.svg"

    bench(
        *("--policy", "fgd,random", "--seeds", "1-2"),
        *("--plot", str(path), "--plot", str(again)),
    )

    text = path.read_text("utf-8")
    labels = ("allocated, % of all GPUs", "cumulative demand", "fgd", "random", "pods: ")
    assert all(label in text for label in labels)
    assert path.read_bytes() == again.read_bytes()


@pytest.mark.exhaustive
def test_replayed_order_matches_its_recorded_placements(capsys: Captured) -> None:
    code = bench("--replay", "default_t13_s42", "--policy", "bestfit", "--check", "-o", "json")

    checks = {check["name"]: check["state"] for check in report(capsys)["checks"]}
    assert code == 0
    assert checks["placements of bestfit on default"] == "passed"
    assert checks["numbers of bestfit on default"] == "passed"
    assert checks["invariants on default"] == "passed"


def test_failed_check_exits_with_1(tmp_path: Path, capsys: Captured) -> None:
    for name in ("arrivals", "noderank", "placements"):
        golden = OPENB / "golden" / f"default_t13_s42_{name}.csv"
        text = golden.read_text("utf-8")
        # FGD's first choice is another node.
        changed = re.sub(r"^0,[^,]+", "0,openb-node-0000:0", text, count=1, flags=re.MULTILINE)
        (tmp_path / golden.name).write_text(changed if name == "placements" else text, "utf-8")

    code = bench("--replay", str(tmp_path / "default_t13_s42"), "--policy", "fgd", "--check")

    stdout = capsys.readouterr().out
    assert code == 1
    assert "failed   placements of fgd on default" in stdout
    assert "1 of 10,866 differ, first arrival 0: " in stdout


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--policy", "fgdd"], "Did you mean fgd?"),
        (["--trace", "multigpu"], "Did you mean multigpu50?"),
        (["--seeds", "51-42"], "'51-42' is a descending range; use 42-51."),
        (["--seeds", "many"], "'many' is not a seed or a range; use 42 or 42-51."),
        (["--seeds", "0-10000"], "has more than 10,000 seeds"),
        (["--seeds", str(2**63)], "a seed must not exceed"),
        (
            ["--tune", "nan", "--seeds", "1"],
            "The target GPU demand (--tune) must be a finite number",
        ),
        (["--tune", "-1"], "is not in the range x>=0"),
        (["--plot", "a.pdf"], "'a.pdf' has an unsupported format; use the suffix .svg or .png."),
        (["--trace", "default", "--pods", "a"], "--trace and --pods are mutually exclusive"),
        (["--seeds", "1", "--replay", "a"], "--seeds and --replay are mutually exclusive"),
        (["--tune", "1", "--replay", "a"], "--tune and --replay are mutually exclusive"),
        (["--dask", "tcp://a:1"], "--workers and --dask are mutually exclusive"),
        (["--placements", "a"], "--placements requires a single trace and arrival order"),
        (["--replay", "nowhere/a"], "nowhere/a_arrivals.csv: no such file or directory"),
        (["--pods", "none.csv"], "none.csv: no such file or directory"),
        (["--json", "none/a"], "none/a: the directory does not exist. Create it"),
    ],
)
def test_invalid_arguments_get_an_actionable_error(
    arguments: list[str], message: str, capsys: Captured
) -> None:
    code = bench(*arguments)

    printed = capsys.readouterr()
    assert code == 2
    assert message in printed.err
    assert printed.out == ""


def test_file_in_another_format_is_reported_with_its_line(capsys: Captured) -> None:
    code = bench("--pods", str(EXAMPLE / "nodes.csv"))

    assert code == 2
    assert "nodes.csv, line 1: name: the column is missing" in capsys.readouterr().err


@pytest.mark.e2e
def test_unreachable_dask_scheduler_exits_with_3(capsys: Captured) -> None:
    code = run(["bench", "openb", *LISTS, "--seeds", "1", "--dask", "tcp://127.0.0.1:1"])

    assert code == 3
    assert "the Dask scheduler at tcp://127.0.0.1:1 is not responding" in capsys.readouterr().err


def start_long_benchmark() -> subprocess.Popen[str]:
    """Start a benchmark on two workers and wait for its first run to finish."""
    arguments = [*LISTS, "--policy", "fgd", "--seeds", "1-9000", "--workers", "2", "-v2"]
    process = subprocess.Popen(
        [sys.executable, "-c", INTERRUPTIBLE_MAIN, "bench", "openb", *arguments],
        env={**os.environ, "PYTHONPATH": PATH},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
    assert process.stderr is not None
    assert process.stderr.readline().startswith("replayed ")
    return process


@pytest.mark.exhaustive
def test_interrupt_exits_without_a_traceback(tmp_path: Path) -> None:
    with start_long_benchmark() as process:
        # Signal the whole process group, as a terminal does.
        os.killpg(process.pid, signal.SIGINT)
        # Ends when the last worker does, which has the same standard error.
        out, err = process.communicate()

    assert process.returncode == 130
    assert out == ""
    assert "Traceback" not in err


def worker_of(pid: int) -> int:
    """Return the PID of one of the process's workers."""
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text("ascii").split()
    return next(
        int(child)
        for child in children
        if b"spawn_main" in Path(f"/proc/{child}/cmdline").read_bytes()
    )


@pytest.mark.exhaustive
@pytest.mark.linux
def test_dead_worker_is_reported_with_its_run() -> None:
    with start_long_benchmark() as process:
        os.kill(worker_of(process.pid), signal.SIGKILL)
        _, err = process.communicate()

    assert process.returncode == 3
    assert re.search(r"^Error: fgd on pods, seed \d+: the worker process exited", err, re.MULTILINE)
    assert "Use fewer --workers" in err


@pytest.mark.exhaustive
def test_installed_package_reports_the_missing_public_trace(tmp_path: Path) -> None:
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(ROOT / "src" / "springtide", tmp_path / "lib" / "springtide", ignore=ignored)

    done = subprocess.run(
        [sys.executable, "-m", "springtide", "bench", "openb", "--seeds", "1"],
        env={**os.environ, "PYTHONPATH": str(tmp_path / "lib")},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 2
    assert done.stderr == (
        "Error: The public trace was not found: it ships in tests/recorded/openb of the source "
        "checkout, not with the installed package. Run springtide from a checkout, or pass --nodes "
        "and --pods.\n"
    )


@pytest.mark.exhaustive
def test_missing_matplotlib_is_reported_before_any_run(tmp_path: Path) -> None:
    path = tmp_path / "a.svg"
    # A name that is None in the table of modules cannot be imported.
    program = (
        "import sys\n"
        "sys.modules['matplotlib'] = None\n"
        "from springtide.cli.main import run\n"
        "sys.exit(run(sys.argv[1:]))\n"
    )

    done = subprocess.run(
        [sys.executable, "-c", program, "bench", "openb", *LISTS, "--plot", str(path), "-v2"],
        env={**os.environ, "PYTHONPATH": PATH},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 2
    assert done.stderr == f"Error: {plot.INSTALL}\n"
    assert not path.exists()
