"""Replays recorded HAMi decisions through the extender's scheduler.

Covers admission, filter, bind, informer events and quotas, with a fake API server and the
recording's frozen clock. After a `KnownDifference`, HAMi's result is adopted, and the replay
continues if devices, usage and quotas are equal again.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Mapping
from copy import deepcopy
from datetime import UTC, datetime
from functools import partial
from itertools import product
from typing import Any, Final

import msgspec
from msgspec import structs

from springtide.base.annotations import BIND_PHASE, BIND_TIME, NODE, STOCK_PLUGIN_ONLY
from springtide.base.quantity import parse
from springtide.engine.devices.handshake import REQUESTING, kubelet_count
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.devices.rejections import STOCK_PLUGIN
from springtide.engine.devices.stock_plugins import WholeDevices
from springtide.engine.extender import (
    AdmissionDecision,
    AnswerBind,
    CommandFailed,
    CommandResult,
    Commands,
    CommandSucceeded,
    CreateBinding,
    DeviceScheduler,
    DeviceSchedulerSettings,
    FailureKind,
    FilterDecision,
    NodeRead,
    PatchNode,
    PatchPod,
    PodRead,
    ReadNode,
    ReadPod,
    SubmittedPod,
)
from springtide.engine.extender.commands import Command
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.event import RecordEvent
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.nodes import to_node
from springtide.wire.k8s.pods import to_pod
from tools.replay.hami_defects import (
    FILTER_STEPS,
    HardwareDifferences,
    allowing_defects,
    outcomes_of,
    request_difference,
)
from tools.replay.hami_families import Json, has_random_groups, recorded_families
from tools.replay.hami_format import (
    comparable,
    nano,
    recorded_devices,
    recorded_form,
    schema_pod,
    usage_of,
    without_profiles,
)
from tools.replay.hami_placement import TOO_FEW
from tools.replay.hami_quotas import QuotaLimits
from tools.replay.hami_report import (
    FAMILY_DIFFERENCES,
    FIXED_DEFECTS,
    KnownDifference,
    KnownDifferenceError,
    ScenarioReport,
)

NOW_S: Final = datetime(2026, 11, 30, tzinfo=UTC).timestamp()

DIFFERENCES: Final = (
    KnownDifference("crash", "HAMi panics; we return a result."),
    KnownDifference("simulation", "The live scheduler does not evaluate templates."),
    *FIXED_DEFECTS,
    KnownDifference("forged", "User-supplied allocation annotations are denied."),
    KnownDifference(
        "stock plugin",
        "Whole devices may go to a privileged pod, or one with a node, without HAMi.",
    ),
    KnownDifference("invalid quantity", "Invalid quantities are denied; HAMi accepts them."),
    KnownDifference("spelling", "Integers are accepted in any notation (1000m, 2.0)."),
    KnownDifference("padding", "Every container has its entry; HAMi omits those without cards."),
    KnownDifference("malformed registration", "Reported as malformed; HAMi reports unregistered."),
    KnownDifference("stable sort", "Above 12 devices HAMi's order of equal devices is not stable."),
    KnownDifference("cordon at once", "Cordons apply immediately; in HAMi, after a delay."),
    KnownDifference("other family", "Another family's malformed annotation is ignored."),
    KnownDifference("terminating", "A pod that is being deleted holds its cards until it is gone."),
    KnownDifference("init ended", "Finished init containers use nothing, even after a restart."),
    KnownDifference(
        "failed bind", "A failed bind releases the pod's devices and clears its phase."
    ),
    KnownDifference("unreadable", "A malformed allocation blocks its node."),
    KnownDifference("elsewhere", "A pod bound to a different node releases its devices."),
    KnownDifference("waits", "A bind waits for the lock of its node instead of failing at once."),
    KnownDifference("reserved", "A bind needs a reservation on its node; HAMi binds without one."),
    KnownDifference(
        "ownerless lock", "Only the owner releases a lock; HAMi releases ownerless ones."
    ),
    KnownDifference("malformed lock", "Malformed locks are removed; HAMi keeps some forever."),
    KnownDifference("init lock", "Requests of init containers also take the lock."),
    KnownDifference(
        "flapping", "Cards that are not allocatable stay removed; HAMi keeps or adds them."
    ),
    KnownDifference("registration at once", "Registrations apply immediately."),
    KnownDifference("stock plugin", "Whole devices are counted on nodes without a registration."),
    KnownDifference("kubelet count", "Requests must not exceed the kubelet's allocatable."),
    KnownDifference("missing slots", "A node whose kubelet counts fewer slots is chosen last."),
    *FAMILY_DIFFERENCES,
    KnownDifference("after a skip", "State diverged at an earlier known difference."),
    KnownDifference(
        "handshake", "Only registered device types get a handshake; none is cleaned up."
    ),
)


def replay(scenario: Json, configs: Mapping[str, str]) -> ScenarioReport:
    """Replay one scenario."""
    run = partial(_replay, scenario, configs)
    return allowing_defects(run, scenario, configs.get(scenario["config"], ""))


def _replay(scenario: Json, configs: Mapping[str, str], *, is_strict: bool) -> ScenarioReport:
    report = ScenarioReport()
    registered = scenario.get("registered", {"result": "panic"})
    if registered.get("result") == "panic":
        report.skipped["crash"] += 1
        return report
    replayer = SchedulerReplay(scenario, configs, is_strict=is_strict)
    for index, step in enumerate(scenario["steps"]):
        if step["do"] == "simulate":
            report.skipped["simulation"] += 1
            continue
        remaining = len(scenario["steps"]) - index - 1
        try:
            differences = replayer.perform(step)
        except _MismatchError as error:
            differences = [str(error)]
        except KnownDifferenceError as known:
            report.skipped[str(known)] += 1
            if replayer.adopt(step):
                continue
            report.skipped["after a skip"] += remaining
            return report
        if differences:
            report.differences += [f"step {index} ({step['do']}): {text}" for text in differences]
            report.skipped["after a difference"] += remaining
            return report
        report.equal += 1
    return report


class SchedulerReplay:
    """The fake API server and the scheduler of one scenario."""

    def __init__(
        self, scenario: Json, configs: Mapping[str, str], *, is_strict: bool = False
    ) -> None:
        flags = scenario["flags"]
        self.scenario = scenario
        self.recorded_families = recorded_families(
            configs[scenario["config"]], flags, is_strict=is_strict
        )
        self.families = {entry.family.name: entry.family for entry in self.recorded_families}
        self.cache = DecodeCache()
        self.nodes: dict[str, dict[str, Any]] = {}
        self.versions: Counter[str] = Counter()
        self.pods: dict[str, Pod] = {}
        self.events: list[str] = []
        self.bind_errors: dict[str, str] = {}
        self.written: dict[str, str | None] = {}
        self.limits = QuotaLimits(self.families.values())
        self.has_cordoned = self.is_any_order = False
        self.answered: set[tuple[str, str]] = set()
        self.live = DeviceScheduler(
            self.families,
            DeviceSchedulerSettings(
                scheduler_name=flags.get("schedulerName", "hami-scheduler"),
                forces_default_scheduler=flags.get("forceOverwriteDefaultScheduler", True),
                node_selector=flags.get("nodeLabelSelector") or {},
                single_wait_s=0,
                lock_wait_s=0,
            ),
        )
        for quota in scenario["quotas"]:
            self._set_quota(quota)
        for node in scenario["nodes"]:
            self._store_node(json.loads(json.dumps(node)))

    def perform(self, step: Json) -> list[str]:
        """Run a step and return its differences."""
        self.events.clear()
        self.has_cordoned |= any(
            entry.immediate_annotation in step.get("annotations", {})
            for entry in self.recorded_families
        )
        self.written = {}
        outcomes = outcomes_of(step)
        self.is_any_order = has_random_groups(self.scenario) and len(outcomes) > 1
        if any(outcome["result"] == "panic" for outcome in outcomes):
            raise KnownDifferenceError("crash")
        try:
            result = self._dispatch(step)
        except _MismatchError as error:
            hardware = HardwareDifferences(self.scenario, step, self._filtered_pod(step))
            if str(error).startswith("webhook") and (
                rule := hardware.explain("webhook", None, None)
            ):
                raise KnownDifferenceError(rule) from None
            raise
        candidates = [self._differences(step, result, outcome) for outcome in outcomes]
        differences = min(candidates, key=len)
        if differences:
            for outcome in outcomes:
                self._raise_if_known(step, result, outcome)
        return differences

    def adopt(self, step: Json) -> bool:
        """Adopt HAMi's result of a filter call, and return whether the states are equal again."""
        outcome = _first_outcome(step)
        if outcome["result"] == "denied":
            self._delete({"pod": self._as_admitted(step).key})
            return True
        if step["do"] == "bind":
            return _node_locks(self.nodes) == _recorded_locks(outcome) and self._matches_state(
                outcome
            )
        if step["do"] not in {"schedule", "retry"} or "usage" not in outcome:
            return False
        pod = self.pods.get(step["pod"]) if step["do"] == "retry" else self._as_admitted(step)
        if pod is None:
            return False
        self._run_commands(self.live.delete_pod(pod.uid, now_s=NOW_S))
        annotations = {key: text for key, text in pod.annotations.items() if key != NODE}
        self._store_pod(
            structs.replace(pod, annotations=annotations | outcome.get("annotations", {}))
        )
        if outcome["result"] == "placed" and step.get("bind", True):
            self._mark_running(pod, outcome["node"])
        return self._matches_state(outcome)

    def _matches_state(self, outcome: Json) -> bool:
        return all(recorded == actual for _, recorded, actual in self._state_pairs(outcome))

    def _as_admitted(self, step: Json) -> Pod:
        raw, changes = deepcopy(step["pod"]), _first_outcome(step).get("webhook", {})
        raw["metadata"].setdefault("annotations", {}).update(changes.get("annotations", {}))
        for container in (
            *raw["spec"].get("initContainers", ()),
            *raw["spec"].get("containers", ()),
        ):
            container.setdefault("resources", {}).update(
                changes.get("containers", {}).get(container["name"], {})
            )
        return to_pod(schema_pod(raw), self.cache)

    # Steps

    def _dispatch(self, step: Json) -> Any:
        handlers: dict[str, Callable[[Json], Any]] = {
            "schedule": self._schedule,
            "retry": self._retry,
            "bind": self._bind,
            "observe": lambda step: self._store_pod(to_pod(schema_pod(step["pod"]), self.cache)),
            "podStatus": self._update_pod_status,
            "delete": self._delete,
            "addNode": lambda step: self._store_node(json.loads(json.dumps(step["node"]))),
            "updateNode": self._update_node,
            "deleteNode": self._delete_node,
            "tick": lambda _step: self._run_commands(self.live.tick(now_s=NOW_S)),
            "setQuota": lambda step: self._set_quota(step["quota"]),
            "deleteQuota": self._delete_quota,
        }
        return handlers[step["do"]](step)

    def _retry(self, step: Json) -> FilterDecision | None:
        pod = self.pods.get(step["pod"])
        return None if pod is None else self._filter(pod, step)

    def _delete(self, step: Json) -> None:
        pod = self.pods.pop(step["pod"], None)
        if pod is not None:
            self._run_commands(self.live.delete_pod(pod.uid, now_s=NOW_S))

    def _delete_node(self, step: Json) -> None:
        del self.nodes[step["node"]]
        self.answered = {pair for pair in self.answered if pair[0] != step["node"]}
        self._run_commands(self.live.delete_node(step["node"], now_s=NOW_S))

    def _delete_quota(self, step: Json) -> None:
        self.limits.delete(step["quota"])
        self._sync_limits()

    def _schedule(self, step: Json) -> FilterDecision | AdmissionDecision | None:
        raw = step["pod"]
        pod = to_pod(schema_pod(raw), self.cache)
        if step.get("webhook", True):
            admitted = self.live.admit(_submitted(pod, raw))
            recorded = _first_outcome(step).get("webhook", {})
            self._compare_webhook(pod, raw, admitted, recorded)
            if not admitted.is_allowed:
                return admitted
            pod = structs.replace(
                pod,
                spec=admitted.spec or pod.spec,
                annotations={**pod.annotations, **dict(admitted.annotations)},
            )
        self._store_pod(pod)
        return self._filter(pod, step)

    def _compare_webhook(
        self, pod: Pod, raw: Json, actual: AdmissionDecision, recorded: Json
    ) -> None:
        is_allowed = recorded.get("allowed", False)
        if is_allowed != actual.is_allowed:
            if "is reserved for the scheduler" in actual.message:
                raise KnownDifferenceError("forged")
            if "expected an integer from" in actual.message:
                raise KnownDifferenceError("invalid quantity")
            is_kept_off_hami = pod.node_name or STOCK_PLUGIN_ONLY in dict(actual.annotations)
            if (
                actual.is_allowed
                and is_kept_off_hami
                and WholeDevices(self.live.families).model(pod)
            ):
                raise KnownDifferenceError("stock plugin")
            raise _MismatchError(f"webhook: recorded {recorded}, ours {actual}")
        if not is_allowed:
            # Our message may go on with a remedy.
            messages = actual.message, actual.message.partition("; ")[0]
            if recorded.get("code") != actual.code or recorded.get("message") not in messages:
                raise _MismatchError(f"webhook: recorded {recorded}, ours {actual}")
            return
        self._compare_changes(pod, raw, actual, recorded)

    def _compare_changes(
        self, pod: Pod, raw: Json, actual: AdmissionDecision, recorded: Json
    ) -> None:
        name = raw["spec"].get("schedulerName", "")
        new_name = "" if actual.scheduler_name == name else actual.scheduler_name
        if recorded.get("schedulerName", "") != new_name:
            raise _MismatchError(f"schedulerName: recorded {recorded}, ours {actual}")
        if recorded.get("runtimeClassName", "") != actual.runtime_class:
            raise _MismatchError(f"runtimeClassName: recorded {recorded}, ours {actual}")
        if recorded.get("annotations", {}) != dict(actual.annotations):
            raise _MismatchError(f"annotations: recorded {recorded}, ours {actual}")
        spec = actual.spec or pod.spec
        for container in (*spec.init_containers, *spec.containers):
            changed = recorded.get("containers", {}).get(container.name, {})
            if "limits" in changed:
                limits = {k: v for k, v in nano(dict(container.limits)).items() if v}
                expected = schema_quantities(changed["limits"])
                if limits != expected:
                    raise _MismatchError(f"limits: recorded {expected}, ours {limits}")
            added = {f"{n}={v}" for c, n, v in actual.environment if c == container.name}
            defaults = {f"{n}={v}" for c, n, v in actual.default_environment if c == container.name}
            added |= {entry for entry in defaults if entry.partition("=")[0] not in json.dumps(raw)}
            if not added <= set(changed.get("env", ())):
                raise _MismatchError(f"env: recorded {changed.get('env')}, ours {added}")

    def _filter(self, pod: Pod, step: Json) -> FilterDecision:
        if step["nodes"] is None:
            raise KnownDifferenceError("crash")
        decision = self.live.filter(pod, step["nodes"], now_s=NOW_S)
        self._run_commands((*decision.commands, *decision.events))
        if decision.patch is not None:
            self._patch_pod(decision.patch)
            if step.get("bind", True):
                self._mark_running(pod, decision.node or "")
        return decision

    def _mark_running(self, pod: Pod, node: str) -> None:
        stored = self.pods[pod.key]
        annotations = {**stored.annotations, BIND_PHASE: "success", BIND_TIME: str(int(NOW_S))}
        self._store_pod(
            structs.replace(stored, annotations=annotations, node_name=node, phase="Running")
        )

    def _bind(self, step: Json) -> str | None:
        namespace, _, name = step["pod"].partition("/")
        pod = self.pods.get(step["pod"])
        uid = "unknown" if pod is None else pod.uid
        if self.bind_errors.get(uid) == "" and uid in self.live.allocations:
            raise KnownDifferenceError("reserved")
        self.bind_errors.pop(uid, None)
        was_reserved = uid in self.live.pods.reservations
        self._run_commands(
            self.live.bind(uid=uid, namespace=namespace, name=name, node=step["node"], now_s=NOW_S)
        )
        error = self.bind_errors.get(uid)
        if pod is not None and error == "":
            # The recordings have no kubelet, whose report would precede the next bind.
            self.live.admissions.on_admitted(structs.replace(pod, node_name=step["node"]))
        if pod is not None and error and was_reserved and step["node"] in self.nodes:
            self._restore_reservation(pod)
        return error

    def _restore_reservation(self, pod: Pod) -> None:
        """Check that a failed bind released its devices, then reserve them again as HAMi has them.

        This is the difference "failed bind". Undoing it keeps the rest of the scenario comparable.
        """
        if pod.uid in self.live.allocations:
            raise _MismatchError(f"{pod.key} holds devices after a failed bind")
        self._run_commands(self.live.delete_pod(pod.uid, now_s=NOW_S))
        self._store_pod(pod)

    def _update_pod_status(self, step: Json) -> None:
        pod = self.pods.get(step["pod"])
        if pod is None:
            return
        status = step.get("status", {})
        inits = status.get("initContainerStatuses")
        is_done = inits is not None and bool(inits) and all(map(_has_ended, inits))
        self._store_pod(
            structs.replace(
                pod,
                phase=status.get("phase", pod.phase),
                is_init_done=pod.is_init_done if inits is None else is_done,
                is_terminating=step.get("terminating", pod.is_terminating),
            )
        )

    def _update_node(self, step: Json) -> None:
        node = self.nodes[step["node"]]
        for field, parent in (
            ("annotations", "metadata"),
            ("labels", "metadata"),
            ("capacity", "status"),
            ("allocatable", "status"),
        ):
            target = node[parent].setdefault(field, {})
            target |= {key: _expand_time(text) for key, text in step.get(field, {}).items()}
            node[parent][field] = {key: text for key, text in target.items() if text is not None}
        self._store_node(node)

    def _set_quota(self, quota: Json) -> None:
        self.limits.set(quota)
        self._sync_limits()

    def _sync_limits(self) -> None:
        # `hami_quotas` reproduces how HAMi tracks limits.
        self.live.set_quota_limits(self.limits.scaled())

    # The API server

    def _store_pod(self, pod: Pod) -> None:
        self.pods[pod.key] = pod
        self._run_commands(self.live.update_pod(pod, now_s=NOW_S))

    def _store_node(self, node: dict[str, Any]) -> None:
        name = node["metadata"]["name"]
        annotations = node["metadata"].setdefault("annotations", {})
        annotations |= {key: _expand_time(text) for key, text in annotations.items()}
        self.nodes[name] = node
        self.versions[name] += 1
        decoded = to_node(msgspec.json.decode(json.dumps(node), type=schema.Node), self.cache)
        version = str(self.versions[name])
        decoded = self._without_unanswered(decoded)
        self._run_commands(self.live.update_node(decoded, now_s=NOW_S, version=version))

    def _without_unanswered(self, node: Node) -> Node:
        """Hide the registrations that HAMi 2.10 reads only once their handshake has been answered.

        Like 2.11, we need no answer if the kubelet counts the devices. Undoing that difference keeps
        these scenarios comparable.
        """
        annotations = dict(node.annotations)
        for entry in self.recorded_families:
            for kind in entry.family.registrations() if entry.is_reread_on_report else ():
                if REQUESTING not in annotations.get(kind.handshake, ""):
                    self.answered.add((node.name, kind.handshake))
                elif (node.name, kind.handshake) not in self.answered and kubelet_count(kind, node):
                    annotations.pop(kind.source, None)
        return structs.replace(node, annotations=annotations)

    def _run_commands(self, commands: Commands) -> None:
        queue = list(commands)
        while queue:
            command = queue.pop(0)
            outcome = self._execute(command)
            bind = getattr(command, "bind", "")
            if bind and outcome is not None:
                queue += self.live.outcome(bind, outcome, now_s=NOW_S)

    def _execute(self, command: Command) -> CommandResult | None:
        match command:
            case AnswerBind():
                self.bind_errors[command.uid] = command.error
                return None
            case RecordEvent():
                severity = "Warning" if command.is_warning else "Normal"
                self.events.append(f"{severity} {command.reason} {command.message}")
                return None
            case PatchNode():
                return self._patch_node(command)
            case PatchPod():
                # Part of the difference "failed bind": HAMi leaves the phase and time on the pod.
                kept = {key: self.written.get(key) for key in (BIND_PHASE, BIND_TIME)}
                self.written |= command.annotations
                self.written |= {key: text for key, text in kept.items() if text}
                return self._patch_pod(command)
            case ReadNode():
                annotations = self.nodes[command.name]["metadata"].get("annotations", {})
                return NodeRead(annotations=annotations, version=str(self.versions[command.name]))
            case ReadPod():
                return self._read_pod(f"{command.namespace}/{command.name}")
            case _:
                assert isinstance(command, CreateBinding), command
                return self._create_binding(command)

    def _patch_node(self, command: PatchNode) -> CommandResult:
        annotations = self.nodes[command.name]["metadata"].setdefault("annotations", {})
        annotations |= command.annotations
        for key, text in command.annotations.items():
            if text is None:
                del annotations[key]
        self.versions[command.name] += 1
        version = str(self.versions[command.name])
        if not command.bind:
            self._store_node(self.nodes[command.name])
        return CommandSucceeded(version=version)

    def _patch_pod(self, command: PatchPod) -> CommandResult:
        pod = next(pod for pod in self.pods.values() if pod.uid == command.uid)
        annotations = {**pod.annotations, **command.annotations}
        remaining = {key: text for key, text in annotations.items() if text is not None}
        self._store_pod(structs.replace(pod, annotations=remaining))
        return CommandSucceeded()

    def _read_pod(self, key: str) -> CommandResult:
        pod = self.pods.get(key)
        if pod is None:
            return CommandFailed(fault=FailureKind.NOT_FOUND, message="not found")
        return PodRead(
            is_finished=pod.is_finished, node=pod.node_name, is_admitted=bool(pod.started)
        )

    def _create_binding(self, command: CreateBinding) -> CommandResult:
        if command.name.startswith("unbindable"):
            return CommandFailed(fault=FailureKind.OTHER, message="binding rejected")
        return CommandSucceeded()

    # Comparing

    def _differences(self, step: Json, result: Any, outcome: Json) -> list[str]:
        pairs: list[tuple[str, object, object]] = []
        match step["do"]:
            case "schedule" | "retry":
                pairs += self._filter_pairs(result, outcome)
            case "bind":
                pairs += self._bind_pairs(result, step, outcome)
            case _:
                pass
        if outcome["result"] not in {"denied", "absent"}:
            pairs += self._state_pairs(outcome)
        if "devices" in outcome:
            pairs += self._device_pairs(outcome["devices"])
        if "events" in outcome:
            # Our events show scores without their sign.
            unsigned = [event.replace(":-", ":") for event in outcome["events"]]
            # HAMi has no warning for a pod that is created with a node name.
            ours = [event for event in self.events if "without a device allocation" not in event]
            pairs.append(("events", unsigned, sorted(ours)))
        return [f"{field}: recorded {a!r}, ours {b!r}" for field, a, b in pairs if a != b]

    def _state_pairs(self, outcome: Json) -> list[tuple[str, object, object]]:
        quota = self.limits.recorded_form(self.live.ledger.quotas)
        return [
            ("usage", without_profiles(outcome["usage"]), self._usage()),
            ("quota", _nonempty_quotas(outcome["quota"]), _nonempty_quotas(quota)),
        ]

    def _filter_pairs(self, result: Any, outcome: Json) -> list[tuple[str, object, object]]:
        pairs: list[tuple[str, object, object]] = [
            ("result", outcome["result"], _result_name(result))
        ]
        if not isinstance(result, FilterDecision) or outcome["result"] != _result_name(result):
            return pairs
        pairs.append(("node", outcome.get("node"), result.node))
        pairs.append(("failedNodes", outcome.get("failedNodes", {}), dict(result.refusals)))
        pairs.append(("error", outcome.get("error", ""), result.error))
        if result.patch is not None:
            pairs.append(("labels", outcome["labels"], dict(result.patch.labels)))
            actual = {
                key: text for key, text in result.patch.annotations.items() if text is not None
            }
            forms = [self._forms(side) for side in (outcome["annotations"], actual)]
            pairs.append(("annotations", forms[0], forms[1]))
        return pairs

    def _forms(self, annotations: Mapping[str, Any]) -> dict[str, object]:
        return comparable(annotations, self.recorded_families, is_any_order=self.is_any_order)

    def _bind_pairs(
        self, result: Any, step: Json, outcome: Json
    ) -> list[tuple[str, object, object]]:
        del step
        annotations = self._forms(self.written)
        return [
            ("error", outcome.get("error", ""), result),
            ("locks", _recorded_locks(outcome), _node_locks(self.nodes)),
            ("annotations", outcome.get("annotations", {}), annotations),
        ]

    def _device_pairs(self, devices: Json) -> list[tuple[str, object, object]]:
        pairs: list[tuple[str, object, object]] = []
        for name, entry in product(self.nodes, self.recorded_families):
            inventory = self._inventories(name).get(entry.family.name)
            recorded = recorded_devices(devices.get(name, {}), entry)
            actual = [] if inventory is None else recorded_form(inventory)
            pairs.append((f"devices of {name}", recorded, actual))
        return pairs

    def _inventories(self, name: str) -> Any:
        row = self.live.ledger.rows.get(name)
        return {} if row is None else self.live.ledger.inventories_at(row)

    def _usage(self) -> dict[str, Any]:
        self.live.ledger.check()
        return usage_of(self.live.ledger)

    # Known differences

    def _raise_if_known(self, step: Json, result: Any, outcome: Json) -> None:
        """Raise the known difference that applies to the step, if any."""
        rule = self._hardware_rule(step, result, outcome) or self._rule(step, result, outcome)
        if rule:
            raise KnownDifferenceError(rule)

    def _hardware_rule(self, step: Json, result: Any, outcome: Json) -> str:
        """Explain the first difference; the later ones follow from it."""
        if step["do"] in FILTER_STEPS:
            pairs = self._filter_pairs(result, outcome)
        else:
            pairs = self._device_pairs(outcome["devices"]) if "devices" in outcome else []
        pairs += self._state_pairs(outcome) if "usage" in outcome else []
        first = next((pair for pair in pairs if pair[1] != pair[2]), ("events", None, None))
        return HardwareDifferences(self.scenario, step, self._filtered_pod(step)).explain(*first)

    def _filtered_pod(self, step: Json) -> Pod | None:
        if step["do"] == "schedule":
            return to_pod(schema_pod(step["pod"]), self.cache)
        return self.pods.get(step["pod"]) if step["do"] == "retry" else None

    def _rule(self, step: Json, result: Any, outcome: Json) -> str:
        texts = " ".join(result.refusals.values()) if isinstance(result, FilterDecision) else ""
        for part, rule in (
            ("device registration malformed", "malformed registration"),
            ("unreadable", "unreadable"),
            ("expected an integer from", "invalid quantity"),
        ):
            if part in texts:
                return rule
        if outcome["result"] == "passed" and _result_name(result) in {"placed", "refused"}:
            return "spelling"
        if step["do"] == "bind":
            return _bind_rule(result or "") or self._lock_rule(step)
        if "devices" in outcome:
            return self._registration_rule(outcome["devices"])
        return (
            self._kubelet_rule(step, result, outcome)
            or self._node_rule(result, outcome)
            or self._request_rule(step, result, outcome)
            or self._pod_rule()
        )

    def _request_rule(self, step: Json, result: Any, outcome: Json) -> str:
        pod = self._filtered_pod(step)
        if pod is None or not isinstance(result, FilterDecision):
            return ""
        if (
            _result_name(result) == outcome["result"] == "refused"
            and len(self.live.class_of(pod).device_requests) > 1
        ):
            return "several families in a pod"
        return request_difference(pod)

    def _kubelet_rule(self, step: Json, result: Any, outcome: Json) -> str:
        """Return the known difference that the kubelets' own counts explain."""
        pod = self._filtered_pod(step)
        if pod is None or not isinstance(result, FilterDecision):
            return ""
        if result.node is not None and not self._inventories(result.node):
            return "stock plugin"
        if (node := outcome.get("node")) != result.node and node in self.live.nodes.miscounted:
            return "missing slots"
        recorded = outcome.get("failedNodes", {})
        changed = {
            name: text for name, text in result.refusals.items() if text != recorded.get(name)
        }
        if changed and all(text.endswith(STOCK_PLUGIN) for text in changed.values()):
            return "stock plugin"
        rejected = (name for name, text in changed.items() if text.startswith("Insufficient "))
        affected = {*outcome.get("scores", ()), *rejected} & self.nodes.keys()
        stored = self.pods.get(pod.key, pod)
        is_counted = any(self._exceeds_allocatable(stored, name) for name in affected)
        return "kubelet count" if is_counted else ""

    def _exceeds_allocatable(self, pod: Pod, name: str) -> bool:
        """Return whether a node's kubelet would fail the pod for a device resource."""
        total = Counter(pod_requests(pod.spec))
        for other in self.pods.values():
            is_there = (other.node_name or other.annotations.get(NODE)) == name
            if is_there and other.uid != pod.uid and not other.is_finished:
                total.update(pod_requests(other.spec))
        allocatable = self.nodes[name]["status"].get("allocatable", {})
        return any(
            0 < parse(allocatable.get(resource, "0")).value() < total[resource]
            for resource in pod_requests(pod.spec)
            if "/" in resource
        )

    def _node_rule(self, result: Any, outcome: Json) -> str:
        """Return the known difference that the devices of the candidate nodes explain."""
        fitting = outcome.get("scores", ())
        if any(holder.blocked and holder.node in fitting for holder in self.live.allocations.all()):
            return "unreadable"
        if _result_name(result) == "placed" and result.node in fitting:
            is_shared = any(len(self._inventories(name)) > 1 for name in fitting)
            return "several families on a node" if is_shared else ""
        if _result_name(result) != "refused":
            return ""
        reworded = {
            name: TOO_FEW if text == NODE_UNREGISTERED and self._inventories(name) else text
            for name, text in result.refusals.items()
        }
        is_reworded = result.refusals != reworded == outcome.get("failedNodes")
        return "registered by others" if is_reworded else ""

    def _lock_rule(self, step: Json) -> str:
        pod = self.pods.get(step["pod"])
        if pod is None or not self.live.class_of(pod).device_requests:
            return ""
        apps = structs.replace(pod.spec, init_containers=())
        return (
            "init lock"
            if not self.live.class_of(structs.replace(pod, spec=apps)).device_requests
            else ""
        )

    def _registration_rule(self, devices: Json) -> str:
        """Return the known difference that explains a node's inventory."""
        for (name, node), entry in product(self.nodes.items(), self.recorded_families):
            allocatable = node["status"].get("allocatable", {})
            counts = {allocatable.get(count, "0") for _, count in entry.registers.values()}
            is_listed = any(count in allocatable for _, count in entry.registers.values())
            if (
                counts == {"0"}
                and (is_listed or any(entry.handshakes))
                and recorded_devices(devices.get(name, {}), entry)
            ):
                is_registered = entry.family.name in self._inventories(name)
                return "registration at once" if is_registered else "flapping"
        return self._pod_rule()

    def _pod_rule(self) -> str:
        """Return a known accounting difference that applies to any pod."""
        if self.has_cordoned:
            return "cordon at once"
        for pod in self.pods.values():
            rule = _rule_of(pod)
            if rule:
                return rule
        return ""


class _MismatchError(Exception):
    """A comparison failed in the middle of a step."""


def _rule_of(pod: Pod) -> str:
    annotations = pod.annotations
    node = annotations.get("hami.io/vgpu-node")
    if pod.is_finished or node is None:
        return ""
    if pod.node_name and pod.node_name != node:
        return "elsewhere"
    if annotations.get(BIND_PHASE) == "failed" and not pod.node_name:
        return "failed bind"
    if pod.is_terminating:
        return "terminating"
    if pod.spec.init_containers:
        return "init ended" if pod.is_init_done else "padding"
    return ""


def _bind_rule(error: str) -> str:
    if "has been locked" in error:
        return "ownerless lock"
    if "reserved" in error or "already being bound" in error:
        return "reserved"
    if "parsing time" in error or "malformed lock" in error:
        return "malformed lock"
    return "waits" if "contention" in error else ""


def _result_name(result: Any) -> str:
    match result:
        case None:
            return "absent"
        case AdmissionDecision():
            return "denied"
        case FilterDecision(error=error) if error:
            return "error"
        case FilterDecision(passes=True):
            return "passed"
        case FilterDecision(node=None):
            return "refused"
        case _:
            return "placed"


def _submitted(pod: Pod, raw: Json) -> SubmittedPod:
    spec = raw["spec"]
    containers = [*spec.get("initContainers", ()), *spec.get("containers", ())]
    privileged = (
        item["name"] for item in containers if (item.get("securityContext") or {}).get("privileged")
    )
    return SubmittedPod(
        pod=pod,
        scheduler_name=spec.get("schedulerName", ""),
        privileged=next(privileged, ""),
        has_runtime_class=bool(spec.get("runtimeClassName")),
    )


def _first_outcome(step: Json) -> Json:
    outcome: Json = step["outcome"] if "outcome" in step else step["outcomes"][0]["outcome"]
    return outcome


def _has_ended(status: Json) -> bool:
    ended = (status.get("state") or {}).get("terminated")
    return ended is not None and ended.get("exitCode", 0) == 0


def _expand_time(text: str | None) -> str | None:
    if text is None:
        return None
    match = re.match(r"<now(?:-(\d+)m)?>", text)
    if match is None:
        return text
    moment = datetime.fromtimestamp(NOW_S - 60 * int(match[1] or 0), UTC)
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ") + text[match.end() :]


def _node_locks(nodes: Json) -> Json:
    locks = {name: _locks(node["metadata"]["annotations"]) for name, node in nodes.items()}
    return {name: held for name, held in locks.items() if held}


def _recorded_locks(outcome: Json) -> Json:
    return {name: _locks(annotations) for name, annotations in outcome["locks"].items()}


def _locks(annotations: Json) -> dict[str, str]:
    return {key: _masked(text) for key, text in annotations.items() if key.endswith(".lock")}


def _masked(lock: str) -> str:
    return re.sub(r"^(<time>|\d[^,]*)", "<time>", lock)


def _nonempty_quotas(quota: Json) -> dict[str, Any]:
    """Return quotas without what is neither used nor limited."""
    filtered = {
        namespace: {
            name: entry for name, entry in entries.items() if entry.get("used") or "limit" in entry
        }
        for namespace, entries in quota.items()
    }
    return {namespace: entries for namespace, entries in filtered.items() if entries}


def schema_quantities(limits: Mapping[str, str]) -> dict[str, int]:
    """Return quantities by value, zero ones left out."""
    amounts = nano({name: parse(text) for name, text in limits.items()})
    return {name: value for name, value in amounts.items() if value}
