"""The stored data of 0.1.0.post1.

Its snapshots are of the examples with their names. `stored/groups.yaml` is the output of `groups`
for the anonymized `eks-gpu`, and `stored/profile.yaml` was captured from `spread-out`.
"""

import fcntl
import re
import subprocess
from pathlib import Path

from tests.compat.checks.library import library_reads_etcd, library_reads_kubernetes, run_library
from tests.compat.checks.reports import live_fields, opens_whole, replicas_manifest, report_fields
from tests.compat.harness.autoscaler import no_schedule_taints, run_autoscaler, settle, target_size
from tests.compat.harness.clock import until
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.metrics import metrics_of, parse_metrics, sample
from tests.compat.harness.objects import CHIPS, name_of, rank_pod, shared_gpu_pod, without
from tests.compat.harness.release import Release, job
from tests.compat.harness.routes import call_routes
from tests.compat.harness.servers import run_gang, run_server, server_entry
from tests.compat.harness.shapes import EXACT, shape
from tests.compat.harness.stored_clusters import stored_objects
from tests.compat.harness.workspace import FAULT, copy_writable

FIXTURES = fixtures_of("0.1.0.post1")
REPORTS = (
    "plan stored/cheapest-mix.json.gz --optimize cost",
    "plan stored/eks-gpu.anonymised.json.gz",
    "plan stored/device-claims.json.gz",
    "plan stored/profile.yaml ../0.1.0/inputs/from-profile.yaml",
    "plan stored/eks-gpu.anonymised.json.gz --groups stored/groups.yaml",
    "profile check stored/profile.yaml inputs/spread-out.json.gz",
    "profile list stored/profile.yaml",
)
SNAPSHOTS = ("cheapest-mix", "device-claims", "super-pod", "eks-gpu.anonymised")
TRAIN_PODS = ("train-0", "train-1", "train-2")
APPLIED_GENERATION = "1798150000"


def evicted_gang():
    """The stored cluster after `train` was evicted: only the cache knows where its ranks ran.

    Of ten nodes with eight chips, selectors had put them on n5, n2 and n6, which no policy would
    choose. `serve` has half of n7, `grown` has n8 and n9, and `waits` fits nowhere.
    """
    items = without(stored_objects(FIXTURES, "gang"), *TRAIN_PODS)
    return items + [rank_pod("train", rank, 8) for rank in range(3)]


def gang_run(workspace):
    """`serve` grows on its node, and `grown` has lost one of the two pods it was bound with."""
    items = [
        *without(evicted_gang(), "grown-1"),
        rank_pod("serve", 1, 4, nodeSelector={"kubernetes.io/hostname": "n7"}),
        rank_pod("grown", 1, 8, nodeSelector={"no": "node"}),
    ]
    with fake_cluster(workspace, items) as cluster:

        def nodes():
            return {name_of(pod): pod["spec"].get("nodeName") for pod in cluster.all("Pod")}

        def chips(name):
            annotations = cluster.get("Pod", name)["metadata"]["annotations"]
            return set(annotations.get(CHIPS, "").split(","))

        status = live_fields(workspace, cluster, "gang", "status", "-n", "kube-system")
        with run_gang(workspace, FIXTURES, cluster, "run") as (main, _):
            until(lambda: all(nodes().get(name) for name in (*TRAIN_PODS, "serve-1")))
            # The configuration's partial-gang-timeout is 1 s.
            is_released = until(lambda: "grown-0" not in nodes())
            taken = chips("serve-0") | chips("serve-1")
            ranks = {name: nodes().get(name) for name in TRAIN_PODS}
            return call_routes("gang run", main) | {
                "stored: gang status ConfigMap": status,
                "stored: gang cache returns each rank to its node": ranks,
                "stored: chips in a bound pod's annotations stay taken": len(taken),
                "stored: a gang below the minimum in its annotation is released": is_released,
                "config: gang run starts from its init-params": True,
                "metrics: gang": metrics_of(main),
            }


def gang_volcano(workspace):
    with (
        fake_cluster(workspace, evicted_gang()) as cluster,
        run_gang(workspace, FIXTURES, cluster, "volcano") as (main, pages),
    ):

        def post(verb, pod="train-0"):
            task = {"UID": cluster.get("Pod", pod)["metadata"]["uid"], "Status": 1}
            body = {
                "task": task,
                "evictor": task,
                "evictees": [],
                "job": {"TaskStatusIndex": {}},
                "nodes": [{"Name": f"n{number}"} for number in range(10)],
            }
            response = main.post(f"/{verb}", body)
            return response.json() if response.status == 200 else {}

        until(lambda: post("prioritize").get("nodeScore"))
        scored = {pod: list(post("prioritize", pod).get("nodeScore", ())) for pod in TRAIN_PODS}
        seen = call_routes("gang volcano", main, pages)
        fields = {}
        for route in server_entry("gang volcano")["routes"]:
            if route.startswith("POST"):
                verb = route.split("/")[1]
                fields[verb] = dict.fromkeys(post(verb), 1)
        return seen | {
            "stored: gang cache steers Volcano": scored,
            "http: gang volcano response fields": fields,
        }


def autoscaler_kwok(workspace):
    """`l4` was out of stock, so `a100` grew.

    The pod then went, and the autoscaler was stopped while it removed the node.
    """
    items = stored_objects(FIXTURES, "kwok")
    items.append(shared_gpu_pod("needs-l4", 8000, nodeSelector={"pool": "l4"}))
    with fake_cluster(workspace, items) as cluster:
        status = live_fields(workspace, cluster, "autoscaler", "status")
        with run_autoscaler(workspace, FIXTURES, cluster, "kwok") as autoscaler:
            # This status names no writer, so for a minute it may be another autoscaler's.
            settle(autoscaler, lambda: not no_schedule_taints(cluster), extra_s=60)
            pools = sorted(node["metadata"]["labels"]["pool"] for node in cluster.all("Node"))
            taints = no_schedule_taints(cluster)
            backoff = sample(autoscaler, "cluster_autoscaler_node_group_backoff_status", "l4")
            return call_routes("autoscaler", autoscaler) | {
                "config: autoscaler starts from its kwok files": True,
                "stored: autoscaler status ConfigMap": status,
                "stored: a backoff is resumed": {"nodes": pools, "backoff": backoff},
                "stored: a kwok node belongs to its group": target_size(autoscaler, "a100"),
                "stored: the taint of an interrupted drain is removed": taints,
                "metrics: autoscaler": metrics_of(autoscaler),
            }


def companion(workspace, provider):
    """The pod without a controller for which the node `ours` was protected has gone.

    A user protected `theirs`. Both are cordoned, so a third was requested for a pending pod.
    """
    items = without(stored_objects(FIXTURES, provider), "pinned")
    kind, namespace = ("Pod", "kube-system") if provider == "placeholder" else ("NodeClaim", None)
    with (
        fake_cluster(workspace, items) as cluster,
        run_autoscaler(workspace, FIXTURES, cluster, provider) as autoscaler,
    ):
        requests = [
            name_of(item)
            for item in cluster.all(kind)
            if item["metadata"].get("namespace") == namespace
        ]
        marks = {}
        for name in ("ours", "theirs"):
            annotations = cluster.get("Node", name)["metadata"]["annotations"]
            marks[name] = sorted(key for key in annotations if "hami" not in key)
        return {
            f"config: autoscaler starts from its {provider} files": True,
            f"stored: {provider} request is kept, counted and not repeated": {
                "requests": sorted(requests),
                "target": target_size(autoscaler, "l4"),
            },
            f"stored: {provider} removes only its own protection": marks,
        }


def extender(workspace):
    """The autoscaler gave `hinted` a node. `bound` is on another, which binpack would prefer."""
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "extender")) as cluster,
        run_server(workspace, FIXTURES, "extender", "--kubeconfig", cluster.kubeconfig) as server,
    ):

        def allocated_bytes():
            return sample(server.pages, "hami_vgpu_memory_allocated_bytes", "bound")

        until(lambda: allocated_bytes() and sample(server.pages, "springtide_extender_leading"))
        seen = {
            "config: extender starts from its file": True,
            "stored: a pod's device annotations": allocated_bytes(),
            "metrics: extender": metrics_of(server.pages),
        }
        nodes = [name_of(node) for node in cluster.all("Node")]
        request = {"Pod": cluster.get("Pod", "hinted"), "NodeNames": nodes}
        filtered = server.main.post("/filter", request).json()
        seen["stored: a placement hint is followed"] = filtered["NodeNames"]
        # Of the values, only those at the top are held.
        facts = live_fields(workspace, cluster, "doctor")["fields"]
        seen["json: doctor"] = {
            fact: 1 for fact in facts if "=" not in fact or fact.count(".") == 1
        }
        return seen | call_routes("extender", server.main, server.pages)


def stateless_server(workspace, name):
    with run_server(workspace, FIXTURES, name) as (main, pages):
        seen = call_routes(name, main, pages)
        if name == "simulation":
            seen["program: springtide.client"] = workspace.program(
                "uses_client.py", main.url, workspace.certificate, workspace.key
            )
        return seen | {
            f"config: {name} starts from its file": True,
            f"metrics: {name}": metrics_of(pages),
        }


def executor(workspace):
    """Member 1 runs and has its PID file; member 2 holds only its lock, as while it starts."""
    state = copy_writable(FIXTURES / "stored/executor", workspace.new_path("state"))
    members = state / "members"
    members.mkdir()
    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as member,
        (members / "2.lock").open("w") as lock,
    ):
        fcntl.flock(lock, fcntl.LOCK_EX)
        (members / "1.lock").touch()
        boot_id = Path("/proc/sys/kernel/random/boot_id").read_text()
        (members / "1.born").write_text(boot_id + Path(f"/proc/{member.pid}/stat").read_text())
        with run_server(workspace, FIXTURES, "executor", STATE=state) as (main, _):
            until(lambda: sample(main, "hpa_executor_observed") in (0, 1, 2))
            status = main.get("/v1/status").text
            return call_routes("executor", main) | {
                "config: executor starts from its file": True,
                "metrics: executor": metrics_of(main),
                "stored: executor's applied.json": APPLIED_GENERATION in status,
                "stored: executor's lock and PID files": sample(main, "hpa_executor_observed"),
            }


def sidecar(workspace):
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "replicas")) as cluster,
        run_server(
            workspace, FIXTURES, "member", adds_token=True, KUBECONFIG=cluster.kubeconfig
        ) as (main, pages),
    ):

        def has_read_the_store():
            status = main.get("/v1/status").json()
            return status["round"] and status["floor"] == 3 and status["members"]

        def facts(command):
            connection = ("--url", main.url, "--token-file", workspace.token_file)
            _, report = workspace.report("replicas", command, *connection)
            return shape(report, EXACT)

        def paths(facts):
            return {re.split(r"[:=]", fact)[0]: 1 for fact in facts}

        until(has_read_the_store)
        status = main.get("/v1/status").json()
        others = {each["name"]: each for each in status["members"] if each["name"] == "chat-1"}
        # The nested fields of the status depend on the moment.
        top_facts = [fact for fact in facts("status") if fact.count(".") == 1]
        return {
            "stored: in Kubernetes, `replicas run` follows status, floor and members": {
                "round": status["round"],
                "floor": status["floor"],
                "others": others,
            },
            "json: replicas status": paths(top_facts),
            "json: replicas members": paths(facts("members")),
            "config: member starts from its file": True,
            # Last, because one of the routes shuts the member down.
            **call_routes("member", main, pages),
        }


def library_serves(workspace):
    stored = stored_objects(FIXTURES, "replicas")
    items = [item for item in stored if name_of(item) in ("chat", "chat-0")]
    with fake_cluster(workspace, items) as cluster:
        output = run_library(workspace, "serve", KUBECONFIG=cluster.kubeconfig)
    return {
        "program: start_member": output if output.startswith(FAULT) else "ok",
        "metrics: member": parse_metrics(output),
    }


RELEASE = Release(
    version="0.1.0.post1",
    jobs=[
        job(gang_run),
        job(library_reads_kubernetes, FIXTURES),
        job(library_serves),
        job(autoscaler_kwok),
        job(companion, "placeholder"),
        job(companion, "karpenter"),
        job(gang_volcano),
        job(extender),
        job(sidecar),
        job(executor),
        job(library_reads_etcd, FIXTURES),
        *(job(stateless_server, name) for name in ("simulation", "adapter", "guard")),
        *(job(opens_whole, FIXTURES, f"{name}.json.gz") for name in SNAPSHOTS),
        *(job(report_fields, FIXTURES, case) for case in REPORTS),
        job(report_fields, FIXTURES, "gang plan stored/super-pod.json.gz", "previousNode"),
        job(replicas_manifest, FIXTURES, "replicas-echo"),
        job(replicas_manifest, FIXTURES, "replicas-rollout"),
    ],
)
