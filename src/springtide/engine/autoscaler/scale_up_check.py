"""Checks that new nodes serve the pods that they were added for, so that a wrong plan is cheap.

A node that rejects such pods, although its template accepts them, is a mismatch. So is a node that
seems to accept them while the scheduler leaves them pending. The group then adds no node for these
workloads, and its template is corrected, until one of these happens:

- a pod of the workloads runs on that node or on a later one
- the group's description or its own device profile changes
- a backoff ends, which doubles with each repetition
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, islice
from operator import attrgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import BOOKING_LABEL
from springtide.engine.autoscaler.stored_hashes import (
    is_mismatch_source,
    mismatch_source,
    workload_key,
)
from springtide.engine.placement import extenders
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.plan_types import ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.scheduler.framework.node_terms import NAME_FIELD
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.correction import (
    compare_node,
    correct_template,
    describe_differences,
)
from springtide.engine.templates.sanitize import sanitize_node
from springtide.model.accelerators import plain_accelerators
from springtide.model.capacity_request import virtual_owner
from springtide.model.device_profile import DeviceProfile
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Owner, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.template_mismatch import ScaleUpChecks, TemplateMismatch

SETTLE_S: Final = 90.0
"""Add-ons may still label a node after its devices have registered."""
UNBOUND_S: Final = 360.0
"""kube-scheduler retries each pending pod at least every five minutes."""
BACKOFF_S_INITIAL: Final = 1800.0
BACKOFF_S_MAX: Final = 86_400.0
_CLOCK_SKEW_S: Final = 10.0
_NODES_CHECKED_MAX: Final = 3
_NODES_STORED_MAX: Final = 16
_WORKLOADS_STORED_MAX: Final = 100
_MISMATCHES_MAX: Final = 32
_DIFFERENCES_NAMED_MAX: Final = 4
_EXCLUDED: Final = Rejection(rule=LIMIT, reasons=("in backoff after a new node did not help",))
_IGNORE_RELEASES: Final = frozenset({extenders.RULE, DynamicResources.name})


class StartedNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node that has started recently, with all of its pods."""

    node: Node
    created_s: float
    pods: Collection[Pod]


class CheckInput(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one loop. The mappings are by group name.

    `starting_s` has the creation time of the oldest starting node. `template_before` builds a
    template from the nodes that existed at a given time.
    """

    groups: Mapping[str, SizedGroup]
    started: Mapping[str, Sequence[StartedNode]]
    starting_s: Mapping[str, float]
    template_before: Callable[[str, float], NodeTemplate | Rejection]
    profiles: Sequence[DeviceProfile]
    tables: ClassTables
    classifier: PodClassifier
    overlay: Overlay
    now_s: float


class CheckResult(msgspec.Struct, frozen=True, kw_only=True):
    """What to plan with. The `held` pods are not planned, and the `doubted` nodes have to stay."""

    groups: tuple[SizedGroup, ...]
    held: Sequence[tuple[Sequence[Pod], str]] = ()
    doubted: Collection[str] = ()


class _Expectation(msgspec.Struct):
    """Nodes created since `since_s` are meant for a workload. `template` is lost in a restart."""

    since_s: float
    pending_s: float
    template: NodeTemplate | None = None
    rejected_s: float | None = None
    unbound: tuple[str, float] | None = None


class ScaleUpChecker:
    """`reports` collects the new mismatches with their pods, for the caller to clear."""

    def __init__(self, startup_s: float) -> None:
        self.recent_s = startup_s + 2 * UNBOUND_S
        """Nodes are checked up to this age."""
        self.reports: list[tuple[TemplateMismatch, Sequence[Pod]]] = []
        self._settle_s = min(SETTLE_S, startup_s)
        self._expected: dict[str, dict[str, _Expectation]] = {}
        self.mismatches: list[TemplateMismatch] = []

    @property
    def watched_groups(self) -> set[str]:
        """Return the groups whose started nodes the checks need."""
        return {*self._expected, *(mismatch.group for mismatch in self.mismatches)}

    @property
    def deadline_s(self) -> float:
        """Return when the next node that rejects its pods has had its time to settle."""
        times = (item.rejected_s for group in self._expected.values() for item in group.values())
        return min(filter(None, times), default=float("inf")) + self._settle_s

    def save(self) -> ScaleUpChecks:
        """Return what the next leader needs."""
        expected = {
            group: {key: item.since_s for key, item in islice(items.items(), _WORKLOADS_STORED_MAX)}
            for group, items in self._expected.items()
        }
        mismatches = tuple(
            replace(mismatch, workloads=mismatch.workloads[:_WORKLOADS_STORED_MAX])
            for mismatch in self.mismatches
        )
        return ScaleUpChecks(expected=expected, mismatches=mismatches)

    def restore(self, stored: ScaleUpChecks, now_s: float) -> None:
        self.mismatches = list(stored.mismatches)
        self._expected = {
            group: {key: _Expectation(since_s, now_s) for key, since_s in items.items()}
            for group, items in stored.expected.items()
        }

    def before_plan(self, inputs: CheckInput, pending: Sequence[Pod]) -> CheckResult:
        """Try the pending pods on the nodes that were added for them, and apply all mismatches."""
        if not self.watched_groups:
            return CheckResult(groups=tuple(inputs.groups.values()))
        workloads = _by_workload(pending)
        self._forget_expectations(inputs, workloads)
        self._forget_mismatches(inputs)
        held: list[tuple[Sequence[Pod], str]] = []
        doubted: set[str] = set()
        for group in self._expected.keys() & inputs.groups.keys():
            for node, keys in self._check_group(group, inputs, workloads):
                doubted.add(node)
                message = f"the new node {node} does not accept it yet"
                held += [(workloads[key], message) for key in keys]
        groups = dict(inputs.groups)
        for mismatch in self.mismatches:
            if mismatch.until <= inputs.now_s or mismatch.group not in groups:
                continue
            blocked = [workloads[key] for key in mismatch.workloads if key in workloads]
            groups[mismatch.group] = _corrected(groups[mismatch.group], mismatch, blocked, inputs)
            # The plan would put these pods on the useless nodes, and so keep those for ever.
            if mismatch.is_unexplained and inputs.overlay.ledger.rows.keys() & mismatch.nodes:
                held += [(pods, "it stays pending on the node added for it") for pods in blocked]
        return CheckResult(groups=tuple(groups.values()), held=held, doubted=doubted)

    def after_plan(
        self, inputs: CheckInput, plan: ScaleUpPlan, groups: Mapping[str, SizedGroup]
    ) -> None:
        """Time the pods that should have been bound, and expect the nodes of the plan's groups."""
        now_s = inputs.now_s
        for group in self._expected.keys() & inputs.groups.keys():
            self._check_unbound(group, inputs, plan.on_existing)
        for step in plan.steps:
            name = step.group.name
            template = groups[name].template
            assert isinstance(template, NodeTemplate)
            since_s = min(now_s, inputs.starting_s.get(name, now_s)) - _CLOCK_SKEW_S
            for key in _by_workload(pod for node in step.nodes for pod in node.pods):
                expected = self._expected.setdefault(name, {})
                expected.setdefault(key, _Expectation(since_s, now_s)).template = template

    def _forget_expectations(self, inputs: CheckInput, pending: Collection[str]) -> None:
        """Drop the expectations that are met or stale."""
        now_s = inputs.now_s
        for group, expected in list(self._expected.items()):
            is_complete = all(key in pending for key in expected)
            running = set() if is_complete else _running(inputs.started.get(group, ()))
            for key, expectation in list(expected.items()):
                if key in pending:
                    expectation.pending_s = now_s
                elif key in running or now_s > expectation.pending_s + self.recent_s:
                    del expected[key]
                else:
                    expectation.rejected_s = None
            if not expected:
                del self._expected[group]

    def _forget_mismatches(self, inputs: CheckInput) -> None:
        """Drop the mismatches that are old or disproved, or whose group is described differently."""
        kept = []
        for mismatch in self.mismatches[-_MISMATCHES_MAX:]:
            if inputs.now_s >= mismatch.until + BACKOFF_S_MAX or _is_disproved(mismatch, inputs):
                continue
            sized = inputs.groups.get(mismatch.group)
            if sized is None:
                kept.append(mismatch)
            elif is_mismatch_source(mismatch.source, sized.group, inputs.profiles):
                kept.append(replace(mismatch, source=mismatch_source(sized.group, inputs.profiles)))
        self.mismatches = kept

    def _check_group(
        self, group: str, inputs: CheckInput, pending: Mapping[str, Sequence[Pod]]
    ) -> Iterator[tuple[str, list[str]]]:
        """Yield the nodes that are still settling, each with the workloads that it rejects."""
        expected, now_s = self._expected[group], inputs.now_s
        unjudged = {key: pending[key][0] for key in expected if key in pending}
        nodes = sorted(
            inputs.started.get(group, ()) if unjudged else (),
            key=lambda started: (len(started.pods), -started.created_s),
        )
        described = inputs.groups[group].group
        comparable = (started for started in nodes if _is_comparable(started.node, described))
        for started in islice(comparable, _NODES_CHECKED_MAX):
            rejections = self._rejections(group, started, unjudged, inputs)
            for key in rejections:
                del unjudged[key]
                expected[key].rejected_s = expected[key].rejected_s or now_s
            since_s = min((expected[key].rejected_s or now_s for key in rejections), default=now_s)
            if rejections and now_s < since_s + self._settle_s:
                yield started.node.name, list(rejections)
            elif rejections:
                self._record_rejection(group, started, rejections, inputs, pending=pending)
        for key in unjudged:
            expected[key].rejected_s = None

    def _rejections(
        self, group: str, started: StartedNode, pods: Mapping[str, Pod], inputs: CheckInput
    ) -> dict[str, Rejection]:
        """Return why the node, without its workloads, rejects pods that its template accepts."""
        overlay, running = inputs.overlay, _running([started])
        uids = [pod.uid for pod in _workload_pods(started) if pod.uid in overlay.ledger.holdings]
        rejections = {}
        with overlay.trial():
            overlay.release_all(uids)
            for key, pod in pods.items():
                expectation = self._expected[group][key]
                if key in running or started.created_s < expectation.since_s:
                    continue
                if _avoids(pod, started.node):
                    continue
                pod_class = inputs.classifier.classify(pod)
                result = inputs.tables.place(pod_class, overlay.ledger.rows[started.node.name])
                if not isinstance(result, Rejection) or result.rule == extenders.FAILURE:
                    continue
                if uids and result.rule in _IGNORE_RELEASES:
                    continue
                if expectation.template is None:
                    rebuilt = inputs.template_before(group, expectation.since_s)
                    expectation.template = rebuilt if isinstance(rebuilt, NodeTemplate) else None
                if _promised(expectation.template, started.node, pod_class, inputs):
                    rejections[key] = result
        return rejections

    def _record_rejection(
        self,
        group: str,
        started: StartedNode,
        rejections: Mapping[str, Rejection],
        inputs: CheckInput,
        *,
        pending: Mapping[str, Sequence[Pod]],
    ) -> None:
        key, rejection = next(iter(rejections.items()))
        template, name, pod = (
            self._expected[group][key].template,
            started.node.name,
            pending[key][0],
        )
        assert template is not None
        pod_class = inputs.classifier.classify(pod)
        # The amounts of a pod that shares devices include some that no kubelet lists.
        counted = () if pod_class.device_requests else dict(pod_class.amounts)
        correction = compare_node(template, started.node, counted)
        selected = repr((pod.spec.node_selector, pod.spec.required_node_terms))
        relevant = sorted(correction.labels.items(), key=lambda pair: pair[0] not in selected)
        differences = describe_differences(
            template, replace(correction, labels=dict(relevant)), started.pods
        )
        named = "; ".join(islice(differences, _DIFFERENCES_NAMED_MAX))
        message = f"Node {name} was added for {pod.key} but rejects it: {rejection.text}."
        message += f" Unlike the template of {group}, {named}." if named else ""
        mismatch = self._mismatch(group, [name], rejections, message, inputs)
        self._record(replace(mismatch, correction=correction), pending)

    def _check_unbound(
        self, group: str, inputs: CheckInput, placed: Sequence[tuple[Pod, str]]
    ) -> None:
        expected, now_s = self._expected[group], inputs.now_s
        nodes = {started.node.name: started for started in inputs.started.get(group, ())}
        # A gang is bound only when all of its nodes are there.
        is_growing = any(sized.upcoming for sized in inputs.groups.values())
        targets = {
            pod.uid: nodes[name]
            for pod, name in (placed if nodes else ())
            if name in nodes and not (pod.gang_links and is_growing) and not virtual_owner(pod)
        }
        waiting = _by_workload(pod for pod, _ in placed if pod.uid in targets) if targets else {}
        overdue = []
        for key, expectation in expected.items():
            if key not in waiting:
                expectation.unbound = None
                continue
            name, since_s = expectation.unbound or ("", now_s)
            if name not in nodes or key in _running([nodes[name]]):
                expectation.unbound = targets[waiting[key][0].uid].node.name, now_s
            elif now_s >= since_s + UNBOUND_S:
                overdue.append(key)
        if overdue:
            pods = [pod for key in overdue for pod in waiting[key]]
            names = list(dict.fromkeys(targets[pod.uid].node.name for pod in pods))
            message = (
                f"Node {names[0]} was added for {pods[0].key}, which seems to fit but stays pending: "
                f"{pods[0].scheduled_message.removesuffix('.') or 'the scheduler gives no reason'}."
            )
            mismatch = self._mismatch(group, names, overdue, message, inputs)
            self._record(replace(mismatch, is_unexplained=True), waiting)

    def _mismatch(
        self,
        group: str,
        nodes: Sequence[str],
        keys: Iterable[str],
        message: str,
        inputs: CheckInput,
    ) -> TemplateMismatch:
        expired = (
            2 * (earlier.until - earlier.since)
            for earlier in self.mismatches
            if earlier.group == group and earlier.until <= inputs.now_s
        )
        return TemplateMismatch(
            group=group,
            nodes=tuple(nodes[:_NODES_STORED_MAX]),
            workloads=tuple(keys),
            message=message,
            source=mismatch_source(inputs.groups[group].group, inputs.profiles),
            since=inputs.now_s,
            until=inputs.now_s + min(max(expired, default=BACKOFF_S_INITIAL), BACKOFF_S_MAX),
        )

    def _record(self, mismatch: TemplateMismatch, pods: Mapping[str, Sequence[Pod]]) -> None:
        self.mismatches.append(mismatch)
        self.reports.append((mismatch, [pod for key in mismatch.workloads for pod in pods[key]]))
        for key in mismatch.workloads:
            del self._expected[mismatch.group][key]


def _is_comparable(node: Node, group: NodeGroup) -> bool:
    """Return whether nothing temporary, such as a cordon or a termination, keeps pods off a node."""
    lasting = sanitize_node(node, "", ignored_taints=group.ignored_taints).taints
    return not node.is_unschedulable and all(
        taint in lasting or taint.effect == "PreferNoSchedule" for taint in node.taints
    )


def _avoids(pod: Pod, node: Node) -> bool:
    """Return whether a node's name or booking keeps a pod off it, which is no fault of its template."""
    names = {HOSTNAME_LABEL: node.labels.get(HOSTNAME_LABEL), NAME_FIELD: node.name}
    for term in pod.spec.required_node_terms or ():
        for item in (*term.expressions, *term.fields):
            if item.key == BOOKING_LABEL and BOOKING_LABEL in node.labels:
                return True
            if item.operator == "NotIn" and names.get(item.key) in item.values:
                return True
    return False


def _promised(
    template: NodeTemplate | None, node: Node, pod_class: PodClass, inputs: CheckInput
) -> bool:
    """Return whether the template is to blame for a node's rejection of a class."""
    if template is None:
        return False
    # A driver that has failed on one node has a backoff of its own, which is shorter.
    expected, actual = (
        any(plain_accelerators(item.allocatable, {})) for item in (template.node, node)
    )
    if expected and not actual:
        return False
    estimate = prepare_estimate(template, inputs.tables, inputs.overlay, [pod_class])
    return estimate.rejections[pod_class] is None


def _is_disproved(mismatch: TemplateMismatch, inputs: CheckInput) -> bool:
    nodes = (
        started
        for started in inputs.started.get(mismatch.group, ())
        if started.node.name in mismatch.nodes or started.created_s > mismatch.since
    )
    return not _running(nodes).isdisjoint(mismatch.workloads)


def _corrected(
    sized: SizedGroup,
    mismatch: TemplateMismatch,
    blocked: Iterable[Sequence[Pod]],
    inputs: CheckInput,
) -> SizedGroup:
    if not isinstance(sized.template, NodeTemplate):
        return sized
    excluded = dict(sized.template.excluded)
    excluded.update(
        (inputs.classifier.classify(pod), _EXCLUDED) for pods in blocked for pod in pods
    )
    template = correct_template(sized.template, mismatch.correction)
    return replace(sized, template=replace(template, excluded=excluded))


def _workload_pods(started: StartedNode) -> Iterator[Pod]:
    return (pod for pod in started.pods if not (pod.is_daemon or pod.is_mirror))


def _running(nodes: Iterable[StartedNode]) -> set[str]:
    return set(_by_workload(pod for started in nodes for pod in started.pods if pod.node_name))


def _by_workload(pods: Iterable[Pod]) -> dict[str, list[Pod]]:
    replicas: dict[tuple[str, Owner | None, PodSpec], list[Pod]] = defaultdict(list)
    for identity, run in groupby(pods, attrgetter("namespace", "owner", "spec")):
        replicas[identity] += run
    workloads: dict[str, list[Pod]] = {}
    for identity, members in replicas.items():
        workloads.setdefault(workload_key(*identity), []).extend(members)
    return workloads
