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
from tools.replay.attempt import SchedulingAttempt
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
    per_plugin = replay.per_plugin_differences() + replay.scores()
    attempt = kube_attempt.run_attempt(replay)
    return [
        *per_plugin,
        *replay.combined_differences(attempt),
        *kube_attempt.differences(case, attempt),
        *replay.allocations(),
    ]


class _Replay:
    def __init__(self, case: Case) -> None:
        cache = DecodeCache(with_preferences=True)
        self._case = case
        self._expected = case["expect"]
        self.cache = cache
        self.pod = _pod(case["pod"], cache)
        objects = _collect(case["objects"])
        self.storage = objects.storage
        devices = objects.device_objects
        self.framework = Framework(
            _config(case.get("config")), self.storage, devices, kube_devices.device_selectors()
        )
        self.pods = [_pod(raw, cache) for raw in case["objects"] if raw["kind"] == "Pod"]
        snapshot = self._snapshot(objects)
        self.ledger, self.evictable = snapshot.ledger, snapshot.evictable
        info = build_pod_info(self.pod, with_identity=True, devices=devices)
        selected_by = selector_of(self.pod, objects.pod_selectors)
        self.ask = replace(info, default_selector=selected_by)
        self._rows = np.arange(self.ledger.count)

    def _snapshot(self, objects: ObjectCollector) -> ClusterSnapshot:
        nodes = (raw for raw in self._case["objects"] if raw["kind"] == "Node")
        records = DecodedInput(
            nodes=tuple(decode_node(msgspec.json.encode(raw), self.cache) for raw in nodes),
            # The scheduling attempt adds nominated pods itself, depending on their priority.
            pods=tuple(pod for pod in self.pods if pod.node_name),
            namespaces=objects.namespaces,
            storage=objects.storage,
            device_objects=objects.device_objects,
            budgets=tuple(objects.budgets.values()),
            has_all_kinds=True,
        )
        return build_cluster_state(records, with_preferences=True).snapshot

    def scores(self) -> list[str]:
        return score_differences(self._case, self)

    def allocations(self) -> list[str]:
        return kube_devices.allocation_differences(
            self._expected, self.framework, self.ask, self.ledger
        )

    def per_plugin_differences(self) -> list[str]:
        differences = self._pre_enqueue_differences()
        for plugin in self.framework.plugins:
            prepared = plugin.prepare(self.ask, self.ledger)
            differences += self._pre_filter_differences(plugin, prepared)
            if isinstance(prepared, PreFilterSuccess) and self._runs_filter(plugin):
                differences += self._filter_differences(plugin, prepared)
        return differences

    def _pre_enqueue_differences(self) -> list[str]:
        gated = pre_enqueue(self.pod.spec)
        rejections = (gated, kube_devices.pre_enqueue(self.ask))
        actual = [_rejection_status(rejection) for rejection in rejections if rejection is not None]
        expected = [_status(status) for status in self._expected.get("pre_enqueue", ())]
        return _compare("pre_enqueue", expected, actual)

    def _runs_filter(self, plugin: FilterPlugin) -> bool:
        order = self._expected.get("filter_order")
        return order is None or plugin.name in order

    def _pre_filter_differences(self, plugin: FilterPlugin, prepared: PreFilterResult) -> list[str]:
        recorded = self._expected["pre_filter"]
        expected = next((entry for entry in recorded if entry["plugin"] == plugin.name), None)
        # A profile may run a plugin's Filter without its PreFilter.
        if expected is None:
            return []
        field = f"pre_filter {plugin.name}"
        actual = {"plugin": plugin.name, **_pre_filter_status(prepared)}
        nodes = prepared.nodes if isinstance(prepared, PreFilterSuccess) else None
        return [
            *_compare(field, _status(expected), actual),
            *_compare(f"{field} nodes", expected.get("nodes"), _sorted_names(nodes)),
        ]

    def _filter_differences(self, plugin: FilterPlugin, prepared: PreFilterSuccess) -> list[str]:
        outcome = prepared.check.evaluate(self.ledger, select_rows(self._rows))
        differences: list[str] = []
        for row, name in enumerate(self.ledger.names):
            actual: Status | None = None
            if outcome is not None and outcome.rejected[row]:
                bits = 1 if outcome.detail is None else int(outcome.detail[row])
                actual = {
                    "plugin": plugin.name,
                    "code": _code(is_unresolvable=bool(outcome.unresolvable[row])),
                    "reasons": list(prepared.check.reasons(bits)),
                }
                if isinstance(prepared.check, ClaimsCheck) and prepared.check.is_error(bits):
                    actual = {**actual, **kube_devices.ERROR_STATUS}
            recorded = self._expected["filter"].get(name, ())
            expected = next(
                (
                    _error_as_unresolvable(entry)
                    for entry in recorded
                    if entry["plugin"] == plugin.name
                ),
                None,
            )
            if plugin.name == kube_devices.RULE:
                expected = kube_devices.verdict(recorded)
            differences += _compare(f"filter {name} {plugin.name}", expected, actual)
        return differences

    def combined_differences(self, attempt: SchedulingAttempt) -> list[str]:
        prepared, verdicts = attempt.prepared, attempt.verdicts
        actual = (
            _aborted(prepared.error)
            if prepared.error
            else self._combined(prepared)
            | self._node_results(prepared, self._rejections(prepared, verdicts))
        )
        recorded = _recorded(self._expected)
        return [
            difference
            for field, value in actual.items()
            for difference in _compare(field, recorded.get(field), value)
        ]

    def _rejections(
        self, prepared: PreFilterState, verdicts: FilterResults
    ) -> dict[str, Rejection | None]:
        """Return each node's rejection, or None where the pod fits."""
        columns = (verdicts.rule, verdicts.detail, verdicts.unresolvable)
        rows = zip(self.ledger.names, *(column.tolist() for column in columns), strict=True)
        return {
            name: None
            if code == PASSES
            else self.framework.rejection(prepared, code, bits, is_final)
            for name, code, bits, is_final in rows
        }

    def _combined(self, prepared: PreFilterState) -> dict[str, object]:
        if prepared.rejection is not None:
            combined = _rejection_status(prepared.rejection)
            message = ", ".join(prepared.rejection.reasons)
            return {"pre_filter_combined": combined, "pre_filter_message": message}
        combined = {"plugin": "", "code": "Success", "reasons": []}
        return {"pre_filter_combined": combined, "nodes": _sorted_names(prepared.nodes)}

    def _node_results(
        self, prepared: PreFilterState, rejections: Mapping[str, Rejection | None]
    ) -> dict[str, object]:
        """Return the node statuses, and the FitError if no node is feasible."""
        rejected = {
            name: rejection for name, rejection in rejections.items() if rejection is not None
        }
        evaluated = {
            name: rejection
            for name, rejection in rejected.items()
            if rejection is not prepared.outside
        }
        results: dict[str, object] = {
            "node_status": {
                name: _rejection_status(rejection) for name, rejection in evaluated.items()
            },
            "feasible": sorted(rejections.keys() - rejected.keys()),
        }
        if len(evaluated) < len(rejected):
            results["absent_status"] = (
                _rejection_status(prepared.outside) if prepared.outside else None
            )
        has_error = any(item is not None and item.is_error for item in rejections.values())
        if len(rejected) == len(rejections) and not has_error:
            message = prepared.rejection.text if prepared.rejection else ""
            counts = Counter(rejected.values()).items()
            results["fit_error"] = fit_error(len(rejections), counts, message)
        return results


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
        "node_status": {name: _without_message(status) for name, status in statuses.items()},
        "feasible": expected.get("feasible", []),
        "absent_status": _status(expected.get("absent_status", {"code": ""})),
        "fit_error": expected.get("fit_error"),
    }


def _collect(objects: Iterable[Case]) -> ObjectCollector:
    collector = ObjectCollector()
    for item in objects:
        group = group_of(item["apiVersion"])
        if item["kind"] not in {"Node", "Pod"} and is_supported_kind(group, item["kind"]):
            raw = msgspec.json.encode(item)
            collector.add_raw(raw, group=group, kind=item["kind"], source="", at="")
    assert not collector.problems, collector.problems
    return collector


def _pod(raw: Case, cache: DecodeCache) -> Pod:
    return decode_pod(msgspec.json.encode(raw), cache)


def _config(raw: Case | None) -> FrameworkConfig:
    if raw is None:
        return FrameworkConfig()
    configuration = from_json(msgspec.json.encode(raw))
    (profile,) = build_scheduler(configuration, CONSTRUCTION_VALIDATORS).profiles
    return profile.framework


def _pre_filter_status(prepared: PreFilterResult) -> Status:
    match prepared:
        case PreFilterSkip():
            return {"code": "Skip", "reasons": []}
        case PreFilterSuccess():
            return {"code": "Success", "reasons": []}
        case PluginFailure(message=message):
            return {"code": "Error", "reasons": [message]}
        case PreFilterReject(rejection=rejection):
            return _rejection_status(rejection)


def _rejection_status(rejection: Rejection) -> Status:
    if rejection.is_error:
        return {"plugin": rejection.rule, **kube_devices.ERROR_STATUS}
    return {
        "plugin": rejection.rule,
        "code": _code(is_unresolvable=rejection.is_unresolvable),
        "reasons": list(rejection.reasons),
    }


def _code(*, is_unresolvable: bool) -> str:
    return "UnschedulableAndUnresolvable" if is_unresolvable else "Unschedulable"


def _status(recorded: Case) -> Status:
    return {
        "plugin": recorded.get("plugin", ""),
        "code": recorded["code"],
        "reasons": list(recorded.get("reasons", ())),
    }


def _without_message(recorded: Case) -> Status:
    """Return a status without the message of a DynamicResources error."""
    status = _status(recorded)
    is_error = status["code"] == "Error" and status["plugin"] == kube_devices.RULE
    return {**status, **kube_devices.ERROR_STATUS} if is_error else status


def _error_as_unresolvable(recorded: Case) -> Status:
    """Map kube-scheduler's Error status to our unresolvable rejection."""
    status = _status(recorded)
    final = _code(is_unresolvable=True)
    return {**status, "code": final} if status["code"] == "Error" else status


def _sorted_names(nodes: frozenset[str] | None) -> list[str] | None:
    return None if nodes is None else sorted(nodes)


def _compare(field: str, recorded: object, actual: object) -> list[str]:
    return [] if recorded == actual else [f"{field}: recorded {recorded!r}, ours {actual!r}"]
