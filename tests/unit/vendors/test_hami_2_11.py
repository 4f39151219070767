"""The names, keys and modes that HAMi 2.11 adds, and what happens to those of later releases."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from springtide.cli.main import run
from springtide.engine.placement.admission import admit_pod
from springtide.model.rejection import Rejection
from springtide.model.resources import amounts
from springtide.state.devices.config_keys import ignored_keys
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from springtide.wire import yaml
from tests.support.builders import records
from tests.support.builders.families import SAMPLES
from tests.support.harness.device_scheduler import SchedulerCluster, gpu_node, stored

DEFAULTS = default_device_config()
RECORDED = json.loads((Path(__file__).parents[2] / "recorded/hami/configs.json").read_text())
AMD, ASCEND, HCU, NVIDIA = (SAMPLES[name] for name in ("AMD", "Ascend", "HCU", "NVIDIA"))


def families(**sections):
    return build_families(sections, PlacementPolicies())


def with_keys(section, **keys):
    return families(**{section: DEFAULTS[section] | keys})


def with_devices(sample, fields):
    """Return the sample with further fields in the registration of each device."""
    devices = json.loads(sample.register("n"))
    text = json.dumps([device | fields(device["index"]) for device in devices])
    return sample._replace(register=lambda _node: text)


def place(node, manifest, by_name):
    """Return the grants of an admitted pod's only container, or why it gets none."""
    pod = admit_pod(manifest, by_name)
    if isinstance(pod, Rejection):
        return pod.text
    cluster = SchedulerCluster(families=by_name)
    cluster.add(node)
    decision = cluster.filter(pod)
    if not decision.node:
        return decision.refusals[node.name]
    (allocation,) = cluster.scheduler.allocations.get(pod.uid).allocations
    return allocation.containers[0]


def why(tmp_path, capsys, *objects, config=None):
    documents = [*objects, *([config] if config else [])]
    (path := tmp_path / "cluster.yaml").write_text("\n---\n".join(map(json.dumps, documents)))
    code = run(["why", "default/p", "-f", str(path)])
    captured = capsys.readouterr()
    return code, " ".join((captured.out + captured.err).split())


@pytest.mark.parametrize(
    ("sections", "enabled"),
    [
        ({}, {"DCU", "HCU"}),
        (DEFAULTS, {"DCU", "HCU"}),
        ({"hygon": DEFAULTS["hygon"]}, {"DCU"}),
        ({"hygon": DEFAULTS["hcu"]}, {"HCU"}),
    ],
)
def test_resource_names_decide_which_hygon_family_is_enabled(sections, enabled):
    by_name = families(**sections)

    assert {name for name in ("DCU", "HCU") if by_name[name].resource_names()} == enabled


@pytest.mark.parametrize(
    ("size", "keys", "expected"),
    [
        ({"gpumem": 4000}, {}, [(4000, 304)]),
        ({"gpumem": 4000}, {"defaultGPUNum": 2}, [(4000, 304)] * 2),
        ({"gpumem-percentage": 25, "gpucores": 50}, {}, [(49152, 152)]),
        ({"gpu": 1, "gpumem": 100, "gpumem-percentage": 25}, {}, [(100, 304)]),
        ({"gpu": 1}, {"defaultMemory": 2000, "defaultCores": 25}, [(2000, 76)]),
        ({"gpu": 1, "gpumem": 0}, {"defaultMemory": 2000}, [(196608, 304)]),
    ],
)
def test_amd_request_gets_its_defaults_and_percentage(size, keys, expected):
    grants = place(AMD.node("n"), AMD.pod("p", size), with_keys("amd", **keys))

    assert [(grant.memory_mib, grant.cores) for grant in grants] == expected


def test_amd_cores_are_rounded_up_to_the_groups_of_the_card():
    node = with_devices(AMD, lambda _index: {"custominfo": {"cuPerWGP": 2}}).node("n")

    (grant,) = place(node, AMD.pod("p", {"gpu": 1, "gpucores": 1}), families())

    assert grant.cores == 4


def test_cordoned_amd_cards_are_not_handed_out(tmp_path, capsys):
    node, ids = AMD.node_object("n"), [card["id"] for card in json.loads(AMD.register("n"))]
    cordon = {"hami.io/device-cordon": ", ".join(ids[1:])}
    node["metadata"]["annotations"] |= cordon
    live = replace(AMD.node("n"), annotations=node["metadata"]["annotations"])

    (grant,) = place(live, AMD.pod("p", {"gpu": 1}), families())
    code, output = why(tmp_path, capsys, node, AMD.pod_object("p", {"gpu": 2}))

    assert grant.device_id == ids[0]
    assert "7 of 8 devices are cordoned" in output
    assert code == 1


@pytest.mark.parametrize(("name", "cores"), [("DCU", 100), ("HCU", 0)])
def test_only_a_dcu_request_without_cores_takes_them_all(name, cores):
    sample, word = SAMPLES[name], name.lower()
    pod = sample.pod("p", {f"{word}num": 1, f"{word}mem": 1000})

    (grant,) = place(sample.node("n"), pod, families())

    assert grant.cores == cores


@pytest.mark.parametrize("name", ["Ascend", "Biren", "HCU", "Iluvatar", "Vastai", "XPU"])
def test_counted_devices_need_no_answer_to_the_handshake_after_a_restart(name):
    sample, by_name = SAMPLES[name], families()
    node = sample.node("n")
    (kind,) = (kind for kind in by_name[name].registrations() if kind.is_on(node))
    annotations = {**node.annotations, kind.handshake: "Requesting_2025-01-01 00:00:00"}

    assert place(replace(node, annotations=annotations), sample.pod("p"), by_name)[0].device_id


def test_chip_without_a_memory_resource_or_templates_is_allocated_whole():
    word, size = "Ascend950DT", {"memoryAllocatable": 98304, "memoryCapacity": 98304, "aiCore": 32}
    entry = {"chipName": word, "commonWord": word, "resourceName": f"huawei.com/{word}", **size}
    chips = [{"id": "a", "count": 1, "devmem": 98304, "devcore": 32, "type": word, "health": True}]
    cluster = SchedulerCluster(families=families(vnpus={"configs": [entry | {"templates": []}]}))
    cluster.add(gpu_node("n", annotations={f"hami.io/node-register-{word}": json.dumps(chips)}))

    first, second = (
        cluster.filter(stored(records.pod(name, others={entry["resourceName"]: 1})))
        for name in "pq"
    )

    assert (first.node, second.node) == ("n", None)


def test_amd_numa_bind_takes_cards_of_one_numa_node():
    node = with_devices(AMD, lambda index: {"numa": index % 2}).node("n")
    bound = {"annotations": {"amd.com/numa-bind": "true"}}

    grants = place(node, AMD.pod("p", {"gpu": 4}, **bound), families())
    rejection = place(node, AMD.pod("p", {"gpu": 5}, **bound), families())

    assert len({int(grant.device_id[-1]) % 2 for grant in grants}) == 1
    assert "AllocatedCardsInsufficientRequest" in rejection


@pytest.mark.parametrize(
    ("sample", "size", "annotations", "message"),
    [
        (AMD, {"gpu": 2}, {"amd.com/link-bind": "true"}, "amd.com/link-bind is not supported"),
        (AMD, {"gpumem-percentage": 101}, {}, "expected an integer from 0 to 100"),
        (ASCEND, {"": 1}, {"huawei.com/vnpu-mode": "enpu"}, "'enpu' is not supported"),
    ],
)
def test_unsupported_request_gets_no_device(sample, size, annotations, message):
    pod = sample.pod("p", size, annotations=annotations)

    assert message in place(sample.node("n"), pod, families())


@pytest.mark.parametrize(
    ("sizes", "size", "memory"),
    [
        ([160], {"vgpu": 1, "sgpu-memory": 128}, 128),
        ([160], {"vgpu": 1, "sgpu-memory": 96}, "[2, 4, 8, 16, 32, 64, 128, 160]"),
        ([160], {"vgpu": 2}, 320),
        ([96, 160], {"vgpu": 1, "sgpu-memory": 96}, 96),
        ([96, 160], {"vgpu": 2}, None),
        (None, {"vgpu": 1, "sgpu-memory": 128}, "[2, 4, 8, 16, 32, 64, 96]"),
    ],
)
def test_moore_threads_sizes_follow_the_configured_cards(sizes, size, memory):
    by_name = with_keys("mthreads", memoryPerCard=sizes)

    pod = admit_pod(SAMPLES["Mthreads"].pod("p", size), by_name)

    if isinstance(pod, Rejection):
        assert memory in pod.text
    else:
        assert amounts(pod.spec.containers[0].limits).get("mthreads.com/sgpu-memory") == memory


@pytest.mark.parametrize(
    ("mode", "annotations", "expected"),
    [
        ("hami-core", {}, "hami-core"),
        ("hamiCore", {"hami-vnpu-core": "false"}, ""),
        ("enpu", {"hami.io/enpu": "false"}, ""),
        ("enpu", {"hami-vnpu-core": "true"}, "hami-core"),
        ("enpu", {}, "'enpu'"),
        ("template", {"hami.io/enpu": "true"}, "'enpu'"),
        ("later", {}, "'later'"),
    ],
)
def test_ascend_node_has_the_mode_of_its_annotations_or_the_default(mode, annotations, expected):
    family = families(vnpus={"configs": DEFAULTS["vnpus"], "hamiVnpuMode": mode})["Ascend"]
    node = ASCEND.node("n")

    result = family.inventory(replace(node, annotations={**node.annotations, **annotations}))

    if isinstance(result, Rejection):
        assert result.text.endswith(f"in mode {expected}")
    else:
        assert result.devices[0].mode == expected


def test_ascend_section_sets_the_runtime_class_of_all_chips():
    family = families(vnpus={"configs": DEFAULTS["vnpus"], "runtimeClassName": "ascend"})["Ascend"]

    assert family.additions(ASCEND.pod("p")).runtime_class == "ascend"


def test_why_names_the_setting_that_a_soft_split_needs(tmp_path, capsys):
    pod = ASCEND.pod_object("p", annotations={"huawei.com/vnpu-mode": "hami-core"})

    code, output = why(tmp_path, capsys, ASCEND.node_object("n"), pod)

    assert "hamiVnpuCore" in output
    assert code == 1


@pytest.mark.parametrize("mode", ["remote", "later"])
def test_cards_are_withdrawn_when_their_plugin_changes_to_an_unsupported_mode(mode):
    cluster = SchedulerCluster(families=families())
    cluster.add(NVIDIA.node("n"))

    cluster.add(with_devices(NVIDIA, lambda _index: {"mode": mode}).node("n"))

    assert f"runs in mode '{mode}'" in cluster.filter(NVIDIA.pod("p")).refusals["n"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("node", "pod", "config", "message"),
    [
        (
            with_devices(AMD, lambda index: {"numa": index % 2}),
            AMD.pod_object("p", {"gpu": 5}, annotations={"amd.com/numa-bind": "true"}),
            DEFAULTS,
            "4 of 8 devices would fit",
        ),
        (
            with_devices(NVIDIA, lambda _index: {"mode": "remote"}),
            NVIDIA.pod_object("p"),
            DEFAULTS,
            "mode 'remote'",
        ),
        (
            ASCEND,
            ASCEND.pod_object("p", annotations={"huawei.com/vnpu-mode": "hami-core"}),
            {"vnpus": {"configs": DEFAULTS["vnpus"], "hamiVnpuMode": "hami-core"}},
            "starts now",
        ),
    ],
)
def test_anonymized_snapshot_keeps_the_answer(tmp_path, capsys, *, node, pod, config, message):
    original, snapshot = tmp_path / "cluster.yaml", tmp_path / "snapshot.yaml"
    original.write_text("\n---\n".join(map(json.dumps, (node.node_object("n"), pod, config))))

    run(["snapshot", "--anonymize", "-f", str(original)])
    snapshot.write_text(capsys.readouterr().out)
    run(["why", "-f", str(snapshot)])

    assert message in " ".join(capsys.readouterr().out.split())


@pytest.mark.exhaustive
def test_configurations_of_hami_have_no_unknown_key():
    recorded = (yaml.load_documents(text.encode(), "")[0].value for text in RECORDED.values())

    assert [key for config in (DEFAULTS, *recorded) for key in ignored_keys(config)] == []


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"nvidia": {}, "later": DEFAULTS["hcu"]}, "the unknown key later"),
        ({"hygon": DEFAULTS["hygon"]}, "hami.io/node-hcu-register registers devices"),
    ],
)
def test_why_is_incomplete_only_for_devices_that_it_does_not_understand(
    tmp_path, capsys, config, message
):
    nodes = HCU.node_object("n"), NVIDIA.node_object("m")

    code, output = why(tmp_path, capsys, *nodes, HCU.pod_object("p", {"hcunum": 1}), config=config)
    other_code, other = why(tmp_path, capsys, *nodes, NVIDIA.pod_object("p"), config=config)

    assert message in output
    assert message not in other
    assert (bool(code), other_code) == (True, 0)
