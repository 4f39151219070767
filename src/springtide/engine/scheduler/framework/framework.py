"""Runs the filter plugins of a profile and keeps the first rejection of each row.

`prepare` runs PreFilter, `evaluate` runs Filter, and `rejection` formats one row's result.
"""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final, cast

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.scheduler.framework.filter_results import (
    FIRST_PLUGIN,
    OUTSIDE,
    PASSES,
    Checks,
    FilterResults,
    put_results,
    run_checks,
    uniform_results,
)
from springtide.engine.scheduler.framework.inter_pod_affinity import InterPodAffinity
from springtide.engine.scheduler.framework.interface import (
    FilterCheck,
    FilterPlugin,
    PluginFailure,
    PluginScope,
    PreFilterReject,
    PreFilterSkip,
    PreFilterSuccess,
    RowSelection,
    is_static,
)
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.engine.scheduler.framework.node_declared_features import NodeDeclaredFeatures
from springtide.engine.scheduler.framework.node_name import NodeName
from springtide.engine.scheduler.framework.node_ports import NodePorts
from springtide.engine.scheduler.framework.node_resources_fit import NodeResourcesFit
from springtide.engine.scheduler.framework.node_unschedulable import NodeUnschedulable
from springtide.engine.scheduler.framework.node_volume_limits import NodeVolumeLimits
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.pod_topology_spread import PodTopologySpread
from springtide.engine.scheduler.framework.pre_filter import PreFilterBuilder, PreFilterState
from springtide.engine.scheduler.framework.taint_toleration import TaintToleration
from springtide.engine.scheduler.framework.volume_binding import VolumeBinding
from springtide.engine.scheduler.framework.volume_restrictions import VolumeRestrictions
from springtide.engine.scheduler.framework.volume_zone import VolumeZone
from springtide.model.columns import Bool, Rows
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import DefaultPreemptionArgs
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import DraObjects, HeldClaim
from springtide.model.storage import StorageObjects

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.pool_index import PoolIndex
    from springtide.engine.scheduler.dra.selectors import DeviceSelectors
    from springtide.engine.scheduler.framework.claims_check import ClaimsCheck

__all__ = [
    "OUTSIDE",
    "PASSES",
    "FilterResults",
    "Framework",
    "FrameworkConfig",
    "PreFilterState",
]

NEEDS_PRE_FILTER: Final = frozenset(
    {
        "NodePorts",
        "NodeResourcesFit",
        "VolumeRestrictions",
        "VolumeBinding",
        "PodTopologySpread",
        "InterPodAffinity",
    }
)
"""Plugins that fail if their PreFilter did not run."""


class FrameworkConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The filter settings of a scheduler profile.

    `filters` (ordered) and `pre_filters` name the plugins at each extension point; None enables
    all, in upstream order. Plugins in `disabled` do not filter. `added_node_terms` are required of
    every pod: None adds nothing, and an empty tuple matches no node. `default_spread` applies to
    pods without constraints of their own.
    """

    ignored_resources: frozenset[str] = frozenset()
    ignored_groups: frozenset[str] = frozenset()
    added_node_terms: tuple[NodeSelectorTerm, ...] | None = None
    default_spread: tuple[SpreadConstraint, ...] = ()
    disabled: frozenset[str] = frozenset()
    filters: tuple[str, ...] | None = None
    pre_filters: frozenset[str] | None = None
    post_filters: tuple[str, ...] = ("DynamicResources", "DefaultPreemption")
    preemption: DefaultPreemptionArgs = DefaultPreemptionArgs(10, 100)


class Framework:
    """The filter plugins of one scheduler profile, reusable across ledgers.

    PersistentVolumeClaims are ignored without `storage`, and ResourceClaims without `devices` and
    `selectors`.
    """

    def __init__(
        self,
        config: FrameworkConfig | None = None,
        storage: StorageObjects | None = None,
        devices: DraObjects | None = None,
        selectors: DeviceSelectors | None = None,
        pools: PoolIndex | None = None,
    ) -> None:
        config = config or FrameworkConfig()
        self.storage = storage
        self.config = config
        self._disabled = config.disabled
        self._unprepared: frozenset[str] = frozenset()
        self.devices = devices
        self.dra_plugin = DynamicResources(devices, selectors, pools)
        self._fit = NodeResourcesFit(
            config.ignored_resources, config.ignored_groups, self.dra_plugin.delegated
        )
        self._volume_binding = VolumeBinding(storage)
        self.plugins: tuple[FilterPlugin, ...] = (
            NodeName(),
            NodeUnschedulable(),
            TaintToleration(),
            NodeAffinity(config.added_node_terms),
            NodePorts(),
            self._fit,
            VolumeRestrictions(storage),
            NodeVolumeLimits(storage),
            self._volume_binding,
            VolumeZone(storage),
            PodTopologySpread(config.default_spread),
            InterPodAffinity(),
            self.dra_plugin,
            NodeDeclaredFeatures(),
        )
        """In kube-scheduler's order. A plugin's code is its index plus `FIRST_PLUGIN`."""
        self._configure(config)
        self._first_usage_code = FIRST_PLUGIN + _leading_static(self.plugins)
        self._cluster_plugins = _cluster_scoped(self.plugins)
        self._cluster_codes = frozenset(code for code, _ in self._cluster_plugins)

    def _configure(self, config: FrameworkConfig) -> None:
        """Order and disable plugins as the profile specifies."""
        if config.filters is not None:
            order = {name: index for index, name in enumerate(config.filters)}
            last = len(order)
            self.plugins = tuple(
                sorted(self.plugins, key=lambda plugin: order.get(plugin.name, last))
            )
            self._disabled |= {plugin.name for plugin in self.plugins if plugin.name not in order}
        if config.pre_filters is not None:
            names = {plugin.name for plugin in self.plugins}
            self._unprepared = frozenset(names - config.pre_filters)

    def checks_resource(self, resource: str, info: PodInfo | None = None) -> bool:
        """Return whether NodeResourcesFit checks this resource."""
        return self.is_filter_enabled(self._fit.name) and self._fit.checks_resource(resource, info)

    def is_pre_filter_enabled(self, name: str) -> bool:
        """Return whether a plugin is enabled at PreFilter."""
        return self.config.pre_filters is None or name in self.config.pre_filters

    def is_filter_enabled(self, name: str) -> bool:
        """Return whether a plugin is enabled at Filter."""
        return name not in self._disabled

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterState:
        """Run PreFilter for all plugins."""
        builder = PreFilterBuilder()
        for code, plugin in enumerate(self.plugins, FIRST_PLUGIN):
            if plugin.name in self._unprepared:
                self._prepare_filter_only(code, plugin, builder, info, ledger)
                continue
            builder.add_plugin(plugin)
            match plugin.prepare(info, ledger):
                case PreFilterSkip(is_stable=is_stable):
                    builder.record_stability(is_stable=is_stable)
                case PreFilterSuccess(
                    check=check, nodes=nodes, is_stable=is_stable, cross_node_state=cross_node_state
                ):
                    builder.record_stability(is_stable=is_stable)
                    builder.record_cross_node_state(cross_node_state)
                    builder.restrict(plugin, nodes)
                    if plugin.name not in self._disabled:
                        builder.add_check(code, check)
                case PreFilterReject(rejection=rejection):
                    builder.reject(rejection)
                case PluginFailure(message=message):
                    builder.fail(plugin, message)
            if builder.is_aborted:
                break
        return builder.build(self._first_usage_code, cluster_codes=self._cluster_codes)

    def refresh(self, prepared: PreFilterState, info: PodInfo, ledger: Ledger) -> PreFilterState:
        """Update the PreFilter state after a ledger change; equivalent to `prepare`."""
        if prepared.is_stable:
            return prepared
        if not prepared.is_row_local or not self._has_same_cross_node_state(prepared, info, ledger):
            return self.prepare(info, ledger)
        checks: list[tuple[int, FilterCheck]] = []
        for code, plugin in self._cluster_plugins:
            result = plugin.prepare(info, ledger)
            if isinstance(result, PreFilterSkip):
                continue
            assert (
                not isinstance(result, PreFilterReject | PluginFailure)
                or plugin.name in self._unprepared
            ), "PreFilter rejections must depend only on the pod"
            if isinstance(result, PreFilterSuccess) and plugin.name not in self._disabled:
                checks.append((code, result.check))
        if not checks and not prepared.cluster_checks:
            return prepared
        return replace(prepared, cluster_checks=tuple(checks))

    def _has_same_cross_node_state(
        self, prepared: PreFilterState, info: PodInfo, ledger: Ledger
    ) -> bool:
        if prepared.cross_node_state is None:
            return True
        return prepared.cross_node_state == self.dra_plugin.cross_node_state(info, ledger)

    def refresh_for_dry_run(
        self, prepared: PreFilterState, info: PodInfo, ledger: Ledger
    ) -> PreFilterState:
        """Update the PreFilter state after a dry run added or removed pods.

        As in kube-scheduler, a plugin that was skipped stays skipped.
        """
        if prepared.is_row_local and not prepared.cluster_checks:
            return prepared
        usage = prepared.usage_checks
        return replace(
            prepared,
            usage_checks=usage
            if prepared.is_row_local
            else self._rebuild_checks(usage, info, ledger),
            cluster_checks=self._rebuild_checks(prepared.cluster_checks, info, ledger),
        )

    def _rebuild_checks(self, checks: Checks, info: PodInfo, ledger: Ledger) -> Checks:
        """Rebuild the checks, dropping those that no longer apply."""
        results = (
            (code, self.plugins[code - FIRST_PLUGIN].prepare(info, ledger)) for code, _ in checks
        )
        return tuple(
            (code, result.check) for code, result in results if isinstance(result, PreFilterSuccess)
        )

    def _prepare_filter_only(
        self,
        code: int,
        plugin: FilterPlugin,
        builder: PreFilterBuilder,
        info: PodInfo,
        ledger: Ledger,
    ) -> None:
        """Prepare a plugin that is enabled at Filter but not at PreFilter."""
        if plugin.name in self._disabled:
            return
        if plugin.name in NEEDS_PRE_FILTER:
            builder.fail(plugin, f'reading "PreFilter{plugin.name}" from cycleState: not found')
            return
        builder.add_plugin(plugin)
        match plugin.prepare(info, ledger):
            case PreFilterSuccess(check=check, cross_node_state=cross_node_state):
                builder.add_check(code, check)
                builder.record_cross_node_state(cross_node_state)
            case PreFilterSkip() | PreFilterReject() | PluginFailure():
                pass

    def evaluate(self, prepared: PreFilterState, ledger: Ledger, rows: Rows) -> FilterResults:
        """Run all filters on rows of the ledger that `prepared` was built for."""
        groups = (prepared.node_checks, prepared.later_checks)
        return _evaluate_allowed_rows(prepared, groups, ledger, rows)

    def evaluate_node(self, prepared: PreFilterState, ledger: Ledger, rows: Rows) -> FilterResults:
        """Run all filters except those that depend on other nodes."""
        groups = (prepared.node_checks, prepared.usage_checks)
        return _evaluate_allowed_rows(prepared, groups, ledger, rows)

    def evaluate_usage(self, prepared: PreFilterState, ledger: Ledger, rows: Rows) -> FilterResults:
        """Rerun the usage filters on rows that passed the node-only filters."""
        return _evaluate_allowed_rows(prepared, (prepared.usage_checks,), ledger, rows)

    def passing_usage(self, prepared: PreFilterState, ledger: Ledger, rows: Rows) -> Rows:
        """Return the rows that the usage filters accept, ignoring PreFilter's restrictions."""
        for _, check in prepared.usage_checks:
            if len(rows) and (result := check.evaluate(ledger, RowSelection(rows, rows))):
                rows = rows[~result.rejected]
        return rows

    def passing_cluster(self, info: PodInfo, ledger: Ledger, rows: Rows) -> Rows:
        """Return the rows that the plugins which depend on other nodes accept, PreFilter included."""
        for _, plugin in self._cluster_plugins:
            if not len(rows) or plugin.name in self._unprepared:
                continue
            match plugin.prepare(info, ledger):
                case PreFilterSuccess(check=check) if plugin.name not in self._disabled:
                    if result := check.evaluate(ledger, RowSelection(rows, rows)):
                        rows = rows[~result.rejected]
                case PreFilterReject() | PluginFailure():
                    return rows[:0]
                case PreFilterSkip() | PreFilterSuccess():
                    pass
        return rows

    def evaluate_cluster(
        self, prepared: PreFilterState, ledger: Ledger, rows: Rows
    ) -> FilterResults:
        """Run only the filters that depend on other nodes."""
        return run_checks((prepared.cluster_checks,), ledger, rows)

    def allocate_claims(
        self, prepared: PreFilterState, ledger: Ledger, row: int
    ) -> tuple[HeldClaim, ...] | None:
        """Return the DRA allocations on a row, or None if allocation fails."""
        _, check = self.claims_check(prepared)
        return () if check is None else check.allocate(ledger, row)

    def choose_volumes(
        self, info: PodInfo, ledger: Ledger, row: int
    ) -> tuple[tuple[str, str], ...]:
        """Return the existing volumes that the pod's unbound claims get on a row, by claim."""
        if not self.is_filter_enabled(VolumeBinding.name):
            return ()
        return self._volume_binding.reserve(info, ledger, row)

    def claims_check(self, prepared: PreFilterState) -> tuple[int, ClaimsCheck | None]:
        """Return the DynamicResources plugin code and its check, which is None if skipped."""
        for code, check in prepared.usage_checks:
            if self.plugins[code - FIRST_PLUGIN] is self.dra_plugin:
                return code, cast("ClaimsCheck", check)
        return PASSES, None

    def is_permanent(self, codes: npt.NDArray[np.uint8]) -> Bool:
        """Return which plugin codes are rejections that no placement can change."""
        return (codes > PASSES) & (codes < self._first_usage_code)

    def rejection(
        self,
        prepared: PreFilterState,
        rule_code: int,
        detail: int,
        unresolvable: bool,  # noqa: FBT001 - one row of `FilterResults`, in its order
    ) -> Rejection:
        """Convert the result of a rejected row to a `Rejection`."""
        assert rule_code != PASSES
        if rule_code == OUTSIDE:
            assert prepared.outside is not None
            return prepared.outside
        checks = dict((*prepared.node_checks, *prepared.later_checks))
        check = checks[rule_code]
        claims_code, claims = self.claims_check(prepared)
        return Rejection(
            rule=self.plugins[rule_code - FIRST_PLUGIN].name,
            reasons=check.reasons(detail),
            is_unresolvable=unresolvable,
            is_error=claims is not None and rule_code == claims_code and claims.is_error(detail),
        )


def _leading_static(plugins: Sequence[FilterPlugin]) -> int:
    """Count the plugins before the first one that depends on placements."""
    return [is_static(plugin) for plugin in plugins].index(False)


def _cluster_scoped(plugins: Sequence[FilterPlugin]) -> list[tuple[int, FilterPlugin]]:
    """Return the plugins that must be prepared again after any change, with their codes."""
    coded = enumerate(plugins, FIRST_PLUGIN)
    return [(code, plugin) for code, plugin in coded if plugin.scope is PluginScope.CLUSTER]


def _evaluate_allowed_rows(
    prepared: PreFilterState, groups: Sequence[Checks], ledger: Ledger, rows: Rows
) -> FilterResults:
    """Run the checks on the rows that PreFilter allows, and mark the rest `OUTSIDE`."""
    if prepared.outside is None:
        return run_checks(groups, ledger, rows)
    results = uniform_results(len(rows), OUTSIDE, unresolvable=prepared.outside.is_unresolvable)
    if prepared.rejection is None and not prepared.error:
        inside = np.flatnonzero(np.isin(rows, _rows_of(prepared.nodes or (), ledger)))
        put_results(results, inside, run_checks(groups, ledger, rows[inside]))
    return results


def _rows_of(nodes: Iterable[str], ledger: Ledger) -> list[int]:
    return [ledger.rows[name] for name in nodes if name in ledger.rows]
