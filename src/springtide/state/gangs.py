"""Groups pods into gangs by matching their references with the input's pod groups.

A pod whose group is missing falls back to its annotations, or is planned alone. Missing groups and
unsupported group fields are reported.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.model.gang import (
    VOLCANO_GENERATED_PREFIX,
    Gang,
    GangApi,
    GangMember,
    GangTask,
    PodGroup,
)
from springtide.model.pod import GangLink, Pod
from springtide.model.problem import InputProblem
from springtide.wire.k8s.gang_links import (
    GANG_ANNOTATION,
    GANG_SIZE_ANNOTATION,
    VOLCANO_SIZE_ANNOTATION,
)

SIZE_DIGITS_MAX: Final = 9
FAILED: Final = "Failed"
SUCCEEDED: Final = "Succeeded"
ANNOTATION_API: Final = GangApi.ANNOTATION

Key = tuple[str, str, str]
"""A group: API, namespace and name."""


class CollectedGangs(msgspec.Struct, frozen=True):
    """The gangs with pending pods, and the problems in their definitions."""

    gangs: tuple[Gang, ...] = ()
    problems: tuple[InputProblem, ...] = ()


def collect_gangs(
    pods: Sequence[Pod],
    groups: Iterable[PodGroup],
    *,
    placed: Iterable[tuple[Pod, str]],
    pending: Iterable[Pod],
) -> CollectedGangs:
    """Return the gangs in the order of their first pods."""
    linked = [pod for pod in pods if pod.gang_links]
    if not linked:
        return CollectedGangs()
    collector = _GangCollector(
        {(group.api, group.namespace, group.name): group for group in groups},
        placed={pod.uid for pod, _ in placed},
        pending={pod.uid for pod in pending},
    )
    for pod in linked:
        # Failed and terminating pods do not count towards the minimum.
        if pod.phase != FAILED and not pod.is_terminating:
            collector.add_pod(pod)
    return CollectedGangs(tuple(collector.gangs()), tuple(collector.problems))


class _GangCollector:
    """Accumulates pods by gang."""

    def __init__(
        self,
        groups: Mapping[Key, PodGroup],
        *,
        placed: Collection[str],
        pending: Collection[str],
    ) -> None:
        self._groups = groups
        self._placed = placed
        self._pending = pending
        self._members: dict[Key, list[GangMember]] = defaultdict(list)
        self._links: dict[Key, GangLink] = {}
        self._minimums: dict[Key, int] = {}
        self._missing_groups: dict[tuple[Key, bool], list[Pod]] = defaultdict(list)
        self._reported: set[Key] = set()
        self.problems: list[InputProblem] = []

    def add_pod(self, pod: Pod) -> None:
        """Add the pod to the gang of its first resolvable reference, if any."""
        for link in pod.gang_links:
            group = self._groups.get((link.api, pod.namespace, link.name))
            if group is not None:
                if group.minimum is not None or group.task_minimums:
                    self._add(pod, link)
                return
        annotated = [link for link in pod.gang_links if link.has_minimum]
        if annotated:
            self._add(pod, annotated[0])
            self._record_minimum(pod, annotated[0])
        link = pod.gang_links[0]
        if (
            link.api != ANNOTATION_API
            and not link.name.startswith(VOLCANO_GENERATED_PREFIX)
            and not pod.is_finished
        ):
            key = (link.api, pod.namespace, link.name)
            self._missing_groups[key, bool(annotated)].append(pod)

    def gangs(self) -> Iterator[Gang]:
        """Yield the gangs that have pending pods."""
        for key, members in self._members.items():
            group = self._groups.get((key[0], key[1], self._links[key].name))
            gang = self._gang(key, members, group)
            if not gang.pending:
                continue
            if group is not None and group.unevaluated_fields:
                self.problems.append(_unsupported_fields(group))
            yield gang
        self.problems.extend(
            _missing_group(key, pods, is_annotated=is_annotated)
            for (key, is_annotated), pods in self._missing_groups.items()
        )

    def _add(self, pod: Pod, link: GangLink) -> None:
        key = _key(pod, link)
        self._links.setdefault(key, link)
        self._members[key].append(GangMember(pod, link.task))

    def _record_minimum(self, pod: Pod, link: GangLink) -> None:
        """Record the gang size from a pod's annotation; the largest value wins."""
        key, size = _key(pod, link), _size(link.minimum)
        if size is not None:
            self._minimums[key] = max(size, self._minimums.get(key, 0))
        elif link.minimum and key not in self._reported:
            self._reported.add(key)
            self.problems.append(_malformed_size(pod, link))

    def _gang(self, key: Key, members: Sequence[GangMember], group: PodGroup | None) -> Gang:
        api, namespace, name = key
        scheduled = [member for member in members if self._is_scheduled(member.pod)]
        if group is not None:
            minimum = group.minimum or sum(count for _, count in group.task_minimums)
        else:
            minimum = self._minimums.get(key, len(members))
        pending = tuple(member for member in members if member.pod.uid in self._pending)
        return Gang(
            api=api,
            namespace=namespace,
            name=name,
            minimum=minimum,
            tasks=() if group is None else tuple(_tasks(group, scheduled)),
            scheduled_count=len(scheduled),
            pending=pending,
            blocked=len(members) - len(scheduled) - len(pending),
        )

    def _is_scheduled(self, pod: Pod) -> bool:
        """Return whether the pod is placed or has succeeded."""
        return pod.phase == SUCCEEDED or pod.uid in self._placed


def _key(pod: Pod, link: GangLink) -> Key:
    name = f"{link.name}/{link.replica}" if link.replica else link.name
    return link.api, pod.namespace, name


def _tasks(group: PodGroup, scheduled: Sequence[GangMember]) -> Iterator[GangTask]:
    for name, minimum in group.task_minimums:
        count = sum(member.task == name for member in scheduled)
        yield GangTask(name=name, minimum=minimum, scheduled_count=count)


def _size(text: str) -> int | None:
    is_number = text.isascii() and text.isdigit() and len(text) <= SIZE_DIGITS_MAX
    return int(text) if is_number and int(text) > 0 else None


def _malformed_size(pod: Pod, link: GangLink) -> InputProblem:
    name = GANG_SIZE_ANNOTATION if link.api == GangApi.ANNOTATION else VOLCANO_SIZE_ANNOTATION
    return InputProblem(
        source="",
        object=f"Pod/{pod.key}",
        field=f'metadata.annotations["{name}"]',
        message=f"expected a positive integer, got {link.minimum!r}. The minimum of "
        f"{pod.namespace}/{link.name} is taken from its other pods, or else all of its pods "
        "are required.",
    )


def _missing_group(key: Key, pods: Sequence[Pod], *, is_annotated: bool) -> InputProblem:
    api, namespace, name = key
    other_count = len(pods) - 1
    others = (
        ""
        if not other_count
        else " This also affects 1 other pod."
        if other_count == 1
        else f" This also affects {other_count} other pods."
    )
    mode = "according to its annotations" if is_annotated else "individually"
    remedy = (
        ""
        if is_annotated
        else f", or annotate the pods with {GANG_ANNOTATION} and {GANG_SIZE_ANNOTATION}"
    )
    kind = "Workload" if "/" in name else "PodGroup"
    return InputProblem(
        source="",
        object=f"Pod/{pods[0].key}",
        field="",
        message=f"it belongs to the {kind} {namespace}/{name} of {api}, which is not in the input, "
        f"so it is planned {mode}.{others} Add the object{remedy}.",
    )


def _unsupported_fields(group: PodGroup) -> InputProblem:
    fields = " and ".join(group.unevaluated_fields)
    return InputProblem(
        source="",
        object=f"{group.kind}/{group.namespace}/{group.name}",
        field=group.unevaluated_fields[0],
        message=f"The plan does not evaluate {fields}, so it may place the pods farther apart than "
        "allowed. Check their placement.",
    )
