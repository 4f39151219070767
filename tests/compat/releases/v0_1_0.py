"""The checks of 0.1.0. The stub replays its Kubernetes objects, from a real API server."""

import time

from tests.compat.checks.library import READS
from tests.compat.checks.reports import replicas_manifest, report_fields
from tests.compat.checks.routes import call_routes
from tests.compat.checks.surface import surface
from tests.compat.harness.clock import until
from tests.compat.harness.etcd import stored_etcd
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.release import Release, job
from tests.compat.harness.servers import run_server
from tests.compat.harness.workspace import copy_writable

FIXTURES = fixtures_of("0.1.0")
REPORTS = (
    "plan stored/cold-zero.snapshot.json.gz",
    "plan stored/gang.anonymised.json.gz",
    "plan inputs/quota.json.gz",
    "plan inputs/card-memory.json.gz",
    "plan stored/profile.yaml inputs/from-profile.yaml",
    "why -f inputs/card-memory.json.gz",
    "why -f inputs/spread-out.json.gz",
    "why -f inputs/quota.json.gz",
    "headroom inputs/spread-out.json.gz",
    "replay inputs/spread-out.json.gz",
    "profile check stored/profile.yaml inputs/spread-out.json.gz",
)
FOLLOWS = "`replicas run` follows status, floor and members"
APPLIED_GENERATION = "1798150000"


def sidecar_status(workspace, name, **placeholders):
    with run_server(workspace, FIXTURES, name, **placeholders) as (main, _):
        until(lambda: main.get("/v1/status").json()["round"])
        # The members and records arrive separately, and the round must outlast them.
        time.sleep(1.5)
        status = main.get("/v1/status").json()
    others = {each["name"]: each for each in status["members"] if each["name"] != status["name"]}
    return {"round": status["round"], "floor": status["floor"], "others": others}


def stored_in_kubernetes(workspace):
    return {f"stored: in Kubernetes, {FOLLOWS}": sidecar_status(workspace, "pod")}


def stored_in_etcd(workspace):
    """Three members ended without a drain while the third held state. `chat-1` lives and leads."""
    with stored_etcd(workspace, FIXTURES) as etcd:
        return {
            f"etcd: {READS}": workspace.program("0.1.0/uses_replicas.py", "read", etcd.url),
            f"etcd: {FOLLOWS}": sidecar_status(workspace, "member", ETCD=etcd.url),
        }


def library(workspace):
    return {"program: springtide.replicas": workspace.program("0.1.0/uses_replicas.py")}


def server(workspace, name):
    with run_server(workspace, FIXTURES, name, adds_token=name == "member") as (main, pages):
        seen = {f"config: {name} starts from its file": True}
        if name == "simulation":
            seen["program: springtide.client"] = workspace.program(
                "0.1.0/uses_client.py", main.url, workspace.certificate, workspace.key
            )
        return seen | call_routes(FIXTURES, name, main, pages)


def executor(workspace):
    # The frozen configuration names this folder.
    copy_writable(FIXTURES / "stored/executor", workspace.folder / "state")
    with run_server(workspace, FIXTURES, "executor") as (main, _):
        return {
            "config: executor starts from its file": True,
            "stored: executor's applied.json": APPLIED_GENERATION in main.get("/v1/status").text,
            **call_routes(FIXTURES, "executor", main),
        }


RELEASE = Release(
    version="0.1.0",
    own_jobs=[
        job(surface, FIXTURES),
        job(library),
        job(stored_in_kubernetes),
        job(stored_in_etcd),
        job(executor),
        *(job(server, name) for name in ("extender", "simulation", "adapter", "guard", "member")),
        *(job(report_fields, FIXTURES, case) for case in REPORTS),
        job(replicas_manifest, FIXTURES, "replicas-docs"),
        job(replicas_manifest, FIXTURES, "replicas-deploy"),
        job(replicas_manifest, FIXTURES, "replicas-rollout"),
    ],
)
