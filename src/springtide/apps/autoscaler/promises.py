"""Chooses the requests that become `Provisioned` now, and the marks that hold their room.

A request whose nodes are ready still waits if its pods and those of another could take each other's
room. The larger pods go first.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from springtide.apps.autoscaler.admission_checks import Steering
from springtide.apps.autoscaler.marks import MarkPlanner, label_for
from springtide.base.annotations import BOOKING_LABEL
from springtide.base.formatting import join_truncated, pluralize
from springtide.base.taints import CANDIDATE_TAINT, HELD_TAINT, PREFER_NO_SCHEDULE
from springtide.engine.autoscaler.any_order import AnyOrder, Room, nodes_to_avoid
from springtide.engine.autoscaler.provisioning import Reason, Verdict, adds_nodes
from springtide.engine.gang_planning.topology import describe_domains
from springtide.engine.placement.account import class_size
from springtide.engine.scaleup.plan_types import GangResult
from springtide.model.capacity_request import ProvisioningRequest, RequestState
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState


class Promise(msgspec.Struct, frozen=True, kw_only=True):
    """The room that a request has on existing nodes.

    With an `outcome`, it is all that a pending request needs.
    """

    request: ProvisioningRequest
    placed: Sequence[tuple[Pod, str]]
    outcome: GangResult | None = None
    steering: Steering = Steering()

    @property
    def nodes(self) -> set[str]:
        return {node for _, node in self.placed}


def keep_promises(
    promises: Sequence[Promise], state: ClusterState, marks: MarkPlanner
) -> dict[str, Verdict]:
    """Set the marks, and return verdicts by request UID. The ledger holds none of these pods."""
    ledger = state.snapshot.ledger
    booked = [item for item in promises if item.request.state is RequestState.BOOKED]
    pending = [item for item in promises if item.request.state is not RequestState.BOOKED]
    classify = state.classifier.classify
    pending.sort(
        key=lambda item: max(class_size(classify(pod)) for pod, _ in item.placed), reverse=True
    )
    rooms = {room.name: room for room in _rooms([*booked, *pending], marks.labels, ledger)}
    marks.held |= nodes_to_avoid(rooms.values(), ledger, state.classifier)
    if not any(item.outcome for item in pending):
        return {}
    avoided = {name for name in marks.held if name in marks.taintable}
    others = {node for item in promises for node in item.nodes} - avoided
    preferred = (name for name in others if not _is_shunned(ledger, name))
    order = AnyOrder(
        rooms.values(), state.tables, state.classifier, avoided=avoided, preferred=preferred
    )
    for item in booked:
        order.add(rooms[item.request.key], is_released=True)
    verdicts = {}
    for item in pending:
        room = rooms[item.request.key]
        if item.outcome is None:
            order.add(room, is_released=False)
            continue
        involved = order.try_release(room)
        if first := sorted(involved - {room.name}):
            verdicts[item.request.uid] = _waiting(item, room, first)
        else:
            marks.labels |= dict.fromkeys(room.labelled, label_for(item.request))
            verdicts[item.request.uid] = _provisioned(item, room, is_sure=not involved)
    return verdicts


def _rooms(
    promises: Sequence[Promise], labels: Mapping[str, str], ledger: Ledger
) -> Iterator[Room]:
    """A node has one label, so a request that shares a node with a labelled one gets none."""
    labelled, taken = defaultdict(list), set(labels)
    for node, label in labels.items():
        labelled[label].append(node)
    for item in promises:
        room = Room(name=item.request.key, placed=item.placed)
        nodes = [ledger.nodes[ledger.rows[name]] for name in item.nodes]
        domain = dict(item.request.details)
        room.labelled = labelled.get(domain.pop(BOOKING_LABEL, ""), ())
        if item.outcome:
            domain = {k: v for part in item.outcome.domains for k, v in part.node_labels.items()}
            if item.steering.selects_label and taken.isdisjoint(item.nodes):
                room.labelled = item.nodes
                taken |= item.nodes
        # Kueue adds one selector to all pod sets, so only a domain that all share can be named.
        room.domain = {
            key: value
            for key, value in domain.items()
            if all(node.labels.get(key) == value for node in nodes)
        }
        yield room


def _is_shunned(ledger: Ledger, name: str) -> bool:
    """Return whether a node has a soft taint that is not about to be removed."""
    return any(
        taint.effect == PREFER_NO_SCHEDULE and taint.key not in {CANDIDATE_TAINT, HELD_TAINT.key}
        for taint in ledger.nodes[ledger.rows[name]].taints
    )


def _waiting(item: Promise, room: Room, first: list[str]) -> Verdict:
    message = (
        f"Its nodes are ready. It waits for the pods of {join_truncated(first)} to be scheduled, "
        "because they could take each other's room."
    )
    return Verdict(RequestState.PENDING, Reason.PROVISIONING, message + _steering(item, room))


def _provisioned(item: Promise, room: Room, *, is_sure: bool) -> Verdict:
    assert item.outcome is not None
    message = (
        f"Capacity for {pluralize(len(item.placed), 'pod')} is booked on "
        f"{pluralize(len(item.nodes), 'ready node')}{describe_domains(item.outcome.domains)}."
        f"{_steering(item, room)}"
    )
    if not is_sure:
        message += " Its smaller pods may take the room of its larger ones, which then need nodes."
    details = dict(room.domain)
    if room.labelled:
        details[BOOKING_LABEL] = label_for(item.request)
    reason = Reason.PROVISIONED if adds_nodes(item.request) else Reason.FOUND
    return Verdict(RequestState.BOOKED, reason, message, details)


def _steering(item: Promise, room: Room) -> str:
    cause = item.steering.obstacle
    if item.steering.selects_label and not room.labelled:
        cause = "one of its nodes has the label of another job"
    return f" Its pods are not steered: {cause}." if cause else ""
