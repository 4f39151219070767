"""The stored data of 0.4.0.

The snapshots `live` are of a cluster in which nothing had been written for a day. Each pool has
one node, whose number of GPUs tells it from the others, also under a pseudonym:

- `pulls`: its pod has been starting for a day. Only the SnapshotTime shows that, because all other
  times are of that first minute.
- `sees`: its pod has NVIDIA_VISIBLE_DEVICES=all and no request.
- `void`: the same with the value `void`.
- `reserved`: it is empty, and in a reservation of GKE.

`inputs/prices.csv` is two lists, one after the other, so its header is repeated.
`inputs/labelled.json` is dated long ago, so that its pod is older than the window on any day.
"""

import json

from tests.compat.checks.reports import opens_whole, run_case
from tests.compat.checks.zonal_prices import zonal_prices
from tests.compat.harness.files import fixtures_of, read_json
from tests.compat.harness.release import Release, job
from tests.compat.harness.shapes import fields_of_first, own_fields

FIXTURES = fixtures_of("0.4.0")
LIVE = "stored/live.json.gz"
NODE_BY_GPUS = {1: "pulls", 2: "sees", 4: "void", 8: "reserved"}


def usage(workspace, snapshot):
    _, report = run_case(workspace, FIXTURES, f"usage {snapshot} --prices inputs/prices.csv")
    is_waste, pools = {}, {}
    for node in report["nodes"]:
        name = NODE_BY_GPUS[node["devices"]]
        is_waste[name] = any(node["name"] in entry["nodes"] for entry in report["waste"])
        pools[name] = next((pool for pool in report["pools"] if pool["pool"] == node["group"]), {})
    return {
        f"stored: the SnapshotTime of {snapshot} is its present": is_waste["pulls"],
        f"stored: the mark for NVIDIA_VISIBLE_DEVICES in {snapshot}": {
            "isWasteWith": is_waste["sees"],
            "isWasteWithout": is_waste["void"],
        },
        f"stored: a reservation in {snapshot} saves nothing": {
            "reserved": bool(pools["reserved"].get("monthlySaving")),
            "other": bool(pools["void"].get("monthlySaving")),
        },
        f"json: usage {snapshot}": {
            "states": fields_of_first(report["bill"]["states"]),
            "pools": own_fields(pools["void"]),
            "notWaste": fields_of_first(report["notWaste"], without=["kind="]),
        },
    }


def consolidate(workspace):
    _, report = run_case(workspace, FIXTURES, f"consolidate {LIVE} --prices inputs/prices.csv")
    removable = report["removable"]
    is_prepaid = {node["name"]: node["isPrepaid"] for node in removable if node["name"] == "void"}
    reasons = [node["reason"] for node in report["kept"] if node["name"] == "sees"]
    return {
        "json: pools in consolidate": {
            "pools": fields_of_first(report["pools"]),
            "removable": fields_of_first(removable, without=["kind="]),
            "isPrepaid": is_prepaid,
        },
        "stored: the mark for NVIDIA_VISIBLE_DEVICES keeps a node": reasons,
    }


def why_by_name(workspace, name):
    """The snapshot has the event `Pulling` without its message. Nothing else has its time."""
    code, report = run_case(workspace, FIXTURES, f"why -f {LIVE} {name}")
    (answer,) = report["jobs"]
    (event,) = (item for item in read_json(FIXTURES / LIVE)["items"] if item["kind"] == "Event")
    return {
        f"stored: why {name}": {
            "exit": code,
            "job": answer["job"],
            "timeline": fields_of_first(answer["timeline"]),
            "hasPull": any(step["time"] == event["lastTimestamp"] for step in answer["timeline"]),
        }
    }


def image_disk_size(workspace):
    """A parameter that is not known would be reported as a problem."""
    case = "gang plan inputs/labelled.json configs/scheduler.yaml -o json"
    done = workspace.springtide(*case.split(), cwd=FIXTURES)
    problems = json.loads(done.stdout or "{}").get("problems")
    is_reported = "image-disk-size" in done.stderr + json.dumps(problems)
    return {"config: image-disk-size is read": {"exit": done.returncode, "isReported": is_reported}}


RELEASE = Release(
    version="0.4.0",
    jobs=[
        job(usage, LIVE),
        job(usage, "stored/live.anonymised.json.gz"),
        job(consolidate),
        job(why_by_name, "-n t statefulset pulls"),
        job(why_by_name, "t/pulls"),
        job(image_disk_size),
        job(opens_whole, FIXTURES, "live.json.gz"),
        job(zonal_prices, FIXTURES, "stored/prices-by-zone.csv"),
    ],
)
