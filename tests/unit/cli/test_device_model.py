"""`plan`, `why` and `headroom` select the device model for each pod and node."""

import json
import random
from pathlib import Path

import pytest

from springtide.base.annotations import STOCK_PLUGIN_ONLY
from springtide.cli.main import run
from tests.support.builders.families import SAMPLES
from tests.support.builders.gpu_clusters import (
    GPU,
    GPU_MEMORY,
    HAMI,
    HAMI_CONFIG,
    MIG,
    dra_node,
    hami_node,
    manifest,
    node_groups,
    own_scheduler,
    plain_node,
    stored,
)
from tests.support.builders.manifests import api_object
from tests.support.builders.records import REGISTRATION

CASES = Path(__file__).resolve().parents[2] / "cases"
MIXED = [plain_node("cpu-1"), plain_node("plain-1", {GPU: 4}), hami_node("hami-1", 2)]
NPU = "huawei.com/Ascend910B3"
OPTED_OUT = api_object("Namespace", "default", labels={"hami.io/webhook": "ignore"})
PROFILE = api_object("DeviceProfile", "a10", version="springtide.io/v1alpha1") | {
    "spec": {
        "nodeSelector": {"matchLabels": {"profile": "a10"}},
        "devices": [
            {
                "vendor": "NVIDIA",
                "type": "NVIDIA-A10",
                "count": 2,
                "slots": 10,
                "cores": 100,
                "memoryMiB": 24576,
            }
        ],
    }
}


@pytest.fixture
def cli(capsys, tmp_path):
    """Run a command on a case or a list of objects; return its report with the exit code."""

    def call(command, source, *flags):
        path = CASES / source if isinstance(source, str) else tmp_path / "cluster.yaml"
        if not isinstance(source, str):
            path.write_text("".join(f"---\n{json.dumps(obj)}\n" for obj in source))
        arguments = ["-A", "-f", str(path)] if command == "why" else [str(path)]
        code = run([command, *arguments, *flags, "-o", "json"])
        out, err = capsys.readouterr()
        assert out, err
        return json.loads(out) | {"exit": code}

    return call


def added(plan):
    return {
        group["name"]: count
        for group in plan["groups"]
        if (count := group["sizeAfter"] - group["sizeBefore"])
    }


def fit_now(plan):
    return len(plan["fitting"])


def fitting_nodes(why):
    return {
        node
        for verdict in why["pods"][0]["verdicts"]
        if verdict["fits"]
        for node in verdict["nodes"]
    }


def replicas(count, resources, **spec):
    return [manifest(f"p-{index}", resources, **spec) for index in range(count)]


def ladder(headroom):
    return {entry["device"]: entry["more"] for entry in headroom["asks"] if entry["portion"] == "1"}


@pytest.mark.parametrize(
    ("case", "fitting", "scale_up", "headroom"),
    [
        ("plain-gpu-free", 1, {}, 4),
        ("plain-gpu-full", 0, {"gpu": 1}, 0),
        ("plain-gpu-time-sliced", 4, {"gpu": 1}, 4),
        ("plain-gpu-from-zero", 0, {"gpu": 2}, 0),
        ("stock-plugin-time-slicing", 1, {"gpu": 1}, 1),
    ],
)
def test_gpus_of_a_stock_plugin_are_extended_resources(cli, case, fitting, scale_up, headroom):
    plan, why = cli("plan", case), cli("why", case)

    assert (fit_now(plan), added(plan), plan["problems"]) == (fitting, scale_up, [])
    assert why["exit"] == (1 if scale_up else 0)
    assert fitting or why["pods"][0]["verdicts"][0]["reason"] == f"Insufficient {GPU}"
    assert cli("headroom", case, "--requests", "gpu=1")["asks"][0]["more"] == headroom


@pytest.mark.parametrize("command", ["plan", "why", "headroom"])
@pytest.mark.parametrize(
    ("case", "vendor"),
    [
        ("volcano-vgpu-two-cards", "Volcano vGPU"),
    ],
)
def test_an_unsupported_vendor_makes_the_result_incomplete(cli, command, case, vendor):
    report = cli(command, case)

    assert f"{vendor} devices are not supported" in report["problems"][0]["message"]
    assert report["exit"] != 0
    assert cli(command, case, "--device-model", "plain")["problems"] == []


@pytest.mark.exhaustive
@pytest.mark.parametrize("flags", [[], ["--anonymise"]])
@pytest.mark.parametrize(
    ("annotation", "fitting"),
    [
        ("use-dcutype: Z100", 1),
        ("use-dcutype: K100", 0),
        ("use-gpuuuid: DCU-0", 1),
        ("nouse-gpuuuid: DCU-0", 0),
    ],
)
def test_dcu_annotations_survive_a_snapshot(tmp_path, capsys, flags, annotation, fitting):
    text = (CASES / "other-vendor-false-no" / "cluster.yaml").read_text()
    source, saved = tmp_path / "cluster.yaml", str(tmp_path / "saved.json")
    source.write_text(text.replace("uid: uid-dcu", f"annotations: {{hygon.com/{annotation}}}"))
    config = CASES.parent / "recorded" / "cluster-dump" / "hami-device-config.yaml"
    run(["snapshot", str(source), str(config), "--output-file", saved, *flags])
    capsys.readouterr()

    run(["plan", saved, "-o", "json"])

    assert fit_now(json.loads(capsys.readouterr().out)) == fitting


def test_a_dcu_does_not_fit_a_node_without_it(cli):
    assert fit_now(cli("plan", "other-vendor-false-yes")) == 0


@pytest.mark.parametrize(("scheduler", "fitting"), [("default-scheduler", 1), (HAMI, 0)])
def test_whole_amd_gpus_need_a_registration_only_under_hami(cli, scheduler, fitting):
    gpus = {"amd.com/gpu": 1}
    objects = [plain_node("amd-1", gpus), stored("p", gpus, schedulerName=scheduler)]

    assert fit_now(cli("plan", objects)) == fitting


@pytest.mark.parametrize("command", ["plan", "why", "headroom"])
def test_a_running_pod_without_an_allocation_is_reported(cli, command):
    report = cli(command, "unbooked-gpu-pod")
    (problem,) = report["problems"]

    assert f"Pod/ml/old: {problem['message']}" in report["input"]["notes"]
    assert problem["object"] == "Pod/ml/old"
    assert "without a HAMi allocation" in problem["message"]


def test_devices_of_a_stopped_plugin_are_unusable(cli):
    case = "plugin-down-stale-registration"
    why = cli("why", case)

    assert why["exit"] == 1
    assert (
        f"the kubelet counts no {GPU} and the device plugin"
        in why["pods"][0]["verdicts"][0]["reason"]
    )
    assert fit_now(cli("plan", case)) == 0
    (devices,) = cli("headroom", case)["pools"][0]["devices"]
    assert (devices["devices"], devices["unused"], devices["unhealthy"]) == (2, 0, 2)


@pytest.mark.parametrize(("family", "count"), [("NVIDIA", GPU), ("Mthreads", "mthreads.com/vgpu")])
def test_devices_are_unusable_without_a_handshake_if_the_kubelet_lists_zero(cli, family, count):
    node = SAMPLES[family].node_object("n")
    node["status"]["allocatable"] = node["status"]["capacity"] | {count: "0"}

    (entry,) = cli("why", [node, SAMPLES[family].pod_object("p")])["pods"]

    assert entry["verdicts"][0]["reason"] == f"node unregistered: the kubelet counts no {count}"


@pytest.mark.parametrize(("created", "code"), [("00:00:59", 0), ("00:01:00", 1)])
def test_devices_that_were_never_counted_last_until_the_handshake_times_out(cli, created, code):
    node, pod = hami_node("gpu-1", 1), stored("p", {GPU: 1})
    del node["status"]["allocatable"][GPU]
    pod["metadata"]["creationTimestamp"] = f"2025-01-01T{created}Z"

    assert cli("why", [node, pod])["exit"] == code


def test_a_pod_that_missed_the_webhook_must_be_recreated(cli):
    why, plan = cli("why", "missed-webhook"), cli("plan", "missed-webhook")

    assert (why["exit"], added(plan)) == (1, {})
    assert why["pods"][0]["verdicts"][0]["reason"] == f"Insufficient {GPU_MEMORY}"
    assert f"recreate the pod so that it gets schedulerName: {HAMI}" in why["pods"][0]["remedy"]
    assert "waits for HAMi's scheduler" in plan["summary"]


@pytest.mark.parametrize(
    ("cluster", "remedy"),
    [
        (MIXED, "webhook missed it"),
        ([*MIXED, OPTED_OUT], "Remove the label"),
        (MIXED[:2], "Install HAMi"),
    ],
)
def test_the_pods_condition_shows_a_missing_extender(cli, cluster, remedy):
    pod = stored("p", {GPU: 1, GPU_MEMORY: 1000})
    message = f"0/3 nodes are available: 3 Insufficient {GPU_MEMORY}."
    pod["status"]["conditions"] = [{"type": "PodScheduled", "status": "False", "message": message}]

    assert remedy in cli("why", [*cluster, pod])["pods"][0]["remedy"]


@pytest.mark.parametrize(
    ("objects", "option", "nodes"),
    [
        ([stored("p", {GPU: 1})], "auto", {"plain-1", "hami-1"}),
        ([manifest("p", {GPU: 1})], "auto", {"plain-1", "hami-1"}),
        ([stored("p", {GPU: 3})], "auto", {"plain-1"}),
        ([stored("p", {GPU: 5})], "auto", set()),
        ([stored("p", {GPU: 1, GPU_MEMORY: 1000})], "auto", {"hami-1"}),
        ([stored("p", {GPU: 1}, schedulerName=HAMI)], "auto", {"hami-1"}),
        ([manifest("p", {GPU: 1}), HAMI_CONFIG], "auto", {"hami-1"}),
        ([manifest("p", {GPU: 3}), HAMI_CONFIG, OPTED_OUT], "auto", {"plain-1", "hami-1"}),
        ([stored("p", {GPU: 5}), HAMI_CONFIG], "auto", {"hami-1"}),
        ([stored("p", {GPU: 1})], "hami", {"hami-1"}),
        ([stored("p", {GPU: 1, GPU_MEMORY: 1000}), HAMI_CONFIG], "hami", {"hami-1"}),
        ([stored("p", {GPU: 3}, schedulerName=HAMI), HAMI_CONFIG], "plain", {"plain-1", "hami-1"}),
        ([manifest("p", {NPU: 3}), plain_node("npu-1", {NPU: 8})], "auto", {"npu-1"}),
        ([manifest("p", {GPU: 6}), *dra_node("dra-1", 8)], "auto", {"dra-1"}),
    ],
)
def test_where_a_pod_fits_in_a_mixed_cluster(cli, objects, option, nodes):
    assert fitting_nodes(cli("why", [*MIXED, *objects], "--device-model", option)) == nodes


def test_slots_of_a_hami_node_without_a_valid_registration_are_not_gpus(cli):
    broken = hami_node("broken-1", 2)
    broken["metadata"]["annotations"][REGISTRATION] = "[{"
    starting = plain_node("hami-2", {GPU: 20})
    objects = [*MIXED, broken, starting, node_groups(hami={}, broken={}), stored("p", {GPU: 5})]

    plan = cli("plan", objects)

    assert (fit_now(plan), added(plan)) == (0, {})


def test_a_stock_plugin_in_a_hami_group_is_recognized_by_its_count(cli):
    objects = [hami_node("gpu-1", 2), plain_node("gpu-2", {GPU: 2}), node_groups(gpu={})]

    assert fitting_nodes(cli("why", [*objects, stored("p", {GPU: 1})])) == {"gpu-1", "gpu-2"}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("pool", "nodes"), [("plain", 3), ("hami", 6), ("dra", 4), ("cold", 6)])
@pytest.mark.parametrize("has_dra", [False, True])
def test_each_group_of_a_mixed_cluster_scales_by_its_own_model(cli, pool, nodes, has_dra):
    third = dra_node("dra-1", 3) if has_dra else [plain_node("dra-1", {GPU: 3})]
    cold = {"template": {"labels": {"profile": "a10"}, "capacity": {"cpu": "8", "memory": "8Gi"}}}
    if has_dra:
        cold["template"]["capacity"][GPU] = "20"
    groups = node_groups(**{pool: cold if pool == "cold" else {}})

    plan = cli("plan", [*MIXED, *third, PROFILE, groups, *replicas(21, {GPU: 1})])

    assert (fit_now(plan), added(plan)) == (9, {pool: nodes})


def test_why_suggests_fewer_plain_gpus(cli):
    why = cli("why", [plain_node("gpu-1", {GPU: 4}), manifest("p", {GPU: 6})])

    assert [(change["subject"], change["after"]) for change in why["pods"][0]["changes"]] == [
        (GPU, "4")
    ]


@pytest.mark.exhaustive
def test_headroom_reports_every_kind_of_gpu_separately(cli):
    tainted = plain_node("t4-1", {GPU: 4}, {f"{GPU}.product": "T4", f"{GPU}.memory": "15360"})
    tainted["spec"]["taints"] = [{"key": GPU, "effect": "NoSchedule"}]
    objects = [
        tainted,
        hami_node("hami-1", 2),
        plain_node("sliced-1", {GPU: 8}, {f"{GPU}.product": "L4-SHARED", f"{GPU}.replicas": "4"}),
        plain_node(
            "renamed-1", {f"{GPU}.shared": 6}, {f"{GPU}.product": "V100", f"{GPU}.replicas": "2"}
        ),
        plain_node("single-1", {GPU: 7}, {f"{GPU}.product": "A100-MIG-1g.5gb"}),
        plain_node("mixed-1", {GPU: 0, MIG: 5}),
        *dra_node("dra-1", 3),
        stored("a", {GPU: 1}, nodeName="t4-1"),
        stored("b", {GPU: 1}, nodeName="sliced-1"),
    ]

    report = cli("headroom", objects)

    devices = {
        usage["type"]: (usage["devices"], usage["unused"], usage["memoryUsedMib"])
        for pool in report["pools"]
        for usage in pool["devices"]
    }
    assert devices == {
        "T4": (4, 3, 15360),
        "NVIDIA-A10": (2, 2, 0),
        "L4": (2, 1, 0),
        "V100": (3, 3, 0),
        "A100-MIG-1g.5gb": (7, 7, 0),
        MIG: (5, 5, 0),
        "gpu.nvidia.com": (3, 3, 0),
    }
    assert ladder(report) == {
        "T4": 3,
        "A10": 2,
        "L4 replica": 7,
        "V100 replica": 6,
        "A100-MIG-1g.5gb": 7,
        MIG: 5,
        f"{GPU} via DRA": 3,
    }
    assert ladder(cli("headroom", [*objects, HAMI_CONFIG, OPTED_OUT])) == ladder(report)
    explicit = cli(
        "headroom",
        objects,
        "--requests=gpu=1",
        "--requests=gpu=1,type=t4",
        "--requests=mig-1g.10gb=2",
    )
    assert [entry["more"] for entry in explicit["asks"]] == [22, 3, 2]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "limit",
    ["--gpu-total=NVIDIA:6", "--gpu-total=L4:6", f"--max-resource-total={GPU}:24"],
)
def test_device_limits_count_gpus_and_resource_limits_their_replicas(cli, limit):
    node = plain_node("gpu-1", {GPU: 8}, {f"{GPU}.product": "L4-SHARED", f"{GPU}.replicas": "4"})

    assert added(cli("plan", [node, node_groups(gpu={}), *replicas(40, {GPU: 1})], limit)) == {
        "gpu": 2
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("expander", "gpus"),
    [
        ("price", [plain_node("gpu-1", {GPU: 1})]),
        ("price", dra_node("gpu-1", 1)),
        ("least-waste", [plain_node("gpu-1", {MIG: 7})]),
    ],
)
def test_expanders_prefer_cpu_nodes_for_cpu_pods(cli, expander, gpus):
    groups = node_groups(gpu={"price": 1.0}, cpu={"price": 1.1})
    objects = [*gpus, plain_node("cpu-1"), groups, *replicas(3, {"cpu": 20})]

    assert added(cli("plan", objects, "--expander", expander)) == {"cpu": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(12))
def test_commands_agree_with_a_count_of_whole_gpus(cli, seed):
    rng = random.Random(seed)
    sizes, requested = [rng.randint(1, 5) for _ in range(4)], rng.randint(1, 5)
    nodes = [plain_node("cpu-1"), hami_node("down-1", 8, is_down=True)]
    for index, size in enumerate(sizes):
        name = f"gpu-{index}"
        nodes.append(hami_node(name, size) if rng.random() < 0.5 else plain_node(name, {GPU: size}))
    rng.shuffle(nodes)
    objects = [*nodes, *replicas(21, {GPU: requested})]
    flags = rng.choice([(), ("--strict-hami",), ("--node-policy", "fragmentation")])
    expected = sum(size // requested for size in sizes)

    assert fit_now(cli("plan", objects, *flags)) == expected
    assert cli("headroom", objects, *flags)["asks"][0]["more"] == expected
    assert fitting_nodes(cli("why", objects, "--all-nodes", *flags)) == {
        f"gpu-{index}" for index, size in enumerate(sizes) if size >= requested
    }


def test_node_whose_kubelet_has_no_slot_left_takes_no_pod(cli) -> None:
    why, plan = (cli(command, "kubelet-slots-exhausted") for command in ("why", "plan"))

    assert (why["exit"], fit_now(plan)) == (1, 0)
    assert "kubelet would reject the pod" in why["pods"][0]["chain"]
    assert "largest free is 0 of 1, 1 requested" in why["pods"][0]["chain"]
    assert "registers 10 slots, but its kubelet counts 1" in why["pods"][0]["chain"]


def change_texts(why):
    return [change["text"] for change in why["pods"][0]["changes"]]


def test_whole_gpu_beside_shares_is_offered_memory_if_percentages_are_not_managed(cli) -> None:
    holder = stored("holder", {GPU: 1, GPU_MEMORY: 4000}, nodeName="gpu-1")
    holder["metadata"]["annotations"] = {
        "hami.io/vgpu-node": "gpu-1",
        "hami.io/vgpu-devices-allocated": "GPU-gpu-1-0,NVIDIA,4000,10:;",
    }

    why = cli("why", [HAMI_CONFIG, hami_node("gpu-1", 1), holder, manifest("p", {GPU: 1})])

    assert change_texts(why)[0] == f"request {GPU_MEMORY}: 20576 instead of a whole device"


@pytest.mark.parametrize("name", ["nvidia.com/gpu.memory", "nvidia.com/gpumemory"])
def test_misspelled_device_resource_is_corrected(cli, name: str) -> None:
    why = cli("why", [HAMI_CONFIG, hami_node("gpu-1", 1), manifest("p", {GPU: 1, name: 3000})])

    assert change_texts(why) == [f"request {GPU_MEMORY} instead of {name}"]


@pytest.mark.sampled
@pytest.mark.parametrize("command", ["plan", "why"])
@pytest.mark.parametrize("is_on_template", [False, True])
def test_device_annotation_that_a_workload_does_not_pass_to_its_pods_is_noted(
    cli, command: str, *, is_on_template: bool
) -> None:
    annotations, labels = {"nvidia.com/use-gputype": "A10"}, {"app": "web"}
    template = {
        "metadata": {"labels": labels, "annotations": annotations if is_on_template else {}},
        "spec": manifest("p", {GPU: 1})["spec"],
    }
    deployment = api_object("Deployment", "web", version="apps/v1", annotations=annotations)
    deployment["spec"] = {"selector": {"matchLabels": labels}, "template": template}

    notes = cli(command, [hami_node("gpu-1", 1), deployment])["input"]["notes"]

    expected = (
        "The annotation nvidia.com/use-gputype has no effect on Deployment/default/web; "
        "move it to spec.template.metadata.annotations."
    )
    assert (expected in notes) != is_on_template


def test_annotation_that_a_vendor_ignores_is_noted(cli) -> None:
    pod = manifest("p", {"cambricon.com/vmlu": 1, "cambricon.com/mlu.smlu.vcore": 20})
    pod["metadata"]["annotations"] = {"cambricon.com/use-mlutype": "MLU370"}

    notes = cli("why", [plain_node("cpu-1"), pod])["input"]["notes"]

    assert any("use-mlutype has no effect on Pod/default/p" in note for note in notes)


@pytest.mark.parametrize(("allocatable", "more"), [(3, 3), (10, 10), (20, 10)])
def test_plan_and_headroom_stop_at_the_kubelets_count(cli, allocatable: int, more: int) -> None:
    node = hami_node("hami-1", 1)
    node["status"]["allocatable"][GPU] = str(allocatable)

    plan = cli("plan", [node, *replicas(12, {GPU: 1, GPU_MEMORY: 1000})])
    (entry,) = cli("headroom", [node], "--requests", "gpu=1,gpumem=1000")["asks"]

    assert (fit_now(plan), entry["more"]) == (more, more)
    assert (f"Insufficient {GPU}" in json.dumps(entry)) == (allocatable < 10)


@pytest.mark.parametrize(("is_own", "fitting"), [(True, 6), (False, 2)])
def test_only_our_extender_places_whole_gpus_on_stock_nodes(
    cli, *, is_own: bool, fitting: int
) -> None:
    nodes = [hami_node("hami-1", 2), plain_node("stock-1", {GPU: 4}), plain_node("cpu-1")]
    mutated = stored("mutated", {GPU: 1, "nvidia.com/gpucores": 100}, schedulerName=HAMI)
    scheduler = own_scheduler() if is_own else HAMI_CONFIG

    plan = cli("plan", [scheduler, *nodes, mutated, *replicas(7, {GPU: 1})])

    assert fit_now(plan) == fitting


def test_why_names_the_stock_plugin_to_a_pod_that_requests_a_share(cli) -> None:
    nodes = [plain_node("stock-1", {GPU: 4}), plain_node("cpu-1")]

    why = cli("why", [own_scheduler(), *nodes, manifest("p", {GPU: 1, GPU_MEMORY: 1000})])

    chain = why["pods"][0]["chain"]
    assert "On node stock-1: its device plugin has no HAMi registration" in chain
    assert "On node cpu-1: no NVIDIA device is registered" in chain


@pytest.mark.parametrize("sign", ["handshake", "plugin pod"])
def test_hami_node_without_its_registration_is_no_stock_node(cli, sign: str) -> None:
    lost, plugin = plain_node("hami-1", {GPU: 20}), stored("plugin", {}, nodeName="hami-1")
    if sign == "handshake":
        lost["metadata"]["annotations"]["hami.io/node-handshake"] = "Requesting_2025-01-01 00:00:00"
    else:
        plugin["metadata"]["labels"] = {"app.kubernetes.io/component": "hami-device-plugin"}
    objects = [own_scheduler(), lost, plugin, plain_node("stock-1", {GPU: 4})]

    assert fit_now(cli("plan", [*objects, *replicas(8, {GPU: 1})])) == 4


def test_biren_card_stays_taken_after_its_plugin_erases_the_allocation(cli) -> None:
    why = cli("why", "biren-erased-allocation")

    assert why["exit"] == 1
    assert why["pods"][0]["verdicts"][0]["reason"] == "1/1 CardTimeSlicingExhausted"


def test_requests_that_cambricons_plugin_cannot_serve_fit_nowhere(cli) -> None:
    why = cli("why", "cambricon-unsupported-shapes")

    assert len(why["pods"]) == 3
    assert all("Cambricon's device plugin" in pod["chain"] for pod in why["pods"])
    assert fit_now(cli("plan", "cambricon-unsupported-shapes")) == 0


@pytest.mark.parametrize("field", ["nodeName", "privileged"])
@pytest.mark.parametrize("others", [[HAMI_CONFIG], [HAMI_CONFIG, OPTED_OUT], []])
def test_manifest_is_denied_only_where_hamis_webhook_would_deny_it(cli, field, others):
    pod = manifest("p", {GPU: 1})
    if field == "nodeName":
        pod["spec"]["nodeName"] = "hami-1"
    else:
        pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}

    report = cli("why", [*MIXED, *others, pod])

    assert (f"{field}: HAMi's webhook denies" in json.dumps(report)) == (others == [HAMI_CONFIG])


def privileged(pod):
    pod["spec"]["containers"][0]["securityContext"] = {"privileged": True}
    return pod


def test_our_webhook_leaves_a_privileged_pod_only_the_stock_nodes(cli):
    cluster = [own_scheduler(), *MIXED]

    ordinary = cli("why", [*cluster, manifest("p", {GPU: 1})])
    whole = cli("why", [*cluster, privileged(manifest("p", {GPU: 1}))])
    share = cli("why", [*cluster, privileged(manifest("p", {GPU: 1, GPU_MEMORY: 1000}))])

    assert fitting_nodes(ordinary) == {"plain-1", "hami-1"}
    assert fitting_nodes(whole) == {"plain-1"}
    assert "privileged: HAMi's webhook denies" in json.dumps(share)


def test_privileged_pod_waits_for_a_stock_pool_and_says_so(cli):
    pod = privileged(stored("p", {GPU: 1}, schedulerName=HAMI))
    pod["metadata"]["annotations"] = {STOCK_PLUGIN_ONLY: "v1"}
    cluster = [own_scheduler(), hami_node("hami-1", 2), pod]
    template = {"allocatable": {"cpu": "8", "memory": "32Gi", GPU: "1"}}

    why = cli("why", cluster)
    plan = cli("plan", [*cluster, node_groups(hami={}, plain={"template": template})])

    assert "HAMi serves no privileged pod" in why["pods"][0]["chain"]
    assert GPU_MEMORY not in why["pods"][0]["chain"]
    assert added(plan) == {"plain": 1}


@pytest.mark.parametrize(("node", "is_denied"), [("plain-1", False), ("hami-1", True)])
def test_our_webhook_denies_a_node_name_only_on_a_hami_node(cli, node, is_denied):
    report = cli("why", [own_scheduler(), *MIXED, manifest("p", {GPU: 1}, nodeName=node)])

    assert ("nodeName: HAMi's webhook denies" in json.dumps(report)) == is_denied


@pytest.mark.parametrize("listed", [{}, {GPU: "2"}], ids=["no count", "cards"])
def test_template_is_filled_by_its_slots_although_kube_scheduler_counts_gpus(cli, listed):
    template = {"allocatable": {"cpu": "8", "memory": "32Gi", **listed}}
    groups = node_groups(hami={"template": template, "profile": "a10"})
    pods = replicas(20, {GPU: 1, GPU_MEMORY: 1000})

    assert added(cli("plan", [own_scheduler(), PROFILE, groups, *pods])) == {"hami": 1}


@pytest.mark.parametrize(("cores", "fitting"), [("100", 1), ("99", 0)])
def test_quota_counts_the_cores_that_a_whole_card_takes_beside_stock_nodes(cli, cores, fitting):
    quota = api_object("ResourceQuota", "q", namespace="default")
    quota["spec"] = {"hard": {"limits.nvidia.com/gpucores": cores}}

    plan = cli("plan", [own_scheduler(), *MIXED, quota, manifest("p", {GPU: 1})])

    assert fit_now(plan) == fitting


@pytest.mark.parametrize("node", ["hami-1", "plain-1"])
def test_rejected_pod_is_said_to_lack_an_allocation_only_on_a_hami_node(cli, node):
    pod = stored("p", {GPU: 1}, nodeName=node)
    pod["status"] = {"phase": "Failed", "reason": "UnexpectedAdmissionError"}

    report = cli("why", [*MIXED, HAMI_CONFIG, pod], "default/p")

    assert report["exit"] == 1
    assert ("without a device allocation" in json.dumps(report)) == (node == "hami-1")


@pytest.mark.parametrize("config", [[], [HAMI_CONFIG]], ids=["bare", "configured"])
@pytest.mark.parametrize("resource", ["amd.com/gpucores", "hygon.com/dcucores", GPU_MEMORY])
def test_a_pod_with_a_share_but_no_count_fits_no_node_without_devices(cli, resource, config):
    pod = manifest("p", {resource: 25})

    assert fitting_nodes(cli("why", [plain_node("cpu-1"), *config, pod])) == set()


@pytest.mark.parametrize("resource", ["amd.com/gpucores", "hygon.com/dcucores", GPU_MEMORY])
@pytest.mark.parametrize(("scheduler", "nodes"), [("default-scheduler", set()), (HAMI, {"cpu-1"})])
@pytest.mark.parametrize("created", ["2026-03-01T10:00:00Z", None])
def test_only_hami_binds_a_stored_pod_with_a_share_but_no_count(
    cli, resource, scheduler, nodes, created
):
    pod = stored("p", {resource: 25}, schedulerName=scheduler)
    pod["metadata"]["creationTimestamp"] = created

    report = cli("why", [plain_node("cpu-1"), pod])

    assert (fitting_nodes(report), report["exit"]) == (nodes, 1)
    assert ("HAMi gives it no device" in json.dumps(report["problems"])) == bool(nodes)


def test_a_share_that_the_webhook_ignores_is_told_to_get_a_count(cli):
    objects = [hami_node("hami-1", 2), manifest("p", {"hygon.com/dcucores": 25})]

    assert "without a number of devices" in json.dumps(cli("why", objects))
