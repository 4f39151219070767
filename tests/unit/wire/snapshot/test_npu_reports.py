"""Anonymising keeps NPU health, topology and policies, and nothing else of their reports."""

import json

import pytest
from msgspec.structs import replace

from springtide.apps.snapshot import SnapshotOptions, run
from springtide.model.gang_config import SETTING_KEYS
from springtide.policies.gang.registry import POLICIES
from springtide.policies.gang.vnpu import MODELS
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.wire.documents import decode
from springtide.wire.snapshot.npu_words import is_setting
from springtide.wire.source import InputSource
from tests.support.harness.gang_cluster import GangCluster, config_map


def gang_inputs(cluster):
    """Return the gang scheduler's input before and after anonymising."""
    original = cluster.dump().encode()
    options = SnapshotOptions(key=b"key", keeps_order=True)
    anonymized = run([InputSource("input", original)], options).data
    assert b"acme" not in anonymized
    assert b"10.1.2.3" not in anonymized
    decoded = (decode([InputSource("input", data)]) for data in (original, anonymized))
    return [build_gang_input(item, build_cluster_state(item)) for item in decoded]


def volcano_config(**arguments):
    text = json.dumps({"configurations": [{"name": "init-params", "arguments": arguments}]})
    return config_map("acme", "acme", {"volcano-scheduler.conf": text, "acme": "acme"})


def test_nodes_keep_their_health_and_position():
    cluster = GangCluster()
    labels = {"servertype": "Ascend910B-20", "node.kubernetes.io/npu.chip.name": "910B3"}
    node = cluster.add_node("acme-1", labels=labels, super_pod=3, rack=2)
    chips = {f"Ascend910-{chip}": {"IP": "10.1.2.3", "DeviceID": chip} for chip in range(8)}
    node["metadata"]["annotations"] = {"baseDeviceInfos": json.dumps(chips)}
    fault = {"npu_name": "Ascend910-5", "fault_level": "SubHealthFault", "fault_code": "acme"}
    lists = {
        "huawei.com/Ascend910-Unhealthy": "Ascend910-1,Ascend910-2",
        "huawei.com/Ascend910-Fault": json.dumps([fault]),
    }
    report = {
        "mindx-dl-deviceinfo-acme-1": {"DeviceList": lists, "SuperPodID": 4, "CmName": "acme"}
    }
    name = "cluster-info-device-0"
    cluster.others[name] = config_map("mindx-dl", name, {name: json.dumps(report)})
    cluster.add_node("acme-2", super_pod=1, rack=7)
    cluster.set_health("acme-2", network_unhealthy=[3], switch="PreSeparate")

    before, after = (
        [replace(npu, name="") for npu in gang_input.npu_nodes.values()]
        for gang_input in gang_inputs(cluster)
    )

    assert after == before
    assert [(npu.unhealthy, npu.subhealthy, npu.super_pod) for npu in after] == [
        (6, 32, 4),
        (0, 0, 1),
    ]


def test_pods_keep_their_chips_ranks_and_recovery():
    cluster = GangCluster("acme-1")
    labels = {"fault-scheduling": "grace", "subHealthyStrategy": "graceExit", "jobID": "acme"}
    cluster.add_job("acme", 2, 4, labels=labels)
    cluster.cycle()

    before, after = gang_inputs(cluster)

    assert list(after.grants.values()) == list(before.grants.values()) != []
    assert after.jobs[0].recovery == before.jobs[0].recovery
    assert [task.pod.annotations["hccl/rankIndex"] for task in after.jobs[0].tasks] == ["0", "1"]


def test_a_malformed_report_still_blocks():
    cluster = GangCluster("acme-1")
    name = "cluster-info-device-0"
    cluster.others[name] = config_map("mindx-dl", name, {name: '{"acme'})

    _, after = gang_inputs(cluster)

    assert [problem.is_blocking for problem in after.problems] == [True]


def test_network_levels_still_name_the_labels_of_nodes():
    cluster = GangCluster()
    cluster.others["config"] = volcano_config(
        **{"resource-level-config": '{"default": {"level1": {"label": "acme.com/rack"}}}'}
    )
    cluster.add_node("acme-1", labels={"acme.com/rack": "acme-a"})

    data = run([InputSource("input", cluster.dump().encode())], SnapshotOptions(key=b"key")).data

    (level,) = gang_inputs(cluster)[1].config.resource_levels["default"]
    assert level.label in decode([InputSource("input", data)]).nodes[0].labels


@pytest.mark.exhaustive
@pytest.mark.parametrize("parameter", SETTING_KEYS)
def test_every_volcano_parameter_is_kept(parameter):
    cluster = GangCluster()
    cluster.others["config"] = volcano_config(**{parameter: "acme"})

    before, after = gang_inputs(cluster)

    assert (
        [problem.field for problem in after.problems]
        == [problem.field for problem in before.problems]
        != []
    )


def test_the_charts_settings_keep_their_values():
    cluster = GangCluster()
    values = {
        "preempt": "false",
        "pre-pull-limit": "1000",
        "return-hold": "1h30m",
        "pull-bandwidth": "1.5Gi",
        "eviction-delay": "0.5s",
        "image-disk-size": "500G",
    }
    cluster.others["config"] = config_map("acme", "acme", {"volcano-scheduler.conf": "", **values})

    before, after = gang_inputs(cluster)

    assert (after.config, after.problems) == (before.config, ())
    assert after.config.pre_pulls_max == 1000


def test_every_policy_chip_model_and_template_is_public():
    templates = [template.name for model in MODELS.values() for template in model.templates]

    assert [name for name in (*POLICIES, *MODELS, *templates) if not is_setting(name)] == []
