"""Replays recorded HAMi decisions step by step through the device families.

Compares results, nodes, annotations, reasons, scores and device usage. Vectorized results and class
tables are also checked against exact placement.

A step with a `KnownDifference` counts as skipped, and HAMi's result is adopted so that later steps
start from the same state. Node locks and registration timing are not replayed: the recording
determines which nodes are registered.
"""

import gzip
import json
from collections import Counter
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from msgspec import structs

from springtide.base.annotations import NODE
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.extender.patches import ReservationPatches
from springtide.engine.placement.admission import admit_pod, quota_denial
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import Inventory
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.pods import to_pod
from tools.replay.hami_comparison import Comparison
from tools.replay.hami_defects import (
    FILTER_STEPS,
    HardwareDifferences,
    allowing_defects,
    outcomes_of,
    request_difference,
)
from tools.replay.hami_families import Json, has_random_groups, recorded_families
from tools.replay.hami_format import allocations_of, is_allocation, schema_pod
from tools.replay.hami_nodes import Nodes
from tools.replay.hami_placement import NodePlacements, PlacementChecker
from tools.replay.hami_report import DIFFERENCES, KnownDifferenceError, ScenarioReport
from tools.replay.hami_simulation import SimulationChecker
from tools.replay.hami_state import State

__all__ = ["DIFFERENCES", "PlacementReplay", "ScenarioReport", "load", "replay", "replay_scenario"]

_GENERIC_DENIALS: Final = ("is privileged", "pod has node assigned", "pod has no containers")


def replay_scenario(scenario: Json, configs: Mapping[str, str]) -> list[str]:
    """Return the differences that are not known ones."""
    return replay(scenario, configs).differences


def replay(
    scenario: Json, configs: Mapping[str, str], *, is_strict: bool = False
) -> ScenarioReport:
    """Replay one scenario; `is_strict` reproduces HAMi's placement quirks."""
    run = partial(_replay, scenario, configs)
    if is_strict:
        return run(is_strict=True)
    return allowing_defects(run, scenario, configs.get(scenario["config"], ""))


def _replay(scenario: Json, configs: Mapping[str, str], *, is_strict: bool) -> ScenarioReport:
    report = ScenarioReport()
    steps = scenario.get("steps", ())
    try:
        world = PlacementReplay(scenario, configs, report, is_strict=is_strict)
    except KnownDifferenceError as rule:
        report.skipped[str(rule)] += max(len(steps), 1)
        return report
    for index, step in enumerate(steps):
        found = world.performed(step)
        left = len(steps) - index - 1
        if found:
            where = f"{scenario['id']} step {index} ({step['do']})"
            report.differences.extend(f"{where}: {text}" for text in found)
            report.skipped["after a difference"] += left
            break
        if world.is_lost:
            report.skipped["after a skip"] += left
            break
    return report


def load(path: Path) -> list[Json]:
    """Return the scenarios of a recording."""
    with gzip.open(path, "rt") as lines:
        return [json.loads(line) for line in lines]


class PlacementReplay:
    """The state of one scenario. `is_lost` is set when HAMi's state cannot be adopted."""

    def __init__(
        self,
        scenario: Json,
        configs: Mapping[str, str],
        report: ScenarioReport,
        *,
        is_strict: bool = False,
    ) -> None:
        self.report = report
        self.scenario = scenario
        self.is_lost = False
        flags = scenario["flags"]
        self.kinds = recorded_families(configs[scenario["config"]], flags, is_strict=is_strict)
        self.families = {kind.family.name: kind.family for kind in self.kinds}
        self.parts = DecodeCache()
        self.pods: dict[str, Pod] = {}
        self.state = State(self.families, is_strict=is_strict)
        self.service = SimulationChecker(self.families)
        self.compare = Comparison(
            self.kinds,
            self.state,
            report=report,
            hardware=HardwareDifferences(scenario, {}, None),
        )
        self._is_by_chance = has_random_groups(scenario)
        self.nodes = Nodes(
            self.kinds, self.state, flags=flags, report=report, expect=self.compare.expect
        )
        self._begin()

    def _begin(self) -> None:
        scenario = self.scenario
        registered = scenario.get("registered", {"result": "panic"})
        if registered.get("result") == "panic":
            raise KnownDifferenceError("crash")
        for quota in scenario["quotas"]:
            self.state.limits.set(quota)
        self.state.sync_quotas()
        names = {self.nodes.add(node) for node in scenario["nodes"]}
        self.nodes.register(registered["devices"], refreshed=names)

    # Steps

    def performed(self, step: Json) -> list[str]:
        """Run a step and return its differences. A skipped step adopts HAMi's result."""
        before = self.report.skipped.copy()
        self._select_rules(step)
        self.compare.found = []
        try:
            found = self._perform(step)
        except KnownDifferenceError as rule:
            if self.compare.found and not self._is_by_chance:
                return self.compare.found
            self.report.skipped = before + Counter([str(rule)])
            self._adopt(step)
            return []
        # A step counts once, under the first rule that applies to it.
        rules = list(self.report.skipped - before)
        self.report.skipped = before + Counter(rules[:1])
        self.report.equal += not found and not rules
        return found

    def _select_rules(self, step: Json) -> None:
        pod, self.compare.excuse = None, ""
        if step["do"] in FILTER_STEPS:
            pod = (
                self.pods.get(step["pod"]) if step["do"] == "retry" else self._decoded(step["pod"])
            )
        if pod is not None:
            self.compare.excuse = "terminating" if pod.is_terminating else request_difference(pod)
        self.compare.hardware = HardwareDifferences(self.scenario, step, pod)

    def _perform(self, step: Json) -> list[str]:
        performers: dict[str, Callable[[Json, Json], None]] = {
            "schedule": self._schedule,
            "retry": self._schedule,
            "simulate": self._simulate,
            "observe": self._observe,
            "podStatus": self._pod_status,
            "delete": self._delete,
            "addNode": self.nodes.step,
            "updateNode": self.nodes.step,
            "deleteNode": self.nodes.step,
            "tick": self.nodes.step,
            "bind": self._bind,
            "setQuota": self._quota_step,
            "deleteQuota": self._quota_step,
        }
        outcomes = outcomes_of(step)
        self.compare.is_any_order = len(outcomes) > 1 and self._is_by_chance
        answers: list[list[str]] = []
        for outcome in outcomes:
            if outcome["result"] == "panic":
                raise KnownDifferenceError("crash")
            if answers and step["do"] == "schedule":
                # Outcomes are alternatives: admission must not see the previous one's quota charge.
                self.state.untrack(self._decoded(step["pod"]).uid)
            self.compare.found = []
            performers[step["do"]](step, outcome)
            if "usage" in outcome:
                self.compare.usage(outcome["usage"])
                self.compare.quotas(outcome["quota"])
            answers.append(self.compare.found)
        return self._judged(answers)

    def _judged(self, answers: list[list[str]]) -> list[str]:
        """Combine the differences from several recorded outcomes.

        Each outcome must be possible for us. If HAMi chose randomly between device groups, matching
        one outcome is enough.
        """
        if self._is_by_chance:
            return min(answers, key=len)
        return [difference for answer in answers for difference in answer]

    def _schedule(self, step: Json, outcome: Json) -> None:
        pod = self._pod_of(step)
        if pod is None:
            self.compare.expect("result", outcome["result"], "absent")
            return
        if isinstance(pod, Rejection):
            self.compare.expect("webhook", outcome.get("webhook", {}).get("message"), pod.text)
            return
        if step["nodes"] is None:
            raise KnownDifferenceError("crash")
        self._schedule_pod(pod, step, outcome)

    def _schedule_pod(self, pod: Pod, step: Json, outcome: Json) -> None:
        self.pods[pod.key] = pod
        wanted = self.state.live.class_of(pod)
        if wanted.asks and wanted.refusal is None and outcome["result"] == "passed":
            raise KnownDifferenceError("spelling")
        if not wanted.asks and wanted.refusal is None:
            self.compare.expect("result", outcome["result"], "passed")
            self.state.track(pod)
            return
        self.state.untrack(pod.uid)
        if wanted.refusal is not None:
            self.compare.senseless(wanted.refusal, pod, outcome)
            return
        deciding = self._deciding(self.state.tables)
        answers = deciding.answers(wanted, step["nodes"])
        if not answers.allocations:
            self.compare.expect("result", outcome["result"], "refused")
            self.compare.failed(answers.failed, outcome.get("failedNodes"))
            return
        self.compare.expect("result", outcome["result"], "placed")
        if outcome["result"] == "placed":
            scores = deciding.scores(wanted, answers.allocations)
            self.compare.scores(deciding, scores, outcome)
            self._compare_placement(pod, answers, step, outcome)

    def _deciding(self, tables: ClassTables) -> PlacementChecker:
        return PlacementChecker(
            tables, self.families, report=self.report, expect=self.compare.expect
        )

    def _compare_placement(
        self, pod: Pod, answers: NodePlacements, step: Json, outcome: Json
    ) -> None:
        node = outcome["node"]
        given = answers.allocations.get(node)
        if given is None:
            return
        patch = ReservationPatches(self.families).reserving(pod, node, given, at_s=0)
        ours = {key: text for key, text in patch.annotations.items() if text}
        self.compare.annotations(ours, pod, outcome["annotations"])
        self._store(pod, ours, step, node)
        self.compare.read_back(pod, given, node)

    def _store(self, pod: Pod, written: Mapping[str, str], step: Json, node: str) -> None:
        """Store a pod with its allocation annotations."""
        is_bound = step.get("bind", True)
        placed = structs.replace(
            pod,
            annotations={**pod.annotations, **written, NODE: node},
            node_name=node if is_bound else pod.node_name,
            phase="Running" if is_bound else pod.phase,
        )
        self.pods[pod.key] = placed
        self.state.track(placed)

    def _simulate(self, step: Json, outcome: Json) -> None:
        pod = self._pod_of(step)
        if isinstance(pod, Rejection):
            self.compare.expect("webhook", outcome.get("webhook", {}).get("message"), pod.text)
            return
        assert pod is not None
        wanted = self.state.live.class_of(pod)
        if wanted.refusal is not None:
            self.compare.senseless(wanted.refusal, pod, outcome)
        elif not wanted.asks:
            self.compare.expect("result", outcome["result"], "passed")
        else:
            self._compare_simulated(wanted, step, outcome)
            self._compare_service(pod, step, outcome)

    def _compare_service(self, pod: Pod, step: Json, outcome: Json) -> None:
        """Also check the simulation service, which ignores quotas and live registrations."""
        if self.state.ledger.quotas.limited(pod.namespace):
            self.report.skipped["quota in a simulation"] += 1
            return
        nodes = [self.nodes.read(node) for node in step["nodes"]]
        failed, malformed = self.service.failed(pod, nodes)
        told = outcome.get("failedNodes") or {}
        for name in malformed:
            self.compare.expect("malformed", told.get(name), NODE_UNREGISTERED)
            failed[name] = (NODE_UNREGISTERED, *failed[name])
        self.compare.failed(failed, outcome.get("failedNodes"))

    def _compare_simulated(self, wanted: PodClass, step: Json, outcome: Json) -> None:
        templates = State(self.families, is_strict=self.state.is_strict)
        malformed: dict[str, Rejection] = {}
        for name, kind, answer in self.nodes.templates(step["nodes"]):
            if isinstance(answer, Inventory):
                templates.registered.setdefault(name, {})[kind.family.name] = answer
            else:
                malformed[name] = answer
        templates.sync_nodes()
        templates.ledger.quotas = self.state.ledger.quotas
        deciding = self._deciding(templates.tables)
        names = [node["metadata"]["name"] for node in step["nodes"]]
        answers = deciding.answers(wanted, names)
        for name in malformed:
            self.compare.expect(
                "malformed", (outcome.get("failedNodes") or {}).get(name), NODE_UNREGISTERED
            )
            self.report.skipped["malformed registration"] += 1
        self.compare.failed(answers.failed, outcome.get("failedNodes"))
        fits = answers.allocations
        self.compare.expect("result", outcome["result"], "placed" if fits else "refused")
        if outcome["result"] == "placed":
            scores = deciding.scores(wanted, fits)
            best = [name for name, score in scores.items() if score == max(scores.values())]
            self.compare.expect("nodes", set(), set(outcome["nodes"]) - set(best))

    def _observe(self, step: Json, outcome: Json) -> None:
        pod = self._decoded(step["pod"])
        self.pods[pod.key] = pod
        if NODE in pod.annotations and pod.is_terminating and not pod.is_finished:
            raise KnownDifferenceError("terminating")
        if pod.is_init_done:
            raise KnownDifferenceError("init ended")
        self.state.track(pod)
        is_tracked = self.state.is_tracked(pod)
        if not outcome["tracked"] and is_tracked and len(allocations_of(pod)) > 1:
            raise KnownDifferenceError("other family")
        self.compare.expect("tracked", outcome["tracked"], is_tracked)

    def _pod_status(self, step: Json, outcome: Json) -> None:
        pod = self.pods.get(step["pod"])
        if pod is None:
            self.compare.expect("result", outcome["result"], "absent")
            return
        pod = self._with_status(pod, step)
        self.pods[pod.key] = pod
        if pod.uid in self.state.delivered or not pod.is_terminating:
            self.state.track(pod)
        self.compare.expect("tracked", outcome["tracked"], self.state.is_tracked(pod))

    def _with_status(self, pod: Pod, step: Json) -> Pod:
        status = step.get("status", {})
        read = schema_pod({"metadata": {"name": pod.name}, "status": status})
        news = to_pod(read, self.parts)
        has_init = "initContainerStatuses" in status
        return structs.replace(
            pod,
            phase=news.phase if "phase" in status else pod.phase,
            is_init_done=news.is_init_done if has_init else pod.is_init_done,
            is_terminating=step.get("terminating", pod.is_terminating),
        )

    def _delete(self, step: Json, outcome: Json) -> None:
        pod = self.pods.pop(step["pod"], None)
        if pod is None:
            self.compare.expect("result", outcome["result"], "absent")
            return
        self.state.untrack(pod.uid)

    def _bind(self, step: Json, outcome: Json) -> None:
        """Replay a bind without locks. A pod whose node is gone holds no devices."""
        pod = self.pods.get(step["pod"])
        if pod is not None and outcome["result"] == "bound":
            self._store(pod, outcome["annotations"], step, pod.annotations.get(NODE, step["node"]))
        elif pod is not None and step["node"] not in self.nodes.raw:
            self.state.untrack(pod.uid)
        self.report.skipped["bind"] += 1

    def _quota_step(self, step: Json, outcome: Json) -> None:
        del outcome
        limits = self.state.limits
        (limits.set if step["do"] == "setQuota" else limits.delete)(step["quota"])
        self.state.sync_quotas()

    # Adopting HAMi's state

    def _adopt(self, step: Json) -> None:
        """Adopt HAMi's result of a step, or set `is_lost`."""
        outcome = step.get("outcome") or step["outcomes"][0]["outcome"]
        if outcome["result"] == "panic":
            return
        if step["do"] in {"schedule", "retry"}:
            self._adopt_scheduled(step, outcome)
        elif not outcome.get("tracked", True):
            self.state.untrack(self.pods[_key(step["pod"])].uid)
        self.is_lost = "usage" in outcome and not self.compare.is_state(outcome)

    def _adopt_scheduled(self, step: Json, outcome: Json) -> None:
        pod = self.pods[step["pod"]] if step["do"] == "retry" else self._decoded(step["pod"])
        self.state.untrack(pod.uid)
        if outcome["result"] == "denied":
            self.pods.pop(pod.key, None)
            return
        answer = admit_pod(pod, self.families)
        pod = pod if isinstance(answer, Rejection) else answer
        self.pods[pod.key] = pod
        if outcome["result"] == "placed":
            if any(
                _is_short(text, pod)
                for key, text in outcome["annotations"].items()
                if is_allocation(key)
            ):
                self.state.unpadded.add(pod.uid)
            self._store(pod, outcome["annotations"], step, outcome["node"])

    # Reading

    def _pod_of(self, step: Json) -> Pod | Rejection | None:
        if step["do"] == "retry":
            return self.pods.get(step["pod"])
        pod = self._decoded(step["pod"])
        if not step.get("webhook", True):
            return pod
        recorded = (step.get("outcome") or step["outcomes"][0]["outcome"]).get("webhook", {})
        message = recorded.get("message", "")
        if message.endswith(_GENERIC_DENIALS):
            raise KnownDifferenceError("admission")
        if "already has different scheduler" in message:
            return pod
        answer = admit_pod(pod, self.families)
        if isinstance(answer, Rejection):
            return answer
        if recorded.get("allowed"):
            self.compare.admission(pod, answer.spec, recorded)
        return quota_denial(answer, self.families, quotas=self.state.ledger.quotas) or answer

    def _decoded(self, pod: Json) -> Pod:
        return to_pod(schema_pod(pod), self.parts)


def _key(pod: Any) -> str:
    """Return the key of a pod that a step gives whole or by its key."""
    if isinstance(pod, str):
        return pod
    return f"{pod['metadata'].get('namespace') or 'default'}/{pod['metadata']['name']}"


def _is_short(text: str | None, pod: Pod) -> bool:
    """Return whether a written allocation lacks the entries of some containers."""
    count = len(pod.spec.init_containers) + len(pod.spec.containers)
    return text is not None and text.count(";") < count
