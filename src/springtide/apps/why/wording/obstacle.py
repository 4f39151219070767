"""Words the obstacle that decides for a pod, and the evidence for it."""

from collections import Counter
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from math import ceil
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.report import NodesVerdict, ObstacleReport
from springtide.apps.why.wording.advice import sentence
from springtide.apps.why.wording.demand import format_quantity, round_amount
from springtide.base.formatting import join_truncated, pluralize
from springtide.base.resource_names import PODS
from springtide.base.taints import format_taint
from springtide.engine.explain.changes import ObstacleKind
from springtide.engine.explain.conflicts import conflicting_pods
from springtide.engine.explain.device_changes import suggest_repairs
from springtide.engine.explain.explanation import ExplainInput, PodExplanation, describe_rejection
from springtide.engine.explain.nearest import (
    UNSUITABLE,
    RejectedRows,
    devices_first,
    nearest_rows,
    rejected_rows,
)
from springtide.engine.explain.reduce_requests import named_containers
from springtide.engine.explain.scale_up import add_template_nodes
from springtide.engine.explain.tolerations import describe_condition, missing_tolerations
from springtide.engine.explain.trial import PodTrial
from springtide.engine.placement.account import Account
from springtide.engine.scaleup.causes import device_holders, format_terms
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.scaleup.volume_causes import VOLUME_PLUGINS
from springtide.engine.scheduler.dra.pod_claims import first_choices
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.accelerators import accelerator_family
from springtide.model.device_requests import class_resource, device_rank
from springtide.model.mig_config import mig_failure
from springtide.model.pod import Pod
from springtide.model.resource_claims import ResourceClaim
from springtide.model.resources import amount_list
from springtide.state.pod_owners import PodOwners, top_name
from springtide.state.reporting.text import join_words, with_detail

HOLDERS_MAX: Final = 2
VALUES_MAX: Final = 4
BROKEN: Final = frozenset({ObstacleKind.DEVICE_FAULT, ObstacleKind.UNAVAILABLE})
_POD_RULES: Final = frozenset({"InterPodAffinity", "NodePorts", "PodTopologySpread"})
_SET_ASIDE: Final = {
    ObstacleKind.CONFLICT: "taken by other pods",
    ObstacleKind.IN_USE: "full",
    ObstacleKind.CONSTRAINT: "ruled out otherwise",
    ObstacleKind.DEVICE_FAULT: "with faulty devices",
    ObstacleKind.UNAVAILABLE: "cordoned or not ready",
    ObstacleKind.TAINT: "tainted",
    ObstacleKind.WRONG_DEVICES: "with other devices",
    ObstacleKind.TOO_SMALL: "too small",
    ObstacleKind.NOT_OFFERED: "without its devices",
    ObstacleKind.SELECTOR: "not selected",
}


def find_obstacle(
    pod: Pod,
    explanation: PodExplanation,
    inputs: ExplainInput,
    owners: PodOwners,
    *,
    is_aided: bool,
) -> ObstacleReport:
    """Return why a pod fits no node. If no node is of the right kind, new nodes count too.

    A pod that `is_aided` by an autoscaler needs no repair of another node.
    """
    if rejection := explanation.pod_class.rejection:
        text = f"its request is invalid: {with_detail(rejection)}"
        return ObstacleReport(kind=ObstacleKind.INVALID, text=text)
    existing = _Obstacles(pod, inputs, explanation.trial, owners)
    if any(result.rejection is None for result in explanation.groups):
        report = existing.report(is_final=False)
        return report if is_aided else existing.with_fault(report)
    limited = [
        (result.group.group.name, result.rejection)
        for result in explanation.groups
        if result.rejection
        and (result.rejection.rule == LIMIT or result.rejection == result.group.blocked_by)
    ]
    if limited:
        name, rejection = limited[0]
        report = existing.with_fault(existing.report(is_final=False))
        return replace(report, group=name, limit=with_detail(rejection))
    report = existing.with_fault(existing.report(is_final=True))
    if report.kind in UNSUITABLE or report.kind is ObstacleKind.NO_NODES:
        with inputs.overlay.trial():
            if new := add_template_nodes(explanation.groups):
                trial = PodTrial(inputs.tables, inputs.classifier, new)
                return _Obstacles(pod, inputs, trial, owners).report(is_final=True)
    return report


def describe_obstacle(obstacle: ObstacleReport) -> str:
    """Return the obstacle as a clause, with the limit that keeps a new node from helping."""
    if obstacle.fault:
        return obstacle.fault
    limit = f", and {obstacle.group} cannot grow: {obstacle.limit}" if obstacle.limit else ""
    return f"{obstacle.text}{limit}"


def is_removable(obstacle: ObstacleReport, verdicts: Sequence[NodesVerdict]) -> bool:
    """Return whether the present nodes would take a pod after a repair, or without one of its rules."""
    if obstacle.kind is ObstacleKind.CONFLICT:
        # Shared devices that are full count as a conflict too.
        rules = {item.rule for item in verdicts if obstacle.node in item.nodes}
        if not rules.isdisjoint(_POD_RULES):
            return True
    return bool(obstacle.fault) or obstacle.kind in BROKEN


class _Obstacles:
    """The nodes that reject one pod."""

    def __init__(self, pod: Pod, inputs: ExplainInput, trial: PodTrial, owners: PodOwners) -> None:
        self._owners = owners
        self._pod, self._inputs, self._ledger = pod, inputs, inputs.tables.ledger
        self._trial = trial
        self._class = self._trial.class_of(pod)
        self._account = Account(inputs.tables, self._class)
        self._items = rejected_rows(
            pod, self._trial, inputs.device_causes, is_complete=inputs.counts_other_nodes
        )

    def report(self, *, is_final: bool) -> ObstacleReport:
        """Return the nearest obstacle. Unless it `is_final`, a new node would not have it."""
        if not self._items:
            return ObstacleReport(kind=ObstacleKind.NO_NODES, text="there is no node")
        items = nearest_rows(self._items)
        kind = items[0].kind
        largest = max(items, key=lambda item: (self._device_memory_mib(item), len(item.rows)))
        noun = "node" if is_final else "existing node"
        match kind:
            case ObstacleKind.IN_USE:
                report = self._in_use(items)
            case ObstacleKind.TOO_SMALL:
                report = self._too_small(items, noun)
            case ObstacleKind.NOT_OFFERED:
                report = self._not_offered(items, largest, noun)
            case ObstacleKind.SELECTOR:
                report = self._not_selected(items, noun)
            case ObstacleKind.TAINT | ObstacleKind.UNAVAILABLE:
                report = self._tainted(largest)
            case _:
                report = self._rejected(largest)
        others = self._set_aside(items) if self._inputs.counts_other_nodes else ()
        evidence = (*report.evidence, *_also_busy(largest), *others)
        return replace(report, nodes=self._count(_rows(items)), evidence=evidence)

    def with_fault(self, report: ObstacleReport) -> ObstacleReport:
        """Add the fault of a farther node, if its repair lets the pod fit."""
        causes, kind = self._inputs.device_causes, ObstacleKind.DEVICE_FAULT
        if kind is report.kind or not self._of_kind(kind):
            return report
        for change in suggest_repairs(self._pod, self._trial, causes, self._inputs.overlay):
            row = self._ledger.rows[change.node]
            for item in self._of_kind(kind):
                if item.resources and row in item.rows:
                    return replace(report, fault=causes.faults(item.resources[0])[row].cause)
        return report

    def _of_kind(self, kind: ObstacleKind) -> list[RejectedRows]:
        return [item for item in self._items if item.kind is kind and not item.is_bystander]

    def _device_memory_mib(self, item: RejectedRows) -> int:
        """Return the size of the largest shared device that rejects the pod, or 0."""
        if item.rejection.rule not in self._inputs.tables.families:
            return 0
        inventories = (
            self._ledger.inventories_at(row).get(item.rejection.rule) for row in item.rows
        )
        devices = (device for each in inventories if each for device in each.devices)
        return max((device.memory_mib for device in devices), default=0)

    def _in_use(self, items: Sequence[RejectedRows]) -> ObstacleReport:
        rows = _rows(items)
        short = list(dict.fromkeys(name for item in items for name in item.resources))
        everywhere = [name for name in short if all(name in item.resources for item in items)]
        # Without a resource that all nodes lack, the nearest ones have the devices but not the rest.
        nearest = (
            items if everywhere else [max(items, key=lambda item: device_rank(item.resources[0]))]
        )
        resource = (everywhere or nearest[0].resources)[0]
        amount, row = self._most(self._free(resource, _rows(nearest)), _rows(nearest))
        report = self._with_amounts(ObstacleKind.IN_USE, resource, row)
        needs = [self._quantity(name, "free") for name in everywhere[:1] or short]
        subject = f"none of the {len(rows)} eligible nodes has"
        if len(rows) == 1:
            subject = "the only eligible node does not have"
        text = f"{subject} {join_words(needs)}{self._why_not_elsewhere()}"
        if resource == PODS:
            text = f"every eligible node is at its limit of {pluralize(report.allocatable, 'pod')}"
            return replace(report, text=text)
        state = (
            f"{round_amount(resource, amount)} of {format_quantity(resource, report.allocatable)}"
        )
        own = next(item for item in nearest if row in item.rows)
        holders = self._holders(own, row)
        if not holders and self._inputs.searches:
            holders = self._largest_holders(resource, row)
        where = report.node if len(rows) == 1 else f"The nearest, {report.node},"
        evidence = f"{where} has {state} free{f'; in use by {holders}' if holders else ''}."
        return replace(report, text=text, evidence=(evidence, *self._no_preemption(own, row)))

    def _why_not_elsewhere(self) -> str:
        """Return a clause on the rule that keeps a pod off the existing nodes with room, or ''."""
        items = self._of_kind(ObstacleKind.CONSTRAINT)
        item = max(items, key=lambda item: self._count(item.rows), default=None)
        return f"; {self._rejected(item).text}" if item and self._count(item.rows) else ""

    def _domains_without_devices(self) -> str:
        """Return a clause on the domains that a spread counts although the pod cannot use them."""
        for constraint in self._pod.spec.neighbours.hard_spread:
            lacking, others = set[str](), set[str]()
            for item in self._items:
                labels = (self._ledger.nodes[row].labels for row in item.rows)
                values = filter(None, (each.get(constraint.topology_key) for each in labels))
                (lacking if item.kind is ObstacleKind.NOT_OFFERED else others).update(values)
            if names := sorted(lacking - others):
                return f", which also counts {join_truncated(names)}, where no node has its devices"
        return ""

    def _holders(self, item: RejectedRows, row: int) -> str:
        """Name the pods that use the devices which a row lacks, and the claims of no such pod."""
        pods, pools = self._holding_pods(item, row), self._account.exhausted_pools(row)
        used = {claim.key for pod in pods for claim in self._ledger.holdings[pod.uid].device_claims}
        kept = self._ledger.held_claims.kept.items() if pools else ()
        keys = sorted(key for key, held in kept if key not in used and held.takes_from(pools))
        names, objects = [self._names(pods)], self._inputs.tables.framework.devices
        if keys and objects:
            names.append(_describe_claims([objects.claims[key] for key in keys]))
        return ", and by ".join(filter(None, names))

    def _holding_pods(self, item: RejectedRows, row: int) -> list[Pod]:
        residents = self._inputs.evictable.residents
        held = device_holders(item.rejection, self._account, [row], residents)
        return [pod for _, pods in held for pod in pods]

    def _no_preemption(self, item: RejectedRows, row: int) -> Iterator[str]:
        """Yield a sentence for a pod that would preempt the holders if a plugin gave out the devices."""
        if self._account.shortfall(row) and self._inputs.tables.is_for_kube_scheduler(self._class):
            priority = self._pod.spec.priority
            if any(pod.spec.priority < priority for pod in self._holding_pods(item, row)):
                yield "Its priority does not help: kube-scheduler never preempts for DRA devices."

    def _largest_holders(self, resource: str, row: int) -> str:
        """Name the pods that each hold enough of what is no device to make the difference."""
        missing = self._requested(resource) - self._free(resource, [row])[0]
        pods = self._inputs.evictable.residents.on(row)
        return self._names(
            [pod for pod in pods if pod_requests(pod.spec).get(resource, 0) >= missing]
        )

    def _names(self, pods: Sequence[Pod]) -> str:
        counts = Counter(top_name(pod).partition("/")[2] for pod in pods)
        ended = {top_name(pod).partition("/")[2] for pod in pods if self._owners.has_ended(pod)}
        names = [
            f"{name} (a job that has finished)" if name in ended else name
            for name, _ in counts.most_common(HOLDERS_MAX)
        ]
        if others := len(counts) - len(names):
            names.append(pluralize(others, "other job"))
        return join_words(names) if names else ""

    def _too_small(self, items: Sequence[RejectedRows], noun: str) -> ObstacleReport:
        # Nodes that are short of CPU or memory have the devices.
        resource = max((item.resources[0] for item in items), key=device_rank)
        rows = _rows([item for item in items if item.resources[0] == resource])
        size, row = self._most(self._sizes(resource, rows), rows)
        report = self._with_amounts(ObstacleKind.TOO_SMALL, resource, row)
        text = (
            f"{self._requester(resource)} needs {self._quantity(resource)}, and the largest eligible {noun} has "
            f"{round_amount(resource, size)}"
        )
        evidence = (f"That is {report.node}.",) if row in self._trial.new else ()
        return replace(report, text=text, evidence=(*evidence, *self._sum_of(resource, size)))

    def _sum_of(self, resource: str, size: int) -> Iterator[str]:
        """Yield a sentence on containers that each fit a node of this size, but not together."""
        spec, amounts = self._pod.spec, {}
        sidecars = [item for item in spec.init_containers if item.is_sidecar]
        for container in (*spec.containers, *sidecars):
            if amount := dict(amount_list(container.requests)).get(resource):
                amounts[container.name] = amount
        if not max(amounts.values(), default=0) <= size < sum(amounts.values()):
            return
        parts = [
            f"{format_quantity(resource, amount, rounding=ceil)} for {name}"
            for name, amount in amounts.items()
        ]
        yield f"The requests of its containers add up: {join_words(parts)}."

    def _sizes(self, resource: str, rows: Sequence[int]) -> list[int]:
        """Return what the rows offer, with the devices that a repair would bring back."""
        causes = self._inputs.device_causes
        is_advertised = accelerator_family(resource) and not self._account.is_claimed(resource)
        faults = causes.faults(resource) if is_advertised else {}
        sizes = zip(rows, self._account.allocatable(resource, rows).tolist(), strict=True)
        return [causes.repaired_size(row, resource) if row in faults else n for row, n in sizes]

    def _requester(self, resource: str) -> str:
        """Name the one of several containers whose request is that of the whole pod."""
        containers, names = named_containers(self._pod), []
        for name, container in containers:
            if dict(amount_list(container.requests)).get(resource) == self._requested(resource):
                names.append(name)
        # That an app container has the request goes without saying.
        is_init = len(names) == 1 and names[0].startswith("init ")
        return f"its {names[0]}" if is_init else "a pod"

    def _not_offered(
        self, items: Sequence[RejectedRows], largest: RejectedRows, noun: str
    ) -> ObstacleReport:
        unselected = [item for item in self._items if item.kind is ObstacleKind.SELECTOR]
        if not largest.resources:
            is_claimed = largest.rejection.rule == DynamicResources.name
            nodes = f"selected {noun}" if unselected and is_claimed else noun
            return self._rejected(largest, lead=f"no {nodes} offers its devices:")
        # Each node is filed under the first resource that it lacks, so the last one is nearest.
        *present, resource = sorted({n for i in items for n in i.resources}, key=devices_first)
        nearest = [item for item in items if item.resources == (resource,)]
        instead = self._offered_instead(nearest) if accelerator_family(resource) else ""
        is_elsewhere = self._account.allocatable(resource, _rows(self._items)).any()
        nodes, selects = noun, ""
        if any(is_elsewhere or not item.is_bystander for item in unselected):
            nodes, selects = f"selected {noun}", self._selection()
        if present and is_elsewhere:
            nodes += f" with {join_words(present)}"
        clauses = (
            f"no {nodes} offers {self._as_requested(resource)}",
            instead or (selects and f"it selects {selects}"),
        )
        report = self._with_amounts(ObstacleKind.NOT_OFFERED, resource, nearest[0].rows[0])
        return replace(report, text="; ".join(filter(None, clauses)))

    def _as_requested(self, resource: str) -> str:
        """Return a resource's name, or the class of the claims that count as this resource."""
        resolved, objects = self._class.info.resolved_claims, self._inputs.tables.framework.devices
        if not (resolved and objects and self._account.is_claimed(resource)):
            return resource
        classes = (objects.classes[item.class_name] for item in first_choices(resolved.claims))
        name = next(item.name for item in classes if class_resource(item) == resource)
        return f"devices of class {name}"

    def _offered_instead(self, items: Sequence[RejectedRows]) -> str:
        """Return a clause on the devices that these rows have under other names, or ''."""
        rows = _rows(items)
        # A node that does not exist yet has no free devices to count.
        existing = [row for row in rows if row not in self._trial.new]
        causes, requested = self._inputs.device_causes, dict(self._class.amounts)
        instead = causes.describe(items[0].rejection, existing, requested)
        return instead or causes.describe(items[0].rejection, rows, requested)

    def _selection(self) -> str:
        """Return the pod's node selector and required node affinity, or ''."""
        spec = self._pod.spec
        terms = [f"{key}={value}" for key, value in spec.node_selector]
        terms += [format_terms(spec.required_node_terms)] if spec.required_node_terms else []
        return " and ".join(terms)

    def _not_selected(self, items: Sequence[RejectedRows], noun: str) -> ObstacleReport:
        spec, nodes = self._pod.spec, [self._ledger.nodes[row] for row in _rows(items)]
        report = ObstacleReport(kind=ObstacleKind.SELECTOR, text="")
        for key, value in spec.node_selector:
            values = {node.labels[key] for node in nodes if key in node.labels}
            if value not in values:
                text = f"no {noun} has the label {key}={value}"
                evidence = [_other_values(value, values)]
                # Under the single strategy, a pod selects its MIG profile by the product's name.
                failure = next(filter(None, map(mig_failure, nodes)), "")
                if failure and ("-MIG-" in value or key.startswith("nvidia.com/mig")):
                    evidence.append(sentence(failure))
                return replace(report, text=text, evidence=tuple(evidence))
        if not (selection := self._selection()):
            return self._rejected(items[0])
        return replace(report, text=f"no {noun} matches {selection}")

    def _tainted(self, item: RejectedRows) -> ObstacleReport:
        node, name = self._ledger.nodes[item.rows[0]], self._trial.name(item.rows[0])
        missing = missing_tolerations(self._pod, node)
        conditions = set(filter(is_condition_taint, missing))
        state = "cordoned" if node.is_unschedulable else describe_condition(conditions)
        where, verb = self._where(item.rows), "is" if len(item.rows) == 1 else "are"
        if item.kind is ObstacleKind.TAINT:
            taints = join_words(sorted(map(format_taint, missing - conditions)))
            also = f", which {verb} also {state}" if conditions else self._also_faulty(item)
            text = f"it does not tolerate the taint {taints} of {where}{also}"
        else:
            text = f"{where} would suit it, but {verb} {state}"
        return ObstacleReport(kind=item.kind, text=text, node=name)

    def _also_faulty(self, item: RejectedRows) -> str:
        """Return a clause on the device fault behind a taint, or ''."""
        hidden = item.hidden
        if hidden is None or hidden.kind is not ObstacleKind.DEVICE_FAULT:
            return ""
        causes, row = self._inputs.device_causes, item.rows[0]
        if hidden.resources:
            fault = causes.faults(hidden.resources[0]).get(row)
        else:
            fault = causes.unregistered(hidden.rejection).get(row)
        if fault is None:
            return ""
        missing = missing_tolerations(self._pod, self._ledger.nodes[row])
        if fault.repelled and missing == set(fault.repelled.taints):
            name = fault.repelled.daemon_set
            return f", nor does DaemonSet {name}, so no device is advertised there"
        return f", and {fault.cause}"

    def _rejected(self, item: RejectedRows, lead: str = "") -> ObstacleReport:
        """Return an obstacle that its filter describes."""
        causes, row = self._inputs.device_causes, item.rows[0]
        report = ObstacleReport(kind=item.kind, text="", node=self._trial.name(row))
        if item.kind is ObstacleKind.DEVICE_FAULT:
            if item.resources:
                report = self._with_amounts(item.kind, item.resources[0], row)
                return replace(report, text=causes.faults(item.resources[0])[row].cause)
            if text := causes.describe(item.rejection, item.rows):
                return replace(report, text=text)
        detail = describe_rejection(
            self._pod,
            self._class,
            item.rejection,
            item.rows,
            tables=self._inputs.tables,
            causes=causes,
        )
        if item.rejection.rule == "PodTopologySpread" and item.kind is ObstacleKind.CONFLICT:
            detail += self._domains_without_devices()
        # A claim that no node can use is at fault itself.
        is_everywhere = all(other is item or other.is_bystander for other in self._items)
        if not lead and not (is_everywhere and item.rejection.rule in VOLUME_PLUGINS):
            lead = f"on {self._where(item.rows)},"
        evidence = tuple(self._in_the_way(item, row))
        return replace(report, text=f"{lead} {detail}".lstrip(), evidence=evidence)

    def _in_the_way(self, item: RejectedRows, row: int) -> Iterator[str]:
        """Yield a sentence that names the pods behind a row's rejection."""
        node, residents = self._trial.name(row), self._inputs.evictable.residents
        if holders := self._holders(item, row):
            yield f"On {node}, the devices are used by {holders}."
            yield from self._no_preemption(item, row)
        elif self._inputs.searches:
            pods = conflicting_pods(self._pod, item.rejection, row, self._trial, residents)
            if keys := sorted({pod.key for pod in pods}):
                names = join_truncated(keys, limit=HOLDERS_MAX)
                yield f"On {node}, it conflicts with {'pods' if keys[1:] else 'pod'} {names}."

    def _set_aside(self, nearest: Sequence[RejectedRows]) -> Iterator[str]:
        """Yield one sentence for all nodes that are farther from taking the pod."""
        counts = Counter[str]()
        for item in self._items:
            # The sentence on nodes of the wrong kind holds for the broken ones too.
            is_covered = item.kind is nearest[0].kind and item.kind in UNSUITABLE
            if not is_covered and item not in nearest:
                counts[_describe_set_aside(item)] += self._count(item.rows)
        if parts := [f"{count} {words}" for words, count in counts.items() if count]:
            yield f"Other nodes: {', '.join(parts)}."

    def _with_amounts(self, kind: ObstacleKind, resource: str, row: int) -> ObstacleReport:
        return ObstacleReport(
            kind=kind,
            text="",
            node=self._trial.name(row),
            resource=resource,
            requested=self._requested(resource),
            free=self._free(resource, [row])[0],
            allocatable=int(self._account.allocatable(resource, [row])[0]),
        )

    def _free(self, resource: str, rows: Sequence[int]) -> list[int]:
        amounts: list[int] = self._account.free(resource, rows).tolist()
        return amounts

    def _most(self, amounts: Sequence[int], rows: Sequence[int]) -> tuple[int, int]:
        """Return the largest amount with its row; of several, that of the first name."""
        most = max(amounts)
        tied = (row for row, amount in zip(rows, amounts, strict=True) if amount == most)
        return most, min(tied, key=lambda row: (row in self._trial.new, self._trial.name(row)))

    def _requested(self, resource: str) -> int:
        return self._account.requested.get(resource, 1)

    def _quantity(self, resource: str, adjective: str = "") -> str:
        return format_quantity(resource, self._requested(resource), adjective, rounding=ceil)

    def _count(self, rows: Sequence[int]) -> int:
        return len(set(rows).difference(self._trial.new))

    def _where(self, rows: Sequence[int]) -> str:
        count = self._count(rows)
        return f"{count} nodes" if count > 1 else self._trial.name(min(rows))


def _describe_claims(claims: Sequence[ResourceClaim]) -> str:
    """Name allocated claims that no pod of their node uses."""
    names, is_one = (
        join_truncated([claim.key for claim in claims], limit=HOLDERS_MAX),
        not claims[1:],
    )
    state = "no pod there uses"
    if all(claim.is_terminating for claim in claims):
        state = f"{'is' if is_one else 'are'} being deleted but still allocated"
    return f"ResourceClaim{'' if is_one else 's'} {names}, which {state}"


def _also_busy(item: RejectedRows) -> Iterator[str]:
    if item.hidden and item.hidden.kind in {ObstacleKind.IN_USE, ObstacleKind.CONFLICT}:
        yield "Other pods also leave no room for it there."


def _describe_set_aside(item: RejectedRows) -> str:
    is_missing = item.kind is ObstacleKind.NOT_OFFERED and item.resources
    if is_missing and not accelerator_family(item.resources[0]):
        return f"without {item.resources[0]}"
    return _SET_ASIDE[item.kind]


def _other_values(wanted: str, values: set[str]) -> str:
    if not values:
        return "No node has a label with that key."
    nearest = get_close_matches(wanted, values, n=VALUES_MAX, cutoff=0)
    if others := len(values) - len(nearest):
        nearest.append(f"{others} more")
    return f"That key has the value{'s' if nearest[1:] else ''} {join_words(nearest)}."


def _rows(items: Sequence[RejectedRows]) -> list[int]:
    return [row for item in items for row in item.rows]
