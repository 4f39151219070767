"""Runs the gang scheduler's services on an in-memory cluster, in virtual time."""

import asyncio
import json
from contextlib import asynccontextmanager

from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.server import standalone_service, volcano_service
from springtide.edge.serving import HttpRequest
from springtide.model.gang_config import GangConfig
from springtide.runtime.service import freeze_heap_after
from springtide.state.informers import ClusterInformers
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import KINDS, ObjectStore
from tests.support.harness.autoscaler import VirtualWallClock
from tests.support.harness.gang_cluster import GangCluster

DEFAULTS = GangConfig()
RESOURCES = {kind: resource for resource, kind in KINDS.items()}
CLUSTER_SCOPED = {
    "Node",
    "Queue",
    "PersistentVolume",
    "StorageClass",
    "DeviceClass",
    "ResourceSlice",
}


async def _inline(work):
    return work()


class LiveGangs(MemoryCluster):
    """`on_bind` receives a pod's name and a function that binds it."""

    server = "gang"

    def __init__(self, objects):
        super().__init__(ObjectStore())
        self.logged = []
        self.on_bind = lambda _name, bind: bind()
        self.create(objects)

    async def bind(self, pod, node, *, annotations=None):
        await self.on_bind(
            pod.name, lambda: MemoryCluster.bind(self, pod, node, annotations=annotations)
        )

    def create(self, objects):
        """Create those objects of a `GangCluster` that do not exist."""
        for obj in json.loads(objects.dump())["items"]:
            metadata, resource = obj["metadata"], RESOURCES[obj["kind"]]
            metadata.pop("uid", None)
            namespace = (
                "" if obj["kind"] in CLUSTER_SCOPED else metadata.get("namespace", "default")
            )
            if (namespace, metadata["name"]) not in self.store.objects[resource]:
                self.store.create(resource, namespace, obj)

    def submit(self, *arguments, **options):
        objects = GangCluster()
        objects.add_job(*arguments, **options)
        self.create(objects)

    def get(self, name, kind="Pod"):
        return self.store.read(RESOURCES[kind], "default", name)

    def remove(self, name):
        self.store.delete(RESOURCES["Pod"], "default", name, {})

    def bind_volume(self, volume, claim):
        """Do what the PersistentVolume controller does."""
        metadata = self.get(claim, "PersistentVolumeClaim")["metadata"]
        reference = {"namespace": "default", "name": claim, "uid": metadata["uid"]}
        bound = {"status": {"phase": "Bound"}}
        patch = {"spec": {"claimRef": reference}, **bound}
        self.store.merge(RESOURCES["PersistentVolume"], "", volume, patch)
        annotations = {"pv.kubernetes.io/bind-completed": "yes"}
        patch = {"metadata": {"annotations": annotations}, "spec": {"volumeName": volume}, **bound}
        self.store.merge(RESOURCES["PersistentVolumeClaim"], "default", claim, patch)

    def placement(self):
        pods = self.store.list_objects(RESOURCES["Pod"])
        return {pod["metadata"]["name"]: pod["spec"].get("nodeName") for pod in pods}

    async def post(self, verb, body):
        route = next(route for route in self.service.routes if route.endpoint.path == f"/{verb}")
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        response = await route.answer(HttpRequest(path=f"/{verb}", body=data))
        return json.loads(response.body) if response.status == 200 else response.status

    @asynccontextmanager
    async def running(self, *, behind_volcano=False, name="volcano", config=DEFAULTS, **settings):
        """Run a process, which is killed on exit."""

        def log(event, **fields):
            self.logged.append((event, fields))

        context = GangContext(
            cluster=self,
            informers=ClusterInformers(
                self,
                log=log,
                with_preferences=True,
                gang_scheduler="" if behind_volcano else name,
                with_victim_owners=True,
            ),
            scheduler_name=name,
            namespace="default",
            config=replace(config, **settings),
            clock=VirtualWallClock(),
            wall_clock=VirtualWallClock(),
            log=log,
            offload=_inline,
        )
        self.service = (
            volcano_service(context) if behind_volcano else standalone_service(context, None)
        )
        async with asyncio.TaskGroup() as group:
            work = [
                w for w in self.service.tasks if getattr(w, "func", None) is not freeze_heap_after
            ]
            tasks = [group.create_task(service_task()) for service_task in work]
            if behind_volcano:
                await self.post("onSessionClose", {})
            await asyncio.sleep(2)
            yield context
            for task in tasks:
                task.cancel()
        assert not [fields for event, fields in self.logged if event == "bug"]
