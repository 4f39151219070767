"""`usage`: its JSON, the columns of its CSV, and what it asks Prometheus."""

import json
from urllib.parse import parse_qsl, unquote, urlsplit

from tests.compat.checks.reports import (
    check_name,
    csv_columns,
    run_case,
)
from tests.compat.harness.clock import now_s
from tests.compat.harness.files import BASELINE, read_json
from tests.compat.harness.loopback import serving
from tests.compat.harness.release import job
from tests.compat.harness.shapes import fields_of_first, own_fields, shape
from tests.compat.harness.stub import query_result
from tests.compat.harness.workspace import TOKEN

LABELLED = "../0.4.0/inputs/labelled.json"


def usage_csv(workspace, by):
    done = workspace.springtide(
        "usage", "inputs/job-check.json.gz", "--by", by, "-o", "csv", cwd=BASELINE
    )
    return {f"csv: usage --by {by}": csv_columns(done.stdout)}


def filtered_usage(workspace):
    case = "usage inputs/preemption.yaml -n ml -l team=a"
    code, report = run_case(workspace, BASELINE, case)
    devices = {each["name"]: each["devices"] for each in report["namespaces"]}
    return {check_name(case): {"exit": code, "devices": devices}}


def waste(workspace):
    """One pod runs, one crashes, a node is empty, and another is not ready."""
    case = "usage inputs/waste.json.gz --prices inputs/prices.csv"
    code, report = run_case(workspace, BASELINE, case)
    by_kind = {}
    for entry in report["waste"]:
        by_kind[entry["kind"]] = {key: entry[key] for key in ("owner", "cost", "nodes")}
    return {
        check_name(case): {
            "exit": code,
            "bill": report["bill"],
            "fields": shape(report["waste"]),
            "waste": by_kind,
        }
    }


def prometheus(path, metric):
    """Serve one series to every query for this metric under this path."""
    series = {"metric": {"UUID": "GPU-0", "namespace": "t", "pod": "runs-0"}, "value": [0, "1"]}

    def respond(request):
        asked = unquote(request.path + request.body)
        is_match = asked.startswith(path) and metric in asked
        request.reply(200, query_result([series] if is_match else []))

    return serving(respond)


def measured_usage(workspace, url, flags):
    """Only the fields are held, and that the series is found and given to its pod."""
    case = f"usage inputs/waste.json.gz {flags}"
    code, report = run_case(workspace, BASELINE, case, KUBECONFIG=str(workspace.kubeconfig(url)))
    measured = report.get("measured", {})
    is_used = {}
    for entry in (*measured.get("namespaces", ()), *measured.get("workloads", ())):
        if entry["allocatedHours"]:
            is_used[entry["name"]] = entry["usedHours"] > 0
    return {"exit": code, "fields": shape(measured), "measured": is_used}


def measured_by_url(workspace):
    with prometheus("/prefix/api/v1/", "busy_ratio") as url:
        flags = f"--prometheus {url}/prefix --prometheus-window 1h --prometheus-query busy_ratio"
        return {"json: usage --prometheus with a URL": measured_usage(workspace, url, flags)}


def measured_by_service(workspace):
    proxy = "/api/v1/namespaces/monitoring/services/prom:9090/proxy/api/v1/"
    with prometheus(proxy, "DCGM_FI_DEV_GPU_UTIL") as url:
        flags = "--prometheus monitoring/prom:9090"
        return {"json: usage --prometheus with a Service": measured_usage(workspace, url, flags)}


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
        f"usage {LABELLED} --by label:team --prometheus {url}"
        " --prometheus-window 1h --prometheus-matcher cluster=prod"
    )


def measured_json(workspace):
    with serving(respond_as_prometheus) as url:
        code, report = run_case(
            workspace,
            BASELINE,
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
        "cli: Prometheus gets the matcher, and the token and headers of the environment": {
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
        done = workspace.springtide(*measured_case(url).split(), *flags, cwd=BASELINE)
    columns = csv_columns(done.stdout)
    return {
        "cli: Prometheus gets the token and headers of files": {
            "exit": done.returncode,
            "isMeasured": "usedHours" in columns,
        },
        "csv: usage --by label:team --prometheus": columns,
    }


def unmeasured_nodes(workspace):
    """Prometheus has samples of the node `n`, and none of its copy `silent`."""
    node, pod = read_json(BASELINE / LABELLED)["items"]
    text = json.dumps([node, pod]).replace('"n"', '"silent"').replace("runs", "unseen")
    flags = ["-f", workspace.list_file(json.loads(text))]
    flags += ["--prometheus-token-file", workspace.token_file]
    flags += ["--prometheus-headers-file", "inputs/headers.txt"]
    with serving(respond_as_prometheus) as url:
        _, report = workspace.report(*measured_case(url).split(), *flags, cwd=BASELINE)
    return {"json: measured.unmeasuredNodes": report["measured"]["unmeasuredNodes"]}


JOBS = (
    *(job(usage_csv, by) for by in ("namespace", "workload", "queue", "node", "model")),
    job(filtered_usage),
    job(waste),
    job(measured_by_url),
    job(measured_by_service),
    job(measured_json),
    job(measured_csv),
    job(unmeasured_nodes),
)
