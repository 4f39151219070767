"""Finds the marks whose server shows no sign of life in an input: no pod, and no current status."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final

import msgspec

from springtide.base.formatting import join_truncated, pluralize
from springtide.model.own_pods import NAME_LABEL, component_of, is_own
from springtide.state.marks import CREATED_PODS, MARKS, Mark, Server
from springtide.state.shared_taints import ScaledNodes
from springtide.wire import autoscaler_status
from springtide.wire.documents import DecodedInput

REMEDY: Final = "If it was uninstalled, run springtide cleanup"


class LeftMark(msgspec.Struct, frozen=True):
    """`scheduler` is the name under which a gang scheduler has written it."""

    server: Server
    kind: str
    field: str
    key: str
    effect: str
    scheduler: str = ""

    def describe(self, names: list[str]) -> str:
        objects = f"{pluralize(len(names), self.kind.lower())} ({join_truncated(names)})"
        effect = f" That {self.effect}." if self.effect else ""
        return (
            f"Springtide's {self.server.noun} is not seen running, but its {self.field} "
            f"{self.key} is on {objects}.{effect}"
        )


def marks_on_nodes(decoded: DecodedInput) -> Mapping[LeftMark, list[str]]:
    """Return the names of the nodes with each mark."""
    marks, found = [mark for mark in MARKS if "Node" in mark.kinds], defaultdict(list)
    scaled = cache(lambda: ScaledNodes.of(_statuses(decoded)))
    for node in decoded.nodes:
        taints = {taint.key: taint.value for taint in node.taints}
        fields = {"annotation": node.annotations, "label": node.labels, "taint": taints}
        for mark in marks:
            left = _left(mark, "Node", fields[mark.field])
            if left and (not mark.is_shared or scaled().has_set(node.name, taints[mark.key])):
                found[left].append(node.name)
    return found


def marks_on_pods(decoded: DecodedInput) -> Mapping[LeftMark, list[str]]:
    """Return the keys of the pods with each mark."""
    marks, found = [mark for mark in MARKS if "Pod" in mark.kinds], defaultdict(list)
    for pod in decoded.pods:
        for mark in marks:
            values = pod.labels if mark.field == "label" else pod.annotations
            if left := _left(mark, "Pod", values, pod.spec.scheduler_name):
                found[left].append(pod.key)
        for own in CREATED_PODS:
            if own.include(pod.name, pod.labels) and not pod.is_terminating:
                scheduler = pod.labels[own.label] if own.server is Server.GANG else ""
                left = LeftMark(own.server, "Pod", "label", own.label, own.effect, scheduler)
                found[left].append(pod.key)
    return found


def _left(mark: Mark, kind: str, values: Mapping[str, str], scheduler: str = "") -> LeftMark | None:
    if not (patch := mark.removal(values)):
        return None
    # The key that it covers is the one that has the effect.
    covered = next((key for key in mark.covers if key in patch), "")
    effect = mark.effect if covered or not mark.covers else ""
    scheduler = scheduler if mark.server is Server.GANG else ""
    return LeftMark(mark.server, kind, mark.field, covered or mark.key, effect, scheduler)


def without_server(
    found: Mapping[LeftMark, list[str]],
    decoded: DecodedInput,
    now_s: float,
    *,
    is_hami: bool = False,
) -> Mapping[LeftMark, list[str]]:
    """Return the marks whose server is not seen. The caller checks a gang scheduler's status.

    The pods of HAMi's chart may run our extender, unless the caller knows that it `is_hami`.
    """
    if not found:
        return {}
    live = [pod.labels for pod in decoded.pods if not (pod.is_finished or pod.is_terminating)]
    if any(is_own(labels) and NAME_LABEL in labels and not component_of(labels) for labels in live):
        return {}  # An anonymized snapshot does not say which server a pod is.
    running = set(map(component_of, live))
    if is_hami:
        running.discard(Server.EXTENDER)
    for data in _statuses(decoded):
        for key in (autoscaler_status.KEY, autoscaler_status.PAUSED_KEY):
            status = autoscaler_status.own_status(data, key)
            if status and not autoscaler_status.is_stale(status, now_s):
                running.add(Server.AUTOSCALER)
    return {mark: sorted(names) for mark, names in found.items() if mark.server not in running}


def _statuses(decoded: DecodedInput) -> Iterator[Mapping[str, str]]:
    for kind, value, _ in decoded.pool_objects:
        if kind == "ConfigMap" and isinstance(data := value.get("data"), dict):
            yield data
