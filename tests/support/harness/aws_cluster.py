"""The autoscaler with its AWS provider in virtual time. Requests go through boto3 and HTTP."""

import asyncio
from contextlib import closing, contextmanager
from functools import cache

import pytest

from springtide.edge.providers.aws import AwsProvider, GroupSelection, create_session
from tests.support.builders.gpu_clusters import hami_node, node_groups, plain_node
from tests.support.fakes.aws import fake_aws
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster

TAG = "k8s.io/cluster-autoscaler/node-template/"
ZONE = "topology.kubernetes.io/zone"
BOOT_S = 20
_STOPPED = {
    "spec": {
        "taints": [{"key": "node.cloudprovider.kubernetes.io/shutdown", "effect": "NoSchedule"}]
    },
    "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]},
}
_session = cache(create_session)


class AwsCloud(AwsProvider):
    """An instance becomes a `new_node` after `boot_s`. The node of a stopped one stays.

    `sizes` are the ranges of `--nodes`. The instances of the `foreign` groups join another cluster.
    """

    def __init__(self, cluster, new_node):
        self.sizes, self.foreign = {}, set()
        super().__init__(_session(), GroupSelection(self.sizes, [{"test": ""}]), lambda _: None)
        self.boot_s = BOOT_S
        self._cluster, self.new_node = cluster, new_node
        self._started_s, self._running = {}, set()

    def tick(self):
        account, store = self._cluster.account, self._cluster.store
        account.tick()
        names = set()
        for group in account.groups.values():
            if group.name in self.foreign:
                continue
            for instance in (*group.instances, *group.warm):
                names.add(name := f"{group.name}-{instance.id.removeprefix('i-')}")
                if instance in group.warm:
                    self._started_s.pop(name, None)
                    if name in self._running or ("", name) not in store.objects[NODE_KIND]:
                        self._running.discard(name)
                        self._write(plain_node(name) | _STOPPED, instance)
                elif (
                    name not in self._running
                    and account.now_s
                    >= self._started_s.setdefault(name, account.now_s) + self.boot_s
                ):
                    self._running.add(name)
                    self._write(self.new_node(name) | {"spec": {"taints": None}}, instance)
        for name in self._running - names:
            self._running.remove(name)
            store.delete(NODE_KIND, "", name, {})

    def _write(self, node, instance):
        store, metadata = self._cluster.store, node["metadata"]
        if ("", metadata["name"]) not in store.objects[NODE_KIND]:
            created = {"creationTimestamp": timestamp(self._cluster.wall_clock.unix_s())}
            metadata["labels"].setdefault(ZONE, instance.zone)
            spec = {"providerID": instance.provider_id}
            store.create(NODE_KIND, "", node | {"metadata": metadata | created, "spec": spec})
        store.merge(NODE_KIND, "", metadata["name"], node)


class AwsCluster(AutoscaledCluster):
    """Each keyword is a group with its settings. They have descending priorities."""

    def __init__(self, account, **groups):
        super().__init__(**{name: Pool() for name in groups})
        self.account, self.cloud = account, AwsCloud(self, lambda name: hami_node(name, 1))
        self.entries = {
            name: {"priority": 99 - rank, "nodeSelector": {"matchLabels": {"pool": name}}}
            for rank, name in enumerate(groups)
        }
        size = {f"{TAG}resources/cpu": "32", f"{TAG}resources/memory": "128Gi"}
        for name, settings in groups.items():
            tags = {"test": "", f"{TAG}label/pool": name, **size}
            account.add_group(name, tags, **{"instance_type": "custom.large"} | settings)

    def start(self, election=None, **settings):
        self.documents[0] = node_groups(**self.entries)
        return super().start(election, **{"scan_s": 10, **settings})

    @property
    def targets(self):
        return {name: group.desired for name, group in self.account.groups.items()}


@contextmanager
def aws_cluster(kind=AwsCluster, **groups):
    async def inline(function, *args, **options):
        return function(*args, **options)

    with (
        fake_aws(asyncio.get_running_loop().time) as account,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(asyncio, "to_thread", inline)  # Virtual time does not wait for a thread.
        cluster = kind(account, **groups)
        with closing(cluster.cloud):
            yield cluster
