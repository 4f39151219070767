"""The JSON of the reports, and the demos."""

from tests.compat.checks.reports import check_name, planned_nodes, report_fields, run_case
from tests.compat.harness.files import BASELINE
from tests.compat.harness.release import job
from tests.compat.harness.shapes import shape

SPREAD_OUT = "../0.1.0.post1/inputs/spread-out.json.gz"
EKS = "../0.2.0/inputs/eks-gpu.json.gz"
# Each with the fields whose values are held too.
REPORTS = {
    "plan inputs/quota.json.gz": [],
    "plan inputs/card-memory.json.gz": [],
    "plan inputs/gang.json.gz": [],
    f"plan {EKS} inputs/demand.yaml": [],
    "why -f inputs/quota.json.gz": [],
    "why -f inputs/card-memory.json.gz": [],
    "why -f inputs/gang.json.gz": [],
    f"why -f {SPREAD_OUT}": [],
    "why -f inputs/job-check.json.gz -f inputs/jobs": ["verdict"],
    "headroom inputs/card-memory.json.gz": [],
    f"headroom {SPREAD_OUT}": [],
    f"replay {SPREAD_OUT}": [],
    f"consolidate {SPREAD_OUT}": [],
    "usage inputs/job-check.json.gz --by queue": ["devices"],
    "usage inputs/card-memory.json.gz": ["memoryMib"],
    "gang simulate inputs/tidal.json.gz --days 1": [],
    "groups inputs/card-memory.json.gz": [],
    "bench openb --nodes inputs/nodes.csv --pods inputs/pods.csv --seeds 42 --workers 1 --policy bestfit": [],
}


def moves(workspace):
    """Two nodes are half used, and a pod waits for a whole one. Which is emptied is not held."""
    case = "plan inputs/half-used.json.gz"
    _, report = run_case(workspace, BASELINE, case)
    found = report.get("moves", {})
    starting = []
    for node in found.get("nodes", ()):
        starting += node["starting"]
    added = sum(found.get("added", {}).values())
    return {check_name(case): {"fields": shape(found), "added": added, "starting": starting}}


def work_seconds(workspace):
    """Two training pods run for the whole day, because the service's peak fits beside them."""
    case = "gang simulate inputs/ample-room.yaml --days 1 --job-time 0s --pull-time 0s"
    _, report = workspace.report(*case.split(), cwd=BASELINE)
    runs = report["workloads"]["training"]
    return {"json: workSeconds of an undisturbed job": runs["preferred"]["workSeconds"]}


def demos(workspace):
    """`return` and `replicas`, and so the whole tour, simulate for too long."""
    names = ["scale-up", "reports", "eks-gpu", "warm-group", "card-memory", "cold-zero"]
    names += ["device-claims", "gang", "namespace-quota", "npu-modules"]
    seen = {}
    for name, done in workspace.batch({name: ["demo", name] for name in names}).items():
        seen[f"cli: demo {name} runs"] = {"exit": done.returncode, "hasOutput": bool(done.stdout)}
    return seen


JOBS = (
    *(job(report_fields, BASELINE, case, *exact) for case, exact in REPORTS.items()),
    job(planned_nodes, BASELINE, "plan inputs/node-is-starting.json.gz"),
    job(moves),
    job(work_seconds),
    job(demos),
)
