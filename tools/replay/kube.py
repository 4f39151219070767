"""Replays recorded kube-scheduler filter and score results.

Cases use the production decoder and framework. Each plugin's PreFilter and Filter results are
always compared; the combined result and the scheduling attempt only when no other plugin is
involved.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.scheduler.attempt import SchedulingAttempt
from springtide.engine.scheduler.framework.claims_check import ClaimsCheck
from springtide.engine.scheduler.framework.default_selector import selector_of
from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.engine.scheduler.framework.framework import (
    PASSES,
    FilterResults,
    Framework,
    FrameworkConfig,
    PreFilterState,
)
from springtide.engine.scheduler.framework.interface import (
    FilterPlugin,
    PluginFailure,
    PreFilterReject,
    PreFilterResult,
    PreFilterSkip,
    PreFilterSuccess,
    select_rows,
)
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.framework.scheduling_gates import pre_enqueue
from springtide.engine.scheduler.profiles import build_scheduler
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.state.cluster_state import build_cluster_state
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import DecodeCache, ObjectCollector, decode_node, decode_pod
from springtide.wire.k8s.kinds import group_of, is_supported_kind
from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS, from_json
from tools.replay import kube_attempt, kube_devices
from tools.replay.kube_scores import score_differences

Case = Mapping[str, Any]
Status = dict[str, Any]

TOPICS: Final = (
    "resources-basic",
    "resources-init",
    "resources-pod-level",
    "resources-extended",
    "resources-resize",
    "node-name",
    "taints",
    "node-affinity",
    "node-affinity-fields",
    "ports",
    "volumes-bound",
    "volumes-unbound",
    "volumes-restrictions",
    "volumes-limits",
    "gates",
    "declared-features",
    "topology-spread",
    "topology-spread-policies",
    "topology-spread-defaults",
    "pod-affinity",
    "pod-anti-affinity",
    "pod-affinity-namespaces",
    *kube_devices.TOPICS,
    "scores-images",
    "scores-preferred",
    "scores-spread",
    "scores-strategies",
    "scores-volumes",
    "nominated",
    "preemption",
    "profiles",
)
"""Topics decided by the framework's plugins alone."""
MIXED: Final = "combined"
"""The topic that combines all plugins."""


def replay_filters(case: Case) -> list[str]:
    """Return where our filter results differ from the recorded ones."""
    replay = _Replay(case)
    alone = replay.each_rule_alone() + replay.scores()
    made = kube_attempt.run_attempt(replay)
    return [
        *alone,
        *replay.all_rules_together(made),
        *kube_attempt.differences(case, made),
        *replay.allocations(),
    ]


class _Replay:
    def __init__(self, case: Case) -> None:
        parts = DecodeCache(with_preferences=True)
        self._case = case
        self._expected = case["expect"]
        self.parts = parts
        self.pod = _pod(case["pod"], parts)
        found = _found(case["objects"])
        self.storage = found.storage
        devices = found.device_objects
        self.framework = Framework(
            _config(case.get("config")), self.storage, devices, kube_devices.device_selectors()
        )
        self.pods = [_pod(each, parts) for each in case["objects"] if each["kind"] == "Pod"]
        snapshot = self._snapshot(found)
        self.ledger, self.evictable = snapshot.ledger, snapshot.evictable
        asked = build_pod_info(self.pod, with_identity=True, devices=devices)
        selected_by = selector_of(self.pod, found.selecting)
        self.ask = replace(asked, default_selector=selected_by)
        self._rows = np.arange(self.ledger.count)

    def _snapshot(self, found: ObjectCollector) -> ClusterSnapshot:
        nodes = (each for each in self._case["objects"] if each["kind"] == "Node")
        records = DecodedInput(
            nodes=tuple(decode_node(msgspec.json.encode(each), self.parts) for each in nodes),
            # The scheduling attempt adds nominated pods itself, depending on their priority.
            pods=tuple(pod for pod in self.pods if pod.node_name),
            namespaces=found.namespaces,
            storage=found.storage,
            device_objects=found.device_objects,
            budgets=tuple(found.budgets.values()),
            has_all_kinds=True,
        )
        return build_cluster_state(records, with_preferences=True).picture

    def scores(self) -> list[str]:
        return score_differences(self._case, self)

    def allocations(self) -> list[str]:
        return kube_devices.allocation_differences(
            self._expected, self.framework, self.ask, self.ledger
        )

    def each_rule_alone(self) -> list[str]:
        found = self._pre_enqueue_differences()
        for rule in self.framework.rules:
            prepared = rule.prepare(self.ask, self.ledger)
            found += self._pre_filter_differences(rule, prepared)
            if isinstance(prepared, PreFilterSuccess) and self._filters(rule):
                found += self._filter_differences(rule, prepared)
        return found

    def _pre_enqueue_differences(self) -> list[str]:
        gated = pre_enqueue(self.pod.spec)
        refusals = (gated, kube_devices.pre_enqueue(self.ask))
        ours = [_shown(each) for each in refusals if each is not None]
        expected = [_status(each) for each in self._expected.get("pre_enqueue", ())]
        return _compared("pre_enqueue", expected, ours)

    def _filters(self, rule: FilterPlugin) -> bool:
        order = self._expected.get("filter_order")
        return order is None or rule.name in order

    def _pre_filter_differences(self, rule: FilterPlugin, prepared: PreFilterResult) -> list[str]:
        recorded = self._expected["pre_filter"]
        expected = next((each for each in recorded if each["plugin"] == rule.name), None)
        # A profile may run a plugin's Filter without its PreFilter.
        if expected is None:
            return []
        what = f"pre_filter {rule.name}"
        ours = {"plugin": rule.name, **_answer(prepared)}
        nodes = prepared.nodes if isinstance(prepared, PreFilterSuccess) else None
        return [
            *_compared(what, _status(expected), ours),
            *_compared(f"{what} nodes", expected.get("nodes"), _listed(nodes)),
        ]

    def _filter_differences(self, rule: FilterPlugin, prepared: PreFilterSuccess) -> list[str]:
        outcome = prepared.check.evaluate(self.ledger, select_rows(self._rows))
        found: list[str] = []
        for row, name in enumerate(self.ledger.names):
            ours: Status | None = None
            if outcome is not None and outcome.refused[row]:
                bits = 1 if outcome.detail is None else int(outcome.detail[row])
                ours = {
                    "plugin": rule.name,
                    "code": _code(is_unresolvable=bool(outcome.unresolvable[row])),
                    "reasons": list(prepared.check.reasons(bits)),
                }
                if isinstance(prepared.check, ClaimsCheck) and prepared.check.is_fault(bits):
                    ours = {**ours, **kube_devices.FAULT}
            recorded = self._expected["filter"].get(name, ())
            expected = next(
                (_no_error(each) for each in recorded if each["plugin"] == rule.name), None
            )
            if rule.name == kube_devices.RULE:
                expected = kube_devices.verdict(recorded)
            found += _compared(f"filter {name} {rule.name}", expected, ours)
        return found

    def all_rules_together(self, made: SchedulingAttempt) -> list[str]:
        prepared, verdicts = made.prepared, made.verdicts
        ours = (
            _aborted(prepared.error)
            if prepared.error
            else self._combined(prepared) | self._told(prepared, self._refusals(prepared, verdicts))
        )
        recorded = _recorded(self._expected)
        return [
            difference
            for field, value in ours.items()
            for difference in _compared(field, recorded.get(field), value)
        ]

    def _refusals(
        self, prepared: PreFilterState, verdicts: FilterResults
    ) -> dict[str, Rejection | None]:
        """Return each node's rejection, or None where the pod fits."""
        columns = (verdicts.rule, verdicts.detail, verdicts.unresolvable)
        rows = zip(self.ledger.names, *(column.tolist() for column in columns), strict=True)
        return {
            name: None if code == PASSES else self.framework.refusal(prepared, code, bits, is_final)
            for name, code, bits, is_final in rows
        }

    def _combined(self, prepared: PreFilterState) -> dict[str, object]:
        if prepared.rejection is not None:
            combined = _shown(prepared.rejection)
            message = ", ".join(prepared.rejection.reasons)
            return {"pre_filter_combined": combined, "pre_filter_message": message}
        combined = {"plugin": "", "code": "Success", "reasons": []}
        return {"pre_filter_combined": combined, "nodes": _listed(prepared.nodes)}

    def _told(
        self, prepared: PreFilterState, refusals: Mapping[str, Rejection | None]
    ) -> dict[str, object]:
        """Return the node statuses, and the FitError if no node is feasible."""
        refused = {name: refusal for name, refusal in refusals.items() if refusal is not None}
        inside = {name: each for name, each in refused.items() if each is not prepared.outside}
        told: dict[str, object] = {
            "node_status": {name: _shown(refusal) for name, refusal in inside.items()},
            "feasible": sorted(refusals.keys() - refused.keys()),
        }
        if len(inside) < len(refused):
            told["absent_status"] = _shown(prepared.outside) if prepared.outside else None
        has_fault = any(each is not None and each.is_fault for each in refusals.values())
        if len(refused) == len(refusals) and not has_fault:
            message = prepared.rejection.text if prepared.rejection else ""
            counts = Counter(refused.values()).items()
            told["fit_error"] = fit_error(len(refusals), counts, message)
        return told


def _aborted(error: str) -> dict[str, object]:
    """Return the recorded form of an attempt aborted by a plugin error."""
    plugin = error.split('"')[1]
    combined = {"plugin": plugin, "code": "Error", "reasons": [error]}
    return {"pre_filter_combined": combined, "feasible": [], "fit_error": error}


def _recorded(expected: Case) -> dict[str, object]:
    statuses: Mapping[str, Case] = expected.get("node_status", {})
    return {
        "pre_filter_combined": _status(expected["pre_filter_combined"]),
        "pre_filter_message": expected.get("pre_filter_message"),
        "nodes": expected["pre_filter_combined"].get("nodes"),
        "node_status": {name: _no_text(each) for name, each in statuses.items()},
        "feasible": expected.get("feasible", []),
        "absent_status": _status(expected.get("absent_status", {"code": ""})),
        "fit_error": expected.get("fit_error"),
    }


def _found(objects: Iterable[Case]) -> ObjectCollector:
    found = ObjectCollector()
    for each in objects:
        group = group_of(each["apiVersion"])
        if each["kind"] not in {"Node", "Pod"} and is_supported_kind(group, each["kind"]):
            raw = msgspec.json.encode(each)
            found.add_raw(raw, group=group, kind=each["kind"], source="", at="")
    assert not found.problems, found.problems
    return found


def _pod(raw: Case, parts: DecodeCache) -> Pod:
    return decode_pod(msgspec.json.encode(raw), parts)


def _config(raw: Case | None) -> FrameworkConfig:
    if raw is None:
        return FrameworkConfig()
    configuration = from_json(msgspec.json.encode(raw))
    (profile,) = build_scheduler(configuration, CONSTRUCTION_VALIDATORS).profiles
    return profile.framework


def _answer(prepared: PreFilterResult) -> Status:
    match prepared:
        case PreFilterSkip():
            return {"code": "Skip", "reasons": []}
        case PreFilterSuccess():
            return {"code": "Success", "reasons": []}
        case PluginFailure(message=message):
            return {"code": "Error", "reasons": [message]}
        case PreFilterReject(refusal=refusal):
            return _shown(refusal)


def _shown(refusal: Rejection) -> Status:
    if refusal.is_fault:
        return {"plugin": refusal.rule, **kube_devices.FAULT}
    return {
        "plugin": refusal.rule,
        "code": _code(is_unresolvable=refusal.is_unresolvable),
        "reasons": list(refusal.reasons),
    }


def _code(*, is_unresolvable: bool) -> str:
    return "UnschedulableAndUnresolvable" if is_unresolvable else "Unschedulable"


def _status(recorded: Case) -> Status:
    return {
        "plugin": recorded.get("plugin", ""),
        "code": recorded["code"],
        "reasons": list(recorded.get("reasons", ())),
    }


def _no_text(recorded: Case) -> Status:
    """Return a status without the message of a DynamicResources error."""
    status = _status(recorded)
    is_fault = status["code"] == "Error" and status["plugin"] == kube_devices.RULE
    return {**status, **kube_devices.FAULT} if is_fault else status


def _no_error(recorded: Case) -> Status:
    """Map kube-scheduler's Error status to our unresolvable rejection."""
    status = _status(recorded)
    final = _code(is_unresolvable=True)
    return {**status, "code": final} if status["code"] == "Error" else status


def _listed(nodes: frozenset[str] | None) -> list[str] | None:
    return None if nodes is None else sorted(nodes)


def _compared(what: str, recorded: object, ours: object) -> list[str]:
    return [] if recorded == ours else [f"{what}: recorded {recorded!r}, ours {ours!r}"]
