"""Builds the `why` report and its text from the engine's explanation.

Sentences refer to the pod as "it", so that equivalent pods share them. The renderer adds the names.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.why.report import (
    NO_CHANGE,
    ChangeReport,
    DeviceReport,
    MoveReport,
    NodeDevices,
    NodesVerdict,
    ObstacleReport,
    PodWhy,
    State,
)
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.obstacle import describe_obstacle
from springtide.apps.why.wording.pools import Pools, describe_leaving
from springtide.base.formatting import pluralize
from springtide.engine.explain.changes import ChangeKind, ObstacleKind, SuggestedChange
from springtide.engine.explain.device_results import DeviceResult, devices_on
from springtide.engine.explain.explanation import PodExplanation, RowsVerdict, describe_rejection
from springtide.engine.explain.units import join_truncated
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.pod import Pod
from springtide.state.gang_policies.gang_fit import describe_gang
from springtide.state.pod_owners import workload_name
from springtide.state.reporting.sections import GangPlaces, GroupVerdict

REASONS_MAX: Final = 3
NODES_MAX: Final = 3
_SCHEDULABLE_STATES: Final = frozenset({State.WAITING, State.NOMINATED})
_WOULD_FIT: Final = {
    State.GATED: "Without them it would fit",
    State.QUEUED: "Once admitted it would fit",
}


class ClassExplanation(msgspec.Struct, frozen=True, kw_only=True):
    """The explanation shared by all pods of one class and state."""

    fits: bool
    nodes: int
    names: tuple[str, ...]
    verdicts: tuple[NodesVerdict, ...]
    changes: tuple[ChangeReport, ...]
    groups: tuple[GroupVerdict, ...]
    message: str
    remedy: str
    obstacle: ObstacleReport | None = None
    victim_jobs: Mapping[str, str] = {}
    """The workload of each pod that a change would end."""
    changed_pods: Mapping[str, Pod] = {}
    """The pod after each change to it, by the text of the change."""
    awaited: str = ""
    """The node on its way that would take the pod, described."""
    needs_new_node: bool = True
    """False if its obstacle costs nothing to remove, and nobody is known to add a node."""

    def with_nodes_second(self) -> ClassExplanation:
        """Put the first change to what is there before the new nodes."""
        first = [item for item in self.changes if item.kind is not ChangeKind.ADD_NODE][:1]
        changes = (*first, *(item for item in self.changes if item not in first))
        return replace(self, changes=changes, needs_new_node=False)

    def entry_for(self, selected: SelectedPod, gang: GangPlaces | None, caveat: str = "") -> PodWhy:
        """Return the entry for one pod, with its gang if it has one, and the caveat if it fits."""
        is_short = gang is not None and gang.short_by > 0
        fits = self.fits and selected.state in _SCHEDULABLE_STATES and not is_short
        sentences = (
            f"It {selected.reason}." if selected.reason else "",
            self._headline(selected.state, gang),
            describe_gang(gang) if gang else "",
            caveat if fits else "",
        )
        headline, changes = " ".join(filter(None, sentences)), self._changes_for(selected.pod)
        entry = PodWhy(
            pods=(selected.pod.key,),
            state=selected.state,
            fits=fits,
            node=selected.node,
            answer=headline,
            chain="",
            message=self.message,
            last_message=selected.pod.scheduled_message,
            verdicts=self.verdicts,
            changes=changes,
            groups=self.groups,
            remedy=self.remedy,
            gang=gang,
            obstacle=self.obstacle,
        )
        return replace(entry, chain=_chain(entry))

    def _changes_for(self, pod: Pod) -> tuple[ChangeReport, ...]:
        """Return the changes without those that end other pods of the pod's own job."""
        if not self.victim_jobs:
            return self.changes
        job = workload_name(pod)
        return tuple(
            change
            for change in self.changes
            if change.moves or all(self.victim_jobs[key] != job for key in change.pods)
        )

    def _headline(self, state: State, gang: GangPlaces | None) -> str:
        if self.obstacle:
            verdict = "fits no node"
            has_new_node = any(change.kind is ChangeKind.ADD_NODE for change in self.changes)
            if has_new_node and self.needs_new_node:
                verdict = f"waits for {self.awaited}" if self.awaited else "needs a new node"
            elif self.obstacle.kind is ObstacleKind.IN_USE:
                verdict = "waits for nodes"
            elif self.obstacle.kind is ObstacleKind.CONFLICT:
                verdict = "fits no node now"
            elif self.obstacle.kind is ObstacleKind.NO_NODES:
                verdict = "fits nowhere"
            return f"It {verdict}: {describe_obstacle(self.obstacle)}."
        fits = "It passes the Kubernetes filters" if gang and gang.constraint else "It fits"
        prefix = _WOULD_FIT.get(state, fits)
        listed = join_truncated(list(self.names[:NODES_MAX]), limit=NODES_MAX)
        more = len(self.names) - NODES_MAX
        suffix = f" and {more} more" if more > 0 else ""
        return (
            f"{prefix} on {len(self.names)} of {pluralize(self.nodes, 'node')}: {listed}{suffix}."
        )


def _chain(entry: PodWhy) -> str:
    """Return an entry's answer with the reasons of the nodes and the first change."""
    sentences, total = [entry.answer], sum(len(verdict.nodes) for verdict in entry.verdicts)
    has_fit = any(verdict.fits for verdict in entry.verdicts)
    for verdict in () if has_fit else entry.verdicts[:REASONS_MAX]:
        where = _nodes_phrase(verdict.nodes, total)
        sentences.append(f"On {where}: {verdict.sentence or verdict.reason}.")
    omitted = 0 if has_fit else len(entry.verdicts) - REASONS_MAX
    if omitted > 0:
        others = "is 1 other reason" if omitted == 1 else f"are {omitted} other reasons"
        sentences.append(f"There {others}.")
    if entry.remedy:
        sentences.append(entry.remedy)
    elif entry.changes or (total and not has_fit):
        sentences.append(_smallest_change(entry.changes))
    return " ".join(sentences)


def with_moves(entry: PodWhy, moves: SuggestedChange) -> PodWhy:
    """Return the entry with these moves as its first change, and no others."""
    changes = (_change(moves), *(change for change in entry.changes if not change.moves))
    changed = replace(entry, changes=changes)
    # A pod that something else also keeps back has a chain of its own.
    return replace(changed, chain=_chain(changed)) if entry.chain == _chain(entry) else changed


def _smallest_change(changes: Sequence[ChangeReport]) -> str:
    if not changes:
        return NO_CHANGE
    return f"Smallest change: {changes[0].text}; then it fits on {changes[0].node}."


def near_others(entry: PodWhy) -> PodWhy:
    text = "It fits once the new pods that it must be near are scheduled."
    return PodWhy(
        pods=entry.pods, state=entry.state, fits=True, answer=text, chain=text, gang=entry.gang
    )


def beside_others(entry: PodWhy, obstacle: UnschedulablePods | None) -> PodWhy:
    """Take out of a pod's own entry the room and the new nodes that other pending pods use up."""
    if entry.fits:
        text = "It would fit on its own, but other pending pods take the room first."
        return replace(entry, fits=False, answer=text, chain=text)
    closed = {
        change.subject: why
        for change in entry.changes
        if change.kind is ChangeKind.ADD_NODE
        and obstacle
        and (why := dict(obstacle.on_groups).get(change.subject))
    }
    if not closed:
        return entry
    changes = tuple(
        change
        for change in entry.changes
        if change.kind is not ChangeKind.ADD_NODE or change.subject not in closed
    )
    groups = (
        GroupVerdict(group=n, reason=why.text, detail=why.detail) for n, why in closed.items()
    )
    entry = replace(entry, changes=changes, groups=(*entry.groups, *groups))
    if all(change.kind is not ChangeKind.ADD_NODE for change in changes):
        text = "It waits for nodes: other pending pods leave no new node for it."
        entry = replace(entry, answer=text)
    return replace(entry, chain=_chain(entry))


def _nodes_phrase(nodes: Sequence[str], total: int) -> str:
    if len(nodes) == 1:
        return f"node {nodes[0]}"
    return f"all {total} nodes" if len(nodes) == total else f"{len(nodes)} nodes"


def compose_explanation(
    pod: Pod,
    explanation: PodExplanation,
    *,
    tables: ClassTables,
    pools: Pools,
    message: str,
    remedy: str,
    shows_all_nodes: bool,
    obstacle: ObstacleReport | None = None,
) -> ClassExplanation:
    """Convert the engine's explanation to report records, without pod names."""
    names = tables.ledger.names
    fitting = next(
        (verdict.rows for verdict in explanation.verdicts if verdict.rejection is None), ()
    )
    shown = explanation.verdicts
    if shows_all_nodes:
        shown = tuple(_by_node(pod, explanation, tables))
    changes = [_with_pool(change, explanation, pools) for change in explanation.changes]
    return ClassExplanation(
        fits=explanation.fits,
        nodes=tables.ledger.count,
        names=tuple(names[row] for row in fitting),
        verdicts=tuple(
            _verdict(verdict, explanation.pod_class, tables, has_devices=shows_all_nodes)
            for verdict in shown
        ),
        changes=tuple(changes),
        groups=tuple(
            GroupVerdict(
                group=verdict.group.group.name,
                reason=verdict.rejection.text,
                detail=verdict.rejection.detail,
            )
            for verdict in explanation.groups
            if verdict.rejection is not None
        ),
        message=message,
        remedy=remedy,
        obstacle=obstacle,
        changed_pods={
            report.text: change.pod
            for report, change in zip(changes, explanation.changes, strict=True)
            if change.pod
        },
        victim_jobs={
            victim.key: workload_name(victim)
            for change in explanation.changes
            for victim in change.pods
        },
    )


def _by_node(pod: Pod, explanation: PodExplanation, tables: ClassTables) -> Iterator[RowsVerdict]:
    """Yield a separate result for every node, with its own amounts, in input order."""
    rejections = {
        row: verdict.rejection for verdict in explanation.verdicts for row in verdict.rows
    }
    for row in sorted(rejections):
        rejection = rejections[row]
        if rejection is None:
            yield RowsVerdict(rows=(row,), rejection=None)
        else:
            sentence = describe_rejection(
                pod,
                explanation.pod_class,
                rejection,
                [row],
                tables=tables,
                residents=explanation.residents,
                causes=explanation.device_causes,
            )
            yield RowsVerdict(rows=(row,), rejection=rejection, description=sentence)


def _verdict(
    verdict: RowsVerdict, pod_class: PodClass, tables: ClassTables, *, has_devices: bool
) -> NodesVerdict:
    names, rows, rejection = tables.ledger.names, verdict.rows, verdict.rejection
    return NodesVerdict(
        nodes=tuple([names[row] for row in rows]),
        fits=rejection is None,
        rule="" if rejection is None else rejection.rule,
        reason="" if rejection is None else rejection.text,
        sentence=verdict.description,
        devices=tuple(_devices(rows, pod_class, tables)) if has_devices else (),
    )


def _devices(
    rows: Sequence[int], pod_class: PodClass, tables: ClassTables
) -> Iterator[NodeDevices]:
    for row in rows:
        devices = tuple(map(_device, devices_on(tables, pod_class, row)))
        if devices:
            yield NodeDevices(node=tables.ledger.names[row], devices=devices)


def _device(verdict: DeviceResult) -> DeviceReport:
    device, use = verdict.device, verdict.use
    return DeviceReport(
        family=verdict.family,
        id=device.id,
        type=device.type,
        reason=verdict.reason,
        memory_free=device.memory_mib - use.memory_mib,
        memory=device.memory_mib,
        cores_free=device.cores - use.cores,
        cores=device.cores,
        slots_free=device.slots - use.slots,
        slots=device.slots,
    )


def _with_pool(change: SuggestedChange, explanation: PodExplanation, pools: Pools) -> ChangeReport:
    """Return the report of a change. One that leaves the pod's pool says where it leads."""
    if not change.leaves_pool or change.pod is None:
        return _change(change)
    trial = explanation.trial
    others = map(trial.name, trial.candidates(change.pod).tolist())
    where = pools.describe(change.pod, change.node, others)
    text = describe_leaving(change.kind, change.subject, change.text, where)
    return replace(_change(change), text=text, pool=pools.name(change.node))


def _change(change: SuggestedChange) -> ChangeReport:
    return ChangeReport(
        kind=change.kind,
        text=change.text,
        subject=change.subject,
        before=change.before,
        after=change.after,
        node=change.node,
        pods=tuple(pod.key for pod in change.pods),
        moves=tuple(
            MoveReport(pod=move.pod.key, source=move.source, destination=move.destination)
            for move in change.moves
        ),
        command=shlex.join(change.command),
    )
