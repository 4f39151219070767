"""Publishes the controller's state in the status ConfigMap and as gauges, and restores it."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from itertools import islice, starmap
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.explanations import kept_node
from springtide.apps.autoscaler.metrics import set_all
from springtide.apps.autoscaler.simulation_types import Simulation
from springtide.apps.autoscaler.stored_templates import TemplateStore
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import CONFIG_MAP, CONFIG_MAPS, NotFoundError, ObjectRef
from springtide.engine.autoscaler.ownership import Ownership
from springtide.engine.autoscaler.registry import ClusterRegistry, GroupBackoff, NodeState
from springtide.engine.autoscaler.scale_up_check import ScaleUpChecker
from springtide.model.config_map import ConfigMap
from springtide.model.own_instances import OwnInstances
from springtide.model.provider import API_CALL_ERROR, ProviderGroup, ScaleUpFailure
from springtide.wire import published_groups, stored_templates
from springtide.wire.autoscaler_status import (
    DRIFTS_KEY,
    GANGS_KEY,
    KEY,
    OWN_KEY,
    PAUSED_KEY,
    PROVIDER_KEY,
    WRITER,
    AutoscalerStatus,
    DriftTimers,
    KeptNode,
    PendingPods,
    Problem,
    RequestStatus,
    ScopeStatus,
    StatusCondition,
    StoredBackoff,
    decode_checks,
    decode_drift_timers,
    decode_own_instances,
    decode_pool_failures,
    decode_status,
    encode_checks,
    encode_drift_timers,
    encode_own_instances,
    encode_pool_failures,
    encode_status,
)
from springtide.wire.errors import DocumentError

HEARTBEAT_S: Final = 60.0
"""An unchanged status is written this often."""
_MESSAGE_CHARS_MAX: Final = 500
_PENDING_MAX: Final = 20
_KEPT_NODES_MAX: Final = 50
_PROBLEMS_MAX: Final = 100
_TRUNCATED: Final = "<truncated>"


class StatusPublisher:
    """Owns the status ConfigMap `name`. `kept` says by group why an instance is not deleted."""

    def __init__(
        self,
        context: AutoscalerContext,
        registry: ClusterRegistry,
        checker: ScaleUpChecker,
        name: str,
        kept: Mapping[str, str],
        *,
        templates: TemplateStore,
        ownership: Ownership,
    ) -> None:
        self.provider_state = ""
        self.gang_scale_ups = ""
        self.drift_timers: Mapping[str, DriftTimers] = {}
        self._context = context
        self._registry = registry
        self._checker = checker
        self._name = name
        self._kept = kept
        self._templates = templates
        self._ownership = ownership
        self._own_records: dict[str, OwnInstances] = {}
        self._own_text = ""
        self._written, self._written_s = AutoscalerStatus(), 0.0
        self._stored: dict[str, str | None] = {}
        self._transitions: dict[tuple[str, str], tuple[str, str]] = {}
        self._is_restored = not context.settings.writes_status

    async def restore(self) -> None:
        """Resume the backoffs, checks and templates of the previous leader, once. Raises `ClusterError`."""
        if self._is_restored:
            return
        namespace = self._context.settings.namespace
        try:
            stored = await self._context.cluster.read(CONFIG_MAP, self._name, namespace=namespace)
            self.provider_state = stored.data.get(PROVIDER_KEY, "")
            self.gang_scale_ups = stored.data.get(GANGS_KEY, "")
            self._restore_key(stored, stored_templates.KEY, self._templates.restore)
            self._restore_key(stored, OWN_KEY, self._restore_own_instances)
            self._restore_key(stored, DRIFTS_KEY, self._restore_drift_timers)
            status = decode_status(stored.data.get(KEY, ""), self._name)
            for name, backoff in status.backoffs.items():
                if not _outlasts_leader(backoff.error_code):
                    continue
                self._registry.backoffs[name] = GroupBackoff(
                    failure=ScaleUpFailure(code=backoff.error_code, message=backoff.error_message),
                    duration_s=backoff.seconds,
                    until_s=backoff.until,
                )
            self._restore_pool_failures(status)
            now_s = self._context.wall_clock.unix_s()
            self._checker.restore(decode_checks(status, self._name), now_s)
        except NotFoundError:
            pass
        except DocumentError as error:
            self._context.log("status_replaced", level="warning", message=str(error))
        self._is_restored = True

    def _restore_pool_failures(self, status: AutoscalerStatus) -> None:
        try:
            self._registry.pool_failures.update(decode_pool_failures(status, self._name))
        except DocumentError as error:
            self._context.log("status_replaced", level="warning", message=str(error))

    def _restore_key(self, stored: ConfigMap, key: str, restore: Callable[[str], None]) -> None:
        """A key that cannot be read costs none of the others."""
        try:
            if text := stored.data.get(key):
                restore(text)
        except DocumentError as error:
            self._context.log("status_replaced", level="warning", message=str(error))

    def _restore_drift_timers(self, text: str) -> None:
        self.drift_timers = decode_drift_timers(text, self._name)

    def _restore_own_instances(self, text: str) -> None:
        stored = decode_own_instances(text, self._name)
        self._own_records, self._own_text = stored.groups, text
        self._ownership.restore(stored.groups, self._context.wall_clock.unix_s() - stored.time)

    def _encode_own_instances(self) -> str | None:
        if (records := self._ownership.records) != self._own_records:
            self._own_records = dict(records)
            self._own_text = encode_own_instances(records, self._context.wall_clock.unix_s())
        return self._own_text or None

    async def publish(
        self,
        simulation: Simulation,
        paused: str,
        now_s: float,
        *,
        groups: str | None,
        is_shared: bool,
        requests: Sequence[RequestStatus] = (),
        buffers: Sequence[RequestStatus] = (),
        problems: Sequence[Problem] = (),
    ) -> None:
        """Update the gauges and the ConfigMap. Raises `ClusterError`.

        The other keys are sent only when they have changed. If the ConfigMap `is_shared` with another
        autoscaler, that one's status is left alone.
        """
        context = self._context
        status = replace(
            self._build(simulation, paused, now_s),
            provisioning_requests=tuple(
                replace(item, message=_truncate(item.message)) for item in requests[:_PENDING_MAX]
            ),
            omitted_requests=len(requests[_PENDING_MAX:]),
            capacity_buffers=tuple(
                replace(item, message=_truncate(item.message)) for item in buffers[:_PENDING_MAX]
            ),
            omitted_buffers=len(buffers[_PENDING_MAX:]),
            problems=tuple(
                replace(item, message=_truncate(item.message)) for item in problems[:_PROBLEMS_MAX]
            ),
        )
        stored = {
            published_groups.KEY: groups,
            stored_templates.KEY: self._templates.encode(),
            OWN_KEY: self._encode_own_instances(),
            DRIFTS_KEY: encode_drift_timers(self.drift_timers) or None,
        }
        is_unchanged = status == self._written and stored == self._stored
        if is_unchanged and now_s < self._written_s + HEARTBEAT_S:
            return
        self._set_gauges(status)
        if self._is_restored and context.settings.writes_status and context.may_write:
            text = encode_status(self._with_times(status, now_s))
            data = {PAUSED_KEY: text} if is_shared else {KEY: text, PAUSED_KEY: None}
            changed = {k: text for k, text in stored.items() if self._stored.get(k, "") != text}
            result = await self._write(data | changed, stored)
            # The next loop restores what another writer has changed.
            stored = {key: result.data.get(key) for key in stored}
        self._written, self._written_s, self._stored = status, now_s, stored

    async def save_provider_state(self, text: str) -> None:
        """Store the provider's document at once. Raises `ClusterError`."""
        if self._context.settings.writes_status:
            await self._write({PROVIDER_KEY: text or None}, {})
        self.provider_state = text

    async def save_gang_scale_ups(self, text: str) -> None:
        """Store that document at once, if it has changed. Raises `ClusterError`."""
        context = self._context
        if text != self.gang_scale_ups and context.settings.writes_status and context.may_write:
            await self._write({GANGS_KEY: text or None}, {})
            self.gang_scale_ups = text

    async def save_own_instances(self) -> None:
        """Store what we have launched at once. Raises `ClusterError`."""
        if self._context.settings.writes_status:
            text = self._encode_own_instances()
            await self._write({OWN_KEY: text}, {})
            self._stored[OWN_KEY] = text

    async def _write(
        self, change: Mapping[str, str | None], unchanged: Mapping[str, str | None]
    ) -> ConfigMap:
        """Patch the ConfigMap, or create it with the `unchanged` keys too."""
        cluster, namespace = self._context.cluster, self._context.settings.namespace
        target = ObjectRef(resource=CONFIG_MAPS, name=self._name, namespace=namespace)
        try:
            return await cluster.patch_data(target, change)
        except NotFoundError:
            documents = {PROVIDER_KEY: self.provider_state, GANGS_KEY: self.gang_scale_ups}
            data = {**documents, **unchanged, **change}
            values = {key: value for key, value in data.items() if value}
            return await cluster.create_config_map(
                ConfigMap(namespace=namespace, name=self._name, data=values)
            )

    def _build(self, simulation: Simulation, paused: str, now_s: float) -> AutoscalerStatus:
        registry = self._registry
        unneeded = Counter(simulation.unneeded.values())
        is_scaling = any(map(registry.is_scaling_up, registry.groups))
        return AutoscalerStatus(
            autoscaler_status="Running",
            message=_truncate(paused),
            writer=WRITER,
            cluster_wide=ScopeStatus(
                health=_health(registry.counts, is_healthy=registry.is_cluster_healthy),
                scale_up=StatusCondition(status="InProgress" if is_scaling else "NoActivity"),
                scale_down=replace(
                    _scale_down(unneeded.total()), unremovable=dict(simulation.unremovable)
                ),
            ),
            node_groups=tuple(self._group(name, unneeded[name], now_s) for name in registry.groups),
            backoffs={
                name: StoredBackoff(
                    until=backoff.until_s,
                    seconds=backoff.duration_s,
                    error_code=backoff.failure.code,
                    error_message=_truncate(backoff.failure.message),
                )
                for name, backoff in registry.backoffs.items()
                if _outlasts_leader(backoff.failure.code)
            },
            pending_pods=tuple(
                PendingPods(count=len(pods), example=pods[0].key, message=_truncate(message))
                for pods, message in simulation.unhelped[:_PENDING_MAX]
            ),
            idle_nodes=_kept_nodes(starmap(kept_node, simulation.kept_idle.items())),
            omitted_idle_nodes=max(0, len(simulation.kept_idle) - _KEPT_NODES_MAX),
            drifted_nodes=_kept_nodes(simulation.blocked_drifts.values()),
            omitted_drifted_nodes=max(0, len(simulation.blocked_drifts) - _KEPT_NODES_MAX),
            scale_up_checks=encode_checks(self._checker.save()),
            pool_failures=encode_pool_failures(registry.pool_failures),
        )

    def _group(self, name: str, unneeded: int, now_s: float) -> ScopeStatus:
        registry = self._registry
        group, is_healthy = registry.groups[name], registry.is_healthy(name)
        activity, info = "NoActivity", {}
        if backoff := registry.backoff(name, now_s):
            activity, failure = "Backoff", backoff.failure
            info = {"errorCode": failure.code, "errorMessage": _truncate(failure.message)}
        if registry.is_scaling_up(name):
            activity = "InProgress"
        elif not is_healthy:
            activity = "Unhealthy"
        waiting = [
            f"{node.name}: {node.waiting_for}" for node in group.starting if node.waiting_for
        ]
        if size := group.incorrect_size:
            waiting.append(f"{size.current} of {size.expected} nodes are registered")
        return ScopeStatus(
            name=name,
            health=replace(
                _health(group.counts, is_healthy=is_healthy),
                cloud_provider_target=group.target,
                min_size=group.provider_group.group.min_size,
                max_size=group.provider_group.group.max_size,
                size_limit=str(group.provider_group.group.size_limit or ""),
            ),
            scale_up=StatusCondition(
                status=activity,
                backoff_info=info,
                upcoming=registry.arriving(name, now_s),
                waiting_for=waiting[0] if waiting else "",
                warnings=tuple(map(_truncate, self._warnings(group.provider_group, now_s))),
            ),
            scale_down=replace(
                _scale_down(unneeded), waiting_for=_truncate(self._kept.get(name, ""))
            ),
        )

    def _warnings(self, group: ProviderGroup, now_s: float) -> Iterator[str]:
        for mismatch in self._checker.mismatches:
            if mismatch.group == group.name and now_s < mismatch.until:
                until = format_timestamp(mismatch.until)
                yield f"{group.name} adds no node for some pods until {until}. {mismatch.message}"

    def _with_times(self, status: AutoscalerStatus, now_s: float) -> AutoscalerStatus:
        now = datetime.fromtimestamp(now_s, UTC)
        stamp = format_timestamp(now_s)
        previous, self._transitions = self._transitions, {}
        scopes = []
        for scope in (status.cluster_wide, *status.node_groups):
            conditions = {}
            for field in ("health", "scale_up", "scale_down"):
                condition = getattr(scope, field)
                last, since = previous.get((scope.name, field), ("", ""))
                since = since if last == condition.status else stamp
                self._transitions[scope.name, field] = condition.status, since
                conditions[field] = replace(
                    condition, last_probe_time=stamp, last_transition_time=since
                )
            scopes.append(replace(scope, **conditions))
        time = f"{now:%Y-%m-%d %H:%M:%S} +0000 UTC"
        return replace(status, time=time, cluster_wide=scopes[0], node_groups=tuple(scopes[1:]))

    def _set_gauges(self, status: AutoscalerStatus) -> None:
        metrics, registry = self._context.metrics, self._registry
        groups = registry.groups.items()
        metrics.is_safe.set(not status.message)
        metrics.unneeded.set(status.cluster_wide.scale_down.candidates)
        set_all(metrics.unremovable, status.cluster_wide.scale_down.unremovable)
        set_all(metrics.nodes, {state: registry.counts[state] for state in NodeState})
        set_all(metrics.groups, {"autoscaled": len(groups)})
        set_all(metrics.target, {name: state.target for name, state in groups})
        set_all(
            metrics.min_size, {name: state.provider_group.group.min_size for name, state in groups}
        )
        set_all(
            metrics.max_size, {name: state.provider_group.group.max_size for name, state in groups}
        )
        set_all(metrics.healthy, {name: registry.is_healthy(name) for name, _ in groups})
        set_all(
            metrics.awaiting_devices,
            {
                name: sum(bool(node.waiting_for) for node in state.starting)
                for name, state in groups
            },
        )
        metrics.problems.clear()
        for problem in status.problems:
            metrics.problems.labels(problem.scope, problem.name, problem.error_class).set(1)
        metrics.backoff.clear()
        for group in status.node_groups:
            if info := group.scale_up.backoff_info:
                metrics.backoff.labels(group.name, info["errorCode"]).set(1)


def _health(counts: Mapping[NodeState, int], *, is_healthy: bool) -> StatusCondition:
    registered = {state.value: counts[state] for state in NodeState}
    instances = {name: registered.pop(name) for name in ("unregistered", "longUnregistered")}
    totals = {"total": sum(registered.values()), "unready": {"total": registered["unready"]}}
    return StatusCondition(
        status="Healthy" if is_healthy else "Unhealthy",
        node_counts={"registered": {**registered, **totals}, **instances},
    )


def _kept_nodes(nodes: Iterable[KeptNode]) -> tuple[KeptNode, ...]:
    listed = islice(nodes, _KEPT_NODES_MAX)
    return tuple(replace(node, message=_truncate(node.message)) for node in listed)


def _scale_down(candidates: int) -> StatusCondition:
    status = "CandidatesPresent" if candidates else "NoCandidates"
    return StatusCondition(status=status, candidates=candidates)


def _outlasts_leader(code: str) -> bool:
    """An upgrade or a rollback changes the roles first, so the API server may refuse only the old leader."""
    return code != API_CALL_ERROR


def _truncate(text: str) -> str:
    is_long = len(text) > _MESSAGE_CHARS_MAX
    return text[: _MESSAGE_CHARS_MAX - len(_TRUNCATED)] + _TRUNCATED if is_long else text
