"""Sums up the removals by pool, with the jobs that wait for each pool's devices."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.consolidate.removals import Removals
from springtide.apps.consolidate.report import PoolOutcome, PoolWaiter
from springtide.base.resource_names import CPU, is_extended_resource
from springtide.engine.scaledown.consolidation import Consolidation
from springtide.engine.scaledown.results import UnremovableReason
from springtide.engine.scaledown.reuse import EmptiedNodes, workload
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import evident_resource, has_accelerators
from springtide.model.capacity_request import virtual_owner
from springtide.model.node_group import pool_name
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.prices import HOURS_PER_MONTH
from springtide.state.autoscaler_obstacles import autoscaler_obstacles
from springtide.state.pod_owners import workload_name
from springtide.state.usage.availability import blocking_condition, is_cordoned, is_down


class PoolKey(msgspec.Struct, frozen=True):
    """A pool that has nodes with and without devices counts as two."""

    name: str
    has_devices: bool


def pool_keys(removals: Removals, result: Consolidation) -> dict[str, PoolKey]:
    """Return the pool of each node."""
    ledger, keys = removals.cluster.tables.ledger, {}
    for name, used in result.utilization.items():
        node = ledger.nodes[ledger.rows[name]]
        # A node whose device plugin is down still belongs to the device nodes of its pool.
        has_devices = bool((used and used.has_devices) or evident_resource(node))
        keys[name] = PoolKey(pool_name(node, removals.group_of(name)), has_devices)
    return keys


def pool_outcomes(
    removals: Removals, result: Consolidation, keys: Mapping[str, PoolKey]
) -> tuple[PoolOutcome, ...]:
    """Return all pools: those with devices first, and among them the largest saving."""
    members = defaultdict[PoolKey, list[str]](list)
    for name, key in keys.items():
        members[key].append(name)
    added = _added_prices(removals, result)
    held = autoscaler_obstacles(
        removals.evaluation, removals.cluster, result.removed, removals.now_s
    )
    waiting = _waiting_jobs(removals, result, keys)
    pools = []
    for key in dict.fromkeys((*members, *added)):
        pool = _saving(removals, result, key, members[key], added.get(key, ()))
        pool = _with_cause(pool, removals, result, members[key])
        held_by = next((held[name] for name in members[key] if name in held), "")
        pools.append(replace(pool, held_by=held_by, waiting=waiting.get(key, ())))
    return tuple(sorted(pools, key=lambda p: (not p.has_devices, -p.monthly_saving, p.name)))


def _added_prices(removals: Removals, result: Consolidation) -> dict[PoolKey, list[float]]:
    groups = {sized.group.name: sized for sized in removals.evaluation.state.snapshot.groups}
    prices = defaultdict(list)
    for name in result.added.values():
        group, template = groups[name].group, groups[name].template
        assert isinstance(template, NodeTemplate)
        has_devices = bool(template.inventories) or has_accelerators(template.node)
        prices[PoolKey(pool_name(template.node, group), has_devices)].append(group.price or 0.0)
    return prices


def _saving(
    removals: Removals,
    result: Consolidation,
    key: PoolKey,
    names: Sequence[str],
    added: Sequence[float],
) -> PoolOutcome:
    removed = [name for name in names if name not in result.unremovable]
    billed = [name for name in removed if name not in removals.cluster.prepaid]
    prices = [removals.price_of(name).hourly for name in billed]
    hourly = sum(filter(None, prices)) - sum(added)
    return PoolOutcome(
        name=key.name,
        has_devices=key.has_devices,
        nodes=len(names),
        removable=len(removed),
        added=len(added),
        monthly_saving=round(hourly * HOURS_PER_MONTH, 2),
        unpriced_nodes=prices.count(None),
        prepaid_nodes=len(removed) - len(billed),
        at_list_prices=any(removals.price_of(name).is_listed for name in billed),
    )


def _with_cause(
    pool: PoolOutcome, removals: Removals, result: Consolidation, names: Sequence[str]
) -> PoolOutcome:
    """Add why the pool's free room stays. A full node has none, so its reason does not count."""
    with_room = [
        name for name in names if (used := result.utilization[name]) is None or used.fraction < 1
    ]
    # HAMi's cards can have memory to spare although their cores are all taken.
    with_room = with_room or list(names)
    kept = [result.unremovable[name] for name in with_room if name in result.unremovable]
    pool = replace(
        pool,
        is_prepaid=bool(names) and all(name in removals.cluster.prepaid for name in with_room),
        unevaluated_nodes=sum(entry.reason is UnremovableReason.NOT_EVALUATED for entry in kept),
    )
    if not kept:
        return pool
    ((rule, _),) = Counter(entry.rule for entry in kept).most_common(1)
    example = next(entry for entry in kept if entry.rule is rule)
    return replace(pool, reason=str(rule), message=example.general_message)


def _waiting_jobs(
    removals: Removals, result: Consolidation, keys: Mapping[str, PoolKey]
) -> dict[PoolKey, tuple[PoolWaiter, ...]]:
    """Return the jobs with a device pod that fits no node now, but would fit an empty one of a pool."""
    if not removals.blockers.unplaced:
        return {}
    from springtide.apps.why.wording import demand  # noqa: PLC0415 - slow to load

    cluster, snapshot = removals.cluster, removals.evaluation.state.snapshot
    examples: dict[tuple[str, object], Pod] = {}
    unserved = set()
    served = {key for node in removals.pending.nodes for key in node.starting}
    for pod in removals.blockers.unplaced:
        if demand.main_request(pod, cluster.devices)[0] != CPU:
            job = virtual_owner(pod) or workload_name(pod)
            examples.setdefault((job, pod.spec), pod)
            if pod.key not in served:
                unserved.add(job)
    if not examples:
        return {}
    samples = _sample_nodes(removals, result, keys)
    demands, overlay = demand.Demands(removals.evaluation.state), Overlay(snapshot.ledger)
    waiters = defaultdict[PoolKey, dict[str, PoolWaiter]](dict)
    with overlay.trial():
        _empty(removals, samples, overlay)
        for (job, _), pod in examples.items():
            pod_class = cluster.classifier.classify(pod)
            for name in samples:
                jobs = waiters[keys[name]]
                if job not in jobs and cluster.tables.fit(pod_class, snapshot.ledger.rows[name]):
                    (wants,) = demands.of([pod])
                    jobs[job] = PoolWaiter(
                        job=job,
                        wants=wants.text,
                        devices=wants.amount,
                        fits_after_moves=job not in unserved,
                    )
    return {key: tuple(jobs.values()) for key, jobs in waiters.items()}


def _empty(removals: Removals, names: Sequence[str], overlay: Overlay) -> None:
    """Release the running pods of these nodes, and the pending ones that were placed on them."""
    cluster, ledger = removals.cluster, overlay.ledger
    evicted = {name: workload(cluster, name, removals.now_s) for name in names}
    for pod in removals.evaluation.state.snapshot.pending:
        holding = ledger.holdings.get(pod.uid)
        if holding and (name := ledger.names[holding.row]) in evicted:
            evicted[name].append(pod)
    EmptiedNodes(evicted=evicted).apply(overlay)


def _sample_nodes(
    removals: Removals, result: Consolidation, keys: Mapping[str, PoolKey]
) -> list[str]:
    """Return one working device node of each kind, because emptying all would take long."""
    cluster, ledger = removals.cluster, removals.cluster.tables.ledger
    used = {name: entry for name, entry in result.utilization.items() if entry}
    samples: dict[object, str] = {}
    for name in sorted(used, key=lambda name: (used[name].fraction, name)):
        node = ledger.nodes[ledger.rows[name]]
        is_closed = is_down(node) or is_cordoned(node) or blocking_condition(node)
        if used[name].has_devices and not is_closed:
            devices = tuple(pair for pair in node.allocatable if is_extended_resource(pair[0]))
            # Nodes outside any group need not resemble each other.
            kind = keys[name], cluster.group_of.get(name, name), devices, node.taints
            samples.setdefault(kind, name)
    return list(samples.values())
