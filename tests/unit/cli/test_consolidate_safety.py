"""`springtide consolidate` strands, fails or downgrades no pod, and says what it could not check."""

import pytest

from springtide.base.annotations import SAFE_TO_EVICT
from springtide.base.timestamps import parse_timestamp
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.wire.snapshot_marker import time_object
from tests.support.builders.gpu_clusters import (
    GPU,
    GPU_MEMORY,
    dra_node,
    hami_node,
    node_groups,
    plain_node,
    stored,
)
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import budget, invoke, pod_on_card, report_of, running_pod

HOST = "kubernetes.io/hostname"
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
CLAIM = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
REMOVED = "removed"
OPTIMIZE = ("--optimize=cost", "--optimize-timeout=1m")


def gpu_node(name, labels=None):
    return plain_node(name, {GPU: 8}, labels)


def web(name="web", gpus=1, node="a-1", **fields):
    return running_pod(name, node, {GPU: gpus}, **fields)


def busy(node, gpus=5):
    return web(f"busy-{node}", gpus, node, meta={"labels": {}})


def two_nodes(*objects, source=None, target=None):
    """Return a-1, which has only the given pods, and a-2, which stays and has three free GPUs."""
    return [
        node_groups(a={}),
        gpu_node("a-1", source),
        gpu_node("a-2", target),
        busy("a-2"),
        *objects,
    ]


def outcome(objects, *flags, node="a-1"):
    kept = report_of("consolidate", objects, *flags)["kept"]
    return next((entry["reason"] for entry in kept if entry["name"] == node), REMOVED)


def names(objects, *flags):
    result = invoke("consolidate", objects, "-o", "name", *flags)
    return result.exit_code, result.stdout.split()


def card(product, mib=None, **more):
    labels = {"product": product, **({"memory": str(mib)} if mib else {}), **more}
    return {f"{GPU}.{key}": value for key, value in labels.items()}


def workload(kind, version, status=None, pod_spec=None, **spec):
    template = {"spec": web()["spec"] | {"nodeName": ""} | (pod_spec or {})}
    item = api_object(kind, "web", version=version, namespace="default", uid="web")
    return item | {"spec": {"template": template, **spec}, "status": status or {}}


def job(failed=0, succeeded=0, **spec):
    status = {"active": 1, "failed": failed, "succeeded": succeeded}
    return workload("Job", "batch/v1", status, **spec)


def failure_policy(*rules):
    return {"podFailurePolicy": {"rules": list(rules)}}


def on_disruption(action):
    return {"action": action, "onPodConditions": [{"type": "DisruptionTarget"}]}


def on_exit(action, operator, *values):
    return {"action": action, "onExitCodes": {"operator": operator, "values": list(values)}}


def storage(mode="ReadWriteOnce", claim="data", provisioner="disk.example.com", **metadata):
    bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}, **metadata}
    return [
        api_object("PersistentVolumeClaim", claim, namespace="default", **bound)
        | {"spec": {"volumeName": "pv", "storageClassName": "disk", "accessModes": [mode]}},
        api_object("PersistentVolume", "pv") | {"spec": {"accessModes": [mode]}},
        api_object("StorageClass", "disk", version="storage.k8s.io/v1")
        | {"provisioner": provisioner, "volumeBindingMode": "WaitForFirstConsumer"},
    ]


def autoscaling(kind, spec, **status):
    item = api_object(kind, "spare", version="autoscaling.x-k8s.io/v1", namespace="ml")
    return item | {"spec": spec, "status": status}


UNEVALUATED = {
    "volume": ([web(volumes=CLAIM)], "kubectl get pvc,pv"),
    "device-claim": (
        [web(gpus=0, resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}])],
        "resourceslices",
    ),
    "job": ([web(owner="Job")], "kubectl get jobs"),
    "gated-pod": (
        [stored("next", {GPU: 8}, schedulingGates=[{"name": "example.com/wait"}])],
        "Pod/default/next",
    ),
    "pending-volume": ([stored("next", {GPU: 8}, volumes=CLAIM)], "kubectl get pvc,pv"),
    "buffer": ([autoscaling("CapacityBuffer", {"replicas": 2})], "CapacityBuffer/ml/spare"),
    "request": ([autoscaling("ProvisioningRequest", {})], "ProvisioningRequest/ml/spare"),
}


@pytest.mark.parametrize("name", UNEVALUATED)
def test_node_that_depends_on_unevaluated_input_is_kept_and_incomplete(name):
    objects, remedy = UNEVALUATED[name]

    result = invoke("consolidate", two_nodes(*objects), "-o", "name")

    assert (result.exit_code, result.stdout) == (1, "")
    assert remedy in result.stderr
    assert names(two_nodes(*objects), "--allow-incomplete") == (0, [])


def test_allow_incomplete_names_the_evaluated_nodes():
    objects = two_nodes(web(volumes=CLAIM), gpu_node("a-3"))

    assert names(objects) == (1, [])
    assert names(objects, "--allow-incomplete") == (0, ["node/a-3"])


@pytest.mark.parametrize(
    "item",
    [
        web("db", node="a-2", volumes=CLAIM),
        web("batch", node="a-2", owner="Job"),
        stored("huge", {GPU: 16}, volumes=CLAIM),
        autoscaling("CapacityBuffer", {"replicas": 0}),
        autoscaling("ProvisioningRequest", {}, conditions=[{"type": "Failed", "status": "True"}]),
    ],
)
def test_unevaluated_input_that_decides_nothing_is_complete(item):
    assert names(two_nodes(web(), item)) == (0, ["node/a-1"])


def test_unevaluated_pod_that_fits_nowhere_is_complete():
    assert names(two_nodes(web(gpus=4, volumes=CLAIM))) == (0, [])


def test_optimize_buys_no_node_for_an_unevaluated_pod():
    pod = web(gpus=0, resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}])
    cheap = {
        "price": 1,
        "template": {"labels": {"pool": "b"}, "capacity": {"cpu": "8", "memory": "8Gi"}},
    }
    objects = [node_groups(a={"price": 9}, b=cheap), plain_node("a-1"), pod]

    report = report_of("consolidate", objects, *OPTIMIZE)

    assert (report["added"], report["problems"][0]["isBlocking"]) == ([], True)


def test_do_not_disrupt_annotation_keeps_the_node():
    objects = two_nodes()
    objects[1]["metadata"]["annotations"] = {DO_NOT_DISRUPT: "true"}

    assert outcome(objects) == "DoNotDisruptAnnotation"


@pytest.mark.parametrize(
    ("entry", "pods", "expected"),
    [
        ({"nodes": "0"}, [], "NodePoolBudget"),
        ({"nodes": "0%", "schedule": "@daily", "duration": "1h"}, [web()], "NodePoolBudget"),
        ({"nodes": "0", "reasons": ["Underutilized"]}, [web()], "NodePoolBudget"),
        ({"nodes": "0", "reasons": ["Underutilized"]}, [], REMOVED),
        ({"nodes": "0", "reasons": ["Drifted"]}, [web()], REMOVED),
        ({"nodes": "10%"}, [web()], REMOVED),
        ({"nodes": "100"}, [web()], REMOVED),
        ({"nodes": "0", "reasons": []}, [web()], REMOVED),
        ("none", [], "NodePoolBudget"),
    ],
)
def test_node_pool_budget_of_zero_keeps_the_node(entry, pods, expected):
    pool = api_object("NodePool", "gpu", version="karpenter.sh/v1")
    pool["spec"] = {"disruption": {"budgets": [entry]}}

    assert outcome(two_nodes(pool, *pods, source={"karpenter.sh/nodepool": "gpu"})) == expected


OFFICE = {"nodes": "0", "schedule": "0 9 * * mon-fri", "duration": "8h"}
EVENING = {"nodes": "0", "schedule": "0 16 * * *", "duration": "3h30m0s"}


@pytest.mark.parametrize(
    ("budgets", "time", "cause"),
    [
        ([OFFICE], "2027-01-15T08:59:59Z", None),
        ([OFFICE], "2027-01-15T09:00:00Z", "(gpu, until 2027-01-15T17:00:00Z)"),
        ([OFFICE], "2027-01-15T16:59:59Z", "(gpu, until 2027-01-15T17:00:00Z)"),
        ([OFFICE], "2027-01-15T17:00:00Z", None),
        ([OFFICE], "2027-01-16T12:00:00Z", None),
        ([OFFICE, EVENING], "2027-01-15T12:00:00Z", "until 2027-01-15T19:30:00Z"),
        ([OFFICE | {"duration": "24h"}], "2027-01-12T12:00:00Z", "until 2027-01-16T09:00:00Z"),
        ([OFFICE | {"reasons": ["Drifted"]}], "2027-01-15T12:00:00Z", None),
        ([OFFICE | {"schedule": "@hourly"}], "2027-01-15T12:00:00Z", "leaves no gap"),
        ([OFFICE | {"schedule": "0 0 30 2 *"}], "2027-01-15T12:00:00Z", "leaves no gap"),
        ([OFFICE | {"schedule": "0 9 * * 7", "nodes": "9"}], "2027-01-15T12:00:00Z", "'7' is no weekday"),
        ([OFFICE | {"duration": "1d"}], "2027-01-15T03:00:00Z", "duration: '1d' is not in hours"),
        ([OFFICE | {"duration": None}], "2027-01-15T03:00:00Z", "does not show if that is now"),
        ([OFFICE], None, "does not show if that is now"),
    ],
)  # fmt: skip
def test_scheduled_budget_counts_at_the_time_of_the_input(budgets, time, cause):
    pool = api_object("NodePool", "gpu", version="karpenter.sh/v1")
    pool["spec"] = {"disruption": {"budgets": budgets}}
    dated = [time_object(parse_timestamp(time))] if time else []
    objects = two_nodes(pool, web(), *dated, source={"karpenter.sh/nodepool": "gpu"})

    kept = {entry["name"]: entry for entry in report_of("consolidate", objects)["kept"]}

    assert cause in kept["a-1"]["message"] if cause else "a-1" not in kept


@pytest.mark.parametrize(
    ("topology", "is_used", "count"), [("2x4", True, 0), ("2x4", False, 2), ("2x2", True, 1)]
)
def test_hosts_of_a_tpu_slice_go_together(topology, is_used, count):
    labels = {"cloud.google.com/gke-tpu-topology": topology}
    hosts = [plain_node(name, {"google.com/tpu": 4}, labels) for name in ("a-1", "a-2")]
    pod = running_pod(node="a-1" if is_used else "b-1", resources={"google.com/tpu": 4 * is_used})

    assert len(names([node_groups(a={}), *hosts, plain_node("b-1"), pod])[1]) == count


@pytest.mark.parametrize(
    ("pending", "expected"),
    [
        (stored("next", {GPU: 4}), "DevicesNotAdvertised"),
        (stored("next", {GPU: 4}, nodeSelector={"pool": "b"}), REMOVED),
        (stored("next", {GPU: 1}), REMOVED),
    ],
)
def test_node_without_its_device_plugin_stays_while_a_pod_waits(pending, expected):
    broken = plain_node("a-3", labels={"nvidia.com/gpu.present": "true"})

    assert outcome(two_nodes(busy("a-1"), broken, pending), node="a-3") == expected


@pytest.mark.parametrize(
    ("source", "target", "expected"),
    [
        (card("A100", 81920), card("T4", 15360), "SmallerDevice"),
        (card("A100", 81920), card("A100", 40960), "SmallerDevice"),
        (card("A100", 81920), card("H200"), "SmallerDevice"),
        (card("A100", 81920), {}, "SmallerDevice"),
        (card("A100"), card("A100-SHARED", replicas="4"), "SmallerDevice"),
        ({INSTANCE_TYPE: "p4d.24xlarge"}, {INSTANCE_TYPE: "g5.48xlarge"}, "SmallerDevice"),
        ({INSTANCE_TYPE: "large"}, {INSTANCE_TYPE: "other"}, "SmallerDevice"),
        ({INSTANCE_TYPE: "g5.xlarge"}, {INSTANCE_TYPE: "g5.48xlarge"}, REMOVED),
        (card("T4", 15360), card("A100", 81920), REMOVED),
        (card("A100", 81920), card("H100", 81559), REMOVED),
        (card("A100"), card("A100"), REMOVED),
    ],
)
def test_whole_gpu_pod_keeps_its_device_memory(source, target, expected):
    objects = two_nodes(web(), source=source, target=target)

    assert outcome(objects) == expected
    assert outcome(objects, "--scale-down-allow-smaller-devices") == REMOVED


@pytest.mark.parametrize(("selector", "expected"), [({}, "SmallerDevice"), (card("A100"), REMOVED)])
def test_smaller_gpu_that_the_scheduler_may_choose_keeps_the_node(selector, expected):
    large = card("A100", 81920)
    small = gpu_node("b-1", card("T4", 15360))

    assert (
        outcome(two_nodes(web(nodeSelector=selector), small, source=large, target=large))
        == expected
    )


def test_pod_that_states_its_memory_may_move_to_a_smaller_card():
    small = hami_node("a-2", 1)
    annotations = small["metadata"]["annotations"]
    annotations |= {key: value.replace("24576", "16000") for key, value in annotations.items()}
    whole = pod_on_card("web", "a-1", 24576)
    for amounts in whole["spec"]["containers"][0]["resources"].values():
        amounts.pop(GPU_MEMORY, None)
    nodes = [
        node_groups(a={"minSize": 1}),
        hami_node("a-1", 4),
        small,
        running_pod("pinned", "a-2", owner=""),
    ]

    assert outcome([*nodes, pod_on_card("web", "a-1", 8000)]) == REMOVED
    assert outcome([*nodes, whole]) == "SmallerDevice"
    whole["spec"]["containers"][0]["resources"]["requests"]["kubernetes.io/batch-memory"] = "0"
    assert outcome([*nodes, whole]) == "SmallerDevice"


@pytest.mark.parametrize(("mib", "expected"), [("16Gi", "SmallerDevice"), ("80Gi", REMOVED)])
def test_dra_devices_are_compared_by_their_capacity(mib, expected):
    source, target = dra_node("a-1", 2), dra_node("b-1", 2)[:2]
    for objects, memory in ((source, "80Gi"), (target, mib)):
        for device in objects[1]["spec"]["devices"]:
            device["capacity"] = {"memory": {"value": memory}}

    assert outcome([node_groups(a={}), *source, *target, web()]) == expected


@pytest.mark.parametrize(
    ("flags", "added"), [((), 0), (("--scale-down-allow-smaller-devices",), 2)]
)
def test_optimize_buys_smaller_gpus_only_if_allowed(flags, added):
    groups = node_groups(a={"price": 30})
    groups["groups"].append(
        {"name": "t4", "instanceType": "g4dn.12xlarge", "price": 4, "maxSize": 5}
    )
    objects = [groups, gpu_node("a-1", card("A100", 81920)), web("x", 4), web("y", 4)]

    assert len(report_of("consolidate", objects, *OPTIMIZE, *flags)["added"]) == added


@pytest.mark.exhaustive
def test_optimize_rejects_a_packing_that_the_scheduler_would_miss():
    capacity = {"cpu": "32", "memory": "128Gi", GPU: "4"}
    small = {"price": 4, "maxSize": 2, "template": {"labels": {"pool": "b"}, "capacity": capacity}}
    pods = [web(f"web-{index}", gpus) for index, gpus in enumerate([1, 1, 2, 4])]

    report = report_of(
        "consolidate", [node_groups(a={"price": 30}, b=small), gpu_node("a-1"), *pods], *OPTIMIZE
    )

    assert report["added"] == []
    assert "Cheaper nodes could run the pods" in report["input"]["notes"][-1]


def with_gaps(free, *pods):
    others = [
        item
        for index, gpus in enumerate(free)
        for item in (gpu_node(f"b-{index}"), busy(f"b-{index}", 8 - gpus))
    ]
    return [node_groups(a={}), gpu_node("a-1"), *pods, *others]


@pytest.mark.parametrize(("free", "needs_order"), [((3, 1), True), ((1, 3), True), ((3, 3), False)])
def test_removal_that_needs_an_order_says_so_and_is_not_named(free, needs_order):
    objects = with_gaps(free, web("small"), web("wide", 3))

    (node,) = report_of("consolidate", objects)["removable"]

    assert node["needsOrder"] == needs_order
    assert node["moves"][0]["pod"] == ("default/wide" if needs_order else "default/small")
    assert names(objects) == (0, [] if needs_order else ["node/a-1"])
    assert ("one pod at a time" in invoke("consolidate", objects).stdout) == needs_order


@pytest.mark.parametrize("free", [(4, 3), (3, 4)])
def test_node_stays_if_even_the_largest_pod_may_take_the_wrong_gap(free):
    objects = with_gaps(free, web("wide", 3), web("left", 2), web("right", 2))
    # The packing exists, but the scheduler gives the wide pod either gap.
    flags = ("--scale-down-gpu-utilization-threshold", "1")

    assert outcome(objects, *flags) != REMOVED


def test_pod_with_few_nodes_goes_before_a_larger_one():
    objects = with_gaps(
        (2, 2), web("picky", nodeSelector={"kubernetes.io/hostname": "b-0"}), web("wide", 2)
    )
    objects[4]["metadata"]["labels"]["kubernetes.io/hostname"] = "b-0"

    (node,) = report_of("consolidate", objects)["removable"]

    assert [move["pod"] for move in node["moves"]] == ["default/picky", "default/wide"]
    assert node["needsOrder"]


def test_scheduler_scores_settle_what_the_bounds_cannot():
    # The small pod prefers the idle CPUs of b-2, which leaves b-1 to the wide one.
    others = [
        gpu_node("b-1"),
        running_pod("x", "b-1", {GPU: 5, "cpu": 30, "memory": "120Gi"}),
        gpu_node("b-2"),
        busy("b-2", 7),
    ]

    assert (
        outcome([node_groups(a={}), gpu_node("a-1"), web("small"), web("wide", 3), *others])
        == REMOVED
    )


def test_spread_pod_does_not_count_itself_when_it_goes_first():
    constraint = {
        "maxSkew": 1,
        "topologyKey": "zone",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "wide"}},
    }
    wide = web("wide", 3, meta={"labels": {"app": "wide"}}, topologySpreadConstraints=[constraint])
    others = [web("small"), gpu_node("a-3", {"zone": "y"}), busy("a-3", 7)]
    objects = two_nodes(wide, *others, source={"zone": "x"}, target={"zone": "x"})

    (removed,) = report_of("consolidate", objects)["removable"]

    assert (removed["name"], removed["needsOrder"]) == ("a-1", True)


def test_cordoned_nodes_remain_topology_domains():
    spread = {
        "maxSkew": 1,
        "topologyKey": HOST,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}},
    }
    pods = [
        web(f"web-{node}", node=node, topologySpreadConstraints=[spread]) for node in ("a-1", "a-2")
    ]

    assert outcome(two_nodes(*pods)) == "NoPlaceToMovePods"


def test_pod_with_affinity_to_a_moving_pod_keeps_the_node():
    term = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    follower = web("worker", 2, affinity=affinity, meta={"labels": {}})

    assert outcome(two_nodes(web(), follower, gpu_node("b-1"), busy("b-1", 7))) != REMOVED


def test_budget_must_cover_all_pods_of_a_node():
    assert outcome(two_nodes(web("x"), web("y"), budget(1))) == "NotEnoughPdb"
    assert outcome(two_nodes(web("x"), web("y"), budget(2))) == REMOVED


@pytest.mark.parametrize(
    ("owner", "expected"),
    [
        (job(), REMOVED),
        (job(backoffLimit=0), "JobRetriesExhausted"),
        (job(failed=6), "JobRetriesExhausted"),
        (job(backoffLimitPerIndex=0), "JobRetriesExhausted"),
        (job(failed=9, backoffLimitPerIndex=1), REMOVED),
        (job(backoffLimit=0, **failure_policy(on_disruption("Ignore"))), REMOVED),
        (job(**failure_policy(on_disruption("FailJob"))), "EvictionEndsJob"),
        (job(**failure_policy(on_exit("FailJob", "In", 1))), "EvictionEndsJob"),
        (job(**failure_policy(on_disruption("Ignore"), on_exit("FailJob", "In", 1))), REMOVED),
        (job(backoffLimit=0, **failure_policy(on_exit("Ignore", "In", 1, 137, 143))), REMOVED),
        (
            job(backoffLimit=0, **failure_policy(on_exit("Ignore", "In", 143))),
            "JobRetriesExhausted",
        ),
        (job(parallelism=2), REMOVED),
        (job(parallelism=2, succeeded=1), "EvictionEndsJob"),
        (job(parallelism=2, completions=2, succeeded=1), REMOVED),
        (job(**failure_policy(on_exit("FailJob", "In", 42))), REMOVED),
        (
            job(**failure_policy(on_exit("FailJob", "NotIn", 42), on_disruption("Ignore"))),
            "EvictionEndsJob",
        ),
        (job(podFailurePolicy={"rules": 1}), "EvictionEndsJob"),
    ],
)
def test_eviction_must_not_end_a_job_even_if_its_pod_is_safe_to_evict(owner, expected):
    safe = web(owner="Job", meta={"annotations": {SAFE_TO_EVICT: "true"}})

    assert outcome(two_nodes(safe, owner)) == expected


@pytest.mark.parametrize(
    ("owner", "expected"),
    [
        (job(), REMOVED),
        (job(**failure_policy(on_disruption("Ignore"))), "JobCountsEviction"),
        (job(podReplacementPolicy="Failed"), "JobCountsEviction"),
    ],
)
def test_pod_stays_if_its_job_would_take_an_exit_with_0_for_success(owner, expected):
    assert outcome(two_nodes(web(owner="Job"), owner)) == expected


@pytest.mark.parametrize(
    ("owner", "expected"), [("Job", "ToleratesDrain"), ("ReplicaSet", REMOVED)]
)
def test_pod_of_a_job_stays_if_its_replacement_may_return(owner, expected):
    meta = {"annotations": {SAFE_TO_EVICT: "true"}}
    pod = web(owner=owner, meta=meta, tolerations=[{"operator": "Exists"}])

    assert outcome(two_nodes(pod)) == expected


def test_job_retries_are_summed_over_its_pods():
    pods = [web(name, owner="Job") for name in "xy"]

    assert outcome(two_nodes(*pods, job(parallelism=2, backoffLimit=1))) == "JobRetriesExhausted"
    assert outcome(two_nodes(*pods, job(parallelism=2, backoffLimit=2))) == REMOVED


def test_pod_of_an_unknown_job_moves_only_if_allowed():
    safe = web(owner="Job", meta={"annotations": {SAFE_TO_EVICT: "true"}})

    assert outcome(two_nodes(safe)) == REMOVED
    assert outcome(two_nodes(web(owner="Job")), "--skip-nodes-with-job-pods=false") == REMOVED


def test_template_with_a_node_name_keeps_the_node():
    owner = workload("ReplicaSet", "apps/v1", pod_spec={"nodeName": "a-1"})

    assert outcome(two_nodes(web(), owner)) == "PinnedToNode"


@pytest.mark.parametrize(
    ("mode", "users", "expected"),
    [
        ("ReadWriteOncePod", "x", REMOVED),
        ("ReadWriteOnce", "x", REMOVED),
        ("ReadWriteOnce", "xy", "SharedReadWriteOnceVolume"),
        ("ReadWriteMany", "xy", REMOVED),
    ],
)
def test_volume_must_be_able_to_follow_its_pods(mode, users, expected):
    pods = [web(name, volumes=CLAIM) for name in users]

    assert outcome(two_nodes(*pods, *storage(mode))) == expected


@pytest.mark.parametrize(
    ("provisioner", "expected"),
    [
        ("disk.example.com", REMOVED),
        ("kubernetes.io/no-provisioner", "EphemeralVolumeNotReplaceable"),
    ],
)
def test_ephemeral_volume_must_be_provisioned_again(provisioner, expected):
    owners = [{"kind": "Pod", "name": "web", "uid": "web", "controller": True}]
    claims = storage(claim="web-tmp", provisioner=provisioner, ownerReferences=owners)

    assert outcome(two_nodes(web(volumes=[{"name": "tmp", "ephemeral": {}}]), *claims)) == expected


def policy(kind, **spec):
    return api_object(kind, "policy", namespace="default") | {"spec": spec}


def limit_range(**rule):
    return policy("LimitRange", limits=[{"type": "Container", **rule}])


@pytest.mark.parametrize(
    ("item", "expected"),
    [
        (policy("ResourceQuota", hard={f"requests.{GPU}": "6"}), REMOVED),
        (policy("ResourceQuota", hard={f"requests.{GPU}": "5"}), "ReplacementDenied"),
        (policy("ResourceQuota", hard={"limits.memory": "1Ti"}), "ReplacementDenied"),
        (limit_range(min={"cpu": "1"}, defaultRequest={"cpu": "1"}), REMOVED),
        (limit_range(min={GPU: "2"}), "ReplacementDenied"),
        (limit_range(defaultRequest={"cpu": "40"}), "NoPlaceToMovePods"),
    ],
)
def test_replacement_must_pass_the_policies_of_its_namespace(item, expected):
    assert outcome(two_nodes(web(), item)) == expected


@pytest.mark.parametrize(("name", "expected"), [("high", REMOVED), ("gone", "ReplacementDenied")])
def test_replacement_needs_its_priority_class(name, expected):
    high = api_object("PriorityClass", "high", version="scheduling.k8s.io/v1", uid="high")

    assert outcome(two_nodes(web(priorityClassName=name), high | {"value": 1})) == expected


def test_empty_pod_list_shows_that_the_nodes_are_empty():
    no_pods = {"apiVersion": "v1", "kind": "PodList", "items": []}

    assert names([node_groups(a={}), gpu_node("a-1"), no_pods]) == (0, ["node/a-1"])


@pytest.mark.parametrize(("policy", "is_removed"), [("Ignore", False), ("Honor", True)])
def test_a_drained_node_is_a_domain_unless_the_constraint_honors_taints(policy, is_removed):
    constraint = {
        "maxSkew": 1,
        "topologyKey": HOST,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}},
        "nodeTaintsPolicy": policy,
    }
    fields = {"meta": {"labels": {"app": "web"}}, "topologySpreadConstraints": [constraint]}
    objects = two_nodes(web(**fields), web("web-2", 1, "a-2", **fields))

    assert (outcome(objects) == REMOVED) == is_removed
