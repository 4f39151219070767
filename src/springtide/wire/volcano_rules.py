"""Reads from `volcano-scheduler.conf` the rules by which Volcano's scheduler holds jobs back."""

from collections.abc import Iterable, Sequence
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import CPU, MEMORY, PODS
from springtide.model.config_map import ConfigMap
from springtide.model.gang_config import VOLCANO_CONFIG_KEY, configures_gang_run
from springtide.model.queue import Queue
from springtide.wire import yaml
from springtide.wire.errors import DocumentError

_OVERCOMMIT_FACTOR: Final = 1.2
_FACTOR_MAX: Final = 1e9
_QUEUE_PLUGINS: Final = frozenset({"proportion", "capacity"})
_ENQUEUE_PLUGINS: Final = _QUEUE_PLUGINS | {"overcommit", "resourcequota"}
_KNOWN_PLUGINS: Final = _ENQUEUE_PLUGINS | {
    "binpack", "cdp", "conformance", "deviceshare", "drf", "extender", "gang",
    "network-topology-aware", "nodegroup", "nodeorder", "pdb", "predicates", "priority",
    "rescheduling", "resource-strategy-fit", "sla", "task-topology",
}  # fmt: skip
_KNOWN_ACTIONS: Final = frozenset(
    {"", "allocate", "backfill", "enqueue", "shuffle"}
    | {"preempt", "gangpreempt", "reclaim", "gangreclaim"}
)
_ASCEND_PREFIX: Final = "volcano-npu"
_HOLDING_ARGUMENTS: Final = frozenset(
    {
        "extender.predicateVerb",
        "extender.jobEnqueueableVerb",
        "extender.queueOverusedVerb",
        "proportional",
    }
)
"""With one of these, the plugin `extender` or `resource-strategy-fit` can reject a job."""
_SIDECAR_VERBS: Final = frozenset({"extender.allocateFuncVerb", "extender.deallocateFuncVerb"})


class VolcanoRules(msgspec.Struct, frozen=True, kw_only=True):
    """The defaults are those of Volcano's default configuration.

    - `preempts`, `reclaims`: an action evicts within a job's queue, or in other queues
    - `overcommit_factor`: running and enqueued jobs may take this multiple of the cluster
    - `limits_enqueue`, `limits_pods`: a queue's limit applies to enqueuing, and to placing pods
    - `has_shares`: a queue's pods are also limited to its share by weight
    - `is_hierarchical`: the limits derive from the root queue's `capability`, not from the nodes
    - `backfills`: an action places the pods that request nothing
    - `node_groups`: the plugin `nodegroup` is off, strict or not; without a configuration, a queue's
      `affinity` is taken to show that it is on
    - `keeps_nodes`: a gang that cannot start may keep the free nodes from others
    - `doubt`: a sentence on what else may hold a job back
    """

    preempts: bool = False
    reclaims: bool = False
    overcommit_factor: float | None = _OVERCOMMIT_FACTOR
    limits_enqueue: bool = True
    limits_pods: bool = True
    has_shares: bool = True
    is_hierarchical: bool = False
    backfills: bool = True
    node_groups: Literal["", "off", "strict", "loose"] = ""
    keeps_nodes: bool = False
    doubt: str = ""

    def applied(self, queue: Queue) -> Queue:
        """Return a queue with only the limits that Volcano enforces."""
        capability = {
            name: amount
            for name, amount in queue.capability.items()
            if (self.limits_enqueue or self.limits_pods) and name != PODS
            if amount or name not in {CPU, MEMORY}
        }
        affinity = None if self.node_groups == "off" else queue.affinity
        return replace(queue, capability=capability, affinity=affinity)


class _Plugin(msgspec.Struct, rename="camel"):
    name: str = ""
    arguments: dict[str, Any] | None = None
    enable_job_enqueued: bool | None = None
    enabled_allocatable: bool | None = None
    enable_hierarchy: bool | None = None
    enable_job_pipelined: bool | None = None
    enable_predicate: bool | None = None


class _Tier(msgspec.Struct):
    plugins: list[_Plugin] | None = None


class _Config(msgspec.Struct):
    actions: str | None = None
    tiers: list[_Tier] | None = None


def volcano_rules(config_maps: Iterable[ConfigMap]) -> VolcanoRules:
    """Return the rules of the configuration among these ConfigMaps, or the default ones."""
    texts = (
        item.data[VOLCANO_CONFIG_KEY]
        for item in config_maps
        if VOLCANO_CONFIG_KEY in item.data and not configures_gang_run(item)
    )
    rules = set(filter(None, map(read_rules, texts)))
    if len(rules) > 1:
        return _unknown("the input has different configurations of Volcano. Keep one.")
    return rules.pop() if rules else VolcanoRules()


def read_rules(text: str) -> VolcanoRules | None:
    """Return None for a file without actions and tiers, which only configures `gang run`."""
    try:
        documents = yaml.load_documents(text.encode(), VOLCANO_CONFIG_KEY)
        config = msgspec.convert(next((item.value for item in documents), {}), _Config)
    except (DocumentError, msgspec.ValidationError) as error:
        return _unknown(f"{VOLCANO_CONFIG_KEY} cannot be read: {error}. Correct it.")
    if config.actions is None and config.tiers is None:
        return None
    actions = {name.strip() for name in (config.actions or "").split(",")}
    tiers = [tier.plugins or [] for tier in config.tiers or ()]
    plugins = [plugin for tier in tiers for plugin in tier]
    voters = _enqueue_voters(tiers) if "enqueue" in actions else {}
    limiting = {plugin.name for plugin in plugins if plugin.enabled_allocatable is not False}
    # A snapshot without the plugin `gang` was written before these rules were kept.
    is_early_snapshot = text.startswith('{"actions":"enqueue, allocate') and '"gang"' not in text
    return VolcanoRules(
        backfills="backfill" in actions or is_early_snapshot,
        node_groups="" if is_early_snapshot else _node_groups(plugins),
        keeps_nodes=_keeps_nodes(tiers),
        preempts=not actions.isdisjoint({"preempt", "gangpreempt"}),
        reclaims=not actions.isdisjoint({"reclaim", "gangreclaim"}),
        overcommit_factor=_factor(voters["overcommit"]) if "overcommit" in voters else None,
        limits_enqueue=not _QUEUE_PLUGINS.isdisjoint(voters),
        limits_pods=not _QUEUE_PLUGINS.isdisjoint(limiting),
        has_shares="proportion" in limiting,
        is_hierarchical=any(p.name == "capacity" and p.enable_hierarchy for p in plugins),
        doubt=_doubt(actions, plugins),
    )


def anonymous_rules(text: str) -> dict[str, object]:
    """Return actions and tiers that have the same rules as a configuration, and none of its text."""
    if (rules := read_rules(text)) is None:
        return {}
    queue_plugin = {
        "name": "proportion" if rules.has_shares else "capacity",
        "enableJobEnqueued": rules.limits_enqueue,
        "enabledAllocatable": rules.limits_pods,
        "enableHierarchy": rules.is_hierarchical,
    }
    plugins: list[object] = [
        queue_plugin,
        {"name": "gang", "enableJobPipelined": not rules.keeps_nodes},
    ]
    if rules.node_groups != "off":
        plugins.append(
            {"name": "nodegroup", "arguments": {"strict": rules.node_groups == "strict"}}
        )
    if factor := rules.overcommit_factor:
        plugins.append({"name": "overcommit", "arguments": {"overcommit-factor": factor}})
    if rules.doubt:
        plugins.append({"name": "unknown"})
    actions = "enqueue, allocate" + ", preempt" * rules.preempts + ", reclaim" * rules.reclaims
    actions += ", backfill" * rules.backfills
    return {"actions": actions, "tiers": [{"plugins": plugins}]}


def _unknown(doubt: str) -> VolcanoRules:
    return VolcanoRules(
        overcommit_factor=None,
        limits_enqueue=False,
        limits_pods=False,
        has_shares=False,
        doubt=doubt,
    )


def _enqueue_voters(tiers: Iterable[list[_Plugin]]) -> dict[str, _Plugin]:
    """Return the plugins that vote on enqueuing. The first tier with a vote decides alone."""
    for tier in tiers:
        enabled = (plugin for plugin in tier if plugin.enable_job_enqueued is not False)
        if voters := {plugin.name: plugin for plugin in enabled if plugin.name in _ENQUEUE_PLUGINS}:
            return voters
    return {}


def _node_groups(plugins: Iterable[_Plugin]) -> Literal["off", "strict", "loose"]:
    for plugin in plugins:
        if plugin.name == "nodegroup" and plugin.enable_predicate is not False:
            return "loose" if (plugin.arguments or {}).get("strict") is False else "strict"
    return "off"


def _keeps_nodes(tiers: Sequence[list[_Plugin]]) -> bool:
    """Return whether `gang` cannot veto what a gang has taken. The first tier with a vote decides."""
    for tier in tiers:
        if voters := {p.name for p in tier if p.enable_job_pipelined is not False} & {
            "gang",
            "sla",
        }:
            if "gang" in voters:
                return False
            break
    return any(plugin.name == "gang" for tier in tiers for plugin in tier)


def _factor(plugin: _Plugin) -> float:
    # Volcano ignores a quoted number, and one below 1.
    value = (plugin.arguments or {}).get("overcommit-factor")
    if isinstance(value, int | float) and not isinstance(value, bool) and value >= 1:
        return min(value, _FACTOR_MAX)
    return _OVERCOMMIT_FACTOR


def _doubt(actions: set[str], plugins: Iterable[_Plugin]) -> str:
    if "allocate" not in actions:
        return f"Volcano places no pod without the action allocate. Add it to {VOLCANO_CONFIG_KEY}."
    if unknown := sorted(actions - _KNOWN_ACTIONS):
        return not_evaluated(f'action "{unknown[0]}"')
    for plugin in plugins:
        arguments = {key for key, value in (plugin.arguments or {}).items() if value}
        is_known = plugin.name in _KNOWN_PLUGINS or plugin.name.startswith(_ASCEND_PREFIX)
        # `gang volcano` uses jobReady to keep a gang whole.
        delays_gangs = "extender.jobReadyVerb" in arguments and not arguments >= _SIDECAR_VERBS
        if not is_known or delays_gangs or arguments & _HOLDING_ARGUMENTS:
            return not_evaluated(f'plugin "{plugin.name}"')
    return ""


def not_evaluated(rule: str) -> str:
    return (
        f"Volcano's {rule} may delay it, and is not evaluated. "
        "Check the status of its PodGroup after submitting it."
    )
