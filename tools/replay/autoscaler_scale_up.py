"""Replays recorded Cluster Autoscaler scale-up decisions.

Templates and decisions come from the production code. Pending pods are grouped by controller, as
upstream does. Backoff, group health, prices and priorities come from the recording. The `random`
expander is omitted, because the recording also takes the first of equal options.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final

import msgspec
from msgspec import structs

from springtide.base.resource_names import CPU, MEMORY, PODS
from springtide.engine.placement.classes import bound_amounts
from springtide.engine.scaleup import events
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.decision import ScaleUpDecision, UnhelpedBatch, decide
from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimates
from springtide.engine.scaleup.estimator import NodeEstimate, estimate
from springtide.engine.scaleup.expander import Expander, ExpansionOption
from springtide.engine.scaleup.inputs import (
    CandidateGroup,
    ScaleUpInput,
    ScaleUpLimits,
    ScaleUpOptions,
    build_limiter,
)
from springtide.engine.scaleup.quotas import CapacityQuota, CapacityTracker, QuotaAllowance
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.templates.builder import (
    NodeTemplate,
    TemplateInputs,
    TemplateSource,
    build_template,
    is_node_ready,
)
from springtide.engine.templates.daemon_sets import expected_daemon_pods
from springtide.model.device import Inventory
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.node_group import NodeGroup, PriorityRules
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.workload import DaemonSet
from springtide.policies.expanders import PriceModel, RandomExpander, build_expanders
from springtide.wire import priorities
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache, schema
from springtide.wire.k8s.workloads import to_daemon_set
from tools.replay.autoscaler import Case, FrozenClock, node_of, pending_of, pod_of, state_of

CORES_MAX: Final = 320_000
MEMORY_MAX: Final = 6_400_000 << 30
REMEMBERED_PER_OWNER: Final = 10
NOT_READY: Final = Rejection(rule=LIMIT, reasons=("not ready for scale-up",))
TIED_BY_NAME: Final = "node(s) didn't satisfy plugin(s)"
UNREADY_MAX: Final = 3
UNREADY_SHARE_MAX: Final = 0.45
DELETED_TAINT: Final = "ToBeDeletedByClusterAutoscaler"
IN_BACKOFF: Final = Rejection(rule=LIMIT, reasons=("in backoff after failed scale-up",))

EXISTING: Final = "existing nodes: upstream counts those that received a pod as new"
WHOLE: Final = "all-or-nothing groups: upstream balances them with similar groups"
QUOTAS: Final = "quotas: upstream assumes that all nodes of a group are identical"

_ACCELERATOR: Final = "TestGPULabel/accelerator"
_POOL: Final = "node-pool"


def replay_scale_up(case: Case) -> list[str]:
    """Return where our decision differs from the recorded one."""
    return _differences(case["result"], _ScaleUpCase(case["input"]))


def listed_difference(case: Case) -> str | None:
    """Return the intentional difference that explains the whole mismatch, or None.

    Upstream balances across all-or-nothing groups and leaves them partly scaled. It counts existing
    nodes that received a pod as new. Its quotas assume that every node of a group is as large as
    the first one it saw.
    """
    recorded, given = case["result"], case["input"]
    if _shares_with_whole(recorded, given):
        return WHOLE
    if not _differences(recorded, _ScaleUpCase(given, counts_existing=True)):
        return EXISTING
    nodes = [node_of(entry["node"], DecodeCache()) for entry in given["nodes"]]
    first: dict[str, Node] = {}
    for entry, each in zip(given["nodes"], nodes, strict=True):
        first.setdefault(entry.get("group", ""), each)
    first.pop("", None)
    is_equal = not _differences(recorded, _ScaleUpCase(given, first, counts_existing=True))
    return QUOTAS if is_equal else None


def _shares_with_whole(recorded: Case, given: Case) -> bool:
    whole = {each["id"] for each in given["nodeGroups"] if each.get("zeroOrMax")}
    return any(whole.intersection(each.get("similarGroups", ())) for each in recorded["options"])


def _differences(recorded: Case, world: "_ScaleUpCase") -> list[str]:
    ours = world.shown(decide(world.scene(), world.chain()))
    return [
        f"{name}: recorded {_brief(recorded.get(name))}, ours {_brief(found)}"
        for name, found in ours.items()
        if name in recorded and found != recorded[name]
    ]


class _FirstNodeQuotaTracker(CapacityTracker):
    """Upstream quota accounting: every node of a group is as large as its first."""

    def __init__(self, quotas: Sequence[CapacityQuota], first: Mapping[str, Node]) -> None:
        super().__init__(quotas)
        self._first = first

    def allowed(self, template: NodeTemplate, wanted: int) -> QuotaAllowance:
        return super().allowed(self._as_seen(template), wanted)

    def consume(self, template: NodeTemplate, count: int) -> None:
        super().consume(self._as_seen(template), count)

    def _as_seen(self, template: NodeTemplate) -> NodeTemplate:
        seen = self._first.get(template.group.name, template.node)
        of = structs.replace(template.node, capacity=seen.capacity)
        return structs.replace(template, node=of)


class _ScaleUpCase:
    """The cluster, cloud provider and cluster state registry of one case."""

    def __init__(
        self,
        given: Case,
        first: Mapping[str, Node] = MappingProxyType({}),
        *,
        counts_existing: bool = False,
    ) -> None:
        self._counts_existing = counts_existing
        self.given = given
        self.options = given["options"]
        self.parts = DecodeCache()
        self.nodes: dict[str, list[Node]] = defaultdict(list)
        self.tracker: CapacityTracker = _FirstNodeQuotaTracker((self._quota(),), first)
        for entry in given["nodes"]:
            found = node_of(entry["node"], self.parts)
            self.nodes[entry.get("group", "")].append(found)
            self.tracker.count(first.get(entry.get("group", ""), found))
        self.state = state_of(given, self.parts)
        self.fleet = self._fleet()
        self.priorities = _priorities(self.options.get("priorities"))
        self.groups = [self._group(entry) for entry in given["nodeGroups"]]
        self.sizes = {entry["id"]: entry["targetSize"] for entry in given["nodeGroups"]}
        self.templates = {group.name: self._template(group) for group in self.groups}
        self.overlay = Overlay(self.state.picture.ledger)
        self.starts: dict[str, EstimationContext] = {}

    # Engine input

    def scene(self) -> ScaleUpInput:
        waiting = list(self._batches(pending_of(self.given, self.parts)))
        tables = self.state.tables
        known = [each for each in self.templates.values() if isinstance(each, NodeTemplate)]
        found = prepare_estimates(known, tables, self.overlay, [each.pod_class for each in waiting])
        self.starts = {start.template.group.name: start for start in found}
        return ScaleUpInput(
            candidates=[self._candidate(group) for group in self.groups],
            waiting=waiting,
            tracker=self.tracker,
            node_count=self._node_count,
            estimator=self.estimate,
            bounds=self._bounds,
            manner=ScaleUpOptions(
                similarity=self._similarity(),
                is_all_or_nothing=self.options.get("allOrNothing", False),
                asks_skipped=self.options.get("simulateSkippedNodeGroups", False),
            ),
        )

    def chain(self) -> Sequence[Expander]:
        """Return the expanders, without `random`."""
        prices = PriceModel(
            per_core_hour=self.options["podPricePerCoreHour"],
            per_gib_hour=self.options["podPricePerGiBHour"],
            cluster_size=self._node_count,
        )
        names = [name for name in self.options["expander"] if name != RandomExpander.name]
        return build_expanders(names, prices=prices, rng=_FirstRng())

    def estimate(
        self,
        candidate: CandidateGroup,
        batches: Sequence[PodBatch],
        similar: Sequence[CandidateGroup],
    ) -> NodeEstimate:
        """Return how many nodes of the group the pods need."""
        bounded = build_limiter(
            candidate,
            similar,
            bounds=self._bounds,
            node_count=self._node_count,
            clock=FrozenClock(),
        )
        start = self.starts[candidate.group.name]
        with self.overlay.trial():
            found = estimate(batches, start, bounded, fastpath=self.options.get("fastpath", False))
        if not self._counts_existing:
            return found
        return structs.replace(found, nodes=(*found.nodes, *found.elsewhere), elsewhere=())

    @property
    def _node_count(self) -> int:
        return len(self.given["nodes"])

    @property
    def _bounds(self) -> ScaleUpLimits:
        return ScaleUpLimits(
            nodes_per_step_max=self.options["maxNodesPerScaleUp"],
            nodes_total_max=self.options.get("maxNodesTotal", 0),
        )

    def _quota(self) -> CapacityQuota:
        cores = self.options.get("maxCoresTotal") or CORES_MAX
        memory = self.options.get("maxMemoryTotalBytes") or MEMORY_MAX
        return CapacityQuota(limits=((CPU, cores), (MEMORY, memory)))

    def _similarity(self) -> GroupSimilarity | None:
        if not self.options["balanceSimilarNodeGroups"]:
            return None
        return GroupSimilarity(ignored_labels=frozenset(self.options["balancingIgnoredLabels"]))

    # Groups and templates

    def _group(self, entry: Case) -> NodeGroup:
        described = entry.get("template")
        template = node_of(described["node"], self.parts) if described else None
        return NodeGroup(
            name=entry["id"],
            min_size=entry["minSize"],
            max_size=entry["maxSize"],
            size=entry["targetSize"],
            priority=self.priorities.of(entry["id"]),
            template=template,
            is_zero_or_max=entry.get("zeroOrMax", False),
        )

    def _template(self, group: NodeGroup) -> NodeTemplate | Rejection:
        """Return the group's template, with the provider's initial pods."""
        found = build_template(group, self.nodes[group.name], self.fleet)
        if isinstance(found, Rejection) or found.source is not TemplateSource.INPUT:
            return found
        entry = next(each for each in self.given["nodeGroups"] if each["id"] == group.name)
        own = tuple(pod_of(each, self.parts) for each in entry["template"]["pods"])
        return structs.replace(
            found, pods=(*own, *expected_daemon_pods(self.fleet.daemons, found.node, own))
        )

    def _candidate(self, group: NodeGroup) -> CandidateGroup:
        template = self.templates[group.name]
        start = self.starts.get(group.name)
        if isinstance(template, NodeTemplate):
            priced = structs.replace(group, price=self._price(template))
            template = structs.replace(template, group=priced, inventories=_marked(template.node))
            group = priced
        else:
            template = NOT_READY
        return CandidateGroup(
            group=group,
            size=self.sizes[group.name],
            template=template,
            verdicts=start.verdicts if start is not None else {},
            closed=self._closed(group.name),
        )

    def _price(self, template: NodeTemplate) -> float | None:
        """Return the provider's hourly price for the node's pool label."""
        pool = template.node.labels.get(_POOL)
        prices = {each["id"]: each.get("pricePerHour") for each in self.given["nodeGroups"]}
        return prices.get(pool or "")

    def _closed(self, name: str) -> Rejection | None:
        """Return why the group cannot scale up, assuming no scale-up is in progress."""
        has_failed = name in self.options.get("backedOffNodeGroups", ())
        # A back-off is kept by template, so a group without one cannot be in it.
        if not self._is_healthy(name) or isinstance(self.templates[name], Rejection):
            return NOT_READY
        return IN_BACKOFF if has_failed else None

    def _is_healthy(self, name: str) -> bool:
        own, target = self.nodes[name], int(self.sizes[name])
        if not own:
            return target == 0
        counted = [each for each in own if all(t.key != DELETED_TAINT for t in each.taints)]
        missing = target - sum(is_node_ready(each) for each in counted)
        return missing <= UNREADY_MAX or missing <= UNREADY_SHARE_MAX * len(counted)

    def _fleet(self) -> TemplateInputs:
        snapshot = self.state.picture
        residents = snapshot.evictable.residents
        return TemplateInputs(
            registered={},
            pods_on={name: residents.on(row) for name, row in snapshot.ledger.rows.items()},
            daemons=[_daemon_set(each, self.parts) for each in self.given.get("daemonSets") or ()],
            profiles=(),
            families=(),
        )

    def _batches(self, pods: Iterable[Pod]) -> Iterator[PodBatch]:
        """Group pods as upstream does: by controller, labels and spec."""
        found: list[list[Pod]] = []
        remembered: dict[str, list[list[Pod]]] = defaultdict(list)
        for each in pods:
            mine = remembered[each.owner.uid] if each.owner and not each.is_daemon else []
            same = next((item for item in mine if _are_alike(item[0], each)), None)
            if same is not None:
                same.append(each)
                continue
            found.append([each])
            if len(mine) < REMEMBERED_PER_OWNER:
                mine.append(found[-1])
        for item in found:
            yield PodBatch(self.state.classifier.classify(item[0]), tuple(item))

    # Comparison

    def shown(self, decision: ScaleUpDecision) -> dict[str, Any]:
        """Return the decision in the form of a recorded result."""
        after = {growth.name: growth.size_after for growth in decision.growths}
        return {
            "result": "ScaleUpSuccessful" if after else "ScaleUpNoOptionsAvailable",
            "options": sorted(map(_option, decision.options), key=lambda each: each["group"]),
            "bestOptions": sorted(
                option.group.name for option in (decision.choice.equal if decision.choice else ())
            ),
            "scaleUps": [
                {
                    "group": growth.name,
                    "currentSize": growth.size_before,
                    "newSize": growth.size_after,
                    "maxSize": self._max_size(growth.name),
                }
                for growth in sorted(decision.growths, key=lambda each: each.name)
            ],
            "sizeIncreaseCalls": sorted(
                f"{growth.name}:+{growth.count}" for growth in decision.growths
            ),
            "podsTriggeredScaleUp": sorted(pod.name for pod in decision.triggered),
            "podsAwaitEvaluation": sorted(pod.name for pod in decision.awaiting),
            "podsRemainUnschedulable": _remaining(decision.remaining),
            "podEvents": sorted(self._events(decision)),
            "targetSizesAfter": {**self.sizes, **after},
            "templates": {
                name: _shown_template(template)
                for name, template in self.templates.items()
                if isinstance(template, NodeTemplate)
            },
        }

    def _events(self, decision: ScaleUpDecision) -> Iterator[str]:
        """Yield pod events with counts, sorted because upstream's order is random."""
        if decision.growths:
            grown = sorted(decision.growths, key=lambda growth: growth.name)
            text = events.triggered_message([(each, self._max_size(each.name)) for each in grown])
            yield f"{len(decision.triggered)} x Normal {events.TRIGGERED} {text}"
            return
        counts: Counter[str] = Counter()
        for item in decision.remaining:
            said = (_as_reported(each) for _, each in (*item.rejected, *item.skipped))
            counts[_in_order(events.not_triggered_message(said))] += len(item.batch.pods)
        for text, count in counts.items():
            yield f"{count} x Normal {events.NOT_TRIGGERED} {text}"

    def _max_size(self, name: str) -> int:
        return next(group.max_size for group in self.groups if group.name == name)


class _FirstRng:
    """A placeholder RNG for deterministic expander chains."""

    def choice_index(self, count: int) -> int:
        return 0


def _daemon_set(raw: Case, parts: DecodeCache) -> DaemonSet:
    data = msgspec.json.encode({"kind": "DaemonSet", **raw})
    read = msgspec.json.decode(data, type=schema.DaemonSet)
    return to_daemon_set(read, parts)


def _are_alike(one: Pod, other: Pod) -> bool:
    return one.spec == other.spec and one.labels == other.labels


def _priorities(text: str | None) -> PriorityRules:
    """Parse priority rules; invalid or missing text makes all groups equal."""
    try:
        return priorities.read(text or "")
    except MalformedObjectError:
        return PriorityRules(())


def _marked(of: Node) -> tuple[tuple[str, Inventory], ...]:
    """Return an empty inventory for a node with the accelerator label; pricing needs no more."""
    if _ACCELERATOR not in of.labels:
        return ()
    return ((_ACCELERATOR, Inventory(_ACCELERATOR, ())),)


def _option(option: ExpansionOption) -> dict[str, Any]:
    shown = {
        "group": option.group.name,
        "nodeCount": option.node_count,
        "pods": sorted(pod.name for pod in option.estimate.placed),
    }
    return {**shown, "similarGroups": sorted(option.similar)} if option.similar else shown


def _remaining(items: Iterable[UnhelpedBatch]) -> list[dict[str, Any]]:
    merged: dict[str, dict[str, Any]] = {}
    for item in items:
        shown = {
            "rejectedGroups": {name: _reasons(each) for name, each in item.rejected},
            "skippedGroups": {name: _reasons(each) for name, each in item.skipped},
        }
        names = [pod.name for pod in item.batch.pods]
        merged.setdefault(repr(shown), {"pods": [], **shown})["pods"] += names
    for each in merged.values():
        each["pods"].sort()
    return sorted(merged.values(), key=lambda each: str(each["pods"]))


def _reasons(refusal: Rejection) -> list[str]:
    return sorted(_as_reported(refusal).reasons)


def _as_reported(refusal: Rejection) -> Rejection:
    """Drop the reason that upstream omits for a pod pinned to another node by name."""
    reasons = tuple(each for each in refusal.reasons if not each.startswith(TIED_BY_NAME))
    return structs.replace(refusal, reasons=reasons)


def _in_order(text: str) -> str:
    """Sort the list in an event message, as the recording does."""
    start, colon, listed = text.partition(": ")
    return f"{start}{colon}{', '.join(sorted(listed.split(', ')))}"


def _shown_template(template: NodeTemplate) -> dict[str, Any]:
    requested: dict[str, int] = defaultdict(int)
    for each in template.pods:
        for name, quantity in bound_amounts(each):
            if name != PODS and quantity:
                requested["cpuMilli" if name == CPU else name] += quantity
    return {
        "labels": {
            key: value for key, value in template.node.labels.items() if key != HOSTNAME_LABEL
        },
        "taints": [
            {
                "key": taint.key,
                **({"value": taint.value} if taint.value else {}),
                "effect": taint.effect,
            }
            for taint in template.node.taints
        ],
        "podCount": len(template.pods),
        "podsRequested": dict(requested),
        **({"unschedulable": True} if template.node.is_unschedulable else {}),
    }


def _brief(value: object, *, length_max: int = 300) -> str:
    text = repr(value)
    return text if len(text) <= length_max else f"{text[:length_max]}…"
