"""Simulates a week of each workload, seed and set of settings, and prints a JSON line for each.

Run it on two versions of the scheduler to compare them.
"""

import argparse
import json
import time
from collections.abc import Mapping, Sequence
from itertools import product
from pathlib import Path

from msgspec.structs import replace

from bench.scattered import SCATTERED, manifests
from bench.tide_trace import TraceError, read_trace
from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.simulation import SimulationOptions, simulate_once
from springtide.apps.gang.workloads import HOUR_S
from springtide.model.gang_config import VOLCANO_CONFIG_KEY
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource

ROOT = Path(__file__).parent
WORKLOADS = ("large-job", "many-jobs", "racks", "spikes", "mixed", "small-pods", "queues", "tidal")
SEEDS = (201, 202)
"""Those of the published figures. Tune on others, such as 1 and 100."""
OPTIONS = SimulationOptions(days=7, churn=0, seed=0, cached_images=3, pull_s=600)
SETTINGS = {
    "default": (),
    "no-starvation-timeout": ("no-starvation-timeout",),
    "no-steering": ("no-steering",),
    "reserve": ("reserve",),
    "hold": ("return-hold",),
}
"""The files in `settings` that add to a workload's own configuration."""


def run(
    workload: str, settings: str, options: SimulationOptions, *, prefers: bool = True
) -> dict[str, RunTotals]:
    """Return the totals by kind. `workload` is a name, a file of manifests, or a trace's folder."""
    if paths := _files(workload):
        decoded = _read(paths)
    elif workload in SCATTERED:
        decoded = decode([InputSource(workload, manifests(workload))], with_preferences=True)
    elif not Path(workload).is_dir():
        raise TraceError(
            f"{workload}: it is no file, no folder, and none of {', '.join(WORKLOADS)}."
        )
    else:
        source, options = read_trace(Path(workload), options)
        decoded = decode([source], with_preferences=True)
    maps = list(decoded.config_maps)
    for name in SETTINGS[settings]:
        maps += _read([ROOT / f"settings/{name}.yaml"]).config_maps
    if maps:
        text = "---\n".join(item.data[VOLCANO_CONFIG_KEY] for item in maps)
        merged = replace(maps[-1], data={VOLCANO_CONFIG_KEY: text})
        decoded = replace(decoded, config_maps=(merged,))
    return simulate_once(decoded, options, prefers=prefers)


def _files(workload: str) -> list[Path]:
    if workload in {"tidal", "one-gang"}:
        return sorted((ROOT.parent / "examples" / workload).glob("*.yaml"))
    paths = [ROOT / f"workloads/{workload}.yaml", Path(workload)]
    return [path for path in paths if path.is_file()][:1]


def _read(paths: Sequence[Path]) -> DecodedInput:
    sources = [InputSource(str(path), path.read_bytes()) for path in paths]
    return decode(sources, with_preferences=True)


def _figures(totals: Mapping[str, RunTotals]) -> dict[str, float]:
    training = totals["training"]
    return {
        "lost_accelerator_h": round(training.lost_accelerator_seconds / HOUR_S, 1),
        "gangs_evicted": training.gangs_evicted,
        "pods_evicted": training.evictions,
        "most_evictions": training.most_evictions,
        "restarts": training.gang_restarts,
        "restarts_without_pull": training.warm_gang_restarts,
        "longest_wait_h": round(training.longest_wait_seconds / HOUR_S, 2),
        "net_accelerator_h": round(training.net_accelerator_seconds / HOUR_S, 1),
        "returned": training.returned,
        "rescheduled": training.rescheduled,
        "inference_wait_h": round(totals["inference"].time_to_run_seconds / HOUR_S, 2),
        "moves": totals["inference"].moves,
        "undone_moves": totals["inference"].undone_moves,
    }


def main(argv: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "workloads", nargs="*", default=WORKLOADS, help="names, manifest files or folders of traces"
    )
    parser.add_argument("--seeds", nargs="+", type=int, default=SEEDS)
    parser.add_argument("--settings", nargs="+", choices=SETTINGS, default=["default"])
    parser.add_argument("--checkpoints", action="store_true", help="jobs state their checkpoints")
    parser.add_argument("--move-replicas", action="store_true")
    flags = parser.parse_args(argv)
    for workload, settings, seed in product(flags.workloads, flags.settings, flags.seeds):
        options = replace(
            OPTIONS,
            seed=seed,
            states_checkpoints=flags.checkpoints,
            settings={"move-replicas": "true"} if flags.move_replicas else {},
        )
        began_s = time.process_time()
        try:
            totals = run(workload, settings, options)
        except TraceError as error:
            parser.error(str(error))
        line = {
            "workload": Path(workload).stem,
            "settings": settings,
            "seed": seed,
            "checkpoints": flags.checkpoints,
            "moves_replicas": flags.move_replicas,
            **_figures(totals),
            "cpu_s": round(time.process_time() - began_s, 1),
        }
        print(json.dumps(line), flush=True)


if __name__ == "__main__":
    main()
