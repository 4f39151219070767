"""The server of the live page on a fake API server, in virtual time."""

import asyncio
import json
from contextlib import aclosing, asynccontextmanager
from types import SimpleNamespace

from springtide.apps.ui import watch
from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.reports import PageStatus, ReportBuilder
from springtide.base.timestamps import parse_timestamp
from springtide.cli.options import ClusterOptions
from springtide.cli.ui.live import PageInput
from springtide.edge.kube.mirror import ObjectMirror
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.api_resources import planning_resources
from tests.support.builders.statuses import NOON
from tests.support.fakes import object_store
from tests.support.fakes.kube_api import DirectTransport
from tests.support.harness.waiting import GuardedApi


class RecordingBuilder(ReportBuilder):
    """Lists what it computes. The simulation named `broken` fails."""

    def __init__(self, **options):
        super().__init__(PlacementPolicies(), group_by_label="", previous=DecodedInput(), **options)
        self.computed, self.broken = [], ""

    def count(self, *arguments, **options):
        self.computed.append("counts")
        return super().count(*arguments, **options)

    def simulate(self, name, *arguments):
        self.computed.append(name)
        if name == self.broken:
            raise ValueError("broken")
        return super().simulate(name, *arguments)


class _Connection(DirectTransport):
    name = "test"

    async def try_once(self, request):
        return await self.send(request)


class LivePage:
    """`data` has the sections that a browser has received. The cluster's time is `now_s`."""

    def __init__(self, monkeypatch):
        async def inline(function, *arguments):
            return function(*arguments)

        # Virtual time would run on while a thread works, and CPU time would decide the pauses.
        monkeypatch.setattr(asyncio, "to_thread", inline)
        monkeypatch.setattr(watch, "thread_time", lambda: 0)
        for api in planning_resources():
            monkeypatch.setitem(object_store.KINDS, (api.group, api.plural), api.kind)
        self.store, self.builder, self.data = object_store.ObjectStore(), RecordingBuilder(), {}
        self.api, self.now_s = GuardedApi(self.store), parse_timestamp(NOON)
        self.builder.wall_clock = SimpleNamespace(unix_s=lambda: self.now_s)
        status = PageStatus(source="test", read_s=0, is_live=True)
        self.feed = ReportFeed(self.builder, status, self._read_with)

    async def _read_with(self, manifest):
        return await self._source.read_with(manifest)

    def load(self, items):
        """Create the objects of the kinds that are served."""
        served = {(key[0], kind): key for key, kind in object_store.KINDS.items()}
        for item in items:
            if resource := served.get((item["apiVersion"].rpartition("/")[0], item["kind"])):
                self.store.create(resource, item["metadata"].get("namespace", ""), item)

    @asynccontextmanager
    async def showing(self, *sections, files=()):
        def log(*_, **__):
            pass

        async def receive():
            async with aclosing(self.feed.events(sections)) as events:
                async for event in events:
                    self.data |= json.loads(event.removeprefix(b"data: "))

        connection, cluster = _Connection(self.api), ClusterOptions(namespace="default")
        connection.clock = self.builder.wall_clock
        async with aclosing(ObjectMirror(retries=True)) as mirror, asyncio.TaskGroup() as group:
            source = self._source = PageInput(mirror, connection, cluster, files)
            await source.open()
            namespace = cluster.autoscaler_namespace
            self.watcher = watch.ClusterWatcher(mirror, source, self.feed, namespace)
            self.browser = group.create_task(receive())
            servers = self.watcher.run(log), self.feed.simulate(log)
            tasks = [self.browser, *map(group.create_task, servers)]
            await self.computed()
            yield
            for task in tasks:
                task.cancel()

    async def computed(self, seconds=10):
        """Return what the server computes in the next seconds."""
        self.builder.computed.clear()
        await asyncio.sleep(seconds)
        return self.builder.computed
