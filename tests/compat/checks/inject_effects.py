"""The account, the objects and the drain time that a `replicas inject` command gives a workload."""

import json
from urllib.parse import parse_qsl, urlsplit

from tests.compat.checks.commands_0_6_0 import hook_path, template_of
from tests.compat.freezing.builders import api_object
from tests.compat.harness.files import fixtures_of, read_json, write_json
from tests.compat.harness.objects import name_of

OUTPUTS = "stored/injected-charts.json.gz"
MODES = {"light": [], "full": ["--config", fixtures_of("0.5.0") / "configs/inject.yaml"]}


def chart(*others, args=(), annotations=(), **pod):
    labels = {"app": "chat"}
    server = {"name": "main", "image": "vllm/vllm-openai:v0.18.0", "args": [*args]}
    template = {
        "metadata": {"labels": labels, "annotations": dict(annotations)},
        "spec": {"containers": [server], **pod},
    }
    spec = {"selector": {"matchLabels": labels}, "template": template}
    deployment = api_object("apps/v1", "Deployment", "chat", "game") | {"spec": spec}
    service = api_object("v1", "Service", "chat", "game") | {"spec": {"selector": labels}}
    return [*others, deployment, service]


def annotated_account(name):
    metadata = {"name": name, "annotations": {"eks.amazonaws.com/role-arn": "models"}}
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}


CASES = {
    "plain": (chart(), ""),
    "new account": (chart(), "--service-account drainer"),
    "omitted account": (chart(), "--service-account drainer --without ServiceAccount"),
    "account of the pods": (chart(serviceAccountName="drainer"), "--service-account drainer"),
    "account of the input": (chart(annotated_account("drainer")), "--service-account drainer"),
    "asks for default": (chart(), "--service-account default"),
    "names default": (chart(serviceAccountName="default"), ""),
    "annotates default": (chart(annotated_account("default")), ""),
    "bucket": (chart(annotations={"gke-gcsfuse/volumes": "true"}), ""),
    "short own drain": (chart(args=["--shutdown-timeout=60"]), ""),
    "long own drain": (chart(args=["--shutdown-timeout=900"]), ""),
    "chosen drain": (chart(args=["--shutdown-timeout=300"]), "--drain-timeout 5m"),
}


def inject(workspace, inputs):
    """`inputs` has the objects by `CASE, MODE`, and so has the result. A refusal has none."""
    commands = {}
    for key, items in inputs.items():
        case, mode = key.split(", ")
        command = f"replicas inject --image sidecar:1 --server vllm -o json {CASES[case][1]}"
        commands[key] = [*command.split(), *MODES[mode], "-f", workspace.list_file(items)]
    results = workspace.batch(commands)
    return {key: json.loads(done.stdout or "{}").get("items", []) for key, done in results.items()}


def charts_except(omitted):
    cases = [case for case in CASES if case not in omitted]
    return {f"{case}, {mode}": CASES[case][0] for case in cases for mode in MODES}


def write_outputs(workspace, path):
    write_json(path, inject(workspace, charts_except(())))


def effects_on_charts(workspace):
    outputs = inject(workspace, charts_except(()))
    return {f"objects: inject: {key}": effects(items) for key, items in outputs.items()}


def effects_on_outputs(workspace, fixtures, *omitted):
    stored = read_json(fixtures / OUTPUTS)
    outputs = inject(workspace, {key: stored[key] for key in charts_except(omitted)})
    prefix = f"stored: inject on the output of {fixtures.name}"
    return {f"{prefix}: {key}": effects(items) for key, items in outputs.items()}


def effects(items):
    """The accounts are a list, which may not grow: a printed one overwrites the cluster's."""
    if not items:
        return "refused"
    template = template_of(items)
    pod = template["spec"]
    bindings = [item for item in items if item["kind"] == "RoleBinding"]
    return {
        "account": pod.get("serviceAccountName", "default"),
        "printedAccounts": sorted(name_of(i) for i in items if i["kind"] == "ServiceAccount"),
        "boundAccounts": [subject["name"] for item in bindings for subject in item["subjects"]],
        "objects": {f"{item['kind']}/{name_of(item)}": item["apiVersion"] for item in items},
        "graceSeconds": pod["terminationGracePeriodSeconds"],
        "drainSeconds": drain_s(template),
    }


def drain_s(template):
    """After a hook that waits only for the proxies, the server's own timeout ends the requests."""
    query = dict(parse_qsl(urlsplit(hook_path(template)).query))
    if query.get("until") != "proxies":
        return int(query["timeout"])
    (flag,) = template["spec"]["containers"][0]["args"]
    return int(flag.removeprefix("--shutdown-timeout="))
