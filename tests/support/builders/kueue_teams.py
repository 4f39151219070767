"""Teams whose jobs Kueue has admitted, and inference outside Kueue."""

from tests.support.builders import kueue
from tests.support.builders.gang_objects import add_objects
from tests.support.harness.gang_cluster import GangCluster


class KueueTeams(GangCluster):
    """Each team has a quota, or that and further fields of its ClusterQueue."""

    def __init__(self, nodes, **teams):
        names = (f"n{index}" for index in range(nodes))
        super().__init__(*names, resource=kueue.GPU)
        for name, team in teams.items():
            quota, spec = team if isinstance(team, tuple) else (team, {})
            add_objects(self, kueue.queue(name, {"gpu": quota}, **{"cohortName": "all", **spec})[0])

    def admit(self, *names, size=1, priority=100, pod_priority=100, starts=True):
        """Admit jobs, each in the team of its first letter."""
        for name in names:
            workload = kueue.running(name, name[0], "gpu", size, 8, priority=priority)
            workload["metadata"]["namespace"] = "default"
            add_objects(self, workload)
            self.add_job(name, size, spec={"priority": pod_priority})
            for rank in range(size):
                annotations = self.pods[f"{name}-{rank}"]["metadata"]["annotations"]
                annotations[f"{kueue.GROUP}/workload"] = f"job-{name}"
                owner = {"kind": "Job", "name": f"{name}-w", "uid": name, "controller": True}
                self.pods[f"{name}-{rank}"]["metadata"]["ownerReferences"] = [owner]
            if starts:
                self.cycle()
        return self

    def add_replicas(self, count):
        for _ in range(count):
            self.add_replica("chat", len(self.nodes_of("chat")), spec={"priority": 1000})

    def peak(self, replicas):
        """Start further replicas, and return the jobs that are evicted for them."""
        self.add_replicas(replicas)
        victims = {eviction.job.partition("/")[2] for eviction in self.cycle().evictions}
        self.cycle()
        assert all(self.nodes_of("chat"))
        return sorted(victims)
