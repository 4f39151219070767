"""The stored data of 0.7.0.

`freezing/writers_0_7_0.py` describes the stored data, and `checks/commands_0_7_0.py` has the checks
that need no server.
"""

import json
import re

from msgspec.structs import replace

from tests.compat.checks import commands_0_6_0, commands_0_7_0
from tests.compat.freezing.builders import aged
from tests.compat.freezing.writers_0_5_0 import deployment_pod
from tests.compat.freezing.writers_0_6_0 import (
    EARLIER_CONFIGS,
    GANG_STATUS,
    HOUR_S,
    deployment,
    gang_pod,
)
from tests.compat.freezing.writers_0_7_0 import FIXTURES, WRITERS
from tests.compat.harness.clock import until
from tests.compat.harness.command_cases import commands
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.loopback import free_endpoint
from tests.compat.harness.objects import without
from tests.compat.harness.release import Release, job, with_control
from tests.compat.harness.servers import run_gang
from tests.compat.harness.stored_clusters import stored_check, stored_objects, without_fields
from tests.compat.harness.workspace import SPRINGTIDE


def leader(workspace):
    """The only pod has a load of 7, and the configuration of `inject --target-load 2`."""
    config_map = commands_0_6_0.of_kind(commands_0_7_0.injected_items(), "ConfigMap")
    # A leader refuses the address 127.0.0.1, which other pods could not reach.
    peer = replace(free_endpoint(), host="127.0.0.2")
    text = config_map["data"]["configuration.json"]
    text = text.replace("http://127.0.0.1:8000", f"{workspace.stub_url}/vllm")
    text = text.replace(":9399", peer.address)
    config = workspace.new_path("configuration.json")
    config.write_text(text)
    pod = deployment_pod("chat-0")
    pod["status"]["podIP"] = peer.host
    pod["status"]["containerStatuses"][0]["name"] = "springtide"
    with fake_cluster(workspace, [pod, deployment(1)]) as cluster:

        def count():
            return cluster.get("Deployment", "chat")["spec"]["replicas"]

        command = ["env", f"KUBECONFIG={cluster.kubeconfig}", SPRINGTIDE, "replicas", "run"]
        command += ["--config", config, "-n", "game", "--name", "chat-0", "--pod-ip", peer.host]
        with workspace.running(command, lambda: peer.get("/healthz").status == 200):
            until(lambda: count() > 1)
            page = peer.get("/v1/load").json()
            return {
                "config: with scaler: leader, the sidecar sets the count": count(),
                "http: sidecar GET /v1/load": page | {"boot": type(page["boot"]).__name__},
            }


def free_pools(workspace, configs, stored, pools):
    """Return the pools in which a new leader binds a later pod."""
    later = [gang_pod(f"next-{pool}", pool) for pool in pools]
    with (
        fake_cluster(workspace, [*without(stored, GANG_STATUS), *aged(later, 0)]) as cluster,
        run_gang(workspace, configs, cluster, "run"),
    ):

        def is_bound(pool):
            return "nodeName" in cluster.get("Pod", f"next-{pool}")["spec"]

        def is_decided(pool):
            return is_bound(pool) or cluster.get("Pod", f"next-{pool}")["status"]["conditions"]

        until(lambda: all(map(is_decided, pools)))
        return list(filter(is_bound, pools))


def kept_room(workspace):
    stored = stored_objects(FIXTURES, "gangs")
    return {"stored: kept and places": free_pools(workspace, FIXTURES, stored, ("a", "b"))}


def expired_room(workspace):
    """The control of `kept_room`. Without `kept`, a new leader would begin that time again."""
    text = json.dumps(without_fields(stored_objects(FIXTURES, "gangs"), "places"))
    text = re.sub(r'(?<=kept\\": )[\d.]+', lambda time: str(float(time[0]) - HOUR_S), text)
    pools = free_pools(workspace, FIXTURES, json.loads(text), ("a", "b"))
    return {"stored: kept has expired, and there are no places": pools}


def ended_hold(workspace, *omitted):
    """The job's pods have gone again, and one node of its former hold is free."""
    stored = without(stored_objects(FIXTURES, "ended-hold"), "absent-0", "absent-1")
    pools = free_pools(workspace, EARLIER_CONFIGS, without_fields(stored, *omitted), ("b",))
    return {stored_check("an ended hold", omitted): pools}


RELEASE = Release(
    version="0.7.0",
    jobs=[
        job(leader),
        job(kept_room),
        job(expired_room),
        *with_control(ended_hold, "isReleased"),
        job(commands, FIXTURES, commands_0_7_0.target_load, commands_0_7_0.drains),
    ],
    writers=WRITERS,
)
