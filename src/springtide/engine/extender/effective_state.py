"""What the live scheduler goes by, as nodes and pods that say it themselves.

A node registers what is used of it, whatever its plugin last wrote; a pod says what is held for it, whether
that is written on it yet or not. Who reads these knows what the scheduler knows.
"""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, NODE, RESERVED_AT
from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.engine.devices.handshake import down_since
from springtide.engine.extender.node_cache import CachedNode, CachedRegistration
from springtide.engine.extender.reservations import Reservation
from springtide.engine.extender.scheduler import DeviceScheduler
from springtide.model.node import Node
from springtide.model.pod import Pod


def effective_node(known: CachedNode, families: Mapping[str, DeviceFamily]) -> Node:
    """Return a node that registers those of its devices that are used."""
    node = known.node
    changes: dict[str, str | None] = {}
    for family in families.values():
        for kind in family.registrations():
            kept = known.kinds.get(kind.word)
            if kept is not None:
                changes |= _registration_annotations(kept, kind)
                if kept.inventory is not None and down_since(kind, node) is not None:
                    # The handshake has not timed out yet, which a reader without a clock cannot see.
                    changes[kind.handshake] = None
    told = {name: text for name, text in changes.items() if node.annotations.get(name) != text}
    return replace(node, annotations=_merge_annotations(node.annotations, told)) if told else node


def _registration_annotations(
    kept: CachedRegistration, kind: DeviceRegistration
) -> dict[str, str | None]:
    if kept.inventory is not None:
        return dict(zip(kind.annotations, kept.texts, strict=True))
    return {} if kept.fault else dict.fromkeys(kind.annotations)


def effective_pods(live: DeviceScheduler, *, apart_from: Iterable[str] = ()) -> dict[str, Pod]:
    """Return the waiting pods that say something else than what is held for them, as they should be.

    Those apart wait for a node, whatever is held for them since an attempt that has failed.
    """
    excepted = set(apart_from)
    tracking, found = live.tracking, {}
    for uid, pod in tracking.waiting.items():
        reserved = tracking.reservations.get(uid)
        if reserved is not None and (uid not in excepted or reserved.is_binding):
            found[uid] = _with_reservation(live, pod, reserved)
        elif NODE in pod.annotations and uid not in live.holders:
            found[uid] = replace(pod, annotations=_merge_annotations(pod.annotations, {NODE: None}))
    return found


def _with_reservation(live: DeviceScheduler, pod: Pod, reserved: Reservation) -> Pod:
    held = live.holders.get(pod.uid)
    notes: dict[str, str | None] = {
        NODE: reserved.node,
        RESERVED_AT: str(reserved.stamp),
        BIND_PHASE: None,
    }
    for each in () if held is None else held.allocations:
        notes |= live.families[each.family].encode(each, at_s=reserved.stamp)
    # What was said of an earlier attempt must not be read as that nothing is held.
    return replace(pod, annotations=_merge_annotations(pod.annotations, notes), scheduled_reason="")


def _merge_annotations(
    before: Mapping[str, str], notes: Mapping[str, str | None]
) -> dict[str, str]:
    return {name: text for name, text in {**before, **notes}.items() if text is not None}
