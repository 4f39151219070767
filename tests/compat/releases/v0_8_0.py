"""The stored data of 0.8.0.

`freezing/writers_0_8_0.py` describes the stored data, and `checks/commands_0_8_0.py` has the checks
that need no server. A job that takes `omitted` also runs as a control without those fields.
"""

import json

from tests.compat.checks import commands_0_8_0
from tests.compat.checks.library import run_library
from tests.compat.freezing import writers_0_8_0 as writers
from tests.compat.freezing.builders import autoscaler_status
from tests.compat.freezing.writers_0_5_0 import restart_container, stateful_set
from tests.compat.freezing.writers_0_6_0 import GANG_STATUS, HOUR_S, gang_pod, replica_status
from tests.compat.freezing.writers_0_7_0 import DRAIN_FLAGS
from tests.compat.freezing.writers_0_8_0 import FIXTURES, MOVE, NO_SETTINGS, SUSPENDED, UNTRACKED
from tests.compat.harness.autoscaler import COMPANION_STATUS, run_companion, settle
from tests.compat.harness.clock import now_s, until
from tests.compat.harness.command_cases import commands
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.objects import name_of
from tests.compat.harness.release import Release, job, with_control
from tests.compat.harness.servers import run_gang
from tests.compat.harness.stored_clusters import stored_check, stored_objects, without_fields


def untracked_pods(workspace):
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "untracked")) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run"),
    ):
        until(lambda: UNTRACKED not in str(cluster.all("Pod")))
        finalizers = {name_of(pod): pod["metadata"]["finalizers"] for pod in cluster.all("Pod")}
    return {f"stored: a new leader undoes {UNTRACKED}": finalizers}


def suspended_job(workspace):
    """The operator has deleted the pods. The fake has no field managers, so only the label goes."""
    items = [item for item in stored_objects(FIXTURES, "suspended") if item["kind"] != "Pod"]
    items[-1]["status"] = {"conditions": [{"type": "Suspended", "status": "True"}]}
    with (
        fake_cluster(workspace, items) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run"),
    ):
        is_resumed = until(lambda: SUSPENDED not in str(cluster.get("PyTorchJob", "train")))
    return {f"stored: a new leader resumes a job with {SUSPENDED}": is_resumed}


def move(workspace):
    """The successor has become ready."""
    items = stored_objects(FIXTURES, "move")
    (successor,) = (item for item in items if MOVE in item["metadata"].get("annotations", ()))
    successor["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    with (
        fake_cluster(workspace, items) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run", "--move-replicas"),
    ):

        def labels():
            return cluster.get("Pod", name_of(successor))["metadata"]["labels"]

        until(lambda: "pod-template-hash" in labels())
        return {f"stored: a new leader goes on with {MOVE}": labels()}


def recent_evictions(workspace):
    """A further job runs in another pool, and is evicted."""
    items = [*stored_objects(FIXTURES, "evictions"), *writers.pool_nodes("b", 2)]
    with (
        fake_cluster(workspace, items) as cluster,
        run_gang(workspace, NO_SETTINGS, cluster, "run"),
    ):
        writers.start_pods(cluster, writers.tracked_job("later", "b"))
        cluster.put(gang_pod("peak", "b", priority=1000))

        def listed():
            return cluster.get("ConfigMap", GANG_STATUS)["data"]["recentEvictions"]

        until(lambda: "Job/t/later" in listed())
        seen = {name: f"Job/t/{name}" in listed() for name in ("train", "later")}
    return {"stored: a new leader adds to recentEvictions": seen}


def own_instance(workspace, *omitted):
    """The Machine never joins."""
    items = without_fields(stored_objects(FIXTURES, "own-instance"), *omitted)
    with (
        fake_cluster(workspace, items) as cluster,
        writers.run_cluster_api(workspace, cluster, "--max-node-provision-time=2s") as autoscaler,
    ):

        def is_decided():
            is_left_alone = "left alone" in autoscaler_status(cluster, "status")
            return is_left_alone or not writers.machine_count(cluster)

        settle(autoscaler, is_decided)
        seen = {"machines": writers.machine_count(cluster)}
    return {stored_check("an instance that has not joined", omitted): seen}


def drift_timers(workspace, *omitted):
    """An hour has passed since a drifted node was last drained."""
    items = stored_objects(FIXTURES, "drains")
    (status,) = (item for item in items if name_of(item) == COMPANION_STATUS)
    timers = json.loads(status["data"]["driftTimers"])
    timers["nodes"]["drifted"]["since"] -= HOUR_S
    status["data"]["driftTimers"] = json.dumps(timers)
    with (
        fake_cluster(workspace, without_fields(items, *omitted)) as cluster,
        run_companion(workspace, cluster, "karpenter", *DRAIN_FLAGS) as autoscaler,
    ):

        def stored():
            return cluster.get("ConfigMap", COMPANION_STATUS)["data"].get("driftTimers")

        settle(autoscaler, stored)
        hours = (now_s() - json.loads(stored())["nodes"]["drifted"]["since"]) / HOUR_S
    return {stored_check("the timers of a drifted node", omitted): {"hours": round(hours)}}


def low_loads(workspace, *omitted):
    """The window of 30 minutes began an hour earlier than it did."""
    items = stored_objects(FIXTURES, "low-loads")
    (config_map,) = (item for item in items if name_of(item) == "chat-hpa-status")
    status = json.loads(config_map["data"]["status"])
    for low in status["low_loads"]:
        low["since_ms"] -= 1000 * HOUR_S
    config_map["data"]["status"] = json.dumps(without_fields(status, *omitted))
    with fake_cluster(workspace, items) as cluster:
        for name in ("chat-0", "chat-1"):
            restart_container(cluster, name)

        def is_decided():
            now = replica_status(cluster)
            return now["expect_replicas"] == 1 or (omitted and "low_loads" in now)

        with writers.run_members(workspace, cluster):
            count = replica_status(cluster)["expect_replicas"] if until(is_decided) else None
    return {stored_check("a running scale-down window", omitted): count}


def failing_member(workspace, *omitted):
    """The library's configuration is that of a StatefulSet."""
    items = [*without_fields(stored_objects(FIXTURES, "failing"), *omitted), stateful_set(2)]
    with fake_cluster(workspace, items) as cluster:
        restart_container(cluster, "chat-0")
        output = run_library(workspace, "failing", KUBECONFIG=cluster.kubeconfig)
    return {stored_check("a member that is failing", omitted): output}


RELEASE = Release(
    version="0.8.0",
    jobs=[
        job(untracked_pods),
        job(suspended_job),
        job(move),
        job(recent_evictions),
        *with_control(own_instance, "ownInstances"),
        *with_control(drift_timers, "driftTimers"),
        *with_control(low_loads, "low_loads"),
        *with_control(failing_member, "isFailing"),
        job(commands, FIXTURES, *commands_0_8_0.CASES),
    ],
    writers=writers.WRITERS,
)
