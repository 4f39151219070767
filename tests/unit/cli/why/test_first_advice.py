"""The named cause is one whose removal starts the job, and the first advice removes it."""

import pytest

from tests.support.builders.manifests import REQUIRED, api_object
from tests.support.harness.reports import Reports

GPU = "nvidia.com/gpu"
MIG = "nvidia.com/mig-1g.10gb"
HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
TAINT = {"key": "team", "value": "vision", "effect": "NoSchedule"}
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
LEAVE = "Drop the selector pool=own to run on spare (L40S)."


@pytest.fixture
def reports(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "400")
    return Reports(tmp_path, capsys)


def node(name="own-1", *, has=None, offers=None, labels=None, **spec):
    """Return a node that `has` these resources beside the usual ones, and `offers` fewer."""
    capacity = {"cpu": "32", "memory": "64Gi", "pods": "110", GPU: "4"} | (has or {})
    capacity = {key: value for key, value in capacity.items() if value}
    labels = {HOST: name, ZONE: "a", "pool": name.partition("-")[0]} | (labels or {})
    status = {"capacity": capacity, "allocatable": capacity | (offers or {})}
    return api_object("Node", name, labels=labels) | {"spec": spec, "status": status}


def spare():
    labels = {f"{GPU}.product": "NVIDIA-L40S", "example.com/rack": "1", ZONE: "b"}
    labels["eks.amazonaws.com/nodegroup"] = "spare"
    return node("spare-1", has={"cpu": "96", "memory": "512Gi", GPU: "8"}, labels=labels)


def container(requests=None, *, name="main", **fields):
    resources = dict.fromkeys(["requests", "limits"], requests or {GPU: "1"})
    return {"name": name, "image": "app", "resources": resources} | fields


def pod(name="train", requests=None, *, app="train", **spec):
    metadata = {"namespace": "ml", "uid": name, "labels": {"app": app}}
    status = {"phase": "Running" if "nodeName" in spec else "Pending"}
    spec = {"containers": [container(requests)]} | spec
    return api_object("Pod", name, **metadata) | {"spec": spec, "status": status}


def neighbour(requests=None, **spec):
    return pod("other", requests or {"cpu": "1"}, app="other", nodeName="own-1", **spec)


def job(pods=1, **spec):
    spec = {"restartPolicy": "Never", "containers": [container()]} | spec
    template = {"metadata": {"labels": {"app": "train"}}, "spec": spec}
    base = api_object("Job", "train", version="batch/v1", namespace="ml")
    return base | {"spec": {"parallelism": pods, "completions": pods, "template": template}}


def requesting(requests):
    return {"containers": [container({GPU: "1"} | requests)]}


def affinity(kind, app, key=HOST):
    term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}
    return {"affinity": {kind: {REQUIRED: [term]}}}


def with_port():
    return {"containers": [container(ports=[{"containerPort": 80, "hostPort": 80}])]}


def spread_over_racks():
    constraint = {"maxSkew": 1, "topologyKey": "example.com/rack"}
    return {"topologySpreadConstraints": [constraint | {"whenUnsatisfiable": "DoNotSchedule"}]}


def answer(reports, objects, name):
    """Return the headline, the evidence and the advice."""
    lines = reports.text("why", objects, "-n", "ml", name)[1].splitlines()
    headline, *rest = (line.strip() for line in lines if not line.startswith("     "))
    if "What would help:" not in rest:
        return headline, " ".join(rest[:-1]), rest[-1:]
    start = rest.index("What would help:")
    advice = [line[3:] for line in rest[start + 1 :] if line[:1].isdigit()]
    return headline, " ".join(rest[:start]), advice


CONFLICT = "On own-1, it conflicts with pod ml/other."
PLANTED = {
    "host port": (
        [node(), neighbour(**with_port())],
        with_port(),
        CONFLICT,
        "Drop the host port TCP 80.",
    ),
    "own anti-affinity": (
        [node(), neighbour()],
        affinity("podAntiAffinity", "other"),
        CONFLICT,
        f"Drop the required pod anti-affinity over {HOST} to pods with app=other.",
    ),
    "anti-affinity of another pod": (
        [node(), neighbour(**affinity("podAntiAffinity", "train", ZONE))],
        {},
        CONFLICT,
        "Drop the required pod anti-affinity of ml/other.",
    ),
    "pod affinity": (
        [node(), pod("cache", {"cpu": "1"}, app="cache", nodeName="spare-1")],
        affinity("podAffinity", "cache"),
        "needs a pod matching app=cache",
        f"Drop the required pod affinity over {HOST} to pods with app=cache.",
    ),
    "spread": (
        [node()],
        spread_over_racks(),
        "spreads over example.com/rack",
        "Drop the topology spread constraint over example.com/rack, or set it to ScheduleAnyway.",
    ),
    "MIG": (
        [node(has={GPU: "", MIG: "7"})],
        {},
        f"offered instead: {MIG}",
        f"Request {MIG} instead of {GPU}.",
    ),
    "too many GPUs": (
        [node(has={GPU: "2"})],
        requesting({GPU: "8"}),
        "needs 8 GPUs",
        f"Request {GPU}: 2 instead of 8.",
    ),
    "too much memory": (
        [node()],
        requesting({"memory": "100Gi"}),
        "a pod needs 100Gi of memory",
        "Request memory: 64Gi instead of 100Gi.",
    ),
    "init container": (
        [node()],
        {"initContainers": [container({"memory": "200Gi"}, name="download")]},
        "its init container download needs 200Gi of memory",
        "Request memory: 64Gi instead of 200Gi in init container download.",
    ),
    "taint": (
        [node(taints=[TAINT])],
        {},
        "does not tolerate the taint team=vision:NoSchedule",
        "Tolerate the taint team=vision:NoSchedule.",
    ),
    "cordon": ([node(unschedulable=True)], {}, "is cordoned", "Uncordon a node"),
    "unreachable": (
        [node(taints=[UNREACHABLE])],
        {},
        "is unreachable",
        "Restore node own-1, which is unreachable.",
    ),
    "unhealthy devices": (
        [node(offers={GPU: "1"})],
        requesting({GPU: "2"}),
        f"3 of 4 {GPU} on own-1 are unhealthy",
        f"Repair the 3 unhealthy {GPU} of node own-1.",
    ),
    "no device plugin": (
        [node(offers={GPU: "0"})],
        {},
        "advertises none",
        "Check the driver and the device plugin on node own-1.",
    ),
    "devices in use": (
        [node(), neighbour({GPU: "4"})],
        {},
        "in use by ml/other",
        "Wait for other jobs to end, or add nodes that fit it.",
    ),
}
FIXED_POOL = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [
        {"name": "spare", "maxSize": 1, "nodeSelector": {"matchLabels": {"pool": "spare"}}},
    ],
}


@pytest.mark.parametrize("name", ["job/train", "pod/train"])
@pytest.mark.parametrize("planted", PLANTED)
def test_first_advice_removes_the_cause_and_a_later_one_names_the_other_pool(
    reports, planted, name
):
    objects, spec, cause, first = PLANTED[planted]
    build = job if name == "job/train" else pod
    waiting = build(nodeSelector={"pool": "own"}, **spec)

    headline, evidence, advice = answer(reports, [*objects, spare(), FIXED_POOL, waiting], name)

    assert cause in f"{headline} {evidence}"
    assert advice[0].startswith(first)
    assert LEAVE in advice[1:]


def test_leaving_the_pool_says_that_the_whole_job_would_still_wait(reports):
    waiting = job(20, nodeSelector={"pool": "own"})

    *_, advice = answer(reports, [node(taints=[TAINT]), spare(), FIXED_POOL, waiting], "job/train")

    assert advice == [
        "Tolerate the taint team=vision:NoSchedule; that alone does not start the job.",
        "Drop pool=own from the node selector; it then still waits, for spare (L40S).",
    ]


def test_pod_that_finds_no_rack_of_its_own_is_advised_another_rack(reports):
    def in_own_rack(name, **spec):
        key = "jobset.sigs.k8s.io/job-key"
        others = [
            {"key": key, "operator": "Exists"},
            {"key": key, "operator": "NotIn", "values": [name]},
        ]
        term = {"topologyKey": "rack", "labelSelector": {"matchExpressions": others}}
        leader = pod(name, affinity={"podAntiAffinity": {REQUIRED: [term]}}, **spec)
        leader["metadata"]["labels"] = {key: name}
        return leader

    objects = [node(labels={"rack": "1"}), in_own_rack("a", nodeName="own-1"), in_own_rack("b")]

    *_, advice = answer(reports, objects, "pod/b")

    assert advice == ["Add nodes in another rack, or run fewer Jobs at once."]


def volume_in_zone_a():
    terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["a"]}]}]
    volume = {
        "capacity": {"storage": "1Gi"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
    }
    bound = {"pv.kubernetes.io/bind-completed": "yes"}
    claim = api_object("PersistentVolumeClaim", "data", namespace="ml", annotations=bound)
    return [
        api_object("PersistentVolume", "pv") | {"spec": volume},
        claim | {"spec": {"volumeName": "pv"}, "status": {"phase": "Bound"}},
    ]


BROKEN = {
    "no device plugin": {"offers": {GPU: "0"}},
    "unhealthy devices": {"offers": {GPU: "1"}},
    "cordoned": {"unschedulable": True},
    "unreachable without devices": {"offers": {GPU: "0"}, "taints": [UNREACHABLE]},
}
# The healthy node, what the job asks for, and how the broken node differs.
UNUSABLE = {
    "huge pages": ({}, requesting({GPU: "2", "memory": "1Gi", "hugepages-2Mi": "1Gi"}), {}),
    "memory": ({}, requesting({GPU: "2", "memory": "500Gi"}), {"has": {"memory": "128Gi"}}),
    "GPUs": ({}, requesting({GPU: "16"}), {"has": {GPU: "8"}}),
    "taint": ({"taints": [TAINT]}, requesting({GPU: "2"}), {"taints": [TAINT]}),
    "zone of a volume": (
        {},
        requesting({GPU: "8"})
        | {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]},
        {"has": {GPU: "8"}, "labels": {ZONE: "b"}},
    ),
}


@pytest.mark.parametrize("state", BROKEN)
@pytest.mark.parametrize("lack", UNUSABLE)
def test_broken_node_that_the_job_could_not_use_changes_neither_cause_nor_first_advice(
    reports, lack, state
):
    healthy, spec, differences = UNUSABLE[lack]
    taints = [*differences.get("taints", ()), *BROKEN[state].get("taints", ())]
    broken = node("own-2", **(differences | BROKEN[state] | {"taints": taints}))
    objects = [node(**healthy), *volume_in_zone_a(), FIXED_POOL, job(**spec)]

    headline, _, advice = answer(reports, objects, "job/train")
    with_broken, _, later_advice = answer(reports, [broken, *objects], "job/train")

    assert (with_broken, later_advice[0]) == (headline, advice[0])


@pytest.mark.parametrize("resource", [MIG, f"{GPU}.shared"])
@pytest.mark.parametrize(
    "broken", [{"offers": {GPU: "0"}}, {"has": {GPU: ""}, "labels": {f"{GPU}.present": "true"}}]
)
def test_broken_node_is_not_blamed_for_a_resource_that_no_repair_gives(reports, resource, broken):
    objects = [node(), node("own-2", **broken), FIXED_POOL, job(**requesting({resource: "1"}))]

    headline, _, advice = answer(reports, objects, "job/train")

    assert f"offers {resource}" in headline
    assert advice[0] == f"Request {GPU} instead of {resource}."


def test_broken_node_is_blamed_for_the_profile_that_its_label_promises(reports):
    labels = {f"{GPU}.present": "true", "nvidia.com/mig.config": "all-1g.10gb"}
    objects = [node(), node("own-2", has={GPU: ""}, labels=labels), FIXED_POOL]

    headline, *_ = answer(reports, [*objects, job(**requesting({MIG: "1"}))], "job/train")

    assert "own-2 has NVIDIA devices" in headline


@pytest.mark.parametrize(
    ("state", "cause", "first"),
    [
        ("cordoned", "is cordoned", "Uncordon node own-2."),
        (
            "no device plugin",
            "does not offer all",
            "Check the driver and the device plugin on node own-2.",
        ),
    ],
)
@pytest.mark.parametrize("pods", [2, 3])
def test_broken_node_is_named_only_if_the_whole_job_fits_with_it(
    reports, state, cause, first, pods
):
    objects = [node(), node("own-2", **BROKEN[state]), FIXED_POOL]

    headline, _, advice = answer(
        reports, [*objects, job(pods, **requesting({GPU: "4"}))], "job/train"
    )

    assert (f"the others need own-2, which {cause}" in headline) is (pods == 2)
    assert advice[0] == (first if pods == 2 else "Add nodes that fit its pods.")


@pytest.mark.parametrize("state", ["cordoned", "no device plugin"])
def test_only_node_that_takes_a_pod_is_not_the_cause_if_the_job_needs_more(reports, state):
    objects = [node(), node("own-2", has={GPU: "8"}, **BROKEN[state]), FIXED_POOL]

    verdict = reports.job([*objects, job(4, **requesting({GPU: "8"}))], "-n", "ml", "job/train")

    assert verdict["cause"]["kind"] == "TooLarge"
    assert "1 of its 4 pods would fit if nothing else ran, even after a repair" in verdict["answer"]


def test_device_fault_is_not_quoted_when_huge_pages_are_missing(reports):
    nodes = [node(offers={GPU: "0"}), node("cpu-1", has={GPU: ""}), node("own-2", has={GPU: ""})]
    waiting = job(**requesting({"memory": "1Gi", "hugepages-2Mi": "1Gi"}))

    headline, *_ = answer(reports, [*nodes, FIXED_POOL, waiting], "job/train")

    assert headline.endswith("can never start: no node offers hugepages-2Mi.")


def test_cordoned_node_that_is_also_full_is_named_with_both(reports):
    objects = [node(unschedulable=True), neighbour({GPU: "4"}), pod()]

    lines = reports.text("why", objects, "-n", "ml", "pod/train")[1].splitlines()

    assert lines[0].endswith("own-1 would suit it, but is cordoned.")
    assert lines[1] == "  Other pods also leave no room for it there."


@pytest.mark.parametrize(
    ("state", "also", "advice"),
    [
        ({"unschedulable": True}, "own-1, which is also cordoned", "Restore node own-1"),
        (
            {"offers": {GPU: "0"}},
            "own-1, and own-1 has NVIDIA",
            "and check the driver and the device plugin",
        ),
    ],
)
def test_only_node_that_is_tainted_and_broken_is_named_with_both(reports, state, also, advice):
    headline, _, (first,) = answer(reports, [node(taints=[TAINT], **state), pod()], "pod/train")

    assert f"the taint team=vision:NoSchedule of {also}" in headline
    assert advice in first


def test_nodes_that_lack_huge_pages_are_not_counted_as_lacking_devices(reports):
    broken = node("own-2", has={"hugepages-2Mi": "2Gi"}, offers={GPU: "0"})
    waiting = job(**requesting({"memory": "1Gi", "hugepages-2Mi": "1Gi"}))

    headline, evidence, _ = answer(reports, [node(), broken, FIXED_POOL, waiting], "job/train")

    assert "own-2 has NVIDIA devices" in headline
    assert evidence == "Other nodes: 1 without hugepages-2Mi."


@pytest.mark.parametrize(("memory", "is_named"), [("1Gi", True), ("500Gi", False)])
def test_plan_names_a_broken_node_only_if_it_is_large_enough(reports, memory, is_named):
    objects = [node(offers={GPU: "0"}), FIXED_POOL, job(**requesting({"memory": memory}))]

    assert ("advertises none" in reports.text("plan", objects)[1]) is is_named


def plugin(**spec):
    name = "nvidia-device-plugin"
    template = {"spec": {"containers": [container({"cpu": "50m"})]} | spec}
    base = api_object("DaemonSet", name, version="apps/v1", namespace="kube-system")
    return base | {"spec": {"template": template}}


def tainted_without_devices(**labels):
    return node(has={GPU: ""}, labels=labels, taints=[TAINT])


def test_taint_that_keeps_off_the_pod_and_the_device_plugin_is_named_for_both(reports):
    headline, _, advice = answer(reports, [tainted_without_devices(), plugin(), pod()], "pod/train")

    assert "team=vision:NoSchedule of own-1, nor does DaemonSet kube-system/nvidia-" in headline
    both = "in the pod and in DaemonSet kube-system/nvidia-device-plugin"
    assert advice == [f"Tolerate the taint team=vision:NoSchedule {both}."]


def test_taint_that_keeps_off_only_the_device_plugin_is_named_for_it(reports):
    objects = [tainted_without_devices(), plugin(), pod(tolerations=[TAINT])]

    headline, _, advice = answer(reports, objects, "pod/train")

    assert "kube-system/nvidia-device-plugin does not tolerate" in headline
    assert advice == [
        "Let DaemonSet kube-system/nvidia-device-plugin tolerate the taint team=vision:NoSchedule."
    ]


@pytest.mark.parametrize(
    "objects",
    [
        [tainted_without_devices(), node("cpu-1", has={GPU: ""}), plugin()],
        [tainted_without_devices(), plugin(nodeSelector={"accelerator": "yes"})],
        [tainted_without_devices(), plugin(tolerations=[TAINT])],
        [tainted_without_devices(**{"node.kubernetes.io/instance-type": "m5.large"}), plugin()],
    ],
    ids=["runs elsewhere", "selects other nodes", "tolerates it", "CPU instance"],
)
def test_device_plugin_is_not_blamed_for_a_node_that_it_need_not_run_on(reports, objects):
    headline, _, advice = answer(reports, [*objects, pod()], "pod/train")

    assert f"offers {GPU}" in headline
    assert "DaemonSet" not in f"{headline} {advice}"


def shared_card(*, slots, held_mib, holder, cores=0):
    """Return a HAMi node with one card of 24000 MiB, and a pod with these requests on it."""
    server = node(has={GPU: str(slots)})
    server["metadata"]["annotations"] = {
        "hami.io/node-nvidia-register": f"GPU-0,{slots},24000,100,NVIDIA-A10,0,true:"
    }
    running = neighbour({GPU: "1"} | holder, schedulerName="hami-scheduler")
    running["metadata"]["annotations"] = {
        "hami.io/vgpu-devices-allocated": f"GPU-0,NVIDIA,{held_mib},{cores}:;",
        "hami.io/vgpu-node": "own-1",
    }
    return [server, running]


MEMORY = f"{GPU}mem"
WHOLE = "a pod without it takes a whole card"
SETTINGS = {
    "split count": (
        shared_card(slots=1, held_mib=10000, holder={MEMORY: "10000"}),
        {MEMORY: "10000"},
        "Raise HAMi's deviceSplitCount from 1 to 2: own-1 has the memory.",
    ),
    "both take a whole card": (
        shared_card(slots=10, held_mib=24000, holder={}),
        {},
        f"Set {MEMORY} to at most 12000 in this pod and ml/other: {WHOLE}",
    ),
    "holder takes a whole card": (
        shared_card(slots=10, held_mib=24000, holder={}),
        {MEMORY: "4000"},
        f"Set {MEMORY} to at most 20000 in ml/other: {WHOLE}.",
    ),
    "holder has all cores": (
        shared_card(slots=10, held_mib=24000, holder={f"{GPU}cores": "100"}, cores=100),
        {MEMORY: "4000"},
        f"Set {MEMORY} to at most 20000 in ml/other: {WHOLE}, as does one with {GPU}cores: 100.",
    ),
}


@pytest.mark.parametrize("name", ["job/train", "pod/train"])
@pytest.mark.parametrize("setting", SETTINGS)
def test_setting_that_lets_the_pod_share_a_card_is_the_first_advice(reports, setting, name):
    objects, requests, first = SETTINGS[setting]
    build = job if name == "job/train" else pod
    waiting = build(schedulerName="hami-scheduler", **requesting(requests))

    assert answer(reports, [*objects, waiting], name)[2][0].startswith(first)


@pytest.mark.parametrize(
    ("objects", "requests"),
    [
        (shared_card(slots=1, held_mib=20000, holder={MEMORY: "20000"}), {MEMORY: "10000"}),
        (shared_card(slots=10, held_mib=24000, holder={MEMORY: "24000"}), {}),
        (shared_card(slots=10, held_mib=24000, holder={}), {MEMORY: "24000"}),
        (shared_card(slots=1, held_mib=24000, holder={}), {}),
    ],
    ids=["memory is full too", "holder sets memory", "pod needs it all", "both settings"],
)
def test_setting_that_is_not_enough_is_not_advised(reports, objects, requests):
    waiting = pod(schedulerName="hami-scheduler", **requesting(requests))

    (entry,) = reports.json("why", [*objects, waiting], "-n", "ml", "pod/train")[1]["pods"]

    assert "ShareDevices" not in [change["kind"] for change in entry["changes"]]


@pytest.mark.parametrize(("gpus", "is_named"), [("1", True), ("4", False)])
def test_node_without_registered_devices_is_named_only_if_its_peers_are_large_enough(
    reports, gpus, is_named
):
    pool = {"eks.amazonaws.com/nodegroup": "own"}
    healthy, _ = shared_card(slots=10, held_mib=0, holder={})
    healthy["metadata"]["labels"] |= pool
    healthy["spec"]["taints"] = [TAINT] if is_named else []
    failing = pod("hami-device-plugin-2", {"cpu": "50m"}, nodeName="own-2")
    failing["status"]["phase"] = "Pending"
    nodes = [node("own-2", has={GPU: "10"}, labels=pool), healthy]
    waiting = pod(schedulerName="hami-scheduler", **requesting({GPU: gpus, MEMORY: "1000"}))

    headline, *_ = answer(reports, [*nodes, failing, FIXED_POOL, waiting], "pod/train")

    assert ("hami-device-plugin-2 is not ready" in headline) is is_named


def test_setting_comes_before_the_scale_up_for_a_submitted_job(reports):
    objects, requests, first = SETTINGS["split count"]
    group = {"name": "own", "maxSize": 2, "nodeSelector": {"matchLabels": {"pool": "own"}}}
    waiting = pod(schedulerName="hami-scheduler", **requesting(requests))
    owner = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "name": "train",
        "uid": "j",
        "controller": True,
    }
    waiting["metadata"]["ownerReferences"] = [owner]
    objects = [*objects, FIXED_POOL | {"groups": [group]}, waiting]

    advice = reports.job(objects, "-n", "ml", "job/train")["advice"]

    assert [item["kind"] for item in advice] == ["ShareDevices", "AddNode"]
    assert advice[0]["text"] == first
