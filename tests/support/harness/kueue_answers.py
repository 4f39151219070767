"""Compares the product's decisions on generated cases with those of the real Kueue.

An outcome is the number of admitted pods for each set of flavors, and is empty for a job that waits.
Jobs are keyed by `namespace/name`.
"""

import gzip
import json
from collections import Counter
from pathlib import Path

from springtide.state.cluster_state import build_cluster_state
from springtide.state.queues.admission import apply_queues
from springtide.wire.documents import decode
from springtide.wire.source import InputSource

RECORDING = Path(__file__).parents[2] / "recorded" / "kueue" / "admissions.jsonl.gz"
AGREEMENT_MIN = 0.99


def job_of(pod_key):
    """Return the job of a pod: the generator's pods are named `<job>-<anything>`."""
    namespace, _, name = pod_key.partition("/")
    return f"{namespace}/{name.partition('-')[0]}"


def predicted_outcomes(*documents):
    """Return the product's outcome for each job with unscheduled pods."""
    decoded = decode([InputSource(f"input {n}", data) for n, data in enumerate(documents)])
    admissions = apply_queues(decoded, build_cluster_state(decoded)).admissions
    outcomes = {}
    for pod in (*decoded.pods, *decoded.manifests):
        if admission := admissions.get(pod.uid):
            outcome = outcomes.setdefault(job_of(pod.key), Counter())
            if admission.state == "Unknown":
                outcome["unknown"] += 1
            for update in admission.updates:
                outcome[",".join(sorted(update.flavors))] += pod.uid in update.pods
    return {job: dict(+outcome) for job, outcome in outcomes.items()}


def real_outcome(assignments):
    """Return the outcome that a Workload's `podSetAssignments` stand for."""
    outcome = Counter()
    for item in assignments:
        outcome[",".join(sorted(set(item["flavors"].values())))] += item["count"]
    return dict(outcome)


def is_undecided(job, outcome):
    """Return whether the product leaves a group's flavors open, since a hash orders its pod sets."""
    return len(job.pod_sets) > 1 and set(outcome or ()) == {"unknown"}


def read_recording():
    """Return the recorded cases by seed."""
    lines = gzip.decompress(RECORDING.read_bytes()).splitlines() if RECORDING.exists() else ()
    return {record["seed"]: record for record in map(json.loads, lines)}


def write_recording(records):
    lines = (
        json.dumps(records[seed], sort_keys=True, separators=(",", ":")) for seed in sorted(records)
    )
    RECORDING.write_bytes(gzip.compress("\n".join(lines).encode(), mtime=0))
