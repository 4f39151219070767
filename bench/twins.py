"""How much more CPU time and memory the reports take if GPUs come from DRA.

*Twins* are the same cluster with its GPUs in different forms. The control has a device plugin. In
the form `claims`, pods name a ResourceClaimTemplate. In the form `backed`, pods request
`nvidia.com/gpu`, and a DeviceClass supplies it. `bench/dra_forms.py` makes both forms.

The cluster is the production-like one with 500 nodes, in which HAMi's node groups serve whole cards
instead. `consolidate` gets the cluster at night, and the others get it at the daily peak.

Each figure divides a whole command on a DRA form by the same command on the control, including the
reading of the larger dump. The forms take turns, and the quicker of two runs counts. The benchmark
fails if a report is incomplete, because such a report has skipped work.
"""

import json
import multiprocessing
import tempfile
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from bench import realistic_cluster
from bench.baseline import executables
from bench.dra_forms import Form, in_form
from bench.figure import Figure
from bench.size import sized
from bench.subprocesses import CommandCost, run_command

NODES = sized(500, tiny=20)
REPEAT = sized(2, tiny=1)
SEED = 1
PEAK, NIGHT = "peak", "night"
COMMANDS = {"plan": PEAK, "why": PEAK, "consolidate": NIGHT, "usage": PEAK}


def measure() -> Iterator[Figure]:
    # Only a helper reads and writes the large files: commands inherit this process's peak memory.
    context = multiprocessing.get_context("spawn")
    with tempfile.TemporaryDirectory() as temporary, ProcessPoolExecutor(1, context) as helper:
        folder = Path(temporary)
        helper.submit(_write_dumps, folder).result()
        for command in COMMANDS:
            costs = _best_costs(command, folder)
            helper.submit(_check_reports, command, folder).result()
            for form in (Form.CLAIMS, Form.BACKED):
                yield from _ratios(f"{command}, {form}", costs[form], costs[Form.PLUGIN])


def _write_dumps(folder: Path) -> None:
    for time in (PEAK, NIGHT):
        cluster = realistic_cluster.cluster(NODES, SEED, is_night=time == NIGHT, has_hami=False)
        objects = list(cluster)
        for form in Form:
            dump = {"apiVersion": "v1", "kind": "List", "items": in_form(objects, form)}
            (folder / f"{time}-{form}.json").write_text(json.dumps(dump))


def _best_costs(command: str, folder: Path) -> dict[Form, CommandCost]:
    program = executables()["current"]
    costs: dict[Form, list[CommandCost]] = {form: [] for form in Form}
    for _ in range(REPEAT):
        for form in Form:
            dump = folder / f"{COMMANDS[command]}-{form}.json"
            with (folder / f"report-{form}.json").open("wb") as report:
                cost = run_command([program, command, "-f", str(dump), "-o", "json"], report)
            costs[form].append(cost)
    return {form: min(costs[form]) for form in Form}


def _check_reports(command: str, folder: Path) -> None:
    for form in Form:
        report = json.loads((folder / f"report-{form}.json").read_bytes())
        blocking = [problem for problem in report["problems"] if problem["isBlocking"]]
        assert not blocking, f"{command} is incomplete in the form {form}: {blocking[0]}"


def _ratios(name: str, cost: CommandCost, control: CommandCost) -> Iterator[Figure]:
    note = f"{cost.cpu_s:.1f} s against {control.cpu_s:.1f} s"
    yield Figure(f"{name}, CPU", cost.cpu_s / control.cpu_s, "times", note)
    note = f"{cost.peak_mib:.0f} MiB against {control.peak_mib:.0f} MiB at the peak"
    yield Figure(f"{name}, memory", cost.peak_mib / control.peak_mib, "times", note)
