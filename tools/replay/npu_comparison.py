"""Compares one scheduling cycle with a recorded session, and lists the intended differences."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.gang_job import Assignment, GangInput, Job, WaitReason
from springtide.model.ledger import Ledger
from springtide.model.npu import ASCEND_910, NPU_CORE
from springtide.policies.gang.registry import POLICIES, policy_name
from springtide.wire.ascend.chip_names import parse_chips
from springtide.wire.ascend.keys import POLICY_ANNOTATION, RANK_ANNOTATION, REAL_CHIPS_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from tools.replay.npu_cluster import Json, RecordedCluster

_INVALID = {WaitReason.INVALID, WaitReason.NOT_ENOUGH_PODS}


class Step(NamedTuple):
    """One step of a scenario: the recorded session, the state before it, and our decisions."""

    case: Json
    number: int
    recorded: Json
    cluster: RecordedCluster
    input: GangInput
    ledger: Ledger
    result: CycleResult


def compare(step: Step) -> list[str]:
    """Return the differences of one step."""
    return list(_compare_sets(step)) or list(_compare_placements(step))


def skip_reason(step: Step) -> str:
    """Return the rule that explains the differences of a step, or ''."""
    named = {job.annotations.get(POLICY_ANNOTATION) for job in step.input.jobs}
    if named - {None, *POLICIES}:
        return "the plugin accepts an unknown policy"
    placed, previous = step.recorded.get("placed", {}), step.cluster.previous
    actual = sum(item.node == item.previous_node for item in step.result.assignments)
    expected = sum(entry["node"] == previous.get(name) for name, entry in placed.items())
    if actual > expected and placed.keys() <= {
        item.task.pod.name for item in step.result.assignments
    }:
        return "more ranks return to their nodes"
    if _mixes_templates(step):
        return "the plugin cuts several vNPU templates on one node at once"
    return ""


def _mixes_templates(step: Step) -> bool:
    """Return whether the plugin offered a node on which this session cuts another template."""
    cutting: dict[str, set[str]] = defaultdict(set)
    for decision in step.recorded.get("decisions", ()):
        chips = step.recorded.get("placed", {}).get(decision["pod"], {}).get("chips", "")
        template = chips.partition("-vir")[2]
        if any(cutting[node] - {template} for node in decision.get("npuScores", ())):
            return True
        if template:
            cutting[decision["node"]].add(template)
    return False


def _compare_sets(step: Step) -> Iterator[str]:
    result, recorded = step.result, step.recorded
    actual = {
        "placed": {item.task.pod.name for item in result.assignments},
        "deletedPods": {item.task.pod.name for item in result.evictions if item.is_forced},
        "evicted": {item.task.pod.name for item in result.evictions if not item.is_forced},
    }
    for field, names in actual.items():
        if names != set(recorded.get(field, ())):
            yield f"{field} {sorted(names)}, recorded {sorted(recorded.get(field, ()))}"
    # One side may reject a job outright while the other rejects it on every node.
    decisions = recorded.get("decisions", ())
    rejected = {entry["job"] for entry in decisions}
    rejected -= {entry["job"] for entry in decisions if "npuScores" in entry}
    rejected |= {
        entry["job"] for entry in decisions if "no resource tree" in entry.get("npuError", "")
    }
    for key, pending in result.waiting.items():
        if key in recorded.get("invalid", ()):
            if pending.reason not in _INVALID and "has no template" not in pending.message:
                yield f"{key} is valid ({pending.message}), recorded invalid"
        elif pending.reason in _INVALID and key not in rejected:
            yield f"{key} is invalid ({pending.message}), recorded valid"


def _compare_placements(step: Step) -> Iterator[str]:
    """Compare nodes, chips and annotations of the jobs that have no topology between nodes."""
    jobs = {job.key: job for job in step.input.jobs}
    actual, expected = {}, {}
    for assignment in step.result.assignments:
        job, name = jobs[assignment.job], assignment.task.pod.name
        if not assignment.task.count or policy_name(job).endswith(("-sp", "multilevel")):
            continue
        placed = step.recorded["placed"][name]
        if assignment.node != placed["node"]:
            yield f"{name} is on {assignment.node}, recorded {placed['node']}"
            return
        if assignment.grant is not None:
            text, _, template = placed["chips"].partition("-vir")
            actual[name], expected[name] = assignment.grant.chips, parse_chips(text, "chips")
            if assignment.grant.template.removeprefix("vir") != template:
                yield f"{name} has {assignment.grant.template}, recorded {placed['chips']}"
        if actual.get(name) == expected.get(name):
            yield from _compare_annotations(step, job, assignment, placed)
    if actual != expected and _shape(step, jobs, actual) != _shape(step, jobs, expected):
        yield f"chips {actual}, recorded {expected}"


def _shape(
    step: Step, jobs: Mapping[str, Job], chips: Mapping[str, tuple[int, ...]]
) -> Counter[object]:
    """Return who gets which chips, up to the order of equally used dies and vNPU chips."""
    users: dict[tuple[str, int, object], list[str]] = defaultdict(list)
    for assignment in step.result.assignments:
        job, npu = jobs[assignment.job], step.input.npu_nodes[assignment.node]
        grants = [
            grant
            for uid, grant in step.input.grants.items()
            if uid in step.ledger.holdings
            and step.ledger.holdings[uid].row == assignment.holding.row
        ]
        for chip in chips.get(assignment.task.pod.name, ()):
            group, state = chip, str(chip)
            if job.resource == NPU_CORE:
                state = str(sorted(grant.template for grant in grants if chip in grant.chips))
            elif policy_name(job).startswith(("chip2-", "module-a3")):
                down = npu.unavailable | npu.network_unhealthy * job.is_distributed
                is_half = any(chip ^ 1 in grant.chips for grant in grants) or down >> (chip ^ 1) & 1
                group, state = chip & ~1, "half" if is_half else "whole"
            users[assignment.node, group, state].append(assignment.task.pod.name)
    return Counter((node, state, *pods) for (node, _, state), pods in users.items())


def _compare_annotations(
    step: Step, job: Job, assignment: Assignment, placed: Json
) -> Iterator[str]:
    node = step.ledger.nodes[assignment.holding.row]
    actual: Json = pod_annotations(job, assignment, step.input.npu_nodes.get(assignment.node), node)
    recorded = {job.resource: placed.get("chips", ""), **placed.get("annotations", {})}
    # The operator reads either key. We use the device plugin's key for the hardware.
    if job.resource == ASCEND_910:
        recorded = {
            key.replace("ascend-npu-", "ascend-910-"): text for key, text in recorded.items()
        }
    # The recording omits what an earlier, discarded attempt had already written.
    recorded.setdefault("distributed-job", actual["distributed-job"])
    for key in (actual.keys() | recorded.keys()) - {RANK_ANNOTATION, REAL_CHIPS_ANNOTATION}:
        value, expected = actual.get(key, ""), recorded.get(key, "")
        if value and isinstance(expected, dict):
            full = json.loads(value)
            full["devices"] = [device["device_id"] for device in full["devices"]]
            value = {field: full[field] for field in expected}
        elif key == job.resource:
            value, expected = set(value.split(",")), set(expected.split(","))
        if value != expected:
            yield f"{assignment.task.pod.name} has {key}={value!r}, recorded {expected!r}"
