"""What `replicas inject` and `manifest` print, and the library."""

from tests.compat.checks.commands_0_6_0 import objects_of, of_kind, printed_template
from tests.compat.checks.inject_effects import effects_on_charts
from tests.compat.checks.library import run_library
from tests.compat.checks.reports import run_case
from tests.compat.freezing.writers_0_6_0 import INJECT
from tests.compat.harness.command_cases import commands, report_of
from tests.compat.harness.files import BASELINE
from tests.compat.harness.metrics import parse_metrics
from tests.compat.harness.objects import name_of
from tests.compat.harness.release import job
from tests.compat.harness.shapes import EXACT, shape

MANIFEST = "replicas manifest --config inputs/chat.yaml"
VLLM = "replicas inject -f ../0.5.0/inputs/chat.yaml --image sidecar:1 --server vllm"
PRINTED = (
    f"{MANIFEST} -n game",
    f"{MANIFEST} -n game --service-account member",
    f"{MANIFEST} -n game --metrics-api keda",
    f"{MANIFEST} --workload inputs/own-account.yaml --service-account member",
    VLLM,
    f"{VLLM} --config ../0.5.0/configs/inject.yaml",
    f"{VLLM} --config ../0.5.0/configs/inject.yaml --metrics-api keda",
)


def printed_objects(workspace):
    """A tool that prunes deletes an object that is dropped or renamed."""
    reports = workspace.reports({case: case.split() for case in PRINTED}, cwd=BASELINE)
    seen = {}
    for case, (code, report) in reports.items():
        objects = {}
        for item in report["items"]:
            objects[f"{item['kind']}/{name_of(item)}"] = item["apiVersion"]
            if item["kind"] == "ScaledObject":
                seen[f"json: the ScaledObject of {case}"] = with_triggers_by_name(item)
        seen[f"objects: {case}"] = {"exit": code, "objects": objects}
    return seen


def with_triggers_by_name(scaled_object):
    """A list must stay equal, which would keep a trigger from gaining a field."""
    triggers = {trigger["name"]: trigger for trigger in scaled_object["spec"]["triggers"]}
    return scaled_object | {"spec": scaled_object["spec"] | {"triggers": triggers}}


def manifest_without_metrics_api(workspace):
    case = (
        "replicas manifest --config ../0.1.0.post1/configs/replicas-echo.yaml"
        " -n game -l app=chat --metrics-api none"
    )
    code, report = run_case(workspace, BASELINE, case)
    has_hpa = any(fact.endswith("kind=HorizontalPodAutoscaler") for fact in shape(report, EXACT))
    return {"cli: replicas manifest --metrics-api none": {"exit": code, "hasHpa": has_hpa}}


def inject_options(_sources):
    def lines(**flags):
        return {name: f"{INJECT} {text} -o json".split() for name, text in flags.items()}

    def patched(done):
        pod = printed_template(done)["spec"]
        return {
            "proxyImage": pod["initContainers"][0]["image"],
            "sidecarCpu": pod["containers"][-1]["resources"]["requests"]["cpu"],
            "team": of_kind(report_of(done)["items"], "Role")["metadata"]["labels"]["team"],
        }

    def has_role(done):
        return {"exit": done.returncode, "hasRole": '"RoleBinding"' in done.stdout}

    proxy = "-f ../0.6.0/inputs/chat.yaml --proxy"
    variants = lines(light=proxy, full=f"{proxy} --config ../0.6.0/configs/active.yaml")
    yield "objects: replicas inject --proxy", variants, objects_of
    variants = lines(patched=f"{proxy} --patch-file inputs/patch.yaml")
    yield "cli: replicas inject --patch-file", variants, patched
    variants = lines(plain=proxy, flagged=f"{proxy} --no-deletion-cost")
    yield "cli: replicas inject --no-deletion-cost", variants, has_role
    no_gauges = "-f inputs/no-gauges.yaml --server vllm"
    variants = lines(plain=no_gauges, forced=f"{no_gauges} --force")
    yield "cli: exit code of replicas inject --force", variants, lambda done: done.returncode


def library_in_memory(workspace):
    owners, _, page = run_library(workspace, "memory").partition("\n")
    return {"program: springtide.replicas": owners, "metrics: leading member": parse_metrics(page)}


JOBS = (
    job(printed_objects),
    job(manifest_without_metrics_api),
    job(commands, BASELINE, inject_options),
    job(effects_on_charts),
    job(library_in_memory),
)
