"""Training gangs that have run for some time, and services that take their nodes."""

import msgspec

from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.policies.gang.registry import build_scheduler
from springtide.state.gang_policies.stored_records import restore_entries, stored_entries
from springtide.wire.gang_records import CacheEntry, encode_cache
from tests.support.harness.gang_cluster import GangCluster

HOUR_S = 3600


class PeakCluster(GangCluster):
    """The nodes `n0`, `n1` and so on, with eight GPUs each."""

    def __init__(self, size, **config):
        nodes = (f"n{index}" for index in range(size))
        super().__init__(*nodes, resource="nvidia.com/gpu", **config)
        self.now_s = 1_800_000_000.0
        self.others.clear()
        self.restart_scheduler()

    def restart_scheduler(self):
        self.scheduler = build_scheduler(Purpose.LIVE)

    def change_leader(self):
        """Restart the scheduler with what it has stored."""
        stored = encode_cache(stored_entries(self.scheduler.history, {}))
        self.restart_scheduler()
        restore_entries(self.scheduler.history, msgspec.json.decode(stored, type=list[CacheEntry]))

    def train(self, name, nodes, *, hours=0, gpus=8, **options):
        """Add a gang that has run for so many hours on the nodes with these numbers."""
        self.add_job(name, len(nodes), gpus, **options)
        started = format_timestamp(self.now_s - hours * HOUR_S)
        for rank, node in enumerate(nodes):
            pod = self.pods[f"{name}-{rank}"]
            pod["spec"]["nodeName"] = f"n{node}"
            pod["metadata"]["creationTimestamp"] = started
            pod["status"] = {"phase": "Running", "startTime": started}

    def serve(self, name, replicas, *, gpus=8, is_new=False, **spec):
        """Scale a service out. Pods that are not new have waited for long enough to evict."""
        metadata = {"creationTimestamp": format_timestamp(self.now_s)} if is_new else {}
        for index in range(replicas):
            if f"{name}-{index}" not in self.pods:
                self.add_replica(name, index, gpus, spec={"priority": 100, **spec}, **metadata)

    def peak(self, replicas):
        """Start the replicas of `chat`, and return the jobs that were evicted for them."""
        self.serve("chat", replicas)
        victims = evicted_jobs(self.cycle())
        self.cycle()
        return victims


def evicted_jobs(result):
    return sorted({eviction.job.partition("/")[2] for eviction in result.evictions})
