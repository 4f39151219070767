"""The scenarios in which 0.5.0 wrote its stored data."""

import json
import subprocess

from tests.compat.freezing.builders import aged, api_object, ready_node, write_snapshot
from tests.compat.freezing.replica_stores import member_pod
from tests.compat.harness.autoscaler import COMPANION_STATUS, run_autoscaler, run_companion
from tests.compat.harness.clock import DAY_S, timestamp, until
from tests.compat.harness.etcd import empty_etcd, read_all
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import ROOT, fixtures_of, write_json
from tests.compat.harness.objects import (
    GPU,
    bound_pod,
    name_of,
    owner_reference,
    pending_pod,
    without,
)
from tests.compat.harness.servers import run_gang
from tests.compat.harness.sidecars import (
    round_of,
    run_etcd_member,
    run_light,
    run_member,
    status_of,
)
from tests.compat.harness.stored_clusters import store_objects, stored_objects

FIXTURES = fixtures_of("0.5.0")
COST = "controller.kubernetes.io/pod-deletion-cost"
LOAD_COST = "springtide.io/load-deletion-cost"
GANG_MARK = "springtide.io/workload-gang"
GANG_SCHEDULER = "springtide-gang"
FULL_MODE = ("--config", "configs/inject.yaml", "--metrics-api", "keda")


def annotations_of(cluster, pod):
    return cluster.get("Pod", pod)["metadata"]["annotations"]


def wait_for_text(cluster, kind, name, text):
    assert until(lambda: text in json.dumps(cluster.get(kind, name))), cluster.get(kind, name)


def deployment_pod(name):
    labels = {"app": "chat", "pod-template-hash": "abc"}
    pod = bound_pod(name, {}, "n", namespace="game", labels=labels)
    pod["metadata"]["ownerReferences"] = [owner_reference("apps/v1", "ReplicaSet", "chat-abc")]
    pod["status"]["podIP"] = "127.0.0.1"
    return pod


def write_costs(workspace, path):
    """Light sidecars gave two pods the cost of four requests. A user then changed one."""
    with fake_cluster(workspace, [deployment_pod("ours"), deployment_pod("theirs")]) as cluster:
        for name in ("ours", "theirs"):
            with run_light(workspace, cluster, name, "vllm:num_requests_running"):
                wait_for_text(cluster, "Pod", name, "v1/4")
        pod = cluster.get("Pod", "theirs")
        pod["metadata"]["annotations"][COST] = "500"
        cluster.put(pod)
        store_objects(path, cluster.all())


def inject(workspace, source, *flags):
    arguments = ["replicas", "inject", "-f", source, "--image", "sidecar:1", "--server", "vllm"]
    return workspace.springtide(*arguments, *flags, "-o", "json", cwd=FIXTURES)


def write_injected(workspace, path, flags=()):
    done = inject(workspace, "inputs/chat.yaml", *flags)
    assert done.returncode == 0, done.stderr
    write_json(path, json.loads(done.stdout))


def write_victim(workspace, path):
    """A Deployment is ordered from three pods to two, and `chat-0` leads.

    The sidecar of the victim, `chat-2`, has restarted, so it is not Ready but may hold state.
    """
    items = [deployment_pod(f"chat-{number}") for number in range(3)]
    items.append(api_object("apps/v1", "Deployment", "chat", "game", spec={"replicas": 3}))
    with (
        fake_cluster(workspace, items) as cluster,
        run_member(workspace, FIXTURES, cluster, 0) as leader,
    ):
        assert until(lambda: status_of(leader)["leader"])
        with run_member(workspace, FIXTURES, cluster, 1):
            with run_member(workspace, FIXTURES, cluster, 2):
                order_scale_down(leader)
            restart_container(cluster, "chat-2")
            with run_member(workspace, FIXTURES, cluster, 2):
                wait_for_text(cluster, "Pod", "chat-2", "mayHoldState")
                store_objects(path, cluster.all(), omitted_kinds=["Event"])


def write_etcd_victim(workspace, path):
    """A Deployment on etcd is ordered from three members to two. `chat-1` has then left."""
    with empty_etcd(workspace) as etcd, run_etcd_member(workspace, FIXTURES, etcd, 0) as leader:
        assert until(lambda: status_of(leader)["leader"])
        with (
            run_etcd_member(workspace, FIXTURES, etcd, 1),
            run_etcd_member(workspace, FIXTURES, etcd, 2),
        ):
            # On etcd, the leader cannot read the Deployment's count, and starts from the minimum.
            order = {"replicas": 3, "force": True}
            assert until(lambda: leader.post("/v1/replicas", order).status == 200)
            assert until(lambda: round_of(leader).get("current") == 3)
            order_scale_down(leader)
            pairs = read_all(etcd)
    write_json(path, {key: value for key, value in pairs.items() if "chat-1" not in key})


def order_scale_down(leader):
    assert until(lambda: len(leader.get("/v1/members").json()) == 3)
    order = {"replicas": 2, "force": True}
    assert until(lambda: leader.post("/v1/replicas", order).status == 200)
    assert until(lambda: round_of(leader).get("victims") == ["chat-2"]), round_of(leader)
    assert until(lambda: len(leader.get("/v1/members?mode=target").json()) == 2)


def restart_container(cluster, name):
    with cluster.changed:
        pod = cluster.get("Pod", name)
        pod["status"]["containerStatuses"][0]["restartCount"] += 1
        cluster.put(pod)


def stateful_set(replicas):
    return api_object("apps/v1", "StatefulSet", "chat", "game", spec={"replicas": replicas})


def write_stateful_set(workspace, path):
    """The only member of a StatefulSet has recorded its one replica."""
    with (
        fake_cluster(workspace, [member_pod(0), stateful_set(1)]) as cluster,
        run_member(workspace, FIXTURES, cluster, 0),
    ):
        wait_for_text(cluster, "ConfigMap", "chat-hpa-status", "workload_replicas")
        store_objects(path, cluster.all())


def train_pod(rank):
    index = {"batch.kubernetes.io/job-completion-index": str(rank)}
    pod = pending_pod(
        f"train-{rank}", {GPU: "2"}, labels=index, annotations=index, schedulerName=GANG_SCHEDULER
    )
    pod["metadata"]["ownerReferences"] = [owner_reference("batch/v1", "Job", "train")]
    pod["metadata"]["creationTimestamp"] = timestamp()
    pod["status"]["conditions"] = []
    return pod


def write_eviction(workspace, path):
    """The Indexed Job `train` had both nodes, and was evicted for the pod `urgent`.

    The pod `other` has since replaced that one, so only the stored data has its name.
    """
    template = {"spec": train_pod(0)["spec"] | {"restartPolicy": "Never"}}
    spec = {"completionMode": "Indexed", "completions": 2, "parallelism": 2, "template": template}
    items = [ready_node(name, {GPU: "2"}) for name in ("n0", "n1")]
    items += [api_object("batch/v1", "Job", "train", "t", spec=spec), train_pod(0), train_pod(1)]
    urgent = {"schedulerName": GANG_SCHEDULER, "priority": 1000}
    with fake_cluster(workspace, items) as cluster, run_gang(workspace, FIXTURES, cluster, "run"):
        for rank in range(2):
            wait_for_text(cluster, "Pod", f"train-{rank}", "Running")
        cluster.put(pending_pod("urgent", {GPU: "2"}, **urgent))
        wait_for_text(cluster, "Pod", "urgent", "Running")
        assert until(lambda: len(cluster.all("Pod")) == 1)
        for rank in range(2):
            cluster.put(train_pod(rank))
        for rank in range(2):
            wait_for_text(cluster, "Pod", f"train-{rank}", "evicted for ")
            wait_for_text(cluster, "Pod", f"train-{rank}", GANG_MARK)
        wait_for_text(cluster, "ConfigMap", "springtide-gang-cache", "preemptor")
        node = cluster.get("Pod", "urgent")["spec"]["nodeName"]
        cluster.put(bound_pod("other", {GPU: "2"}, node, **urgent))
        store_objects(path, without(cluster.all(), "urgent", "springtide-gang-status"))


def gang_settings(arguments):
    section = {"name": "init-params", "arguments": arguments}
    data = {"volcano-scheduler.conf": json.dumps({"configurations": [section]})}
    return api_object("v1", "ConfigMap", GANG_SCHEDULER, "kube-system", data=data)


def held_node():
    """Only a job that was evicted holds its free node, which `next` could otherwise have."""
    items = without(stored_objects(FIXTURES, "eviction"), "springtide-gang-cache")
    items.append(gang_settings({"return-hold": "1h"}))
    items.append(pending_pod("next", {GPU: "2"}, schedulerName=GANG_SCHEDULER))
    return items


def marked_gang():
    """One of the two ranks has room. Under another scheduler name, only the mark makes them a gang."""
    items = without(stored_objects(FIXTURES, "eviction"), "train")
    for item in items:
        if name_of(item).startswith("train-"):
            item["spec"]["schedulerName"] = "batch"
            # Without its hold, for which `plan` would leave the pod out.
            item["status"] = pending_pod("any", {})["status"]
    return items


def contested_node(flag):
    """A full node, and a pod that could start there by preempting or by reclaiming."""

    def options(queue):
        annotations = {"scheduling.volcano.sh/queue-name": queue}
        return {"schedulerName": GANG_SCHEDULER, "annotations": annotations}

    items = [ready_node("n", {GPU: "2"})]
    for name in ("a", "b"):
        items.append(api_object("scheduling.volcano.sh/v1beta1", "Queue", name, spec={"weight": 1}))
        items.append(bound_pod(f"runs-{name}", {GPU: "1"}, "n", **options("a")))
    if flag == "preempt":
        return [*items, pending_pod("waits", {GPU: "1"}, priority=1000, **options("a"))]
    return [*items, pending_pod("waits", {GPU: "1"}, **options("b"))]


def write_gang_settings(_workspace, path):
    """The chart's ConfigMap with both kinds of eviction turned off. This needs `helm` in PATH."""
    command = ["helm", "template", "springtide", "deploy/charts/springtide", "-n", "kube-system"]
    command += ["--set", "gang.enabled=true,gang.preempt=false,gang.reclaim=false"]
    command += ["--set", "image.repository=springtide,extender.enabled=false"]
    command += ["--show-only", "templates/gang/configuration.yaml"]
    path.write_bytes(subprocess.check_output(command, cwd=ROOT))


def write_gke_template(workspace, path):
    """The last node of a node group has left. Only its name led to its instance group."""
    labels = {"cloud.google.com/gke-nodepool": "training", "pool": "training"}
    node = ready_node("gke-c-trai-1234abcd-x1y2", {GPU: "2"}, labels)
    zone = "https://www.googleapis.com/compute/v1/projects/p/zones/z"
    group = {
        "name": f"{zone}/instanceGroups/gke-c-trai-1234abcd-grp",
        "health": {"status": "Healthy", "cloudProviderTarget": 0, "minSize": 0, "maxSize": 3},
    }
    text = f"time: {timestamp()}\nautoscalerStatus: Running\nnodeGroups:\n- {json.dumps(group)}\n"
    name = "cluster-autoscaler-status"
    status = api_object("v1", "ConfigMap", name, "kube-system", data={"status": text})
    with (
        fake_cluster(workspace, [node, status]) as cluster,
        run_companion(workspace, cluster, "placeholder"),
    ):
        wait_for_text(cluster, "ConfigMap", COMPANION_STATUS, "origin")
        store_objects(path, cluster.all("ConfigMap"))


def write_node_pool(workspace, path):
    """Of an empty NodePool's two instance types, the companion published the one with a GPU."""
    types = {
        "key": "node.kubernetes.io/instance-type",
        "operator": "In",
        "values": ["g5.xlarge", "m5.4xlarge"],
    }
    node_class = {"group": "example.com", "kind": "Class", "name": "c"}
    spec = {"template": {"spec": {"nodeClassRef": node_class, "requirements": [types]}}}
    node_pool = api_object("karpenter.sh/v1", "NodePool", "mixed", spec=spec)
    with (
        fake_cluster(workspace, [node_pool]) as cluster,
        run_companion(workspace, cluster, "karpenter"),
    ):
        wait_for_text(cluster, "ConfigMap", COMPANION_STATUS, "followsNodePools")
        store_objects(path, cluster.all())


def write_missing_plugin(workspace, path):
    """No device plugin would run on a node of the group `bare`."""
    with (
        fake_cluster(workspace, []) as cluster,
        run_autoscaler(workspace, FIXTURES, cluster, "kwok"),
    ):
        wait_for_text(cluster, "ConfigMap", "cluster-autoscaler-status", "missingDevicePlugin")
        store_objects(path, cluster.all())


def write_forbidden(workspace, path):
    """The pods of two nodes fit on one, but the disruption budgets could not be listed."""
    items = []
    for name in ("a", "b"):
        items.append(ready_node(name, {GPU: "4"}, {"eks.amazonaws.com/nodegroup": "gpu"}))
        items.append(bound_pod(f"{name}-0", {GPU: "1"}, name, owner=name))
    with fake_cluster(workspace, items) as cluster:
        cluster.forbidden_plurals.add("poddisruptionbudgets")
        write_snapshot(workspace, path, "--kubeconfig", cluster.kubeconfig, "--anonymize")


def write_claims(workspace, path):
    """The container that uses a pod's claim has crashed for a day, while another one runs."""
    api, driver = "resource.k8s.io/v1", "gpu.nvidia.com"
    claims = [{"name": "gpu", "resourceClaimName": "gpu"}]
    crashing = {"waiting": {"reason": "CrashLoopBackOff"}}
    pod = bound_pod("train", {}, "n", state=crashing, resourceClaims=claims)
    pod["spec"]["containers"][0]["resources"] = {"claims": [{"name": "gpu"}]}
    pod["spec"]["containers"].append({"name": "uploader", "image": "main:1"})
    pod["status"]["conditions"][1] |= {"status": "False", "lastTransitionTime": timestamp()}
    statuses = pod["status"]["containerStatuses"]
    statuses[0] |= {"ready": False, "restartCount": 200}
    statuses.append({"name": "uploader", "ready": True, "state": {"running": {}}})
    pod["metadata"]["uid"] = "uid-train"
    devices = {
        "driver": driver,
        "nodeName": "n",
        "pool": {"name": "n", "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": "gpu-0", "attributes": {"type": {"string": "gpu"}}}],
    }
    request = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": driver}}]}}
    result = {"request": "gpu", "driver": driver, "pool": "n", "device": "gpu-0"}
    status = {
        "allocation": {"devices": {"results": [result]}},
        "reservedFor": [{"resource": "pods", "name": "train", "uid": "uid-train"}],
    }
    items = [
        ready_node("n", {}),
        pod,
        api_object(api, "DeviceClass", driver, spec={}),
        api_object(api, "ResourceSlice", "n", spec=devices),
        api_object(api, "ResourceClaim", "gpu", "t", spec=request, status=status),
    ]
    with fake_cluster(workspace, aged(items, DAY_S)) as cluster:
        write_snapshot(workspace, path, "--kubeconfig", cluster.kubeconfig, "--anonymize")
