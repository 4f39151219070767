"""Decides which preStop hooks become ours, what each waits for, and the times that follow."""

import math
import re
from contextlib import suppress
from copy import deepcopy
from typing import Any, Final
from urllib.parse import parse_qsl

import msgspec

from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.server_container import ServerContainer, recognized_servers
from springtide.replicas.apps.inject.signal_hook import HOOK_NAME, needs_signal
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.apps.manifests.patch import PRESTOP
from springtide.replicas.model.limits import DRAIN_S_MAX
from springtide.replicas.wire.workload_schema import WorkloadContainer, WorkloadPodSpec
from springtide.wire.k8s.controllers.fields import merge, nest

_READING_S: Final = 5
"""The time for a last reading after a least wait."""
_DEADLINE: Final = "progressDeadlineSeconds"
_DEADLINE_S: Final = 600
_DEADLINE_S_MAX: Final = 2**31 - 1
_GRACE: Final = "terminationGracePeriodSeconds"
_SLEEP: Final = re.compile(r"(?:exec )?(?:\S*/)?sleep (\d{1,9}(?:\.\d+)?|infinity)([smh]?)")
_SIDE_EFFECT: Final = re.compile(r"[<$`]|>(?!>? *(/proc/1/fd/|&)[12])")
"""An `echo` may write to the log, but any other file may tell the application something."""
_UNIT_S: Final = {"": 1, "s": 1, "m": 60, "h": 3600}


class HookPlan(msgspec.Struct, kw_only=True):
    """`queries` has the parameters of a container's hook besides its timeout.

    The hooks of the `signalled` containers also send SIGTERM. `delay_s` is the longest `sleep`.
    """

    timeout_s_min: int = 0
    delay_s: int = 0
    queries: dict[str, str] = {}
    signalled: list[str] = []
    notes: list[str] = []


def plan_hooks(chart: Chart, drain_s: int, *, is_default: bool, has_proxy: bool) -> HookPlan:
    """A default `drain_s` grows to the server's own timeout, and one that the user has set stays."""
    plan = HookPlan()
    own_drains = {s.container.name: _own_drain_s(s) for s in recognized_servers(chart)[::-1]}
    for container in chart.pod.applications:
        name, delay_s = container.name, _delay_s(chart, container)
        if delay_s is None:
            continue
        query, rest_s = f"&delay={delay_s}" if delay_s else "", _READING_S
        if delay_s:
            plan.notes.append(f"The hook of {name} waits at least {delay_s} s, as its sleep did.")
        own_drain_s = own_drains.get(name, 0)
        drains_itself = own_drain_s > 0 and own_drain_s >= drain_s
        if drains_itself:
            rest_s = own_drain_s if is_default else drain_s
        if drains_itself and not has_proxy:
            # Only SIGTERM makes it refuse the requests of clients that keep their connections.
            query += "&until=proxies"
            plan.notes.append(
                f"{name} drains itself for up to {rest_s} s, so its hook waits only for the proxies."
            )
        elif own_drain_s > 0 and not has_proxy:
            plan.notes.append(
                f"The hook of {name} waits for the work, as its own {own_drain_s} s do not cover {drain_s} s."
            )
        if needs_signal(Launch(chart, container)):
            plan.signalled.append(name)
            plan.notes.append(
                f"The hook of {name} also sends SIGTERM, which its script may hold back."
            )
        plan.queries[name] = query
        plan.delay_s = max(plan.delay_s, delay_s)
        plan.timeout_s_min = min(max(plan.timeout_s_min, delay_s + rest_s), int(DRAIN_S_MAX))
    return plan


def _own_drain_s(server: ServerContainer) -> int:
    with suppress(ValueError):
        if server.launch.gets_sigterm:
            return min(map(int, server.sure_values(server.known.own_drain)), default=0)
    return 0


def _delay_s(chart: Chart, container: WorkloadContainer) -> int | None:
    """Return the least wait of the container's hook, or None if that does more than wait."""
    hook = container.lifecycle.pre_stop
    if (query := _our_query(hook)) is not None:
        return query.get("delay", 0)
    sleep_s = _sleep_s(chart, hook) if hook else 0
    # The grace period ended a longer sleep.
    return sleep_s and min(sleep_s, own_grace_s(chart.pod), int(DRAIN_S_MAX))


def _sleep_s(chart: Chart, hook: Document) -> int | None:
    match hook:
        case {"sleep": {"seconds": int(seconds)}}:
            return max(seconds, 0)
        case {"exec": {"command": [*words]}} if not _SIDE_EFFECT.search(str(words)):
            commands = Launch(chart, WorkloadContainer(command=tuple(words))).commands
            sleeps = [
                _SLEEP.fullmatch(" ".join(c.words))
                for c in commands
                if c.name not in {"echo", "true"}
            ]
            if sleeps and all(sleeps):
                return math.ceil(
                    min(sum(float(s[1]) * _UNIT_S[s[2]] for s in sleeps if s), DRAIN_S_MAX)
                )
    return None


def _our_query(hook: Any) -> dict[str, int] | None:
    """Return the times in a hook that calls the sidecar."""
    match hook:
        case {"httpGet": {"path": str(path)}} if path.partition("?")[0] == PRESTOP:
            pairs = parse_qsl(path.partition("?")[2])
            return {name: int(value) for name, value in pairs if re.fullmatch(r"\d{1,9}", value)}
        case {"exec": {"command": [*_, name, _, path]}} if name == HOOK_NAME:
            return _our_query({"httpGet": {"path": path}})
        case _:
            return None


def hook_timeout_s(pod: WorkloadPodSpec) -> int:
    queries = (_our_query(container.lifecycle.pre_stop) for container in pod.long_running)
    return max((query.get("timeout", 0) for query in queries if query), default=0)


def own_grace_s(pod: WorkloadPodSpec) -> int:
    """Return the time that the application has after SIGTERM: the grace period without our hook's."""
    return max(pod.termination_grace_period_seconds - hook_timeout_s(pod), 0)


def has_own_caller(pod: WorkloadPodSpec) -> bool:
    """Return whether a hook that is kept calls the sidecar, and names no timeout."""
    scripts = (str(container.lifecycle.pre_stop.get("exec")) for container in pod.applications)
    return any(PRESTOP in script and "timeout=" not in script for script in scripts)


def remove_hooks(workload: Document, pod: WorkloadPodSpec, plan: HookPlan) -> Document:
    """Return the workload without the hooks that ours replace, and with its own grace period."""
    result = deepcopy(workload)
    spec = result["spec"]["template"]["spec"]
    spec[_GRACE] = own_grace_s(pod)
    for entry in (*spec["containers"], *(spec.get("initContainers") or ())):
        hook = (entry.get("lifecycle") or {}).get("preStop")
        is_sidecar = pod.sidecar is not None and entry["name"] == pod.sidecar.name
        if hook and (
            entry["name"] in plan.queries or (is_sidecar and _our_query(hook) is not None)
        ):
            # The null removes the old handler from an object that kubectl did not apply.
            entry["lifecycle"]["preStop"] = dict.fromkeys(hook)
    return result


def keep_times(workload: Document, before: WorkloadPodSpec) -> Document:
    """Keep the longer grace period from delaying a restart, or from failing an update."""
    # Without a grace period of its own, a failed probe would wait for the pod's.
    containers = [
        {"name": container.name}
        | {
            name: {_GRACE: max(own_grace_s(before), 1)}
            for name, probe in (
                ("livenessProbe", container.liveness_probe),
                ("startupProbe", container.startup_probe),
            )
            if probe and _GRACE not in probe
        }
        for container in before.containers
    ]
    result: Document = merge(workload, nest("spec.template.spec.containers", containers))
    # Without a spare device, a new pod starts only once an old one has drained.
    deadline_s = result["spec"].get(_DEADLINE) or 0
    if result["kind"] == "Deployment" and isinstance(deadline_s, int):
        own_s = max(deadline_s - hook_timeout_s(before), 0) or deadline_s or _DEADLINE_S
        drain_s = result["spec"]["template"]["spec"][_GRACE] - own_grace_s(before)
        result["spec"][_DEADLINE] = min(own_s + drain_s, _DEADLINE_S_MAX)
    return result
