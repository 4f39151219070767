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
BATCHES_PER_OWNER_MAX: Final = 10
NOT_READY: Final = Rejection(rule=LIMIT, reasons=("not ready for scale-up",))
TIED_BY_NAME: Final = "node(s) didn't satisfy plugin(s)"
UNREADY_MAX: Final = 3
UNREADY_SHARE_MAX: Final = 0.45
DELETED_TAINT: Final = "ToBeDeletedByClusterAutoscaler"
IN_BACKOFF: Final = Rejection(rule=LIMIT, reasons=("in backoff after failed scale-up",))

EXISTING: Final = "existing nodes: upstream counts those that received a pod as new"
ALL_OR_NOTHING: Final = "all-or-nothing groups: upstream balances them with similar groups"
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
    recorded, inputs = case["result"], case["input"]
    if _balances_all_or_nothing(recorded, inputs):
        return ALL_OR_NOTHING
    if not _differences(recorded, _ScaleUpCase(inputs, counts_existing=True)):
        return EXISTING
    nodes = [node_of(entry["node"], DecodeCache()) for entry in inputs["nodes"]]
    first: dict[str, Node] = {}
    for entry, node in zip(inputs["nodes"], nodes, strict=True):
        first.setdefault(entry.get("group", ""), node)
    first.pop("", None)
    is_equal = not _differences(recorded, _ScaleUpCase(inputs, first, counts_existing=True))
    return QUOTAS if is_equal else None


def _balances_all_or_nothing(recorded: Case, inputs: Case) -> bool:
    atomic = {group["id"] for group in inputs["nodeGroups"] if group.get("zeroOrMax")}
    return any(
        atomic.intersection(option.get("similarGroups", ())) for option in recorded["options"]
    )


def _differences(recorded: Case, case: _ScaleUpCase) -> list[str]:
    actual = case.to_recorded(decide(case.scale_up_input(), case.expanders()))
    return [
        f"{name}: recorded {_brief(recorded.get(name))}, ours {_brief(value)}"
        for name, value in actual.items()
        if name in recorded and value != recorded[name]
    ]


class _FirstNodeQuotaTracker(CapacityTracker):
    """Upstream quota accounting: every node of a group is as large as its first."""

    def __init__(self, quotas: Sequence[CapacityQuota], first: Mapping[str, Node]) -> None:
        super().__init__(quotas)
        self._first = first

    def allowed(self, template: NodeTemplate, requested: int) -> QuotaAllowance:
        return super().allowed(self._with_first_capacity(template), requested)

    def consume(self, template: NodeTemplate, count: int) -> None:
        super().consume(self._with_first_capacity(template), count)

    def _with_first_capacity(self, template: NodeTemplate) -> NodeTemplate:
        first = self._first.get(template.group.name, template.node)
        node = structs.replace(template.node, capacity=first.capacity)
        return structs.replace(template, node=node)


class _ScaleUpCase:
    """The cluster, cloud provider and cluster state registry of one case."""

    def __init__(
        self,
        inputs: Case,
        first: Mapping[str, Node] = MappingProxyType({}),
        *,
        counts_existing: bool = False,
    ) -> None:
        self._counts_existing = counts_existing
        self.inputs = inputs
        self.options = inputs["options"]
        self.cache = DecodeCache()
        self.nodes: dict[str, list[Node]] = defaultdict(list)
        self.tracker: CapacityTracker = _FirstNodeQuotaTracker((self._quota(),), first)
        for entry in inputs["nodes"]:
            node = node_of(entry["node"], self.cache)
            self.nodes[entry.get("group", "")].append(node)
            self.tracker.count(first.get(entry.get("group", ""), node))
        self.state = state_of(inputs, self.cache)
        self.template_inputs = self._template_inputs()
        self.priorities = _priorities(self.options.get("priorities"))
        self.groups = [self._group(entry) for entry in inputs["nodeGroups"]]
        self.sizes = {entry["id"]: entry["targetSize"] for entry in inputs["nodeGroups"]}
        self.templates = {group.name: self._template(group) for group in self.groups}
        self.overlay = Overlay(self.state.snapshot.ledger)
        self.contexts: dict[str, EstimationContext] = {}

    # Engine input

    def scale_up_input(self) -> ScaleUpInput:
        pending = list(self._batches(pending_of(self.inputs, self.cache)))
        tables = self.state.tables
        templates = [
            template for template in self.templates.values() if isinstance(template, NodeTemplate)
        ]
        contexts = prepare_estimates(
            templates, tables, self.overlay, [batch.pod_class for batch in pending]
        )
        self.contexts = {context.template.group.name: context for context in contexts}
        return ScaleUpInput(
            candidates=[self._candidate(group) for group in self.groups],
            pending=pending,
            tracker=self.tracker,
            node_count=self._node_count,
            estimator=self.estimate,
            bounds=self._limits,
            options=ScaleUpOptions(
                similarity=self._similarity(),
                is_all_or_nothing=self.options.get("allOrNothing", False),
                checks_skipped=self.options.get("simulateSkippedNodeGroups", False),
            ),
        )

    def expanders(self) -> Sequence[Expander]:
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
        limiter = build_limiter(
            candidate,
            similar,
            bounds=self._limits,
            node_count=self._node_count,
            clock=FrozenClock(),
        )
        context = self.contexts[candidate.group.name]
        with self.overlay.trial():
            result = estimate(
                batches, context, limiter, fastpath=self.options.get("fastpath", False)
            )
        if not self._counts_existing:
            return result
        return structs.replace(result, nodes=(*result.nodes, *result.on_existing), on_existing=())

    @property
    def _node_count(self) -> int:
        return len(self.inputs["nodes"])

    @property
    def _limits(self) -> ScaleUpLimits:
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
        raw_template = entry.get("template")
        template = node_of(raw_template["node"], self.cache) if raw_template else None
        return NodeGroup(
            name=entry["id"],
            min_size=entry["minSize"],
            max_size=entry["maxSize"],
            size=entry["targetSize"],
            priority=self.priorities.priority_of(entry["id"]),
            template=template,
            is_zero_or_max=entry.get("zeroOrMax", False),
        )

    def _template(self, group: NodeGroup) -> NodeTemplate | Rejection:
        """Return the group's template, with the provider's initial pods."""
        template = build_template(group, self.nodes[group.name], self.template_inputs)
        if isinstance(template, Rejection) or template.source is not TemplateSource.INPUT:
            return template
        entry = next(raw for raw in self.inputs["nodeGroups"] if raw["id"] == group.name)
        pods = tuple(pod_of(raw, self.cache) for raw in entry["template"]["pods"])
        return structs.replace(
            template,
            pods=(
                *pods,
                *expected_daemon_pods(self.template_inputs.daemon_sets, template.node, pods),
            ),
        )

    def _candidate(self, group: NodeGroup) -> CandidateGroup:
        template = self.templates[group.name]
        context = self.contexts.get(group.name)
        if isinstance(template, NodeTemplate):
            priced = structs.replace(group, price=self._price(template))
            template = structs.replace(
                template, group=priced, inventories=_accelerator_inventories(template.node)
            )
            group = priced
        else:
            template = NOT_READY
        return CandidateGroup(
            group=group,
            size=self.sizes[group.name],
            template=template,
            rejections=context.rejections if context is not None else {},
            blocked_by=self._blocked_by(group.name),
        )

    def _price(self, template: NodeTemplate) -> float | None:
        """Return the provider's hourly price for the node's pool label."""
        pool = template.node.labels.get(_POOL)
        prices = {group["id"]: group.get("pricePerHour") for group in self.inputs["nodeGroups"]}
        return prices.get(pool or "")

    def _blocked_by(self, name: str) -> Rejection | None:
        """Return why the group cannot scale up, assuming no scale-up is in progress."""
        has_failed = name in self.options.get("backedOffNodeGroups", ())
        # A back-off is kept by template, so a group without one cannot be in it.
        if not self._is_healthy(name) or isinstance(self.templates[name], Rejection):
            return NOT_READY
        return IN_BACKOFF if has_failed else None

    def _is_healthy(self, name: str) -> bool:
        nodes, target = self.nodes[name], int(self.sizes[name])
        if not nodes:
            return target == 0
        counted = [node for node in nodes if all(t.key != DELETED_TAINT for t in node.taints)]
        missing = target - sum(is_node_ready(node) for node in counted)
        return missing <= UNREADY_MAX or missing <= UNREADY_SHARE_MAX * len(counted)

    def _template_inputs(self) -> TemplateInputs:
        snapshot = self.state.snapshot
        residents = snapshot.evictable.residents
        return TemplateInputs(
            registered={},
            pods_on={name: residents.on(row) for name, row in snapshot.ledger.rows.items()},
            daemon_sets=[
                _daemon_set(raw, self.cache) for raw in self.inputs.get("daemonSets") or ()
            ],
            profiles=(),
            families=(),
        )

    def _batches(self, pods: Iterable[Pod]) -> Iterator[PodBatch]:
        """Group pods as upstream does: by controller, labels and spec."""
        batches: list[list[Pod]] = []
        by_owner: dict[str, list[list[Pod]]] = defaultdict(list)
        for pod in pods:
            candidates = by_owner[pod.owner.uid] if pod.owner and not pod.is_daemon else []
            match = next((batch for batch in candidates if _are_equivalent(batch[0], pod)), None)
            if match is not None:
                match.append(pod)
                continue
            batches.append([pod])
            if len(candidates) < BATCHES_PER_OWNER_MAX:
                candidates.append(batches[-1])
        for batch in batches:
            yield PodBatch(self.state.classifier.classify(batch[0]), tuple(batch))

    # Comparison

    def to_recorded(self, decision: ScaleUpDecision) -> dict[str, Any]:
        """Return the decision in the form of a recorded result."""
        after = {scale_up.name: scale_up.size_after for scale_up in decision.scale_ups}
        return {
            "result": "ScaleUpSuccessful" if after else "ScaleUpNoOptionsAvailable",
            "options": sorted(map(_option, decision.options), key=lambda option: option["group"]),
            "bestOptions": sorted(
                option.group.name for option in (decision.choice.equal if decision.choice else ())
            ),
            "scaleUps": [
                {
                    "group": scale_up.name,
                    "currentSize": scale_up.size_before,
                    "newSize": scale_up.size_after,
                    "maxSize": self._max_size(scale_up.name),
                }
                for scale_up in sorted(decision.scale_ups, key=lambda scale_up: scale_up.name)
            ],
            "sizeIncreaseCalls": sorted(
                f"{scale_up.name}:+{scale_up.count}" for scale_up in decision.scale_ups
            ),
            "podsTriggeredScaleUp": sorted(pod.name for pod in decision.triggered),
            "podsAwaitEvaluation": sorted(pod.name for pod in decision.awaiting),
            "podsRemainUnschedulable": _remaining(decision.remaining),
            "podEvents": sorted(self._events(decision)),
            "targetSizesAfter": {**self.sizes, **after},
            "templates": {
                name: _recorded_template(template)
                for name, template in self.templates.items()
                if isinstance(template, NodeTemplate)
            },
        }

    def _events(self, decision: ScaleUpDecision) -> Iterator[str]:
        """Yield pod events with counts, sorted because upstream's order is random."""
        if decision.scale_ups:
            scale_ups = sorted(decision.scale_ups, key=lambda scale_up: scale_up.name)
            text = events.triggered_message([(up, self._max_size(up.name)) for up in scale_ups])
            yield f"{len(decision.triggered)} x Normal {events.TRIGGERED} {text}"
            return
        counts: Counter[str] = Counter()
        for item in decision.remaining:
            rejections = (
                _as_reported(rejection) for _, rejection in (*item.rejected, *item.skipped)
            )
            counts[_in_order(events.not_triggered_message(rejections))] += len(item.batch.pods)
        for text, count in counts.items():
            yield f"{count} x Normal {events.NOT_TRIGGERED} {text}"

    def _max_size(self, name: str) -> int:
        return next(group.max_size for group in self.groups if group.name == name)


class _FirstRng:
    """A placeholder RNG for deterministic expander chains."""

    def choice_index(self, count: int) -> int:
        return 0


def _daemon_set(raw: Case, cache: DecodeCache) -> DaemonSet:
    data = msgspec.json.encode({"kind": "DaemonSet", **raw})
    decoded = msgspec.json.decode(data, type=schema.DaemonSet)
    return to_daemon_set(decoded, cache)


def _are_equivalent(left: Pod, right: Pod) -> bool:
    return left.spec == right.spec and left.labels == right.labels


def _priorities(text: str | None) -> PriorityRules:
    """Parse priority rules; invalid or missing text makes all groups equal."""
    try:
        return priorities.read(text or "")
    except MalformedObjectError:
        return PriorityRules(())


def _accelerator_inventories(node: Node) -> tuple[tuple[str, Inventory], ...]:
    """Return an empty inventory for a node with the accelerator label; pricing needs no more."""
    if _ACCELERATOR not in node.labels:
        return ()
    return ((_ACCELERATOR, Inventory(_ACCELERATOR, ())),)


def _option(option: ExpansionOption) -> dict[str, Any]:
    entry = {
        "group": option.group.name,
        "nodeCount": option.node_count,
        "pods": sorted(pod.name for pod in option.estimate.placed),
    }
    return {**entry, "similarGroups": sorted(option.similar)} if option.similar else entry


def _remaining(items: Iterable[UnhelpedBatch]) -> list[dict[str, Any]]:
    merged: dict[str, dict[str, Any]] = {}
    for item in items:
        rejections = {
            "rejectedGroups": {name: _reasons(rejection) for name, rejection in item.rejected},
            "skippedGroups": {name: _reasons(rejection) for name, rejection in item.skipped},
        }
        names = [pod.name for pod in item.batch.pods]
        merged.setdefault(repr(rejections), {"pods": [], **rejections})["pods"] += names
    for entry in merged.values():
        entry["pods"].sort()
    return sorted(merged.values(), key=lambda entry: str(entry["pods"]))


def _reasons(rejection: Rejection) -> list[str]:
    return sorted(_as_reported(rejection).reasons)


def _as_reported(rejection: Rejection) -> Rejection:
    """Drop the reason that upstream omits for a pod pinned to another node by name."""
    reasons = tuple(reason for reason in rejection.reasons if not reason.startswith(TIED_BY_NAME))
    return structs.replace(rejection, reasons=reasons)


def _in_order(text: str) -> str:
    """Sort the list in an event message, as the recording does."""
    start, colon, listed = text.partition(": ")
    return f"{start}{colon}{', '.join(sorted(listed.split(', ')))}"


def _recorded_template(template: NodeTemplate) -> dict[str, Any]:
    requested: dict[str, int] = defaultdict(int)
    for pod in template.pods:
        for name, quantity in bound_amounts(pod):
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
