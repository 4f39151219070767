"""The properties of a run. Each function yields a sentence for each violation."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from math import inf

from tests.e2e.support.autoscaler.churn.history import (
    DRAIN_TAINT,
    HELD_TAINT,
    ORDERED,
    RETIRED_TAINT,
    Cluster,
    Event,
    consumed,
    evictions,
    is_bought,
    is_provisioned,
    is_replacement,
    node_of,
    replay,
    requests,
    taints,
)
from tests.e2e.support.autoscaler.churn.workload import (
    BOOKING_LABEL,
    GPU,
    GROUP,
    POOL,
    TEMPLATES,
    UNITS,
)
from tools.verification.api import Object, name_of

History = Sequence[Event]
LOOP_S = 2
"""A loop may act on what was true this long before."""
RETRY_S = 30 * 60
"""A group whose new node did not help is tried again after this long."""
LAUNCH_S = 60
"""The longest that a launch takes to become a node."""


def violations(history: History) -> list[str]:
    checks = (
        _waiting_pods,
        _unprompted_growth,
        _excess_useless_nodes,
        _futile_evictions,
        _repurchases,
        _drained_replacements,
        _broken_promises,
        _double_purchases,
        _leftover_marks,
        _leftover_nodes,
    )
    return [message for check in checks for message in check(history)]


def useless_nodes(history: History) -> list[Object]:
    """Return the nodes that got no pod in the phase in which they were bought, nor a buffer's.

    Each node that the cloud launches ahead may take the pods of one that was bought.
    """
    useless, unused, replacements = [], {}, 0
    for event, cluster in replay(history):
        if is_bought(event):
            unused[name_of(event.object)] = event.object
        elif is_replacement(event):
            replacements += 1
        elif event.is_a("Pod"):
            unused.pop(node_of(event.object), None)
        elif event.is_a("Phase"):
            useless += list(unused.values())[len(cluster.spare()) + replacements :]
            unused, replacements = {}, 0
    return useless


def _waiting_pods(history: History) -> Iterator[str]:
    """That one group fails is no excuse: every pod that is created meanwhile fits another."""
    for event, cluster in replay(history):
        if not event.is_a("Phase"):
            continue
        when = f"after phase {name_of(event.object)}"
        if group := event.object.get("failingGroup"):
            when += f", in which only {group} failed"
        for pod in cluster.waiting():
            yield f"pod {name_of(pod)} can run, but does not {when}"
        for name in cluster.suspended():
            yield f"job {name} has no capacity {when}"
        if cluster.lacks_spare_room():
            yield f"a buffer has no room {when}"


def _unprompted_growth(history: History) -> Iterator[str]:
    """No group grows without a pending pod, a request or a buffer. No group here has a minimum.

    Some pods fit only a node with a difference, and stay pending to the end. Each such workload
    excuses one trial in that group for each `RETRY_S`, or nothing could fail this check after it.
    """
    scale_ups = [event for event in history if event.is_a("ScaleUp")]
    wanted_s, tried_s = dict.fromkeys(TEMPLATES, -inf), {}
    wanted, fitted = set(), set()
    pending, pending_s = set(), {}
    for event, cluster in replay(history):
        if event.is_a("Pod", "ADDED"):
            nodes = (node for node in cluster.nodes.values() if cluster.fits(event.object, node))
            fitted.update((_group(node), _owner(event.object)) for node in nodes)
        # The groups that were wanted before this event have been so until now.
        wanted_s |= dict.fromkeys(wanted, event.time_s)
        pending_s |= dict.fromkeys(pending, event.time_s)
        is_near = any(0 <= other.time_s - event.time_s <= LOOP_S for other in scale_ups)
        wanted = _wanted_groups(cluster) if is_near else set()
        pending = {_owner(pod) for pod in cluster.pods.values() if not node_of(pod)}
        group = name_of(event.object)
        if not event.is_a("ScaleUp") or group in wanted:
            continue
        if event.time_s - wanted_s[group] <= LOOP_S:
            continue
        # A loop that has begun may buy for a pod that is deleted meanwhile.
        owners = (owner for owner, at_s in pending_s.items() if event.time_s - at_s <= LOOP_S)
        trials = {(group, owner) for owner in owners} & fitted
        due = [key for key in trials if event.time_s >= tried_s.get(key, -inf) + RETRY_S]
        if not due:
            yield f"group {group} grew at {event.time_s:.0f} without a pending pod, request or buffer"
        tried_s |= dict.fromkeys(due, event.time_s)


def _wanted_groups(cluster: Cluster) -> set[str]:
    """Return the groups whose new node something could use."""
    pods = [pod for pod in cluster.pods.values() if not node_of(pod)]
    pods += cluster.spare() if cluster.lacks_spare_room() else ()
    for request in cluster.requests.values():
        names = (item["podTemplateRef"]["name"] for item in request["spec"]["podSets"])
        if not is_provisioned(request):
            pods += (cluster.templates[n]["template"] for n in names if n in cluster.templates)
    return {name for name, node in TEMPLATES.items() if any(cluster.fits(p, node) for p in pods)}


def _excess_useless_nodes(history: History) -> Iterator[str]:
    """A group may buy one useless node once one of its nodes has something that new nodes lack.

    If that node takes the pods of a slower one of its pool, the slower one counts as its group's.
    """
    useless = set(map(name_of, useless_nodes(history)))
    initial_labels, wrong_groups, excused, excused_s, earlier = {}, set(), {}, {}, []
    for event in history:
        excused = {key: n for key, n in excused.items() if event.time_s < excused_s[key] + RETRY_S}
        if event.is_a("Phase"):
            earlier.clear()
        if not event.is_a("Node"):
            continue
        name, labels = name_of(event.object), event.object["metadata"]["labels"]
        group, amounts = labels[GROUP], event.object["status"]["allocatable"]
        if (
            labels.keys() - initial_labels.setdefault(name, labels).keys() - {BOOKING_LABEL}
            or amounts.keys() - TEMPLATES[group]["status"]["allocatable"].keys()
        ):
            wrong_groups.add(group)
        if event.type == "ADDED" and name not in useless and group in wrong_groups:
            earlier.append((labels[POOL], group))
        if event.type == "ADDED" and name in useless:
            suspects = [group, *(other for pool, other in earlier if pool == labels[POOL])]
            group = next((s for s in suspects if s in wrong_groups and s not in excused), group)
            if group not in wrong_groups:
                yield f"node {name} is useless, although the template of {group} is right"
            elif group in excused:
                yield f"node {name} is useless, like {excused[group]} before it"
            else:
                excused[group], excused_s[group] = name, event.time_s


def _futile_evictions(history: History) -> Iterator[str]:
    """Every node goes in the end, so an eviction counts only if its node stays closed until then.

    No instance can be terminated once the cloud has begun to replace one of its group.
    """
    evicted, draining = evictions(history), defaultdict(list)
    replacements = list(filter(is_replacement, history))
    for index, (event, cluster) in enumerate(replay(history)):
        if index in evicted:
            draining[node_of(event.object)].append(name_of(event.object))
        for name in list(draining):
            node = cluster.nodes.get(name)
            if node is None:
                del draining[name]
            elif DRAIN_TAINT not in taints(node) or index == len(history) - 1:
                pods, group = draining.pop(name), _group(node)
                if not any(
                    _group(other.object) == group and 0 <= other.time_s - event.time_s <= LAUNCH_S
                    for other in replacements
                ):
                    yield f"node {name} stayed after the eviction of {', '.join(pods)}"


def _repurchases(history: History) -> Iterator[str]:
    """A pod must not need a node that was bought after a removal that took its place.

    That is the replacement of an evicted pod, or a pending pod that the removed node would fit.
    A node counts as bought when it arrives, unless the cloud was asked for it before the drain
    began, and the pod was then pending and had no room on the drained node.
    """
    evicted, bought, drains = evictions(history), {}, _drain_starts(history)
    unreplaced, displaced = defaultdict(list), {}
    for index, (event, cluster) in enumerate(replay(history)):
        item, name = event.object, name_of(event.object)
        if index in evicted:
            unreplaced[_owner(item)].append((index, node_of(item)))
        elif event.is_a("Phase"):
            unreplaced.clear()
        elif event.is_a("Node", "ADDED"):
            bought[name] = index, float(item["metadata"].get("annotations", {}).get(ORDERED, inf))
        elif event.is_a("Node", "DELETED") and RETIRED_TAINT not in taints(item):
            displaced = {
                name_of(pod): (index, name)
                for pod in cluster.pods.values()
                if not node_of(pod) and cluster.fits(pod, item)
            } | displaced
        elif event.is_a("Pod", "ADDED") and unreplaced[_owner(item)]:
            displaced[name] = unreplaced[_owner(item)].pop(0)
        elif event.is_a("Pod") and node_of(item) and name in displaced:
            since, removed = displaced.pop(name)
            arrived, ordered_s = bought[node_of(item)]
            if arrived > since and ordered_s >= drains.get(removed, {}).get(name, -inf):
                yield f"node {removed} was drained, and then {node_of(item)} was bought for {name}"


def _drained_replacements(history: History) -> Iterator[str]:
    """A node that the cloud has launched ahead stays open until the old one has been retired."""
    ahead = {}
    for event in history:
        node, name = event.object, name_of(event.object)
        if is_replacement(event):
            ahead[_group(node)] = name
        elif event.is_a("Node", "MODIFIED") and _is_retired(node):
            ahead.pop(_group(node), None)
        elif event.is_a("Node") and DRAIN_TAINT in taints(node) and ahead.get(_group(node)) == name:
            yield f"node {ahead.pop(_group(node))} was drained before it had replaced another"


def _drain_starts(history: History) -> dict[str, dict[str, float]]:
    """Return when each node's first drain began, by the pending pods that it had no room for."""
    starts = {}
    for event, cluster in replay(history):
        node = event.object
        if event.is_a("Node") and DRAIN_TAINT in taints(node) and name_of(node) not in starts:
            starts[name_of(node)] = {
                name: event.time_s
                for name, pod in cluster.pods.items()
                if not node_of(pod) and not cluster.fits(pod, node, cluster.pods_on(node))
            }
    return starts


def _broken_promises(history: History) -> Iterator[str]:
    """No pod of a provisioned request waits for a node that did not exist by then.

    The promise does not cover the replacements of pods whose node the cloud has retired.
    """
    promised, rejected, late, disturbed = {}, set(), {}, set()
    for event, cluster in replay(history):
        item, name = event.object, name_of(event.object)
        if event.is_a("ProvisioningRequest") and is_provisioned(item):
            promised.setdefault(name, set(cluster.nodes))
        if not (event.is_a("Pod") and (request := consumed(item))):
            continue
        if event.type == "DELETED" and _is_retired(cluster.nodes.get(node_of(item))):
            disturbed.add(request)
        if request in disturbed:
            continue
        if any(c.get("reason") == "Unschedulable" for c in item["status"].get("conditions", ())):
            rejected.add(name)
        if name in rejected and node_of(item) not in {None, *promised[request]}:
            late[request] = node_of(item)
    for request, node in late.items():
        yield f"request {request} was provisioned, and then {node} was bought for it"


def _double_purchases(history: History) -> Iterator[str]:
    """With requests or a buffer, a phase buys at most the GPU nodes that its new pods need.

    That is what first fit needs beyond the free room, with the largest pods first or last.
    The pods of a node that the cloud replaces may spread, and spoil the room of one more.
    """
    free, sizes, bought, replaced, is_booked = [], [], 0, 0, False
    for event, cluster in replay(history):
        item = event.object
        if event.is_a("Pod", "ADDED"):
            sizes.append(requests(item)[GPU])
        elif is_bought(event):
            bought += item["metadata"]["labels"][POOL] == "gpu"
        elif is_replacement(event):
            replaced += item["metadata"]["labels"][POOL] == "gpu"
        elif event.is_a("ProvisioningRequest", "ADDED"):
            is_booked = True
        elif event.is_a("Phase"):
            sizes = sorted(filter(None, sizes + [requests(pod)[GPU] for pod in cluster.spare()]))
            needed = max(_new_nodes(order, free) for order in (sizes, sizes[::-1]))
            if (is_booked or cluster.buffers) and bought > needed + replaced:
                yield f"phase {name_of(item)} bought {bought} GPU nodes where {needed} are enough"
            free, sizes, bought, replaced, is_booked = _free_gpus(cluster), [], 0, 0, False


def _free_gpus(cluster: Cluster) -> list[int]:
    return sorted(
        UNITS - sum(requests(pod)[GPU] for pod in cluster.pods_on(node))
        for node in cluster.nodes.values()
        if node["metadata"]["labels"][POOL] == "gpu"
    )


def _new_nodes(sizes: Sequence[int], free: Sequence[int]) -> int:
    nodes = list(free)
    for size in sizes:
        if max(nodes, default=0) >= size:
            nodes[next(index for index, room in enumerate(nodes) if size <= room)] -= size
        elif size <= UNITS:
            nodes.append(UNITS - size)
    return len(nodes) - len(free)


def _leftover_marks(history: History) -> Iterator[str]:
    """Once the jobs run, only a buffer needs a taint, and only a node's own pods its label."""
    for event, cluster in replay(history):
        for name, node in cluster.nodes.items() if event.is_a("Phase") else ():
            label = node["metadata"]["labels"].get(BOOKING_LABEL)
            pods = cluster.pods_on(node)
            selected = {pod["spec"]["nodeSelector"].get(BOOKING_LABEL) for pod in pods} - {None}
            if selected != {label} - {None}:
                yield f"node {name} has the booking {label}, but its pods select {sorted(selected)}"
            if HELD_TAINT in taints(node) and not cluster.buffers:
                yield f"node {name} is held for nothing after phase {name_of(event.object)}"


def _leftover_nodes(history: History) -> Iterator[str]:
    *_, (_, cluster) = replay(history)
    for name in cluster.nodes:
        yield f"node {name} is left at the end"


def _is_retired(node: Object | None) -> bool:
    return node is not None and RETIRED_TAINT in taints(node)


def _group(node: Object) -> str:
    return node["metadata"]["labels"][GROUP]


def _owner(pod: Object) -> str:
    return pod["metadata"]["ownerReferences"][0]["name"]
