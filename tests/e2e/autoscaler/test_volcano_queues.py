"""Volcano's real scheduler judges the verdicts of `why`, and starts what the autoscaler buys for.

`VOLCANO_SCHEDULER` and `VOLCANO_CONTROLLER_MANAGER` name the binaries, and `VOLCANO_CRDS` the
directory of the CRDs.
"""

import json
import subprocess
from pathlib import Path

import pytest

from tests.e2e.support.autoscaler.addons import addon, by_name, install_crds, merge
from tests.e2e.support.autoscaler.sandbox import running_sandbox
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.objects import PODS
from tests.e2e.support.volcano_cluster import (
    CRDS,
    JOBS,
    start_volcano_controllers,
    start_volcano_scheduler,
)
from tests.support.builders.node_groups import node_group, node_groups
from tests.support.builders.queued_jobs import GPU, VOLCANO, batch_job, queue, volcano_job
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.soak, pytest.mark.timeout(600), pytest.mark.volcano]
QUEUES = f"/apis/{VOLCANO}/queues"
SETTLE_S, WAIT_S = 4, 45
CONFIG = {
    "actions": "enqueue, allocate, backfill",
    "tiers": [
        {"plugins": [{"name": name} for name in names]}
        for names in (("priority", "gang"), ("overcommit", "predicates", "proportion", "nodeorder"))
    ],
}


@pytest.fixture(scope="module")
def shared_sandbox(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sandbox")
    # The pods of Jobs must keep running.
    stages = [path for path in addon("kwok")[1] if path.stem != "pod-complete"]
    with running_sandbox(folder, has_extender=False, stages=stages) as sandbox:
        install_crds(sandbox.plane, Path(CRDS).glob("*.yaml"))
        start_volcano_controllers(sandbox.plane, "volcano")
        start_volcano_scheduler(sandbox.plane, "volcano", sandbox.write("volcano.conf", CONFIG))
        yield sandbox


@pytest.fixture
def plane(shared_sandbox):
    """Makes a failure show the logs."""
    return shared_sandbox.plane


def test_jobs_start_as_predicted_and_only_admitted_ones_get_nodes(sandbox, plane):
    group = node_group("gpu", {"pool": "gpu"})
    group["template"]["capacity"][GPU] = "8"
    groups = sandbox.write("groups.yaml", node_groups(group))
    plane.create(QUEUES, queue("team", 24))
    eventually(lambda: by_name(plane, QUEUES)["team"].get("status", {}).get("state"), bool)
    sandbox.start_autoscaler(
        "--cloud-provider=kwok", f"--filename={groups}", "--scale-down-enabled=false"
    )

    def why(*arguments):
        source = f"--kubeconfig={plane.kubeconfig('admin')}", f"--groups={groups}"
        command = [EXECUTABLE, "why", *source, "--output=json", *arguments]
        (job,) = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)[
            "jobs"
        ]
        return job

    def submit(manifest, path=JOBS):
        job = why(f"--filename={sandbox.write('job.yaml', manifest)}")
        plane.create(path, manifest)
        return job

    def assert_settled(pods, nodes):
        def counts():
            phases = [pod["status"]["phase"] for pod in by_name(plane, PODS).values()]
            return phases.count("Running"), len(sandbox.created)

        eventually(counts, (pods, nodes).__eq__, timeout_s=WAIT_S)
        consistently(counts, (pods, nodes).__eq__, for_s=SETTLE_S)

    # Volcano creates no pod for a job that is larger than the cluster.
    assert submit(volcano_job("etl", 3, 4))["scaleUp"] == [{"group": "gpu", "nodes": 2}]
    assert_settled(pods=3, nodes=2)

    assert submit(volcano_job("small", 1, 4))["verdict"] == "StartsNow"
    assert submit(volcano_job("huge", 4))["verdict"] == "Never"
    assert_settled(pods=4, nodes=2)

    (shortfall,) = submit(volcano_job("train", 2))["shortfalls"]
    assert shortfall["missing"] == 8
    assert [holder["job"] for holder in shortfall["holders"]] == ["default/etl", "default/small"]
    assert_settled(pods=4, nodes=2)
    assert why("vcjob/train")["shortfalls"] == [shortfall]

    # These pods exist, and Volcano marks them Unschedulable as if they lacked nodes.
    plain = batch_job("plain", 1, 8, schedulerName="volcano")
    plain["spec"]["template"]["metadata"] = {
        "annotations": {"scheduling.volcano.sh/queue-name": "full"}
    }
    plane.create(QUEUES, queue("full", 4))
    assert submit(plain, "/apis/batch/v1/namespaces/default/jobs")["verdict"] == "Never"
    messages = eventually(lambda: sandbox.events("NotTriggerScaleUp"), bool, timeout_s=WAIT_S)
    assert "queue full is limited to 4" in messages[0]
    assert_settled(pods=4, nodes=2)

    plane.request("DELETE", f"{JOBS}/huge")
    merge(plane, f"{QUEUES}/team", {"spec": {"capability": {GPU: 31}}})
    assert_settled(pods=4, nodes=2)
    merge(plane, f"{QUEUES}/team", {"spec": {"capability": {GPU: 32}}})
    # Volcano keeps a fair share free for the pod of the other queue, although that cannot start.
    assert_settled(pods=4, nodes=4)
    waiting = why("vcjob/train")
    assert (waiting["verdict"], waiting["behind"]) == ("WaitsForQuota", "default/plain")
    assert [shortfall["missing"] for shortfall in waiting["shortfalls"]] == [4]
    merge(plane, f"{QUEUES}/full", {"spec": {"capability": {GPU: 8}}})
    assert_settled(pods=7, nodes=5)
    assert why("vcjob/train")["verdict"] == "Scheduled"
