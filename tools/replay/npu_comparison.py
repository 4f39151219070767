"""Compares one scheduling cycle with a recorded session, and lists the intended differences."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from springtide.model.gang_job import Assignment, CycleResult, GangInput, Job, WaitReason
from springtide.model.ledger import Ledger
from springtide.model.npu import ASCEND_910, NPU_CORE
from springtide.policies.gang.registry import POLICIES, policy_name
from springtide.wire.ascend.keys import POLICY_ANNOTATION, RANK_ANNOTATION, REAL_CHIPS_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.ascend.values import parse_chips
from tools.replay.npu_world import Json, World

_INVALID = {WaitReason.INVALID, WaitReason.NOT_ENOUGH_PODS}


class Step(NamedTuple):
    """One step of a scenario: the state before it, and our decisions."""

    case: Json
    number: int
    world: World
    input: GangInput
    ledger: Ledger
    result: CycleResult

    @property
    def recorded(self) -> Json:
        """Return the session that the replay follows."""
        session: Json = self.case["outcomes"][0]["sessions"][self.number]
        return session


def compare(step: Step) -> list[str]:
    """Return the differences of one step."""
    return list(_compare_sets(step)) or list(_compare_placements(step))


def skip_reason(step: Step) -> str:
    """Return the rule that explains the differences of a step, or ''."""
    named = {job.annotations.get(POLICY_ANNOTATION) for job in step.input.jobs}
    if named - {None, *POLICIES}:
        return "the plugin accepts an unknown policy"
    placed, previous = step.recorded.get("placed", {}), step.world.previous
    ours = sum(each.node == each.previous_node for each in step.result.assignments)
    theirs = sum(each["node"] == previous.get(name) for name, each in placed.items())
    if ours > theirs and placed.keys() <= {each.task.pod.name for each in step.result.assignments}:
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
    ours = {
        "placed": {each.task.pod.name for each in result.assignments},
        "deletedPods": {each.task.pod.name for each in result.evictions if each.is_forced},
        "evicted": {each.task.pod.name for each in result.evictions if not each.is_forced},
    }
    for fact, names in ours.items():
        if names != set(recorded.get(fact, ())):
            yield f"{fact} {sorted(names)}, recorded {sorted(recorded.get(fact, ()))}"
    # One side may reject a job outright while the other rejects it on every node.
    decisions = recorded.get("decisions", ())
    refused = {each["job"] for each in decisions}
    refused -= {each["job"] for each in decisions if "npuScores" in each}
    refused |= {each["job"] for each in decisions if "no resource tree" in each.get("npuError", "")}
    for key, waiting in result.waiting.items():
        if key in recorded.get("invalid", ()):
            if waiting.reason not in _INVALID and "has no template" not in waiting.message:
                yield f"{key} is valid ({waiting.message}), recorded invalid"
        elif waiting.reason in _INVALID and key not in refused:
            yield f"{key} is invalid ({waiting.message}), recorded valid"


def _compare_placements(step: Step) -> Iterator[str]:
    """Compare nodes, chips and annotations of the jobs that have no topology between nodes."""
    jobs = {job.key: job for job in step.input.jobs}
    ours, theirs = {}, {}
    for each in step.result.assignments:
        job, name = jobs[each.job], each.task.pod.name
        if not each.task.count or policy_name(job).endswith(("-sp", "multilevel")):
            continue
        placed = step.recorded["placed"][name]
        if each.node != placed["node"]:
            yield f"{name} is on {each.node}, recorded {placed['node']}"
            return
        if each.grant is not None:
            text, _, template = placed["chips"].partition("-vir")
            ours[name], theirs[name] = each.grant.chips, parse_chips(text, "chips")
            if each.grant.template.removeprefix("vir") != template:
                yield f"{name} has {each.grant.template}, recorded {placed['chips']}"
        if ours.get(name) == theirs.get(name):
            yield from _compare_annotations(step, job, each, placed)
    if ours != theirs and _shape(step, jobs, ours) != _shape(step, jobs, theirs):
        yield f"chips {ours}, recorded {theirs}"


def _shape(
    step: Step, jobs: Mapping[str, Job], chips: Mapping[str, tuple[int, ...]]
) -> Counter[object]:
    """Return who gets which chips, up to the order of equally used dies and vNPU chips."""
    users: dict[tuple[str, int, object], list[str]] = defaultdict(list)
    for each in step.result.assignments:
        job, npu = jobs[each.job], step.input.npu_nodes[each.node]
        held = [
            grant
            for uid, grant in step.input.grants.items()
            if uid in step.ledger.holdings and step.ledger.holdings[uid].row == each.holding.row
        ]
        for chip in chips.get(each.task.pod.name, ()):
            group, state = chip, str(chip)
            if job.resource == NPU_CORE:
                state = str(sorted(grant.template for grant in held if chip in grant.chips))
            elif policy_name(job).startswith(("chip2-", "module-a3")):
                down = npu.unavailable | npu.network_unhealthy * job.is_distributed
                is_half = any(chip ^ 1 in grant.chips for grant in held) or down >> (chip ^ 1) & 1
                group, state = chip & ~1, "half" if is_half else "whole"
            users[each.node, group, state].append(each.task.pod.name)
    return Counter((node, state, *pods) for (node, _, state), pods in users.items())


def _compare_annotations(step: Step, job: Job, each: Assignment, placed: Json) -> Iterator[str]:
    node = step.ledger.nodes[each.holding.row]
    ours: Json = pod_annotations(job, each, step.input.npu_nodes.get(each.node), node)
    theirs = {job.resource: placed.get("chips", ""), **placed.get("annotations", {})}
    # The operator reads either key. We use the device plugin's key for the hardware.
    if job.resource == ASCEND_910:
        theirs = {key.replace("ascend-npu-", "ascend-910-"): text for key, text in theirs.items()}
    # The recording omits what an earlier, discarded attempt had already written.
    theirs.setdefault("distributed-job", ours["distributed-job"])
    for key in (ours.keys() | theirs.keys()) - {RANK_ANNOTATION, REAL_CHIPS_ANNOTATION}:
        value, expected = ours.get(key, ""), theirs.get(key, "")
        if value and isinstance(expected, dict):
            full = json.loads(value)
            full["devices"] = [device["device_id"] for device in full["devices"]]
            value = {field: full[field] for field in expected}
        elif key == job.resource:
            value, expected = set(value.split(",")), set(expected.split(","))
        if value != expected:
            yield f"{each.task.pod.name} has {key}={value!r}, recorded {expected!r}"
