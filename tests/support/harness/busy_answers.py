"""Compares `why` with what the real Kueue did on busy clusters; see tests/recorded/kueue.

    python -m tests.support.harness.busy_answers [CASE...] [--write DIRECTORY]

A CASE is a cluster, as in `c12`, or one of its jobs, as in `c12/j09`.
"""

import argparse
import json
import lzma
import sys
from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.edge.machine import MachineClock
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.kueue import configuration
from tests.support.reference.busy_queues import GPU, shared_objects

RECORDINGS = Path(__file__).parents[2] / "recorded" / "kueue"
VERSION = 1
AGREEMENT_MIN = 0.97
CONTROLLER_DELAY_S = 10
"""How much later than its stated latest start a job may start."""
SETTINGS = {"integrations": {"frameworks": ["batch/job"]}}
OUTCOMES = {
    "StartsNow": "starts",
    "StartsAfterPreemption": "preempts",
    "WaitsForQuota": "waits",
    "WaitsForNodes": "waits",
    "Never": "never",
}
NO_GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "none", "nodeNames": ["none"], "maxSize": 0}],
}
SPARED_MAX = 0.1
"""The share of the named and the possible victims that Kueue may leave alone."""
_UNRECORDED = ("managedFields", "resourceVersion", "generation")


def new_case(objects, stored, job):
    """Return a case without its outcome. `stored` are the cluster's Jobs and Workloads."""
    stored = [
        obj | {"metadata": {k: v for k, v in obj["metadata"].items() if k not in _UNRECORDED}}
        for obj in sorted(stored, key=lambda obj: obj["metadata"]["name"])
    ]
    return {"version": VERSION, "objects": [*shared_objects(), *objects, *stored], "job": job}


def key_of(case):
    return case["job"]["metadata"]["namespace"], case["job"]["metadata"]["name"]


def write_recording(name, cases):
    lines = (json.dumps(case, separators=(",", ":")) for case in sorted(cases, key=key_of))
    (RECORDINGS / f"{name}.jsonl.xz").write_bytes(lzma.compress("\n".join(lines).encode()))


def read_recordings():
    files = sorted(RECORDINGS.glob("*.jsonl.xz"))
    lines = (line for file in files for line in lzma.decompress(file.read_bytes()).splitlines())
    cases = list(map(msgspec.json.decode, lines))
    assert {case["version"] for case in cases} == {VERSION}, "record again"
    return cases


def dump(case):
    """Return a case's cluster, with the admitted jobs' pods running where Kueue has put them."""
    objects = [NO_GROUPS, configuration(**SETTINGS)]
    admitted = _admitted(case)
    for obj in case["objects"]:
        status = admitted.get(obj["metadata"]["name"]) if obj["kind"] == "Job" else None
        objects += _running_job(obj, status) if status else [obj]
    for kind in ("Pod", "Workload", "Cohort"):
        version = "v1" if kind == "Pod" else "kueue.x-k8s.io/v1beta2"
        objects.append({"apiVersion": version, "kind": f"{kind}List", "items": []})
    return objects


def _admitted(case):
    """Return the status of the Workload of each running job."""
    return {
        obj["metadata"]["ownerReferences"][0]["name"]: obj["status"]
        for obj in case["objects"]
        if obj["kind"] == "Workload" and "admission" in obj.get("status", {})
    }


def _running_job(job, workload_status):
    (assignment,) = workload_status["admission"]["podSetAssignments"]
    conditions = {item["type"]: item for item in workload_status["conditions"]}
    started = job["status"].get("startTime", conditions["Admitted"]["lastTransitionTime"])
    count, template = assignment["count"], job["spec"]["template"]
    yield job | {"status": {"startTime": started, "active": count, "ready": count}}
    name, namespace, uid = (job["metadata"][key] for key in ("name", "namespace", "uid"))
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid, "controller": True}
    # The API server copies a pod's limits to its requests.
    (container,) = template["spec"]["containers"]
    resources = container["resources"]
    resources = resources | {"requests": resources["limits"] | resources["requests"]}
    spec = template["spec"] | {"containers": [container | {"resources": resources}]}
    for number, node in enumerate(_assigned_nodes(assignment)):
        metadata = template["metadata"] | {
            "name": f"{name}-{number}",
            "namespace": namespace,
            "uid": f"{uid}-{number}",
            "creationTimestamp": started,
            "ownerReferences": [owner],
        }
        yield {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": metadata,
            "spec": spec | {"nodeName": node, "schedulingGates": []},
            "status": {"phase": "Running", "startTime": started},
        }


def _assigned_nodes(assignment):
    """Return each pod's node. The lowest level of the generated topology is the host."""
    if "topologyAssignment" not in assignment:
        return [f"{assignment['flavors'][GPU]}0"] * assignment["count"]
    nodes = []
    for part in assignment["topologyAssignment"]["slices"]:
        hosts, counts = part["valuesPerLevel"][-1], part["podCounts"]
        for index in range(part["domainCount"]):
            host = hosts.get("universal")
            if names := hosts.get("individual"):
                host = names.get("prefix", "") + names["roots"][index] + names.get("suffix", "")
            nodes += [host] * (counts.get("universal") or counts["individual"][index])
    return nodes


def answer(case):
    """Return the entry of a case's job in the JSON report of `why`."""
    sources = [
        InputSource("cluster.json", msgspec.json.encode(dump(case))),
        InputSource("job.json", msgspec.json.encode(case["job"])),
    ]
    report = run(resolve_groups(decode(sources)), WhyRequest(), clock=MachineClock())
    (job,) = msgspec.to_builtins(report.jobs)
    return job


@dataclass
class Score:
    """`errors` are the disagreements that none may have; `misses` count against the agreement."""

    cases: Counter = field(default_factory=Counter)
    right: Counter = field(default_factory=Counter)
    errors: list[str] = field(default_factory=list)
    misses: list[str] = field(default_factory=list)
    delays_s: list[float] = field(default_factory=list)
    named: int = 0
    spared: int = 0

    @property
    def passes(self):
        is_precise = self.spared <= SPARED_MAX * self.named + 1
        agrees = self.right.total() >= AGREEMENT_MIN * self.cases.total()
        return not self.errors and agrees and is_precise

    def add(self, case, job):
        real, predicted = case["outcome"], OUTCOMES.get(job["verdict"], job["verdict"])
        name = "/".join(key_of(case))
        victims = sorted(victim["job"].rpartition("/")[2] for victim in job["victims"])
        # Whether Kueue needs these too depends on its timing. So does a job that it admits from
        # the queue while the victims leave, only to preempt it at once.
        at_most = {*victims, *(name.rpartition("/")[2] for name in job["possibleVictims"])}
        evicted = set(case["victims"]).intersection(_admitted(case))
        self.named += len(at_most)
        self.spared += len(at_most - evicted)
        self.cases[real] += 1
        self.right[real] += predicted == real
        if predicted != real:
            is_false = predicted in {"starts", "never"} or (
                predicted == "preempts" and real != "starts"
            )
            line = (
                f"{name}: Kueue {real} {case['victims'] or ''}; {job['verdict']}: {job['answer']}"
            )
            (self.errors if is_false else self.misses).append(line)
        elif real == "preempts" and not set(victims) <= evicted <= at_most:
            self.errors.append(f"{name}: Kueue preempts {case['victims']}, not {victims}")
        elif "flavor" in case and not _is_right_flavor(case, job, evicted - set(victims)):
            self.errors.append(f"{name}: Kueue assigns {case['flavor']}, not {job['flavors']}")
        if job.get("latestStart") and real == "waits":
            self._add_start(name, job["latestStart"], case)

    def _add_start(self, name, stated, case):
        started = case.get("startedAt")
        seen = datetime.fromisoformat(started or case["watchedUntil"])
        delay_s = (seen - datetime.fromisoformat(stated)).total_seconds()
        if started:
            self.delays_s.append(delay_s)
        if delay_s > CONTROLLER_DELAY_S:
            self.errors.append(f"{name}: did not start by {stated}, but at {started}")

    def __str__(self):
        parts = ", ".join(f"{k} {self.right[k]}/{n}" for k, n in sorted(self.cases.items()))
        return "\n".join(
            [
                *(f"miss  {line}" for line in self.misses),
                *(f"ERROR {line}" for line in self.errors),
                f"{self.right.total()} of {self.cases.total()} verdicts are right ({parts})",
                f"{self.spared} of {self.named} named or possible victims were not evicted",
                f"{len(self.errors)} errors; seconds after the latest start: {sorted(self.delays_s)}",
            ]
        )


def _is_right_flavor(case, job, further_victims):
    """If Kueue's timing has cost a possible victim too, the job may get that victim's flavor."""
    if list(job["flavors"]) == [case["flavor"]]:
        return True
    admitted = _admitted(case)
    for victim in further_victims:
        (assignment,) = admitted[victim]["admission"]["podSetAssignments"]
        if assignment["flavors"][GPU] == case["flavor"]:
            return True
    return False


def score(cases):
    result = Score()
    for case in cases:
        result.add(case, answer(case))
    return result


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="CASE")
    parser.add_argument("--write", type=Path, metavar="DIRECTORY", help="save each case's input")
    options = parser.parse_args()
    cases = [
        case
        for case in read_recordings()
        if not options.names or {key_of(case)[0], "/".join(key_of(case))} & set(options.names)
    ]
    for case in cases if options.write else ():
        folder = options.write.joinpath(*key_of(case))
        folder.mkdir(parents=True, exist_ok=True)
        outcome = {key: value for key, value in case.items() if key not in {"objects", "job"}}
        for name, content in {"cluster": dump(case), "job": case["job"], "kueue": outcome}.items():
            (folder / f"{name}.json").write_text(json.dumps(content, indent=1))
    result = score(cases)
    print(result)  # noqa: T201
    return not result.passes


if __name__ == "__main__":
    sys.exit(main())
