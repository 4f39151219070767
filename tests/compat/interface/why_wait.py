"""`why --wait`: its lines and its exit codes."""

import json
import subprocess
import threading
import time

from tests.compat.freezing.builders import ready_node
from tests.compat.harness.clock import COMMAND_TIMEOUT_S
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.objects import (
    GPU,
    bound_pod,
    pending_pod,
    pod_for_pool,
)
from tests.compat.harness.release import job
from tests.compat.harness.shapes import own_fields
from tests.compat.harness.stored_clusters import stored_objects
from tests.compat.harness.workspace import SPRINGTIDE


def pod_on_node(name, **status):
    return bound_pod(name, {GPU: "1"}, "n", restartPolicy="Never", **status)


def follow(workspace, arguments, change=None):
    """Run `why --wait` on a node whose one GPU `holder` has; return its lines and its outcome.

    `change` gets the cluster once the first line is there, so no step is timed.
    """
    items = [
        *stored_objects(fixtures_of("0.4.0"), "one-node"),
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


def patience(workspace):
    """For two minutes, a pod has selected a label that no node has."""
    with fake_cluster(workspace, [ready_node("n", {GPU: "2"}), pod_for_pool("none")]) as cluster:
        flags = ["--patience", "0", "--kubeconfig", cluster.kubeconfig]
        done = workspace.springtide(
            "why", "--wait", "-n", "t", "pod/needs-none", *flags, "-o", "json"
        )
    seen = {"exit": done.returncode, "last": json.loads(done.stdout.splitlines()[-1])["state"]}
    return {"json: why --wait --patience 0": seen}


JOBS = (
    job(wait_ends, "pod/huge"),
    job(wait_ends, "pod/done pod/holder"),
    job(wait_ends, "pod/failed"),
    job(wait_ends, "pod/next --timeout 0"),
    job(wait_until_running),
    job(wait_until_deleted),
    job(patience),
)
