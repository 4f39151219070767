"""Plans with Ascend NPUs: nodes, pods, configuration and admission."""

import json
from typing import Any

import pytest

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import InvalidInputError, PlanRequest, run
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

COMMON_WORD = "Ascend910B3"
CHIP = {"id": "N", "count": 4, "devmem": 65536, "devcore": 20, "type": COMMON_WORD, "health": True}
SOFT = {"huawei.com/vnpu-mode": "hami-core"}
Json = dict[str, Any]


def node(name: str, **annotations: str) -> Json:
    amounts = {"cpu": "8", "memory": "64Gi", "pods": "110"}
    merged = {f"hami.io/node-register-{COMMON_WORD}": json.dumps([CHIP])} | annotations
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "annotations": merged},
        "status": {"allocatable": amounts, "capacity": amounts},
    }


def pod(name: str, **spec: object) -> Json:
    limits = {f"huawei.com/{COMMON_WORD}": "1", f"huawei.com/{COMMON_WORD}-memory": "32768"}
    resources = {"limits": limits, "requests": limits}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "team", "uid": f"uid-{name}"},
        "spec": {"containers": [{"name": "main", "resources": resources}], **spec},
        "status": {"phase": "Pending"},
    }


def job(name: str, annotations: dict[str, str], **limits: int) -> Json:
    """Return a Job that is not in the cluster yet; `count`, `memory` and `core` of a chip."""
    names = {"count": "", "memory": "-memory", "core": "-core"}
    resources = {f"huawei.com/{COMMON_WORD}{names[key]}": value for key, value in limits.items()}
    container = {"name": "main", "resources": {"limits": resources}}
    spec = {"containers": [container], "restartPolicy": "Never"}
    template = {"metadata": {"annotations": annotations}, "spec": spec}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "team"},
        "spec": {"template": template},
    }


def plan(*objects: Json, config: Json | None = None) -> PlanReport:
    items = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
    sources = [InputSource("cluster.json", json.dumps(items).encode())]
    if config is not None:
        sources.append(InputSource("device-config.json", json.dumps(config).encode()))
    return run(decode(sources), PlanRequest(), clock=FixedClock(), rng=FirstRng())


def fitting(report: PlanReport) -> list[tuple[str, str]]:
    return [(entry.pod, entry.node) for entry in report.fitting]


def test_pods_go_to_nodes_with_free_chips() -> None:
    full = pod("full", nodeName="n1")
    full["status"]["phase"] = "Running"
    full["metadata"]["annotations"] = {
        "hami.io/vgpu-node": "n1",
        f"hami.io/{COMMON_WORD}-devices-allocated": f"N,{COMMON_WORD},65536,0:;",
    }

    report = plan(node("n1"), node("n2"), full, pod("p"))

    assert fitting(report) == [("team/p", "n2")]


def test_manifests_are_admitted_with_their_annotations() -> None:
    soft = job("soft", SOFT, count=1, memory=5000, core=30)

    report = plan(node("hard"), node("both", **{"hami-vnpu-core": "true"}), soft)

    assert fitting(report) == [("team/soft-0", "both")]


def test_manifest_that_the_webhook_denies_is_blocked() -> None:
    report = plan(node("n1"), job("odd", {}, count=2, memory=16384))

    (odd,) = report.apart
    assert odd.pod == "team/odd-0"
    assert odd.reason == "would be denied at admission: vNPU not supported for multiple devices"


def test_the_device_configuration_decides_which_chips_there_are() -> None:
    without = plan(node("n1"), pod("p"), config={"nvidia": {}})
    name = f"huawei.com/{COMMON_WORD}"
    chip = {"commonWord": COMMON_WORD, "resourceName": name, "resourceMemoryName": f"{name}-memory"}
    with_chip = plan(node("n1"), pod("p"), config={"vnpus": {"configs": [chip]}})

    assert fitting(without) == []
    assert fitting(with_chip) == [("team/p", "n1")]


def test_invalid_configuration_error_names_file_and_field() -> None:
    with pytest.raises(InvalidInputError) as error:
        plan(node("n1"), pod("p"), config={"vnpus": {"hamiVnpuCore": "perhaps"}})

    assert str(error.value).startswith("device-config.json: vnpus.hamiVnpuCore: expected `bool`")
