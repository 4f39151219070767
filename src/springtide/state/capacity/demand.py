"""Adds the virtual pods of requests and buffers to the input of a report, and holds bookings.

A request and the job that it is for count once: it stands only for the pods that nothing else shows.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from msgspec import Raw
from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.base.formatting import pluralize
from springtide.engine.placement.classes import held_amounts
from springtide.model.capacity_request import (
    READY_FOR_PROVISIONING,
    TOPOLOGY_KEY,
    CapacityBuffer,
    CapacityObject,
    ProvisioningRequest,
    RequestState,
    consumed_request,
)
from springtide.model.gang import GangApi
from springtide.model.pod import GangLink, Pod
from springtide.model.problem import InputProblem
from springtide.state.capacity.virtual_pods import (
    PodProjector,
    PodShape,
    UnusableObjectError,
    as_spare,
    within_quotas,
)
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.objects import PODS_MAX

if TYPE_CHECKING:
    from springtide.model.kueue import Workload

_ASSUMPTION: Final = (
    "The pods of requests and buffers are assumed to pass admission webhooks and policies."
)
# Kueue names a Workload after its job.
_WORKLOAD_NAME: Final = re.compile(r"([a-z]+)-(.+)-[0-9a-f]{5}")


class CapacityDemand:
    """The virtual pods of some objects. `problems` are those of the objects that have none.

    With `counts_pending`, a pod that waits for a node stands in for a pod of its request.
    """

    def __init__(
        self,
        decoded: DecodedInput,
        items: Iterable[ProvisioningRequest | CapacityBuffer],
        *,
        counts_pending: bool = True,
    ) -> None:
        self.problems: list[tuple[CapacityObject, InputProblem]] = []
        self._decoded = decoded
        self._counts_pending = counts_pending
        self._projector = PodProjector(decoded)
        self._shapes: list[tuple[CapacityObject, PodShape]] = []
        self._members: dict[str, Pod] = {}
        self._room = PODS_MAX - len(decoded.pods) - len(decoded.manifests)
        self._workloads = {
            (item.namespace, item.name): item
            for item in (decoded.kueue.workloads if decoded.kueue else ())
        }
        self._pods: dict[tuple[str, ...], list[Pod]] = defaultdict(list)
        for pod in (*decoded.pods, *decoded.manifests) if decoded.provisioning_requests else ():
            for key in _job_keys(pod):
                self._pods[key].append(pod)
        for item in sorted(items, key=lambda item: (not item.created, item.created, item.label)):
            try:
                self._add(item)
            except UnusableObjectError as unusable:
                self._report(item, unusable.error.field, unusable.error.reason)

    def input(self, blocks: Callable[[CapacityObject], bool]) -> DecodedInput:
        """Return the input with the pods as manifests, and with the `problems`.

        A problem makes the result incomplete if its object `blocks`.
        """
        decoded = self._with_members()
        problems = (
            replace(problem, is_blocking=problem.is_blocking and blocks(item))
            for item, problem in self.problems
        )
        decoded = replace(decoded, problems=(*decoded.problems, *problems))
        entries = [(item, shape, pod) for item, shape in self._shapes for pod in shape.copies()]
        if not entries:
            return decoded
        new = self._projector.admitted([(pod, shape.template) for _, shape, pod in entries])
        pods, limits = within_quotas(decoded, list(map(as_spare, new.manifests)))
        old, added = decoded.admission, new.admission
        raws = {f"Pod/{pod.key}": Raw(shape.data) for _, shape, pod in entries if decoded.raws}
        sources = {f"Pod/{pod.key}": self._source(item) for item, _, pod in entries}
        notes = [_ASSUMPTION, *(f"{label}: {text}" for label, text in limits.items())]
        notes += dict.fromkeys(
            f"{item.label} only checks for capacity: no autoscaler adds the nodes that it lacks."
            for item, _ in self._shapes
            if isinstance(item, ProvisioningRequest) and item.only_checks
            if item.state is RequestState.PENDING
        )
        return replace(
            decoded,
            manifests=(*decoded.manifests, *pods),
            storage=new.storage,
            admission=replace(
                old,
                templates={**old.templates, **added.templates},
                denials={**old.denials, **added.denials},
                problems=(*old.problems, *added.problems),
            ),
            raws={**decoded.raws, **raws},
            sources={**decoded.sources, **sources},
            notes=(*decoded.notes, *notes),
        )

    def job_pods(self, request: ProvisioningRequest) -> Sequence[Pod]:
        """Return the pods of the job that waits for a request, if the input shows them."""
        if request.owner is None or request.owner.kind != "Workload":
            return ()
        keys: list[tuple[str, ...]] = []
        if workload := self._workload(request):
            if workload.is_admitted:
                return ()
            keys += [("uid", uid) for uid in workload.owner_uids]
            keys.append((request.namespace, workload.job_kind.lower(), workload.job))
        elif match := _WORKLOAD_NAME.fullmatch(request.owner.name):
            keys.append((request.namespace, *match.groups()))
        pods = {pod.key: pod for key in keys for pod in self._pods.get(key, ())}
        return [
            pod
            for pod in pods.values()
            if not (pod.node_name or pod.is_finished or consumed_request(pod))
            # Whoever watches a cluster takes gated pods for held by their queue.
            if not (pod.spec.scheduling_gates and self._decoded.has_all_kinds)
        ]

    def consumers(self, request: ProvisioningRequest) -> Sequence[Pod]:
        return self._pods.get(("request", request.key), ())

    def _add(self, item: ProvisioningRequest | CapacityBuffer) -> None:
        if not item.is_open:
            return
        if isinstance(item, CapacityBuffer):
            shapes = self._projector.shapes(self._projector.as_reported(item))
        elif self._is_represented(item):
            return
        else:
            shapes = self._missing(item, self._projector.shapes(item))
        count = sum(shape.count for shape in shapes)
        if count > self._room:
            reason = f"the input would exceed the limit of {PODS_MAX:,} pods; ask for fewer."
            self._report(item, "spec", f"with its {pluralize(count, 'pod')}, {reason}")
            return
        self._room -= count
        self._shapes += [(item, shape) for shape in shapes]

    def _is_represented(self, request: ProvisioningRequest) -> bool:
        workload = self._workload(request)
        if workload and any(item.topology_assignment for item in workload.assignments):
            return True  # Kueue's own assignment holds the nodes.
        pods = self.job_pods(request) if self._counts_pending else ()
        # The job gets all of its nodes or none, whatever its scheduler does afterwards.
        if len(pods) > 1 and not any(pod.gang_links for pod in pods):
            minimum = min(len(pods), sum(item.count for item in request.pod_sets) or len(pods))
            link = GangLink(
                api=GangApi.ANNOTATION, name=f"{request.name}:request", minimum=str(minimum)
            )
            label = request.parameters.get(TOPOLOGY_KEY)
            domain = {kueue_keys.REQUIRED: label, kueue_keys.GROUP_NAME: "request"} if label else {}
            for pod in pods:
                annotations = {**domain, **pod.annotations} if domain else pod.annotations
                self._members[pod.key] = replace(pod, gang_links=(link,), annotations=annotations)
        return bool(pods)

    def _missing(self, request: ProvisioningRequest, shapes: Sequence[PodShape]) -> list[PodShape]:
        """Return the pods that no consumer stands for, in the domain of a booking."""
        counts = [shape.count for shape in shapes]
        for pod in self.consumers(request):
            if not (pod.node_name or self._counts_pending):
                continue
            amounts = set(held_amounts(pod.spec))
            # Admission adds requests, so a pod has at least those of its template.
            similarity = {
                index: (own <= amounts, len(own & amounts))
                for index, shape in enumerate(shapes)
                if counts[index]
                for own in (set(held_amounts(shape.pod.spec)),)
            }
            if similarity:
                counts[max(similarity, key=similarity.__getitem__)] -= 1
        nodes, missing = self._decoded.nodes, []
        domain = {
            key: value
            for key, value in request.details.items()
            if request.state is RequestState.BOOKED and any(key in node.labels for node in nodes)
        }
        for shape, count in zip(shapes, counts, strict=True):
            links = tuple(replace(link, minimum=str(sum(counts))) for link in shape.pod.gang_links)
            selector = tuple(sorted((domain | dict(shape.pod.spec.node_selector)).items()))
            spec = replace(shape.pod.spec, node_selector=selector)
            pod, template = replace(shape.pod, gang_links=links), replace(shape.template, spec=spec)
            missing.append(replace(shape, pod=pod, template=template, count=count))
        return missing

    def _workload(self, request: ProvisioningRequest) -> Workload | None:
        owner = request.owner
        is_kueues = owner is not None and owner.kind == "Workload"
        return self._workloads.get((request.namespace, owner.name)) if owner and is_kueues else None

    def _with_members(self) -> DecodedInput:
        """Return the input in which the pods of the jobs that wait for a request are gangs."""
        decoded, members = self._decoded, self._members
        if not members:
            return decoded
        return replace(
            decoded,
            pods=tuple(members.get(pod.key, pod) for pod in decoded.pods),
            manifests=tuple(members.get(pod.key, pod) for pod in decoded.manifests),
        )

    def _report(self, item: CapacityObject, field: str, reason: str) -> None:
        ready = item.condition(READY_FOR_PROVISIONING)
        problem = InputProblem(
            source=self._source(item),
            object=item.label,
            field=field,
            message=f"{reason} Its pods are not counted.",
            # A buffer that its controller has rejected is known to hold nothing.
            is_blocking=ready is None or ready.status != "False",
        )
        self.problems.append((item, problem))

    def _source(self, item: CapacityObject) -> str:
        return self._decoded.sources.get(item.label, "")


def _job_keys(pod: Pod) -> Iterator[tuple[str, ...]]:
    if name := consumed_request(pod):
        yield "request", f"{pod.namespace}/{name}"
    if not pod.node_name:
        yield "uid", pod.uid
        if pod.owner:
            yield "uid", pod.owner.uid
            yield pod.namespace, pod.owner.kind.lower(), pod.owner.name
