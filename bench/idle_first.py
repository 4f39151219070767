"""Which HAProxy pods the real KEDA's scale-down removes, with a plain hook and in the light mode."""

import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from statistics import mean

from bench.figure import Figure
from tests.e2e.support.serving.cluster import serving_cluster, skip_reason
from tests.e2e.support.serving.injected import BUSY, ScaleDown, scale_down
from tests.e2e.support.serving.manifests import Protection
from tests.e2e.support.serving.servers import HAPROXY
from tests.e2e.support.serving.workload import serving_workload

RUNS = 5


def measure() -> Iterator[Figure]:
    if reason := skip_reason(HAPROXY, has_keda=True):
        sys.exit(f"idle_first: {reason}")
    results: dict[Protection, list[ScaleDown]] = {Protection.HOOK: [], Protection.SPRINGTIDE: []}
    with (
        tempfile.TemporaryDirectory() as folder,
        serving_cluster(HAPROXY, Path(folder), has_keda=True) as cluster,
    ):
        for seed in range(RUNS):
            for protection, runs in results.items():
                with serving_workload(cluster, "Deployment") as workload:
                    runs.append(scale_down(workload, protection, seed))
    for protection, runs in results.items():
        note = (
            f"only idle pods went in {sum(not run.busy_deleted for run in runs)} of {RUNS} runs; "
            f"{sum(run.busy_deleted for run in runs)} busy pods deleted; "
            f"{sum(len(run.cut) for run in runs)} of {RUNS * BUSY} sessions cut; "
            f"count reached after {mean(run.duration_s for run in runs):.0f} s; "
            f"pod time of each run: {[round(run.surplus_pod_s) for run in runs]}"
        )
        pod_s = mean(run.surplus_pod_s for run in runs)
        yield Figure(f"surplus pod time, {protection.value}", pod_s, "s", note)
