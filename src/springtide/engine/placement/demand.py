"""What pods count for in the gang scheduler, whether they request their accelerators or claim them."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Container, Iterable, Mapping
from functools import lru_cache
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import IMPLICIT_PREFIX
from springtide.engine.scheduler.dra.extended_resources import classes_by_resource
from springtide.engine.scheduler.dra.pod_claims import ResolvedClaim, claimed_devices, known_claims
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES, pod_requests
from springtide.model.accelerators import accelerator_family, is_accelerator_driver
from springtide.model.device_requests import (
    QUEUE_CLASS_PREFIX,
    accelerator_resource,
    class_drivers,
    class_resource,
)
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.queue import Queue
from springtide.model.resource_claims import DraObjects
from springtide.model.resource_slices import DeviceClass
from springtide.model.resources import Amounts

NPU_RESOURCE: Final = re.compile(r"huawei\.com/(npu(-core)?|Ascend(910|310P?)(-[0-9]+c.*)?)")


class PodDemand(msgspec.Struct, frozen=True, gc=False):
    """A pod works with `count` of an accelerator `resource`, and its queue pays for the `amounts`."""

    resource: str
    count: int
    amounts: Amounts


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def accelerator_request(spec: PodSpec) -> tuple[str, int]:
    """Return the accelerator resource that a pod requests and its amount, or ('', 0)."""
    return _first_accelerator(pod_requests(spec))


def accelerator_demand(pod: Pod, objects: DraObjects) -> tuple[str, int]:
    """Like `accelerator_request`, but the pod may claim the accelerators instead."""
    if objects.is_empty:
        return accelerator_request(pod.spec)
    demand = Demands(objects).of(pod)
    return demand.resource, demand.count


def template_count(spec: PodSpec, namespace: str, objects: DraObjects) -> int:
    """Return how many accelerators a pod of a template would request or claim."""
    return accelerator_demand(Pod(namespace=namespace, name="", uid="", spec=spec), objects)[1]


def _first_accelerator(amounts: Amounts, from_dra: Container[str] = ()) -> tuple[str, int]:
    for name, count in sorted(amounts.items()):
        if count and (NPU_RESOURCE.fullmatch(name) or accelerator_family(name) or name in from_dra):
            return name, count
    return "", 0


class Demands:
    """Counts pods by the DRA objects of one moment."""

    def __init__(self, objects: DraObjects) -> None:
        self._objects = objects
        self._known: dict[tuple[PodSpec, tuple[ResolvedClaim, ...]], PodDemand] = {}
        # The resource under which accelerators count, by each name under which pods can request them.
        self._counted: dict[str, str] = {}
        for device_class in objects.classes.values():
            if resource := accelerator_resource(device_class):
                self._counted[class_resource(device_class)] = resource
                self._counted[IMPLICIT_PREFIX + device_class.name] = resource

    def of(self, pod: Pod, paid_by_others: Collection[str] = ()) -> PodDemand:
        """Return a pod's demand. Other pods may pay for some of its claims, which are given by key."""
        claims = known_claims(pod, self._objects)
        demand = self._count(pod.spec, claims)
        if paid_by_others:
            own = tuple(claim for claim in claims if claim.key not in paid_by_others)
            demand = replace(demand, amounts=self._count(pod.spec, own).amounts)
        return demand

    def of_jobs(self, jobs: Collection[Collection[Pod]]) -> Mapping[str, PodDemand]:
        """Return the demands of the jobs' pods by uid, with a claim that they share counted once."""
        unpaid = _paid_by_others(jobs)
        return {pod.uid: self.of(pod, unpaid.get(pod.uid, ())) for pods in jobs for pod in pods}

    def counted_queue(self, queue: Queue) -> Queue:
        """Return a queue whose quotas of DeviceClasses are quotas of their accelerator resources."""
        return replace(
            queue, guarantee=self._quotas(queue.guarantee), deserved=self._quotas(queue.deserved)
        )

    def published(self) -> Counter[str]:
        """Return at most how much of each resource the DRA drivers supply."""
        devices = Counter[str]()
        for item in self._objects.slices.values():
            devices[item.driver] += len(item.devices)
        totals = Counter[str]()
        for name, device_class in self._objects.classes.items():
            drivers = class_drivers(device_class)
            # A class that names no driver may select any device.
            is_named = drivers != [name] or is_accelerator_driver(name)
            count = sum(devices[driver] for driver in drivers) if is_named else devices.total()
            names = IMPLICIT_PREFIX + name, QUEUE_CLASS_PREFIX + name, class_resource(device_class)
            totals |= Counter(dict.fromkeys((*names, accelerator_resource(device_class)), count))
        return totals

    def without_plugin(self, nodes: Iterable[Node]) -> Mapping[str, DeviceClass]:
        """Return the extended resources that a class supplies and no node advertises, with that class."""
        backing = classes_by_resource(self._objects.classes.values())
        if not backing:
            return {}
        advertised = {name for node in nodes for name, amount in node.allocatable if amount.nano}
        published = self.published()
        return {name: backing[name] for name in backing.keys() - advertised if published[name]}

    def _quotas(self, stated: Amounts) -> dict[str, int]:
        quotas = Counter[str]()
        for name, amount in stated.items():
            as_request = IMPLICIT_PREFIX + name.removeprefix(QUEUE_CLASS_PREFIX)
            is_class = name.startswith(QUEUE_CLASS_PREFIX)
            quotas[self._counted.get(as_request, name) if is_class else name] += amount
        return dict(quotas)

    def _count(self, spec: PodSpec, claims: tuple[ResolvedClaim, ...]) -> PodDemand:
        if (spec, claims) not in self._known:
            amounts, accelerators = Counter[str](), set(self._counted.values())
            for name, amount in pod_requests(spec).items():
                amounts[self._counted.get(name, name)] += amount
            for devices in claimed_devices(claims, self._objects):
                amounts[QUEUE_CLASS_PREFIX + devices.device_class.name] += devices.count
                if resource := accelerator_resource(devices.device_class):
                    amounts[resource] += devices.count
                    accelerators.add(resource)
            resource, count = _first_accelerator(amounts, accelerators)
            self._known[spec, claims] = PodDemand(resource, count, dict(amounts))
        return self._known[spec, claims]


def _paid_by_others(jobs: Iterable[Collection[Pod]]) -> Mapping[str, set[str]]:
    """Return the keys of the shared claims for which a pod does not pay, by its uid.

    The first running pod pays. Until one runs, each job's first pod does, since any job may start.
    """
    users: dict[str, list[tuple[int, Pod]]] = defaultdict(list)
    for index, pods in enumerate(jobs):
        for pod in pods:
            for reference in pod.spec.device_claims:
                if reference.claim and not pod.is_finished:
                    users[f"{pod.namespace}/{reference.claim}"].append((index, pod))
    unpaid = defaultdict(set)
    for key, sharers in users.items():
        running = [pod.uid for _, pod in sharers if pod.node_name and not pod.is_terminating]
        firsts = {(index, pod.is_terminating): pod.uid for index, pod in reversed(sharers)}
        payers = set(running[:1] or firsts.values())
        for _, pod in sharers:
            if pod.uid not in payers:
                unpaid[pod.uid].add(key)
    return unpaid
