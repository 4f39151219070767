"""What a controller sees of Kueue."""

import asyncio

import pytest

from springtide.edge.cluster import ForbiddenError, Interrupted
from springtide.edge.machine import MachineClock
from springtide.state.informers import ClusterInformers, watched_resources
from springtide.state.queues.kueue import kueue_decisions
from springtide.wire.k8s.api_resources import KUEUE_RESOURCES
from tests.support.builders.kueue import GATE, GROUP, flavor, queue, template, workload
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore


class RestrictedCluster(MemoryCluster):
    """A gated pod whose Workload has quota. The resource `forbidden` cannot be listed."""

    def __init__(self, forbidden):
        super().__init__(ObjectStore())
        self._forbidden = forbidden
        self.store.objects |= {(GROUP, api.plural): {} for api in KUEUE_RESOURCES}
        for obj in (flavor("a"), *queue("q", {"a": 1}), workload("p", "q", kind="Pod")):
            namespace = obj["metadata"].get("namespace", "")
            self.store.objects[GROUP, f"{obj['kind'].lower()}s"][
                namespace, obj["metadata"]["name"]
            ] = obj | {"metadata": {"uid": "uid", "resourceVersion": "1"} | obj["metadata"]}
        spec = template(1, schedulingGates=[{"name": GATE}])["spec"]
        self.store.create(
            ("", "pods"), "ml", {"metadata": {"name": "p", "uid": "uid-p"}, "spec": spec}
        )

    async def follow(self, kind, deliver, **options):
        if (kind.resource.group, kind.resource.plural) != (GROUP, self._forbidden):
            await super().follow(kind, deliver, **options)
        await deliver(Interrupted(ForbiddenError("Denied."), 1))
        await asyncio.Event().wait()


@pytest.mark.virtual_time
@pytest.mark.parametrize(
    ("forbidden", "reason", "warnings"),
    [("", "Kueue has not admitted it yet", 0), ("workloads", "is not in the input", 1)],
)
async def test_gated_pod_is_held_until_kueue_releases_it(forbidden, reason, warnings):
    logs = []
    informers = ClusterInformers(
        RestrictedCluster(forbidden),
        resources=(*watched_resources(), *KUEUE_RESOURCES),
        log=lambda _, **fields: logs.append(fields),
    )
    task = asyncio.create_task(informers.run())
    await informers.synced.wait()

    cache = informers.flush()
    with cache.open(clock=MachineClock()) as state:
        (admission,) = kueue_decisions(cache.input(), state).admissions()
    task.cancel()

    assert (admission.holds_pods, reason in admission.reason) == (True, True)
    assert (informers.is_stale, informers.unreadable, len(logs)) == (False, {}, warnings)
