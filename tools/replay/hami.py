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
        replayer = PlacementReplay(scenario, configs, report, is_strict=is_strict)
    except KnownDifferenceError as error:
        report.skipped[str(error)] += max(len(steps), 1)
        return report
    for index, step in enumerate(steps):
        differences = replayer.run_step(step)
        remaining = len(steps) - index - 1
        if differences:
            where = f"{scenario['id']} step {index} ({step['do']})"
            report.differences.extend(f"{where}: {text}" for text in differences)
            report.skipped["after a difference"] += remaining
            break
        if replayer.has_diverged:
            report.skipped["after a skip"] += remaining
            break
    return report


def load(path: Path) -> list[Json]:
    """Return the scenarios of a recording."""
    with gzip.open(path, "rt") as lines:
        return [json.loads(line) for line in lines]


class PlacementReplay:
    """The state of one scenario. `has_diverged` is set when HAMi's state cannot be adopted."""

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
        self.has_diverged = False
        flags = scenario["flags"]
        self.recorded_families = recorded_families(
            configs[scenario["config"]], flags, is_strict=is_strict
        )
        self.families = {
            recorded.family.name: recorded.family for recorded in self.recorded_families
        }
        self.cache = DecodeCache()
        self.pods: dict[str, Pod] = {}
        self.state = State(self.families, is_strict=is_strict)
        self.service = SimulationChecker(self.families)
        self.compare = Comparison(
            self.recorded_families,
            self.state,
            report=report,
            hardware=HardwareDifferences(scenario, {}, None),
        )
        self._is_random = has_random_groups(scenario)
        self.nodes = Nodes(
            self.recorded_families,
            self.state,
            flags=flags,
            report=report,
            expect=self.compare.expect,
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

    def run_step(self, step: Json) -> list[str]:
        """Run a step and return its differences. A skipped step adopts HAMi's result."""
        before = self.report.skipped.copy()
        self._select_rules(step)
        self.compare.differences = []
        try:
            differences = self._perform(step)
        except KnownDifferenceError as error:
            if self.compare.differences and not self._is_random:
                return self.compare.differences
            self.report.skipped = before + Counter([str(error)])
            self._adopt(step)
            return []
        # A step counts once, under the first rule that applies to it.
        rules = list(self.report.skipped - before)
        self.report.skipped = before + Counter(rules[:1])
        self.report.equal += not differences and not rules
        return differences

    def _select_rules(self, step: Json) -> None:
        pod, self.compare.known_difference = None, ""
        if step["do"] in FILTER_STEPS:
            pod = self.pods.get(step["pod"]) if step["do"] == "retry" else self._decode(step["pod"])
        if pod is not None:
            self.compare.known_difference = (
                "terminating" if pod.is_terminating else request_difference(pod)
            )
        self.compare.hardware = HardwareDifferences(self.scenario, step, pod)

    def _perform(self, step: Json) -> list[str]:
        handlers: dict[str, Callable[[Json, Json], None]] = {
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
        self.compare.is_any_order = len(outcomes) > 1 and self._is_random
        results: list[list[str]] = []
        for outcome in outcomes:
            if outcome["result"] == "panic":
                raise KnownDifferenceError("crash")
            if results and step["do"] == "schedule":
                # Outcomes are alternatives: admission must not see the previous one's quota charge.
                self.state.untrack(self._decode(step["pod"]).uid)
            self.compare.differences = []
            handlers[step["do"]](step, outcome)
            if "usage" in outcome:
                self.compare.usage(outcome["usage"])
                self.compare.quotas(outcome["quota"])
            results.append(self.compare.differences)
        return self._merge_differences(results)

    def _merge_differences(self, results: list[list[str]]) -> list[str]:
        """Combine the differences from several recorded outcomes.

        Each outcome must be possible for us. If HAMi chose randomly between device groups, matching
        one outcome is enough.
        """
        if self._is_random:
            return min(results, key=len)
        return [difference for result in results for difference in result]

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
        pod_class = self.state.live.class_of(pod)
        if (
            pod_class.device_requests
            and pod_class.rejection is None
            and outcome["result"] == "passed"
        ):
            raise KnownDifferenceError("spelling")
        if not pod_class.device_requests and pod_class.rejection is None:
            self.compare.expect("result", outcome["result"], "passed")
            self.state.track(pod)
            return
        self.state.untrack(pod.uid)
        if pod_class.rejection is not None:
            self.compare.invalid_request(pod_class.rejection, pod, outcome)
            return
        checker = self._checker(self.state.tables)
        placements = checker.place(pod_class, step["nodes"])
        if not placements.allocations:
            self.compare.expect("result", outcome["result"], "refused")
            self.compare.failed(placements.failed, outcome.get("failedNodes"))
            return
        self.compare.expect("result", outcome["result"], "placed")
        if outcome["result"] == "placed":
            scores = checker.scores(pod_class, placements.allocations)
            self.compare.scores(checker, scores, outcome)
            self._compare_placement(pod, placements, step, outcome)

    def _checker(self, tables: ClassTables) -> PlacementChecker:
        return PlacementChecker(
            tables, self.families, report=self.report, expect=self.compare.expect
        )

    def _compare_placement(
        self, pod: Pod, placements: NodePlacements, step: Json, outcome: Json
    ) -> None:
        node = outcome["node"]
        allocations = placements.allocations.get(node)
        if allocations is None:
            return
        patch = ReservationPatches(self.families).reserve(pod, node, allocations, at_s=0)
        actual = {key: text for key, text in patch.annotations.items() if text}
        self.compare.annotations(actual, pod, outcome["annotations"])
        self._store(pod, actual, step, node)
        self.compare.read_back(pod, allocations, node)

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
        pod_class = self.state.live.class_of(pod)
        if pod_class.rejection is not None:
            self.compare.invalid_request(pod_class.rejection, pod, outcome)
        elif not pod_class.device_requests:
            self.compare.expect("result", outcome["result"], "passed")
        else:
            self._compare_simulated(pod_class, step, outcome)
            self._compare_service(pod, step, outcome)

    def _compare_service(self, pod: Pod, step: Json, outcome: Json) -> None:
        """Also check the simulation service, which ignores quotas and live registrations."""
        if self.state.ledger.quotas.limits_of(pod.namespace):
            self.report.skipped["quota in a simulation"] += 1
            return
        nodes = [self.nodes.decode(node) for node in step["nodes"]]
        failed, malformed = self.service.failed(pod, nodes)
        recorded = outcome.get("failedNodes") or {}
        for name in malformed:
            self.compare.expect("malformed", recorded.get(name), NODE_UNREGISTERED)
            failed[name] = (NODE_UNREGISTERED, *failed[name])
        self.compare.failed(failed, outcome.get("failedNodes"))

    def _compare_simulated(self, pod_class: PodClass, step: Json, outcome: Json) -> None:
        templates = State(self.families, is_strict=self.state.is_strict)
        malformed: dict[str, Rejection] = {}
        for name, recorded, result in self.nodes.templates(step["nodes"]):
            if isinstance(result, Inventory):
                templates.registered.setdefault(name, {})[recorded.family.name] = result
            else:
                malformed[name] = result
        templates.sync_nodes()
        templates.ledger.quotas = self.state.ledger.quotas
        checker = self._checker(templates.tables)
        names = [node["metadata"]["name"] for node in step["nodes"]]
        placements = checker.place(pod_class, names)
        for name in malformed:
            self.compare.expect(
                "malformed", (outcome.get("failedNodes") or {}).get(name), NODE_UNREGISTERED
            )
            self.report.skipped["malformed registration"] += 1
        self.compare.failed(placements.failed, outcome.get("failedNodes"))
        fits = placements.allocations
        self.compare.expect("result", outcome["result"], "placed" if fits else "refused")
        if outcome["result"] == "placed":
            scores = checker.scores(pod_class, fits)
            best = [name for name, score in scores.items() if score == max(scores.values())]
            self.compare.expect("nodes", set(), set(outcome["nodes"]) - set(best))

    def _observe(self, step: Json, outcome: Json) -> None:
        pod = self._decode(step["pod"])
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
        raw = schema_pod({"metadata": {"name": pod.name}, "status": status})
        updated = to_pod(raw, self.cache)
        has_init = "initContainerStatuses" in status
        return structs.replace(
            pod,
            phase=updated.phase if "phase" in status else pod.phase,
            is_init_done=updated.is_init_done if has_init else pod.is_init_done,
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
        """Adopt HAMi's result of a step, or set `has_diverged`."""
        outcome = step.get("outcome") or step["outcomes"][0]["outcome"]
        if outcome["result"] == "panic":
            return
        if step["do"] in {"schedule", "retry"}:
            self._adopt_scheduled(step, outcome)
        elif not outcome.get("tracked", True):
            self.state.untrack(self.pods[_key(step["pod"])].uid)
        self.has_diverged = "usage" in outcome and not self.compare.matches_state(outcome)

    def _adopt_scheduled(self, step: Json, outcome: Json) -> None:
        pod = self.pods[step["pod"]] if step["do"] == "retry" else self._decode(step["pod"])
        self.state.untrack(pod.uid)
        if outcome["result"] == "denied":
            self.pods.pop(pod.key, None)
            return
        admitted = admit_pod(pod, self.families)
        pod = pod if isinstance(admitted, Rejection) else admitted
        self.pods[pod.key] = pod
        if outcome["result"] == "placed":
            if any(
                _is_unpadded(text, pod)
                for key, text in outcome["annotations"].items()
                if is_allocation(key)
            ):
                self.state.unpadded.add(pod.uid)
            self._store(pod, outcome["annotations"], step, outcome["node"])

    # Reading

    def _pod_of(self, step: Json) -> Pod | Rejection | None:
        if step["do"] == "retry":
            return self.pods.get(step["pod"])
        pod = self._decode(step["pod"])
        if not step.get("webhook", True):
            return pod
        recorded = (step.get("outcome") or step["outcomes"][0]["outcome"]).get("webhook", {})
        message = recorded.get("message", "")
        if message.endswith(_GENERIC_DENIALS):
            raise KnownDifferenceError("admission")
        if "already has different scheduler" in message:
            return pod
        admitted = admit_pod(pod, self.families)
        if isinstance(admitted, Rejection):
            return admitted
        if recorded.get("allowed"):
            self.compare.admission(pod, admitted.spec, recorded)
        return quota_denial(admitted, self.families, quotas=self.state.ledger.quotas) or admitted

    def _decode(self, pod: Json) -> Pod:
        return to_pod(schema_pod(pod), self.cache)


def _key(pod: Any) -> str:
    """Return the key of a pod that a step gives whole or by its key."""
    if isinstance(pod, str):
        return pod
    return f"{pod['metadata'].get('namespace') or 'default'}/{pod['metadata']['name']}"


def _is_unpadded(text: str | None, pod: Pod) -> bool:
    """Return whether a written allocation lacks the entries of some containers."""
    count = len(pod.spec.init_containers) + len(pod.spec.containers)
    return text is not None and text.count(";") < count
