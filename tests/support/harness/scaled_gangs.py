"""The gang scheduler and the autoscaler on one in-memory cluster, in virtual time."""

import asyncio

from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_config import GangConfig
from springtide.state.informers import watched_resources
from springtide.wire.k8s.api_resources import gang_resources
from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.harness.autoscaler import POD_KIND, TICK_S, AutoscaledCluster
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import LiveGangs


def _stock_node(name, cards=8):
    return plain_node(name, {GPU: cards})


def stock_pool(size, max_size, **options):
    """Return a pool whose nodes have 8 whole GPUs."""
    nodes = {"joining_node": _stock_node, "registered_node": _stock_node}
    return Pool(target=size, max_size=max_size, cards=8, driver_s=0, **nodes, **options)


class ScaledGangs:
    """`run` recreates the missing pods of `objects`, as their controllers would."""

    def __init__(self, **pools):
        self.scaled, self.objects = AutoscaledCluster(**pools), GangCluster(resource=GPU)
        self.scaled.resources = (*watched_resources(), *gang_resources("default"))
        self.calls = self.scaled.cloud.calls
        self.live = LiveGangs(self.objects)
        self.live.store = self.scaled.store
        groups, *profiles = self.scaled.documents
        for group, profile in zip(groups["groups"], profiles, strict=True):
            if pools[group["name"]].joining_node is _stock_node:
                group["template"]["capacity"] = group["template"]["capacity"] | {GPU: "8"}
                self.scaled.documents.remove(profile)

    def scheduler(self, name=GANG_SCHEDULER, **config):
        return self.live.running(name=name, config=GangConfig(pod_group_s=0, **config))

    def submit(self, name, size, gpus=8, **spec):
        self.objects.add_job(name, size, gpus, spec={"schedulerName": GANG_SCHEDULER, **spec})

    def end(self, job):
        for pod in self.pods(job):
            self.live.remove(pod["metadata"]["name"])
        self.objects.delete_pods(job)

    async def run(self, seconds):
        for _ in range(seconds // TICK_S):
            self.scaled.cloud.tick()
            for pod in self.objects.pods.values():
                pod["metadata"]["creationTimestamp"] = timestamp(self.scaled.wall_clock.unix_s())
            self.live.create(self.objects)
            await asyncio.sleep(TICK_S)
        await self.scaled.run(0)

    def pods(self, job):
        pods = {pod["metadata"]["name"]: pod for pod in self.live.store.list_objects(POD_KIND)}
        return [pods[name] for name in sorted(pods) if name.startswith(f"{job}-")]

    def nodes(self, job):
        return [pod["spec"].get("nodeName") for pod in self.pods(job)]

    def nominations(self, job):
        return [pod["status"].get("nominatedNodeName") for pod in self.pods(job)]

    def condition(self, job):
        (condition,) = self.pods(job)[0]["status"]["conditions"]
        return condition["reason"], condition["message"]

    @property
    def victims(self):
        """Return the names of the jobs that the gang scheduler has evicted."""
        events = (fields for event, fields in self.live.logged if event == "job")
        return {e["job"].partition("/")[2] for e in events if e["message"].startswith("Evicted ")}
