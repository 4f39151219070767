"""The checks of 0.4.0.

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
import subprocess
import threading
import time
from urllib.parse import parse_qsl, urlsplit

from tests.compat.checks.printed_objects import printed_objects
from tests.compat.checks.reports import csv_columns, opens_whole, run_case
from tests.compat.checks.why_answers import exit_codes
from tests.compat.checks.zonal_prices import zonal_prices
from tests.compat.harness.clock import COMMAND_TIMEOUT_S, now_s
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of, read_json
from tests.compat.harness.loopback import serving
from tests.compat.harness.objects import GPU, bound_pod, pending_pod
from tests.compat.harness.release import Release, job
from tests.compat.harness.shapes import fields_of_first, own_fields
from tests.compat.harness.stored_clusters import stored_objects
from tests.compat.harness.stub import query_result
from tests.compat.harness.workspace import SPRINGTIDE, TOKEN
from tests.compat.releases import v0_3_0

FIXTURES = fixtures_of("0.4.0")
LIVE = "stored/live.json.gz"
MANIFEST = "replicas manifest --config configs/chat.yaml"
NODE_BY_GPUS = {1: "pulls", 2: "sees", 4: "void", 8: "reserved"}


def pod_on_node(name, **status):
    return bound_pod(name, {GPU: "1"}, "n", restartPolicy="Never", **status)


def follow(workspace, arguments, change=None):
    """Run `why --wait` on a node whose one GPU `holder` has; return its lines and its outcome.

    `change` gets the cluster once the first line is there, so no step is timed.
    """
    items = [
        *stored_objects(FIXTURES, "one-node"),
        pod_on_node("holder"),
        pending_pod("next", {GPU: "1"}),
        pod_on_node("done", phase="Succeeded", state={"terminated": {"exitCode": 0}}),
        pod_on_node("failed", phase="Failed", state={"terminated": {"exitCode": 1}}),
        pending_pod("huge", {GPU: "64"}),
    ]
    command = [SPRINGTIDE, "why", "--wait", "-n", "t", *arguments.split(), "-o", "json"]
    with (
        fake_cluster(workspace, items) as cluster,
        subprocess.Popen(
            [*command, "--kubeconfig", cluster.kubeconfig],
            env=workspace.env,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as process,
    ):
        deadline = threading.Timer(COMMAND_TIMEOUT_S, process.kill)
        deadline.start()
        try:
            lines = [json.loads(process.stdout.readline())]
            if change:
                change(cluster)
            lines += map(json.loads, process.stdout)
            last_states = {line["job"]: line["state"] for line in lines}
            return lines, {"exit": process.wait(), "last": last_states}
        finally:
            deadline.cancel()
            process.kill()


def wait_until_running(workspace):
    def start(cluster):
        with cluster.changed:
            cluster.delete(cluster.get("Pod", "holder"))
            cluster.put(pod_on_node("next") | {"metadata": cluster.get("Pod", "next")["metadata"]})

    lines, outcome = follow(workspace, "pod/next", start)
    first = lines[0]
    # This raises if the time has another format.
    time.strptime(first["time"][:19], "%Y-%m-%dT%H:%M:%S")
    outcome["first"] = first["state"]
    outcome["fields"] = own_fields(first, without=[".details"])
    outcome["details"] = {key: key in first["details"] for key in ("job", "verdict")}
    return {"json: why --wait until a pod runs": outcome}


def wait_until_deleted(workspace):
    def delete(cluster):
        cluster.delete(cluster.get("Pod", "next"))

    _, outcome = follow(workspace, "pod/next", delete)
    return {"json: why --wait until a pod is deleted": outcome}


def wait_ends(workspace, arguments):
    _, outcome = follow(workspace, arguments)
    return {f"json: why --wait {arguments}": outcome}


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


def manifest_with_own_account(workspace):
    """After the upgrade steps: the server has no token, and the account is asked for."""
    name, line = "inputs/own-account.yaml", "      serviceAccountName: member\n"
    text = (FIXTURES / name).read_text("utf-8")
    path = workspace.new_path("own-account.yaml")
    path.write_text(text.replace(line, f"{line}      automountServiceAccountToken: false\n"))
    command = f"{MANIFEST} --workload {path} --service-account member"
    (seen,) = printed_objects(workspace, FIXTURES, command).values()
    return {f"objects: {MANIFEST} --workload {name}": seen}


def respond_as_prometheus(request):
    """One busy card, for those who send the token, the tenant and the matcher."""
    headers = request.headers
    if headers["Authorization"] != f"Bearer {TOKEN}" or headers["X-Scope-OrgID"] != "tenant":
        request.reply(401)
        return
    form = dict(parse_qsl(urlsplit(request.path).query) + parse_qsl(request.body))
    series = {"metric": {"UUID": "GPU-0", "Hostname": "n", "namespace": "t", "pod": "runs-0"}}
    if "step" in form:
        result_type = "matrix"
        start, end, step = (
            int(float(form[key].removesuffix("s"))) for key in ("start", "end", "step")
        )
        series["values"] = [[unix_s, "1"] for unix_s in range(start, end + 1, step)]
    else:
        result_type = "vector"
        series["value"] = [float(form.get("time", now_s())), "1"]
    has_matcher = 'cluster="prod"' in form.get("query", "").replace(" ", "")
    request.reply(200, query_result([series] if has_matcher else [], result_type))


def measured_case(url):
    return (
        f"usage inputs/labelled.json --by label:team --prometheus {url}"
        " --prometheus-window 1h --prometheus-matcher cluster=prod"
    )


def measured_json(workspace):
    with serving(respond_as_prometheus) as url:
        code, report = run_case(
            workspace,
            FIXTURES,
            measured_case(url),
            SPRINGTIDE_PROMETHEUS_TOKEN=TOKEN,
            SPRINGTIDE_PROMETHEUS_HEADERS="X-Other: 1\nX-Scope-OrgID: tenant",
        )
    measured = report.get("measured", {})
    by_label = {
        "devices": {each["name"]: each["devices"] for each in report["labels"]},
        "labels": fields_of_first(report["labels"]),
    }
    for key in ("labels", "workloads"):
        entries = measured.get(key, ())
        by_label[f"measured.{key}"] = {entry["name"]: own_fields(entry) for entry in entries}
    return {
        "config: Prometheus gets the matcher, and the token and headers of the environment": {
            "exit": code,
            "isMeasured": bool(measured),
        },
        "json: usage --by label:team": by_label,
    }


def measured_csv(workspace):
    """The places of the measured columns are held, so a new column goes after them."""
    flags = ["--prometheus-token-file", workspace.token_file]
    flags += ["--prometheus-headers-file", "inputs/headers.txt", "-o", "csv"]
    with serving(respond_as_prometheus) as url:
        done = workspace.springtide(*measured_case(url).split(), *flags, cwd=FIXTURES)
    columns = csv_columns(done.stdout)
    return {
        "config: Prometheus gets the token and headers of files": {
            "exit": done.returncode,
            "isMeasured": "usedHours" in columns,
        },
        "csv: usage --by label:team --prometheus": columns,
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
    extends=v0_3_0.RELEASE,
    own_jobs=[
        job(exit_codes),
        job(wait_ends, "pod/huge"),
        job(wait_ends, "pod/done pod/holder"),
        job(wait_ends, "pod/failed"),
        job(wait_ends, "pod/next --timeout 0"),
        job(wait_until_running),
        job(wait_until_deleted),
        job(usage, LIVE),
        job(usage, "stored/live.anonymised.json.gz"),
        job(consolidate),
        job(why_by_name, "-n t statefulset pulls"),
        job(why_by_name, "t/pulls"),
        job(measured_json),
        job(measured_csv),
        job(image_disk_size),
        job(opens_whole, FIXTURES, "live.json.gz"),
    ],
    supplements={
        "objects": [
            job(
                printed_objects,
                FIXTURES,
                f"{MANIFEST} -n game",
                f"{MANIFEST} -n game --service-account member",
            ),
            job(manifest_with_own_account),
        ],
        "prices": [job(zonal_prices, FIXTURES, "stored/prices-by-zone.csv")],
    },
)
