"""The stored data of 0.1.0. The stub replays its Kubernetes objects, from a real API server."""

import time

from tests.compat.checks.library import library_reads_etcd
from tests.compat.checks.reports import replicas_manifest, report_fields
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
    "plan stored/profile.yaml inputs/from-profile.yaml",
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
        return {f"etcd: {FOLLOWS}": sidecar_status(workspace, "member", ETCD=etcd.url)}


def server(workspace, name, *arguments):
    with run_server(workspace, FIXTURES, name, *arguments):
        return {f"config: {name} starts from its file": True}


def executor(workspace):
    # The frozen configuration names this folder.
    copy_writable(FIXTURES / "stored/executor", workspace.folder / "state")
    with run_server(workspace, FIXTURES, "executor") as (main, _):
        return {
            "config: executor starts from its file": True,
            "stored: executor's applied.json": APPLIED_GENERATION in main.get("/v1/status").text,
        }


RELEASE = Release(
    version="0.1.0",
    jobs=[
        job(library_reads_etcd, FIXTURES),
        job(stored_in_kubernetes),
        job(stored_in_etcd),
        job(executor),
        job(server, "extender", "--kubeconfig", "kubeconfig"),
        *(job(server, name) for name in ("simulation", "adapter", "guard", "member")),
        *(job(report_fields, FIXTURES, case) for case in REPORTS),
        job(replicas_manifest, FIXTURES, "replicas-docs"),
        job(replicas_manifest, FIXTURES, "replicas-deploy"),
        job(replicas_manifest, FIXTURES, "replicas-rollout"),
    ],
)
