"""Recorded scenarios that depend on a HAMi defect which only strict mode reproduces."""

import json
from collections.abc import Callable

from springtide.base.annotations import DEVICE_POLICY
from springtide.base.quantity import parse
from springtide.model.pod import Pod
from springtide.wire.hami.numbers import INT32_MAX
from tools.replay.hami_families import Json
from tools.replay.hami_report import ScenarioReport

_BOARD, _XPU_SHARES = 8, 4
_NEURON = "aws.amazon.com/neuron"
STABLE_MAX = 12
"""HAMi's sort is stable up to this many devices; ours always is."""


def allowing_defects(
    replay: Callable[..., ScenarioReport], scenario: Json, config: str
) -> ScenarioReport:
    """Replay a scenario; if a fixed defect may explain a difference, it must pass in strict mode.

    The first step that differed then counts as skipped.
    """
    report = replay(is_strict=False)
    defect = _defect(scenario, config) if report.differences or report.skipped else ""
    if not defect:
        return report
    strict = replay(is_strict=True)
    if not report.differences and strict.equal <= report.equal:
        return report
    strict.unlike += report.unlike
    if strict.equal > report.equal:
        strict.equal -= 1
        strict.skipped[defect] += 1
    return strict


def hardware_difference(scenario: Json) -> str:
    """Return the known difference that applies to placements on the scenario's nodes, if any."""
    nodes = scenario.get("registered", {}).get("devices", {}).values()
    if any(len(node.get(word, ())) > _BOARD for node in nodes for word in ("kunlun", "XPU")):
        return "Kunlunxin boards"
    if any(each["count"] < _XPU_SHARES for node in nodes for each in node.get("XPU", ())):
        return "vXPU slots"
    changes = (key for step in scenario.get("steps", ()) for key in step.get("capacity", ()))
    is_resized = any(key.startswith(_NEURON) for key in changes)
    if is_resized or any(_neuron_cores(node) not in {None, 2} for node in scenario["nodes"]):
        return "NeuronCores"
    return "stable sort" if scenario["maxDevicesPerNode"] > STABLE_MAX else ""


def request_difference(pod: Pod, flags: Json) -> str:
    """Return the known difference that applies to this pod's requests, if any."""
    policy = pod.annotations.get(DEVICE_POLICY, flags.get("gpuSchedulerPolicy"))
    is_reordered = policy == "mutex" or any("neuron-uuid" in key for key in pod.annotations)
    for container in pod.spec.init_containers + pod.spec.containers:
        for name, amount in container.limits:
            if name == "metax-tech.com/vmemory" and amount.as_int64() is None:
                return "spelling"
            if name == "kunlunxin.com/vxpu-memory" and amount.value() > INT32_MAX:
                return "senseless quantity"
            if name.startswith(_NEURON) and amount.value() > 1 and is_reordered:
                return "Neuron runs"
    return ""


def _neuron_cores(node: Json) -> int | None:
    capacity = node["status"].get("capacity", {})
    devices, cores = (parse(capacity.get(_NEURON + each, "0")).value() for each in ("", "core"))
    return cores // devices if devices else None


def _defect(scenario: Json, config: str) -> str:
    text = json.dumps(scenario)
    if "Ascend910C" in text and "superPod: true" not in config:
        return "910C pairs"
    if "NetworkID" in text and '"spread"' in text:
        return "spread and NPU networks"
    return "native sidecars" if '"restartPolicy": "Always"' in text else ""
