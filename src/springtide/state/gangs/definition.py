"""The one definition of a gang: its members, its minimum and its problems.

The planners' `Gang`, the gang scheduler's `Job` and the checks of single pods all derive from
`define_gangs`.
"""

import reprlib
from collections import Counter
from collections.abc import Collection, Container, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.kueue_keys import HARD_ANNOTATIONS, WORKLOAD_ANNOTATION
from springtide.engine.scheduler.framework.requests import is_counted, pod_requests
from springtide.model.gang import (
    GANG_SCHEDULER,
    VOLCANO_GENERATED_PREFIX,
    Gang,
    GangApi,
    GangMember,
    GangTask,
    PodGroup,
)
from springtide.model.pod import GangLink, Pod
from springtide.model.problem import InputProblem
from springtide.model.topology import HyperNode, TopologyBlock
from springtide.state.reporting.text import join_words
from springtide.wire.k8s.gang_links import (
    COSCHEDULING_SIZE_LABEL,
    GANG_SIZE_ANNOTATION,
    VOLCANO_SIZE_ANNOTATION,
    parse_size,
    role_of,
)

FAILED: Final = "Failed"
SUCCEEDED: Final = "Succeeded"
ANNOTATION_API: Final = GangApi.ANNOTATION
_SIZE_KEYS: Final[Mapping[str, str]] = {
    GangApi.ANNOTATION: GANG_SIZE_ANNOTATION,
    GangApi.COSCHEDULING: COSCHEDULING_SIZE_LABEL,
    GangApi.VOLCANO: VOLCANO_SIZE_ANNOTATION,
}
_KUBE_SCHEDULER: Final = "default-scheduler"
_ENQUEUED_PHASES: Final = frozenset({"Inqueue", "Running"})
# Volcano's controllers also write these names of quotas to `minResources`.
_QUOTA_PREFIXES: Final = ("count/", "requests.", "limits.")

Key = tuple[str, str, str]
"""A gang or pod group: API, namespace and name."""


class GangProblem(msgspec.Struct, frozen=True):
    """Why a gang cannot be evaluated, and the kubectl resources that would help, if any.

    A gang with a fatal problem is neither placed nor given nodes.
    """

    message: str
    resources: tuple[str, ...] = ()
    is_fatal: bool = False


class GangDefinition(msgspec.Struct, frozen=True, kw_only=True):
    """`pods` are all that refer to the gang, and `members` those that count towards `minimum`.

    Without a `minimum` the pods start independently.
    """

    key: Key
    group: PodGroup | None
    pods: Sequence[Pod]
    members: Sequence[Pod]
    minimum: int | None
    problems: tuple[GangProblem, ...]
    topology: TopologyBlock | None = None

    @property
    def error(self) -> str:
        """Return the first fatal problem, or ''."""
        return next((problem.message for problem in self.problems if problem.is_fatal), "")


class CollectedGangs(msgspec.Struct, frozen=True):
    """The gangs with pending pods, and the problems in their definitions."""

    gangs: tuple[Gang, ...] = ()
    problems: tuple[InputProblem, ...] = ()


def define_gangs(
    pods: Iterable[Pod],
    groups: Iterable[PodGroup],
    *,
    allows_missing_groups: bool,
    hyper_nodes: tuple[HyperNode, ...] = (),
) -> list[GangDefinition]:
    """Return the gangs in the order of their first pods.

    A missing pod group is fatal, unless `allows_missing_groups`: a dump may merely omit it.
    """
    groups_by_key = {(group.api, group.namespace, group.name): group for group in groups}
    gangs: dict[Key, tuple[PodGroup | None, list[tuple[Pod, GangLink]]]] = {}
    resolved: dict[Hashable, tuple[GangLink, list[tuple[Pod, GangLink]]]] = {}
    for pod in pods:
        if not pod.gang_links or pod.is_daemon:
            continue
        origin = pod.namespace, pod.gang_links
        if origin not in resolved:
            link, group = _resolve_link(pod, groups_by_key)
            name = f"{link.name}/{link.replica}" if link.replica else link.name
            resolved[origin] = (
                link,
                gangs.setdefault((link.api, pod.namespace, name), (group, []))[1],
            )
        link, linked = resolved[origin]
        linked.append((pod, link))
    return [
        _with_topology(
            _define(key, group, linked, allows_missing_groups=allows_missing_groups), hyper_nodes
        )
        for key, (group, linked) in gangs.items()
    ]


def is_member(pod: Pod) -> bool:
    """Return whether a pod can count towards its gang's minimum, as a succeeded one can."""
    return pod.phase != FAILED and not pod.is_terminating


def is_enqueued(group: PodGroup | None) -> bool:
    """Return whether a group of Volcano has been admitted to its queue."""
    return group is not None and group.api == GangApi.VOLCANO and group.phase in _ENQUEUED_PHASES


def with_excess_resources(pods: Iterable[Pod], groups: Sequence[PodGroup]) -> list[GangDefinition]:
    """Return the gangs of these pods whose `minResources` could hold back a minimum that fits."""
    if not any(group.min_resources or group.stages for group in groups):
        return []
    gangs = define_gangs(pods, groups, allows_missing_groups=True)
    return [gang for gang in gangs if gang.group and _has_excess(gang.group, gang.members)]


def _has_excess(group: PodGroup, members: Sequence[Pod]) -> bool:
    count = group.minimum or 1
    # Volcano checks the field only to enqueue a group, and `gang run` until the group starts.
    if len(members) < count or (
        is_enqueued(group) and members[0].spec.scheduler_name != GANG_SCHEDULER
    ):
        return False
    requests = [pod_requests(pod.spec) for pod in members]
    return any(
        # Controllers differ in which pods they add up, so the largest are taken.
        amount > sum(sorted(request.get(name, 0) for request in requests)[-count:])
        for name, amount in group.min_resources
        if is_counted(name) and not name.startswith(_QUOTA_PREFIXES)
    )


def with_implied_groups(pods: Collection[Pod], groups: Sequence[PodGroup]) -> Sequence[PodGroup]:
    """Return the pod groups, and one for each gang whose pods state a minimum instead.

    The pods of a gang whose minimum is unknown are assumed to depend on each other.
    """
    if not any(link.minimum for pod in pods for link in pod.gang_links):
        return groups
    # A pod with several links may belong to a group that is missing, so it stays unknown.
    ambiguous = {
        (link.api, pod.namespace, link.name)
        for pod in pods
        if len(pod.gang_links) > 1
        for link in pod.gang_links
    }
    implied = [
        PodGroup(
            api=gang.key[0],
            namespace=gang.key[1],
            name=gang.key[2],
            minimum=max(len(gang.pods), 2) if gang.problems else gang.minimum,
        )
        for gang in define_gangs(pods, groups, allows_missing_groups=True)
        if not gang.group and gang.key not in ambiguous
        if any(link.minimum for pod in gang.members for link in pod.gang_links)
    ]
    return (*groups, *implied)


def collect_gangs(
    pods: Sequence[Pod],
    groups: Iterable[PodGroup],
    *,
    placed: Iterable[tuple[Pod, str]],
    pending: Iterable[Pod],
    allows_missing_groups: bool = True,
    hyper_nodes: tuple[HyperNode, ...] = (),
) -> CollectedGangs:
    """Return the gangs to plan for, in the order of their first pods."""
    definitions = define_gangs(
        pods, groups, allows_missing_groups=allows_missing_groups, hyper_nodes=hyper_nodes
    )
    if not definitions:
        return CollectedGangs()
    placed_uids, pending_uids = {pod.uid for pod, _ in placed}, {pod.uid for pod in pending}
    gangs, problems = [], list[InputProblem]()
    for definition in definitions:
        if members := [pod for pod in definition.members if pod.uid in pending_uids]:
            problems += _input_problems(definition, members[0])
            if definition.minimum or definition.error:
                gangs.append(_to_gang(definition, members, placed_uids))
    return CollectedGangs(tuple(gangs), tuple(problems))


def _resolve_link(pod: Pod, groups: Mapping[Key, PodGroup]) -> tuple[GangLink, PodGroup | None]:
    """Return the first link that has a pod group, or else a minimum, or else the first."""
    for link in pod.gang_links:
        if link.is_mark:
            return link, None
        if group := groups.get((link.api, pod.namespace, link.name)):
            return link, group
    return max(pod.gang_links, key=lambda link: link.has_minimum), None


def _define(
    key: Key,
    group: PodGroup | None,
    linked: Sequence[tuple[Pod, GangLink]],
    *,
    allows_missing_groups: bool,
) -> GangDefinition:
    pods = [pod for pod, _ in linked]
    members = list(filter(is_member, pods))
    if key[0] == GangApi.WORKLOAD:
        # kube-scheduler does not watch pods that have ended.
        members = [
            pod
            for pod in members
            if pod.phase != SUCCEEDED or pod.spec.scheduler_name != _KUBE_SCHEDULER
        ]
    elif linked[0][1].is_mark:
        members = [pod for pod in members if pod.phase != SUCCEEDED]
        # The scheduler keeps the minimum current only on the pods that wait.
        linked = [pair for pair in linked if not pair[0].node_name and is_member(pair[0])] or linked
    problems: list[GangProblem] = []
    if group is not None:
        if group.stages and len(members) < (group.minimum or 0):
            group = _current_stage(group, members)
        minimum = stated = group.minimum or 0
        if group.unevaluated_fields:
            problems.append(_unevaluated_fields(group))
    else:
        # The pods that have ended may stem from an earlier template.
        links = {link for pod, link in linked if is_member(pod) or not members}
        sizes = {link.minimum: parse_size(link.minimum) for link in links if link.minimum}
        minimum = max(sizes.values(), default=len(members) if key[0] == ANNOTATION_API else 0)
        stated = minimum if sizes else 0
        if invalid := [text for text, size in sizes.items() if not size]:
            problems.append(_invalid_minimum(key, min(invalid)))
        if not all(link.has_minimum for link in links):
            problems += _missing_group(linked[0][1], key[1], is_fatal=not allows_missing_groups)
    if any(link.is_deferred for _, link in linked):
        problems += _ordered_creation(key, members, stated, group)
    return GangDefinition(
        key=key,
        group=group,
        pods=pods,
        members=members,
        minimum=minimum or None,
        problems=tuple(problems),
    )


def _current_stage(group: PodGroup, members: Sequence[Pod]) -> PodGroup:
    """Return a group that needs only the roles that have pods, but the resources of all."""
    specs = {role_of(pod): pod.spec for pod in members}
    total: Counter[str] = Counter()
    for stage in group.stages:
        requests = pod_requests(specs.get(stage.role, stage.spec))
        total.update({name: stage.count * amount for name, amount in requests.items()})
    created = sum(stage.count for stage in group.stages if stage.role in specs)
    return replace(
        group,
        minimum=min(group.minimum or 1, created or 1),
        task_minimums=tuple(entry for entry in group.task_minimums if entry[0] in specs),
        min_resources=tuple(sorted(total.items())),
    )


def _with_topology(gang: GangDefinition, hyper_nodes: tuple[HyperNode, ...]) -> GangDefinition:
    stated = gang.group.topology if gang.group else None
    # Kueue pins the pods that it has admitted to their domains.
    is_annotated = any(
        not HARD_ANNOTATIONS.isdisjoint(pod.annotations)
        and WORKLOAD_ANNOTATION not in pod.annotations
        for pod in gang.members
    )
    if stated is None and not (is_annotated and gang.minimum):
        return gang
    # Imported late to keep start-up fast.
    from springtide.state.gangs.topology import TopologyError, annotated_block, group_block  # noqa: PLC0415

    try:
        block = (
            group_block(stated, gang.members, hyper_nodes)
            if stated
            else annotated_block(gang.members)
        )
    except TopologyError as error:
        problem = GangProblem(str(error), error.resources, is_fatal=True)
        return replace(gang, problems=(*gang.problems, problem))
    # Pods that start one by one still share the domain.
    minimum = gang.minimum or 1
    return replace(gang, minimum=minimum, topology=block.with_spare(len(gang.members) - minimum))


def _to_gang(definition: GangDefinition, pending: Sequence[Pod], placed: Container[str]) -> Gang:
    api, namespace, name = definition.key
    members, group = definition.members, definition.group
    scheduled = Counter(
        role_of(pod) for pod in members if pod.phase == SUCCEEDED or pod.uid in placed
    )
    return Gang(
        api=api,
        namespace=namespace,
        name=name,
        minimum=definition.minimum or len(members),
        tasks=tuple(
            GangTask(name=task, minimum=minimum, scheduled_count=scheduled[task])
            for task, minimum in (group.task_minimums if group else ())
        ),
        scheduled_count=scheduled.total(),
        pending=tuple(GangMember(pod, role_of(pod)) for pod in pending),
        blocked=len(members) - scheduled.total() - len(pending),
        error=definition.error,
        topology=definition.topology,
    )


def _input_problems(definition: GangDefinition, pod: Pod) -> Iterator[InputProblem]:
    name, link = f"Pod/{pod.key}", pod.gang_links[0]
    for problem in definition.problems:
        yield InputProblem(source="", object=name, message=problem.message, is_blocking=True)
    is_labelled = link.api == GangApi.COSCHEDULING and link.has_minimum
    if not (definition.group or definition.problems or is_labelled) and _needs_group(link):
        message = (
            f"its {_group_kind(link)} {pod.namespace}/{link.name} of {link.api} is not in the "
            "input, so it is planned according to its annotations. Add the object."
        )
        yield InputProblem(source="", object=name, message=message)


def _needs_group(link: GangLink) -> bool:
    """Return whether a link names an object that the user has to create."""
    is_implicit = link.api == ANNOTATION_API or link.name.startswith(VOLCANO_GENERATED_PREFIX)
    return bool(link.workload) or not is_implicit


def _group_kind(link: GangLink) -> str:
    return "Workload" if "/" in link.name else "PodGroup"


def _missing_group(link: GangLink, namespace: str, *, is_fatal: bool) -> Iterator[GangProblem]:
    kind, api, name = _group_kind(link), link.api, f"{namespace}/{link.name}"
    if link.workload:
        kind, _, api = link.workload.partition(".")
    if is_fatal:
        yield GangProblem(f"the {kind} {name} of {api} was not found; add it.", is_fatal=True)
    elif _needs_group(link):
        message = f"its {kind} {name} is not in the input, so it was evaluated without its gang."
        yield GangProblem(message, (f"{kind.lower()}s.{api}",))


def _invalid_minimum(key: Key, text: str) -> GangProblem:
    api, namespace, name = key
    annotation = _SIZE_KEYS[api]
    return GangProblem(
        f"the minimum of the gang {namespace}/{name} is unknown, because a pod sets {annotation} "
        f"to {reprlib.repr(text)}; use a positive integer.",
        is_fatal=True,
    )


def _ordered_creation(
    key: Key, members: Sequence[Pod], minimum: int, group: PodGroup | None
) -> Iterator[GangProblem]:
    """Yield a problem if a minimum needs pods that are created only once the gang runs."""
    requirements = [(minimum, members)] + [
        (count, [pod for pod in members if role_of(pod) == task])
        for task, count in (group.task_minimums if group else ())
    ]
    for count, pods in requirements:
        deferred = [pod for pod in pods if pod.gang_links[0].is_deferred]
        if len(pods) - len(deferred) < count <= len(pods) and (owner := deferred[0].owner):
            message = (
                f"the gang {key[1]}/{key[2]} can never start, because the StatefulSet {owner.name} "
                "creates each pod only after the previous one is ready; set "
                "podManagementPolicy: Parallel."
            )
            yield GangProblem(message, is_fatal=True)
            return


def _unevaluated_fields(group: PodGroup) -> GangProblem:
    return GangProblem(
        f"its {group.kind} {group.namespace}/{group.name} sets "
        f"{join_words(group.unevaluated_fields)}, which is not evaluated, so the pods may not all "
        "fit where they are allowed to."
    )
